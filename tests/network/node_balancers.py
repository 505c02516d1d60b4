"""Services of the type LoadBalancer without a pool, and Ingresses without a class, on a new cluster."""


from control import expect
from pods import annotate, events
from testbed import LONG_CONNECT, Object, Testbed, becomes, from_outside, ipv6_of, lan, pod, says, service

METALLB = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "ipaddresspools.metallb.io"},
           "spec": {"group": "metallb.io", "scope": "Namespaced", "names": {"kind": "IPAddressPool", "plural": "ipaddresspools"},
                    "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}]}}


def balancer(name: str, app: str, *ports: int, **spec: object) -> Object:
    return service(name, app, type="LoadBalancer", ports=[{"name": f"p{p}", "port": p, "targetPort": 8080} for p in ports], **spec)


def addresses(h: Testbed) -> list[str]:
    return [host.address for host in h.hosts.values()]


def answers(h: Testbed, port: int, *more: str) -> list[str]:
    return [from_outside(address, port, "/cgi-bin/who", *more)[:1] for address in addresses(h)]


def listed(h: Testbed, name: str) -> list[str]:
    return h.balancer_ips("service", name)


def switch(h: Testbed, value: str) -> None:
    annotate(h, "namespace", "kube-system", {"keelson.dev/node-load-balancers": value})


def every_node_serves(h: Testbed) -> None:
    h.apply(balancer("door", "c", 81, ipFamilyPolicy="RequireDualStack"))
    becomes(lambda: answers(h, 81), ["c"] * 3)
    expect(listed(h, "door")[:2] == [lan(11), ipv6_of(lan(11))], listed(h, "door"))
    becomes(lambda: from_outside(ipv6_of(lan(12)), 81)[:1], "c")
    becomes(lambda: [h.ask("a", address, 81)[:1] for address in addresses(h)], ["c"] * 3)


def fields_apply(h: Testbed) -> None:
    h.apply(balancer("near", "b", 82, externalTrafficPolicy="Local"), balancer("one", "a", 83, loadBalancerIP=lan(12)),
            balancer("private", "a", 84, loadBalancerIP="192.0.2.7"))
    becomes(lambda: (listed(h, "near"), from_outside(lan(12), 82)), ([lan(12)], f"b {lan(1)}"))
    becomes(lambda: answers(h, 83), ["", "a", ""])
    says(lambda: events(h, "private"), "no node's address")
    annotate(h, "service", "one", {"service.beta.kubernetes.io/load-balancer-source-ranges": "192.0.2.0/24"})
    becomes(lambda: from_outside(lan(12), 83), "")
    h.apply(balancer("near", "b", 82, loadBalancerSourceRanges=[f"{lan(1)}/32"]))
    becomes(lambda: answers(h, 82), ["b", "b", ""])  # node3 sees the router's other address
    h.api().delete("service", "near", "one", "private")


def ports_of_others_are_not_captured(h: Testbed) -> None:
    node_port = int(h.get("service", "door")["spec"]["ports"][0]["nodePort"])
    h.apply(balancer("greedy", "a", 6443, 10250, 2380, 81, node_port, 85), balancer("ssh", "a", 22))
    becomes(lambda: answers(h, 85), ["a"] * 3)
    for words in ("6443 is reserved for the API server", "the kubelet", "store replication", "TCP/81 is in use by Service default/door",
                  "a node port of Service default/door"):
        says(lambda: events(h, "greedy"), words)
    expect(answers(h, 81, *LONG_CONNECT) == answers(h, node_port, *LONG_CONNECT) == ["c"] * 3 and h.shell("b", "echo here") == "here",
           "a port was captured")
    becomes(lambda: (answers(h, 22), len(listed(h, "ssh"))), (["a"] * 3, 3) if h.appliance else ([""] * 3, 0))
    h.api().delete("service", "door", "ssh")
    becomes(lambda: answers(h, 81), ["a"] * 3)
    h.api().delete("service", "greedy")


def later_listeners_wait_for_their_port(h: Testbed) -> None:
    h.apply(balancer("door", "a", 8081))
    becomes(lambda: answers(h, 8081), ["a"] * 3)
    h.run(pod("daemon", "node2", "exec httpd -f -p 8081", {"ports": []}, hostNetwork=True),
          pod("mapped", "node3", container={"ports": [{"containerPort": 8080, "hostPort": 8081}]}))
    says(lambda: events(h, "mapped"), "hostPort TCP/8081 is in use on node node3")
    says(lambda: str(h.get("node", "node2")["metadata"]["annotations"]), "a program in the host")
    expect(answers(h, 8081, *LONG_CONNECT) == ["a"] * 3, "the port was taken")
    h.api().delete("service", "door")
    becomes(lambda: answers(h, 8081), ["", "<", "m"])  # httpd's page for 404
    h.apply(balancer("door", "a", 8081))
    becomes(lambda: (answers(h, 8081), listed(h, "door")), (["a", "<", "m"], [lan(11)]))
    says(lambda: events(h, "door"), "TCP/8081 is in use on node node2")
    h.api().delete("pod", "daemon", "mapped")
    becomes(lambda: (answers(h, 8081), listed(h, "door")), (["a"] * 3, addresses(h)))


def another_ingress_controller_takes_over(h: Testbed) -> None:
    h.apply(service("site", "c"))
    h.k("create", "ingress", "site", "--rule=site.test/*=site:8080")
    becomes(lambda: answers(h, 80, "-H", "Host: site.test"), ["c"] * 3)
    h.apply(balancer("controller", "b", 80))
    says(lambda: events(h, "controller"), "TCP/80 is in use on node")
    becomes(lambda: (answers(h, 80, "-H", "Host: site.test"), listed(h, "controller")), (["c"] * 3, []))
    h.apply({"apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": {"name": "other"},
             "spec": {"controller": "example.com/other"}})
    becomes(lambda: answers(h, 80, "-H", "Host: site.test"), ["b"] * 3)
    h.api().delete("ingress", "site")
    h.api().delete("ingressclass", "other")
    h.api().delete("service", "controller")


def other_load_balancers_take_over(h: Testbed) -> None:
    h.apply(METALLB)
    becomes(lambda: (answers(h, 8081), listed(h, "door")), ([""] * 3, []))
    says(lambda: events(h, "door"), "Left to MetalLB")
    switch(h, "always")
    becomes(lambda: listed(h, "door"), addresses(h))
    h.api().delete("crd", "ipaddresspools.metallb.io")
    switch(h, "auto")
    for claim, release in (({"annotations": {"kube-vip.io/loadbalancerIPs": "192.0.2.8"}}, {"annotations": None}),
                           ({"finalizers": ["service.kubernetes.io/load-balancer-cleanup"]}, {"finalizers": None})):
        for metadata, wanted in ((claim, []), (release, addresses(h))):
            h.api().patch("service", "door", {"metadata": metadata})
            becomes(lambda: listed(h, "door"), wanted)
    h.api().patch("service", "door/status", {"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.8"}]}}}, type="strategic")
    becomes(lambda: (answers(h, 8081), listed(h, "door"), h.get("service", "door")["status"].get("conditions")), ([""] * 3, ["192.0.2.8"], None))


STEPS = [
    ("a load balancer without a pool is served at every node's addresses", every_node_serves),
    ("its traffic policy, requested address and source ranges apply", fields_apply),
    ("it captures no port of the node or of another Service, and reports them", ports_of_others_are_not_captured),
    ("it neither loses its port to a later program or hostPort, nor takes theirs", later_listeners_wait_for_their_port),
    ("a classless Ingress has port 80 until another controller is installed", another_ingress_controller_takes_over),
    ("it yields to MetalLB, kube-vip, a cloud and any controller that writes an address", other_load_balancers_take_over),
]
