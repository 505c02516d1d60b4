#!/usr/bin/env python3
"""`keelson envtest` and docs/develop/envtest.md. tests/lib/envtest.py plays the part of controller-runtime."""

import base64
import contextlib
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

TOP = Path(__file__).resolve().parents[3]
sys.path[:0] = [str(TOP / "tests/lib"), str(TOP / "tests/docs")]
import control  # noqa: E402
import envtest  # noqa: E402
import pages  # noqa: E402
import steps  # noqa: E402
from api_client import Api, ApiError, Object  # noqa: E402
from backend import Backend  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

NOBODY = 65534
RBAC = "rbac.authorization.k8s.io"
# Of Kubernetes 1.35 to 1.37.
NEWER = {
    "admissionregistration.k8s.io/v1/mutatingadmissionpolicies", "admissionregistration.k8s.io/v1/mutatingadmissionpolicybindings",
    "certificates.k8s.io/v1/clustertrustbundles", "certificates.k8s.io/v1/podcertificaterequests", "resource.k8s.io/v1/devicetaintrules",
    "storagemigration.k8s.io/v1/storageversionmigrations", "v1.storagemigration.k8s.io", "system:cluster-trust-bundle-discovery",
    "system:controller:device-taint-eviction-controller", "system:controller:podcertificaterequestcleaner",
    "system:controller:storage-version-migrator-controller"}
# As the guide says.
MISSING = re.compile(r"kube-system/apiserver-.*|10\.0\.0\.1|system:controller:selinux-warning-controller|scheduler|controller-manager")


class Bed:
    def __init__(self, directory: str) -> None:
        self.dir = Path(directory)
        self.dir.chmod(0o755)
        self.keelson, self.certificates = self.dir / "keelson", self.dir / "certificates"
        control.link_binary(self.keelson)
        envtest.write_certificates(self.certificates)
        self.assets = Path(self.command("--dir", str(self.dir / "assets")).stdout.strip())

    def command(self, *words: str, **env: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([self.keelson, "envtest", *words], env=env, capture_output=True, text=True, timeout=DEADLINE)

    def environment(self, flags: envtest.Flags | None = None, **options: Any) -> envtest.Environment:
        return envtest.Environment(self.assets, self.certificates, flags, **options)

    def write(self, name: str, content: Object) -> str:
        (self.dir / name).write_text(json.dumps(content))
        return str(self.dir / name)


def item(api_version: str, kind: str, name: str, metadata: Object | None = None, **fields: object) -> Object:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, **(metadata or {})}, **fields}


def pod(name: str, namespace: str = "default", **spec: Any) -> Object:
    return item("v1", "Pod", name, {"namespace": namespace}, spec={"containers": [{"name": "c", "image": "i"}], **spec})


def crd(group: str, kind: str, version: str = "v1") -> Object:
    plural = kind.lower() + "s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return item("apiextensions.k8s.io/v1", "CustomResourceDefinition", f"{plural}.{group}",
                {"annotations": {"api-approved.kubernetes.io": "unapproved"}},
                spec={"group": group, "scope": "Namespaced", "names": {"plural": plural, "kind": kind},
                      "versions": [{"name": version, "served": True, "storage": True, "schema": schema}]})


def owned_by(owner: Object, **more: object) -> Object:
    return {"ownerReferences": [{"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": owner["metadata"]["name"],
                                 "uid": owner["metadata"]["uid"], **more}]}


def grant(api: Api, name: str, subject: str, verbs: list[str], *resources: str) -> None:
    api.create(item(f"{RBAC}/v1", "ClusterRole", name, rules=[{"apiGroups": [""], "resources": resources, "verbs": verbs}]))
    api.create(item(f"{RBAC}/v1", "ClusterRoleBinding", name, roleRef={"apiGroup": RBAC, "kind": "ClusterRole", "name": name},
                    subjects=[{"kind": "User", "name": subject}]))


def refusal(api: Api, new: Object) -> str:
    """Empty if it was created."""
    try:
        api.create(new)
        return ""
    except ApiError as e:
        return e.message


def status_of(api: Api, path: str) -> int:
    return api.request("GET", path)[0]


def decode(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "==")


def the_command_makes_links(bed: Bed) -> None:
    tools, home = bed.dir / "tools", bed.dir / "home"
    tools.mkdir()
    (tools / "kubectl").symlink_to("/bin/true")
    with ThreadPoolExecutor() as pool:
        (printed,) = set(pool.map(lambda _: bed.command(HOME=str(home), PATH=f"/nonexistent:{tools}").stdout, range(4)))
    assets = Path(printed.strip())
    links = {"etcd": bed.keelson, "kube-apiserver": bed.keelson, "kubectl": tools / "kubectl"}
    assert assets.parent == home / ".cache/keelson/envtest" and {p.name: p.readlink() for p in assets.iterdir()} == links
    assert bed.command(HOME=str(home), PATH=f"{assets}:{tools}").stdout == printed and (assets / "kubectl").readlink() == links["kubectl"]
    assert bed.command(XDG_CACHE_HOME=str(bed.dir / "cache")).stdout.startswith(f"{bed.dir}/cache/keelson/")
    assert "TEST_ASSET_KUBECTL" in bed.command(HOME=str(home)).stderr
    (tools / "etcd").write_text("mine")
    for r in (bed.command(), bed.command("--dir", str(tools))):
        assert (r.returncode, r.stdout) == (1, "") and "--dir" in r.stderr, r
    assert (tools / "etcd").read_text() == "mine"
    (home / "etcd").symlink_to(tools / "etcd")
    assert bed.command("--dir", str(home)).returncode == 1 and (home / "etcd").readlink() == tools / "etcd"


def the_guide_works(bed: Bed) -> None:
    shell = pages.Shell(str(bed.dir))
    shell.env["XDG_CACHE_HOME"] = str(bed.dir / "guide")
    shell.run("docs/develop/envtest.md", "Run a suite")
    shell.run("docs/develop/envtest.md", "Turn on garbage collection")
    shell.check_all_run("tests/cluster/api/envtest_test.py")
    with envtest.Environment(shell.env["KUBEBUILDER_ASSETS"], bed.certificates, env=shell.env) as e:
        api = e.api
        api.create(crd("example.com", "Widget"))
        api.create(crd("gateway.networking.k8s.io", "Gateway"))
        for api_version, kind in (("example.com/v1", "Widget"), ("gateway.networking.k8s.io/v1", "Gateway")):
            api.create(item("v1", "ConfigMap", "child", owned_by(api.create(item(api_version, kind, "owner")))))
            api.delete(kind, "owner")
            until(lambda: not api.find("configmap", "child"), what=f"the child of a {kind} to go")
        api.create(item("v1", "Namespace", "doomed"))
        api.create(pod("p", "doomed"))
        api.create(item("v1", "PersistentVolumeClaim", "c", {"namespace": "doomed"},
                        spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}))
        api.delete("namespace", "doomed")
        assert not api.list("serviceaccounts", "")


def a_new_server_has_what_upstreams_has(bed: Bed) -> None:
    lines = (Path(__file__).parent / "envtest_upstream.txt").read_text().splitlines()[1:]
    wanted = {line.split()[0]: {name for name in line.split()[1:] if not MISSING.fullmatch(name)} for line in lines}
    with bed.environment() as e:
        api = e.api
        assert e.has_flag("etcd", "unsafe-no-fsync") and not e.has_flag("kube-apiserver", "insecure-port")
        until(lambda: api.list("apiservices"), all_available, what="the APIServices")
        found = {}
        for r in set(api._discover().values()):
            body = api.request("GET", r.path(""))[2]
            assert b"keelson" not in body, r
            names = {f"{i['metadata'].get('namespace', '')}/{i['metadata']['name']}".lstrip("/") for i in json.loads(body).get("items") or []}
            found[f"{r.api_version}/{r.plural}"] = names - NEWER
        found = {resource: names for resource, names in found.items() if resource not in NEWER}
        assert found == wanted, {r: found.get(r, {"-"}) ^ wanted.get(r, {"-"}) for r in {*found, *wanted} if found.get(r) != wanted.get(r)}
        for path in ("/apis/machine.keelson.dev/v1alpha1/members", "/apis/metrics.k8s.io/v1beta1/pods", "/problems", "/trust-bundle",
                     "/apis/gateway.networking.k8s.io/v1/gateways", "/cluster-network", "/metrics/state", "/ui/"):
            assert status_of(api, path) == 404, path
        for path in ("/openapi/v2", "/openapi/v3"):
            assert not re.search(r"/(machine\.keelson\.dev|metrics\.k8s\.io|gateway\.networking\.k8s\.io)/", api.text(path)), path


def all_available(services: list[Object]) -> bool:
    return bool(services) and all(s.get("status", {}).get("conditions") for s in services)


def nothing_acts_on_objects(bed: Bed) -> None:
    with bed.environment() as e:
        api = e.api
        api.create(item("v1", "Namespace", "doomed"))
        api.delete("namespace", "doomed", wait=False)
        api.create(item("v1", "ConfigMap", "orphan", owned_by(item("v1", "ConfigMap", "gone", {"uid": "1"}))))
        template = {"metadata": {"labels": {"a": "b"}}, "spec": pod("")["spec"]}
        api.create(item("apps/v1", "Deployment", "d", spec={"selector": {"matchLabels": {"a": "b"}}, "template": template}))
        spec = api.create(pod("p"))["spec"]
        assert not {"serviceAccountName", "volumes"} & set(spec) and spec["tolerations"], spec
        assert [t["tolerationSeconds"] for t in spec["tolerations"]] == [300, 300], spec
        api.create(crd("gateway.networking.k8s.io", "Gateway"))
        gateway = api.create(item("gateway.networking.k8s.io/v1", "Gateway", "g", spec={"addresses": [{"value": "192.0.2.1"}]}))
        assert "annotations" not in gateway["metadata"], gateway
        api.create(crd("metrics.k8s.io", "Pod", "v1beta1"))
        api.create(item("metrics.k8s.io/v1beta1", "Pod", "p"))
        assert len(api.list("pods.metrics.k8s.io")) == 1
        rule = {"apiGroups": ["example.com"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["things"]}
        policy = api.create(item("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy", "policy",
                                 spec={"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "true"}]}))
        # They come seconds after the start, by when controllers would have acted.
        until(lambda: api.list("apiservices"), all_available, what="the APIServices")
        assert api.get("namespace", "doomed")["status"]["phase"] == "Terminating" and api.find("configmap", "orphan")
        assert api.get("validatingadmissionpolicy", "policy") == policy
        assert not api.list("replicasets") and not api.list("events", "") and not api.list("serviceaccounts", "")


def clients_are_those_of_the_supplied_ca(bed: Bed) -> None:
    with bed.environment() as e:
        alice, node = e.add_user("alice", "team"), e.add_user("system:node:n", "system:nodes")
        me = alice.create(item("authentication.k8s.io/v1", "SelfSubjectReview", ""))["status"]["userInfo"]
        assert (me["username"], me["groups"]) == ("alice", ["team", "system:authenticated"]), me
        assert status_of(alice, "/api/v1/services") == status_of(node, "/api/v1/services") == 403
        assert envtest.get(e.port, "/api/v1/services")[0] == 403
        with contextlib.suppress(ssl.SSLError):
            assert status_of(e.add_user("admin", "system:masters", ca="serving-ca"), "/api/v1/services") == 401
        grant(e.api, "services", "alice", ["create"], "services")
        assert not refusal(alice, item("v1", "Service", "s", spec={"ports": [{"port": 1}], "externalIPs": ["192.0.2.1"]}))
        e.api.create(item("v1", "Secret", "bootstrap-token-abcdef", {"namespace": "kube-system"}, type="bootstrap.kubernetes.io/token",
                          stringData={"token-id": "abcdef", "token-secret": "0" * 16, "usage-bootstrap-authentication": "true"}))
        token = f"Bearer abcdef.{'0' * 16}"
        assert envtest.get(e.port, "/api", Authorization=token)[0] == 401
        e.stop("kube-apiserver")
        e.flags = {"authorization-mode": "Node,RBAC", "enable-bootstrap-token-auth": "true"}
        e.start_server()
        assert status_of(node, "/api/v1/services") == envtest.get(e.port, "/api", Authorization=token)[0] == 200
        e.stop("kube-apiserver")
        e.flags = {"authorization-mode": "AlwaysAllow"}
        e.start_server()
        assert status_of(alice, "/api/v1/secrets") == 200 and envtest.get(e.port, "/api/v1/secrets")[0] == 401


def der_of(raw: bytes) -> bytes:
    """An ECDSA signature of up to P-384."""
    numbers = [int.from_bytes(half, "big") for half in (raw[:len(raw) // 2], raw[len(raw) // 2:])]
    body = b"".join(bytes([2, n.bit_length() // 8 + 1]) + n.to_bytes(n.bit_length() // 8 + 1, "big") for n in numbers)
    return bytes([0x30, len(body)]) + body


def tokens_are_signed_with_the_supplied_key(bed: Bed) -> None:
    keys = {"ES256": bed.certificates / "sa-signer", "RS256": bed.dir / "rsa", "ES384": bed.dir / "p384"}
    envtest.certify(keys["RS256"], "/CN=rsa", key=("rsa:2048",))
    envtest.certify(keys["ES384"], "/CN=p384", key=("ec", "-pkeyopt", "ec_paramgen_curve:P-384"))
    tokens: list[str] = []
    with bed.environment() as e:
        e.api.create(item("v1", "ServiceAccount", "robot"))
        for algorithm, key in keys.items():
            e.stop("kube-apiserver")
            e.flags = {"service-account-signing-key-file": f"{key}.key",
                       "service-account-issuer": list(dict.fromkeys([f"https://{algorithm}", "https://ES256"])),
                       "service-account-key-file": [f"{key}.crt", f"{keys['ES256']}.crt"]}
            e.start_server()
            tokens.append(e.api.token("robot"))
            signed, _, signature = tokens[-1].rpartition(".")
            header, claims = (json.loads(decode(part)) for part in signed.split("."))
            assert (header["alg"], claims["iss"]) == (algorithm, f"https://{algorithm}") and "keelson" not in str(claims), claims
            (bed.dir / "signature").write_bytes(decode(signature) if algorithm == "RS256" else der_of(decode(signature)))
            subprocess.run(["openssl", "dgst", f"-sha{algorithm[2:]}", "-prverify", f"{key}.key", "-signature", bed.dir / "signature"],
                           input=signed.encode(), check=True, capture_output=True)
            jwk = e.api.call("GET", "/openid/v1/jwks")["keys"][0]
            public = subprocess.run(["openssl", "pkey", "-in", f"{key}.key", "-pubout", "-outform", "DER"], capture_output=True).stdout
            assert jwk["kid"] == header["kid"] and (decode(jwk["n"]) if "n" in jwk else decode(jwk["x"]) + decode(jwk["y"])) in public
            assert algorithm in e.api.call("GET", "/.well-known/openid-configuration")["id_token_signing_alg_values_supported"]
        forged = tokens[0].rpartition(".")[0] + "." + tokens[2].rpartition(".")[2]
        assert [envtest.get(e.port, "/api", Authorization=f"Bearer {t}")[0] for t in (*tokens, forged)] == [200, 401, 200, 401]


class Webhook(Backend):
    address = "127.0.0.1"

    def serve(self, h: Any, path: str, body: Object) -> None:
        patch = base64.b64encode(b'[{"op":"add","path":"/data","value":{"by":"webhook"}}]').decode()
        response = ({"allowed": True, "patchType": "JSONPatch", "patch": patch} if path.endswith("Mutating")
                    else {"allowed": body["request"]["name"] != "bad"})
        self.answer(h, 200, {"apiVersion": body["apiVersion"], "kind": body["kind"], "response": {"uid": body["request"]["uid"], **response}})


def admission_plugins_follow_the_flags(bed: Bed) -> None:
    hook = Webhook()
    with bed.environment() as e:
        api, alice, node = e.api, e.add_user("alice", "team"), e.add_user("system:node:n", "system:nodes")
        for kind in ("Mutating", "Validating"):
            api.create(item("admissionregistration.k8s.io/v1", f"{kind}WebhookConfiguration", "w", webhooks=[{
                "name": "w.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"],
                "clientConfig": {"url": f"https://127.0.0.1:{hook.port}//{kind}", "caBundle": hook.bundle()},
                "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]}]}]))
        assert api.create(item("v1", "ConfigMap", "good"))["data"] == {"by": "webhook"}
        assert "denied" in refusal(api, item("v1", "ConfigMap", "bad")) and "not found" in refusal(api, pod("p", "nowhere"))
        owner = owned_by(api.get("configmap", "good"), blockOwnerDeletion=True)
        grant(api, "secrets", "alice", ["create"], "secrets")
        grant(api, "nodes", "system:node:n", ["create"], "nodes")
        assert not refusal(alice, item("v1", "Secret", "a", owner)) and not refusal(node, item("v1", "Node", "a"))
        api.create(item("v1", "ResourceQuota", "q", spec={"hard": {"services": "0"}}))
        api.patch("resourcequota", "q/status", {"status": {"hard": {"services": "0"}, "used": {"services": "0"}}})
        api.create(item("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy", "no", spec={
            "validations": [{"expression": "false"}], "matchConstraints": {"resourceRules": [
                {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["serviceaccounts"]}]}}))
        api.create(item("admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicyBinding", "no",
                        spec={"policyName": "no", "validationActions": ["Deny"]}))
        service, account = item("v1", "Service", "s", spec={"ports": [{"port": 1}]}), item("v1", "ServiceAccount", "default")
        assert "quota" in refusal(api, service)
        e.stop("kube-apiserver")
        e.start_server()
        assert "ValidatingAdmissionPolicy" in refusal(api, account)
        e.stop("kube-apiserver")
        e.flags = {"enable-admission-plugins": "OwnerReferencesPermissionEnforcement,NodeRestriction",
                   "disable-admission-plugins": ["MutatingAdmissionWebhook,ValidatingAdmissionWebhook", "NamespaceLifecycle,ResourceQuota",
                                                 "ValidatingAdmissionPolicy,DefaultTolerationSeconds,Priority"]}
        e.start_server()
        assert "data" not in api.create(item("v1", "ConfigMap", "bad", {"namespace": "nowhere"}))
        assert 'serviceaccount "default" not found' in refusal(api, pod("p"))
        assert not refusal(api, service) and not refusal(api, account)
        spec = api.create(pod("p"))["spec"]
        assert spec["volumes"] and not {"tolerations", "priority"} & set(spec), spec
        assert "not allowed to modify" in refusal(node, item("v1", "Node", "b"))
        assert "can't set finalizers on" in refusal(alice, item("v1", "Secret", "b", owner))
        grant(api, "finalizers", "alice", ["update"], "configmaps/finalizers")
        until(lambda: not refusal(alice, item("v1", "Secret", "b", owner)))
    hook.stop()


def other_flags_take_effect(bed: Bed) -> None:
    log = bed.dir / "new" / "requests.jsonl"
    security = {"apiVersion": "pod-security.admission.config.k8s.io/v1", "kind": "PodSecurityConfiguration", "defaults": {"enforce": "baseline"}}
    flags: envtest.Flags = {
        "service-cluster-ip-range": "172.30.0.9/16,fd00:30::/112", "service-node-port-range": "20000-20009", "v": "4",
        "runtime-config": "batch/v1=false,api/alpha=false,apps/v1", "feature-gates": "SidecarContainers=true,AllAlpha=false",
        "advertise-address": "192.0.2.7", "api-audiences": "mine", "audit-log-path": str(log), "audit-log-maxage": "1",
        "audit-policy-file": bed.write("policy", {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["ResponseComplete"],
                                                  "rules": [{"level": "Metadata", "users": ["admin"], "verbs": ["create"]}]}),
        "authentication-config": bed.write("authentication", {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration",
                                                              "anonymous": {"enabled": True, "conditions": [{"path": "/healthz"}]}}),
        "admission-control-config-file": bed.write("admission", {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
                                                                 "plugins": [{"name": "PodSecurity", "configuration": security}]})}
    with bed.environment(flags) as e:
        api = e.api
        spec = api.create(item("v1", "Service", "s", spec={"type": "NodePort", "ipFamilyPolicy": "RequireDualStack", "ports": [{"port": 1}]}))["spec"]
        assert re.fullmatch(r"172\.30\.\S+ fd00:30::\S+ 2000\d", " ".join([*spec["clusterIPs"], str(spec["ports"][0]["nodePort"])])), spec
        assert [json.loads(line)["objectRef"]["resource"] for line in log.read_text().splitlines()] == ["services"]
        assert status_of(api, "/apis/batch/v1/jobs") == 404 and '"batch"' not in api.text("/apis")
        assert api.get("endpoints", "kubernetes")["subsets"][0]["addresses"] == [{"ip": "192.0.2.7"}]
        assert "baseline" in refusal(api, pod("p", hostNetwork=True)) and envtest.get(e.port, "/version")[0] == 401
        api.create(item("v1", "ServiceAccount", "robot"))
        assert json.loads(decode(api.token("robot").split(".")[1]))["aud"] == ["mine"]


def unsupported_flags_are_refused_by_name(bed: Bed) -> None:
    invalid = bed.write("invalid", {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
                                    "plugins": [{"name": "EventRateLimit", "configuration": {}}]})
    with bed.environment() as e:
        def check(command: list[str], *texts: str, **env: str) -> None:
            r = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE, env={**os.environ, **env})
            assert r.returncode in (1, 2) and all(text in r.stderr for text in texts), (command[-1], r.returncode, r.stderr)
        server, etcd = [*e.server_command(), "--secure-port", str(envtest.free_port()), ""], e.etcd_command()
        for word in ("--token-auth-file", "--allow-privileged=false", "--anonymous-auth=maybe", "--secure-port=65536", "--bind-address=x"):
            check([*server, word], word)
        for flag, value in (("feature-gates", "SidecarContainers=false"), ("feature-gates", "APIServerTracing=true"),
                            ("runtime-config", "api/all=true"), ("runtime-config", "resource.k8s.io/v1beta1=true"),
                            ("runtime-config", "apps/v1/deployments=false"), ("authorization-mode", "Webhook"),
                            ("enable-admission-plugins", "AlwaysPullImages"), ("enable-admission-plugins", "ServiceAccount"),
                            ("disable-admission-plugins", "CertificateSigning"), ("disable-admission-plugins", "Typo"),
                            ("client-ca-file", "/nonexistent"), ("service-account-key-file", invalid), ("audit-policy-file", invalid),
                            ("admission-control-config-file", invalid)):
            check([*server, f"--{flag}={value}"], f"--{flag}", value)
        check([*server, f"--service-account-signing-key-file={bed.certificates}/sa-signer.crt"], "private key")
        check([*server, "--service-node-port-range=9-1"], "--service-node-port-range")
        check([*server, "--etcd-servers=http://127.0.0.1:1"], "one http URL")
        check(server, "KEELSON_ENVTEST_GC=maybe", KEELSON_ENVTEST_GC="maybe")
        check([*(word for word in server if "etcd-servers" not in word), f"--etcd-servers=http://127.0.0.1:{e.port}"], "keelson envtest")
        check(server, "another kube-apiserver uses")
        check(e.server_command(), f"cannot listen on 127.0.0.1:{e.port}")
        check([*etcd, "--initial-cluster=a"], "--initial-cluster")
        (bed.dir / "real/member").mkdir(parents=True)
        check([*etcd, f"--data-dir={bed.dir}/real"], "real etcd")
        assert envtest.get(e.etcd_port, "/v3/kv/range", tls=False)[0] == 501


def the_gates_are_those_of_the_list(_: Bed) -> None:
    rows = [line.split("\t") for line in (TOP / "tests/golden/feature-gates.tsv").read_text().splitlines() if not line.startswith("#")]
    source = (TOP / "core/cmd/envtest/features.c").read_text().partition("gates_on[] = {")[2].partition("}")[0]
    different = set(re.findall(r"\w+", source)) ^ {row[0] for row in rows if row[2] != "no"}
    assert not different, f"update gates_on in core/cmd/envtest/features.c: {different}"


def objects_survive_signals(bed: Bed) -> None:
    with bed.environment() as e, bed.environment() as other:
        for how in (signal.SIGTERM, signal.SIGKILL):
            e.api.create(item("v1", "ConfigMap", how.name.lower()))
            groups = [process.pid for process in e.processes.values()]
            e.stop(how=how)
            for group in groups:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(group, 0)
                    raise AssertionError(f"{how.name} left a process")
            e.start_etcd()
            e.start_server()
        assert [c["metadata"]["name"] for c in e.api.list("configmaps")] == ["sigkill", "sigterm"] and not other.api.list("configmaps")


def is_running(pid: int) -> bool:
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    return False


def a_killed_suite_leaves_nothing(bed: Bed) -> None:
    suite = ("import envtest, pathlib, sys\nwith envtest.Environment(sys.argv[1], pathlib.Path(sys.argv[2])) as e:\n"
             "    print(e.data, *(p.pid for p in e.processes.values()), flush=True)\n    sys.stdin.read()")
    for name, stays in (("k8s_test_framework_2", False), ("mine", True)):
        certificates = shutil.copytree(bed.certificates, bed.dir / name)
        with subprocess.Popen([sys.executable, "-c", suite, bed.assets, certificates], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                              env={**os.environ, "PYTHONPATH": str(TOP / "tests/lib"), "TMPDIR": str(bed.dir)}) as process:
            assert process.stdout
            data, *pids = process.stdout.readline().split()
            process.kill()
        until(lambda: not any(is_running(int(pid)) for pid in pids), what="both programs to exit")
        assert len(pids) == 2 and not os.path.exists(data) and certificates.exists() == stays


def it_needs_no_root(bed: Bed) -> None:
    if os.geteuid() != 0:
        return  # the other steps have shown it
    control.become_nobody()
    for path in (bed.certificates, *bed.certificates.iterdir()):
        path.chmod(0o755)
    with bed.environment(user=NOBODY) as e:
        e.api.create(pod("p"))
        assert {path.stat().st_uid for path in e.data.iterdir()} == {NOBODY}


def a_real_cluster_cannot_be_loosened(bed: Bed) -> None:
    sources = [path for path in (TOP / "core").rglob("*.c") if re.search(r"(\.|->)envtest = ", path.read_text())]
    assert sorted(str(path.relative_to(TOP)) for path in sources) == ["core/cmd/envtest/server.c", "core/controlplane/api/api.c"], sources
    run = [str(bed.keelson), "run", "--role", "control", "--data", str(bed.dir / "data"), "--listen", f"127.0.0.1:{envtest.free_port()}"]
    configs: list[Object] = [{"envtest": {}}, {"api": {"envtest": {"always_allow": True}}}]
    for words in (["--authorization-mode", "AlwaysAllow"], ["--client-ca-file", "x"], ["--disable-admission-plugins", "PodSecurity"],
                  *(["--config", bed.write(f"keelson{i}.yaml", config)] for i, config in enumerate(configs))):
        assert subprocess.run([*run, *words], capture_output=True, timeout=DEADLINE).returncode == 2, words
    assert subprocess.run([bed.assets / "kube-apiserver", *run[1:]], capture_output=True, timeout=DEADLINE).returncode == 2
    real = control.Control()
    try:
        real.start()
        assert status_of(real.api, "/apis/machine.keelson.dev/v1alpha1/members") == 200
        assert real.api.create(pod("p"))["spec"]["volumes"]
        assert envtest.get(real.port, "/api/v1/services")[0] == 401
    finally:
        real.down()


def main() -> int:
    with tempfile.TemporaryDirectory() as directory:
        return int(steps.run([
            the_command_makes_links, the_guide_works, a_new_server_has_what_upstreams_has, nothing_acts_on_objects,
            clients_are_those_of_the_supplied_ca, tokens_are_signed_with_the_supplied_key, admission_plugins_follow_the_flags,
            other_flags_take_effect, unsupported_flags_are_refused_by_name, the_gates_are_those_of_the_list, objects_survive_signals,
            a_killed_suite_leaves_nothing, a_real_cluster_cannot_be_loosened, it_needs_no_root], Bed(directory)))


if __name__ == "__main__":
    sys.exit(main())
