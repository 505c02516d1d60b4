#!/usr/bin/env python3
"""Undoing a restore on a Linux host, in each kind of class; then the same cluster with another data directory.
Quotas need the appliance's kernel: see tests/boot/volume_undo_long.py."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / "lib")]
import data_disks  # noqa: E402
import hosts  # noqa: E402
import pods  # noqa: E402
from encrypted_volumes import readable, storage_class  # noqa: E402
from pods import same, thing  # noqa: E402
from volume_backups import BACKUPS, FILL, LIST, NAMESPACE, NEVER, VERSION, Shop, shop_of  # noqa: E402
from volume_undo import preview, restore  # noqa: E402
from waiting import retry, until  # noqa: E402

TARGET = Path("/mnt")  # in this test's mount namespace
CLASSES = {"kept": "local", "erased": "erased", "secret": "secret"}  # by claim
SECRETS = "backup: {passphrase: twelve letters or more}\nencryption: {recovery_passphrase: the first recovery passphrase}\n"


class Host(hosts.Hosts):
    def __init__(self) -> None:
        super().__init__(1)
        self.image = Path(self.dir, "bulk.img")
        self.config = f"{SECRETS}storage: {{data_disks: {{bulk: {{mount_point: {self.dir}/bulk}}, huge: {{mount_point: {self.dir}/huge}}}}}}\n"
        self.backed_up = ""  # what LIST prints

    @property
    def shop(self) -> Shop:
        return shop_of(self)

    def name(self, claim: str) -> str:
        return str(self.api().get("pvc", claim, NAMESPACE)["spec"]["volumeName"])

    def path(self, claim: str) -> Path:
        return Path(self.api().get("pv", self.name(claim))["spec"]["local"]["path"])

    def run(self, claim: str, script: str = "true") -> str:
        """In a pod of its own. Returns the volume's files afterwards."""
        self.shop.start(claim, claim)
        files = self.shop.run(claim, f"{script} && {LIST}")
        self.shop.stop(claim)
        return files

    def delete(self, claim: str) -> Path:
        path = self.path(claim)
        self.api().delete("pvc", claim, namespace=NAMESPACE)
        until(lambda: not self.api().find("pv", path.name))
        return path

    def wait_purge(self, text: str) -> None:
        until(lambda: pods.events(self.api(), "node1"), lambda said: text in said)


def beside(volume: Path) -> list[str]:
    """The directories of a volume, by their suffixes."""
    return sorted(path.name.removeprefix(volume.name) for path in volume.parent.glob(f"{volume.name}*/"))


def mount_disk(path: Path, size: int) -> None:
    image = path.with_suffix(".img")
    path.mkdir()
    image.touch()
    os.truncate(image, size)
    subprocess.run(["/sbin/mkfs.ext4", "-qF", "-b4096", "-m0", "-N20000", "-Elazy_journal_init", "-O", "encrypt", image], check=True)
    if subprocess.run(["mount", "-o", "loop", image, path]).returncode:
        raise hosts.Unsupported("this machine cannot mount ext4 from a file")


def volumes_are_backed_up(h: Host) -> None:
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=300m", "target", TARGET], check=True)
    mount_disk(Path(h.dir, "bulk"), 200 << 20)
    mount_disk(Path(h.dir, "huge"), 20 << 30)
    pods.boot(h)
    data_disks.Node(h.api()).wait_disk("bulk", "Ready")
    erased = storage_class("erased")
    del erased["metadata"]["annotations"]
    h.api().apply(erased, storage_class("secret", disk="bulk", encrypted="true"))
    for claim, name in CLASSES.items():
        h.shop.claim(claim, "8Mi", storageClassName=name)
        h.backed_up = h.run(claim, FILL)
    h.api().apply(thing("Backup", "daily", VERSION, spec={"schedule": NEVER, "volumes": {"path": str(TARGET)}}))
    h.shop.back_up("daily", *CLASSES)
    assert "replaced" not in preview(h.shop, "kept", undo=True)
    restore(h.shop, "kept", "Failed", "keeps nothing", undo=True)


def a_restore_is_undone_and_redone_in_every_class(h: Host) -> None:
    for claim in CLASSES:
        changed = h.run(claim, "rm -r /v/a/b1 && w=fig && echo content-of-$w >/v/a/name-of-$w")
        assert preview(h.shop, claim, backupName="daily")["undoable"]
        restore(h.shop, claim, backupName="daily")
        same(h.run(claim), h.backed_up)
        same(list(preview(h.shop, claim, undo=True)["replaced"]), ["time"])
        restore(h.shop, claim, undo=True)
        same(h.run(claim), changed)
        same(beside(h.path(claim)), ["", "+replaced-1+deleted"])
    restore(h.shop, "kept", undo=True)
    same(h.run("kept"), h.backed_up)


def so_is_that_of_a_path_and_other_files_stay(h: Host) -> None:
    for claim in "erased", "secret":
        before = h.run(claim)
        restore(h.shop, claim, backupName="daily", path="a")
        same(h.run(claim), h.backed_up)
        same(preview(h.shop, claim, undo=True)["replaced"]["path"], "a")
        os.sync()
        same(readable(h.image, "fig"), set())
        h.run(claim, "echo later >/v/later")
        restore(h.shop, claim, undo=True)
        same(h.run(claim, "rm /v/later"), before)


def the_undo_of_a_path_that_was_absent_removes_it(h: Host) -> None:
    before = h.run("secret")
    restore(h.shop, "secret", backupName="daily", path="a/b1")
    written = h.run("secret", "echo later >>/v/a/b1/f")
    restore(h.shop, "secret", undo=True)
    same(h.run("secret"), before)
    restore(h.shop, "secret", undo=True)
    same(h.run("secret"), written)
    restore(h.shop, "secret", "Failed", "does not have the path absent", backupName="daily", path="absent")
    same(preview(h.shop, "secret", undo=True)["replaced"]["path"], "a/b1")


def what_is_kept_is_shown_but_is_no_deleted_volume(h: Host) -> None:
    path = f"{h.path('kept')}+replaced-1+deleted"
    row = next(line.split() for line in h.shop.keelson("disk", "usage", "node1").splitlines() if path in line)
    same((row[0], row[-2]), ("replaced", "shop/kept"))
    assert "name-of-fig" in h.shop.keelson("files", "list", "node1", f"{path}/a")
    assert "replaced" not in str(h.api().get("node", "node1")["metadata"]["annotations"])
    assert "no node keeps" in h.shop.keelson("volume", "undelete", "kept", "--to", "other", "--namespace", NAMESPACE, status=1)
    h.shop.keelson("files", "remove", "node1", f"{h.path('secret')}+replaced-1+deleted", "--recursive", "--yes")
    same(beside(h.path("secret")), ["", "+replaced-2+deleted", "+replaced-3+deleted"])


def it_outlasts_a_restart_but_not_its_day(h: Host) -> None:
    described, volume = preview(h.shop, "kept", undo=True)["replaced"], h.path("erased")
    h.kill("node1")
    record = Path(f"{volume}+replaced-2+deleted.json")
    record.write_text(json.dumps({**json.loads(record.read_text()), "keptSeconds": 24 * 3600 - 1}))
    h.start("node1")
    until(lambda: beside(volume), lambda found: found == ["", "+replaced-1+deleted"])
    same(preview(h.shop, "kept", undo=True)["replaced"], described)
    assert "replaced" not in preview(h.shop, "erased", undo=True)  # not the restore before


def it_goes_with_its_volume(h: Host) -> None:
    volume = h.delete("erased")
    same(list(volume.parent.glob(f"{volume.name}*")), [])
    before = h.run("secret")
    restore(h.shop, "secret", backupName="daily")
    h.delete("secret")
    h.shop.keelson("volume", "undelete", "secret", "--namespace", NAMESPACE)
    restore(h.shop, "secret", undo=True)
    same(h.run("secret"), before)
    volume = h.delete("secret")
    retry(lambda: h.shop.keelson("volume", "purge", "secret", "--namespace", NAMESPACE, "--yes"))
    same(list(volume.parent.glob(f"{volume.name}*")), [])


def a_volume_that_was_never_used_has_nothing_to_keep(h: Host) -> None:
    h.shop.restore("new", "daily", "--source", "kept", "--size", "8Mi", "--node", "node1")
    same((h.run("new"), beside(h.path("new"))), (h.backed_up, [""]))
    assert "replaced" not in preview(h.shop, "new", undo=True)
    h.delete("new")


def it_gives_way_when_space_is_short_and_the_restore_says_so_first(h: Host) -> None:
    """The disk has about 170Mi."""
    h.shop.claim("large", "70Mi", storageClassName="secret")
    h.run("large", "yes | head -c 65000000 >/v/file && sync")
    h.shop.back_up("daily", "large")
    assert preview(h.shop, "large", backupName="daily")["undoable"]
    assert "This can be undone for a day." in h.shop.restore("large", "daily")
    assert "has needed its space" in h.shop.restore("large", "daily")
    h.wait_purge("shop/large, has been purged: another restore needed its space")
    same(beside(h.path("large")), ["", "+replaced-2+deleted"])
    h.shop.claim("other", "80Mi", storageClassName="secret")
    h.run("other")
    h.wait_purge("shop/large, has been purged: its space was needed")
    assert not preview(h.shop, "large", backupName="daily").get("undoable")
    for claim in "large", "other":
        h.delete(claim)


def a_claim_that_fills_its_disk_is_told_how_large_the_backup_may_be(h: Host) -> None:
    """What is kept gives way once less than 8Gi are free."""
    h.api().apply(storage_class("huge", disk="huge"))
    h.shop.claim("wide", "17Gi", storageClassName="huge")
    h.run("wide", FILL)
    h.shop.back_up("daily", "wide")
    assert "This can be undone for a day." in h.shop.restore("wide", "daily", "--dry-run")
    subprocess.run(["fallocate", "--length", "4G", f"{h.dir}/huge/other"], check=True)
    free = shutil.disk_usage(f"{h.dir}/huge").free >> 20
    said = until(lambda: h.shop.restore("wide", "daily", "--dry-run"), lambda said: "only if the backup has at most" in said)
    assert abs(int(said.split("at most ")[1].split("Mi")[0]) - (free - 8192)) <= 1, said
    h.delete("wide")


# ---- another data directory ----

def a_cluster_is_restored_into_another_data_directory(h: Host) -> None:
    node, former = h.host("node1"), h.path("kept")
    h.shop.start("app", "kept")
    files = h.shop.run("app", f"echo newest >/v/top && {LIST}")
    h.shop.back_up("daily", "kept")
    h.shop.keelson("backup", "--from", "daily", f"{h.dir}/cluster.backup")
    h.kill("node1")
    h.wipe("node1")
    node.data += "-2"
    node.options += ["--restore", f"{h.dir}/cluster.backup"]
    h.start("node1")
    h.load_images()
    h.shop.restore_reaches("kept", "Succeeded")
    same(retry(lambda: h.shop.run("app", LIST)), files)
    same((h.path("kept"), former.exists(), beside(Path(node.data, "volumes", former.name))), (former, False, [""]))


def its_volume_is_backed_up_repaired_and_deleted_there(h: Host) -> None:
    volume = Path(h.host("node1").data, "volumes", h.name("kept"))
    files = h.shop.run("app", f"echo moved >/v/top && {LIST}")
    h.shop.back_up("daily", "kept")
    h.shop.keelson("volume", "export", "kept", f"{h.dir}/kept.tar", "--consistent", "--namespace", NAMESPACE)
    assert "b1" in h.shop.keelson("files", "list", "pvc/kept", "a", "--namespace", NAMESPACE)
    assert any(line.split()[-2:] == ["shop/kept", str(volume)] for line in h.shop.keelson("disk", "usage", "node1").splitlines())
    assert "is using the volume" in h.shop.keelson("volume", "import", "kept", f"{h.dir}/kept.tar", "--namespace", NAMESPACE, "--yes", status=1)
    h.shop.stop("app")
    changed = h.run("kept", "rm /v/top")
    restore(h.shop, "kept", backupName="daily")
    same(h.run("kept"), files)
    restore(h.shop, "kept", undo=True)
    same(h.run("kept"), changed)
    h.shop.keelson("volume", "import", "kept", f"{h.dir}/kept.tar", "--namespace", NAMESPACE, "--yes")
    same((volume / "top").read_text(), "moved\n")
    h.shop.claim("clone", "8Mi", dataSource={"kind": "PersistentVolumeClaim", "name": "kept"})
    h.run("clone", "grep -q moved /v/top")
    h.delete("kept")
    same(beside(volume), ["+deleted", "+replaced-2+deleted"])
    h.shop.keelson("volume", "undelete", "kept", "--namespace", NAMESPACE)
    h.run("kept", "grep -q moved /v/top")


def a_path_that_was_not_provisioned_is_refused(h: Host) -> None:
    directory, model = Path(h.dir, "elsewhere/foreign"), h.api().get("pv", h.name("kept"))
    directory.mkdir(parents=True)
    (directory / "file").write_text("stays")
    h.api().apply({"apiVersion": "v1", "kind": "PersistentVolume",
                   "metadata": {"name": "foreign", "labels": model["metadata"]["labels"], "annotations": model["metadata"]["annotations"]},
                   "spec": {**model["spec"], "local": {"path": str(directory)}, "claimRef": {"namespace": NAMESPACE, "name": "foreign"}}})
    h.shop.claim("foreign", "8Mi", volumeName="foreign")
    restore(h.shop, "foreign", "Failed", "volumes are created below", backupName="daily", source={"name": "kept"})
    restore(h.shop, "foreign", "Failed", "has not provisioned", undo=True)
    same((os.listdir(directory.parent), os.listdir(directory)), (["foreign"], ["file"]))
    h.api().delete(BACKUPS, "daily")


hosts.enter_namespace()
sys.exit(hosts.run(Host(), [(step.__name__.replace("_", " "), step) for step in (
    volumes_are_backed_up, a_restore_is_undone_and_redone_in_every_class, so_is_that_of_a_path_and_other_files_stay,
    the_undo_of_a_path_that_was_absent_removes_it, what_is_kept_is_shown_but_is_no_deleted_volume, it_outlasts_a_restart_but_not_its_day,
    it_goes_with_its_volume, a_volume_that_was_never_used_has_nothing_to_keep, it_gives_way_when_space_is_short_and_the_restore_says_so_first,
    a_claim_that_fills_its_disk_is_told_how_large_the_backup_may_be,
    a_cluster_is_restored_into_another_data_directory, its_volume_is_backed_up_repaired_and_deleted_there, a_path_that_was_not_provisioned_is_refused)]))
