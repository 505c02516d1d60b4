#!/usr/bin/env python3
# timeout: 600
# binary: shipped
"""Privilege separation on a control plane node and a worker that run every process of a Linux host: each has the
rights of docs/security/confinement.md, and each certificate opens only what it should.
tests/boot/containers/processes.py checks the processes of the appliance.   confinement_test.py [WORD...] selects steps."""

import base64
import contextlib
import errno
import json
import os
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import confinement  # noqa: E402
import hosts  # noqa: E402
import incidents  # noqa: E402
from control import expect  # noqa: E402
from pods import apply, get, inside, kubectl, pod, until, wait_ready  # noqa: E402
from waiting import DEADLINE  # noqa: E402

HERE = f"{hosts.NETWORK}.1"
CONFIG = f"""api: {{frontends: 4}}
network: {{tunnel: udp, virtual_ip: {hosts.NETWORK}.100}}
bgp: {{as: 64512, peers: [{{address: {HERE}, as: 64500, passive: true}}]}}
"""
LONG_LIVED = {"keys", "control", "front", "front2", "front3", "front4", "node", "dns", "ingress", "bgp", "mdns", "vip", "tunnel", "rescue"}
FRONT = "kube-apiserver-kubelet-client"
PUBLIC = tempfile.TemporaryDirectory()
INSPECTOR, CANARY = f"{PUBLIC.name}/inspect_process", f"{PUBLIC.name}/canary"


def run(*argv: object, cwd: str | None = None) -> str:
    return subprocess.run(list(map(str, argv)), capture_output=True, text=True, check=True, timeout=DEADLINE, cwd=cwd).stdout


def start(h: hosts.Hosts) -> None:
    os.chmod(PUBLIC.name, 0o755)
    Path(CANARY).touch()
    os.chmod(CANARY, 0o644)
    confinement.build_inspector(INSPECTOR)
    h.up()
    apply(h, {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "web"},
              "spec": {"ingressClassName": "keelson", "defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}}})


# ---- processes ----

def open_canary(pid: int) -> int:
    return int(run(INSPECTOR, "open", CANARY, pid))


def long_lived_processes(h: hosts.Hosts) -> None:
    def compare() -> list[str]:
        problems, seen = [], set()
        for node in h.hosts:
            pids = [pid for name, pid in h.roles(node).items() if name not in {"setup", "shim", *confinement.UNCONFINED}]
            for record in confinement.parse(run(INSPECTOR, "show", *pids)):
                seen.add(confinement.process_name(record))
                problems += confinement.differences(record, confinement.process_name(record))
        return problems + [f"{name} does not run" for name in LONG_LIVED - seen]
    until(lambda: LONG_LIVED - {"rescue", *h.roles("node1"), *h.roles("node2")}, lambda missing: not missing)
    with socket.create_connection((h.host("node1").address, 10270)):
        until(compare, lambda problems: not problems)  # rescue is only just starting


def landlock(h: hosts.Hosts) -> None:
    rights = confinement.documented()
    results = {f"{name} of {node}": open_canary(pid) for node in h.hosts for name, pid in h.roles(node).items()
               if name in rights and "openat" in rights[name].calls}
    expect(len(results) >= 6 and set(results.values()) == {errno.EACCES}, results)


@contextlib.contextmanager
def following(pid: int) -> Iterator[Path]:
    output = Path(PUBLIC.name, f"children-{pid}")
    with open(output, "w") as file, subprocess.Popen([INSPECTOR, "follow", str(pid)], stdout=file) as tracer:
        try:
            until(output.read_text, bool)
            yield output
        finally:
            tracer.terminate()


def expect_children(output: Path, titles: dict[str, list[str]]) -> None:
    """Each child with one of these titles matches one of its rows, and each row is matched."""
    def unmatched() -> list[str]:
        problems = []
        for title, rows in titles.items():
            found = [{row: confinement.differences(record, row) for row in rows}
                     for record in confinement.parse(output.read_text()) if record["Title"].startswith(f"keelson: {title}")]
            problems += [str(min(one.values(), key=len)) for one in found if all(one.values())]
            problems += [f"no process like {row}" for row in rows if all(one[row] for one in found)]
        return problems
    until(unmatched, lambda problems: not problems)


def image_processes(h: hosts.Hosts) -> None:
    with following(h.roles("node2")["runtime"]) as output:
        h.load_images()
        apply(h, pod("pulls", container={"image": f"{HERE}:5000/absent", "imagePullPolicy": "Always"}))
        expect_children(output, {"pull": ["pull"], "unpack": ["unpack, a layer", "unpack, an archive"]})
    h.api().delete("pod", "pulls")


def setup_children(h: hosts.Hosts) -> None:
    with following(h.first_process("node2")) as output:
        h.api().text("/api/v1/nodes/node2/proxy/logs/")
        volume = Path(h.host("node2").data, "volumes/confined")
        volume.mkdir()
        h.api().create({"apiVersion": "v1", "kind": "PersistentVolume", "spec": {
            "capacity": {"storage": "1Mi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": str(volume)},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "a", "operator": "Exists"}]}]}}},
            "metadata": {"name": "confined", "labels": {"machine.keelson.dev/node": "node2"},
                         "annotations": {"pv.kubernetes.io/provisioned-by": "machine.keelson.dev/local"}}})
        for request in (f"listfiles?path={volume}", f"readfiles?path={volume}", f"removefiles?path={volume}/x",
                        "importvolume?volume=confined", "followlog?query=none", "pcap?seconds=1&port=9"):
            h.api().request("POST", f"/apis/machine.keelson.dev/v1alpha1/nodemachines/node2/{request}", "")
        expect_children(output, {f"setup operation {name}": [f"setup, {row}"] for name, row in (
            ("read-log", "a log or certificate"), ("follow-log", "a log or certificate"), ("list-files", "reading files"),
            ("read-files", "reading files"), ("remove-files", "removing files"), ("unpack-volume", "a volume's archive"),
            ("capture", "a packet capture"))})
    data, log = f"{h.dir}/restored", open(f"{h.dir}/restored.log", "w")
    backup = Path(h.dir, "cluster.backup")
    run(h.binary, "backup", backup, "--plain", "--kubeconfig", h.kubeconfig("node1"))
    command = ["sh", "-c", 'read go; exec "$@"', "sh", h.binary, "run", "--role", "control", "--data", data,
               "--listen", "127.0.0.1:7443", "--config", os.devnull, "--restore", str(backup)]
    with log, subprocess.Popen(command, stdin=subprocess.PIPE, stderr=log) as node, following(node.pid) as output:
        try:
            assert node.stdin
            node.stdin.close()
            expect_children(output, {"setup config-": ["setup, a configuration"], "setup restore-keys": ["setup, a backup's keys"],
                                     "setup restore-store": ["setup, a backup's store"]})
        finally:
            node.terminate()


def without_landlock(h: hosts.Hosts) -> None:
    data, log = Path(h.dir, "plain"), Path(h.dir, "plain.log")
    command = [INSPECTOR, "no-landlock", h.binary, "run", "--role", "control", "--data", str(data), "--listen", "127.0.0.1:7444"]
    with open(log, "w") as file, subprocess.Popen(command, stderr=file) as node:
        try:
            until(lambda: run("kubectl", "--kubeconfig", data / "admin.kubeconfig", "--server=https://127.0.0.1:7444", "get", "--raw", "/readyz"),
                  bool, also=(subprocess.CalledProcessError,))
            expect(log.read_text().count("this kernel has no Landlock") == 1, log.read_text())
            expect(open_canary(int(run("pgrep", "-P", node.pid, "-x", "keys"))) == 0, "file permissions alone deny the canary")
        finally:
            node.terminate()
    expect("no Landlock" not in h.log("node1", 10000), "the warning is logged with Landlock too")


# ---- certificates ----

def issue(h: hosts.Hosts, subject: str, usage: str = "clientAuth", more: str = "basicConstraints=CA:FALSE") -> str:
    """A file with a certificate of the cluster's CA and its key."""
    keys, path = f"{h.host('node1').data}/keys", tempfile.mkstemp(dir=h.dir)[1]
    Path(path).write_text(run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-",
                              "-CA", f"{keys}/ca.crt", "-CAkey", f"{keys}/ca.key", "-subj", subject, "-config", os.devnull,
                              "-addext", f"extendedKeyUsage={usage}", "-addext", more))
    return path


def status(h: hosts.Hosts, pem: str, node: str, port: int, path: str, *more: str) -> int:
    return int(run("curl", "-sS", "--noproxy", "*", "--cacert", f"{h.host('node1').data}/keys/ca.crt", "--cert", pem, "-o", os.devnull,
                   "-w", "%{http_code}", *more, f"https://{h.host(node).address}:{port}{path}"))


def front_subject(h: hosts.Hosts) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issue(h, "/O=system:nodes/CN=system:node:mock", "serverAuth", f"subjectAltName=IP:{HERE},DNS:mock"))
    context.load_verify_locations(f"{h.host('node1').data}/keys/ca.crt")
    context.verify_mode = ssl.CERT_REQUIRED
    apply(h, {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "mock"}})
    h.api().patch("node", "mock/status", {"status": {
        "addresses": [{"type": "InternalIP", "address": HERE}], "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}}}})
    with socket.create_server((HERE, 10250)) as listener, subprocess.Popen(
            ["kubectl", "--kubeconfig", h.kubeconfig("node1"), "get", "--raw", "/api/v1/nodes/mock/proxy/pods"], stderr=subprocess.DEVNULL):
        listener.settimeout(DEADLINE)
        with context.wrap_socket(listener.accept()[0], server_side=True) as connection:
            subject = (connection.getpeercert() or {})["subject"]
    h.api().delete("node", "mock")
    expect(subject == ((("commonName", FRONT),),), subject)


def raft_accepts(h: hosts.Hosts, pem: str) -> bool:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(pem)
    with socket.create_connection((h.host("node1").address, hosts.PEER_PORT), DEADLINE) as plain:
        try:
            context.wrap_socket(plain).close()
        except (ssl.SSLError, ConnectionResetError):
            return False
    return True


def only_kubelets_accept_front(h: hosts.Hosts) -> None:
    upgrade = "-H", "Connection: Upgrade", "-H", "Upgrade: keelson-mux/1", "--http1.1"
    for subject in f"/CN={FRONT}", f"/O=system:masters/CN={FRONT}":  # the second is that of 0.1.0
        pem = issue(h, subject)
        found = {"kubelet": status(h, pem, "node2", 10250, "/pods"), "API": status(h, pem, "node1", 6443, "/api/v1/secrets"),
                 "node proxy": status(h, pem, "node1", 6443, "/api/v1/nodes/node2/proxy/pods"),
                 "tunnel": status(h, pem, "node1", 6443, "/way-back", *upgrade),
                 "rescue": status(h, pem, "node1", 10270, "/"), "Raft": raft_accepts(h, pem)}
        expect(found == {"kubelet": 200, "API": 401, "node proxy": 401, "tunnel": 403, "rescue": 403, "Raft": False}, f"{subject}: {found}")
    expect(status(h, issue(h, "/O=system:masters/CN=admin"), "node1", 6443, "/api/v1/secrets") == 200, "an administrator is refused too")
    proxy = issue(h, "/CN=front-proxy-client")
    expect((status(h, proxy, "node1", 6443, "/api"), status(h, proxy, "node2", 10250, "/pods")) == (401, 403), "front-proxy-client")


def request_certificate(h: hosts.Hosts, name: str, subject: str, *options: str) -> None:
    pem = run("openssl", "req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", os.devnull, "-subj", subject)
    kubectl(h, "create", "--validate=false", "-f", "-", *options, input=json.dumps({
        "apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest", "metadata": {"name": name},
        "spec": {"signerName": "kubernetes.io/kube-apiserver-client", "usages": ["digital signature", "client auth"],
                 "request": base64.b64encode(pem.encode()).decode()}}))


def reserved_names(h: hosts.Hosts) -> None:
    for name in FRONT, "front-proxy-client":
        request_certificate(h, name, f"/CN={name}")
        kubectl(h, "certificate", "approve", name)
        until(lambda: json.dumps(get(h, "csr", name)["status"]), lambda text: "reserved for the API server" in text)


def dns_file(h: hosts.Hosts) -> str:
    return f"{h.host('node2').data}/node/dns.pem"


def wait_dns_subject(h: hosts.Hosts, name: str) -> None:
    until(lambda: run("openssl", "x509", "-noout", "-subject", "-in", dns_file(h)), lambda text: name in text, also=(subprocess.CalledProcessError,))


def expect_dns_follows(h: hosts.Hosts, service: str) -> None:
    kubectl(h, "create", "service", "clusterip", service, "--tcp=80")
    address = get(h, "service", service)["spec"]["clusterIP"]
    until(lambda: inside(h, "client", f"nslookup {service}.default.svc.cluster.local; true"), lambda text: address in text)


def dns_holds(h: hosts.Hosts, file: str) -> bool:
    """Whether the key of that file is in the memory of the worker's dns."""
    line = Path(file).read_text().split("PRIVATE KEY-----\n")[1].splitlines()[0].encode()
    pid = h.roles("node2")["dns"]
    with open(f"/proc/{pid}/mem", "rb") as memory, contextlib.ExitStack() as stopped:
        os.kill(pid, signal.SIGSTOP)  # or it could unmap what is about to be read
        stopped.callback(os.kill, pid, signal.SIGCONT)
        until(Path(f"/proc/{pid}/status").read_text, lambda text: "(stopped)" in text)
        for mapping in Path(f"/proc/{pid}/maps").read_text().splitlines():
            first, last = (int(address, 16) for address in mapping.split()[0].split("-"))
            if mapping.split()[1] == "rw-p" and line in os.pread(memory.fileno(), last - first, first):
                return True
    return False


def dns_identity(h: hosts.Hosts) -> None:
    wait_dns_subject(h, "keelson:dns:node2")
    apply(h, pod("client"))
    wait_ready(h, "client")
    expect_dns_follows(h, "one")
    expect(dns_holds(h, dns_file(h)) and not dns_holds(h, f"{h.host('node2').data}/node/client.pem"), "dns has the wrong key")
    wanted = {"services": 200, "namespaces": 200, "pods": 403, "secrets": 403, "configmaps": 403, "nodes/node2": 403}
    found = {path: status(h, dns_file(h), "node1", 6443, f"/api/v1/{path}") for path in wanted}
    expect(found == wanted and status(h, dns_file(h), "node2", 10250, "/pods") == 403, found)
    rules = kubectl(h, "auth", "can-i", "--list", "--no-headers", "--as=keelson:dns:node2", "--as-group=keelson:dns").splitlines()
    expect(not [r for r in rules if not r.startswith("selfsubject") and r.split("[")[-1].strip("] ") not in ("get", "list watch")], rules)


def dns_approval(h: hosts.Hosts) -> None:
    subjects = {"other-node": "/O=keelson:dns/CN=keelson:dns:node1", "other-group": "/O=admins/CN=keelson:dns:node2",
                "two-groups": "/O=keelson:dns/O=admins/CN=keelson:dns:node2", "other-user": "/O=keelson:dns/CN=alice",
                "own": "/O=keelson:dns/CN=keelson:dns:node2"}
    for name, subject in subjects.items():
        request_certificate(h, name, subject, "--as=system:node:node2", "--as-group=system:nodes")
    until(lambda: get(h, "csr", "own").get("status", {}), lambda found: "certificate" in found)
    expect([name for name in subjects if get(h, "csr", name).get("status")] == ["own"], kubectl(h, "get", "csr"))


def dns_before_the_upgrade(h: hosts.Hosts) -> None:
    """A control plane of 0.1.0 lacks this binding."""
    binding = get(h, "clusterrolebinding", "keelson:dns-certificate")
    h.api().delete("clusterrolebinding", "keelson:dns-certificate")
    os.unlink(dns_file(h))
    incidents.kill(h.roles("node2")["node"])
    wait_dns_subject(h, "system:node:node2")
    expect(subprocess.run(["openssl", "x509", "-in", dns_file(h), "-checkend", "90000"], capture_output=True).returncode, "it outlasts a day")
    until(lambda: dns_holds(h, dns_file(h)), bool)
    expect_dns_follows(h, "two")
    expect(not dns_holds(h, f"{h.host('node2').data}/node/client.pem"), "dns has the kubelet's key")
    expect("upgrade all control plane nodes" in h.log("node2", 10000), "no warning")
    apply(h, {**binding, "metadata": {"name": binding["metadata"]["name"]}})
    wait_dns_subject(h, "keelson:dns:node2")
    until(lambda: dns_holds(h, dns_file(h)), bool)
    expect_dns_follows(h, "three")


STEPS = [
    ("long-lived processes have the documented user, capabilities, root and filter", long_lived_processes),
    ("no process can open a world-readable file outside its paths", landlock),
    ("pull and unpack have the documented rights", image_processes),
    ("setup children that parse outside bytes have the documented rights", setup_children),
    ("a kernel without Landlock works and is reported", without_landlock),
    ("the certificate that front shows to kubelets is in no group", front_subject),
    ("only kubelets accept that certificate, also the one of 0.1.0", only_kubelets_accept_front),
    ("the API server's names are not signed for others", reserved_names),
    ("dns on a worker has its own key, and can only read", dns_identity),
    ("a node gets a dns certificate for its own name only", dns_approval),
    ("dns has a temporary certificate until the control plane approves its own", dns_before_the_upgrade),
]

if __name__ == "__main__":
    hosts.enter_namespace()
    nodes = hosts.Hosts(2, control=1, options=["--rescue-listen", "0.0.0.0:10270"], config=CONFIG)
    chosen = [step for step in STEPS if any(word in step[0] for word in sys.argv[1:] or [""])]
    sys.exit(hosts.run(nodes, [("a control plane node and a worker start", start), *chosen]))
