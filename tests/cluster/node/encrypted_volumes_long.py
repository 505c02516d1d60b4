#!/usr/bin/env python3
"""docs/storage/encrypted-volumes.md on a Linux host. The data directory and a data disk are ext4 images."""

import fcntl
import http.client
import os
import re
import ssl
import struct
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import encrypted_volumes  # noqa: E402
import hosts  # noqa: E402
import pages  # noqa: E402
import pods  # noqa: E402
import stolen_disk  # noqa: E402
from encrypted_volumes import PAGE, readable, storage_class  # noqa: E402
from pods import same, thing  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

MACHINE, RESCUE_PORT = "machine.keelson.dev/v1alpha1", 10270
FIRST, SECOND, THIRD = (f"the {n} recovery passphrase" for n in ("first", "second", "third"))
FS_IOC_REMOVE_ENCRYPTION_KEY = 0xC0406618


class Host(hosts.Hosts):
    volume: pods.Object
    tpm: stolen_disk.Tpm

    def __init__(self) -> None:
        super().__init__(1, options=("--rescue-listen", f"0.0.0.0:{RESCUE_PORT}"))
        self.data, self.bulk, self.old = Path(self.host("node1").data), Path(self.dir, "bulk"), Path(self.dir, "old")
        self.images = {path: Path(self.dir, f"{path.name}.img") for path in (self.data, self.bulk, self.old)}
        self.disks = f"data_disks: {{bulk: {{mount_point: {self.bulk}}}, old: {{mount_point: {self.old}}}}}"
        self.config = f"storage: {{{self.disks}}}\n"
        self.shell = pages.Shell(self.dir)
        self.shell.env.update(KUBECONFIG=self.kubeconfig("node1"), NODE="node1")

    @property
    def node(self) -> encrypted_volumes.Node:
        return encrypted_volumes.Node(self.api())

    def format(self, path: Path, mib: int, features: str) -> None:
        path.mkdir(parents=True, exist_ok=True)
        with self.images[path].open("wb") as f:
            f.truncate(mib << 20)
        subprocess.run(["/sbin/mkfs.ext4", "-qF", "-b4096", "-m0", "-O", features, self.images[path]], check=True)
        if subprocess.run(["mount", "-o", "loop", self.images[path], path]).returncode:
            raise hosts.Unsupported("this machine cannot mount ext4 from a file")

    def reboot(self, encryption: str, storage: str = "", wait: bool = True) -> None:
        """A copy of an image is another file system, of which the kernel has no key."""
        if self.host("node1").running:
            self.kill("node1")
        os.sync()
        for path, image in self.images.items():
            subprocess.run(["sh", "-ec", 'umount -l "$1"; cp --sparse=always "$0" "$0.new"; mv "$0.new" "$0"; mount -o loop "$0" "$1"',
                            image, path], check=True)
        self.config = f"storage: {{{storage}{self.disks}}}\nencryption: {{{encryption}}}\n"
        self.write_config("node1", f"endpoint: {self.host('node1').api}\n")
        self.start("node1", wait=wait)

    def keelson(self, words: str) -> str:
        return self.shell.script(f"keelson {words}")

    def fails(self, words: str, message: str) -> None:
        said = self.shell.script(f"if keelson {words}; then false; fi")
        assert message in said, said

    def wait_health(self, text: str, present: bool = True) -> None:
        until(lambda: self.keelson("health || true"), lambda said: (text in said) == present)

    def restart_pod(self, claim: str, word: str) -> None:
        self.api().delete("pod", claim)
        self.node.use(claim)
        self.node.check(claim, word)

    def path(self, claim: str) -> Path:
        return Path(self.node.volume(claim)["spec"]["local"]["path"])

    def check_unreadable(self, *words: str) -> None:
        os.sync()
        same([readable(image, *words) for image in self.images.values()], [set()] * 3)

    def rescue(self, path: str, passphrase: str) -> tuple[int, str]:
        def call(method: str, target: str, token: str, body: str = "") -> tuple[int, str]:
            connection = http.client.HTTPSConnection(self.host("node1").address, RESCUE_PORT, context=ssl._create_unverified_context(), timeout=DEADLINE)
            connection.request(method, target, body.encode(), {"Authorization": f"Bearer {token}"})
            response = connection.getresponse()
            return response.status, response.read().decode(errors="replace")

        retry(lambda: call("GET", "/", ""), errors=(OSError,))
        if not self.token:
            code = until(lambda: re.findall(r"login-code=(\S+)", self.log("node1", 100_000)[self.started:]))[-1]
            status, self.token = call("POST", "/session", code, passphrase)
            same(status, 200)
        return call("GET", f"/files/content?path={path}", self.token)

    def start(self, name: str = "node1", wait: bool = True) -> None:
        self.token = ""
        self.started = len(self.log(name, 100_000)) if os.path.exists(self.host(name).log) else 0
        super().start(name, wait)


def a_node_that_cannot_encrypt_says_why_and_creates_nothing(h: Host) -> None:
    h.format(h.data, 1024, "encrypt")
    h.format(h.bulk, 200, "encrypt")
    h.format(h.old, 100, "^encrypt")
    pods.boot(h)
    h.shell.run(PAGE, "Turn it on")
    h.node.wait_disk("bulk", "Ready")
    h.node.apply(storage_class("bulk", disk="bulk", encrypted="true"), storage_class("old", disk="old", encrypted="true"),
                 storage_class("typo", encrypted="yes"))
    for claim, name in ("a", "encrypted"), ("typo", "typo"):
        h.node.claim(claim, name)
        h.node.start(claim, claim)
    h.node.wait_event("typo", 'encrypted must be "true" or "false"')
    h.node.wait_event("a", "VolumeEncryptionFailed persistentvolumeclaim/a")
    h.node.wait_failed_mount("a", "its disk has no open key")
    h.wait_health("neither a TPM nor a recovery passphrase")
    same(os.listdir(h.data / "volumes"), [])


def with_a_passphrase_only_clear_volumes_can_be_read_from_the_disk(h: Host) -> None:
    h.reboot(f"recovery_passphrase: {FIRST}")
    h.node.wait_running("a")
    h.shell.script("echo content-of-fig >name-of-fig; tar -cf fig.tar name-of-fig")
    h.keelson("volume import first fig.tar --size 8Mi --storage-class bulk")  # before its disk has a key
    for claim, name in ("b", "bulk"), ("clear", "local"):
        h.node.claim(claim, name)
        h.node.use(claim)
    for claim, word in ("a", "apple"), ("b", "banana"), ("clear", "cherry"):
        h.node.fill(claim, word)
    h.check_unreadable("apple", "banana", "fig")
    same(len(readable(h.images[h.data], "cherry")), 3)
    same(dict(line.split() for line in h.shell.run(PAGE, "List encrypted volumes").splitlines()[1:]),
         {"a": "true", "b": "true", "first": "true", "clear": "<none>"})
    assert "FailedMount" not in pods.events(h.api(), "b")
    h.wait_health("encryption of volumes", present=False)


def a_file_system_without_the_feature_is_refused(h: Host) -> None:
    h.node.claim("old", "old")
    h.node.start("old", "old")
    h.node.wait_event("old", "run tune2fs -O encrypt")
    h.node.wait_failed_mount("old", "cannot encrypt")
    same(os.listdir(h.path("old").parent), [".data-disk"])
    h.api().delete("pod", "old")
    h.api().delete("pvc", "old")
    h.wait_health("tune2fs", present=False)


def root_in_a_pod_cannot_take_the_key_away(h: Host) -> None:
    key_id = (h.data / "volumes/.volume-key-id").read_bytes()
    fd = os.open(h.path("a"), os.O_RDONLY)
    try:
        fcntl.ioctl(fd, FS_IOC_REMOVE_ENCRYPTION_KEY, struct.pack("=II32s24x", 2, 0, key_id))
    except OSError as error:
        same(error.strerror, "Required key not available")
    else:
        raise AssertionError("the key was removed")
    finally:
        os.close(fd)


def copies_imports_and_deleted_volumes_stay_encrypted(h: Host) -> None:
    h.keelson("volume export b b.tar --consistent")
    h.node.claim("clone", "local", source="b")  # another disk, and a class in clear text
    h.node.use("clone")
    h.node.check("clone", "banana")
    h.api().delete("pod", "b")
    h.api().patch("pv", h.path("b").name, {"metadata": {"annotations": {encrypted_volumes.ENCRYPTED: None}}})  # the directory decides too
    h.keelson("volume import b b.tar --yes")
    h.keelson("volume export b b.tar --consistent")
    h.node.use("b")
    h.node.check("b", "banana")
    directory = h.path("clone")
    h.api().delete("pod", "clone")
    h.api().delete("pvc", "clone")
    until(lambda: not h.api().find("pv", directory.name))
    h.keelson("volume undelete clone")
    h.node.use("clone")
    h.node.check("clone", "banana")
    assert h.node.is_marked("clone")
    h.api().patch("pv", h.path("b").name, {"metadata": {"annotations": {encrypted_volumes.ENCRYPTED: "true"}}})
    h.check_unreadable("banana")


def back_up(h: Host, name: str, claim: str, phase: str) -> dict[str, Any]:
    Path(h.dir, "target").mkdir(exist_ok=True)
    h.node.apply(thing("Backup", name, MACHINE, spec={"plain": True, "volumes": {"path": f"{h.dir}/target"}}))
    claims = until(lambda: h.api().get("backups.machine.keelson.dev", name).get("status", {}).get("volumes", {}).get("claims", []),
                   lambda found: any(c["name"] == claim and c["phase"] == phase for c in found))
    return next(c for c in claims if c["name"] == claim)


def a_backup_and_its_restore_leave_nothing_readable(h: Host) -> None:
    back_up(h, "once", "a", "Succeeded")
    h.node.run("a", "rm -r /v/*")
    h.api().delete("pod", "a")
    h.keelson("volume restore a --from once --yes")
    h.node.use("a")
    h.node.check("a", "apple")
    h.keelson("volume restore again --source a --from once --size 8Mi --storage-class local")
    assert h.node.is_marked("again")
    h.check_unreadable("apple", "banana")


def an_existing_volume_is_encrypted_by_an_import(h: Host) -> None:
    h.api().delete("pod", "clear")
    h.api().patch("pv", h.path("clear").name, {"metadata": {"annotations": {encrypted_volumes.ENCRYPTED: "true"}}})
    h.node.start("refused", "clear")
    h.node.wait_failed_mount("refused", "should be encrypted, but is in clear text")
    h.api().delete("pod", "refused")
    h.shell.env["CLAIM"] = "clear"
    h.shell.run(PAGE, "Encrypt an existing volume")
    h.node.use("clear")
    h.node.check("clear", "cherry")
    h.node.run("clear", "rm -r /v/*")
    h.node.fill("clear", "date")
    h.check_unreadable("date")


def the_rescue_page_takes_a_passphrase_that_has_left_the_configuration(h: Host) -> None:
    path = h.path("b")
    h.reboot("")
    same(h.rescue(f"{path}/hard", FIRST), (200, "content-of-banana\n"))


def a_tpm_replaces_the_key_on_the_disk_and_a_damaged_copy_is_repaired(h: Host) -> None:
    until(lambda: h.node.get("nodemachine", "node1")["status"]["encryption"]["clear"], lambda clear: "volume-key" in clear)
    key = h.path("b").parent / ".volume-key"
    key.write_bytes(bytes(len(key.read_bytes())))
    h.tpm = stolen_disk.Tpm(os.path.join(h.dir, "tpm"))
    h.host("node1").options += ["--tpm", h.tpm.socket]
    h.reboot(f"recovery_passphrase: {FIRST}")
    until(lambda: not (h.data / "volume-key").exists())
    same(key.read_bytes(), Path(f"{key}-copy").read_bytes())
    h.reboot("", "encrypt: true, ")  # only the TPM opens them now
    h.restart_pod("b", "banana")
    h.node.until(lambda: h.node.get("node", "node1")["metadata"]["annotations"], lambda a: a["machine.keelson.dev/encrypt-volumes"] == "true")
    h.node.claim("default", "local")
    h.node.use("default")
    h.node.fill("default", "elder")
    assert h.node.is_marked("default")
    h.check_unreadable("elder")


def the_disks_follow_a_new_passphrase(h: Host) -> None:
    before = h.node.stored_keys(str(h.bulk))
    h.node.apply(thing("NodeConfiguration", "passphrase", MACHINE, spec={"nodeName": "node1", "config": {"encryption": {"recovery_passphrase": SECOND}}}))
    until(lambda: h.node.stored_keys(str(h.bulk)) > before)
    h.volume = h.node.volume("b")


def the_rescue_page_of_a_locked_node_opens_them_with_the_passphrase(h: Host) -> None:
    path = h.path("b")
    h.kill("node1")
    h.tpm.clear()
    h.reboot("", wait=False)
    until(lambda: "sealed by the TPM" in h.log("node1", 100_000)[h.started:])
    assert "hard" not in os.listdir(path)
    same(h.rescue(f"{path}/hard", SECOND), (200, "content-of-banana\n"))


def on_another_node_the_volume_is_locked(h: Host) -> None:
    h.kill("node1")
    h.wipe("node1")
    h.reboot(f"recovery_passphrase: {THIRD}, previous_passphrase: {FIRST}")
    h._clients.clear()
    h.api().wait_condition("node", "node1")
    h.load_images()
    h.node.adopt(h.volume, "b")
    h.node.start("b", "b")
    h.node.wait_failed_mount("b", "is encrypted and locked")
    path = h.path("b")
    h.node.apply(pods.pod("by-path", volume={"hostPath": {"path": str(path)}}, nodeName="node1"))
    h.node.wait_event("by-path", "is encrypted and locked")
    h.api().delete("pod", "by-path")
    until(lambda: h.keelson("health || true"), lambda said: re.search(r"Problem: node1 has locked volumes \(.*default/b", said))
    h.wait_health("Set encryption.previous_passphrase")
    for words in "volume export b locked.tar", "volume export b locked.tar --consistent", "files list pvc/b":
        h.fails(words, "is encrypted and locked")
    assert "is encrypted and locked" in back_up(h, "locked", "b", "Failed")["message"]
    h.api().delete("backups.machine.keelson.dev", "locked")


def the_previous_passphrase_is_needed_only_once(h: Host) -> None:
    (h.shell.dir / "old-passphrase.txt").write_text(f"{SECOND}\n")
    h.shell.run(PAGE, "Move a disk to another node")
    h.node.wait_running("b")
    h.node.check("b", "banana")
    until(lambda: h.node.stored_keys(str(h.bulk)))
    h.wait_health("locked volumes", present=False)
    h.shell.check_all_run("tests/cluster/node/encrypted_volumes_long.py")
    h.kill("node1")
    h.wipe("node1")
    h.reboot(f"recovery_passphrase: {THIRD}")
    until(lambda: "hard" in os.listdir(h.volume["spec"]["local"]["path"]))


def the_tpm_alone_opens_nothing_for_the_rescue_page(h: Host) -> None:
    h.kill("node1")
    h.wipe("node1")
    h.reboot(f"previous_passphrase: {THIRD}")
    path = h.volume["spec"]["local"]["path"]
    until(lambda: "hard" in os.listdir(path))
    (h.data / "lost+found").mkdir()
    for wanted, message in (f"{path}/hard", "no recovery passphrase to open it"), (f"{h.data}/lost%2Bfound", "lost+found can hold keys"):
        status, said = h.rescue(wanted, "")
        assert status == 403 and message in said, (status, said)
    h.check_unreadable("banana")


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Host(), [(step.__name__.replace("_", " "), step) for step in (
        a_node_that_cannot_encrypt_says_why_and_creates_nothing, with_a_passphrase_only_clear_volumes_can_be_read_from_the_disk,
        a_file_system_without_the_feature_is_refused, root_in_a_pod_cannot_take_the_key_away, copies_imports_and_deleted_volumes_stay_encrypted,
        a_backup_and_its_restore_leave_nothing_readable, an_existing_volume_is_encrypted_by_an_import,
        the_rescue_page_takes_a_passphrase_that_has_left_the_configuration,
        a_tpm_replaces_the_key_on_the_disk_and_a_damaged_copy_is_repaired, the_disks_follow_a_new_passphrase,
        the_rescue_page_of_a_locked_node_opens_them_with_the_passphrase, on_another_node_the_volume_is_locked,
        the_previous_passphrase_is_needed_only_once, the_tpm_alone_opens_nothing_for_the_rescue_page)]))
