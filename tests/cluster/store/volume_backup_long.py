#!/usr/bin/env python3
# binary: shipped
"""docs/recover/volume-backups.md with SeaweedFS and a worker; then faults, with a directory as the target; then a lost cluster."""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import hosts  # noqa: E402
import pages  # noqa: E402
import pods  # noqa: E402
import s3  # noqa: E402
from pods import same, thing  # noqa: E402
from volume_backups import BACKUPS, FILL, LIST, NAMESPACE, NEVER, PAGE, VERSION, shop_of  # noqa: E402
from waiting import retry, until  # noqa: E402

DELETED = "docs/recover/deleted.md"
TARGET = Path("/mnt")  # in this test's mount namespace
CONFIG = "backup: {passphrase: twelve letters or more}\n"
AUDIT = "api: {audit_policy: {rules: [{level: RequestResponse, verbs: [get], resources: [{group: machine.keelson.dev}]}]}}\n"
world: dict[str, Any] = {}


class Cluster(hosts.Hosts):
    """The worker has no passphrase."""

    def write_config(self, name: str, text: str) -> None:
        super().write_config(name, text + (CONFIG + AUDIT if name == "node1" else ""))


def put_secret(h: hosts.Hosts, name: str, **data: str) -> None:
    h.api().apply({**thing("Secret", name, stringData=data), "metadata": {"name": name, "namespace": "kube-system"}})


def the_guide_backs_up_a_worker_and_plain_restic_reads_it(h: hosts.Hosts) -> None:
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200m", "target", TARGET], check=True)
    pods.boot(h)
    os.mkdir(f"{h.dir}/s3")
    world["seaweed"] = s3.Seaweed(f"{h.dir}/s3")
    shop, shell = shop_of(h), world.setdefault("shell", pages.Shell(h.dir))
    shell.env.update(KUBECONFIG=h.kubeconfig("node1"), S3_ENDPOINT=f"http://{s3.OUTSIDE}:{s3.Relay(s3.Seaweed.PORT).port}", S3_BUCKET="backups",
                     AWS_ACCESS_KEY_ID=s3.KEY_ID, AWS_SECRET_ACCESS_KEY=s3.SECRET_KEY, NODE="node2")
    (shell.dir / "backup-passphrase.txt").write_text("twelve letters or more\n")
    put_secret(h, "backup-s3", AWS_ACCESS_KEY_ID=s3.KEY_ID, AWS_SECRET_ACCESS_KEY=f"\ufeff{s3.SECRET_KEY}\r\n")
    shop.claim("data")
    shop.claim("log")
    shop.start("app", "data", "log", node="node2")
    shop.run("app", FILL + " && echo line >/w/log")
    world["files"] = shop.run("app", LIST)
    shell.run(PAGE, "Schedule backups")
    at = shop.back_up("daily", "data", "log")
    same(shell.run(PAGE, "Check the result").split(), ["shop/data", "Succeeded", at, "shop/log", "Succeeded", at])
    shell.run(PAGE, "Read backups without Keelson")
    same((shell.dir / "restored/volumes/shop/data/top").read_text(), "one\n")
    audit = h.api().text("/logs/audit.log")
    same([text in audit for text in ("/volumejob", '"responseObject"', s3.SECRET_KEY, shop.secret("node2")["password"])], [True, True, False, False])


def the_guide_restores_a_volume_and_a_namespace(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    before = shop.run("app", f"rm -r /v/a && {LIST}")
    shop.stop("app")
    same(world["shell"].run(DELETED, "Restore a volume", 0).split()[-3:], ["node2", "this", "complete"])
    for block, files in (1, world["files"]), (2, before):
        world["shell"].run(DELETED, "Restore a volume", block)
        shop.start("app", "data", node="node2")
        same(shop.run("app", LIST), files)
        shop.stop("app")
    h.api().delete("namespace", NAMESPACE)
    until(lambda: h.api().list("pv"), lambda volumes: not volumes)
    for claim in "data", "log":
        retry(lambda: shop.keelson("volume", "purge", claim, "--namespace", NAMESPACE, "--yes"))
    until(lambda: str(h.api().get("node", "node2")["metadata"]["annotations"]), lambda text: "pvc-" not in text)
    world["shell"].run(DELETED, "With its data")
    shop.wait_ready("app")
    same((shop.run("app", LIST), shop.run("app", "cat /w/log")), (world["files"], "line\n"))


def a_new_claim_on_another_node_gets_the_data(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    shop.restore("copy", "daily", "--source", "data", "--size", "100Mi", "--node", "node1")
    shop.start("reader", "copy")
    same(shop.run("reader", LIST), world["files"])
    shop.stop("app")
    h.api().delete("pvc", "data", "log", namespace=NAMESPACE)
    shop.reaches("daily", "data", "Removed")


def separate_credentials_and_an_unreachable_bucket(h: hosts.Hosts) -> None:
    shop, bucket = shop_of(h), h.api().get(BACKUPS, "daily")["spec"]["s3"]
    h.api().apply(thing("Backup", "other", VERSION, spec={"s3": bucket, "volumes": {"secretName": "volumes"}}))
    shop.reaches("other", "copy", "Failed", "the Secret kube-system/volumes does not exist")
    put_secret(h, "volumes", AWS_ACCESS_KEY_ID=s3.KEY_ID, AWS_SECRET_ACCESS_KEY="another")
    print("#", shop.reaches("other", "copy", "Failed", "Access Denied")["message"])
    h.api().patch(BACKUPS, "other", {"spec": {"s3": {"endpoint": f"http://{s3.OUTSIDE}:1"}}})
    print("#", shop.reaches("other", "copy", "Failed", "connection refused", seconds=200)["message"])
    h.api().delete(BACKUPS, "other")


def retention_follows_keep_and_only_changes_are_added(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    h.api().apply(thing("Backup", "local", VERSION, spec={"schedule": NEVER, "keep": 2, "volumes": {"path": str(TARGET)}}))
    shop.run("reader", "head -c 20000000 /dev/urandom >/v/large")
    times = []
    for version in range(3):
        shop.run("reader", f"echo {version} >/v/version")
        times.append(shop.back_up("local", "copy"))
    assert shop.entry("local", "copy")["addedBytes"] < 100_000 < shop.entry("local", "copy")["sizeBytes"], shop.entry("local", "copy")
    shop.verified("local")
    same([tags.split("time=")[1] for tags in shop.snapshots(TARGET, "copy")], times[1:])
    shop.restore("old", "local", "--source", "shop/copy", "--size", "30Mi", "--node", "node1", "--time", times[1])
    shop.start("old", "old")
    same(shop.run("old", "cat /v/version"), "1\n")
    shop.stop("old")
    assert "does not have the path absent" in shop.restore("old", "local", "--source", "copy", "--path", "absent", status=1)
    for _ in range(2):  # the second command finds a bound claim, which is still empty
        assert "no new pod gets the claim" in shop.restore("empty", "local", "--source", "copy", "--path", "absent", "--size", "1Mi", "--node", "node1", status=1)
    h.api().delete("volumerestore", "empty", namespace=NAMESPACE)
    h.api().delete("pvc", "old", "empty", namespace=NAMESPACE)


def restic_is_confined_and_a_killed_run_leaves_no_lock(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    locks = TARGET / shop.secret()["directory"] / "locks"
    shop.run("reader", "head -c 60000000 /dev/urandom >/v/large")
    at = shop.trigger("local")
    while not ((found := [pid for pid, title in h.processes("node1").items() if title.startswith("restic backup")]) and any(locks.iterdir())):  # too brief for `until`
        assert shop.entry("local", "copy").get("time") != at, "the run was missed"
    os.kill(found[0], signal.SIGSTOP)
    process = Path(f"/proc/{found[0]}")
    status = (process / "status").read_text()
    assert all(line in status for line in ("CapEff:\t0000000000000002", "NoNewPrivs:\t1", "Seccomp:\t2")), status
    assert "536870912" in (process / "limits").read_text() and len((process / "net/dev").read_text().splitlines()) < 12
    same(sorted(set(os.listdir(process / "root")) - {"lib64"}), ["dev", "etc", "lib", "output", "repository", "usr", "volumes", "work"])
    assert os.statvfs(process / "root/volumes/shop/copy").f_flag & os.ST_RDONLY
    os.kill(found[0], signal.SIGKILL)
    shop.reaches("local", "copy", "Failed", "killed by signal 9")
    assert any(locks.iterdir())
    entry = shop.reaches("local", "copy", "Succeeded")
    same((entry["time"], entry.get("message"), list(locks.iterdir())), (at, None, []))


def a_full_target_and_a_wrong_password_harm_no_backup(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    shop.verified("local")
    before, secret = shop.snapshots(TARGET, "copy"), shop.secret()
    (TARGET / "filler").write_bytes(bytes(shutil.disk_usage(TARGET).free - (1 << 20)))
    shop.run("reader", "head -c 5000000 /dev/urandom >/v/large")
    shop.trigger("local")
    print("#", shop.reaches("local", "copy", "Failed", "no space left on device", seconds=1000)["message"])
    h.api().delete("secret", "volume-repository-node1", namespace="kube-system", wait=False)
    until(shop.secret, lambda new: new != secret)
    h.api().delete(BACKUPS, "daily", "local")  # or they would replace the Secret again
    (TARGET / "filler").unlink()
    for password in "another", secret["password"]:
        h.api().delete("secret", "volume-repository-node1", namespace="kube-system")
        put_secret(h, "volume-repository-node1", directory=secret["directory"], password=password)
        if password == "another":
            h.api().apply(thing("Backup", "wrong", VERSION, spec={"volumes": {"path": str(TARGET)}}))
            shop.reaches("wrong", "copy", "Failed", "wrong password")
            h.api().delete(BACKUPS, "wrong")
    same(shop.snapshots(TARGET, "copy"), before)
    shop.restic(TARGET, "check", "--read-data", "--no-lock")


def a_restored_cluster_gets_its_data_and_prunes_only_its_own(h: hosts.Hosts) -> None:
    shop, shell = shop_of(h), world["shell"]
    files = shop.run("reader", LIST)
    h.api().apply(thing("Backup", "daily", VERSION, spec={"schedule": NEVER, "keep": 1, "volumes": {"path": str(TARGET)}}))
    shop.back_up("daily", "copy")
    before = shop.snapshots(TARGET, "copy")
    shop.keelson("backup", "--from", "daily", f"{h.dir}/cluster.backup")
    for name in h.hosts:
        h.kill(name)
    h.wipe("node1")
    h.host("node1").options += ["--restore", f"{h.dir}/cluster.backup"]
    h.start("node1")
    h.api().delete("node", "node2")
    h.load_images()
    same(retry(lambda: shop.run("reader", LIST)), files)
    shop.back_up("daily", "copy")  # so that none is under way
    shop.stop("reader")
    shutil.rmtree(Path(h.host("node1").data, "volumes", h.api().get("pvc", "copy", NAMESPACE)["spec"]["volumeName"]))
    shop.start("reader", "copy", wait=False)
    shop.trigger("daily")
    print("#", shop.reaches("daily", "copy", "Failed")["message"])  # what is lost later does not come back by itself
    shell.run("docs/recover/disks.md", "Restore after losing a disk")
    shell.run("docs/reference/volume-backups.md", "Restores of all volumes")
    shell.check_all_run("tests/cluster/store/volume_backup_long.py")
    same(retry(lambda: shop.run("reader", LIST)), files)
    shop.back_up("daily", "copy")
    at = shop.back_up("daily", "copy")
    shop.verified("daily")
    same(shop.snapshots(TARGET, "copy"), sorted([*before, f"cluster={shop.status('daily')['volumes']['cluster']} time={at}"]))


def a_host_without_restic_says_so(h: hosts.Hosts) -> None:
    for path in filter(os.path.exists, ("/usr/bin/restic", "/usr/local/bin/restic")):
        subprocess.run(["nsenter", "-m", "-t", str(h.first_process("node1")), "mount", "--no-mtab", "--bind", "/dev/null", path], check=True)
    shop_of(h).trigger("daily")
    shop_of(h).reaches("daily", "copy", "Failed", "restic is not installed on this host")


hosts.enter_namespace()
sys.exit(hosts.run(Cluster(2, control=1), [(step.__name__.replace("_", " "), step) for step in (
    the_guide_backs_up_a_worker_and_plain_restic_reads_it, the_guide_restores_a_volume_and_a_namespace, a_new_claim_on_another_node_gets_the_data,
    separate_credentials_and_an_unreachable_bucket, retention_follows_keep_and_only_changes_are_added, restic_is_confined_and_a_killed_run_leaves_no_lock,
    a_full_target_and_a_wrong_password_harm_no_backup, a_restored_cluster_gets_its_data_and_prunes_only_its_own, a_host_without_restic_says_so)]))
