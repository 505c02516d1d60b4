#!/usr/bin/env python3
"""docs/operate/disaster-recovery.md on whole nodes: three control planes and a worker live through what the page is for, and are
mended with the very commands that it gives. Needs root."""

import os
import re
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster  # noqa: E402
import hosts  # noqa: E402
from control import TOP, expect  # noqa: E402


class Page:
    """The commands by heading; `left` are those that nobody has run."""

    def __init__(self):
        self.commands, heading = {}, None
        with open(os.path.join(TOP, "docs", "operate", "disaster-recovery.md")) as f:
            for line in f:
                if line.startswith("## "):
                    heading = line[3:].strip()
                elif line.startswith("    kubectl "):
                    self.commands.setdefault(heading, []).append(line.strip())
        self.left = {h: list(c) for h, c in self.commands.items()}

    def run(self, h, heading, at="node2", which=None):
        """All commands under that heading, or the nth, with the API of a node in the kubeconfig. What they say."""
        said = []
        for command in self.commands[heading] if which is None else [self.commands[heading][which]]:
            path = os.path.join(h.dir, "kubeconfig")
            with open(h.kubeconfig(at)) as f, open(path, "w") as to:
                to.write(re.sub(r"server: \S+", f"server: https://{h.host(at).api}", f.read()))
            r = subprocess.run(["bash", "-c", command], cwd=h.dir, env=dict(os.environ, KUBECONFIG=path), capture_output=True,
                               text=True, timeout=90, stdin=subprocess.DEVNULL)
            expect(r.returncode == 0, f"{command}: {r.stdout}{r.stderr}")
            said.append(r.stdout)
            if command in self.left[heading]:
                self.left[heading].remove(command)
        return said


def role(h, name, at="node2"):
    return h.kubectl(at, "get", "member", name, "-o", "jsonpath={.status.role}", check=False)


def wait(what, fn, seconds=40):
    cluster.retry(lambda: expect(fn(), what), seconds, 0.2)


def put(h, name, at):
    h.kubectl(at, "create", "configmap", name, f"--from-literal=v={name}")


def has(h, name, at):
    return h.kubectl(at, "get", "configmap", name, "-o", "jsonpath={.data.v}", check=False) == name


def up(h):
    h.page = Page()
    h.up()
    wait("two follow", lambda: [role(h, n) for n in h.controls].count("Voter") == 2)
    said = h.page.run(h, "Look first")
    expect(re.search(r"leads, 3 of 3 voting members are connected to node2, revision \d+, \d+ MB free", said[0]) and "node4" in said[1], said)
    put(h, "first", "node1")


def backup(h):
    said = h.page.run(h, "Make a backup", "node3")
    expect("nightly" in said[2], said)
    expect(not said[0] and os.path.getsize(os.path.join(h.dir, "cluster.backup")) > 10000, "no backup")
    expect(os.path.getsize(os.path.join(h.dir, "before.backup")) > 10000, "no backup before an upgrade")


def looks(h):
    h.page.run(h, "A disk is full", "node1")
    said = h.page.run(h, "Too many objects", "node3")
    expect("apiserver_storage_objects{" in said[0], said)
    said = h.page.run(h, "A disk was stolen")
    expect("created" in said[0] and "keelson_store_seal_key" in said[1], said)
    said = h.page.run(h, "A clock is wrong")
    expect(all(f"{n} " in said[0] for n in h.hosts), said)


def worker(h):
    """It leaves, comes back with an empty disk and its old name, and runs what it is given."""
    h.page.run(h, "A worker leaves or is dead", which=0)
    h.stop("node4")
    h.page.run(h, "A worker leaves or is dead", which=1)
    expect("NotFound" in h.kubectl("node2", "get", "node", "node4", check=False), "it is still there")
    h.wipe("node4")
    h.start("node4")


def dead(h):
    """The founder is dead; who would remove another first is stopped; a blank machine takes its name."""
    h.kill("node1")
    wait("node2 misses node1", lambda: "could decide nothing" in h.kubectl("node2", "delete", "member", "node3", "--dry-run=server", check=False))
    h.page.run(h, "A control-plane node is dead")
    wait("it is out", lambda: "2 of 2" in h.kubectl("node2", "get", "--raw", "/readyz?verbose", check=False))
    h.page.run(h, "A control-plane node joins", which=0)
    h.token = "abcdef.0123456789abcdef"
    h.wipe("node1")
    h.join_anew("node1")
    h.start("node1", wait=False)
    wait("it asks to join", lambda: role(h, "node1"))
    h.page.run(h, "A control-plane node joins", which=1)
    h.wait_ready("node1")
    expect(has(h, "first", "node1"), "it has the state")


def moves(h):
    """It is off while its address changes; until the others are told, its own API says how to."""
    h.stop("node3")
    h.move("node3", "10.92.0.23")
    h.start("node3", wait=False)
    wait("it says what to do", lambda: "kubectl patch member node3" in h.kubectl("node3", "get", "ns", check=False), 60)
    h.page.run(h, "An address changes")
    wait("it follows", lambda: has(h, "first", "node3"))
    wait("its Node tells the address", lambda: h.kubectl(
        "node2", "get", "node", "node3", "-o", "jsonpath={.status.addresses[?(@.type=='InternalIP')].address}") == "10.92.0.23")
    h.stop("node3")
    h.move("node3", "10.92.0.13")
    h.kubectl("node2", "patch", "member", "node3", "--type=merge", "-p", '{"spec":{"address":"10.92.0.13:2380"}}')
    h.start("node3")


def majority(h):
    """Two of three die. The survivor says so, goes on alone by one command, and those that come back stand aside."""
    put(h, "last", "node1")
    wait("node2 has it", lambda: has(h, "last", "node2"))
    before = int(h.kubectl("node2", "get", "configmap", "last", "-o", "jsonpath={.metadata.resourceVersion}"))
    command = h.page.commands["The majority is dead"][0].split(" create ")[1]
    refused = h.kubectl("node2", "create", *command.replace("'", "").split(), check=False)
    expect("has a majority" in refused, refused)
    h.kill("node1")
    h.kill("node3")
    wait("it says what to do", lambda: command in h.kubectl("node2", "get", "ns", check=False))
    began = time.time()
    h.page.run(h, "The majority is dead")
    wait("it answers", lambda: has(h, "last", "node2"))
    print(f"# the survivor answers {time.time() - began:.1f} s after it was told", flush=True)
    put(h, "after", "node2")
    now = int(h.kubectl("node2", "get", "configmap", "after", "-o", "jsonpath={.metadata.resourceVersion}"))
    expect(now > before, f"revision {now} after {before}")
    for name in ("node1", "node3"):
        h.start(name, wait=False)
    for name in ("node1", "node3"):
        wait(f"{name} stands aside", lambda: "no member of its cluster any more" in h.kubectl(name, "get", "ns", check=False))  # noqa: B023
    for name in ("node1", "node3"):
        h.kill(name)
        h.wipe(name)
        h.join_anew(name)
        h.start(name, wait=False)
    for name in ("node1", "node3"):
        wait(f"{name} votes", lambda: role(h, name) == "Voter")  # noqa: B023
        expect(has(h, "after", name), f"{name} lacks what was written since")


def leaves(h):
    h.page.run(h, "A control-plane node leaves")
    wait("it is out", lambda: "no member of its cluster any more" in h.kubectl("node3", "get", "ns", check=False))
    h.stop("node3")
    h.kubectl("node2", "delete", "node", "node3")


def restored(h):
    """A blank machine begins with the backup of the beginning."""
    for name in h.controls:
        if h.host(name).running:
            h.kill(name)
    h.wipe("node3")
    h.write_config("node3", f"endpoint: {h.host('node3').api}\nrestore: {h.dir}/cluster.backup\n")
    h.start("node3")
    expect(has(h, "first", "node3") and not has(h, "last", "node3"), "not the state of the backup")
    wait("it is the only member", lambda: h.kubectl("node3", "get", "members", "-o", "name").split() == ["member.machine.keelson.dev/node3"])


def all_run(h):
    left = {k: v for k, v in h.page.left.items() if v}
    expect(not left, f"nobody has run {left}")


PASSPHRASE = "backup:\n  passphrase: correct horse battery staple\n"
STEPS = [
    ("three control planes and a worker, and a first look", up),
    ("a backup", backup),
    ("looks at disks and clocks", looks),
    ("a worker leaves, and joins with an empty disk", worker),
    ("a dead control plane is replaced", dead),
    ("a control plane gets another address", moves),
    ("the majority is dead", majority),
    ("a control plane leaves", leaves),
    ("a backup is restored", restored),
    ("every command of the page was run", all_run),
]

if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(4, control=3, config=PASSPHRASE), STEPS))
