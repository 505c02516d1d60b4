#!/usr/bin/env python3
"""docs/storage/data-disks.md on a Linux host. The disks are small file systems in memory."""

import json
import os
import subprocess
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import data_disks  # noqa: E402
import hosts  # noqa: E402
import pages  # noqa: E402
import pods  # noqa: E402
from data_disks import PAGE  # noqa: E402
from pods import same  # noqa: E402
from waiting import until  # noqa: E402

MOUNT_POINT, FIRST, SECOND = Path("/mnt/bulk"), Path("/mnt/first"), Path("/mnt/second")


class Host(hosts.Hosts):
    def __init__(self) -> None:
        super().__init__(1)
        for path in Path("/mnt"), FIRST, SECOND:  # in this test's mount namespace
            path.mkdir(exist_ok=True)
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=100m", "disk", path], check=True)
        MOUNT_POINT.mkdir()
        self.node = data_disks.Node(self.api())
        self.shell = pages.Shell(self.dir)
        self.shell.env["KUBECONFIG"] = self.kubeconfig("node1")

    def on_node(self, *argv: str | Path) -> None:
        subprocess.run(["nsenter", "-m", "-p", "-t", str(self.first_process("node1")), *argv], check=True)

    def attach(self, disk: Path) -> None:
        self.on_node("mount", "--no-mtab", "--bind", "--make-private", disk, MOUNT_POINT)

    def detach(self) -> None:
        self.on_node("umount", "--no-mtab", "-l", MOUNT_POINT)

    def directory(self, claim: str, disk: Path) -> Path:
        return disk / Path(self.node.volume(claim)["spec"]["local"]["path"]).relative_to(MOUNT_POINT)


def a_disk_is_not_touched_before_its_configuration_is_confirmed(h: Host) -> None:
    pods.boot(h)
    h.attach(FIRST)
    h.shell.run(PAGE, "On a Linux host")
    h.node.until(lambda: os.listdir(FIRST), bool)
    assert os.path.exists(f"{h.host('node1').data}/configuration/applied.json")
    h.shell.run(PAGE, "2. Use it")
    same(h.shell.run(PAGE, "Check the disks").split(), ["bulk", "Ready"])
    same(os.listdir(FIRST), [f"keelson-{h.node.disks()['bulk']['id']}"])
    h.shell.check_all_run("tests/cluster/node/data_disks_test.py")


def volumes_lie_on_the_disk_and_never_exceed_it(h: Host) -> None:
    h.node.start("a", "a", "60Mi")
    h.node.wait_running("a")
    h.node.run("a", "echo kept >/v/file")
    same((h.directory("a", FIRST) / "file").read_text(), "kept\n")
    same(until(lambda: h.node.metric("capacity_bytes", "a"), lambda value: value >= 0), 100 << 20)
    h.node.start("b", "b", "30Mi")
    h.node.wait_running("b")
    h.node.start("c", "c", "20Mi")
    h.node.wait_event("c", "did not have enough free storage")
    h.node.expand("a", "75Mi")
    h.node.wait_event("a", "Mi left for volumes, but the claim requests 15Mi more")
    removed = h.directory("b", FIRST)
    h.api().delete("pod", "c")
    h.api().delete("pvc", "c")
    h.api().delete("pod", "b")
    h.api().delete("pvc", "b")
    h.node.until(lambda: h.node.get("pvc", "a")["status"]["capacity"], lambda capacity: capacity == {"storage": "75Mi"})
    assert not removed.exists()


def deleted_volumes_give_way_to_a_claim_the_oldest_first(h: Host) -> None:
    def delete(name: str) -> Path:
        directory = h.directory(name, FIRST)
        h.api().delete("pod", name)
        h.api().delete("pvc", name)
        until(lambda: not h.api().find("pv", directory.name))
        return Path(f"{directory}+deleted")

    h.shell.script("kubectl annotate storageclass bulk machine.keelson.dev/keep-deleted=true")
    for name in "older", "newer":
        h.node.start(name, name, "10Mi")
        h.node.wait_running(name)
        (h.directory(name, FIRST) / "file").write_bytes(bytes(8 << 20))
    older, newer = delete("older"), delete("newer")
    assert older.exists() and newer.exists()
    h.node.start("large", "large", "14Mi")  # 9Mi are neither granted nor in use
    h.node.wait_running("large")
    h.node.wait_event("node1", "default/older has been purged: its space was needed")
    assert not older.exists() and newer.exists() and "free storage" not in pods.events(h.api(), "large")
    subprocess.run(["mount", "-o", "remount,size=100g", FIRST], check=True)
    h.node.start("huge", "huge", "50Gi")
    h.node.wait_running("huge")
    subprocess.run(["mount", "-o", "remount,size=30g", FIRST], check=True)  # all of it is granted, and hardly any in use
    delete("large")
    h.node.until(lambda: json.loads(h.node.get("node", "node1")["metadata"]["annotations"]["machine.keelson.dev/volume-capacity"]),
                 lambda capacities: capacities[h.node.disks()["bulk"]["id"]] <= 30 << 30)
    delete("huge")
    assert newer.exists()
    subprocess.run(["mount", "-o", "remount,size=100m", FIRST], check=True)
    h.shell.script("keelson volume undelete newer --to again")
    until((h.directory("again", FIRST) / "file").exists)
    same(h.node.volume("again")["metadata"]["labels"]["machine.keelson.dev/data-disk"], "bulk")
    h.shell.script("kubectl annotate storageclass bulk machine.keelson.dev/keep-deleted-; keelson volume purge large -y; keelson volume purge huge -y")
    until(lambda: "machine.keelson.dev/keep-deleted" not in h.node.volume("again")["metadata"]["annotations"])
    h.api().delete("pvc", "again")
    until(lambda: sorted(os.listdir(newer.parent)), lambda names: names == [".data-disk", h.directory("a", FIRST).name])


def other_files_on_the_disk_are_not_granted(h: Host) -> None:
    (FIRST / "other").write_bytes(bytes(15 << 20))
    h.node.expand("a", "76Mi")  # a change makes the node measure at once
    h.node.until(lambda: json.loads(h.node.get("node", "node1")["metadata"]["annotations"]["machine.keelson.dev/volume-capacity"]),
                 lambda capacities: capacities[h.node.disks()["bulk"]["id"]] <= 85 << 20)
    h.node.start("d", "d", "20Mi")
    h.node.wait_event("d", "did not have enough free storage")
    h.api().delete("pod", "d")
    h.api().delete("pvc", "d")
    (FIRST / "other").unlink()


def pods_wait_for_a_missing_disk_and_nothing_is_written_in_its_place(h: Host) -> None:
    h.api().delete("pod", "a")
    h.detach()
    h.node.start("waiting", "a")
    h.node.wait_failed_mount("waiting", f"is not mounted on {MOUNT_POINT}")
    h.node.wait_disk("bulk", "Missing", "no other file system is mounted")
    h.node.wait_event("node1", "DataDiskUnavailable")
    h.node.until(lambda: h.node.get("node", "node1")["metadata"]["annotations"], lambda a: "machine.keelson.dev/data-disks" not in a)
    h.node.start("new", "new", "90Mi")
    h.node.wait_event("new", "didn't have the StorageClass's data disk ready")
    same(os.listdir(MOUNT_POINT), [])


def another_disk_serves_new_volumes_only(h: Host) -> None:
    h.attach(SECOND)
    h.node.wait_running("new")
    directory = h.directory("new", SECOND)
    same(os.listdir(SECOND), [directory.parent.name])
    same(sorted(os.listdir(directory.parent)), [".data-disk", directory.name])
    same(h.node.get("pod", "waiting")["status"]["phase"], "Pending")


def the_first_disk_returns_with_its_data(h: Host) -> None:
    h.api().delete("pod", "new")
    h.detach()
    h.attach(FIRST)
    h.node.wait_running("waiting")
    same(h.node.run("waiting", "cat /v/file"), "kept\n")
    h.api().delete("pod", "waiting")
    until(lambda: h.shell.script(f"{h.binary} disk usage node1"), lambda usage: " default/a " in usage)
    h.shell.script(f"{h.binary} volume export a a.tar; {h.binary} files remove pvc/a file -y; {h.binary} volume import a a.tar -y")
    same((h.directory("a", FIRST) / "file").read_text(), "kept\n")


def a_volume_of_an_absent_disk_is_deleted_only_on_request(h: Host) -> None:
    volume, directory = h.node.volume("new")["metadata"]["name"], h.directory("new", SECOND)
    h.api().delete("pvc", "new")
    h.node.wait_event(volume, "set the volume's persistentVolumeReclaimPolicy to Retain")
    h.api().patch("pv", volume, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}}, type="strategic")
    until(lambda: not h.api().find("pv", volume))
    assert directory.exists()


def a_read_only_disk_starts_no_pod(h: Host) -> None:
    h.on_node("mount", "--no-mtab", "-o", "remount,bind,ro", MOUNT_POINT)
    h.node.start("late", "a")
    h.node.wait_failed_mount("late", "has failed: Read-only file system")
    same(h.shell.script(f"{h.binary} files copy pvc/a file - 2>/dev/null"), "kept\n")


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Host(), [(step.__name__.replace("_", " "), step) for step in (
        a_disk_is_not_touched_before_its_configuration_is_confirmed, volumes_lie_on_the_disk_and_never_exceed_it,
        deleted_volumes_give_way_to_a_claim_the_oldest_first, other_files_on_the_disk_are_not_granted,
        pods_wait_for_a_missing_disk_and_nothing_is_written_in_its_place, another_disk_serves_new_volumes_only,
        the_first_disk_returns_with_its_data, a_volume_of_an_absent_disk_is_deleted_only_on_request, a_read_only_disk_starts_no_pod)]))
