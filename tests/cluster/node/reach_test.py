#!/usr/bin/env python3
"""How machines find the cluster and reach it whoever leads: two clusters on one LAN, a machine that knows
only a token, somebody who announces what is not his. Needs root."""

import os
import re
import socket
import struct
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import incidents  # noqa: E402
from api_client import Api  # noqa: E402
from control import expect  # noqa: E402
from waiting import DEADLINE, STABLE_LEADER, retry, until  # noqa: E402

VIRTUAL = f"{hosts.NETWORK}.100"
SIX = "2001:db8:92"
CONTROL = ["--role", "control", "--peer-listen", "0.0.0.0:2380"]


class Lan(hosts.Hosts):
    """node1 and node2 each found a cluster; node3 is a worker of the second one, of which node1 and node4
    then become control planes. Who joins knows only a token."""

    def __init__(self):
        super().__init__(4)
        self.apart = True  # node1 is a cluster of its own
        for name in ("node1", "node2"):
            self.host(name).options = CONTROL
        self.host("node4").options = CONTROL[2:]  # runs pods, too

    def kubeconfig(self, name="node1"):
        return os.path.join(self.host("node1" if name == "node1" and self.apart else "node2").data, "admin.kubeconfig")

    def text(self, name, role=None):
        join = f"join:\n  token: \"{self.token}\"\n  role: {role}\n" if role else ""
        self.write_config(name, f"network: {{virtual_address: {VIRTUAL}}}\n{STABLE_LEADER}{join}")


def founders(h):
    """node1 with IPv6 as well, and a virtual address of that family."""
    h.lay_network()
    hosts.ip("addr", "add", f"{SIX}::1/64", "dev", hosts.BRIDGE, "nodad")
    h.inside("node1", "ip", "addr", "add", f"{SIX}::11/64", "dev", "eth0", "nodad")
    h.host("node1").listen = "[::]:6443"
    h.write_config("node1", f"network: {{virtual_address: '{SIX}::100'}}\n")
    h.text("node2")
    for name in ("node1", "node2"):
        h.start(name, wait=False)
    for name in ("node1", "node2"):
        h.wait_ready(name)
    h.admit(h.token, "node2")


def announced(h):
    """What a resolver on the LAN is told, in both families."""
    def ask(family, group, own):
        question = struct.pack(">HHHHHH", 7, 0, 1, 0, 0, 0) + b"\x08_keelson\x04_tcp\x05local\0" + struct.pack(">HH", 12, 1)
        found = {}
        with socket.socket(family, socket.SOCK_DGRAM) as s:
            s.settimeout(0.3)
            s.bind((own, 0))
            s.sendto(question, (group, 5353, 0, socket.if_nametoindex(hosts.BRIDGE)) if ":" in group else (group, 5353))
            try:
                while True:
                    answer, sender = s.recvfrom(9000)
                    found[sender[0]] = answer
            except TimeoutError:
                return found

    def all_answer():
        four = ask(socket.AF_INET, "224.0.0.251", f"{hosts.NETWORK}.1")
        six = ask(socket.AF_INET6, "ff02::fb", f"{SIX}::1")
        expect(sorted(four) == [h.host(n).address for n in ("node1", "node2")], f"IPv4: {four}")
        expect(list(six) == [f"{SIX}::11"] and socket.inet_pton(socket.AF_INET6, f"{SIX}::11") in six[f"{SIX}::11"], f"IPv6: {six}")
        expect(b"\x05node2\x08_keelson" in four[h.host("node2").address], f"{four}")
        expect(h.ca_hash().encode() in four[h.host("node1").address], f"{four}")
    retry(all_answer)


def six(h):
    """kubectl through the virtual address of IPv6; it goes with the role control, and comes back."""
    expect(f"server: https://[{SIX}::100]:6443" in open(h.kubeconfig("node1")).read(), "kubeconfig")
    retry(lambda: virtual(h, "get", "ns", name="node1"))
    # It is away too briefly for polling. A renewal of its lifetime shows that the monitor listens.
    path, network = os.path.join(h.dir, "addresses"), f"--net=/proc/{h.host('node1').anchor.pid}/ns/net"
    with open(path, "w") as f, subprocess.Popen(["nsenter", network, "ip", "-o", "monitor", "address"], stdout=f) as monitor:
        try:
            retry(lambda: expect(f"{SIX}::100/" in open(path).read(), "not renewed"))
            incidents.kill(h.roles("node1")["control"])
            retry(lambda: expect(re.search(f"Deleted .* {SIX}::100/", open(path).read()), "not given up"))
        finally:
            monitor.kill()
    retry(lambda: virtual(h, "get", "ns", name="node1"))


def forged(h):
    """Only the forger and the cluster that does not know the token are there at first."""
    lib = os.path.dirname(os.path.abspath(hosts.__file__))
    h.forger = subprocess.Popen([sys.executable, os.path.join(lib, "forger.py"), f"{hosts.NETWORK}.1", h.token[:6]],
                                stdout=subprocess.PIPE, text=True, preexec_fn=hosts.die_with_parent)
    expect(h.forger.stdout.readline() == "listening\n", "the forger does not listen")
    h.cut("node3", "node2")
    h.text("node3", "worker")
    h.start("node3", wait=False)
    expect(h.forger.stdout.readline() == "asked\n", "the forger has ended")

    def refused():
        log = h.log("node3", 100)
        expect("is not signed with the token" in log and "does not know the token" in log, log)
    retry(refused)


def discovered(h):
    began = time.time()
    h.heal()
    h.controls = ["node2"]
    h.wait_ready("node3")
    print(f"# Ready {time.time() - began:.1f} s after they reach each other")
    expect("node3" not in h.kubectl("node1", "get", "nodes", "-o", "name"), "it joined the other cluster")
    h.forger.kill()
    h.forger.wait()


def virtual(h, *words, name="node2"):
    """kubectl as the administrator's file has it: at the virtual address."""
    r = subprocess.run(["kubectl", "--kubeconfig", h.kubeconfig(name),
                        "--request-timeout=2s", *words], capture_output=True, text=True, timeout=DEADLINE)
    expect(r.returncode == 0, r.stdout + r.stderr)
    return r.stdout


def holders(h):
    return [n for n in h.hosts if f" {VIRTUAL}/" in h.inside(n, "ip", "-o", "addr").stdout]


def one_holder(h, but=None):
    def settled():
        found = holders(h)
        expect(len(found) == 1 and found[0] != but, f"{VIRTUAL} is at {found}")
        return found[0]
    return retry(settled)


def only_the_leader_holds_it(h):
    def check():
        for name in h.controls:
            h.api(name).text("/readyz")
        leaders = [n for n in h.controls if "\netcd_server_is_leader 1\n" in h.api(n).text("/metrics")]
        expect(len(leaders) == 1 and holders(h) == leaders, f"{VIRTUAL} is at {holders(h)}, and the leaders are {leaders}")
        virtual(h, "get", "nodes")
    retry(check)


def one_leader(h):
    expect(f"server: https://{VIRTUAL}:6443" in open(h.kubeconfig("node2")).read(), "kubeconfig")
    retry(lambda: virtual(h, "get", "ns"))
    expect(one_holder(h) == "node2", holders(h))


def planes(h):
    h.kill("node1")
    h.wipe("node1")
    h.apart = False
    for name in ("node1", "node4"):
        h.text(name, "control-plane")
        h.start(name, wait=False)
    h.controls = ["node1", "node2", "node4"]
    for name in ("node1", "node4"):
        h.wait_ready(name)

    def served():
        found = [a["ip"] for s in h.api("node2").get("endpoints", "kubernetes")["subsets"] for a in s["addresses"]]
        expect(sorted(found) == [h.host(n).address for n in h.controls], f"the API is at {found}")
    retry(served)
    until(lambda: sorted(m["status"]["role"] for m in h.api("node2").list("members")), lambda roles: roles == ["Leader", "Voter", "Voter"])


def moves(h, old, what):
    """Until the address answers again from elsewhere."""
    began = time.time()
    retry(lambda: Api(h.kubeconfig("node2")).text("/api/v1/nodes", timeout=1))
    took = time.time() - began
    new = one_holder(h, old)
    print(f"# {what}: answers again after {took:.1f} s, from {new}")
    return new


def server_of(h, name):
    """The control plane that most connections of that node lead to."""
    text = h.inside(name, "ss", "-Htn", "state", "established", f"( dport = :{hosts.API_PORT} )").stdout
    found = [n for n in h.controls for line in text.splitlines() if h.host(n).api in line]
    expect(found, f"{name} is connected to no API server: {text}")
    return max(set(found), key=found.count)


def lives_on(h, name, dead):
    """Others hear of a node's life, without the API server that it used, before anybody could take it for dead."""
    api = h.api(next(n for n in h.controls if n != dead))

    def renewed():
        return api.get("lease", name, "kube-node-lease")["spec"]["renewTime"]

    def ready():
        return next((c["status"], c["lastTransitionTime"]) for c in api.get("node", name)["status"]["conditions"] if c["type"] == "Ready")
    before = retry(ready)
    began, last = time.time(), retry(renewed)
    retry(lambda: expect(renewed() != last, "its lease is not renewed"))
    print(f"# the lease of {name} is renewed {time.time() - began:.1f} s later")
    expect(retry(ready) == ("True", before[1]), f"{name} is not Ready")


def worker_moves(h):
    dead = retry(lambda: server_of(h, "node3"))
    h.kill(dead)
    lives_on(h, "node3", dead)
    h.start(dead)


def killed(h):
    old = one_holder(h)
    h.kill(old)
    moves(h, old, "leader killed")
    h.start(old)


def control_killed(h):
    old = one_holder(h)
    incidents.kill(h.roles(old)["control"])
    moves(h, None, "its role control killed")


def paused(h):
    old = one_holder(h)
    h.pause(old)
    new = moves(h, old, "leader paused")
    h.resume(old)
    began = time.time()
    only_the_leader_holds_it(h)
    expect(one_holder(h) == new, f"{old} has it again")
    print(f"# one holder {time.time() - began:.1f} s after the old one goes on")


def parted(h):
    old = one_holder(h)
    h.cut(old)
    h.cut(old, hosts.OUTSIDE)
    new = moves(h, old, "leader cut off")
    h.heal()
    only_the_leader_holds_it(h)
    expect(one_holder(h) == new, f"{old} has it again")


STEPS = [
    ("two clusters on one LAN", founders),
    ("control planes are announced, by IPv4 and IPv6", announced),
    ("a virtual address of IPv6", six),
    ("a machine with only a token joins neither a stranger nor who forges", forged),
    ("it finds the cluster that knows its token", discovered),
    ("kubectl reaches the API at the virtual address", one_leader),
    ("control planes join with only a token", planes),
    ("a worker whose API server dies goes on at another", worker_moves),
    ("the leader is killed: the address moves", killed),
    ("its role control is killed", control_killed),
    ("the leader stands still and comes back: one has the address", paused),
    ("the leader is cut off and comes back: one has the address", parted),
]

if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Lan(), STEPS))
