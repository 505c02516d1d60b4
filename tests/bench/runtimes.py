#!/usr/bin/env python3
"""`keelson oci` beside crun and runc: one bundle, one cgroup, taking turns. All see only cgroup v2."""

import json
import os
import pathlib
import statistics
import subprocess
import sys
import time
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "oci"))
import bundles  # noqa: E402

ROUNDS = int(os.environ.get("ROUNDS", "30"))
PROGRAMS = {"keelson": "./runc", "crun": "/usr/bin/crun", "runc": "/usr/sbin/runc"}
Results = dict[str, float]


def milliseconds(runtime: str, *commands: str) -> float:
    began = time.perf_counter()
    for command in commands:
        argv = [PROGRAMS[runtime], "--root", os.path.abspath(f"state-{runtime}"), *command.split()]
        bundles.same((argv, os.waitpid(os.posix_spawn(argv[0], argv, os.environ), 0)[1]), (argv, 0))
    return (time.perf_counter() - began) * 1000


def in_turns(*commands: str, rounds: int = ROUNDS) -> Results:
    times = [{name: milliseconds(name, *(command.format(name) for command in commands)) for name in PROGRAMS} for _ in range(rounds)]
    return {name: statistics.median(one[name] for one in times) for name in PROGRAMS}


def kilobytes(r: bundles.Runtime, runtime: str) -> float:
    """Of its state on a tmpfs, and of those of its processes that are in the container."""
    total = float(bundles.shell(f"du -sk state-{runtime}").split()[0])
    for pid in (r.group / runtime / "cgroup.procs").read_text().split():
        if "busybox" not in os.readlink(f"/proc/{pid}/exe"):
            total += float(bundles.shell(f"grep ^Pss: /proc/{pid}/smaps_rollup").split()[1])
    return total


def podmans_profile() -> bundles.Config:
    profile = json.loads(pathlib.Path("/usr/share/containers/seccomp.json").read_text())
    return {"defaultAction": "SCMP_ACT_ERRNO", "architectures": ["SCMP_ARCH_X86_64", "SCMP_ARCH_X86", "SCMP_ARCH_X32"],
            "syscalls": [{"names": rule["names"], "action": rule["action"], "args": rule["args"] or []} for rule in profile["syscalls"]
                         if rule["action"] == "SCMP_ACT_ALLOW" and "caps" not in rule["includes"]]}


def measure(r: bundles.Runtime) -> dict[str, Results]:
    r.base["ociVersion"] = "1.0.2"  # the newest that Debian 12's crun takes
    del r.base["linux"]["resources"]  # crun's device filter needs CAP_SYS_RESOURCE; it then loads none, and the others still do
    true = {"args": ("/bin/true",)}
    r.configure(process=true)
    found = {"create, start and delete|ms": in_turns("create c", "start c", "delete -f c"),
             "100 containers of /bin/true|ms": in_turns(*["run c"] * 100, rounds=1 + ROUNDS // 15)}
    r.configure(process=true, linux={"seccomp": podmans_profile()})
    found["run, with podman's seccomp profile|ms"] = in_turns("run c")
    try:
        for name in PROGRAMS:
            r.configure(name=name)
            milliseconds(name, f"create {name}")
        found["memory of a created container|KB"] = {name: kilobytes(r, name) for name in PROGRAMS}
        in_turns("start {}", rounds=1)
        found["exec of /bin/true|ms"] = in_turns("exec {} /bin/true")
        found["memory that stays behind a running one|KB"] = {name: kilobytes(r, name) for name in PROGRAMS}
    finally:
        in_turns("delete -f {}", rounds=1)
    return found


def rows(t: Any) -> None:
    t.title(f"**The OCI runtime** beside crun (and runc), in this run; medians of {ROUNDS}")
    for key, of in json.loads(subprocess.run([__file__], stdout=subprocess.PIPE, check=True).stdout).items():
        what, unit = key.split("|")
        t.beside(what, f"{of['keelson']:,.1f} {unit}", f"{of['crun']:,.1f} {unit} ({of['runc']:,.1f})", of["crun"] / of["keelson"])


def main() -> None:
    bundles.host_node.enter_namespace()
    if os.path.exists("/sys/fs/cgroup/unified"):  # crun refuses a machine that has both versions
        bundles.shell("mount --bind /sys/fs/cgroup/unified /mnt; umount -R /sys/fs/cgroup; mount --move /mnt /sys/fs/cgroup")
    r = bundles.Runtime()
    try:
        print(json.dumps(measure(r), indent=1))
    finally:
        r.close()


if __name__ == "__main__":
    main()
