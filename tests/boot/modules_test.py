#!/usr/bin/env python3
"""The modules and firmware of the built system image, against the manual. It boots no guest."""

import re
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import steps  # noqa: E402
from emulation import BUILD, DEPS, TOP  # noqa: E402
from pods import same  # noqa: E402

KERNEL = DEPS / f"kernel-{(BUILD / 'kernel-choice').read_text().strip()}"
RELEASE = (KERNEL / "release").read_text().strip()
TREE = BUILD / "system/lib/modules" / RELEASE
FIRMWARE = "intel/ibt-0040-0041.sfi intel/ibt-19-0-4.sfi rtl_bt/rtl8761bu_fw.bin mediatek/BT_RAM_CODE_MT7922_1_1_hdr.bin intel/vpu/vpu_37xx_v1.bin"


def name_of(path: str | Path) -> str:
    return Path(path).name.split(".ko")[0].replace("-", "_")


def explicit_modules() -> set[str]:
    section = (TOP / "docs/install/requirements.md").read_text().split("### Drivers that you must enable")[1].split("\n#")[0]
    return {name for cell in re.findall(r"(?m)^\|.*?\|(.*?)\|", section) for name in re.findall(r"`(\w+)`", cell)}


def every_module_that_the_manual_names_is_in_the_image() -> None:
    known = {name_of(path) for path in (KERNEL / "modules").rglob("*.ko*")}
    named = explicit_modules()
    for page in TOP / "README.md", *(TOP / "docs").rglob("*.md"):
        for section in re.split(r"(?m)^#+ ", page.read_text()):
            if re.search(r"(?i)\bmodules?\b|\bdrivers?\b|modprobe", section) and page.parent.name != "internals":
                named |= {name_of(word) for word in re.findall(r"`([\w-]+)`", section)} & known
            for words in re.findall(r"(?m)^ +(?:blocked_)?modules: \[(.*)\]", section):
                named |= set(map(name_of, words.split(", ")))
    assert {"btusb", "drbd", "i915", "ppp_async", "vfio_pci"} <= named, named
    built_in = set(map(name_of, (TREE / "modules.builtin").read_text().split()))
    same(named - built_in - set(map(name_of, TREE.glob("*.ko*"))), set())


def no_alias_or_device_node_loads_an_explicit_module() -> None:
    def resolved(*words: str) -> set[str]:
        said = subprocess.run(["/sbin/modprobe", "-C", "/dev/null", "-d", BUILD / "system", "-S", RELEASE, "-aq", "--show-depends", "--", *words],
                              capture_output=True, text=True).stdout
        return set(map(name_of, re.findall(r"(?m)^insmod (\S+)", said)))
    explicit = explicit_modules() | {"bluetooth", "can", "can_dev", "snd", "snd_timer", "videodev", "ppp_generic"}
    aliases = [line.split()[1:] for line in (KERNEL / "modules/modules.alias").read_text().splitlines()[1:]]
    theirs = [alias for alias, *_, name in aliases if name in explicit]
    assert {"net-pf-29", "net-pf-31", "can-proto-1", "char-major-10-223"} <= set(theirs)
    same(resolved(*theirs) & explicit, set())
    same(explicit - resolved(*explicit), set())
    assert "sctp" in resolved("net-pf-2-proto-132")
    nodes = {line.split()[0] for line in (TREE / "modules.devname").read_text().splitlines()}
    assert "tun" in nodes and not nodes & explicit, nodes


def bluetooth_adapters_and_the_npu_have_their_firmware() -> None:
    same([name for name in FIRMWARE.split() if not (BUILD / f"system/lib/firmware/{name}.zst").exists()], [])


if __name__ == "__main__":
    sys.exit(steps.run([every_module_that_the_manual_names_is_in_the_image, no_alias_or_device_node_loads_an_explicit_module,
                        bluetooth_adapters_and_the_npu_have_their_firmware]))
