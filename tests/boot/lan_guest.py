"""A flashed disk in a guest whose NICs are on an emulated switch. Untagged frames reach the tap device
`lan` of the test's own network namespace, those of VLAN N the device `vlanN`. Nothing leads outside."""

import fcntl
import json
import os
import re
import selectors
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import Any, Callable

import cluster
import emulation
import isolation
from beds import FIRST
from control import expect
from lan import sh
from pc import Pc
from pods import INSPECTOR, pod, until
from steps import attempt

BUILD = os.path.abspath(cluster.BUILD)
KEELSON = os.path.join(BUILD, "keelson")
ADDRESS = "192.0.2.10"
TUNSETIFF, TAP_WITHOUT_HEADER = 0x400454ca, 0x1002


def example(page: str, containing: str) -> str:
    """A YAML block of the manual."""
    blocks = re.findall(r"```yaml\n(.*?)```", Path(cluster.TOP, "docs", page).read_text(), re.S)
    return str(next(block for block in blocks if containing in block))


class Switch:
    """Floods every frame. It tags them itself, so the host needs no VLAN support."""

    def __init__(self, networks: dict[int, str]) -> None:
        self.selector = selectors.DefaultSelector()
        self.taps: dict[int, int] = {}
        self.ports: list[socket.socket] = []
        for vlan, address in networks.items():
            name = f"vlan{vlan}" if vlan else "lan"
            self.taps[vlan] = os.open("/dev/net/tun", os.O_RDWR)
            fcntl.ioctl(self.taps[vlan], TUNSETIFF, struct.pack("16sH22x", name.encode(), TAP_WITHOUT_HEADER))
            sh(f"ip addr add {address} dev {name}; ip link set {name} up")
            self.selector.register(self.taps[vlan], selectors.EVENT_READ, vlan)
        threading.Thread(target=self.forward, daemon=True).start()

    def add_port(self) -> str:
        """Returns the options of QEMU's -netdev."""
        port, guest = socket.socket(type=socket.SOCK_DGRAM), cluster.free_port()
        port.bind(("127.0.0.1", 0))
        port.connect(("127.0.0.1", guest))
        port.setblocking(False)
        self.ports.append(port)
        self.selector.register(port, selectors.EVENT_READ)
        return f"socket,udp=127.0.0.1:{port.getsockname()[1]},localaddr=127.0.0.1:{guest}"

    def forward(self) -> None:
        while True:
            for key, _ in self.selector.select():
                try:
                    frame, vlan = os.read(key.fd, 65536), key.data
                except (ConnectionRefusedError, BlockingIOError):  # that guest is off
                    continue
                if vlan is None:
                    self.to_host(frame)
                elif vlan:
                    frame = frame[:12] + struct.pack("!HH", 0x8100, vlan) + frame[12:]
                for port in self.ports:
                    if port is not key.fileobj:
                        port.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)  # clears an earlier refusal
                        port.send(frame)

    def to_host(self, frame: bytes) -> None:
        kind, tag = struct.unpack_from("!HH", frame, 12)
        if kind != 0x8100:
            tag, frame = 0, frame[:12] + bytes(4) + frame[12:]
        if tag & 0xfff in self.taps:
            os.write(self.taps[tag & 0xfff], frame[:12] + frame[16:])


class LanGuest(Pc):
    """NIC n has the QEMU id nicN and the MAC address 52:54:00:00:00:0N."""

    kubectl_seconds = 120

    def __init__(self, switch: Switch, name: str, nics: tuple[int, ...]) -> None:
        super().__init__(Path(tempfile.mkdtemp(prefix="lan-guest-")))
        self.name, self.nics = name, nics
        self.netdevs = {n: switch.add_port() for n in nics}

    def up(self) -> None:
        self.configure("")
        self.start()

    def start(self, node: str = FIRST, wait: bool = True) -> None:
        self.boot()
        if wait:
            self.wait_ready()

    def sh(self, command: str) -> str:
        return sh(f"cd {self.dir} && {command}")

    def configure(self, config: str, with_ca: bool = True) -> None:
        if with_ca:
            self.sh(f"{KEELSON} config new --name {self.name} --out . --endpoint {ADDRESS}:6443")
        with open(self.dir / "keelson.yaml", "a") as f:
            f.write(config if with_ca else f"name: {self.name}\n{config}")
        self.sh(f"cp --sparse=always {BUILD}/keelson.img disk && {KEELSON} config put --image disk keelson.yaml && "
                "truncate -s 2G disk")

    def device(self, n: int) -> str:
        return f"virtio-net-pci,id=nic{n},netdev=net{n},mac=52:54:00:00:00:0{n},romfile="

    def boot(self, rtc: str = "utc", unplugged: tuple[int, ...] = (), absent: tuple[int, ...] = ()) -> None:
        self.kill()
        self.log_path().unlink(missing_ok=True)
        words = (f"setpriv --pdeathsig KILL qemu-system-x86_64 -accel tcg -cpu {os.environ['TCG_CPU']} -m 768 -nodefaults -display none -S "
                 f"-qmp unix:qmp,server=on,wait=off -serial file:console.log -rtc base={rtc} "
                 "-device virtio-rng-pci -drive file=disk,format=raw,if=virtio,cache=unsafe "
                 f"{emulation.QEMU_OPTIONS} -kernel {emulation.kernel()} -initrd {emulation.initramfs()}").split()
        for n, netdev in self.netdevs.items():
            words += ["-netdev", f"{netdev},id=net{n}", *([] if n in absent else ["-device", self.device(n)])]
        self.process = subprocess.Popen([*words, "-append", Path(BUILD, "cmdline").read_text() + " " + os.environ["APPEND"]], cwd=self.dir,
                                        stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        cluster.retry(lambda: self.monitor("info status"))
        for n in unplugged:
            self.monitor(f"set_link nic{n} off")
        self.monitor("cont")

    def get(self, path: str) -> Any:
        return json.loads(cluster.retry(lambda: self.api().text(path, timeout=20), 180))

    def wait_offset(self, node: str, good: Callable[[float], bool]) -> None:
        """Until the time in the node's Lease, against this machine's, is good."""
        def offset() -> float:
            text = self.get(f"/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/{node}")["spec"]["renewTime"]
            return float(sh(f"date -d {text} +%s")) - time.time()
        cluster.retry(lambda: expect(good(seen := offset()), f"its clock is off by {seen:.0f} s"), 300)

    def start_inspector(self) -> None:
        self.load_images("busybox")
        cluster.retry(lambda: self.api().apply(pod("inspector", nodeName=self.name, **INSPECTOR)))

    def inside(self, script: str) -> str:
        return str(cluster.retry(lambda: self.in_pod("inspector", script), 300, 1))

    def shows(self, script: str, *patterns: str) -> None:
        until(lambda: self.inside(script), lambda text: all(re.search(pattern, text) for pattern in patterns), 180, pause=2)


def make_switch(networks: dict[int, str]) -> Switch:
    isolation.leave_network()
    return Switch(networks)


def run(guests: list[LanGuest], steps: list[Callable[[], None]]) -> None:
    """Stops at the first step that fails. A step's docstring is its name."""
    try:
        if not all(attempt(step.__doc__, step) for step in steps):
            for guest in guests:
                guest.print_logs()
            sys.exit(1)
    finally:
        for guest in guests:
            guest.down()
