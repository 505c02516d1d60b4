#!/usr/bin/env python3
# binary: shipped
"""Sends every route of every port as every kind of identity, and compares who is admitted, and who sees which
secret, with matrix.tsv. Routes come from the schema and the servers' sources, and ports from the running nodes.

A change of rights, and a new route, port or secret key, fail until that file has them: run this with --write, and
review the difference. Requests that write are dry runs or invalid, except those for certificates. Needs root."""
import base64
import contextlib
import difflib
import gzip
import http.client
import io
import json
import re
import socket
import ssl
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import Iterable

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import backup
import hosts
import planted
from control import expect
from pods import Object, events, thing
from waiting import DEADLINE, until

GOLDEN = Path(__file__).with_name("matrix.tsv")
CORE = planted.TOP / "core"
API, KUBELET, RESCUE, PEERS = 6443, 10250, 10270, 2380
MACHINE, RBAC = "machine.keelson.dev/v1alpha1", "rbac.authorization.k8s.io/v1"
SUBJECTS = {  # of certificates; core/controlplane/keys/pki.c has those of the processes
    "worker": "/O=system:nodes/CN=system:node:node2",
    "member": "/O=system:nodes/CN=system:node:node1",
    "dns": "/CN=system:coredns",
    "worker-dns": "/O=keelson:dns/CN=keelson:dns:node2",
    "front": "/CN=kube-apiserver-kubelet-client",
    "aggregator": "/CN=front-proxy-client",
    "scaler": "/CN=system:serviceaccount:kube-system:horizontal-pod-autoscaler",
    "peer": "/CN=00000000000000ff.peers",
    "controllers": "/CN=system:kube-controller-manager",
    "scheduler": "/CN=system:kube-scheduler",
    "root": "/O=keelson:admins/CN=root",
}
CLUSTER_ROLES = {
    "reader": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "list", "watch"]}, {"nonResourceURLs": ["*"], "verbs": ["get"]}],
    "archiver": [{"apiGroups": ["machine.keelson.dev"], "resources": ["backups/content"], "verbs": ["get"]}],
}
NO_USERS = {"anonymous", "front", "aggregator"}  # the API accepts all others
SOURCES = {API: ["controlplane/api/**/*.c", "controlplane/frontend/*.c"],
           KUBELET: ["node/kubelet/server/*.c", "kube/logs/log_service.c"], RESCUE: ["machine/rescue/*.c"]}
NO_ROUTES = r"/(apis?|apps|autoscaling|batch|core|policy)/"  # resources, and keys of the store
MORE_PATHS = {  # that no literal spells
    API: ["/", "/api", "/apis", "/healthz/ping"],
    KUBELET: ["/layers/pass/registry.example/app", "/logs/all.log", "/repair/listimages", "/repair/shutdown"],
    RESCUE: ["/", "/logs/all.log"],
}
WATCH = f"watch=true&timeoutSeconds={DEADLINE}&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"
FILE_KEYS = sorted(planted.secret_keys() - planted.FILE_ONLY)
WORKER_KEYS = ["backup.passphrase", "manifests", "registries"]


class Identity:
    """With an HTTP client of its own: http.client would take most of the test's time, and cannot send before it has read."""

    def __init__(self, token: str = "", certificate: Path | None = None) -> None:
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.context.check_hostname, self.context.verify_mode = False, ssl.CERT_NONE  # only the server's decision matters
        if certificate:
            self.context.load_cert_chain(certificate)
        self.headers = {"Authorization": "Bearer " + token} if token else {}
        self.stream: io.BufferedRWPair | None = None

    def connect(self, address: str, port: int) -> io.BufferedRWPair:
        if not self.stream:
            plain = socket.create_connection((address, port), DEADLINE)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with self.context.wrap_socket(plain) as secure:
                self.stream = secure.makefile("rwb")
        return self.stream

    def close(self) -> None:
        if self.stream:
            self.stream.close()
        self.stream = None

    def send(self, address: str, port: int, method: str, path: str, body: str = "", **headers: str) -> None:
        fields = {"Host": address, "Content-Length": len(body), **self.headers, **headers}
        head = "".join(f"{name.replace('_', '-')}: {value}\r\n" for name, value in fields.items())
        stream = self.connect(address, port)
        stream.write(f"{method} {path} HTTP/1.1\r\n{head}\r\n{body}".encode())
        stream.flush()

    def receive(self, end: bytes | None = None) -> tuple[int, bytes]:
        """end: what to read an endless response up to."""
        assert self.stream
        head = text = b""
        while (line := self.stream.readline()).strip():
            head += line.lower()
        expect(head, "the server closed the connection without a response")
        length, chunked = re.search(rb"\ncontent-length: (\d+)", head), b"\ntransfer-encoding: chunked" in head
        if length:
            text = self.stream.read(int(length[1]))
        while chunked and (end is None or end not in text):
            size = int(self.stream.readline(), 16)
            text += self.stream.read(size + 2)[:size]
            chunked = size > 0
        if chunked or b"\nconnection: close" in head:
            self.close()
        return int(head.split()[1]), text


class Cluster(hosts.Hosts):
    def __init__(self) -> None:
        super().__init__(2, control=1, options=["--rescue-listen", f"0.0.0.0:{RESCUE}"], config="network: {tunnel: none}\n")
        self.ca, self.ca_key = Path(self.dir, "ca.crt"), Path(self.dir, "ca.key")
        self.identities: dict[str, Identity] = {}
        self.secrets: dict[str, list[bytes]] = {}  # with their spellings
        self.admitted: dict[str, dict[str, set[str]]] = defaultdict(lambda: defaultdict(set))  # by route and verb
        self.seen: dict[str, dict[str, str]] = defaultdict(dict)  # by secret and identity: a request that revealed it

    def write_config(self, name: str, text: str) -> None:
        config = planted.configuration("file")
        config["api"]["audit_policy"] = {"rules": [{"level": "RequestResponse", "users": ["kubernetes-admin"],
                                                    "resources": [{"group": "machine.keelson.dev"}]}]}
        if name == "node1":
            config["ca"] = {"cert": self.ca.read_text(), "key": self.ca_key.read_text()}
        else:
            config = {key: config[key] for key in ("encryption", "images", "outbound", "registries")}
        super().write_config(name, text + "".join(f"{key}: {json.dumps(value)}\n" for key, value in config.items()))

    def certificate(self, name: str, subject: str, *more: str) -> None:
        subprocess.run(["openssl", "req", "-x509", "-config", "/dev/null", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", subject, "-keyout", f"{name}.key", "-out", f"{name}.crt", *more], cwd=self.dir, check=True, capture_output=True)

    def plant(self, name: str, secret: str) -> str:
        self.secrets[name] = planted.spellings(secret.encode())
        return secret

    def probe(self, route: str, verb: str, method: str, path: str, body: str = "", port: int = API, **headers: str) -> None:
        """An identity is admitted if it gets any response but 401 and 403: most requests name no object."""
        admitted, readers = self.admitted[route][verb], defaultdict(list)
        for identity in self.identities.values():
            identity.send(self.host("node1").address, port, method, path, body, **headers)
        for name, identity in self.identities.items():
            status, text = identity.receive(b"initial-events-end" if WATCH in path else b"" if "/followlog" in path else None)
            expect(status != 429, f"{method} {path} as {name}: {text!r}")
            if status in (401, 403):
                continue
            admitted.add(name)
            readers[status, text].append(name)
        for (status, text), names in readers.items():
            if status == 200 and "/content" in path:
                text = backup.Backup(text).text
            elif text.startswith(b"\x1f\x8b"):
                text = gzip.decompress(text)
            for secret, spellings in self.secrets.items():
                if any(spelling in text for spelling in spellings):
                    self.seen[secret] = dict.fromkeys(names, f"{method} :{port}{path}") | self.seen[secret]

    def disconnect(self) -> None:
        for identity in self.identities.values():
            identity.close()


# ---- the cluster ----

def add_identities(c: Cluster) -> None:
    api = c.api()
    c.identities["anonymous"] = Identity()
    for role in "worker", "control-plane":
        text = subprocess.run([c.binary, "token", "create", "--role", role, "--kubeconfig", c.kubeconfig("node1")],
                              check=True, capture_output=True, text=True).stdout
        token = re.findall(r"\b[a-z0-9]{6}\.[a-z0-9]{16}\b", text)[0]
        c.plant(f"token for {role} nodes", token[7:])
        c.identities[f"{role}-token"] = Identity(token)
    for name, subject in SUBJECTS.items():
        c.certificate(name, subject, "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "extendedKeyUsage=clientAuth")
        both = Path(c.dir, f"{name}.pem")
        both.write_text("".join(Path(c.dir, f"{name}.{part}").read_text() for part in ("crt", "key")))
        c.identities[name] = Identity(certificate=both)
    for name in "pod", "view", "edit", "admin", *CLUSTER_ROLES:
        api.apply(in_team(thing("ServiceAccount", name)))
        grant = {"roleRef": {"kind": "ClusterRole", "name": name}, "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": "team"}]}
        if name in CLUSTER_ROLES:
            api.apply(thing("ClusterRole", name, RBAC, rules=CLUSTER_ROLES[name]), thing("ClusterRoleBinding", name, RBAC, **grant))
        elif name != "pod":
            api.apply(in_team(thing("RoleBinding", name, RBAC, **grant)))
        c.identities[name] = Identity(api.token(name, "team"))
    until(lambda: str(api.get("clusterroles", "admin")["rules"]),  # from view through edit
          lambda rules: all(word in rules for word in ("pods/log", "pods/exec", "rolebindings", "scheduledscalers/status", "httproutes")))


def in_team(item: Object, namespace: str = "team") -> Object:
    return {**item, "metadata": {**item["metadata"], "namespace": namespace}}


def apply_configuration(c: Cluster, name: str, node: str, keys: Iterable[str]) -> None:
    item = thing("NodeConfiguration", name, MACHINE, spec={"nodeName": node, "config": planted.configuration(name, *keys)})
    item["metadata"]["annotations"] = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(item)}
    c.api().create(item)
    for key in keys:
        c.plant(f"NodeConfiguration for {node}: {key}", planted.marker(name, key))


def start(c: Cluster) -> None:
    c.certificate("ca", "/CN=ca", "-days", "3650", "-addext", "basicConstraints=critical,CA:true", "-addext", "keyUsage=keyCertSign")
    c.up()
    api = c.api()
    api.wait_condition("node", "node1")
    api.apply(thing("Namespace", "team"))
    add_identities(c)
    for key in FILE_KEYS:
        c.plant(f"keelson.yaml: {key}", planted.marker("file", key))
    c.plant("keelson.yaml: join.token", c.token[7:])
    der = base64.b64decode("".join(c.ca_key.read_text().splitlines()[1:-1]))
    scalar = der[der.index(b"\x02\x01\x01\x04\x20") + 5:][:32]
    c.secrets["keelson.yaml: ca"] = [*planted.spellings(scalar[:15]), *planted.spellings(scalar[-15:]), scalar.hex().encode(),
                                     *planted.spellings(c.ca_key.read_text().splitlines()[2].encode())]
    apply_configuration(c, "planted", "another", [key for key in FILE_KEYS if key != "scheduler.extenders"])  # that is for all nodes
    for namespace, name, what in ("team", "planted", "of a pod on the worker"), ("team", "idle", "of no pod"), ("kube-system", "planted", "in kube-system"):
        api.create(in_team(thing("Secret", name, stringData={"key": c.plant(f"Secret {what}", planted.marker(namespace, name))}), namespace))

    # Each use of a secret fails, so that its error is in events, statuses and logs.
    def container(name: str, registry: str) -> Object:
        return {"name": name, "image": f"{registry}/app", "envFrom": [{"secretRef": {"name": "planted"}}]}
    for name, node in ("planted", "node2"), ("unscheduled", ""):
        api.create(in_team(thing("Pod", name, spec={"nodeName": node, "serviceAccountName": "pod", "containers": [
            container("a", "registry.example"), container("b", "helped.example")]})))
    until(lambda: str(api.list("events", "team")),
          lambda text: "FailedScheduling" in text and all(re.search(f"Failed to pull image .{r}", text) for r in ("registry", "helped")))
    until(lambda: api.find("pods", "static-node1", "kube-system"))
    until(lambda: all(api.text(f"/api/v1/nodes/{node}/proxy/healthz") for node in c.hosts))
    until(lambda: events(c), lambda text: "ManifestApplied" in text)
    until(lambda: c.log("node1", 10000), lambda log: "audit events are not being delivered" in log)


# ---- ports ----

def listeners(c: Cluster) -> set[str]:
    """Without the sockets of UDP clients."""
    found = set()
    for node, role in ("node1", "member"), ("node2", "worker"):
        for protocol, _, _, _, local, *_ in map(str.split, c.inside(node, "ss", "-Hlntu").stdout.splitlines()):
            address, port = local.rsplit(":", 1)
            if protocol == "tcp" or int(port) < 32768:
                found.add(f"port {port}/{protocol} of a {role}{', on loopback' if address.startswith(('127.', '[::1]')) else ''}")
    return found


def is_served(c: Cluster, identity: Identity, node: str, port: int) -> bool:
    address = c.host(node).address
    with contextlib.closing(identity), contextlib.suppress(ConnectionError, ssl.SSLError, http.client.HTTPException):
        if port == PEERS:  # in TLS 1.2, a refused certificate ends the handshake
            return bool(identity.connect(address, port))
        if port in (API, KUBELET, RESCUE):
            identity.send(address, port, "GET", "/healthz")
            return identity.receive()[0] not in (401, 403)
        with contextlib.closing(http.client.HTTPConnection(address, port, timeout=DEADLINE)) as connection:
            connection.request("GET", "/healthz", headers=identity.headers)
            return connection.getresponse().status not in (401, 403)
    return False


def ports(c: Cluster) -> None:
    known = {line.split("\t")[0] for line in GOLDEN.read_text().splitlines() if line.startswith("port ")}
    for route in sorted(until(lambda: listeners(c), lambda found: "--write" in sys.argv or found >= known)):
        port, protocol, role, loopback = re.findall(r"(\d+)/(\w+) of a (\w+)(.*)", route)[0]
        if protocol == "udp" or loopback or port in ("179", "10253"):  # no credentials of the cluster apply there
            c.admitted[route]["by address"] = set(c.identities)
        else:
            node = "node1" if role == "member" else "node2"
            c.admitted[route]["connect"] = {name for name, identity in c.identities.items() if is_served(c, identity, node, int(port))}


# ---- paths ----

def paths_in(sources: list[str]) -> set[str]:
    """The literals and macros that begin with a slash, on lines that examine a path, in tables, and in macros named _PATH."""
    files = (file for source in sources for file in CORE.glob(source))
    macros = dict(re.findall(r'#define (\w+) +"(/[^"]*)"', "".join(file.read_text() for file in CORE.rglob("*.h"))))
    found: set[str] = set()
    for code in (re.sub(r"/\*.*?\*/", "", file.read_text(), flags=re.S) for file in files):
        known = {**macros, **dict(re.findall(r'#define (\w+) +"(/[^"]*)"', code))}
        for line in re.findall(r'(?:\b(?:str_is|str_starts|str_eq|cstr_eq)\([^;]*?(?:path|target)\b|(?=\b[A-Z_]+_PATH\b)|\{(?:"[A-Z]+", )?(?="/)).*', code):
            found.update(re.findall(r'"(/[\w./-]*)"', line), (known[name] for name in re.findall(r"\w+", line) if name in known))
        if "route_pod" in code:
            found.update(f"/{verb}/team/planted/a" for verb in re.findall(r'cstr_eq\(verb, "(\w+)"\)', code))
    return {path for path in found if re.match(r"/(\.well-known|[\w-]+)(/|$)", path) and not re.match(NO_ROUTES, path)}


def paths(c: Cluster) -> None:
    found = {port: sorted({*paths_in(SOURCES[port]), *MORE_PATHS[port]}) for port in SOURCES}
    for port, name in (API, "api"), (KUBELET, "kubelet"), (RESCUE, "rescue"):
        # The rescue port admits a client before it looks at the method, and its writes have no dry run.
        for path, method in ((p, m) for p in found[port] for m in (["GET"] if port == RESCUE else ["GET", "POST"])):
            upgrade = {"Connection": "Upgrade", "Upgrade": "keelson-mux/1", "keelson_unless_from": f"{hosts.NETWORK}.1"}
            c.probe(f"{name} {path}", method, method, path, "", port, **(upgrade if path == "/way-back" and method == "GET" else {}))
        c.disconnect()
    for path in found[KUBELET]:
        for node in c.hosts:
            c.probe(f"nodes/proxy {path}", "GET", "GET", f"/api/v1/nodes/{node}/proxy{path}")


# ---- resources ----

def all_resources(c: Cluster) -> dict[tuple[str, str], tuple[bool, list[str]]]:
    """By API version and name: whether it is namespaced, and its verbs. Discovery has the built-in CRDs, the schema what it omits."""
    found = {}
    for version in "v1", *(v["groupVersion"] for group in c.api().call("GET", "/apis")["groups"] for v in group["versions"]):
        for entry in c.api().call("GET", root_of(version))["resources"]:
            found[version, entry["name"]] = entry["namespaced"], entry["verbs"]
    for file in CORE.glob("kube/schema/*.tsv"):
        for group, version, name, scope, verbs in re.findall(r"(?m)^R\t(\S+)\t(\S+)\t(\S+)\t\S+\t(\S+)\t(\S+)", file.read_text()):
            found[f"{group}/{version}".removeprefix("-/"), name] = scope == "ns", verbs.split(",")
    return found


def root_of(version: str) -> str:
    return f"/apis/{version}" if "/" in version else f"/api/{version}"


def probe_resource(c: Cluster, route: str, root: str, scope: str, resource: str, name: str, verbs: list[str]) -> None:
    plural, slash, subresource = resource.partition("/")
    many = f"{root}{scope}/{plural}"
    one = f"{many}/{name}{slash}{subresource}"
    invalid = "?dryRun=Invalid"  # refused right after authorization
    requests = {"get": ("GET", one + "?plain=true" * (subresource == "content")), "list": ("GET", many), "watch": ("GET", f"{many}?{WATCH}"),
                "create": ("POST", (one if slash else many) + invalid), "update": ("PUT", one + invalid), "patch": ("PATCH", one + "?dryRun=All"),
                "delete": ("DELETE", one + "?dryRun=All"), "deletecollection": ("DELETE", many + invalid),
                "list-all": ("GET", f"{root}/{plural}")}
    if "connect" in verbs:
        verbs, requests = ["get", "create"], {"get": ("GET", one), "create": ("POST", one + "?seconds=0")}
    for verb, (method, path) in requests.items():
        if verb in verbs or (verb == "list-all" and "list" in verbs and scope):
            c.probe(route, verb, method, path, "{}" * (verb == "patch"), Content_Type="application/merge-patch+json")


def resources(c: Cluster) -> None:
    apply_configuration(c, "worker", "node2", WORKER_KEYS)
    for (version, resource), (namespaced, verbs) in sorted(all_resources(c).items()):
        plural = resource.split("/")[0]
        names = list(c.hosts) if plural in ("nodes", "nodemachines") else [{"namespaces": "team", "backups": "now"}.get(plural, "planted")]
        for name in names:
            route = f"{version} {resource}" + f" {name}" * (len(names) > 1)
            probe_resource(c, route, root_of(version), "/namespaces/team" * namespaced, resource, name, verbs)


# ---- identities that lead to others ----

def is_issued(c: Cluster, identity: Identity, subject: str, signer: str, names: str = "") -> bool:
    """Requests a certificate, which then is in issued.pem. No administrator approves it."""
    request = subprocess.run(["openssl", "req", "-new", "-config", "/dev/null", "-key", "worker.key", "-subj", subject,
                              *["-addext", f"subjectAltName={names}"] * bool(names)], cwd=c.dir, check=True, capture_output=True).stdout
    identity.send(c.host("node1").address, API, "POST", "/apis/certificates.k8s.io/v1/certificatesigningrequests", json.dumps({
        "metadata": {"generateName": "matrix-"},
        "spec": {"request": base64.b64encode(request).decode(), "signerName": f"kubernetes.io/{signer}",
                 "usages": ["digital signature", "server auth" if names else "client auth"]}}))
    status, text = identity.receive()
    expect(status in (201, 401, 403, 409), text)
    if status != 201:
        return False
    name = json.loads(text)["metadata"]["name"]
    result = until(lambda: c.api().get("csr", name).get("status", {}),
                   lambda s: "certificate" in s or "Failed" in str(s) or f"{name} is not approved" in c.log("node1", 1000))
    Path(c.dir, "issued.pem").write_bytes(base64.b64decode(result.get("certificate", "")) + Path(c.dir, "worker.key").read_bytes())
    return "certificate" in result


def certificates(c: Cluster) -> None:
    """For a new node, a control plane node, and each name of the API: a kubelet's client certificate, and with that a
    serving certificate. Other identities cannot create a request, or have the CA anyway."""
    served = subprocess.run(["openssl", "x509", "-noout", "-ext", "subjectAltName"], check=True, capture_output=True, text=True,
                            input=ssl.get_server_certificate((c.host("node1").address, API))).stdout
    for node in sorted({"new", "node1", *re.findall(r"(?:DNS|IP Address):([\w.-]+)[,\n]", served)}):
        subject, admitted = f"/O=system:nodes/CN=system:node:{node}", c.admitted[f"certificate for the name {node}"]
        admitted.update(client=set(), serving=set())
        for name in "worker-token", "worker":
            if is_issued(c, c.identities[name], subject, "kube-apiserver-client-kubelet"):
                admitted["client"].add(name)
                with contextlib.closing(Identity(certificate=Path(c.dir, "issued.pem"))) as kubelet:
                    if is_issued(c, kubelet, subject, "kubelet-serving", f"DNS:{node}"):
                        admitted["serving"].add(name)


# ---- the verdicts ----

def readers_get_no_configuration(c: Cluster) -> None:
    """Whatever matrix.tsv says. A static pod has a mirror, and a join token is a Secret."""
    public = "keelson.yaml: pods.static_pods", "keelson.yaml: join.token"
    leaks = [f"{name} got {secret} from {request}" for secret, seen in c.seen.items() for name, request in seen.items()
             if secret.startswith(("keelson.yaml", "NodeConfiguration")) and secret not in public and name not in ("root", "archiver")
             and (name, secret) != ("worker", "NodeConfiguration for node2: registries")]
    expect(not leaks, "; ".join(leaks))
    expect(c.admitted[f"{MACHINE} backups/content"]["get"] == {"root", "archiver"}, "others can download a backup")


def rows(c: Cluster) -> Iterable[str]:
    def names(some: Iterable[str]) -> str:
        some, users = set(some), set(c.identities) - NO_USERS
        listed = [name for name in c.identities if name in some and not (some >= users and name in users)]
        return "everyone" if some == set(c.identities) else " ".join(listed + ["users"] * (some >= users)) or "nobody"

    for secret in sorted(c.secrets):
        yield f"{secret}\tseen by\t{names(c.seen[secret])}"
    for route, by_verb in c.admitted.items():
        verbs = defaultdict(list)
        for verb, admitted in by_verb.items():
            verbs[names(admitted)].append(verb)
        yield from (f"{route}\t{' '.join(verbs[who])}\t{who}" for who in verbs)


def matches_the_reviewed_file(c: Cluster) -> None:
    lines = GOLDEN.read_text().splitlines()
    now = [*(line for line in lines if line.startswith("#")), *rows(c)]
    if "--write" in sys.argv:
        GOLDEN.write_text("".join(line + "\n" for line in now))
        return
    for line in difflib.unified_diff(lines, now, "matrix.tsv", "this run", n=0, lineterm=""):
        print("#", line)
    expect(now == lines, "review the difference above; if it is intended, run this test with --write")


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Cluster(), [
        ("a member and a worker have a marker in each kind of secret", start),
        ("every identity tries every port", ports),
        ("every identity tries every path of the API, the kubelet and the rescue port", paths),
        ("every identity tries every verb of every resource", resources),
        ("a worker and its token request the certificates of other names", certificates),
        ("only administrators and the nodes that need them get secrets of the configuration", readers_get_no_configuration),
        ("the results are those of matrix.tsv", matches_the_reviewed_file),
    ]))
