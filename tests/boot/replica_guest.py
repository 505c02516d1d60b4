"""One guest with the image's kernel, modules and tools, BusyBox and tests/fault/replica_step.c. It has no network.
Its two disks are mounted at /a and /b, and a root shell is on its second serial line."""

import os
import re
import shlex
import shutil
import socket
import subprocess
from pathlib import Path

import emulation
from emulation import BUILD, TOP
from pc import run
from waiting import until

NAME = "pvc-00000000-0000-4000-8000-000000000001"
MODULES = "virtio_pci virtio_blk crc32c_generic ext4 quota_v2 loop nf_tables".split()
MINOR = int(re.findall(r"REPLICA_FIRST_PORT = (\d+)", (TOP / "core/lib/port/replica.h").read_text())[0])  # of a
DEVICES = {"a": f"/dev/drbd{MINOR}", "b": f"/dev/drbd{MINOR + 1}"}
DISKS = {"a": "/dev/vda", "b": "/dev/vdb"}
INIT = f"""#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/system/sbin:/sbin:/bin
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t devtmpfs dev /dev
mount -t cgroup2 cgroup /sys/fs/cgroup
mount --make-rshared /
/sbin/modprobe -a {" ".join(MODULES)}
ip link set lo up
echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind
exec <>/dev/ttyS1 >&0 2>&0; stty raw -echo; echo status=0; exec sh /dev/ttyS1
"""


class Guest:
    def __init__(self, directory: Path) -> None:
        shutil.rmtree(directory, ignore_errors=True)
        self.dir, root = directory, directory / "root"
        for name in "a b bin dev etc proc run sbin sys system tmp".split():
            (root / name).mkdir(parents=True)
        shutil.copy("/bin/busybox", root / "bin")
        shutil.copy(BUILD / "replica_step", root / "bin")
        shutil.copy(BUILD / "boot/sbin/kmod", root / "sbin/modprobe")
        shutil.copytree(BUILD / "system/sbin", root / "system/sbin")
        modules = next((BUILD / "system/lib/modules").iterdir())
        needed = run("modprobe", "-d", BUILD / "system", "-S", modules.name, "--show-depends", "-a", *MODULES, "drbd", "xts", "cts", "ecb")
        (target := root / "lib/modules" / modules.name).mkdir(parents=True)
        for file in *re.findall(r"^insmod (\S+)", needed, re.M), *modules.glob("modules.*"):
            shutil.copy(file, target)
        (root / "init").write_text(INIT)
        (root / "init").chmod(0o755)
        (directory / "initramfs").write_bytes(subprocess.check_output([TOP / "image/rootfs/mkcpio", root]))
        drives = []
        for side in DISKS:
            run("truncate", "-s", "6G", directory / side)
            # Their sectors differ.
            drives += ["-drive", f"file={directory / side},format=raw,if=none,id={side},cache=unsafe", "-device",
                       f"virtio-blk-pci,drive={side}" + (",logical_block_size=4096,physical_block_size=4096" if side == "b" else "")]
        self.line, theirs = socket.socketpair()
        self.line.settimeout(240)
        self.qemu = subprocess.Popen(
            ["qemu-system-x86_64", "-accel", "tcg", "-cpu", os.environ["TCG_CPU"], "-m", "512", "-nodefaults", "-display", "none", "-no-reboot",
             "-kernel", emulation.kernel(), "-initrd", directory / "initramfs", *emulation.QEMU_OPTIONS.split(), *drives,
             "-append", f"console=ttyS0 quiet panic=-1 cryptomgr.notests {emulation.KERNEL_ARGUMENTS}",
             "-serial", f"file:{directory}/console", "-chardev", f"socket,id=shell,fd={theirs.fileno()}", "-serial", "chardev:shell"],
            stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()])
        theirs.close()

    def prepare(self) -> None:
        self.response("boot")
        for side, disk in DISKS.items():
            self.sh(f"/system/sbin/mke2fs -qF -text4 -b4096 -m0 -Oproject,quota -Elazy_journal_init=1 {disk}")
            self.mount(side)
            self.sh(f"mkdir /{side}/volumes")

    def mount(self, side: str) -> None:
        self.sh(f"mount -t ext4 -o prjquota,noinit_itable {DISKS[side]} /{side}")

    def response(self, what: str) -> str:
        text = ""
        while not (end := re.search(r"status=(\d+)\n$", text)):
            more = self.line.recv(65536)
            assert more, f"{what}: the guest has ended: {(self.dir / 'console').read_text()[-1000:]}"
            text += more.decode(errors="replace")
        assert end[1] == "0", f"{what}: {text[-1000:]}"
        return text[:end.start()].strip()

    def sh(self, script: str) -> str:
        """Its output; each of its commands must succeed."""
        with (self.dir / "commands").open("a") as log:
            print(script, file=log)
        self.line.sendall(f"sh -ec {shlex.quote(script)} </dev/null 2>&1; echo status=$?\n".encode())
        return self.response(script)

    def start(self, name: str, script: str) -> None:
        """In the background. Its output and then its exit status go to /tmp/NAME."""
        self.sh(f"(set +e; sh -ec {shlex.quote(script)}; echo exit=$?) >/tmp/{name} 2>&1 &")

    def result(self, name: str) -> str:
        return until(lambda: self.sh(f"cat /tmp/{name}"), lambda text: "exit=" in text, what=f"the end of {name}")

    def attempt(self, side: str, command: str) -> str:
        """The last action's result."""
        return self.sh(f"replica_step {side} {command}").splitlines()[-1].partition(": ")[2]

    def act(self, side: str, command: str) -> None:
        output = self.sh(f"replica_step {side} {command}")
        assert re.findall(r"^(\w+): ok", output, re.M) == command.split()[0].split(","), f"{side} {command}: {output}"

    def inspect(self, side: str, options: str = "") -> dict[str, str]:
        result = self.attempt(side, f"inspect {options}")
        assert result.startswith("ok: "), result
        return dict(re.findall(r"(\w+)=(\S+)", result))

    def status(self) -> list[str]:
        return self.sh("replica_step status").splitlines()

    def set_online(self, online: bool) -> None:
        self.sh(f"ip link set lo {'up' if online else 'down'}")

    def remove_copies(self, options: str = "") -> None:
        self.set_online(True)
        for side in DISKS:
            self.act(side, f"abandon {options}")
            self.act(side, f"unmount {options}")
            self.act(side, f"demote,down {options}")
        self.sh("rm -rf /a/volumes/* /b/volumes/*")

    def stop(self) -> None:
        self.qemu.kill()
        self.qemu.wait()
