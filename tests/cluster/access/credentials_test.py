#!/usr/bin/env python3
# timeout: 600
"""Credentials are issued, renewed, revoked and recovered, with the commands of docs/operate/access.md. Needs root."""

import base64
import http.client
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import sys
import time
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import beds  # noqa: E402
import control  # noqa: E402
import hosts  # noqa: E402
import pages  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

PAGE, CONTROL, WORKER = "docs/operate/access.md", "node1", "node2"
API, KUBELET, RESCUE = 6443, 10250, 10270
PORTS = ((CONTROL, API, "/api"), (WORKER, KUBELET, "/pods"), (WORKER, RESCUE, "/"), (CONTROL, RESCUE, "/"))
P256_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
UPGRADE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "A" * 22 + "==",
           "Sec-WebSocket-Protocol": "v4.channel.k8s.io"}


class Cluster(hosts.Hosts):
    shell: pages.Shell

    def sh(self, script: str) -> str:
        return self.shell.script(script)

    def refused(self, command: str) -> str:
        return self.sh(f"if {command}; then echo succeeded; exit 1; fi")

    def expect_revoked(self, command: str) -> None:
        """Each attempt must fail. Soon after a revocation, the user's open connections are cut without a message."""
        until(lambda: self.refused(command), lambda said: "has been revoked" in said)

    def file(self, name: str) -> Path:
        return Path(self.shell.dir, name)

    def pem(self, kubeconfig: str, name: str) -> str:
        """Writes the kubeconfig's certificate and key to a file, and returns its name."""
        certificate, key, _ = control.certificates(str(self.file(kubeconfig)), self.dir)
        self.file(name).write_text(Path(certificate).read_text() + Path(key).read_text())
        return name

    def sign(self, subject: str, name: str) -> str:
        """As release 0.1.0 did: the serial number has no time of issue."""
        ca = f"{self.host(CONTROL).data}/keys/ca"
        self.sh(f"""openssl req -new {NEW_KEY} -keyout {name}.key -subj '{subject}' |
                        openssl x509 -req -CA {ca}.crt -CAkey {ca}.key -set_serial 0x{os.urandom(16).hex()} -days 3650 -out {name}.crt
                    cat {name}.crt {name}.key >{name}""")
        return name

    def open(self, pem: str, node: str, port: int) -> http.client.HTTPSConnection:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        if pem:
            context.load_cert_chain(self.file(pem))
        return http.client.HTTPSConnection(self.host(node).address, port, context=context, timeout=DEADLINE)

    def code(self, pem: str, node: str = CONTROL, port: int = API, path: str = "/api", headers: dict[str, str] | None = None) -> int:
        """The status of a GET; 0 if the port is not open yet, or a revocation has just closed the connection."""
        connection = self.open(pem, node, port)
        try:
            connection.request("GET", path, headers=headers or {})
            return connection.getresponse().status
        except (ConnectionError, ssl.SSLError):
            return 0
        finally:
            connection.close()

    def codes(self, pem: str) -> list[int]:
        return [self.code(pem, *place) for place in PORTS]

    def hold(self, pem: str, node: str, port: int, path: str, headers: dict[str, str] | None = None) -> socket.socket:
        """A connection on which a request has succeeded."""
        connection = self.open(pem, node, port)
        connection.request("GET", path, headers=headers or {})
        line = connection.sock.recv(12)
        assert line in (b"HTTP/1.1 200", b"HTTP/1.1 101"), (path, line + connection.sock.recv(999))
        return connection.sock

    def create(self, api_version: str, kind: str, name: str, spec: object) -> str:
        """The command that creates this object."""
        self.file("object.json").write_text(json.dumps({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec}))
        return "kubectl create --validate=false -f object.json"

    def request_certificate(self, kubeconfig: str, name: str, subject: str, key: str = NEW_KEY + " -keyout /dev/null") -> None:
        self.sh(f"openssl req -new {key} -subj '{subject}' -out {name}.csr")
        self.sh(self.create("certificates.k8s.io/v1", "CertificateSigningRequest", name, {
            "signerName": "kubernetes.io/kube-apiserver-client", "usages": ["client auth"],
            "request": base64.b64encode(self.file(f"{name}.csr").read_bytes()).decode()}) + f" --kubeconfig {kubeconfig}")

    def expect_withheld(self, name: str) -> None:
        self.sh(f"kubectl certificate approve {name}; kubectl wait csr/{name} --for=condition=Failed --timeout={DEADLINE}s")
        status = json.loads(self.sh(f"kubectl get csr {name} -o json"))["status"]
        assert "certificate" not in status and status["conditions"][-1]["reason"] == "Revoked", status

    def days_left(self, kubeconfig: str) -> int:
        text = self.sh(f"openssl x509 -in {self.pem(kubeconfig, 'days.pem')} -noout -enddate")
        return round((ssl.cert_time_to_seconds(text.strip().split("=")[1]) - time.time()) / 86400)

    def listed(self, user: str) -> list[str]:
        return sorted(re.findall(rf"^{user}\S* .* (valid|revoked|expired) ", self.sh("keelson access list"), re.M))


def expect_closed(name: str, connection: socket.socket) -> None:
    connection.settimeout(25)  # less than any idle timeout
    try:
        while connection.recv(65536):
            pass
    except (ConnectionError, ssl.SSLError):
        pass
    except TimeoutError:
        raise AssertionError(f"{name} is still open") from None
    connection.close()


def der(tag: int, content: bytes) -> bytes:
    size = len(content)
    return bytes([tag]) + (bytes([size]) if size < 128 else b"\x82" + size.to_bytes(2, "big")) + content


def with_other_signature(pem: str) -> str:
    """(r, -s) is as valid an ECDSA signature as (r, s), and gives the certificate another fingerprint."""
    match = re.search(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", pem, re.S)
    assert match
    whole = ssl.PEM_cert_to_DER_cert(match[0])
    signed_end = 8 + int.from_bytes(whole[6:8], "big") if whole[5] == 0x82 else 7 + whole[6]
    algorithm_end = signed_end + 2 + whole[signed_end + 1]
    pair = whole[algorithm_end + 5:]
    r, s = pair[:2 + pair[1]], P256_ORDER - int.from_bytes(pair[4 + pair[1]:], "big")
    signature = der(0x30, r + der(2, s.to_bytes(s.bit_length() // 8 + 1, "big")))
    return pem.replace(match[0], ssl.DER_cert_to_PEM_cert(der(0x30, whole[4:algorithm_end] + der(3, b"\0" + signature))).strip())


def kubeconfigs_are_issued(c: Cluster) -> None:
    c.up()
    c.shell = pages.Shell(c.dir)
    shutil.copy(c.kubeconfig(CONTROL), c.file("first.kubeconfig"))
    c.shell.env["KUBECONFIG"] = str(c.file("first.kubeconfig"))
    assert re.search(r"Username +bob", c.shell.run(PAGE, "Issue a kubeconfig"))
    assert re.search(r"Username +alice", c.shell.run(PAGE, "With kubectl alone"))
    for user in ("alice", "bob"):
        assert c.sh(f"kubectl --kubeconfig {user}.kubeconfig auth can-i create deployments") == "yes\n"
    assert (c.days_left("carol.kubeconfig"), c.days_left("bob.kubeconfig")) == (365, 30)
    assert c.file("carol.kubeconfig").stat().st_mode & 0o777 == 0o600
    assert re.findall(r"client-key-data: *(\S+)", c.file("first.kubeconfig").read_text())[0] not in c.file("alice.kubeconfig").read_text()
    assert c.codes(c.pem("carol.kubeconfig", "carol.pem")) == [200] * 4
    assert c.codes(c.pem("bob.kubeconfig", "bob.pem")) == [200, 403, 403, 403]
    assert not list(Path(c.dir).glob("node*/data/node/revocations")), "nodes watch revocations that do not exist"


def mistakes_and_escalation_are_refused(c: Cluster) -> None:
    for words, message in (("carol", "already exists"), ("eve --ttl 8761h", "--ttl"), ("eve --ttl 1m", "--ttl"), ("", "requires a USER"),
                           ("eve --group system:masters", "--admin"), ("eve --kubeconfig bob.kubeconfig", "ask an administrator")):
        assert message in c.refused(f"keelson access issue {words}"), words
    c.sh("""kubectl create clusterrole requests --verb=create,get,update --resource=certificatesigningrequests,certificatesigningrequests/approval
            for role in requests system:certificates.k8s.io:kube-apiserver-client-approver; do
                kubectl create clusterrolebinding "bob-$role" --clusterrole=$role --user=bob
            done
            keelson access issue friend --group staff --kubeconfig bob.kubeconfig""")
    c.request_certificate("bob.kubeconfig", "promotion", "/O=keelson:admins/CN=bob")
    assert "only a cluster administrator" in c.refused("kubectl --kubeconfig bob.kubeconfig certificate approve promotion")
    for spec, message in (({"user": ""}, "spec.user: Required"), ({"user": "a", "publicKeySHA256": "abc"}, "64 hex"),
                          ({"user": "a\nb"}, "control characters"), ({"user": "a", "issuedBefore": "2999-01-01T00:00:00Z"}, "future")):
        assert message in c.refused(c.create("machine.keelson.dev/v1alpha1", "CertificateRevocation", "x", spec)), spec
    assert not c.file("eve.kubeconfig").exists()


def a_kubeconfig_is_renewed_in_place(c: Cluster) -> None:
    output = c.shell.run(PAGE, "Renew a kubeconfig")
    assert c.file(c.pem("carol.kubeconfig", "carol-2.pem")).read_text() != c.file("carol.pem").read_text()
    assert c.days_left("carol.kubeconfig") == 365 and c.code("carol.pem") == c.code("carol-2.pem") == 200
    c.shell.env["REVOKE_OLD"] = output.splitlines()[-1]
    c.sh("""keelson access issue "o'x \\$(false) y" --admin --out odd.kubeconfig; cp odd.kubeconfig odd-1.kubeconfig
            eval "$(keelson access renew --kubeconfig odd.kubeconfig | tail -n 1) --yes" """)
    c.expect_revoked("kubectl --kubeconfig odd-1.kubeconfig get --raw /api")
    # The user and the cluster are in different files, among other entries, and name files of their own.
    certificate, key, ca = control.certificates(str(c.file("first.kubeconfig")), c.dir)
    c.sh(f"openssl req -x509 {NEW_KEY} -keyout /dev/null -subj /CN=retired | cat {ca} - >stale.crt; cp {certificate} {key} .")
    c.file("users").write_text("users:\n- {name: other, user: {token: kept}}\n- {name: me, user: {client-certificate: c.crt, client-key: c.key}}\n")
    c.file("clusters").write_text("current-context: x\ncontexts: [{name: x, context: {cluster: k, user: me, namespace: kept}}]\n"
                                  f"clusters: [{{name: k, cluster: {{server: 'https://{c.host(CONTROL).api}', certificate-authority: stale.crt}}}}]\n")
    output = c.sh("(KUBECONFIG=users:clusters; keelson access renew; rm c.crt c.key stale.crt; kubectl auth whoami\n"
                  "kubectl config view --minify --flatten >merged)")
    assert "keelson:admins" in output and c.days_left("merged") == 3650, output
    assert "kept" in c.file("users").read_text() and "kept" in c.file("clusters").read_text()
    assert Path(control.certificates(str(c.file("merged")), c.dir)[2]).read_text().count("BEGIN") == 1


def renewal_never_trades_a_working_certificate_for_a_powerless_one(c: Cluster) -> None:
    before = c.file("first.kubeconfig").read_text()
    c.sh("kubectl delete clusterrolebinding keelson:admins")
    try:
        assert "not bound to cluster-admin" in c.refused("keelson access renew")
    finally:
        c.sh("kubectl create clusterrolebinding keelson:admins --clusterrole=cluster-admin --group=keelson:admins")
    assert c.file("first.kubeconfig").read_text() == before


def a_key_is_revoked_whatever_its_signature(c: Cluster) -> None:
    c.file("altered.pem").write_text(with_other_signature(c.file("carol.pem").read_text()))
    assert c.code("altered.pem") == 200
    c.sh("$REVOKE_OLD --yes")
    until(lambda: c.codes("carol.pem") == c.codes("altered.pem") == [401] * 4, what="the old key is refused")
    assert c.codes("carol-2.pem") == [200] * 4
    assert c.listed("carol") == ["revoked", "valid"] and "bob" in c.shell.run(PAGE, "List credentials")
    c.request_certificate("first.kubeconfig", "same-key", "/CN=mallory", "-key carol.pem")
    c.expect_withheld("same-key")


def a_user_is_revoked_with_pending_requests(c: Cluster) -> None:
    c.request_certificate("bob.kubeconfig", "pending", "/CN=bob")
    assert "requested for friend" in c.shell.run(PAGE, "Revoke a credential")
    for user in ("alice", "bob"):
        c.expect_revoked(f"kubectl --kubeconfig {user}.kubeconfig get --raw /api")
    c.expect_revoked("keelson access renew --kubeconfig bob.kubeconfig")
    c.expect_withheld("pending")
    c.sh("keelson access issue bob --out bob-2.kubeconfig; kubectl --kubeconfig bob-2.kubeconfig get pods")
    assert c.listed("bob") == ["revoked", "valid"]
    c.sh("kubectl delete certificaterevocation alice; kubectl --kubeconfig alice.kubeconfig get pods")
    assert "check the spelling" in c.refused("keelson access revoke alcie")


def the_first_administrator_is_revoked_on_open_connections(c: Cluster) -> None:
    beds.load_images(c.binary, str(c.file("first.kubeconfig")))
    c.sh(f"""kubectl run p --image=busybox --image-pull-policy=Never --overrides='{{"spec": {{"nodeName": "{WORKER}"}}}}' -- sleep 9999
             kubectl wait pod/p --for=condition=Ready --timeout={DEADLINE}s""")
    old, pod = c.sign("/O=system:masters/CN=kubernetes-admin", "released.pem"), "/api/v1/namespaces/default/pods/p"
    assert "would revoke the kubeconfig in use" in c.refused("keelson access revoke kubernetes-admin --yes")
    watch = subprocess.Popen(["kubectl", "--kubeconfig", c.file("first.kubeconfig"), "get", "--raw", "/api/v1/pods?watch=1"],
                             stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, stdin=subprocess.DEVNULL)
    try:
        assert watch.stdout and watch.stdout.read(1)
        held = {"a watch": c.hold(old, CONTROL, API, "/api/v1/pods?watch=1"),
                "a WebSocket watch": c.hold(old, CONTROL, API, "/api/v1/pods?watch=1", UPGRADE),
                "a log": c.hold(old, CONTROL, API, f"{pod}/log?follow=1"),
                "exec": c.hold(old, CONTROL, API, f"{pod}/exec?command=cat&stdin=1&stdout=1", UPGRADE),
                "exec at the kubelet": c.hold(old, WORKER, KUBELET, "/exec/default/p/p?command=cat&input=1&output=1", UPGRADE),
                "the rescue port": c.hold(old, WORKER, RESCUE, "/")}
        innocent = c.hold("carol-2.pem", CONTROL, API, "/api/v1/namespaces/default/configmaps?watch=1")
        c.shell.env["KUBECONFIG"] = str(c.file("carol.kubeconfig"))
        c.sh("keelson access revoke kubernetes-admin --yes; kubectl create configmap afterwards")
        for name, connection in held.items():
            expect_closed(name, connection)
        watch.communicate(timeout=DEADLINE)  # over HTTP/2
    finally:
        watch.kill()
    while b"afterwards" not in (data := innocent.recv(65536)):
        assert data, "another user's watch was closed"
    until(lambda: c.codes(old) == c.codes(c.pem("first.kubeconfig", "first.pem")) == [401] * 4, what="all ports refuse it")


def revocations_hold_without_the_api_and_after_a_restart(c: Cluster) -> None:
    c.sh("keelson backup backup.bin")
    for node in c.hosts:
        c.kill(node)
    c.start(WORKER, wait=False)
    until(lambda: c.code("carol-2.pem", *PORTS[2]) == 200, what="the rescue port responds")
    assert c.code("released.pem", *PORTS[2]) == 401
    c.start(CONTROL)  # waits with the admin.kubeconfig that this start writes
    until(lambda: c.codes("carol-2.pem") == [200] * 4, what="all ports respond")
    assert c.codes("released.pem") == c.codes("carol.pem") == [401] * 4


def a_stolen_worker_is_revoked(c: Cluster) -> None:
    shutil.copy(f"{c.host(WORKER).data}/node/client.pem", c.file("worker.pem"))
    tunnel = (CONTROL, API, "/way-back", {"Connection": "Upgrade", "Upgrade": "keelson-mux/1"})
    c.sh(f"keelson token delete {c.token}")
    held = c.hold("worker.pem", *tunnel)
    assert c.code(c.sign(f"/O=keelson:dns/CN=keelson:dns:{WORKER}", "dns.pem")) == 200
    assert "valid" in c.listed(f"keelson:dns:{WORKER}")
    assert "Not covered" not in c.sh(f"keelson access revoke system:node:{WORKER} --yes")
    expect_closed("the reverse tunnel", held)
    assert c.code("worker.pem") == c.code("worker.pem", *tunnel) == c.code("dns.pem") == 401
    c.expect_revoked(f"kubectl get --raw /api/v1/nodes/{WORKER}/proxy/healthz")
    c.kill(WORKER)


def a_revoked_worker_joins_with_a_new_token(c: Cluster) -> None:
    c.sh(f"kubectl delete node {WORKER}")
    c.write_config(WORKER, c.sh("keelson token create 2>/dev/null"))
    c.start(WORKER, wait=False)
    c.wait_ready(WORKER)
    retry(lambda: c.sh(f"kubectl get --raw /api/v1/nodes/{WORKER}/proxy/healthz"))
    until(lambda: c.listed(f"keelson:dns:{WORKER}") == ["revoked", "valid"], what="dns has a new certificate")
    assert c.code("worker.pem") == 401
    c.kill(WORKER)


def access_is_recovered_through_the_disk(c: Cluster) -> None:
    data = Path(c.host(CONTROL).data)
    c.shell.env["ADDRESS"] = c.host(CONTROL).address
    c.shell.env["FINGERPRINT"] = c.sh(f"openssl x509 -in {data}/keys/ca.crt -noout -fingerprint -sha256").split("=")[1][:47]
    recover = 'keelson access recover --server "https://$ADDRESS:6443"'
    c.shell.run("docs/recover/locked-out.md", "Recover with physical access", 0)
    assert "has no recovery certificate" in c.refused(f"{recover} --yes")
    for name in ("recovery.key", "recovery.pub"):
        c.kill(CONTROL)
        shutil.copy(c.file(name), data / "recovery.pub")
        c.start(CONTROL)
        if name == "recovery.key":
            until(lambda: "recovery.pub is refused: it is a private key" in c.log(CONTROL, 200), what="a private key is refused")
    until(lambda: c.code("", path="/recovery-certificate") == 200 and not (data / "recovery.pub").exists(), what="the certificate is served")
    assert "not the node" in c.refused(f"{recover} --ca-fingerprint 00:00")
    assert "not verified" in c.refused(recover)
    c.sh(f"openssl req -new {NEW_KEY} -keyout other.key -subj /CN=x -out /dev/null")
    assert "for another key" in c.refused(f"{recover} --yes --key other.key")
    c.sh("keelson access recover --kubeconfig first.kubeconfig --out second.kubeconfig; kubectl --kubeconfig second.kubeconfig get nodes")
    c.shell.run("docs/recover/locked-out.md", "Recover with physical access", 1)
    c.shell.run("docs/recover/locked-out.md", "Recover with physical access", 2)
    c.shell.env["KUBECONFIG"] = str(c.file("dave.kubeconfig"))
    assert c.days_left("recovery.kubeconfig") == 30 and c.code("carol-2.pem") == 401
    until(lambda: c.listed("keelson:recovery:") == ["valid"], what="it is recorded")
    assert re.search(r"Warning +AccessRecovered +node/node1 .*keelson:recovery:", c.sh("kubectl get events"))
    c.shell.check_all_run("tests/cluster/access/credentials_test.py")


def revocations_survive_a_restore(c: Cluster) -> None:
    c.kill(CONTROL)
    c.wipe(CONTROL)
    c.host(CONTROL).options += ["--restore", str(c.file("backup.bin"))]
    c.start(CONTROL)
    assert (c.code("released.pem"), c.code("carol.pem"), c.code("carol-2.pem")) == (401, 401, 200)


STEPS = [kubeconfigs_are_issued, mistakes_and_escalation_are_refused, a_kubeconfig_is_renewed_in_place,
         renewal_never_trades_a_working_certificate_for_a_powerless_one, a_key_is_revoked_whatever_its_signature,
         a_user_is_revoked_with_pending_requests, the_first_administrator_is_revoked_on_open_connections,
         revocations_hold_without_the_api_and_after_a_restart, a_stolen_worker_is_revoked, a_revoked_worker_joins_with_a_new_token,
         access_is_recovered_through_the_disk, revocations_survive_a_restore]

if __name__ == "__main__":
    hosts.enter_namespace()
    nodes = Cluster(2, control=1, options=["--rescue-listen", f"0.0.0.0:{RESCUE}"], config="backup: {passphrase: correct-horse-battery}\n")
    sys.exit(hosts.run(nodes, [(step.__name__.replace("_", " "), step) for step in STEPS]))
