"""Backends and clients for the checks of Services. The test is a client from outside, and through
hand-made slices a backend, too."""

import socket

import hosts
from testbed import Object, Testbed, ipv6_of, pod

PORT = 7000
BOTH: Object = {"ipFamilyPolicy": "RequireDualStack"}
# One of each mode, where the kernel has IPVS, with its pod.
PROXIES = {"node1": "a", "node2": "b"}


def settings(node: str) -> Object:
    return {"services": {"mode": "ipvs", "scheduler": "wrr"}} if node == "node2" else {}


def server(name: str, node: str, port: int = PORT, host_port: int = 0, **spec: object) -> Object:
    """Answers each line with its name and the client's address. It does not heed SIGTERM."""
    script = (f"""echo 'while read l; do echo {name} $SOCAT_PEERADDR; done' >/tmp/echo
              socat TCP6-LISTEN:{port},fork,backlog=64 'EXEC:sh /tmp/echo,nofork' & exec sleep 100000""")
    ports = [{"name": "echo", "containerPort": port, "hostPort": host_port}]
    one = pod(name, node, script, {"ports": ports}, None, **spec)
    one["metadata"]["labels"]["echo"] = "yes"
    return one


def make(h: Testbed, name: str, app: str = "", annotations: Object | None = None, **spec: object) -> Object:
    """The spec of a Service for one server, or all. Its addresses go into h.ips."""
    one: Object = {"metadata": {"name": name, "annotations": annotations or {}}, "apiVersion": "v1", "kind": "Service",
           "spec": {"selector": {"app": app} if app else {"echo": "yes"}, "ports": [{"port": 80, "targetPort": "echo"}], **spec}}
    h.apply(one)
    made: Object = h.get("service", name)["spec"]
    h.ips.update((name + "6" * (":" in ip), ip) for ip in made.get("clusterIPs", ()))
    return made


def slice_of(service: str, ips: list[str], port: int, protocol: str = "TCP", number: int = 0) -> Object:
    return {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": {"name": f"{service}-{number}", "labels": {"kubernetes.io/service-name": service}},
            "ports": [{"port": port, "protocol": protocol}], "endpoints": [{"addresses": [ip]} for ip in ips]}


def by(h: Testbed, node: str, target: str) -> str:
    """The address, or that of a name of h.ips, which from now on the test reaches by way of the node."""
    ip, via = h.ips.get(target, target), h.host(node).address
    hosts.ip("route", "replace", ip, "via", ipv6_of(via) if ":" in ip else via)
    return ip


def connect(ip: str, port: int = 80, source: str = "", seconds: float = 10) -> socket.socket:
    s = socket.create_connection((ip, port), seconds, (source, 0))
    s.settimeout(20)
    return s


def say(s: socket.socket) -> tuple[str, str]:
    """The server's name, and whom it sees."""
    s.sendall(b"\n")
    name, client = s.recv(100).decode().split()
    packed = socket.inet_pton(socket.AF_INET6, client.strip("[]"))
    return name, socket.inet_ntop(socket.AF_INET6, packed).removeprefix("::ffff:")


def call(ip: str, port: int = 80, source: str = "", seconds: float = 0.3) -> tuple[str, str]:
    try:
        s = connect(ip, port, source, seconds)
    except ConnectionRefusedError:
        return "refused", ""
    except OSError:
        return "silence", ""
    with s:
        return say(s)


def answerers(ip: str, port: int = 80, times: int = 6) -> str:
    return " ".join(sorted({call(ip, port)[0] for _ in range(times)}))


def from_pod(h: Testbed, client: str, *targets: str, port: int = 80) -> str:
    """Who answers for each target."""
    script = "".join(f"echo | nc -w 1 {h.ips.get(t, t)} {port};" for t in targets)
    return " ".join(h.shell(client, script + "true").split()[::2])


def own_range(prefix: str) -> None:
    """All its addresses are the test's."""
    hosts.ip("route", "replace", "local", prefix, "dev", "lo")
