"""One emulated machine with any disks and devices, for what the profiles of qemu/cluster cannot express."""

import json
import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import cluster
import emulation
import incidents
import isolation
from beds import FIRST, Bed
from waiting import GiveUp, retry

os.environ["PATH"] += ":/usr/sbin:/sbin"
MIB = 1 << 20


def run(*argv: str | Path, **options: Any) -> str:
    result = subprocess.run(argv, capture_output=True, text=True, errors="replace", timeout=300, **options)
    if result.returncode:
        raise RuntimeError(f"{' '.join(map(str, argv))}: {result.stdout[-800:]}{result.stderr[-800:]}")
    return str(result.stdout)


class Disk:
    def __init__(self, path: Path) -> None:
        self.path = path

    def drive(self, device: str) -> str:
        """QEMU's options for it, behind this -device."""
        name = self.path.stem
        return f"-drive id={name},file={self.path},format=raw,if=none,cache=unsafe -device {device},drive={name}"

    def partitions(self) -> dict[str, dict[str, Any]]:
        text = run("sfdisk", "--json", self.path)
        return {p["name"]: p for p in json.loads(text[text.index("{"):])["partitiontable"]["partitions"]}

    def offset(self, name: str = "KEELSON-STATE") -> int:
        return int(self.partitions()[name]["start"]) * 512

    @property
    def state(self) -> str:
        """The state partition, as e2fsprogs take it."""
        return f"{self.path}?offset={self.offset()}"

    def debugfs(self, command: str) -> str:
        return run("debugfs", "-w", "-R", command, self.state)

    def write(self, offset: int, data: bytes) -> None:
        with self.path.open("r+b") as f:
            f.seek(offset)
            f.write(data)

    def copy(self, name: str) -> "Disk":
        run("cp", "--sparse=always", self.path, self.path.with_stem(name))
        return Disk(self.path.with_stem(name))


class Pc(Bed):
    """Its files are in `directory`, which it empties first and removes in down().
    up() boots a virtio disk. For other devices, call flash() and launch() instead."""

    flashed_image = Path("keelson.img")  # what flash() writes; relative to the build
    kubectl_seconds = 300

    def __init__(self, directory: Path, build: Path = Path(cluster.BUILD)) -> None:
        isolation.leave_network()
        self.dir, self.build = directory.absolute(), build.absolute()
        self.port = cluster.free_port()
        self.process: subprocess.Popen[bytes] | None = None
        self.binary, self.kubectl_cache = str(self.build / "keelson"), self.dir / "cache"
        self.credentials = self.dir / "admin.kubeconfig"  # what kubeconfig() returns
        self._argv: list[str] = []
        shutil.rmtree(self.dir, ignore_errors=True)
        self.dir.mkdir(parents=True)
        incidents.watch(str(self.dir / "console.log"))

    def flash(self, name: str, size_mib: int | None = 4096, config: str = "") -> Disk:
        """The README's steps. kubeconfig() then has this node's credentials."""
        disk, keelson = Disk(self.dir / f"{name}.img"), self.build / "keelson"
        self.credentials = self.dir / name / "admin.kubeconfig"
        run("cp", "--sparse=always", self.build / self.flashed_image, disk.path)
        run(keelson, "config", "new", "--name", name, "--endpoint", f"127.0.0.1:{self.port}", "--out", self.dir / name)
        with (self.dir / name / "keelson.yaml").open("a") as f:
            f.write(config)
        run(keelson, "config", "put", "--image", disk.path, self.dir / name / "keelson.yaml")
        if size_mib:
            os.truncate(disk.path, size_mib * MIB)
        return disk

    def up(self) -> None:
        self.launch(self.flash(FIRST).drive("virtio-blk-pci"))
        self.wait_ready()

    def launch(self, devices: str, firmware: bool = False, memory_mib: int = 512, append: str = "",
               nic: str = "virtio-net-pci", bios: bool = False, initramfs: Path | None = None) -> None:
        """With UEFI firmware, with a legacy BIOS, or else from the kernel. It does not wait."""
        self.kill()
        accel = os.environ.get("ACCEL", "tcg")
        argv = (f"qemu-system-x86_64 -accel {accel} -cpu {os.environ['TCG_CPU']} -M q35 -smp {os.environ['SMP']} "
                f"-m {memory_mib} -nodefaults -display none -qmp unix:qmp,server=on,wait=off -serial file:console.log -device virtio-rng-pci "
                f"{emulation.QEMU_OPTIONS} {devices} -netdev user,id=net0,hostfwd=tcp:127.0.0.1:{self.port}-:6443 "
                f"-device {nic},netdev=net0,romfile=").split()
        # A test of the board's SATA controller gets all drivers.
        tuning = re.sub(r"modprobe\S+", "", os.environ["APPEND"]) if re.search("ide-|=ide|cdrom", devices) else os.environ["APPEND"]
        if firmware:
            shutil.copy("/usr/share/OVMF/OVMF_VARS_4M.fd", self.dir / "vars.fd")
            argv += ["-drive", "if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/OVMF_CODE_4M.fd",
                     "-drive", "if=pflash,format=raw,file=vars.fd"]
            if tuning:
                argv += ["-smbios", f"type=11,value=io.systemd.stub.kernel-cmdline-extra={tuning.replace(',', ',,')}"]
        elif not bios:
            argv += ["-kernel", str(emulation.kernel(self.build)), "-initrd", str(initramfs or emulation.initramfs(self.build)),
                     "-append", f"{(self.build / 'cmdline').read_text()} {tuning} {append}"]
        self._argv = argv
        self.start(wait=False)

    def start(self, node: str = FIRST, wait: bool = True) -> None:
        """With the devices of the last launch(), and an empty console."""
        self.require_node(node)
        assert self._argv and not self.is_running(), "it runs, or launch() has not started it before"
        incidents.poll()
        self.log_path().unlink(missing_ok=True)
        self.process = subprocess.Popen(self._argv, cwd=self.dir, stdin=subprocess.DEVNULL)
        if wait:
            self.wait_ready()

    def is_running(self, node: str = FIRST) -> bool:
        return self.process is not None and self.process.poll() is None

    def log_path(self, node: str = FIRST) -> Path:
        return self.dir / "console.log"

    def kubeconfig(self, node: str = FIRST) -> Path:
        return self.credentials

    def wait(self, pattern: str, seconds: int = 300, after: int = 0) -> re.Match[str]:
        """For the console to show this, from a position on."""
        def shown() -> re.Match[str]:
            running = self.is_running()
            console = self.console()
            if found := re.search(pattern, console[after:]):
                return found
            messages = "\n".join(re.findall(r"(?m)^\[ *\d+\.\d+\] .*", console[:-1500])[-60:])  # the status screen buries them
            raise (AssertionError if running else GiveUp)(f"the console does not show {pattern!r}: {messages}\n{console[-1500:]}")
        return retry(shown, seconds, pause=0.1)

    def wait_ready(self, after: int = 0) -> None:
        self.wait(r"boot ms: .*Ready \d+[,\s]", after=after)

    def monitor(self, line: str) -> None:
        said = run(Path(cluster.TOP, "qemu/monitor"), "qmp", "human-monitor-command", f"command-line={line}", cwd=self.dir)
        if "Error" in said:
            raise RuntimeError(f"{line}: {said}")

    def stop(self, node: str = FIRST) -> None:
        assert self.process
        self.monitor("system_powerdown")
        self.process.wait(180)

    def kill(self, node: str = FIRST) -> None:
        self.close_shells()
        if self.process:
            self.process.kill()
            self.process.wait()
        self.process = None
        incidents.poll()

    def down(self) -> None:
        self.kill()
        shutil.rmtree(self.dir)
