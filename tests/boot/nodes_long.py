#!/usr/bin/env python3
# guests: 3
"""The verbs of qemu/cluster on three nodes of one network that know nothing of each other."""

import json
import os
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import cluster  # noqa: E402
import released_disk  # noqa: E402
from waiting import until  # noqa: E402

NODES = ("node1", "node2", "node3")


def expect(truth, what):
    if not truth:
        raise AssertionError(what)


def address(node):
    return f"10.0.2.{20 + int(node[4:])}"


def connects(c, a, b, seconds):
    """A connection from a to the API of b."""
    return c.shell(f"nc -w {seconds} {address(b)} 6443 -e true >/dev/null 2>&1; echo $?", node=a).strip() == "0"


def reaches(c, a, b):
    return until(lambda: connects(c, a, b, 10), what=f"{a} to reach {b}")


def answers(c, node):
    return until(lambda: c.api(node).text("/readyz", timeout=10) == "ok")


def is_silent(c, node):
    try:
        c.api(node).request("GET", "/readyz", timeout=2)
    except OSError:
        return True
    return False


def up(c):
    released_disk.use()
    c.up()
    expect(c.status() == (dict.fromkeys(NODES, "running"), []), c.status())
    uids = {c.api(n).get("namespace", "kube-system")["metadata"]["uid"] for n in NODES}
    expect(len(uids) == 3, f"not three clusters: {uids}")
    for n in NODES:
        expect(address(n) in str(c.api(n).get("node", n)["status"]["addresses"]), n)
        c.api(n).create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "mark"}, "data": {"at": n}})


def inspectors(c):
    """Images come over the switch, from a registry of the host."""
    for n in NODES:
        c.inspect(f"{c.registry}/web:v1", node=n)


def cut_one(c):
    expect(all(reaches(c, a, b) for a in NODES for b in NODES if a != b), "nodes do not reach each other")
    c.tool("cut", "node1")
    expect(not connects(c, "node1", "node2", 1) and not connects(c, "node3", "node1", 1), "node1 is not cut off")
    expect(reaches(c, "node2", "node3"), "the other two are cut off too")
    c.tool("heal", "node1")
    expect(c.status()[1] == [] and reaches(c, "node1", "node2") and reaches(c, "node3", "node1"), "node1 is not back")


def cut_pair(c):
    c.tool("cut", "node1", "node2", "oneway")
    c.tool("cut", "node2", "node3")
    expect(c.status()[1] == ["node1>node2", "node2>node3", "node3>node2"], c.status())
    expect(not connects(c, "node1", "node2", 1) and not connects(c, "node3", "node2", 1), "not cut")
    expect(reaches(c, "node1", "node3"), "node1 and node3 are cut")
    c.tool("heal")
    expect(reaches(c, "node2", "node3"), "not healed")


def cut_outside(c):
    c.tool("cut", "node1", "outside")
    expect(is_silent(c, "node1"), "the API still answers")
    expect(answers(c, "node2") and reaches(c, "node2", "node1"), "more was cut")
    c.tool("heal")
    expect(answers(c, "node1"), "the API is not back")


def pause(c):
    c.tool("pause", "node2")
    expect(c.status()[0]["node2"] == "paused" and is_silent(c, "node2"), "node2 still answers")
    expect(answers(c, "node3"), "node3 was paused too")
    c.tool("resume", "node2")
    expect(answers(c, "node2"), "node2 does not go on")


def slow_disk(c):
    def write():
        place = "/proc/1/root/state"
        began = time.time()
        c.shell(f"dd if=/dev/zero of={place}/filler bs=64k count=64 oflag=direct conv=fsync 2>&1; rm {place}/filler", node="node2")
        return time.time() - began

    def limits():
        said = subprocess.check_output([os.path.join(cluster.TOP, "qemu", "monitor"), os.path.join(c.dir, "node2", "qmp"), "query-block"])
        return [json.loads(said)[0]["inserted"][key] for key in ("bps_rd", "bps_wr")]
    expect(limits() == [0, 0], "the disk is limited from the start")
    c.tool("slow-disk", "node2", str(1 << 20))
    slow = write()
    expect(limits() == [1 << 20] * 2 and slow > 2, f"4 MiB at 1 MiB/s took {slow:.1f} s")
    c.tool("slow-disk", "node2", "0")
    expect(limits() == [0, 0], "the limit is not lifted")
    write()


def refused(c):
    for words, why in ((("cut", "node9"), "no node node9"), (("pause",), "wants a node's name"), (("wipe", "node1"), "is running"),
                       (("slow-disk", "node1", "fast"), "wants bytes"), (("cut", "node1", "node2", "twoway"), "too many words")):
        try:
            c.tool(*words)
        except RuntimeError as e:
            expect(why in str(e), f"{words}: {e}")
        else:
            raise AssertionError(f"{words} was taken")


def down(c):
    c.down()
    expect(not os.path.exists(c.dir), f"{c.dir} is left")
    c.registry_process = None


STEPS = (
    ("three nodes are up, each its own cluster", up),
    ("a pod on each, whose image comes over the switch", inspectors),
    ("the state partition of a released image is mounted and grown", released_disk.check),
    ("cut a node from the others, heal", cut_one),
    ("cut pairs and directions, heal", cut_pair),
    ("cut the host from a node", cut_outside),
    ("pause and resume", pause),
    ("slow-disk", slow_disk),
    ("wrong words are refused", refused),
    ("down leaves nothing", down),
)


def main():
    c = cluster.Cluster(os.path.join(cluster.BUILD, "test-nodes"), memory=512, nodes=3,
                        options=["--separate", "--direct", "--hardware", "virtio,virtio,server"])
    failed = 0
    try:
        for name, fn in STEPS:
            began = time.time()
            try:
                fn(c)
                print(f"ok {name}", flush=True)
            except Exception as e:
                failed += 1
                print(f"not ok {name}: {str(e)[:1500]}", flush=True)
                if fn == up:
                    break
            print(f"# {time.time() - began:.1f} s", flush=True)
        if failed:
            c.print_logs()
    finally:
        c.down()
    sys.exit(1 if failed else 0)


main()
