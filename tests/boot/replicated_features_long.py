#!/usr/bin/env python3
# guests: 3
# timeout: 5400
"""What local volumes can do, on replicated ones, and what docs/storage/replicated-volumes.md promises beside the failover.
Arguments select steps by their keys in STEPS. Each has its own claims, and leaves three running appliances."""

import contextlib
import os
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import beds  # noqa: E402
import hosts  # noqa: E402
import pods  # noqa: E402
import replicated  # noqa: E402
import s3  # noqa: E402
import s3_directory  # noqa: E402
import stolen_disk  # noqa: E402
from ledger import Ledger  # noqa: E402
from pc import MIB  # noqa: E402
from pods import same, thing  # noqa: E402
from replicated import ROW_SERVER, ROWS_PORT, Cluster, Volume  # noqa: E402
from volume_backups import BACKUPS, FILL, LIST, NEVER, VERSION, Shop  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

SECONDS = 4 * DEADLINE
WIREGUARD_PORT = 51871


def start(c: Cluster, name: str, node: str = "") -> None:
    """A pod with the claim of its name at /v."""
    c.api().apply(pods.pod(name, volume={"persistentVolumeClaim": {"claimName": name}}, nodeName=None,
                           nodeSelector={"kubernetes.io/hostname": node} if node else {}))
    c.api().wait_condition("pod", name, seconds=SECONDS)


def stop(c: Cluster, name: str) -> None:
    c.api().delete("pod", name)


def create(c: Cluster, name: str, size: str = "20Mi", storage_class: str = "replicated") -> Volume:
    """With a pod."""
    c.api().apply(replicated.claim(name, size, storage_class))
    start(c, name)
    volume = Volume(c, name)
    volume.wait_healthy()
    return volume


def move(c: Cluster, name: str, volume: Volume) -> None:
    """Its pod, to the secondary."""
    secondary = volume.roles()[1]
    stop(c, name)
    start(c, name, secondary)
    volume.wait_healthy()
    same(volume.roles()[0], secondary)


def fill(c: Cluster, name: str) -> str:
    return pods.inside(c, name, f"({FILL}) 2>/dev/null && {LIST}")


def write(c: Cluster, name: str, mib: int) -> str:
    """What dd says."""
    return pods.inside(c, name, f"dd if=/dev/zero of=/v/fill bs=1M count={mib} conv=fsync 2>&1; rm /v/fill")


@contextlib.contextmanager
def writing(c: Cluster, kind: str, name: str) -> Iterator[tuple[Volume, Ledger]]:
    """No acknowledged row may be lost in the block."""
    c.api().apply(replicated.claim(name, "20Mi"), replicated.workload(kind, replicated.server(name, ROW_SERVER, ROWS_PORT)))
    volume, writes = Volume(c, name), c.ledger()
    try:
        volume.wait_healthy()
        writes.wait_written()
        yield volume, writes
        volume.wait_healthy(SECONDS)
        writes.wait_written()
        writes.check(volume.rows)
    finally:
        writes.stop()


@contextlib.contextmanager
def capture(c: Cluster) -> Iterator[Path]:
    """Of all that passes between the nodes."""
    path = Path(c.dir, "packets")
    with path.open("wb") as out, subprocess.Popen(["tcpdump", "-Z", "root", "--immediate-mode", "-B", "65536", "-i", hosts.BRIDGE, "-w", "-"],
                                                  stdout=out, stderr=subprocess.PIPE) as tcpdump:
        try:
            assert tcpdump.stderr and b"listening" in tcpdump.stderr.readline()
            yield path
        finally:
            tcpdump.terminate()
            tcpdump.communicate()


def captured_bytes(path: Path, expression: str) -> int:
    with path.open("rb") as packets:
        return len(subprocess.run(["tcpdump", "-Z", "root", "-r", "-", "-w", "-", expression], stdin=packets, capture_output=True, check=True).stdout) - 24


def write_marker(c: Cluster, name: str) -> bytes:
    """A megabyte of a text that no request has."""
    pods.inside(c, name, f"w={name}; yes marker-of-$w | dd of=/v/marker-of-$w bs=1M count=1 iflag=fullblock conv=fsync && sync")
    return f"marker-of-{name}".encode()


def a_volume_has_its_size_on_either_node(c: Cluster) -> None:
    volume = create(c, "limited")
    for _ in range(2):
        assert "uota exceeded" in write(c, "limited", 22)
        assert "18+0 records out" in write(c, "limited", 18)
        same(pods.inside(c, "limited", "df -Pm /v").splitlines()[1].split()[1], "20")
        move(c, "limited", volume)


def a_volume_is_expanded_under_writes(c: Cluster) -> None:
    with writing(c, "StatefulSet", "growing") as (volume, writes):
        c.api().patch("pvc", "growing", {"spec": {"resources": {"requests": {"storage": "160Mi"}}}})
        until(lambda: c.api().get("pvc", "growing")["status"], lambda status: status["capacity"]["storage"] == "160Mi", SECONDS)
        until(lambda: pods.inside(c, "growing-0", "df -Pm /v").splitlines()[1].split()[1], lambda mib: mib == "160")
        assert "150+0 records out" in write(c, "growing-0", 150)
        same(c.api().get("pod", "growing-0")["status"]["containerStatuses"][0]["restartCount"], 0)
    volume.check_copies()


def an_export_is_imported_over_a_volume_that_is_more_than_half_full(c: Cluster) -> None:
    volume = create(c, "archived", "100Mi")
    pods.inside(c, "archived", "dd if=/dev/urandom of=/v/large bs=1M count=60")
    files = fill(c, "archived")
    c.command("keelson volume export archived archived.tar --consistent")
    pods.inside(c, "archived", "rm /v/top; echo new >/v/new")
    stop(c, "archived")
    c.command("keelson volume import archived archived.tar --yes")
    volume.wait_healthy()
    start(c, "archived", volume.roles()[1])
    same(pods.inside(c, "archived", LIST), files)
    assert "uota exceeded" in write(c, "archived", 45)


def a_backup_is_restored_and_undone_on_the_other_node(c: Cluster) -> None:
    bucket = {"endpoint": s3_directory.Server(Path(c.dir, "s3"), s3.OUTSIDE).endpoint, "bucket": "backups", "secretName": "s3", "allowPlain": True}
    shop = Shop(c.api(), c.binary, c.steady_kubeconfig())
    volume = create(c, "saved")
    saved = fill(c, "saved")
    c.api().apply({**thing("Secret", "s3", stringData={"AWS_ACCESS_KEY_ID": s3.KEY_ID, "AWS_SECRET_ACCESS_KEY": s3.SECRET_KEY}),
                   "metadata": {"name": "s3", "namespace": "kube-system"}},
                  thing("Backup", "daily", VERSION, spec={"schedule": NEVER, "plain": True, "s3": bucket, "volumes": {}}))
    shop.back_up("daily", "saved", seconds=SECONDS)
    changed = pods.inside(c, "saved", f"rm -r /v/top /v/a; echo new >/v/new; {LIST}")
    for flags, files in ("--from daily", saved), ("--undo", changed):
        move(c, "saved", volume)
        stop(c, "saved")
        c.command(f"keelson volume restore saved {flags} --yes")
        start(c, "saved")
        same(pods.inside(c, "saved", LIST), files)
        volume.wait_healthy()
    move(c, "saved", volume)
    shop.back_up("daily", "saved", seconds=SECONDS)
    c.api().delete(BACKUPS, "daily")


def a_deleted_volume_returns_with_two_copies(c: Cluster) -> None:
    volume = create(c, "deleted")
    files = fill(c, "deleted")
    stop(c, "deleted")
    c.api().delete("pvc", "deleted")
    until(lambda: not c.api().find("pv", volume.name))
    until(lambda: c.command("keelson volume undelete deleted") or True)
    start(c, "deleted")
    volume = Volume(c, "deleted")
    volume.wait_healthy()
    move(c, "deleted", volume)
    same(pods.inside(c, "deleted", LIST), files)


def a_local_volume_is_cloned_into_a_replicated_one_and_back(c: Cluster) -> None:
    c.api().apply(replicated.claim("data", "20Mi", "local"))
    start(c, "data")
    files = fill(c, "data")
    stop(c, "data")
    c.follow("Convert a local volume")
    c.terminal.check_all_run("tests/boot/replicated_features_long.py")
    volume = Volume(c, "data-replicated")
    volume.wait_healthy()
    start(c, "data-replicated", volume.roles()[1])
    same(pods.inside(c, "data-replicated", LIST), files)
    c.api().apply(replicated.claim("back", "100Mi", "local", dataSource={"kind": "PersistentVolumeClaim", "name": "data-replicated"}))
    start(c, "back")
    same(pods.inside(c, "back", LIST), files)


def an_encrypted_volume_is_unreadable_outside_and_opens_on_either_node_alone(c: Cluster) -> None:
    """A volume in clear text shows that the search would find it."""
    c.api().apply(replicated.storage_class("encrypted", disk="bulk", encrypted="true"))
    volume, _ = create(c, "secret", storage_class="encrypted"), create(c, "open")
    with capture(c) as packets:
        secret, readable = write_marker(c, "secret"), write_marker(c, "open")
    same(stolen_disk.search(packets.read_bytes(), [secret, readable]) & {secret.decode(), readable.decode()}, {readable.decode()})
    for node in c.nodes:
        c.on(node, "sync")
    images = [Path(h.dir, name) for h in c.hosts.values() for name in ("disk.img", "bulk.img")]
    same({word for image in images for word in stolen_disk.search_image(image, [secret, readable]) if word.startswith("marker")}, {readable.decode()})
    stop(c, "open")
    for _ in range(2):
        primary, secondary, _third = volume.roles()
        stop(c, "secret")
        c.power_off(primary)
        start(c, "secret", secondary)
        same(pods.inside(c, "secret", "head -n 1 /v/marker*").encode().strip(), secret)
        c.power_on(primary)
        volume.wait_healthy(SECONDS)


def only_the_peer_connects(c: Cluster) -> None:
    """The primary listens while its peer is cut off. That peer's own attempt shows that the others' would succeed."""
    volume = create(c, "private")
    primary, secondary, third = volume.roles()
    addresses = {copy["node"]: copy["address"] for copy in volume.record()["status"]["copies"]}
    address = addresses[primary]
    c.api().apply(*(pods.pod(f"on-{node}", nodeName=node) for node in c.nodes))
    pods.wait_ready(c, *(f"on-{node}" for node in c.nodes))
    c.cut(primary, secondary)
    until(lambda: c.on(primary, "netstat -ltn"), lambda listeners: f"{address}:{volume.port} " in listeners)
    for target in address, c.host(primary).address:
        attempt = f"nc -w 2 {target} {volume.port} -e echo 2>/dev/null && echo connected || echo failed"
        same([c.on(third, attempt), *(pods.inside(c, f"on-{node}", attempt) for node in (primary, third))], ["failed\n"] * 3)
    with socket.socket() as outside:
        outside.settimeout(2)
        assert outside.connect_ex((c.host(primary).address, volume.port))
    c.heal()
    volume.wait_healthy()
    attempt = f"timeout 3 nc {address} {volume.port} 2>&1 || true"  # no one listens now
    route = f"{address}/32 via {c.host(primary).address} src {addresses[secondary]}"  # nc cannot choose its address
    assert "refused" in c.on(secondary, f"ip route add {route}; {attempt}; ip route del {route}")
    assert "refused" not in c.on(third, attempt) + "".join(pods.inside(c, f"on-{node}", attempt) for node in c.nodes)


def the_pod_of_a_deployment_fails_over(c: Cluster) -> None:
    with writing(c, "Deployment", "web") as (volume, writes):
        primary, secondary, _ = volume.roles()
        c.power_off(primary)
        writes.wait_written(secondary)
        c.power_on(primary)


def a_frozen_volume_stops_its_pod_and_blocks_nothing_else(c: Cluster) -> None:
    with writing(c, "StatefulSet", "frozen") as (volume, writes):
        primary, secondary, third = volume.roles()
        c.api().apply(replicated.claim("bystander", "20Mi", "local"))
        start(c, "bystander", primary)
        c.power_off(secondary, third)
        until(lambda: volume.device(primary)["io"], lambda io: io == "suspended")
        known = len(writes.rows)
        until(lambda: c.on(primary, "ps -o args"), lambda processes: f"-p {ROWS_PORT}" not in processes, what="the pod to be killed")
        same(writes.rows[known:], [])
        c.on(primary, "cd /host/state/volumes/pvc-* && echo written >file && sync file")
        c.stop(primary)
        c.power_on(*c.nodes)
    same(pods.inside(c, "bystander", "cat /v/file"), "written\n")


def a_reset_spares_the_last_current_copy(c: Cluster) -> None:
    c.api().apply(replicated.storage_class("system-disk"))
    volume = create(c, "last", storage_class="system-disk")
    primary, secondary, _ = volume.roles()
    files = fill(c, "last")
    c.cut(primary, secondary)
    volume.wait_phase("Degraded")
    for flags in "", "--force":
        said = c.command(f"if keelson reset {primary} --yes {flags}; then exit 1; fi")
        assert volume.name in said or "default/last" in said, said
    c.heal()
    volume.wait_healthy()
    same(pods.inside(c, "last", LIST), files)


def wireguard_carries_the_traffic(c: Cluster) -> None:
    volume = create(c, "tunneled")
    c.command("kubectl annotate nodes --all --overwrite machine.keelson.dev/tunnel=wireguard")

    def check() -> bool:
        with capture(c) as packets:
            marker = write_marker(c, "tunneled")
        return marker not in packets.read_bytes() and captured_bytes(packets, f"udp port {WIREGUARD_PORT}") > MIB // 2 and \
            not captured_bytes(packets, f"tcp port {volume.port}")
    until(check, what="only WireGuard to carry the writes")
    volume.wait_healthy()
    move(c, "tunneled", volume)
    assert check()
    c.command("kubectl annotate nodes --all machine.keelson.dev/tunnel-")


def the_copy_of_a_deleted_node_is_rebuilt_on_the_third(c: Cluster) -> None:
    with writing(c, "StatefulSet", "rebuilt") as (volume, writes):
        primary, secondary, third = volume.roles()
        c.power_off(secondary)
        writes.wait_written(primary)
        c.command(f"kubectl delete member/{secondary} node/{secondary}")
        until(volume.roles, lambda roles: roles == (primary, third, secondary))
        volume.wait_healthy(SECONDS)
        volume.check_copies()
        c.wipe(secondary)
        os.unlink(c.data_disk(secondary).path)
        c.power_on(secondary)
        c.wait_whole()
        until(lambda: c.api().table("members").count("Voter"), lambda followers: followers == 2)
        beds.load_images(c.binary, c.steady_kubeconfig(), "busybox")
        c.power_off(primary)
        writes.wait_written(third)
        c.power_on(primary)


def only_an_orphaned_copy_can_be_removed(c: Cluster) -> None:
    volume = create(c, "moved")
    files = fill(c, "moved")
    primary, secondary, third = volume.roles()
    copy = c.on(secondary, f"ls -d /host/state/disks/bulk/*/{volume.name}").strip()
    remove = f"keelson files remove {secondary} {copy.removeprefix('/host')} --contents --yes"
    assert "delete its claim" in c.command(f"if {remove}; then exit 1; fi")
    disk = c.on(third, "ls -d /host/state/disks/bulk/keelson-*").strip().rpartition("/keelson-")[2]
    c.api().patch("replicatedvolume", volume.name, {"spec": {"copies": [
        one if one["node"] == primary else {"node": third, "diskID": disk} for one in volume.record()["spec"]["copies"]]}})
    until(lambda: c.command(f"keelson disk usage {secondary}"), lambda usage: "orphaned" in usage)
    volume.wait_healthy(SECONDS)
    until(lambda: c.command(remove) or True)
    same(c.on(secondary, f"ls {copy}"), "")
    same(pods.inside(c, "moved", LIST), files)


def replace_disk(c: Cluster, volume: Volume, node: str) -> None:
    c.pull_disk(node)
    volume.wait_phase("Degraded", node)
    c.insert_disk(node)
    volume.wait_healthy(SECONDS)


def a_disk_that_is_pulled_during_a_resynchronization_misses_no_block(c: Cluster) -> None:
    volume = create(c, "behind", "200Mi")
    primary, secondary, _ = volume.roles()
    c.cut(secondary)
    c.on(primary, f"dd if=/dev/urandom of={volume.directory}/file bs=1M count=96 conv=fsync")
    c.heal()
    c.on(secondary, "until grep -q 'sync.ed: *[1-9][0-9]' /proc/drbd; do usleep 50000; done")
    replace_disk(c, volume, secondary)
    volume.check_copies()


def nor_does_one_that_is_pulled_during_writes(c: Cluster) -> None:
    volume = create(c, "busy", "200Mi")
    primary, secondary, _ = volume.roles()
    pods.inside(c, "busy", "for i in 1 2 3 4; do dd if=/dev/urandom of=/v/$i bs=16k count=1000 oflag=direct >/dev/null 2>&1 & done")
    c.on(primary, f"until [ -s {volume.directory}/4 ]; do usleep 50000; done")
    replace_disk(c, volume, secondary)
    volume.check_copies()


def a_flush_does_not_outlast_a_suspension(c: Cluster) -> None:
    """Flushes need no response from the peer, so some are in progress when it is found dead."""
    volume = create(c, "flushing")
    pods.inside(c, "flushing", "cd /v; touch f; sync; for i in 1 2 3 4; do while sync -d $(yes f | head -n 999); do :; done >/dev/null 2>&1 & done")
    c.cut(secondary := volume.roles()[1])
    volume.wait_phase("Degraded", secondary)
    c.heal()
    volume.wait_healthy()
    assert "1+0 records out" in write(c, "flushing", 1)


STEPS = {"limit": a_volume_has_its_size_on_either_node, "expansion": a_volume_is_expanded_under_writes,
         "import": an_export_is_imported_over_a_volume_that_is_more_than_half_full, "backup": a_backup_is_restored_and_undone_on_the_other_node,
         "undelete": a_deleted_volume_returns_with_two_copies, "clone": a_local_volume_is_cloned_into_a_replicated_one_and_back,
         "encryption": an_encrypted_volume_is_unreadable_outside_and_opens_on_either_node_alone, "port": only_the_peer_connects,
         "deployment": the_pod_of_a_deployment_fails_over, "frozen": a_frozen_volume_stops_its_pod_and_blocks_nothing_else,
         "reset": a_reset_spares_the_last_current_copy, "wireguard": wireguard_carries_the_traffic,
         "orphan": only_an_orphaned_copy_can_be_removed,
         "pulled-behind": a_disk_that_is_pulled_during_a_resynchronization_misses_no_block, "pulled-busy": nor_does_one_that_is_pulled_during_writes,
         "flush": a_flush_does_not_outlast_a_suspension, "rebuild": the_copy_of_a_deleted_node_is_rebuilt_on_the_third}


def boot(c: Cluster) -> None:
    c.boot()
    c.api().apply(replicated.storage_class("replicated", disk="bulk"))


def clean_up(c: Cluster) -> None:
    c.heal()
    c.power_on(*(node for node in c.nodes if not c.is_running(node)))
    c.wait_whole()
    c.command("kubectl annotate storageclass --all machine.keelson.dev/keep-deleted=false --overwrite\n"
              "kubectl delete statefulsets,deployments --all; kubectl delete pods -l app!=inspector; kubectl delete pvc --all")
    until(lambda: c.api().list("pv") + c.api().list("replicatedvolumes"), lambda left: not left, what="the volumes to be erased")
    for node in c.nodes:
        until(lambda: c.on(node, "ls /sys/block"), lambda devices: "drbd" not in devices, what=f"{node} to remove its devices")
    c.command("kubectl annotate storageclass --all machine.keelson.dev/keep-deleted=true --overwrite")


def steps() -> Iterator[tuple[str, Callable[[Cluster], None]]]:
    yield "three appliances boot", boot
    for key in sys.argv[1:] or STEPS:
        yield STEPS[key].__name__.replace("_", " "), STEPS[key]
        yield f"{key}: its volumes are deleted, and leave no device", clean_up


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Cluster(data_disk_mib=1024), steps()))
