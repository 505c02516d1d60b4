#!/usr/bin/env python3
"""Ingresses by what clients get: classes, routes, certificates and annotations. Needs root."""

import base64
import http.server
import os
import socket
import ssl
import subprocess

import annotation_steps
from bed import MEGABYTE, NODE, Bed, ask, becomes, connect, is_open, main, same, who
from pods import annotate


def switch_classless(c: Bed, value: str) -> None:
    annotate(c, "namespace", "kube-system", {"keelson.dev/classless-ingress": value})


def others_ingresses_cost_no_process_and_no_port(c: Bed) -> None:
    switch_classless(c, "never")
    c.ingress("foreign", ingressClassName="nginx")
    c.ingress("classless", ingressClassName=None)
    c.told("foreign", "IngressClass nginx not found")
    c.told("classless", "ingressClassName: keelson", "keelson.dev/classless-ingress=auto")
    same(("ingress" in c.roles(), is_open(80), "keelson-ingress" in c.k("get", "namespaces")), (False, False, False))
    same(c.call("GET", "Ingress", "foreign")["status"], {"loadBalancer": {}})


def a_taken_port_is_reported_and_served_once_it_is_free(c: Bed) -> None:
    with socket.create_server(("", 80)):
        c.ingress("first")
        c.told("first", "cannot listen on port 80", "in use")
        becomes(lambda: c.call("GET", "Ingress", "first")["status"], {"loadBalancer": {}})
    becomes(lambda: who("first"), "a")
    becomes(lambda: c.call("GET", "Ingress", "first")["status"], {"loadBalancer": {"ingress": [{"ip": NODE}]}})
    same((who("foreign"), who("classless"), is_open(443)), (404, 404, False))


def the_role_has_no_rights_and_nodes_read_no_other_secrets(c: Bed) -> None:
    with open(f"/proc/{c.roles()['ingress']}/status") as f:
        status = {line.split(":")[0]: line.split()[-1] for line in f}
    same((status["Uid"] != "0", int(status["CapPrm"], 16), status["Seccomp"]), (True, 0, "2"))
    same(c.request("GET", "/api/v1/namespaces/default/secrets", impersonate_user="system:node:n", impersonate_group="system:nodes")[0], 403)


def classes_have_ports_and_one_may_be_the_default(c: Bed) -> None:
    c.put("IngressClass", "nginx", {"ingress.keelson.dev/http-port": "8080", "ingressclass.kubernetes.io/is-default-class": "true"},
          spec={"controller": "keelson.dev/ingress"})
    becomes(lambda: [who(host, port=8080) for host in ("foreign", "classless", "first")], ["a", "a", 404])
    c.call("DELETE", "IngressClass", "nginx")
    becomes(lambda: (is_open(8080), c.call("GET", "Ingress", "foreign")["status"]), (False, {"loadBalancer": {}}))


def a_classless_ingress_yields_to_another_class_unless_the_switch_is_always(c: Bed) -> None:
    switch_classless(c, "auto")
    becomes(lambda: who("classless"), "a")
    c.put("IngressClass", "other", spec={"controller": "example.com/other"})
    becomes(lambda: (who("classless"), c.call("GET", "Ingress", "classless")["status"]), (404, {"loadBalancer": {}}))
    c.told("classless", "left to the controller of IngressClass other")
    switch_classless(c, "always")
    becomes(lambda: who("classless"), "a")
    switch_classless(c, "never")
    becomes(lambda: who("classless"), 404)
    c.call("DELETE", "IngressClass", "other")


def paths_match_by_their_type(c: Bed) -> None:
    c.ingress("paths", "Prefix /foo a", "Exact /foo b", "Prefix /foo/bar/ c", "ImplementationSpecific /st b", "Exact /e/ c")
    wanted = {"/foo": "b", "/foo?x": "b", "/foo/": "a", "/foobar": 404, "/FOO": 404, "/foo/bar": "c", "/foo/bar/x": "c",
              "/foo/barx": "a", "/static": "b", "/e": 404, "/e/": "c", "/x/../%66oo//bar": "c", "/../foo": 400, "/%zz": 400}
    becomes(lambda: {path: who("paths", path) for path in wanted}, wanted)
    same(ask("paths", "/foo/a%2Fb//c?x=%20")("target"), "/foo/a%2Fb//c?x=%20")
    same(ask("paths", "/secret/%2e%2e/foo/a%20b?q")("target"), "/foo/a%20b?q")


def hosts_wildcards_and_the_default_backend(c: Bed) -> None:
    c.ingress("wild", host="*.w.test")
    c.ingress("x.w.test", "Prefix / b")
    c.ingress("any", "Prefix /any b", host="", defaultBackend={"service": {"name": "c", "port": {"name": "web"}}})
    wanted = {"y.w.test": "a", "X.w.Test.:81": "b", "z.y.w.test": "c", "w.test": "c", "paths": "c"}
    becomes(lambda: {host: who(host) for host in wanted}, wanted)
    same((who("other", "/any"), who("other", headers={"Host": "a/b"})), ("b", 400))
    c.call("DELETE", "Ingress", "any")
    becomes(lambda: who("other"), 404)


def a_missing_service_is_named_until_it_comes(c: Bed) -> None:
    c.ingress("early", "Prefix / late")
    c.told("early", "Service default/late not found")
    becomes(lambda: who("early"), 503)
    c.serve("late")
    becomes(lambda: who("early"), "late")


def certificates_go_by_name_and_change_under_open_connections(c: Bed) -> None:
    old, wild = c.certificate("one", "DNS:secure"), c.certificate("wild", "DNS:*.w.test", rsa=True)
    c.ingress("secure", tls=[{"hosts": ["secure"], "secretName": "one"}, {"hosts": ["*.w.test"], "secretName": "wild"}])
    becomes(lambda: (who("secure", port=443, trust=old), who("x.w.test", port=443, trust=wild)), ("a", "b"))
    kept = connect("secure", 443, old)
    same(who("secure", over=kept), "a")
    new = c.certificate("one", "DNS:secure")
    becomes(lambda: who("secure", port=443, trust=new), "a")
    same(ask("secure", over=kept)("x-forwarded-proto"), "https")
    same(b"no certificate for this host" in ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate((NODE, 443))), True)
    c.put("Secret", "broken", data={"tls.crt": c.call("GET", "Secret", "one")["data"]["tls.crt"],
                                    "tls.key": c.call("GET", "Secret", "wild")["data"]["tls.key"]})
    c.ingress("broken", tls=[{"secretName": "broken"}])
    c.told("broken", "its key in tls.key", "does not belong to the certificate")

    def openssl(*words: str) -> bytes:
        return subprocess.run(["openssl", *words], check=True, capture_output=True).stdout
    chain, key, encrypt = openssl("x509", "-in", new), openssl("pkey", "-in", new), ("-aes256", "-passout", "pass:secret")
    for name, certificate, private, cause in (
            ("der", openssl("x509", "-in", new, "-outform", "DER"), key, "no well-formed PEM certificate"),
            ("keyless", chain, chain, "no well-formed PEM private key"),
            ("pkcs8", chain, openssl("pkey", "-in", new, *encrypt), "is encrypted"),
            ("sec1", chain, openssl("pkey", "-in", new, "-traditional", *encrypt), "is encrypted"),
            ("reversed", openssl("x509", "-in", wild) + chain, key, "is not the first")):
        c.put("Secret", name, data={"tls.crt": base64.b64encode(certificate).decode(), "tls.key": base64.b64encode(private).decode()})
        c.ingress(name, tls=[{"secretName": name}])
        c.told(name, cause)


def redirects(c: Bed) -> None:
    def sent(host: str, path: str = "/p?q") -> str:
        a = ask(host, path)
        return f"{a.status} {a.headers['location']}"
    same((sent("secure"), who("secure", "/.well-known/acme-challenge/x")), ("308 https://secure/p?q", "a"))
    c.ingress("plain", "Prefix /plain b", host="secure", nginx={"ssl-redirect": "false"})
    c.ingress("listed", tls=[{"hosts": ["listed"]}])
    becomes(lambda: who("listed"), 308)
    c.ingress("forced", nginx={"force-ssl-redirect": "true"})
    c.ingress("moved", nginx={"permanent-redirect": "https://else.test/x$request_uri", "app-root": "/app"})
    becomes(lambda: (who("secure", "/plain"), sent("forced"), sent("moved"), sent("moved", "/")),
            ("b", "308 https://forced/p?q", "301 https://else.test/x/p?q", "302 /app"))


def rewrite_target(c: Bed) -> None:
    c.ingress("rewrite", "ImplementationSpecific /api(/|$)(.*) a", "Prefix / b", "ImplementationSpecific /(?!x) c",
              nginx={"rewrite-target": "/$2", "upstream-vhost": "inner", "x-forwarded-prefix": "/api"})
    wanted = {"/api": "/", "/API/v1/x?y=1": "/v1/x?y=1", "/api/a%20b%0d%0a%3f": "/a%20b%0D%0A%3F"}
    becomes(lambda: {path: ask("rewrite", path)("target") for path in wanted}, wanted)
    same((who("rewrite", "/apix"), *map(ask("rewrite"), ("host", "x-forwarded-prefix"))), ("b", "inner", "/api"))
    c.told("rewrite", "/(?!x) is ignored")
    c.ingress("loose", "ImplementationSpecific /api(.*) a", nginx={"rewrite-target": "/public/$1"})
    becomes(lambda: (who("loose", "/apix"), who("loose", "/api../private")), ("a", 400))


def a_rewrite_leaves_exact_paths_exact(c: Bed) -> None:
    """kubernetes/ingress-nginx#10020: there it turns all paths of the host into prefixes."""
    c.ingress("shared", "Exact /assets a", nginx={"rewrite-target": "/somewhere"})
    c.ingress("shared2", "Exact /helloworld b", host="shared")
    becomes(lambda: [ask("shared", path)("target") for path in ("/assets", "/helloworld")], ["/somewhere", "/helloworld"])
    same([who("shared", path) for path in ("/assets/hello", "/helloworld/x", "/HELLOWORLD")], [404] * 3)


def body_size_and_timeouts(c: Bed) -> None:
    c.ingress("small", nginx={"proxy-body-size": "1k"})
    c.ingress("quick", nginx={"proxy-read-timeout": "1", "proxy-send-timeout": "1"})
    becomes(lambda: [who("small", method="POST", body=b) for b in (b"x" * 1024, b"x" * 1025, MEGABYTE, [b"x" * 600] * 2)], ["a", 413, 413, 413])
    becomes(lambda: who("quick", "/held", method="POST"), 504)
    same(who("quick", method="POST", body=b"x", headers={"Content-Length": "2"}), 504)


def a_cookie_keeps_its_backend_while_that_is_there(c: Bed) -> None:
    c.service("three", *(c.backends[name].port for name in "abc"))
    c.ingress("sticky", "Prefix / three", nginx={"affinity": "cookie", "session-cookie-name": "route", "session-cookie-max-age": "60"})
    becomes(lambda: {who("sticky") for _ in range(3)}, set("abc"))
    first = ask("sticky")
    cookie, attributes = first.headers["set-cookie"].split("; ", 1)
    same(attributes, "Path=/; HttpOnly; Max-Age=60")
    same({who("sticky", headers={"Cookie": f"x=1; {cookie}"}) for _ in range(6)}, {first.headers["backend"]})
    c.call("DELETE", "EndpointSlice", f"three-{'abc'.index(first.headers['backend'])}")
    becomes(lambda: ask("sticky", headers={"Cookie": cookie}).headers.get("set-cookie", "").startswith("route="))


def basic_auth(c: Bed) -> None:
    def login(user: str, password: str) -> str | int:
        return who("auth", headers={"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()})
    c.ingress("auth", nginx={"auth-type": "basic", "auth-secret": "users", "auth-realm": 'a "b"\r\nc'})
    becomes(lambda: who("auth"), 503)
    password = "with:colon " + os.urandom(9).hex()
    lines = "".join(subprocess.check_output(["htpasswd", f"-nb{kind}", kind, password], text=True) for kind in "mBs25")
    c.put("Secret", "users", stringData={"auth": lines})
    becomes(lambda: ask("auth").headers["www-authenticate"], 'Basic realm="a \\"b\\"  c"')
    same([(login(user, password), login(user, "wrong")) for user in "mBs25"], [("a", 401)] * 5)
    same((login("nobody", password), login("nobody", "")), (401, 401))
    same(ask("auth", headers={"Authorization": "Basic " + base64.b64encode(f"s:{password}".encode()).decode()})("authorization"), "")
    c.put("Secret", "users", stringData={"auth": lines.split("\n", 1)[1]})
    becomes(lambda: login("m", password), 401)


class Doorman(http.server.BaseHTTPRequestHandler):
    """Answers with the status that the cookie names."""

    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        told = f"{self.path} {self.headers['x-original-method']} {self.headers['x-original-url']}"
        self.wfile.write(f"HTTP/1.1 {self.headers.get('cookie', 401)} X\r\nX-User: {told}\r\nSet-Cookie: new\r\nContent-Length: 1\r\n\r\nx".encode())


def another_server_says_who_may_pass(c: Bed) -> None:
    def ask_of(url: str) -> None:
        c.ingress("sso", "Prefix /app a", nginx={"auth-url": url, "auth-signin": "https://$host/start", "auth-response-headers": "X-User, X-Group"})
    c.serve("door").RequestHandlerClass = Doorman
    ask_of("http://door.default.svc.cluster.local/auth")
    becomes(lambda: [who("sso", "/app", {"Cookie": status}) for status in ("202", "401", "403", "302", "broken")], ["a", 302, 403, 500, 500])
    same(ask("sso", "/app?a&b").headers["location"], "https://sso/start?rd=http://sso/app%3Fa%26b")
    a = ask("sso", "/app", {"Cookie": "200", **dict.fromkeys(("X-User", "X_Group", "X-Original-Method"), "forged")}, "POST", MEGABYTE)
    same([a("x-user"), a("x_group"), a("content-length"), a.headers["set-cookie"]], ["/auth POST http://sso/app", "", str(len(MEGABYTE)), "new"])
    c.ingress("public", host="sso")
    ask_of("https://$host/oauth2/auth")
    becomes(lambda: (who("sso"), who("sso", "/app", {"Cookie": "200"})), ("a", 500))
    c.ingress("door", "Prefix /oauth2 door", host="sso")
    becomes(lambda: (who("sso", "/app"), who("sso", "/app", {"Cookie": "200"})), (302, "a"))
    ask_of(f"http://{NODE}:{c.backends['door'].port}")
    c.told("sso", "external-names=true), so requests get 503")
    c.configure(external_names="true")
    becomes(lambda: ask("sso", "/app", {"Cookie": "200"})("x-user"), "/ GET http://sso/app")


def other_origins(c: Bed) -> None:
    c.ingress("cors", nginx={"enable-cors": "true", "cors-allow-origin": "https://one, https://*.w.test"})
    c.ingress("anyone", nginx={"enable-cors": "true", "auth-type": "basic", "auth-secret": "users"})
    origins = ["https://one", "https://x.w.test", "https://one.else", "https://xw.test", "https://x.y.w.test", "http://x.w.test"]
    becomes(lambda: [o for o in origins if ask("cors", "/", {"Origin": o}).headers["access-control-allow-origin"] == o], origins[:2])
    becomes(lambda: who("anyone", method="OPTIONS"), 401)
    a = ask("anyone", "/", {"Origin": "https://one", "Access-Control-Request-Method": "PUT"}, "OPTIONS")
    same((a.status, a.headers["access-control-allow-origin"], "PUT" in a.headers["access-control-allow-methods"]), (204, "*", True))


def source_ranges(c: Bed) -> None:
    c.ingress("guarded", "Prefix /admin b", host="first",
              nginx={"whitelist-source-range": "10.91.0.8/30, fd00::1", "denylist-source-range": "10.91.0.9"})
    becomes(lambda: [who("first", "/admin", source=f"10.91.0.{n}") for n in (7, 8, 9)], [403, "b", 403])
    same({who("first", path, {"X-Forwarded-For": "10.91.0.8"}) for path in ("/admin", "//admin", "/x/../admin", "/%61dmin%2Fx")}, {403})


def what_does_not_work_is_named_and_a_guard_closes_its_route(c: Bed) -> None:
    c.ingress("odd", nginx={"server-snippet": "x", "proxy-body-size": "big"})
    c.ingress("prefix", notes={"ingress.keelson.dev/proxy-read-timeout": "5", "proxy-send-timeout": "5", "ingress.keelson.dev/http-port": "81"})
    c.told("prefix", "http-port has the prefix for an IngressClass",
           *(f"must be written as nginx.ingress.kubernetes.io/proxy-{word}-timeout, so it is ignored" for word in ("read", "send")))
    c.ingress("closed", nginx={"auth-tls-secret": "ca"})
    c.ingress("traefik", "Prefix / a", "ImplementationSpecific /* a", notes={"traefik.ingress.kubernetes.io/router.middlewares": "login"})
    c.told("traefik", "middlewares belongs to another ingress controller, so requests get 503", "/* is matched literally")
    c.ingress("typo", nginx={"whitelist-source-range": "10.0.0.0/33"})
    c.told("odd", "server-snippet is not supported", "proxy-body-size is not a size")
    c.told("closed", "auth-tls-secret is not supported, so requests get 503")
    becomes(lambda: [who(host) for host in ("odd", "closed", "typo")], ["a", 503, 503])


def backends_that_speak_tls(c: Bed) -> None:
    pem = c.certificate("inner", "DNS:through")
    c.serve("tls", pem)
    c.ingress("again", "Prefix / tls", nginx={"backend-protocol": "HTTPS"})
    c.ingress("through", "Prefix / tls", nginx={"ssl-passthrough": "true"})
    becomes(lambda: (who("again"), who("through", port=443, trust=pem)), ("tls", "tls"))


def role_ports_and_keys_go_with_the_last_ingress(c: Bed) -> None:
    c.call("DELETE", "Ingress", "")
    becomes(lambda: ("ingress" in c.roles(), is_open(80), c.call("GET", "Secret", "keelson-ingress/")["items"]), (False, False, []))
    c.ingress("first")
    becomes(lambda: who("first"), "a")


main(others_ingresses_cost_no_process_and_no_port,
     a_taken_port_is_reported_and_served_once_it_is_free,
     the_role_has_no_rights_and_nodes_read_no_other_secrets,
     classes_have_ports_and_one_may_be_the_default,
     a_classless_ingress_yields_to_another_class_unless_the_switch_is_always,
     paths_match_by_their_type,
     hosts_wildcards_and_the_default_backend,
     a_missing_service_is_named_until_it_comes,
     certificates_go_by_name_and_change_under_open_connections,
     redirects,
     rewrite_target,
     a_rewrite_leaves_exact_paths_exact,
     body_size_and_timeouts,
     a_cookie_keeps_its_backend_while_that_is_there,
     basic_auth,
     another_server_says_who_may_pass,
     other_origins,
     source_ranges,
     what_does_not_work_is_named_and_a_guard_closes_its_route,
     backends_that_speak_tls,
     *annotation_steps.STEPS,
     role_ports_and_keys_go_with_the_last_ingress)
