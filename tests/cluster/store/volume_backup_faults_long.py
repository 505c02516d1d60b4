#!/usr/bin/env python3
# binary: shipped
"""Volume backups and restores when a disk fills up or is not mounted, and a restore that is canceled."""

import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / "lib")]
import hosts  # noqa: E402
import pods  # noqa: E402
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

    def mount(self) -> None:
        for path, size in (target_of(self), "55m"), (volumes_of(self), "100g"):
            path.mkdir(parents=True)
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size},mode=700", "small", path], check=True)

    def down(self) -> None:
        subprocess.run(["umount", "--lazy", target_of(self), volumes_of(self)], check=False)
        super().down()


def restore(h: hosts.Hosts) -> None:
    h.api().apply(in_shop(thing("VolumeRestore", "data", VERSION, spec={"backupName": "local"})))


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


def a_canceled_restore_releases_the_pods_at_once(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    newest = shop.run("app", "md5sum /v/large")
    shop.stop("app")
    restore(h)
    [pid] = until(lambda: [pid for pid, title in h.processes("node1").items() if title.startswith("restic restore")], pause=0.01)
    os.kill(pid, signal.SIGSTOP)
    h.api().delete("volumerestore", "data", namespace=NAMESPACE)
    shop.start("app", "data")
    os.kill(pid, signal.SIGCONT)
    until(lambda: not list(volumes_of(h).glob("*+import")))
    same(shop.run("app", "md5sum /v/large"), newest)


def an_incomplete_backup_is_restored_with_a_warning(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    shop.restic(target_of(h), "tag", "--add", "incomplete")
    shop.stop("app")
    assert "Warning: some files were unreadable" in shop.restore("data", "local")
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


hosts.enter_namespace()
sys.exit(hosts.run(Node(1), [(step.__name__.replace("_", " "), step) for step in (
    a_full_target_recovers_when_keep_is_lowered, a_restore_does_not_fill_the_disk, a_canceled_restore_releases_the_pods_at_once,
    an_incomplete_backup_is_restored_with_a_warning, a_forgotten_restore_is_a_problem, a_failed_restore_is_a_problem,
    a_target_that_is_not_mounted_gets_no_backup)]))
