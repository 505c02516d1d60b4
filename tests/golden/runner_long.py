#!/usr/bin/env python3
"""tests/lib/run, on small programs in a repository of their own, and what calls it: the Makefile and .ci/run."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/lib"))
import isolation  # noqa: E402
import steps  # noqa: E402
from waiting import until  # noqa: E402

RUN = [sys.executable, str(TOP / "tests/lib/run")]
HISTORY = ("--history", "build/history")


def commit() -> None:
    subprocess.run("git add -A && git -c user.name=test -c user.email=test@example.com commit -qm test --allow-empty", shell=True, check=True)


def program(name: str, script: str = "echo ok it") -> str:
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(f"#!/bin/sh\necho {name} >>build/started\n{script}\n")
    Path(name).chmod(0o755)
    return name


def run(*words: str, counts: tuple[int, int, int], says: str = "", **env: str) -> list[str]:
    """The programs that started, in order."""
    Path("build/started").write_text("")
    result = subprocess.run([*RUN, *words], capture_output=True, text=True, env=dict(os.environ, **env))
    assert result.stdout.endswith("%d passed, %d failed, %d skipped\n" % counts) and says in result.stdout, repr(result)
    assert result.returncode == (counts[1] > 0), repr(result)
    return Path("build/started").read_text().split()


def exists(pid_file: str) -> bool:
    return Path("/proc", Path(pid_file).read_text().strip()).exists()


def each_kind_of_failure_counts_and_is_not_retried() -> None:
    failing = [program("a", "echo not ok it"), program("b", "echo ok it; exit 3"), program("c", ":"), program("d", "kill -9 $$")]
    assert run(*failing, "missing", counts=(1, 5, 0), says="b: ended with status 3") == failing
    run("-t", "1", program("e", "exec sleep 1000"), counts=(0, 1, 0), says="its limit is 1 s")
    run(counts=(0, 1, 0), says="no test matches")
    run(program("f", "echo ok a; printf waiting; echo not ok b"), counts=(1, 1, 0))
    Path(program("g")).chmod(0o644)
    run("g", counts=(0, 1, 0), says="chmod +x")


def typos_are_refused_before_anything_runs() -> None:
    def refused(command: list[str], says: str) -> None:
        result = subprocess.run(command, capture_output=True, text=True)
        assert result.returncode and says in result.stderr and not result.stdout, repr(result)
    refused([*RUN, program("a", "# timeout: 20m")], "a: '# timeout:' takes")
    refused([*RUN, program("a", "#binary: shiped")], "takes shipped")
    make = ["make", "-s", "-C", str(TOP), f"BUILD={Path('build').resolve()}"]
    refused([*make, "test-long", "ONLY=aging agnig"], "contains 'agnig'")
    refused([*make, "fuzz", "TIME=1m"], "TIME takes a whole number")
    refused([*make, "help", "JOBS=2x"], "JOBS takes a whole number")
    refused([*make, "test", "ONLY=store"], "takes no ONLY")
    refused([*make, "unit", "DIR=sotre"], "tests/unit/sotre has no tests")


def an_interrupt_names_what_was_running() -> None:
    with subprocess.Popen([*RUN, program("a"), program("b", "echo $$ >pid; exec sleep 1000"), "c"], stdout=subprocess.PIPE, text=True) as runner:
        until(Path("pid").read_text)
        until(Path(f"/proc/{runner.pid}/stat").read_text, lambda stat: ") S " in stat)
        runner.send_signal(signal.SIGINT)
        assert "interrupted while running: b\n" in runner.communicate()[0]


def a_process_that_is_left_behind_fails_and_is_killed() -> None:
    run(program("a", "setsid sleep 1000 & echo $! >pid; echo ok it"), counts=(1, 1, 0), says="left processes behind: sleep 1000")
    assert not exists("pid")


def a_killed_runner_leaves_no_process() -> None:
    with subprocess.Popen([*RUN, program("a", "setsid sleep 1000 & echo $! >pid; wait")]) as runner:
        until(Path("pid").read_text)
        runner.kill()
    until(lambda: not exists("pid"))


def a_cgroup_that_is_left_behind_fails() -> None:
    for name, pids in ("", "1"), ("old", ""), ("host", "2"):
        Path("cgroup", name).mkdir()
        Path("cgroup", name, "cgroup.procs").write_text(pids)
    maker = program("a", "mkdir cgroup/$NEW; : >cgroup/$NEW/cgroup.procs; echo ok it")
    run("--cgroups", "cgroup", maker, counts=(1, 0, 0), NEW="host/new")
    run("--cgroups", "cgroup", maker, counts=(1, 1, 0), says="left behind: cgroup/old/new\n", NEW="old/new")


def only_listed_skips_pass_in_ci() -> None:
    skippers = [program(f"tests/{name}", "echo 'ok x # SKIP no TPM'; echo 'ok y # SKIP no GPU'") for name in "ab"]
    Path("tests/allowed-skips").write_text("# A reason.\ntests/a no TPM\n")
    run(*skippers, counts=(0, 0, 4), says="skipped:\n  tests/a (1): no TPM\n  tests/a (1): no GPU\n")
    run(*skippers, counts=(0, 3, 1), says="does not list: ok y # SKIP no GPU", CI="true")


def each_isolated_program_has_its_own_network() -> None:
    if reason := isolation.refusal():
        raise steps.Skip(reason)
    os.mkfifo("meet")
    net = "readlink /proc/self/ns/net"
    only_loopback = 'test "$(ip -o link show up | cut -d: -f2)" = " lo" && echo ok it'
    run("--isolate", "-j", "2", program("a", f"{net} >meet; {only_loopback}"),
        program("b", f'test "$(cat meet)" != "$({net})" && {only_loopback}'), counts=(2, 0, 0))


def without_a_capability_only_tests_that_need_it_are_skipped() -> None:
    if os.geteuid():
        raise steps.Skip("dropping a capability needs root")
    guest = program("b", f"PYTHONPATH={TOP}/tests/lib {sys.executable} -c 'import isolation; isolation.leave_network(); exit(1)'")
    text = subprocess.check_output(["setpriv", "--bounding-set=-sys_admin", *RUN, "--isolate", program("a"), guest], text=True)
    assert "share the host's network" in text and text.endswith("(Operation not permitted)\n1 passed, 0 failed, 1 skipped\n"), text
    api = program("c", f"PYTHONPATH={TOP}/tests/lib {sys.executable} -c 'import control; control.Control(); exit(1)'")
    assert "c (1): root cannot change users" in subprocess.check_output(["setpriv", "--bounding-set=-setuid", *RUN, api], text=True)


def ci_adds_up_both_suites_and_fails_with_either() -> None:
    shutil.copytree(TOP / ".ci", ".ci")
    good, bad = "echo 2 passed, 0 failed, 1 skipped", "echo 5 passed, 3 failed, 0 skipped; false"
    for first, second, total in ((good, good, (4, 0, 2)), (bad, good, (7, 3, 1)), (good, "true", (2, 1, 1)), (good, f"{good}; false", (4, 1, 2))):
        Path("Makefile").write_text(f"test: ; @{first}\ntest-system: ; @{second}\n")
        result = subprocess.run([".ci/run"], capture_output=True, text=True)
        assert result.stdout.endswith("\n%d passed, %d failed, %d skipped\n" % total) and result.returncode == (total[1] > 0), repr(result)


def make_variable(name: str, *options: str) -> list[str]:
    return subprocess.check_output(["make", "-s", "-C", TOP, f"BUILD={Path('build').resolve()}", *options,
                                    f"--eval=show: ; @: $(info $({name}))", "show"], text=True).split()


def every_script_is_in_exactly_one_suite() -> None:
    listed = [path for name in ("TEST_SCRIPTS", "GUEST_TESTS", "HOST_TESTS", "BACKGROUND_TESTS") for path in make_variable(name)]
    found = [str(path.relative_to(TOP)) for path in TOP.glob("tests/**/*") if re.search(r"_(test|lint)(\.py|\.sh)?$", path.name) and path.is_file()]
    assert sorted(listed) == sorted(found), f"{set(listed) ^ set(found)}, or one is listed twice"


def make_uses_all_cores_unless_told_otherwise() -> None:
    assert "-j9" in make_variable("MAKEFLAGS", "JOBS=8") and "-j2" in make_variable("MAKEFLAGS", "JOBS=8", "-j2")


def host_tests_get_the_sanitized_binary() -> None:
    run(program("tests/cluster/a", "test $KEELSON = build/asan/keelson && echo ok it"),
        program("tests/cluster/b", "# binary: shipped\ntest $KEELSON = build/keelson && echo ok it"),
        program("tests/boot/c", "test $KEELSON = build/keelson && echo ok it"), counts=(3, 0, 0))


def programs_run_during_a_build_or_wait_for_it() -> None:
    os.mkfifo("meet")
    run("-j", "2", program("a", "cat meet"), "--build", "echo ok it >meet; sleep 0.2; echo ok built >built",
        program("b", "cat built"), counts=(2, 0, 0))
    assert run("--build", "false", "b", counts=(0, 1, 0), says="the build failed") == []


def guests_reserve_cores() -> None:
    alone = "mkdir busy && sleep 0.2 && rmdir busy && echo ok it"
    assert run("-j", "2", program("a", alone), program("b", f"# guests: 3\n{alone}"), counts=(2, 0, 0)) == ["b", "a"]


def a_long_run_resumes_and_starts_with_the_oldest() -> None:
    names = program("a"), program("b", "echo not ok it"), program("c"), program("d")
    commit()
    run(*HISTORY, "c", "b", counts=(1, 1, 0))
    assert run(*HISTORY, *names[:3], counts=(2, 1, 0), says="b: not ok it") == ["a"]
    commit()
    assert run(*HISTORY, *names, counts=(3, 1, 0)) == ["d", "c", "b", "a"]
    assert run(*HISTORY, "--again", "a", counts=(1, 0, 0)) == ["a"]
    assert run(*HISTORY, program("b"), counts=(1, 0, 0)) == ["b"], "an uncommitted change needs a new verdict"
    assert [run("--history", "untracked", "a", counts=(1, 0, 0)) for _ in range(2)] == [["a"], []]


def a_budget_leaves_out_what_would_not_fit() -> None:
    Path("build/history").write_text(json.dumps({"program": "a", "commit": "older", "seconds": 7200}) + "\n")
    assert run(*HISTORY, "--budget", "60", program("a"), program("b"), counts=(1, 0, 1), says="lack of time: a") == ["b"]
    assert run(*HISTORY, "a", "b", counts=(2, 0, 0)) == ["a"]


def make_help_lists_targets_that_exist() -> None:
    text = subprocess.check_output(["make", "-s", "-C", TOP, f"BUILD={Path('build').resolve()}", "help"], text=True)
    listed = set(re.findall(r"^make (\S+)", text, re.MULTILINE))
    rules = "".join(path.read_text() for path in (TOP / "Makefile", *TOP.glob("image/*/*.mk")))
    defined = set(" ".join(re.findall(r"^([a-z -]+):", rules, re.MULTILINE)).split())
    assert {"test", "image", "coverage"} <= listed <= defined, f"{listed}; without a rule: {listed - defined}"


def main() -> int:
    for name in ("BUILD", "CI", "KEELSON", "V", "GUEST_NAMESPACE"):
        os.environ.pop(name, None)
    status = 0
    for step in (each_kind_of_failure_counts_and_is_not_retried, a_process_that_is_left_behind_fails_and_is_killed,
                 a_killed_runner_leaves_no_process, a_cgroup_that_is_left_behind_fails, only_listed_skips_pass_in_ci,
                 host_tests_get_the_sanitized_binary, programs_run_during_a_build_or_wait_for_it, guests_reserve_cores,
                 a_long_run_resumes_and_starts_with_the_oldest, a_budget_leaves_out_what_would_not_fit,
                 typos_are_refused_before_anything_runs, an_interrupt_names_what_was_running, make_help_lists_targets_that_exist,
                 each_isolated_program_has_its_own_network, without_a_capability_only_tests_that_need_it_are_skipped,
                 ci_adds_up_both_suites_and_fails_with_either, every_script_is_in_exactly_one_suite, make_uses_all_cores_unless_told_otherwise):
        with tempfile.TemporaryDirectory() as directory:
            os.chdir(directory)
            subprocess.run("git init -q && mkdir build && echo build >.gitignore", shell=True, check=True)
            commit()
            status |= steps.run([step])
    return status


if __name__ == "__main__":
    sys.exit(main())
