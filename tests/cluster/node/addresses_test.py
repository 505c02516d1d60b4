#!/usr/bin/env python3
"""Three control plane nodes and a worker change their addresses, and nobody helps. addresses_long.py has more
cases. Needs root."""

import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs"))
import hosts  # noqa: E402
import pages  # noqa: E402
from control import expect  # noqa: E402
from site_lan import Site, run  # noqa: E402

PAGE = "docs/operate/address-changes.md"


def found(h: Site) -> None:
    """a cluster forms with only a token"""
    h.found("node2", "node3", "node4")
    h.deploy("node4", "node2")
    h.shell = pages.Shell(h.dir)
    h.shell.env["KUBECONFIG"] = h.current_kubeconfig()


def renumber(h: Site) -> None:
    """after a power cut the whole site is in another subnet"""
    hosts.ip("addr", "flush", "dev", hosts.BRIDGE)
    hosts.ip("addr", "add", "192.0.2.1/24", "dev", hosts.BRIDGE)
    h.power_cut({name: f"192.0.2.{21 + i}" for i, name in enumerate(h.hosts)})
    h.check_control_plane()
    for name in h.hosts:
        h.check_node(name)
    h.check_pods("node4")


def kubeconfig(h: Site) -> None:
    """the administrator's kubeconfig works again as the manual says"""
    h.shell.run(PAGE, "Update your kubeconfig")
    said = h.shell.run(PAGE, "Check the result")
    expect("192.0.2.23:2380" in said and "192.0.2.24" in said, said)
    h.shell.check_all_run("tests/cluster/node/addresses_test.py")


def while_running(h: Site) -> None:
    """a running worker gets a new address, and one of IPv6"""
    h.move("node4", "192.0.2.44")
    h.inside("node4", "ip", "addr", "add", "2001:db8::44/64", "dev", "eth0", "nodad")
    h.check_node("node4", "2001:db8::44")
    h.check_pods("node4", "2001:db8::44")


hosts.enter_namespace()
sys.exit(run((lambda: Site(4, control=3), [found, renumber, kubeconfig, while_running])))
