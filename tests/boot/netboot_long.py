#!/usr/bin/env python3
"""docs/install/network-boot.md, with its dnsmasq configurations. The cluster is a node on the host."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

from uefi_machine import SLOW, UefiMachine, make_media

import cluster
import first_app
import hosts
import pages
from installer_test import empty_disk
from pc import run
from pods import same, until

PAGE = "docs/install/network-boot.md"
SERVER, MAC = f"{hosts.NETWORK}.1", "52:54:00:00:00:02"
URL = f"http://{SERVER}/keelson.yaml"


def example(heading: str, index: int = 0) -> str:
    return next(b.text for b in pages.blocks(PAGE) if (b.heading, b.index) == (heading, index))


class Machine(UefiMachine):
    def __init__(self, nodes: hosts.Hosts) -> None:
        super().__init__(Path(cluster.BUILD, "test-netboot"))
        self.servers: dict[str, subprocess.Popen[bytes]] = {}
        self.credentials = Path(nodes.kubeconfig("node1"))
        hosts.ip("tuntap", "add", "guest", "mode", "tap")
        hosts.ip("link", "set", "guest", "master", hosts.BRIDGE, "up")
        shell = pages.Shell(str(self.dir))
        shell.env["KUBECONFIG"] = str(self.kubeconfig())
        make_media(shell.dir / "build", "netboot")
        shell.run(PAGE, "1. Publish the files")
        shell.check_all_run("tests/boot/netboot_long.py")
        self.root = shell.dir / "netboot"
        self.file = self.root / "keelson.yaml"
        self.config = self.file.read_text()
        self.disk = empty_disk(self, "target", 2048)
        shutil.copy("/usr/lib/ipxe/snponly.efi", self.root)

    def serve(self, name: str, *argv: str | Path) -> None:
        if name in self.servers:
            self.servers[name].kill()
            self.servers[name].wait()
        with (self.dir / f"{name}.log").open("w") as log:
            self.servers[name] = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *argv], stdout=log, stderr=log)

    def serve_http(self) -> None:
        self.serve("http", "busybox", "httpd", "-f", "-vv", "-p", f"{SERVER}:80", "-h", self.root)

    def downloads(self) -> set[str]:
        return set(re.findall(r"url:/(\S+)", (self.dir / "http.log").read_text()))

    def serve_dhcp(self, method: str, url: str = URL) -> None:
        text = example("2. Configure DHCP").replace(URL, url) + example(method).replace("/srv/netboot", str(self.root))
        (self.dir / "dnsmasq.conf").write_text(text)
        self.serve("dhcp", "dnsmasq", "--no-daemon", f"--conf-file={self.dir}/dnsmasq.conf", "--no-resolv", "--no-hosts",
                   f"--interface={hosts.BRIDGE}", "--bind-interfaces", "--leasefile-ro", "--no-ping", "--local=/#/",
                   "--log-queries", "--dhcp-authoritative", f"--dhcp-host={MAC},node2", f"--host-record=boot.test,{SERVER}")

    def boot_from_network(self, pxe: bool = True, disk: str = "virtio-blk-pci,bootindex=1") -> None:
        self.reset_firmware()
        self.switch_on(f"-netdev tap,id=lan,ifname=guest,script=no,downscript=no {self.disk.drive(disk)} "
                       f"-device virtio-net-pci,netdev=lan,mac={MAC},romfile=,bootindex=0 "
                       f"-fw_cfg name=opt/org.tianocore/IPv4PXESupport,string={'y' if pxe else 'n'} "
                       "-fw_cfg name=opt/org.tianocore/IPv6PXESupport,string=n")

    def allow_wiping(self) -> None:
        assert "install:\n" in self.config
        self.file.write_text(self.config.replace("install:\n", "install:\n  wipe: true\n"))

    def node(self, field: str) -> str:
        return self.k("get", "node", "node2", "-o", f"jsonpath={{{field}}}")


def mistakes(m: Machine) -> None:
    """after PXE, a wrong URL, a late server, a missing file and an invalid one each reach the console"""
    before = m.disk.path.stat().st_mtime_ns
    m.file.unlink()
    m.serve_dhcp("PXE", "tftp://boot.test/keelson.yaml")
    m.boot_from_network()
    m.wait("not installing: correct the URL in DHCP option 234", SLOW)
    m.serve_dhcp("PXE", "http://boot.test/keelson.yaml?secret")
    m.wait("check the server and the URL http://boot.test/keelson.yaml: .*refused")
    m.serve_http()
    m.wait("check the server and the URL .*HTTP 404")
    for text, message in (("name: [\n", "correct the file http://boot.test/keelson.yaml: .*line"),
                          ("name: a\n", "correct the file .*has no install.disk"),
                          ("install: {disk: {size: 2G}}\n", "correct the file .*has neither join nor ca"),
                          ("install: {disk: {size: 9T}}\njoin: {token: abcdef.0123456789abcdef}\n", "install.disk matches no disk")):
        m.file.write_text(text)
        m.wait(message)
    m.wait("setup page  https://")
    assert "?secret" not in m.console() and "port 10270" not in m.console()
    same(set(re.findall(r"query\[\w+\] (\S+)", (m.dir / "dhcp.log").read_text())), {"boot.test"})  # no public NTP server
    same(m.disk.path.stat().st_mtime_ns, before)
    print("".join(f"# {line}\n" for line in dict.fromkeys(re.findall("not installing.*", m.console()))), end="")


def install(m: Machine) -> None:
    """with the corrected file it installs itself, joins and runs a first app"""
    m.file.write_text(m.config)
    m.wait_ready(after=m.wait("Keelson: installed on /dev/vda", SLOW).end())
    address = m.node('.status.addresses[?(@.type=="InternalIP")].address')
    first_app.check("docs/install/network-boot.md", m.kubeconfig(), address, "node2")
    m.stop()


def again(m: Machine) -> None:
    """HTTP boot starts the installed node, although the file has changed and allows wiping"""
    partitions, boot_id = m.disk.partitions(), m.node(".status.nodeInfo.bootID")
    m.allow_wiping()
    m.serve_http()
    m.serve_dhcp("HTTP boot")
    m.boot_from_network(pxe=False)
    m.wait_ready(after=m.wait("Keelson: installed on /dev/vda", SLOW).end())
    until(lambda: m.node(".status.nodeInfo.bootID"), lambda now: now != boot_id)
    same((m.disk.partitions(), m.downloads()), (partitions, {"keelson-netboot.efi"}))
    m.stop()


def reinstall(m: Machine) -> None:
    """iPXE with keelson.reinstall installs once, and gives up if the firmware cannot boot the disk"""
    m.allow_wiping()
    (m.root / "keelson.ipxe").write_text(example("iPXE", 1).rstrip() + " keelson.reinstall\n")
    m.serve_http()
    m.serve_dhcp("iPXE", "http://boot.test/overridden")
    m.boot_from_network(disk="megasas-gen2,id=raid -device scsi-hd,bus=raid.0")  # OVMF has no driver for it
    m.wait("Keelson is installed on /dev/sda, but the firmware does not boot it", 2 * SLOW)
    same((m.console().count("Keelson: writing"), m.console().count("Keelson: restarting")), (1, 2))
    same(m.downloads(), {"keelson.ipxe", "keelson-netboot.efi", "keelson.yaml"})


def main() -> int:
    if not Path("/usr/lib/ipxe/snponly.efi").exists():
        run(Path(cluster.TOP, "image/prerequisites"), "ipxe")
    hosts.enter_namespace()
    nodes = hosts.Hosts(1, control=1)
    try:
        nodes.up()
        return Machine(nodes).run_steps([mistakes, install, again, reinstall])
    finally:
        nodes.down()


if __name__ == "__main__":
    sys.exit(main())
