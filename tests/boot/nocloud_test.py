#!/usr/bin/env python3
# timeout: 600
"""docs/install/nocloud.md: the unchanged image takes its configuration from a CD."""

import os
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import pages  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Disk, Pc, run  # noqa: E402

PAGE = "docs/install/nocloud.md"


class Guest(Pc):
    def new_disk(self) -> None:
        self.kill()
        self.disk = Disk(self.dir / "disk.img")
        run("cp", "--sparse=always", self.build / "keelson.img", self.disk.path)
        os.truncate(self.disk.path, 512 * MIB)

    def seed(self, files: dict[str, str]) -> Path:
        directory = self.dir / "seed"
        directory.mkdir(exist_ok=True)
        for old in directory.iterdir():
            old.unlink()
        for name, text in files.items():
            (directory / name).write_text(text)
        return directory

    def config(self) -> str:
        return run("mtype", "-i", f"{self.disk.path}@@1M", "::keelson.yaml")


def an_invalid_volume_starts_nothing_and_says_why(g: Guest) -> None:
    g.new_disk()
    seed = g.seed({"user-data": "name: a\njion: {}\n", "meta-data": ""})
    run("xorriso", "-as", "mkisofs", "-R", "-V", "CIDATA", "-o", g.dir / "invalid.iso", seed)
    g.launch(f"{g.disk.drive('virtio-blk-pci')} -drive id=cd,file=invalid.iso,if=none,media=cdrom -device ide-cd,drive=cd")
    g.wait("the cidata volume: user-data: line 2, column 1: 'jion'")
    assert "boot ms" not in g.console() and "keelson.yaml" not in run("mdir", "-i", f"{g.disk.path}@@1M")


def the_volume_of_the_guide_gives_name_address_and_ca(g: Guest) -> None:
    shell = pages.Shell(str(g.dir))
    [block] = pages.commands(PAGE)
    shell.run_block(block, block.text.replace("192.0.2.10:6443", f"127.0.0.1:{g.port}").replace("192.0.2.10/", "10.0.2.15/")
                    .replace("192.0.2.1}]", "10.0.2.2}]\n    wakeonlan: true\n    nameservers: {search: [Home.Test, a_b]}"))
    shell.check_all_run("tests/boot/nocloud_test.py")
    g.credentials = shell.dir / "node1/admin.kubeconfig"
    g.monitor(f"change cd {shell.dir}/seed.iso raw")
    g.wait_ready()
    g.wait(r"keelson.yaml was created from the cidata volume[^$]*network-config: eth0: ignored: wakeonlan")
    assert g.k("get", "nodes", "-o", "name") == "node/node1\n"
    g.wait(r'\n +network-config: DNS: ignored: search "a_b": expected a domain name')
    assert "10.0.2.15/24" in g.config() and "home.test" in g.config()


if __name__ == "__main__":
    guest = Guest(Path(cluster.BUILD, "test-nocloud"))
    try:
        sys.exit(steps.run([an_invalid_volume_starts_nothing_and_says_why, the_volume_of_the_guide_gives_name_address_and_ca],
                           guest))
    finally:
        guest.down()
