#!/usr/bin/env python3
# timeout: 900
"""A CA of the owner's that is about to expire is rotated unasked; nodes join with the first CA's
hash; rotations survive crashes; and a worker that a revocation left behind comes back."""

import json
import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import witness  # noqa: E402
from control import expect  # noqa: E402
from pods import apply, get, kubectl, thing, until  # noqa: E402
from waiting import DEADLINE  # noqa: E402

FIRST: dict[str, str] = {}
OPENSSL_CONFIG = """[ca]
default_ca = own
[own]
database = index
new_certs_dir = .
rand_serial = yes
default_md = sha256
policy = any
x509_extensions = extensions
[any]
commonName = supplied
[extensions]
basicConstraints = critical,CA:TRUE
keyUsage = keyCertSign
subjectKeyIdentifier = hash
"""


def expiring_ca(h: hosts.Hosts) -> str:
    """`ca` of keelson.yaml, with ten days of its life left."""
    script = """touch index
        openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=own -keyout own.key -out own.csr
        openssl ca -config /dev/stdin -batch -notext -selfsign -keyfile own.key -in own.csr -out own.crt \\
            -startdate 20200101000000Z -days 10"""
    subprocess.run(["sh", "-ec", script], input=OPENSSL_CONFIG, text=True, cwd=h.dir, check=True, capture_output=True, timeout=DEADLINE)
    with open(f"{h.dir}/own.crt") as cert, open(f"{h.dir}/own.key") as key:
        return f"ca: {json.dumps({'cert': cert.read(), 'key': key.read()})}\n"


def signs_with(h: hosts.Hosts, name: str, generation: int) -> None:
    wanted = f'{{ca="peer",state="signing",generation="{generation}"}}'
    until(lambda: [line for line in h.api(name).text("/metrics").splitlines() if "keelson_ca_" in line],
          lambda lines: any(wanted in line for line in lines), 180)


def automatic(h: hosts.Hosts) -> None:
    h.lay_network()
    h.write_config("node1", f"endpoint: {h.host('node1').api}\n" + expiring_ca(h))
    h.start("node1")
    h.admit(h.token)
    FIRST.update({name: h.join_text(name) for name in h.hosts})
    first = witness.tls(h)
    signs_with(h, "node1", 1)
    until(lambda: kubectl(h, "get", "events"), lambda text: "CAExpiring" in text and "ClientCertificateExpiring" in text)
    expect(witness.Connection(h.host("node1").api, first, 30).ask("GET", "/api/v1/nodes")[0] == 200, "the first kubeconfig")


def join_with_first_hash(h: hosts.Hosts) -> None:
    for name in ("node2", "node3", "node4"):
        h.write_config(name, FIRST[name])
        h.start(name, wait=False)
    for name in h.hosts:
        h.wait_ready(name, 120)
    until(lambda: [m["status"]["role"] for m in get(h, "members")["items"] if "status" in m], lambda roles: roles.count("Voter") == 2)
    signs_with(h, "node3", 1)


def crashes(h: hosts.Hosts) -> None:
    for generation, phase in enumerate(("Pending", "Distributing", "Reissuing"), 2):
        name = phase.lower()
        apply(h, thing("KeyRotation", name, "machine.keelson.dev/v1alpha1", spec={"keys": ["CA"]}))
        if phase != "Pending":
            until(lambda: kubectl(h, "get", "events", f"--field-selector=involvedObject.name={name}"),
                  lambda text: phase in text or "Rotated" in text)
        for node in h.controls:
            h.kill(node)
        for node in h.controls:
            h.start(node, wait=False)
        until(lambda: kubectl(h, "get", "keyrotation", name), lambda text: "Complete" in text, 240)
        for node in h.controls:
            signs_with(h, node, generation)


def left_behind(h: hosts.Hosts) -> None:
    h.kill("node4")
    kubectl(h, "patch", "node", "node4", "--subresource=status", "-p", '{"status":{"conditions":[{"type":"Ready","status":"Unknown"}]}}')
    kubectl(h, "annotate", "node", "node4", "--overwrite", "machine.keelson.dev/certificate-expiry=2021-01-01T00:00:00Z")
    apply(h, thing("KeyRotation", "forced", "machine.keelson.dev/v1alpha1", spec={"keys": ["CA"], "revokePrevious": True, "force": True}))
    until(lambda: kubectl(h, "get", "keyrotation", "forced"), lambda text: "are revoked" in text)
    until(lambda: kubectl(h, "get", "events"), lambda text: "NodeCertificateExpired" in text)
    h.start("node4", wait=False)
    until(lambda: h.log("node4", 400), lambda text: "put a new bootstrap token" in text)
    h.kill("node4")
    expect(get(h, "keyrotation", "forced")["status"]["ca"]["hash"] == h.ca_hash(), "status.ca.hash")
    h.write_config("node4", h.join_text("node4"))
    h.start("node4", wait=False)
    h.wait_ready("node4", 120)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(4, control=3), [
        ("a CA that expires soon is rotated, with warnings", automatic),
        ("nodes join with the hash of the previous CA", join_with_first_hash),
        ("a rotation continues after all control planes crash", crashes),
        ("a worker that a forced revocation left behind says so, and joins with a token", left_behind),
    ]))
