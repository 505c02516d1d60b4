#!/usr/bin/env python3
# timeout: 1800
"""The WireGuard pod of docs/networking/remote-access.md. Another pod plays the laptop, and its gateway the router."""

import sys
import tempfile
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import data_disks  # noqa: E402
import minimal_host  # noqa: E402
import pages  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from pc import Pc, run  # noqa: E402
from pods import same  # noqa: E402
from waiting import retry  # noqa: E402

PAGE, IMAGE = "docs/networking/remote-access.md", "local.test/wireguard:1"


def make_image(work: Path) -> None:
    """Needs the network."""
    minimal_host.make_root(work / "root", "amd64", Path(cluster.TOP, "build/deps"), "wireguard-tools", "iproute2", "dash", "coreutils")
    run("rm", "-r", work / "root/usr/share", work / "root/usr/lib/x86_64-linux-gnu/gconv")
    run(Path(cluster.TOP, "image/oci/mkoci"), work / "root", IMAGE, work / "wireguard.tar")


class Machine(Pc):
    def __init__(self, archive: Path) -> None:
        super().__init__(Path(cluster.BUILD, "test-remote-access"))
        self.archive, self.disk = archive, self.flash("node1")
        self.node = data_disks.Node(self.api(), 300)
        self.shell = pages.Shell(str(self.dir))

    def on_laptop(self, script: str) -> str:
        return self.node.run("laptop", script)

    def request(self) -> str:
        return self.on_laptop(f"timeout 10 busybox wget -qO- http://{self.shell.env['NODE_IP']}/ 2>/dev/null || echo failed")

    def check_access(self) -> None:
        self.on_laptop(f"busybox nc -w 5 {self.shell.env['NODE_IP']} 6443 -e true")
        assert "Hello from web" in self.request()


def the_laptop_reaches_the_api_and_an_ingress(m: Machine) -> None:
    m.launch(m.disk.drive("virtio-blk-pci"))
    m.wait_ready()
    run(m.build / "keelson", "image", "load", "--kubeconfig", m.kubeconfig(), m.archive)
    m.shell.env.update(KUBECONFIG=str(m.kubeconfig()), IMAGE=IMAGE, NODE="node1")
    m.shell.script("image/demo web web.tar; keelson image load web.tar; kubectl create deployment web --image=demo/web:1\n"
                   "kubectl expose deployment web --port=8080; kubectl create ingress web --rule='/*=web:8080'")
    m.node.apply(pods.pod("laptop", nodeName="node1", container={
        "image": IMAGE, "command": ["sleep", "infinity"], "securityContext": {"capabilities": {"add": ["NET_ADMIN"]}}}))
    m.node.wait_running("laptop")
    address = m.node.get("pod", "laptop")["status"]["hostIP"]
    m.shell.env.update(NODE_IP=address, PUBLIC_ADDRESS=m.on_laptop("ip route show default").split()[2])
    for heading in "1. Create the keys", "2. Start the node's end", "3. Connect":
        m.shell.run(PAGE, heading)
    m.shell.check_all_run("tests/boot/remote_access_long.py")
    config = (m.shell.dir / "laptop.conf").read_text().replace("Address = 10.99.0.2/32\n", "")  # which is for wg-quick
    m.on_laptop(f"echo '{config}' >/wg0.conf; ip link add wg0 type wireguard; wg setconf wg0 /wg0.conf; "
                f"ip address add 10.99.0.2/32 dev wg0; ip link set wg0 up; ip route add {address} dev wg0")
    retry(m.check_access, 300)


def the_tunnel_ends_with_its_pod(m: Machine) -> None:
    m.shell.script("kubectl delete -n kube-system daemonset/vpn --cascade=foreground")
    same(m.request(), "failed\n")
    m.shell.run(PAGE, "2. Start the node's end")
    retry(m.check_access, 300)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as work:
        make_image(Path(work))
        machine = Machine(Path(work, "wireguard.tar"))
        try:
            sys.exit(steps.run([the_laptop_reaches_the_api_and_an_ingress], machine) or steps.run([the_tunnel_ends_with_its_pod], machine))
        finally:
            machine.down()
