#!/usr/bin/env python3
# binary: shipped
# timeout: 5400
"""The full cluster on three members with relists, rollouts and slow disks; then all are killed, and one
runs the last release. FULL_MINUTES (30) and FULL_SCALE (1; at least 0.1) set the size.
The members share the machine's page cache, so the kill loses no written data."""

import contextlib
import os
import re
import shutil
import signal
import statistics
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import control  # noqa: E402
import steps  # noqa: E402
from control import KEELSON, expect  # noqa: E402
from delays import slow_disk  # noqa: E402
from full_cluster import FullCluster, Informers, in_parallel  # noqa: E402
from released_build import last_release_build  # noqa: E402
from replicas_test import Nodes, leader, two_join_by_token  # noqa: E402
from waiting import until  # noqa: E402

MINUTES = float(os.environ.get("FULL_MINUTES", "30"))
FSYNC_SECONDS = 0.7
MIN_ROUNDS = 3
full = FullCluster(float(os.environ.get("FULL_SCALE", "1")))
megabytes: dict[str, list[float]] = {}  # of each member, after each round


def resident_kb(pid: int) -> int:
    return int(re.findall(r"^VmRSS:\s*(\d+)", Path(f"/proc/{pid}/status").read_text(), re.M)[0])


def leader_changes(c: Nodes) -> list[str]:
    return [re.findall(r"^etcd_server_leader_changes_seen_total (\S+)", member.api.text("/metrics"), re.M)[0] for member in c.living()]


def switch(member: control.Control, binary: Path) -> None:
    member.stop()
    os.unlink(member.binary)
    shutil.copy(binary, member.binary)
    member.start()


def the_last_release_forms_the_cluster_and_is_upgraded(c: Nodes) -> None:
    """These members report no version, so the stored format stays one that they can roll back from."""
    control.KEELSON = str(last_release)
    two_join_by_token(c)
    for member in c.living():
        switch(member, Path(KEELSON))
    until(lambda: len({leader(member) for member in c.living()} - {None}) == 1)


def the_cluster_is_filled_without_an_election(c: Nodes) -> None:
    before = leader_changes(c)
    full.load(c.all["a"].api)
    expect(leader_changes(c) == before, "the leader has changed")


def relists_rollouts_and_slow_disks_cause_no_election(c: Nodes) -> None:
    members, before, rounds = c.living(), leader_changes(c), 0
    end = time.monotonic() + 60 * MINUTES
    with contextlib.ExitStack() as stack:
        for member in members:
            stack.enter_context(slow_disk(member.roles()["control"], FSYNC_SECONDS))
        informers = stack.enter_context(contextlib.closing(Informers([member.api for member in members], full.informers)))
        while rounds < MIN_ROUNDS or time.monotonic() < end:
            in_parallel(lambda work: work(), [informers.relist, lambda: full.roll_out(members[rounds % len(members)].api)])
            rounds += 1
            expect(leader_changes(c) == before, f"the leader has changed in round {rounds}")
            for member in members:
                megabytes.setdefault(member.name, []).append(sum(map(resident_kb, member.roles().values())) / 1024)


def memory_is_flat(c: Nodes) -> None:
    """Caches and the watch history fill in the first third. Events stay for an hour."""
    for member in c.living():
        samples = megabytes[member.name]
        third = len(samples) // 3
        middle, last = statistics.median(samples[third:-third]), statistics.median(samples[-third:])
        print(f"# {member.name}: {middle:.0f} MB in the second third of {len(samples)} rounds, {last:.0f} MB in the last")
        expect(last < 1.05 * middle + 16, f"{member.name} grows")


def it_comes_back_after_all_members_are_killed(c: Nodes) -> None:
    members = c.living()
    for pid in [member.roles()["control"] for member in members]:  # so that none sees another go
        os.kill(pid, signal.SIGSTOP)
    for member in members:
        member.kill()
    for member in members:
        member.launch()
    for member in members:
        member.wait_serving()
    for member in members:
        full.check(member.api)


def a_member_is_rolled_back_and_upgraded(c: Nodes) -> None:
    member = next(member for member in c.living() if member.name != leader(member) and member.api is not full.nodes.api)
    for binary in last_release, Path(KEELSON):
        switch(member, binary)
        full.check(member.api)


last_release = last_release_build() / "keelson"
nodes = Nodes()
try:
    failed = steps.run([the_last_release_forms_the_cluster_and_is_upgraded, the_cluster_is_filled_without_an_election,
                        relists_rollouts_and_slow_disks_cause_no_election,
                        memory_is_flat, it_comes_back_after_all_members_are_killed, a_member_is_rolled_back_and_upgraded], nodes)
    for node in nodes.all.values() if failed else []:
        print("".join(f"# {node.name}: {line}\n" for line in node.text().splitlines()[-25:]))
finally:
    full.close()
    for node in nodes.all.values():
        node.down()
sys.exit(failed)
