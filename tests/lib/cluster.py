"""The guests of qemu/cluster as a Bed (beds.py), and a registry on loopback that they see."""

import json
import os
import re
import socket
import subprocess

import emulation
import incidents
import isolation
import pod_exec
from beds import FIRST, Bed
from pod_links import pod_link
from waiting import DEADLINE, NOT_YET, retry  # noqa: F401  (tests call them)

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BUILD = os.environ.get("BUILD", os.path.join(TOP, "build"))
IMAGES = os.path.join(TOP, "tests", "lib", "images")
HOST = "10.0.2.2"  # the host, as QEMU's user network shows it to the guest
os.environ.setdefault("POWER_LOSS_SEED", "9")  # qemu/disk then keeps half of the unflushed sectors
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"  # tests fork only to execute a program; gRPC would start threads in the child
_port_claims = []


def free_port():
    """Below the ephemeral range. An abstract socket reserves it among tests until this process exits."""
    for port in range(27000, 30000):
        claim = socket.socket(socket.AF_UNIX)
        try:
            claim.bind(f"\0keelson-test-port-{port}")
            with socket.socket() as s:
                s.bind(("127.0.0.1", port))
        except OSError:
            claim.close()
            continue
        _port_claims.append(claim)
        return port
    raise RuntimeError("no free port between 27000 and 30000")


def claim_ports():
    """The first of 200 ports, and the socket that keeps other tests away from them, also while a guest is off."""
    for base in range(18443, 26243, 200):
        try:
            return base, socket.create_server(("127.0.0.1", base - 1))
        except OSError:
            continue
    raise RuntimeError("no free block of ports between 18443 and 26243")


def own_address():
    """An address of this machine that others would reach it by."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        s.connect(("192.0.2.1", 9))  # sends nothing; says which address would
        return s.getsockname()[0]


def press_power_button(qmp):
    subprocess.run([os.path.join(TOP, "qemu", "monitor"), qmp, "system_powerdown"], check=True, capture_output=True)


class Cluster(Bed):
    def __init__(self, directory, memory=1024, disk="4G", nodes=1, control=1, options=()):
        """options: more words for `qemu/cluster up`."""
        isolation.leave_network()
        self.dir = directory
        self.nodes = [f"node{i + 1}" for i in range(nodes)]
        self.options = ["--nodes", str(nodes), "--control", str(control), *options]
        self.port, self.port_claim = claim_ports()
        self.memory = memory
        self.disk = disk
        self.registry_process = None
        self.registry_port = free_port()
        self.config = ""  # more text for keelson.yaml
        incidents.watch(os.path.join(directory, "*", "console.log"))

    # ---- the registry ----
    @property
    def registry(self):
        return f"{HOST}:{self.registry_port}"

    def start_registry(self):
        self.registry_log = open(self.dir + "-registry.log", "w")
        self.registry_process = subprocess.Popen(
            [os.path.join(IMAGES, "registry"), self.dir + "-registry", str(self.registry_port)],
            stdin=subprocess.DEVNULL, stdout=self.registry_log, stderr=self.registry_log)
        retry(lambda: socket.create_connection(("127.0.0.1", self.registry_port), 2).close())
        self.push_images()

    def push_images(self, verb="push"):
        r = subprocess.run([os.path.join(IMAGES, "make"), os.path.join(BUILD, "test-images"), verb,
                            f"127.0.0.1:{self.registry_port}"], capture_output=True, text=True, timeout=120,
                           stdin=subprocess.DEVNULL)
        if r.returncode:
            raise RuntimeError(f"test images: {r.stdout}{r.stderr}")

    # ---- the node ----
    def tool(self, *words, timeout=400, env=None):
        incidents.poll()  # `up` and `wipe` remove consoles
        # With a TPM the ACPI tables lie lower, and QEMU loads an uncompressed kernel's initramfs over them.
        if words[0] in ("up", "start") and "--direct" in self.options and not {"--arch", "--tpm"} & set(self.options):
            env = {"DIRECT_KERNEL": str(emulation.kernel()), "DIRECT_INITRD": str(emulation.initramfs()), **(env or {})}
        argv = [os.path.join(TOP, "qemu", "cluster"), *words, "--dir", self.dir]
        r = subprocess.run(argv, capture_output=True, text=True, timeout=timeout, stdin=subprocess.DEVNULL,
                           env=dict(os.environ, EXTRA_CONFIG=self.extra_config(), DISK=self.disk, PORT=str(self.port), **(env or {})))
        if r.returncode:
            raise RuntimeError(f"{' '.join(words)}: {r.stdout[-1500:]}{r.stderr[-1500:]}")
        return r.stdout

    def extra_config(self):
        path = self.dir + "-extra.yaml"
        with open(path, "w") as f:
            f.write(f"registries:\n  - host: \"{self.registry}\"\n    plain_http: true\n{self.config}")
        return path

    def up(self):
        self.start_registry()
        self.tool("up", "--memory", str(self.memory), "--timeout", "300", *self.options)

    def down(self):
        try:
            if os.path.exists(os.path.join(self.dir, "env")):
                self.tool("down")
        finally:
            if self.registry_process:
                self.registry_process.terminate()
                self.registry_process.wait(DEADLINE)
                self.registry_log.close()

    def kill(self, node=FIRST):
        self.close_shells()
        self.tool("kill", node)

    def start(self, node=FIRST, wait=True, seconds=300):
        self.tool("start", node, "--timeout", str(seconds), *([] if wait else ["--no-wait"]))

    def stop(self, node=FIRST, seconds=300):
        press_power_button(os.path.join(self.dir, node, "qmp"))

        def is_off():
            assert not self.is_running(node), f"{node} has not powered off"
        retry(is_off, seconds)

    def is_running(self, node=FIRST):
        return os.path.exists(os.path.join(self.dir, node, "pid"))

    def wipe(self, node, backup=""):
        """A blank disk, for a node that is off. It will join the others, or found a cluster from the backup file."""
        self.tool("wipe", node, *[backup] * bool(backup))

    def status(self):
        """State by node, and the pairs that are cut as "A>B"."""
        *lines, last = self.tool("status").splitlines()[1:]
        if not last.startswith("cut:"):
            lines, last = [*lines, last], "cut:"
        return {name: state for name, state, *_ in map(str.split, lines)}, last.split()[1:]

    # ---- the disk of a node that is off ----
    @property
    def disk_image(self):
        return os.path.join(self.dir, "node1", "disk.img")

    def partition(self, number):
        """First byte and size of a partition."""
        out = subprocess.run(["sfdisk", "--json", self.disk_image], capture_output=True, text=True, check=True,
                             env=dict(os.environ, PATH=os.environ["PATH"] + ":/usr/sbin:/sbin")).stdout
        table = json.loads(out)["partitiontable"]
        found = table["partitions"][number - 1]
        return found["start"] * table.get("sectorsize", 512), found["size"] * table.get("sectorsize", 512)

    @property
    def state_partition(self):
        """As e2fsprogs name it."""
        return f"{self.disk_image}?offset={self.partition(2)[0]}"

    def debugfs(self, *commands):
        """What debugfs says about the state partition."""
        path = self.disk_image + ".state"
        start, size = self.partition(2)
        with open(self.disk_image, "rb") as disk, open(path, "wb") as part:
            disk.seek(start)
            left = size
            while left:
                piece = disk.read(min(left, 1 << 20))
                if not piece:
                    break
                left -= len(piece)
                if piece != bytes(len(piece)):
                    part.write(piece)
                else:
                    part.seek(len(piece), 1)
            part.truncate(size)
        env = dict(os.environ, PATH=os.environ["PATH"] + ":/usr/sbin:/sbin")
        subprocess.run(["e2fsck", "-fy", path], capture_output=True, env=env)
        out = [subprocess.run(["debugfs", "-R", c, path], capture_output=True, text=True, env=env).stdout for c in commands]
        os.unlink(path)
        return out

    def log_path(self, node=FIRST):
        return os.path.join(self.dir, node, "console.log")

    def api_port(self, node):
        with open(os.path.join(self.dir, node, "ports")) as f:
            return int(f.readline().split("=")[1])

    def reach(self, port, node=FIRST):
        if port == 6443:
            return f"127.0.0.1:{self.api_port(node)}"
        with open(os.path.join(self.dir, node, "ports")) as f:
            forwarded = re.search(rf"(\d+):{port}\b", f.read())
        return f"127.0.0.1:{forwarded[1]}" if forwarded else super().reach(port, node)

    def kubeconfig(self, node=FIRST) -> str:
        """For the API at that node: a leader change does not break its connections."""
        return os.path.abspath(os.path.join(self.dir, node, "kubeconfig"))

    # ---- looking inside ----
    INSPECTOR = """
apiVersion: v1
kind: Pod
metadata: {name: inspector}
spec:
  hostNetwork: true
  hostPID: true
  containers:
  - name: inspector
    image: IMAGE
    command: [sh, -c, "sleep 100000"]
    securityContext: {privileged: true}
    volumeMounts: [{name: host, mountPath: /host, readOnly: true}]
  volumes:
  - name: host
    hostPath: {path: /}
"""

    def apply_pod(self, name, yaml, node="node1"):
        self.api(node).text(f"/api/v1/namespaces/default/pods/{name}?fieldManager=test&fieldValidation=Strict", "PATCH", yaml,
                            Content_Type="application/apply-patch+yaml")

    def shell(self, script, pod="inspector", node="node1"):
        if pod == "inspector":
            return self.in_pod(pod, script, node)
        return pod_exec.run(self.api(node), pod, "sh", "-c", script)

    def inspect(self, image, node="node1"):
        """A privileged pod that sees the node's processes, mounts, cgroups and links."""
        self.apply_pod("inspector", self.INSPECTOR.replace("IMAGE", image), node)
        self.api(node).wait_condition("pod", "inspector")

    def leftovers(self, uids):
        """Lines of the node's tables that still speak of these pods."""
        look = ("cat /proc/1/mountinfo; cat /proc/[0-9]*/cgroup 2>/dev/null; "
                "find /host/sys/fs/cgroup/kubepods -type d; ls -d /host/var/*/pods/* /host/state/*/pods/* 2>/dev/null; "
                "ls /sys/class/net")
        lines = self.shell(look).splitlines()
        return [line for line in lines if any(uid in line or line == pod_link(uid) for uid in uids)]
