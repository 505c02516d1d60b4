#!/usr/bin/env python3
# guests: 2
"""A replicated volume between an appliance and a Linux host (debian_guest.py), which has its own module and tools."""

import os
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import cluster  # noqa: E402
import hosts  # noqa: E402
import replicated  # noqa: E402
from debian_guest import UNITS, DebianGuest, command  # noqa: E402
from ledger import Ledger  # noqa: E402
from pods import same  # noqa: E402
from replicated import ROW_SERVER, ROWS_PORT, Volume  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

APPLIANCE, HOST = "node1", "node2"
SECONDS = 2 * DEADLINE


class Site(replicated.Cluster):
    power_loss = False
    debian: DebianGuest
    volume: Volume
    writes: Ledger

    def __init__(self) -> None:
        super().__init__(count=2, control=1)

    def flash(self, h: hosts.Host, text: str) -> None:
        if h.name == APPLIANCE:
            super().flash(h, text)
            return
        self.write_config(HOST, text)
        g = self.debian = DebianGuest(h.dir, "e2fsprogs")
        command(f"{cluster.TOP}/image/package/install", self.binary, f"{cluster.TOP}/build/deps", g.root, "/usr", "/etc")
        g.unpack("drbd-utils", "opt/drbd-utils")
        g.write("etc/keelson/keelson.yaml", Path(h.config).read_text())
        g.write("etc/systemd/system/shell.service", UNITS["shell.service"].replace("10.0.2.15", h.address).replace("10.0.2.2", f"{hosts.NETWORK}.1"))
        g.make_disk()

    def start(self, name: str = APPLIANCE, wait: bool = True) -> None:
        if name == APPLIANCE:
            super().start(name, wait)
            return
        self.debian.launch(f"tap,ifname={self.host(HOST).link},script=no,downscript=no")
        self.host(HOST).process = self.debian.qemu
        self.debian.sh("systemctl start keelson")

    def log(self, name: str = APPLIANCE, lines: int = 40) -> str:
        return super().log(name, lines) if name == APPLIANCE else "".join((self.debian.dir / "console").read_text().splitlines(True)[-lines:])

    def move_to(self, node: str) -> None:
        other = HOST if node == APPLIANCE else APPLIANCE
        self.command(f"kubectl drain {other} --ignore-daemonsets --timeout={SECONDS}s")
        self.writes.wait_written(node, seconds=SECONDS)
        self.command(f"kubectl uncordon {other}")
        self.check()

    def check(self) -> None:
        self.volume.wait_healthy(SECONDS)
        self.writes.wait_written()
        self.writes.check(self.volume.rows)


class HostVolume(Volume):
    @property
    def mount_point(self) -> str:
        return super().mount_point if self.roles()[0] == APPLIANCE else f"/proc/1/root/var/lib/keelson/replicated/{self.name}"


def the_claim_says_what_the_host_lacks(s: Site) -> None:
    s.boot()
    s.api().apply(replicated.storage_class("replicated", encrypted="true"), replicated.claim("db", "20Mi"),
                  replicated.workload("StatefulSet", replicated.server("db", ROW_SERVER, ROWS_PORT)))
    print("#", until(lambda: [e["message"] for e in s.api().list("events", "default") if e["involvedObject"]["name"] == "db" and "drbd-utils" in e["message"]]))
    assert "drbd" not in s.debian.sh("cat /proc/modules")


def with_the_package_the_pod_runs_on_either_node(s: Site) -> None:
    s.debian.sh("tar -C /opt/drbd-utils -c . | tar -C / --keep-directory-symlink -x")
    s.volume, s.writes = HostVolume(s, "db"), s.ledger()
    s.check()
    for node in s.volume.roles()[1::-1]:
        s.move_to(node)


def the_pod_outlasts_a_restart_of_the_service(s: Site) -> None:
    if s.volume.roles()[0] != HOST:
        s.move_to(HOST)
    connection = s.writes.rows[-1].connection
    s.debian.sh("systemctl stop keelson")
    s.writes.wait_written(HOST)
    s.debian.sh("systemctl start keelson")
    s.check()
    same(s.writes.rows[-1].connection, connection)


def an_isolated_host_loses_the_volume(s: Site) -> None:
    s.cut(HOST)
    s.writes.wait_written(APPLIANCE, seconds=SECONDS)
    s.heal()
    s.check()


def the_host_shuts_down_as_the_primary_and_returns(s: Site) -> None:
    s.move_to(HOST)
    s.debian.line.sendall(b"systemctl start --no-block --job-mode=replace-irreversibly poweroff.target; exit\n")
    s.host(HOST).process.wait(SECONDS)
    s.writes.wait_written(APPLIANCE, seconds=SECONDS)
    s.start(HOST)
    s.check()


def uninstalling_erases_only_a_copy_that_is_named(s: Site) -> None:
    s.move_to(HOST)
    assert s.volume.name in s.debian.sh("! keelson uninstall --yes --delete-data")
    s.writes.wait_written(HOST)
    s.debian.sh("keelson uninstall --yes")
    same(s.debian.sh("ls /sys/block | grep -e drbd -e 'loop1[23]...' || true"), "")
    s.debian.sh(f"test -s /var/lib/keelson/volumes/{s.volume.name}/data")
    s.writes.wait_written(APPLIANCE, seconds=SECONDS)
    s.writes.check(s.volume.rows)
    s.debian.sh(f"keelson uninstall --yes --delete-data --erase-volumes {s.volume.name}; test ! -e /var/lib/keelson/volumes")


if __name__ == "__main__":
    hosts.enter_namespace()
    os.environ["PATH"] += ":/usr/sbin"
    sys.exit(hosts.run(Site(), [(step.__name__.replace("_", " "), step) for step in (
        the_claim_says_what_the_host_lacks, with_the_package_the_pod_runs_on_either_node, the_pod_outlasts_a_restart_of_the_service,
        an_isolated_host_loses_the_volume, the_host_shuts_down_as_the_primary_and_returns,
        uninstalling_erases_only_a_copy_that_is_named)], keep_going=False))
