#!/usr/bin/env python3
# binary: shipped
"""A node that inherits unusual process state, on a host with unusual files and missing features."""
import os
import re
import shutil
import struct
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from control import expect  # noqa: E402
from pods import apply, boot, events, get, inside, pod, same, thing, until, wait_event, wait_ready  # noqa: E402
from waiting import DEADLINE  # noqa: E402

GROUP = 4321
MACHINE_ID = "0123456789abcdef" * 2
DEFAULT_ACL = "system.posix_acl_default"
OWNER_ONLY = struct.pack("<I" + "HHi" * 3, 2, 1, 7, -1, 4, 0, -1, 32, 0, -1)
# Runs in place of the binary. Only soft limits are lowered, since a host may forbid raising hard ones.
LAUNCHER = f"""#!{sys.executable}
import ctypes, os, resource, signal, sys, tempfile
os.chdir(gone := tempfile.mkdtemp())
os.rmdir(gone)
os.umask(0o277)
os.setgroups([{GROUP}])
os.setgid({GROUP})
os.nice(5)
os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
ctypes.CDLL(None).personality(0x60000)  # UNAME26 and ADDR_NO_RANDOMIZE
with open("/proc/self/oom_score_adj", "w") as score:
    score.write("777")
for number in signal.SIGCHLD, signal.SIGTERM, signal.SIGUSR2:
    signal.signal(number, signal.SIG_IGN)
signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
os.dup2(0, 77)
os.close(0)
os.close(1)
if sys.argv[1] == "run":
    for name, soft in ("FSIZE", 4096), ("NOFILE", 16), ("STACK", 1 << 19), ("NPROC", 1), ("CPU", 999), ("AS", 1 << 32):
        limit = getattr(resource, "RLIMIT_" + name)
        resource.setrlimit(limit, (soft, resource.getrlimit(limit)[1]))
else:
    os.dup2(2, 1)
os.execve(sys.argv[0] + ".real", sys.argv, {{"LEAKED": "1", "TZ": "Asia/Tokyo"}})
"""


def mount(*words: object) -> None:
    subprocess.run(["mount", *map(str, words)], check=True)


def on_node(h: hosts.Hosts, *words: str) -> None:
    subprocess.run(["nsenter", "-m", "-t", str(h.first_process("node1")), *words], check=True)


def health(h: hosts.Hosts) -> str:
    """Notes leave the exit status at 0."""
    return subprocess.run([h.binary + ".real", "health", "--wait", "--kubeconfig", h.kubeconfig("node1")], capture_output=True,
                          text=True, timeout=DEADLINE, check=True).stdout


def write_host_files(top: Path) -> None:
    for name in "etc", "work", "linked", "zones/Etc":
        (top / name).mkdir(parents=True)
    for name, text in {
        "resolv.conf": "# comment\n" * 5000 + f"search old.test\r\nnameserver\t{hosts.NETWORK}.1 # router\r\nnameserver fe80::1%lo\n"
                       "options rotate ndots:2\ndomain\tLan.test.",
        "hosts": "127.0.0.1 localhost\n192.0.2.7\tnas",
        "machine-id": MACHINE_ID.upper() + "\r\n",
    }.items():
        (top / "linked" / name).write_text(text)
        (top / "etc" / name).symlink_to(top / "linked" / name)
    mount("-t", "overlay", "-o", f"lowerdir=/etc,upperdir={top}/etc,workdir={top}/work", "etc", "/etc")
    shutil.copy("/usr/share/zoneinfo/Etc/UTC", top / "zones/Etc")
    (top / "zones/Iceland").symlink_to("/usr/share/zoneinfo/Etc/UTC")
    mount("--bind", top / "zones", "/usr/share/zoneinfo")


def begin(h: hosts.Hosts) -> None:
    node = h.host("node1")
    os.chmod(h.dir, 0o711)
    write_host_files(Path(h.dir))
    os.rename(h.binary, h.binary + ".real")
    Path(h.binary).write_text(LAUNCHER)
    os.chmod(h.binary, 0o755)
    os.mkdir(node.dir)
    os.chown(node.dir, 0, GROUP)
    os.chmod(node.dir, 0o2755)
    os.setxattr(node.dir, DEFAULT_ACL, OWNER_ONLY)
    for earlier in "pods", "images/layers":  # as release 0.3.0 has left them
        os.makedirs(f"{node.data}/{earlier}")
    mount("--bind", node.data, node.data)
    boot(h)
    apply(h, pod("user", volume={"emptyDir": {}}, nodeName="node1", securityContext={"runAsUser": 1000, "runAsGroup": 1000}),
          pod("host", nodeName="node1", hostNetwork=True, dnsConfig={"options": [{"name": "ndots", "value": "3"}]}))
    wait_ready(h, "user", "host")


def containers_inherit_nothing(h: hosts.Hosts) -> None:
    for script, wanted in {
        "touch /v/new; stat -c '%a %g' / /bin /etc/hosts /sys/fs/cgroup /v /v/new": "755 0 755 0 644 0 755 0 777 0 644 1000",
        "umask; echo ${LEAKED-none}; ls /proc/1/fd": "0022 none 0 1 2",
        f"id -G | grep -c {GROUP}; true": "0",
        "ulimit -f; ulimit -t; ulimit -v; ulimit -s": "unlimited unlimited unlimited 8192",
        "cut -d' ' -f19,32,41 /proc/1/stat; cat /proc/self/personality": "0 0 0 00000000",  # nice, blocked signals, policy
    }.items():
        same(" ".join(inside(h, "user", script).split()), wanted)


def processes_inherit_nothing(h: hosts.Hosts) -> None:
    same(get(h, "node", "node1")["status"]["nodeInfo"]["kernelVersion"], os.uname().release)
    for name, pid in h.roles("node1").items():
        if name in ("control", "node", "runtime"):
            status = Path(f"/proc/{pid}/status").read_text()
            expect(not re.search(rf"(Gid|Groups):.*\b{GROUP}\b", status) and "Umask:\t0022" in status, status)
            expect(int(Path(f"/proc/{pid}/oom_score_adj").read_text()) <= 0, f"the OOM score of {name}")
            same((os.sched_getscheduler(pid), os.getpriority(os.PRIO_PROCESS, pid)), (os.SCHED_OTHER, min(os.nice(0) + 5, 19)))


def commands_can_use_their_own_files(h: hosts.Hosts) -> None:
    subprocess.run([h.binary, "oci", "spec", "--bundle", h.dir], check=True)
    subprocess.run([h.binary, "backup", f"{h.dir}/backup", "--plain", "--kubeconfig", h.kubeconfig("node1")], check=True, capture_output=True)
    same([os.stat(f"{h.dir}/{name}").st_mode & 0o777 for name in ("config.json", "backup")], [0o644, 0o600])


def host_files_are_read(h: hosts.Hosts) -> None:
    same(inside(h, "host", "cat /etc/resolv.conf").splitlines(),
         ["search Lan.test", f"nameserver {hosts.NETWORK}.1", "nameserver fe80::1%1", "options rotate ndots:3"])
    same(["192.0.2.7\tnas\n" in inside(h, name, "cat /etc/hosts") for name in ("host", "user")], [True, False])
    same(get(h, "node", "node1")["status"]["nodeInfo"]["machineID"], MACHINE_ID)
    job = {"spec": {"template": {"spec": pod("", restartPolicy="Never")["spec"]}}}
    apply(h, thing("CronJob", "linked-zone", "batch/v1", spec={"schedule": "0 0 * * *", "timeZone": "Iceland", "suspend": True, "jobTemplate": job}))


def a_missing_feature_is_reported_until_it_returns(h: hosts.Hosts) -> None:
    note = "Note: node1 lacks exec on the data directory"
    on_node(h, "mount", "-o", "remount,bind,noexec", h.host("node1").data)
    wait_event(h, "user", "HostFeatureMissing pod/user the host lacks exec")
    until(lambda: health(h), lambda said: note in said)
    same(events(h, "host", reason="HostFeatureMissing"), "")
    apply(h, pod("limited", container={"resources": {"limits": {"memory": "64Mi"}}}, nodeName="node1"))
    wait_ready(h, "limited")
    if inside(h, "limited", "cat /sys/fs/cgroup/memory.max 2>&1; true").strip() != str(64 << 20):
        wait_event(h, "limited", "memory limits are not enforced")
    on_node(h, "mount", "-o", "remount,bind,exec", h.host("node1").data)
    until(lambda: health(h), lambda said: note not in said)


def a_control_plane_without_a_node_reports_too(h: hosts.Hosts) -> None:
    h.stop("node1")
    os.unlink("/usr/share/zoneinfo/Etc/UTC")
    earlier = Path(h.host("node1").data, "pods/a/images/b/c/upper")
    earlier.mkdir(0o700, parents=True)
    h.host("node1").options += ["--role", "control"]
    h.start("node1")
    same(earlier.stat().st_mode & 0o777, 0o755)
    until(lambda: h.api().text("/problems"), lambda said: "install tzdata" in said)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(1), [
        ("the node runs a pod that is not root", begin),
        ("containers inherit no umask, ACL, group, limit or priority", containers_inherit_nothing),
        ("Keelson's processes keep only the nice value", processes_inherit_nothing),
        ("commands write usable files", commands_can_use_their_own_files),
        ("the host's files are read as libc and systemd read them", host_files_are_read),
        ("a missing feature is a note, and an event on the affected pods, until it returns", a_missing_feature_is_reported_until_it_returns),
        ("a restart repairs directories, and a control plane without a node reports missing files", a_control_plane_without_a_node_reports_too),
    ]))
