"""A whole node on the host: all roles, in a network namespace of its own with one made-up link. Needs
root. Containers run without limits where the host's cgroups have none; what is about limits is
tested in QEMU."""

import atexit
import functools
import os
import shutil
import subprocess
import sys

import cluster
import control
import host_files
from api_client import Api
from waiting import DEADLINE, retry, until

LINK = "10.91.0.2"
IMAGES = ("busybox", "web-v1")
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


def wait_kubelets(api):
    """Until pods can be created, and the API reaches the kubelet of each Node."""
    until(lambda: api.get("serviceaccount", "default"))
    for node in until(lambda: api.list("nodes")):
        retry(lambda: api.text(f"/api/v1/nodes/{node['metadata']['name']}/proxy/healthz"))


def load_images(binary, kubeconfig, directory):
    wait_kubelets(Api(kubeconfig))
    images = os.path.join(cluster.BUILD, "test-images")
    subprocess.run([os.path.join(cluster.TOP, "tests", "lib", "images", "make"), images], check=True,
                   stdout=subprocess.DEVNULL, stdin=subprocess.DEVNULL, timeout=120)
    for name in IMAGES:
        archive = os.path.join(directory, name + ".tar")
        subprocess.run(["tar", "-C", os.path.join(images, name), "-cf", archive, "."], check=True)
        subprocess.run([binary, "image", "load", "--kubeconfig", kubeconfig, archive], check=True, stdout=subprocess.DEVNULL, timeout=DEADLINE)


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

    def start(self, seconds=DEADLINE):
        make_link()
        self.process = subprocess.Popen(
            [*self.become, self.binary, "run", "--data", os.path.join(self.data, "node"), *self.options],
            stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)
        link = os.path.join(self.data, "admin.kubeconfig")
        if not os.path.islink(link):
            os.symlink("node/admin.kubeconfig", link)
        for name in self.waits_for or [node["metadata"]["name"] for node in until(lambda: self.api.list("nodes"), seconds=seconds)]:
            self.api.wait_condition("node", name, seconds=seconds)
            retry(lambda: self.api.text(f"/api/v1/nodes/{name}/proxy/healthz"))  # after a restart, the condition is the old one

    def restart_as_shipped(self):
        """For steps that measure memory, which the sanitizers inflate. Pods keep running."""
        self.stop()
        os.unlink(self.binary)
        shutil.copy(os.path.join(cluster.BUILD, "keelson"), self.binary)
        HostNode.start(self)

    def load_images(self):
        load_images(self.binary, os.path.join(self.data, "admin.kubeconfig"), self.data)
