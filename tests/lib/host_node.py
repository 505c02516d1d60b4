"""A whole node on the host: all roles, in a network namespace of its own with one made-up link. Needs
root. Containers run without limits where the host's cgroups have none; what is about limits is
tested in QEMU."""

import atexit
import functools
import os
import shutil
import subprocess
import sys

import beds
import cluster
import control
import host_files
from beds import FIRST
from waiting import retry, until

LINK = "10.91.0.2"
# Nodes have mount points in these. A reset removes them, and rmdir detaches a mount in every namespace.
OWN_DIRECTORIES = 'for d in /var/lib/kubelet /var/log /run/netns; do mkdir -p $d; mount -t tmpfs -o mode=755 test $d; done; exec "$@"'


def enter_namespace():
    """Runs this program again in a network namespace of its own; returns there."""
    if os.environ.get("HOST_NODE_NAMESPACE"):
        return
    if os.geteuid() != 0:
        print("ok not run: a node on the host needs root # SKIP")
        sys.exit(0)
    os.environ["HOST_NODE_NAMESPACE"] = "1"
    os.execvp("unshare", ["unshare", "-n", "-m", "sh", "-ec", OWN_DIRECTORIES, "sh", sys.executable, *sys.argv])


def make_link():
    if subprocess.run(["ip", "link", "show", "kl0"], capture_output=True).returncode:
        for words in ("link set lo up", "link add kl0 type veth peer name kl1", f"addr add {LINK}/24 dev kl0",
                      "link set kl0 up", "link set kl1 up", "route add default via 10.91.0.1"):
            subprocess.run(["ip", *words.split()], check=True)


@functools.cache
def own_cgroup_root():
    """Covers the machine's cgroup2 with a new cgroup in this test's mount namespace, so that /kubepods is the test's own."""
    host_files.remove_leftovers()
    root = host_files.cgroup2()
    place = os.path.join(root, f"{host_files.PREFIX}{os.getpid()}-node")
    os.makedirs(os.path.join(place, "host"))
    atexit.register(host_files.remove, place)
    subprocess.run(["mount", "--bind", place, root], check=True)
    atexit.register(subprocess.run, ["umount", "-l", root], check=True)
    return root


def remove_data(directory):
    """Pods and their mounts outlive a node. These are the mounts of the test's own namespace."""
    points = [line.split()[4] for line in host_files.read("/proc/self/mountinfo").splitlines()]
    for point in reversed([p for p in points if p.startswith((directory + "/", "/var/lib/kubelet/"))]):
        subprocess.run(["umount", "-l", point], stderr=subprocess.DEVNULL)
    shutil.rmtree(directory, ignore_errors=True)


def load_images(binary, kubeconfig, directory):
    """For scripts outside this tree."""
    beds.load_images(binary, kubeconfig)


class HostNode(control.Control):
    def __init__(self, *options):
        super().__init__(*options)
        os.chmod(self.data, 0o711)
        os.chown(self.data, 0, 0)
        if not os.environ.get("HOST_NODE_NAMESPACE"):
            raise RuntimeError("call enter_namespace() first")
        atexit.register(remove_data, self.data)  # runs after the pods were killed with their cgroup
        self.become = ["sh", "-ec", 'echo 0 >"$0/host/cgroup.procs"; exec "$@"', own_cgroup_root()]
        self.port = 6443
        self.waits_for = []  # nodes; none: all that there are
        os.environ["KUBECACHEDIR"] = os.path.join(self.data, "cache")  # another test's API may be remembered

    def start(self, node=FIRST, wait=True):
        make_link()
        self.process = subprocess.Popen(
            [*self.become, self.binary, "run", "--data", os.path.join(self.data, "node"), *self.options],
            stdin=subprocess.DEVNULL, stdout=self.log_file, stderr=self.log_file)
        link = self.kubeconfig()
        if not os.path.islink(link):
            os.symlink("node/admin.kubeconfig", link)
        if not wait:
            return
        for name in self.waits_for or [item["metadata"]["name"] for item in until(lambda: self.api.list("nodes"))]:
            self.api.wait_condition("node", name)
            retry(lambda: self.api.text(f"/api/v1/nodes/{name}/proxy/healthz"))  # after a restart, the condition is the old one

    def reach(self, port, node=FIRST):
        return f"{LINK}:{port}"

    def restart_as_shipped(self):
        """For steps that measure memory, which the sanitizers inflate. Pods keep running."""
        self.stop()
        os.unlink(self.binary)
        shutil.copy(os.path.join(cluster.BUILD, "keelson"), self.binary)
        HostNode.start(self)
