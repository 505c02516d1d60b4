#!/usr/bin/env python3
"""docs/storage/copies.md on one node. volume_copy_long.py has quotas, full disks and probes. Needs root."""

import contextlib
import fcntl
import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs", "cluster/machine")]
import delays  # noqa: E402
import hosts  # noqa: E402
import incidents  # noqa: E402
import pages  # noqa: E402
from pods import Object, annotate, boot, events, pod, same, thing, wait_event, wait_ready  # noqa: E402
from repair_test import MACHINES, Site, describe, fill  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

PAGE = "docs/storage/copies.md"
MODE, MAX_PAUSE = "machine.keelson.dev/copy-mode", "machine.keelson.dev/max-pause-seconds"


def claim(name: str, size: str = "100Mi", source: str = "") -> Object:
    return thing("PersistentVolumeClaim", name, spec={
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}},
        **({"dataSource": {"kind": "PersistentVolumeClaim", "name": source}} if source else {})})


def user(name: str, claim_name: str, script: str = "sleep 9999", **more: Object) -> Object:
    return pod(name, script, {"persistentVolumeClaim": {"claimName": claim_name}}, nodeName=None, **more)


def set_options(s: Site, name: str, options: Object) -> None:
    annotate(s, "pvc", name, options)
    until(lambda: s.api().get("pv", s.path_of(name).name)["metadata"]["annotations"],
          lambda found: all(found.get(key) == value for key, value in options.items()))


def phase(s: Site, name: str) -> str:
    return str(s.api().get("pvc", name)["status"]["phase"])


def wait_bound(s: Site, name: str) -> Path:
    until(lambda: phase(s, name), lambda found: found == "Bound")
    return s.path_of(name)


def is_frozen(s: Site, name: str = "app") -> Callable[[], bool]:
    uid = s.api().get("pod", name)["metadata"]["uid"]
    file, = Path(s.cgroups.base).glob(f"**/pod{uid}/cgroup.events")
    return lambda: "frozen 1" in file.read_text()


def copies(s: Site) -> list[Path]:
    return list(s.volume.parent.glob("*+copy-*"))


def nothing_is_left(s: Site, frozen: Callable[[], bool]) -> None:
    until(lambda: (frozen(), copies(s)), lambda found: found == (False, []))


def long_pause(s: Site) -> contextlib.AbstractContextManager[Path]:
    """The runtime's worker stops when it checks that the pods are frozen."""
    return delays.held_at_open(s.roles("node1")["runtime"], "cgroup.events")


def export(s: Site, name: str = "files") -> subprocess.Popen[bytes]:
    return s.start_command("volume", "export", name, "out.tar", "--consistent")


def fails(command: subprocess.Popen[bytes], text: str = "") -> None:
    output = command.communicate(timeout=DEADLINE)[0].decode()
    assert command.returncode and text in output, output


def damage(root: Path) -> str:
    """What is wrong with a copy of the files of volume_writer.py."""
    try:
        with contextlib.closing(sqlite3.connect(root / "bank.db")) as db:
            found = db.execute("pragma integrity_check").fetchone() + db.execute("select sum(balance) from account").fetchone()
    except sqlite3.DatabaseError as error:
        return str(error)
    return "" if found == ("ok", 0) else str(found)


def exported(s: Site) -> Path:
    root = s.shell.dir / "exported"
    shutil.rmtree(root, ignore_errors=True)
    root.mkdir()
    subprocess.run(["tar", "-xf", s.shell.dir / "data.tar", "-C", root], check=True)
    return root


def is_consistent(root: Path) -> None:
    same(damage(root), "")
    mapped, written = (int.from_bytes((root / name).read_bytes(), sys.byteorder) for name in ("mapped", "written"))
    assert written and mapped - written in (0, 1), (mapped, written)


def a_pod_has_a_volume(s: Site) -> None:
    boot(s)
    s.shell = pages.Shell(s.dir)
    s.shell.env.update(KUBECONFIG=s.kubeconfig("node1"))
    s.api().apply(claim("files"), user("app", "files"))
    wait_ready(s, "app")
    s.volume = s.path_of("files")
    set_options(s, "files", {MAX_PAUSE: "30"})


def start_writer(s: Site) -> None:
    """The pod runs this machine's Python."""
    writer = user("writer", "data", container={"command": ["/usr/bin/python3", "-c", Path(__file__).with_name("volume_writer.py").read_text()]})
    for name in filter(lambda name: os.path.exists(f"/{name}"), ("usr", "lib", "lib64")):
        writer["spec"]["volumes"].append({"name": name, "hostPath": {"path": os.path.realpath(f"/{name}")}})
        writer["spec"]["containers"][0]["volumeMounts"].append({"name": name, "mountPath": f"/{name}", "readOnly": True})
    s.api().apply(claim("data"), writer)
    volume = wait_bound(s, "data")
    set_options(s, "data", {MAX_PAUSE: "30"})
    until((volume / "written").read_bytes)


def only_consistent_copies_of_a_busy_database_are_intact(s: Site) -> None:
    start_writer(s)
    until(lambda: s.keelson("volume", "export", "data", "data.tar") and damage(exported(s)), what="a damaged live copy")
    mapped = s.path_of("data") / "mapped"
    until(lambda: time.time() - mapped.stat().st_ctime > 2, what="a ctime that hides the writes")
    s.shell.run(PAGE, "Export a volume that is in use")
    is_consistent(exported(s))
    s.shell.run(PAGE, "Clone a claim")
    is_consistent(s.path_of("data-clone"))
    s.shell.run(PAGE, "The pause")
    until(lambda: s.keelson("volume", "export", "data", "data.tar", "--consistent"), lambda said: "may be inconsistent" in said)
    nothing_is_left(s, is_frozen(s, "writer"))
    s.api().delete("pod", "writer")
    s.shell.check_all_run("tests/cluster/node/volume_copy_test.py")


def change_everything(root: Path) -> None:
    (root / "one").rename(root / "three")
    (root / "two").rename(root / "one")
    (root / "three").rename(root / "two")
    (root / "db" / ("d" * 200)).rename(root / "moved")
    (root / "db/link").unlink()
    os.link(root / "db/table", root / "table")
    with open(root / "table", "r+b") as file:
        os.pwrite(file.fileno(), b"changed", 1 << 20)
        file.truncate(2 << 20)
        file.truncate(7 << 20)
    (root / "fifo").unlink()
    (root / "fifo/file").mkdir(parents=True)
    shutil.rmtree(root / "gone")
    (root / "gone").symlink_to("/etc")
    os.removexattr(root / "db", "user.overlay.opaque")
    os.removexattr(root / "empty", "system.posix_acl_access")
    os.chown(root / ".wh.name", 7, 8)


def a_clone_has_all_changes_up_to_the_pause(s: Site) -> None:
    fill(s.volume)
    for name in "one", "two", "gone":  # files that only their inodes tell apart
        (s.volume / name).mkdir()
        (s.volume / name / "same").write_text(name)
        os.utime(s.volume / name / "same", (1, 1))
    until(lambda: time.time() - (s.volume / "gone/same").stat().st_ctime > 2)
    with long_pause(s):
        s.api().apply(claim("clone", "120Mi", "files"), user("reader", "clone", "cat /v/one/same; echo; sleep 9999"))
        until(is_frozen(s))
        s.api().create(user("late", "files", "touch /v/late; sleep 9999"))
        until(has_sandbox(s, "late"))
        change_everything(s.volume)
        wanted = describe(s.volume)
        assert "late" not in wanted and phase(s, "clone") == "Pending"
    found = describe(wait_bound(s, "clone"))
    same({name for name in {*found, *wanted} if found.get(name) != wanted.get(name)}, set())
    same((s.path_of("clone") / "table").stat().st_nlink, 2)
    wait_ready(s, "reader", "late")
    same(until(lambda: s.api().logs("reader")), "two\n")
    nothing_is_left(s, is_frozen(s))
    s.api().delete("pod", "reader", "late")


def has_sandbox(s: Site, name: str) -> Callable[[], bool]:
    return lambda: any(c["type"] == "PodReadyToStartContainers" and c["status"] == "True"
                       for c in s.api().get("pod", name)["status"]["conditions"])


def a_clone_that_cannot_be_made_says_why(s: Site) -> None:
    s.api().apply(claim("small", "99Mi", "files"), claim("orphan", source="unused"), claim("huge", "1Pi", "files"))
    wait_event(s, "small", "at least the size of its source, 100Mi")
    wait_event(s, "huge", "left for volumes, but the claim requests 1Pi")
    wait_event(s, "orphan", "claim unused, was not found")
    s.api().create(claim("unused"))
    wait_event(s, "orphan", "claim unused, is not bound yet")
    annotate(s, "pvc", "unused", {"volume.kubernetes.io/selected-node": "node1"})
    s.api().delete("pvc", "small", "huge")
    wait_bound(s, "unused")
    stored = claim("stored")  # the API accepts a bad value only from a stored template
    stored["metadata"].update(annotations={MODE: "fast", "volume.kubernetes.io/selected-node": "node1"}, ownerReferences=[
        {"apiVersion": "v1", "kind": "Node", "name": "node1", "uid": s.api().get("node", "node1")["metadata"]["uid"], "controller": True}])
    s.api().create(stored)
    wait_bound(s, "stored")
    set_options(s, "stored", {MODE: "fast"})
    s.api().create(claim("second", source="stored"))
    wait_event(s, "second", "must be consistent or live")
    set_options(s, "stored", {MODE: None})
    same([list(wait_bound(s, name).iterdir()) for name in ("orphan", "second")], [[], []])
    for query in f"path={s.volume}/db&consistent=true", f"path={s.volume}&consistent=yes":
        same(s.api().request("POST", f"{MACHINES}/node1/readfiles?{query}", "")[0], 400)


def a_live_clone_waits_for_a_lease(s: Site) -> None:
    set_options(s, "files", {MODE: "live"})
    signal.signal(signal.SIGIO, lambda *_: None)
    with open(s.volume / "leased", "w") as file:
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        s.api().create(claim("live", source="files"))
        until(lambda: fcntl.fcntl(file, fcntl.F_GETLEASE) != fcntl.F_WRLCK)
        file.write("cached")
    same((wait_bound(s, "live") / "leased").read_text(), "cached")
    set_options(s, "files", {MODE: None})


def a_file_is_not_read_for_each_of_its_names(s: Site) -> None:
    """That would be 200 GiB in the pause."""
    names = s.volume / "names"
    names.mkdir()
    (names / "0").write_bytes(b"x" * (40 << 20))
    for number in range(1, 5000):
        os.link(names / "0", names / str(number))
    with long_pause(s):
        s.api().create(claim("linked", source="files"))
        until(is_frozen(s))
        with open(names / "0", "r+b") as file:
            file.write(b"y")
    copy = wait_bound(s, "linked") / "names/4999"
    same((copy.stat().st_nlink, copy.read_bytes()[:2]), (5000, b"yx"))
    assert "max pause" not in events(s, "linked"), events(s, "linked")
    shutil.rmtree(names)


def the_pause_ends_on_time_even_if_the_copy_hangs(s: Site) -> None:
    frozen = is_frozen(s)
    set_options(s, "files", {MAX_PAUSE: "1"})
    with long_pause(s):
        command = export(s)
        until(lambda: len(helpers(s)) == 2 and not frozen() and is_zombie(helpers(s)[1]))
    fails(command, f"the max pause of 1 s is over. Raise the claim's annotation {MAX_PAUSE}")
    nothing_is_left(s, frozen)
    set_options(s, "files", {MAX_PAUSE: "30"})


def children(pid: int) -> list[int]:
    return [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


def is_zombie(pid: int) -> bool:
    return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] == "Z"


def helpers(s: Site) -> list[int]:
    """The worker that has paused the pods, and its guard."""
    runtime = s.roles("node1")["runtime"]
    title = Path(f"/proc/{runtime}/cmdline").read_text()
    return [pid for worker in children(runtime) if Path(f"/proc/{worker}/cmdline").read_text() == title
            for guard in children(worker) for pid in (worker, guard)]


def no_kill_leaves_a_pod_frozen_or_a_copy_behind(s: Site) -> None:
    frozen = is_frozen(s)
    for victims in ["runtime"], ["guard", "runtime"], ["guard", "worker"], ["node"]:
        until(lambda: s.keelson("volume", "export", "unused", "out.tar", "--consistent"), what="the node to recover")
        with long_pause(s), contextlib.ExitStack() as stack:
            command = export(s)
            until(frozen)
            pids = {**s.roles("node1"), **dict(zip(("worker", "guard"), until(lambda: helpers(s))))}
            if victims == ["runtime"]:  # and nothing restarts it
                stack.enter_context(delays.held(s.first_process("node1")))
            for name in victims:
                if name != "guard":
                    incidents.expect_kill("a worker process" if name == "worker" else name)
                os.kill(pids[name], signal.SIGKILL)
            if victims == ["runtime"]:
                until(lambda: not frozen())
        fails(command)
        nothing_is_left(s, frozen)
    same(s.api().get("pod", "app")["status"]["containerStatuses"][0]["restartCount"], 0)


def a_clone_survives_a_restart_and_the_deletion_of_its_source(s: Site) -> None:
    wanted = describe(s.volume)
    with long_pause(s):
        s.api().create(claim("last", source="files"))
        until(is_frozen(s))
        s.api().delete("pod", "app", gracePeriodSeconds=0)
        s.api().delete("pvc", "files")
        until(lambda: s.api().get("pv", s.volume.name)["metadata"]["deletionTimestamp"])
        incidents.kill(s.roles("node1")["node"])
    same(describe(wait_bound(s, "last")), wanted)
    until(lambda: (s.volume.exists(), copies(s), list(Path(s.cgroups.base).glob("**/kubepods/*/pod*"))),
          lambda found: found == (False, [], []))


def run(site: Site, *steps: Callable[[Site], None]) -> int:
    return int(hosts.run(site, [(step.__name__.replace("_", " "), step) for step in steps]))


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(run(Site(1), a_pod_has_a_volume, only_consistent_copies_of_a_busy_database_are_intact,
                 a_clone_has_all_changes_up_to_the_pause, a_clone_that_cannot_be_made_says_why,
                 a_live_clone_waits_for_a_lease, a_file_is_not_read_for_each_of_its_names,
                 the_pause_ends_on_time_even_if_the_copy_hangs, no_kill_leaves_a_pod_frozen_or_a_copy_behind,
                 a_clone_survives_a_restart_and_the_deletion_of_its_source))
