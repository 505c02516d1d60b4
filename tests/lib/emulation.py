"""Makes emulated guests cheaper. Importing it sets the defaults of TCG_CPU, SMP and APPEND, which qemu/cluster reads too."""

import hashlib
import os
import struct
import subprocess
import threading
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("BUILD", TOP / "build")).absolute()
DEPS = Path(os.environ.get("KEELSON_DEPS", TOP / "build/deps")).absolute()

FULL_CPU = "max,cx16=off"  # QEMU 7.2 emulates CMPXCHG16B wrongly (docs/internals/hacking.md)
# Emulating these is slower than the code that does without them, or they make the guest load more modules.
# glibc assumes SSSE3 where there is SSE4, and OpenSSL where there is SHA-NI, which QEMU emulates since 8.2.
SLOW_FEATURES = "la57 erms svm smap mpx pku xsave avx avx2 ssse3 sse4.1 sse4.2 aes pclmulqdq sha-ni".split()
CHEAP_CPU = FULL_CPU + "".join(f",{feature}=off" for feature in SLOW_FEATURES)
KERNEL_ARGUMENTS = " ".join([
    "mitigations=off init_on_alloc=0 rodata=off hardened_usercopy=off",  # hardening that is not under test
    "norandmaps",  # QEMU translates a program or library again for each address that it runs at
    "no_timer_check",  # on a busy host, late timer interrupts would cause a panic
    "noreplace-smp",  # each patched instruction flushes the TLB
    "initcall_blacklist=jent_mod_init,trace_eval_init",  # jitter entropy, and names of constants in trace events
    "modprobe.blacklist=i2c_i801,i2c_piix4,lpc_ich,ahci,ata_piix,ata_generic",  # unused devices on QEMU's boards
])
QEMU_OPTIONS = "-global virtio-blk-pci.ioeventfd=off -global virtio-net-pci.ioeventfd=off"  # as in qemu/lib.sh
DECOMPRESSORS = {b"\x28\xb5\x2f\xfd": "zstd", b"\xfd7zX": "xz"}
PVH_NOTE = struct.pack("<I4s", 18, b"Xen")  # XEN_ELFNOTE_PHYS32_ENTRY

os.environ.setdefault("SMP", "1")  # with two, a guest panics now and then (the same page)
os.environ.setdefault("TCG_CPU", CHEAP_CPU)
os.environ.setdefault("APPEND", KERNEL_ARGUMENTS)


def use_defaults_of_users() -> None:
    """Guests that start from now on have all CPU features and only the image's own command line."""
    os.environ.update(TCG_CPU=FULL_CPU, APPEND="")


def uncompressed(image: Path) -> Path:
    """The ELF file inside an x86 kernel image if QEMU can start it, which saves the guest from unpacking it.
    Otherwise the image. The header is in the kernel's Documentation/arch/x86/boot.rst."""
    data = image.read_bytes()
    path = BUILD / "test-kernels" / hashlib.md5(data).hexdigest()
    if not path.exists():
        offset, size = struct.unpack_from("<II", data, 0x248)
        payload = data[(data[0x1f1] + 1) * 512 + offset:][:size - 4]
        program = DECOMPRESSORS.get(payload[:4])
        elf = subprocess.check_output([program, "-dc"], input=payload) if program else b""
        path.parent.mkdir(exist_ok=True)
        partial = path.with_suffix(f".{os.getpid()}")
        partial.write_bytes(elf if PVH_NOTE in elf else data)
        partial.rename(path)
    return path


def kernel(build: Path = BUILD) -> Path:
    """For a boot without firmware."""
    return uncompressed(DEPS / f"kernel-{(build / 'kernel-choice').read_text().strip()}/vmlinuz")


def initramfs(build: Path = BUILD) -> Path:
    """For a boot without firmware, uncompressed too. The copy has its source's modification time."""
    source, path = build / "initramfs.cpio.zst", build / "test-initramfs.cpio"
    modified = source.stat().st_mtime_ns
    if not path.exists() or path.stat().st_mtime_ns != modified:
        partial = path.with_suffix(f".{threading.get_native_id()}")
        partial.write_bytes(subprocess.check_output(["zstd", "-dc", source]))
        os.utime(partial, ns=(modified, modified))
        partial.rename(path)
    return path
