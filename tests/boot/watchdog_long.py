#!/usr/bin/env python3
# timeout: 600
"""The state of a hardware watchdog after the kernel's last instruction, at which QEMU pauses."""

import re
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import cluster  # noqa: E402
import steps  # noqa: E402
from pc import Pc, run  # noqa: E402
from waiting import until  # noqa: E402

SLOT, LOCK_REGISTER, ENABLED = 0x10, 0x68, 2  # the register is in the 6300ESB's PCI configuration space


def query(pc: Pc, line: str) -> str:
    return run(Path(cluster.TOP, "qemu/monitor"), "qmp", "human-monitor-command", f"command-line={line}", cwd=pc.dir)


def is_armed_after(pc: Pc, name: str, command: str) -> bool:
    pc.launch(f"{pc.flash(name, 512).drive('virtio-blk-pci')} -device i6300esb,addr={SLOT:#x} -no-reboot -no-shutdown",
             append="loglevel=7")
    pc.wait("boot: devices after")
    pc.monitor(command)
    until(lambda: query(pc, "info status"), lambda status: "shutdown" in status, 200)
    pc.monitor(f"o /w 0xcf8 {1 << 31 | SLOT << 11 | LOCK_REGISTER:#x}")
    [value] = re.findall(r"= (\w+)", query(pc, "i /b 0xcfc"))
    return bool(int(value, 16) & ENABLED)


def it_is_armed_when_the_kernel_resets_the_machine(pc: Pc) -> None:
    assert is_armed_after(pc, "reboot", "sendkey ctrl-alt-delete")


def it_is_disarmed_for_a_power_off(pc: Pc) -> None:
    assert not is_armed_after(pc, "off", "system_powerdown")


if __name__ == "__main__":
    guest = Pc(Path(cluster.BUILD, "test-watchdog"))
    try:
        sys.exit(steps.run([it_is_armed_when_the_kernel_resets_the_machine, it_is_disarmed_for_a_power_off], guest))
    finally:
        guest.down()
