#!/usr/bin/env python3
# timeout: 1500
"""Disks that refuse writes, as worn-out SSDs do, give their volumes and backups to the rescue page's requests."""

import json
import sys
from pathlib import Path

from rescue_guest import Guest, cluster

import steps  # noqa: E402
from backup import Backup  # noqa: E402
from pc import MIB, Disk, run  # noqa: E402
from waiting import until  # noqa: E402

PHOTO = "sunset" * 1000


class Worn(Guest):
    data: Disk

    def boot_with(self, worn: Disk | None) -> None:
        self.kill()
        (self.dir / "faults").write_text('[inject-error]\nevent = "none"\niotype = "write"\nerrno = "5"\n')
        self.devices = " ".join(disk.drive(f"nvme,serial={name}").replace("file=", "file=blkdebug:faults:" if disk is worn else "file=")
                                for name, disk in (("SYSTEM", self.disk), ("DATA", self.data)))
        self.boot()

    def data_disk(self) -> dict[str, str]:
        return dict(self.api().get("nodemachine", "node1").get("status", {}).get("dataDisks", [{}])[0])

    def curl(self, token: str, path: str, *options: str) -> str:
        return run("curl", "-sSk", "--noproxy", "*", "--fail-with-body", "-H", f"Authorization: Bearer {token}", *options,
                   f"https://127.0.0.1:10270{path}", cwd=self.dir)

    def log_in(self) -> str:
        cluster.retry(lambda: self.curl("", "/ui/", "-o", "page"))
        code = self.wait(r"rescue +https://10\.0\.2\.15:10270  code (\S+)\s")[1]
        return self.curl(code, "/session", "--data-binary", f"@{self.kubeconfig().parent}/recovery-passphrase.txt")

    def copies(self, token: str, name: str) -> None:
        volume = next(v for v in map(json.loads, self.curl(token, "/volumes").splitlines()) if v.get("name") == name)
        assert volume["readOnly"], volume
        self.curl(token, f"/files/content?path={volume['path']}", "-o", "volume.tar")
        assert run("tar", "-xOf", self.dir / "volume.tar", "./photo") == PHOTO


def a_node_has_volumes_on_two_disks(g: Worn) -> None:
    g.prepare(size_mib=1024, config="storage: {data_disks: {bulk: {disk: {serial: DATA}}}}\n")
    g.data = Disk(g.dir / "data.img")
    g.data.path.write_bytes(bytes(80 * MIB))
    (g.dir / "photo").write_text(PHOTO)
    for command in "mkdir /volumes", "mkdir /volumes/on-system", f"write {g.dir}/photo /volumes/on-system/photo":
        g.disk.debugfs(command)
    g.boot_with(None)
    g.wait_ready()
    status = until(g.data_disk, lambda disk: disk.get("phase") == "Ready", seconds=300)
    g.api().apply({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "Backup", "metadata": {"name": "local"}, "spec": {"encryptAtRest": True}})
    until(lambda: g.api().get("backups.machine.keelson.dev", "local").get("status", {}).get("phase") == "Ready", seconds=300)
    g.stop()
    volume = f"/keelson-{status['id']}/on-data"
    for command in f"mkdir {volume}", f"write {g.dir}/photo {volume}/photo":
        run("debugfs", "-w", "-R", command, f"{g.data.path}?offset={g.data.offset('KEELSON-DATA')}")


def a_data_disk_is_mounted_read_only(g: Worn) -> None:
    g.boot_with(g.data)
    g.wait_ready()
    until(g.data_disk, lambda disk: disk.get("phase") == "Failed" and "mounted read-only" in disk["message"], seconds=300)
    g.copies(g.log_in(), "on-data")


def the_system_disk_is_mounted_read_only_after_a_power_cut(g: Worn) -> None:
    g.boot_with(g.disk)
    g.wait("the disk refuses writes, so it is mounted read-only")
    token = g.log_in()
    assert json.loads(g.curl(token, "/status"))["readOnly"]
    g.copies(token, "on-system")
    g.copies(token, "on-data")
    g.curl(token, "/backups/content?from=local", "-o", "local.backup")
    assert b"kube-system" in Backup((g.dir / "local.backup").read_bytes()).text
    assert "cannot read it" not in g.console()


if __name__ == "__main__":
    guest = Worn(Path(cluster.BUILD, "test-read-only-long"))
    try:
        sys.exit(steps.run([a_node_has_volumes_on_two_disks, a_data_disk_is_mounted_read_only,
                            the_system_disk_is_mounted_read_only_after_a_power_cut], guest))
    finally:
        guest.down()
