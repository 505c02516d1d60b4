#!/usr/bin/python3
"""Gateway API by what clients get and statuses say. Needs root."""

import json
from typing import Any

import grpc

from bed import GATEWAY, NODE, Bed, Object, ask, becomes, grpc_backend, is_open, main, same, who

WEB = {"name": "web", "port": 80, "protocol": "HTTP"}
GOOD = {"Accepted": "True", "ResolvedRefs": "True"}


def gateway(c: Bed, name: str, *listeners: Object, **spec: Any) -> None:
    c.put("Gateway", name, spec={"gatewayClassName": "keelson", "listeners": listeners, **spec})


def route(c: Bed, name: str, *rules: Object, kind: str = "HTTPRoute", hosts: list[str] | None = None, at: str = "main", **parent: str) -> None:
    c.put(kind, name, spec={"parentRefs": [{"name": at, **parent}], "hostnames": [name.split("/")[-1]] if hosts is None else hosts, "rules": rules})


def to(service: str, **match: Any) -> Object:
    return {"backendRefs": [{"name": service, "port": 80}], **({"matches": [match]} if match else {})}


def said(of: Object) -> dict[str, str]:
    return {c["type"]: "True" if c["status"] == "True" else c["reason"] for c in of["conditions"]}


def of_route(c: Bed, name: str) -> dict[str, str]:
    return said(c.call("GET", "HTTPRoute", name)["status"]["parents"][-1])


def listeners(c: Bed, name: str) -> list[Object]:
    return list(c.call("GET", "Gateway", name)["status"]["listeners"])


def a_new_cluster_has_the_kinds_and_leaves_others_objects_alone(c: Bed) -> None:
    same(len(c.k("api-resources", "--no-headers", "--api-group", GATEWAY).splitlines()), 6)
    same("backendRefs" in c.k("explain", "httproute.spec.rules"), True)
    same(c.request("GET", "/apis/networking.k8s.io/v1/gateways.gateway")[0], 404)
    c.put("GatewayClass", "other", spec={"controllerName": "example.com/other"})
    gateway(c, "foreign", {**WEB, "port": 81}, gatewayClassName="other")
    gateway(c, "main", WEB)
    c.k("wait", "--for=condition=Programmed", "gateway/main")
    same(c.k("get", "gtw", "main", "--no-headers").split()[:4], ["main", "keelson", NODE, "True"])
    becomes(lambda: (who("any"), said(c.call("GET", "GatewayClass", "keelson")["status"])), (404, {"Accepted": "True"}))
    same((is_open(81), "status" in c.call("GET", "Gateway", "foreign")), (False, False))
    bad = {"apiVersion": f"{GATEWAY}/v1beta1", "kind": "HTTPRoute", "metadata": {"name": "bad"}, "spec": {"hostnames": ["A b"]}}
    same("spec.hostnames[0]: Invalid" in c.k("create", "-f", "-", input=json.dumps(bad), check=False), True)


def matches_go_by_precedence(c: Bed) -> None:
    route(c, "match", to("a"), to("c", queryParams=[{"name": "q", "value": "a b"}]), to("c", method="POST"),
          to("b", headers=[{"name": "Version", "type": "RegularExpression", "value": "v[0-9]"}]), to("a", path={"value": "/p"}),
          to("b", path={"type": "Exact", "value": "/p"}), to("c", path={"type": "RegularExpression", "value": "/n/[0-9]+"}))
    becomes(lambda: [who("match", path) for path in ("/", "/?q=a%20b", "/p", "/p/?q=a+b", "/n/12", "/n/12x")], list("acbaca"))
    same([who("match", "/?q=a+b", {"version": v}, method) for v, method in (("v1", "GET"), ("v12", "GET"), ("v1", "POST"))], list("bcc"))
    becomes(lambda: (of_route(c, "match"), listeners(c, "main")[0]["attachedRoutes"]), (GOOD, 1))


def weights_split_and_a_missing_backend_has_its_share(c: Bed) -> None:
    route(c, "split", {"backendRefs": [{"name": n, "port": 80, "weight": w} for n, w in (("a", 3), ("b", 1), ("c", 0), ("none", 1))]})
    becomes(lambda: sorted(str(who("split")) for _ in range(5)), ["500", "a", "a", "a", "b"])
    becomes(lambda: of_route(c, "split"), {**GOOD, "ResolvedRefs": "BackendNotFound"})


def filters_and_timeouts(c: Bed) -> None:
    change = {"set": [{"name": "X-Set", "value": "new"}], "add": [{"name": "X-Add", "value": "2"}], "remove": ["X-Gone", "Server"]}
    prefix = {"type": "ReplacePrefixMatch", "replacePrefixMatch": "/"}
    route(c, "filter", {**to("a", path={"value": "/old"}), "filters": [
        {"type": "RequestHeaderModifier", "requestHeaderModifier": change},
        {"type": "ResponseHeaderModifier", "responseHeaderModifier": change},
        {"type": "URLRewrite", "urlRewrite": {"hostname": "inner", "path": prefix}}]},
        {"filters": [{"type": "RequestRedirect", "requestRedirect": {"scheme": "https", "hostname": "else"}}]},
        {**to("a", path={"value": "/held"}), "timeouts": {"request": "100ms"}},
        {**to("a", path={"value": "/each"}), "timeouts": {"backendRequest": "50ms"}},
        {**to("a", path={"value": "/odd"}), "filters": [{"type": "ExtensionRef", "extensionRef": {"group": "x", "kind": "Y", "name": "z"}}]})
    becomes(lambda: [who("filter", path) for path in ("/held", "/each/held", "/odd", "/")], [504, 504, 500, 302])
    a = ask("filter", "/old/x%2Fy?q", dict.fromkeys(("x-set", "x-add", "x-gone"), "1"))
    same([*map(a, ("target", "host", "x-set", "x-add", "x-gone")), a.headers["x-set"], a.headers["server"]], ["/x%2Fy?q", "inner", "new", "1,2", "", "new", None])
    same((ask("filter", "/old")("target"), ask("filter", "/p?q").headers["location"]), ("/", "https://else/p?q"))
    becomes(lambda: of_route(c, "filter")["Accepted"], "UnsupportedValue")


def the_filter_cors(c: Bed) -> None:
    cors = {"allowOrigins": ["*"], "allowCredentials": True, "allowMethods": ["GET", "PUT"], "allowHeaders": ["*"]}
    route(c, "cors", {**to("a"), "filters": [{"type": "CORS", "cors": cors}]})
    becomes(lambda: who("cors"), "a")
    a = ask("cors", "/", {"Origin": "https://o", "Access-Control-Request-Method": "PUT", "Access-Control-Request-Headers": "x"}, "OPTIONS")
    same([a.headers[f"access-control-allow-{name}"] for name in ("origin", "credentials", "methods", "headers")], ["https://o", "true", "GET, PUT", "x"])
    becomes(lambda: listeners(c, "main")[0]["attachedRoutes"], 4)
    c.call("DELETE", "HTTPRoute", "cors")
    becomes(lambda: listeners(c, "main")[0]["attachedRoutes"], 3)


def listeners_choose_hosts_and_namespaces(c: Bed) -> None:
    c.put("Namespace", "team")
    c.serve("team/d")
    allowed = {"namespaces": {"from": "Selector", "selector": {"matchLabels": {"in": "yes"}}}}
    gateway(c, "picky", {**WEB, "port": 8080, "hostname": "*.w.test", "allowedRoutes": allowed},
            {**WEB, "name": "udp", "protocol": "UDP"}, {**WEB, "name": "one", "port": 82}, {**WEB, "name": "two", "port": 82})
    route(c, "team/deep", to("d"), hosts=[], at="picky", namespace="default")
    route(c, "team/elsewhere", to("d"), at="picky", namespace="default")
    route(c, "lost", to("a"), sectionName="none")
    becomes(lambda: [of_route(c, name)["Accepted"] for name in ("team/deep", "lost")], ["NotAllowedByListeners", "NoMatchingParent"])
    c.put("Namespace", "team", labels={"in": "yes"})
    becomes(lambda: [who(host, port=8080) for host in ("x.y.w.test", "w.test", "elsewhere", "match")], ["team/d", 404, 404, 404])
    becomes(lambda: of_route(c, "team/elsewhere")["Accepted"], "NoMatchingListenerHostname")
    becomes(lambda: [(said(one)["Accepted"], one["attachedRoutes"]) for one in listeners(c, "picky")],
            [("True", 1), ("UnsupportedProtocol", 0), ("HostnameConflict", 0), ("HostnameConflict", 0)])


def other_namespaces_need_a_grant(c: Bed) -> None:
    def refused() -> list[object]:
        return [who("far"), of_route(c, "far")["ResolvedRefs"], said(listeners(c, "main")[1])["ResolvedRefs"], is_open(443)]
    pem = c.certificate("team/far", "DNS:far")
    gateway(c, "main", WEB, {"name": "tls", "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "far", "namespace": "team"}]}})
    route(c, "far", {"backendRefs": [{"name": "d", "namespace": "team", "port": 80}]})
    becomes(refused, [500, "RefNotPermitted", "RefNotPermitted", False])
    sources = [{"group": GATEWAY, "kind": kind, "namespace": "default"} for kind in ("Gateway", "HTTPRoute")]
    c.put("ReferenceGrant", "team/in", spec={"from": sources, "to": [{"group": "", "kind": "Service"}, {"group": "", "kind": "Secret", "name": "far"}]})
    becomes(lambda: who("far", port=443, trust=pem), "team/d")
    c.put("ReferenceGrant", "team/in", spec={"from": sources[:1], "to": [{"group": "", "kind": "Service"}, {"group": "", "kind": "Secret", "name": "x"}]})
    becomes(refused, [500, "RefNotPermitted", "RefNotPermitted", False])


def grpc_routes(c: Bed) -> None:
    servers = {name: grpc_backend(name.encode()) for name in ("g1", "g2")}
    for name, (_, port) in servers.items():
        c.service(name, port)
    route(c, "grpc", to("g1", method={"service": "test.Echo", "method": "Say"}), to("g2", method={"method": "Chat"}),
          to("g2", method={"service": "test.Echo", "method": "Say"}, headers=[{"name": "new", "value": "1"}]), kind="GRPCRoute")
    channel = grpc.insecure_channel(f"ipv4:{NODE}:80", [("grpc.default_authority", "grpc")])
    say = channel.unary_unary("/test.Echo/Say")
    becomes(lambda: [say(b"", 30), say(b"", 30, [("new", "1")]), *channel.stream_stream("/test.Echo/Chat")(iter([b"!"]), 30)], [b"g1", b"g2", b"g2!"])
    same(channel.unary_unary("/test.Echo/Fail").future(b"", 30).code().name, "UNIMPLEMENTED")


def tls_routes_share_a_port_with_https(c: Bed) -> None:
    inner, outer = c.certificate("inner", "DNS:through"), c.certificate("outer", "DNS:match")
    c.service("inner", 1, c.serve("tls", inner).port)
    gateway(c, "main", WEB, {"name": "pass", "port": 443, "protocol": "TLS", "tls": {"mode": "Passthrough"}},
            {"name": "end", "port": 443, "protocol": "HTTPS", "hostname": "match", "tls": {"certificateRefs": [{"name": "outer"}]}})
    route(c, "through", to("inner"), kind="TLSRoute")
    becomes(lambda: (who("through", port=443, trust=inner), who("match", port=443, trust=outer)), ("tls", "a"))
    same({len(ask("through", "/big", port=443, trust=inner).body) for _ in range(2)}, {40 << 20})


def what_another_controller_says_stays(c: Bed) -> None:
    theirs = {"parentRef": {"name": "foreign"}, "controllerName": "example.com/other"}
    c.k("patch", "httproute", "split", "--subresource=status", "--type=merge", "-p", json.dumps({"status": {"parents": [theirs]}}))
    becomes(lambda: of_route(c, "split")["Accepted"], "True")
    route(c, "split", to("a"), at="foreign")
    becomes(lambda: (who("split"), [p["controllerName"] for p in c.call("GET", "HTTPRoute", "split")["status"]["parents"]]), (404, ["example.com/other"]))


def routes_go_with_their_namespace(c: Bed) -> None:
    c.call("DELETE", "Namespace", "team")
    becomes(lambda: (c.call("GET", "HTTPRoute", "team/")["items"], who("x.w.test", port=8080)), ([], 404))


def an_applied_definition_takes_the_place_of_ours(c: Bed) -> None:
    name = f"httproutes.{GATEWAY}"
    version = {"name": "v1beta1", "served": True, "storage": True, "subresources": {"status": {}},
               "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}
    c.k("create", "-f", "-", input=json.dumps({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": name, "annotations": {"api-approved.kubernetes.io": "unapproved"}},
        "spec": {"group": GATEWAY, "scope": "Namespaced", "names": {"plural": "httproutes", "kind": "HTTPRoute"}, "versions": [version]}}))
    same((c.request("GET", f"/apis/{GATEWAY}/v1/httproutes")[0], who("match")), (404, "a"))
    patched = c.request("PATCH", f"/apis/{GATEWAY}/v1beta1/namespaces/default/httproutes/match",
                        json.dumps({"spec": {"hostnames": ["renamed"], "new": 1}}), content_type="application/merge-patch+json")[2]
    same(json.loads(patched)["spec"]["new"], 1)
    becomes(lambda: who("renamed"), "a")
    c.k("delete", "crd", name)
    route(c, "fresh", to("b"))
    becomes(lambda: (who("renamed"), who("fresh")), (404, "b"))


main(a_new_cluster_has_the_kinds_and_leaves_others_objects_alone,
     matches_go_by_precedence,
     weights_split_and_a_missing_backend_has_its_share,
     filters_and_timeouts,
     the_filter_cors,
     listeners_choose_hosts_and_namespaces,
     other_namespaces_need_a_grant,
     grpc_routes,
     tls_routes_share_a_port_with_https,
     what_another_controller_says_stays,
     routes_go_with_their_namespace,
     an_applied_definition_takes_the_place_of_ours)
