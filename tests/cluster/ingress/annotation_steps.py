"""Steps of ingress_test.py: restrictions of other controllers, single sign-on, limits, upgrades and the remaining annotations."""

import base64
import contextlib
import hashlib
import http.server
import json
import pathlib
import re
import socket
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from bed import NGINX, NODE, Bed, Echo, ask, becomes, connect, same, who

ELSEWHERE = {"whitelist-source-range": "192.0.2.0/24"}


def handshakes(host: str, trust: str) -> bool:
    with contextlib.suppress(OSError), connect(host, 443, trust):
        return True
    return False


def foreign_restrictions_close_their_routes(c: Bed) -> None:
    c.ingress("f5", notes={"nginx.org/basic-auth-secret": "users"})
    c.ingress("harmless", nginx={"configuration-snippet": 'more_set_headers "X-Frame-Options: deny";'}, notes={"konghq.com/strip-path": "true"})
    c.ingress("tls-only", notes={"traefik.ingress.kubernetes.io/router.entrypoints": "websecure"})
    c.ingress("nul", nginx={"whitelist-source-range": "\0"})
    c.service("plugged", c.backends["b"].port)
    c.put("Service", "plugged", {"konghq.com/plugins": "key-auth"}, spec={"ports": [{"name": "web", "port": 80}]})
    c.ingress("kong", "Prefix / a", "Prefix /b plugged")
    becomes(lambda: [*map(who, ("f5", "harmless", "tls-only", "nul", "kong")), who("kong", "/b")], [503, "a", 308, 503, "a", 503])
    c.told("f5", "basic-auth-secret belongs to another ingress controller, so requests get 503")
    c.told("harmless", "configuration-snippet is not supported, so it is ignored", "strip-path belongs to another")
    c.told("kong", "konghq.com/plugins of Service plugged")
    c.told("f5", "To restrict access, use")
    c.configure()
    c.ingress("denied", nginx={"configuration-snippet": "limit_except GET { deny all; }", "satisfy": "any", "auth-url": "http://a.default/"})
    c.told("denied", "with the directive deny", "satisfy supports only all", "write the host as a.default.svc")
    c.ingress("unclassed", ingressClassName=None, notes={"kubernetes.io/ingress.class": "absent"})
    c.told("unclassed", "IngressClass absent not found")

    pem = c.certificate("passed", "DNS:passed")
    c.serve("passed", pem)
    c.ingress("passed", "Prefix / passed", nginx={"ssl-passthrough": "true"})
    becomes(lambda: who("passed", port=443, trust=pem), "passed")
    c.put("Service", "passed", {"konghq.com/plugins": "key-auth"}, spec={"ports": [{"name": "web", "port": 80}]})
    c.put("Service", "plugged", {"haproxy.org/ssl-redirect": "true"}, spec={"ports": [{"name": "web", "port": 80}]})
    c.ingress("alb", "Prefix / a", "ImplementationSpecific /metrics* hidden", "ImplementationSpecific /p/* passed",
              notes={"alb.ingress.kubernetes.io/actions.hidden": '{"type": "fixed-response"}'})
    becomes(lambda: (handshakes("passed", pem), who("kong", "/b"), [who("alb", path) for path in ("/", "/metrics", "/p/x")]), (False, 308, ["a", 503, 503]))


def restricted_paths_do_not_fall_through_to_an_open_ingress(c: Bed) -> None:
    c.ingress("site", "Prefix / a", "Exact /exact a", "Prefix /private/open a")
    c.ingress("site-pcre", "ImplementationSpecific /admin(?!/help) b", "Prefix /staff b", host="site", nginx={"use-regex": "true", **ELSEWHERE})
    c.ingress("site-glob", "ImplementationSpecific /ops/* b", host="site", nginx=ELSEWHERE)
    c.ingress("site-snippet", "Prefix /own b", host="site",
              nginx={"server-snippet": r"location /private { deny all; } location ~* \.env$ { return 404; } location =/exact { internal; }"})
    wanted = {"/": "a", "/Admin/x": 503, "/staff": 403, "/STAFF/x": 503, "/staffroom": "a", "/ops/x": 503, "/opsx": "a", "/own": "b",
              "/private/x": 503, "/private/open": "a", "/own/x.ENV": 503, "/own/x.env;y": 400, "/exact": 503}
    becomes(lambda: {path: who("site", path) for path in wanted}, wanted)
    c.told("site-snippet", r"restricts (/private, \.env$, /exact)")
    c.told("site-pcre", "requests that it may cover get 503")
    c.put("Secret", "many", stringData={"auth": "".join(f"{'u' * 1000}{n}:{{SHA}}{'A' * 27}=\n" for n in range(1000))})
    c.ingress("site-large", *(f"Prefix /large{n} b" for n in range(30)), host="site", nginx={"auth-type": "basic", "auth-secret": "many"})
    becomes(lambda: who("site", "/large1"), 503)
    c.told("site-large", "exceed 1 MB")


def merged_and_canary_ingresses_bypass_no_restriction(c: Bed) -> None:
    c.ingress("minion", "Prefix / a", "Exact /exact a", notes={"nginx.org/mergeable-ingress-type": "minion"})
    c.ingress("a-canary", "Prefix / b", host="stable", nginx={"canary": "1", "canary-weight": "10"})
    c.ingress("stable", nginx=ELSEWHERE)
    c.told("a-canary", "gets no requests")
    becomes(lambda: (who("minion"), who("stable")), ("a", 403))
    c.ingress("master", rules=[{"host": "minion"}], notes={"nginx.org/mergeable-ingress-type": "master", "nginx.com/jwt-key": "key"})
    becomes(lambda: [who("minion", path) for path in ("/", "/exact", "/.well-known/acme-challenge/x")], [503, 503, "a"])


class Portal(Echo):
    """Admits the cookie session=good, and reports the request that it got in Remote-Name."""

    def do_GET(self) -> None:
        good = "session=good" in self.headers.get("cookie", "")
        self.send_response(200 if good else 401)
        request = {name.lower(): value for name, value in self.headers.items()} | {"line": f"{self.command} {self.path}"}
        for header in (("Set-Cookie", "a=1"), ("Set-Cookie", "b=2"), ("Content-Length", "0"), ("Remote-User", "ann"), ("Remote-Groups", "x"),
                       ("Remote-Groups", "y"), ("X-authentik-username", "ann"), ("Remote-Name", json.dumps(request))):
            self.send_header(*header)
        self.end_headers()

    do_POST = do_GET


def signed_in(host: str, *words: str, path: str = "/", **headers: str) -> list[Any]:
    """Those headers of the request that the portal got."""
    request = json.loads(ask(host, path, {"Cookie": "session=good", **headers})("remote-name"))
    return [request.get(word) for word in words]


def authelia_and_authentik_work_from_another_namespace(c: Bed) -> None:
    c.configure()
    c.put("Namespace", "login")
    server = c.serve("login/portal")
    server.RequestHandlerClass = Portal
    for name in ("my-authelia", "ak-outpost-example"):
        c.service(f"login/{name}", server.port)
    portal, outpost, other = (f"http://{name}.login.svc.cluster.local" for name in ("my-authelia", "ak-outpost-example", "portal"))
    c.ingress("authelia", nginx={"auth-method": "GET", "auth-url": f"{portal}/api/authz/auth-request", "auth-signin": "https://login.test?rm=$request_method",
                                 "auth-response-headers": "Remote-User,Remote-Name,Remote-Groups,Remote-Email"})
    c.ingress("authentik", nginx={"auth-url": f"{outpost}/outpost.goauthentik.io/auth/nginx",
                                  "auth-signin": "https://authentik/outpost.goauthentik.io/start?rd=$scheme://$http_host$escaped_request_uri",
                                  "auth-response-headers": "Set-Cookie,X-authentik-username,X-authentik-email,Authorization,Remote-Name",
                                  "auth-snippet": "proxy_set_header X-Forwarded-Host $http_host;\n"})
    c.ingress("prying", nginx={"auth-url": f"{portal}/api/users"})
    c.ingress("granted", nginx={"auth-url": f"{other}/api/verify"})
    c.told("granted", "create a ReferenceGrant there")
    becomes(lambda: [*map(who, ("authelia", "authentik", "prying", "granted"))], [302, 302, 503, 503])
    c.put("ReferenceGrant", "login/portal", spec={"from": [{"group": "networking.k8s.io", "kind": "Ingress", "namespace": "default"}],
                                                  "to": [{"group": "", "kind": "Service", "name": "portal"}]})
    becomes(lambda: (who("granted"), who("prying")), (401, 503))
    a = ask("authelia", "/x?y", method="POST")
    same((a.headers["location"], a.headers.get_all("set-cookie")), ("https://login.test?rm=POST&rd=http://authelia/x%3Fy", ["a=1", "b=2"]))
    forged = {"Cookie": "session=good", **dict.fromkeys(("Remote-User", "Remote_Email", "X-authentik-email", "Authorization"), "forged")}
    same([*map(ask("authelia", "/", forged), ("remote-user", "remote-groups", "remote_email"))], ["ann", "x, y", ""])
    same(signed_in("authelia", "x-original-url", "x-original-uri", "x-forwarded-for", path="/x"), ["http://authelia/x", "/x", NODE])
    a = ask("authentik", "/", forged)
    same([*map(a, ("x-authentik-username", "x-authentik-email", "authorization")), a.headers.get_all("set-cookie")], ["ann", "", "", ["a=1", "b=2"]])
    same(signed_in("authentik", "x-forwarded-host", "authorization", Authorization="Bearer t"), ["authentik", "Bearer t"])


def auth_requests_have_variables_and_headers(c: Bed) -> None:
    c.serve("portal").RequestHandlerClass = Portal
    c.ingress("vars", nginx={
        "auth-url": "http://portal.default.svc/check/$http_x_team$uri?c=${cookie_session}&a=$arg_a&from=$remote_addr", "auth-method": "POST",
        "auth-response-headers": "Remote-Name", "auth-signin": "https://login.test/", "auth-signin-redirect-param": "next",
        "auth-request-redirect": "/after$is_args$args", "auth-always-set-cookie": "true", "auth-keepalive": "8", "auth-cache-key": "$host",
        "auth-cache-duration": "200 5m", "auth-snippet": 'proxy_set_header Host portal; proxy_set_header X-Group "a b"; proxy_set_header X-Team "";',
        "configuration-snippet": "auth_request_set $user $upstream_http_remote_user; proxy_set_header X-User $user;"})
    c.ingress("lua", nginx={"auth-url": "http://portal.default.svc/", "auth-snippet": "return 200;"})
    becomes(lambda: (ask("vars").headers["location"], who("lua")), ("https://login.test/?next=http://vars/", 503))
    same(signed_in("vars", "line", "host", "x-group", "x-team", "x-auth-request-redirect", path="/p?a=1", **{"X-Team": "r&d", "X-Group": "forged"}),
         [f"POST /check/r%26d/p?c=good&a=1&from={NODE}", "portal", "a b", None, "/after?a=1"])
    same((ask("vars", "/", {"Cookie": "session=good", "X-User": "forged"})("x-user"), who("vars", "/", {"Cookie": "session=good", "X-Team": ".."})), ("ann", 500))
    sets = [json.loads(base64.b64decode(s["data"]["routes"])) for s in c.call("GET", "Secret", "keelson-ingress/")["items"]]
    same([s["routes"][0]["answer"]["status"] for s in sets if s["source"]["name"] == "vars"], [503])  # for nodes of the previous release


def certificates_of_auth_servers_and_backends_are_verified(c: Bed) -> None:
    def trust(secret: str, pem: str) -> None:
        c.put("Secret", secret, stringData={"ca.crt": pathlib.Path(pem).read_text()})
    pem = c.certificate("verified", "DNS:tls-portal.default.svc,DNS:tls-app.default.svc,DNS:alias")
    c.serve("tls-portal", pem).RequestHandlerClass = Portal
    c.serve("tls-app", pem)
    trust("right-ca", pem)
    trust("wrong-ca", c.certificate("unrelated", "DNS:alias"))
    on = {"proxy-ssl-verify": "on", "proxy-ssl-secret": "default/right-ca"}
    auth, app = {"auth-url": "https://tls-portal.default.svc:80/", **on}, {"backend-protocol": "HTTPS", **on}
    cases = {"auth-good": (auth, "a"), "auth-ca": ({**auth, "proxy-ssl-secret": "wrong-ca"}, 500), "auth-name": ({**auth, "proxy-ssl-name": "else"}, 500),
             "auth-secret": ({**auth, "proxy-ssl-secret": "login/right-ca"}, 503), "app-good": (app, "tls-app"),
             "app-alias": ({**app, "proxy-ssl-name": "alias"}, "tls-app"), "app-ca": ({**app, "proxy-ssl-secret": "wrong-ca"}, 502), "app-plain": (on, 503)}
    for name, (notes, _) in cases.items():
        c.ingress(name, "Prefix / " + ("a" if name.startswith("auth") else "tls-app"), nginx=notes)
    becomes(lambda: {name: who(name, "/", {"Cookie": "session=good"}) for name in cases}, {name: case[1] for name, case in cases.items()})


def backends_get_the_client_certificate_of_proxy_ssl_secret(c: Bed) -> None:
    pem, identity = c.certificate("mutual", "DNS:mutual.default.svc"), c.certificate("identity", "DNS:proxy")
    context = c.serve("mutual", pem).socket.context  # type: ignore[attr-defined]
    context.load_verify_locations(identity)
    context.verify_mode = ssl.CERT_REQUIRED
    ca, pair = ({"ca.crt": pathlib.Path(pem).read_text()}, dict.fromkeys(("tls.crt", "tls.key"), pathlib.Path(identity).read_text()))
    c.put("Secret", "only-ca", stringData=ca)
    c.put("Secret", "both", stringData={**ca, **pair})
    cases = {"mutual-on": ("both", "on", "mutual"), "mutual-off": ("identity", "off", "mutual"), "mutual-none": ("only-ca", "on", 502),
             "mutual-missing": ("missing", "off", 502)}
    for name, (secret, verify, _) in cases.items():
        c.ingress(name, "Prefix / mutual", nginx={"backend-protocol": "HTTPS", "proxy-ssl-secret": secret, "proxy-ssl-verify": verify})
    becomes(lambda: {name: who(name) for name in cases}, {name: case[2] for name, case in cases.items()})
    c.told("mutual-missing", "proxy-ssl-secret is ignored: Secret default/missing not found")


def clients_have_rate_limits(c: Bed) -> None:
    c.ingress("rpm", nginx={"limit-rpm": "1", "limit-burst-multiplier": "2", "limit-whitelist": "10.91.0.5"})
    c.ingress("rps", nginx={"limit-rps": "1", "limit-allowlist": "10.91.0.5"})
    becomes(lambda: [who(host, source="10.91.0.5") for host in ("rpm", "rps")], ["a", "a"])
    same([who("rpm") for _ in range(4)] + [who("rpm", source="10.91.0.6")], ["a", "a", "a", 503, "a"])
    same({who(host, source="10.91.0.5") for host in ("rpm", "rps") for _ in range(8)}, {"a"})
    same([who("rps") for _ in range(6)], ["a"] * 6)
    becomes(lambda: who("rps"), 503)


class Switch(Echo):
    """Accepts any upgrade and then echoes a line. At /h2c it switches to that, whatever was offered."""

    def do_GET(self) -> None:
        if "upgrade" not in self.headers:
            return super().do_GET()
        body = b"".join(self.body())
        self.send_response(101)
        self.send_header("Connection", "upgrade")
        self.send_header("Upgrade", "h2c" if self.path == "/h2c" else self.headers["upgrade"])
        self.end_headers()
        self.wfile.write(body + self.rfile.readline())
        self.close_connection = True

    do_POST = do_GET


def upgrade(host: str, protocols: str, path: str = "/", body: str = "") -> tuple[socket.socket, str]:
    """The connection, and the protocol that it has switched to or else the status."""
    s, head = connect(host, first=f"POST {path} HTTP/1.1\r\nHost: {host}\r\nConnection: Upgrade\r\nUpgrade: {protocols}\r\n"
                                  f"Content-Length: {len(body)}\r\n\r\n{body}".encode()), b""
    while not head.endswith(b"\r\n\r\n") and (byte := s.recv(1)):
        head += byte
    switched = re.search(r"\nupgrade: (.*)\r", head.decode())
    return s, switched[1] if switched else head[9:12].decode()


def any_upgrade_passes_unless_it_carries_http(c: Bed) -> None:
    c.serve("switch").RequestHandlerClass = Switch
    c.ingress("switch", "Prefix / switch")
    becomes(lambda: who("switch"), "switch")
    s, protocol = upgrade("switch", "tcp", body="body ")
    s.sendall(b"line\n")
    same((protocol, s.makefile("rb").readline()), ("tcp", b"body line\n"))
    wanted = {"DERP": "DERP", "h2c, own/1.0": "own/1.0", "h2c, WebSocket": "websocket", "H2C": "200", "xh2c": "200", "HTTP/2.0": "200", "TLS/1.2": "200"}
    same({offer: upgrade("switch", offer)[1] for offer in wanted}, wanted)
    same(upgrade("switch", "tcp", "/h2c")[1], "502")


def clients_have_connection_limits(c: Bed) -> None:
    def served(source: str) -> bool:
        with contextlib.suppress(ConnectionError):
            return who("switch", source=source) == "switch"
        return False

    def served_beside_one_more() -> bool:
        kept.append(connect("switch", source="10.91.0.7"))
        return served("10.91.0.7")
    kept: list[socket.socket] = []
    c.ingress("conn", "Prefix / switch", nginx={"limit-connections": "2"})
    becomes(lambda: who("conn"), "switch")
    tunnel, _ = upgrade("conn", "tcp")
    held = ThreadPoolExecutor().submit(who, "conn", "/held")
    becomes(lambda: "GET /held" in c.backends["switch"].asked)
    same((who("conn"), who("conn", source="10.91.0.5")), (503, "switch"))
    tunnel.close()
    becomes(lambda: who("conn"), "switch")
    c.backends["switch"].let_go.set()
    same(held.result(), "switch")

    c.configure(client_connections="2")
    becomes(served_beside_one_more, False)
    same(served("10.91.0.8"), True)
    for s in kept:
        s.close()
    becomes(lambda: served("10.91.0.7"))
    c.configure()
    becomes(lambda: {who("switch", over=s) for s in [connect("switch") for _ in range(3)]}, {"switch"})


def many_cookies_pass_over_http2(c: Bed) -> None:
    cookies = [f"c{n}={n}" for n in range(300)]
    text = subprocess.check_output(["curl", "-sS", "-m", "60", "--http2-prior-knowledge", "-H", "Host: first",
                                    *(word for cookie in cookies for word in ("-H", f"Cookie: {cookie}")), f"http://{NODE}"])
    same(json.loads(text)["cookie"], "; ".join(cookies))


class Late(http.server.BaseHTTPRequestHandler):
    """Never responds."""

    def do_GET(self) -> None:
        getattr(self.server, "asked").append(self.path)
        self.rfile.read()


def retries_and_connecting_have_limits(c: Bed) -> None:
    rude, late = c.serve("rude"), c.serve("silent")
    second = c.serve("silent2")
    late.RequestHandlerClass = second.RequestHandlerClass = Late
    c.service("silents", late.port, second.port)
    c.ingress("tries", "Prefix / rude", nginx={"proxy-next-upstream-tries": "2"})
    c.ingress("once", "Prefix / rude", nginx={"proxy-next-upstream": "off"})
    c.ingress("brief", "Prefix / silents", nginx={"proxy-read-timeout": "1", "proxy-next-upstream-timeout": "1"})
    with socket.create_server((NODE, 0)) as mute:  # never completes a TLS handshake
        c.service("mute", mute.getsockname()[1])
        c.ingress("connect", "Prefix / mute", nginx={"backend-protocol": "HTTPS", "proxy-connect-timeout": "1", "proxy-next-upstream-tries": "1"})
        becomes(lambda: [who(host, f"/{host}") for host in ("tries", "once")], [502, 502])
        becomes(lambda: (who("connect"), who("brief")), (504, 504))
    same((who("tries", "/2"), who("once", "/1"), who("brief", "/1")), (502, 502, 504))
    same((rude.asked.count("GET /2"), rude.asked.count("GET /1"), (late.asked + second.asked).count("/1")), (2, 1, 1))
    sets = [json.loads(base64.b64decode(s["data"]["routes"])) for s in c.call("GET", "Secret", "keelson-ingress/")["items"]]
    same([s["routes"][0]["connectMs"] for s in sets if s["source"]["name"] == "connect"], [1000])


def the_remaining_annotations(c: Bed) -> None:
    c.ingress("cookie", nginx={"affinity": "cookie", "session-cookie-path": "/p", "session-cookie-domain": "w.test", "session-cookie-expires": "9",
                               "session-cookie-samesite": "Lax", "session-cookie-secure": "true"})
    c.ingress("origin", nginx={"enable-cors": "true", "cors-allow-methods": "PUT", "cors-allow-headers": "X-In", "cors-allow-credentials": "false",
                               "cors-expose-headers": "X-Out", "cors-max-age": "7"})
    c.ingress("for-now", nginx={"temporal-redirect": "https://else.test$uri", "temporal-redirect-code": "307"})
    c.ingress("for-good", nginx={"permanent-redirect": "https://else.test", "permanent-redirect-code": "308"})
    c.ingress("allowed", nginx={"allowlist-source-range": "10.91.0.5"})
    c.put("Secret", "map", stringData={"ann": "{SHA}" + base64.b64encode(hashlib.sha1(b"word").digest()).decode()})
    c.ingress("map", nginx={"auth-type": "basic", "auth-secret": "default/map", "auth-secret-type": "auth-map"})
    becomes(lambda: [*map(who, ("cookie", "origin", "for-now", "for-good", "allowed", "map"))], ["a", "a", 307, 308, 403, 401])
    same(ask("cookie").headers["set-cookie"].split("; ", 1)[1], "Path=/p; HttpOnly; Max-Age=9; SameSite=Lax; Domain=w.test; Secure")
    headers = ask("origin", "/", {"Origin": "https://one", "Access-Control-Request-Method": "PUT"}, "OPTIONS").headers
    same([headers[f"access-control-{name}"] for name in ("allow-methods", "allow-headers", "allow-credentials", "expose-headers", "max-age")],
         ["PUT", "X-In", None, "X-Out", "7"])
    same((ask("for-now", "/p?q").headers["location"], who("allowed", source="10.91.0.5")), ("https://else.test/p", "a"))
    same(who("map", "/", {"Authorization": "Basic " + base64.b64encode(b"ann:word").decode()}), "a")


def every_annotation_of_the_manual_has_been_used(c: Bed) -> None:
    page = (pathlib.Path(__file__).resolve().parents[3] / "docs/networking/ingress-annotations.md").read_text()
    table = page.split("## ingress-nginx annotations")[1].split("\n## ")[0]
    listed = {name for cell in re.findall(r"^\| (`.*?) \|", table, re.M) for name in re.findall(r"`([a-z-]+)[`:]", cell)}
    same(len(listed) > 50, True)
    same({name for name in listed if NGINX + name not in c.annotations_used}, set())


STEPS = (foreign_restrictions_close_their_routes,
         restricted_paths_do_not_fall_through_to_an_open_ingress,
         merged_and_canary_ingresses_bypass_no_restriction,
         authelia_and_authentik_work_from_another_namespace,
         auth_requests_have_variables_and_headers,
         certificates_of_auth_servers_and_backends_are_verified,
         backends_get_the_client_certificate_of_proxy_ssl_secret,
         clients_have_rate_limits,
         any_upgrade_passes_unless_it_carries_http,
         clients_have_connection_limits,
         many_cookies_pass_over_http2,
         retries_and_connecting_have_limits,
         the_remaining_annotations,
         every_annotation_of_the_manual_has_been_used)
