#!/usr/bin/env python3
# binary: shipped
"""Volume backups, deleted volumes and the restore of a namespace in the web console, with one node and SeaweedFS. Needs root."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any, Callable

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / "lib")]
import hosts
import pods
import s3
from page import Page
from pods import same, thing
from receivers import Recorder, add_notifier
from volume_backups import BACKUPS, NAMESPACE, NEVER, VERSION, Shop, in_shop, shop_of
from waiting import retry, until

PASSPHRASE = "twelve letters or more"
BACKUP, CLAIM = "object/machine.keelson.dev/Backup/-/daily", f"object/-/PersistentVolumeClaim/{NAMESPACE}/"
RBAC = "rbac.authorization.k8s.io/v1"
LARGE = 2 ** 53 + 1  # which a browser would round
world: dict[str, Any] = {}


def log_in(h: hosts.Hosts, page: Page) -> None:
    page.driver.get("about:blank")
    page.driver.get(f"https://{h.host('node1').api}/ui/#code={json.loads(h.api().text('/console/code', 'POST'))['code']}")
    page.shows("Overview", at="h1")


def click_in_row(page: Page, row: str, button: str) -> None:
    page.until("""const button = [...document.querySelectorAll('tbody tr')].filter(r => r.innerText.includes(arguments[0]))
                      .flatMap(r => [...r.querySelectorAll('button')]).find(b => b.textContent === arguments[1]);
                  button?.click();
                  return Boolean(button)""", row, button)
    page.shows(at="dialog[open]")


def write(shop: Shop, version: str) -> None:
    shop.run("app", f"mkdir -p /v/a /v/b; echo {version} | tee /v/a/f /v/b/f /w/f")


def read(shop: Shop) -> list[str]:
    shop.wait_ready("app")
    return shop.run("app", "cat /v/a/f /v/b/f /w/f").split()


def restic(*words: str) -> str:
    return subprocess.run(["restic", "--no-cache", *world["repository"], *words], check=True, stdout=subprocess.PIPE, text=True,
                          env={"PATH": os.environ["PATH"], "AWS_ACCESS_KEY_ID": s3.KEY_ID, "AWS_SECRET_ACCESS_KEY": s3.SECRET_KEY}).stdout


def the_console_starts(h: hosts.Hosts) -> None:
    pods.boot(h)
    os.mkdir(f"{h.dir}/s3")
    world["seaweed"], world["receiver"], world["page"] = s3.Seaweed(f"{h.dir}/s3"), Recorder(), Page()
    add_notifier(h.api(), "hook", "JSON", {"url": f"http://{s3.OUTSIDE}:{s3.Relay(world['receiver'].server_port).port}/"})
    h.api().apply(thing("Backup", "never", VERSION, spec={"schedule": "0 0 30 2 *"}))
    world["page"].emulate(1280, 800)
    log_in(h, world["page"])


def volumes_without_a_backup_are_shown(h: hosts.Hosts, shop: Shop, page: Page) -> None:
    for name in "data", "log":
        shop.claim(name)
    shop.start("app", "data", "log")
    write(shop, "1")
    until(lambda: h.api().list("pv"), lambda volumes: all("machine.keelson.dev/made" in v["metadata"]["annotations"] for v in volumes))
    page.go("volumes")
    page.shows("2 volumes have no backup", at=".notice")
    page.row("data", "No backup")
    page.picture("volumes-unprotected")


def the_form_selects_claims_credentials_and_live_copies(h: hosts.Hosts, shop: Shop, page: Page) -> None:
    h.api().apply(thing("Backup", "daily", VERSION, spec={"schedule": NEVER, "keep": 7}))
    page.go(BACKUP)
    page.click("Volume settings")
    page.shows("S3 settings first", at="dialog .notice")
    page.confirm("Cancel")
    page.click("S3 settings")
    for label, value in (("Endpoint", f"http://{s3.OUTSIDE}:{s3.Relay(s3.Seaweed.PORT).port}"), ("Bucket", "backups"),
                         ("Access key ID", s3.KEY_ID), ("Secret access key", s3.SECRET_KEY)):
        page.fill(label, value)
    page.click("Save")
    page.shows("Saved", at="dialog .notice")
    page.confirm("Close")
    page.click("Volume settings")
    page.fill("Namespaces", NAMESPACE)
    page.fill("Labels of the claims", "tier=none")
    page.shows("No claim matches", at="dialog")
    page.confirm("Save")
    same(h.api().get(BACKUPS, "daily")["spec"]["volumes"], {"namespaces": [NAMESPACE], "selector": {"matchLabels": {"tier": "none"}}})
    page.shows("To s3:", at=".facts")
    page.click("Volume settings")
    page.field("Labels of the claims").send_keys("\b" * len("tier=none"))
    page.field("Give nodes other credentials than the bucket's").click()
    page.fill("Access key ID", s3.KEY_ID)
    page.fill("Secret access key", "wrong")
    page.run("document.querySelector('dialog details').open = true")
    page.field("Copy shop/log live").click()
    page.picture("volume-settings")
    page.confirm("Save")
    same([c["metadata"]["annotations"].get("machine.keelson.dev/copy-mode") for c in h.api().list("pvc", NAMESPACE)], [None, "live"])
    page.row("shop/data", "Waiting")


def failures_are_shown_and_reach_the_webhook(h: hosts.Hosts, shop: Shop, page: Page) -> None:
    shop.trigger("daily")
    shop.reaches("daily", "data", "Failed", seconds=200)
    page.row("shop/data", "Failed")
    page.picture("backup-failed")
    page.go("volumes")
    page.row("data", "Backup failed")
    until(lambda: {(alert["reason"], alert["name"]) for r in world["receiver"].requests for alert in json.loads(r.body)["alerts"]},
          lambda sent: {("Backup failed", "never"), ("Volume backup failed", "daily")} <= sent, seconds=300)
    h.api().delete(BACKUPS, "never")


def new_credentials_replace_the_old_and_restic_takes_the_password(h: hosts.Hosts, shop: Shop, page: Page) -> None:
    page.go(BACKUP)
    page.click("Volume settings")
    page.fill("Access key ID", s3.KEY_ID)
    page.fill("Secret access key", s3.SECRET_KEY)
    page.confirm("Save")
    spec = h.api().get(BACKUPS, "daily")["spec"]
    same({s["metadata"]["name"] for s in h.api().list("secrets", "kube-system") if s["metadata"]["name"].startswith("s3-")},
         {spec["s3"]["secretName"], spec["volumes"]["secretName"]})
    world["times"] = [shop.back_up("daily", "data", "log", seconds=300)]
    page.row("shop/data", "Succeeded")
    page.picture("backup")
    click_in_row(page, "node1", "Download password")
    repository = page.shows("s3:", at="dialog code")
    page.picture("password")
    page.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": h.dir})
    page.confirm("Download")
    [file] = until(lambda: [path for path in Path(h.dir).glob("restic-password-*.txt") if path.stat().st_size])
    world["repository"] = "--repo", repository, "--password-file", file
    same(restic("dump", "--no-lock", "--path", "/volumes/shop/data", "latest", "/volumes/shop/data/a/f"), "1\n")
    page.go("volumes")
    page.row("data", " ago")
    page.loses("no backup")
    page.go("backups")
    page.row("daily", "2 of 2 saved")
    page.picture("backups")


def restore(page: Page, as_of: str = "", folder: str = "") -> None:
    page.go(CLAIM + "data")
    page.click("Restore")
    if as_of:
        page.choose("Point", page.shows(as_of.replace("T", " ").replace("Z", " UTC"), at="dialog option"))
    if folder:
        page.fill("Folder or file", folder)
    same(page.texts("dialog button[aria-disabled=true]"), ["Restore"])
    page.fill("Type the claim's name to confirm", "data")
    page.picture("volume-restore")
    page.confirm("Restore")
    page.row("Pending", "pod shop/app is using the volume")


def a_folder_and_a_volume_are_restored(h: hosts.Hosts, shop: Shop, page: Page) -> None:
    h.api().apply(in_shop(thing("Secret", "token", stringData={"key": "hidden"})),
                  in_shop(thing("Deployment", "idle", "apps/v1", spec={"replicas": 0, "selector": {"matchLabels": {"a": "b"}}, "template": {
                      "metadata": {"labels": {"a": "b"}},
                      "spec": {"containers": [{"name": "c", "image": "none"}], "terminationGracePeriodSeconds": LARGE}}})))
    write(shop, "2")
    shop.back_up("daily", "data", "log")
    write(shop, "3")
    restore(page)
    page.picture("volume-restore-pending")
    page.click("Cancel the restore")
    page.confirm("Cancel the restore")
    page.loses("Volume restores")
    for as_of, folder, expected in (world["times"][0], "/a/", ["1", "3", "3"]), ("", "", ["2", "2", "3"]):
        restore(page, as_of, folder)
        shop.stop("app")
        page.row("Succeeded", "Restored as of")
        shop.start("app", "data", "log")
        same(read(shop), expected)


def a_restore_is_undone_and_one_of_an_older_backup_is_acknowledged(h: hosts.Hosts, shop: Shop, page: Page) -> None:
    shop.stop("app")
    page.click("Undo a restore")
    page.shows("replaces all files of the volume", at="dialog")
    page.fill("Type the claim's name to confirm", "data")
    page.picture("volume-undo")
    page.confirm("Undo")
    page.row("Succeeded", "The last restore was undone")
    shop.start("app", "data", "log")
    same(read(shop), ["1", "3", "3"])
    shop.stop("app")
    h.api().delete("volumerestore", "data", namespace=NAMESPACE)
    run = {"time": "2100-01-01T00:00:00Z", "source": {"cluster": shop.status("daily")["volumes"]["cluster"]}}
    h.api().apply(in_shop(thing("VolumeRestore", "data", VERSION, spec={"backupName": "daily", **run})))
    page.row("Succeeded: Older backup", h.api().get(BACKUPS, "daily")["status"]["time"][11:19])
    page.picture("volume-restore-older")
    page.go("")
    page.row("VolumeRestore shop/data")
    page.click("See the restore")
    page.shows("OlderBackup", "node1", at=".facts")
    page.click("Acknowledge")
    page.confirm("Acknowledge")
    page.shows("was deleted", at=".notice")
    assert "VolumeRestore" not in shop.keelson("health", status=None)
    shop.start("app", "data", "log")


def the_backup_shows_its_verification_and_its_jobs(h: hosts.Hosts, shop: Shop, page: Page) -> None:
    page.go(BACKUP)
    page.row("node1", "Verified")
    page.click("Volume settings")
    page.fill("Percent of the data to verify after each run", "0")
    page.confirm("Save")
    same(h.api().get(BACKUPS, "daily")["spec"]["volumes"]["verifyPercent"], 0)
    page.click("Volume jobs")
    page.row("Verify", "node1", "Succeeded")
    page.click(next(job["metadata"]["name"] for job in h.api().list("volumejobs") if job["spec"]["type"] == "Backup"))
    page.shows("Succeeded", "shop/", "daily", at=".facts")


def delete_claim(h: hosts.Hosts, shop: Shop, page: Page) -> None:
    shop.stop("app")
    h.api().delete("pvc", "log", namespace=NAMESPACE)
    until(lambda: len(h.api().list("pv")), lambda count: count == 1)
    page.go("volumes")
    page.shows("shop/log", at="[aria-label='deleted volumes']")


def purge(page: Page, claim: str) -> None:
    page.go("volumes")
    click_in_row(page, claim, "Purge")
    page.confirm("Purge")
    page.loses(claim, at="[aria-label='deleted volumes'] tr")


def a_deleted_volume_comes_back_from_its_node_or_from_a_backup(h: hosts.Hosts, shop: Shop, page: Page) -> None:
    delete_claim(h, shop, page)
    page.picture("deleted-volumes")
    click_in_row(page, "shop/log", "Undelete")
    page.fill("Claim", "data")
    page.click("Undelete")
    page.shows("The claim data exists", at="dialog [role=alert]")
    page.fill("Claim", "log")
    page.confirm("Undelete")
    page.row("log", "Bound")
    shop.start("app", "data", "log")
    same(read(shop), ["2", "2", "3"])
    delete_claim(h, shop, page)
    purge(page, "shop/log")
    page.go(BACKUP)
    page.row("shop/log", "Removed")
    click_in_row(page, "shop/log", "Restore")
    page.fill("Size", "20Mi")
    page.picture("volume-restore-removed")
    page.confirm("Restore")
    page.row("Succeeded", "Restored as of")
    shop.start("app", "data", "log")
    same(read(shop), ["2", "2", "2"])


def preview(page: Page) -> None:
    page.go("backups")
    page.click("Restore a namespace")
    page.until("return document.querySelector('form select')?.value.startsWith('daily')")
    page.fill("Passphrase, if it is encrypted", PASSPHRASE)
    page.picture("namespace-open")
    page.click("Open")
    page.choose("Namespace to restore", "shop (deleted)")
    same(page.texts("button[aria-disabled=true]"), ["Restore"])
    page.click("Preview")


def log_in_as_reader(h: hosts.Hosts, page: Page) -> None:
    """It may read everything, and write nothing."""
    h.api().apply(thing("ServiceAccount", "reader"),
                  thing("ClusterRole", "reader", RBAC, rules=[{"apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "list", "watch"]},
                                                              {"apiGroups": ["machine.keelson.dev"], "resources": ["backups/content"], "verbs": ["get"]},
                                                              {"nonResourceURLs": ["/namespace-restore"], "verbs": ["create"]}]),
                  thing("ClusterRoleBinding", "reader", RBAC, roleRef={"kind": "ClusterRole", "name": "reader"},
                        subjects=[{"kind": "ServiceAccount", "name": "reader", "namespace": "default"}]))
    page.click("Log out")
    page.fill("Or paste a token", h.api().token("reader", "default"))
    page.click("Log in")
    page.shows("reader", at=".user")


def who_may_not_list_points_chooses_a_time(h: hosts.Hosts, shop: Shop, page: Page) -> None:
    log_in_as_reader(h, page)
    page.go(CLAIM + "data")
    page.shows("data", at="h1")
    page.shows(at=".tabs")
    same(page.offers("Restore"), [])
    grant = thing("ClusterRoleBinding", "restorer", RBAC, roleRef={"kind": "ClusterRole", "name": "restorer"},
                  subjects=[{"kind": "ServiceAccount", "name": "reader", "namespace": "default"}])
    h.api().apply(thing("ClusterRole", "restorer", RBAC, rules=[{"apiGroups": ["machine.keelson.dev"], "resources": ["volumerestores"], "verbs": ["create"]}]),
                  grant)
    page.driver.refresh()
    page.click("Restore")
    h.api().delete("clusterrolebindings", "restorer")
    page.shows("The points cannot be listed", "forbidden", at="dialog .notice")
    page.choose("As of", world["times"][0].replace("T", " ").replace("Z", " UTC"))
    page.fill("Type the claim's name to confirm", "data")
    page.click("Restore")
    page.shows("volumerestores", "forbidden", at="dialog [role=alert]")
    page.confirm("Cancel")
    page.click("Log out")
    log_in(h, page)


def a_namespace_is_restored_with_its_data_and_the_rights_of_the_user(h: hosts.Hosts, shop: Shop, page: Page) -> None:
    h.api().delete("namespace", NAMESPACE)
    until(lambda: h.api().list("pv"), lambda volumes: not volumes)
    for claim in "shop/data", "shop/log":
        purge(page, claim)
    log_in_as_reader(h, page)
    preview(page)
    page.shows("Nothing has changed yet", at="[role=alert]")
    page.click("Restore")
    page.shows("Not all objects were restored. 0 objects created", at="[role=alert]")
    page.row("Failed", "namespaces", "forbidden")
    page.picture("namespace-forbidden")
    page.click("Log out")
    log_in(h, page)
    preview(page)
    page.shows("Nothing has changed yet", "0 failed", at=".notice")
    page.row("Would be created", "data", "its data follows")
    page.picture("namespace-preview")
    page.choose("Data of volumes that are gone", "None")
    page.click("Preview")
    page.row("Would fail", "data", "is gone")
    same(h.api().find("namespace", NAMESPACE), None)
    page.choose("Data of volumes that are gone", "From the Backup daily")
    page.click("Preview")
    page.click("Restore")
    page.shows("Restored.", "0 failed", at=".notice")
    for claim in "data", "log":
        page.row(claim, "Succeeded", "Restored as of")
    page.picture("namespace-restored")
    same(retry(lambda: read(shop)), ["2", "2", "2"])
    same(h.api().get("deployment", "idle", NAMESPACE)["spec"]["template"]["spec"]["terminationGracePeriodSeconds"], LARGE)
    same(h.api().get("secret", "token", NAMESPACE)["data"], {"key": "aGlkZGVu"})
    page.click("Restore")
    page.shows("Restored. 0 objects created, 0 replaced, 0 failed", at=".notice")


def a_lost_backup_is_pointed_out_and_becomes_a_problem(h: hosts.Hosts, shop: Shop, page: Page) -> None:
    run = shop.back_up("daily", "data", "log")
    shop.verified("daily")
    [lost] = json.loads(restic("snapshots", "--json", "--no-lock", "--path", "/volumes/shop/data", "--tag", f"time={run}"))
    restic("forget", lost["id"])
    shop.stop("app")
    page.go(CLAIM + "data")
    page.click("Restore")
    page.shows("older than expected", at="dialog .notice")
    page.fill("Type the claim's name to confirm", "data")
    page.confirm("Restore")
    page.row("Succeeded: Older backup")


def in_browser(step: Callable[[hosts.Hosts, Shop, Page], None]) -> tuple[str, Callable[[hosts.Hosts], None]]:
    def run(h: hosts.Hosts) -> None:
        if world.get("failed"):
            raise AssertionError("it needs the steps before it")
        world["failed"] = True
        step(h, shop_of(h), world["page"])
        world["failed"] = False
        same(world["page"].problems(), [])
    return step.__name__.replace("_", " "), run


class Node(hosts.Hosts):
    def down(self) -> None:
        if "page" in world:
            world["page"].close()
            world["seaweed"].process.kill()
            world["seaweed"].process.wait()
        super().down()


hosts.enter_namespace()
sys.exit(hosts.run(Node(1, config=f"backup: {{passphrase: {PASSPHRASE}}}\n"), [("the console starts", the_console_starts), *map(in_browser, (
    volumes_without_a_backup_are_shown, the_form_selects_claims_credentials_and_live_copies, failures_are_shown_and_reach_the_webhook,
    new_credentials_replace_the_old_and_restic_takes_the_password, a_folder_and_a_volume_are_restored,
    a_restore_is_undone_and_one_of_an_older_backup_is_acknowledged, the_backup_shows_its_verification_and_its_jobs,
    a_deleted_volume_comes_back_from_its_node_or_from_a_backup, who_may_not_list_points_chooses_a_time,
    a_namespace_is_restored_with_its_data_and_the_rights_of_the_user, a_lost_backup_is_pointed_out_and_becomes_a_problem))]))
