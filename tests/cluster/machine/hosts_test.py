#!/usr/bin/env python3
"""The verbs of tests/lib/hosts.py on three nodes that know nothing of each other. Needs root."""

import os
import signal
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import host_files  # noqa: E402
import hosts  # noqa: E402
from control import expect  # noqa: E402
from waiting import DEADLINE, NOT_YET, retry, until  # noqa: E402

NODES = ("node1", "node2", "node3")


def reaches(h, a, b, seconds=DEADLINE):
    """A connection from a to the API of b."""
    return h.inside(a, "socat", "-u", "OPEN:/dev/null", f"TCP:{h.host(b).api},connect-timeout={seconds}", check=False).returncode == 0


def is_cut(h, a, b):
    return not reaches(h, a, b, 0.5)


def answers(h, name, seconds=DEADLINE):
    try:
        return h.api(name).text("/readyz", timeout=seconds) == "ok"
    except NOT_YET:
        return False


def up(h):
    h.up()
    expect(h.status() == dict.fromkeys(NODES, "running"), h.status())
    uids = {h.api(n).get("ns", "kube-system")["metadata"]["uid"] for n in NODES}
    expect(len(uids) == 3, f"not three clusters: {uids}")
    for n in NODES:
        expect({"control", "keys"} <= set(h.roles(n)), h.roles(n))
        h.kubectl(n, "create", "configmap", "mark", f"--from-literal=at={n}")


def mark(h, name):
    return h.api(name).get("configmap", "mark")["data"]["at"]


def cut_one(h):
    expect(all(reaches(h, a, b) for a in NODES for b in NODES), "nodes do not reach each other")
    h.cut("node1")
    expect(is_cut(h, "node1", "node2") and is_cut(h, "node3", "node1"), "node1 is not cut off")
    expect(reaches(h, "node2", "node3"), "the other two are cut off too")
    expect(answers(h, "node1"), "the test lost node1")
    h.heal("node1")
    expect(reaches(h, "node1", "node2") and reaches(h, "node3", "node1"), "node1 is not back")


def cut_pair(h):
    h.cut("node1", "node2")
    h.cut("node2", "node3")
    expect(is_cut(h, "node1", "node2") and is_cut(h, "node3", "node2"), "not cut")
    expect(reaches(h, "node1", "node3"), "node1 and node3 are cut")
    h.heal("node1", "node2")
    expect(reaches(h, "node1", "node2") and is_cut(h, "node2", "node3"), "not one pair was healed")
    h.heal()
    expect(reaches(h, "node2", "node3"), "not healed")


def cut_oneway(h):
    expect(reaches(h, "node2", "node1"), "not connected")  # ARP needs both directions
    h.cut("node1", "node2", oneway=True)

    def received(name):
        """Datagrams to closed ports."""
        return int(h.inside(name, "grep", "^Udp: [0-9]", "/proc/net/snmp").stdout.split()[2])

    def exchange():
        for sender, receiver in (("node1", "node2"), ("node2", "node1")):
            h.inside(sender, "sh", "-c", f"echo here | socat -u - UDP-SENDTO:{h.host(receiver).address}:9", check=False)
        return received("node1") - before[0], received("node2") - before[1]
    before = received("node1"), received("node2")
    expect(until(exchange, lambda counts: counts[0] >= 3)[1] == 0, "what node1 sends arrives")
    h.heal()


def cut_outside(h):
    h.cut("node1", hosts.OUTSIDE)
    expect(not answers(h, "node1", 1), "the API still answers")
    expect(reaches(h, "node1", "node2") and answers(h, "node2"), "more was cut")
    h.heal()
    retry(lambda: expect(answers(h, "node1"), "the API is not back"))


def pause(h):
    h.pause("node2")
    expect(h.status()["node2"] == "paused" and not answers(h, "node2", 1), "node2 still answers")
    expect(answers(h, "node3"), "node3 was paused too")
    h.resume("node2")
    retry(lambda: expect(answers(h, "node2"), "node2 does not go on"))


def kill(h):
    before = h.processes("node3")
    h.kill("node3")
    retry(lambda: expect(not any(os.path.exists(f"/proc/{pid}") for pid in before), f"one of {before} lives"))
    expect(h.status()["node3"] == "stopped" and answers(h, "node1"), h.status())
    h.start("node3")
    expect(mark(h, "node3") == "node3", "what was written is gone")


def kill_paused(h):
    h.pause("node3")
    h.kill("node3")
    h.start("node3")
    expect(mark(h, "node3") == "node3", "what was written is gone")


def wipe(h):
    h.kill("node3")
    h.wipe("node3")
    h.start("node3")
    expect("NotFound" in h.kubectl("node3", "get", "configmap", "mark", check=False), "the disk is not blank")


def synced(h, name, megabytes):
    """Seconds that it takes on this node's disk to write and sync that much."""
    place = h.cgroups.make(name)[1] or h.cgroups.make(name)[0] + "/host"
    began = time.time()
    subprocess.run(["sh", "-euc", 'echo 0 >"$1/cgroup.procs"; exec dd if=/dev/zero of="$2" bs=1M count="$3" conv=fsync', "sh",
                    place, os.path.join(h.host(name).dir, "filler"), str(megabytes)], check=True, capture_output=True, timeout=DEADLINE)
    return time.time() - began


def slow_disk(h):
    h.slow_disk("node1", 2 << 20)
    slow = synced(h, "node1", 4)
    expect(slow > 1.5, f"4 MiB at 2 MiB/s took {slow:.2f} s")
    h.slow_disk("node1", 4096)  # at this rate, the writes below would outlast the deadline
    synced(h, "node2", 4)
    h.slow_disk("node1", None)
    synced(h, "node1", 4)
    expect(answers(h, "node1"), "node1 does not answer")


def hold():
    """What killed_test kills: a test with one node."""
    h = hosts.Hosts(1, options=["--role", "control"])
    h.up()
    print(os.getpid(), h.host("node1").anchor.pid, *h.processes("node1"), h.dir, h.cgroups.base, flush=True)
    signal.pause()


def killed_test(h):
    environment = {k: v for k, v in os.environ.items() if k != "HOST_NODE_NAMESPACE"}
    with subprocess.Popen([sys.executable, os.path.abspath(__file__), "hold"], stdout=subprocess.PIPE, text=True, env=environment) as p:
        *pids, directory, cgroup = p.stdout.readline().split()
        expect(len(pids) > 4, f"only {pids}")
        p.kill()
    retry(lambda: expect(not any(os.path.exists(f"/proc/{pid}") for pid in pids), f"one of {pids} lives"))
    host_files.remove_leftovers()
    expect(not os.path.exists(directory) and not os.path.exists(cgroup), f"{directory} or {cgroup} is left")
    expect(answers(h, "node2"), "our own node2 is gone too")


def stop(h):
    h.stop("node1")
    expect(h.status()["node1"] == "stopped" and h.host("node1").process.returncode == 0, h.log("node1"))


def down(h):
    places = [h.dir, h.cgroups.base, h.cgroups.blkio or h.dir]
    h.down()
    expect(not any(os.path.exists(p) for p in places), f"left: {[p for p in places if os.path.exists(p)]}")


STEPS = [
    ("three nodes are up, each its own cluster", up),
    ("cut a node from the others, heal", cut_one),
    ("cut pairs, heal one, then all", cut_pair),
    ("cut in one direction", cut_oneway),
    ("cut the test from a node", cut_outside),
    ("pause and resume", pause),
    ("kill leaves no process, start finds the disk", kill),
    ("kill a paused node", kill_paused),
    ("wipe", wipe),
    ("slow-disk", slow_disk),
    ("a killed test takes its nodes along", killed_test),
    ("stop in good order", stop),
    ("down leaves nothing", down),
]

if __name__ == "__main__":
    hosts.enter_namespace()
    if sys.argv[1:] == ["hold"]:
        hold()
    sys.exit(hosts.run(hosts.Hosts(3, options=["--role", "control"]), STEPS))
