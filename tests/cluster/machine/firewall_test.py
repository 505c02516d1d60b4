#!/usr/bin/env python3
# timeout: 1200
"""The host firewall with real packets, and the commands of its guide. Needs root. Usage: firewall_test.py [STEP...]"""

import json
import os
import re
import socket
import struct
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs"))
import hosts  # noqa: E402
import pages  # noqa: E402
from api_client import Api  # noqa: E402
from control import expect  # noqa: E402
from pods import boot, inside, pod, same, thing, wait_ready  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

GUIDE = "docs/security/firewall.md"
VERSION = "machine.keelson.dev/v1alpha1"
NODES = f"{hosts.NETWORK}.8/29"
ADMIN, NEIGHBOR, STRANGER, MONITOR, GATEWAY = (f"{hosts.NETWORK}.{n}" for n in (1, 15, 200, 201, 202))
ADMIN6, STRANGER6, NODE6 = "fd92::1", "fd92::200", "fd92::11"
API, PEERS, KUBELET, DNS, HEALTH, METRICS, RESCUE, SSH = PORTS = 6443, 2380, 10250, 10253, 10256, 10264, 10270, 22
Json = dict[str, Any]

hosts.enter_namespace()
h = hosts.Hosts(2, control=1, options=["--rescue-listen", f"0.0.0.0:{RESCUE}"], config="network: {tunnel: vxlan}\n")
node1, node2 = h.host("node1"), h.host("node2")
node1.listen = f"[::]:{API}"
shell = pages.Shell(h.dir)


def passes(source: str, target: str, port: int, seconds: float) -> bool:
    try:
        socket.create_connection((target, port), seconds, (source, 0)).close()
    except ConnectionRefusedError:
        pass
    except TimeoutError:
        return False
    return True


def reaches(source: str, target: str, *ports: int) -> None:
    """These of PORTS, and no others."""
    with ThreadPoolExecutor(len(PORTS)) as pool:
        found = pool.map(lambda port: passes(source, target, port, DEADLINE / 4 if port in ports else 0.5), PORTS)
    same((source, {port for port, passed in zip(PORTS, found) if passed}), (source, set(ports)))


def configuration(firewall: object, name: str = "firewall", **spec: Any) -> Json:
    return thing("NodeConfiguration", name, VERSION, spec={"config": {"firewall": firewall}, "trialSeconds": 600, **spec})


def reported(node: str) -> Json:
    return dict(h.api().get("nodemachine", node).get("status", {}).get("configuration", {}))


def confirmation(node: str) -> tuple[str, str]:
    request = h.api().get("nodemachine", node)["spec"]["configuration"]["request"]
    return f"/apis/{VERSION}/nodemachines/{node}", json.dumps({"spec": {"configuration": {"confirmed": request}}})


def confirm(node: str, connection: Any = None, **headers: str) -> str:
    connection = connection or Api(h.kubeconfig("node1"), node1.api).connect()
    connection.request("PATCH", *confirmation(node), {"Content-Type": "application/merge-patch+json", **headers})
    response = connection.getresponse()
    return f"{response.status} {json.load(response).get('message')}"


def matches(text: str, pattern: str) -> None:
    expect(re.search(pattern, text, re.S), text)


def tables(node: str) -> int:
    return int(h.inside(node, "nft", "list", "ruleset").stdout.count("keelson-firewall"))


def dry_run(firewall: Any) -> str:
    return str(h.kubectl("node1", "create", "--dry-run=server", "-f", "-", input=json.dumps(configuration(firewall, "dry")), check=False))


def up() -> None:
    """the firewall is off by default"""
    boot(h)
    for address in (NEIGHBOR, STRANGER, MONITOR, GATEWAY):
        hosts.ip("addr", "add", f"{address}/24", "dev", hosts.BRIDGE)
    for address in (ADMIN6, STRANGER6):
        hosts.ip("addr", "add", f"{address}/64", "dev", hosts.BRIDGE, "nodad")
    shell.env.update(KUBECONFIG=h.kubeconfig("node1"), NODES=NODES, ADMINS=f"{ADMIN}/32", ADDRESS=node1.address)
    reaches(STRANGER, node1.address, *PORTS)


def validation() -> None:
    """the API refuses or warns of rules that are invalid or leave somebody out"""
    for firewall, pattern in (({"api": [NODES]}, "invalid.*nodes"), ({"nodes": []}, "invalid.*nodes"), ({"nodes": [ADMIN]}, "a CIDR"),
                              ({"nodes": ["192.0.2.0/24"]}, "address of the control plane node node1"),
                              ({"nodes": [f"{node1.address}/32"]}, "invalid.*address of the node node2"),
                              ({"nodes": [NODES]}, f"your address, {ADMIN}.*firewall confirm")):
        retry(lambda: matches(dry_run(firewall), pattern))  # node2 has yet to publish its path checks


def guide() -> None:
    """the guide: each source reaches its ports, and other ports stay open"""
    output = shell.run(GUIDE, "Turn it on")
    matches(output, "firewall of node2.*firewall of node1.*are applied")
    expect("repeat the request" not in output, output)
    reaches(STRANGER, node1.address, RESCUE, SSH)
    reaches(ADMIN, node1.address, API, RESCUE, SSH)
    reaches(NEIGHBOR, node1.address, *PORTS)
    reaches(STRANGER, node2.address, API, PEERS, RESCUE, SSH)  # on a worker, the first two are not Keelson's


def pods() -> None:
    """pods reach DNS, the API and each other"""
    h.api().apply(*(pod(name, "echo hello >/tmp/index.html; exec httpd -f -h /tmp", nodeName=name) for name in h.hosts))
    wait_ready(h, *h.hosts)
    for name, other in (("node1", "node2"), ("node2", "node1")):
        script = f"nc -w 5 kubernetes.default 443 </dev/null && wget -qO- {h.api().get('pod', other)['status']['podIP']}"
        retry(lambda: matches(inside(h, name, script), "hello"))
    h.api().delete("pod", *h.hosts)


def tunnels() -> None:
    """only nodes send into the pods' tunnels, and the host's own tunnels are not filtered"""
    def packets(vni: int, to: str) -> list[tuple[int, bytes]]:
        inner = b"\x45" + bytes(15) + socket.inet_aton(to)
        return [(17, struct.pack("!4H2I", 9, 4789, 16, 0, 8 << 24, vni << 8)), (17, struct.pack("!4H", 9, 8285, 28, 0) + inner),
                (4, inner), (47, b"\0\0\x08\0" + inner)]
    cases = {STRANGER: packets(107, "10.244.0.9"), MONITOR: packets(42, "192.0.2.9"), NEIGHBOR: packets(107, "10.244.0.9")}
    counters = "".join(f"ip saddr {source} ip protocol {{ 4, 17, 47 }} counter; " for source in cases)
    h.inside("node1", "nft", f"table ip seen {{ chain input {{ type filter hook input priority 200; {counters} }}; }}")
    for source, sent in cases.items():
        for protocol, packet in sent:
            with socket.socket(socket.AF_INET, socket.SOCK_RAW, protocol) as s:
                s.bind((source, 0))
                s.sendto(packet, (node1.address, 0))
    until(lambda: re.findall(r"packets (\d+)", h.inside("node1", "nft", "list table ip seen").stdout), lambda n: n == ["0", "4", "4"])
    h.inside("node1", "nft", "delete table ip seen")


def flush() -> None:
    """another program's flush leaves the rules"""
    h.inside("node1", "nft", "flush", "ruleset")
    same(tables("node1"), 2)
    reaches(STRANGER, node1.address, RESCUE, SSH)


def lockout() -> None:
    """rules that lock the administrator out revert"""
    h.api().apply(configuration({"nodes": [NODES]}, "lockout", nodeName="node1", trialSeconds=15))
    until(lambda: not passes(ADMIN, node1.address, API, 0.5))
    until(lambda: "reverting the configuration" in h.log("node1", 1000))
    retry(lambda: same(reported("node1")["phase"], "Reverted"))
    matches(shell.script("! keelson firewall confirm"), "node1 reverted the change: not confirmed within 15 s")
    reaches(ADMIN, node1.address, API, RESCUE, SSH)
    h.api().delete("nodeconfiguration", "lockout")


def refusals() -> None:
    """an old connection, a node, a pod and a user who is no administrator confirm nothing"""
    h.kubectl("node1", "create", "clusterrole", "machines", "--verb=*", "--resource=nodemachines,nodemachines/configuration")
    h.kubectl("node1", "create", "clusterrolebinding", "machines", "--clusterrole=machines", "--user=operator")
    old = Api(h.kubeconfig("node1"), node1.api).connect()
    old.connect()
    old.auto_open = 0

    def waits() -> object:
        old.request("GET", "/version")
        old.getresponse().read()
        return reported("node2").get("confirmFrom")
    h.api().apply(configuration({"nodes": [NODES], "api": [f"{ADMIN}/32", f"{GATEWAY}/32"], "monitoring": [f"{MONITOR}/32"]}))
    until(waits)
    for _ in range(2):
        matches(confirm("node2", old), "409 this connection may be older")
    matches(confirm("node2", **{"Impersonate-User": "operator"}), "403 .*cluster-admin")
    matches(confirm("node2", **{"Impersonate-User": "pod", "Impersonate-Group": "system:masters",
                                "Impersonate-Extra-authentication.kubernetes.io%2fpod-name": "web"}), "403 .*a node or a pod")
    for name in h.hosts:
        matches(h.inside(name, h.binary, "firewall", "confirm", "--kubeconfig", h.kubeconfig("node1"), check=False).stderr, "a node or a pod")
    same(reported("node2")["phase"], "Trial")
    h.pause("node2")  # its status now stands for that of a second control plane node
    h.api().patch("nodemachine", "node2/status", {"status": {"configuration": {"confirmFrom": [NODES]}}})
    response = confirm("node2")
    refused = shell.script("! keelson firewall confirm")
    h.api().patch("nodeconfiguration", "firewall", {"spec": {"trialSeconds": 601}})
    after_edit = shell.script("! keelson firewall confirm --timeout 1s")
    h.resume("node2")
    matches(response, f"403 .*would lock you out: add {ADMIN} ")
    retry(lambda: matches(confirm("node2"), "^200"))
    matches(refused, "would lock you out")
    matches(after_edit, "timed out: waiting for node2 to end its trial")


def monitoring() -> None:
    """once the new rules are confirmed, a monitoring host reaches its ports"""
    shell.script("keelson firewall confirm")
    reaches(MONITOR, node1.address, KUBELET, HEALTH, METRICS, RESCUE, SSH)


def restart() -> None:
    """the tunnels' rules outlast the node, and the others return at its start, without the API; a worker that has moved is admitted"""
    for name in h.hosts:
        h.kill(name)
        until(lambda: tables(name) <= 1)
    tunnels()
    h.move("node2", f"{hosts.NETWORK}.13")
    h.start("node2", wait=False)
    until(lambda: "node" in h.roles("node2"))
    reaches(STRANGER, node2.address, API, PEERS, RESCUE, SSH)
    h.start("node1")
    reaches(STRANGER, node1.address, RESCUE, SSH)
    retry(lambda: h.api().text("/api/v1/nodes/node2/proxy/healthz", timeout=10))


def joins_behind_nat() -> None:
    """a new worker joins from behind NAT, and takes the confirmed firewall unattended"""
    h.kill("node2")
    h.api().delete("node", "node2")
    until(lambda: not h.api().find("nodemachine", "node2"))
    h.wipe("node2")
    hosts.ip("link", "set", node2.link, "nomaster")
    hosts.ip("addr", "add", "10.93.0.1/24", "dev", node2.link)
    subprocess.run(["sysctl", "-qw", "net.ipv4.ip_forward=1"], check=True)
    subprocess.run(["nft", "table ip gateway { chain out { type nat hook postrouting priority 100; "
                    f"ip saddr 10.93.0.12 snat to {GATEWAY}; }}; }}"], check=True)
    h.move("node2", "10.93.0.12")
    h.start("node2")
    until(lambda: reported("node2"), lambda status: status.get("phase") == "Confirmed", 2 * DEADLINE)
    same(tables("node2"), 3)
    retry(lambda: matches(dry_run({"nodes": [NODES]}), "created.*node2; add it unless that node is behind NAT"))
    retry(lambda: h.api().text("/api/v1/nodes/node2/proxy/healthz", timeout=10))


def rescue() -> None:
    """the guide: the rescue port drops the rules, and deleting them needs no confirmation"""
    shell.run(GUIDE, "Keep a way in")
    until(lambda: reported("node1").get("confirmFrom"))  # so the node had no rules before this trial
    shell.script("keelson firewall confirm")
    shell.run(GUIDE, "Turn it off")
    same([tables(name) for name in h.hosts], [0, 0])
    reaches(STRANGER, node1.address, *PORTS)
    shell.check_all_run("tests/cluster/machine/firewall_test.py")


def leftover() -> None:
    """a node that starts without a firewall removes the tunnels' rules of its last run"""
    h.kill("node1")
    h.inside("node1", "nft", "add table ip keelson-firewall-tunnels")
    h.start("node1")
    same(tables("node1"), 0)


def control_only() -> None:
    """keelson.yaml of a host without a kubelet: IPv6, the rescue port, and no API without the rules"""
    for name in h.hosts:
        h.kill(name)
    h.wipe("node1")
    h.inside("node1", "ip", "addr", "add", f"{NODE6}/64", "dev", "eth0", "nodad")
    firewall = {"nodes": [NODES], "api": [f"{ADMIN}/32", f"{ADMIN6}/128"], "rescue": [f"{MONITOR}/32"]}
    h.write_config("node1", f"firewall: {json.dumps(firewall)}\n")
    node1.options += ["--role", "control"]
    node1.wrapper = ["setpriv", "--bounding-set", "-net_admin"]
    h.start("node1", wait=False)
    until(lambda: "cannot apply the firewall" in h.log("node1"))
    expect("front" not in h.roles("node1"), "the API is served without its firewall")
    h.kill("node1")
    node1.wrapper = []
    h.start("node1")
    others = KUBELET, DNS, HEALTH, METRICS, SSH
    reaches(STRANGER, node1.address, *others)
    reaches(MONITOR, node1.address, RESCUE, *others)
    reaches(ADMIN6, NODE6, *PORTS)
    reaches(STRANGER6, NODE6, PEERS, RESCUE, *others)  # those two listen on IPv4 only
    h.stop("node1")
    same(tables("node1"), 0)


STEPS = [up, validation, guide, pods, tunnels, flush, refusals, monitoring, lockout, restart, joins_behind_nat, rescue, leftover, control_only]
chosen = [step for step in STEPS if step is up or step.__name__ in sys.argv[1:] or len(sys.argv) == 1]
sys.exit(hosts.run(h, [(step.__doc__, lambda _, step=step: step()) for step in chosen]))
