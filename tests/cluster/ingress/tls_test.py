#!/usr/bin/env python3
"""What the TLS listeners offer to OpenSSL's client. testssl_long.py tries every cipher."""

import json

import bed
from bed import Bed, same
from control import expect
from listeners import API, INGRESS, KUBELET, CompanyBed, issue, s_client, the_ingress_serves_each_key_type

LISTENERS = ((API, "kubernetes"), (KUBELET, "kubelet"), (INGRESS, "p256.corp.test"), (INGRESS, "rsa.corp.test"))


def only_current_protocols_and_ciphers_are_offered(c: Bed) -> None:
    for port, host in LISTENERS:
        for words, wanted in (("-tls1_3", "Cipher is TLS_AES_128_GCM_SHA256"),
                              ("-tls1_3 -groups P-384 -ciphersuites TLS_CHACHA20_POLY1305_SHA256", "Cipher is TLS_CHACHA20"),
                              ("-tls1_2", "AES128-GCM-SHA256"),
                              ("-tls1_1 -cipher ALL:@SECLEVEL=0", "alert protocol version"),
                              ("-tls1_2 -cipher SHA1:CBC:kRSA:kDHE:AESCCM:ARIA:CAMELLIA:eNULL:@SECLEVEL=0", "alert handshake failure")):
            said = s_client(port, host, *words.split())
            expect(wanted in said, f"{host} {words}: {said}")


def the_ingress_resumes_sessions_of_the_same_certificate(c: Bed) -> None:
    session, request = f"{c.data}/session", "GET / HTTP/1.0\r\n\r\n"
    for version in ("-tls1_2", "-tls1_3"):
        s_client(INGRESS, "rsa.corp.test", version, "-sess_out", session, "-ign_eof", request=request)
        same("\nReused," in s_client(INGRESS, "rsa.corp.test", version, "-sess_in", session), True)
        same("\nNew," in s_client(INGRESS, "p256.corp.test", version, "-sess_in", session), True)


def the_api_accepts_a_client_certificate_from_an_intermediate(c: Bed) -> None:
    issue(c, "people", "p384", by="cluster")
    issue(c, "ann", "ed25519", "basicConstraints=CA:FALSE", "extendedKeyUsage=clientAuth", by="people")
    body = json.dumps({"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"})
    request = ("POST /apis/authentication.k8s.io/v1/selfsubjectreviews HTTP/1.1\r\nHost: api\r\nConnection: close\r\n"
               f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}")
    ann = ("-quiet", "-cert", f"{c.data}/ann.crt", "-key", f"{c.data}/ann.key")
    said = s_client(API, "kubernetes", *ann, "-cert_chain", f"{c.data}/people.crt", request=request)
    expect('"username":"ann"' in said and '"corp"' in said, said)
    said = s_client(API, "kubernetes", *ann, request=request)
    expect("HTTP/1.1 401" in said, said)


def the_api_reaches_the_kubelet(c: Bed) -> None:
    node = c.json("nodes")["items"][0]["metadata"]["name"]
    same(c.api.text(f"/api/v1/nodes/{node}/proxy/healthz"), "ok")


bed.main(the_ingress_serves_each_key_type, only_current_protocols_and_ciphers_are_offered,
         the_ingress_resumes_sessions_of_the_same_certificate, the_api_accepts_a_client_certificate_from_an_intermediate,
         the_api_reaches_the_kubelet, make=CompanyBed)
