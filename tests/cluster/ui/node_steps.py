"""Adding, draining, rebooting and upgrading nodes, and losing them."""

import os
import uuid
from pathlib import Path

from page import Page
from pods import same
from shop import MACHINE, VIRTUAL_IP, Shop
from view_steps import PROBLEM
from waiting import retry


def a_machine_joins_with_the_file_from_add_a_node(shop: Shop, page: Page) -> None:
    machine = shop.host("node4")
    page.go("nodes")
    page.click("Add a node")
    page.fill("Name (optional)", "node4")
    page.click("Create token")
    Path(machine.config).write_text(shop.downloaded("Download keelson.yaml", "keelson.yaml"))
    page.confirm("Close")
    os.makedirs(machine.data)
    shop.small_disk("node4", 200)
    Path(machine.data, "volumes/filler").mkdir(parents=True)
    Path(machine.data, "volumes/filler/file").write_bytes(bytes(162 << 20))
    Path(machine.data, "lost+found").mkdir(exist_ok=True)
    Path(machine.data, "lost+found/#12").touch()
    shop.start("node4")
    page.row("node4", " Ready", "Worker")
    page.go("")
    page.shows("Disk filling up", "Node node4", "of 200 MiB used", at=PROBLEM + ":has(time)")
    page.click("See what fills it")
    page.shows("162 MiB", at="[aria-label=contents] tbody tr:first-child")
    page.go("")
    page.shows("FileSystemRepaired", "Node node4", "1 recovered file", at=PROBLEM)
    page.picture("finding")
    page.click("Acknowledge")
    page.confirm("Acknowledge")
    page.loses("FileSystemRepaired", at=PROBLEM)


def a_drain_waits_for_a_disruption_budget(shop: Shop, page: Page) -> None:
    shop.k("create", "poddisruptionbudget", "database", "--selector=app=db", "--min-available=1")
    uid = shop.get("pod/db-0")["metadata"]["uid"]
    page.go("object/-/Node/-/node2")
    page.click("Drain")
    page.shows("Drain node2?", at="dialog[open]")
    page.click("Drain")
    page.shows("shop/db-0: Cannot evict", "database", at="dialog")
    same(shop.get("pod/db-0")["metadata"]["uid"], uid)
    shop.k("delete", "poddisruptionbudget", "database")
    page.shows("The node is drained", at="dialog")
    same(shop.get("pods", fieldSelector="spec.nodeName=node2")["items"], [])
    page.confirm("Close")
    page.click("Uncordon")
    page.confirm("Uncordon")
    page.row("db-0", "Running")


def a_node_is_shut_down(shop: Shop, page: Page) -> None:
    boot = str(uuid.uuid4())
    shop.create("v1", "Node", "spare", status={"nodeInfo": {"bootID": boot}, "conditions": [{"type": "Ready", "status": "True"}]})
    shop.create(MACHINE, "NodeMachine", "spare")
    shop.patch("nodemachine/spare", "--subresource=status", "--as=system:node:spare", "--as-group=system:nodes", status={"appliance": True, "bootID": boot})
    page.go("object/-/Node/-/spare")
    page.shows("spare", at="h1")
    page.click("Shut down")
    page.shows("Shut down", at="dialog button[aria-disabled=false]")
    page.picture("shut-down")
    page.confirm("Shut down")
    same(shop.get("nodemachine/spare")["spec"]["power"]["action"], "Shutdown")
    shop.api().delete("nodemachines", "spare")
    shop.api().delete("nodes", "spare")


def the_cluster_is_shut_down(shop: Shop, page: Page) -> None:
    boot = str(uuid.uuid4())
    shop.create("v1", "Node", "box", status={"nodeInfo": {"bootID": boot}, "conditions": [{"type": "Ready", "status": "True"}]})
    shop.create(MACHINE, "NodeMachine", "box")
    shop.patch("nodemachine/box", "--subresource=status", "--as=system:node:box", "--as-group=system:nodes",
               status={"appliance": True, "bootID": boot, "version": "0.5.0"})
    page.go("nodes")
    page.click("Shut down the cluster")
    page.shows("node1: it is a Linux host", at="dialog")
    same(shop.get("nodemachine/box").get("spec", {}).get("power"), None)
    page.click("Shut down")
    page.shows("The cluster is shutting down", at="dialog")
    same(shop.get("nodemachine/box")["spec"]["power"]["deadlineSeconds"], 300)
    same(shop.get("nodemachine/node1").get("spec", {}).get("power"), None)
    page.confirm("Close")
    shop.api().delete("nodemachines", "box")
    shop.api().delete("nodes", "box")


def a_reboot_and_an_upgrade_show_their_progress(shop: Shop, page: Page) -> None:
    """Linux hosts do neither, so the test plays an appliance."""
    page.go("object/-/Node/-/node1")
    page.shows("Linux host", at=".facts")
    boot, as_node = str(uuid.uuid4()), ("--as=system:node:edge", "--as-group=system:nodes")
    shop.create("v1", "Node", "edge", status={"nodeInfo": {"bootID": boot}, "conditions": [{"type": "Ready", "status": "True"}]})
    shop.create(MACHINE, "NodeMachine", "edge")
    shop.patch("nodemachine/edge", "--subresource=status", *as_node, status={"appliance": True, "bootID": boot, "version": "0.1.0"})
    page.go("object/-/Node/-/edge")
    page.click("Reboot")
    page.shows("Reboot", at="dialog button[aria-disabled=false]")
    same(shop.get("nodemachine/edge").get("spec", {}).get("power"), None)
    page.confirm("Reboot")
    page.shows("Reboot by", "Pending", at=".facts")
    page.go("nodes")
    shop.create(MACHINE, "Upgrade", "next", spec={"version": "0.2.0", "image": "keelson.example/release:0.2.0", "backup": "None"})

    def shown() -> None:
        status = shop.get("upgrade/next")["status"]
        text = page.texts("[aria-label='Upgrade to 0.2.0']")[0]
        same([part for part in (status["phase"], status["message"], *(f"{n['name']} {n['phase']}" for n in status["nodes"])) if part not in text], [])
    retry(shown)
    shop.patch("upgrade/next", spec={"window": {"days": ["Sat", "Sun"], "start": "22:00", "timeZone": "Europe/Berlin"}})
    page.shows("Window: Sat, Sun from 22:00 to 00:00 Europe/Berlin", at="[aria-label='Upgrade to 0.2.0']")
    shop.k("delete", "upgrade", "next")
    shop.patch("node/edge", "--subresource=status", status={"conditions": [{"type": "Ready", "status": "False", "message": "the runtime is down"}]})
    page.go("")
    page.shows("NotReady", "Node edge", at=PROBLEM)


def the_page_reconnects_after_a_leader_change_and_reports_lost_quorum(shop: Shop, page: Page) -> None:
    def leader() -> str:
        return [name for name, role in shop.member_roles().items() if role == "Leader" and shop.host(name).running][0]

    def create_pending(name: str) -> None:
        manifest = f"{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{nodeSelector: {{a: b}}, containers: [{{name: c, image: i}}]}}}}"
        retry(lambda: shop.k("apply", "-f", "-", input="---\n" + manifest))
        page.shows("Pending", f"Pod shop/{name}", at=PROBLEM)

    shop.log_in(VIRTUAL_IP)
    page.settle()
    page.run("window.sameDocument = true")
    first = retry(leader)  # it has the virtual IP, and so the page's connection
    shop.kill(first)
    create_pending("after-failover")
    page.shows("Disconnected", f"Member {first}", "One more failure loses quorum", at=PROBLEM)
    page.loses("", at=".banner")
    same(page.run("return window.sameDocument"), True)

    second = retry(leader)
    survivor = next(name for name in shop.controls if name not in (first, second))
    shop.log_in(shop.host(survivor).address)
    page.settle()
    shop.kill(second)
    page.shows("No quorum", first, second, at=".banner")
    page.driver.refresh()
    page.shows("No quorum", at=".banner")
    page.row("Pod shop/after-failover")
    shop.kill(survivor)
    page.shows("Reconnecting", at=".banner")
    for name in shop.controls:
        shop.start(name, wait=False)
    page.loses("", at=".banner")
    create_pending("after-recovery")


STEPS = [a_machine_joins_with_the_file_from_add_a_node, a_drain_waits_for_a_disruption_budget, a_node_is_shut_down, the_cluster_is_shut_down,
         a_reboot_and_an_upgrade_show_their_progress, the_page_reconnects_after_a_leader_change_and_reports_lost_quorum]
