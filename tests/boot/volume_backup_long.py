#!/usr/bin/env python3
"""Volume backups with the appliance's own restic, on a machine of 512 MiB: to a data disk, with power cuts, and to SeaweedFS."""

import os
import re
import sys
from collections.abc import Callable
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / "lib")]
import cluster  # noqa: E402
import data_disks  # noqa: E402
import s3  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Disk, Pc  # noqa: E402
from pods import same, thing  # noqa: E402
from volume_backups import BACKUPS, FILL, LIST, NAMESPACE, NEVER, VERSION, Shop, in_shop  # noqa: E402
from waiting import retry, until  # noqa: E402

SECONDS = 600
HOST = "10.0.2.2"  # this test's loopback, as the guest reaches it


class Machine(Pc):
    def __init__(self) -> None:
        super().__init__(Path(cluster.BUILD, "test-volume-backup"))
        self.system = self.flash("node1", 2048, "storage: {data_disks: {spare: {disk: {serial: SPARE}}}}\n")
        self.shop = Shop(self.api(), str(self.build / "keelson"), str(self.kubeconfig()))
        self.spare = Disk(self.dir / "spare.img")
        self.files = self.newest_files = ""

    def power_on(self, spare: bool = True) -> None:
        self.launch(f"{self.system.drive('virtio-blk-pci')} {self.spare.drive('virtio-blk-pci,serial=SPARE') if spare else ''}")

    def boot(self, spare: bool = True) -> None:
        self.power_on(spare)
        self.wait_ready()

    def written_bytes(self) -> int:
        assert self.process
        return int(re.findall(r"wchar: (\d+)", Path(f"/proc/{self.process.pid}/io").read_text())[0])

    def spare_bytes(self) -> int:
        return self.spare.path.stat().st_blocks * 512

    def cut_power(self, progress: Callable[[], int], start: Callable[[], object]) -> None:
        """When a part of the large file has been written."""
        before = progress()
        start()
        until(progress, lambda now: now > before + 4 * MIB, seconds=SECONDS, pause=0.002)
        self.kill()

    def list_files(self) -> str:
        return str(retry(lambda: self.shop.run("app", LIST), SECONDS))


def succeeds(m: Machine, backup: str) -> None:
    entry = data_disks.Node(m.api(), SECONDS).until(lambda: m.shop.entry(backup, "data"), lambda c: c.get("phase") in ("Succeeded", "Failed"))
    same((entry["phase"], entry.get("message")), ("Succeeded", None))


def a_volume_is_backed_up_to_a_data_disk(m: Machine) -> None:
    m.spare.path.touch()
    os.truncate(m.spare.path, 120 * MIB)
    m.boot()
    m.load_images("busybox")
    data_disks.Node(m.api(), SECONDS).wait_disk("spare", "Ready")
    m.shop.claim("data")
    m.shop.start("app", "data")
    m.shop.run("app", FILL)
    m.files = m.shop.run("app", LIST)
    m.api().apply(thing("Backup", "disk", VERSION, spec={"schedule": NEVER, "encryptAtRest": True, "volumes": {"disk": "spare"}}))
    m.shop.trigger("disk")
    succeeds(m, "disk")


def it_is_restored_with_its_quota(m: Machine) -> None:
    m.shop.run("app", "rm -r /v/top /v/a")
    m.shop.stop("app")
    m.shop.restore("data", "disk")
    m.shop.restore("data", "disk", "--path", "a")
    m.shop.start("app", "data")
    same(m.shop.run("app", LIST), m.files)
    said = m.shop.run("app", "dd if=/dev/zero of=/v/a/large bs=1M count=30 2>&1; rm /v/a/large")
    assert "quota" in said or "No space" in said, said


def power_cuts_during_a_backup_harm_neither_the_volume_nor_earlier_backups(m: Machine) -> None:
    first = m.shop.entry("disk", "data")["time"]
    m.shop.run("app", "head -c 12000000 /dev/urandom >/v/large && sync")
    files = m.list_files()
    m.cut_power(m.written_bytes, lambda: m.shop.trigger("disk"))
    m.cut_power(m.spare_bytes, m.power_on)
    m.boot()
    same(m.list_files(), files)
    entry = m.shop.reaches("disk", "data", "Succeeded", seconds=SECONDS)
    assert entry["time"] > first and "message" not in entry, entry
    m.shop.stop("app")
    m.shop.restore("data", "disk", "--time", first)
    m.shop.start("app", "data")
    same(m.list_files(), m.files)
    m.newest_files = files


def a_power_cut_during_a_restore_leaves_the_volume_whole(m: Machine) -> None:
    m.shop.stop("app")
    m.api().delete("volumerestore", "data", namespace=NAMESPACE)
    m.cut_power(m.written_bytes, lambda: m.api().apply(in_shop(thing("VolumeRestore", "data", VERSION, spec={"backupName": "disk"}))))
    m.boot(spare=False)  # so that the restore cannot be repeated
    m.shop.restore_reaches("data", "Failed", "is not ready")
    m.api().delete("volumerestore", "data", namespace=NAMESPACE)
    m.shop.start("app", "data")
    files = m.list_files()
    assert files in (m.files, m.newest_files), files
    print("# the volume is", "unchanged" if files == m.files else "restored")
    m.api().delete(BACKUPS, "disk")


def it_is_backed_up_to_a_bucket(m: Machine) -> None:
    (m.dir / "s3").mkdir()
    server = s3.Seaweed(str(m.dir / "s3"))
    m.api().apply({**thing("Secret", "s3", stringData={"AWS_ACCESS_KEY_ID": s3.KEY_ID, "AWS_SECRET_ACCESS_KEY": s3.SECRET_KEY}),
                 "metadata": {"name": "s3", "namespace": "kube-system"}})
    bucket = {"endpoint": f"http://{HOST}:{server.PORT}", "bucket": "backups", "secretName": "s3", "allowPlain": True}
    m.api().apply(thing("Backup", "bucket", VERSION, spec={"plain": True, "s3": bucket, "volumes": {}}))
    succeeds(m, "bucket")
    assert any(key.startswith(f"volumes/{m.shop.secret()['directory']}/snapshots/") for key in server.keys()), server.keys()
    server.process.kill()
    server.process.wait()


def main() -> int:
    m = Machine()
    try:
        if all(steps.attempt(step.__name__.replace("_", " "), step, m)
               for step in (a_volume_is_backed_up_to_a_data_disk, it_is_restored_with_its_quota,
                            power_cuts_during_a_backup_harm_neither_the_volume_nor_earlier_backups,
                            a_power_cut_during_a_restore_leaves_the_volume_whole, it_is_backed_up_to_a_bucket)):
            return 0
        print("".join(f"# {line}\n" for line in m.console().splitlines()[-40:]))
        return 1
    finally:
        m.down()


if __name__ == "__main__":
    sys.exit(main())
