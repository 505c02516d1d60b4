#!/usr/bin/env python3
# timeout: 600
"""Rotation of the CAs and renewal of certificates on three control planes and a worker, by
docs/operate/certificates.md. Arguments select the steps after the first by their numbers."""

import http.client
import json
import os
import re
import shutil
import ssl
import subprocess
import sys
import threading
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "..", "lib"), os.path.join(HERE, "..", "..", "docs")]
import hosts  # noqa: E402
import pages  # noqa: E402
import witness  # noqa: E402
from aggregated import Aggregated, authentication  # noqa: E402
from control import expect  # noqa: E402
from pods import annotate, apply, boot, get, kubectl, pod, thing, until  # noqa: E402
from waiting import DEADLINE, STABLE_LEADER, retry  # noqa: E402

PAGE = "docs/operate/certificates.md"
WORKER = "node4"
CLIENT_KEY = "machine.keelson.dev/client-key"
SHELLS: list[pages.Shell] = []
AGGREGATED: list[Aggregated] = []  # one keeps the first front proxy CA, and one follows the changes
FIRST: list[ssl.SSLContext] = []  # the administrator, with the first CA and a certificate of it


def openssl(h: hosts.Hosts, *words: str) -> str:
    r = subprocess.run(["openssl", *words], capture_output=True, text=True, cwd=h.dir, timeout=DEADLINE)
    expect(r.returncode == 0, f"openssl {words}: {r.stderr}")
    return r.stdout


def data(h: hosts.Hosts, name: str, path: str) -> str:
    return os.path.join(h.host(name).data, path)


def read(path: str) -> str:
    with open(path) as f:
        return f.read()


def status_of(context: ssl.SSLContext, address: str, path: str) -> int:
    connection = http.client.HTTPSConnection(address, context=context, timeout=DEADLINE)
    try:
        connection.request("GET", path)
        return connection.getresponse().status
    finally:
        connection.close()


def first_admin_gets(h: hosts.Hosts, wanted: int) -> None:
    places = [(h.host(n).api, "/api/v1/nodes") for n in h.controls if h.host(n).running]
    places += [(f"{x.address}:10250", "/pods") for x in h.hosts.values() if x.running]
    places += [(f"{h.host(n).address}:10270", "/") for n in ("node1", WORKER)]
    got = {place: status_of(FIRST[0], *place) for place in places}
    expect(set(got.values()) == {wanted}, str(got))


class Clients:
    """One per API server. Each alternates writes and reads on new connections, and never retries."""

    def __init__(self, h: hosts.Hosts, context: ssl.SSLContext) -> None:
        self.failures: list[str] = []
        self.count = 0
        self.over = threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(h.host(n).api, context), daemon=True) for n in h.controls]

    def run(self, address: str, context: ssl.SSLContext) -> None:
        while not self.over.wait(0.1):
            to = witness.Connection(address, context, DEADLINE)
            try:
                got = (to.ask("POST", witness.PATH, {"metadata": {"generateName": "w-"}}), to.ask("GET", "/api/v1/namespaces/default"))
                if [status for status, _ in got] != [201, 200]:
                    self.failures.append(f"{address}: {got}")
            except (OSError, http.client.HTTPException) as e:
                self.failures.append(f"{address}: {e!r}")
            to.http.close()
            self.count += 1

    def add_writers(self, h: hosts.Hosts, context: ssl.SSLContext) -> "Clients":
        """They do not pause, so that a write is in transit whenever a link between members is replaced."""
        self.threads += [threading.Thread(target=self.write, args=(h.host(n).api, context), daemon=True) for n in h.controls * 4]
        return self

    def write(self, address: str, context: ssl.SSLContext) -> None:
        to = witness.Connection(address, context, DEADLINE)
        try:
            while not self.over.is_set():
                status, body = to.ask("POST", witness.PATH, {"metadata": {"generateName": "w-"}})
                if status != 201:
                    self.failures.append(f"{address}: {body}")
        except (OSError, http.client.HTTPException) as e:
            self.failures.append(f"{address}: {e!r}")

    def __enter__(self) -> None:
        for t in self.threads:
            t.start()

    def __exit__(self, kind: object, *_: object) -> None:
        self.over.set()
        for t in self.threads:
            t.join(DEADLINE)
        expect(kind or (self.count and not self.failures), f"of {self.count} clients, these failed: {self.failures[:5]}")


def guide(h: hosts.Hosts, heading: str) -> str:
    try:
        return SHELLS[0].run(PAGE, heading)
    except AssertionError as e:
        raise AssertionError(f"{e}\n{kubectl(h, 'get', 'keyrotations')}") from e


def start(h: hosts.Hosts) -> None:
    boot(h)
    FIRST.append(witness.tls(h))
    SHELLS.append(pages.Shell(h.dir))
    SHELLS[0].env["KUBECONFIG"] = h.kubeconfig("node1")
    until(lambda: get(h, "node", WORKER)["metadata"].get("annotations", {}), lambda notes: CLIENT_KEY in notes)
    for name in ("stale", "current"):
        AGGREGATED.append(Aggregated(name, f"{hosts.NETWORK}.1"))
        AGGREGATED[-1].register(h.api())
    front_proxy_works(h, 1)


def front_proxy_works(h: hosts.Hosts, count: int) -> None:
    until(lambda: authentication(h.api())["requestheader-client-ca-file"], lambda text: text.count("BEGIN CERTIFICATE") == count)
    AGGREGATED[1].load(h.api())
    until(lambda: [(name, s.name) for name in h.controls for s in AGGREGATED if not s.accepts(h.api(name))], lambda refused: not refused)


def expire_worker(h: hosts.Hosts) -> None:
    """Signs both certificates of the worker again, with no time left."""
    h.kill(WORKER)
    for name, use in (("node/client.pem", "clientAuth"), ("node/serving.pem", "serverAuth")):
        text = read(data(h, WORKER, name))
        begin, key = text.index("-----BEGIN CERT"), text.rindex("-----BEGIN ")
        openssl(h, "req", "-new", "-config", os.devnull, "-key", data(h, WORKER, name), "-out", "worker.csr",
                "-subj", f"/O=system:nodes/CN=system:node:{WORKER}", "-addext", f"extendedKeyUsage={use}")
        cert = openssl(h, "x509", "-req", "-in", "worker.csr", "-copy_extensions", "copy", "-days", "0", "-set_serial", "7",
                       "-CA", data(h, "node1", "keys/ca.crt"), "-CAkey", data(h, "node1", "keys/ca.key"))
        with open(data(h, WORKER, name), "w") as f:
            f.write(text[:begin] + cert + text[key:])
    shutil.copy(data(h, WORKER, "node/client.pem"), os.path.join(h.dir, "expired.pem"))
    expired_at = time.time() + 1
    until(time.time, lambda now: now > expired_at)


def worker_serves(h: hosts.Hosts) -> None:
    until(lambda: h.api().text(f"/api/v1/nodes/{WORKER}/proxy/metrics"),
          lambda text: text.count("_ttl_seconds 31") == 2)


def expired_worker(h: hosts.Hosts) -> None:
    static = pod("agent", "sleep 12345", hostNetwork=True)
    del static["spec"]["nodeName"], static["spec"]["volumes"]
    join = "".join(line for line in h.join_text(WORKER).splitlines(True) if "token" not in line)
    expire_worker(h)
    h.write_config(WORKER, join + f"pods: {json.dumps({'static_pods': [static]})}\n")
    h.start(WORKER, wait=False)
    worker_serves(h)

    expire_worker(h)
    kubectl(h, "annotate", "node", WORKER, "--overwrite", f"{CLIENT_KEY}=another")
    h.start(WORKER, wait=False)
    until(lambda: list(h.processes(WORKER).values()), lambda titles: any("sleep 12345" in t for t in titles))
    log = until(lambda: h.log(WORKER, 200), lambda text: "run kubectl certificate approve" in text)
    context = ssl.create_default_context(cafile=data(h, WORKER, "node/ca.crt"))
    context.load_cert_chain(os.path.join(h.dir, "expired.pem"))
    expect(status_of(context, h.host("node1").api, f"/api/v1/nodes/{WORKER}") == 401, "an expired certificate is accepted")
    kubectl(h, "certificate", "approve", log.split("run kubectl certificate approve ")[-1].split()[0])
    worker_serves(h)


def old_release(h: hosts.Hosts) -> None:
    apply(h, thing("Node", "old", status={"nodeInfo": {"osImage": "Keelson 0.1.0"}}),
          thing("KeyRotation", "early", "machine.keelson.dev/v1alpha1", spec={"keys": ["CA"]}))
    until(lambda: h.api().table("keyrotations"), lambda text: "(0.1.0 cannot): old\n" in text)
    h.api().delete("keyrotation", "early")
    h.api().delete("node", "old")
    apply(h, thing("KeyRotation", "tokens", "machine.keelson.dev/v1alpha1", spec={"keys": ["ServiceAccount"]}))
    until(lambda: h.api().table("keyrotations"), lambda text: "Existing tokens stay valid" in text)


def published(h: hosts.Hosts, count: int) -> None:
    bundle = h.api().text("/trust-bundle")
    expect(bundle.count("BEGIN CERTIFICATE") == count, bundle)
    for namespace, name, key in (("default", "kube-root-ca.crt", "ca.crt"),
                                 ("kube-system", "extension-apiserver-authentication", "client-ca-file")):
        until(lambda: get(h, "configmap", name, namespace)["data"][key], lambda text: text == bundle)
    serving = "/apis/certificates.k8s.io/v1/clustertrustbundles?fieldSelector=spec.signerName=kubernetes.io/kube-apiserver-serving"
    until(lambda: [item["spec"]["trustBundle"] for item in h.api().call("GET", serving)["items"]], lambda texts: texts == [bundle])
    until(lambda: read(data(h, WORKER, "node/ca.crt")), lambda text: text == bundle)
    front_proxy_works(h, count)


def keelson(h: hosts.Hosts, *words: str) -> str:
    r = subprocess.run([h.binary, *words], capture_output=True, text=True, cwd=h.dir, timeout=120,
                       env={**os.environ, "KUBECONFIG": h.kubeconfig("node1")})
    expect(r.returncode == 0, f"keelson {words}: {r.stderr}")
    return r.stdout


def with_token(h: hosts.Hosts, token: str, *words: str) -> str:
    return kubectl(h, "--kubeconfig", os.devnull, "--insecure-skip-tls-verify", "--token", token, *words, check=False)


def console_session(h: hosts.Hosts) -> str:
    code = keelson(h, "ui").strip().partition("#code=")[2]
    return str(json.loads(with_token(h, code, "create", "--raw", "/console/session", "-f", os.devnull))["token"])


def revoked_users_are_no_dependents(h: hosts.Hosts, revoke_first_key: list[str]) -> None:
    def users() -> list[str]:
        annotate(h, "keyrotation", "new-ca", {"checked": str(time.time())})  # else it takes a minute
        return [d for d in get(h, "keyrotation", "new-ca")["status"]["ca"].get("dependents", []) if d in ("user ann", "user ben")]
    until(users, lambda found: found == ["user ann", "user ben"])
    keelson(h, *revoke_first_key, "--yes")
    keelson(h, "access", "revoke", "ben", "--yes")
    until(users, lambda found: found == ["user ann"])  # her second key is valid
    keelson(h, "access", "revoke", "ann", "--yes")
    until(users, lambda found: not found)


def rotation(h: hosts.Hosts) -> None:
    before = {name: h.roles(name)["node"] for name in h.hosts}
    for user in ("ann", "ben"):
        keelson(h, "access", "issue", user, "--admin")
    keelson(h, "access", "issue", "earlier", "--admin")
    revoke_first_key = keelson(h, "access", "renew", "--kubeconfig", "ann.kubeconfig").splitlines()[-1].split()[1:]
    session = console_session(h)
    with Clients(h, FIRST[0]):
        guide(h, "Rotate the CA")
    revoked_users_are_no_dependents(h, revoke_first_key)
    published(h, 2)
    expect("APIVersions" in with_token(h, session, "get", "--raw", "/api"), "a web console session has ended")
    first_admin_gets(h, 200)
    worker_serves(h)
    expect("keelson 1-" in openssl(h, "x509", "-noout", "-issuer", "-in", data(h, WORKER, "node/client.pem")), "the issuer")
    expect(before == {name: h.roles(name)["node"] for name in h.hosts}, "a kubelet has restarted")
    expect(not any(os.path.exists(data(h, name, "keys/ca.key")) for name in h.controls), "the previous key is still there")
    expect(re.search('keelson_ca_expiration.*state="previous"', kubectl(h, "get", "--raw", "/metrics")), "the metric")
    subprocess.run([h.binary, "health", "--wait", "--kubeconfig", h.kubeconfig("node1")], check=True, timeout=DEADLINE)
    expect(f"certificate of {WORKER}" in guide(h, "Check expiry"), "the worker's certificate")


def off_meanwhile(h: hosts.Hosts) -> None:
    def message() -> str:
        return h.api().table("keyrotation", "third")
    h.kill("node3")
    h.kill(WORKER)
    unknown = {"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}
    for name in ("node3", WORKER):  # spares the wait until they are found to be off
        retry(lambda: h.api().patch("node", f"{name}/status", unknown, type="strategic"))  # node3 may have led
    apply(h, thing("KeyRotation", "second", "machine.keelson.dev/v1alpha1", spec={"keys": ["CA"]}))
    h.api().wait_condition("keyrotation", "second", "CARotated")
    apply(h, thing("KeyRotation", "third", "machine.keelson.dev/v1alpha1", spec={"keys": ["CA"], "revokePrevious": True}))
    until(message, lambda text: f"lock out: member node3, node node3, node {WORKER}" in text)
    h.api().delete("keyrotation", "third")
    for name in ("node3", WORKER):
        h.start(name, wait=False)
    published(h, 4)
    until(lambda: openssl(h, "x509", "-noout", "-issuer", "-in", data(h, "node3", "keys/ca.crt")), lambda text: "keelson 3-" in text)
    until(lambda: openssl(h, "x509", "-noout", "-issuer", "-in", data(h, WORKER, "node/client.pem")), lambda text: "keelson 3-" in text)
    h.wait_ready("node3")
    first_admin_gets(h, 200)


def peer_links(h: hosts.Hosts) -> set[tuple[str, ...]]:
    """Both addresses of each connection that a member has accepted."""
    return {tuple(line.split()[2:4]) for name in h.controls
            for line in h.inside(name, "ss", "-Htn", "state", "established", f"sport = :{hosts.PEER_PORT}").stdout.splitlines()}


def listed(h: hosts.Hosts) -> tuple[str, str]:
    status = {row[0]: row[3] for row in map(str.split, keelson(h, "access", "list").splitlines()) if len(row) > 3}
    return status["earlier"], status["later"]


def revocation(h: hosts.Hosts) -> None:
    keelson(h, "access", "issue", "later", "--admin")
    expect(listed(h) == ("valid", "valid"), "the list before the revocation")
    undo = keelson(h, "access", "revoke", "earlier", "--yes").partition("To undo it: kubectl ")[2].splitlines()[0]  # else a dependent
    links = until(lambda: peer_links(h), lambda found: len(found) >= 6)
    session = console_session(h)
    opened = witness.Connection(h.host("node2").api, FIRST[0], DEADLINE)
    expect(opened.ask("GET", "/api/v1/nodes")[0] == 200, "before the revocation")
    with Clients(h, witness.tls(h)).add_writers(h, witness.tls(h)):
        guide(h, "Revoke the previous CA")
        published(h, 1)
        distrusted_at = time.monotonic() + 6  # the writers also outlast the timer that closes any remaining link
        until(lambda: peer_links(h), lambda found: len(found) >= 6 and not found & links)
        until(time.monotonic, lambda now: now > distrusted_at)
    retry(lambda: first_admin_gets(h, 401))  # the rescue port looks at its files now and then
    first, current = (s.loaded["requestheader-client-ca-file"] for s in AGGREGATED)
    expect(first != current, "the first front proxy CA is still trusted")
    kubectl(h, *undo.split())
    expect(listed(h) == ("revoked", "valid"), "the list after the revocation")
    expect("session has ended" in with_token(h, session, "get", "--raw", "/api"), "a web console session goes on")
    try:
        got = opened.ask("GET", "/api/v1/nodes")[0]
    except (OSError, http.client.HTTPException):
        got = 0
    expect(got == 0, f"an open connection got {got}")
    h.kill(WORKER)  # its join.ca_hash names the revoked CA
    h.start(WORKER, wait=False)
    worker_serves(h)
    SHELLS[0].check_all_run("tests/cluster/access/ca_rotation_test.py")


if __name__ == "__main__":
    hosts.enter_namespace()
    STEPS = [
        ("a worker past its expiry runs static pods, and comes back without a token", expired_worker),
        ("a rotation names the nodes of release 0.1.0, and waits", old_release),
        ("a rotation fails no request, and restarts nothing", rotation),
        ("nodes that are off hold up a revocation, and catch up after two rotations", off_meanwhile),
        ("after a revocation, certificates of previous CAs are rejected", revocation),
    ]
    chosen = [STEPS[int(n) - 1] for n in sys.argv[1:]] or STEPS
    nodes = hosts.Hosts(4, control=3, options=["--rescue-listen", "0.0.0.0:10270"], config=STABLE_LEADER)
    sys.exit(hosts.run(nodes, [("three control planes and a worker", start), *chosen]))
