"""Makes a guest's kernel ask for a power-off. QEMU lacks the channels of Hyper-V and Xen, but an overheated ACPI thermal
zone ends in the same function, orderly_poweroff."""

import struct

import pods
from pc import Pc

SENSOR_PORT = 0x3ff  # the serial port's scratch register
HOT = 0x77


def package(opcode: bytes, body: bytes) -> bytes:
    size = len(body) + 2
    return opcode + bytes([0x40 | size & 15, size >> 4]) + body


def word(value: int) -> bytes:
    return struct.pack("<BH", 0x0b, value)


def thermal_zone(pc: Pc) -> str:
    """QEMU's options for it. The table is AML, with temperatures in tenths of a kelvin."""
    region = b"\x5b\x80PORT\x01" + word(SENSOR_PORT) + word(1)
    field = package(b"\x5b\x81", b"PORT\x01SENS\x08")
    if_hot = package(b"\xa0", b"\x93SENS" + word(HOT) + b"\xa4" + word(4000))
    temperature = package(b"\x14", b"_TMP\x00" + if_hot + b"\xa4" + word(3000))
    critical, poll_each_second = b"\x08_CRT" + word(3700), b"\x08_TZP" + word(10)
    zone = package(b"\x5b\x85", b"ZONE" + region + field + temperature + critical + poll_each_second)
    (pc.dir / "zone.aml").write_bytes(package(b"\x10", b"\\_TZ_" + zone))
    return "-acpitable sig=SSDT,data=zone.aml"


def overheat(pc: Pc) -> None:
    """Returns when PID 1 has turned the machine off."""
    pc.monitor(f"o /b {SENSOR_PORT:#x} {HOT:#x}")
    pc.wait("Keelson: powering off")
    assert pc.process and pc.process.wait(300) == 0


def start_witness(pc: Pc, name: str, at_sigterm: str = "true", critical: bool = False) -> None:
    """A pod that prints "NAME has ended" on the console when it has handled its SIGTERM."""
    pod = pods.pod(name, f"end() {{ {at_sigterm}; echo '<2>{name} has ended' >/host/dev/kmsg; exit; }}; trap end TERM; "
                         "echo waiting; sleep 10000 & wait", nodeName=None, terminationGracePeriodSeconds=120, **pods.INSPECTOR)
    if not critical:
        del pod["spec"]["priorityClassName"]
    pc.api().create(pod)
    pods.until(lambda: pc.api().logs(name), lambda log: "waiting" in log)
