#!/usr/bin/python3
"""Certificates from pebble, which runs in the test's own network and checks challenges for real. Needs root."""

import base64
import json
import os
import pathlib
import ssl
import subprocess
import urllib.request

from bed import NODE, OURS, Bed, becomes, is_open, main, same, who
from hosts import die_with_parent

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


main(nothing_is_ordered_without_a_directory,
     a_new_host_gets_https_from_a_trusted_directory,
     a_further_host_gets_in_and_others_secrets_stay,
     a_failed_challenge_is_told_in_the_authoritys_words,
     a_gateway_gets_one_and_it_is_renewed)
