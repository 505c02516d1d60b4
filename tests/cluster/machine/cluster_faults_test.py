#!/usr/bin/env python3
"""Three control planes, each in namespaces of its own, under the faults that an operator's machines have: a
client writes and another watches all the while. After each fault nothing that was acknowledged is missing
anywhere, no revision went back, no watch has a gap, and no first process has restarted. Needs root."""

import http.client
import os
import re
import subprocess
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import incidents  # noqa: E402
from control import expect  # noqa: E402
from waiting import retry, until  # noqa: E402
from witness import PATH, Witness  # noqa: E402

DISK_MB = 96


def members(h, at):
    items = h.api(at).get("members", "")["items"]
    return {m["metadata"]["name"]: m for m in items}


def leader(h):
    """As a node says that follows it, or it itself."""
    def ask():
        for name, state in h.status().items():
            if state == "running":
                m = re.search(r"control plane: (\w+) at \S+ is the leader", h.api(name).request("GET", "/readyz?verbose")[2].decode())
                if m and h.status()[m.group(1)] == "running":
                    return m.group(1)
        raise RuntimeError("nobody leads")
    return retry(ask)


def followers(h):
    first = leader(h)
    return [n for n in h.controls if n != first]


def up(h):
    h.up()
    retry(lambda: expect([m["status"]["role"] for m in members(h, "node1").values()].count("Voter") == 2, "two vote"))
    h.witness = Witness(h)
    h.witness.start()
    h.witness.settle()
    h.first = {n: h.first_process(n) for n in h.controls}


def after(h, what, since):
    """Everything is as it should be."""
    w = h.witness
    w.settle()
    pause = w.pause_after(since)
    print(f"# {what}: {pause:.2f} s without an acknowledgement", flush=True)
    w.check()
    for n in h.controls:
        expect(h.first_process(n) == h.first[n], f"the first process of {n} has restarted")


def leader_killed(h):
    name = leader(h)
    since = time.time()
    incidents.kill(h.roles(name)["control"])
    after(h, "control role of the leader killed", since)
    name = leader(h)
    since = time.time()
    h.kill(name)
    h.witness.settle()
    h.start(name)
    h.first[name] = h.first_process(name)
    after(h, "whole leader killed", since)


def leader_paused(h):
    """Questions that reach the old leader while it stands still are answered with what was written since, or
    not at all."""
    name, w = leader(h), h.witness
    lines = [w.connect(name, 20) for _ in range(4)]
    for c in lines:
        expect(c.ask("GET", f"{PATH}/n-0")[0] == 200, "n-0")
    since, stale = time.time(), []
    h.pause(name)
    w.settle()

    def read(c):
        number = w.newest()
        try:
            status, answer = c.ask("GET", f"{PATH}/n-{number}")
            if status == 404:
                stale.append(f"n-{number}: {answer}")
        except (OSError, http.client.HTTPException):
            pass
    threads = [threading.Thread(target=read, args=(c,)) for c in lines]
    for t in threads:
        t.start()
    w.settle()
    h.resume(name)
    for t in threads:
        t.join()
    expect(not stale, f"the resumed leader served the past: {stale}")
    after(h, "leader paused", since)


def partitions(h):
    for what, cuts in (("leader alone", "L=A L=B"), ("leader hears nobody", "A>L B>L"), ("leader reaches nobody", "L>A L>B"),
                       ("one follower is the bridge", "L=B")):
        names = dict(zip("AB", followers(h)), L=leader(h))
        since = time.time()
        for x, kind, y in cuts.split():
            h.cut(names[x], names[y], oneway=kind == ">")
        h.witness.settle()
        time.sleep(1)
        h.heal()
        after(h, what, since)


def no_majority(h):
    """Each hears only the one before it: nothing can be acknowledged, and nothing is."""
    since = time.time()
    for x, y in (("node2", "node1"), ("node3", "node2"), ("node1", "node3")):
        h.cut(x, y, oneway=True)
    before = len(h.witness.acknowledged)
    for name in h.controls:
        until(lambda: h.api(name).request("GET", "/readyz")[0], lambda status: status != 200)
    # The writer may have had one request in flight.
    expect(len(h.witness.acknowledged) <= before + 1, "a write was acknowledged without a majority")
    h.heal()
    after(h, "one-way ring", since)


def slow_disks(h):
    for what, name in (("slow disk of the leader", leader(h)), ("slow disk of a follower", followers(h)[0])):
        since = time.time()
        h.slow_disk(name, 64 << 10)
        for _ in range(3):
            h.witness.settle()
        h.slow_disk(name, None)
        after(h, what, since)


def fill(h, name):
    path = os.path.join(h.host(name).data, "filler")
    subprocess.run(["dd", "if=/dev/zero", f"of={path}", "bs=1M"], capture_output=True)
    return path


def full_disks(h):
    """A full follower changes nothing; a full leader refuses, says why, and goes on once there is room."""
    for name in h.controls:
        h.kill(name)
        h.small_disk(name, DISK_MB)
        h.start(name)
        h.first[name] = h.first_process(name)
        h.witness.settle()
    since = time.time()
    filler = fill(h, followers(h)[0])
    h.witness.settle()
    os.unlink(filler)
    after(h, "full disk of a follower", since)
    since, name = time.time(), leader(h)
    filler = fill(h, name)
    until(lambda: h.api(name).request("POST", PATH, '{"metadata": {"generateName": "x"}, "data": {"v": "x"}}', Content_Type="application/json"),
          lambda response: response[0] >= 400 and b"full" in response[2])
    os.unlink(filler)
    after(h, "full disk of the leader", since)


def wiped(h):
    """Its disk is blank: it is somebody else, and replaces itself by one act."""
    name = followers(h)[0]
    here = next(n for n in h.controls if n != name)
    before = members(h, here)[name]["spec"]["id"]
    since = time.time()
    h.kill(name)
    h.wipe(name)
    h.join_anew(name)
    h.api(here).delete("member", name)
    h.start(name)
    h.first[name] = h.first_process(name)
    retry(lambda: expect(members(h, here)[name]["status"]["role"] == "Voter", "it does not vote"))
    expect(members(h, here)[name]["spec"]["id"] != before, "it votes as its former self")
    after(h, "disk of a follower wiped", since)


STEPS = [
    ("three control planes serve", up),
    ("the leader is killed", leader_killed),
    ("the leader is paused, and goes on", leader_paused),
    ("partitions with a majority", partitions),
    ("a partition without one", no_majority),
    ("slow disks", slow_disks),
    ("full disks", full_disks),
    ("a disk is wiped", wiped),
]

if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(3, control=3, options=["--role", "control"]), STEPS))
