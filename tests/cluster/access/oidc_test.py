#!/usr/bin/env python3
"""ID tokens of an OpenID Connect issuer, a real one over HTTPS: its keys are fetched, its users are let
in with prefixed groups, roles decide what they may, and other tokens are refused."""

import base64
import http.client
import http.server
import json
import os
import re
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
import cluster  # noqa: E402
import incidents  # noqa: E402
from control import Control, expect, run  # noqa: E402
from waiting import DEADLINE  # noqa: E402

HOME = tempfile.TemporaryDirectory(prefix="keelson-oidc-")
PORT = cluster.free_port()
ISSUER = f"https://localhost:{PORT}/realm/"
ELSEWHERE = f"https://127.0.0.1:{PORT}"
SECOND, DOWN = "https://ci.invalid", f"{ELSEWHERE}/down"
OWN = "https://kubernetes.default.svc.cluster.local"


def openssl(*words, data=None):
    r = subprocess.run(["openssl", *words], capture_output=True, input=data, timeout=DEADLINE)
    if r.returncode:
        raise RuntimeError(f"openssl {' '.join(words)}: {r.stderr.decode()}")
    return r.stdout


def home(name):
    return os.path.join(HOME.name, name)


def b64(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def jwk(name, kid):
    modulus = re.search(rb"Modulus=([0-9A-F]+)", openssl("rsa", "-in", home(name), "-noout", "-modulus")).group(1)
    return {"kty": "RSA", "use": "sig", "alg": "RS256", "kid": kid, "n": b64(bytes.fromhex(modulus.decode())), "e": "AQAB"}


def token(key="a.key", kid="a", alg="RS256", **claims):
    body = {"iss": ISSUER, "aud": "kube", "exp": int(time.time()) + 600, "sub": "7", "email": "ann@example.org",
            "groups": ["dev", "system:masters"], **claims}
    head = {"alg": alg, "typ": "JWT", "x5t": "unread", **({"kid": kid} if kid else {})}
    text = b64(json.dumps(head).encode()) + "." + b64(json.dumps({k: v for k, v in body.items() if v is not None}).encode())
    pss = ("-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest") if alg == "PS256" else ()
    return text + "." + b64(openssl("dgst", "-sha256", *pss, "-sign", home(key), data=text.encode()))


KEYS = []
FETCHES = []  # the times at which the keys were requested
BUSY = []  # while it has an element, those requests get 429 with this Retry-After


class Issuer(http.server.BaseHTTPRequestHandler):
    """It serves by the Host header. Its keys are on another host, behind a redirect."""

    def do_GET(self):
        url = f"https://{self.headers['Host']}{self.path}"
        status, headers, body = 200, {}, b""
        if url == ISSUER + ".well-known/openid-configuration":
            body = json.dumps({"issuer": ISSUER, "jwks_uri": f"{ELSEWHERE}/moved"}).encode()
        elif url == f"{ELSEWHERE}/second":
            body = json.dumps({"issuer": SECOND, "jwks_uri": f"{ELSEWHERE}/second-keys"}).encode()
        elif url == f"{ELSEWHERE}/second-keys":
            body = json.dumps({"keys": [jwk("b.key", "a")]}).encode()
        elif url == f"{ELSEWHERE}/moved":
            status, headers = 302, {"Location": "/keys?v=2"}
        elif url == f"{ELSEWHERE}/keys?v=2":
            FETCHES.append(time.time())
            status, headers, body = (429, {"Retry-After": BUSY[0]}, b"") if BUSY else (200, {}, json.dumps({"keys": KEYS}).encode())
        elif url == f"{ELSEWHERE}/groups" and self.headers["Authorization"] == "Bearer secret":
            body = token(groups=["fetched"]).encode()
        elif url == f"{ELSEWHERE}/forged":
            body = token(key="b.key", groups=["fetched"]).encode()
        else:
            status = 401
        self.send_response(status)
        for name, value in {**headers, "Content-Length": str(len(body))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *words):
        pass


def authentication() -> dict:
    with open(home("tls.crt")) as f:
        common = {"certificateAuthority": f.read(), "audiences": ["kube", "deploy"], "audienceMatchPolicy": "MatchAny"}
    issuers = [{"url": SECOND, "discoveryURL": f"{ELSEWHERE}/second"}, {"url": DOWN}, {"url": OWN, "discoveryURL": DOWN}]
    return {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration", "jwt": [{
        "issuer": {**common, **issuer},
        "claimMappings": {"username": {"expression": "'ci:' + claims.sub"}, "groups": {"claim": "groups", "prefix": ""}},
        "userValidationRules": [{"expression": "user.groups.all(g, !g.startsWith('system:'))", "message": "a reserved group"}],
    } for issuer in issuers]}


def start(c):
    for name in ("a.key", "b.key"):
        openssl("genrsa", "-out", home(name), "2048")
    openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2", "-subj", "/CN=localhost",
            "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1", "-keyout", home("tls.key"), "-out", home("tls.crt"))
    a = jwk("a.key", "a")
    KEYS.extend([{**a, "kid": f"old{i}", "x5c": ["A" * 2000], "x5t": "unread"} for i in range(100)])
    KEYS.extend([{**jwk("b.key", "a"), "use": "enc", "alg": "RSA-OAEP"}, {"kty": "OKP", "crv": "Ed25519", "kid": "ed", "x": "AAAA"}, a])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(home("tls.crt"), home("tls.key"))
    server = http.server.ThreadingHTTPServer(("127.0.0.1", PORT), Issuer)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with open(home("tls.crt")) as f:
        ca = f.read().replace("\n", "\n      ")
    config = os.path.join(c.data, "keelson.yaml")
    with open(config, "w") as f:
        f.write(f"api:\n  oidc:\n    issuer: {ISSUER}\n    client_id: kube\n    username_claim: email\n"
                f"    groups_claim: groups\n    ca: |\n      {ca.rstrip()}\n  authentication: {json.dumps(authentication())}\n")
    c.options = ("--config", config)
    c.start()


def ask(c, bearer, *words, check=True):
    ca = c.certificates()[2]
    r = subprocess.run(["kubectl", "--kubeconfig=/dev/null", f"--server=https://127.0.0.1:{c.port}", f"--certificate-authority={ca}",
                        f"--token={bearer}", *words], capture_output=True, text=True, timeout=DEADLINE, stdin=subprocess.DEVNULL,
                       env=c.kubectl_environment())
    if check and r.returncode:
        raise RuntimeError(f"{' '.join(words)}: {r.stdout}{r.stderr}")
    return r.stdout + r.stderr


def users(c):
    out = cluster.retry(lambda: ask(c, token(), "auth", "whoami"))
    for word in ("ann@example.org", "oidc:dev", "oidc:system:masters", "system:authenticated"):
        expect(word in out, out)
    expect("forbidden" in ask(c, token(), "get", "pods", check=False), "no role yet")
    c.k("create", "rolebinding", "dev", "--clusterrole=view", "--group=oidc:dev")
    cluster.retry(lambda: ask(c, token(), "get", "pods"))
    expect("forbidden" in ask(c, token(groups=["other"]), "get", "pods", check=False), "another group")


def strangers(c):
    for name, bearer in (("another key", token(key="b.key")), ("an unknown key", token(key="b.key", kid="b")),
                         ("expired", token(exp=1000)), ("another client", token(aud="other")),
                         ("another issuer", token(iss="https://other")), ("another algorithm", token(alg="none")),
                         ("unverified", token(email_verified=False)), ("no name", token(email=""))):
        out = ask(c, bearer, "get", "pods", check=False)
        expect("Unauthorized" in out or "logged in" in out or "provide credentials" in out, f"{name}: {out}")
        signed = name not in ("another key", "an unknown key", "another algorithm")
        expect(("Warning: the token" in out) == signed, f"{name}: {out}")


def groups_of(c, bearer):
    """Over HTTP/1.1, while kubectl uses HTTP/2. The status if it is a failure."""
    h = http.client.HTTPSConnection("127.0.0.1", c.port, context=ssl.create_default_context(cafile=c.certificates()[2]), timeout=DEADLINE)
    h.request("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", "{}", {"Authorization": f"Bearer {bearer}", "Content-Type": "application/json"})
    r = h.getresponse()
    return json.load(r)["status"]["userInfo"]["groups"][:-1] if r.status < 300 else r.status


def review(c, path, **spec):
    status, _, body = c.request("POST", path, json.dumps({"spec": spec}), content_type="application/json")
    expect(status == 201, body)
    return json.loads(body)["status"]


def token_review(c, bearer, **spec):
    return review(c, "/apis/authentication.k8s.io/v1/tokenreviews", token=bearer, **spec)


def shapes(c):
    for claims in ({"aud": ["account", "kube"], "azp": "kube"}, {"exp": time.time() + 600.5, "nbf": time.time() - 0.5}, {"kid": None},
                   {"groups": "dev"}, {"email_verified": True}, {"alg": "PS256"}, {"realm_access": {"roles": [f"r{i}" for i in range(2000)]}}):
        got = groups_of(c, token(**{"groups": ["dev"], **claims}))
        expect(got == ["oidc:dev"], f"{list(claims)}: {got}")
    got = token_review(c, token(jti="7"), audiences=["other", "https://kubernetes.default.svc.cluster.local"])
    expect(got["user"]["extra"] == {"authentication.kubernetes.io/credential-id": ["JTI=7"]} and len(got["audiences"]) == 1, got)
    expect(not token_review(c, token(), audiences=["other"]).get("authenticated"), "another audience")


def several_issuers(c: Control) -> None:
    for audience in ("kube", "deploy"):
        got = token_review(c, token(key="b.key", iss=SECOND, aud=audience, groups=["dev"]))
        expect(got["user"] == {"username": "ci:7", "groups": ["dev", "system:authenticated"]}, got)
    for bearer, reason in ((token(iss=SECOND, groups=[]), "no key of the issuer"), (token(aud="deploy"), "audiences"),
                           (token(key="b.key", iss=SECOND), "a reserved group"), (token(iss=DOWN), "discovery document")):
        got = token_review(c, bearer)
        expect(reason in got.get("error", ""), got)
    cluster.retry(lambda: expect(DOWN in c.api.text("/problems"), "a warning about the issuer that is down"))
    expect(token_review(c, c.k("create", "token", "default").strip())["authenticated"], "a service account")


def many_groups(c):
    names = [f"{i:08x}-0000-4000-8000-000000000000" for i in range(800)] + ["dev"]
    prefixed, bearer = ["oidc:" + name for name in names], token(groups=names)
    expect(len(bearer) > 40000 and groups_of(c, bearer) == prefixed, len(bearer))
    ask(c, bearer, "get", "pods")
    expect(review(c, "/apis/authorization.k8s.io/v1/subjectaccessreviews", user="ann", groups=prefixed,
                  resourceAttributes={"namespace": "default", "verb": "list", "resource": "pods"})["allowed"], "by the last group")
    larger = token(groups=names * 2)
    expect(token_review(c, larger)["user"]["groups"][:-1] == prefixed * 2, "in a TokenReview")
    expect(groups_of(c, larger) == 431, "as a header")


def distributed_groups(c):
    def pointing(path, **more):
        return token(groups=None, _claim_names={"groups": "src1"}, _claim_sources={"src1": {"endpoint": ELSEWHERE + path, **more}})

    expect(groups_of(c, pointing("/groups", access_token="secret")) == ["oidc:fetched"], "fetched with its access token")
    expect(groups_of(c, pointing("/forged")) == 401, "signed by another key")
    out = ask(c, pointing("/users/7/getMemberObjects"), "get", "pods", check=False)  # as Entra ID's
    expect("distributed claim that cannot be fetched" in out and "401" in out, out)
    out = ask(c, token(groups=None, hasgroups=True), "auth", "whoami")
    expect("the ID token omits your groups" in out and "ann@example.org" in out, out)


def new_keys(c):
    for kid, check in (("b", groups_of), ("c", lambda c, bearer: token_review(c, bearer)["user"]["groups"][:-1])):
        KEYS[:] = [jwk("b.key", kid)]
        got = check(c, token(key="b.key", kid=kid, groups=["dev"]))
        expect(got == ["oidc:dev"], f"the first request with key {kid}: {got}")
    expect(groups_of(c, token()) == 401, "a withdrawn key")
    KEYS[:] = [jwk("a.key", "c")]
    expect(groups_of(c, token(kid="c", groups=[])) == [], "another key with the same ID")


def unknown_keys_are_rate_limited(c):
    bearers, began, before = [token(kid=f"unknown{i}") for i in range(20)], time.time(), len(FETCHES)
    with ThreadPoolExecutor(20) as pool:
        expect(set(pool.map(lambda bearer: groups_of(c, bearer), bearers * 2)) == {401}, "all are refused")
    expect(0 < len(FETCHES) - before <= time.time() - began + 2, f"{len(FETCHES) - before} fetches in {time.time() - began} s")


def issuer_fails(c):
    BUSY.append("600")
    for _ in range(2):
        before, got = len(FETCHES), token_review(c, token(kid="d"))
        expect("key set of the OIDC issuer" in got["error"] and "429" in got["error"], got)
    expect(len(FETCHES) == before, "Retry-After is obeyed")
    expect(groups_of(c, token(kid="c", groups=["dev"])) == ["oidc:dev"], "known keys stay")
    BUSY.clear()
    KEYS[:] = [jwk("a.key", "d")]
    incidents.kill(c.roles()["control"])
    cluster.retry(lambda: ask(c, token(kid="d"), "auth", "whoami"))


run(Control(), (
    ("an issuer is configured", start),
    ("its users act with prefixed groups and what roles allow", users),
    ("any other token is refused", strangers),
    ("tokens of the shapes that issuers document are accepted", shapes),
    ("each issuer of an AuthenticationConfiguration has its own keys and rules", several_issuers),
    ("hundreds of groups pass every limit, and too many are an error", many_groups),
    ("distributed groups are fetched, or the user learns why not", distributed_groups),
    ("a new key works on the first request", new_keys),
    ("unknown keys cause at most one fetch per second", unknown_keys_are_rate_limited),
    ("a failing issuer is reported and its keys are kept", issuer_fails),
))
