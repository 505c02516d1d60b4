"""N nodes on one machine: each `keelson run` in its own network, mount, process, name and cgroup
namespace, all on one bridge. A Bed (beds.py) with the other verbs of qemu/cluster. Needs root.

    import hosts
    hosts.enter_namespace()                     # first of all: the test itself lives where the bridge is
    h = hosts.Hosts(3, options=["--role", "control"])
    h.up()                                      # three clusters; control=2: one, of two control planes and a worker
    h.api("node2").list("namespaces")           # as that node's administrator, at that node's API
    h.kubectl("node2", "get", "ns")             # the same, where kubectl is the subject
    h.cut("node1"); h.heal()                    # away from the other nodes; the test still reaches it
    h.cut("node1", "node2", oneway=True)        # what node1 sends to node2 is lost
    h.cut("node1", hosts.OUTSIDE)               # the test no longer reaches it, the other nodes do
    h.kill("node3"); h.wipe("node3"); h.start("node3")
    h.down()

Nothing has a name outside: when the test ends, however it ends, its nodes die with it (a node's first
process is killed when its parent dies, and with it all of its process namespace), and namespaces,
bridge, links and mounts go with their last process. Directories and cgroups have the test's pid in
their names; what a killed test left of them is removed by the next."""

import base64
import ctypes
import hashlib
import os
import re
import shutil
import signal
import subprocess
import tempfile

import host_files
from beds import FIRST, Bed, run  # noqa: F401  (tests call run)
from control import KEELSON, link_binary  # noqa: F401  (tests use KEELSON)
from host_node import enter_namespace  # noqa: F401  (tests call it)
from steps import Skip
from waiting import DEADLINE, NOT_YET, GiveUp, retry

OUTSIDE = "outside"
PRCTL = ctypes.CDLL(None).prctl
NETWORK = "10.92.0"
BRIDGE = "hosts0"
API_PORT = 6443
PEER_PORT = 2380

# In namespaces of its own: its name, its view of processes, links and cgroups, then the program. The
# cgroup is entered before its namespace is made, so it is the root there; every process then stands in
# a leaf of it, where no controller minds them.
ENTER = r"""
name=$1 cgroup=$2 blkio=$3 network=$4; shift 4
mkdir -p "$cgroup/host"
echo 0 >"$cgroup/cgroup.procs"
[ -z "$blkio" ] || echo 0 >"$blkio/cgroup.procs"
exec nsenter --net="$network" unshare --cgroup sh -euc '
echo 0 >"$0/host/cgroup.procs"
exec unshare --mount --uts --pid --fork --kill-child --mount-proc sh -euc "$@"' "$cgroup" '
hostname "$0"
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mkdir -p /run/netns
mount -t tmpfs -o mode=755 netns /run/netns
exec "$@"' "$name" "$@"
"""


def die_with_parent():
    """The kernel kills this process when the thread that started it ends: start nodes from the main one."""
    PRCTL(1, signal.SIGKILL)


class Unsupported(Skip):
    """This machine cannot do it."""


def ip(*words):
    subprocess.run(["ip", *words], check=True, stdin=subprocess.DEVNULL)


class Host:
    """One node: where it is, and its processes while it runs."""

    def __init__(self, number, directory):
        self.name = f"node{number}"
        self.host_name = self.name
        self.link = f"n{number}"  # its port at the bridge
        self.address = f"{NETWORK}.{10 + number}"
        self.dir = os.path.join(directory, self.name)
        self.data = os.path.join(self.dir, "data")
        self.config = os.path.join(self.dir, "keelson.yaml")
        self.log = os.path.join(self.dir, "log")
        self.anchor = None  # holds its network namespace while it is off
        self.process = None
        self.paused = False
        self.listen = f"0.0.0.0:{API_PORT}"  # "": the default, which the test cannot reach from the bridge
        self.options = []  # more words for `keelson run`
        self.wrapper = []  # a command that executes it

    @property
    def api(self):
        return f"{self.address}:{API_PORT}"

    @property
    def running(self):
        return self.process is not None and self.process.poll() is None


class Hosts(Bed):
    enter = ENTER
    unshare = ["unshare", "--net"]  # what a node keeps while it is off

    def __init__(self, count, control=None, options=(), control_options=(), config=""):
        """control: how many of them are control-plane nodes of the one cluster that node1 founds, the others being
        workers; None: each is a cluster of its own. options: more words for each `keelson run`,
        control_options: for those of control-plane nodes; config: more text for each keelson.yaml."""
        if not 1 <= count <= 200 or not (control is None or 1 <= control <= count):
            raise ValueError("1 to 200 nodes, of which control are control planes")
        host_files.remove_leftovers()
        self.dir = tempfile.mkdtemp(prefix=f"{host_files.PREFIX}{os.getpid()}-")
        os.environ["KUBECACHEDIR"] = os.path.join(self.dir, "cache")  # another test's API may be remembered
        self.binary = os.path.join(self.dir, "keelson")
        link_binary(self.binary)
        self.config = config
        self.hosts = {h.name: h for h in (Host(i + 1, self.dir) for i in range(count))}
        self.nodes = list(self.hosts)
        self.controls = self.nodes[:control]
        self.joined = control is not None
        self.token = f"{os.urandom(3).hex()}.{os.urandom(8).hex()}"
        peers = ["--peer-listen", f"0.0.0.0:{PEER_PORT}"] if self.joined else []
        for h in self.hosts.values():
            h.options = [*options, *([*peers, *control_options] if h.name in self.controls else ())]
        self.lost = set()  # (from, to): pairs whose frames are dropped
        self.cgroups = host_files.Cgroups()

    # ---- the network ----
    def lay_network(self):
        ip("link", "set", "lo", "up")
        ip("link", "add", BRIDGE, "type", "bridge", "stp_state", "0", "forward_delay", "0")
        ip("addr", "add", f"{NETWORK}.1/24", "dev", BRIDGE)
        ip("link", "set", BRIDGE, "up")
        for h in self.hosts.values():
            # Ends when its input does, which is when this process does.
            h.anchor = subprocess.Popen([*self.unshare, "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE)
            h.anchor.stdout.readline()
            pid = str(h.anchor.pid)
            ip("link", "add", h.link, "type", "veth", "peer", "name", "eth0", "netns", pid)
            ip("link", "set", h.link, "master", BRIDGE, "up")
            self.inside(h.name, "ip", "link", "set", "lo", "up")
            self.move(h.name, h.address)

    def move(self, name, address):
        """Another address, in a /24 whose first address is the gateway."""
        self.host(name).address = address
        gateway = address.rsplit(".", 1)[0] + ".1"
        for words in ("addr flush dev eth0", f"addr add {address}/24 dev eth0", "link set eth0 up", f"route add default via {gateway}"):
            self.inside(name, "ip", *words.split())

    def write_rules(self):
        """All that is lost, at one go. Between nodes it passes the bridge; the test stands at the bridge
        itself."""
        chains = {"forward": [], "input": [], "output": []}
        for a, b in sorted(self.lost):
            if a == OUTSIDE:
                chains["output"].append(f"oifname {self.hosts[b].link} drop")
            elif b == OUTSIDE:
                chains["input"].append(f"iifname {self.hosts[a].link} drop")
            else:
                chains["forward"].append(f"iifname {self.hosts[a].link} oifname {self.hosts[b].link} drop")
        text = "table bridge cuts\ndelete table bridge cuts\ntable bridge cuts {\n"
        for hook, rules in chains.items():
            text += f" chain {hook} {{ type filter hook {hook} priority 0; policy accept;\n" + "".join(
                f"  {r}\n" for r in rules) + " }\n"
        subprocess.run(["nft", "-f", "-"], input=text + "}\n", text=True, check=True)

    def cut(self, a, b=None, oneway=False):
        """Between two of them, or between a and all other nodes. b may be OUTSIDE, the test's own place."""
        others = [b] if b else [n for n in self.hosts if n != a]
        for n in [a, *others]:
            if n != OUTSIDE:
                self.host(n)
        for n in others:
            self.lost.add((a, n))
            if not oneway:
                self.lost.add((n, a))
        self.write_rules()

    def heal(self, a=None, b=None):
        """Everything, or what concerns a, or what lies between a and b."""
        self.lost = {p for p in self.lost if (a is not None and a not in p) or (b is not None and b not in p)}
        self.write_rules()

    # ---- the nodes ----
    def host(self, name):
        self.require_node(name)
        return self.hosts[name]

    def install(self, binary):
        """For the nodes that start from now on. self.binary may be a hard link: never write to it."""
        os.unlink(self.binary)
        shutil.copy(binary, self.binary)

    def up(self, wait=True):
        self.lay_network()
        for h in self.hosts.values():
            text = f"endpoint: {self.hosts['node1'].api if self.joined else h.api}\n" if h.name in self.controls else ""
            self.write_config(h.name, text + (self.join_text(h.name) if self.joined and h.name != "node1" else ""))
            self.start(h.name, wait=False)
            if self.joined and h.name == "node1":
                self.wait_ready("node1")
                self.admit(self.token)
        if wait:
            for name in self.hosts:
                self.wait_ready(name)

    def write_config(self, name, text):
        h = self.host(name)
        os.makedirs(h.dir, exist_ok=True)
        with open(h.config, "w") as f:
            f.write(f"name: {h.name}\n{self.config}{text}")

    def join_anew(self, name):
        """Its keelson.yaml lets it join the others, also if it was the one that founded the cluster."""
        self.write_config(name, f"endpoint: {self.hosts[name].api}\n" + self.join_text(name))

    def join_text(self, name):
        others = ", ".join(f'"{self.hosts[n].api}"' for n in self.controls if n != name)
        role = "control-plane" if name in self.controls else "worker"
        return (f"join:\n  endpoints: [{others}]\n  token: \"{self.token}\"\n  ca_hash: \"{self.ca_hash()}\"\n  role: {role}\n")

    def ca_hash(self):
        """What a joiner must find as the CA, as kubeadm prints it."""
        with open(self.kubeconfig("node1")) as f:
            pem = base64.b64decode(re.search(r"certificate-authority-data: *\"?([A-Za-z0-9+/=]+)", f.read()).group(1))
        key = subprocess.run(["openssl", "x509", "-pubkey", "-noout"], input=pem, capture_output=True, check=True).stdout
        der = subprocess.run(["openssl", "pkey", "-pubin", "-outform", "DER"], input=key, capture_output=True, check=True).stdout
        return "sha256:" + hashlib.sha256(der).hexdigest()

    def admit(self, token, name="node1"):
        """Makes it a bootstrap token, at the API of a node."""
        head, secret = token.split(".")
        self.api(name).apply({
            "apiVersion": "v1", "kind": "Secret", "type": "bootstrap.kubernetes.io/token",
            "metadata": {"name": f"bootstrap-token-{head}", "namespace": "kube-system"},
            "stringData": {"token-id": head, "token-secret": secret, "usage-bootstrap-authentication": "true",
                           "usage-bootstrap-signing": "true",
                           "auth-extra-groups": "system:bootstrappers:kubeadm:default-node-token,"
                                                "system:bootstrappers:keelson:control-plane"}})

    def start(self, name=FIRST, wait=True):
        """Boots a node that is off, from its disk."""
        h = self.host(name)
        if h.running:
            raise RuntimeError(f"{name} is running already")
        cgroup, blkio = self.cgroups.make(name)
        argv = [*h.wrapper, self.binary, "run", "--data", h.data, "--config", h.config, *(["--listen", h.listen] if h.listen else []),
                *h.options]
        with open(h.log, "a") as log:
            h.process = subprocess.Popen(
                ["sh", "-euc", self.enter, "enter", h.host_name, cgroup, blkio, f"/proc/{h.anchor.pid}/ns/net", *argv],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=die_with_parent)
        h.paused = False
        if wait:
            self.wait_ready(name)

    def wait_ready(self, name, seconds=DEADLINE):
        """Until the API at this node says so; of a worker, until a control plane says so."""
        def ask():
            if not self.host(name).running:
                raise GiveUp("it has ended")
            if name in self.controls:
                self.api(name).text("/readyz", timeout=10)
            else:
                self.api(self.some_control()).wait_condition("node", name, seconds=0)
        try:
            retry(ask, seconds)
        except (GiveUp, *NOT_YET) as e:
            raise RuntimeError(f"{name} is not ready: {e}: {self.log(name)}") from e

    def some_control(self):
        for name in self.controls:
            if self.status()[name] == "running":
                return name
        raise RuntimeError("no control plane is running")

    def stop(self, name=FIRST, seconds=DEADLINE):
        """In good order, by SIGTERM."""
        os.kill(self.first_process(name), signal.SIGTERM)
        self.host(name).process.wait(seconds)

    def kill(self, name=FIRST):
        """Every process at once, containers too, paused or not: what is left is what was written."""
        h = self.host(name)
        if not h.running:
            raise RuntimeError(f"{name} is not running")
        self.close_shells()
        self.cgroups.kill(name)
        h.process.wait(DEADLINE)
        if h.paused:
            self.cgroups.freeze(name, False)
            h.paused = False

    def pause(self, name):
        """All of it stands still, its connections stay."""
        if not self.host(name).running:
            raise RuntimeError(f"{name} is not running")
        self.cgroups.freeze(name, True)
        self.host(name).paused = True

    def resume(self, name):
        self.cgroups.freeze(name, False)
        self.host(name).paused = False

    def wipe(self, name):
        """A blank disk, for a node that is off."""
        if self.host(name).running:
            raise RuntimeError(f"{name} is running")
        for entry in os.scandir(self.host(name).data):  # which may be a file system of its own
            shutil.rmtree(entry.path) if entry.is_dir(follow_symlinks=False) else os.unlink(entry.path)

    def small_disk(self, name, megabytes):
        """A disk of that size, with what the node has, for a node that is off."""
        h = self.host(name)
        if h.running:
            raise RuntimeError(f"{name} is running")
        old = h.data + ".old"
        os.rename(h.data, old)
        os.mkdir(h.data)
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={megabytes}m,mode=0755", "tmpfs", h.data], check=True)
        subprocess.run(["cp", "-a", f"{old}/.", h.data], check=True)
        shutil.rmtree(old)

    def slow_disk(self, name, bytes_per_second):
        """No faster than that, reads and writes; None lifts it. What the page cache has is not slowed, what
        is synced is. Raises Unsupported where the directory lies on no disk of its own or the machine has
        no io controller."""
        self.host(name)
        if not self.cgroups.throttle(name, self.dir, bytes_per_second):
            raise Unsupported(f"slow_disk: no disk under {self.dir} or no cgroup that slows one")

    def down(self):
        for h in self.hosts.values():
            if h.running:
                self.kill(h.name)
            if os.path.ismount(h.data):
                subprocess.run(["umount", "-l", h.data], check=False)
            if h.anchor:  # the kernel would delete its link only later, with the namespace
                subprocess.run(["ip", "link", "del", h.link], check=False, stderr=subprocess.DEVNULL, stdin=subprocess.DEVNULL)
                h.anchor.stdin.close()
                h.anchor.stdout.close()
                h.anchor.wait(DEADLINE)
        subprocess.run(["ip", "link", "del", BRIDGE], check=False, stderr=subprocess.DEVNULL, stdin=subprocess.DEVNULL)
        subprocess.run(["nft", "delete", "table", "bridge", "cuts"], check=False, stderr=subprocess.DEVNULL,
                       stdin=subprocess.DEVNULL)
        self.cgroups.remove()
        shutil.rmtree(self.dir, ignore_errors=True)

    # ---- looking ----
    def status(self):
        """State by name: running, paused or stopped."""
        return {h.name: "stopped" if not h.running else "paused" if h.paused else "running" for h in self.hosts.values()}

    def processes(self, name):
        """All processes of a node, with their titles, by their ids out here."""
        found = {}
        for pid in host_files.pids_below(os.path.join(self.cgroups.base, self.host(name).name)):
            try:
                found[pid] = host_files.read(f"/proc/{pid}/cmdline").replace("\0", " ").strip()
            except OSError:
                pass  # it just ended
        return found

    def first_process(self, name):
        """The one that `keelson run` is."""
        for pid, title in self.processes(name).items():
            if title.startswith(self.binary + " run"):
                return pid
        raise RuntimeError(f"{name} is not running")

    def roles(self, name):
        """Process ids by role name. A child with its parent's title, such as a worker of the runtime, is no role."""
        titles = ((re.match(r"keelson: (\w+)", t), pid) for pid, t in self.processes(name).items())
        names, found = {pid: m.group(1) for m, pid in titles if m}, {}
        for pid, role in names.items():
            try:
                parent = int(host_files.read(f"/proc/{pid}/stat").rsplit(")", 1)[1].split()[1])
            except OSError:
                continue  # it just ended
            if parent and names.get(parent) != role:
                found[role] = pid
        return found

    def is_running(self, name=FIRST):
        return self.host(name).running

    def log_path(self, name=FIRST):
        return self.host(name).log

    def inside(self, name, *argv, timeout=DEADLINE, check=True, **options):
        """A program of this machine, in the network of that node."""
        return subprocess.run(["nsenter", f"--net=/proc/{self.host(name).anchor.pid}/ns/net", *argv], capture_output=True,
                              text=True, timeout=timeout, check=check, stdin=subprocess.DEVNULL, **options)

    # ---- the API ----
    def kubeconfig(self, name=FIRST) -> str:
        """Its administrator's; a worker has none of its own and a control plane's is taken."""
        paths = [os.path.join(self.host(n).data, "admin.kubeconfig") for n in (name, *self.controls)]
        return next((p for p in paths if os.path.exists(p)), paths[0])

    def reach(self, port, name=FIRST):
        return f"{self.host(name).address}:{port}"

    def api_address(self, name=FIRST):
        return self.host(name).api

    def kubectl(self, name, *words, timeout=DEADLINE, **options):
        return super().kubectl(name, f"--request-timeout={timeout}s", *words, timeout=timeout + 5, **options)
