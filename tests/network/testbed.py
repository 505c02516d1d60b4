"""Three nodes on two links, and the words that checks of the network are written in.

    node1 .11 --+-- 10.92.0.0/24, fd00:92::/64 -- .1 the test .1 -- 10.93.0.0/24, fd00:93::/64 -- .13 node3
    node2 .12 --+

The test itself is the router, which knows nothing of pods, and the world outside. By default, node1 is the
only control plane. The pods a, b and c serve on node1, node2 and node3."""

import json
import subprocess
from typing import Any, Callable

import beds
import hosts
import incidents
from pods import inside, stop_settings
from waiting import until

FAR = "10.93.0"
FAR_MTU = 1400
BIG_BYTES = 300000
IMAGE = "peers:latest"
PODS = {"a": "node1", "b": "node2", "c": "node3"}
LONG_CONNECT = ("--connect-timeout", "20")  # for a call of from_outside that is not polled
# Answers /cgi-bin/who with its own name and the client's address, /big with many packets.
SERVER = f"""mkdir -p /tmp/cgi-bin; cd /tmp; head -c {BIG_BYTES} /dev/zero >big
printf '%s\\n' '#!/bin/sh' 'a=${{REMOTE_ADDR#?}}; a=${{a#::ffff:}}; read h </etc/hostname; echo; echo $h ${{a%?}}' >cgi-bin/who
chmod +x cgi-bin/who; httpd -p 8081; exec httpd -f -p 8080"""
Object = dict[str, Any]


def ipv6_of(address: str) -> str:
    """Of whoever has this IPv4 address on one of the two links."""
    _, link, _, number = address.split(".")
    return f"fd00:{link}::{number}"


def router_of(address: str) -> str:
    return address.rsplit(".", 1)[0] + ".1"


def lan(number: int) -> str:
    return f"{hosts.NETWORK}.{number}"


def merge(into: Object, more: Object) -> Object:
    for key, value in more.items():
        into[key] = merge(into.get(key, {}), value) if isinstance(value, dict) else value
    return into


def process_of(role: str, table: str) -> int:
    """In the lines of `ps -o pid,ppid,args`. Its children may have the same title."""
    parents = {int(line.split()[0]): int(line.split()[1]) for line in table.splitlines() if line.endswith(f"keelson: {role}")}
    return next(pid for pid, parent in parents.items() if parent not in parents)


class Testbed(hosts.Hosts):
    """Of hosts made of namespaces; guests.py has the same of appliances."""

    appliance = False  # whose kernel has WireGuard, IPIP, GRE, ipvlan and IPVS; a host's need not

    def __init__(self, control: int = 1, config: str = "") -> None:
        super().__init__(3, control=control, config=config)
        self.host("node3").address = f"{FAR}.13"
        self.settings: dict[str, Object] = {name: {} for name in self.hosts}  # keelson.yaml
        self.ips: dict[str, str] = {}  # of pods and services by name; IPv6 by name and "6"

    def lay_network(self) -> None:
        subprocess.run(["sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1",
                        "net.ipv6.conf.default.accept_dad=0"], check=True)
        self.lay_cables()
        far = self.host("node3").link
        hosts.ip("link", "set", far, "nomaster", "mtu", str(FAR_MTU))
        hosts.ip("addr", "add", f"{FAR}.1/24", "dev", far)
        for link, address in ((far, f"{FAR}.1"), (hosts.BRIDGE, lan(1))):
            hosts.ip("addr", "add", f"{ipv6_of(address)}/64", "dev", link, "nodad")

    def lay_cables(self) -> None:
        super().lay_network()
        self.inside("node3", "ip", "link", "set", "eth0", "mtu", str(FAR_MTU))

    def move(self, name: str, address: str) -> None:
        router = router_of(address)
        for words in (f"addr add {address}/24 dev eth0", f"addr add {ipv6_of(address)}/64 dev eth0 nodad",
                      "link set eth0 up", f"route add default via {router}", f"route add default via {ipv6_of(router)}"):
            self.inside(name, "ip", *words.split())

    def write_config(self, name: str, text: str) -> None:
        super().write_config(name, text + "".join(f"{k}: {json.dumps(v)}\n" for k, v in self.settings[name].items()))

    def load(self, archive: str) -> None:
        beds.wait_kubelets(self.api())
        subprocess.run([self.binary, "image", "load", "--kubeconfig", self.kubeconfig("node1"), archive],
                       check=True, stdout=subprocess.DEVNULL)

    def on(self, node: str, script: str) -> str:
        """What it prints, run with all rights in the node's network. It may count on busybox and PROGRAMS."""
        return str(self.inside(node, "sh", "-c", script).stdout.strip())

    def kill_role(self, node: str, role: str) -> None:
        table = subprocess.run(["ps", "-o", "pid,ppid,args", *map(str, self.processes(node))], capture_output=True, text=True).stdout
        incidents.kill(process_of(role, table))

    def apply(self, *objects: Object) -> None:
        self.api().apply(*objects)

    def get(self, resource: str, name: str) -> Object:
        return self.api().get(resource, name)

    def conditions(self, resource: str, name: str) -> str:
        """Their messages."""
        return " ".join(c.get("message", "") for c in self.get(resource, name)["status"].get("conditions") or [])

    def balancer_ips(self, resource: str, name: str) -> list[str]:
        return [entry["ip"] for entry in self.get(resource, name)["status"]["loadBalancer"].get("ingress") or []]

    def field(self, what: str, path: str) -> str:
        return self.k("get", what, "-o", f"jsonpath={{{path}}}")

    def run(self, *pods: Object) -> None:
        """Until they are ready, and `ips` has their addresses."""
        self.apply(*pods)
        for name in (p["metadata"]["name"] for p in pods):
            self.api().wait_condition("pod", name)
            ips = [entry["ip"] for entry in self.get("pod", name)["status"]["podIPs"]]
            self.ips.update(zip((name, name + "6"), ips))

    def shell(self, name: str, script: str) -> str:
        return inside(self, name, script).strip()

    def ask(self, client: str, server: str, port: int = 8080) -> str:
        """"SERVER CLIENT-ADDRESS", or "" where no connection is made. server: a name of `ips`, or an address."""
        return self.shell(client, f"{get(self.ips.get(server, server), port, '/cgi-bin/who')} | tail -n 1")


def get(ip: str, port: int, path: str) -> str:
    return f"printf 'GET {path} HTTP/1.0\\r\\n\\r\\n' | nc -w 1 {ip} {port}"


def from_outside(ip: str, port: int | str, path: str = "/cgi-bin/who", *more: str) -> str:
    host = f"[{ip}]" if ":" in ip else ip
    return subprocess.run(["curl", "-s", "--noproxy", "*", "--connect-timeout", "0.3", "-m", "20", *more,
                           f"http://{host}:{port}{path}"], capture_output=True, text=True, check=False).stdout.strip()


def becomes(look: Callable[[], object], wanted: object) -> None:
    until(look, lambda seen: seen == wanted, what=f"{wanted!r} in line {look.__code__.co_firstlineno}")


def says(look: Callable[[], str], part: str) -> None:
    until(look, lambda seen: part in seen, what=repr(part))


def pod(name: str, node: str, script: str = SERVER, container: Object | None = None,
        annotations: Object | None = None, **spec: object) -> Object:
    one = {"name": "c", "image": IMAGE, "imagePullPolicy": "Never", "command": ["sh", "-c", script],
           "ports": [{"name": "web", "containerPort": 8080}], **stop_settings(script, spec), **(container or {})}
    return {"apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": name, "labels": {"app": name}, "annotations": annotations or {}},
            "spec": {"nodeName": node, "terminationGracePeriodSeconds": 0, "automountServiceAccountToken": False,
                     "containers": [one], **spec}}


def service(name: str, app: str, **spec: object) -> Object:
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
            "spec": {"selector": {"app": app}, "ports": [{"port": 8080}], **spec}}


def filter_bridges(h: Testbed, node: str, on: int) -> None:
    """As Docker does, if br_netfilter is loaded. What a Service sends to a pod of the same node is then bridged."""
    h.on(node, f"for f in /proc/sys/net/bridge/bridge-nf-call-*; do [ ! -e $f ] || echo {on} >$f; done")


def restart_roles(h: Testbed, node: str) -> None:
    def starts() -> int:
        return int(h.log(node, 10000).count("the runtime is up"))
    for role in ("runtime", "node"):
        before = starts()
        h.kill_role(node, role)
        becomes(lambda: starts() > before, True)
