#!/usr/bin/env python3
"""Built-in parts are disabled and enabled by a NodeConfiguration, on two nodes with running pods. Needs root.
tests/cluster/ctl/disable_test.py has the control plane's side."""

import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import name_servers  # noqa: E402
from control import expect  # noqa: E402
from pods import Object, apply, boot, events, get, inside, pod, same, thing, until, wait_event, wait_ready  # noqa: E402
from waiting import DEADLINE  # noqa: E402

DNS, OWN_ANSWER = "10.96.0.10", "192.0.2.77"
NETWORKING = "networking.k8s.io/v1"
ALL = {"dns", "service-proxy", "network-policy", "ingress", "load-balancers"}
OWN_SERVER = hosts.NETWORK + ".1"
SERVER = "[ -e /v/index.html ] || echo $RANDOM$RANDOM >/v/index.html; httpd -f -p 8080 -h /v"


def claim(name: str, **spec: object) -> Object:
    return thing("PersistentVolumeClaim", name, spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}, **spec})


def on_node1(name: str, script: str, claim_name: str, **more: Object) -> Object:
    return pod(name, script, {"persistentVolumeClaim": {"claimName": claim_name}}, nodeName="",
               nodeSelector={"kubernetes.io/hostname": "node1"}, **more)


def fetch(h: hosts.Hosts, address: str, seconds: int = 1) -> bool:
    """From the client pod."""
    return inside(h, "client", f"timeout {seconds} wget -q -O- http://{address}/ 2>/dev/null; true").strip().isdigit()


def resolves(h: hosts.Hosts, name: str, address: str, client: str = "client") -> bool:
    return address in inside(h, client, f"timeout 1 nslookup -type=a {name}. {DNS} 2>&1 | grep -v '{DNS}'; true")


def node1(h: hosts.Hosts, port: int) -> str:
    return f"{h.host('node1').address}:{port}"


def working(h: hosts.Hosts) -> set[str]:
    found = {"dns": resolves(h, "kubernetes.default.svc.cluster.local", "10.96.0.1"),
             "service-proxy": fetch(h, get(h, "service", "web")["spec"]["clusterIP"] + ":8081"),
             "network-policy": not fetch(h, get(h, "pod", "closed")["status"]["podIP"] + ":8080"),
             "ingress": fetch(h, node1(h, 80)),
             "load-balancers": fetch(h, node1(h, 8081))}
    return {part for part, works in found.items() if works}


def traces(h: hosts.Hosts, node: str) -> set[str]:
    """The parts that have a process, address, port or rule on the node."""
    rules, ports = h.inside(node, "nft", "list", "ruleset").stdout, h.inside(node, "ss", "-Htuln").stdout
    found = {"dns": "dns" in h.roles(node) or ":10253 " in ports or "dns-input" in rules or DNS in h.inside(node, "ip", "address").stdout,
             "service-proxy": ":10256 " in ports or "10.96.0.1 " in rules,
             "network-policy": "keelson-policy" in rules,
             "ingress": "ingress" in h.roles(node) or ":80 " in ports,
             "load-balancers": f"{h.host(node).address} . tcp . 8081" in rules}
    return {part for part, present in found.items() if present}


def only(h: hosts.Hosts, parts: set[str]) -> None:
    until(lambda: traces(h, "node1"), lambda found: found == parts)
    until(lambda: working(h), lambda found: found == parts)
    expect(fetch(h, node1(h, 8082), DEADLINE), "the host port works")


def disable(h: hosts.Hosts, *names: str) -> None:
    """Returns once both nodes have passed their trials."""
    apply(h, thing("NodeConfiguration", "parts", "machine.keelson.dev/v1alpha1", spec={"config": {"disable": names}}))
    done = until(lambda: get(h, "nodeconfiguration", "parts"),
                 lambda o: o["status"]["observedGeneration"] == o["metadata"]["generation"] and o["status"]["phase"] in ("Applied", "Failed"), 300)
    expect(done["status"]["phase"] == "Applied" and "NotChecked" not in events(h), f"{done['status']} {events(h, type='Warning')}")


def all_work(h: hosts.Hosts) -> None:
    boot(h)
    backend = {"service": {"name": "web", "port": {"number": 8081}}}
    apply(h, claim("data"), on_node1("web", SERVER, "data", container={"ports": [{"containerPort": 8080, "hostPort": 8082}]}),
          pod("closed", "echo 1 >/v/index.html; httpd -f -p 8080 -h /v", {"emptyDir": {}}, nodeName="node1"),
          pod("client"), pod("on-host", hostNetwork=True),
          thing("Service", "web", spec={"type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": 8081, "targetPort": 8080}]}),
          thing("Ingress", "web", NETWORKING, spec={"ingressClassName": "keelson", "defaultBackend": backend}),
          thing("NetworkPolicy", "closed", NETWORKING, spec={"podSelector": {"matchLabels": {"app": "closed"}},
                                                             "ingress": [{"from": [{"podSelector": {"matchLabels": {"app": "web"}}}]}]}))
    wait_ready(h, "web", "closed", "client", "on-host")
    only(h, ALL)
    expect(h.api().list("addressgroups"), "the policy has a group")


def own_endpoint(h: hosts.Hosts, ready: bool) -> None:
    item = thing("EndpointSlice", "own", "discovery.k8s.io/v1", addressType="IPv4", ports=[{"name": "dns", "port": 1053, "protocol": "UDP"}],
                 endpoints=[{"addresses": [OWN_SERVER], "conditions": {"ready": ready}}])
    item["metadata"].update(namespace="kube-system", labels={"kubernetes.io/service-name": "kube-dns"})
    apply(h, item)


def own_server_answers(h: hosts.Hosts) -> None:
    for client in ("client", "on-host"):
        until(lambda: resolves(h, "own.cluster.local", OWN_ANSWER, client), what=f"the user's server, from {client}")


def own_endpoints_get_the_queries(h: hosts.Hosts) -> None:
    server = name_servers.Scripted(OWN_SERVER, 1053)
    server.script = lambda query, peer: [name_servers.answer(query, OWN_ANSWER)]
    own_endpoint(h, True)
    own_server_answers(h)
    own_endpoint(h, False)
    until(lambda: resolves(h, "kubernetes.default.svc.cluster.local", "10.96.0.1"))


def parts_leave_nothing(h: hosts.Hosts) -> None:
    content = inside(h, "web", "cat /v/index.html")
    apply(h, thing("StorageClass", "mine", "storage.k8s.io/v1", provisioner="machine.keelson.dev/local", volumeBindingMode="WaitForFirstConsumer"))
    gateway = thing("Gateway", "web", "gateway.networking.k8s.io/v1", spec={
        "gatewayClassName": "keelson", "listeners": [{"name": "web", "port": 80, "protocol": "HTTP", "hostname": "web.example"}]})
    apply(h, gateway)

    def published() -> list[object]:
        return [h.api().get("ingress", "web")["status"]["loadBalancer"], h.api().get("gateway", "web")["status"].get("addresses")]
    until(published, all)
    disable(h, *sorted(ALL - {"service-proxy"}), "local-storage", "metrics-api")
    only(h, {"service-proxy"})
    until(published, lambda addresses: not any(addresses))
    h.api().delete("gateway", "web")
    same(traces(h, "node2"), {"service-proxy"})
    until(lambda: h.api().list("addressgroups") + h.api().list("ingressclasses") + h.api().list("services", "keelson-ingress") +
          h.api().list("services", "kube-system"), lambda left: not left)
    apply(h, on_node1("reader", "sleep 10000", "data"), claim("new", storageClassName="mine"), on_node1("waiting", "true", "new"))
    wait_ready(h, "reader")
    same(inside(h, "reader", "cat /v/index.html"), content)
    wait_event(h, "new", "remove local-storage from")
    same(h.api().request("GET", "/apis/metrics.k8s.io/v1beta1/nodes")[0], 404)
    h.api().delete("pod", "reader", "waiting")


def own_service_has_the_address(h: hosts.Hosts) -> None:
    service = thing("Service", "kube-dns", spec={"clusterIP": DNS, "ports": [{"name": "dns", "port": 53, "protocol": "UDP"}]})
    service["metadata"]["namespace"] = "kube-system"
    h.api().create(service)
    own_endpoint(h, True)
    own_server_answers(h)
    h.api().delete("endpointslice", "own", namespace="kube-system")
    h.api().delete("service", "kube-dns", namespace="kube-system")


def without_the_proxy(h: hosts.Hosts) -> None:
    disable(h, "service-proxy")
    only(h, ALL - {"service-proxy"})
    h.api().get("service", "kube-dns", "kube-system")
    h.api().get("storageclass", "local")


def without_anything(h: hosts.Hosts) -> None:
    disable(h, *sorted(ALL), "controllers", "scheduler")
    only(h, set())


def all_return(h: hosts.Hosts) -> None:
    disable(h)
    only(h, ALL)
    same([p["status"]["containerStatuses"][0]["restartCount"] for p in h.api().list("pods")], [0] * 4)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(2, control=1), [
        ("every part works, and can be seen on the node", all_work),
        ("a user's endpoints of kube-dns get the queries while they are ready", own_endpoints_get_the_queries),
        ("disabled parts leave no process, port, rule or object; volumes stay", parts_leave_nothing),
        ("a user's Service takes the address of cluster DNS", own_service_has_the_address),
        ("without the service proxy the other parts work again", without_the_proxy),
        ("a trial passes with all parts and controllers disabled", without_anything),
        ("all return, and no container has restarted", all_return),
    ]))
