#!/usr/bin/env python3
# binary: shipped
"""Whatever --listen says, a host's pods reach the API, and other machines reach it only at that address. Needs root."""

import json
import os
import signal
import socket
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import first_app  # noqa: E402
import hosts  # noqa: E402
import incidents  # noqa: E402
from default_hosts import DefaultHosts  # noqa: E402
from pods import same, thing  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

NODE, SERVICE, KUBELET_PORT = "node1", "10.96.0.1", 10250
SECOND, SIX, OTHER_SIX = "10.93.0.11", "fd00:92::11", "fd00:92::12"


def on_node(h: DefaultHosts, script: str) -> None:
    h.inside(NODE, "sh", "-ec", script)


def install(h: DefaultHosts, *flags: str, config: str = "", plugin: dict[str, object] | None = None) -> None:
    h.erase(NODE)
    if plugin:
        directory = Path(h.host(NODE).data, "cni")
        (directory / "net.d").mkdir(parents=True)
        (directory / "bin").symlink_to("/usr/lib/cni")
        (directory / "net.d/pods.conf").write_text(json.dumps({"cniVersion": "1.0.0", "name": "pods", **plugin}))
    h.run(NODE, *flags, config=config)
    with h.logged_in(NODE) as api:
        first_app.load_image(api.kubeconfig, Path(h.dir, "image.tar"))
        api.create(thing("Pod", "ordinary", spec=first_app.pod_spec()))
        api.create(thing("Pod", "on-host", spec=first_app.pod_spec(hostNetwork=True)))


def pods_reach(h: DefaultHosts, address: str = "", port: int = 6443) -> None:
    """By the Service, and by its endpoint as Prometheus does."""
    address = address or h.host(NODE).address
    with h.logged_in(NODE) as api:
        found = until(lambda: api.get("endpointslice", "kubernetes"), lambda s: s["endpoints"][0]["addresses"] == [address])
        same(found["ports"][0]["port"], port)
        for pod in "ordinary", "on-host":
            first_app.call_api(api, pod, SERVICE)
            first_app.call_api(api, pod, address, port)


def hidden(h: DefaultHosts, *targets: tuple[str, int], source: str = "") -> None:
    """From the LAN. The kubelet's port shows that the path works."""
    bind = (source, 0) if source else None
    socket.create_connection((h.host(NODE).address, KUBELET_PORT), DEADLINE, bind).close()
    for target in targets:
        try:
            socket.create_connection(target, 0.5, bind).close()
        except (TimeoutError, ConnectionRefusedError):
            continue
        raise AssertionError(f"{source or 'another machine'} reaches the API at {target}")


def hidden_from(h: DefaultHosts, source: str) -> None:
    """Even if the host routes its responses to the machine that has taken this address."""
    hosts.ip("address", "add", f"{source}/32", "dev", "lo")
    on_node(h, f"ip route add {source} via {hosts.NETWORK}.1 table 9; ip rule add to {source} table 9")
    hidden(h, (h.host(NODE).address, 6443), source=source)
    on_node(h, f"ip rule del to {source} table 9; ip route flush table 9")
    hosts.ip("address", "del", f"{source}/32", "dev", "lo")


def pod_address(h: DefaultHosts) -> str:
    with h.logged_in(NODE) as api:
        return str(api.get("pod", "ordinary")["status"]["podIP"])


def by_default_pods_reach_the_api(h: DefaultHosts) -> None:
    h.lay_network()
    first_app.make_image(Path(h.dir, "image.tar"))
    install(h)
    pods_reach(h)


def other_machines_do_not_even_without_nftables(h: DefaultHosts) -> None:
    address, runtime = h.host(NODE).address, h.roles(NODE)["runtime"]
    for cidr in "10.96.0.0/12", "10.244.0.0/16":
        hosts.ip("route", "add", cidr, "via", address)
    own = [(ip, 6443) for ip in (address, "10.244.0.1", "10.96.0.10")]
    hidden(h, (SERVICE, 443), *own)
    hidden_from(h, "10.244.9.9")
    os.kill(runtime, signal.SIGSTOP)  # or it would restore its rules
    try:
        on_node(h, "nft flush ruleset")
        hidden(h, *own)
        hidden_from(h, pod_address(h))
    finally:
        os.kill(runtime, signal.SIGCONT)
    pods_reach(h)


def pods_follow_a_new_bridge_and_a_new_node_address(h: DefaultHosts) -> None:
    on_node(h, "ip link del keelson0")
    incidents.expect_restart("control", "node")
    h.move(NODE, f"{hosts.NETWORK}.21")
    pods_reach(h)
    hidden(h, (h.host(NODE).address, 6443))


def another_port_on_loopback_works_with_dual_stack(h: DefaultHosts) -> None:
    hosts.ip("address", "add", "fd00:92::1/64", "dev", hosts.BRIDGE, "nodad")
    on_node(h, f"ip address add {SIX}/64 dev eth0 nodad; ip address add {OTHER_SIX}/64 dev eth0 nodad")
    install(h, "--listen", "127.0.0.1:7000", config="cluster: {pod_cidr_ipv6: 'fd00:10:244::/56'}\n")
    pods_reach(h, port=7000)
    hidden(h, (h.host(NODE).address, 7000), (SIX, 7000))


def an_ipv6_address_is_the_only_open_one(h: DefaultHosts) -> None:
    install(h, "--listen", f"[{SIX}]:6443")
    pods_reach(h)
    socket.create_connection((SIX, 6443), DEADLINE).close()
    hidden(h, (h.host(NODE).address, 6443), (OTHER_SIX, 6443))


def a_second_ipv4_address_becomes_the_endpoint(h: DefaultHosts) -> None:
    on_node(h, f"ip link add vpn up type veth; ip link set veth0 up; ip address add {SECOND}/24 dev vpn")
    install(h, "--listen", f"{SECOND}:6443")
    pods_reach(h, SECOND)
    hidden(h, (h.host(NODE).address, 6443))


def pods_of_cni_plugins_reach_it_from_any_subnet(h: DefaultHosts) -> None:
    for kind, subnet in ("ptp", "172.20.0.0/24"), ("bridge", "172.21.0.0/24"):
        install(h, config="network: {cni: true}\n", plugin={
            "type": kind, "isGateway": True, "ipam": {"type": "host-local", "subnet": subnet, "routes": [{"dst": "0.0.0.0/0"}]}})
        pods_reach(h)
        hidden_from(h, pod_address(h))


def a_machine_on_the_bridge_of_a_plugin_does_not(h: DefaultHosts) -> None:
    hosts.ip("link", "add", "wire", "up", "type", "veth", "peer", "name", "eth1", "netns", str(h.host(NODE).anchor.pid))
    hosts.ip("address", "add", "172.21.0.200/24", "dev", "wire")
    on_node(h, "ip link set eth1 master cni0 up")
    retry(lambda: socket.create_connection(("172.21.0.1", KUBELET_PORT), 5).close())
    hidden(h, ("172.21.0.1", 6443))
    released = pod_address(h)
    with h.logged_in(NODE) as api:
        api.delete("pod", "ordinary", gracePeriodSeconds=1)
    until(lambda: h.inside(NODE, "ip", "-o", "link", "show", "master", "cni0").stdout, lambda ports: ports.count("\n") == 1)
    hosts.ip("address", "add", f"{released}/24", "dev", "wire")
    on_node(h, "ip neigh flush dev cni0")
    retry(lambda: socket.create_connection(("172.21.0.1", KUBELET_PORT), 5, (released, 0)).close())
    hidden(h, ("172.21.0.1", 6443), source=released)


def a_port_that_is_taken_on_another_address_gets_a_warning(h: DefaultHosts) -> None:
    with h.logged_in(NODE) as api, socket.create_server((SECOND, 7001)):
        h.erase(NODE)
        h.run(NODE, "--listen", "127.0.0.1:7001")
        api.wait_condition("node", NODE)
    assert "pods cannot reach the API unless a proxy forwards port 7001" in h.log(NODE, 200), h.log(NODE)


def from_then_on_the_other_program_may_start_second(h: DefaultHosts) -> None:
    h.run(NODE, "--listen", "127.0.0.1:7001")
    with h.logged_in(NODE) as api:
        api.wait_condition("node", NODE)
        socket.create_server((SECOND, 7001)).close()
        Path(h.host(NODE).data, "api-port-shared").unlink()
        h.run(NODE, "--listen", "127.0.0.1:7001")
        retry(lambda: socket.create_connection((h.host(NODE).address, 7001), DEADLINE).close())


STEPS = (by_default_pods_reach_the_api, other_machines_do_not_even_without_nftables, pods_follow_a_new_bridge_and_a_new_node_address,
         another_port_on_loopback_works_with_dual_stack, an_ipv6_address_is_the_only_open_one, a_second_ipv4_address_becomes_the_endpoint,
         pods_of_cni_plugins_reach_it_from_any_subnet, a_machine_on_the_bridge_of_a_plugin_does_not,
         a_port_that_is_taken_on_another_address_gets_a_warning, from_then_on_the_other_program_may_start_second)

if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(DefaultHosts(1), [(step.__name__.replace("_", " "), step) for step in STEPS]))
