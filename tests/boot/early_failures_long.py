#!/usr/bin/env python3
"""Failures early in a boot, on a guest of slots.py: a panic outside a trial, and trials that the firmware cannot count."""

import os
import re
import sys
from unittest import mock

import slots
from slots import Node

import incidents
from pc import run
from pods import same, until

NOT_COUNTED = "Error opening boot entry|Failed to rename"  # systemd-boot


@incidents.allowed("Kernel panic")
def panic_before_ready(n: Node) -> None:
    """a kernel panic before the node is Ready is logged, and its repetition takes no more room in the firmware"""
    n.stop()
    with mock.patch.dict(os.environ, APPEND=os.environ["APPEND"] + " unknown_nmi_panic loglevel=7 panic=1"):
        n.power_on()
    position = 0
    for _ in range(2):
        position += n.wait(r"virtio_blk .*\[vda\]", after=position).end()
        n.monitor("nmi")
        position += n.wait("Kernel panic", after=position).end()
    assert not re.search(r"boot ms: .*Ready \d+", n.console()[:position]), "the panic came too late"
    n.wait_ready(after=position)
    logs = "/api/v1/nodes/node1/proxy/logs/"
    until(lambda: n.api().text(logs + "?query=setup"), lambda log: "the kernel crashed at" in log)
    before = n.api().text(logs + "?query=kernel&boot=-1")
    assert "Kernel panic - not syncing: NMI" in before, before[-3000:]
    same(n.api().text(logs + "?query=setup").count("the kernel crashed at"), 1)


def activate_uncounted(n: Node, fault: str = "") -> tuple[str, str, int]:
    """The firmware does not rename a read-only file, whereas the node does. Returns the versions and the console's position."""
    old, new = n.stage(fault)
    n.stop()
    run("mattrib", "-i", f"{n.disk.path}@@{n.disk.offset('KEELSON-BOOT')}", "+r", f"::EFI/Linux/keelson-0-{new}.staged")
    n.power_on()
    n.wait_ready()
    position = len(n.console())
    until(n.status, bool)
    n.change(activate=True)
    return old, new, position + n.wait(NOT_COUNTED, after=position).end()


@incidents.allowed("Kernel panic")
def uncounted_rollback(n: Node) -> None:
    """a release that panics before PID 1 boots only once, although the firmware cannot count that on the disk"""
    old, new, position = activate_uncounted(n, "early-panic")
    again = n.wait(f"Keelson {old}\\s|{NOT_COUNTED}", after=position)
    assert old in again[0], "the release is tried again"
    n.wait_ready(after=position)
    n.reaches("RolledBack", "an early kernel panic")
    n.runs(old, other=(new, "Bad"))


def uncounted_upgrade(n: Node) -> None:
    """there, a sound release is confirmed, and boots again with the same EFI variables"""
    old, new, position = activate_uncounted(n)
    n.wait("this release is on trial", after=position)
    n.wait_ready(after=position)
    n.reaches("Confirmed")
    n.stop()
    n.start()
    same(n.wait(r"Keelson (\d\S+)\s")[1], new)
    until(n.status, bool)
    n.runs(new, other=(old, "Good"))


sys.exit(slots.main("early-failures", [panic_before_ready, uncounted_rollback, uncounted_upgrade]))
