"""NetworkPolicy."""

from control import expect
from pods import label
from testbed import Object, Testbed, becomes, filter_bridges, get, pod, restart_roles, service


def policy(name: str, app: str, **spec: object) -> Object:
    return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name},
            "spec": {"podSelector": {"matchLabels": {"app": app}}, **spec}}


def ingress(h: Testbed) -> None:
    friends = {"matchLabels": {"friend": "yes"}}
    h.apply(policy("friends", "c", ingress=[{"from": [{"podSelector": friends}, {"namespaceSelector": friends}],
                                             "ports": [{"port": "web"}]}]))
    label(h, "pod", "a", {"friend": "yes"})
    becomes(lambda: h.ask("b", "c"), "")
    becomes(lambda: h.ask("a", "c")[:1], "c")
    expect(h.ask("a", "c", 8081) == "", "another port is open")
    becomes(lambda: h.ask("c", "b")[:1], "b")  # answers pass
    becomes(lambda: "Ingress is limited by friends (from pods friend=yes of this namespace or" in h.k("describe", "pod", "c"), True)
    label(h, "pod", "a", {"friend": None})
    becomes(lambda: h.ask("a", "c"), "")
    restart_roles(h, "node3")
    expect(h.ask("b", "c") == "", "open after a restart")
    label(h, "namespace", "default", {"friend": "yes"})
    becomes(lambda: h.ask("b", "c")[:1], "c")
    label(h, "pod", "c", {"app": "free"})
    becomes(lambda: h.ask("a", "c", 8081)[:1], "c")


def egress(h: Testbed) -> None:
    h.apply(service("web", "a", type="NodePort"))
    h.ips["web"] = h.get("service", "web")["spec"]["clusterIP"]
    to_a = {"to": [{"podSelector": {"matchLabels": {"app": "a"}}}], "ports": [{"port": "web"}]}
    h.apply(policy("only-a", "d", egress=[to_a]))
    becomes(lambda: f"{h.ips['a']}:8080" in str(h.api().list("addressgroups")), True)
    h.apply(pod("d", "node2", f"echo first:$({get(h.ips['b'], 8080, '/')} 2>&1); exec sleep 1000"))
    becomes(lambda: h.api().logs("d"), "first:nc: timed out\n")
    becomes(lambda: h.ask("d", "web")[:1], "a")  # the backend counts, not the service's address
    becomes(lambda: h.ips["web"] in h.shell("d", "nslookup -type=a web.default.svc.cluster.local"), True)
    h.apply(service("web", "b", type="NodePort"))
    becomes(lambda: h.ask("d", "web"), "")
    for on in 0, 1:
        filter_bridges(h, "node2", on)
        becomes(lambda: h.ask("d", "web") + h.ask("d", "b"), "")
    h.k("delete", "networkpolicies", "--all")
    becomes(lambda: h.ask("d", "web")[:1], "b")
    becomes(lambda: h.api().list("addressgroups"), [])


STEPS = [
    ("a policy for ingress follows the labels of pods and namespaces", ingress),
    ("a policy for egress holds from a pod's first packet on", egress),
]
