#!/usr/bin/env python3
# timeout: 600
"""Rotation of the CA and the store: backups, an external etcd, a CA that cannot sign its successor,
and the limit on trusted CAs."""

import contextlib
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import steps  # noqa: E402
from control import Control, expect  # noqa: E402
from external_etcd_test import World  # noqa: E402
from pods import thing, until  # noqa: E402

PASSPHRASE = "backup: {passphrase: a long enough passphrase}\n"
BACKUP = "/apis/machine.keelson.dev/v1alpha1/backups/now/content"


@contextlib.contextmanager
def running(config: str, backup: bytes = b"") -> Iterator[Control]:
    c = Control()
    for option, content in (("config", config.encode()), ("restore", backup)):
        if content:
            path = os.path.join(c.data, f"given-{option}")
            with open(path, "wb") as f:
                f.write(content)
            os.chmod(path, 0o644)
            c.options += (f"--{option}", path)
    try:
        c.start()
        yield c
    finally:
        c.stop()
        subprocess.run(["rm", "-rf", c.data], check=True)


def rotate(c: Control, name: str, until_it_says: str = "Complete", **spec: bool) -> None:
    c.k("apply", "-f", "-", input=json.dumps(thing("KeyRotation", name, "machine.keelson.dev/v1alpha1", spec={"keys": ["CA"], **spec})))
    until(lambda: c.k("get", "keyrotation", name), lambda text: until_it_says in text)


def bundle(c: Control) -> str:
    return str(c.k("get", "--raw", "/trust-bundle"))


def backups() -> None:
    with running(PASSPHRASE) as c:
        rotate(c, "one")
        trusted = bundle(c)
        encrypted, plain = (c.request("GET", BACKUP + query)[2] for query in ("", "?plain=true"))
    with running(PASSPHRASE, encrypted) as c:
        expect(bundle(c) == trusted, "an encrypted backup brings the CAs back")
        rotate(c, "two")
    with running(PASSPHRASE, plain) as c:  # its store names CAs whose keys are gone
        rotate(c, "two")
        expect(bundle(c).count("BEGIN") == 2 and bundle(c) != trusted, bundle(c))


def external_etcd() -> None:
    w, failed = World(members=1), True
    try:
        w.etcd.start()
        a, b = w.node("a"), w.node("b")
        for node in (a, b):
            node.start()
        b.stop()
        rotate(a, "one")
        b.start()
        until(lambda: b.k("get", "--raw", "/metrics"), lambda text: 'state="signing",generation="1"' in text)
        rotate(a, "one", "are revoked", revokePrevious=True)
        until(lambda: (bundle(a), bundle(b)), lambda both: both[0] == both[1] and both[0].count("BEGIN") == 1)
        failed = False
    finally:
        w.remove(failed)


def own_ca_and_the_limit() -> None:
    with tempfile.NamedTemporaryFile("r") as key:
        cert = subprocess.run(
            ["openssl", "req", "-x509", "-config", os.devnull, "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "3000",
             "-subj", "/CN=own", "-keyout", key.name, "-addext", "basicConstraints=critical,CA:TRUE,pathlen:0",
             "-addext", "keyUsage=keyCertSign"],
            capture_output=True, text=True, check=True).stdout
        config = f"ca: {json.dumps({'cert': cert, 'key': key.read()})}\n"
    with running(config) as c:
        rotate(c, "r1", "path length of 0")
        expect(bundle(c).startswith(cert) and bundle(c).count("BEGIN") == 2, bundle(c))
        rotate(c, "r1", force=True)
        for name in ("r2", "r3", "r4", "r5"):
            rotate(c, name)
        rotate(c, "r6", "Too many previous CAs")
        rotate(c, "r6", "are revoked", revokePrevious=True)
        for name in ("r7", "r8"):  # revoked CAs make room
            rotate(c, name)


if __name__ == "__main__":
    sys.exit(not all([steps.attempt(name, fn) for name, fn in (
        ("a cluster that is restored after a rotation can rotate again", backups),
        ("with an external etcd, a node that was off gets the new CA", external_etcd),
        ("a CA that cannot cross-sign waits for force, and previous CAs are limited", own_ca_and_the_limit))]))
