#!/usr/bin/env python3
"""What config.json says, seen from inside the container; and bugs that were reported against runc and crun."""

import json
import os
import pathlib
import subprocess

import bundles
from bundles import MAPS, Config, Runtime, bind, capabilities, has, same, shell, tmpfs

NAMESPACES = {"pid": "pid", "network": "net", "ipc": "ipc", "uts": "uts", "cgroup": "cgroup", "time": "time", "user": "user", "mount": "mnt"}
USERS: Config = {"namespaces": [{"type": "user"}], "uidMappings": MAPS, "gidMappings": MAPS}
SHOW = "for n in " + " ".join(NAMESPACES.values()) + "; do readlink /proc/self/ns/$n; done"


def the_process_is_as_described(r: Runtime) -> None:
    kill = ("CAP_KILL",)
    same(r.run("id -G; umask; pwd; ulimit -Sn; ulimit -Hn; cat /proc/1/oom_score_adj /proc/sys/kernel/domainname; uname -m; ionice;"
               "cut -d' ' -f19,41 /proc/1/stat; grep CapEff /proc/1/status", domainname="example", linux={"personality": {"domain": "LINUX32"}},
               process={"user": {"uid": 5, "gid": 6, "additionalGids": [8], "umask": 0o27}, "cwd": "/made/here", "oomScoreAdj": 900,
                        "rlimits": ({"type": "RLIMIT_NOFILE", "soft": 16, "hard": 32},), "capabilities": {"inheritable": kill, "ambient": kill},
                        "scheduler": {"policy": "SCHED_BATCH", "nice": 3}, "ioPriority": {"class": "IOPRIO_CLASS_BE", "priority": 6}}),
         "6 8 0027 /made/here 16 32 900 example i686 best-effort: prio 6 3 3 CapEff: 0000000000000020")
    has(r.run("echo ran", process={"capabilities": {"bounding": ["CAP_FUTURE"]}}), "unknown capability CAP_FUTURE", "ran")
    r.cannot_create("RLIMIT_NOFILE is given twice", process={"rlimits": [{"type": "RLIMIT_NOFILE", "soft": 1, "hard": 1}]})


def namespaces_are_made_joined_or_inherited(r: Runtime) -> None:
    ours = shell(SHOW).split()
    pid = r.begin(linux={**USERS, "namespaces": [{"type": "user"}, {"type": "time"}], "timeOffsets": {"boottime": {"secs": 10 ** 9}},
                         "sysctl": {"net/ipv4/ip_default_ttl": "17"}})
    first = r.inside(SHOW).split()
    same((len(first), set(first) & set(ours)), (8, set()))
    has(r.inside("cat /proc/sys/net/ipv4/ip_default_ttl; ip link show lo"), "17 ", ",UP")
    same(float(r.inside("cat /proc/uptime").split()[0]) > 10 ** 9, True)
    joined = [{"type": kind, "path": f"/proc/{pid}/ns/{file}"} for kind, file in NAMESPACES.items()]
    same(r.run(SHOW, linux={"namespaces": (*joined[:-1], {"type": "mount"})}).split()[:-1], first[:-1])
    with subprocess.Popen(["unshare", "-m", "sh", "-c", "readlink /proc/self/ns/mnt; read a"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as p:
        assert p.stdout
        theirs = p.stdout.readline().decode().strip()
        has(r.run(SHOW, linux={"namespaces": ({"type": "uts"}, {"type": "mount", "path": f"/proc/{p.pid}/ns/mnt"})}), theirs)
    r.cannot_create("is not a time namespace", linux={"namespaces": [{"type": "time", "path": f"/proc/{pid}/ns/net"}]})
    r.cannot_create("uts namespace", linux={"namespaces": ({"type": "mount"},)})
    r.cannot_create("not in a separate", hostname=None, linux={"namespaces": ({"type": "network", "path": "/proc/self/ns/net"},),
                                                               "sysctl": {"net.ipv4.ip_default_ttl": "17"}})
    r.clear()
    r.begin(hostname=None, linux={"namespaces": None})
    same(r.inside(SHOW + "; grep -c web /etc/passwd").split(), [*ours, "1"])
    r.clear()
    same(str(r.root) in shell("cat /proc/mounts"), False)


def mounts_are_id_mapped(r: Runtime) -> None:
    shell("mkdir -p data rootfs/a rootfs/b rootfs/c; touch data/file")
    shifted = [{"containerID": 0, "hostID": 200005, "size": 1}]
    same(r.run("stat -c %u /a/file /b/file /c/file; touch /b/new; head -c 2 /dev/zero | wc -c", linux=USERS,
               mounts=[bind("data", "/a"), bind("data", "/b", "idmap"), {**bind("data", "/c", "ridmap"), "uidMappings": shifted, "gidMappings": shifted}]),
         "65534 0 5 2")
    same(os.stat("data/new").st_uid, 0)
    r.cannot_create("idmap needs", mounts=[bind("data", "/a", "idmap")])


def a_user_namespace_gets_a_cgroup_that_it_mounts_writable(r: Runtime) -> None:
    mounts = (*r.base["mounts"][:-1], {"type": "cgroup", "source": "cgroup", "destination": "/sys/fs/cgroup"})
    same(r.run("cd /sys/fs/cgroup; mkdir below; stat -c %u below cgroup.procs cgroup.freeze", linux=USERS, mounts=mounts), "0 0 65534")


def mount_options_hold(r: Runtime) -> None:
    shell("mkdir -p tree/below; mount -t tmpfs below tree/below; echo 42 >figure")
    same(r.run("for d in / /a /a/below /b/below /c /d; do touch $d/x 2>/dev/null && echo $d; done; cat /proc/uptime /etc/passwd; ls /sys/firmware",
               mounts=[bind("tree", "/a", "ro"), bind("tree", "b", "rro"), tmpfs("/c", "ro"), bind("figure", "/c/in/"), tmpfs("/d"),
                       tmpfs("/d", "remount", "ro"), bind("figure", "/proc/uptime")], linux={"maskedPaths": ["/etc/passwd"]}), "/a/below 42")
    r.cannot_create("inside /proc", mounts=[tmpfs("/proc/sys")])
    r.cannot_create("nonsense", mounts=[tmpfs("/c", "nonsense")])
    same(r.run("grep -c /many/ /proc/mounts", mounts=[bind("figure", f"/many/{i}") for i in range(300)]), "300")


def mounts_propagate_as_the_root_says(r: Runtime) -> None:
    shell("mkdir -p shared/in shared/out")
    for mode, inward, outward, tag in (("private", 0, False, "-"), ("slave", 1, False, "master"), ("shared", 1, True, "shared"),
                                       ("unbindable", 1, False, "unbindable")):
        r.begin(mounts=[bind("shared", "/v")], linux={"rootfsPropagation": mode}, process={"capabilities": capabilities("SYS_ADMIN")})
        shell("mount -t tmpfs in shared/in")
        same(r.inside("mount -t tmpfs out /v/out; grep -c /v/in /proc/mounts; awk '$5 == \"/\" { print $7 }' /proc/1/mountinfo | cut -d: -f1"),
             f"{inward} {tag}")
        same((os.path.ismount("shared/out"), os.path.ismount("rootfs/proc")), (outward, False))
        shell("umount shared/in" + " shared/out" * outward)
        r.clear()


def device_rules_decide_each_access(r: Runtime) -> None:
    def allowed(*rules: tuple[bool, int, str]) -> str:
        """No driver has the major 60: an open that the filter lets pass ends with "No such device"."""
        return r.run("for t in '<a' '>a' '<>a' '<b' '<c'; do sh -c \": $t\" 2>&1 | grep -q 'not permitted' || echo $t; done", process={"cwd": "/dev"},
                     linux={"devices": [{"path": f"/dev/{name}", "type": kind, "major": major, "minor": minor}
                                        for name, kind, major, minor in (("a", "c", 60, 0), ("b", "c", 60, 1), ("c", "b", 60, 0))],
                            "resources": {"devices": [{"allow": allow, "type": "c", "major": 60, "minor": minor, "access": access}
                                                      for allow, minor, access in rules]}})
    same(allowed(), "")
    same(allowed((True, 0, "r")), "<a")
    same(allowed((True, 0, "w"), (True, -1, "r")), "<a >a <>a <b")
    same(allowed((True, -1, "rw"), (False, 0, "w")), "<a <b")
    same(allowed(*((True, minor, "rw") for minor in range(1, 1000))), "<b")


def nodes_are_made_but_not_again_in_a_volume(r: Runtime) -> None:
    shell("mkdir nodes; mknod -m 600 nodes/zero c 1 5")
    devices = [{"path": path, "type": "c", "major": 1, "minor": 5, "fileMode": 0o640} for path in ("/dev/v/zero", "/dev/random")]
    same(r.run("stat -c '%a %T' /dev/v/zero /dev/random", mounts=[bind("nodes", "/dev/v")], linux={"devices": devices}), "600 5 640 5")


def a_waiting_container_shows_nothing_of_the_runtime(r: Runtime) -> None:
    r.configure()
    r.ok("create", "c")
    process = pathlib.Path("/proc", str(r.state()["pid"]))
    has(os.readlink(process / "exe"), "/memfd:")
    same([fd.name for fd in (process / "fd").iterdir() if fd.is_dir()], [])
    r.ok("kill", "c")
    r.becomes("stopped")


def runc_3991_tmpcopyup_keeps_modes_whatever_the_umask(r: Runtime) -> None:
    shell("mkdir -p rootfs/run/httpd; cd rootfs/run; echo text >httpd/file; ln -s httpd/file link; chown 48 httpd; chmod 777 httpd")
    same(r.run("stat -c '%a %u' /run/httpd; cat /run/link; touch /run/new", mounts=[tmpfs("/run", "tmpcopyup")]), "777 48 text")


def runc_4971_a_tmpfs_on_a_new_directory_is_for_everybody(r: Runtime) -> None:
    shell("mkdir -m 710 rootfs/old rootfs/told")
    same(r.run("stat -c %a /new /old /told", mounts=[tmpfs("/new"), tmpfs("/old"), tmpfs("/told", "mode=444")]), "1777 710 444")


def runc_2086_root_can_exec_in_the_private_directory_of_a_user(r: Runtime) -> None:
    shell("install -d -m 700 -o 1883 rootfs/private")
    r.begin(process={"cwd": "/private", "user": {"uid": 1883}})
    same(r.inside("pwd", "-u", "0:0"), "/private")


def crun_644_an_exec_has_the_groups_of_its_own_process(r: Runtime) -> None:
    r.begin(process={"user": {"additionalGids": [10]}})
    same(r.ok("exec", "-p", "-", "c", input=json.dumps({"args": ["/bin/id", "-G"], "cwd": "/", "user": {"additionalGids": [20]}})), "0 20\n")


def crun_924_home_is_that_of_the_user(r: Runtime) -> None:
    r.begin(process={"user": {"uid": 1883}})
    same((r.inside("echo $HOME"), r.inside("echo $HOME", "-u", "0")), ("/var/empty", "/root"))


def crun_1510_killing_a_stopped_container_says_that_it_does_not_run(r: Runtime) -> None:
    r.begin("true")
    r.becomes("stopped")
    r.refuses("container not running", "kill", "c")


if __name__ == "__main__":
    bundles.main(the_process_is_as_described, namespaces_are_made_joined_or_inherited, mounts_are_id_mapped,
                 a_user_namespace_gets_a_cgroup_that_it_mounts_writable, mount_options_hold,
                 mounts_propagate_as_the_root_says, device_rules_decide_each_access, nodes_are_made_but_not_again_in_a_volume,
                 a_waiting_container_shows_nothing_of_the_runtime,
                 runc_3991_tmpcopyup_keeps_modes_whatever_the_umask, runc_4971_a_tmpfs_on_a_new_directory_is_for_everybody,
                 runc_2086_root_can_exec_in_the_private_directory_of_a_user, crun_644_an_exec_has_the_groups_of_its_own_process,
                 crun_924_home_is_that_of_the_user, crun_1510_killing_a_stopped_container_says_that_it_does_not_run)
