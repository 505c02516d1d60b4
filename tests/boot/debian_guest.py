"""This machine's Debian release in QEMU: its own kernel, systemd, cgroup v2, AppArmor, podman and containerd.
Its network reaches only the test's namespace; a root shell is on its second serial line."""

import glob
import os
import pathlib
import re
import shlex
import socket
import subprocess

import cluster
import emulation
import fresh_root
import incidents
import isolation
import registries
from api_client import Api

UNPACKED = os.path.join(cluster.TOP, "build", "tools", "unpacked")
ENGINES = ("podman", "containerd", "apparmor")
LOCK_DAEMONS = {"rpcbind": "sbin/rpcbind", "nfs-common": "sbin/rpc.statd"}  # only these programs, in /opt
INSTALLED = ("systemd", "dbus-daemon", "dbus-system-bus-common", "kmod", "mount", "busybox-static", "conmon", "crun", "runc", "golang-github-containers-common", "netbase")
UNITS = {
    "test.target": "[Unit]\nRequires=basic.target\nAfter=basic.target\nWants=shell.service dbus.service containerd.service relay.socket\n",
    # To the API on loopback, as an SSH tunnel would be.
    "relay.socket": "[Socket]\nListenStream=0.0.0.0:16443\n",
    "relay.service": "[Service]\nExecStart=/lib/systemd/systemd-socket-proxyd 127.0.0.1:6443\n",
    "dbus.socket": "[Socket]\nListenStream=/run/dbus/system_bus_socket\n",
    "dbus.service": "[Unit]\nRequires=dbus.socket\n[Service]\nExecStart=dbus-daemon --system --address=systemd: --nofork --nopidfile --systemd-activation\n",
    "shell.service": """[Service]
ExecStartPre=sh -ec 'modprobe -a virtio_pci virtio_net; for c in "link set eth0 up" "addr add 10.0.2.15/24 dev eth0" \\
    "route add default via 10.0.2.2"; do busybox ip $$c; done'
ExecStart=sh -c 'exec <>/dev/ttyS1 >&0; stty raw -echo; echo status=0; exec sh'
Environment=HOME=/root
""",
}
SLOW = "ldconfig systemd-journal-catalog-update systemd-firstboot systemd-random-seed systemd-update-utmp systemd-repart".split()


def command(*words: object) -> str:
    return subprocess.run(list(map(str, words)), check=True, stdout=subprocess.PIPE, stdin=subprocess.DEVNULL, text=True).stdout


class DebianGuest:
    def __init__(self, directory: str, *packages: str) -> None:
        """Makes self.root, with more of this machine's packages, to which the caller may add."""
        isolation.leave_network()
        self.dir = pathlib.Path(directory)
        self.root = self.dir / "root"
        self.api_port = registries.free_port()
        self.api = Api(self.dir / "kubeconfig")
        self.qemu: subprocess.Popen[bytes] | None = None
        self.line = socket.socket(socket.AF_UNIX)
        needs = ", ".join(command("dpkg-deb", "-f", *glob.glob(f"{UNPACKED}/{name}/*.deb"), "Depends") for name in (*ENGINES, *LOCK_DAEMONS))
        fresh_root.make(str(self.root), *INSTALLED, *packages, *re.findall(r"(?:^|, )(lib[^ ,\n]+)", needs))
        for name in (*ENGINES, "kernel"):
            self.unpack(name)
        for name, program in LOCK_DAEMONS.items():
            command("install", "-D", "-t", self.root / "opt", f"{UNPACKED}/{name}/{program}")
        for name, text in UNITS.items():
            self.write(f"etc/systemd/system/{name}", text)
        self.write("etc/hostname", "debian\n")
        self.write("etc/hosts", "127.0.0.1 localhost\n")
        self.write("etc/resolv.conf", "")
        command("chroot", self.root, "systemd-sysusers", "--inline", "u messagebus", "u _rpc")

    def unpack(self, package: str, below: str = "") -> None:
        """One that image/prerequisites has fetched."""
        (self.root / below).mkdir(parents=True, exist_ok=True)
        command("sh", "-c", 'tar -C "$0" --exclude="*.deb" --exclude=podman-remote -c . | tar -C "$1" --keep-directory-symlink -x',
                f"{UNPACKED}/{package}", self.root / below)

    def write(self, path: str, text: str) -> None:
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def boot(self, kernel_arguments: str = "") -> None:
        self.make_disk()
        self.launch(f"user,hostfwd=tcp:127.0.0.1:{self.api_port}-:16443", kernel_arguments)

    def make_disk(self) -> None:
        command("mke2fs", "-q", "-t", "ext4", "-O", "^has_journal", "-d", self.root, self.dir / "disk", "4G")

    def launch(self, nic: str, kernel_arguments: str = "") -> None:
        incidents.watch(f"{self.dir}/console")
        self.line, theirs = socket.socketpair()
        self.line.settimeout(240)
        self.qemu = subprocess.Popen(
            ["qemu-system-x86_64", "-accel", "tcg", "-cpu", os.environ["TCG_CPU"], "-m", "1536", "-nodefaults", "-display", "none", "-no-reboot",
             "-kernel", emulation.uncompressed(*self.root.glob("boot/vmlinuz-*")), "-append",
             "root=/dev/nvme0n1 rootwait rw init=/lib/systemd/systemd systemd.unit=test.target console=ttyS0 quiet panic=-1 no_timer_check "
             f"{emulation.KERNEL_ARGUMENTS} {kernel_arguments} cryptomgr.notests systemd.journald.forward_to_console=1 " + " ".join(f"systemd.mask={name}.service" for name in SLOW),
             "-drive", f"file={self.dir}/disk,format=raw,if=none,id=disk,cache=unsafe", "-device", "nvme,drive=disk,serial=root",
             "-nic", f"{nic},model=virtio-net-pci",
             "-serial", f"file:{self.dir}/console", "-chardev", f"socket,id=shell,fd={theirs.fileno()}", "-serial", "chardev:shell"],
            stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()])
        theirs.close()
        self.answer("boot")

    def answer(self, what: str) -> str:
        said = ""
        while not (end := re.search(r"status=(\d+)\n$", said)):
            more = self.line.recv(65536)
            if not more:
                raise AssertionError(f"{what}: the guest has ended: {(self.dir / 'console').read_text()[-1000:]}")
            said += more.decode(errors="replace")
        if end[1] != "0":
            raise AssertionError(f"{said[-1000:]} of {what}")
        return said[:end.start()]

    def sh(self, script: str) -> str:
        """Its output; each of its commands must succeed."""
        self.line.sendall(f"sh -ec {shlex.quote(script)} </dev/null >/run/said 2>&1; s=$?; cat /run/said; rm /run/said; echo status=$s\n".encode())
        return self.answer(script)

    def stop(self) -> None:
        if self.qemu:
            self.qemu.kill()
            self.qemu.wait()
