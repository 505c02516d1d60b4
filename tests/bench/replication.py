#!/usr/bin/env python3
"""What replicated volumes cost three appliances. `replication.py [memory] [speed] [many]` prints the rows, and fails if one
is beyond its limit. ROUNDS and VOLUMES set the size of the last two parts."""

import os
import re
import shutil
import statistics
import sys
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import hosts  # noqa: E402
import layers  # noqa: E402
import pods  # noqa: E402
import replicated  # noqa: E402
from replicated import Volume  # noqa: E402
from waiting import until  # noqa: E402

ROUNDS, VOLUMES = int(os.environ.get("ROUNDS", "9")), int(os.environ.get("VOLUMES", "50"))
PRIMARY, SECONDARY = HOLDERS = "node2", "node3"
FURTHER_VOLUMES, CLAIMS_PER_POD, SETTLE_SECONDS, IDLE_SECONDS, SECONDS = 5, 10, 20, 30, 900
MIN_RATIO, FIRST_MIB, FURTHER_MIB = 0.9, 10, 3
SEQUENTIAL_MIB, SYNCS = 64, 500
BY_HAND = "/host/state/by-hand"
# BusyBox has neither O_DSYNC nor loop devices with direct I/O.
TOOLS = "dd", "losetup"
ATTACH = f"""set -e; mkdir {BY_HAND}; cd {BY_HAND}; fallocate -l 1G data; fallocate -l 1M metadata
setup() {{ chroot /host /system/sbin/drbdsetup-84 "$@"; }}
for loop in 100:data 101:metadata; do
    [ -e /dev/loop${{loop%:*}} ] || mknod /dev/loop${{loop%:*}} b 7 ${{loop%:*}}
    /tools/losetup --direct-io=on /dev/loop${{loop%:*}} ${{loop#*:}}
done
chroot /host /system/sbin/drbdmeta --force - v08 /dev/loop101 flex-external create-md
setup new-resource by-hand; setup new-minor by-hand 1 0; setup attach 1 /dev/loop100 /dev/loop101 flexible
setup connect by-hand ipv4:OWN:7789 ipv4:PEER:7789 --protocol=C"""
PROMOTE = """set -e; until grep -q ' 1: cs:Connected' /proc/drbd; do sleep 1; done
chroot /host /system/sbin/drbdsetup-84 new-current-uuid 1 --clear-bitmap; chroot /host /system/sbin/drbdsetup-84 primary 1
chroot /host /system/sbin/mke2fs -qF -text4 -b4096 -Enodiscard /dev/drbd1
mkdir /by-hand; mount -t ext4 -o noinit_itable /host/dev/drbd1 /by-hand"""
Row = tuple[str, str, bool]  # what, the result, and whether it is within its limit


class Site(replicated.Cluster):
    power_loss = False
    disk_bytes = 20 << 30
    memory_mb = 1024

    def inspector_files(self) -> dict[str, str]:
        programs = {f"tools/{name}": str(shutil.which(name)) for name in TOOLS}
        return {**programs, **{path[1:]: path for path in layers.libraries_of(*programs.values())}}

    def deploy(self, name: str, count: int, size: str, storage_class: str = "replicated") -> list[str]:
        """A Deployment that prefers PRIMARY. Returns its claims."""
        claims = [f"{name}-{i}" for i in range(count)]
        preference = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [PRIMARY]}]}
        pod = pods.pod(name, nodeName=None, volumes=[{"name": c, "persistentVolumeClaim": {"claimName": c}} for c in claims],
                       container={"imagePullPolicy": "IfNotPresent", "volumeMounts": [{"name": c, "mountPath": f"/{c}"} for c in claims]},
                       affinity={"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": preference}]}})
        self.api().apply(*(replicated.claim(c, size, storage_class) for c in claims), replicated.workload("Deployment", pod))
        return claims

    def wait_running(self, node: str, count: int = 1) -> None:
        until(lambda: self.api().list("pods", labelSelector="app!=inspector", fieldSelector=f"spec.nodeName={node},status.phase=Running"),
              lambda running: len(running) == count, SECONDS, pause=1)

    def wait_all_healthy(self) -> None:
        until(lambda: self.api().table("replicatedvolumes").splitlines(), lambda rows: all("Healthy" in row for row in rows), SECONDS, pause=1)

    def stop_pods(self) -> None:
        self.command("kubectl delete deployments --all --cascade=foreground")

    def provide(self, name: str, count: int, storage_class: str = "replicated") -> list[str]:
        """Volumes of 1 GiB, whose pod has ended."""
        claims = self.deploy(name, count, "1Gi", storage_class)
        self.wait_running(PRIMARY)
        self.wait_all_healthy()
        self.stop_pods()
        return claims

    def used_mib(self) -> dict[str, float]:
        """Without the caches that the kernel can reclaim."""
        def sample(node: str) -> float:
            text = self.on(node, "sync; echo 3 >/proc/sys/vm/drop_caches; echo 1 >/proc/sys/vm/stat_refresh; cat /proc/meminfo /proc/zoneinfo")
            kib = {name: int(value) for name, value in re.findall(r"(?m)^(\S+): +(\d+) kB", text)}
            free_in_cpu_lists = 4 * sum(map(int, re.findall(r" count: +(\d+)", text)))
            return (kib["MemTotal"] - free_in_cpu_lists - sum(kib[name] for name in ("MemFree", "Active(file)", "Inactive(file)", "SReclaimable"))) / 1024
        time.sleep(SETTLE_SECONDS)
        return {node: statistics.median(sample(node) for _ in range(3)) for node in HOLDERS}

    def idle_cpu(self) -> str:
        def ticks(node: str) -> tuple[int, int]:
            columns = list(map(int, self.on(node, "head -n 1 /proc/stat").split()[1:9]))
            return columns[3] + columns[4], sum(columns)
        time.sleep(SETTLE_SECONDS)
        before = [ticks(node) for node in HOLDERS]
        time.sleep(IDLE_SECONDS)
        return " and ".join(f"{1 - (b[0] - a[0]) / (b[1] - a[1]):.1%}" for a, b in zip(before, map(ticks, HOLDERS)))


def memory(s: Site) -> Iterator[Row]:
    s.provide("warm-up", 1, "local")
    none = s.used_mib()
    s.provide("first", 1)
    one = s.used_mib()
    s.provide("further", FURTHER_VOLUMES)
    more = s.used_mib()
    for role, node in ("primary", PRIMARY), ("secondary", SECONDARY):
        first, further = one[node] - none[node], (more[node] - one[node]) / FURTHER_VOLUMES
        yield f"memory for a node's first volume, {role}", f"{first:.1f} MiB (limit {FIRST_MIB})", first <= FIRST_MIB
        yield f"memory for each further one of 1 GiB, {role}", f"{further:.1f} MiB (limit {FURTHER_MIB})", further <= FURTHER_MIB


def speed(s: Site) -> Iterator[Row]:
    """The three take turns. Each overwrites a file that the first round, which does not count, has allocated."""
    def seconds(directory: str, options: str) -> float:
        return float(re.findall(r"copied, (\S+) s", s.on(PRIMARY, f"/tools/dd if=/dev/zero of={directory}/file {options}"))[0])
    volume = Volume(s, s.provide("speed", 1)[0])
    pods.same(volume.roles()[:2], HOLDERS)
    for own, peer in HOLDERS, HOLDERS[::-1]:
        s.on(own, ATTACH.replace("OWN", s.host(own).address).replace("PEER", s.host(peer).address))
    s.on(PRIMARY, PROMOTE)
    for what, unit, amount, options in (
            ("sequential writes", "MiB/s", SEQUENTIAL_MIB, f"bs=1M count={SEQUENTIAL_MIB} oflag=direct conv=notrunc,fsync"),
            ("synchronous writes of 4 KiB", "/s", SYNCS, f"bs=4k count={SYNCS} oflag=sync conv=notrunc")):
        rounds = [[amount / seconds(directory, options) for directory in (volume.directory, "/by-hand", BY_HAND)] for _ in range(ROUNDS + 1)]
        ours, by_hand, local = (float(statistics.median(rates)) for rates in zip(*rounds[1:]))
        yield what, (f"{ours:.0f} {unit}: {ours / by_hand:.2f} of DRBD by hand (limit {MIN_RATIO}), "
                     f"{ours / local:.2f} of the disk alone"), ours >= MIN_RATIO * by_hand
    s.on(PRIMARY, "umount /by-hand")
    for node in HOLDERS:
        s.on(node, "chroot /host /system/sbin/drbdsetup-84 down by-hand && /tools/losetup -d /dev/loop100 /dev/loop101")


def many(s: Site) -> Iterator[Row]:
    yield "idle CPU of two nodes without volumes", s.idle_cpu(), True
    count, began = VOLUMES // CLAIMS_PER_POD, time.monotonic()
    for number in range(count):
        s.deploy(f"many{number}", CLAIMS_PER_POD, "20Mi")
    s.wait_running(PRIMARY, count)
    s.wait_all_healthy()
    yield f"{VOLUMES} volumes are created and healthy", f"{time.monotonic() - began:.0f} s", True
    yield "idle CPU of their primary and their secondary", s.idle_cpu(), True
    began = time.monotonic()
    s.power_off(PRIMARY)
    s.wait_running(SECONDARY, count)
    yield "their pods run on the other node after a power cut", f"{time.monotonic() - began:.0f} s", True
    began = time.monotonic()
    s.power_on(PRIMARY)
    s.wait_all_healthy()
    yield "they are healthy after the machine is switched on", f"{time.monotonic() - began:.0f} s", True


def main() -> int:
    hosts.enter_namespace()
    parts, failed = {part.__name__: part for part in (memory, speed, many)}, False
    s = Site()
    try:
        s.boot()
        s.api().apply({**replicated.storage_class("replicated"), "allowedTopologies": [
            {"matchLabelExpressions": [{"key": "kubernetes.io/hostname", "values": HOLDERS}]}]})
        s.api().patch("node", "node1", {"spec": {"unschedulable": True}})
        s.command("kubectl annotate storageclass --all machine.keelson.dev/keep-deleted=false --overwrite")
        for name in sys.argv[1:] or parts:
            for what, result, is_within in parts[name](s):
                print(what, result + " BEYOND THE LIMIT" * (not is_within), sep="\t", flush=True)
                failed |= not is_within
            s.stop_pods()
            s.command("kubectl delete pvc --all")
            until(lambda: s.api().list("replicatedvolumes"), lambda left: not left, SECONDS)
    except Exception:
        s.print_logs()
        raise
    finally:
        s.down()
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
