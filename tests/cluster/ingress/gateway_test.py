#!/usr/bin/env python3
"""Gateway API by what clients get and statuses say. Needs root."""

import hashlib
import json
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc

from bed import GATEWAY, MEGABYTE, NODE, OURS, Bed, Object, ask, becomes, connect, grpc_backend, is_open, main, same, who
from pods import annotate
from udp_steps import udp_routes_keep_a_flow_with_its_backend
from waiting import DEADLINE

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
    same(len(c.k("api-resources", "--no-headers", "--api-group", GATEWAY).splitlines()), 9)
    same("backendRefs" in c.k("explain", "httproute.spec.rules"), True)
    same(c.request("GET", "/apis/networking.k8s.io/v1/gateways.gateway")[0], 404)
    c.put("GatewayClass", "other", spec={"controllerName": "example.com/other"})
    gateway(c, "foreign", {**WEB, "port": 81}, gatewayClassName="other")
    gateway(c, "main", WEB)
    c.api.wait_condition("gateway", "main", "Programmed")
    same(c.k("get", "gtw", "main", "--no-headers").split()[:4], ["main", "keelson", NODE, "True"])
    becomes(lambda: (who("any"), said(c.call("GET", "GatewayClass", "keelson")["status"])), (404, {"Accepted": "True"}))
    same((is_open(81), said(c.call("GET", "Gateway", "foreign")["status"])), (False, {"Accepted": "Pending", "Programmed": "Pending"}))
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
            {**WEB, "name": "udp", "protocol": "UDP"}, https("one", 82, "none"), https("two", 82, "none", protocol="TLS"))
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
    becomes(lambda: [say.future(b"", DEADLINE, headers).code().name for headers in (None, [("new", "1")])], ["OK", "OK"])  # RpcError is not retried
    becomes(lambda: [say(b"", DEADLINE), say(b"", DEADLINE, [("new", "1")]), *channel.stream_stream("/test.Echo/Chat")(iter([b"!"]), DEADLINE)], [b"g1", b"g2", b"g2!"])
    same(channel.unary_unary("/test.Echo/Fail").future(b"", DEADLINE).code().name, "UNIMPLEMENTED")


def tls_routes_share_a_port_with_https(c: Bed) -> None:
    inner, outer = c.certificate("inner", "DNS:through"), c.certificate("outer", "DNS:match")
    c.service("inner", 1, c.serve("tls", inner).port)
    gateway(c, "main", WEB, {"name": "pass", "port": 443, "protocol": "TLS", "tls": {"mode": "Passthrough"}},
            {"name": "end", "port": 443, "protocol": "HTTPS", "hostname": "match", "tls": {"certificateRefs": [{"name": "outer"}]}})
    route(c, "through", to("inner"), kind="TLSRoute")
    becomes(lambda: (who("through", port=443, trust=inner), who("match", port=443, trust=outer)), ("tls", "a"))
    same({len(ask("through", "/big", port=443, trust=inner).body) for _ in range(2)}, {40 << 20})


def modifier(**change: Any) -> Object:
    lists = {k: v if k == "remove" else [{"name": name, "value": value} for name, value in v.items()] for k, v in change.items()}
    return {"type": "RequestHeaderModifier", "requestHeaderModifier": lists}


def filters_of_a_backend_follow_those_of_its_rule(c: Bed) -> None:
    rewrite = {"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": "/new"}}}
    route(c, "each", {"matches": [{"path": {"value": "/old"}}], "filters": [modifier(set={"one": "rule", "two": "rule"})], "backendRefs": [
        {"name": "a", "port": 80, "filters": [modifier(add={"one": "a"}, remove=["Two"]), rewrite]}, {"name": "b", "port": 80, "weight": 2},
        {"name": "c", "port": 80, "filters": [{"type": "RequestRedirect", "requestRedirect": {"hostname": "else"}}]}]})
    becomes(lambda: sorted(str(who("each", "/old/x")) for _ in range(4)), ["302", "a", "b", "b"])
    same({(a.headers["backend"], a("target"), a("one"), a("two")) for a in (ask("each", "/old/x") for _ in range(4)) if a.status == 200},
         {("a", "/new/x", "rule,a", ""), ("b", "/old/x", "rule", "rule")})


def mirrors_get_copies_and_delay_nothing(c: Bed) -> None:
    def mirror(name: str, **share: Any) -> Object:
        return {"type": "RequestMirror", "requestMirror": {"backendRef": {"name": name, "port": 80}, **share}}
    whole, part = c.serve("whole"), c.serve("part")
    with socket.create_server((NODE, 0)) as deaf:
        c.service("deaf", deaf.getsockname()[1])
        route(c, "copied", {**to("a"), "filters": [mirror("whole"), mirror("part", fraction={"numerator": 1, "denominator": 4}), mirror("none")]},
              {**to("a", path={"value": "/deaf"}), "filters": [mirror("deaf")]})
        becomes(lambda: (who("copied"), bool(whole.asked), bool(part.asked)), ("a", True, True))
        same({who("copied", "/count", method="POST", body=MEGABYTE[:200000]) for _ in range(8)}, {"a"})
        becomes(lambda: (whole.asked.count("POST /count"), part.asked.count("POST /count")), (8, 2))
        same(ask("copied", "/deaf", method="POST", body=MEGABYTE * 20)("digest"), hashlib.sha256(MEGABYTE * 20).hexdigest())
        c.told("copied", "mirror default/deaf does not keep up")
    becomes(lambda: of_route(c, "copied"), {**GOOD, "ResolvedRefs": "BackendNotFound"})


def trust(c: Bed, name: str, pem: str) -> list[Object]:
    with open(pem) as f:
        c.put("ConfigMap", name, data={"ca.crt": "".join(f.read().partition("-----BEGIN CERTIFICATE")[1:])})
    return [{"group": "", "kind": "ConfigMap", "name": name}]


def https(name: str, port: int, secret: str, **more: Any) -> Object:
    return {"name": name, "port": port, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": secret}]}, **more}


def policy(c: Bed, name: str, service: str, **validation: Any) -> None:
    c.put("BackendTLSPolicy", name, spec={"targetRefs": [{"group": "", "kind": "Service", "name": service}], "validation": validation})


def of_policy(c: Bed, name: str) -> dict[str, str]:
    return said(c.call("GET", "BackendTLSPolicy", name)["status"]["ancestors"][0])


def backends_are_verified_as_their_policy_says(c: Bed) -> None:
    pem = c.certificate("verified", "DNS:in.test,URI:spiffe://test/in")
    ours, other = trust(c, "ours", pem), trust(c, "other", c.certificate("unused", "DNS:in.test"))
    c.service("lax", c.serve("verified", pem).port, appProtocol="https")
    route(c, "verified", to("verified"), to("lax", path={"value": "/lax"}))
    becomes(lambda: who("verified", "/lax"), "verified")
    cases: list[tuple[Object, str | int]] = [
        ({"hostname": "else.test"}, 502), ({}, "verified"), ({"caCertificateRefs": other}, 502),
        ({"hostname": "else.test", "subjectAltNames": [{"type": "URI", "uri": "spiffe://test/in"}]}, "verified"),
        ({"subjectAltNames": [{"type": "Hostname", "hostname": "else.test"}]}, 502), ({}, "verified"),
        ({"caCertificateRefs": [], "wellKnownCACertificates": "System"}, 502),
        ({"caCertificateRefs": [{**ours[0], "name": "none"}]}, 500)]
    for validation, wanted in cases:
        policy(c, "first", "verified", **{"hostname": "in.test", "caCertificateRefs": ours, **validation})
        becomes(lambda: (who("verified", "/lax"), who("verified")), ("verified", wanted))  # the first leaves a connection in the pool
    c.told("verified", "TLS to the backend default/verified failed")
    policy(c, "second", "verified", hostname="in.test", caCertificateRefs=ours)
    becomes(lambda: (of_policy(c, "first"), of_policy(c, "second")["Accepted"]),
            ({"Accepted": "NoValidCACertificate", "ResolvedRefs": "InvalidCACertificateRef"}, "Conflicted"))
    c.call("DELETE", "BackendTLSPolicy", "first")
    becomes(lambda: (who("verified"), of_policy(c, "second")), ("verified", GOOD))


def a_gateway_presents_its_certificate_to_backends(c: Bed) -> None:
    pem, identity = c.certificate("strict", "DNS:strict"), c.certificate("identity", "DNS:gateway")
    context = c.serve("strict", pem).socket.context  # type: ignore[attr-defined]
    context.load_verify_locations(identity)
    context.verify_mode = ssl.CERT_REQUIRED
    policy(c, "strict", "strict", hostname="strict", caCertificateRefs=trust(c, "strict", pem))
    gateway(c, "known", {**WEB, "port": 83}, tls={"backend": {"clientCertificateRef": {"name": "identity"}}})
    c.put("HTTPRoute", "strict", spec={"parentRefs": [{"name": "known"}, {"name": "main"}], "hostnames": ["strict"], "rules": [to("strict")]})
    becomes(lambda: (who("strict", port=83), who("strict")), ("strict", 502))
    c.call("DELETE", "Secret", "identity")
    becomes(lambda: (who("strict", port=83), said(c.call("GET", "Gateway", "known")["status"])["ResolvedRefs"]), (500, "InvalidClientCertificateRef"))


def over_tls(name: str, host: str, port: int, identity: str = "", at: str = NODE) -> object:
    """The status and the certificate that the backend was told of, or None if the handshake is refused."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if identity:
        context.load_cert_chain(identity)
    plain = connect(name, port, at=at)
    try:
        a = ask(host, headers={"X-Forwarded-Client-Cert": "forged"}, over=context.wrap_socket(plain, server_hostname=name))
    except (ssl.SSLError, ConnectionError):
        return None
    return a.status, a("x-forwarded-client-cert").partition(";")[2] if a.status == 200 else ""


def clients_need_a_certificate_whatever_name_they_connect_to(c: Bed) -> None:
    good, bad = c.certificate("client", "DNS:client"), c.certificate("stranger", "DNS:client")

    def guard(name: str, pem: str, **mode: str) -> None:
        gateway(c, name, https("tls", 8443, "outer", hostname=name), tls={"frontend": {"default": {"validation": {"caCertificateRefs": trust(c, name, pem), **mode}}}})
        route(c, name, {"backendRefs": [{"name": "a", "port": 80, "filters": [modifier(set={"via": name})]}]}, at=name)
    guard("guarded", good)
    guard("beside", bad)
    known = (200, 'Subject="CN=test"')
    becomes(lambda: [over_tls("guarded", "guarded", 8443, good), over_tls("beside", "beside", 8443, bad)], [known, known])
    same([over_tls("guarded", "guarded", 8443, pem) for pem in ("", bad)], [None, None])
    same([over_tls("beside", "guarded", 8443, bad), over_tls("unknown", "guarded", 8443)], [(421, "")] * 2)
    guard("guarded", good, mode="AllowInsecureFallback")
    becomes(lambda: [over_tls("guarded", "guarded", 8443, pem) for pem in ("", bad, good)], [(200, ""), (200, ""), known])
    gateway(c, "careless", https("tls", 8443, "outer", hostname="careless"))
    route(c, "careless", to("a"), at="careless")
    becomes(lambda: [over_tls("beside", host, 8443, bad) for host in ("guarded", "careless")], [(421, ""), (200, "")])
    same(said(c.call("GET", "Gateway", "guarded")["status"])["InsecureFrontendValidationMode"], "True")
    c.call("DELETE", "ConfigMap", "beside")
    becomes(lambda: (said(listeners(c, "beside")[0])["Accepted"], over_tls("beside", "beside", 8443, bad)), ("NoValidCACertificate", (421, "")))


def a_tls_listener_can_terminate(c: Bed) -> None:
    pem = c.certificate("ended", "DNS:plain.end,DNS:again.end,DNS:none.end")
    gateway(c, "ending", https("tls", 8444, "ended", protocol="TLS", hostname="*.end"))
    route(c, "plain.end", to("b"), kind="TLSRoute", at="ending")
    route(c, "again.end", to("verified"), kind="TLSRoute", at="ending")
    becomes(lambda: [who(host, port=8444, trust=pem) for host in ("plain.end", "again.end")], ["b", "verified"])
    same((ask("plain.end", port=8444, trust=pem)("x-forwarded-for"), len(ask("plain.end", "/big", port=8444, trust=pem).body)), ("", 40 << 20))
    same(over_tls("none.end", "none.end", 8444), None)


def addresses(c: Bed, name: str) -> list[str]:
    return [a["value"] for a in c.call("GET", "Gateway", name)["status"].get("addresses", [])]


def condition(c: Bed, name: str, kind: str = OURS + "SharedAddress") -> str:
    return said(c.call("GET", "Gateway", name)["status"])[kind]


def service_names(c: Bed) -> str:
    return " ".join(s["metadata"]["name"] for s in c.api.list("services"))


def service_of(c: Bed, name: str) -> Object:
    return dict(c.call("GET", "Service", f"?labelSelector={GATEWAY}%2Fgateway-name={name}")["items"][0])


def a_requested_address_must_be_nobody_elses(c: Bed) -> None:
    gateway(c, "fixed", WEB, addresses=[{"value": "10.91.0.50"}])
    route(c, "fixed", to("b"), at="fixed")
    becomes(lambda: (addresses(c, "fixed"), who("fixed", at="10.91.0.50"), who("match", at="10.91.0.50"), who("fixed")), (["10.91.0.50"], "b", 404, 404))
    pods = c.api.list("nodes")[0]["spec"]["podCIDR"].replace("0/24", "9")
    for taken in (NODE, "10.91.0.50", c.call("GET", "Service", "a")["spec"]["clusterIP"], pods, "127.0.0.1"):
        gateway(c, "thief", WEB, addresses=[{"value": taken}])
        becomes(lambda: any(one["message"].startswith(taken) for one in c.call("GET", "Gateway", "thief")["status"]["conditions"]))
        same((condition(c, "thief", "Programmed"), addresses(c, "thief"), "thief" in service_names(c)), ("AddressNotUsable", [], False))
    c.k("create", "role", "gateways", "--verb=get,patch", "--resource=gateways")
    c.k("create", "rolebinding", "gateways", "--role=gateways", "--user=tenant")
    forged = {"metadata": {"annotations": {OURS + "permitted-addresses": "10.91.0.51"}}, "spec": {"addresses": [{"value": "10.91.0.51"}]}}
    becomes(lambda: "patched" in c.k("patch", "gateway", "thief", "--as=tenant", "--type=merge", "-p", json.dumps(forged), check=False))
    becomes(lambda: [service_of(c, "thief")["spec"].get(field) for field in ("loadBalancerIP", "externalIPs")], ["10.91.0.51", None])
    c.call("DELETE", "Gateway", "thief")
    becomes(lambda: "thief" in service_names(c), False)


def settings_for_a_load_balancer_ask_for_a_dedicated_address(c: Bed) -> None:
    gateway(c, "early", WEB, addresses=[{"value": "10.91.0.59"}])
    gateway(c, "waiting", WEB, infrastructure={"annotations": {"machine.keelson.dev/address-pool": "kept"}})
    becomes(lambda: (addresses(c, "early"), bool(service_of(c, "waiting"))), (["10.91.0.59"], True))
    c.put("AddressPool", "kept", spec={"addresses": ["10.91.0.59-10.91.0.62"], "onRequest": True})
    becomes(lambda: (addresses(c, "early"), addresses(c, "waiting")), (["10.91.0.59"], ["10.91.0.60"]))
    request = {"metallb.io/loadBalancerIPs": "10.91.0.62"}
    gateway(c, "metal", WEB, infrastructure={"annotations": request})
    gateway(c, "noted", WEB, infrastructure={"annotations": {"example.com/team": "x"}})
    c.put("IngressClass", "pooled", {OURS + "service-annotations": '{"metallb.io/loadBalancerIPs": "10.91.0.61"}'}, spec={"controller": "keelson.dev/ingress"})
    c.ingress("pooled", ingressClassName="pooled")
    becomes(lambda: (addresses(c, "metal"), addresses(c, "noted"), who("pooled", at="10.91.0.61"), who("pooled")), (["10.91.0.62"], [NODE], "a", 404))
    c.told("noted", "spec.infrastructure.annotations are ignored")
    for kind, name in (*(("Gateway", name) for name in ("early", "waiting", "metal", "noted")), ("Ingress", "pooled"), ("IngressClass", "pooled"), ("AddressPool", "kept")):
        c.call("DELETE", kind, name)


def new_gateways_get_addresses_from_a_pool_and_others_stay(c: Bed) -> None:
    c.put("AddressPool", "lan", spec={"addresses": ["10.91.0.200-10.91.0.203"]})
    for name, backend in (("external", "a"), ("internal", "b")):
        gateway(c, name, WEB, {**WEB, "name": "narrow", "hostname": "*.narrow"}, https("tls", 443, "outer"), https("one", 443, "outer", hostname="one"))
        route(c, name, to(backend), at=name)
        route(c, f"{name}-any", to(backend, path={"value": "/any"}), hosts=[], at=name, sectionName="web")
    becomes(lambda: [condition(c, name, "Programmed") for name in ("external", "internal")], ["True", "True"])
    outside, inside = addresses(c, "external")[0], addresses(c, "internal")[0]
    becomes(lambda: [[who(host, at=at) for host in ("external", "internal", "match")] for at in (outside, inside, NODE)],
            [["a", 404, 404], [404, "b", 404], [404, 404, "a"]])
    becomes(lambda: [who("x", "/any", at=outside), who("x", "/any", at=inside), who("x.narrow", "/any", at=inside)], ["a", "b", 404])
    same([over_tls(name, "internal", 443, at=at) for name, at in (("internal", inside), ("one", inside), ("internal", outside))], [(200, ""), (421, ""), (404, "")])
    same([*map(ask("internal", at=inside, source="10.91.0.5"), ("x-forwarded-port", "x-forwarded-for"))], ["80", "10.91.0.5"])
    port = service_of(c, "internal")["spec"]["ports"][0]
    with connect("internal", port["targetPort"], source="10.91.0.5") as direct:
        same((direct.recv(1), "nodePort" in port), (b"", False))
    gateway(c, "thief", WEB, addresses=[{"value": inside}])
    becomes(lambda: (condition(c, "thief", "Programmed"), addresses(c, "thief")), ("AddressNotUsable", []))
    c.call("DELETE", "Gateway", "thief")

    c.told("main", "shares the nodes' addresses with")
    earlier = [one for one in c.call("GET", "Gateway", "main")["status"]["conditions"] if not one["type"].startswith(OURS)]
    c.api.patch("gateway", "main/status", {"status": {"conditions": earlier}})  # as 0.1.0 wrote it
    becomes(lambda: (condition(c, "main"), addresses(c, "main"), addresses(c, "fixed"), who("match")), ("True", [NODE], ["10.91.0.50"], "a"))
    annotate(c, "gateway", "main", {f"{OURS}address": "dedicated"})
    becomes(lambda: (condition(c, "main"), who("match", at=addresses(c, "main")[0]), addresses(c, "main") == [NODE]), ("DedicatedAddress", "a", False))
    annotate(c, "gateway", "main", {f"{OURS}address": "nodes"})
    c.call("DELETE", "Gateway", "external")
    becomes(lambda: (who("match"), [name in service_names(c) for name in ("gateway-main", "gateway-external", "gateway-internal")]), ("a", [False, False, True]))


def tcp_routes_need_a_dedicated_address(c: Bed) -> None:
    with socket.create_server((NODE, 0)) as server:
        server.settimeout(DEADLINE)
        c.service("greeter", server.getsockname()[1])
        listener = {"name": "raw", "port": 25, "protocol": "TCP"}
        gateway(c, "raw", listener, {**listener, "name": "web", "port": 26})
        for name, section in (("greeter", "raw"), ("b", "web")):
            c.put("TCPRoute", name, spec={"parentRefs": [{"name": "raw", "sectionName": section}], "rules": [to(name)]})
        becomes(lambda: (who("any", at=addresses(c, "raw")[0], port=26), [one["attachedRoutes"] for one in listeners(c, "raw")]), ("b", [1, 1]))
        with connect("", 25, at=addresses(c, "raw")[0]) as client, server.accept()[0] as backend:
            backend.sendall(b"!")
            same(client.recv(1), b"!")
        for client_first in (True, False):
            with connect("", 25, at=addresses(c, "raw")[0]) as client, server.accept()[0] as backend:
                backend.settimeout(DEADLINE)
                for sender, receiver in ((client, backend), (backend, client))[::1 if client_first else -1]:
                    received = ThreadPoolExecutor().submit(receiver.makefile("rb").read)
                    sender.sendall(MEGABYTE * 8)
                    sender.shutdown(socket.SHUT_WR)
                    same(received.result() == MEGABYTE * 8, True)
    annotate(c, "gateway", "raw", {f"{OURS}address": "nodes"})
    becomes(lambda: (said(listeners(c, "raw")[0])["Accepted"], is_open(25)), ("UnsupportedProtocol", False))


def an_ingress_class_can_have_an_address(c: Bed) -> None:
    c.put("IngressClass", "inner", {OURS + "address": "10.91.0.203"}, spec={"controller": "keelson.dev/ingress"})
    pem = c.certificate("private", "DNS:private")
    c.ingress("private", "Prefix / c", ingressClassName="inner", tls=[{"hosts": ["private"], "secretName": "private"}])
    becomes(lambda: c.call("GET", "Ingress", "private")["status"]["loadBalancer"], {"ingress": [{"ip": "10.91.0.203"}]})
    becomes(lambda: [who("private", at="10.91.0.203"), who("private", at="10.91.0.203", port=443, trust=pem), who("private"), who("match", at="10.91.0.203")],
            [308, "c", 404, 404])


def another_load_balancer_can_provide_the_address(c: Bed) -> None:
    c.put("GatewayClass", "cloud", {OURS + "load-balancer-class": "example.com/balancer", OURS + "service-annotations": '{"example.com/scheme": "internal"}',
                                    OURS + "address": "dedicated"}, spec={"controllerName": "keelson.dev/ingress"})
    gateway(c, "clouded", WEB, gatewayClassName="cloud", infrastructure={"labels": {"team": "x"}})
    route(c, "clouded", to("c"), at="clouded")
    becomes(lambda: (condition(c, "clouded", "Programmed"), who("clouded", port=service_of(c, "clouded")["spec"]["ports"][0]["nodePort"])), ("AddressNotAssigned", "c"))
    metadata = service_of(c, "clouded")["metadata"]
    same((metadata["labels"]["team"], metadata["annotations"]["example.com/scheme"]), ("x", "internal"))
    c.api.patch("service", metadata["name"] + "/status", {"status": {"loadBalancer": {"ingress": [{"hostname": "lb.test"}]}}})
    becomes(lambda: (condition(c, "clouded", "Programmed"), addresses(c, "clouded")), ("True", ["lb.test"]))


def a_listener_whose_port_is_taken_says_so(c: Bed) -> None:
    def status() -> tuple[str, str, int]:
        found = c.call("GET", "Gateway", "late")["status"]
        return said(found["listeners"][0])["Accepted"], said(found)["Programmed"], len(found.get("addresses", []))
    with socket.create_server(("", 8097)):
        gateway(c, "late", {**WEB, "port": 8097})
        becomes(status, ("PortUnavailable", "AddressNotAssigned", 0))
    becomes(status, ("True", "True", 1))
    c.call("DELETE", "Gateway", "late")


def a_status_that_others_have_filled_is_reported(c: Bed) -> None:
    gateway(c, "full", {**WEB, "hostname": "full"})
    route(c, "full", to("a"), at="full")
    conditions = [{"type": f"example.com/C{i}", "status": "True", "reason": "Set", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"} for i in range(8)]
    parents = [{"parentRef": {"name": f"g{i}"}, "controllerName": "example.com/other", "conditions": conditions[:1]} for i in range(32)]
    c.api.patch("httproute", "full/status", {"status": {"parents": parents}})
    c.told("full", "status.parents has no room")
    c.api.patch("gateway", "full/status", {"status": {"conditions": conditions, "listeners": None}})
    c.told("full", "no room for the condition Accepted")
    same((c.call("GET", "Gateway", "full")["status"]["conditions"], len(listeners(c, "full"))), (conditions, 1))
    c.api.patch("gateway", "full/status", {"status": {"conditions": conditions[:1]}})
    c.api.wait_condition("gateway", "full", "Accepted")
    for kind in ("HTTPRoute", "Gateway"):
        c.call("DELETE", kind, "full")


def what_another_controller_says_stays(c: Bed) -> None:
    theirs = {"parentRef": {"name": "foreign"}, "controllerName": "example.com/other",
              "conditions": c.call("GET", "Gateway", "foreign")["status"]["conditions"]}
    c.api.patch("httproute", "split/status", {"status": {"parents": [theirs]}})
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
    c.api.create({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": name, "annotations": {"api-approved.kubernetes.io": "unapproved"}},
        "spec": {"group": GATEWAY, "scope": "Namespaced", "names": {"plural": "httproutes", "kind": "HTTPRoute"}, "versions": [version]}})
    same((c.request("GET", f"/apis/{GATEWAY}/v1/httproutes")[0], who("match")), (404, "a"))
    patched = c.request("PATCH", f"/apis/{GATEWAY}/v1beta1/namespaces/default/httproutes/match",
                        json.dumps({"spec": {"hostnames": ["renamed"], "new": 1}}), content_type="application/merge-patch+json")[2]
    same(json.loads(patched)["spec"]["new"], 1)
    becomes(lambda: who("renamed"), "a")
    c.api.delete("crd", name)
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
     filters_of_a_backend_follow_those_of_its_rule,
     mirrors_get_copies_and_delay_nothing,
     backends_are_verified_as_their_policy_says,
     a_gateway_presents_its_certificate_to_backends,
     clients_need_a_certificate_whatever_name_they_connect_to,
     a_tls_listener_can_terminate,
     a_listener_whose_port_is_taken_says_so,
     a_status_that_others_have_filled_is_reported,
     a_requested_address_must_be_nobody_elses,
     udp_routes_keep_a_flow_with_its_backend,
     settings_for_a_load_balancer_ask_for_a_dedicated_address,
     new_gateways_get_addresses_from_a_pool_and_others_stay,
     tcp_routes_need_a_dedicated_address,
     an_ingress_class_can_have_an_address,
     another_load_balancer_can_provide_the_address,
     what_another_controller_says_stays,
     routes_go_with_their_namespace,
     an_applied_definition_takes_the_place_of_ours)
