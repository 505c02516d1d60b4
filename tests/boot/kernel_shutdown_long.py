#!/usr/bin/env python3
"""The kernel asks for a shutdown: repeatedly, during the boot, and in the installer. released_disk_test.py has a node that
was upgraded."""

import re
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import cluster  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from beds import FIRST  # noqa: E402
from installer_test import installer_initramfs  # noqa: E402
from kernel_shutdown import overheat, start_witness, thermal_zone  # noqa: E402
from pc import Pc  # noqa: E402

STAGES = """pods:
  shutdown_grace_period_by_pod_priority:
  - {priority: 0, shutdown_grace_period_seconds: 120}
  - {priority: 2000000000, shutdown_grace_period_seconds: 120}
"""


def repeated_requests_keep_the_stages_and_a_power_off_wins(pc: Pc) -> None:
    pc.launch(pc.flash("node", 1024, STAGES).drive("virtio-blk-pci"))
    pc.wait_ready()
    pc.load_images("busybox")
    start_witness(pc, "workload", "for p in reboot poweroff poweroff reboot; do chroot /host /sbin/$p; sleep 2; done")
    start_witness(pc, "critical", critical=True)
    pods.inside(pc.api(), "critical", "chroot /host /sbin/reboot")
    pc.wait("Keelson: restarting")
    pc.monitor("sendkey ctrl-alt-delete")
    assert pc.process and pc.process.wait(300) == 0
    pods.same(re.findall(r"Keelson: (?:restarting|powering off)|\w+ has ended", pc.console()),
              ["Keelson: restarting", "Keelson: powering off", "workload has ended", "critical has ended"])


def the_power_button_is_watched_before_the_node_has_an_address(pc: Pc) -> None:
    pc.launch(pc.flash(FIRST, 1024).drive("virtio-blk-pci"))
    pc.wait_ready()
    log = pc.api().text(f"/api/v1/nodes/{FIRST}/proxy/logs/all.log")
    pods.same(re.findall("ACPI: button|boot: address", log), ["ACPI: button", "boot: address"])
    pc.stop()


def a_machine_that_waits_for_its_disk_powers_off(pc: Pc) -> None:
    pc.launch(thermal_zone(pc))
    pc.wait(r"Keelson \d")
    overheat(pc)


def the_installer_powers_off(pc: Pc) -> None:
    pc.launch(thermal_zone(pc), memory_mib=768, initramfs=installer_initramfs(pc))
    pc.wait("setup page  https:")
    overheat(pc)


if __name__ == "__main__":
    machine = Pc(Path(cluster.BUILD, "test-kernel-shutdown"))
    try:
        sys.exit(steps.run([repeated_requests_keep_the_stages_and_a_power_off_wins,
                            the_power_button_is_watched_before_the_node_has_an_address, a_machine_that_waits_for_its_disk_powers_off,
                            the_installer_powers_off], machine))
    finally:
        machine.down()
