"""The nodes of hosts.py, each as user 0 of a user namespace with the map of a rootless container, and in the root
of its cgroup namespace."""

import os
import subprocess

import host_files
import hosts

USER, SUBORDINATE = 1234, 300000
MAP = f"0 {USER} 1\n1 {SUBORDINATE} 65536\n"

# The parent of the node's first process cannot be named in the node's PID namespace, so it stays outside its cgroup.
ENTER = rf"""
name=$1 cgroup=$2 network=$4; shift 4
mkdir -p "$cgroup/outside" "$cgroup/node"
for controller in $(cat "$cgroup/cgroup.controllers"); do echo "+$controller" >"$cgroup/cgroup.subtree_control"; done
chown {USER}:{USER} "$cgroup/cgroup.procs" "$cgroup/node" "$cgroup/node/cgroup.procs" "$cgroup/node/cgroup.subtree_control"
echo 0 >"$cgroup/outside/cgroup.procs"
exec nsenter --user="${{network%net}}user" --net="$network" setpriv --pdeathsig KILL \
    unshare --mount --uts --pid --fork --kill-child --mount-proc sh -euc '
echo 0 >"$0/node/cgroup.procs"
exec unshare --cgroup sh -euc "$@"' "$cgroup" '
hostname "$0"
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
for dir in /run /var/lib /var/log; do mount -t tmpfs -o mode=755 tmpfs $dir; done
mount --make-rshared /
exec "$@"' "$name" "$@"
"""


class Hosts(hosts.Hosts):
    enter = ENTER
    unshare = ["unshare", "--user", "--net"]

    def lay_network(self) -> None:
        super().lay_network()
        os.chmod(self.dir, 0o755)
        for h in self.hosts.values():
            for kind in ("uid", "gid"):
                host_files.write(f"/proc/{h.anchor.pid}/{kind}_map", MAP)
            subprocess.run(["install", "-d", "-o", str(USER), "-g", str(USER), h.dir], check=True)


def inner_id(pid: int) -> int:
    """The user of a process, as its node sees it."""
    outer = int(host_files.read(f"/proc/{pid}/status").split("Uid:")[1].split()[0])
    return 0 if outer == USER else outer - SUBORDINATE + 1
