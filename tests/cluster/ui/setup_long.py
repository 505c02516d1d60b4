#!/usr/bin/python3
"""The setup page in Chromium, without a guest. A control plane on the host stands for the installed node."""

import base64
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from setup_test import FILES, World

import cluster
import host_node
import pages
import steps
from api_client import Api
from control import Control, expect
from pods import same
from setup_page import SetupPage

PASSPHRASE = "a passphrase for backups"


class BrowserWorld(World):
    def __init__(self) -> None:
        super().__init__()
        self.page, self.node = SetupPage(), Control()
        self.dir = Path(self.node.data)

    def close(self) -> None:
        self.page.close()
        self.node.discard()
        super().close()


def a_browser_creates_a_cluster_and_ends_in_its_console(w: BrowserWorld) -> None:
    installer, page = w.boot(w.node.port), w.page
    page.driver.get(w.server)
    page.fill("Code", "wrong")
    page.click("Continue")
    page.shows("wrong code")
    page.picture("wrong-code")
    page.log_in(w.server, w.screen["code"])
    page.shows("Fast SSD", "read-only", "52:54:00:00:00:02")
    page.fill("Node name (optional)", "no")
    page.fill("Backup passphrase (optional)", PASSPHRASE)
    page.pick("/dev/sda")
    page.pick("Static address on eth1")
    page.fill("Address", "192.0.2.10/24")
    page.picture("static-address")
    page.click("Continue")
    page.shows(f"https://192.0.2.10:{w.port}")
    page.click("Back")
    page.pick("DHCP")
    page.click("Continue")
    page.download(w.dir / "created", *FILES)
    page.fill("Type /dev/sda to confirm", "/dev/sdb")
    page.shows("Erase /dev/sda and install", at="button[aria-disabled=true]")
    page.fill("Type /dev/sda to confirm", "/dev/sda")
    page.click("Erase /dev/sda and install")
    installer.finish("not installing: the disk has gone")
    page.shows("the disk has gone")
    page.picture("erase-failed")
    page.click("Erase /dev/sda and install")
    submitted = installer.finish()
    installer.stop()
    page.shows("Keelson is installed")
    same((page.problems(), submitted.install["wipe"]), ([], True))
    expect((w.dir / "created" / FILES[1]).read_text().strip() in submitted.config, submitted.config)
    (w.dir / "keelson.yaml").write_text(re.sub(r"(?m)^install:\n( .*\n)*", "", submitted.config))
    w.node.options = ("--config", str(w.dir / "keelson.yaml"))
    w.node.api = Api(w.dir / "created" / FILES[0])
    w.node.start()
    page.open_console()


def kubectl_alone_logs_a_browser_in_again(w: BrowserWorld) -> None:
    w.page.click("Log out")
    guide, shell = "docs/operate/web-console.md", pages.Shell(str(w.dir))
    w.page.shows(next(b.text.strip() for b in pages.commands(guide) if b.heading == "With kubectl alone"), at="pre")
    w.page.picture("console-login")
    shell.env["KUBECONFIG"] = str(w.dir / "created" / FILES[0])
    w.page.fill("Or paste a token", shell.run(guide, "With kubectl alone"))
    shell.check_all_run("tests/cluster/ui/setup_long.py")
    w.page.click("Log in")
    w.page.shows("kubernetes-admin", at=".user")


def a_restore_gives_credentials_of_the_backups_ca(w: BrowserWorld) -> None:
    def check(query: str, config: str) -> bool:
        """Whether the running cluster accepts them."""
        backup = w.node.request("GET", f"/apis/machine.keelson.dev/v1alpha1/backups/now/content{query}")[2]
        same(w.call("PUT", "backup", backup)[0], 200)
        if config:
            w.refuses(422, "passphrase", "POST", "restore")
        plan = w.plan("restore", config)
        kubeconfig, _ = (w.call("GET", name)[1] for name in FILES)
        with ThreadPoolExecutor() as pool:
            pool.submit(w.call, "POST", "install?disk=/dev/nvme0n1")
            submitted = installer.finish()
        expect(submitted.backup == backup and "restore: KEELSON-BACKUP" in submitted.config, submitted.config)
        same((PASSPHRASE in submitted.config, f"{PASSPHRASE} " in submitted.config), (bool(config), False))
        same("PRIVATE KEY" in submitted.config, not plan["backup"]["hasKeys"])
        ca = base64.b64decode(re.findall(r"certificate-authority-data: (\S+)", kubeconfig)[0]).decode()
        return bool(ca == w.node.api.text("/trust-bundle"))
    installer = w.boot(cluster.free_port())
    w.log_in()
    same([check("", f"backup: {{passphrase: '{PASSPHRASE} '}}"), check("?plain=true", "")], [True, False])
    installer.stop()


host_node.enter_namespace()
host_node.make_link()
world = BrowserWorld()
try:
    sys.exit(steps.run([a_browser_creates_a_cluster_and_ends_in_its_console, kubectl_alone_logs_a_browser_in_again,
                        a_restore_gives_credentials_of_the_backups_ca], world))
finally:
    world.close()
