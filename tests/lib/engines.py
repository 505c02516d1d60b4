"""Podman in a test's own network, mount and cgroup namespaces, behind a command named `docker`."""

import atexit
import ctypes
import os
import subprocess
from pathlib import Path

import cluster
import host_files
import host_node

USER = 1234
UNPACKED = Path(cluster.TOP, "build/tools/unpacked")
CLONE_NEWCGROUP = 0x02000000


def shell(script: str) -> None:
    subprocess.run(["sh", "-ec", script], check=True)


def enter_namespaces(directory: Path) -> None:
    """Call host_node.enter_namespace() first. Engines keep their state in fixed places, which this covers."""
    host_node.make_link()
    host_files.remove_leftovers()
    outside = os.open(host_files.cgroup2(), os.O_RDONLY)
    place = f"/proc/self/fd/{outside}/{host_files.PREFIX}{os.getpid()}"
    before = host_files.read("/proc/self/cgroup").split("0::")[1].strip()
    os.makedirs(f"{place}/test")
    host_files.write(f"{place}/cgroup.procs", "0")
    assert ctypes.CDLL(None).unshare(CLONE_NEWCGROUP) == 0
    host_files.write(f"{place}/test/cgroup.procs", "0")
    atexit.register(host_files.remove, place)
    atexit.register(host_files.write, f"/proc/self/fd/{outside}{before}/cgroup.procs", "0")
    for controller in host_files.read(f"{place}/cgroup.controllers").split():
        host_files.write(f"{place}/cgroup.subtree_control", f"+{controller}")
    os.chdir(directory)
    shell(f"""
        chmod 755 .; mkdir bin programs
        for package in podman slirp4netns; do cp -R "{UNPACKED}/$package/usr/"*bin/* programs; done
        cp "{UNPACKED}/podman/usr/lib/podman/rootlessport" programs
        for dir in etc opt; do mkdir $dir $dir.work; mount -t overlay -o lowerdir=/$dir,upperdir=$dir,workdir=$dir.work overlay /$dir; done
        for dir in /run /var/lib /dev/shm /dev/net /sys/fs/cgroup; do mount -t tmpfs -o mode=755 test $dir; done
        chmod 1777 /dev/shm; mknod -m 666 /dev/net/tun c 10 200
        mount -t cgroup2 cgroup2 /sys/fs/cgroup
        mount --make-rshared /
        echo engine:x:{USER}:{USER}::{directory}/home:/bin/sh >>/etc/passwd
        echo engine:300000:65536 | tee /etc/subuid >/etc/subgid
        echo nameserver 192.0.2.53 >resolv.conf; mount --bind resolv.conf /etc/resolv.conf""")
    Path("/etc/containers/containers.conf").write_text(f"""
        [containers]
        pids_limit = 0
        default_ulimits = ["nofile=16384:16384", "nproc=16384:16384"]  # without CAP_SYS_RESOURCE, the defaults fail
        [engine]
        cgroup_manager = "cgroupfs"
        events_logger = "none"
        runtime = "runc"  # and so does crun
        helper_binaries_dir = ["{directory}/programs"]
        [network]
        cni_plugin_dirs = ["/usr/lib/cni"]
        """)
    os.environ["PATH"] = f"{directory}/bin:{directory}/programs:{os.environ['PATH']}:/usr/sbin"


class Engine:
    """Podman as root."""
    owner = 0

    def __init__(self, directory: Path) -> None:
        self.dir = directory
        (directory / "bin/docker").write_text(f'#!/bin/sh\n{self.start()} "$@"\n')
        (directory / "bin/docker").chmod(0o755)

    def start(self) -> str:
        return f"exec podman --root {self.dir}/podman --storage-driver overlay"

    def stop(self) -> None:
        shell("docker ps -aq | xargs -r docker rm -f >/dev/null")


class RootlessPodman(Engine):
    owner = USER

    def start(self) -> str:
        shell(f"install -d -o {USER} -g {USER} {self.dir}/home /run/user/{USER}; chown {USER} /sys/fs/cgroup /sys/fs/cgroup/cgroup.*")
        return (f"exec setpriv --reuid {USER} --regid {USER} --clear-groups env HOME={self.dir}/home XDG_RUNTIME_DIR=/run/user/{USER} "
                "podman --storage-driver overlay")

    def stop(self) -> None:
        super().stop()
        shell("docker system migrate")  # ends the process that holds its user namespace
