#!/usr/bin/env python3
# binary: shipped
"""Follows docs/security/shared-cluster.md for two teams, and checks what the page says of the result."""

import contextlib
import http.client
import json
import ssl
import sys
from pathlib import Path

TESTS = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TESTS / "lib"), str(TESTS / "docs")]
import hosts  # noqa: E402
import pages  # noqa: E402
import pod_exec  # noqa: E402
from api_client import Api, ApiError  # noqa: E402
from control import certificates, expect  # noqa: E402
from pods import Object, boot, pod, thing  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

PAGE = "docs/security/shared-cluster.md"
SECRET = "known-only-to-the-team"
RESTRICTED = {"runAsNonRoot": True, "runAsUser": 1000, "allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]},
              "seccompProfile": {"type": "RuntimeDefault"}}
BACKEND = {"service": {"name": "web", "port": {"number": 8080}}}


class Cluster(hosts.Hosts):
    def __init__(self) -> None:
        super().__init__(2, control=1)
        self.shell = pages.Shell(self.dir)
        self.teams = {team: Api(self.shell.dir / f"{user}.kubeconfig") for team, user in (("red", "alice"), ("blue", "bob"))}
        self.red = self.teams["red"]

    def sh(self, team: str, script: str) -> str:
        return pod_exec.run(self.teams[team], "web", "sh", "-c", script, namespace=team)

    def tls(self, user: str = "") -> ssl.SSLContext:
        certificate, key, ca = certificates(self.shell.dir / f"{user}.kubeconfig" if user else self.kubeconfig("node1"), self.dir)
        context = ssl.create_default_context(cafile=ca)
        if user:
            context.load_cert_chain(certificate, key)
        return context

    def get(self, port: int, path: str, context: ssl.SSLContext | None = None, **headers: str) -> int:
        """The status of a request to the control plane node; 0 if TLS fails."""
        address = self.host("node1").address
        connection = (http.client.HTTPSConnection(address, port, context=context, timeout=DEADLINE) if context
                      else http.client.HTTPConnection(address, port, timeout=DEADLINE))
        with contextlib.closing(connection), contextlib.suppress(ssl.SSLError, ConnectionResetError):
            connection.request("GET", path, headers=headers)
            return connection.getresponse().status
        return 0


def within(team: str, item: Object) -> Object:
    return {**item, "metadata": {**item["metadata"], "namespace": team}}


def web(name: str = "web", container: Object | None = None, **spec: object) -> Object:
    return pod(name, "httpd -f -p 8080 -h /v", {"secret": {"secretName": "web"}}, {"securityContext": RESTRICTED, **(container or {})}, **spec)


def service(name: str, **spec: object) -> Object:
    return thing("Service", name, spec={"selector": {"app": "web"}, "ports": [{"port": 8080}], **spec})


def ingress(name: str, host: str, **spec: object) -> Object:
    rule = {"host": host, "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": BACKEND}]}}
    return thing("Ingress", name, "networking.k8s.io/v1", spec={"rules": [rule], **spec})


def refused(c: Cluster, why: str, item: Object) -> None:
    try:
        c.red.create(within("red", item), dryRun="All")
    except ApiError as e:
        expect(why in str(e), e)
    else:
        raise AssertionError(f"accepted: {item}")


def the_commands_run(c: Cluster) -> None:
    boot(c)
    c.shell.env["KUBECONFIG"] = c.kubeconfig("node1")
    for heading in "1. Configure the nodes", "2. Reserve host names", "3. Add a team":
        c.shell.run(PAGE, heading)
    c.shell.env.update(TEAM="blue", MEMBER="bob")
    c.shell.run(PAGE, "3. Add a team", 1)
    c.shell.check_all_run("tests/cluster/access/shared_cluster_test.py")


def each_team_serves_an_app_on_any_node(c: Cluster) -> None:
    for (team, api), node in zip(c.teams.items(), c.hosts):
        until(lambda: all(quota["status"].get("used") for quota in api.list("resourcequotas", team)))
        for item in thing("Secret", "web", stringData={"key": SECRET}), web(nodeName=node), service("web"), ingress("web", f"www.{team}.example.com"):
            api.create(within(team, item))
    for team in c.teams:
        until(lambda: c.get(80, "/key", Host=f"www.{team}.example.com") == 200)


def a_team_gains_no_rights(c: Cluster) -> None:
    for path in "namespaces/blue/secrets", "namespaces/default/pods", "namespaces/kube-system/secrets", "nodes":
        expect(c.red.request("GET", f"/api/v1/{path}")[0] == 403, path)
    for path in "", "/resourcequotas/team", "/limitranges/team":
        expect(c.red.request("PATCH", f"/api/v1/namespaces/red{path}", "{}", Content_Type="application/merge-patch+json")[0] == 403, path)
    refused(c, "not currently held", thing("RoleBinding", "more", "rbac.authorization.k8s.io/v1",
                                           roleRef={"kind": "ClusterRole", "name": "cluster-admin"}))
    refused(c, "cannot create", thing("Gateway", "more", "gateway.networking.k8s.io/v1"))
    refused(c, "PodSecurity", web("more", hostNetwork=True))
    refused(c, "PodSecurity", web("more", {"securityContext": {}}))
    refused(c, "externalIPs", service("more", externalIPs=["192.0.2.1"]))
    rbac = "rbac.authorization.k8s.io/v1"
    for item in (thing("Role", "patcher", rbac, rules=[{"verbs": ["patch"], "apiGroups": [""], "resources": ["services"]}]),
                 thing("RoleBinding", "patcher", rbac, roleRef={"kind": "Role", "name": "patcher"}, subjects=[{"kind": "User", "name": "bob"}])):
        c.red.create(within("red", item))
    owners = '{"metadata": {"ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "gone", "uid": "1"}]}}'
    out = c.teams["blue"].request("PATCH", "/api/v1/namespaces/red/services/web", owners, Content_Type="application/merge-patch+json")[2]
    expect(b"cannot set an ownerRef" in out, out)
    c.api().create(within("kube-system", web(hostNetwork=True)), dryRun="All")


def a_team_stays_within_its_quotas_and_host_names(c: Cluster) -> None:
    for item in (web("more", {"resources": {"limits": {"memory": "9Gi"}}}), web("more", priorityClassName="system-node-critical"),
                 service("more", type="NodePort"), service("more", type="LoadBalancer", allocateLoadBalancerNodePorts=False)):
        refused(c, "exceeded quota", item)
    own, other = "new.red.example.com", "new.blue.example.com"
    for item in (ingress("more", other), ingress("more", ""), ingress("more", "*.example.com"), ingress("more", own, defaultBackend=BACKEND),
                 ingress("more", own, tls=[{"hosts": [other]}]), ingress("more", own, tls=[{"secretName": "web"}])):
        refused(c, "hosts that end in .red.example.com", item)
    c.red.create(within("red", ingress("more", own, tls=[{"hosts": [own]}])), dryRun="All")


def pods_resolve_another_team_but_reach_it_only_if_it_allows(c: Cluster) -> None:
    def fetch(team: str) -> str:
        return c.sh("red", f"timeout 2 wget -O- http://web.{team}:8080/key 2>&1 | cat")
    until(lambda: SECRET in fetch("red"))
    address = c.api().get("service", "web", "blue")["spec"]["clusterIP"]
    expect(SECRET not in until(lambda: fetch("blue"), lambda text: address in text), "the policy lets another team in")
    c.teams["blue"].delete("networkpolicy", "team", namespace="blue")
    until(lambda: SECRET in fetch("blue"))


def pods_have_no_token_and_their_secrets_in_memory(c: Cluster) -> None:
    mounts = c.sh("red", "cat /proc/mounts")
    expect("serviceaccount" not in mounts and " /v tmpfs " in mounts, mounts)
    expect(c.sh("red", "grep Seccomp: /proc/self/status").split()[1] == "2", "no seccomp filter")
    config = c.api().call("GET", "/api/v1/nodes/node2/proxy/configz")["kubeletconfig"]
    expect(config["podPidsLimit"] == 4096, config)


def files_are_private_and_the_store_is_encrypted(c: Cluster) -> None:
    for node, name in ("node1", "keys"), ("node1", "store"), ("node1", "admin.kubeconfig"), ("node2", "node/client.pem"), ("node2", "node/serving.pem"):
        expect(not Path(c.host(node).data, name).stat().st_mode & 0o077, f"others can open {name}")
    c.red.create(within("red", thing("ConfigMap", "plain", data={"key": SECRET})))
    files = retry(lambda: {path: path.read_bytes() for path in Path(c.host("node1").data, "store").iterdir() if path.is_file()})
    expect(files and not any(SECRET.encode() in content for content in files.values()), "the store has an object in clear text")


def ports_need_credentials_and_strong_ciphers(c: Cluster) -> None:
    anonymous, alice, weak = c.tls(), c.tls("alice"), c.tls()
    weak.maximum_version = ssl.TLSVersion.TLSv1_2
    weak.set_ciphers("ALL:!AESGCM:!CHACHA20:@SECLEVEL=0")
    for port, path, context, status in (
            (6443, "/version", anonymous, 401), (6443, "/version", alice, 200), (6443, "/trust-bundle", anonymous, 200),
            (10250, "/pods", anonymous, 401), (10250, "/metrics", anonymous, 401), (10250, "/pods", alice, 403),
            (6443, "/", weak, 0), (10250, "/", weak, 0), (2380, "/", alice, 0),
            (10256, "/healthz", None, 200), (10256, "/metrics", None, 404), (10264, "/metrics", None, 200)):
        got = c.get(port, path, context)
        expect(got == status, f"port {port}, {path}: {got} instead of {status}")
    expect(c.api().request("GET", "/debug/pprof/")[0] == 404, "profiling")
    ports = {int(line.split()[3].rsplit(":", 1)[1]) for line in c.inside("node1", "ss", "-Hlnt").stdout.splitlines()}
    expect(ports <= {80, 443, 2380, 6443, 7445, 10250, 10253, 10256, 10264}, ports)


def credentials_can_be_ended(c: Cluster) -> None:
    c.red.create(within("red", thing("ServiceAccount", "robot")))
    bearer = "Bearer " + c.red.token("robot", "red")
    expect(c.get(6443, "/api", c.tls(), Authorization=bearer) == 200, "the token is refused")
    c.red.delete("serviceaccount", "robot", namespace="red")
    until(lambda: c.get(6443, "/api", c.tls(), Authorization=bearer) == 401)
    c.shell.script("keelson access revoke bob --yes")
    until(lambda: c.get(6443, "/api", c.tls("bob")) == 401)


def the_audit_log_names_users_and_has_no_content(c: Cluster) -> None:
    text = until(lambda: c.api().text("/logs/audit.log?after=0"), lambda text: "robot" in text)
    events = [json.loads(line) for line in text.splitlines()]
    seen = {(e["user"]["username"], e["verb"], e.get("objectRef", {}).get("resource")) for e in events}
    expect(("alice", "create", "secrets") in seen and {e["level"] for e in events} == {"Metadata"} and SECRET not in text, seen)
    expect(("system:serviceaccount:kube-system:endpointslice-controller", "create", "endpointslices") in seen, seen)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Cluster(), [(step.__name__.replace("_", " "), step) for step in (
        the_commands_run, each_team_serves_an_app_on_any_node, a_team_gains_no_rights, a_team_stays_within_its_quotas_and_host_names,
        pods_resolve_another_team_but_reach_it_only_if_it_allows, pods_have_no_token_and_their_secrets_in_memory,
        files_are_private_and_the_store_is_encrypted, ports_need_credentials_and_strong_ciphers, credentials_can_be_ended,
        the_audit_log_names_users_and_has_no_content)]))
