"""Taking, downloading and restoring backups."""

import hashlib
import random
from pathlib import Path

import s3
from model_steps import evaluate, thing
from page import Page
from pods import same
from shop import MACHINE, Shop
from waiting import retry, until

PASSPHRASE = "correct hörse battery"
BACKUPS = "backups.machine.keelson.dev"
LARGE = random.Random(1).randbytes(400_000).hex()


def take(page: Page, name: str) -> None:
    page.go("backups")
    page.click("Take a backup")
    page.fill("Name", name)
    page.confirm("Back up")
    page.shows(name, at="[aria-label=files]")


def check_file(page: Page, path: Path, passphrase: str = "") -> None:
    page.go("backups")
    page.click("Restore a backup file")
    page.upload(path)
    page.fill("Passphrase, if it is encrypted", passphrase)
    page.click("Check")


def commit(page: Page) -> None:
    page.fill("Type restore to confirm", "restore")
    page.click("Restore")
    page.shows("Restored.", at=".notice")


def mark(shop: Shop, state: str) -> None:
    retry(lambda: shop.patch("configmap/marker", data={"state": state}))


def has_state(shop: Shop, state: str) -> None:
    data = retry(lambda: shop.get("configmap/marker"))["data"]
    same((data["state"], data["large"] == LARGE, len(shop.get("secrets")["items"])), (state, True, 600))


def a_download_in_clear_text_needs_consent(shop: Shop, page: Page) -> None:
    shop.create("v1", "ConfigMap", "marker", data={"state": "first", "large": LARGE})  # with the Secrets, several batches
    for n in range(600):
        shop.create("v1", "Secret", f"s{n}")
    take(page, "plain")
    page.refused("Download", "Download", "not encrypted", close=False)
    same(page.texts("dialog button[aria-disabled=true]"), ["Download"])
    page.field("Download it with all Secrets in clear text").click()
    page.picture("backup-download")
    shop.shell.script(f"keelson backup --from plain --plain plain.backup; cmp plain.backup {shop.download('Download', 'plain-*.backup')}")


def a_stored_backup_is_restored_and_that_is_undone(shop: Shop, page: Page) -> None:
    mark(shop, "second")
    shop.create("v1", "PersistentVolume", "newer", spec={"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/mnt/newer"}})
    page.click("Restore")
    page.click("Check")
    page.row("newer", "Not in the backup")
    same(page.texts("button[aria-disabled=true]"), ["Restore"])
    page.picture("restore-plan")
    has_state(shop, "second")
    commit(page)
    page.picture("restored")
    has_state(shop, "first")
    page.click("before-restore-*")
    page.click("Check")
    commit(page)
    has_state(shop, "second")


def start_over_with_a_passphrase(shop: Shop) -> None:
    shop.api().apply({"apiVersion": MACHINE, "kind": "NodeConfiguration", "metadata": {"name": "passphrase"},
                      "spec": {"config": {"backup": {"passphrase": PASSPHRASE}}}})
    retry(lambda: same(shop.get("nodeconfiguration/passphrase")["status"]["phase"], "Applied"), seconds=400)
    for backup in shop.get(BACKUPS)["items"]:
        shop.api().delete(BACKUPS, backup["metadata"]["name"])


def an_encrypted_file_is_restored_and_bad_ones_are_refused(shop: Shop, page: Page) -> None:
    start_over_with_a_passphrase(shop)
    take(page, "secret")
    page.click("Download")
    page.shows(at="dialog[open]")
    file = shop.download("Download", "secret-*.backup")
    mark(shop, "third")
    good, bad = file.read_bytes(), Path(shop.dir, "bad.backup")
    flipped = good[:100_000] + bytes([good[100_000] ^ 1]) + good[100_001:]
    for content, passphrase, error in (
            (good, "", "Enter its passphrase"), (good, "wrong", "different passphrase"), (b"kind: Pod", "", "not a backup"),
            (good[:12] + b"\x09" + good[13:], "", "newer release"), (good[:-100], PASSPHRASE, "corrupt"), (flipped, PASSPHRASE, "corrupt"),
            (flipped[:-36] + hashlib.sha256(flipped[:-36]).digest() + good[-4:], PASSPHRASE, "corrupt")):
        bad.write_bytes(content)
        check_file(page, bad, passphrase)
        page.shows(error, at="[role=alert]")
    page.picture("restore-file")
    has_state(shop, "third")
    check_file(page, file, PASSPHRASE + " ")
    commit(page)
    has_state(shop, "second")


def a_backup_is_uploaded_to_a_bucket(shop: Shop, page: Page) -> None:
    def save() -> None:
        page.click("Save")
        page.shows("Saved", at="dialog .notice")
        page.confirm("Close")

    start_over_with_a_passphrase(shop)
    Path(shop.dir, "s3").mkdir()
    server = s3.Seaweed(f"{shop.dir}/s3")
    try:
        take(page, "offsite")
        page.click("S3 settings")
        for label, value in (("Endpoint", f"http://{s3.OUTSIDE}:{s3.Relay(server.PORT).port}"), ("Bucket", "backups"), ("Prefix (optional)", "home"),
                             ("Access key ID", s3.KEY_ID), ("Secret access key", "wrong")):
            page.fill(label, value)
        page.picture("bucket")
        save()
        page.row("offsite", "Upload failed", "403")
        page.click("S3 settings")
        page.fill("Access key ID", s3.KEY_ID)
        page.fill("Secret access key", s3.SECRET_KEY)
        save()
        page.row("offsite", "backups: Uploaded")
        page.picture("bucket-uploaded")
        same([key.split("/")[0] for key in server.keys()], ["home"])
        page.click("S3 settings")
        page.field("Upload to a bucket").click()
        save()
        same(shop.get(BACKUPS + "/offsite")["spec"].get("s3"), None)
        retry(lambda: same([s for s in shop.api().list("secrets", "kube-system") if s["metadata"]["name"].startswith("s3-")], []))
    finally:
        server.process.kill()
        server.process.wait()


def a_backup_is_scheduled(shop: Shop, page: Page) -> None:
    page.go("backups")
    page.click("Take a backup")
    page.fill("Name", "nightly")
    page.choose("When", "Every day at 03:00 UTC")
    page.picture("backup-take")
    page.confirm("Schedule")
    page.row("nightly", "03:00:00 UTC")
    same(shop.get(BACKUPS + "/nightly")["spec"]["keep"], 7)
    page.picture("backups")


def who_may_list_backups_cannot_download_schedule_or_restore(shop: Shop, page: Page) -> None:
    shop.log_in_with("auditor", {"get list watch": BACKUPS})
    page.go("backups")
    page.shows(at="[aria-label=files] tbody tr")
    same(page.offers("Download", "Take a backup", "Restore", "S3 settings", "Volume settings"), [])
    backup = next(one for one in shop.get("backups.machine.keelson.dev")["items"] if one.get("status", {}).get("files"))
    page.go(f"backups/restore/{backup['metadata']['name']}/{backup['status']['files'][0]['name']}")
    page.click("Check")
    page.shows("forbidden", "backups/content", at="[role=alert]")
    page.go("backups")
    page.go("backups/restore")
    page.upload(next(Path(shop.dir).glob("plain-*.backup")))
    page.click("Check")
    page.shows("forbidden", "backups/restore", at="[role=alert]")
    has_state(shop, "second")
    shop.log_in()


def states_of_backups_and_restores_agree_with_health(_: Shop, page: Page) -> None:
    for volumes, label, severity in (({"counts": {"succeeded": 1}}, "Ready", "ok"), ({"counts": {}}, "No claim selected", "warning"),
                                     ({"claims": [{"phase": "Removed"}]}, "No claim selected", "warning"),
                                     ({"counts": {"failed": 1}, "claims": []}, "Volume failed", "error"),
                                     ({"repositories": [{"phase": "Succeeded", "damaged": True}]}, "Repository damaged", "error"),
                                     ({"repositories": [{"phase": "Failed"}]}, "Verification failed", "error")):
        same(evaluate(page, "model.backupState", thing("Backup", spec={"volumes": {"namespaces": ["a"]}}, phase="Ready", volumes=volumes)), {"label": label, "severity": severity})
    for phase, reason, severity in ("Succeeded", None, "ok"), ("Pending", None, "neutral"), ("Failed", None, "error"), ("Succeeded", "OlderBackup", "error"):
        same(evaluate(page, "model.restoreState", thing("VolumeRestore", phase=phase, reason=reason))["severity"], severity)
    shortened = thing("Backup", spec={"volumes": {"selector": {"matchExpressions": [{"key": "a", "operator": "NotIn", "values": ["no"]}]}}}, volumes={"truncated": True})
    for value, offered in ("yes", 1), ("no", 0):
        same(len(evaluate(page, "model.savedEntries", [shortened], thing("PersistentVolumeClaim", {"labels": {"a": value}}))), offered)


def the_restore_of_a_volume_names_the_point_that_was_shown(shop: Shop, page: Page) -> None:
    Path(shop.dir, "target").mkdir()
    shop.create(MACHINE, "Backup", "volumes", spec={"plain": True, "volumes": {"path": f"{shop.dir}/target"}})
    try:
        until(lambda: shop.get(BACKUPS + "/volumes").get("status", {}).get("volumes", {}).get("counts", {}).get("succeeded"))
        page.go("object/-/PersistentVolumeClaim/shop/data-db-0")
        page.click("Restore")
        page.shows("this cluster", "replaces all files of the volume", "can be undone", at="dialog")
        snapshot = page.field("Point", "select").get_property("value")
        page.fill("Type the claim's name to confirm", "data-db-0")
        page.confirm("Restore")
        same(shop.get("volumerestore/data-db-0")["spec"], {"backupName": "volumes", "snapshot": snapshot, "source": {"node": "node2"}})
        page.click("Cancel the restore")
        page.confirm("Cancel the restore")
        page.loses("Volume restores")
    finally:
        shop.api().delete(BACKUPS, "volumes")


QUICK_STEPS = [states_of_backups_and_restores_agree_with_health, the_restore_of_a_volume_names_the_point_that_was_shown]
STEPS = [a_download_in_clear_text_needs_consent, a_stored_backup_is_restored_and_that_is_undone,
         an_encrypted_file_is_restored_and_bad_ones_are_refused, a_backup_is_scheduled, who_may_list_backups_cannot_download_schedule_or_restore,
         a_backup_is_uploaded_to_a_bucket]
