#!/usr/bin/env python3
"""The manual's pages on nodes, troubleshooting and disaster recovery: three control-plane nodes and a worker go through
each failure and are repaired with the commands that the pages give. Needs root."""

import os
import re
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs"))
import hosts  # noqa: E402
import incidents  # noqa: E402
import pages  # noqa: E402
from control import expect  # noqa: E402
from pods import thing  # noqa: E402
from waiting import until  # noqa: E402

NODES, RECOVERY = "docs/install/nodes.md", "docs/recover/lost-nodes.md"
TROUBLE, QUORUM = "docs/recover/troubleshooting.md", "Recover from quorum loss"


def follow(h, page, heading, at="node2", which=None):
    """Runs all blocks under that heading, or the nth, with the API of a node in the kubeconfig. Returns their output."""
    path = h.shell.env["KUBECONFIG"] = os.path.join(h.dir, "kubeconfig")
    with open(h.kubeconfig(at)) as f, open(path, "w") as to:
        to.write(re.sub(r"server: \S+", f"server: https://{h.host(at).api}", f.read()))
    return h.shell.run(page, heading, which)


def configure(h, name, more=""):
    """With the file that a command of the page has written."""
    with open(h.host(name).config, "w") as f:
        f.write((h.shell.dir / f"{name}.yaml").read_text() + more)


def role(h, name, at="node2"):
    return h.api(at).get("member", name)["status"]["role"]


def refusal(h, at):
    return h.api(at).request("GET", "/api/v1/namespaces")[2].decode()


def put(h, name, at):
    h.api(at).create(thing("ConfigMap", name, data={"v": name}))


def has(h, name, at):
    return (h.api(at).find("configmap", name) or {}).get("data") == {"v": name}


def up(h):
    h.shell = pages.Shell(h.dir)
    h.up()
    until(lambda: [role(h, n) for n in h.controls].count("Voter") == 2, what="two follow")
    said = follow(h, TROUBLE, "Check the cluster")
    expect(re.search(r"is the leader, 3 of 3 voting members are connected to node2, revision \d+, \d+ MB free", said) and "node4" in said, said)
    put(h, "first", "node1")


def backup(h):
    h.api().patch("member", "node1", {"metadata": {"finalizers": ["example.com/hold"]}})  # must not outlive a restore
    follow(h, "docs/recover/backups.md", "Take a backup", "node3", 0)
    expect(os.path.getsize(h.shell.dir / "cluster.backup") > 10000, "no backup")
    h.api().patch("member", "node1", {"metadata": {"finalizers": None}})


def looks(h):
    follow(h, "docs/recover/disks.md", "Delete completed pods", "node1")
    said = follow(h, TROUBLE, "Store quota exceeded", "node3")
    expect("apiserver_storage_objects{" in said, said)
    said = follow(h, "docs/security/encryption-at-rest.md", "Rotate the store key")
    expect("created" in said and "keelson_store_seal_key" in said, said)
    said = follow(h, TROUBLE, "Wrong clock")
    expect(all(f"{n} " in said for n in h.hosts), said)


def worker(h):
    """It leaves, comes back with an empty disk and its old name, and runs what it is given."""
    follow(h, NODES, "Remove a worker", which=0)
    h.stop("node4")
    follow(h, NODES, "Remove a worker", which=1)
    expect("NotFound" in h.kubectl("node2", "get", "node", "node4", check=False), "it is still there")
    h.wipe("node4")
    expect("role: worker" in follow(h, NODES, "Create a bootstrap token"), "no configuration is printed")
    follow(h, NODES, "Add a worker")
    configure(h, "node4")
    h.start("node4")


def dead(h):
    """The founder is dead; who would remove another first is stopped; a blank machine takes its name."""
    h.kill("node1")
    until(lambda: "would lose quorum" in h.kubectl("node2", "delete", "member", "node3", "--dry-run=server", check=False), what="node2 misses node1")
    follow(h, RECOVERY, "Replace a failed control plane node")
    until(lambda: "2 of 2" in h.api("node2").text("/readyz?verbose"), what="it is out")
    follow(h, NODES, "Add a control plane node", which=0)
    h.wipe("node1")
    configure(h, "node1", f"{PASSPHRASE}endpoint: {h.host('node1').api}\n")
    h.start("node1", wait=False)
    follow(h, NODES, "Add a control plane node", which=1)
    h.wait_ready("node1")
    expect(has(h, "first", "node1"), "it has the state")


def moves(h):
    """It is off while its address changes, and comes back by itself. Its Member can also be changed beforehand."""
    h.stop("node3")
    h.move("node3", "10.92.0.23")
    h.start("node3")
    until(lambda: "10.92.0.23:2380" == h.api("node2").get("member", "node3")["spec"]["address"], what="its Member follows")
    until(lambda: has(h, "first", "node3"), what="it follows")
    until(lambda: [
        a["address"] for a in h.api("node2").get("node", "node3")["status"]["addresses"] if a["type"] == "InternalIP"] == ["10.92.0.23"], what="its Node tells the address")
    h.stop("node3")
    h.move("node3", "10.92.0.13")
    h.api("node2").patch("member", "node3", {"spec": {"address": "10.92.0.13:2380"}})
    h.start("node3")


def majority(h):
    """Two of three die. The survivor says so, goes on alone by one command, and those that come back stand aside."""
    put(h, "last", "node1")
    until(lambda: has(h, "last", "node2"), what="node2 has it")
    before = int(h.api("node2").get("configmap", "last")["metadata"]["resourceVersion"])
    command = [b.text for b in pages.commands(RECOVERY) if b.heading == QUORUM][1].split(" create ")[1].strip()
    refused = h.kubectl("node2", "create", *command.replace("'", "").split(), check=False)
    expect("has quorum" in refused, refused)
    h.kill("node1")
    h.kill("node3")
    until(lambda: command in h.kubectl("node2", "get", "ns", check=False), what="it says what to do")
    said = follow(h, RECOVERY, QUORUM, which=0)
    expect(command in said, said)
    began = time.time()
    follow(h, RECOVERY, QUORUM, which=1)
    follow(h, RECOVERY, QUORUM, which=2)
    until(lambda: has(h, "last", "node2"), what="it answers")
    print(f"# the survivor answers {time.time() - began:.1f} s after it was told", flush=True)
    put(h, "after", "node2")
    now = int(h.api("node2").get("configmap", "after")["metadata"]["resourceVersion"])
    expect(now > before, f"revision {now} after {before}")
    for name in ("node1", "node3"):
        h.start(name, wait=False)
    for name in ("node1", "node3"):
        until(lambda: "was removed from its cluster" in refusal(h, name), what=f"{name} stands aside")  # noqa: B023
    for name in ("node1", "node3"):
        h.kill(name)
        h.wipe(name)
        h.join_anew(name)
        h.start(name, wait=False)
    for name in ("node1", "node3"):
        until(lambda: role(h, name) == "Voter", what=f"{name} votes")  # noqa: B023
        h.wait_ready(name)
        expect(has(h, "after", name), f"{name} lacks what was written since")


def leaves(h):
    follow(h, NODES, "Remove a control plane node")
    until(lambda: "was removed from its cluster" in refusal(h, "node3"), what="it is out")
    h.stop("node3")
    h.api("node2").delete("node", "node3")


def restored(h):
    """A blank machine begins with the backup of the beginning."""
    for name in h.controls:
        if h.host(name).running:
            h.kill(name)
    h.wipe("node3")
    incidents.expect_restart("node")  # in the backup, node4's name belongs to its first disk: it claims the name again
    h.write_config("node3", f"endpoint: {h.host('node3').api}\nrestore: {h.shell.dir}/cluster.backup\n")
    h.start("node3")
    expect(has(h, "first", "node3") and not has(h, "last", "node3"), "not the state of the backup")
    until(lambda: h.kubectl("node3", "get", "members", "-o", "name").split() == ["member.machine.keelson.dev/node3"], what="it is the only member")


def all_run(h):
    h.shell.check_all_run(pages.OPERATIONS)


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
