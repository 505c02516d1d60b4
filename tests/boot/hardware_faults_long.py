#!/usr/bin/env python3
# timeout: 1800
"""What an appliance says about emulated hardware: a refused NIC, SATA, USB and dual-port NVMe disks, a machine check and a watchdog."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import cluster  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from pc import Pc  # noqa: E402
from pods import Object, same  # noqa: E402
from waiting import retry, until  # noqa: E402

PATIENCE = 300
DEVICES = ("-device i6300esb -watchdog-action reset "
           "-netdev hubport,id=nowhere,hubid=1 -device e1000e,netdev=nowhere,mac=53:54:00:00:00:0b,romfile= "  # a multicast address
           "-device ide-hd,drive=sata,serial=SATA1 -device qemu-xhci -device usb-storage,drive=bulk,serial=BULK1 "
           "-device usb-uas,id=uas -device scsi-hd,bus=uas.0,scsi-id=0,lun=0,drive=attached,serial=UAS1 "
           "-device nvme-subsys,id=ports,nqn=ports -device nvme,id=port,serial=DUAL1,subsys=ports -device nvme-ns,drive=dual,bus=port "
           "-drive id=dual,file=blkdebug:faults:dual,format=raw,if=none "
           + " ".join(f"-drive id={name},file={name},format=raw,if=none" for name in ("sata", "bulk", "attached")))


def status(pc: Pc) -> Object:
    return dict(retry(lambda: pc.api().get("nodemachine", "node1"), PATIENCE)["status"])


def problems(pc: Pc) -> list[str]:
    return sorted(f"{f['reason']} {f['source']}" for f in status(pc).get("findings", []) if not f.get("acknowledged"))


def wait_problems(pc: Pc, *expected: str) -> None:
    until(lambda: problems(pc), lambda found: found == sorted(expected), PATIENCE, pause=3)


def inside(pc: Pc, script: str) -> str:
    return str(retry(lambda: pods.inside(pc.api(), "inspector", script), PATIENCE))


def wait_watchdog(pc: Pc, armed: bool) -> None:
    until(lambda: inside(pc, "cat /sys/class/watchdog/*/state").split(), lambda states: ("active" in states) == armed, PATIENCE, pause=3)


def configure(pc: Pc, config: Object) -> None:
    before = status(pc)["configuration"].get("request")
    pc.api().create({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration", "metadata": {"name": next(iter(config))},
                     "spec": {"nodeName": "node1", "config": config}})
    until(lambda: status(pc)["configuration"], lambda s: s.get("request") != before and s["phase"] == "Confirmed", 2 * PATIENCE, pause=3)


def a_refused_nic_is_named_with_the_reason(pc: Pc) -> None:
    for name in "sata", "bulk", "attached", "dual":
        (pc.dir / name).write_bytes(bytes(8 << 20))
    (pc.dir / "faults").write_text('[inject-error]\nevent = "none"\niotype = "read"\nerrno = "5"\nsector = "8000"\n')
    pc.launch(f"{pc.flash('node1').drive('virtio-blk-pci')} {DEVICES}")
    pc.wait(r"boot ms: .*Ready \d+[,\s]", 900)
    pc.wait("the driver e1000e has refused PCI 8086:10d3")
    pc.wait("Invalid MAC")
    assert "MODULES=" not in pc.console()


def a_sata_disk_is_watched_and_usb_disks_without_smart_are_listed(pc: Pc) -> None:
    def note() -> str:
        return "".join(f["message"] for f in status(pc).get("findings", []) if f["reason"] == "DisksNotWatched")
    pc.load_images("busybox")
    pc.api().create(pods.pod("inspector", "sleep 10000", nodeName="node1", container={"securityContext": {"privileged": True}}))
    inside(pc, "test -d /sys/module/drivetemp")  # it finds no sensor on QEMU's disk
    text = until(note, lambda said: "BULK1" in said and "UAS1" in said, PATIENCE, pause=3)
    assert "SATA1" not in text and "DUAL1" not in text, text
    same(problems(pc), [])


def a_machine_check_and_an_error_of_an_nvme_path_are_findings(pc: Pc) -> None:
    inside(pc, "echo 2 >/sys/devices/system/machinecheck/machinecheck0/check_interval; "
               "! dd if=/dev/nvme0n1 of=/dev/null bs=4k skip=1000 count=1 iflag=direct")
    pc.monitor("mce 0 1 0x9000000000000135 0 0 0")  # a corrected error of the cache
    wait_problems(pc, "IOErrors nvme0n1", "MachineCheck kernel")


def a_reset_by_the_watchdog_is_a_finding(pc: Pc) -> None:
    wait_watchdog(pc, True)
    position = len(pc.console())
    inside(pc, "sync; (sleep 2; echo freeze >/sys/power/state) >/dev/null 2>&1 &")  # nothing wakes it
    pc.wait(r"boot ms: .*Ready \d+[,\s]", 900, pc.wait("Keelson: boot ms: mounted", 900, position).start() + position)
    wait_problems(pc, "IOErrors nvme0n1", "MachineCheck kernel", "UncleanShutdown watchdog")


def the_watchdog_can_be_turned_off(pc: Pc) -> None:
    wait_watchdog(pc, True)
    configure(pc, {"kernel": {"watchdog": False}})
    wait_watchdog(pc, False)


def a_power_loss_is_a_finding_or_on_request_a_note(pc: Pc) -> None:
    earlier = problems(pc)
    pc.kill()
    pc.start(wait=False)
    pc.wait(r"boot ms: .*Ready \d+[,\s]", 900)
    wait_problems(pc, *earlier, "UncleanShutdown power")
    wait_watchdog(pc, False)
    configure(pc, {"node": {"power_loss": "note"}})
    wait_problems(pc, *earlier)
    same([f["count"] for f in status(pc)["findings"] if f["reason"] == "PowerLoss"], [1])


if __name__ == "__main__":
    guest = Pc(Path(cluster.BUILD, "test-hardware-faults"))
    try:
        sys.exit(steps.run([a_refused_nic_is_named_with_the_reason, a_sata_disk_is_watched_and_usb_disks_without_smart_are_listed,
                            a_machine_check_and_an_error_of_an_nvme_path_are_findings, a_reset_by_the_watchdog_is_a_finding,
                            the_watchdog_can_be_turned_off, a_power_loss_is_a_finding_or_on_request_a_note], guest))
    finally:
        guest.down()
