#!/usr/bin/env python3
"""What one changed Ingress or HTTPRoute costs each role, among few and among many. Needs root."""

import os
import pathlib
import shutil
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster", "ingress"))
from bed import Bed, becomes, who  # noqa: E402
from hosts import enter_namespace  # noqa: E402

SIZES, CHANGES, ROLES = (100, 2000), 40, ("control", "node", "ingress")


def put(c: Bed, kind: str, number: int, host: str) -> None:
    if kind == "Ingress":
        c.ingress(f"i{number}", host=host, tls=[{"secretName": "all"}], nginx={"ssl-redirect": "false"})
    else:
        c.put(kind, f"r{number}", spec={"parentRefs": [{"name": "main"}], "hostnames": [host],
                                        "rules": [{"backendRefs": [{"name": "a", "port": 80}]}]})


def of_roles(c: Bed, file: str, word: int) -> list[int]:
    pids = c.roles()
    return [int(pathlib.Path(f"/proc/{pids[role]}/{file}").read_text().split()[word]) for role in ROLES]


def measure(c: Bed, kind: str, had: int, size: int) -> None:
    for n in range(had, size):
        put(c, kind, n, f"{kind.lower()}{n}")
    for n in range(had, size):
        becomes(lambda: who(f"{kind.lower()}{n}"), "a")
    before = of_roles(c, "schedstat", 0)
    for n in range(CHANGES):
        host = f"{kind.lower()}{n}.of{size}"
        put(c, kind, size - 1 - n, host)
        becomes(lambda: who(host), "a")
    cells = [f"{(ns - then) / 1e6 / CHANGES:.1f} ms; {pages / 256:.0f} MB"
             for ns, then, pages in zip(of_roles(c, "schedstat", 0), before, of_roles(c, "statm", 1))]
    print(f"| {kind} among {size:,} |", " | ".join(cells), "|", flush=True)


def main() -> None:
    enter_namespace()
    c = Bed()
    try:
        c.start()
        c.certificate("all", "DNS:all")
        c.put("Gateway", "main", spec={"gatewayClassName": "keelson", "listeners": [{"name": "web", "port": 80, "protocol": "HTTP"}]})
        print("| CPU for a change; resident |", " | ".join(ROLES), "|\n| --- | --- | --- | --- |")
        for had, size in zip((0, *SIZES), SIZES):
            for kind in ("Ingress", "HTTPRoute"):
                measure(c, kind, had, size)
        becomes(lambda: c.call("GET", "Gateway", "main")["status"]["listeners"][0]["attachedRoutes"], SIZES[-1])
    finally:
        c.stop()
        shutil.rmtree(c.data, ignore_errors=True)


main()
