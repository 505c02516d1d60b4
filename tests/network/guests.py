"""The testbed with appliances in QEMU, whose cards are taps at the same two links. Of the verbs of
hosts.py they have cut, heal, kill, start, log and kubectl."""

import os
import re
import socket
import subprocess

import cluster
import emulation
import hosts
import incidents
from testbed import FAR_MTU, Testbed, ipv6_of, lan, merge, pod, process_of, router_of

# Not by kubectl exec: the role to be killed may carry that very call.
KILLER = "exec nc -ll -p 9 -e sh -c 'read pid; kill -9 $pid'"


class Guests(Testbed):
    appliance = True

    def lay_cables(self) -> None:
        for words in ("link set lo up", f"link add {hosts.BRIDGE} up type bridge", f"addr add {lan(1)}/24 dev {hosts.BRIDGE}"):
            hosts.ip(*words.split())
        for h in self.hosts.values():
            hosts.ip("tuntap", "add", h.link, "mode", "tap")
            hosts.ip("link", "set", h.link, "master", hosts.BRIDGE, "up")

    def up(self, wait: bool = True) -> None:
        self.lay_network()
        first = self.host("node1")
        os.makedirs(first.dir)
        self.keelson("config", "new", "--name", first.name, "--endpoint", first.api, "--out", first.data)
        with open(os.path.join(first.data, "keelson.yaml")) as f:
            founder = "".join(line for line in f if not line.startswith("name:"))
        for h in self.hosts.values():
            merge(self.settings[h.name], {"network": {"addresses": [f"{h.address}/24", f"{ipv6_of(h.address)}/64"],
                                                      "gateway": router_of(h.address), "gateway6": ipv6_of(router_of(h.address))}})
            self.write_config(h.name, founder if h is first else self.join_text(h.name))
            subprocess.run(["cp", "--sparse=always", f"{cluster.BUILD}/keelson.img", f"{h.dir}/disk.img"], check=True)
            os.truncate(f"{h.dir}/disk.img", 2 << 30)
            self.start(h.name, wait=False)
        self.wait_ready("node1", 150)
        self.admit(self.token)
        for name in self.hosts:
            self.wait_ready(name, 150)

    def keelson(self, *words: str) -> None:
        subprocess.run([self.binary, *words], check=True, stdout=subprocess.DEVNULL)

    def start(self, name: str, wait: bool = True) -> None:
        h = self.host(name)
        self.keelson("config", "put", "--image", f"{h.dir}/disk.img", h.config)
        card = f"mac=52:54:00:4b:00:0{name[-1]},host_mtu={FAR_MTU if name == 'node3' else 1500}"
        boot = f"""top=$1; . "$top/qemu/lib.sh"; load_arch node1; exec qemu-system-x86_64 $(guest_like tcg) -m 768 -serial stdio \
            -drive "file=$2,format=raw,if=virtio,cache=unsafe" -device virtio-rng-pci \
            -netdev tap,id=net0,ifname={h.link},script=no,downscript=no -device virtio-net-pci,netdev=net0,{card},romfile= \
            -kernel "{emulation.kernel()}" -initrd "{emulation.initramfs()}" -append "$(cat "$build/cmdline") $APPEND sysctl.kernel.printk=7" """
        with open(h.log, "a") as log:
            h.process = subprocess.Popen(["sh", "-c", boot, "boot", cluster.TOP, f"{h.dir}/disk.img"], stdin=subprocess.DEVNULL,
                                         stdout=log, stderr=log, preexec_fn=hosts.die_with_parent)
        if wait:
            self.wait_ready(name, 150)

    def log(self, name: str, lines: int = 40) -> str:
        """The kernel's log, whose lines can begin in the middle of the status screen."""
        return "".join(re.findall(r"\[ *\d+\.\d+\] .*\n", super().log(name, 100000))[-lines:])

    def kill(self, name: str) -> None:
        self.host(name).process.kill()
        self.host(name).process.wait()

    def load(self, archive: str) -> None:
        """And on each node a pod of its name, which `on` works through."""
        super().load(archive)
        self.run(*(pod(h.name, h.name, KILLER,
                       {"securityContext": {"privileged": True}, "ports": []}, hostNetwork=True, hostPID=True)
                   for h in self.hosts.values()))

    def on(self, node: str, script: str) -> str:
        return self.shell(node, script)

    def kill_role(self, node: str, role: str) -> None:
        pid = process_of(role, self.on(node, "ps -o pid,ppid,args"))
        incidents.expect_kill(role)
        with socket.create_connection((self.host(node).address, 9), 30) as s:
            s.sendall(f"{pid}\n".encode())
            s.recv(1)
