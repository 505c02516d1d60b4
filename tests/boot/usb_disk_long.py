#!/usr/bin/env python3
# timeout: 1200
"""The life of one disk: a USB stick that boots a 256 MB machine beside an inner copy of itself, gets drivers on demand,
is damaged in several ways and moved to a larger disk. It stays the same cluster throughout, or starts nothing."""

import os
import re
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import cluster  # noqa: E402
import incidents  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Disk, Pc, run  # noqa: E402

STALE_AT = 3500 * MIB  # in a free block
VIRTIO = "virtio-blk-pci,serial=boot-disk"
SERVER = ("-device ipmi-bmc-sim,id=bmc -device isa-ipmi-kcs,bmc=bmc -device virtio-serial-pci -chardev null,id=agent "
          "-device virtserialport,chardev=agent,name=org.qemu.guest_agent.0")


class Machine(Pc):
    disk: Disk
    inner: Disk

    def inside(self, script: str) -> str:
        return pods.inside(self.api(), "inspector", script)

    def until(self, script: str) -> str:
        return str(cluster.retry(lambda: self.inside(script)))

    def is_the_same_cluster(self) -> None:
        assert self.until("cat /host/var/lib/kept") == "precious\n"
        self.api().get("configmap", "kept")

    def serves_nothing(self) -> None:
        assert not re.search(r"(control|front) +running", self.console()), self.console()


def boots_the_stick_and_not_its_inner_copy(m: Machine) -> None:
    m.disk = m.flash("stick", 2048)
    m.inner = m.disk.copy("inner")
    before = m.inner.path.stat().st_mtime_ns
    m.launch(f"{m.inner.drive('ide-hd,bus=ide.1,bootindex=2,serial=INNER-1')} -device qemu-xhci "
            f"{m.disk.drive('usb-storage,bootindex=1,serial=STICK-1')}", firmware=True, memory_mib=256)
    m.wait_ready()
    assert "KEELSON-BOOT" in pods.until(m.disk.partitions, lambda found: len(found) == 3)
    assert m.inner.path.stat().st_mtime_ns == before, "the inner disk was written"


def a_machine_of_256_mb_runs_a_pod(m: Machine) -> None:
    m.load_images("busybox")
    inspector = pods.pod("inspector", nodeName=None, **pods.INSPECTOR)
    del inspector["spec"]["priorityClassName"]
    inspector["spec"]["containers"][0]["resources"] = {"requests": {"memory": "16Mi"}}
    m.api().create(inspector)
    m.api().create(pods.thing("ConfigMap", "kept"))
    pods.wait_ready(m.api(), "inspector")
    m.until("echo precious >/host/var/lib/kept")


def modules_load_on_demand_from_the_verified_image(m: Machine) -> None:
    assert not re.search(r"^(wireguard|tun|xfs|nft_compat) ", m.inside("cat /proc/modules"), re.M)
    m.inside("ip link add wg9 type wireguard && ip link del wg9; exec 3<>/dev/net/tun; chroot /host /sbin/modprobe nft_compat")
    assert len(re.findall(r"^(wireguard|tun|nft_compat) ", m.inside("cat /proc/modules"), re.M)) == 3
    m.inside("chroot /host /sbin/modprobe net-pf-16-proto-6")  # as the kernel does for a NETLINK_XFRM socket
    assert re.search(r"/dev/dm-\d+ /lib/modules erofs ro", m.inside("cat /proc/1/mounts"))
    m.inside("cd /host/lib; test -e modules/$(uname -r)/modules.dep && ls firmware/rtl_nic firmware/bnx2x firmware/i915")
    m.inside("chroot /host /sbin/modprobe -an mei_me mei_gsc_proxy mei_pxp auxiliary:i915.mei-gsc auxiliary:mlx4_core.eth")
    m.until("! sed -n s/^MODALIAS=//p /sys/bus/*/devices/*/uevent | grep -vxFf /host/run/keelson-modaliases")
    m.until("test -c /host/dev/watchdog")


def udev_record(m: Machine, link: str) -> set[str]:
    numbers = f"$(cat /sys/class/block/$(basename $(readlink '/host/dev/disk/{link}'))/dev)"
    return set(m.until(f"cat /host/run/udev/data/b{numbers}").splitlines())


def plugged_devices_get_drivers_and_names(m: Machine) -> None:
    data, adapter = Disk(m.dir / "data.img"), "/dev/serial/by-id/usb-QEMU_QEMU_USB_SERIAL_FT1-if00-port0"
    m.api().create(pods.pod("early", "test -c /v && echo device; sleep 1000", {"hostPath": {"path": adapter}}, nodeName="stick"))
    pods.wait_event(m.api(), "early", adapter)
    run("mke2fs", "-q", "-t", "ext4", "-L", "my data/1", data.path, "8M")
    for line in ("chardev-add null,id=line", "device_add usb-serial,id=adapter,chardev=line,serial=FT1,always-plugged=on",
                 "drive_add 0 id=data,file=data.img,format=raw,if=none", "device_add usb-storage,id=usb2,drive=data"):
        m.monitor(line)
    assert m.until(f"readlink /host{adapter}") == "../../ttyUSB0\n"
    m.until("stat -c %a:%g /host/dev/ttyUSB0 | grep -x 660:20")
    pods.until(lambda: m.api().logs("early"), lambda log: log == "device\n", 200)
    m.api().delete("pod", "early")
    m.until(r"test -b '/host/dev/disk/by-label/my\x20data\x2f1'")
    stick, label, inner = m.inside("cd /host/dev/disk; readlink by-id/usb-QEMU_QEMU_HARDDISK_STICK-1-0:0-part2; readlink "
                                   "by-partlabel/KEELSON-STATE; readlink by-id/ata-QEMU_HARDDISK_INNER-1-part2").split()
    assert stick == label != inner and m.inside("readlink /host/dev/disk/by-path/pci-0000:00:1f.2-ata-2-part2") == inner + "\n"
    plugged = udev_record(m, r"by-label/my\x20data\x2f1")
    assert {"E:ID_FS_TYPE=ext4", r"E:ID_FS_LABEL_ENC=my\x20data\x2f1", "E:ID_BUS=usb"} <= plugged, plugged
    partition = udev_record(m, "by-id/ata-QEMU_HARDDISK_INNER-1-part2")
    assert {"S:disk/by-path/pci-0000:00:1f.2-ata-2-part2", "E:ID_SERIAL=QEMU_HARDDISK_INNER-1", "E:ID_MODEL=QEMU_HARDDISK",
            "E:ID_SERIAL_SHORT=INNER-1", "E:ID_PART_ENTRY_NAME=KEELSON-STATE", "E:ID_PART_TABLE_TYPE=gpt"} <= partition, partition
    osd = Disk(m.dir / "osd.img")
    osd.path.write_bytes(bytes(MIB))
    m.monitor("drive_add 0 id=osd,file=osd.img,format=raw,if=none")
    m.monitor("device_add usb-storage,id=usb3,drive=osd,serial=OSD-1")
    record = m.until("grep -l ^E:ID_SERIAL=.*OSD-1 /host/run/udev/data/b*[0-9]").strip()
    assert "ID_FS_TYPE" not in m.inside(f"cat {record}")
    for sector, text, kind in (MIB // 512 - 1, "data", "unknown"), (0, "bluestore block device", "ceph_bluestore"):
        m.inside(f"echo {text} | dd of=$(ls /host/dev/disk/by-id/usb-*OSD-1*) seek={sector} conv=notrunc,fsync")
        m.until(f"grep -x E:ID_FS_TYPE={kind} {record}")
    m.monitor("device_del usb3")
    m.until(f"test ! -e {record}")
    m.monitor("device_del adapter")
    m.monitor("device_del usb2")
    m.until("cd /host/dev; ! ls serial/by-id/* && ! ls disk/by-label/my*")


def a_disk_that_a_pod_formats_through_its_own_node_is_probed_again(m: Machine) -> None:
    """As with a privileged pod's /dev or a Block volume. The record is what lsblk shows in other pods."""
    Disk(m.dir / "raw.img").path.write_bytes(bytes(8 * MIB))
    m.monitor("drive_add 0 id=raw,file=raw.img,format=raw,if=none")
    m.monitor("device_add usb-storage,id=usb4,drive=raw,serial=RAW-1")
    record = m.until("grep -l ^E:ID_SERIAL=.*RAW-1 /host/run/udev/data/b*[0-9]").strip()
    m.inside("mknod /dev/own b " + record.rpartition("/b")[2].replace(":", " "))
    for _ in range(2):  # an update that is still due from the hotplug could do one of these
        m.inside("mke2fs -L own /dev/own")
        m.until(f"grep E:ID_FS_TYPE=ext {record} && test -b /host/dev/disk/by-label/own")
        m.inside("dd if=/dev/zero of=/dev/own bs=64k count=128")
        m.until(f"! grep ID_FS_TYPE {record} && test ! -e /host/dev/disk/by-label/own")
    m.monitor("device_del usb4")


def check_layout(disk: Disk, journal: str) -> None:
    assert "No errors detected" in run("sh", "-c", f"sfdisk --verify {disk.path} 2>&1 | head -n 2")
    boot, state = (disk.partitions()[f"KEELSON-{name}"] for name in ("BOOT", "STATE"))
    assert boot["type"] == "BC13C2FF-59E6-4262-A352-B275FD6F7172" and boot["size"] * 512 == 64 * MIB
    assert state["start"] + state["size"] == boot["start"] and (boot["start"] * 512 + 66 * MIB) > disk.path.stat().st_size
    assert re.search(rf"Total journal size: +{journal}\n", run("dumpe2fs", "-h", disk.state))
    run("e2fsck", "-fn", disk.state)


def the_disk_has_the_layout_for_upgrades(m: Machine) -> None:
    m.until("test -e /host/state/trimmed && touch -d @$(($(date +%s) - 8 * 86400)) /host/state/trimmed")
    m.stop()
    check_layout(m.disk, "32M")
    run("mcopy", "-i", f"{m.disk.path}@@{m.disk.offset('KEELSON-BOOT')}", m.build / "keelson.efi", "::slot-b.efi")


def a_late_disk_is_waited_for(m: Machine) -> None:
    """The inner copy is there from the start, with other GUIDs."""
    guid = m.disk.partitions()["KEELSON-ESP"]["uuid"]
    run("sfdisk", "--part-uuid", m.inner.path, "1", "11111111-2222-4333-8444-555555555555")
    m.disk.write(m.disk.offset() + 1024, bytes(512))
    os.truncate(m.disk.path, 4096 * MIB)
    m.disk.write(STALE_AT, b"stale")
    m.launch(m.inner.drive("virtio-blk-pci") + f" -device virtio-scsi-pci {SERVER}", append=f"keelson.disk=PARTUUID={guid}")
    m.wait(r"waiting for the system disk: .*vda \(another Keelson disk\)")
    m.serves_nothing()
    m.monitor(f"drive_add 0 id=late,file={m.disk.path},format=raw,if=none,discard=unmap")
    m.monitor("device_add scsi-hd,drive=late")


def a_destroyed_superblock_is_repaired(m: Machine) -> None:
    m.wait("e2fsck repaired the state partition")
    m.wait_ready()
    m.is_the_same_cluster()


def an_ipmi_watchdog_is_armed_and_a_channel_has_its_name(m: Machine) -> None:
    m.until("test -d /sys/module/ipmi_watchdog && ls -l /proc/1/fd | grep /dev/watchdog$")
    m.until("test -c /host/dev/virtio-ports/org.qemu.guest_agent.0")


def free_space_is_trimmed_after_a_week(m: Machine) -> None:
    def read() -> bytes:
        with m.disk.path.open("rb") as f:
            return os.pread(f.fileno(), 5, STALE_AT)
    pods.until(read, lambda data: data == bytes(5))


def an_error_at_run_time_leads_to_a_restart_and_a_check(m: Machine) -> None:
    position = len(m.console())
    with incidents.allowed("ended with status 1|Read-only file system"):
        m.inside("(sleep 1; echo test | tee /sys/fs/ext4/sd*/trigger_fs_error) >/dev/null 2>&1 &")
        m.wait("restarting to repair it", after=position)
        m.wait("checking the state partition", after=position)
    m.wait_ready(after=position)
    m.is_the_same_cluster()


def an_enlarged_disk_keeps_its_second_boot_partition(m: Machine) -> None:
    m.stop()
    check_layout(m.disk, "64M")
    run("mcopy", "-i", f"{m.disk.path}@@{m.disk.offset('KEELSON-BOOT')}", "::slot-b.efi", m.dir / "slot-b.efi")
    run("cmp", m.dir / "slot-b.efi", m.build / "keelson.efi")


def a_small_disk_is_told_the_minimum(m: Machine) -> None:
    m.launch(m.flash("small", 256).drive(VIRTIO))
    m.wait("/dev/vda is too small: it has 256 MiB, and the minimum is 512 MiB")
    m.serves_nothing()


STEPS = [boots_the_stick_and_not_its_inner_copy, a_machine_of_256_mb_runs_a_pod, modules_load_on_demand_from_the_verified_image,
         plugged_devices_get_drivers_and_names, a_disk_that_a_pod_formats_through_its_own_node_is_probed_again,
         the_disk_has_the_layout_for_upgrades, a_late_disk_is_waited_for,
         a_destroyed_superblock_is_repaired, an_ipmi_watchdog_is_armed_and_a_channel_has_its_name,
         free_space_is_trimmed_after_a_week, an_error_at_run_time_leads_to_a_restart_and_a_check,
         an_enlarged_disk_keeps_its_second_boot_partition, a_small_disk_is_told_the_minimum]

if __name__ == "__main__":
    machine = Machine(Path(cluster.BUILD, "test-boot-disk"))
    try:
        sys.exit(steps.run(STEPS, machine))
    finally:
        machine.down()
