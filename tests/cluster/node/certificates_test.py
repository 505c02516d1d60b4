#!/usr/bin/env python3
"""Projected volumes clusterTrustBundle and podCertificate on a worker. OpenSSL is the signer, with an
Ed25519 authority, and judges the keys and requests that the kubelet makes."""

import base64
import json
import os
import ssl
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from control import expect  # noqa: E402
from pods import Object, apply, boot, get, inside, kubectl, pod, until, wait_event, wait_ready  # noqa: E402
from waiting import DEADLINE  # noqa: E402

SIGNER = "example.com/pods"
KEY_TYPES = {"ED25519": "ED25519", "ECDSAP256": "P-256", "ECDSAP384": "P-384", "ECDSAP521": "P-521",
             "RSA3072": "3072 bit", "RSA4096": "4096 bit"}


def openssl(h: hosts.Hosts, words: str, given: bytes = b"") -> str:
    r = subprocess.run(["openssl", *words.split()], input=given, capture_output=True, cwd=h.dir, timeout=DEADLINE)
    expect(r.returncode == 0, f"openssl {words}: {r.stderr!r}")
    return r.stdout.decode()


def authority(h: hosts.Hosts, name: str) -> str:
    openssl(h, f"req -x509 -newkey ed25519 -nodes -days 20000 -subj /CN={name} -keyout {name}.key -out {name}.crt")
    return openssl(h, f"x509 -in {name}.crt")


def bundle(name: str, pem: str, **labels: str) -> Object:
    return {"apiVersion": "certificates.k8s.io/v1", "kind": "ClusterTrustBundle",
            "metadata": {"name": f"example.com:pods:{name}", "labels": labels},
            "spec": {"signerName": SIGNER, "trustBundle": pem}}


def projected(kind: str, *sources: Object) -> Object:
    return {"projected": {"sources": [{kind: source} for source in sources]}}


def trust_bundles(h: hosts.Hosts) -> None:
    ca, other, late = (authority(h, name) for name in ("ca", "other", "late"))
    apply(h, bundle("a", "a remark\n" + ca, live="yes"), bundle("b", other + ca), pod("trusts", volume=projected(
        "clusterTrustBundle",
        {"path": "named", "name": "example.com:pods:late"},
        {"path": "all", "signerName": SIGNER, "labelSelector": {}},
        {"path": "live", "signerName": SIGNER, "labelSelector": {"matchLabels": {"live": "yes"}}},
        {"path": "none", "signerName": SIGNER, "optional": True})))
    wait_event(h, "trusts", 'clustertrustbundle "example.com:pods:late" not found')
    apply(h, bundle("late", late))
    wait_ready(h, "trusts")
    named, every, live, none, _ = inside(h, "trusts", "for f in named all live none; do cat /v/$f && printf @; done").split("@")
    expect((named, live, none) == (late, ca, ""), f"{named} {live} {none}")
    expect(sorted(every.split()) == sorted((ca + other + late).split()), f"each once: {every}")
    apply(h, bundle("a", other, live="yes"))
    until(lambda: inside(h, "trusts", "cat /v/live"), lambda text: text == other)


def open_requests(h: hosts.Hosts, name: str, count: int) -> list[Object]:
    def read() -> list[Object]:
        found = get(h, "podcertificaterequests", fieldSelector=f"spec.podName={name}")["items"]
        return [r for r in found if not r.get("status", {}).get("conditions")]
    return list(until(read, lambda found: len(found) == count, 200))


def stamp(seconds: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def answer(h: hosts.Hosts, request: Object, verdict: str, **status: str) -> None:
    condition: Object = {"type": verdict, "status": "True", "reason": "Policy", "message": "as the signer says",
                 "lastTransitionTime": stamp(time.time())}
    conditions: Object = {"conditions": [condition]}
    h.api().patch("podcertificaterequest", request["metadata"]["name"] + "/status", {"status": conditions | status})


def issue(h: hosts.Hosts, request: Object, refresh_after: int = 40000) -> str:
    chain = openssl(h, "x509 -req -inform DER -CA ca.crt -CAkey ca.key -days 1 -subj /CN=pod",
                    base64.b64decode(request["spec"]["stubPKCS10Request"]))
    begin, end = (ssl.cert_time_to_seconds(line.split("=")[1])
                  for line in openssl(h, "x509 -noout -dates", chain.encode()).splitlines())
    answer(h, request, "Issued", certificateChain=chain, notBefore=stamp(begin), notAfter=stamp(end),
           beginRefreshAt=stamp(begin + refresh_after))
    return chain


def source(key_type: str, **more: str) -> Object:
    return {"signerName": SIGNER, "keyType": key_type, "credentialBundlePath": key_type, "maxExpirationSeconds": 90000,
            "userAnnotations": {"example.com/type": key_type}, **more}


def expect_pair(h: hosts.Hosts, pem: str) -> None:
    expect(pem.startswith("-----BEGIN PRIVATE KEY-----\n"), "PKCS #8 comes first")
    expect(openssl(h, "pkey -pubout", pem.encode()) == openssl(h, "x509 -noout -pubkey", pem.encode()),
           "the certificate is that of the key")


def every_key_type(h: hosts.Hosts) -> None:
    apply(h, pod("keys", volume=projected("podCertificate", *map(source, KEY_TYPES)), securityContext={"runAsUser": 1000}))
    chains = {r["spec"]["unverifiedUserAnnotations"]["example.com/type"]: issue(h, r)
              for r in open_requests(h, "keys", len(KEY_TYPES))}
    wait_ready(h, "keys")
    for key_type, words in KEY_TYPES.items():
        owner, pem = inside(h, "keys", f"stat -Lc '%a %u' /v/{key_type}; cat /v/{key_type}").split("\n", 1)
        expect(owner == "600 1000" and pem.endswith(chains[key_type]), f"{key_type}: {owner}")
        expect(words in openssl(h, "pkey -check -noout -text_pub", pem.encode()), key_type)
        expect_pair(h, pem)


def renewal(h: hosts.Hosts) -> None:
    def read() -> str:
        return inside(h, "renews", "cd /v/..data; cat key chain")
    apply(h, pod("renews", volume=projected("podCertificate", source("ED25519", keyPath="key", certificateChainPath="chain"))))
    h.api().delete("podcertificaterequest", open_requests(h, "renews", 1)[0]["metadata"]["name"])
    first = issue(h, open_requests(h, "renews", 1)[0], refresh_after=0)
    wait_ready(h, "renews")
    again = open_requests(h, "renews", 1)[0]
    before = read()
    expect(before.endswith(first), "the old one serves meanwhile")
    expect_pair(h, before)
    second = issue(h, again)
    after = until(read, lambda pem: pem.endswith(second))
    expect_pair(h, after)
    expect(after.removesuffix(second) != before.removesuffix(first), "a new key")


def denial(h: hosts.Hosts) -> None:
    apply(h, pod("denied", volume=projected("podCertificate", source("ED25519"))))
    answer(h, open_requests(h, "denied", 1)[0], "Denied")
    wait_event(h, "denied", "was denied: Policy: as the signer says")
    expect(get(h, "pod", "denied")["status"]["phase"] == "Pending", "it does not start")


def what_a_node_may_ask(h: hosts.Hosts) -> None:
    real = get(h, "podcertificaterequests", fieldSelector="spec.podName=denied")["items"][0]
    foreign = "".join(openssl(h, "req -new -key other.key -subj /CN=x").splitlines()[1:-1])
    spoilt = base64.b64encode(base64.b64decode(foreign).replace(b"\x0c\x01x", b"\x0c\x01y")).decode()
    for node, change, words in (("node2", {"stubPKCS10Request": foreign}, "created"),
                                ("node2", {"stubPKCS10Request": spoilt}, "signature is invalid"),
                                ("node1", {"nodeName": "node1"}, "pods that are scheduled on it"),
                                ("node2", {"serviceAccountName": "admin"}, "spec.serviceAccountName must be"),
                                ("node2", {"podUID": "1"}, "spec.podUID must be"),
                                ("node2", {"signerName": "example.com/other"}, "no podCertificate volume")):
        request = {**real, "metadata": {"name": "asked"}, "spec": {**real["spec"], **change}, "status": {}}
        said = kubectl(h, "create", "--dry-run=server", "-f", "-", f"--as=system:node:{node}", "--as-group=system:nodes",
                       input=json.dumps(request), check=False)
        expect(words in said, said)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(2, control=1), [
        ("a control plane and a worker", boot),
        ("trust bundles by name, signer and label are waited for, merged and kept current", trust_bundles),
        ("keys of every type get their certificates", every_key_type),
        ("a deleted request is made again; a certificate is renewed with a new key", renewal),
        ("a denial is told", denial),
        ("a node asks for its own pods only, and as they are", what_a_node_may_ask),
    ]))
