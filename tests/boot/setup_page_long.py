#!/usr/bin/env python3
# guests: 2
# timeout: 3600
"""docs/install/setup-page.md with the stock ISO, Chromium and kubectl, and no keelson command. The ISO stays first in the
boot order throughout. With SCREENSHOTS=DIR, each step leaves pictures of the page and of the guest's screen there."""

import hashlib
import os
import ssl
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

from uefi_machine import SLOW, UefiMachine, make_media

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "cluster/ui"))
import cluster  # noqa: E402
import hosts  # noqa: E402
import steps  # noqa: E402
from installer_test import empty_disk  # noqa: E402
from pc import run  # noqa: E402
from pods import same  # noqa: E402
from setup_page import SetupPage  # noqa: E402
from waiting import retry, until  # noqa: E402

HOST = f"{hosts.NETWORK}.1"
REGISTRY = f"{HOST}:5000"
SETTINGS = f'registries: [{{host: "{REGISTRY}", plain_http: true}}]\n'
KUBECONFIG, RECOVERY = "admin.kubeconfig", "recovery-passphrase.txt"
PASSPHRASE = "a passphrase for backups"
NODE_PORT = 30080


class Guest(UefiMachine):
    def __init__(self, name: str, number: int) -> None:
        super().__init__(Path(cluster.BUILD, f"test-setup-{name}"))
        self.name, self.mac, self.address = name, f"52:54:00:00:00:{number}", f"{hosts.NETWORK}.{number}"
        self.disk = empty_disk(self, "disk", 4096)
        self.credentials = self.dir / "downloads" / KUBECONFIG
        hosts.ip("tuntap", "add", name, "mode", "tap")
        hosts.ip("link", "set", name, "master", hosts.BRIDGE, "up")

    def boot(self, iso: Path, devices: str = "") -> None:
        """Up to the ISO's menu."""
        self.switch_on(f"-device VGA -drive id=cd,file={iso},format=raw,if=none,media=cdrom -device ide-cd,drive=cd,bootindex=0 "
                       f"{self.disk.drive('virtio-blk-pci,bootindex=1')} -netdev tap,id=lan,ifname={self.name},script=no,downscript=no "
                       f"-device virtio-net-pci,netdev=lan,mac={self.mac},romfile= {devices}", bios=self.name == "bios")
        self.wait(r"(?s)Reinstall or restore.* in \d ?s", SLOW)

    def picture(self, name: str) -> None:
        if directory := os.environ.get("SCREENSHOTS"):
            self.monitor(f"screendump {Path(directory, name).absolute()}.png -f png")

    def wait_node(self, name: str) -> None:
        retry(lambda: self.k("wait", "--for=condition=Ready", f"node/{name}"), SLOW, pause=5)

    def wait_web(self) -> None:
        until(lambda: run("curl", "-sS", "--noproxy", "*", "-m", "10", f"http://{self.address}:{NODE_PORT}"),
              lambda text: "v1" in text, SLOW, pause=2)


class World:
    def __init__(self, stack: ExitStack) -> None:
        self.stack = stack
        for words in "link set lo up", f"link add {hosts.BRIDGE} up type bridge", f"addr add {HOST}/24 dev {hosts.BRIDGE}":
            hosts.ip(*words.split())
        self.guests = self.bios, self.uefi = Guest("bios", 11), Guest("uefi", 12)
        for guest in self.guests:
            stack.callback(guest.down)
        self.dir = self.bios.dir
        self.iso = make_media(self.dir, "iso")
        self.serve("dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--leasefile-ro", "--local=/#/",
                   f"--interface={hosts.BRIDGE}", "--dhcp-authoritative", f"--dhcp-range={HOST},static",
                   *(f"--dhcp-host={guest.mac},{guest.address}" for guest in self.guests))
        self.serve(Path(cluster.IMAGES, "registry"), self.dir / "registry", "5000", HOST)
        retry(lambda: run(Path(cluster.IMAGES, "make"), Path(cluster.BUILD, "test-images"), "push", REGISTRY))
        self.page = SetupPage()
        stack.callback(self.page.close)

    def serve(self, *argv: str | Path) -> None:
        with (self.dir / "servers.log").open("a") as log:
            server = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *argv], stdout=log, stderr=log)
        self.stack.callback(server.wait)
        self.stack.callback(server.kill)


def log_in(page: SetupPage, guest: Guest, step: str) -> None:
    server, code, fingerprint = guest.wait(r"(?s)setup page  (https://\S+).*?code +(\S+)\s+fingerprint (\w{64})", SLOW).groups()
    guest.picture(f"{step}-2-screen")
    same(hashlib.sha256(ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate((guest.address, 6443)))).hexdigest(), fingerprint)
    page.log_in(server, code)


def install(page: SetupPage, guest: Guest, step: str, *files: str, erase: bool = False) -> None:
    """From the completed form until the node is Ready."""
    page.picture(f"{step}-3-form")
    page.click("Continue")
    page.download(guest.kubeconfig().parent, *files)
    if erase:
        page.shows("/dev/vda holds another Keelson node")
        page.fill("Type /dev/vda to confirm", "/dev/vda")
    page.picture(f"{step}-4-review")
    page.click("Erase /dev/vda and install" if erase else "Install")
    installed = guest.wait("Keelson: installed on /dev/vda", SLOW).end()
    page.shows("Keelson is installed")
    page.picture(f"{step}-5-installed")
    guest.wait("boot ms: ", SLOW, installed)
    guest.wait_ready(installed)
    guest.picture(f"{step}-6-screen")
    same((guest.console().count("Keelson: restarting"), page.problems()), (1, []))


def create(w: World) -> None:
    """the ISO becomes a cluster on a legacy BIOS"""
    w.bios.boot(w.iso)
    w.bios.picture("create-1-menu")
    log_in(w.page, w.bios, "create")
    w.page.fill("Node name (optional)", "node1")
    w.page.fill("Backup passphrase (optional)", PASSPHRASE)
    install(w.page, w.bios, "create", KUBECONFIG, RECOVERY)
    w.bios.wait_node("node1")


def console(w: World) -> None:
    """the page's link opens the web console, which makes the file for another node"""
    w.page.open_console()
    w.page.settle()
    w.page.picture("create-7-console")
    w.page.click("Nodes")
    w.page.click("Add a node")
    w.page.click("Create token")
    w.page.download(w.dir, "keelson.yaml")
    w.page.picture("join-1-token")
    w.page.click("Close")


def join(w: World) -> None:
    """a UEFI machine joins with that file"""
    console_tab = w.page.driver.current_window_handle
    w.page.driver.switch_to.new_window("tab")
    w.uefi.boot(w.iso)
    log_in(w.page, w.uefi, "join")
    w.page.pick("Join a cluster")
    w.page.fill("keelson.yaml", (w.dir / "keelson.yaml").read_text() + SETTINGS)
    w.page.fill("Node name (optional)", "node2")
    install(w.page, w.uefi, "join", RECOVERY)
    w.bios.wait_node("node2")
    w.page.driver.switch_to.window(console_tab)
    w.page.row("node2", " Ready")
    w.page.picture("join-7-console")


def deployment(w: World) -> None:
    """a Deployment on the second node answers through both"""
    w.bios.k("cordon", "node1")
    w.bios.k("create", "deployment", "web", f"--image={REGISTRY}/web:v1")
    w.bios.k("create", "service", "nodeport", "web", "--tcp=8080", f"--node-port={NODE_PORT}")
    for guest in w.guests:
        guest.wait_web()
    w.page.click("Workloads")
    w.page.row("web", "1/1")
    w.page.picture("join-8-deployment")


def restore(w: World) -> None:
    """the ISO's menu leads to the page on an installed machine, where a backup brings the Deployment back"""
    backup, uid = w.dir / "cluster.backup", ("get", "deployment", "web", "-o", "jsonpath={.metadata.uid}")
    before = w.bios.k(*uid)
    backup.write_bytes(subprocess.check_output(["kubectl", "--kubeconfig", w.bios.kubeconfig(), "get", "--raw",
                                                "/apis/machine.keelson.dev/v1alpha1/backups/now/content"], timeout=SLOW))
    w.bios.kill()
    w.uefi.boot(w.iso)
    w.uefi.press("j")
    w.uefi.picture("restore-1-menu")
    w.uefi.press("\r")
    log_in(w.page, w.uefi, "restore")
    w.page.pick("Restore a backup")
    w.page.field("Backup file").send_keys(str(backup))
    w.page.fill("Node name (optional)", "node2")
    w.page.fill("Backup passphrase (optional)", PASSPHRASE)
    w.page.fill("More settings, as in keelson.yaml (optional)", SETTINGS)
    (w.uefi.kubeconfig().parent / RECOVERY).unlink()
    install(w.page, w.uefi, "restore", KUBECONFIG, RECOVERY, erase=True)
    same((w.uefi.k(*uid), w.bios.k(*uid, f"--server=https://{w.uefi.address}:6443")), (before, before))
    w.uefi.wait_web()
    w.page.open_console()
    w.page.settle()
    w.page.picture("restore-7-console")


def restart(w: World) -> None:
    """without a choice in its menu, the ISO starts the installed node on UEFI too"""
    w.uefi.stop()
    w.uefi.boot(w.iso)
    w.uefi.wait_web()
    assert "setup page  " not in w.uefi.console()


def main() -> int:
    hosts.enter_namespace()
    with ExitStack() as stack:
        w = World(stack)
        if all(steps.attempt(step.__doc__, step, w) for step in (create, console, join, deployment, restore, restart)):
            return 0
        w.page.picture("failure")
        for guest in w.guests:
            print("".join(f"# {guest.name}: {line}\n" for line in guest.console().splitlines()[-60:]))
    return 1


if __name__ == "__main__":
    sys.exit(main())
