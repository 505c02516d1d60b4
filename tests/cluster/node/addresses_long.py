#!/usr/bin/env python3
# timeout: 3000
"""The other ways in which addresses and names change; see addresses_test.py. An argument selects a scenario by the
name of its first step. Needs root."""

import os
import pathlib
import subprocess
import sys
from typing import Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from control import expect  # noqa: E402
from pods import apply, get, kubectl, pod, same, thing, until, wait_event  # noqa: E402
from site_lan import CLAIM, Site, becomes, run  # noqa: E402


def lan(last: int) -> str:
    return f"{hosts.NETWORK}.{last}"


def node_names(h: Site) -> list[str]:
    return [node["metadata"]["name"] for node in get(h, "nodes")["items"]]


# ---- three control plane nodes ----

def three(h: Site) -> None:
    """three control plane nodes and a worker form a cluster"""
    h.found("node2", "node3", "node4", images=False)


def check_worker_has_learned(h: Site) -> None:
    """Its watch may hang on an address that is gone, until it times out."""
    stored = pathlib.Path(h.host("node4").data, "node", "endpoints")
    becomes(lambda: sorted(line.split()[0] for line in stored.read_text().splitlines()),
            sorted(h.host(name).api for name in h.controls))


def quorum_moves_while_running(h: Site) -> None:
    """two of three control plane nodes get new addresses while they run"""
    h.move("node1", lan(31))
    h.move("node2", lan(32))
    h.check_control_plane()
    h.check_node("node1")
    check_worker_has_learned(h)


def swap_without_multicast(h: Site) -> None:
    """without multicast, all control plane nodes swap their addresses"""
    subprocess.run(["nft", "add table bridge multicast; add chain bridge multicast c { type filter hook forward priority 0; };"
                           "add rule bridge multicast c udp dport 5353 drop"], check=True)
    h.power_cut({"node1": lan(32), "node2": lan(13), "node3": lan(31)})
    h.check_control_plane()
    check_worker_has_learned(h)


def one_stays_without_multicast(h: Site) -> None:
    """without multicast, two members find each other through the one that has kept its address"""
    h.power_cut({"node1": lan(41), "node2": lan(42), "node4": lan(44)})
    h.check_control_plane()
    h.check_node("node4")


def remedy_without_multicast(h: Site) -> None:
    """without multicast, new addresses for all need store.peers and join.endpoints, as the nodes say"""
    h.power_cut({"node1": lan(51), "node2": lan(52), "node3": lan(53)})
    until(lambda: kubectl(h, "get", "ns", check=False), lambda said: "store.peers" in said)
    until(lambda: h.log("node4", 100), lambda said: "set join.endpoints" in said)
    h.configure("node1", f"store:\n  peers: ['{lan(52)}:2380', '{lan(53)}:2380']\n")
    h.configure("node4", f"  endpoints: ['{lan(52)}:6443']\n")
    h.power_cut({"node1": lan(51), "node4": lan(54)})
    h.check_control_plane()
    h.check_node("node4")
    subprocess.run(["nft", "delete table bridge multicast"], check=True)


# ---- members that have only IPv6 ----

def ipv6(h: Site) -> None:
    """members that have only IPv6 addresses find each other at new ones"""
    def move(name: str, last: int) -> None:
        h.inside(name, "ip", "addr", "flush", "dev", "eth0", "scope", "global")
        h.inside(name, "ip", "addr", "add", f"2001:db8::{last}/64", "dev", "eth0", "nodad")
        h.host(name).address = f"[2001:db8::{last}]"

    def addresses() -> list[tuple[str, bool]]:
        return [(m["spec"]["address"], m["status"]["connected"]) for m in get(h, "members")["items"]]

    for host in h.hosts.values():
        host.listen, host.options = "[::]:6443", ["--role", "control", "--peer-listen", "[::]:2380"]
    h.found("node2", images=False)
    hosts.ip("addr", "add", "2001:db8::1/64", "dev", hosts.BRIDGE, "nodad")
    for first in 11, 21:
        for i, name in enumerate(h.hosts):
            h.kill(name)
            move(name, first + i)
        for name in h.hosts:
            h.start(name, wait=False)
        becomes(addresses, [(f"[2001:db8::{first + i}]:2380", True) for i in range(2)])


# ---- one control plane node ----

def single(h: Site) -> None:
    """one control plane node and two workers form a cluster"""
    h.found("node2", "node3")
    h.deploy("node2", "node3")


def another_cluster_takes_the_address(h: Site) -> None:
    """running workers follow the control plane, while another cluster has its old address"""
    h.power_cut({"node1": lan(61)})
    h.move("node4", lan(11))
    h.write_config("node4", "")
    h.start("node4", wait=False)
    h.check_control_plane()
    h.check_pods("node2")
    same(until(lambda: h.kubectl("node4", "get", "nodes", "-o", "name"), bool), "node/node4\n")
    h.kill("node4")
    h.wipe("node4")
    h.move("node4", lan(14))


def workers_swap(h: Site) -> None:
    """two workers swap their addresses"""
    h.power_cut({"node2": lan(13), "node3": lan(12)})
    h.check_node("node2")
    h.check_node("node3")
    h.check_pods("node2")


def restored_elsewhere(h: Site) -> None:
    """workers find a control plane that was restored from a backup at another address"""
    backup = os.path.join(h.dir, "cluster.backup")
    subprocess.run([h.binary, "backup", "--kubeconfig", h.current_kubeconfig(), backup], check=True,
                   capture_output=True)
    h.kill("node1")
    h.wipe("node1")
    h.move("node1", lan(71))
    h.host("node1").options += ["--restore", backup]
    h.start("node1")
    h.check_control_plane()
    h.check_pods("node2")


def new_worker_takes_an_address(h: Site) -> None:
    """a new worker joins with the address of one that is off"""
    h.kill("node3")
    h.move("node3", lan(93))
    h.move("node4", lan(12))
    h.configure("node4")
    h.start("node4")
    h.check_node("node4")


# ---- tunnels ----

def tunnels(h: Site) -> None:
    """pods of two nodes reach each other through a tunnel"""
    h.found("node2")
    h.deploy("node2", "node1")


def both_ends_move(kind: str, first: int) -> Callable[[Site], None]:
    def step(h: Site) -> None:
        kubectl(h, "annotate", "nodes", "--all", "--overwrite", f"machine.keelson.dev/tunnel={kind}")
        until(lambda: h.inside("node1", "ip", "route", "show", "proto", "107").stdout, lambda routes: "dev keelson-" in routes)
        h.move("node1", lan(first))
        h.move("node2", lan(first + 1))
        h.check_node("node2")
        h.check_pods("node2")
        same(get(h, "pod", "web")["status"]["containerStatuses"][0]["restartCount"], 0)
    step.__doc__ = f"both ends of a {kind} tunnel get new addresses while their pods run"
    return step


# ---- names ----

def volume_log(h: Site, name: str) -> str:
    return kubectl(h, "exec", f"deploy/{name}", "--", "cat", "/v/log")


def names(h: Site) -> None:
    """a pod on each of two nodes writes to a local volume"""
    h.found("node2")
    for name in h.hosts:
        spec = pod(name, f"echo {name} >>/v/log; sleep 9999", {"persistentVolumeClaim": {"claimName": name}})
        del spec["apiVersion"], spec["kind"], spec["metadata"]["name"], spec["spec"]["nodeName"]
        apply(h, {**CLAIM, "metadata": {"name": name}})
        kubectl(h, "cordon", *(other for other in h.hosts if other != name))
        apply(h, thing("Deployment", name, "apps/v1", spec={"selector": {"matchLabels": {"app": name}}, "template": spec}))
        becomes(lambda: volume_log(h, name), f"{name}\n")
        kubectl(h, "uncordon", *h.hosts)


def set_name(h: Site, name: str, line: str) -> None:
    config = pathlib.Path(h.host(name).config)
    config.write_text(line + config.read_text().split("\n", 1)[1])


def host_name_changes(h: Site) -> None:
    """nodes keep their names when their hosts get others"""
    for name, host in h.hosts.items():
        set_name(h, name, "# no name\n")
        host.host_name = f"dhcp-{name}"
    h.power_cut({name: host.address for name, host in h.hosts.items()})
    for name in h.hosts:
        becomes(lambda: volume_log(h, name), f"{name}\n" * 2)
    same(node_names(h), ["node1", "node2"])


def renamed(h: Site) -> None:
    """after a rename in keelson.yaml, the volumes and the Member follow, and the old Nodes are deleted"""
    until(lambda: kubectl(h, "get", "leases", "-n", "kube-node-lease", "-o", "json"), lambda text: text.count('disk-id": "') == 2)
    member = get(h, "member", "node1")["spec"]["id"]
    for name in h.hosts:
        set_name(h, name, f"name: new-{name}\n")
    h.power_cut({name: host.address for name, host in h.hosts.items()})
    becomes(lambda: node_names(h), ["new-node1", "new-node2"])
    same([(m["metadata"]["name"], m["spec"]["id"]) for m in get(h, "members")["items"]], [("new-node1", member)])
    wait_event(h, "new-node2", "Node node2 was renamed to new-node2")
    for name in h.hosts:
        becomes(lambda: volume_log(h, name), f"{name}\n" * 3, 300)
    said = kubectl(h, "patch", "pv", get(h, "pvc", "node1")["spec"]["volumeName"], "--type=json", "-p",
                   '[{"op":"add","path":"/spec/nodeAffinity/required/nodeSelectorTerms/0/matchExpressions/0/values/-","value":"x"}]',
                   check=False)
    expect("immutable" in said, said)


hosts.enter_namespace()
sys.exit(run((lambda: Site(4, control=3), [three, quorum_moves_while_running, swap_without_multicast, one_stays_without_multicast,
                                   remedy_without_multicast]),
             (lambda: Site(2, control=2), [ipv6]),
             (lambda: Site(4, control=1, config="backup:\n  passphrase: twelve letters or more\n"),
              [single, another_cluster_takes_the_address, workers_swap, restored_elsewhere, new_worker_takes_an_address]),
             (lambda: Site(2, control=1), [tunnels, both_ends_move("vxlan", 21), both_ends_move("udp", 31)]),
             (lambda: Site(2, control=1), [names, host_name_changes, renamed])))
