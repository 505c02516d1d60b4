"""A Linux host for QEMU, of either architecture: Debian's kernel, BusyBox, the given packages with what they depend on,
and nothing else. No maintainer script has run in it."""

import lzma
import os
import shutil
import subprocess
from pathlib import Path

import cluster
import first_app
from pc import run

APT = Path(cluster.TOP, "image/inputs/apt")
EARLY = """#!/busybox sh
/busybox mount -t devtmpfs dev /dev
for module in /*.ko; do /busybox insmod $module; done
until /busybox mount -t ext4 /dev/vda /root; do /busybox sleep 1; done
exec /busybox switch_root /root /init
"""
INIT = """#!/bin/busybox sh
set -e
export PATH=/usr/sbin:/usr/bin
for words in 'proc proc /proc' 'sysfs sys /sys' 'devtmpfs dev /dev' 'cgroup2 cgroup /sys/fs/cgroup'; do busybox mount -t $words; done
for words in 'link set lo up' 'link set eth0 up' 'addr add 10.0.2.15/24 dev eth0' 'route add default via 10.0.2.2'; do busybox ip $words; done
"""


def make_root(root: Path, arch: str, deps: Path, *packages: str) -> None:
    """Needs the network."""
    for name in "proc sys dev run tmp etc usr/bin usr/sbin usr/lib usr/lib64 var/lib/dpkg/info var/log".split():
        (root / name).mkdir(parents=True)
    for name in "bin", "sbin", "lib", "lib64":
        (root / name).symlink_to(f"usr/{name}")
    debs = root.with_suffix(".debs")
    run(APT, "closure", debs, "busybox-static", *packages, env={**os.environ, "ARCH": arch, "KEELSON_DEPS": str(deps)})
    with (root / "var/lib/dpkg/status").open("w") as status:
        for deb in debs.glob("*.deb"):
            run("sh", "-c", 'dpkg-deb --fsys-tarfile "$0" | tar -x --keep-directory-symlink -C "$1"', deb, root)
            status.write(run("dpkg-deb", "-f", deb) + "Status: install ok installed\n\n")
            (root / f"var/lib/dpkg/info/{deb.name.partition('_')[0]}.list").touch()
    if certificates := sorted(root.glob("usr/share/ca-certificates/*/*.crt")):  # as update-ca-certificates does
        (root / "etc/ssl/certs/ca-certificates.crt").write_bytes(b"".join(p.read_bytes() for p in certificates))


def make_first_app(root: Path, arch: str, deps: Path) -> Path:
    """The archive of first_app.py for any architecture. Needs the network."""
    make_root(root, arch, deps, "openssl")
    for unused in root / "usr/share", *root.glob("usr/lib/*/gconv"):
        shutil.rmtree(unused)
    return Path(first_app.make_image(root.with_suffix(".tar"), root, arch))


def make_bootable(root: Path, kernel: Path, script: str) -> tuple[Path, Path]:
    """A virtio disk whose PID 1 is the script, and the initramfs that mounts it. kernel is image/inputs/kernel's directory."""
    release = (kernel / "release").read_text().strip()
    early, disk, initramfs = (root.with_suffix(suffix) for suffix in (".early", ".img", ".cpio"))
    shutil.copytree(kernel / "modules", root / "lib/modules" / release, symlinks=True)
    for name in "dev", "root":
        (early / name).mkdir(parents=True)
    shutil.copy(root / "bin/busybox", early)
    needed = run("modprobe", "-d", root, "-S", release, "--show-depends", "-a", "virtio_pci", "virtio_blk", "virtio_net", "ext4")
    for n, module in enumerate(dict.fromkeys(line.split()[1] for line in needed.splitlines() if line.startswith("insmod"))):
        (early / f"{n:02}.ko").write_bytes(lzma.decompress(Path(module).read_bytes()))
    for path, text in (early / "init", EARLY), (root / "init", INIT + script):
        path.write_text(text)
        path.chmod(0o755)
    initramfs.write_bytes(subprocess.check_output([Path(cluster.TOP, "image/rootfs/mkcpio"), early]))
    run("mke2fs", "-q", "-t", "ext4", "-d", root, disk, "4G")
    return disk, initramfs
