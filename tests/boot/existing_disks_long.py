#!/usr/bin/env python3
# timeout: 3000
"""docs/storage/existing-disks.md on the appliance, with all five file systems. Each step builds on the last."""

import hashlib
import os
import re
import struct
import subprocess
import sys
import time
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import data_disks  # noqa: E402
import pages  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Disk, Pc, run  # noqa: E402
from pods import Object, same  # noqa: E402
from waiting import retry  # noqa: E402

PAGE = "docs/storage/existing-disks.md"
FIVE = {"photos": "ext4", "xfs": "xfs", "btrfs": "btrfs", "exfat": "exfat", "ntfs": "ntfs"}
OTHERS = ("twin1", "twin2", "pool1", "pool2", "asleep", "damaged", "fast", "crashed", "dirty", "data", "half", "last")
PARTITIONED = ("photos", "half", "last")
FAILING = ("failing-xfs", "failing-ext4")
REFUSED: dict[str, Object] = {
    "twins": {"label": "Twin"}, "pool": {"label": "Pool"}, "data": {"label": "KEELSON-DATA"}, "half": {"label": "Half"},
    **{name: {"label": name.title(), "writable": True} for name in ("asleep", "damaged", "fast", "crashed", "dirty")}}
POLL_S = 60  # core/machine/agent/existing_disks.c
ABSENT = "is not mounted; see status.existingDisks"
os.environ["LC_ALL"] = "C.UTF-8"


class Machine(Pc):
    def __init__(self) -> None:
        super().__init__(Path(cluster.BUILD, "test-existing-disks"))
        self.system = self.flash("node1", 2048)
        self.node = data_disks.Node(self.api(), 300)
        self.shell = pages.Shell(str(self.dir))
        self.shell.env["KUBECONFIG"] = str(self.kubeconfig())
        self.digests: dict[str, str] = {}

    def image(self, name: str, mib: int = 0) -> Path:
        path = self.dir / f"{name}.img"
        if mib:
            path.touch()
            os.truncate(path, mib * MIB)
        return path

    def device(self, name: str) -> str:
        sectors = ",logical_block_size=4096,physical_block_size=4096" * (name == "xfs")
        return f"scsi-hd,id={name}-device,serial={name.upper()}{sectors}"

    def boot(self, *names: str) -> None:
        disks = " ".join(Disk(self.image(name)).drive(self.device(name)) for name in names)
        self.launch(f"{self.system.drive('virtio-blk-pci')} -device virtio-scsi-pci {disks}")
        self.wait_ready()

    def attach(self, name: str) -> None:
        self.monitor(f"drive_add 0 id={name},file={self.image(name)},format=raw,if=none,cache=unsafe")
        self.monitor(f"device_add {self.device(name)},drive={name}")

    def digest(self, name: str) -> str:
        with self.image(name).open("rb") as f:
            return hashlib.file_digest(f, "sha1").hexdigest()

    def protect(self, *names: str) -> None:
        self.digests = {name: self.digest(name) for name in names}

    def check_untouched(self) -> None:
        same({name: self.digest(name) for name in self.digests}, self.digests)

    def probe(self, name: str) -> dict[str, str]:
        said = run("blkid", "-p", "-d", "-o", "export", "-O", str(MIB * (name in PARTITIONED)), self.image(name))
        return {key.lower(): value for key, value in (line.split("=", 1) for line in said.splitlines()) if key in ("TYPE", "UUID", "LABEL")}

    def status(self, member: str, key: str) -> dict[str, Object]:
        return {d[key]: d for d in self.node.get("nodemachine", "node1").get("status", {}).get(member, [])}

    def wait_disk(self, name: str, phase: str, message: str = "", writable: bool = False) -> Object:
        return dict(self.node.until(lambda: self.status("existingDisks", "name").get(name, {}), lambda d: (
            d.get("phase"), d.get("writable", False)) == (phase, writable) and message in d.get("message", "")))

    def configure(self, writable: bool, **more: Object) -> None:
        five = {name: {"uuid": self.probe(name)["uuid"].swapcase(), "writable": writable} for name in FIVE}
        five["photos"] = {"label": "Photos", "writable": writable}
        self.api().patch("nodeconfiguration", "node1-existing-disks", {"spec": {"config": {"storage": {"existing_disks": {**five, **more}}}}})

    def start_pod(self, name: str, claim: str) -> None:
        user = 1000 if claim in ("exfat", "ntfs") else 0
        self.node.apply(pods.pod(name, volume={"persistentVolumeClaim": {"claimName": claim}}, nodeName="", securityContext={"runAsUser": user}))

    def count_reads(self, name: str) -> int:
        said = run(Path(cluster.TOP, "qemu/monitor"), "qmp", "human-monitor-command", "command-line=info blockstats", cwd=self.dir)
        return int(re.findall(f"{name}: .*?rd_operations=(\\d+)", said)[0])

    def wait_restarted(self, name: str, count: int) -> None:
        self.node.until(lambda: self.node.get("pod", name)["status"]["containerStatuses"][0], lambda c: c["restartCount"] >= count and c["ready"])

    def add_volume(self, name: str, path: str) -> None:
        volume, claim = (self.node.get(kind, "photos")["spec"] for kind in ("pv", "pvc"))
        self.node.apply(pods.thing("PersistentVolume", name, spec={**volume, "claimRef": {"namespace": "default", "name": name}, "local": {"path": path}}),
                        pods.thing("PersistentVolumeClaim", name, spec={**claim, "volumeName": name}))


def write_at(image: Path, offset: int, content: bytes) -> None:
    with image.open("r+b") as f:
        f.seek(offset)
        f.write(content)


def leave_log_in_use(image: Path, version: tuple[int, int]) -> None:
    """The start of a restart page, as Windows leaves it. mkntfs fills the log with ones."""
    header = struct.pack("<4sHHQIIHhh", b"RSTR", 30, 9, 0, 4096, 4096, 48, version[1], version[0])
    write_at(image, image.read_bytes().index(b"\xff" * (128 << 10)), header.ljust(48, b"\0") + struct.pack("<QHHHH", 1, 1, 0xFFFF, 0, 0))


def make_raid_members(m: Machine) -> None:
    """Both disks end with md's metadata 1.0. On `last`, it is that of the second partition."""
    for name, table in ("half", "1M,8M\n"), ("last", "1M,8M\n9M,\n"):
        run("sfdisk", "-q", m.image(name, 16), input=f"label: dos\n{table}")
        run("mkfs.ext4", "-qF", "-L", name.title(), "-E", f"offset={MIB}", m.image(name), "8M")
        write_at(m.image(name), 16 * MIB - 8192, bytes.fromhex("fc4e2ba9"))


def make_disks(m: Machine) -> None:
    files = m.dir / "files"
    files.mkdir()
    (files / "old").write_text("from before\n")
    (files / "link").symlink_to("/state")
    run("sfdisk", "-q", m.image("photos", 66), input="label: gpt\n1M,64M\n")
    run("mkfs.ext4", "-qF", "-L", "Photos", "-d", files, "-E", f"offset={MIB}", m.image("photos"), "64M")
    run("mkfs.xfs", "-q", "-s", "size=4096", "-L", "Bücher", m.image("xfs", 300))
    run("mkfs.btrfs", "-q", "--csum", "xxhash", "-L", "Bücher", m.image("btrfs", 128))
    run("mkfs.btrfs", "-q", "-L", "Pool", m.image("pool1", 128), m.image("pool2", 128))
    for name, label in ("exfat", "Bücher"), ("twin1", "Twin"):
        run("mkfs.exfat", "-L", label, m.image(name, 16))
        run("tune.exfat", "-I", f"0x{label.encode().hex()[:8]}", m.image(name))  # mkfs takes it from the time
    Disk(m.image("twin1")).copy("twin2")
    for name, label in ("ntfs", "Bücher📷"), *((name, name.title()) for name in ("asleep", "fast", "crashed", "dirty")):
        run("mkntfs", "-FQq", "-L", label, m.image(name, 16))
        run("ntfslabel", f"--new-serial={name.encode().hex():a<16}", m.image(name))
    (files / "hiberfil.sys").write_bytes(b"HIBR".ljust(8192, b"\0"))
    run("ntfscp", m.image("asleep"), files / "hiberfil.sys", "hiberfil.sys")
    run("ntfscp", m.image("ntfs"), files / "old", "old")
    leave_log_in_use(m.image("fast"), (2, 0))
    leave_log_in_use(m.image("crashed"), (1, 1))
    run("ntfsfix", m.image("dirty"))
    make_raid_members(m)
    run("mkfs.xfs", "-q", "-L", "failing-xfs", m.image("failing-xfs", 300))
    run("mkfs.ext4", "-qF", "-L", "failing-ext4", m.image("failing-ext4", 16))
    run("mkfs.ext4", "-qF", "-L", "KEELSON-DATA", m.image("data", 16))
    run("mkfs.ext4", "-qF", "-L", "Damaged", m.image("damaged", 16))
    run("debugfs", "-wR", "ssv state 3", m.image("damaged"))


def the_node_lists_what_blkid_finds_and_loads_no_driver(m: Machine) -> None:
    make_disks(m)
    m.protect(*FIVE, *OTHERS)
    m.boot(*FIVE, *OTHERS)
    m.load_images("busybox")
    found = m.node.until(lambda: m.status("diskContents", "serial"), lambda found: len(found) == len(m.digests))
    same(found["LAST"]["type"], "linux_raid_member")
    names = set(m.digests) - {"last"}
    same({name: {key: found[name.upper()][key] for key in ("type", "uuid", "label")} for name in names}, {name: m.probe(name) for name in names})
    assert "Photos" in m.shell.run(PAGE, "1. Find the file system")
    m.node.apply(pods.pod("modules", nodeName="node1"))
    m.node.wait_running("modules")
    loaded = m.node.run("modules", "cut -d' ' -f1 /proc/modules").split()
    assert "ext4" in loaded and not {"xfs", "btrfs", "exfat", "ntfs", "ntfs3"} & set(loaded), loaded


def a_pod_reads_the_disk_and_nothing_else(m: Machine) -> None:
    m.shell.run(PAGE, "2. Mount it")
    m.shell.run(PAGE, "3. Use it")
    m.start_pod("photos", "photos")
    m.add_volume("link", "/state/existing/photos/link")
    m.start_pod("link", "link")
    m.node.wait_running("photos")
    same(m.node.run("photos", "cat /v/old"), "from before\n")
    assert "Read-only file system" in m.node.run("photos", "touch /v/new 2>&1 || true")
    m.node.wait_failed_mount("link", "leads off the existing disk photos")
    m.k("delete", "pod", "link", "modules")


def a_writable_mount_waits_for_the_pods_of_the_earlier_one(m: Machine) -> None:
    m.shell.run(PAGE, "Let pods write")
    m.wait_disk("photos", "Refused", "Delete the pods", writable=True)
    assert "Delete the pods" in m.shell.run(PAGE, "When it is not ready")
    m.check_untouched()
    m.k("delete", "pod", "photos")
    m.wait_disk("photos", "Ready", writable=True)


def all_five_are_written_and_what_is_unsafe_is_refused(m: Machine) -> None:
    m.digests = {name: m.digests[name] for name in OTHERS}
    m.configure(True, **REFUSED, last={"label": "Last"})
    for name in FIVE:
        if name != "photos":
            m.add_volume(name, f"/state/existing/{name}")
        m.start_pod(name, name)
    for name, kind in FIVE.items():
        same(m.wait_disk(name, "Ready", writable=True)["type"], kind)
    for name in FIVE:
        m.node.wait_running(name)
        m.node.run(name, f"echo {name} >/v/Größe")
    same(m.node.run("ntfs", "echo more >>/v/old; cat /v/old"), "from before\nmore\n")
    m.wait_disk("twins", "Refused", "both /dev/sd")
    m.wait_disk("data", "Refused", "it is a data disk")
    m.wait_disk("half", "Refused", "member of a RAID array")
    m.wait_disk("last", "Ready")
    m.wait_disk("pool", "Refused", "on several devices")
    for name in "asleep", "fast":
        m.wait_disk(name, "Refused", "Windows is hibernated", writable=True)
    for name in "damaged", "crashed", "dirty":
        m.wait_disk(name, "Refused", "needs a check", writable=True)
    m.stop()
    m.check_untouched()
    run("e2fsck", "-fn", f"{m.image('photos')}?offset={MIB}")
    for check in ("xfs_repair", "-nf", "xfs"), ("btrfs", "check", "btrfs"), ("fsck.exfat", "-n", "exfat"), ("ntfsls", "-a", "ntfs"):
        run(*check[:2], m.image(check[2]))


def the_power_fails_while_all_five_are_dirty(m: Machine) -> None:
    def says(*argv: str | Path) -> str:
        return subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False).stdout

    def stop_dirty() -> None:
        m.monitor("cont")
        for name in FIVE:
            m.node.run(name, "dd if=/dev/urandom of=/v/log-$(cat /proc/sys/kernel/random/uuid) bs=4k count=1 conv=fsync 2>&1")
        m.monitor("stop")
        assert "needs_recovery" in says("dumpe2fs", "-h", f"{m.image('photos')}?offset={MIB}")
        assert "<DIRTY>" in says("xfs_logprint", "-t", m.image("xfs"))
        assert "log_root\t\t0\n" not in says("btrfs", "inspect-internal", "dump-super", m.image("btrfs"))
        assert m.image("exfat").read_bytes()[106] & 2

    m.boot(*FIVE)
    for name in FIVE:
        m.wait_restarted(name, 1)
    retry(stop_dirty, 300)
    m.kill()
    run("ntfsfix", m.image("ntfs"))  # sets the dirty flag, which Linux clears when it syncs
    assert "scheduled for check" in says("ntfsls", m.image("ntfs"))


def while_they_are_absent_pods_wait(m: Machine) -> None:
    m.protect(*FIVE, *OTHERS)
    m.boot(*OTHERS)
    m.wait_disk("photos", "Missing", writable=True)
    m.node.apply(pods.pod("host-path", volume={"hostPath": {"path": "/state/existing/xfs", "type": "DirectoryOrCreate"}}, nodeName="node1"))
    m.start_pod("waiting", "photos")
    m.node.wait_failed_mount("waiting", ABSENT)
    m.node.wait_failed_mount("host-path", ABSENT)
    for name in FIVE:
        m.node.wait_event(name, f"the existing disk {name} {ABSENT}")
    health = subprocess.run([m.binary, "health", "--kubeconfig", m.kubeconfig()], capture_output=True, text=True, check=False)
    assert health.returncode and "the existing disk photos is Missing" in health.stdout, health


def read_only_mounts_leave_dirty_logs_as_they_are(m: Machine) -> None:
    m.configure(False, twins={"serial": "TWIN2"}, asleep={"writable": False}, damaged={"writable": False},
                **{name: {"label": name, "writable": True} for name in FAILING})
    m.wait_disk("photos", "Missing")
    for name in FIVE:
        m.attach(name)
    for name in FIVE:
        m.wait_disk(name, "Ready", "" if name == "xfs" else "not unmounted cleanly")
        m.wait_restarted(name, 2)
        same(m.node.run(name, "cat /v/Größe"), f"{name}\n")
    for name in "asleep", "damaged":
        m.wait_disk(name, "Ready")
    same(m.wait_disk("twins", "Ready")["device"], m.status("diskContents", "serial")["TWIN2"]["device"])
    m.node.wait_running("waiting")
    m.node.wait_running("host-path")


def entries_that_are_not_mounted_let_other_disks_sleep(m: Machine) -> None:
    def sleeps_through_a_poll() -> None:
        before = m.count_reads("twin1")
        time.sleep(POLL_S + 5)
        same(m.count_reads("twin1"), before)

    m.wait_disk(FAILING[0], "Missing", writable=True)
    retry(sleeps_through_a_poll, 600)


def pulled_disks_return_and_no_copy_takes_their_place(m: Machine) -> None:
    Disk(m.image("photos")).copy("copy")
    for name in FIVE:
        m.monitor(f"device_del {name}-device")
    for name in FIVE:
        m.wait_disk(name, "Missing")
        m.start_pod(f"next-{name}", name)
    m.attach("copy")
    m.wait_disk("photos", "Missing", 'on the disk "PHOTOS"')
    m.node.wait_failed_mount("next-photos", ABSENT)
    for name in FIVE:  # the earlier pods still have their mounts
        m.attach(name)
    for name in FIVE:
        m.node.wait_running(f"next-{name}")
        same(m.node.run(f"next-{name}", "cat /v/Größe"), f"{name}\n")
    device = m.wait_disk("photos", "Ready")["device"]
    m.node.until(lambda: m.status("diskContents", "device").get(device, {}), lambda found: found.get("serial") == "PHOTOS")


def file_systems_that_have_stopped_are_reported(m: Machine) -> None:
    for name in FAILING:
        m.attach(name)
        m.add_volume(name, f"/state/existing/{name}")
        m.start_pod(name, name)
    for name in FAILING:
        m.wait_disk(name, "Ready", writable=True)
        m.node.wait_running(name)
    for name in FAILING:
        m.monitor(f"drive_del {name}")  # the disk stays, and fails each request
        m.node.run(name, "! dd if=/dev/zero of=/v/file bs=4k count=1 conv=fsync 2>&1")
        m.node.run(name, "! (touch /v && sync /v) 2>&1")  # a failed read alone does not stop XFS
    for name in FAILING:
        m.wait_disk(name, "Failed", "the kernel has found errors", writable=True)


def removed_disks_are_unmounted_and_unchanged(m: Machine) -> None:
    m.k("delete", "nodeconfiguration", "node1-existing-disks")
    m.node.until(lambda: m.status("existingDisks", "name"), lambda disks: not disks)
    m.start_pod("last", "photos")
    m.node.wait_failed_mount("last", ABSENT)
    m.stop()
    m.check_untouched()
    m.shell.check_all_run("tests/boot/existing_disks_long.py")


def main() -> int:
    m = Machine()
    try:
        if all(steps.attempt(step.__name__.replace("_", " "), step, m) for step in (
                the_node_lists_what_blkid_finds_and_loads_no_driver, a_pod_reads_the_disk_and_nothing_else,
                a_writable_mount_waits_for_the_pods_of_the_earlier_one, all_five_are_written_and_what_is_unsafe_is_refused,
                the_power_fails_while_all_five_are_dirty, while_they_are_absent_pods_wait, read_only_mounts_leave_dirty_logs_as_they_are,
                entries_that_are_not_mounted_let_other_disks_sleep, pulled_disks_return_and_no_copy_takes_their_place,
                file_systems_that_have_stopped_are_reported, removed_disks_are_unmounted_and_unchanged)):
            return 0
        print("".join(f"# {line}\n" for line in m.console().splitlines()[-40:]))
        return 1
    finally:
        m.down()


if __name__ == "__main__":
    sys.exit(main())
