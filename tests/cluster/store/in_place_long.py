#!/usr/bin/env python3
# binary: shipped
# timeout: 2400
"""Restore in place with a full store, killed members, full disks, a TPM, a revoked CA, an audit log and an external etcd.
Arguments select groups. The nodes share the machine's page cache, so a kill loses no written data. Needs root."""

import base64
import contextlib
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import hosts  # noqa: E402
import incidents  # noqa: E402
import steps  # noqa: E402
from api_client import Api, ApiError  # noqa: E402
from control import KEELSON, expect  # noqa: E402
from external_etcd_test import World  # noqa: E402
from full_cluster import SMALL, FullCluster, admission, expect_refusal, pod  # noqa: E402
from in_place_test import MACHINE, Site, damage_snapshots, has, mark, set_mark  # noqa: E402
from pods import same, thing  # noqa: E402
from stolen_disk import Tpm  # noqa: E402
from waiting import DEADLINE, NOT_YET, retry, until  # noqa: E402

QUOTA_MIB = 64
CANARY = "a value for no log"
UPLOADING, COMMITTING = "The backup is intact", "The current state is saved"
RESCUE = f"--rescue {hosts.NETWORK}.11"
AUDIT = "api: {audit: {rules: [{level: RequestResponse, resources: [{group: machine.keelson.dev}]}, {level: None}]}}\n"


class Restore:
    """The command, in the background."""

    def __init__(self, h: Site, arguments: str) -> None:
        self.log = Path(h.dir, "restore.log")
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                [h.binary, "restore", "--in-place", "--yes", "--config", "keelson.yaml", *arguments.split()], cwd=h.shell.dir,
                env=h.shell.env, stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=hosts.die_with_parent)

    def reach(self, text: str) -> None:
        until(self.log.read_text, lambda output: text in output, pause=0.005)

    def finish(self) -> tuple[bool, str]:
        status, output = self.process.wait(2 * DEADLINE), self.log.read_text()
        print(f"# status {status}: {output!r}", flush=True)
        same("Restored." in output, status == 0)
        return status == 0, output


def peak_mib(pid: int) -> int:
    with contextlib.suppress(OSError, IndexError):  # it has exited
        return int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) >> 10
    return 0


def measured(h: Site, arguments: str) -> tuple[int, str]:
    """The command's peak RSS in MiB, and the Backup to undo it with."""
    controls = {name: h.roles(name)["control"] for name in h.hosts}
    before = {name: peak_mib(pid) for name, pid in controls.items()}
    command, peaks = Restore(h, arguments), dict.fromkeys([*h.hosts, "command"], 0)
    while command.process.poll() is None:
        for name, pid in {**controls, "command": command.process.pid}.items():
            peaks[name] = max(peaks[name], peak_mib(pid))
        time.sleep(0.02)
    print(f"# peak RSS in MiB: {before} before, {peaks} during the restore", flush=True)
    restored, output = command.finish()
    expect(restored, output)
    return peaks["command"], output.split("--from ")[1].split()[0]


def common_mark(h: Site) -> str:
    def read() -> str:
        marks = {mark(h, name) for name in h.hosts}
        same(len(marks), 1)
        return marks.pop()
    return retry(read)


def leader(h: Site) -> str:
    return retry(lambda: [str(m["metadata"]["name"]) for m in h.api().list("members") if m["status"]["role"] == "Leader"][0])


def add_filler(h: Site, index: int) -> None:
    h.api().create(thing("ConfigMap", f"filler-{index}", data={"v": base64.b64encode(os.urandom(375_000)).decode()}))


def change(h: Site) -> None:
    retry(lambda: set_mark(h, "later"))


def a_cluster_is_backed_up(h: Site) -> None:
    h.up()
    h.log_in()
    h.api().create(thing("Secret", "canary", stringData={"v": CANARY}))
    for i in range(12):
        add_filler(h, i)
    set_mark(h, "backup")
    h.keelson("backup cluster.backup")
    change(h)


def a_full_store_is_restored_and_that_is_undone(h: Site) -> None:
    small, _ = measured(h, "cluster.backup")
    same(common_mark(h), "backup")
    admission.Webhooks.address = f"{hosts.NETWORK}.1"
    with contextlib.closing(FullCluster(SMALL)) as full:
        full.load(h.api(), admission.Webhooks.address)
    h.api().create(thing("ConfigMap", "deleted"))
    try:
        for i in range(12, 3 * QUOTA_MIB):
            add_filler(h, i)
        raise AssertionError("the store has no quota")
    except ApiError as e:
        has(e.message, "quota")
    h.keelson("backup full.backup")
    print(f"# the backup has {(h.shell.dir / 'full.backup').stat().st_size >> 20} MiB")
    h.api().delete("configmap", "deleted")
    large, undo = measured(h, "full.backup")
    for name in h.hosts:
        retry(lambda: h.api(name).get("configmap", "deleted"))  # noqa: B023
    undoing, _ = measured(h, f"--from {undo}")
    for name in h.hosts:
        until(lambda: h.api(name).find("configmap", "deleted") is None)  # noqa: B023
    retry(lambda: expect_refusal(h.api(), pod("probe"), "injector.example.com"))
    expect(max(large, undoing) < small + 16, f"the command needs {small}, {large} and {undoing} MiB")


def the_leader_is_killed_during_the_upload(h: Site) -> None:
    victim = leader(h)
    h.log_in(next(name for name in h.hosts if name != victim))
    command = Restore(h, "cluster.backup")
    command.reach(UPLOADING)
    h.kill(victim)
    restored, output = command.finish()
    h.start(victim)
    expect(restored, output)
    same(common_mark(h), "backup")


def all_members_are_killed_at_the_commit(h: Site) -> None:
    for delay in (0, 0.03, 0.2):
        change(h)
        command = Restore(h, "cluster.backup")
        command.reach(COMMITTING)
        time.sleep(delay)
        for name in h.hosts:
            h.pause(name)
        for name in h.hosts:
            h.kill(name)
        for name in h.hosts:
            h.start(name, wait=False)
        restored, _ = command.finish()
        same(common_mark(h), "backup" if restored else "later")


def restore_with_full_disks(h: Site, *names: str) -> bool:
    """Whether it succeeded. It must once there is space again."""
    change(h)
    fillers = [Path(h.host(name).data, "filler") for name in names]

    def is_reported() -> bool:
        """The store notices when it needs a new file."""
        for filler in fillers:
            subprocess.run(["dd", "if=/dev/zero", f"of={filler}", "bs=64k", "oflag=append", "conv=notrunc"], capture_output=True)
        with contextlib.suppress(ApiError):
            h.api().update(thing("ConfigMap", "filler-0", data={"v": os.urandom(400_000).hex()}))
        return all(b"[-]store-space" in h.api(name).request("GET", "/readyz?verbose")[2] for name in names)
    until(is_reported, pause=0.02)
    restored, output = Restore(h, "cluster.backup").finish()
    expect(restored or "disk is full" in output, output)
    for filler in fillers:
        filler.unlink()
    for name in h.hosts:
        h.wait_ready(name)
    same(common_mark(h), "backup" if restored else "later")
    change(h)
    h.restore("cluster.backup")
    same(common_mark(h), "backup")
    return restored


def the_disks_are_small(h: Site) -> None:
    for name in h.hosts:
        h.kill(name)
        h.small_disk(name, 300)
    for name in h.hosts:
        h.start(name, wait=False)
    same(common_mark(h), "later")


def the_disk_of_the_leader_is_full(h: Site) -> None:
    restore_with_full_disks(h, leader(h))


def the_disk_of_a_follower_is_full(h: Site) -> None:
    restore_with_full_disks(h, max(set(h.hosts) - {leader(h)}))


def it_is_refused_if_all_disks_are_full(h: Site) -> None:
    same(restore_with_full_disks(h, *h.hosts), False)


def the_node_has_a_tpm(h: Site) -> None:
    os.chmod(h.dir, 0o755)
    h.host("node1").options += ["--tpm", Tpm(f"{h.dir}/tpm").socket]
    a_cluster_is_backed_up(h)
    has(Path(h.host("node1").data, "keys/store.key").read_text(), " tpm ")


def rescue(h: Site, options: str = "") -> None:
    h.restore(f"cluster.backup {RESCUE} {options}")
    same(mark(h), "backup")
    same(base64.b64decode(h.api().get("secret", "canary")["data"]["v"]).decode(), CANARY)


def corrupt(h: Site) -> None:
    h.kill("node1")
    damage_snapshots(Path(h.host("node1").data, "store"))
    failures = h.log("node1", 100_000).count("control ended with status 1")
    h.start("node1", wait=False)
    until(lambda: h.log("node1", 100_000).count("control ended with status 1") > failures)


def kill_during_rescue(h: Site, delay: float) -> None:
    """The delay starts when the node has the order to restore."""
    order = Path(h.host("node1").data, "store/restore-order")
    before = order.stat().st_mtime_ns
    command = Restore(h, f"cluster.backup {RESCUE}")
    until(lambda: order.stat().st_mtime_ns != before, pause=0.005)
    time.sleep(delay)
    h.kill("node1")
    command.process.kill()
    command.process.wait()
    h.start("node1", wait=False)


def a_healthy_store_is_rescued_despite_kills(h: Site) -> None:
    rescue(h)
    for delay in (0, 0.2, 0.8):
        change(h)
        kill_during_rescue(h, delay)
        expect(mark(h) in ("backup", "later"), "neither state")
        rescue(h)


@incidents.allowed("control ended with status 1: .*snap-")
def a_corrupt_store_is_rescued_despite_kills(h: Site) -> None:
    for delay in (None, 0, 0.2, 0.8):
        change(h)
        corrupt(h)
        if delay is not None:
            kill_during_rescue(h, delay)
        rescue(h)
    expect(" plain " not in Path(h.host("node1").data, "keys/store.key").read_text(), "the key is no longer sealed")


def the_audit_log_has_the_restore_and_no_secret(h: Site) -> None:
    h.restore("cluster.backup")
    text = retry(lambda: h.api().text("/logs/audit.log"))
    events = [e for e in map(json.loads, text.splitlines()) if e.get("objectRef", {}).get("subresource") == "restore"]
    done = {e["requestURI"].split("step=")[1].split("&")[0] for e in events
            if e["user"]["username"] == "kubernetes-admin" and e.get("responseStatus", {}).get("code") == 200}
    expect(done >= {"begin", "values", "plan", "commit"}, done)
    expect(not any("requestObject" in e for e in events), "a request body is logged")
    expect(CANARY not in text and base64.b64encode(CANARY.encode()).decode() not in text, "a Secret is logged")


@incidents.allowed("control ended with status 1: .*snap-")
def a_revoked_ca_stays_revoked(h: Site) -> None:
    old = Path(h.kubeconfig("node1")).read_text()
    for revoke, text in ((False, "Complete"), (True, "are revoked")):
        retry(lambda: h.api().apply(thing("KeyRotation", "ca", MACHINE, spec={"keys": ["CA"], "revokePrevious": revoke})))  # noqa: B023
        until(lambda: text in h.kubectl("node1", "get", "keyrotation", "ca"))  # noqa: B023

    def works_without_the_old_ca() -> None:
        same(mark(h), "backup")
        change(h)
        h.api().wait_condition("node", "node1")
        same(h.api().text("/trust-bundle").count("BEGIN"), 1)
        trusted = re.findall(r"certificate-authority-data: \S+", Path(h.kubeconfig("node1")).read_text())[0]
        Path(h.dir, "revoked").write_text(re.sub(r"certificate-authority-data: \S+", trusted, old))
        try:
            Api(Path(h.dir, "revoked"), h.host("node1").api).text("/api/v1/namespaces")
        except NOT_YET as e:
            expect(re.search("401|ALERT", str(e)), e)
        else:
            raise AssertionError("a certificate of the revoked CA is accepted")

    change(h)
    h.log_in()
    h.restore("cluster.backup")
    works_without_the_old_ca()
    corrupt(h)
    rescue(h, "--old-ca")
    works_without_the_old_ca()


def an_external_etcd_is_refused() -> None:
    w, failed = World(members=1), True
    try:
        w.etcd.start()
        node = w.node("a")
        node.start()
        file, access = f"{node.data}/cluster.backup", ["--kubeconfig", f"{node.data}/admin.kubeconfig"]
        subprocess.run([KEELSON, "backup", "--plain", file, *access], check=True, capture_output=True, timeout=DEADLINE)
        node.put("later")
        result = subprocess.run([KEELSON, "restore", file, "--in-place", "--yes", *access], capture_output=True, text=True, timeout=DEADLINE)
        same(result.returncode, 1)
        has(result.stderr, "this cluster uses store.etcd")
        same(node.get("later"), "1")
        failed = False
    finally:
        w.remove(failed)


def run(h: Site, *cases: Callable[[Site], None]) -> int:
    return int(hosts.run(h, [(case.__name__.replace("_", " "), case) for case in cases]))


GROUPS: dict[str, Callable[[], int]] = {
    "quota": lambda: run(Site(config=f"store: {{quota: {QUOTA_MIB}Mi}}\n"), a_cluster_is_backed_up, a_full_store_is_restored_and_that_is_undone),
    "kills": lambda: run(Site(), a_cluster_is_backed_up, the_leader_is_killed_during_the_upload, all_members_are_killed_at_the_commit),
    "disks": lambda: run(Site(), a_cluster_is_backed_up, the_disks_are_small, the_disk_of_the_leader_is_full, the_disk_of_a_follower_is_full,
                         it_is_refused_if_all_disks_are_full),
    "tpm": lambda: run(Site(1), the_node_has_a_tpm, a_healthy_store_is_rescued_despite_kills, a_corrupt_store_is_rescued_despite_kills),
    "access": lambda: run(Site(1, AUDIT), a_cluster_is_backed_up, the_audit_log_has_the_restore_and_no_secret, a_revoked_ca_stays_revoked),
    "etcd": lambda: not steps.attempt("an external etcd is refused", an_external_etcd_is_refused),
}

if __name__ == "__main__":
    hosts.enter_namespace()
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    sys.exit(any([GROUPS[name]() for name in sys.argv[1:] or GROUPS]))
