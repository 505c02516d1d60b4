#!/usr/bin/env python3
# timeout: 3000
"""docs/storage/encrypted-volumes.md on the appliance: a TPM, project quotas, and a data disk that moves to another machine."""

import os
import subprocess
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / "lib")]
import cluster  # noqa: E402
import encrypted_volumes  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from encrypted_volumes import readable, storage_class  # noqa: E402
from pc import MIB, Disk, Pc, run  # noqa: E402
from pods import same, until  # noqa: E402

FILL = "dd if=/dev/zero of=/v/fill bs=1M count=12 2>&1 || true; rm /v/fill; sync"


class Machine(Pc):
    system: Disk
    volume: pods.Object
    disk_id: str

    def __init__(self) -> None:
        super().__init__(Path(cluster.BUILD, "test-encrypted-volumes"))
        self.bulk = Disk(self.dir / "bulk.img")
        self.bulk.path.touch()
        os.truncate(self.bulk.path, 80 * MIB)
        self.tpm: subprocess.Popen[bytes] | None = None

    @property
    def node(self) -> encrypted_volumes.Node:
        return encrypted_volumes.Node(self.api(), 240)

    def boot(self, with_tpm: bool) -> None:
        self.unplug()
        devices = f"{self.system.drive('virtio-blk-pci')} {self.bulk.drive('virtio-blk-pci,serial=BULK')}"
        if with_tpm:
            (self.dir / "tpm").mkdir(exist_ok=True)
            (self.dir / "tpm/socket").unlink(missing_ok=True)
            self.tpm = subprocess.Popen(["swtpm", "socket", "--tpm2", "--tpmstate", "dir=tpm", "--ctrl", "type=unixio,path=tpm/socket", "--terminate"],
                                        cwd=self.dir)
            until((self.dir / "tpm/socket").exists, bool)
            devices += " -chardev socket,id=tpm0,path=tpm/socket -tpmdev emulator,id=tpm0,chardev=tpm0 -device tpm-crb,tpmdev=tpm0"
        self.launch(devices, firmware=with_tpm)  # without it, the kernel finds no TPM
        self.wait_ready()

    def unplug(self) -> None:
        self.kill()
        if self.tpm:
            self.tpm.kill()
            self.tpm.wait()

    def keelson(self, *words: str) -> str:
        return run(self.build / "keelson", *words, "--kubeconfig", self.kubeconfig())

    def check_limited(self, claim: str) -> None:
        assert "uota exceeded" in self.node.run(claim, FILL)
        same(self.node.metric("capacity_bytes", claim), 8 * MIB)

    def check_unreadable(self) -> None:
        same([readable(disk.path, "apple", "banana") for disk in (self.system, self.bulk)], [set(), set()])


def volumes_are_encrypted_and_limited_on_both_disks(m: Machine) -> None:
    m.system = m.flash("node1", 2048, "storage: {data_disks: {bulk: {disk: {serial: BULK}}}}\nboot_partition: {remove_secrets: true}\n")
    m.system.debugfs("feature -encrypt")  # as release 0.3.0 has made it
    m.boot(with_tpm=True)
    assert m.node.until(lambda: m.node.get("nodemachine", "node1").get("status", {}).get("encryption", {}), lambda status: "tpm" in status)["tpm"]
    m.load_images("busybox")
    m.disk_id = m.node.wait_disk("bulk", "Ready")["id"]
    m.node.apply(storage_class("encrypted", encrypted="true"), storage_class("bulk", disk="bulk", encrypted="true"))
    volumes = ("a", "encrypted", "apple"), ("b", "bulk", "banana"), ("clear", "local", "cherry")
    for claim, name, _ in volumes:
        m.node.claim(claim, name)
        m.node.start(claim, claim)
    for claim, _, word in volumes:
        m.node.wait_running(claim)
        m.node.fill(claim, word)
    m.check_limited("a")
    m.check_limited("b")
    m.check_unreadable()
    same(len(readable(m.system.path, "cherry")), 3)


def clones_have_their_own_quotas(m: Machine) -> None:
    m.node.claim("b-clone", "local", source="b")
    m.node.claim("clear-clone", "local", source="clear")
    for claim, word in ("b-clone", "banana"), ("clear-clone", "cherry"):
        m.node.use(claim)
        m.node.check(claim, word)
        m.check_limited(claim)
    m.node.run("clear-clone", "dd if=/dev/zero of=/v/fill bs=1M count=6")
    m.node.run("clear", "dd if=/dev/zero of=/v/fill bs=1M count=6")
    for claim in "clear", "clear-clone", "b-clone":
        m.api().delete("pod", claim)


def a_deleted_volume_returns_with_its_quota(m: Machine) -> None:
    name = m.node.volume("a")["metadata"]["name"]
    m.api().delete("pod", "a")
    m.api().delete("pvc", "a")
    m.node.until(lambda: m.api().find("pv", name), lambda found: not found)
    m.keelson("volume", "undelete", "a")
    m.node.use("a")
    m.node.check("a", "apple")
    m.check_limited("a")


def the_tpm_opens_them_after_a_power_cut(m: Machine) -> None:
    m.node.until(lambda: m.node.get("nodemachine", "node1")["status"].get("encryption", {}),
                 lambda status: status.get("tpm") and status.get("recoveryPassphrase") and "clear" not in status)
    m.volume = m.node.volume("b")
    for claim in "a", "b":
        m.api().delete("pod", claim)
    m.boot(with_tpm=True)
    for claim, word in ("a", "apple"), ("b", "banana"):
        m.node.use(claim)
        m.node.check(claim, word)
    m.stop()
    m.check_unreadable()


def another_machine_opens_the_data_disk_with_the_passphrase(m: Machine) -> None:
    partition = f"{m.bulk.path}?offset={m.bulk.offset('KEELSON-DATA')}"
    for file_system in partition, m.system.state:
        run("e2fsck", "-fn", file_system)
    run("debugfs", "-w", "-R", "feature -encrypt", partition)
    directory, passphrase = m.dir / "node1", (m.dir / "node1/recovery-passphrase.txt").read_text().strip()
    directory.rename(m.dir / "first")
    m._clients.clear()
    m.system = m.flash("node1", 2048, f"storage: {{data_disks: {{bulk: {{disk: {{serial: BULK}}, import: {m.disk_id}}}}}}}\n")
    m.boot(with_tpm=False)
    m.load_images("busybox")
    m.node.adopt(m.volume, "b")
    m.node.start("b", "b")
    m.node.wait_failed_mount("b", "is encrypted and locked")
    m.node.wait_event("b", "Set encryption.previous_passphrase")
    m.node.apply(pods.thing("NodeConfiguration", "previous", "machine.keelson.dev/v1alpha1",
                            spec={"nodeName": "node1", "config": {"encryption": {"previous_passphrase": passphrase}}}))
    m.node.wait_running("b")
    m.node.check("b", "banana")
    m.check_limited("b")
    m.check_unreadable()


def main() -> int:
    m = Machine()
    try:
        if all(steps.attempt(step.__name__.replace("_", " "), step, m) for step in (
                volumes_are_encrypted_and_limited_on_both_disks, clones_have_their_own_quotas, a_deleted_volume_returns_with_its_quota,
                the_tpm_opens_them_after_a_power_cut, another_machine_opens_the_data_disk_with_the_passphrase)):
            return 0
        print("".join(f"# {line}\n" for line in m.console().splitlines()[-40:]))
        if m.process and m.process.poll() is None:
            print("".join(f"# {line}\n" for line in (pods.events(m.api()) + m.api().text("/api/v1/nodes/node1/proxy/logs/all.log")[-8000:]).splitlines()))
        return 1
    finally:
        m.unplug()
        m.down()


if __name__ == "__main__":
    sys.exit(main())
