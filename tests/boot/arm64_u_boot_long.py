#!/usr/bin/env python3
# timeout: 5400
"""The Raspberry Pi 4 image on a USB disk, with Debian's U-Boot for QEMU in place of the board's firmware and U-Boot.
    arm64_u_boot_long.py [STEP...]"""

import hashlib
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import arm64  # noqa: E402
import incidents  # noqa: E402
import kernel_arguments  # noqa: E402
import releases  # noqa: E402
import slots  # noqa: E402
import steps  # noqa: E402
from pc import run  # noqa: E402
from pods import same  # noqa: E402
from waiting import until  # noqa: E402

IMAGE, U_BOOT = arm64.BUILD / "keelson-rpi4.img", arm64.BUILD / "u-boot-qemu"


def esp_files(disk: Path) -> dict[str, str]:
    """Each file's checksum, except for the slots'."""
    with tempfile.TemporaryDirectory() as tmp:
        run("mcopy", "-s", "-i", f"{disk}@@1M", "::*", tmp)
        return {str(p.relative_to(tmp)): hashlib.sha256(p.read_bytes()).hexdigest()
                for p in Path(tmp).rglob("*") if p.is_file() and p.parent.name != "Linux"}


class Board(slots.Node):
    flashed_image, arch, not_counted = IMAGE, "arm64", "cannot count boots"

    def power_on(self) -> None:
        self.process = subprocess.Popen(
            f"qemu-system-aarch64 -M virt,acpi=off -cpu cortex-a72 -m 1024 -nodefaults -display none -serial file:console.log "
            f"-bios {U_BOOT}/usr/lib/u-boot/qemu_arm64/u-boot.bin -device virtio-rng-pci -device qemu-xhci {self.disk.drive('usb-storage')} "
            f"-netdev user,id=net,hostfwd=tcp:127.0.0.1:{self.port}-:6443 -device virtio-net-pci,netdev=net,romfile=".split(),
            cwd=self.dir, stdin=subprocess.DEVNULL)

    def read(self, name: str) -> str:
        return run("mtype", "-i", f"{self.disk.path}@@1M", f"::{name}")


def boot(b: Board) -> None:
    """the image has what the board's firmware loads, and boots"""
    kernel, = re.findall(r"^kernel=(.*)", b.read("config.txt"), re.M)
    assert "broadcom/bcm2711-rpi-4-b.dtb" in b.read(kernel) and "raspberrypi,4-model-b" in b.read("bcm2711-rpi-4-b.dtb")
    year, = re.findall(r"VC_BUILD_ID_TIME: \w+ +\d+ (\d+)", b.read("start4.elf"))
    assert int(year) >= 2025 and b.read("fixup4.dat"), "see image/inputs/apt.preferences"
    b.boot(partitions=2)


@incidents.allowed("Kernel panic")
def bad_argument(b: Board) -> None:
    """a kernel argument that prevents booting is reverted"""
    message = kernel_arguments.change(b, [kernel_arguments.PANIC], "Reverted")
    assert "an early kernel panic" in message, message
    b.k("delete", "nodeconfiguration/arguments")


def remove_secrets(b: Board) -> None:
    """remove_secrets takes the CA key off the ESP"""
    assert "PRIVATE KEY" in b.read("keelson.yaml")
    b.api().create({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration", "metadata": {"name": "secrets"},
                  "spec": {"config": {"boot_partition": {"remove_secrets": True}}}})
    b.k("wait", "--for=condition=Applied", "nodeconfiguration/secrets", "--timeout=280s")
    until(lambda: b.status()["encryption"], lambda found: "boot/keelson.yaml" not in found["clear"])
    assert "PRIVATE KEY" not in b.read("keelson.yaml")


def reset(b: Board) -> None:
    """a reset erases keelson.yaml, and leaves a clean ESP"""
    position = len(b.console())
    b.k("create", "--raw", "/apis/machine.keelson.dev/v1alpha1/nodemachines/node1/reset", "-f-",
              input=json.dumps({"nodeUID": b.uid, "force": True}))
    b.wait("the reset is complete", 600, after=position)
    b.wait_ready(after=position)
    assert "keelson.yaml" not in esp_files(b.disk.path)
    run("dd", f"if={b.disk.path}", f"of={b.dir / 'fat'}", "skip=2048", f"count={b.disk.partitions()['KEELSON-ESP']['size']}")
    run("fsck.fat", "-n", b.dir / "fat")


def firmware_is_unchanged(b: Board) -> None:
    same(esp_files(IMAGE).items() - esp_files(b.disk.path).items(), set())


def main() -> bool:
    known = {step.__name__: step for step in (slots.early_panic, slots.upgrade, bad_argument, slots.rollback, remove_secrets, reset)}
    chosen = [boot, *(known[name] for name in sys.argv[1:] or known)]
    arm64.make(IMAGE)
    run(releases.TOP / "image/inputs/apt", "deb", "u-boot-qemu", U_BOOT, env={**os.environ, **arm64.ENV})
    b = Board("test-u-boot")
    try:
        if all(steps.attempt(step.__doc__, step, b) for step in chosen):
            return bool(steps.attempt("the firmware and the boot loaders are unchanged", firmware_is_unchanged, b))
        print("".join(f"# {line}\n" for line in b.console().splitlines()[-200:]))
        return False
    finally:
        b.down()


if __name__ == "__main__":
    sys.exit(not main())
