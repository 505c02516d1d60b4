#!/usr/bin/env python3
"""Seccomp profiles in the kernel: against what they say, and against runc with its libseccomp."""

import errno
import fcntl
import json
import operator
import random
import signal
import socket
import struct
import subprocess

import bundles
from bundles import Config, Runtime, has, same, shell
from waiting import DEADLINE

Call = tuple[int, ...]
X32 = 0x40000000
# Calls that do nothing, whatever their arguments: the numbers on x86-64 (and x32) and on i386.
IDLE = {"getpgrp": (111, 65), "sched_yield": (24, 158), "munlockall": (152, 153), "afs_syscall": (183, 137), "getpmsg": (181, 188)}
EDGES = [0, 1, 2, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 32 + 1, 2 ** 63, 2 ** 64 - 100, 2 ** 64 - 1]
ALL = ["SCMP_ARCH_X86_64", "SCMP_ARCH_X86", "SCMP_ARCH_X32", "SCMP_ARCH_AARCH64"]
MARK = 200  # errnos from here on are the filter's


def rule(name: str, number: int, *args: Config) -> Config:
    return {"names": [name], "action": "SCMP_ACT_ERRNO", "errnoRet": number, "args": args}


def configure(r: Runtime, *rules: Config, **more: object) -> None:
    if not (r.root / "probe").exists():
        shell(f"gcc -static -o rootfs/probe {bundles.HERE}/probe.c")
    r.configure(process={"args": ("/probe",)}, linux={"seccomp": {"defaultAction": "SCMP_ACT_ALLOW", "architectures": ALL, "syscalls": rules, **more}})


def errnos(runtime: list[str], calls: list[Call]) -> list[int]:
    lines = "".join(" ".join(map(str, (*call, 0, 0, 0)[:5])) + "\n" for call in calls)
    said = subprocess.run([*runtime, "run", "c"], input=lines, stdout=subprocess.PIPE, text=True, check=True, timeout=DEADLINE).stdout
    return [max(0, -int(word)) for word in said.split()]


def holds(condition: Config, call: Call) -> bool:
    width = 2 ** (64 if call[0] == 64 and call[1] < X32 else 32) - 1
    argument, value = call[2 + condition["index"]] & width, condition["value"] & width
    if condition["op"] == "SCMP_CMP_MASKED_EQ":
        return bool(argument & value == condition["valueTwo"] & value)
    return bool(getattr(operator, condition["op"][-2:].lower())(argument, value))


def compare(r: Runtime, runtime: list[str], seed: int, rules_a_call: int, conditions: int) -> None:
    dice = random.Random(seed)
    operators = json.loads(r.ok("features"))["linux"]["seccomp"]["operators"]
    rules = {name: [rule(name, MARK + i, *({"index": index, "op": dice.choice(operators), "value": dice.choice(EDGES), "valueTwo": dice.choice(EDGES)}
                                           for index in dice.sample(range(3), conditions))) for i in range(rules_a_call)] for name in IDLE}
    calls = [(name, (*way, *dice.choices(EDGES, k=3))) for name, (wide, narrow) in IDLE.items()
             for way in ((64, wide), (64, X32 + wide), (32, narrow)) for _ in range(40)]
    configure(r, *sum(rules.values(), []))
    for (name, call), got in zip(calls, errnos(runtime, [call for _, call in calls]), strict=True):
        wanted = next((one["errnoRet"] for one in rules[name] if all(holds(c, call) for c in one["args"])), 0)
        same((seed, call, got if got >= MARK else 0), (seed, call, wanted))


def arguments_are_compared_on_every_architecture(r: Runtime) -> None:
    for seed in range(24):
        compare(r, r.argv, seed, 1 + seed % 16, 1 + seed % 3)


def runc_reads_profiles_the_same_way(r: Runtime) -> None:
    runc = ["/usr/sbin/runc", "--root", "theirs"]
    for seed in range(4):
        compare(r, runc, seed, 1, 1)
    one, two = ({"index": 0, "op": "SCMP_CMP_EQ", "value": value} for value in (1, 2))
    configure(r, rule("getpgrp", 201, one, two), rule("munlockall", 202, one), rule("munlockall", 203), rule("munlockall", 204),
              rule("listen", 205), rule("shmdt", 206), rule("no_such_call", 207))
    calls: list[Call] = [(64, 111, 1), (64, 111, 2), (64, 111, 3), (64, 152, 1), (32, 102, 4), (32, 363), (32, 117, 22)]
    same([errnos(runtime, calls) for runtime in (r.argv, runc)], [[201, 201, 0, 203, 205, 205, 206]] * 2)


def calls_newer_than_an_allow_list_do_not_exist(r: Runtime) -> None:
    needed = "read write execve brk arch_prctl set_tid_address mprotect newfstatat exit_group".split()
    configure(r, {"names": needed, "action": "SCMP_ACT_ALLOW"}, defaultAction="SCMP_ACT_ERRNO")
    same(errnos(r.argv, [(64, 111), (64, 309)]), [errno.EPERM, errno.ENOSYS])


def some_actions_kill(r: Runtime) -> None:
    for action in ("KILL", "KILL_PROCESS", "TRAP"):
        configure(r, {"names": ["getpgrp"], "action": f"SCMP_ACT_{action}"})
        same(r.call("run", "c", input="64 111 0 0 0")[0], 128 + signal.SIGSYS)
    configure(r, architectures=[])
    same(r.call("run", "c", input="32 65 0 0 0")[0], 128 + signal.SIGSYS)


def an_agent_answers_for_the_kernel(r: Runtime) -> None:
    receive, send = 0xC0502100, 0xC0182101  # SECCOMP_IOCTL_NOTIF_*
    configure(r, {"names": ["getpgrp"], "action": "SCMP_ACT_NOTIFY"}, listenerPath=f"{r.dir}/agent", listenerMetadata="hello")
    with r.listen("agent") as agent, subprocess.Popen("echo 64 111 0 0 0 | ./runc --root state run c", shell=True, stdout=subprocess.PIPE) as p:
        text, (listener,), _, _ = socket.recv_fds(agent.accept()[0], 10000, 1)
        fcntl.ioctl(listener, send, fcntl.ioctl(listener, receive, bytes(80))[:8] + struct.pack("qiI", 4242, 0, 0))
        same((p.communicate(timeout=DEADLINE)[0], json.loads(text)["metadata"], json.loads(text)["state"]["id"]), (b"4242\n", "hello", "c"))


def a_profile_that_cannot_hold_is_refused(r: Runtime) -> None:
    many = [rule("getpgrp", 1, {"index": 0, "op": "SCMP_CMP_EQ", "value": value}) for value in range(2000)]
    for why, rules in (("4096 instructions", many), ("SCMP_CMP_X", [rule("read", 1, {"op": "SCMP_CMP_X"})]),
                       ("includes", [{**rule("read", 1), "includes": {"caps": ["CAP_BPF"]}}])):
        configure(r, *rules)
        has(r.call("run", "c")[1], why)


if __name__ == "__main__":
    bundles.main(arguments_are_compared_on_every_architecture, runc_reads_profiles_the_same_way, calls_newer_than_an_allow_list_do_not_exist,
                 some_actions_kill, an_agent_answers_for_the_kernel, a_profile_that_cannot_hold_is_refused)
