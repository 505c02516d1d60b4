"""A machine with upstream's kubeadm, kubelet and kube-proxy, and containerd, beside the nodes of hosts.py.

It has its own namespaces, and can change nothing of the host: the root, /sys and all sysctls except those of its network
are read-only or private. It has no systemd and no cgroup controllers, so its pods are not measured."""

import json
import os
import pathlib
import subprocess

import beds
import cluster
import hosts
from steps import Skip
from waiting import DEADLINE, until

NAME = "upstream"
ADDRESS = f"{hosts.NETWORK}.50"
TOOLS = pathlib.Path(cluster.TOP, "build/tools")
BOOT = r"""
cd "$1"
mkdir etc work sys
mount -t overlay -o lowerdir=/etc,upperdir=etc,workdir=work overlay /etc
for d in /run /var/lib /var/log; do mount -t tmpfs -o mode=755 tmpfs $d; done
for d in kubelet containerd; do mkdir $d /var/lib/$d; mount --bind $d /var/lib/$d; done
mkdir -p /etc/kubernetes/manifests
echo 'nameserver 127.0.0.1' >resolv.conf
mount --bind resolv.conf /etc/resolv.conf
for d in /proc/sys /proc/sys/net "$1"; do mount --bind $d $d; done
for s in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    echo ${s#*=} >sys/${s##*/}
    mount --bind sys/${s##*/} /proc/sys/${s%=*}
done
for d in /proc/sys /sys /; do mount -o remount,bind,ro $d; done
mount --make-rshared /
echo 1 >/proc/sys/net/ipv4/ip_forward
touch "$1/booted"
while :; do sleep 3600 & wait; done
"""
SYSTEMCTL = """#!/bin/sh
[ "$1" = restart ] || exit 0
kubelet --bootstrap-kubeconfig /etc/kubernetes/bootstrap-kubelet.conf --kubeconfig /etc/kubernetes/kubelet.conf \\
    --config /var/lib/kubelet/config.yaml --cgroup-driver cgroupfs --cgroups-per-qos=false --enforce-node-allocatable= \\
    --oom-score-adj 0 --eviction-hard= --image-gc-high-threshold 100 --registry-qps 0 \\
    --feature-gates ContainerRestartRules=true --volume-plugin-dir /run/flex </dev/null >>kubelet.log 2>&1 &
"""
CONTAINERD = """version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni = {bin_dir = "/usr/lib/cni"}
"""
BUSYBOX = "images.test/busybox:latest"


def find_programs() -> None:
    subprocess.run([f"{cluster.TOP}/image/prerequisites", "kubeadm"], check=False, stdin=subprocess.DEVNULL)
    if not (TOOLS / "kubernetes/bin/kubeadm").exists():
        raise Skip("no kubeadm: image/prerequisites fetches it if micromamba is installed")


class Worker:
    """Its processes end with Hosts.down()."""

    def __init__(self, h: hosts.Hosts, containerd_settings: str = 'sandbox_image = "images.test/web-v1:latest"') -> None:
        self.h, self.dir = h, pathlib.Path(h.dir, NAME)
        (self.dir / "bin").mkdir(parents=True)
        for name, text in ("systemctl", SYSTEMCTL), ("modprobe", "#!/bin/sh\n"):
            (self.dir / "bin" / name).write_text(text)
            (self.dir / "bin" / name).chmod(0o755)
        with subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as anchor:
            assert anchor.stdout and anchor.stdout.readline()
            hosts.ip("link", "add", NAME, "master", hosts.BRIDGE, "up", "type", "veth", "peer", "name", "eth0", "netns", str(anchor.pid))
            self.process = subprocess.Popen(
                ["sh", "-euc", hosts.ENTER, "enter", NAME, h.cgroups.make(NAME)[0], "", f"/proc/{anchor.pid}/ns/net",
                 "sh", "-euc", BOOT, "boot", str(self.dir)], stdin=subprocess.DEVNULL, preexec_fn=hosts.die_with_parent)
            until((self.dir / "booted").exists)
        self.pid = subprocess.check_output(["pgrep", "-P", str(self.process.pid)], text=True).strip()
        self.run(f"ip link set lo up; ip addr add {ADDRESS}/24 dev eth0; ip link set eth0 up; ip route add default via {hosts.NETWORK}.1")
        (self.dir / "containerd.toml").write_text(CONTAINERD + containerd_settings)
        self.start("containerd --config containerd.toml")
        until(lambda: self.run("ctr version"))
        for name in beds.DEFAULT_IMAGES:
            beds.pack_image(name, f"{self.h.dir}/{name}.tar")
            self.load(name)

    def load(self, image: str) -> None:
        """From IMAGE.tar in the bed's directory. containerd needs a name with a host."""
        self.run(f"mkdir {image}; tar -C {image} -xf {self.h.dir}/{image}.tar")
        index = json.loads((self.dir / image / "index.json").read_text())
        index["manifests"][0]["annotations"] = {"io.containerd.image.name": f"images.test/{image}:latest"}
        (self.dir / image / "index.json").write_text(json.dumps(index))
        self.run(f"tar -C {image} -c . | ctr -n k8s.io images import -")

    def run(self, script: str) -> str:
        enter = f'echo 0 >{self.h.cgroups.base}/{NAME}/host/cgroup.procs && exec nsenter -t {self.pid} -m -u -n -p -C sh -ec "$0"'
        path = f"{self.dir}/bin:{TOOLS}/kubernetes/bin:{TOOLS}:{os.environ['PATH']}"
        done = subprocess.run(["sh", "-c", enter, f"cd {self.dir}; {script}"], env={"PATH": path, "TMPDIR": "/run"}, text=True,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=3 * DEADLINE)
        if done.returncode:
            raise RuntimeError(f"{script}: {done.stdout[-2000:]}")
        return done.stdout

    def start(self, command: str) -> None:
        self.run(f"{command} </dev/null >{command.split()[0]}.log 2>&1 &")

    def join(self) -> None:
        """Joins the cluster of node1, and waits until it is Ready."""
        h, first = self.h, self.h.host("node1")
        h.admit(h.token)
        self.run(f"kubeadm join {first.api} --token {h.token} --discovery-token-ca-cert-hash {h.ca_hash()} --ignore-preflight-errors all")
        own = until(lambda: h.api().get("node", NAME)["spec"].get("podCIDR"))
        self.start_network(own, {h.api().get("node", first.name)["spec"]["podCIDR"]: first.address})
        h.api().wait_condition("node", NAME)

    def start_network(self, own_cidr: str, routes: dict[str, str], kubeconfig: str = "/etc/kubernetes/kubelet.conf") -> None:
        """routes: node addresses by pod CIDR."""
        plugins = {"cniVersion": "1.0.0", "name": "pods", "plugins": [
            {"type": "ptp", "ipam": {"type": "host-local", "subnet": own_cidr, "routes": [{"dst": "0.0.0.0/0"}]}}]}
        self.run(f"mkdir -p /etc/cni/net.d; echo '{json.dumps(plugins)}' >/etc/cni/net.d/pods.conflist")
        for cidr, address in routes.items():
            self.run(f"ip route add {cidr} via {address}")
        self.start(f"kube-proxy --kubeconfig {kubeconfig} --proxy-mode nftables --cluster-cidr 10.244.0.0/16 "
                   "--oom-score-adj 0 --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 "
                   "--conntrack-tcp-timeout-close-wait 0")
