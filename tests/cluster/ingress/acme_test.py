#!/usr/bin/env python3
"""Certificates from pebble, which runs in the test's own network and checks challenges for real, and from
acme_server.py, which fails on demand. Needs root."""

import base64
import email.utils
import functools
import json
import os
import pathlib
import ssl
import subprocess
import time
import urllib.request

from acme_server import Authority, problem
from bed import NODE, OURS, Bed, Object, becomes, is_open, main, same, who
import incidents
from hosts import die_with_parent
from waiting import retry

ASKS = {"kubernetes.io/tls-acme": "true"}


def daemon(*words: str) -> None:
    subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, preexec_fn=die_with_parent,
                     env={**os.environ, "PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "15"})


def pebble(c: Bed, port: int, **settings: int) -> tuple[dict[str, str], str]:
    """The settings of a class that uses it, and the file of its root."""
    pem, config, root = c.certificate("pebble", f"IP:{NODE}"), pathlib.Path(c.data, f"{port}.json"), pathlib.Path(c.data, f"{port}.pem")
    config.write_text(json.dumps({"pebble": {"listenAddress": f"{NODE}:{port}", "managementListenAddress": f"{NODE}:{port + 1}",
                                             "certificate": pem, "privateKey": pem, "httpPort": 80, **settings}}))
    daemon("pebble", "-strict", "-config", str(config), "-dnsserver", f"{NODE}:8053")
    becomes(lambda: is_open(port) and is_open(port + 1) and is_open(8053))
    root.write_bytes(urllib.request.urlopen(f"https://{NODE}:{port + 1}/roots/0", context=ssl.create_default_context(cafile=pem)).read())
    trust = subprocess.check_output(["openssl", "x509", "-in", pem], text=True)
    return {"acme_directory": f"https://{NODE}:{port}/dir", "acme_trust": trust, "acme_email": "admin@example.com"}, str(root)


def chain(c: Bed, secret: str) -> bytes:
    return base64.b64decode(c.call("GET", "Secret", secret)["data"]["tls.crt"])


def nothing_is_ordered_without_a_directory(c: Bed) -> None:
    c.ingress("shop.test", notes=ASKS, tls=[{"secretName": "shop"}], nginx={"force-ssl-redirect": "true", "whitelist-source-range": "10.91.0.7"})
    c.told("shop.test", "acme-directory on its class")


def a_new_host_gets_https_from_a_trusted_directory(c: Bed) -> None:
    daemon("pebble-challtestsrv", "-defaultIPv4", NODE, "-defaultIPv6", "", "-http01", "", "-https01", "", "-tlsalpn01", "")
    settings, root = pebble(c, 14000)
    c.configure(acme_directory=settings["acme_directory"])
    c.told("shop.test", "unknown authority")
    c.configure(**settings)
    c.told("shop.test", "has a new certificate")
    becomes(lambda: who("shop.test", port=443, trust=root, source="10.91.0.7"), "a")


def a_further_host_gets_in_and_others_secrets_stay(c: Bed) -> None:
    own = c.certificate("own", "DNS:own.test")
    c.ingress("shop.test", notes=ASKS, tls=[{"secretName": "shop", "hosts": ["shop.test", "www.shop.test", "*.shop.test"]}])
    becomes(lambda: who("www.shop.test", port=443, trust=f"{c.data}/14000.pem"), 404)
    c.told("shop.test", "a wildcard cannot")
    c.ingress("own.test", notes=ASKS, tls=[{"secretName": "own"}, {"secretName": "shop", "hosts": ["rival.test"]}])
    c.told("own.test", "was not created by ACME", "already holds the certificate for the hosts of Ingress/default/shop.test")
    becomes(lambda: who("own.test", port=443, trust=own), "a")


def challenges_bypass_access_control_and_redirects(c: Bed) -> None:
    solver, c.backends["a"].asked = "/.well-known/acme-challenge/", []
    c.put("Secret", "users", stringData={"auth": "ann:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M="})
    guards = {"auth.test": ({"auth-url": "http://rude.default.svc/"}, 500), "basic.test": ({"auth-type": "basic", "auth-secret": "users"}, 401),
              "listed.test": ({"whitelist-source-range": "10.91.0.7"}, 403), "moved.test": ({"permanent-redirect": "https://shop.test/"}, 301)}
    c.serve("rude")
    for host, (nginx, _) in guards.items():
        c.ingress(host, "Prefix / a", f"ImplementationSpecific {solver}one b", nginx=nginx, notes=ASKS if host == "auth.test" else {},
                  tls=[{"secretName": "guarded"}] if host == "auth.test" else [])
    c.ingress("any.test", f"Prefix {solver} b", nginx=guards["listed.test"][0])
    c.told("auth.test", "has a new certificate")
    for host, (_, status) in guards.items():
        becomes(lambda: who(host, solver + "one"), "b")
        same([who(host, solver + path) for path in ("two", "one/more", "one%2Fmore")] + [who(host, solver + "one", method="POST")], [status] * 4)
    becomes(lambda: (who("any.test", solver + "a-B_9"), who("any.test", solver + "a/b")), ("b", 403))
    same(c.backends["a"].asked, [])


def a_failed_challenge_is_told_in_the_authoritys_words(c: Bed) -> None:
    urllib.request.urlopen(f"http://{NODE}:8055/set-servfail", json.dumps({"host": "lost.test"}).encode())
    c.ingress("lost.test", notes=ASKS, tls=[{"secretName": "lost"}])
    c.told("lost.test", "will be retried: lost.test: ", "resolve")


def a_gateway_gets_one_and_it_is_renewed(c: Bed) -> None:
    settings, root = pebble(c, 14002, certificateValidityPeriod=10)
    c.put("GatewayClass", "short", {OURS + k.replace("_", "-"): v for k, v in settings.items()}, spec={"controllerName": "keelson.dev/ingress"})
    c.put("Gateway", "main", ASKS, spec={"gatewayClassName": "short", "listeners": [
        {"name": "tls", "port": 8443, "protocol": "HTTPS", "hostname": "gate.test", "tls": {"certificateRefs": [{"name": "gate"}]}}]})
    becomes(lambda: who("gate.test", port=8443, trust=root), 404)
    first, lasting = chain(c, "gate"), chain(c, "shop")
    becomes(lambda: (chain(c, "gate") != first, who("gate.test", port=8443, trust=root)), (True, 404))
    same(chain(c, "shop"), lasting)
    c.put("Gateway", "odd", ASKS, spec={"gatewayClassName": "short", "listeners": [
        {"name": "tls", "port": 8443, "protocol": "HTTPS", "hostname": "odd.test", "tls": {"certificateRefs": [{"name": "a,Host/b c"}]}}]})
    c.told("odd", "needs a valid name for the Secret")


@functools.cache
def authority(c: Bed) -> Authority:
    pem = c.certificate("authority", f"IP:{NODE}")
    ca = Authority(pem)
    c.put("IngressClass", "mock", {OURS + "acme-directory": ca.url + "directory", OURS + "acme-trust": subprocess.check_output(
        ["openssl", "x509", "-in", pem], text=True)}, spec={"controller": "keelson.dev/ingress"})
    return ca


def order(c: Bed, host: str, name: str = "") -> None:
    c.ingress(name or host, host=host, notes=ASKS, tls=[{"secretName": host}], ingressClassName="mock")


def stored(c: Bed, secret: str) -> Object:
    sets = c.call("GET", "Secret", "keelson-ingress/")["items"]
    states = [json.loads(base64.b64decode(s["data"].get("acme", "e30="))) for s in sets]
    return next((dict(state[secret]) for state in states if secret in state), {})


def retry_after_is_obeyed_at_every_step(c: Bed) -> None:
    ca = authority(c)
    busy = {"newOrder": problem(429, "rateLimited", "2"), "order": (200, {"Retry-After": "2"}, {"status": "processing"}),
            "finalize": problem(503, "serverInternal", "2"), "certificate": problem(503, "serverInternal", "2")}
    for step, response in busy.items():
        ca.faults[f"{step.lower()}.test", step] = [response]
        order(c, f"{step.lower()}.test")
    for step in busy:
        host = f"{step.lower()}.test"
        c.told(host, "has a new certificate")
        first, second = ca.times[host, step][:2]
        same((step, second - first > 1.9, len(ca.orders_of(host))), (step, True, 1))


def orders_and_back_off_survive_a_restart(c: Bed) -> None:
    ca, tomorrow = authority(c), time.time() + 86400
    ca.faults["resumed.test", "certificate"] = [problem(503, "serverInternal", "1")] * 1000
    ca.faults["expired.test", "order"] = [(200, {"Retry-After": "1"}, {"status": "processing"})] * 1000
    ca.faults["limited.test", "newOrder"] = [problem(429, "rateLimited", email.utils.formatdate(tomorrow, usegmt=True))]
    ca.faults["refused.test", "newOrder"] = [problem(400, "rejectedIdentifier")]
    for host in ("limited.test", "refused.test", "expired.test", "resumed.test"):
        order(c, host)
    c.told("limited.test", "test rateLimited", "next attempt at")
    c.told("refused.test", "test rejectedIdentifier")
    becomes(lambda: ("resumed.test", "certificate") in ca.times and ("expired.test", "order") in ca.times)
    order(c, "resumed.test", "a-second-user")
    refused = stored(c, "refused.test")
    same((abs(stored(c, "limited.test")["notBefore"] - tomorrow) < 60, refused["failures"]), (True, 1))
    with ca.lock:
        incidents.kill(c.roles()["control"])
        ca.faults["resumed.test", "certificate"] = []
        ca.faults["expired.test", "order"] = []
        ca.forgotten.extend(ca.orders_of("expired.test"))
    retry(lambda: same(chain(c, "resumed.test"), ca.orders_of("resumed.test")[0].chain))
    becomes(lambda: chain(c, "expired.test") == ca.orders_of("expired.test")[-1].chain)
    same([len(ca.orders_of(host)) for host in ("resumed.test", "expired.test")], [1, 2])
    same((len(ca.times["resumed.test", "finalize"]), len(ca.times["limited.test", "newOrder"])), (1, 1))
    same(min(ca.times["refused.test", "newOrder"][1:], default=refused["notBefore"]) >= refused["notBefore"], True)


def the_authority_can_ask_for_early_renewal(c: Bed) -> None:
    ca, hosts = authority(c), ("early.test", "replaced.test")
    for host in hosts:
        order(c, host)
    for host in hosts:
        becomes(lambda: (host, "renewalInfo") in ca.times)
        same(len(ca.orders_of(host)), 1)
    ca.faults["replaced.test", "newOrder"] = [problem(409, "alreadyReplaced")]
    first = [ca.orders_of(host)[0].cert_id for host in hosts]
    ca.revoked.update(first)
    for host, replaces in zip(hosts, (first[0], "")):
        becomes(lambda: [(o.replaces, o.chain == chain(c, host)) for o in ca.orders_of(host)], [("", False), (replaces, True)])
        becomes(lambda: stored(c, host).get("renewalInfo", {}).get("certificate"), ca.orders_of(host)[1].cert_id)
    same(ca.times["early.test", "renewalInfo"][1] - ca.times["early.test", "renewalInfo"][0] > 9, True)


def stalled_orders_of_one_namespace_leave_a_turn(c: Bed) -> None:
    ca, hosts = authority(c), [f"stalled{n}.test" for n in range(6)]
    c.put("Namespace", "stalled")
    for host in hosts:
        ca.faults[host, "order"] = [(200, {"Retry-After": "2"}, {"status": "processing"})] * 1000
        order(c, host, f"stalled/{host}")
    becomes(lambda: sum(bool(ca.orders_of(host)) for host in hosts) >= 4)
    order(c, "prompt.test")
    c.told("prompt.test", "has a new certificate")


main(nothing_is_ordered_without_a_directory,
     a_new_host_gets_https_from_a_trusted_directory,
     a_further_host_gets_in_and_others_secrets_stay,
     challenges_bypass_access_control_and_redirects,
     a_failed_challenge_is_told_in_the_authoritys_words,
     a_gateway_gets_one_and_it_is_renewed,
     retry_after_is_obeyed_at_every_step,
     orders_and_back_off_survive_a_restart,
     the_authority_can_ask_for_early_renewal,
     stalled_orders_of_one_namespace_leave_a_turn)
