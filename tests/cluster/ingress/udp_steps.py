"""A step of gateway_test.py: UDPRoutes."""

import socket
import threading

from bed import GATEWAY, NODE, OURS, Bed, Object, becomes, same, who
from waiting import DEADLINE

ADDRESS, CLIENT = "10.91.0.52", "10.91.0.5"


def serve(name: str) -> socket.socket:
    """Replies with its name, the sender's port and the size of the datagram, padded to that size."""
    def reply() -> None:
        while True:
            data, peer = s.recvfrom(65536)
            s.sendto(f"{name} {peer[1]} {len(data)}".encode().ljust(len(data)), peer)
    s = socket.socket(type=socket.SOCK_DGRAM)
    s.bind((NODE, 0))
    threading.Thread(target=reply, daemon=True).start()
    return s


def service(c: Bed, name: str, *ports: int) -> None:
    for i, number in enumerate(ports):
        c.put("EndpointSlice", f"{name}-{i}", labels={"kubernetes.io/service-name": name}, addressType="IPv4",
              ports=[{"port": number, "protocol": "UDP"}], endpoints=[{"addresses": [NODE]}])
    c.put("Service", name, spec={"ports": [{"port": 53, "protocol": "UDP"}]})


def route(c: Bed, name: str, **weights: int) -> None:
    backends = [{"name": to, "port": 53, "weight": weight} for to, weight in weights.items()]
    c.put("UDPRoute", name, spec={"parentRefs": [{"name": "datagrams"}], "rules": [{"backendRefs": backends}]})


def client(at: str = ADDRESS, port: int = 53, source: str = CLIENT) -> socket.socket:
    s = socket.socket(type=socket.SOCK_DGRAM)
    s.bind((source, 0))
    s.connect((at, port))
    return s


def exchange(s: socket.socket, size: int = 1, seconds: float = DEADLINE) -> list[str]:
    s.settimeout(seconds)
    try:
        s.send(bytes(size))
        return s.recv(65536).decode().split()
    except (TimeoutError, ConnectionRefusedError):
        return ["nobody"]


def backend_of(s: socket.socket) -> str:
    """For polling: late replies are discarded first."""
    s.setblocking(False)
    try:
        while s.recv(65536):
            pass
    except OSError:
        pass
    return exchange(s, seconds=0.5)[0]


def references(c: Bed, name: str) -> Object:
    return dict(c.call("GET", "UDPRoute", name)["status"]["parents"][0]["conditions"][1])


def udp_routes_keep_a_flow_with_its_backend(c: Bed) -> None:
    ports = {name: serve(name).getsockname()[1] for name in ("u1", "u2", "u3")}
    for name, port in ports.items():
        service(c, name, port)
    c.put("Gateway", "datagrams", spec={"gatewayClassName": "keelson", "addresses": [{"value": ADDRESS}],
                                        "listeners": [{"name": p.lower(), "port": 53, "protocol": p} for p in ("UDP", "TCP")]})
    c.put("TCPRoute", "beside", spec={"parentRefs": [{"name": "datagrams"}], "rules": [{"backendRefs": [{"name": "a", "port": 80}]}]})
    route(c, "first", u1=3, u2=1, u3=0)
    route(c, "second", u3=1)
    probes: list[socket.socket] = []  # kept open, or a later client could get the port and flow of one

    def probe() -> str:
        probes.append(client())
        return backend_of(probes[-1])
    becomes(lambda: (probe() in ("u1", "u2"), who("any", at=ADDRESS, port=53)), (True, "a"))
    flows = [client() for _ in range(8)]
    seen = [exchange(s)[:2] for s in flows]
    same(sorted(name for name, _ in seen), ["u1"] * 6 + ["u2"] * 2)
    same([exchange(s)[:2] for s in flows], seen)
    same([exchange(flows[0], size)[2] for size in (0, 60000)], ["0", "60000"])

    own = c.call("GET", "Service", f"?labelSelector={GATEWAY}%2Fgateway-name=datagrams")["items"][0]
    private = next(p["targetPort"] for p in own["spec"]["ports"] if p["protocol"] == "UDP")
    direct = client(NODE, private)
    direct.send(b"?")
    same((exchange(client(NODE, private, NODE))[0][0], backend_of(direct)), ("u", "nobody"))  # only a node may

    kept, moved = (next(i for i, (name, _) in enumerate(seen) if name == wanted) for wanted in ("u2", "u1"))
    route(c, "first", u1=0, u2=1)
    becomes(lambda: backend_of(flows[moved]), "u2")
    same(exchange(flows[kept])[:2], seen[kept])
    service(c, "u2", ports["u1"])
    becomes(lambda: backend_of(flows[kept]), "u1")
    route(c, "first", a=1)
    becomes(lambda: (backend_of(flows[kept]), references(c, "first")["message"]), ("nobody", "Service default/a has no such UDP port"))
    route(c, "first", **{own["metadata"]["name"]: 1})
    becomes(lambda: references(c, "first")["reason"], "RefNotPermitted")
    c.call("DELETE", "UDPRoute", "first")
    becomes(lambda: backend_of(flows[kept]), "u3")

    c.put("GatewayClass", "keelson", {OURS + "client-connections": "1"}, spec={"controllerName": "keelson.dev/ingress"})
    becomes(lambda: (backend_of(client()), backend_of(flows[kept])), ("nobody", "u3"))
    c.put("GatewayClass", "keelson", spec={"controllerName": "keelson.dev/ingress"})
    c.call("DELETE", "Gateway", "datagrams")
