#!/usr/bin/env python3
# binary: shipped
"""The steps of a volume job with the host's restic, and again with the appliance's. Arguments select steps by words of their names."""

import concurrent.futures
import contextlib
import json
import os
import shutil
import stat
import struct
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any, Callable, Iterator

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / "lib")]
import confinement  # noqa: E402
import fuse_share  # noqa: E402
import hosts  # noqa: E402
import steps  # noqa: E402
from pods import same  # noqa: E402
from restic_steps import Machine, Result, as_restic, restic_version, result_of, the_appliances_restic  # noqa: E402
from s3_directory import SILENCE, Fault  # noqa: E402
from waiting import until  # noqa: E402

MIB, LATIN_1 = 1 << 20, os.fsdecode(b"caf\xe9")
ALL = {"part": 1, "parts": 1}
ACL = struct.pack("<I" + 5 * "HHi", 2, 1, 7, -1, 2, 5, 1234, 4, 5, -1, 16, 5, -1, 32, 0, -1)
CAPABILITY = struct.pack("<5I", 0x2000001, 1 << 10, 0, 0, 0)


def with_photo(top: Path, bucket: bool = False) -> Machine:
    m = Machine(top, bucket)
    (m.volume("a") / "photo").write_bytes(os.urandom(2 * MIB))
    m.back_up("a")
    return m


def has_photo(m: Machine) -> bool:
    return (m.restore("a")[0] / "photo").read_bytes() == (m.volume("a") / "photo").read_bytes()


@contextlib.contextmanager
def mounted(kind: str, options: str, path: Path) -> Iterator[None]:
    subprocess.run(["mount", "-t", kind, "-o", options, "small", path], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", path], check=True)


# ---- points ----

def an_interrupted_commit_is_restored_and_expires_whole(top: Path) -> None:
    m = Machine(top)
    same(m.points("a"), [])
    m.step("open")
    (m.volume("b") / "f").write_text("first")
    run = m.next_run()
    a, b = (m.step("backup", **run, **m.source(claim))["snapshot"] for claim in "ab")
    same(m.points("b"), [])
    m.step("commit", **run, snapshots=[a], incomplete=True)
    [point] = m.points("b")
    same((point["snapshot"][:8], point["time"], point["readTime"]), (b[:8], run["time"], "2001-09-09T01:46:41Z"))
    m.step("expire", keep=1)
    same([(m.points(claim)[0]["incomplete"], m.restore(claim)[1]) for claim in "ab"], 2 * [(True, "")])  # the node warns of it
    m.step("commit", **run, snapshots=[b])
    (m.volume("b") / "f").write_text("second")
    m.back_up("a", "b")
    same((m.restore("b", snapshot=point["snapshot"])[0] / "f").read_text(), "first")
    m.step("expire", keep=1)
    same(len(m.files("snapshots")), 2)
    assert "is no longer in the repository" in m.attempt("restore", **m.source("b"), snapshot=point["snapshot"])["error"]
    same(list((m.data / "volumes/b+import").iterdir()), [])


def an_unreadable_bucket_is_not_taken_for_an_empty_one(top: Path) -> None:
    m = Machine(top, bucket=True)
    same(m.points("a"), [])
    m.server.fail(lambda method, key: (403, "denied"))
    assert "Access Denied" in m.attempt("list", claim="a")["error"]


def backups_outlast_a_clock_that_was_ahead(top: Path) -> None:
    m = Machine(top)
    for m.runs in 20, 0, 1:
        m.back_up("a")
        m.step("expire", keep=1)
    same([point["time"][:10] for point in m.points("a")], ["2030-01-21", "2030-01-02"])


FAKE_RESTIC = """#!/usr/bin/bash
case $1 in
version) echo restic 0.17.0 ;;
snapshots) cat /repository/listing ;;
forget) printf '%s\\n' "${@:3}" >>/repository/forgotten ;;
esac
"""


def retention_reads_a_long_listing(top: Path) -> None:
    """10,000 claims, two in each pod, with 14 backups each."""
    def snapshot(day: int, claim: int) -> Result:
        time, original = f"2030-01-{day:02}T00:00:00Z", f"{day:02}{claim:06}" * 8
        tags = [f"cluster={cluster}", f"volume=pvc-{claim:036}", f"attempt={day:08}{claim // 2:08}/daily/{time}", "backup=daily", f"time={time}",
                f"commits={original[:8]}"]
        return {"time": time, "tree": 64 * "0", "parent": 64 * "0", "paths": [f"/volumes/shop/data-of-the-application-{claim}"], "tags": tags,
                "summary": {"padding": 400 * "x"}, "original": original, "id": f"{day:032}{claim:032}"}
    m, cluster, claims = Machine(top), 36 * "c", range(10_000)
    m.job |= {"cluster": cluster, "time": "2030-01-14T00:00:00Z"}
    m.repository.mkdir()
    with open(m.repository / "listing", "w") as listing:
        listing.writelines(("," if day > 1 or claim else "[") + json.dumps(snapshot(day, claim)) for day in range(1, 15) for claim in claims)
        listing.write("]\n")
    (fake := m.top / "restic").write_text(FAKE_RESTIC)
    fake.chmod(0o755)
    with as_restic(fake):
        m.step("expire", keep=1)
        assert sorted((m.repository / "forgotten").read_text().split()) == [f"{day:032}{claim:032}" for day in range(1, 14) for claim in claims]
        same(m.step("verify", stored=[{"namespace": "shop", "name": "data-of-the-application-7", "time": m.job["time"]}]), {"damaged": False})
        listed = m.step("list", claim="data-of-the-application-7")
        same(([len(point["claims"]) for point in listed["points"]], listed.get("warning")), (14 * [2], None))
        same(m.attempt("expire", keep=1, memoryMiB=128)["error"], "the list of snapshots needs more than 32 MiB: raise spec.volumes.memoryMiB")
    shutil.rmtree(m.top)


# ---- what comes back ----

def describe(top: Path) -> dict[str, Any]:
    def one(path: Path) -> Any:
        s = path.lstat()
        content = os.readlink(path) if path.is_symlink() else path.is_file() and path.read_bytes()
        return (s.st_mode, s.st_uid, s.st_mtime_ns, s.st_nlink, content,
                {name: os.getxattr(path, name, follow_symlinks=False) for name in os.listxattr(path, follow_symlinks=False)})
    return {ascii(str(path.relative_to(top))): one(path) for path in (top, *top.rglob("*"))}


def fill_with_attributes(volume: Path) -> None:
    (directory := volume / "outer/inner").mkdir(parents=True)
    (file := directory / LATIN_1).write_text("text")
    os.link(file, directory / "hard")
    for link in volume / "link", directory / "link":
        link.symlink_to(LATIN_1)
        os.lchown(link, 12, 34)
        os.setxattr(link, "trusted.link", b"1", follow_symlinks=False)
    os.mknod(volume / "whiteout", stat.S_IFCHR, 0)
    for name, value in {"security.NTACL": b"\0\xff", "user.plain": b"", f"user.{LATIN_1}": b"1", "system.posix_acl_access": ACL,
                        "security.capability": CAPABILITY}.items():
        os.setxattr(file, name, value)
    os.setxattr(directory, "system.posix_acl_default", ACL)
    os.setxattr(volume, "trusted.overlay.opaque", b"y")


def names_links_and_attributes_come_back(top: Path) -> None:
    m = Machine(top)
    fill_with_attributes(volume := m.volume("a"))
    m.back_up("a")
    staged, warning = m.restore("a")
    same((describe(staged), warning), (describe(volume), ""))
    staged, warning = m.restore("a", part="outer/inner")
    same((describe(staged / "inner"), os.listdir(staged), warning), (describe(volume / "outer/inner"), ["inner"], ""))
    with mounted("ramfs", "mode=700", m.data / "volumes"):  # it has no extended attributes
        warning = m.restore("a")[1]
    assert "extended attributes or link targets are missing, first the attribute" in warning and "cannot restore the attribute trusted." in warning, warning


def attributes_are_set_with_the_documented_rights(top: Path) -> None:
    m = Machine(top)
    fill_with_attributes(m.volume("a"))
    m.back_up("a")
    confinement.build_inspector(inspector := str(m.top / "inspector"))
    command = m.command("restore", **m.source("a"), snapshot=m.points("a")[0]["snapshot"])
    restore = subprocess.Popen(["bash", "-c", 'read go; exec -a "keelson: setup" "$@"', "bash", *command], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    with subprocess.Popen([inspector, "follow", str(restore.pid)], stdout=subprocess.PIPE, text=True) as tracer:
        assert restore.stdin and tracer.stdout and tracer.stdout.readline() + tracer.stdout.readline() == "following\n\n"
        restore.stdin.close()
        records = confinement.parse(tracer.stdout.read())
    same(result_of(restore), {})
    [record] = [record for record in records if record["PPid"] == str(restore.pid) and record["NSpid"] == record["Pid"]]
    same(confinement.differences(record, "setup, a volume's attributes"), [])


def a_snapshot_of_0_4_0_names_what_it_lacks(top: Path) -> None:
    m = Machine(top)
    m.step("open")
    fill_with_attributes(m.volume("a"))
    os.removexattr(m.volume("a") / "outer/inner/hard", f"user.{LATIN_1}")
    subprocess.run(["unshare", "--mount", "sh", "-ec", 'mount -t tmpfs root "$0/target/root"; cd "$0/target/root"; mkdir -p volumes/shop/a usr lib lib64 tmp r;'
                    'for d in usr lib lib64; do [ ! -e /$d ] || mount --rbind /$d $d; done; mount --bind "$1" volumes/shop/a; mount --bind "$2" r;'
                    'RESTIC_PASSWORD=$3 chroot . restic -q --no-cache -r /r backup --tag cluster=own,backup=daily,time=1 /volumes/shop/a',
                    m.top, m.volume("a"), m.repository, m.job["secrets"]["password"]], check=True, preexec_fn=(m.top / "target/root").mkdir)
    staged, warning = m.restore("a")
    assert "extended attributes or link targets are missing, first the " in warning, warning
    same(os.getxattr(staged / "outer/inner/hard", "security.capability"), CAPABILITY)
    assert os.readlink(staged / "link") == LATIN_1 or "the target of /link" in warning, warning


def a_sparse_file_needs_no_more_space_than_it_had(top: Path) -> None:
    m = Machine(top)
    with mounted("tmpfs", "size=40m,mode=700", m.data / "volumes"):
        with open(image := m.volume("a") / "image", "wb") as f:
            for offset in range(0, 60 * MIB, 64 << 10):
                f.seek(offset)
                f.write(os.urandom(4096))
            f.truncate(100 * MIB + 1)
        m.back_up("a")
        staged, warning = m.restore("a")
        same(((staged / "image").stat().st_blocks, warning), (image.stat().st_blocks, ""))
        assert (staged / "image").read_bytes() == image.read_bytes()


def a_volume_with_too_many_holes_is_refused(top: Path) -> None:
    m = Machine(top)
    m.repository.mkdir()
    (m.volume("a") / "images").mkdir()
    for name, gib in ("one", 80), (f"images/{LATIN_1}", 120), ("three", 76):
        with open(m.volume("a") / name, "wb") as f:
            f.truncate(gib << 30)
    error = m.attempt("backup", **m.next_run(), **m.source("a"), sizeBytes=1 << 30)["error"]
    assert error.startswith("the claim a: its sparse files have 276 GiB of holes, and a backup reads at most 266 GiB: shrink or remove them, "
                            "or enlarge the claim. The largest has 120 GiB: images/caf"), error
    error = m.attempt("backup", **m.next_run(), **m.source("a"), sizeBytes=2 << 30)["error"]
    assert error.startswith("restic backup: "), error  # it has no repository


# ---- damage ----

def flip_a_bit(path: Path) -> None:
    data = bytearray(path.read_bytes())
    data[20] ^= 1
    path.write_bytes(data)


def is_found(m: Machine, remedy: str = "The next backup stores its data again", **part: int) -> None:
    result = m.step("verify", **part)
    assert result["damaged"] and remedy in result["warning"], result


def is_healed(m: Machine) -> None:
    """An older snapshot can stay damaged: its directories are not stored again."""
    m.back_up("a", force=True)
    assert has_photo(m)
    m.step("expire", keep=1)
    same(m.step("verify", **ALL), {"damaged": False})


def lost_objects_are_stored_again(top: Path) -> None:
    m = with_photo(top, bucket=True)
    same(m.step("verify", **ALL), {"damaged": False})
    for lose in (lambda: m.files("data")[-1].unlink(), lambda: m.files("data")[0].unlink(), lambda: m.files("index")[-1].unlink(),
                 lambda: os.truncate(m.files("data")[-1], MIB)):
        lose()
        is_found(m)
        is_healed(m)


def flipped_bits_in_a_directory_are_stored_again(top: Path) -> None:
    m = with_photo(top)
    flip_a_bit(pack := m.files("data")[-1])
    part = int(pack.name[:2], 16) % 2 + 1
    same(m.step("verify", part=3 - part, parts=2), {"damaged": False})
    is_found(m, part=part, parts=2)
    is_healed(m)
    for kind in "data", "index", "snapshots":  # the smallest pack has directories
        m.back_up("a")  # which caches an intact copy
        flip_a_bit(m.files(kind)[0])
        is_found(m)
        is_healed(m)


def a_flipped_bit_in_a_bucket_is_reported_until_it_is_gone(top: Path) -> None:
    m = with_photo(top, bucket=True)
    flip_a_bit(pack := m.files("data")[-1])
    if restic_version() < 17:
        is_found(m, f"delete its object data/{pack.name[:2]}/{pack.name}", **ALL)
        is_found(m, pack.name)
        pack.unlink()
    is_found(m, part=1, parts=1)
    is_healed(m)
    m.back_up("a")
    m.step("stop", lane="read")
    flip_a_bit(snapshot := m.files("snapshots")[0])
    is_found(m, f"delete its object snapshots/{snapshot.name[:10]}")
    listed = m.step("list", claim="a")
    assert len(listed["points"]) == 1 and "corrupt snapshot" in listed["warning"], listed


def a_backup_that_meets_damage_says_so_in_words(top: Path) -> None:
    m = with_photo(top)
    m.step("stop", lane="write")
    for pack in m.files("data"):
        pack.write_bytes(bytes(pack.stat().st_size))
    error = m.attempt("backup", **m.next_run(), **m.source("a"))["error"]
    assert "{" not in error and "repository" in error, error


def a_deleted_snapshot_is_damage_until_the_next_backup(top: Path) -> None:
    m = with_photo(top)
    m.back_up("a", "b")
    stored = [{"namespace": "shop", "name": claim, "time": m.points("a")[0]["time"]} for claim in "ba"]
    same(m.step("verify", stored=stored), {"damaged": False})
    m.restic("forget", m.points("a")[0]["snapshot"])
    result = m.step("verify", stored=stored)
    assert result["damaged"] and "lacks the last backup of the claim shop/a, of 2030-01-02T00:00:00Z. " in result["warning"], result
    m.back_up("a")
    same(m.step("verify", stored=stored), {"damaged": False})


# ---- lanes ----

def stop_ends_only_its_lane_and_leaves_no_lock(top: Path) -> None:
    m = with_photo(top, bucket=True)
    [point] = m.points("a")
    (m.volume("a") / "new").write_text("new")
    m.server.fail(lambda method, key: SILENCE if "/data/" in key and method == "PUT" else None)
    backup = m.start("backup", **m.next_run(), **m.source("a"))
    until(lambda: m.files("locks"))
    same(m.attempt("open")["code"], "busy")
    assert has_photo(m)
    m.server.fail(lambda method, key: SILENCE if "/data/" in key or method == "DELETE" else None)
    restore = m.start("restore", **m.source("a"), snapshot=point["snapshot"])
    m.server.requests.clear()
    until(lambda: [key for method, key in m.server.requests if method == "GET" and "/data/" in key])
    m.step("stop", lane="write")
    same((result_of(backup)["error"], restore.poll(), len(m.files("locks"))), ("restic was stopped", None, 1))
    lock, content = m.files("locks")[0], m.files("locks")[0].read_bytes()
    m.step("stop", lane="read")
    same((result_of(restore)["error"], os.listdir(m.data / "restic")), ("restic was stopped", ["lock"]))
    m.server.fail()
    until(lambda: not lock.exists())
    lock.write_bytes(content)
    same(m.step("verify"), {"damaged": False})


def no_data_is_pruned_during_a_restore(top: Path) -> None:
    m = with_photo(top, bucket=True)
    [point], pack, photo = m.points("a"), m.files("data")[-1], (m.volume("a") / "photo").read_bytes()
    (m.volume("a") / "photo").unlink()
    m.back_up("a")
    m.server.fail(lambda method, key: SILENCE if key.endswith(pack.name) and method == "GET" else None)
    restore = m.start("restore", **m.source("a"), snapshot=point["snapshot"])
    until(lambda: [key for method, key in m.server.requests if key.endswith(pack.name) and method == "GET"])
    m.step("expire", keep=1)
    m.server.fail()
    same(result_of(restore), {})
    assert (m.data / "volumes/a+import/photo").read_bytes() == photo
    m.step("expire", keep=1)
    assert not pack.exists()


def a_prune_that_has_failed_is_repeated(top: Path) -> None:
    m = with_photo(top, bucket=True)
    pack = m.files("data")[-1]
    (m.volume("a") / "photo").unlink()
    m.back_up("a")
    m.server.fail(lambda method, key: (403, "denied") if method == "PUT" and "/index/" in key else None)
    result = m.attempt("expire", keep=1)
    assert "denied" in result["error"], result
    same((len(m.files("snapshots")), pack.exists()), (1, True))
    m.server.fail()
    m.step("expire", keep=1, retry=True)
    assert not pack.exists()
    m.server.fail(lambda method, key: (403, "denied") if method == "PUT" else None)
    m.step("expire", keep=1)  # with nothing to delete, it takes no lock


def beside(m: Machine) -> Machine:
    """Another node, with the same repository."""
    other = Machine(m.top)
    other.job = {**m.job, "node": "node2"}
    return other


def a_restore_survives_the_prune_of_another_node(top: Path) -> None:
    m = Machine(top, bucket=True)
    for name in "photo", "gone":
        (m.volume("a") / name).write_bytes(os.urandom(2 * MIB))
    m.back_up("a")
    pack, other = m.files("data")[-1], beside(m)
    (m.volume("a") / "gone").unlink()
    m.back_up("a")
    snapshot = m.points("a")[0]["snapshot"]
    m.server.requests.clear()
    m.server.fail(lambda method, key: SILENCE if key.endswith(pack.name) else None)
    restore = other.start("restore", **other.source("a"), snapshot=snapshot)
    until(lambda: [key for _, key in m.server.requests if key.endswith(pack.name)])
    m.restic("forget", "--keep-last=1", "--prune")
    assert not pack.exists()
    m.server.fail()
    same(result_of(restore), {})
    same(describe(other.data / "volumes/a+import"), describe(m.volume("a")))
    m.files("data")[-1].unlink()
    assert "pruned" not in other.attempt("restore", **other.source("a"), snapshot=snapshot)["error"]


def a_list_survives_the_removal_of_a_snapshot(top: Path) -> None:
    m = with_photo(top, bucket=True)
    [old] = m.files("snapshots")
    m.back_up("a")
    m.server.requests.clear()
    m.server.fail(lambda method, key: SILENCE if key.endswith(old.name) else None)
    listing = m.start("list", claim="a")
    until(lambda: [key for _, key in m.server.requests if key.endswith(old.name)])
    old.unlink()
    m.server.fail()
    result = result_of(listing)
    assert len(result.get("points", [])) == 1, result


def a_snapshot_that_is_being_restored_does_not_expire(top: Path) -> None:
    m = with_photo(top)
    [point], photo = m.points("a"), (m.volume("a") / "photo").read_bytes()
    (m.volume("a") / "photo").unlink()
    m.back_up("a")
    m.back_up("a")
    m.step("expire", keep=1, restoring={point["snapshot"]: True})
    same(len(m.files("snapshots")), 2)
    assert (m.restore("a", snapshot=point["snapshot"])[0] / "photo").read_bytes() == photo
    m.step("expire", keep=1)
    same(len(m.files("snapshots")), 1)


def a_run_reads_each_snapshot_once_and_leaves_no_cache(top: Path) -> None:
    m = with_photo(top, bucket=True)
    m.step("expire", keep=1)
    same(os.listdir(m.data / "restic"), ["lock"])
    [snapshot] = m.files("snapshots")
    m.server.requests.clear()
    m.back_up("b")
    m.back_up("c")
    m.step("expire", keep=1)
    same(len([key for _, key in m.server.requests if key.endswith(snapshot.name)]), 1)
    stored = [{"namespace": "shop", "name": "b", "time": m.points("b")[0]["time"]}]
    m.server.requests.clear()
    same(m.step("verify", stored=stored), {"damaged": False})
    same(len([key for _, key in m.server.requests if key.endswith(snapshot.name)]), 1)


def stuck_steps_fail_with_what_the_server_said(top: Path) -> None:
    """They wait for the real deadline, all at once."""
    def attempt(action: str, methods: str, directory: str, fault: Fault) -> Result:
        m = with_photo(top, bucket=True)
        m.step("stop", lane="write")
        (m.volume("a") / "photo").write_bytes(os.urandom(MIB))
        m.server.fail(lambda method, key: fault if method in methods and directory in key else None)
        try:
            return m.attempt(action, **m.next_run(), **m.source("a"), **ALL)
        finally:
            m.server.fail()
    full = "cannot write to the target, which may be full: Save("
    cases: list[tuple[str, str, str, Fault, list[str]]] = [
        ("backup", "PUT", "/data/", (507, "no room"), [full, "no room"]), ("backup", "PUT", "/data/", (503, "no room"), [full, "no room"]),
        ("backup", "PUT", "", (403, "over quota, test-secret-key"), [full, "over quota"]),
        ("backup", "PUT", "/data/", SILENCE, ["the target does not respond within 120 s"]),
        ("verify", "GET", "/data/", (500, "away"), ["away"]), ("list", "GET", "/snapshots/", (500, "away"), ["away"])]
    with concurrent.futures.ThreadPoolExecutor(len(cases)) as pool:
        for case, result in zip(cases, pool.map(lambda c: attempt(*c[:4]), cases)):
            assert all(words in result.get("error", "") for words in case[4]) and "test-secret" not in result["error"], (case, result)


@contextlib.contextmanager
def hung_backup(top: Path, opcode: int) -> Iterator[tuple[Machine, "subprocess.Popen[bytes]"]]:
    """Its repository is a share that stops responding at such a request. Afterwards the lane must work again."""
    m = Machine(top)
    share = fuse_share.FuseShare(str(m.repository))
    share.ignored.add(opcode)
    try:
        backup = m.start("backup", **m.next_run(), **m.source("a"))
        until(lambda: [request for request in share.waiting if request[0] == opcode])
        yield m, backup
        assert "stuck in the kernel" in m.attempt("open")["error"]
        (elsewhere := m.top / "elsewhere").mkdir()
        same(m.step("list", claim="a", hostPath=str(elsewhere)), {"points": []})
    finally:
        share.ignored.clear()
        subprocess.run(["umount", "--lazy", m.repository], check=True)
    m.step("open")


def a_step_on_a_hung_file_system_can_be_stopped(top: Path) -> None:
    for opcode in fuse_share.OPENDIR, fuse_share.STATFS:  # before the sandbox, and in it
        with hung_backup(top, opcode) as (m, backup):
            m.step("stop", lane="write")
            same(result_of(backup)["error"], "restic was stopped")


def a_step_on_a_hung_file_system_has_a_deadline(top: Path) -> None:
    with hung_backup(top, fuse_share.OPENDIR) as (_, outside), hung_backup(top, fuse_share.STATFS) as (_, inside):
        for backup in outside, inside:
            until(lambda: backup.poll() is not None, seconds=600)
            assert "a file system does not respond within 120 s" in result_of(backup)["error"]


STEPS: list[Callable[[Path], None]] = [
    an_interrupted_commit_is_restored_and_expires_whole, an_unreadable_bucket_is_not_taken_for_an_empty_one, names_links_and_attributes_come_back,
    a_snapshot_of_0_4_0_names_what_it_lacks, a_sparse_file_needs_no_more_space_than_it_had, lost_objects_are_stored_again,
    flipped_bits_in_a_directory_are_stored_again, a_flipped_bit_in_a_bucket_is_reported_until_it_is_gone, stop_ends_only_its_lane_and_leaves_no_lock,
    no_data_is_pruned_during_a_restore, a_run_reads_each_snapshot_once_and_leaves_no_cache, stuck_steps_fail_with_what_the_server_said,
    a_prune_that_has_failed_is_repeated, a_restore_survives_the_prune_of_another_node, a_list_survives_the_removal_of_a_snapshot,
    a_snapshot_that_is_being_restored_does_not_expire, a_deleted_snapshot_is_damage_until_the_next_backup,
    a_step_on_a_hung_file_system_can_be_stopped, a_step_on_a_hung_file_system_has_a_deadline, attributes_are_set_with_the_documented_rights,
    backups_outlast_a_clock_that_was_ahead, retention_reads_a_long_listing, a_volume_with_too_many_holes_is_refused,
    a_backup_that_meets_damage_says_so_in_words]


def main() -> int:
    def attempt(step: Callable[[Path], None], appliance: bool) -> None:
        with the_appliances_restic(top) if appliance else contextlib.nullcontext():
            step(top)
    hosts.enter_namespace()
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    top = Path(tempfile.mkdtemp())
    cases = [(f"{step.__name__.replace('_', ' ')} ({whose} restic)", step, whose == "the appliance's")
             for whose in ("the host's", "the appliance's") for step in STEPS]
    try:
        return int(not all([steps.attempt(name, attempt, step, appliance) for name, step, appliance in cases
                            if any(words in name for words in sys.argv[1:] or [""])]))
    finally:
        shutil.rmtree(top)


sys.exit(main())
