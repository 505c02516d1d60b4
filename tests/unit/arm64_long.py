#!/usr/bin/env python3
# guests: 2
"""The unit tests on arm64 under qemu-user, linked with the objects and the libc that are shipped.

    tests/unit/arm64_long.py [WORD...]      only the programs whose path contains a word
"""

import os
import re
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import arm64  # noqa: E402
import steps  # noqa: E402

UNIT = arm64.TOP / "tests/unit"
QEMU = arm64.TOP / "build/tools/qemu-user/qemu-aarch64"
COUNTED = "it counts steps with the sanitizers, which the shipped objects lack"
# By program, the cases that cannot run here and why. "*" is the whole program.
SKIPPED: dict[str, dict[str, str]] = {
    "controlplane/api/kinds/api_crd_scale": {"unused_crds_are_read_in_steps_and_not_kept": "it asks the sanitizer for the size of the heap"},
    "controlplane/api/kinds/api_work": {"*": COUNTED},
    "controlplane/controllers/work": {"*": COUNTED},
    **{f"drivers/{name}": {"*": "qemu-user has no NETLINK_NETFILTER"}
       for name in ("changes", "dns_port", "engine", "engine_root", "engine_sessions", "network_watch", "policy", "ports",
                    "replica_filter", "routes", "rules")},
    "drivers/lwip": {"*": "qemu-user has no PACKET_IGNORE_OUTGOING"},
    "drivers/volume_dir": {"*": "qemu-user has no clone3"},
    "drivers/worker": {"*": "qemu-user has no clone3"},
    "kernel-glue/confine": dict.fromkeys(
        ("a_denied_call_fails_and_is_logged_once_by_name", "a_thread_has_the_same_filter", "root_is_given_up_for_good"),
        "qemu-user has no seccomp"),
    "lib/ipc/front_slots": {"pages_are_freed_only_when_front_has_read_all": "qemu-user ignores MADV_REMOVE"},
    "cmd/main/images": {"*": "qemu-user has no clone3"},
    "cmd/main/operation": dict.fromkeys(
        ("arguments_results_and_files_arrive_and_no_descriptor_leaks", "a_child_that_dies_fails_the_operation",
         "a_child_that_hangs_keeps_its_place_until_it_is_gone", "a_restarted_caller_gets_no_response_to_an_earlier_request"),
        "it executes itself, and qemu-user does not follow execve"),
    "cmd/main/restart": {"*": "it executes itself, and qemu-user does not follow execve"},
    "cmd/main/stuck": dict.fromkeys(
        ("a_loop_that_turns_is_left_alone", "a_stopped_process_is_restarted_after_ticks_and_not_after_a_suspension",
         "a_blocked_process_is_restarted", "a_runnable_process_is_restarted_only_for_cpu_time_that_it_got", "a_disk_wait_is_named",
         "a_disk_wait_of_its_thread_is_named", "a_disk_wait_of_its_child_is_named", "a_wait_for_a_child_in_another_session_is_named",
         "a_blocked_log_is_named", "a_process_in_a_debugger_is_named_until_it_responds", "a_frozen_process_is_named"),
        "it executes itself, and qemu-user does not follow execve"),
    "controlplane/scheduler/work": {"*": COUNTED},
}


def fetch_qemu() -> None:
    """Debian 13's, which is static. That of Debian 12 lacks openat2."""
    if not QEMU.exists():
        QEMU.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=QEMU.parent) as package:
            subprocess.run([arm64.TOP / "image/inputs/apt", "deb", "qemu-user", package], check=True)
            os.rename(f"{package}/usr/bin/{QEMU.name}", QEMU)


def run(name: str) -> bool:
    skipped = SKIPPED.get(name, {})
    lines = [f"ok {name}: {case} # SKIP {why}" for case, why in skipped.items()]
    good = True
    if "*" not in skipped:
        result = subprocess.run(["timeout", "-sKILL", "1200", QEMU, "-cpu", "cortex-a72", arm64.BUILD / f"tests/unit/{name}_test"],
                                env={**os.environ, "CMOCKA_MESSAGE_OUTPUT": "stdout", "SKIP": f" {' '.join(skipped)} "}, cwd=arm64.TOP,
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
        passed = re.findall(r"\[ +OK \] (.*)", result.stdout)
        left_out = set(re.findall(r"\[ +SKIPPED \] (\w+)$", result.stdout, re.MULTILINE))
        lines += [f"ok {name}: {case}" for case in passed]
        lines += [f"ok {name}: {case} # SKIP by the test itself" for case in sorted(left_out - set(skipped))]
        unmet = dict(re.findall(r"^ok (\S+) # SKIP (.*)", result.stdout, re.MULTILINE))  # tests/lib/needs.h
        lines += [f"ok {name}: {case} # SKIP {why}" for case, why in unmet.items() if case not in skipped]
        left_out |= set(unmet)
        good = result.returncode == 0 and bool(passed or left_out) and set(skipped) <= left_out
        if not good:
            lines.append(f"not ok {name}: exit status {result.returncode}; unknown in SKIPPED: {sorted(set(skipped) - left_out)}")
            lines += [f"# {line}" for line in result.stdout.splitlines()[-150:]]
    print("".join(f"{line}\n" for line in lines), end="", flush=True)
    return good


def main() -> int:
    names = sorted(str(path.relative_to(UNIT)).removesuffix("_test.c") for path in UNIT.rglob("*_test.c"))
    names = [name for name in names if any(word in name for word in sys.argv[1:] or [""])]
    assert names, "no such test"
    programs = [arm64.BUILD / f"tests/unit/{name}_test" for name in names if "*" not in SKIPPED.get(name, {})]
    if not steps.attempt("the unit tests build for arm64", arm64.make, *programs):
        return 1
    fetch_qemu()
    with ThreadPoolExecutor(2) as pool:
        return int(not all(list(pool.map(run, names))))


if __name__ == "__main__":
    sys.exit(main())
