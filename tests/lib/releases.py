"""Signed releases of the current build under another version, made by repacking `make image`'s output.

    releases = Releases(directory)
    config = releases.config()                    # keelson.yaml lines that trust its key
    archive = releases.make(newer(1))             # or make(newer(2), fault="panic")
    upload(kubeconfig, "node1", archive)
"""
import json
import os
import shutil
import subprocess
import tarfile
from pathlib import Path
from typing import Any, Callable

import arm64

TOP = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("BUILD", TOP / "build")).resolve()
KERNEL = Path(os.environ.get("KEELSON_DEPS", TOP / "build/deps")) / ("kernel-" + os.environ.get("KERNEL", "debian"))
VERSION_BYTES = 64  # core/lib/base/version.h
KERNEL_MAX_BYTES = 46 << 20  # core/lib/release/manifest.h
BIOS_SECTION_BYTES = 256 << 10  # image/boot/uki.sh
UNUSED_MODULES = ("drivers/gpu drivers/net/ethernet drivers/net/usb drivers/scsi drivers/usb arch/x86/kvm "
                  "fs/ceph fs/nfs fs/smb fs/xfs net/ceph net/sctp net/sunrpc").split()

# What is added to the kernel's command line.
ARGUMENTS = {
    "early-panic": "rdinit=/missing panic=1",  # before PID 1
    "early-hang": "rdinit=/fault/init panic=1",  # PID 1 blocks before it has armed a watchdog
    "panic": "rdinit=/fault/init panic=1",
    "hang": "rdinit=/fault/init panic=1",  # PID 1 stops running
    "pod-network": "module_blacklist=veth",  # pods get no interface
    "containers": "module_blacklist=overlay",  # containers get no root file system
    "services": "module_blacklist=nft_nat",  # pods reach no Service
}
# In a process beside PID 1, once the runtime has started.
LATER = "(until $b grep -q . $root/sys/fs/cgroup/keelson/runtime/cgroup.procs 2>&-; do $b sleep 1; done; %s) &"
COMMANDS = {
    "early-hang": "$b mount -t devtmpfs dev /dev; $b rm /dev/kmsg; $b mknod /dev/kmsg p",
    "panic": LATER % "echo c >/fault/proc/sysrq-trigger",
    "hang": LATER % "g=$root/sys/fs/cgroup/frozen; $b mkdir $g; echo 1 >$g/cgroup.procs; echo 1 >$g/cgroup.freeze",
}
INIT = """#!/fault/busybox sh
b=/fault/busybox root=/fault/proc/1/root
$b mount -t proc proc /fault/proc
$b mknod /dev/null c 1 3
%s
exec /init
"""


def run(*argv: object, **options: Any) -> bytes:
    return bytes(subprocess.run([str(a) for a in argv], check=True, stdout=subprocess.PIPE, **options).stdout)


def current() -> str:
    """The version of the image in the build directory."""
    return run(BUILD / "initramfs/init", "version").decode().split()[1]


def newer(n: int) -> str:
    """The nth version after the current one, within its minor version."""
    major, minor, patch = current().partition("-")[0].split(".")
    return f"{major}.{minor}.{int(patch) + n}"


def upload(kubeconfig: object, node: str, archive: Path) -> "subprocess.CompletedProcess[str]":
    """Sends an archive to one node. The caller checks the result."""
    return subprocess.run([shutil.which(BUILD / "tools/kubectl") or "kubectl", "--kubeconfig", str(kubeconfig), "create", "--raw",
                           f"/api/v1/nodes/{node}/proxy/releases", "-f", str(archive)], capture_output=True, text=True)


class Releases:
    def __init__(self, directory: "str | Path", arch: str = "amd64", build: "Path | None" = None) -> None:
        """build: another one for amd64, with its own kernel. Its releases list their modules, as real ones do."""
        self.build, self.kernel = (BUILD, KERNEL) if arch == "amd64" else (arm64.BUILD, arm64.DEPS / "kernel-debian")
        self.lists_modules = bool(build)
        if build:
            self.build, self.kernel = build, KERNEL.with_name("kernel-" + (build / "kernel-choice").read_text().strip())
        self.env = {**os.environ, "ARCH": arch}
        self.directory = Path(directory).resolve()
        self.directory.mkdir(parents=True, exist_ok=True)
        self.key = self.directory / "key.pem"
        if not self.key.exists():
            run("openssl", "genpkey", "-algorithm", "ed25519", "-out", self.key)
        self.public_key = run("openssl", "pkey", "-in", self.key, "-pubout").decode()

    def config(self) -> str:
        return f"releases:\n  keys:\n    - {json.dumps(self.public_key)}\n"

    def make(self, version: str, fault: str = "", microcode: bool = False, drivers: bool = True, kernel_bytes: int = 0) -> Path:
        """A release that trusts this key and has a system image of its own. fault is a key of ARGUMENTS.
        Without microcode, or without the drivers and firmware that a virtio guest does not need, it is installed sooner.
        kernel_bytes pads the kernel image to just under that size."""
        work = self.directory / "work"
        shutil.rmtree(work, ignore_errors=True)
        root = work / "root"
        shutil.copytree(self.build / "initramfs", root, symlinks=True)
        self._set_version(root / "init", version)
        runs = fault != "early-panic"  # otherwise it needs only its kernel
        file_system = bytes(4096) if not runs else self._file_system() if drivers else self._small_file_system(work / "small")
        self._make_system(work / "system", version, file_system)
        shutil.copy(work / "system.verity", root / "lib/system.verity")
        if self.lists_modules:
            shutil.copy(self.build / "system.modules", work)
        (root / "lib/release-keys.pem").write_text(self.public_key)
        if fault in COMMANDS:
            (root / "fault/proc").mkdir(parents=True)
            shutil.copy(shutil.which("busybox") or "busybox", root / "fault/busybox")
            (root / "fault/init").write_text(INIT % COMMANDS[fault])
            (root / "fault/init").chmod(0o755)
        (work / "empty").mkdir()
        packed = run("zstd", "-q", "-3", input=run(TOP / "image/rootfs/mkcpio", root if runs else work / "empty"))
        (work / "initrd").write_bytes((self.build / "boot.cpio.zst").read_bytes() + packed if runs else packed)
        if kernel_bytes:  # Linux skips zeros between archives
            parts = [work / "initrd", self.kernel / "vmlinuz", self.kernel / "linux.efi.stub", *[self.build / "microcode.cpio"] * microcode]
            with (work / "initrd").open("ab") as initrd:
                initrd.write(bytes(kernel_bytes - sum(part.stat().st_size for part in parts) - BIOS_SECTION_BYTES - 8192))
        (work / "empty.cpio").write_bytes(run(TOP / "image/rootfs/mkcpio", work / "empty"))
        run(TOP / "image/boot/mkuki", self.kernel, work / "initrd", self.build / "microcode.cpio" if microcode else work / "empty.cpio",
            version, work / "kernel.efi", env={**self.env, "CMDLINE": ARGUMENTS[fault] if fault else ""})
        archive = self.directory / f"keelson-{version}.tar"
        run(TOP / "image/release/mkrelease", work / "kernel.efi", work / "system", version, self.key, archive, env=self.env)
        shutil.rmtree(work)
        return archive

    def make_small(self, version: str, edit: "Callable[[dict[str, Any], Path], object] | None" = None,
                   key: "Path | None" = None, signed: bool = True, kernel_bytes: int = 5000) -> Path:
        """A release of a few kilobytes that cannot boot. edit changes its manifest or its files before it is signed."""
        work = self.directory / "work"
        shutil.rmtree(work, ignore_errors=True)
        work.mkdir()
        (work / "kernel.efi").write_bytes(os.urandom(kernel_bytes))
        (work / "system.img").write_bytes(os.urandom(8192))
        (work / "system.verity").write_text(os.urandom(32).hex() + " 1\n")
        archive, files = self.directory / f"keelson-{version}.tar", work / "files"
        run(TOP / "image/release/mkrelease", work / "kernel.efi", work / "system", version, self.key, archive, env=self.env)
        files.mkdir()
        with tarfile.open(archive) as outer:
            layer = outer.extractfile(max(outer.getmembers(), key=lambda m: m.size))
            assert layer
            run("tar", "-C", files, "-x", input=layer.read())
        manifest = json.loads((files / "release.json").read_text())
        if edit:
            edit(manifest, files)
        (files / "release.json").write_text(json.dumps(manifest))
        (files / "release.sig").unlink()
        if signed:
            run("openssl", "pkeyutl", "-sign", "-rawin", "-inkey", key or self.key, "-in", files / "release.json",
                "-out", files / "release.sig")
        run(TOP / "image/oci/mkoci", files, f"localhost/keelson-release:{version}", archive, env=self.env)
        shutil.rmtree(work)
        return archive

    def _set_version(self, binary: Path, version: str) -> None:
        built = run(TOP / "image/toolchain/run-target", binary, "version", env=self.env).decode().split()[1]
        old, new = (v.encode().ljust(VERSION_BYTES, b"\0") for v in (built, version))
        content = binary.read_bytes()
        assert content.count(old) == 1 and len(new) == VERSION_BYTES, "the binary must hold its version once"
        binary.write_bytes(content.replace(old, new))

    def _file_system(self) -> bytes:
        blocks = int((self.build / "system.verity").read_text().split()[1])
        return (self.build / "system.img").read_bytes()[:blocks * 4096]

    def _small_file_system(self, tree: Path) -> bytes:
        unused = {module.name for folder in UNUSED_MODULES for module in (self.kernel / "modules/kernel" / folder).rglob("*.ko*")}
        shutil.copytree(self.build / "system", tree, symlinks=True,
                        ignore=lambda folder, names: names if folder.endswith("lib/firmware") else unused)
        run("mkfs.erofs", "--quiet", "--all-root", "-x-1", tree.with_suffix(".img"), tree)
        return tree.with_suffix(".img").read_bytes()

    def _make_system(self, out: Path, version: str, file_system: bytes) -> None:
        """One more block gives it another root hash."""
        blocks = len(file_system) // 4096 + 1
        image = out.with_suffix(".img")
        image.write_bytes(file_system + version.encode().ljust(4096, b"\0"))
        report = run("veritysetup", "format", "--no-superblock", "--salt=-", "--hash=sha256", f"--data-blocks={blocks}",
                     f"--hash-offset={blocks * 4096}", image, image,
                     env={**os.environ, "PATH": os.environ["PATH"] + ":/usr/sbin:/sbin"}).decode()
        out.with_suffix(".verity").write_text(f"{report.split('Root hash:')[1].split()[0]} {blocks}\n")
