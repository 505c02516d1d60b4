#!/usr/bin/env python3
# timeout: 900
"""The image has the drivers that the disks, USB ports and NICs of the manual's boards wait for.

With a device tree, a device probes only after its parents and the suppliers that it names, and modules.dep knows
neither. This reads the device trees of Debian's arm64 kernel package, and boots nothing."""

import os
import re
import runpy
import struct
import subprocess
import sys
import tempfile
from dataclasses import dataclass, field
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
BOARDS = ["bcm2711-rpi-4-b", "rk3399-rockpro64", "rk3568-nanopi-r5s", "rk3568-odroid-m1", "rk3588-nanopc-t6",
          "rk3588-orangepi-5-plus", "rk3588-rock-5b", "rk3588-turing-rk1", "rk3588s-orangepi-5"]
SECTIONS = {"mmc": "boot", "pcie": "boot", "sata": "boot", "usb": "boot", "ethernet": "system"}  # of modules.txt
ARGUMENT_COUNTS = {"phys": "#phy-cells", "clocks": "#clock-cells", "resets": "#reset-cells"}
BEGIN_NODE, END_NODE, PROPERTY, END = 1, 2, 3, 9  # Devicetree Specification, 5.4.1


@dataclass(eq=False)
class Node:
    name: str
    parent: "Node | None"
    properties: dict[str, bytes] = field(default_factory=dict)

    def cells(self, name: str) -> list[int]:
        return [cell for (cell,) in struct.iter_unpack(">I", self.properties.get(name, b""))]


def parse(blob: bytes) -> list[Node]:
    def text(start: int) -> str:
        return blob[start:blob.index(0, start)].decode()
    at, strings = struct.unpack_from(">II", blob, 8)
    nodes: list[Node] = []
    path: list[Node] = []
    while (token := struct.unpack_from(">I", blob, at)[0]) != END:
        at += 4
        if token == BEGIN_NODE:
            nodes.append(Node(text(at), path[-1] if path else None))
            path.append(nodes[-1])
            at += len(nodes[-1].name) + 1
        elif token == END_NODE:
            path.pop()
        elif token == PROPERTY:
            size, name = struct.unpack_from(">II", blob, at)
            path[-1].properties[text(strings + name)] = blob[at + 8:at + 8 + size]
            at += 8 + size
        at += -at % 4
    return nodes


def prerequisites(device: Node, handles: dict[int, Node]) -> set[Node]:
    """With the device itself."""
    found, pending = set(), [device]
    while pending:
        node = pending.pop()
        if node in found:
            continue
        found.add(node)
        pending += [node.parent] if node.parent else []
        for name in node.properties:
            cells = node.cells(name) if name in ARGUMENT_COUNTS or name.endswith("-supply") else []
            while cells:
                supplier = handles.get(cells.pop(0))
                if supplier:
                    pending.append(supplier)
                    del cells[:sum(supplier.cells(ARGUMENT_COUNTS.get(name, "")))]
    return found


def check_rpi4(nodes: list[Node], drivers: dict[str, set[str]], shipped: dict[str, set[str]]) -> list[str]:
    """What image/media/rpi4 relies on."""
    named = {n.name: n.properties for n in nodes}
    # The firmware finds by these where to put the MAC address, and the DMA limits of the chip's revision.
    problems = [f"no alias {name}" for name in ("ethernet0", "emmc2bus", "pcie0") if name not in named["aliases"]]
    alias, _, speed = named["chosen"]["stdout-path"].decode().partition(":")
    console = named[named["aliases"][alias].decode().strip("\0").rpartition("/")[2]]["compatible"].decode().strip("\0")
    if console != "brcm,bcm2835-aux-uart" or console in drivers or not speed.startswith("115200"):
        problems.append("the console is not the mini UART at 115200 baud, with a built-in driver")
    # Drivers create the last three devices, so the tree does not name them.
    for device in "brcm,bcm2711-rng200", "brcm,bcm2711-thermal", "platform:unimac-mdio", "platform:bcm2835-wdt", "platform:raspberrypi-cpufreq":
        if not drivers.get(device, set()) & (shipped["boot"] | shipped["system"]):
            problems.append(f"{device} has no driver")
    return problems


def fetch(directory: Path) -> Path:
    """Returns the module tree."""
    apt = TOP / "image/inputs/apt"
    subprocess.run([apt, "update"], check=True)
    package = subprocess.check_output([apt, "depends", "linux-image-arm64"], text=True).split()[0]
    subprocess.run([apt, "deb", package, directory], check=True)
    [tree] = directory.glob("usr/lib/modules/*")
    subprocess.run(["/sbin/depmod", "-b", directory / "usr", tree.name], check=True)
    return tree


def main(directory: Path) -> int:
    os.environ.update(ARCH="arm64", KEELSON_DEPS=str(TOP / "build/deps/arm64"))
    tool = runpy.run_path(str(TOP / "image/modules"))
    kernel = tool["Kernel"](fetch(directory))
    shipped = {}
    for section in set(SECTIONS.values()):
        paths = [path for word in tool["listed"](section) for path in kernel.find(word.lstrip("+"))]
        shipped[section] = {tool["name_of"](path) for path in kernel.with_dependencies(paths)}
    drivers: dict[str, set[str]] = {}
    for _, alias, module in (line for line in kernel.lines("modules.alias") if len(line) == 3):
        drivers.setdefault(alias.removeprefix("of:N*T*C"), set()).add(module)
    failed = False
    for board in BOARDS:
        nodes = parse(next(directory.rglob(f"{board}.dtb")).read_bytes())
        handles = {handle: node for node in nodes for handle in node.cells("phandle")}
        devices = [n for n in nodes if re.match(f"({'|'.join(SECTIONS)})@", n.name) and "mmc-pwrseq" not in n.properties  # Wi-Fi
                   and n.properties.get("status", b"ok").startswith(b"ok")]
        problems = [] if devices else ["no device was found"]
        for device in devices:
            for node in prerequisites(device, handles):
                modules = {m for name in node.properties.get("compatible", b"").decode().split("\0") for m in drivers.get(name, ())}
                if modules and not modules & shipped[SECTIONS[device.name.partition("@")[0]]]:
                    problems.append(f"{device.name} needs {' or '.join(sorted(modules))}")
        problems += check_rpi4(nodes, drivers, shipped) if board == "bcm2711-rpi-4-b" else []
        print(f"not ok {board}: {', '.join(sorted(problems))}" if problems else f"ok {board}")
        failed |= bool(problems)
    return int(failed)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as work:
        sys.exit(main(Path(work)))
