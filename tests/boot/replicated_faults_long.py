#!/usr/bin/env python3
# guests: 3
# timeout: 14400
"""The PostgreSQL of docs/storage/replicated-volumes.md writes through seeded faults of three appliances whose disks lose what
was not flushed. After each, no acknowledged row is lost, no two nodes have written at once, and the volume is healthy again.

SEED selects the faults, and FAULTS is the number of the last. FIRST resumes at a number, in a new cluster. Arguments name
the kinds of fault to run instead. It prints how long writes have paused; the simulator bounds that."""

import collections
import contextlib
import io
import os
import random
import socket
import statistics
import sys
import tarfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import hosts  # noqa: E402
import layers  # noqa: E402
import pods  # noqa: E402
import postgres  # noqa: E402
import replicated  # noqa: E402
from ledger import Ledger, Stream  # noqa: E402
from pc import run  # noqa: E402
from pods import same  # noqa: E402
from replicated import Volume  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

SEED, FIRST, FAULTS = (int(os.environ.get(name, default)) for name, default in (("SEED", 1), ("FIRST", 1), ("FAULTS", 100)))
SECONDS = 2 * DEADLINE  # for a boot and a failover
TAKEOVER_SECONDS = 30  # REPLICA_TAKEOVER_MS
SCHEMA = """CREATE TABLE ledger (number int PRIMARY KEY, node text, token int)
CREATE TABLE counter AS SELECT 0 AS last
CREATE EXTENSION amcheck
UPDATE pg_database SET datistemplate = false
DROP DATABASE template0
DROP DATABASE template1
"""
INSERT = """WITH next AS (UPDATE counter SET last = last + 1 RETURNING last)
INSERT INTO ledger SELECT last, current_setting('cluster_name'), {} FROM next RETURNING number, node"""
SETTINGS = ("--unix_socket_directories= --listen_addresses=0.0.0.0 --jit=off --shared_buffers=8MB --max_connections=20 --max_wal_size=8MB "
            "--min_wal_size=2MB --checkpoint_timeout=30s --recovery_init_sync_method=syncfs --cluster_name=$NODE")
# PostgreSQL refuses to start if a power cut has left its lock file empty.
ENTRYPOINT = f"""set -e; [ -d $PGDATA ] || {{ cp -a /initial /data/new; sync -f /data; mv /data/new $PGDATA; sync /data; }}
rm -f $PGDATA/postmaster.pid; exec {postgres.server_in_image()} {SETTINGS}"""


def protocol(stream: Stream) -> Callable[[int], tuple[int, str]]:
    session = postgres.Session(stream)

    def store(token: int) -> tuple[int, str]:
        (number, node), = session.query(INSERT.format(token))
        return int(number), node
    return store


class Site(replicated.Cluster):
    volume: Volume
    writes: Ledger
    primary = secondary = third = ""  # before the present fault

    def __init__(self) -> None:
        super().__init__(data_disk_mib=1280, seed=SEED)
        self.pauses: dict[str, list[float]] = collections.defaultdict(list)
        self.checked = 0  # the number of a row

    def query(self, sql: str) -> list[list[str]]:
        with socket.create_connection((self.host(self.writes.rows[-1].node).address, postgres.PORT), DEADLINE) as s, s.makefile("rwb") as stream:
            return postgres.Session(stream).query(sql)

    def check_rows(self, first: int) -> None:
        self.checked = self.writes.rows[-1].number
        self.writes.check(lambda: {int(number): (node, int(token)) for number, node, token in self.query(
            f"SELECT * FROM ledger WHERE number >= {first}")}, first)
        same(self.query("SELECT count(*) = max(number) AND count(*) = (SELECT last FROM counter) FROM ledger"), [["t"]])

    def wait_written(self, *nodes: str) -> None:
        self.writes.wait_written(*nodes, seconds=SECONDS)

    def pause(self, max_seconds: float) -> None:
        time.sleep(self.random.uniform(0, max_seconds))


def initial_database(directory: Path) -> bytes:
    postgres.initdb(directory, "--data-checksums", "--wal-segsize=1")
    postgres.run_in(directory, "postgres", "--single", "-c", "exit_on_error=on", "postgres", input=SCHEMA)
    (directory / "pg_hba.conf").write_text("host all all all trust\n")
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as archive:
        archive.add(directory, "initial")
    return layer.getvalue()


def pull_image(s: Site) -> str:
    image = s.registry.add("postgres", [layers.busybox(), postgres.image_layer(), initial_database(Path(s.dir, "initial"))], tag="test",
                           Entrypoint=["sh", "-c", ENTRYPOINT], Env=["PATH=/bin:/usr/bin", "PGHOST=127.0.0.1"],
                           User=f"{postgres.NOBODY}:{postgres.NOBODY}", StopSignal="SIGINT")
    container = {"image": image, "imagePullPolicy": "IfNotPresent"}
    s.api().apply(*(pods.pod(node, "true", container=container, nodeName=node, restartPolicy="Never") for node in s.nodes))
    for node in s.nodes:
        until(lambda: s.api().get("pod", node)["status"], lambda status: status["phase"] == "Succeeded", SECONDS)
        s.api().delete("pod", node)
    return image


def start_database(s: Site) -> None:
    """The guide's pod also gets a port on its node, and that node's name."""
    s.boot()
    s.api().apply(replicated.storage_class("replicated", disk="bulk"))
    s.follow("2. Run PostgreSQL", POSTGRES_IMAGE=pull_image(s))
    s.follow("3. Check the copies")
    s.api().patch("statefulset", "postgres", {"spec": {"template": {"spec": {"containers": [{
        "name": "postgres", "env": replicated.NODE_NAME, "ports": [{"containerPort": postgres.PORT, "hostPort": postgres.PORT}]}]}}}}, type="strategic")
    s.volume, s.writes = Volume(s, "data-postgres-0"), s.ledger(postgres.PORT, protocol)
    s.wait_written()
    s.volume.wait_healthy()
    same(s.query("SHOW data_checksums"), [["on"]])


def primary_loses_power_as_in_the_guide(s: Site) -> None:
    s.follow("4. Test the failover", 0)
    s.power_off(s.primary)
    s.wait_written(s.secondary)
    same(s.follow("4. Test the failover", 1).split()[-1], "hello")
    s.power_on(s.primary)


# ---- Each fault is repaired when its function returns. ----
def primary_loses_power(s: Site) -> None:
    s.power_off(s.primary)
    s.wait_written(s.secondary)
    s.power_on(s.primary)


def primary_loses_power_briefly(s: Site) -> None:
    s.power_off(s.primary)
    s.pause(15)
    s.power_on(s.primary)


def secondary_loses_power(s: Site) -> None:
    s.power_off(s.secondary)
    s.wait_written(s.primary)
    s.power_on(s.secondary)


def third_node_loses_power(s: Site) -> None:
    s.power_off(s.third)
    s.wait_written(s.primary)
    s.power_on(s.third)


def all_lose_power(s: Site) -> None:
    s.power_off(*s.nodes)
    for node in s.random.sample(s.nodes, 3):
        s.power_on(node)
        s.pause(2)


def only_the_secondary_returns(s: Site) -> None:
    """Both are off. The volume waits, for longer than a takeover takes."""
    s.power_on(s.secondary)
    s.volume.wait_phase("Waiting", s.primary, SECONDS)
    written = len(s.writes.rows)
    time.sleep(TAKEOVER_SECONDS + 5)
    same((s.volume.record()["status"]["phase"], s.writes.rows[written:]), ("Waiting", []))
    assert "Primary/" not in s.on(s.secondary, "cat /proc/drbd || true")


def both_holders_lose_power(s: Site) -> None:
    s.power_off(s.primary, s.secondary)
    only_the_secondary_returns(s)
    s.power_on(s.primary)


def owner_promotes_the_secondary(s: Site) -> None:
    """A promotion may lose what the secondary has not flushed, so this one has flushed everything."""
    s.power_off(s.primary)
    s.on(s.secondary, "sync")
    s.power_off(s.secondary)
    only_the_secondary_returns(s)
    s.follow("If a volume waits", NODE=s.secondary)
    s.wait_written(s.secondary)
    s.power_on(s.primary)


@contextlib.contextmanager
def partition(s: Site, a: str, b: str | None = None, oneway: bool = False) -> Iterator[None]:
    s.cut(a, b, oneway)
    yield
    s.heal()


def holders_are_partitioned(s: Site) -> None:
    with partition(s, s.primary, s.secondary):
        s.wait_written()
        s.pause(5)


def holders_are_partitioned_one_way(s: Site) -> None:
    sender, receiver = s.random.sample([s.primary, s.secondary], 2)
    with partition(s, sender, receiver, oneway=True):
        s.wait_written()
        s.pause(5)


def primary_is_isolated(s: Site) -> None:
    with partition(s, s.primary, oneway=s.random.random() < 0.3):
        s.wait_written(s.secondary)


def primary_is_isolated_briefly(s: Site) -> None:
    with partition(s, s.primary):
        s.pause(TAKEOVER_SECONDS + 5)


def secondary_is_isolated(s: Site) -> None:
    with partition(s, s.secondary, oneway=s.random.random() < 0.3):
        s.wait_written(s.primary)
        s.pause(5)


def pull_disk(s: Site, node: str, other: str) -> None:
    s.pull_disk(node)
    s.volume.wait_phase("Degraded", node)
    s.wait_written(other)
    s.insert_disk(node)


def disk_of_the_primary_is_pulled(s: Site) -> None:
    pull_disk(s, s.primary, s.secondary)


def disk_of_the_secondary_is_pulled(s: Site) -> None:
    pull_disk(s, s.secondary, s.primary)


def processes_are_killed(s: Site) -> None:
    for node in s.random.sample([s.primary, s.secondary], s.random.randint(1, 2)):
        for role in s.random.sample(["node", "runtime", "control"], s.random.randint(1, 2)):
            s.kill_role(node, role)
    s.pause(5)


def primary_is_drained(s: Site) -> None:
    s.command(f"kubectl drain {s.primary} --ignore-daemonsets --timeout={SECONDS}s")
    s.wait_written(s.secondary)
    s.api().patch("node", s.primary, {"spec": {"unschedulable": None}})


def reboot(s: Site, node: str) -> None:
    s.stop(node)
    s.power_on(node)


def primary_reboots(s: Site) -> None:
    reboot(s, s.primary)


def secondary_reboots(s: Site) -> None:
    reboot(s, s.secondary)


def resynchronization_is_interrupted(s: Site) -> None:
    with partition(s, s.secondary):
        s.wait_written(s.primary)
        s.on(s.primary, f"cd {s.volume.directory} && dd if=/dev/urandom of=ballast bs=1M count=32 conv=fsync")
    s.on(s.secondary, "until grep -q SyncTarget /proc/drbd; do usleep 50000; done")
    node, fault = s.random.choice([s.primary, s.secondary]), s.random.choice(["power", "power", "disk", "network", "runtime"])
    print(f"# then: {fault} of {node}")
    if fault == "power":
        s.power_off(node)
        s.power_on(node)
    elif fault == "disk":
        s.pull_disk(node)
        s.pause(10)
        s.insert_disk(node)
    elif fault == "network":
        with partition(s, node):
            s.pause(15)
    else:
        s.kill_role(node, fault)


Fault = Callable[[Site], None]
# Of each hundred.
SHARES: dict[Fault, int] = {
    primary_loses_power: 10, primary_loses_power_briefly: 5, secondary_loses_power: 8, third_node_loses_power: 3, all_lose_power: 6,
    both_holders_lose_power: 3, owner_promotes_the_secondary: 1, holders_are_partitioned: 7, holders_are_partitioned_one_way: 7,
    primary_is_isolated: 5, primary_is_isolated_briefly: 4, secondary_is_isolated: 6, disk_of_the_primary_is_pulled: 6,
    disk_of_the_secondary_is_pulled: 6, processes_are_killed: 6, primary_is_drained: 5, primary_reboots: 2, secondary_reboots: 2,
    resynchronization_is_interrupted: 8}


def schedule() -> list[Fault]:
    if sys.argv[1:]:
        return [{fault.__name__: fault for fault in SHARES}[name] for name in sys.argv[1:]]
    deck, draw = [fault for fault, share in SHARES.items() for _ in range(share)], random.Random(SEED)
    return [fault for _ in range(0, FAULTS, len(deck)) for fault in draw.sample(deck, len(deck))][:FAULTS]


def survive(s: Site, number: int, fault: Fault) -> None:
    s.random.seed(f"{SEED}/{number}")
    s.primary, s.secondary, s.third = s.volume.roles()
    s.pause(1)
    print(f"# fault {number} at {time.strftime('%T')}: the primary is {s.primary}, the secondary {s.secondary}", flush=True)
    began = time.monotonic()
    fault(s)
    repaired = time.monotonic()
    s.volume.wait_healthy(SECONDS)
    healthy = time.monotonic()
    s.wait_whole()
    s.wait_written()
    s.pauses[fault.__name__].append(s.writes.longest_pause(began))
    print(f"# writes paused for {s.pauses[fault.__name__][-1]:.1f} s; healthy {healthy - repaired:.1f} s after the repair; "
          f"{len(s.writes.rows)} rows, now on {s.writes.rows[-1].node}")
    s.check_rows(s.checked)


def check_everything(s: Site) -> None:
    s.check_rows(0)
    same(run(postgres.client_program("pg_amcheck"), "--heapallindexed", f"--host={s.host(s.writes.rows[-1].node).address}",
             f"--username={postgres.USER}", "postgres", env={**os.environ, "PGSSLMODE": "disable"}), "")
    s.volume.check_copies()


def steps() -> Iterator[tuple[str, Callable[[Site], None]]]:
    yield "PostgreSQL writes to a replicated volume", start_database
    if not sys.argv[1:] and FIRST == 1:
        yield "the guide's row survives a failover", lambda s: survive(s, 0, primary_loses_power_as_in_the_guide)
    faults = schedule()
    for number, fault in list(enumerate(faults, 1))[FIRST - 1:]:
        yield f"SEED={SEED} FIRST={number}: {fault.__name__.replace('_', ' ')}", lambda s: survive(s, number, fault)
        if number % 10 == 0 or number == len(faults):
            yield f"after fault {number}, pg_amcheck and e2fsck find nothing, and the copies are equal", check_everything
    if set(faults[FIRST - 1:]) == set(SHARES) and FIRST == 1:
        yield "all commands of the guide were run", lambda s: s.terminal.check_all_run("tests/boot/replicated_faults_long.py")


def main() -> int:
    hosts.enter_namespace()
    site = Site()
    status = hosts.run(site, steps(), keep_going=False)
    print("# seconds without writes: min, median, max, and the number of faults")
    for name, pauses in sorted(site.pauses.items()):
        print(f"# {name.replace('_', ' '):36} {min(pauses):5.1f} {statistics.median(pauses):5.1f} {max(pauses):5.1f} {len(pauses):3}")
    return status


if __name__ == "__main__":
    sys.exit(main())
