"""Cluster DNS as pods see it, through their C library and nslookup, with unbound outside."""

import tempfile

import name_servers
from control import expect
from testbed import Object, Testbed, becomes, lan, pod, service

PROGRAMS = ["getent"]
KEYS = tempfile.TemporaryDirectory()
AUTHORITY = name_servers.certificate(KEYS.name, "dns.example")
ZONES = f"""interface: {lan(1)}@853
tls-service-key: dns.key
tls-service-pem: dns.crt
local-zone: "." static
local-data: "db.corp.example. A 192.0.2.1"
local-data: "www.example.org. A 192.0.2.2"
local-data: "db.forged.example. A 192.0.2.3"
local-data: "db.public.example. A 192.0.2.4"
local-data: "corp.example. MX 5 db.corp.example."
""" + "".join(f'local-data: "many.corp.example. A 198.51.100.{i}"\n' for i in range(100))


def settings(node: str) -> Object:
    def over_tls(domain: str, **tls: str) -> Object:
        return {"domain": domain, "servers": [lan(1)], "tls": tls}
    return {"dns": {"forward": [{"domain": "corp.example", "servers": [lan(1)]},
                                over_tls(".", name="dns.example", ca=AUTHORITY),
                                over_tls("forged.example", name="other.example", ca=AUTHORITY),
                                over_tls("public.example", name="dns.example")],
                    "rewrites": [{"from": "*.apps.example", "to": "*.default.svc.cluster.local"},
                                 {"from": "old.example", "to": "corp.example"}]}}


def found(h: Testbed, client: str, *names: str, family: int = 4) -> list[str]:
    """The address of each, or "-"."""
    return h.shell(client, f"for n in {' '.join(names)}; do set -- $(getent ahostsv{family} $n) -; echo $1; done").split()


def of_the_cluster(h: Testbed) -> None:
    h.apply(service("named", "b"), service("alone", "c", clusterIP="None"), {
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv6", "ports": [{"port": 8080}],
        "metadata": {"name": "six", "labels": {"kubernetes.io/service-name": "alone"}},
        "endpoints": [{"addresses": ["2001:db8::6"], "hostname": "six"}]})
    ip = h.ips["named"] = h.get("service", "named")["spec"]["clusterIP"]
    for client in "abc":
        becomes(lambda: found(h, client, "named", "alone.default", "named.apps.example."), [ip, h.ips["c"], ip])
    becomes(lambda: h.shell("c", f"getent hosts {ip} 2001:db8::6 six.alone").split(),
            [ip, "named.default.svc.cluster.local", *["2001:db8::6", "six.alone.default.svc.cluster.local"] * 2])
    h.apply(service("alone", "a", clusterIP="None"))
    becomes(lambda: found(h, "b", "alone"), [h.ips["a"]])
    h.api().delete("endpointslice", "six")


def outside(h: Testbed) -> None:
    h.apply(service("far", "none", type="ExternalName", externalName="www.example.org"))
    server = name_servers.unbound(KEYS.name, lan(1), ZONES)
    try:
        becomes(lambda: found(h, "b", "db.corp.example", "www.example.org", "far", "far.apps.example"),
                ["192.0.2.1", *["192.0.2.2"] * 3])
        expect(found(h, "b", "db.forged.example.", "db.public.example.") == ["-", "-"], "a wrong certificate is taken")
        becomes(lambda: h.shell("b", "getent ahostsv4 many.corp.example. | grep -c STREAM"), "100")
        becomes(lambda: "old.example\tmail exchanger = 5 db.corp.example" in h.shell("b", "nslookup -type=mx old.example."), True)
        h.run(pod("searching", "node2", "exec sleep 1000",
                  dnsConfig={"searches": ["corp.example"], "options": [{"name": "use-vc"}]}))
        becomes(lambda: found(h, "searching", "db", "named"), ["192.0.2.1", h.ips["named"]])
        expect(found(h, "b", "db") == ["-"], "another pod has that search")
    finally:
        server.kill()
        server.wait()


def beside_a_host_port(h: Testbed) -> None:
    api = h.get("service", "kubernetes")["spec"]["clusterIP"]
    dns = h.api().get("service", "kube-dns", namespace="kube-system")["spec"]["clusterIP"]
    ports = [{"containerPort": 8080, "hostPort": 53}, {"containerPort": 8080, "hostPort": 53, "protocol": "UDP"},
             {"containerPort": 8081, "hostPort": 53, "protocol": "UDP", "hostIP": dns}]
    h.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "only-dns"}, "spec": {
        "podSelector": {"matchLabels": {"app": "by-tcp"}}, "policyTypes": ["Egress"], "egress": [{"ports": [{"port": 53}]}]}})
    h.run(pod("blocker", "node2", container={"ports": ports}),
          pod("by-tcp", "node2", "exec sleep 1000", dnsConfig={"options": [{"name": "use-vc"}]}),
          pod("on-host", "node2", "exec sleep 1000", {"ports": []}, hostNetwork=True, dnsPolicy="ClusterFirstWithHostNet"))
    becomes(lambda: h.ask("a", lan(12), 53).split()[:1], ["blocker"])
    for client in ("b", "by-tcp", "on-host"):
        expect(found(h, client, "kubernetes") == [api], f"{client} resolves nothing")


def restart(h: Testbed) -> None:
    h.kill_role("node2", "dns")
    becomes(lambda: found(h, "b", "named"), [h.ips["named"]])


STEPS = [
    ("each node answers the cluster's names, rewritten and reverse ones of both families", of_the_cluster),
    ("stub domains, servers over TLS and a pod's own search lead outside", outside),
    ("a hostPort 53 captures no queries, of pods on any network or under a policy", beside_a_host_port),
    ("names are answered again when the role was killed", restart),
]
