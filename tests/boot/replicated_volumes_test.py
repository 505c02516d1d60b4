#!/usr/bin/env python3
# guests: 3
"""docs/storage/replicated-volumes.md on three appliances whose disks lose what was not flushed. It prints the times."""

import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import hosts  # noqa: E402
import replicated  # noqa: E402
from ledger import Ledger  # noqa: E402
from pods import same  # noqa: E402
from replicated import ROW_SERVER, ROWS_PORT, Volume  # noqa: E402

SIZE_MIB = 512


class Site(replicated.Cluster):
    volume: Volume
    writes: Ledger
    dead = ""

    def nodes_with_module(self) -> list[str]:
        return [node for node in self.nodes if "drbd" in self.on(node, "cat /proc/modules")]


def only_the_two_nodes_of_a_volume_load_the_module(s: Site) -> None:
    s.boot()
    same(s.nodes_with_module(), [])
    s.follow("1. Create the class")
    s.terminal.check_all_run("tests/boot/replicated_volumes_test.py")
    s.api().apply(replicated.claim("db", f"{SIZE_MIB}Mi"), replicated.workload("StatefulSet", replicated.server("db", ROW_SERVER, ROWS_PORT)))
    s.volume, s.writes = Volume(s, "db"), s.ledger()
    s.volume.wait_healthy()
    same(s.writes.wait_written(count=20), s.volume.roles()[0])
    same(s.nodes_with_module(), sorted(s.volume.roles()[:2]))


def the_pod_of_a_dead_machine_runs_on_the_other_copy_with_all_rows(s: Site) -> None:
    s.dead, secondary, _ = s.volume.roles()
    began = time.monotonic()
    s.power_off(s.dead)
    s.writes.wait_written(secondary)
    print(f"# writes paused for {s.writes.longest_pause(began):.1f} s")
    s.writes.check(s.volume.rows)
    s.volume.wait_phase("Degraded", s.dead)


def the_machine_returns_and_gets_only_the_changed_blocks(s: Site) -> None:
    s.power_on(s.dead)
    s.volume.wait_healthy()
    received_kib = int(s.volume.device(s.dead)["nr"])
    print(f"# {received_kib} KiB were sent")
    assert 0 < received_kib < SIZE_MIB * 1024 // 4, received_kib
    s.writes.wait_written()
    s.writes.check(s.volume.rows)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Site(), [(step.__name__.replace("_", " "), step) for step in (
        only_the_two_nodes_of_a_volume_load_the_module, the_pod_of_a_dead_machine_runs_on_the_other_copy_with_all_rows,
        the_machine_returns_and_gets_only_the_changed_blocks)], keep_going=False))
