#!/usr/bin/env python3
# timeout: 3600
"""docs/recover/no-boot.md with the stock ISO, Chromium and kubectl. One node breaks twice: on a legacy BIOS without a TPM,
and on UEFI with one. With SCREENSHOTS=DIR, the steps leave pictures of the page and of the guest's screen there."""

import hashlib
import os
import re
import ssl
import subprocess
import sys
import tarfile
from pathlib import Path

from uefi_machine import SLOW, make_media

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "cluster/ui"))
import cluster  # noqa: E402
import incidents  # noqa: E402
import pages  # noqa: E402
import pod_exec  # noqa: E402
import steps  # noqa: E402
import stolen_disk  # noqa: E402
from pc import MIB, Disk, Pc, run  # noqa: E402
from pods import pod, same, thing  # noqa: E402
from setup_page import SetupPage  # noqa: E402
from waiting import retry, until  # noqa: E402

GUIDE, PORT = "docs/recover/no-boot.md", 10270
TPM = "-chardev socket,id=tpm0,path=tpm/socket -tpmdev emulator,id=tpm0,chardev=tpm0 -device tpm-crb,tpmdev=tpm0"
CLASSES = {"album": "local", "archive": "bulk"}  # by claim
PLACES = (*CLASSES, "host")
SECRET = "only-in-the-encrypted-volume"
PHOTO = "".join(f"{n}\n" for n in range(1, 9001))


class Machine(Pc):
    def __init__(self) -> None:
        super().__init__(Path(cluster.BUILD, "test-iso-rescue"))
        self.port = 6443  # the test has a network namespace of its own
        self.disk, self.data = Disk(self.dir / "node1.img"), Disk(self.dir / "data.img")
        self.credentials, self.downloads = self.dir / "node1/admin.kubeconfig", self.dir / "downloads"
        self.iso = make_media(self.dir, "iso")
        self.tpm: subprocess.Popen[bytes] | None = None
        self.page = SetupPage()

    def drives(self) -> str:
        return f"{self.disk.drive('virtio-blk-pci,bootindex=1')} {self.data.drive('virtio-blk-pci,serial=DATA')}"

    def boot_iso(self, drives: str, bios: bool) -> None:
        """With a TPM. The ISO stays first in the boot order."""
        self.switch_off()
        (self.dir / "tpm").mkdir(exist_ok=True)
        (self.dir / "tpm/socket").unlink(missing_ok=True)
        self.tpm = subprocess.Popen("swtpm socket --tpm2 --tpmstate dir=tpm --ctrl type=unixio,path=tpm/socket".split(), cwd=self.dir)
        until((self.dir / "tpm/socket").exists)
        self.launch(f"-device VGA {TPM} -drive id=cd,file={self.iso},format=raw,if=none,media=cdrom "
                   f"-device ide-cd,drive=cd,bootindex=0 {drives}", firmware=not bios, bios=bios, memory_mib=1024)
        self.wait(r"(?s)Reinstall or restore.* in \d ?s", SLOW)
        for key in ("down", "ret") if bios else ():
            self.monitor(f"sendkey {key}")
        self.monitor(f"hostfwd_add net0 tcp:127.0.0.1:{PORT}-10.0.2.15:{PORT}")

    def switch_off(self) -> None:
        self.kill()
        if self.tpm:
            self.tpm.terminate()
            self.tpm.wait()
        self.tpm = None

    def picture(self, name: str) -> None:
        if directory := os.environ.get("SCREENSHOTS"):
            self.monitor(f"screendump {Path(directory, name).absolute()}.png -f png")

    def code(self) -> str:
        """Of the rescue page, once the screen has the fingerprint of its certificate."""
        self.wait(r"rescue +https://10\.0\.2\.15:10270  code", SLOW)

        def shown() -> list[str]:
            served = hashlib.sha256(ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate(("127.0.0.1", PORT)))).hexdigest()
            return re.findall(rf":10270  code (\S+)\s+fingerprint {served}", self.console())
        return until(shown, also=(OSError,))[-1]

    def log_in(self, passphrase: str, outcome: str) -> None:
        self.page.fill("Code", self.code())
        self.page.fill("Recovery passphrase", passphrase)
        self.page.click("Continue")
        self.page.shows(outcome, at="h1, [role=alert]")

    @property
    def passphrase(self) -> str:
        return (self.dir / "node1/recovery-passphrase.txt").read_text().strip()

    def mtools(self, program: str, *words: str | Path) -> str:
        return run(program, "-i", f"{self.disk.path}@@{self.disk.offset('KEELSON-ESP')}", *words, env={**os.environ, "MTOOLS_SKIP_CHECK": "1"})

    def names(self, directory: str, pattern: str) -> list[str]:
        return re.findall(rf"/({pattern})/", run("debugfs", "-R", f"ls -p {directory}", self.disk.state))

    def written(self) -> list[int]:
        return [disk.path.stat().st_mtime_ns for disk in (self.disk, self.data)]

    def download(self, name: str) -> dict[str, str]:
        self.downloads.mkdir(exist_ok=True)
        (self.downloads / name).unlink(missing_ok=True)
        self.page.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(self.downloads)})
        self.page.until("const b = [...document.querySelectorAll('button')].find(b => b.ariaLabel === arguments[0]); b?.click(); return b",
                        f"Download {name}")
        until((self.downloads / name).exists, what=f"the download of {name}")
        with tarfile.open(self.downloads / name) as archive:
            return {member.name: file.read().decode() for member in archive if (file := archive.extractfile(member))}

    def reinstall(self) -> None:
        self.page.click("Reinstall and keep the volumes")
        self.page.shows("Reinstalling.", at=".notice")
        until(lambda: not self.page.texts("button[disabled]"), seconds=SLOW, what="the end of the reinstallation")
        assert self.page.texts("h1") == ["The node is reinstalled"], self.page.texts("[role=alert]")
        installed = self.wait("Keelson: installed on /dev/vda")
        self.page.picture("reinstalled")
        same(self.page.problems(), [])
        self.page.driver.get("about:blank")
        self.wait("boot ms: ", SLOW, installed.end())
        retry(lambda: self.k("wait", "--for=condition=Ready", "node/node1"), SLOW, pause=2)
        assert "no system image" not in self.console()

    def data_disk(self) -> dict[str, str]:
        return until(lambda: dict(self.api().get("nodemachine", "node1").get("status", {}).get("dataDisks", [{}])[0]),
                     lambda disk: disk.get("phase") == "Ready", SLOW)

    def apply_workload(self) -> None:
        writer = pod("writer", nodeName="", container={"volumeMounts": [{"name": name, "mountPath": f"/{name}"} for name in PLACES]})
        writer["spec"]["volumes"] = [*({"name": name, "persistentVolumeClaim": {"claimName": name}} for name in CLASSES),
                                     {"name": "host", "hostPath": {"path": "/mnt"}}]
        self.api().apply(thing("StorageClass", "bulk", "storage.k8s.io/v1", provisioner="machine.keelson.dev/local",
                             parameters={"disk": "bulk"}, volumeBindingMode="WaitForFirstConsumer"),
                       *(thing("PersistentVolumeClaim", name, spec={"storageClassName": CLASSES[name], "accessModes": ["ReadWriteOnce"],
                                                                    "resources": {"requests": {"storage": "8Mi"}}}) for name in CLASSES),
                       writer)

    def in_writer(self, script: str) -> str:
        return retry(lambda: pod_exec.run(self.api(), "writer", "sh", "-c", script), 300, pause=2)

    def pod_has_its_data(self) -> None:
        same(self.in_writer("cat " + " ".join(f"/{name}/note" for name in PLACES)).split(), list(PLACES))


def a_node_has_volumes_on_two_disks(m: Machine) -> None:
    m.flash("node1", 2048, "storage: {data_disks: {bulk: {disk: {serial: DATA}}}}\n")
    m.data.path.write_bytes(bytes(128 * MIB))
    m.launch(m.drives())
    m.wait_ready()
    m.load_images("busybox")
    m.data_disk()
    m.apply_workload()
    m.in_writer(f"for v in {' '.join(PLACES)}; do echo $v >/$v/note; seq 9000 >/$v/photo; done")
    claim = thing("PersistentVolumeClaim", "vault", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Mi"}}})
    claim["metadata"]["annotations"] = {"machine.keelson.dev/encrypted": "true"}
    m.api().apply(claim, pod("vault", nodeName="", volume={"persistentVolumeClaim": {"claimName": "vault"}}))
    retry(lambda: pod_exec.run(m.api(), "vault", "sh", "-c", f"echo {SECRET} >/v/note"), 300, pause=2)
    m.stop()
    with m.disk.path.open("rb") as f:
        assert not any(SECRET.encode() in piece for piece in iter(lambda: f.read(64 * MIB), b"")), "the volume is not encrypted"


def the_setup_page_leads_to_the_rescue_page(m: Machine) -> None:
    """keelson.yaml is invalid, the system image is gone, and a deleted file was still open"""
    (m.dir / "broken.yaml").write_text((m.dir / "node1/keelson.yaml").read_text() + "pods: [\n")
    m.mtools("mcopy", "-o", m.dir / "broken.yaml", "::keelson.yaml")
    for command in f"rm system/{m.names('system', '[^/]*img')[0]}", "write /dev/null format-99", f"write {m.dir}/broken.yaml open":
        m.disk.debugfs(command)
    subprocess.run(["e2fsck", "-fy", m.disk.state], capture_output=True)  # counts the quota
    inode = m.disk.debugfs("stat open").split()[1]
    for command in "unlink open", f"sif <{inode}> links_count 0", f"ssv last_orphan {inode}":
        m.disk.debugfs(command)
    before = m.written()
    m.boot_iso(m.drives(), bios=True)
    code = m.wait(r"(?s)setup page  https.*?code +(\S+)\s+fingerprint.*/dev/vda holds a node", SLOW)[1]
    m.code()
    m.picture("screen-bios")
    m.page.log_in("https://127.0.0.1:6443", code)
    m.page.shows("/dev/vda holds a node", at=".notice")
    m.page.picture("setup")
    m.page.driver.get(m.page.run("return document.querySelector('.notice a').href"))
    m.log_in(m.passphrase, "the node has stored format 99")
    same(m.written(), before)
    m.disk.debugfs("unlink format-99")


def an_invalid_file_still_has_the_passphrase(m: Machine) -> None:
    before = m.written()
    m.log_in("", "enter it too")
    m.log_in("another passphrase", "wrong passphrase")
    m.log_in(m.passphrase, "Rescue node1")
    for archive, name in ("default-album.tar", "album"), ("default-archive.tar", "archive"), ("host-mnt.tar", "host"):
        same(m.download(archive), {"./note": f"{name}\n", "./photo": PHOTO})
    same(m.download("default-vault.tar"), {"./note": f"{SECRET}\n"})
    m.page.shows("Log of the node's last boot", " info ", at="section")
    m.page.picture("overview")
    same(m.written(), before)


def it_starts_with_a_corrected_file_and_an_empty_store(m: Machine) -> None:
    volumes = {claim: m.page.row(f"default/{claim}").split()[1] for claim in CLASSES}
    m.page.click("Reinstall")
    broken = m.page.until("return document.querySelector('textarea')?.value")
    same(broken, (m.dir / "broken.yaml").read_text())
    m.page.click("Reinstall and keep the volumes")
    m.page.shows("not reinstalling: keelson.yaml", at="[role=alert]")
    m.page.fill("keelson.yaml", broken.replace("pods: [", "boot_partition: {remove_secrets: true}"))
    for choice in "Discard the node's copy of its NodeConfigurations", "Start with an empty store", "This is the cluster's only control plane node":
        m.page.pick(choice)
    m.page.picture("reinstall")
    m.reinstall()
    same(m.api().list("persistentvolumes"), [])
    shell = pages.Shell(str(m.dir))
    for claim, directory in ("album", "/state/volumes"), ("archive", m.data_disk()["path"]):
        shell.env.update(KUBECONFIG=str(m.kubeconfig()), NODE="node1", NAMESPACE="default", CLAIM=claim, VOLUME=volumes[claim],
                         SIZE="8Mi", CLASS=CLASSES[claim], DIRECTORY=directory)
        shell.run(GUIDE, "Start with an empty store")
    shell.check_all_run("tests/boot/iso_rescue_long.py")
    m.apply_workload()
    m.pod_has_its_data()


def its_keys_are_sealed_and_it_has_a_backup(m: Machine) -> None:
    stolen_disk.wait_protected(m.k, "node1")
    m.api().apply(thing("Backup", "local", "machine.keelson.dev/v1alpha1", spec={"encryptAtRest": True}))
    until(lambda: m.api().get("backups.machine.keelson.dev", "local").get("status", {}).get("phase") == "Ready", seconds=300)
    m.api().apply(thing("ConfigMap", "later"))
    m.stop()
    assert m.names("/", r"damaged-store-\d+")


def the_iso_serves_the_page_for_a_disk_without_a_boot_loader(m: Machine) -> None:
    """the store is corrupt too, the state partition has errors, and the data disk has a bad block"""
    m.mtools("mdeltree", "::EFI")
    for name in m.names("store", "(?:snap|log)-[^/]*"):
        m.disk.debugfs(f"zap_block -f store/{name} -o 3616 -l 6 -p 88 4")
    m.disk.debugfs("ssv state 2")
    start, path = m.data.offset("KEELSON-DATA"), ""
    for pattern in "keelson-[^/]*", "pvc-[^/]*":
        path += "/" + re.findall(rf"/({pattern})/", run("debugfs", "-R", f"ls -p {path or '/'}", f"{m.data.path}?offset={start}"))[0]
    block = int(run("debugfs", "-R", f"bmap {path}/photo 2", f"{m.data.path}?offset={start}"))
    (m.dir / "faults").write_text(f'[inject-error]\nevent = "none"\niotype = "read"\nerrno = "5"\nsector = "{start // 512 + block * 8}"\n')
    before = m.written()
    m.boot_iso(m.drives().replace(f"file={m.data.path}", f"file=blkdebug:faults:{m.data.path}"), bios=False)
    m.code()
    m.picture("screen-uefi")
    assert "it has no boot loader" in m.console() and "setup page  " not in m.console()
    m.page.driver.get(f"https://127.0.0.1:{PORT}")
    m.log_in("", "enter it too")
    m.log_in(m.passphrase, "Rescue node1")
    same(m.download("default-archive.tar")["./photo"], PHOTO[:8192] + "\0" * 4096 + PHOTO[12288:])
    m.page.shows("Incomplete", "./photo: 4096 bytes are replaced by zeros", at=".notice")
    same(m.download("default-vault.tar"), {"./note": f"{SECRET}\n"})
    m.page.download(m.downloads, "admin.kubeconfig")
    m.credentials = m.downloads / "admin.kubeconfig"
    m.page.picture("failing")
    same(m.written(), before)


def restore(m: Machine, outcome: str) -> None:
    m.page.until("""const b = [...document.querySelectorAll('tr')].find(r => r.innerText.startsWith('local'))?.querySelector('[aria-haspopup]');
                    b?.click(); return b""")
    m.page.pick("This is the cluster's only control plane node")
    m.page.click("Restore this backup")
    m.page.shows(outcome, at="dialog")


def it_is_repaired_restored_and_reinstalled(m: Machine) -> None:
    restore(m, "the state partition has errors")
    m.page.confirm("Cancel")
    m.page.click("Reinstall")
    m.page.fill("keelson.yaml", "colour: blue\n")
    m.page.click("Reinstall and keep the volumes")
    m.page.shows("not reinstalling: keelson.yaml", "colour", at="[role=alert]")
    m.page.click("Back")
    restore(m, "The backup is verified")
    m.page.picture("restored")
    m.page.confirm("Close")
    m.page.click("Reinstall")
    m.page.until("return document.querySelector('textarea')?.value.includes('imported')")
    with incidents.allowed("control ended with status 1"):
        m.reinstall()
        m.pod_has_its_data()
    assert not m.api().find("configmap", "later")
    stolen_disk.wait_protected(m.k, "node1")


def curl(m: Machine, port: int, token: str, path: str, *options: str) -> str:
    return run("curl", "-sSk", "--noproxy", "*", "--fail-with-body", "-H", f"Authorization: Bearer {token}", *options,
               f"https://127.0.0.1:{port}{path}", cwd=m.dir)


def the_setup_page_erases_a_disk_that_the_rescue_page_has_mounted(m: Machine) -> None:
    m.boot_iso(m.drives(), bios=True)
    assert "default/archive" in curl(m, PORT, curl(m, PORT, m.code(), "/session", "--data-binary", m.passphrase), "/volumes")
    token = curl(m, m.port, m.wait(r"(?s)setup page  https.*?code +(\S+)\s+fingerprint")[1], "/setup/session", "-X", "POST")
    curl(m, m.port, token, "/setup/create", "--data-binary", "name: node2")
    for name in "admin.kubeconfig", "recovery-passphrase.txt":
        curl(m, m.port, token, f"/setup/{name}")
    assert "Keelson is installed" in curl(m, m.port, token, "/setup/install?disk=/dev/vda&erase=/dev/vda", "-X", "POST")
    m.switch_off()
    assert "node2" in m.mtools("mtype", "::keelson.yaml") and not m.names("/", "volumes")


STEPS = (a_node_has_volumes_on_two_disks, the_setup_page_leads_to_the_rescue_page, an_invalid_file_still_has_the_passphrase,
         it_starts_with_a_corrected_file_and_an_empty_store, its_keys_are_sealed_and_it_has_a_backup,
         the_iso_serves_the_page_for_a_disk_without_a_boot_loader, it_is_repaired_restored_and_reinstalled,
         the_setup_page_erases_a_disk_that_the_rescue_page_has_mounted)


def main() -> int:
    m = Machine()
    try:
        if all(steps.attempt(step.__name__.replace("_", " "), step, m) for step in STEPS):
            return 0
        m.page.picture("failure")
        print("".join(f"# {line}\n" for line in m.console().splitlines()[-80:]))
        return 1
    finally:
        m.page.close()
        m.switch_off()
        m.down()


if __name__ == "__main__":
    sys.exit(main())
