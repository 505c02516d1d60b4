#!/usr/bin/env python3
"""What confines pods on a whole node: users of their own, seccomp profiles from files, procMount, devices."""

import json
import os
import pathlib
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import pods  # noqa: E402
from control import expect, run  # noqa: E402
from host_node import HostNode, enter_namespace  # noqa: E402
from waiting import DEADLINE  # noqa: E402

NO_MKDIR = {"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_ERRNO", "errnoRet": 28}]}


def pod(name: str, security: pods.Object | None = None, **spec: Any) -> pods.Object:
    return pods.pod(name, container={"securityContext": security or {}}, nodeName=None, **spec)


def profiled(name: str, **spec: Any) -> pods.Object:
    return pod(name, {"seccompProfile": {"type": "Localhost", "localhostProfile": f"team/{name}.json"}}, **spec)


def create(c: HostNode, *objects: pods.Object) -> None:
    c.api.apply(*objects)


def inside(c: HostNode, name: str, script: str) -> str:
    pods.until(lambda: c.json("pod", name)["status"]["containerStatuses"][0], lambda status: "running" in status["state"])
    return pods.inside(c, name, f"exec 2>&1; {script}; true")


def says(c: HostNode, name: str, script: str, words: str) -> None:
    said = inside(c, name, script)
    expect(said.split() == words.split(), f"{name}: {script}: {said}")


def refused(c: HostNode, name: str, text: str) -> None:
    pods.until(lambda: json.dumps(c.json("pod", name)["status"]), lambda status: text in status)


def begin(c: HostNode) -> None:
    c.load_images()
    profiles = pathlib.Path(c.data, "node/seccomp/team")
    profiles.mkdir(parents=True)
    (profiles / "filtered.json").write_text(json.dumps(NO_MKDIR))
    (profiles / "empty.json").write_text("{}")
    create(c, pod("plain"), profiled("filtered", script="mkdir /first; sleep 10000"), profiled("empty"), profiled("missing"),
           pod("own", {"capabilities": {"add": ["NET_ADMIN"]}}, hostUsers=False, volume={"hostPath": {"path": f"{c.data}/shared"}}),
           pod("user", {"runAsUser": 1000}, hostUsers=False, shareProcessNamespace=True, volume={"emptyDir": {}},
               securityContext={"fsGroup": 2000}, script="echo hello >/dev/stdout; touch /v/said; sleep 10000"),
           pod("unmasked", {"procMount": "Unmasked", "seccompProfile": {"type": "Unconfined"}}, hostUsers=False),
           pod("armored", {"appArmorProfile": {"type": "Localhost", "localhostProfile": "no-such-profile"}}))


def first_id(c: HostNode, name: str) -> int:
    zero, first, count = map(int, inside(c, name, "cat /proc/self/uid_map").split())
    expect((zero, count) == (0, 65536) and first >= 65536, f"{name} maps {zero} {first} {count}")
    return first


def host_users_false_gives_a_pod_users_of_its_own(c: HostNode) -> None:
    # Shows PodSpec: hostUsers
    expect(first_id(c, "own") != first_id(c, "user"), "two pods share their users")
    says(c, "own", "id -u; touch /bin/new /v/new /dev/shm/new; chown 7:8 /v/new; stat -c %u / /bin/busybox /etc/hosts /dev;"
         "ip link set lo mtu 1500; test -s /var/run/secrets/kubernetes.io/serviceaccount/token && hostname", "0 0 0 0 0 own")
    made = os.stat(f"{c.data}/shared/new")
    expect((made.st_uid, made.st_gid) == (7, 8), f"on the volume: {made}")
    says(c, "user", "until [ -e /v/said ]; do usleep 10000; done; stat -c %u:%g /v/said; cat /proc/sys/net/ipv4/ping_group_range",
         "1000:2000 0 65535")
    pods.until(lambda: c.api.logs("user"), lambda said: said == "hello\n")


def proc_mount_unmasked_lets_containers_nest(c: HostNode) -> None:
    # Shows SecurityContext: procMount
    says(c, "unmasked", "grep -c ' /proc/' /proc/mounts; unshare -Urmpf mount -t proc proc /proc && echo nested", "0 nested")
    says(c, "own", "wc -c </proc/interrupts; grep -c ' /proc/sys .* ro' /proc/mounts", "0 1")


def seccomp_profiles_come_from_files(c: HostNode) -> None:
    # Shows SecurityContext: seccompProfile
    pods.until(lambda: c.api.logs("filtered"), lambda said: "No space left" in said)
    os.remove(f"{c.data}/node/seccomp/team/filtered.json")
    expect("No space left" in inside(c, "filtered", "mkdir /later"), "an exec is not filtered")
    refused(c, "missing", "no such file in")
    refused(c, "empty", "defaultAction: must be given")


def an_apparmor_profile_that_is_not_there_is_refused(c: HostNode) -> None:
    # Shows SecurityContext: appArmorProfile
    refused(c, "armored", "no-such-profile")


def only_the_standard_devices_open(c: HostNode) -> None:
    said = inside(c, "plain", "mknod /dev/a c 1 5; mknod /dev/b c 60 0; head -c 3 /dev/a | wc -c; cat /dev/b")  # 60: no driver has it
    expect(said.startswith("3\n") and "Operation not permitted" in said, said)


def ranges_outlive_the_runtime(c: HostNode) -> None:
    taken = {first_id(c, name) for name in ("own", "user", "unmasked")}
    expect(max(taken) >= 0x70000000 + 8 * 65536, "every node assigns the lowest ranges")
    c.process.terminate()
    c.process.wait(DEADLINE)
    c.start()
    create(c, pod("late", hostUsers=False))
    expect(pods.until(lambda: first_id(c, "late"), bool) not in taken, "a range was given twice")
    expect(first_id(c, "own") in taken, "a range has changed")


def nothing_is_left(c: HostNode) -> None:
    c.k("delete", "pods", "--all", "--grace-period=1")
    pods.until(lambda: os.listdir(f"{c.data}/node/pods"), lambda left: not left)


def main() -> None:
    enter_namespace()
    c = HostNode()
    c.start()
    run(c, [(step.__name__.replace("_", " "), step) for step in (
        begin, host_users_false_gives_a_pod_users_of_its_own, proc_mount_unmasked_lets_containers_nest, seccomp_profiles_come_from_files,
        an_apparmor_profile_that_is_not_there_is_refused, only_the_standard_devices_open, ranges_outlive_the_runtime, nothing_is_left)])


if __name__ == "__main__":
    main()
