"""Appliances in QEMU, whose NICs are taps at the bridge of hosts.py. They have the methods of Bed, and cut, heal and wipe."""

import functools
import os
import re
import subprocess
from pathlib import Path

import cluster
import emulation
import hosts
from beds import FIRST
from waiting import DEADLINE, until

BOOT_SECONDS = 150


class Appliances(hosts.Hosts):
    memory_mb = 768
    disk_bytes = 2 << 30
    power_loss = False  # kill() loses writes that were not flushed, as POWER_LOSS_SEED decides at the start

    @functools.cached_property
    def disk_servers(self) -> dict[tuple[str, str], "subprocess.Popen[bytes]"]:
        return {}

    def lay_cables(self) -> None:
        for words in ("link set lo up", f"link add {hosts.BRIDGE} up type bridge", f"addr add {hosts.NETWORK}.1/24 dev {hosts.BRIDGE}"):
            hosts.ip(*words.split())
        for h in self.hosts.values():
            hosts.ip("tuntap", "add", h.link, "mode", "tap")
            hosts.ip("link", "set", h.link, "master", hosts.BRIDGE, "up")

    def lay_network(self) -> None:
        self.lay_cables()

    def configure(self, h: hosts.Host, text: str) -> None:
        """Writes its keelson.yaml: the text and its addresses."""
        router = f"{hosts.NETWORK}.1"
        self.write_config(h.name, f"{text}network: {{addresses: [{h.address}/24], gateway: {router}, dns: [{router}]}}\n")

    def nic_mtu(self, name: str) -> int:
        return 1500

    def up(self, wait: bool = True) -> None:
        self.lay_network()
        first = self.host("node1")
        os.makedirs(first.dir)
        self.keelson("config", "new", "--name", first.name, "--endpoint", first.api, "--out", first.data)
        for h in self.hosts.values():
            self.flash(h, self.founder_text() if h is first else self.joiner_text(h.name))
            self.start(h.name, wait=h is first)
            if h is first:  # a join that comes too early is repeated only after a pause
                self.admit(self.token)
        for name in self.hosts:
            self.wait_ready(name, BOOT_SECONDS)

    def founder_text(self) -> str:
        with open(os.path.join(self.host("node1").data, "keelson.yaml")) as f:
            return "".join(line for line in f if not line.startswith("name:"))

    def joiner_text(self, name: str) -> str:
        return (f"endpoint: {self.host('node1').api}\n" if name in self.controls else "") + self.join_text(name)

    def flash(self, h: hosts.Host, text: str) -> None:
        self.configure(h, text)
        image = os.environ.get("DISK_IMAGE", f"{cluster.BUILD}/keelson.img")  # as in qemu/cluster
        subprocess.run(["cp", "--sparse=always", image, f"{h.dir}/disk.img"], check=True)
        os.truncate(f"{h.dir}/disk.img", self.disk_bytes)

    def wipe(self, name: str) -> None:
        """A blank disk, for a node that is off. It will join the others."""
        h = self.host(name)
        if h.running:
            raise RuntimeError(f"{name} is running")
        self.flash(h, self.joiner_text(name))

    def serve_disk(self, h: hosts.Host, disk: str = "disk") -> str:
        """Returns where QEMU finds the image of that name. The server ends with its QEMU."""
        if not self.power_loss:
            return f"{h.dir}/{disk}.img,cache=unsafe"
        socket = Path(h.dir, disk)
        socket.unlink(missing_ok=True)
        self.disk_servers[h.name, disk] = subprocess.Popen(
            [Path(cluster.TOP, "qemu/disk"), f"{h.dir}/{disk}.img", socket, os.environ["POWER_LOSS_SEED"]],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, preexec_fn=hosts.die_with_parent)
        until(socket.exists, what="qemu/disk to listen")
        return f"nbd+unix:///?socket={socket}"

    def settle_disk(self, name: str, disk: str) -> None:
        for line in self.disk_servers.pop((name, disk)).communicate(timeout=DEADLINE)[0].decode().splitlines():
            print(f"# {name}, {disk}.img: {line}", flush=True)

    def settle_disks(self, name: str) -> None:
        for disk in [disk for node, disk in self.disk_servers if node == name]:
            self.settle_disk(name, disk)

    def more_devices(self, h: hosts.Host) -> list[str]:
        """QEMU's options, for a node that is being started."""
        return []

    def keelson(self, *words: str) -> None:
        subprocess.run([self.binary, *words], check=True, stdout=subprocess.DEVNULL)

    def start(self, name: str = FIRST, wait: bool = True) -> None:
        h = self.host(name)
        self.keelson("config", "put", "--image", f"{h.dir}/disk.img", h.config)
        card = f"mac=52:54:00:4b:00:0{name[-1]},host_mtu={self.nic_mtu(name)}"
        boot = f"""top=$1 disk=$2; shift 2; . "$top/qemu/lib.sh"; load_arch node1; exec qemu-system-x86_64 $(guest_like tcg) -m {self.memory_mb} -serial stdio \
            -qmp "unix:{h.dir}/qmp,server=on,wait=off" \
            -drive "file=$disk,format=raw,if=virtio" -device virtio-rng-pci "$@" \
            -netdev tap,id=net0,ifname={h.link},script=no,downscript=no -device virtio-net-pci,netdev=net0,{card},romfile= \
            -kernel "{emulation.kernel()}" -initrd "{emulation.initramfs()}" -append "$(cat "$build/cmdline") $APPEND sysctl.kernel.printk=7" """
        with open(h.log, "a") as log:
            h.process = subprocess.Popen(["sh", "-c", boot, "boot", cluster.TOP, self.serve_disk(h), *self.more_devices(h)],
                                         stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=hosts.die_with_parent)
        if wait:
            self.wait_ready(name, BOOT_SECONDS)

    def log(self, name: str = FIRST, lines: int = 40) -> str:
        """The kernel's log, whose lines can begin in the middle of the status screen."""
        return "".join(re.findall(r"\[ *\d+\.\d+\] .*\n", super().log(name, 100000))[-lines:])

    def stop(self, name: str = FIRST, seconds: int = BOOT_SECONDS) -> None:
        def this_boot() -> str:
            return self.console(name).rpartition("boot: mounted")[2]
        until(this_boot, lambda log: "boot: Ready" in log, seconds)  # the API is ready before the button has its driver
        cluster.press_power_button(f"{self.host(name).dir}/qmp")
        self.host(name).process.wait(seconds)
        self.settle_disks(name)

    def kill(self, name: str = FIRST) -> None:
        self.close_shells()
        self.host(name).process.kill()
        self.host(name).process.wait()
        self.settle_disks(name)
