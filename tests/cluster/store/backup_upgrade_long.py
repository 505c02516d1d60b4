#!/usr/bin/env python3
# binary: shipped
"""Backups through a migration from 0.1.0, whose members each wrote a file of their own. Needs root."""

import hashlib
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from api_client import Object  # noqa: E402
from backup import Backup  # noqa: E402
from pods import same, thing  # noqa: E402
from released_build import release_build  # noqa: E402
from waiting import retry, until  # noqa: E402

MACHINE = "machine.keelson.dev/v1alpha1"
OLD = release_build() / "keelson"


def file_of(h: hosts.Hosts, name: str) -> Object:
    found: Object = h.api().get("backups.machine.keelson.dev", name)["status"]["files"][0]
    return found


def content(h: hosts.Hosts, node: str, name: str) -> bytes:
    return bytes(until(lambda: h.api(node).request("GET", f"/apis/{MACHINE}/backups/{name}/content"), lambda r: r[0] == 200)[2])


def has_secret(h: hosts.Hosts, node: str) -> bool:
    return b"/core/secrets/default/precious" in Backup(content(h, node, "old")).values


def take(h: hosts.Hosts, name: str) -> None:
    retry(lambda: h.api().apply(thing("Backup", name, MACHINE, spec={"plain": True})))
    same(sorted(until(lambda: file_of(h, name))), ["name", "revision", "sizeBytes", "time"])


def upgrade(h: hosts.Hosts, node: str) -> None:
    h.stop(node)
    h.install(os.environ["KEELSON"])
    h.start(node)


def start(h: hosts.Hosts) -> None:
    """a member on 0.1.0 that was off writes a later state"""
    h.install(OLD)
    h.up()
    until(lambda: [m["status"]["role"] for m in h.api().list("members")].count("Voter") == 2)
    h.stop("node3")
    retry(lambda: h.api().apply(thing("Secret", "precious")))
    take(h, "old")
    same([has_secret(h, node) for node in ("node1", "node2")], [True, True])
    h.api().delete("secret", "precious")
    h.start("node3")
    same(has_secret(h, "node3"), False)


def mixed(h: hosts.Hosts) -> None:
    """nothing new is recorded while a member can roll back"""
    for node in ("node2", "node1"):
        upgrade(h, node)
        take(h, f"after-{node}")
        same(has_secret(h, node), True)


def confirmed(h: hosts.Hosts) -> None:
    """afterwards all members hold the same, true files"""
    upgrade(h, "node3")
    for name in ("old", "after-node2", "after-node1"):
        file = until(lambda: file_of(h, name), lambda f: "sha256" in f and len(f["holders"]) == 3, 180)  # noqa: B023
        same({hashlib.sha256(content(h, node, name)).hexdigest() for node in h.hosts}, {file["sha256"]})
    same(has_secret(h, "node3"), True)


hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(3, control=3), [(step.__doc__, step) for step in (start, mixed, confirmed)]))
