"""The one list of checks of the network, each by its effect on packets. tests/cluster/node/network_test.py
runs it on hosts made of namespaces, tests/boot/network_long.py on appliances. Both need root, and take
the names of modules to run only those.

A module has STEPS, a list of (sentence, function of the testbed). It may have PROGRAMS, which go into the
pods' image, and settings(node), which is merged into that node's keelson.yaml. It finds the pods a, b and c,
and no Service or policy; it leaves those pods running. A step that raises hosts.Unsupported is skipped on a
host and fails on an appliance."""

import importlib
import sys
import time
from types import ModuleType
from typing import Callable

import hosts
import peers
import steps
from testbed import PODS, Testbed, merge, pod

MODULES = [
    "links",
    "fallback",
    "on_node",
    "services",
    "service_fields",
    "service_reports",
    "rejected_rules",
    "policies",
    "host_changes",
    "deaths",
    "ingresses",
    "node_balancers",
    "names",
    "bgp",
    "silent_nodes",
    "rebooted",  # from here on node2 has CNI plug-ins
    "leased",  # and node3 no IPv6 address
    "balancers",  # last: it kills a node
]


def configure(h: Testbed, *modules: ModuleType) -> set[str]:
    """Returns the programs for start()."""
    for node, settings in h.settings.items():
        settings["pods"] = {"ipv6_range": "fd00:244::/56"}
        for m in modules:
            merge(settings, m.settings(node) if hasattr(m, "settings") else {})
    return {name for m in modules for name in getattr(m, "PROGRAMS", ())}


def start(h: Testbed, programs: set[str]) -> None:
    peers.write(f"{h.dir}/image.tar", programs)
    h.up()
    for node in h.hosts:
        h.api().wait_condition("node", node, "PodRoutesReady")
    h.load(f"{h.dir}/image.tar")
    h.run(*(pod(name, node) for name, node in PODS.items()))


def tidy(h: Testbed) -> None:
    others = ",".join(f"metadata.name!={name}" for name in ("kubernetes", *PODS, *h.hosts))
    for resource in ("pods", "services", "networkpolicies"):
        h.api().call("DELETE", h.api().resource(resource).path("default"), fieldSelector=others)
    for name in PODS:
        h.api().patch("pod", name, {"metadata": {"labels": {"$patch": "replace", "app": name}}}, type="strategic")


def passes(h: Testbed, name: str, step: Callable[[Testbed], None]) -> bool:
    def check() -> None:
        try:
            step(h)
        except hosts.Unsupported as e:
            raise AssertionError(e) if h.appliance else e
    began = time.monotonic()
    good = bool(steps.attempt(name, check))
    print(f"# {time.monotonic() - began:.1f} s", flush=True)
    return good


def main(testbed: type[Testbed]) -> int:
    hosts.enter_namespace()
    modules = [importlib.import_module(name) for name in sys.argv[1:] or MODULES]
    h, good = testbed(), False
    try:
        good = passes(h, "three nodes on two links run a pod each", lambda h: start(h, configure(h, *modules)))
        for m in modules if good else ():
            if m is not modules[0]:
                tidy(h)
            for name, step in m.STEPS:
                good &= passes(h, name, step)
        if not good:
            h.print_logs()
    finally:
        h.down()
    return 0 if good else 1
