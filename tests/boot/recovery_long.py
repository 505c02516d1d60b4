#!/usr/bin/env python3
# timeout: 900
"""An appliance certifies the recovery.pub on its boot partition, once."""

import os
import re
import subprocess
import sys
from pathlib import Path

from rescue_guest import Guest, cluster

import steps  # noqa: E402


def files_on_the_boot_partition(g: Guest) -> str:
    return subprocess.run(["mdir", "-b", "-i", f"{g.disk.path}@@{g.disk.offset('KEELSON-ESP')}", "::"], check=True, text=True,
                          capture_output=True, env={**os.environ, "MTOOLS_SKIP_CHECK": "1"}).stdout


def the_owner_becomes_an_administrator(g: Guest) -> None:
    g.prepare()
    g.shell.script(f"keelson access prepare-recovery --image {g.disk.path}")
    assert "recovery.pub" in files_on_the_boot_partition(g)
    g.boot()
    g.wait_ready()
    fingerprint = re.findall(r"CA +((?:[0-9A-F]{2}:){15}[0-9A-F]{2})", g.console())[-1]
    server = re.findall(r"server: *(\S+)", Path(g.kubeconfig()).read_text())[0]
    g.shell.script(f"""keelson access recover --server {server} --ca-fingerprint {fingerprint}
                       keelson access issue dave --admin --kubeconfig recovery.kubeconfig
                       keelson logs --rescue 127.0.0.1 keys --kubeconfig dave.kubeconfig >keys.log""")
    assert "certificate for recovery.pub" in (g.shell.dir / "keys.log").read_text()


def it_leaves_an_event_and_no_file(g: Guest) -> None:
    def check() -> None:
        assert "AccessRecovered" in g.k("get", "events")
        assert "recovery.pub" not in files_on_the_boot_partition(g)
    cluster.retry(check, 120)


if __name__ == "__main__":
    guest = Guest(Path(cluster.BUILD, "test-recovery"))
    try:
        sys.exit(steps.run([the_owner_becomes_an_administrator, it_leaves_an_event_and_no_file], guest))
    finally:
        guest.down()
