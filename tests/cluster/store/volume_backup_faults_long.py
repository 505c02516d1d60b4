#!/usr/bin/env python3
# binary: shipped
"""Volume backups and restores when a disk fills up or is not mounted, when a bucket is full, and when they are canceled."""

import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / "lib")]
import hosts  # noqa: E402
import incidents  # noqa: E402
import pods  # noqa: E402
import s3  # noqa: E402
import s3_directory  # noqa: E402
from pods import same, thing  # noqa: E402
from volume_backups import BACKUPS, NAMESPACE, NEVER, VERSION, in_shop, shop_of  # noqa: E402
from waiting import until  # noqa: E402

MB = 1_000_000
CHANGE = "head -c 20000000 /dev/urandom >/v/large && md5sum /v/large"


def target_of(h: hosts.Hosts) -> Path:
    return Path(h.dir, "target")


def volumes_of(h: hosts.Hosts) -> Path:
    return Path(h.host("node1").data, "volumes")


class Node(hosts.Hosts):
    """Its volumes and its backups have their own file systems."""

    bucket: s3_directory.Server

    def mount(self) -> None:
        for path, size in (target_of(self), "55m"), (volumes_of(self), "100g"):
            path.mkdir(parents=True)
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size},mode=700", "small", path], check=True)

    def down(self) -> None:
        subprocess.run(["umount", "--lazy", target_of(self), volumes_of(self)], check=False)
        super().down()


def restore(h: hosts.Hosts) -> None:
    h.api().apply(in_shop(thing("VolumeRestore", "data", VERSION, spec={"backupName": "local"})))


def restics(h: hosts.Hosts, command: str) -> list[int]:
    return [pid for pid, title in h.processes("node1").items() if title.startswith(f"restic {command}")]


def capacity(h: hosts.Hosts) -> int:
    return int(json.loads(h.api().get("node", "node1")["metadata"]["annotations"]["machine.keelson.dev/volume-capacity"])["system"])


def a_full_target_recovers_when_keep_is_lowered(h: Node) -> None:
    h.mount()
    pods.boot(h)
    shop = shop_of(h)
    shop.claim("data", "30Mi")
    shop.start("app", "data")
    h.api().apply(thing("Backup", "local", VERSION, spec={"schedule": NEVER, "plain": True, "keep": 5, "volumes": {"path": str(target_of(h))}}))
    for _ in range(2):
        shop.run("app", CHANGE)
        shop.back_up("local", "data")
    shop.run("app", CHANGE)
    (target_of(h) / shop.secret()["directory"] / "data/00/00-tmp-1").write_bytes(bytes(5 * MB))  # as a power cut leaves it
    at = shop.trigger("local")
    shop.reaches("local", "data", "Failed", "lower `keep`")
    assert shutil.disk_usage(target_of(h)).free > 10 * MB and len(shop.snapshots(target_of(h), "data")) == 2
    h.api().patch(BACKUPS, "local", {"spec": {"keep": 1}})
    same(shop.reaches("local", "data", "Succeeded", seconds=300)["time"], at)
    shop.restic(target_of(h), "check", "--read-data", "--no-lock")


def a_restore_does_not_fill_the_disk(h: hosts.Hosts) -> None:
    shop, filler = shop_of(h), volumes_of(h) / "filler"
    newest = shop.run("app", CHANGE)
    shop.stop("app")
    subprocess.run(["mount", "-o", "remount,size=1g", volumes_of(h)], check=True)
    subprocess.run(["fallocate", "--length", str(shutil.disk_usage(volumes_of(h)).free - 25 * MB), filler], check=True)  # it would just fit
    assert "free space on its disk" in shop.restore("data", "local", status=1)
    same([path.name for path in volumes_of(h).glob("*+import")], [])
    filler.unlink()
    subprocess.run(["mount", "-o", "remount,size=100g", volumes_of(h)], check=True)
    shop.start("app", "data")
    same(shop.run("app", "md5sum /v/large"), newest)


def a_canceled_restore_ends_its_restic_and_releases_the_pods(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    newest = shop.run("app", "md5sum /v/large")
    shop.stop("app")
    restore(h)
    [pid] = until(lambda: restics(h, "restore"), pause=0.01)
    os.kill(pid, signal.SIGSTOP)
    h.api().delete("volumerestore", "data", namespace=NAMESPACE)
    shop.start("app", "data")
    until(lambda: not restics(h, "restore"))
    until(lambda: not list(volumes_of(h).glob("*+import")))
    same(shop.run("app", "md5sum /v/large"), newest)


def an_incomplete_backup_is_restored_with_a_warning(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    shop.restic(target_of(h), "tag", "--add", "incomplete")
    shop.stop("app")
    same(shop.restore("data", "local").count("Warning: some files were unreadable"), 1)
    shop.start("app", "data")


def a_forgotten_restore_is_a_problem(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    h.api().delete("volumerestore", "data", namespace=NAMESPACE)
    restore(h)
    shop.restore_reaches("data", "Pending", "is using the volume")
    shop.trigger("local")
    assert "shop/data is skipped until you finish or delete a restore" in shop.keelson("health", status=1)
    h.api().delete("volumerestore", "data", namespace=NAMESPACE)
    shop.reaches("local", "data", "Waiting")


def a_failed_restore_is_a_problem(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    until(lambda: capacity(h), lambda size: size > 1000 * MB)  # the node may have measured the disk while it was small
    assert "has no backup of that claim in this repository" in shop.restore("new", "local", "--size", "1Mi", status=1)
    assert "no new pod gets the claim" in shop.restore("new", "local", "--source", "data", "--path", "absent", "--size", "1Mi", status=1)
    until(lambda: shop.keelson("health", status=None), lambda report: "its VolumeRestore has failed" in report)
    h.api().delete("volumerestore", "new", namespace=NAMESPACE)
    h.api().delete("pvc", "new", namespace=NAMESPACE)


def a_target_that_is_not_mounted_gets_no_backup(h: hosts.Hosts) -> None:
    shop, bare = shop_of(h), Path(h.dir, "bare")
    bare.mkdir()
    subprocess.run(["nsenter", "-m", "-t", str(h.first_process("node1")), "mount", "--no-mtab", "--bind", bare, target_of(h)], check=True)
    shop.trigger("local")
    shop.reaches("local", "data", "Failed", "mount its disk")
    same(list(bare.iterdir()), [])
    (bare / shop.secret()["directory"]).mkdir()
    shop.reaches("local", "data", "Succeeded")


def a_stuck_backup_does_not_hold_up_a_restore(h: Node) -> None:
    shop, h.bucket = shop_of(h), s3_directory.Server(Path(h.dir, "bucket"), s3.OUTSIDE)
    h.api().delete(BACKUPS, "local")
    shop.claim("other", "30Mi")
    shop.start("other", "other")
    h.api().apply({**thing("Secret", "keys", stringData={"AWS_ACCESS_KEY_ID": s3.KEY_ID, "AWS_SECRET_ACCESS_KEY": s3.SECRET_KEY}),
                   "metadata": {"name": "keys", "namespace": "kube-system"}})
    h.api().apply(thing("Backup", "bucket", VERSION, spec={"schedule": NEVER, "plain": True, "volumes": {}, "s3": {
        "endpoint": h.bucket.endpoint, "bucket": "backups", "secretName": "keys", "allowPlain": True}}))
    saved = {pod: shop.run(pod, CHANGE) for pod in ("app", "other")}
    shop.back_up("bucket", "data", "other")
    shop.verified("bucket")
    for pod in saved:
        shop.run(pod, CHANGE)
    h.bucket.fail(lambda method, key: s3_directory.SILENCE if method == "PUT" and "/data/" in key else None)
    shop.trigger("bucket")
    [pid] = until(lambda: restics(h, "backup"))
    stuck = Path(f"/proc/{pid}/cmdline").read_text().rstrip("\0").rsplit("/", 1)[1]
    for claim in sorted(("data", "other"), key=lambda name: name == stuck):  # last, the one that is being backed up
        same(restics(h, "backup"), [pid])
        shop.stop(pod := "app" if claim == "data" else claim)
        shop.restore(claim, "bucket")
        shop.start(pod, claim)
        same(shop.run(pod, "md5sum /v/large"), saved[pod])
        assert "does not respond" not in Path(h.log_path()).read_text(), "the restore has waited for the backup's deadline"


def a_deleted_backup_ends_its_restic_also_after_a_restart(h: Node) -> None:
    shop = shop_of(h)
    for pod in "app", "other":
        shop.run(pod, CHANGE)
    shop.trigger("bucket")
    [earlier] = until(lambda: restics(h, "backup"))
    incidents.kill(h.roles("node1")["node"])
    until(lambda: restics(h, "backup"), lambda pids: pids and earlier not in pids)
    h.api().delete(BACKUPS, "bucket")
    until(lambda: not restics(h, ""))
    assert "does not respond" not in Path(h.log_path()).read_text(), "restic has run until its deadline"
    until(lambda: os.listdir(Path(h.host("node1").data, "restic")), lambda names: names == ["lock"])


def a_deleted_snapshot_is_a_problem_until_the_next_backup(h: Node) -> None:
    shop, target = shop_of(h), Path(h.dir, "plain")
    target.mkdir()
    h.api().apply(thing("Backup", "plain", VERSION, spec={"schedule": NEVER, "plain": True, "keep": 1, "volumes": {"path": str(target)}}))
    at = shop.back_up("plain", "data", "other")
    shop.verified("plain")
    [snapshot] = json.loads(shop.restic(target, "snapshots", "--json", "--no-lock", "--path", "/volumes/shop/data"))
    (target / shop.secret()["directory"] / "snapshots" / snapshot["id"]).unlink()
    [job] = [job for job in h.api().list("volumejobs") if job["spec"]["type"] == "Verify"]
    h.api().delete("volumejob", job["metadata"]["name"])
    until(lambda: shop.keelson("health", status=None), lambda report: any(
        line.startswith("Problem") and f"lacks the last backup of the claim shop/data, of {at}" in line for line in report.splitlines()))
    shop.back_up("plain", "data", "other")
    shop.verified("plain")
    assert "damaged" not in shop.keelson("health", status=None)


def the_point_of_a_waiting_restore_does_not_expire(h: Node) -> None:
    shop = shop_of(h)
    saved = shop.run("app", "md5sum /v/large")
    h.api().delete("volumerestore", "other", namespace=NAMESPACE)
    h.api().apply(in_shop(thing("VolumeRestore", "other", VERSION, spec={"backupName": "plain", "source": {"name": "data"}})))
    shop.restore_reaches("other", "Pending", "is using the volume")
    shop.run("app", CHANGE)
    shop.back_up("plain", "data")
    shop.verified("plain")
    same(len(shop.snapshots(Path(h.dir, "plain"), "data")), 2)
    shop.stop("other")
    shop.restore_reaches("other", "Succeeded")
    shop.start("other", "other")
    same(shop.run("other", "md5sum /v/large"), saved)


hosts.enter_namespace()
sys.exit(hosts.run(Node(1), [(step.__name__.replace("_", " "), step) for step in (
    a_full_target_recovers_when_keep_is_lowered, a_restore_does_not_fill_the_disk, a_canceled_restore_ends_its_restic_and_releases_the_pods,
    an_incomplete_backup_is_restored_with_a_warning, a_forgotten_restore_is_a_problem, a_failed_restore_is_a_problem,
    a_target_that_is_not_mounted_gets_no_backup, a_stuck_backup_does_not_hold_up_a_restore, a_deleted_backup_ends_its_restic_also_after_a_restart,
    a_deleted_snapshot_is_a_problem_until_the_next_backup, the_point_of_a_waiting_restore_does_not_expire)]))
