#!/usr/bin/env python3
# binary: shipped
"""A cluster with the setup page's backup passphrase loses its control plane, and its volumes come back by themselves.
The nodes are on the host; tests/boot/lost_machine_long.py does it with appliances."""

import json
import os
import re
import sys
from pathlib import Path
from typing import Any

from setup_test import BACKUP_PASSPHRASE, FILES, World

import cluster
import hosts
import pods
import s3
from pods import same, thing
from volume_backups import BACKUPS, NAMESPACE, NEVER, VERSION, in_shop, shop_of
from waiting import DEADLINE, STABLE_LEADER, retry, until

OTHER_BACKUP_WAIT_SECONDS = 180  # for the lost target of `beside`, which could have a newer backup
w = World()
world: dict[str, Any] = {}


class Cluster(hosts.Hosts):
    def write_config(self, name: str, text: str) -> None:
        super().write_config(name, text + (world["config"] if name == "node1" else ""))


def put_credentials(h: hosts.Hosts, name: str, key_id: str, key: str) -> None:
    h.api().apply({**thing("Secret", name, stringData={"AWS_ACCESS_KEY_ID": key_id, "AWS_SECRET_ACCESS_KEY": key}),
                   "metadata": {"name": name, "namespace": "kube-system"}})


def snapshot_keys() -> set[str]:
    return {key for key in world["seaweed"].keys() if "/snapshots/" in key}


def restores(h: hosts.Hosts) -> dict[str, Any]:
    return {r["metadata"]["name"]: r for r in h.api().list("volumerestores", NAMESPACE)}


def a_control_plane_node_that_joins_gets_the_backup_passphrase(h: hosts.Hosts) -> None:
    hosts.ip("link", "set", "lo", "up")
    w.boot(cluster.free_port())
    w.log_in()
    w.plan("create", "")
    submitted, (*_, world["passphrase"]), _ = w.install(*FILES, BACKUP_PASSPHRASE)
    world["config"] = "".join(re.findall(r"(?m)^(?:backup|manifests):\n(?:[ -].*\n)*", submitted.config))
    pods.boot(h)
    backup = until(lambda: h.api("node2").request("GET", f"/apis/{VERSION}/backups/now/content"), lambda response: response[0] == 200)[2]
    same(w.call("PUT", "backup", bytes(backup))[0], 200)
    same(w.plan("restore", f"backup: {{passphrase: {world['passphrase']}}}")["backup"]["hasKeys"], True)
    h.api().wait_condition("nodeconfiguration", "backup-passphrase", "Applied")
    until(lambda: [[e["source"] for e in h.api().get("nodemachine", node)["status"]["configuration"]["effective"] if e["key"] == "backup.passphrase"]
                   for node in ("node2", "node3")], lambda sources: sources == [["NodeConfiguration/backup-passphrase"], ["default"]])


def the_page_names_what_comes_back(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    os.mkdir(f"{h.dir}/s3")
    world["seaweed"] = s3.Seaweed(f"{h.dir}/s3")
    for claim, node in ("data", "node1"), ("idle", "node1"), ("scratch", "node1"), ("intact", "node3"):
        shop.claim(claim)
        shop.start(claim, claim, node=node, script="cat /v/version >/tmp/first; sleep 10000")
        shop.run(claim, "echo 1 >/v/version")
    shop.stop("idle")
    shop.claim("unused")
    h.api().patch("pvc", "scratch", {"metadata": {"labels": {"scratch": "yes"}}}, namespace=NAMESPACE)
    put_credentials(h, "files", s3.KEY_ID, "wrong, so that only the volumes' own credentials work")
    put_credentials(h, "volumes", s3.SECOND_KEY_ID, s3.SECOND_SECRET_KEY)
    selector = {"matchExpressions": [{"key": "scratch", "operator": "DoesNotExist"}]}
    bucket = {"endpoint": f"http://{s3.OUTSIDE}:{s3.Relay(s3.Seaweed.PORT).port}", "bucket": "backups", "secretName": "files"}
    h.api().apply(thing("Backup", "daily", VERSION, spec={"schedule": NEVER, "s3": bucket, "volumes": {"secretName": "volumes", "selector": selector}}),
                  thing("Backup", "beside", VERSION, spec={"schedule": NEVER, "volumes": {"path": f"{h.dir}/lost", "selector": selector}}))
    shop.back_up("daily", "data", "idle", "intact")
    shop.trigger("beside")  # newer, but not in a bucket
    h.api().apply(in_shop(thing("VolumeRestore", "idle", VERSION, spec={"backupName": "daily"})))  # the restored cluster inherits it
    shop.restore_reaches("idle", "Succeeded")
    until(lambda: h.api().get("pvc", "idle", NAMESPACE)["metadata"]["annotations"], lambda found: "machine.keelson.dev/awaits-restore" not in found)
    backup = bytes(h.api().request("GET", f"/apis/{VERSION}/backups/now/content")[2])
    Path(h.dir, "cluster.backup").write_bytes(backup)
    same(w.call("PUT", "backup", backup)[0], 200)
    plan = w.plan("restore?replace=node1&poweredOff=node1", f"backup: {{passphrase: {world['passphrase']}}}")
    world["time"] = plan["backup"]["time"]
    same((plan["name"], sorted((v["claim"], v["node"], v.get("backup")) for v in plan["backup"]["volumes"])), ("node1", [
        ("shop/data", "node1", "daily"), ("shop/idle", "node1", "daily"), ("shop/intact", "node3", "daily"), ("shop/scratch", "node1", None)]))


def missing_volumes_come_back_as_of_the_restored_backup(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    for pod in "data", "intact":
        shop.run(pod, "echo 2 >/v/version")
    until(lambda: shop.back_up("daily", "data", "idle", "intact"), lambda at: at > world["time"])
    world["snapshots"] = snapshot_keys()
    h.kill("node1")
    h.kill("node2")
    h.wipe("node1")
    h.host("node1").options += ["--restore", f"{h.dir}/cluster.backup"]
    h.start("node1")
    h.api().delete("node", "node2")
    until(lambda: {name: (r["spec"]["backupName"], r["spec"].get("time"), r.get("status", {}).get("phase")) for name, r in restores(h).items()},
          lambda found: found == dict.fromkeys(("data", "idle"), ("daily", world["time"], "Succeeded")), OTHER_BACKUP_WAIT_SECONDS + DEADLINE)
    retry(h.load_images)
    shop.start("idle", "idle")
    same((until(lambda: shop.run("data", "cat /tmp/first")), shop.run("idle", "cat /v/version")), ("1\n", "1\n"))


def an_intact_volume_stays_and_one_without_a_backup_waits(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    until(lambda: json.dumps([pv["metadata"]["annotations"] for pv in h.api().list("pv")]), lambda text: "/Check" not in text)
    same((sorted(restores(h)), retry(lambda: shop.run("intact", "cat /v/version"))), (["data", "idle"], "2\n"))
    pods.wait_event(h, "scratch", "data is missing: restore")
    assert not Path(h.host("node1").data, "volumes", h.api().get("pvc", "scratch", NAMESPACE)["spec"]["volumeName"]).exists()


def backups_go_on_and_prune_nothing_of_the_predecessor(h: hosts.Hosts) -> None:
    h.api().patch(BACKUPS, "daily", {"spec": {"s3": {"keep": 1}}})
    for _ in range(2):
        shop_of(h).back_up("daily", "data", "idle", "intact")
    snapshots = until(snapshot_keys, lambda keys: len(keys - world["snapshots"]) == 3, what="the nodes' pruning")
    same(world["snapshots"] - snapshots, set())


hosts.enter_namespace()
try:
    sys.exit(hosts.run(Cluster(3, control=2, config=STABLE_LEADER), [(step.__name__.replace("_", " "), step) for step in (
        a_control_plane_node_that_joins_gets_the_backup_passphrase, the_page_names_what_comes_back, missing_volumes_come_back_as_of_the_restored_backup,
        an_intact_volume_stays_and_one_without_a_backup_waits, backups_go_on_and_prune_nothing_of_the_predecessor)]))
finally:
    w.close()
    if "seaweed" in world:
        world["seaweed"].process.kill()
        world["seaweed"].process.wait()
