#!/usr/bin/env python3
"""The setup page in Chromium, without a guest. A control plane on the host stands for the installed node."""

import base64
import json
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from setup_test import BACKUP_PASSPHRASE, FILES, World

import cluster
import host_node
import pages
import setup_bucket
import steps
from api_client import Api
from control import Control, expect
from installer_process import MACHINE
from pods import same, thing, until
from setup_bucket import Bucket
from setup_page import SetupPage

VERSION = "machine.keelson.dev/v1alpha1"


class BrowserWorld(World):
    def __init__(self) -> None:
        super().__init__()
        self.page, self.node = SetupPage(), Control()
        self.dir, self.passphrase = Path(self.node.data), ""

    def close(self) -> None:
        self.page.close()
        self.node.down()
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
    page.pick("/dev/sda")
    page.pick("Static address on eth1")
    page.fill("Address", "192.0.2.10/24")
    page.picture("static-address")
    page.click("Continue")
    page.shows(f"https://192.0.2.10:{w.port}")
    page.click("Back")
    page.pick("DHCP")
    page.pick("Encrypt volumes")
    page.click("Continue")
    page.shows("No TPM will protect", "Encrypted")
    page.download(w.dir / "created", *FILES, BACKUP_PASSPHRASE)
    w.passphrase = (w.dir / "created" / BACKUP_PASSPHRASE).read_text().strip()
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
    expect((w.dir / "created" / FILES[1]).read_text().strip() in submitted.config and "encrypt: true" in submitted.config, submitted.config)
    (w.dir / "keelson.yaml").write_text(re.sub(r"(?m)^install:\n( .*\n)*", "", submitted.config))
    w.node.options = ("--config", str(w.dir / "keelson.yaml"))
    w.node.api = Api(w.dir / "created" / FILES[0])
    w.node.start()
    page.open_console()


def the_console_verifies_the_passphrase_for_another_control_plane_node(w: BrowserWorld) -> None:
    page, label = w.page, "Backup passphrase, if the cluster has one"
    page.click("Nodes")
    page.click("Add a node")
    page.choose("Role", "Control plane")
    page.fill(label, w.passphrase + "x")
    page.click("Create token")
    page.shows("not the cluster's backup passphrase")
    page.picture("add-node")
    page.fill(label, w.passphrase)
    page.click("Create token")
    page.shows(f'passphrase: "{w.passphrase}"', at="pre")
    page.click("Close")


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
        same((w.passphrase in submitted.config, f"{w.passphrase} " in submitted.config), (bool(config), False))
        same("PRIVATE KEY" in submitted.config, not plan["backup"]["hasKeys"])
        ca = base64.b64decode(re.findall(r"certificate-authority-data: (\S+)", kubeconfig)[0]).decode()
        return bool(ca == w.node.api.text("/trust-bundle"))
    installer = w.boot(cluster.free_port())
    w.log_in()
    same([check("", f"backup: {{passphrase: '{w.passphrase} '}}"), check("?plain=true", "")], [True, False])
    installer.stop()


def a_browser_replaces_a_node_from_a_bucket(w: BrowserWorld) -> None:
    page, api, bucket = w.page, w.node.api, setup_bucket.serve("127.0.0.1")
    file = {"network": {"interface": "52:54:00:00:00:99", "addresses": ["192.0.2.10/24"]}, "pods": {"max_pods": 77},
            "registries": [{"host": "registry.example", "password": "<redacted>"}], "storage": {"data_disks": {"bulk": {"disk": {"serial": "WD-1"}}}}}
    for name in "attic", "cellar":
        api.create(thing("Node", name))
    api.apply(thing("NodeMachine", "attic", VERSION))
    api.call("PATCH", f"/apis/{VERSION}/nodemachines/attic/status", {"status": {"appliance": True, "configuration": {"file": json.dumps(file)}}},
             "merge-patch+json")
    access = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    for claim, node in ("photos", "attic"), ("films", "cellar"):
        volume = thing("PersistentVolume", claim, spec={**access, "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/absent"}})
        volume["metadata"].update(labels={"machine.keelson.dev/node": node}, annotations={"machine.keelson.dev/made": "true"})
        api.apply(volume, thing("PersistentVolumeClaim", claim, spec={**access, "volumeName": claim, "resources": {"requests": {"storage": "1Gi"}}}))
    until(lambda: [volume["status"]["phase"] for volume in api.list("pv")], lambda phases: phases == ["Bound"] * 2)
    backup = w.node.request("GET", f"/apis/{VERSION}/backups/now/content")[2]
    Bucket.objects.update({"home/3f9c/offsite-20260101T030000Z.backup": b"older", "home/3f9c/offsite-20260102T030000Z.backup": backup})
    MACHINE["hardware"]["tpm"] = True
    installer = w.boot(cluster.free_port(), "192.0.2.77")
    page.log_in(w.server, w.screen["code"])
    for choice in "Restore a backup", "From a bucket", "/dev/nvme0n1":
        page.pick(choice)
    page.run("document.querySelector('details').open = true")
    for label, name in (("Endpoint", "endpoint"), ("Bucket", "bucket"), ("Prefix (optional)", "prefix"), ("Region (optional)", "region"),
                        ("Access key ID", "accessKeyId"), ("Secret key", "accessKeyId"), ("Session token", "sessionToken")):
        page.fill(label, bucket[name])
    page.click("List backups")
    page.shows("Check the access key ID")
    page.picture("bucket-refused")
    page.fill("Secret key", bucket["secretAccessKey"])
    page.click("List backups")
    page.shows("offsite-20260102T030000Z", at=".backups .choice:first-child:has(:checked)")
    page.fill("Backup passphrase (optional)", "not the passphrase")
    page.click("Continue")
    page.shows("different passphrase")
    page.picture("bucket")
    Bucket.objects.clear()  # it is not downloaded again
    page.fill("Backup passphrase (optional)", w.passphrase)
    page.click("Continue")
    page.shows("Replace a node")
    page.pick("cellar")
    page.shows("lacks this node's keelson.yaml")
    page.pick("The old cellar is off, and will not start again")
    page.pick("attic")
    page.shows("pods.max_pods: 77", "uses eth0 instead", "selects no disk")
    page.shows("Continue", at="button[aria-disabled=true]")
    page.pick("The old attic is off, and will not start again")
    page.picture("replace")
    page.click("Continue")
    page.shows("its TPM protects", "attic", "import an archive")
    page.shows("default/photos", "no backup", "Does not come back", at="li")
    page.shows("default/films", "Waits for the node cellar", at="li")
    page.download(w.dir / "restored", *FILES)
    page.picture("replace-review")
    page.click("Install")
    submitted = installer.finish()
    page.shows("Keelson is installed")
    expect(submitted.backup == backup and "name: attic" in submitted.config and "max_pods: 77" in submitted.config, submitted.config)
    same(page.problems(), [])
    installer.stop()


host_node.enter_namespace()
host_node.make_link()
world = BrowserWorld()
try:
    sys.exit(steps.run([a_browser_creates_a_cluster_and_ends_in_its_console, the_console_verifies_the_passphrase_for_another_control_plane_node,
                        kubectl_alone_logs_a_browser_in_again, a_restore_gives_credentials_of_the_backups_ca,
                        a_browser_replaces_a_node_from_a_bucket], world))
finally:
    world.close()
