#!/usr/bin/env python3
"""What neither a namespace nor a client can do to others. Needs root."""

import base64
import hashlib
import http.server
import socket
import struct

from bed import MEGABYTE, NODE, OURS, Backend, Bed, ask, becomes, connect, main, same, who


def a_host_stays_with_the_namespace_that_had_it_first(c: Bed) -> None:
    c.put("Namespace", "aaa")
    c.serve("aaa/other")
    c.certificate("aaa/other", "DNS:shop.w.test")
    c.ingress("aaa/older", "Prefix / other", host="own")
    c.ingress("aaa/any", "Prefix / other", host="", nginx={"ssl-passthrough": "true"})
    pem = c.certificate("shop", "DNS:*.w.test")
    c.ingress("shop", "Prefix /shop a", host="shop.w.test", tls=[{"hosts": ["*.w.test"], "secretName": "shop"}], nginx={"ssl-redirect": "false"})
    becomes(lambda: (who("own"), who("nobody"), who("shop.w.test", "/shop")), ("aaa/other", "aaa/other", "a"))
    c.told("any", "ssl-passthrough is ignored")
    paths = {"paths": [{"pathType": "Exact", "path": "/shop/login", "backend": {"service": {"name": "other", "port": {"number": 80}}}}]}
    c.ingress("aaa/older", rules=[{"host": host, "http": paths} for host in ("shop.w.test", "own")],
              tls=[{"hosts": ["shop.w.test", "*.w.test", "own"], "secretName": "other"}])
    c.told("older", "shop.w.test is ignored: namespace default already uses it")
    becomes(lambda: who("own", "/shop/login"), 308)
    same([who("shop.w.test", path, port=443, trust=pem) for path in ("/shop/login", "/else")], ["a", 404])
    connect("new.w.test", 443, pem).close()


def routes_and_ingresses_take_nothing_of_each_other(c: Bed) -> None:
    listener = {"name": "web", "port": 80, "protocol": "HTTP", "allowedRoutes": {"namespaces": {"from": "All"}}}
    c.put("Gateway", "aaa/main", spec={"gatewayClassName": "keelson", "listeners": [listener]})
    c.put("HTTPRoute", "routed", spec={"parentRefs": [{"name": "main", "namespace": "aaa"}], "hostnames": ["routed"],
                                       "rules": [{"matches": [{"path": {"value": "/p"}}], "backendRefs": [{"name": "a", "port": 80}]}]})
    becomes(lambda: (who("routed", "/p"), who("routed")), ("a", 404))
    spec = c.call("GET", "HTTPRoute", "routed")["spec"]
    spec["rules"][0]["backendRefs"][0]["filters"] = [{"type": "URLRewrite", "urlRewrite": {"hostname": "inner"}}]
    c.put("HTTPRoute", "routed", {"konghq.com/protocols": "https"}, spec=spec)
    becomes(lambda: who("routed", "/p"), 308)
    c.put("HTTPRoute", "routed", {"konghq.com/plugins": "key-auth"}, spec=c.call("GET", "HTTPRoute", "routed")["spec"])
    becomes(lambda: (who("routed", "/p"), "konghq.com/plugins of HTTPRoute" in str(c.call("GET", "HTTPRoute", "routed")["status"])), (500, True))
    c.put("HTTPRoute", "aaa/route", spec={"parentRefs": [{"name": "main"}], "hostnames": ["shop.w.test"]})
    becomes(lambda: c.call("GET", "HTTPRoute", "aaa/route")["status"]["parents"][0]["conditions"][0]["reason"], "HostnameTaken")
    c.call("DELETE", "HTTPRoute", "aaa/route")
    c.call("DELETE", "Gateway", "aaa/main")


def a_class_can_share_hosts_and_a_free_one_is_taken_over(c: Bed) -> None:
    c.call("DELETE", "Ingress", "aaa/any")
    c.ingress("one", "Prefix /one a", host="both")
    becomes(lambda: who("both", "/one"), "a")
    c.ingress("aaa/two", "Prefix /two other", host="both")
    c.told("two", "shared-hosts=true")
    c.call("DELETE", "Ingress", "one")
    becomes(lambda: who("both", "/two"), "aaa/other")
    c.ingress("one", "Prefix /one a", host="both")
    c.told("one", "namespace aaa already uses it")
    c.configure(shared_hosts="true")
    becomes(lambda: (who("both", "/one"), who("both", "/two")), ("a", "aaa/other"))


def no_reading_of_a_path_leads_around_a_guard(c: Bed) -> None:
    c.ingress("open", "Prefix / a", "Prefix /admin/open a")
    c.ingress("admin", "Prefix /admin a", host="open", nginx={"whitelist-source-range": "10.91.0.8"})
    becomes(lambda: (who("open"), who("open", "/admin")), ("a", 403))
    around = ("/admin;x", "/;x/admin", "/x/..;/admin", "/x/%2e.;y/admin", "/admin\\x", "/x\\..\\admin", "/x%5c..%5cadmin", "//x/admin", "/admin/open%2Fx")
    same([path for path in around if who("open", path) != 400], [])
    same([path for path in ("/x;jsessionid=1", "/a\\b", "//", "//x/y", "/a%2Fb", "/admin/open/a%2Fb", "/x?/..;/") if who("open", path) != "a"], [])
    same(who("open", "/admin;x", source="10.91.0.8"), "a")


def no_request_hides_in_another(c: Bed) -> None:
    names = ("transfer_encoding", "content_length", "x.real.ip", "x-original-url", "x-scheme")
    same([*map(ask("open", headers=dict.fromkeys((*names, "x_own"), "1")), (*names, "x_own"))], [""] * len(names) + ["1"])
    same(who("open", headers={"Transfer-Encoding": "gzip, chunked"}, method="POST", body=b"0\r\n\r\n"), 501)
    for method, kept in (("POST", True), ("GET", False)):
        same(ask("open", method=method, body=b"GET /admin HTTP/1.1\r\nX: ")("port") == ask("open")("port"), kept)


def metrics_are_not_for_the_outside(c: Bed) -> None:
    def statuses() -> list[str | int]:
        return [who("any", path, port=10264, source=source) for source in (NODE, "192.0.2.9") for path in ("/metrics", "/healthz")]
    becomes(statuses, [200, 200, 403, 200])
    c.configure(metrics_from="192.0.2.0/24")
    becomes(statuses, [403, 200, 200, 200])


def external_names_need_the_class_and_never_lead_to_loopback(c: Bed) -> None:
    def lead(to: str, port: int) -> None:
        c.put("Service", "outer", spec={"type": "ExternalName", "externalName": to, "ports": [{"port": 80, "targetPort": port}]})
    lead("later.default.svc.cluster.local", c.backends["b"].port)
    c.ingress("outer", "Prefix / outer")
    c.told("outer", "external-names=true")
    c.configure(external_names="true")
    c.put("Service", "later", spec={"clusterIP": "None"})
    c.put("EndpointSlice", "later", labels={"kubernetes.io/service-name": "later"}, addressType="IPv4", endpoints=[{"addresses": [NODE]}])
    becomes(lambda: who("outer"), "b")
    lead("later.default.svc.cluster.local", 80)  # in a circle
    becomes(lambda: who("outer"), 508)
    with socket.create_server(("127.0.0.1", 0)) as own, open(c.log_path(), errors="replace") as log:
        lead("localhost", own.getsockname()[1])
        becomes(lambda: log.seek(0) or "localhost: loopback" in log.read())
        becomes(lambda: who("outer"), 503)
    c.told("outer", "looking up the backend localhost")


class Page(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 65000\r\n\r\n" + MEGABYTE[:65000])


def clients_that_read_nothing_share_a_bounded_memory(c: Bed) -> None:
    def frame(kind: int, flags: int, stream: int, body: bytes) -> bytes:
        return struct.pack("!IBI", len(body) << 8 | kind, flags, stream) + body

    def has_frames(s: socket.socket, sent: bytes, kind: int, count: int) -> bool:
        try:
            s.sendall(sent)
            with s.makefile("rb") as f:
                while count and len(head := f.read(9)) == 9:
                    f.read(int.from_bytes(head[:3], "big"))
                    count -= head[3] == kind
        except ConnectionError:
            pass
        return not count
    headers, settings, ping = 1, 4, 6
    pages = Backend("pages")
    pages.RequestHandlerClass = Page
    c.service("pages", pages.port)
    c.ingress("p", "Prefix / pages")
    becomes(lambda: who("p"), 200)
    modest, greedy = connect("p"), []
    same(who("p", over=modest), 200)
    for _ in range(30):  # 6 MB each, behind windows of 0
        greedy.append(connect("p", first=b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(settings, 0, 0, b"\0\4\0\0\0\0")))
        has_frames(greedy[-1], b"".join(frame(headers, 5, n, b"\x82\x86\x84\1\1p") for n in range(1, 200, 2)), headers, 100)
    becomes(lambda: 10 <= sum(has_frames(s, frame(ping, 0, 0, bytes(8)), ping, 1) for s in greedy) <= 28)
    same(who("p", over=modest), 200)


def stored_routes(c: Bed, source: str) -> str:
    return "".join(base64.b64decode(s["data"]["routes"]).decode() for s in c.api.list("secrets", "keelson-ingress")
                   if s["metadata"].get("annotations", {}).get(OURS + "source") == source)


def settings_are_stored_once_for_all_paths(c: Bed) -> None:
    def copies() -> int:
        return stored_routes(c, "Ingress/default/packed").count("10.91.0.5/32")

    def served() -> list[str | int]:
        login = {"Authorization": "Basic " + base64.b64encode(b"user:secret").decode()}
        return [who("packed", "/p19", login), who("packed", "/p19", source="10.91.0.5"), who("packed", "/p19", login, source="10.91.0.5", port=443, trust=pem)]
    pem = c.certificate("packed", "DNS:packed")
    c.put("Secret", "users", stringData={"auth": "user:{SHA}" + base64.b64encode(hashlib.sha1(b"secret").digest()).decode()})
    c.ingress("packed", *(f"Prefix /p{n} b" for n in range(20)), tls=[{"hosts": [host], "secretName": "packed"} for host in ("second.packed", "packed")],
              nginx={"whitelist-source-range": "".join(f"172.16.{n}.0/24," for n in range(200)) + "10.91.0.5",
                     "auth-type": "basic", "auth-secret": "users", "ssl-redirect": "false"})
    becomes(served, [403, 401, "b"])
    text = stored_routes(c, "Ingress/default/packed")
    same((copies(), text.count("{SHA}"), text.count("BEGIN CERTIFICATE")), (1, 1, 1))

    # What a proxy reads that does not know the packed form closes the host, so no other route gets its requests.
    c.ingress("unpacked")
    becomes(lambda: who("unpacked", "/p19"), "a")
    c.put("Secret", "keelson-ingress/unpacked", stringData={"routes": text.replace('"packed"', '"unpacked"')})
    becomes(lambda: who("unpacked", "/p19"), 503)

    c.api.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "old"}, "status": {"nodeInfo": {"osImage": "Keelson 0.1.0"}}})
    becomes(copies, 20)
    same(served(), [403, 401, "b"])
    c.ingress("letters", r"ImplementationSpecific /\pL+ a", nginx={"use-regex": "true"})
    c.told("letters", "has no Unicode classes")
    c.api.delete("node", "old")
    becomes(copies, 1)
    becomes(lambda: who("letters", "/abc"), "a")


def filters_are_stored_once_for_all_matches(c: Bed) -> None:
    def header(name: str, value: str) -> list[dict[str, object]]:
        return [{"type": "RequestHeaderModifier", "requestHeaderModifier": {"set": [{"name": name, "value": value}]}}]
    c.put("Gateway", "packed", spec={"gatewayClassName": "keelson", "listeners": [{"name": "web", "port": 80, "protocol": "HTTP"}]})
    c.put("HTTPRoute", "packed", spec={"parentRefs": [{"name": "packed"}], "hostnames": ["filtered"], "rules": [{
        "matches": [{"path": {"value": f"/p{n}"}} for n in range(8)], "filters": header("rule", "x" * 2000),
        "backendRefs": [{"name": name, "port": 80, "filters": header("own", name)} for name in "ab"]}]})
    for name in "ab":
        becomes(lambda: tuple(map(ask("filtered", "/p7"), ("rule", "own"))), ("x" * 2000, name))  # noqa: B023
    same(stored_routes(c, "HTTPRoute/default/packed").count("x" * 2000), 1)


def a_service_beyond_the_limit_is_served_in_part(c: Bed) -> None:
    ports = [{"name": "web", "port": c.backends["b"].port}, *({"name": f"p{n:062}", "port": 1} for n in range(14000))]
    for n in range(20):
        c.api.create({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4", "ports": ports,
                      "metadata": {"name": f"huge-{n}", "labels": {"kubernetes.io/service-name": "huge"}},
                      "endpoints": [{"addresses": [NODE]}]})
    c.service("huge")
    c.ingress("huge", "Prefix / huge")
    c.told("huge", "only some EndpointSlices of Service default/huge get traffic")
    becomes(lambda: who("huge"), "b")


main(a_host_stays_with_the_namespace_that_had_it_first,
     routes_and_ingresses_take_nothing_of_each_other,
     a_class_can_share_hosts_and_a_free_one_is_taken_over,
     no_reading_of_a_path_leads_around_a_guard,
     no_request_hides_in_another,
     metrics_are_not_for_the_outside,
     external_names_need_the_class_and_never_lead_to_loopback,
     clients_that_read_nothing_share_a_bounded_memory,
     settings_are_stored_once_for_all_paths,
     filters_are_stored_once_for_all_matches,
     a_service_beyond_the_limit_is_served_in_part)
