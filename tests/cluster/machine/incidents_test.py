#!/usr/bin/env python3
"""Planted crashes and invalid writes are noticed (tests/lib/incidents.py), whichever process they hit."""
import contextlib
import io
import os
import pathlib
import resource
import signal
import socket
import subprocess
import sys
from typing import Callable

LIB = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib")
sys.path.insert(0, LIB)
import hosts  # noqa: E402
import incidents  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from control import expect  # noqa: E402
from waiting import DEADLINE, retry  # noqa: E402

# A test with a loop of its own, which starts keelson itself and never looks at its log.
FORGETFUL = """
import os, subprocess, tempfile, cluster, control
c = control.Control()
c.process = subprocess.Popen([*c.become, c.binary, "run", "--data", c.data, "--role", "control",
                              "--listen", f"127.0.0.1:{c.port}"], stderr=tempfile.TemporaryFile())
before = cluster.retry(lambda: c.roles()["front"])
os.kill(before, 6)
cluster.retry(lambda: control.expect(c.roles()["front"] != before, "front is back"))
c.stop()
subprocess.run(["rm", "-rf", c.data])
print("ok all is well")
"""


def noticed(text: str) -> None:
    """Waits until a step that does nothing fails, and names the incident."""
    def verdict() -> str:
        with contextlib.redirect_stdout(io.StringIO()) as out:
            steps.attempt("idle", lambda: None)
        return out.getvalue().splitlines()[-1]
    said = pods.until(verdict, lambda line: line != "ok idle")
    expect(said.startswith("not ok idle: ") and text in said, said)


def process(h: hosts.Hosts, title: str) -> int:
    return int(pods.until(lambda: [pid for pid, one in h.processes("node1").items() if one.startswith(title)], bool)[0])


def a_role_that_crashes(h: hosts.Hosts) -> None:
    os.kill(h.roles("node1")["dns"], signal.SIGABRT)
    noticed("dns was killed by signal 6")


def a_report_of_a_sanitizer(h: hosts.Hosts) -> None:
    """It reaches the log from inside a role's confinement."""
    pid = process(h, "keelson: front")
    if b"__asan_init" not in pathlib.Path(h.binary).read_bytes():
        raise steps.Skip("the binary has no sanitizers")
    with incidents.allowed("front (was killed|ended)|front: system call"):
        os.kill(pid, signal.SIGSEGV)
        pods.until(lambda: process(h, "keelson: front"), lambda now: now != pid)
        noticed("ERROR: AddressSanitizer")
    h.wait_ready("node1")


def a_declared_kill_covers_one_exit(h: hosts.Hosts) -> None:
    first = process(h, "keelson: dns")
    incidents.kill(first)
    second = pods.until(lambda: process(h, "keelson: dns"), lambda pid: pid != first)
    pods.same(incidents.take(), "")
    os.kill(second, signal.SIGKILL)
    noticed("dns was killed by signal 9")


def a_shim_that_crashes(h: hosts.Hosts) -> None:
    pods.apply(h, pods.pod("victim", nodeName="node1", restartPolicy="Never"))
    pods.wait_ready(h, "victim")
    os.kill(process(h, "keelson-shim"), signal.SIGKILL)  # process 1 of a namespace ignores the other signals
    noticed("the shim of pod default/victim exited")


def a_pull_that_crashes(h: hosts.Hosts) -> None:
    with socket.create_server((f"{hosts.NETWORK}.1", 5000)) as silent:
        silent.settimeout(DEADLINE)
        pods.apply(h, pods.pod("pulls", nodeName="node1",
                               container={"image": f"{hosts.NETWORK}.1:5000/a:1", "imagePullPolicy": "Always"}))
        with silent.accept()[0]:
            os.kill(process(h, "keelson: pull"), signal.SIGABRT)
            noticed("pull was killed by signal 6")
    h.api().delete("pod", "pulls")


def an_invalid_write_of_a_controller(h: hosts.Hosts) -> None:
    """As upstream, the pods of a StatefulSet with so long a name get a label of more than 63 characters."""
    name = "s" * 60
    pods.apply(h, pods.thing("StatefulSet", name, "apps/v1", spec={
        "selector": {"matchLabels": {"app": "set"}},
        "template": {"metadata": {"labels": {"app": "set"}}, "spec": pods.pod("set")["spec"]}}))
    noticed("the API rejected POST /api/v1/namespaces/default/pods as invalid")
    incidents.expect(f"the API rejected .*{name}", times=100)
    retries = incidents.take()  # between the first write and the line above
    expect(not retries or all(name in one for one in retries.split(" | ")), retries)
    h.api().delete("statefulset", name)


def a_role_that_crashes_while_it_stops(h: hosts.Hosts) -> None:
    keys = h.roles("node1")["keys"]
    os.kill(keys, signal.SIGSTOP)
    os.kill(h.first_process("node1"), signal.SIGTERM)
    pods.until(lambda: h.roles("node1"), lambda roles: "node" not in roles)
    with contextlib.suppress(ProcessLookupError):  # the supervisor waits only 5 s for it
        os.kill(keys, signal.SIGKILL)
    h.host("node1").process.wait(DEADLINE)
    noticed("keys was killed by signal 9")


def a_setup_step_that_crashes(h: hosts.Hosts) -> None:
    config = h.host("node1").config
    os.unlink(config)
    os.mkfifo(config)
    with open(config, "r+b", buffering=0):  # the step that reads it waits
        h.start("node1", wait=False)
        os.kill(process(h, "keelson: setup"), signal.SIGABRT)
        noticed("setup was killed by signal 6: config-file")


def a_test_that_never_looks(h: hosts.Hosts) -> None:
    r = subprocess.run([sys.executable, "-c", FORGETFUL], cwd=LIB, env=dict(os.environ, KEELSON=h.binary),
                       capture_output=True, text=True, timeout=150)
    last = r.stdout.splitlines()[-1:]
    expect(r.returncode == 1 and last and last[0].startswith("not ok ") and "front was killed by signal 6" in last[0],
           r.stdout + r.stderr)


def retry_raises_a_mistake_at_once(h: hosts.Hosts) -> None:
    calls = []

    def wrong() -> None:
        calls.append(1)
        raise TypeError if len(calls) > 1 else ConnectionRefusedError
    with contextlib.suppress(TypeError):
        retry(wrong)
    pods.same(len(calls), 2)


if __name__ == "__main__":
    hosts.enter_namespace()
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    STEPS: list[Callable[[hosts.Hosts], None]] = [
        pods.boot, a_role_that_crashes, a_report_of_a_sanitizer, a_declared_kill_covers_one_exit, a_shim_that_crashes, a_pull_that_crashes,
        an_invalid_write_of_a_controller, a_role_that_crashes_while_it_stops, a_setup_step_that_crashes,
        a_test_that_never_looks, retry_raises_a_mistake_at_once]
    sys.exit(hosts.run(hosts.Hosts(1), [(step.__name__.replace("_", " "), step) for step in STEPS]))
