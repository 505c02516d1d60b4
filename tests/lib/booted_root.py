"""An ordinary Linux for a test: a fresh root directory (fresh_root.py) with systemd as its process 1, in namespaces
and a control group of its own. The network is the caller's (host_node.enter_namespace)."""

import os
import signal
import subprocess

import cluster

START = r"""
set -e
cd "$1"
mount --make-rprivate /
mount --bind . .
cd "$1"
mount -t proc proc proc
mount -t sysfs sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs run run
mount -t tmpfs dev dev
for n in null zero full random urandom tty kmsg; do : >dev/$n; mount --bind /dev/$n dev/$n; done
mkdir -p dev/pts dev/shm old
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
pivot_root . old
exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin container=test \
    chroot . /lib/systemd/systemd --log-target=console --unit=multi-user.target
"""


def group_root():
    with open("/proc/self/mounts") as f:
        return next(line.split()[1] for line in f if line.split()[2] == "cgroup2")


class BootedRoot:
    def __init__(self, root):
        self.root, self.process, self.pid = root, None, None
        self.group = os.path.join(group_root(), f"keelson-root-{os.getpid()}")

    def boot(self):
        os.mkdir(self.group)
        # Into the group first: it is the root of what the namespace sees.
        inside = f'echo $$ >"{self.group}/cgroup.procs" && exec unshare -m -p -u -i -C --fork --kill-child sh -c "$START" sh "$1"'
        self.log = open(self.root + ".log", "w")
        self.process = subprocess.Popen(["sh", "-c", inside, "sh", self.root], env={**os.environ, "START": START},
                                        stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)
        cluster.retry(self.find, pause=0.1)

    def find(self):
        with open(f"/proc/{self.process.pid}/task/{self.process.pid}/children") as f:
            self.pid = f.read().split()[0]
        self.run("systemctl", "list-jobs")

    def run(self, *words, check=True):
        p = subprocess.run(["nsenter", "-t", self.pid, "-a", *words], capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=60)
        if check and p.returncode:
            raise AssertionError(f"{words}: {p.stdout}{p.stderr}")
        return p.stdout

    def stop(self):
        if self.process:
            self.process.send_signal(signal.SIGKILL)  # its child, process 1 of the root, goes with it, and all with that
            self.process.wait(20)
            self.log.close()
            cluster.retry(self.remove_group, pause=0.1)
            self.process = None

    def remove_group(self):
        for directory, _, _ in os.walk(self.group, topdown=False):
            os.rmdir(directory)
