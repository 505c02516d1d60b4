#!/usr/bin/env python3
"""kube-public/cluster-info: whoever asks reads where the cluster is and what its CA is, and who holds a
bootstrap token can tell by the token's signature that it is so. By hand: tests/cluster/access/cluster_info_test.py
(with build/keelson made)."""
import base64
import hashlib
import hmac
import http.client
import json
import os
import ssl
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster
from control import Control, expect, run
from pods import thing
from waiting import DEADLINE, until

PATH = "/api/v1/namespaces/kube-public/configmaps/cluster-info"


def url64(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=")


def signature(token, text):
    """RFC 7515, appendix F, by Python's own HMAC."""
    name, secret = token.split(".")
    header = url64(b'{"alg":"HS256","kid":"%s"}' % name.encode())
    mac = hmac.new(secret.encode(), header + b"." + url64(text.encode()), hashlib.sha256).digest()
    return (header + b".." + url64(mac)).decode()


def ask(c, path, method="GET", **headers):
    """Without the administrator's certificate."""
    context = ssl.create_default_context(cafile=c.certificates()[2])
    h = http.client.HTTPSConnection("127.0.0.1", c.port, context=context, timeout=DEADLINE)
    h.request(method, path, headers=headers)
    r = h.getresponse()
    out = r.status, r.read()
    h.close()
    return out


def data(c):
    return c.api.get("configmap", "cluster-info", "kube-public")["data"]


def address(c):
    """That of --listen."""
    return f"127.0.0.1:{c.port}"


def make(c, token, *more):
    name, secret = token.split(".")
    c.api.call("POST", "/api/v1/namespaces/kube-system/secrets", thing(
        "Secret", f"bootstrap-token-{name}", type="bootstrap.kubernetes.io/token",
        stringData={"token-id": name, "token-secret": secret, **dict(m.split("=") for m in more)}))


def signed(c, token):
    d = data(c)
    expect(d.get("jws-kubeconfig-" + token[:6]) == signature(token, d["kubeconfig"]), d)


def unsigned(c, token):
    expect("jws-kubeconfig-" + token[:6] not in data(c), "a signature that should not be")


def it_says_where_and_who(c):
    text = until(lambda: data(c)["kubeconfig"])
    with open(c.certificates()[2], "rb") as f:
        expect("certificate-authority-data: " + base64.b64encode(f.read()).decode() in text, text)
    expect(f"server: https://{address(c)}\n" in text, text)
    path = os.path.join(c.data, "info.kubeconfig")
    with open(path, "w") as f:
        f.write(text)
    out = c.k("config", "view", "--kubeconfig", path, "-o", "jsonpath={.clusters[0].cluster.server}")
    expect(out == f"https://{address(c)}", out)


def a_token_reads_it_and_nothing_else(c):
    make(c, "reader.0123456789abcdef", "usage-bootstrap-authentication=true")
    token = {"Authorization": "Bearer reader.0123456789abcdef"}
    status, body = cluster.retry(lambda: ask(c, PATH, **token))
    expect(status == 200 and json.loads(body)["data"] == data(c), body)
    for path in (os.path.dirname(PATH), PATH.replace("cluster-info", "kube-root-ca.crt"), PATH.replace("kube-public", "default")):
        status, body = ask(c, path, **token)
        expect(status == 403, (path, status, body))


def nobody_in_particular_reads_it_and_nothing_else(c):
    status, body = ask(c, PATH)
    expect(status == 200 and json.loads(body)["data"] == data(c), body)
    for path in (os.path.dirname(PATH), PATH.replace("cluster-info", "kube-root-ca.crt"), PATH.replace("kube-public", "default"),
                 PATH + "?watch=1", "/api/v1/namespaces/kube-public"):
        status, body = ask(c, path)
        expect(status in (401, 404), (path, status, body))
    expect(ask(c, PATH, method="DELETE")[0] == 401, "deleted by nobody")
    expect(ask(c, PATH, method="PUT")[0] == 401, "written by nobody")
    expect(ask(c, PATH, Authorization="Bearer reader.fedcba9876543210")[0] == 401, "a wrong token")


def each_token_signs(c):
    make(c, "abcdef.0123456789abcdef", "usage-bootstrap-signing=true")
    make(c, "second.fedcba9876543210", "usage-bootstrap-signing=true")
    for token in ("abcdef.0123456789abcdef", "second.fedcba9876543210"):
        cluster.retry(lambda: signed(c, token))


def only_tokens_for_it_sign(c):
    make(c, "logins.0123456789abcdef", "usage-bootstrap-authentication=true")
    make(c, "passed.0123456789abcdef", "usage-bootstrap-signing=true", "expiration=2001-01-01T00:00:00Z")
    make(c, "behind.0123456789abcdef", "usage-bootstrap-signing=true")
    cluster.retry(lambda: signed(c, "behind.0123456789abcdef"))  # the others were seen before it
    unsigned(c, "logins.")
    unsigned(c, "passed.")


def it_ends_with_the_token(c):
    c.api.delete("secret", "bootstrap-token-second", namespace="kube-system")
    cluster.retry(lambda: unsigned(c, "second."))
    make(c, "sooner.0123456789abcdef", "usage-bootstrap-signing=true")
    cluster.retry(lambda: signed(c, "sooner.0123456789abcdef"))
    soon = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 2))
    c.api.patch("secret", "bootstrap-token-sooner", {"stringData": {"expiration": soon}}, "kube-system")
    cluster.retry(lambda: unsigned(c, "sooner."))
    signed(c, "abcdef.0123456789abcdef")


def what_is_written_is_what_is_signed(c):
    text = data(c)["kubeconfig"].replace(address(c), "keelson.example:6443")
    expect("keelson.example" in text, text)
    c.api.patch("configmap", "cluster-info", {"data": {"kubeconfig": text}}, "kube-public", type="strategic")
    cluster.retry(lambda: expect(data(c)["jws-kubeconfig-abcdef"] == signature("abcdef.0123456789abcdef", text), "signed anew"))


def after_a_restart(c):
    c.stop()
    c.start()
    cluster.retry(lambda: signed(c, "abcdef.0123456789abcdef"))
    cluster.retry(lambda: expect(f"server: https://{address(c)}\n" in data(c)["kubeconfig"], "this machine's address"))


c = Control()
c.start()
run(c, [(f.__name__.replace("_", " "), f) for f in (
    it_says_where_and_who, a_token_reads_it_and_nothing_else, nobody_in_particular_reads_it_and_nothing_else, each_token_signs, only_tokens_for_it_sign, it_ends_with_the_token,
    what_is_written_is_what_is_signed, after_a_restart)])
