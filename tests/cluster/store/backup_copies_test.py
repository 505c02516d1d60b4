#!/usr/bin/env python3
"""The record of a backup's digest and holders, and its copies on several members."""

import hashlib
import os
import shutil
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import steps
from backup_files_test import PATH, create, keelson, ready, status
from backup_test import fetch
from control import expect
from pods import thing
from replicas_test import SECRET, Node, Nodes, role
from waiting import STABLE_LEADER, until

NAMES = ("clear", "at-rest")
digests: dict[str, str] = {}


def directory(n: Node) -> Path:
    return Path(n.data, "store", "backups")


def copy_of(n: Node, name: str) -> Path:
    [path] = directory(n).glob(f"{name}-*")
    return path


def holders_become(c: Nodes, name: str, wanted: str) -> None:
    until(lambda: "".join(sorted(status(c.all["a"], name)["files"][0].get("holders", []))), lambda found: found == wanted)


def served(n: Node, name: str, query: str = "") -> str:
    return hashlib.sha256(fetch(n, f"{PATH}/{name}/content?plain=true{query}")).hexdigest()


def join(c: Nodes, name: str) -> Node:
    n: Node = c.join(name)
    until(lambda: role(c.all["a"], name) == "Voter")
    return n


def members_have_the_same_bytes(c: Nodes) -> None:
    a = c.add("a")
    a.start()
    a.api.create(SECRET)
    for n in range(6):  # several pieces
        a.api.create(thing("ConfigMap", f"fill-{n}", data={"a": os.urandom(450_000).hex()}))
    b = join(c, "b")
    create(b, "clear")
    create(b, "at-rest", plain=False, encryptAtRest=True)
    for name in NAMES:
        digests[name] = ready(a, name)["files"][0]["sha256"]
        holders_become(c, name, "ab")
        expect(served(a, name, "&local=true") == served(b, name, "&local=true") == digests[name], name)
    expect(copy_of(b, "at-rest").read_bytes().startswith(b"KEELSEA2"), "the copy is in clear text")


def a_new_member_copies_the_old_content(c: Nodes) -> None:
    c.all["a"].api.delete("configmap", *(f"fill-{n}" for n in range(6)))
    c.all["a"].api.patch("backup", "at-rest", {"spec": {"encryptAtRest": False}})
    new = join(c, "c")
    for name in NAMES:
        holders_become(c, name, "abc")
        expect(served(new, name, "&local=true") == digests[name], name)
    expect(copy_of(new, "at-rest").read_bytes().startswith(b"KEELSEA2"), "a later spec has exposed it")
    new.api.patch("backup", "at-rest", {"spec": {"encryptAtRest": True}})


def a_damaged_copy_is_not_served_and_is_replaced(c: Nodes) -> None:
    for n, name in zip(c.living(), NAMES):
        data = bytearray(copy_of(n, name).read_bytes())
        data[len(data) // 2] ^= 1
        copy_of(n, name).write_bytes(data)
        expect(served(n, name) == digests[name], name)
        until(lambda: served(n, name, "&local=true") == digests[name])  # noqa: B023
        holders_become(c, name, "abc")


def a_member_that_cannot_copy_relays_and_reports(c: Nodes) -> None:
    b = c.all["b"]
    (obstacle := directory(b) / "unfinished-at-rest").mkdir()
    copy_of(b, "at-rest").unlink()
    expect(served(b, "at-rest") == digests["at-rest"], "other bytes")
    expect(b.request("GET", f"{PATH}/at-rest/content")[0] == 400, "clear text without consent")
    holders_become(c, "at-rest", "ac")
    until(lambda: "no current copy of the Backup at-rest" in keelson(b, "health").stdout)
    now = until(lambda: status(b, "at-rest"), lambda s: s.get("reason") == "MissingCopies")
    expect(now["phase"] == "Ready" and "is on b. " in now["message"], now)
    obstacle.rmdir()
    holders_become(c, "at-rest", "abc")
    until(lambda: status(b, "at-rest"), lambda s: "message" not in s and "reason" not in s)
    until(lambda: "no current copy" not in keelson(b, "health").stdout)


def another_member_writes_if_the_leader_cannot(c: Nodes) -> None:
    a = c.all["a"]
    (obstacle := directory(a) / "unfinished").mkdir()
    create(a, "late")
    holders_become(c, "late", "bc")
    obstacle.rmdir()
    digest = ready(a, "late")["files"][0]["sha256"]
    expect({served(n, "late") for n in c.living()} == {digest}, "the members differ")


def a_lost_file_is_not_written_again(c: Nodes) -> None:
    a, b, gone = c.living()
    gone.kill()
    a.api.delete("member", "c")
    for n in (a, b):
        copy_of(n, "clear").unlink()
    for n in (a, b):
        expect(n.request("GET", f"{PATH}/clear/content")[0] == 503, "it is served")
    now = until(lambda: status(a, "clear"), lambda s: s["phase"] == "Failed" and "intact copy" in s["message"])
    expect([f["sha256"] for f in now["files"]] == [digests["clear"]] and not list(directory(a).glob("clear-*")), now)


def a_deleted_directory_is_reported_with_its_remedy(c: Nodes) -> None:
    a, b = c.all["a"], c.all["b"]
    shutil.rmtree(directory(b))
    expect(served(b, "at-rest") == digests["at-rest"], "other bytes")
    until(lambda: keelson(a, "health").stdout, lambda text: "store/backups was deleted: restart Keelson" in text)
    b.stop()
    b.start()
    until(lambda: served(b, "at-rest", "&local=true") == digests["at-rest"])


def copies_need_no_path_to_the_api_port(c: Nodes) -> None:
    """The members look for this API at the address of its store, which is of the other IP family."""
    first = c.add("v6")
    first.listen_ip = "0.0.0.0"
    first.options = ("--peer-listen", f"[::1]:{first.peer}", *first.options[2:])
    first.start()
    first.api.create(SECRET)
    for n in range(3):
        first.api.create(thing("ConfigMap", f"fill-{n}", data={"a": os.urandom(450_000).hex()}))
    create(first, "far", plain=False, encryptAtRest=True)
    digest = ready(first, "far")["files"][0]["sha256"]
    second = c.join("v4", via="v6")
    until(lambda: served(second, "far", "&local=true") == digest)
    (directory(second) / "unfinished-at-rest").mkdir()
    copy_of(second, "far").unlink()
    expect(served(second, "far") == digest, "it relays other bytes")
    copy_of(first, "far").unlink()
    code, _, body = second.request("GET", f"{PATH}/far/content?plain=true")
    expect(code == 503 and b"at its peer port: it has no copy" in body, body)


def main() -> bool:
    c, passed = Nodes(STABLE_LEADER), False
    try:
        passed = all(steps.attempt(step.__name__.replace("_", " "), step, c) for step in (
            members_have_the_same_bytes, a_new_member_copies_the_old_content, a_damaged_copy_is_not_served_and_is_replaced,
            a_member_that_cannot_copy_relays_and_reports, another_member_writes_if_the_leader_cannot, a_lost_file_is_not_written_again,
            a_deleted_directory_is_reported_with_its_remedy, copies_need_no_path_to_the_api_port))
    finally:
        c.stop()
        for n in c.all.values():
            for line in [] if passed else n.text().splitlines()[-25:]:
                print(f"# {n.name}: {line}")
            n.down()
    return passed


sys.exit(not main())
