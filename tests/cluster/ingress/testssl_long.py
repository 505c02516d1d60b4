#!/usr/bin/env python3
"""testssl.sh finds nothing of severity medium or above in the protocols and ciphers of the API and the ingress."""

import json
import os
import pathlib
import subprocess

import bed
from bed import NODE, Bed, same
from listeners import API, INGRESS, CompanyBed, the_ingress_serves_each_key_type

# Protocols, cipher categories, forward secrecy, the server's preference, and each cipher of each protocol.
CHECKS = ("-p", "-s", "-f", "-P", "-E")
# To learn what its openssl supports, testssl connects to NXCONNECT. The default is a name, and each lookup times out.
SETTINGS = {"TERM": "dumb", "NXCONNECT": "127.0.0.1:0"}
HARMLESS = ("OK", "INFO", "LOW", "DEBUG")


def scan(c: Bed, host: str, port: int) -> None:
    report = pathlib.Path(c.data, f"testssl-{host}.json")
    subprocess.run(["testssl", "--quiet", "--color", "0", "--warnings", "off", "--nodns", "none", "--ip", NODE,
                    "--jsonfile", str(report), *CHECKS, f"{host}:{port}"],
                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, timeout=1500, env={**os.environ, **SETTINGS})
    findings = json.loads(report.read_text())
    offered = {f["id"] for f in findings if f["finding"].startswith("offered")}
    same({"TLS1_2", "TLS1_3"} - offered, set())
    same(any(f["id"].startswith("cipher") and "GCM" in f["finding"] for f in findings), True)
    same([f for f in findings if f["severity"] not in HARMLESS and f["id"] != "engine_problem"], [])


def the_api(c: Bed) -> None:
    scan(c, "kubernetes.test", API)


def the_ingress_with_an_ecdsa_key(c: Bed) -> None:
    scan(c, "p256.corp.test", INGRESS)


def the_ingress_with_an_rsa_key(c: Bed) -> None:
    scan(c, "rsa.corp.test", INGRESS)


bed.main(the_ingress_serves_each_key_type, the_api, the_ingress_with_an_ecdsa_key, the_ingress_with_an_rsa_key,
         make=CompanyBed)
