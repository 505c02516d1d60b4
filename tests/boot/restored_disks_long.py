#!/usr/bin/env python3
"""A machine loses its system disk, twice. The restored cluster regains its data disk, which has an encrypted volume and the lost
one's repository."""

import os
import re
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / "lib")]
import cluster  # noqa: E402
import data_disks  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Disk, Pc, run  # noqa: E402
from pods import events, same, thing  # noqa: E402
from volume_backups import NAMESPACE, NEVER, VERSION, Shop  # noqa: E402
from waiting import retry, until  # noqa: E402

SECONDS = 600
DISKS = "storage: {data_disks: {bulk: {disk: {serial: BULK}}}}\n"
CONFIG = "backup: {passphrase: twelve letters or more}\n" + DISKS


class Machine(Pc):
    def __init__(self) -> None:
        super().__init__(Path(cluster.BUILD, "test-restored-disks"))
        self.system, self.bulk = self.flash("node1", 2048, CONFIG), Disk(self.dir / "bulk.img")
        self.shop = Shop(self.api(), str(self.build / "keelson"), str(self.kubeconfig()))
        self.backup, self.run_time = self.dir / "cluster.backup", ""

    def boot(self, with_bulk: bool = True) -> None:
        self.launch(f"{self.system.drive('virtio-blk-pci')} {self.bulk.drive('virtio-blk-pci,serial=BULK') if with_bulk else ''}")
        self.wait_ready()
        if with_bulk:
            self.load_images("busybox")

    def restore(self) -> None:
        run("cp", "--sparse=always", self.build / self.flashed_image, self.system.path)
        run(self.build / "keelson", "restore", self.backup, "--image", self.system.path, "--config", self.dir / "node1/keelson.yaml")
        os.truncate(self.system.path, 2048 * MIB)

    def configure(self, name: str, **config: object) -> None:
        self.api().apply(thing("NodeConfiguration", name, VERSION, spec={"nodeName": "node1", "config": config}))

    def wait_applied(self, name: str) -> None:
        until(lambda: self.api().get("nodeconfiguration", name)["status"]["conditions"],
              lambda conditions: any((c["type"], c["status"]) == ("Applied", "True") for c in conditions), SECONDS)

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
    m.restore()
    m.boot()
    # The backup's status says Ready too, so the pod is what shows that the disk is back.
    until(lambda: m.node.disks()["bulk"]["phase"] == "Refused" or m.shop.run("app", "true") == "", seconds=SECONDS)
    same(m.node.disks()["bulk"].get("message"), None)
    same(retry(lambda: m.shop.run("app", "cat /v/state /w/state"), SECONDS).split(), ["before", "after"])
    assert "set wipe" not in events(m.api(), "node1")
    [restore] = m.api().list("volumerestores", namespace=NAMESPACE)
    same((restore["metadata"]["name"], restore["status"]["point"]["time"], restore["status"].get("reason")), ("data", m.run_time, None))


def it_backs_up_to_the_same_disk_again(m: Machine) -> None:
    m.configure("disks", storage={"data_disks": {"bulk": {"disk": {"serial": "BULK"}}}})
    m.wait_applied("disks")
    m.shop.back_up("daily", "data", "archive", seconds=SECONDS)
    m.shop.verified("daily")


def a_disk_of_a_node_configuration_returns_after_a_power_cut(m: Machine) -> None:
    """With a new recovery passphrase, as from the setup page."""
    disk_id = m.node.wait_disk("bulk", "Ready")["id"]
    m.backup.unlink()
    m.shop.keelson("backup", "--from", "daily", str(m.backup))
    m.kill()
    file = m.dir / "node1/keelson.yaml"
    file.write_text(re.sub(r"(recovery_passphrase: ).*", r"\1another recovery passphrase", file.read_text().replace(DISKS, "")))
    m.restore()
    m.boot(with_bulk=False)
    same(m.node.wait_disk("bulk", "Missing").get("id"), disk_id)
    m.wait_applied("disks")  # a power cut would end its trial
    m.boot()
    same(m.node.wait_disk("bulk", "Ready")["id"], disk_id)


def the_old_passphrase_opens_its_encrypted_volume(m: Machine) -> None:
    until(lambda: str(m.api().get("node", "node1")["metadata"]["annotations"]), lambda text: "Set encryption.previous_passphrase" in text, SECONDS)
    m.configure("previous-passphrase", encryption={"previous_passphrase": (m.dir / "node1/recovery-passphrase.txt").read_text().strip()})
    same(retry(lambda: m.shop.run("app", "cat /v/state /w/state"), SECONDS).split(), ["before", "after"])


def main() -> int:
    m = Machine()
    try:
        if all(steps.attempt(step.__name__.replace("_", " "), step, m)
               for step in (volumes_on_both_disks_are_backed_up_to_the_data_disk, a_new_system_disk_gets_the_lost_volume_and_leaves_the_other,
                            it_backs_up_to_the_same_disk_again, a_disk_of_a_node_configuration_returns_after_a_power_cut,
                            the_old_passphrase_opens_its_encrypted_volume)):
            return 0
        print("".join(f"# {line}\n" for line in m.console().splitlines()[-40:]))
        return 1
    finally:
        m.down()


if __name__ == "__main__":
    sys.exit(main())
