"""tests/fault/deaths_test.c with what only an appliance's kernel is sure to have. `make build/deaths_test` builds it."""

import os
from functools import partial

import cluster
import hosts
from control import expect
from mischief import EXHAUSTIVE
from testbed import Testbed, pod

PROGRAM = os.path.abspath(f"{cluster.BUILD}/deaths_test")
PROGRAMS = [PROGRAM, "ip", "nft", "wg"] if os.path.exists(PROGRAM) else []  # hosts do without
STRIDE = 1 if EXHAUSTIVE else 13


def sweep(subject: str, h: Testbed) -> None:
    if not h.appliance:
        raise hosts.Unsupported("a host's kernel need not have it")
    expect(PROGRAMS, "run make build/deaths_test first")
    rights = {"securityContext": {"privileged": True}, "volumeMounts": [{"name": "modules", "mountPath": "/lib/modules"}]}
    h.run(pod("mortal", "node3", "exec sleep 100000", rights, volumes=[{"name": "modules", "hostPath": {"path": "/lib/modules"}}]))
    said = h.kubectl("node1", "exec", "mortal", "--", "sh", "-c", f'"$0" {STRIDE} {subject} 2>&1; echo status $?', PROGRAM, timeout=600)
    print("".join(f"# {line}\n" for line in said.splitlines()), end="")
    expect(f"ok {subject}" in said and said.endswith("status 0\n"), "see above")


STEPS = [(f"traffic outlasts a death between the netlink steps of {subject}, and all converges", partial(sweep, subject))
         for subject in ("ipvs", "ipip", "gre", "wireguard")]
