#!/usr/bin/env python3
"""A machine loses its system disk. The restored cluster imports its data disk, which has a volume and the lost one's repository."""

import os
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / "lib")]
import cluster  # noqa: E402
import data_disks  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Disk, Pc, run  # noqa: E402
from pods import same, thing  # noqa: E402
from volume_backups import NAMESPACE, NEVER, VERSION, Shop  # noqa: E402
from waiting import retry, until  # noqa: E402

SECONDS = 600
CONFIG = "backup: {passphrase: twelve letters or more}\nstorage: {data_disks: {bulk: {disk: {serial: BULK}}}}\n"


class Machine(Pc):
    def __init__(self) -> None:
        super().__init__(Path(cluster.BUILD, "test-restored-disks"))
        self.system, self.bulk = self.flash("node1", 2048, CONFIG), Disk(self.dir / "bulk.img")
        self.shop = Shop(self.api(), str(self.build / "keelson"), str(self.kubeconfig()))
        self.backup, self.run_time = self.dir / "cluster.backup", ""

    def boot(self) -> None:
        self.launch(f"{self.system.drive('virtio-blk-pci')} {self.bulk.drive('virtio-blk-pci,serial=BULK')}")
        self.wait_ready()
        self.load_images("busybox")

    @property
    def node(self) -> data_disks.Node:
        return data_disks.Node(self.api(), SECONDS)


def volumes_on_both_disks_are_backed_up_to_the_data_disk(m: Machine) -> None:
    m.bulk.path.write_bytes(bytes(160 * MIB))
    m.boot()
    m.node.wait_disk("bulk", "Ready")
    m.api().apply(thing("StorageClass", "bulk", "storage.k8s.io/v1", provisioner="machine.keelson.dev/local",
                        parameters={"disk": "bulk", "encrypted": "true"}, volumeBindingMode="WaitForFirstConsumer"))
    m.shop.claim("data")
    m.shop.claim("archive", storageClassName="bulk")
    m.shop.start("app", "data", "archive")
    m.shop.run("app", "echo before | tee /v/state /w/state")
    until(lambda: m.api().list("pv"), lambda volumes: all("machine.keelson.dev/made" in v["metadata"]["annotations"] for v in volumes))
    m.api().apply(thing("Backup", "daily", VERSION, spec={"schedule": NEVER, "volumes": {"disk": "bulk"}}))
    m.run_time = m.shop.back_up("daily", "data", "archive", seconds=SECONDS)
    m.shop.keelson("backup", "--from", "daily", str(m.backup))
    m.shop.run("app", "echo after | tee /v/state /w/state && sync")
    m.kill()


def a_new_system_disk_gets_the_lost_volume_and_leaves_the_other(m: Machine) -> None:
    run("cp", "--sparse=always", m.build / m.flashed_image, m.system.path)
    run(m.build / "keelson", "restore", m.backup, "--image", m.system.path, "--config", m.dir / "node1/keelson.yaml")
    os.truncate(m.system.path, 2048 * MIB)
    m.boot()
    disk = {"disk": {"serial": "BULK"}, "import": m.node.wait_disk("bulk", "Refused", "set import")["id"]}
    m.api().apply(thing("NodeConfiguration", "disks", VERSION, spec={"nodeName": "node1", "config": {"storage": {"data_disks": {"bulk": disk}}}}))
    m.node.wait_disk("bulk", "Ready")
    same(retry(lambda: m.shop.run("app", "cat /v/state /w/state"), SECONDS).split(), ["before", "after"])
    [restore] = m.api().list("volumerestores", namespace=NAMESPACE)
    same((restore["metadata"]["name"], restore["status"]["point"]["time"], restore["status"].get("reason")), ("data", m.run_time, None))


def it_backs_up_to_the_same_disk_again(m: Machine) -> None:
    m.shop.back_up("daily", "data", "archive", seconds=SECONDS)
    m.shop.verified("daily")


def main() -> int:
    m = Machine()
    try:
        if all(steps.attempt(step.__name__.replace("_", " "), step, m)
               for step in (volumes_on_both_disks_are_backed_up_to_the_data_disk, a_new_system_disk_gets_the_lost_volume_and_leaves_the_other,
                            it_backs_up_to_the_same_disk_again)):
            return 0
        print("".join(f"# {line}\n" for line in m.console().splitlines()[-40:]))
        return 1
    finally:
        m.down()


if __name__ == "__main__":
    sys.exit(main())
