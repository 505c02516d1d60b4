#!/usr/bin/env python3
"""The virtual IP address goes to a member that can serve, and stuck processes of control planes without a kubelet are named."""

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import etcd  # noqa: E402
import hosts  # noqa: E402
import incidents  # noqa: E402
from api_client import Api  # noqa: E402
from control import expect  # noqa: E402
from delays import held  # noqa: E402
from waiting import STABLE_LEADER, retry, until  # noqa: E402

VIRTUAL = f"{hosts.NETWORK}.100"
CONFIG = f"network: {{virtual_ip: {VIRTUAL}}}\napi: {{frontends: 2}}\n"
CONTROL = ["--role", "control"]


def holders(h: hosts.Hosts) -> list[str]:
    def has_it(name: str) -> bool:
        return f" {VIRTUAL}\n" in Path(f"/proc/{h.host(name).anchor.pid}/net/fib_trie").read_text()
    found = list(filter(has_it, h.hosts))
    if len(found) > 1 and has_it(found[0]):
        raise SystemExit(f"not ok one member holds the address: {found}")
    return found


def serving(h: hosts.Hosts, *excluded: str) -> str:
    name = until(lambda: holders(h), lambda found: len(found) == 1 and found[0] not in excluded)[0]
    retry(lambda: Api(h.kubeconfig("node1"), f"{VIRTUAL}:{hosts.API_PORT}").text("/readyz", timeout=5))
    return name


def wait_problem(h: hosts.Hosts, at: str, text: str) -> None:
    until(lambda: h.api(at).text("/problems"), lambda problems: text in problems, pause=1)


def handovers(h: hosts.Hosts) -> int:
    return sum(h.log(name, 10000).count("leadership and the virtual IP") for name in h.hosts)


def start(h: hosts.Hosts) -> None:
    h.up()
    until(lambda: sorted(m["status"]["role"] for m in h.api().list("members")), ["Leader", "Voter", "Voter"].__eq__)


def stuck_vip(h: hosts.Hosts) -> None:
    old, before = serving(h), handovers(h)
    other = next(name for name in h.hosts if name != old)
    with held(h.roles(other)["front2"]):
        incidents.expect_kill("vip")
        os.kill(h.roles(old)["vip"], signal.SIGSTOP)
        new = serving(h, old, other)
        wait_problem(h, new, "(1 restarts): stuck (stopped by a signal)")
        wait_problem(h, new, "the process front2 does not respond")
    until(lambda: "front2" not in h.api(new).text("/problems"))
    expect(holders(h) == [new] and handovers(h) == before + 1, "it moved more than once")


def crash_loop(h: hosts.Hosts) -> None:
    old = serving(h)

    def kill_front() -> bool:
        with contextlib.suppress(KeyError, ProcessLookupError):
            os.kill(h.roles(old)["front"], signal.SIGKILL)
        return old not in holders(h)
    with incidents.allowed("front was killed by signal 9"):
        until(kill_front)
        wait_problem(h, serving(h, old), "the process front failed")
    until(lambda: "front" in h.roles(old))


def none_serves(h: hosts.Hosts) -> None:
    old, before = serving(h), handovers(h)
    last = next(name for name in h.hosts if name != old)
    with contextlib.ExitStack() as stack, contextlib.ExitStack() as recovering:
        for name in h.hosts:
            (recovering if name == last else stack).enter_context(held(h.roles(name)["front"]))
        until(lambda: "front does not respond" in h.log(old), pause=1)
        expect(holders(h) == [old] and handovers(h) == before, "it moved")
        recovering.close()
        expect(serving(h, old) == last, "it went to a member that cannot serve")


def external_etcd(h: hosts.Hosts) -> None:
    url = f"http://{hosts.NETWORK}.1:2379"
    h.lay_network()
    with tempfile.TemporaryDirectory() as tmp, subprocess.Popen(
            [etcd.find_tool("etcd", "etcd-server"), "--data-dir", f"{tmp}/etcd", "--unsafe-no-fsync", "--listen-client-urls", url,
             "--advertise-client-urls", url], stderr=subprocess.DEVNULL) as server:
        try:
            subprocess.run([h.binary, "config", "new", "--name", "a", "--out", tmp], check=True, capture_output=True)
            ca = Path(tmp, "keelson.yaml").read_text().split("name: a\n", 1)[1]
            for name in h.hosts:
                h.write_config(name, f"{ca}store: {{etcd: {{endpoints: ['{url}']}}}}\n")
                h.start(name)
            old = serving(h)
            with held(h.roles(old)["front"]):
                serving(h, old)
        finally:
            server.kill()


hosts.enter_namespace()
failed = hosts.run(hosts.Hosts(2, options=CONTROL, config=CONFIG), [("it moves with an external etcd", external_etcd)])
sys.exit(failed | hosts.run(hosts.Hosts(3, control=3, options=CONTROL, config=CONFIG + STABLE_LEADER), [
    ("three members start", start),
    ("it leaves a stuck vip for the member whose fronts all respond, and both faults are named", stuck_vip),
    ("it leaves a front that keeps crashing", crash_loop),
    ("it stays while no member can serve, and goes to the first that can", none_serves),
]))
