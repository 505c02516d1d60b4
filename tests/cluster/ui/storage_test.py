#!/usr/bin/env python3
# binary: shipped
"""A node's disks in the web console. The test plays the appliance `nas`. Needs root."""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any, Callable

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import hosts
from control import expect
from page import Page
from pods import same, thing, until

GIB = 1 << 30
CODE, UUID, DISK_ID = "0123-4567-89ab-cdef", "0AD5D9635FF01372", "5f0c2a1e-7b3d-4c59-9e21-0a6d8f4b7c13"
OF_FILE = {"fast": {"disk": {"model": "Samsung*"}}}
DISKS = [{"name": "sda", "model": "KINGSTON SA400", "serial": "K-1", "sizeBytes": 112 * GIB, "system": True},
         {"name": "nvme0n1", "model": "Samsung SSD 980", "serial": "S-1", "sizeBytes": 932 * GIB},
         *({"name": f"sd{c}", "model": "WDC WD40EFRX", "serial": f"WD-{c}", "sizeBytes": 3726 * GIB} for c in "bcde")]
CONTENTS = [{"device": "/dev/nvme0n1p1", "disk": "nvme0n1", "type": "ext4", "label": "KEELSON-DATA", "uuid": "1", "sizeBytes": 932 * GIB},
            {"device": "/dev/sdb", "disk": "sdb", "type": "btrfs", "label": "pool", "uuid": "2", "sizeBytes": 3726 * GIB,
             "message": "is part of a btrfs file system on several devices"},
            {"device": "/dev/sdc1", "disk": "sdc", "type": "vfat", "sizeBytes": GIB},
            {"device": "/dev/sdc2", "disk": "sdc", "type": "ntfs", "label": "Photos", "uuid": UUID, "sizeBytes": 3725 * GIB},
            *({"device": f"/dev/sd{c}", "disk": f"sd{c}", "sizeBytes": 3726 * GIB} for c in "de")]
FAST = {"name": "fast", "phase": "Ready", "device": "/dev/nvme0n1", "capacityBytes": 916 * GIB}


class Node(hosts.Hosts):
    page: Page

    def down(self) -> None:
        if hasattr(self, "page"):
            self.page.close()
        super().down()

    def report(self, **status: Any) -> None:
        self.kubectl("node1", "patch", "nodemachine", "nas", "--subresource=status", "--type=merge", "-p", json.dumps({"status": status}))

    def configured(self, key: str) -> Any:
        """Of the one NodeConfiguration that has the key."""
        [spec] = [c["spec"] for c in self.api().list("nodeconfigurations") if key in c["spec"]["config"]["storage"]]
        same(spec["nodeName"], "nas")
        return spec["config"]["storage"][key]


def choose(page: Page, label: str, start: str) -> None:
    page.until("return [...arguments[0].options].find(o => o.text.startsWith(arguments[1]))", page.field(label, "select"), start).click()


def offered(page: Page, label: str) -> list[str]:
    return [text.split()[0] for text in page.run("return [...arguments[0].options].map(o => o.text)", page.field(label, "select"))[1:]]


def start(h: Node) -> None:
    h.up()
    h.api().wait_condition("node", "node1")
    h.api().create(thing("Node", "nas"))
    h.api().create({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeMachine", "metadata": {"name": "nas"}})
    h.report(appliance=True, disks=DISKS, diskContents=CONTENTS, dataDisks=[FAST], configuration={"effective": [
        {"key": "storage.data_disks", "value": json.dumps(OF_FILE), "source": "file"},
        {"key": "storage.existing_disks", "value": "none", "source": "default"}]})
    said = subprocess.check_output([h.binary, "ui", "--kubeconfig", h.kubeconfig("node1")], text=True)
    # Chromium aborts its requests when an address of its namespace becomes valid.
    until(lambda: subprocess.check_output(["ip", "-6", "address", "show", "tentative"], text=True), lambda left: not left)
    h.page = Page()
    h.page.emulate(1280, 800)
    h.page.driver.get(f"https://{h.host('node1').api}" + re.findall(r"/ui/#code=\S+", said)[0])
    h.page.shows("Overview", at="h1")


def each_disk_shows_its_content(h: Node, page: Page) -> None:
    page.go("object/-/Node/-/nas")
    page.click("Storage")
    page.row("sda", "System")
    page.row("nvme0n1", "Data disk fast")
    page.row("sdb", "btrfs “pool”", "on several devices")
    page.row("sdc", "vfat", "ntfs “Photos”")
    page.row("sdd", "No known format")


def an_existing_disk_is_mounted_and_gets_a_claim(h: Node, page: Page) -> None:
    page.click("Mount an existing disk")
    same(offered(page, "File system"), ["/dev/sdc2"])
    page.fill("Name", "photos")
    choose(page, "File system", "/dev/sdc2")
    page.picture("storage-mount")
    page.confirm("Mount")
    same(h.configured("existing_disks"), {"photos": {"uuid": UUID, "writable": False}})
    h.report(existingDisks=[{"name": "photos", "phase": "Ready", "device": "/dev/sdc2", "path": "/state/existing/photos", "capacityBytes": 3725 * GIB}])
    page.row("sdc", "Existing disk photos")
    page.click("Create a claim")
    page.fill("Namespace", "absent")
    page.click("Create")
    page.shows("not found", at="dialog [role=alert]")
    same(h.api().list("persistentvolumes"), [])
    page.fill("Namespace", "default")
    page.confirm("Create")
    h.kubectl("node1", "wait", "pvc/photos", "--for=jsonpath={.status.phase}=Bound", "--timeout=2m")
    volume = h.api().get("persistentvolume", "default-photos")["spec"]
    same((volume["local"]["path"], volume["persistentVolumeReclaimPolicy"]), ("/state/existing/photos", "Retain"))
    page.click("Make writable")
    page.confirm("Make writable")
    same(h.configured("existing_disks"), {"photos": {"uuid": UUID, "writable": True}})
    page.click("Remove")
    page.confirm("Remove")
    same(h.configured("existing_disks"), {})


def a_data_disk_joins_those_of_the_file_and_is_erased_on_request(h: Node, page: Page) -> None:
    page.click("Add a data disk")
    same(offered(page, "Disk"), ["sdb", "sdd", "sde"])
    page.shows("sdb · holds data: btrfs", "sdd · no known format", at="dialog select")
    page.fill("Name", "Big disk")
    expect("lower-case letters" in (said := page.field("Name").get_property("validationMessage")), said)
    page.fill("Name", "fast")
    choose(page, "Disk", "sdb")
    page.shows("It holds btrfs", at="dialog")
    page.click("Add")
    page.shows("already has a disk named fast", at="dialog [role=alert]")
    page.fill("Name", "local")
    page.click("Add")
    page.shows("The StorageClass local has another use", at="dialog [role=alert]")
    page.fill("Name", "bulk")
    page.picture("storage-add")
    page.confirm("Add")
    same(h.configured("data_disks"), {**OF_FILE, "bulk": {"disk": {"serial": "WD-b"}}})
    page.row("bulk", "Requested")
    same(h.api().get("storageclass", "bulk")["parameters"], {"disk": "bulk"})
    h.report(dataDisks=[FAST, {"name": "bulk", "phase": "Refused", "device": "/dev/sdb", "wipeCode": CODE,
                               "message": f"/dev/sdb holds data. To erase it, set wipe: {CODE}"}])
    page.row("bulk", "Refused")
    page.picture("storage")
    page.click("Erase")
    page.shows("destroys all data on sdb", "WD-b", "btrfs “pool”", at="dialog")
    page.shows("Erase", at="dialog button[aria-disabled=true]")
    page.fill("Type bulk to confirm", "bulk")
    h.report(dataDisks=[FAST, {"name": "bulk", "phase": "Refused", "device": "/dev/sdd", "wipeCode": "ffff-ffff-ffff-ffff"}])
    page.row("bulk", "/dev/sdd")
    page.picture("storage-erase")
    page.confirm("Erase")
    same(h.configured("data_disks"), {**OF_FILE, "bulk": {"disk": {"serial": "WD-b"}, "wipe": CODE}})
    h.report(dataDisks=[FAST, {"name": "bulk", "phase": "Refused", "device": "/dev/sdb", "wipeCode": CODE, "id": DISK_ID}])
    page.click("Import")
    page.confirm("Import")
    same(h.configured("data_disks"), {**OF_FILE, "bulk": {"disk": {"serial": "WD-b"}, "import": DISK_ID}})


def report_mirror(h: Node, state: str, second: dict[str, str], **more: Any) -> None:
    first = {"key": "disk", "device": "/dev/nvme0n1", "serial": "S-1", "state": "Current"}
    h.report(dataDisks=[{**FAST, "mirror": {"state": state, "members": [first, {"key": "mirror", **second}], **more}}])


def a_mirror_is_added_and_its_member_replaced(h: Node, page: Page) -> None:
    h.report(dataDisks=[FAST])
    page.row("bulk", "Requested")
    page.click("Add a mirror")
    choose(page, "New disk", "sdd")
    page.confirm("Add")
    same(h.configured("data_disks")["fast"], {**OF_FILE["fast"], "mirror": {"serial": "WD-d"}})
    report_mirror(h, "Rebuilding", {"device": "/dev/sdd", "serial": "WD-d", "state": "Rebuilding"}, progressPercent=37)
    page.shows("Rebuilding", "37%", at="[aria-label='Mirror of fast'] [role=status]")
    page.row("sdd", "Data disk fast")
    page.loses("Add a mirror")
    same(page.texts("[aria-label='Mirror of fast'] tbody button"), ["Replace"])  # not the only current half
    page.run("document.querySelector('progress').scrollIntoView({block: 'center'})")
    page.picture("storage-mirror")
    report_mirror(h, "Degraded", {"state": "Missing"}, message="a member is missing")
    page.shows("Degraded", "a member is missing", at="[role=status]")
    page.click("Replace")
    choose(page, "New disk", "sdb")
    page.confirm("Replace")
    report_mirror(h, "Degraded", {"device": "/dev/sdb", "state": "Refused", "wipeCode": CODE})
    page.click("Erase and rebuild")
    page.shows("destroys all data on sdb", at="dialog")
    page.fill("Type fast to confirm", "fast")
    page.confirm("Erase")
    report_mirror(h, "Degraded", {"device": "/dev/sdb", "state": "Stale", "useCode": CODE})
    page.click("Use this half")
    page.fill("Type fast to confirm", "fast")
    page.confirm("Use this half")
    same(h.configured("data_disks")["fast"], {**OF_FILE["fast"], "mirror": {"serial": "WD-b"}, "mirror_wipe": CODE, "use_half": CODE})


def a_new_data_disk_has_a_mirror(h: Node, page: Page) -> None:
    page.click("Add a data disk")
    page.fill("Name", "pair")
    choose(page, "Disk", "sdd")
    same(offered(page, "Mirror"), ["sde"])
    choose(page, "Mirror", "sde")
    page.confirm("Add")
    same(h.configured("data_disks")["pair"], {"disk": {"serial": "WD-d"}, "mirror": {"serial": "WD-e"}})


def in_browser(step: Callable[[Node, Page], None]) -> tuple[str, Callable[[Node], None]]:
    def run(h: Node) -> None:
        step(h, h.page)
        same(h.page.problems(), [])
    return step.__name__.replace("_", " "), run


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Node(1), [("the console starts", start), *map(in_browser, (
        each_disk_shows_its_content, an_existing_disk_is_mounted_and_gets_a_claim,
        a_data_disk_joins_those_of_the_file_and_is_erased_on_request, a_mirror_is_added_and_its_member_replaced,
        a_new_data_disk_has_a_mirror))]))
