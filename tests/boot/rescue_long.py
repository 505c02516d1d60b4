#!/usr/bin/env python3
# timeout: 1500
"""What a node with UEFI keeps of a kernel panic, and the rescue port with a static address in a broken keelson.yaml."""

import json
import re
import sys
from pathlib import Path

from rescue_guest import RESCUE, Guest, cluster, run

import incidents  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402


def inside(g: Guest, script: str) -> str:
    return str(cluster.retry(lambda: g.k("exec", "inspector", "--", "sh", "-c", script), 180))


def a_restarted_journal_loses_and_repeats_nothing(g: Guest) -> None:
    g.prepare()
    g.boot(firmware=True)
    g.wait_ready()
    g.load_images("busybox")
    g.k("create", "--validate=false", "-f", "-", input=json.dumps(pods.pod("inspector", nodeName=None, **pods.INSPECTOR)))
    pods.same(inside(g, "cd /proc/sys/kernel; cat hardlockup_panic softlockup_panic hung_task_panic").split(), ["1", "0", "0"])
    incidents.expect_kill("journal")
    inside(g, "echo before >/host/dev/kmsg; kill -9 $(grep -lx journal /proc/[0-9]*/comm | cut -d/ -f3); echo meanwhile >/host/dev/kmsg")
    inside(g, "grep -q meanwhile /host/state/journal/console.log")
    assert inside(g, r"grep -c '> before$\|> meanwhile$' /host/state/journal/console.log") == "2\n"


def a_panic_is_in_the_log_of_its_boot(g: Guest) -> None:
    inside(g, "grep -q efi_pstore /proc/modules && sync")
    position = len(g.console())
    incidents.expect("Kernel panic")
    inside(g, "(sleep 1; echo c >/host/proc/sysrq-trigger) >/dev/null 2>&1 &")
    g.wait_ready(after=position)
    pods.until(lambda: g.logs("?query=setup"), lambda log: "the kernel crashed at" in log)
    before = g.logs("?query=kernel&boot=-1")
    assert len(re.findall(r"Z error kernel: Kernel panic - not syncing: sysrq", before)) == 1 and "Call Trace" in before, before[-3000:]
    left = inside(g, "mkdir -p /tmp/efi && mount -t efivarfs none /tmp/efi && ls /tmp/efi")
    assert "dump-type" not in left, left


def a_broken_file_keeps_its_static_address_and_the_stored_ca(g: Guest) -> None:
    g.stop()
    g.put_unchecked("name: node1\npods: [\nnetwork:\n  addresses: [10.0.2.77/24]\n  mtuu: 1\n")
    g.boot(address="10.0.2.77")
    g.wait(r"addresses +10\.0\.2\.77")
    g.wait(r"port 10270 +cluster certificate")
    g.shell.run(RESCUE, "2. Connect")
    assert "Kernel panic" in g.shell.script("rescue '/logs/?query=kernel&boot=-2'")


def a_blank_node_without_a_ca_says_so_on_the_console(g: Guest) -> None:
    g.kill()
    g.disk = g.flash("blank")
    g.put_unchecked("join: {token: short}\n")
    g.boot()
    g.wait(r"port 10270 +refusing all certificates")


def a_node_without_a_usable_state_partition_serves_its_log_and_takes_a_file(g: Guest) -> None:
    g.kill()
    g.prepare("broken")
    state = g.disk.partitions()["KEELSON-STATE"]
    g.disk.write(state["start"] * 512, bytes(state["size"] * 512))
    g.boot()
    g.wait("the state partition cannot be repaired")
    g.wait(r"port 10270 +cluster certificate")
    g.wait(r"addresses +10\.0\.2\.15")
    assert " on broken\n" in g.shell.run(RESCUE, "2. Connect")
    assert "the state partition cannot be repaired" in g.shell.script("rescue '/logs/?query=init'")
    g.shell.script("rescue /support-bundle -o bundle.tar.gz; tar -tzf bundle.tar.gz")
    (g.shell.dir / "keelson.yaml").write_text(g.config + "pods: {max_pods: 77}\n")
    assert "the node reboots" in g.shell.run(RESCUE, "4. Replace keelson.yaml")
    g.wait("Keelson: restarting")
    g.kill()
    assert "max_pods: 77" in run("mtype", "-i", f"{g.disk.path}@@1M", "::keelson.yaml")


if __name__ == "__main__":
    guest = Guest(Path(cluster.BUILD, "test-rescue-long"))
    try:
        sys.exit(steps.run([a_restarted_journal_loses_and_repeats_nothing, a_panic_is_in_the_log_of_its_boot,
                            a_broken_file_keeps_its_static_address_and_the_stored_ca,
                            a_blank_node_without_a_ca_says_so_on_the_console,
                            a_node_without_a_usable_state_partition_serves_its_log_and_takes_a_file], guest))
    finally:
        guest.down()
