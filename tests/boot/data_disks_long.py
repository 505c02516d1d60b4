#!/usr/bin/env python3
# timeout: 3000
"""docs/storage/data-disks.md on the appliance. Arguments select parts, each with a machine of its own: selection, volumes, reset."""

import json
import os
import sys
import uuid
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import data_disks  # noqa: E402
import pages  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from data_disks import PAGE  # noqa: E402
from pc import MIB, Disk, Pc, run  # noqa: E402
from pods import same  # noqa: E402

SERIAL = "WD-1234"  # of the guide
MANY = """storage:
  data_disks:
    system: {disk: /dev/vda}
    twins: {disk: {serial: "TWIN*"}}
    used: {disk: {serial: USED}}
    hidden: {disk: {serial: HIDDEN}}
    interrupted: {disk: {serial: INTERRUPTED}}
    large-sectors: {disk: {serial: NVME}}
    second-name: {disk: {serial: NVME}}
    busy: {disk: {serial: BUSY}}
    host: {mount_point: /mnt/bulk}
"""


class Machine(Pc):
    def __init__(self, name: str, config: str = "") -> None:
        super().__init__(Path(cluster.BUILD, f"test-data-disks-{name}"))
        self.system = self.flash("node1", 2048, config)
        self.node = data_disks.Node(self.api(), 240)
        self.shell = pages.Shell(str(self.dir))
        self.shell.env["KUBECONFIG"] = str(self.kubeconfig())
        self.written: dict[str, int] = {}

    def disk(self, name: str, mib: int = 80) -> Disk:
        """Blank when it is first named."""
        disk = Disk(self.dir / f"{name}.img")
        if not disk.path.exists():
            disk.path.touch()
            os.truncate(disk.path, mib * MIB)
        return disk

    def scsi(self, name: str, serial: str) -> str:
        return self.disk(name).drive(f"scsi-hd,id={name}-device,serial={serial}")

    def boot(self, devices: str = "") -> None:
        self.launch(f"{self.system.drive('virtio-blk-pci')} -device virtio-scsi-pci {devices}")
        self.wait_ready()

    def attach(self, name: str, serial: str = SERIAL) -> None:
        self.monitor(f"drive_add 0 id={name},file={self.disk(name).path},format=raw,if=none,cache=unsafe")
        self.monitor(f"device_add scsi-hd,id={name}-device,serial={serial},drive={name}")

    def detach(self, name: str) -> None:
        self.monitor(f"device_del {name}-device")

    def protect(self, *names: str) -> None:
        self.written = {name: self.disk(name).path.stat().st_mtime_ns for name in names}

    def check_untouched(self) -> None:
        same({name: self.disk(name).path.stat().st_mtime_ns for name in self.written}, self.written)

    def configure(self, heading: str, index: int | None = None) -> str:
        return self.shell.run(PAGE, heading, index)

    def start_inspector(self) -> None:
        self.node.apply(pods.pod("inspector", **pods.INSPECTOR, nodeName="node1"))
        self.node.wait_running("inspector")

    def check_file_system(self, name: str) -> None:
        disk = self.disk(name)
        same(list(disk.partitions()), ["KEELSON-DATA"])
        run("e2fsck", "-fn", f"{disk.path}?offset={disk.offset('KEELSON-DATA')}")


# ---- selection ----
def only_a_blank_disk_that_is_the_only_match_is_formatted(m: Machine) -> None:
    run("mke2fs", "-qF", m.disk("used").path)
    m.disk("hidden").write(37 * MIB + 123456, b"data")
    interrupted = uuid.uuid4()
    m.disk("interrupted").write(0, b"Keelson is formatting this disk.\n\0" + interrupted.bytes_le)
    m.disk("interrupted").write(MIB, os.urandom(8 * MIB))
    m.protect("twin1", "twin2", "used", "hidden")
    m.boot(" ".join(m.scsi(name, name.upper()) for name in (*m.written, "interrupted")) + " " +
           m.disk("nvme").drive("nvme,serial=NVME,logical_block_size=4096,physical_block_size=4096"))
    same(m.node.wait_disk("interrupted", "Ready")["id"], str(interrupted))
    same(m.node.wait_disk("large-sectors", "Ready")["device"], "/dev/nvme0n1")
    m.node.wait_disk("second-name", "Refused", '/dev/nvme0n1 is the data disk "large-sectors"')
    m.node.wait_disk("system", "Missing", "matches only the system disk")
    m.node.wait_disk("twins", "Refused", "matches 2 disks")
    m.node.wait_disk("host", "Refused", "mount_point is for Linux hosts")
    for name in "used", "hidden":
        disk = m.node.wait_disk(name, "Refused", "holds data")
        assert f"set wipe: {disk['wipeCode']}" in disk["message"], disk
    m.node.wait_event("node1", "DataDiskFormatted")
    m.check_untouched()


def a_disk_that_a_pod_has_open_is_not_formatted(m: Machine) -> None:
    m.load_images("busybox")
    m.start_inspector()
    assert "not permitted" in m.node.run("inspector", "mkdir /host/state/disks/twins/x 2>&1 || true")
    m.protect("busy")
    m.node.run("inspector", "(until [ -e /host/dev/sdf ]; do sleep 0.2; done; exec 3</host/dev/sdf; "
               "until [ -e /done ]; do sleep 1; done) >/dev/null 2>&1 &")
    m.attach("busy", "BUSY")
    m.node.wait_disk("busy", "Refused", "it is in use: process")
    m.check_untouched()
    m.node.run("inspector", "touch /done")
    m.node.wait_disk("busy", "Ready")


def a_trial_that_is_cut_short_touches_no_disk(m: Machine) -> None:
    m.protect("bulk")
    m.attach("bulk")
    m.node.until(lambda: m.shell.run(PAGE, "On the appliance", 0), lambda listed: SERIAL in listed)
    m.configure("On the appliance", 1)
    m.node.until(m.node.disks, lambda disks: "bulk" in disks)
    m.boot(f"{m.scsi('bulk', SERIAL)} {m.scsi('interrupted', 'INTERRUPTED')}")
    m.node.wait_event("node1", "ConfigurationReverted")
    m.node.wait_disk("large-sectors", "Missing")
    m.node.wait_disk("interrupted", "Ready")
    m.check_untouched()


def a_disk_that_leaves_the_configuration_is_unmounted_and_sound(m: Machine) -> None:
    m.k("annotate", "nodeconfiguration", "node1-disks", "machine.keelson.dev/retry=1")
    m.node.until(m.node.disks, lambda disks: list(disks) == ["bulk"] and disks["bulk"]["phase"] == "Ready")
    m.node.wait_event("node1", "unmounted, because it is no longer in the configuration")
    m.stop()
    for name in "interrupted", "bulk":
        m.check_file_system(name)


# ---- volumes ----
def a_disk_with_data_is_erased_on_request(m: Machine) -> None:
    run("sfdisk", "-q", m.disk("bulk", 256).path, input="label: gpt\n,20M\n,\n")
    m.boot(m.scsi("bulk", SERIAL))
    m.load_images("busybox")
    m.configure("On the appliance", 1)
    m.node.wait_disk("bulk", "Refused", "holds data")
    m.k("wait", "--for=condition=Applied", "nodeconfiguration/node1-disks", "--timeout=4m")
    m.configure("Erase a disk that holds data")
    m.shell.run(PAGE, "2. Use it")


def a_volume_is_limited_measured_and_expanded(m: Machine) -> None:
    m.node.start("a", "a", "8Mi")
    m.node.wait_running("a")
    fill = "dd if=/dev/zero of=/v/fill bs=1M count=12 2>&1 || true"
    assert "uota exceeded" in m.node.run("a", f"echo kept >/v/file; sync; {fill}")
    same(m.node.metric("capacity_bytes", "a"), 8 * MIB)
    assert m.node.metric("used_bytes", "a") > 7 * MIB
    m.node.expand("a", "16Mi")
    m.node.until(lambda: m.node.metric("capacity_bytes", "a"), lambda size: size == 16 * MIB)
    assert "uota exceeded" not in m.node.run("a", f"{fill}; sync")


def a_file_system_with_errors_is_repaired_once_its_pods_are_gone(m: Machine) -> None:
    m.start_inspector()
    m.node.run("inspector", "echo test >/host/sys/fs/ext4/sda1/trigger_fs_error")
    m.node.wait_disk("bulk", "Failed", "Delete the pods that use the disk")
    m.node.start("b", "a")
    m.node.wait_failed_mount("b", "is not mounted on /state/disks/bulk")
    assert "not permitted" in m.node.run("inspector", "mkdir /host/state/disks/bulk/x 2>&1 || true")
    m.k("delete", "pod", "a")
    m.node.wait_running("b")
    same(m.node.run("b", "cat /v/file"), "kept\n")


def a_copy_or_a_blank_disk_does_not_replace_a_disconnected_one(m: Machine) -> None:
    m.detach("bulk")
    m.node.wait_disk("bulk", "Missing")
    m.k("delete", "pod", "b")
    m.node.start("c", "a")
    m.disk("bulk").copy("copy")
    m.protect("blank", "copy")
    m.attach("copy", "COPY")
    m.node.wait_disk("bulk", "Missing", "may be a copy")
    m.attach("blank")
    m.node.wait_disk("bulk", "Refused", "is blank. To use it instead, set wipe")
    m.node.wait_failed_mount("c", "is not mounted on /state/disks/bulk")
    m.attach("bulk")
    m.node.wait_running("c")
    same(m.node.run("c", "cat /v/file"), "kept\n")
    m.check_untouched()


def an_enlarged_disk_arrives_after_the_boot_and_is_not_erased_again(m: Machine) -> None:
    before = m.node.wait_disk("bulk", "Ready")
    m.kill()
    os.truncate(m.disk("bulk").path, 512 * MIB)
    m.boot()
    m.node.wait_disk("bulk", "Missing")
    m.node.start("d", "a")
    m.node.wait_failed_mount("d", "is not mounted on /state/disks/bulk")
    m.attach("bulk")
    m.node.wait_running("d")
    same(m.node.run("d", "cat /v/file"), "kept\n")
    after = m.node.wait_disk("bulk", "Ready")
    assert after["id"] == before["id"] and after["capacityBytes"] > before["capacityBytes"] + 200 * MIB, (before, after)
    m.stop()
    m.check_file_system("bulk")


# ---- reset ----
def a_reset_keeps_the_disk_and_it_is_imported_with_its_data(m: Machine) -> None:
    m.boot(m.scsi("bulk", SERIAL))
    m.load_images("busybox")
    m.shell.run(PAGE, "2. Use it")
    m.node.start("a", "a", "8Mi")
    m.node.wait_running("a")
    m.node.run("a", "echo kept >/v/file")
    volume, seen = m.node.volume("a"), len(m.console())
    m.k("create", "--raw", "/apis/machine.keelson.dev/v1alpha1/nodemachines/node1/reset", "-f", "-", input=json.dumps(
        {"nodeUID": m.node.get("node", "node1")["metadata"]["uid"], "keepConfiguration": True, "force": True}))
    m.wait_ready(after=seen)
    m.node.wait_disk("bulk", "Refused", "or from before a reset")
    m.shell.run(PAGE, "On the appliance", 1)  # the same as in keelson.yaml, so nothing restarts
    m.k("wait", "--for=condition=Applied", "nodeconfiguration/node1-disks", "--timeout=4m")
    m.configure("Move a disk, or use it after a reset")
    m.shell.run(PAGE, "2. Use it")
    m.load_images("busybox")
    m.node.apply(pods.thing("PersistentVolume", "old", spec={
        key: volume["spec"][key] for key in ("accessModes", "capacity", "local", "nodeAffinity", "storageClassName")}))
    m.node.start("a", "a", "8Mi")
    m.node.wait_running("a")
    same(m.node.run("a", "cat /v/file"), "kept\n")


PARTS = {
    "selection": (MANY, [only_a_blank_disk_that_is_the_only_match_is_formatted, a_disk_that_a_pod_has_open_is_not_formatted,
                         a_trial_that_is_cut_short_touches_no_disk, a_disk_that_leaves_the_configuration_is_unmounted_and_sound]),
    "volumes": ("", [a_disk_with_data_is_erased_on_request, a_volume_is_limited_measured_and_expanded,
                     a_file_system_with_errors_is_repaired_once_its_pods_are_gone,
                     a_copy_or_a_blank_disk_does_not_replace_a_disconnected_one,
                     an_enlarged_disk_arrives_after_the_boot_and_is_not_erased_again]),
    "reset": ("storage: {data_disks: {bulk: {disk: {serial: %s}}}}\n" % SERIAL, [a_reset_keeps_the_disk_and_it_is_imported_with_its_data]),
}


def main() -> int:
    failed = False
    printed: dict[pages.Block, list[str]] = {}
    for name in sys.argv[1:] or PARTS:
        config, part = PARTS[name]
        m = Machine(name, config)
        try:
            if not all(steps.attempt(step.__name__.replace("_", " "), step, m) for step in part):  # each builds on the last
                failed = True
                print("".join(f"# {line}\n" for line in m.console().splitlines()[-40:]))
            printed |= m.shell.printed
        finally:
            m.down()
    m.shell.printed = printed
    return int(failed or not (sys.argv[1:] or steps.attempt("all commands of the guide were run", m.shell.check_all_run,
                                                            "tests/boot/data_disks_long.py")))


if __name__ == "__main__":
    sys.exit(main())
