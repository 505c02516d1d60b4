#!/usr/bin/env python3
"""Volume backups into a directory, and their restore. volume_backup_long.py has S3, faults and lost clusters."""

import json
import os
import re
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / "lib")]
import hosts  # noqa: E402
import pods  # noqa: E402
from pods import kubectl, same, thing  # noqa: E402
from volume_backups import BACKUPS, FILL, LIST, NAMESPACE, VERSION, in_shop, shop_of  # noqa: E402
from waiting import until  # noqa: E402

world: dict[str, str] = {}


def as_node(h: hosts.Hosts, node: str, method: str, path: str) -> int:
    return h.api().request(method, f"/apis/{VERSION}/{path}", Impersonate_User=f"system:node:{node}", Impersonate_Group="system:nodes")[0]


def credentials(h: hosts.Hosts, job: str) -> list[str]:
    """The nodes that get the repository's password for that job."""
    password = shop_of(h).secret()["password"].encode()
    return [node for node in ("node1", "node2")
            if password in h.api().request("GET", f"/apis/{VERSION}/nodemachines/{node}/volumejob?job={job}", Impersonate_User=f"system:node:{node}",
                                           Impersonate_Group="system:nodes")[2]]


def job_of_type(h: hosts.Hosts, kind: str) -> str:
    [name] = [job["metadata"]["name"] for job in h.api().list("volumejobs") if job["spec"]["type"] == kind]
    return str(name)


def invalid_objects_are_rejected(h: hosts.Hosts) -> None:
    pods.boot(h)
    bucket = {"endpoint": "http://s3.example.test/api", "bucket": "b", "secretName": "s"}
    specs = [{"volumes": {}}, {"volumes": {}, "s3": bucket}, {"volumes": {"path": "relative"}}, {"volumes": {"path": "/a", "disk": "b"}},
             {"volumes": {"disk": "b", "memoryMiB": 1}}, {"volumes": {"disk": "b", "secretName": "s"}},
             {"volumes": {"disk": "b", "verifyPercent": 101}}]
    restores: list[pods.Object] = [{"path": "/a"}, {"path": "a/../.."}, {"path": "a/"}, {"snapshot": "abc"}, {"undo": True}, {"source": {"cluster": "a"}},
                                   {"allowOtherBackups": True}, {"reason": "OlderBackup"}, {"reason": "a", "snapshot": "0" * 8}]
    objects = [*(thing("Backup", "bad", VERSION, spec=spec) for spec in specs),
               *(thing("VolumeRestore", "bad", VERSION, spec={"backupName": "b", **spec}) for spec in restores)]
    said = kubectl(h, "create", "--validate=false", "-f", "-", check=False, input="\n".join(map(json.dumps, objects)))
    same(re.findall(r"is invalid: spec\.([\w.]+):", said),
         ["volumes", "volumes", "volumes.path", "volumes.path", "volumes.memoryMiB", "volumes.secretName", "volumes.verifyPercent", "path", "path", "path",
          "snapshot", "undo", "time", "source.cluster", "reason", "reason"])
    typo = thing("Backup", "b", VERSION, spec={"volumes": {"path": "/a", "namespaces": ["default", "shpo"]}})
    assert "there is no namespace shpo" in kubectl(h, "create", "--dry-run=server", "--validate=false", "-f", "-", check=False, input=json.dumps(typo))
    h.api().apply(thing("ClusterRole", "r", "rbac.authorization.k8s.io/v1", rules=[{"apiGroups": ["*"], "resources": ["backups", "volumerestores"], "verbs": ["create"]}]))
    kubectl(h, "create", "clusterrolebinding", "r", "--clusterrole=r", "--user=limited")
    objects = [thing("Backup", "b", VERSION, spec={"volumes": {"path": "/a"}}), thing("VolumeRestore", "r", VERSION, spec={"backupName": "b"})]
    said = kubectl(h, "create", "--validate=false", "--as=limited", "-f", "-", check=False, input="\n".join(map(json.dumps, objects)))
    same(said.count("requires the right to get backups/content"), 2)


def a_missing_target_is_a_problem_and_the_first_file_has_the_password(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    shop.claim("data")
    shop.claim("unused")
    shop.start("app", "data")
    shop.run("app", FILL)
    world["files"] = shop.run("app", LIST)
    until(lambda: h.api().list("pv")[0]["metadata"]["annotations"], lambda found: "machine.keelson.dev/made" in found)
    h.api().apply(thing("Backup", "once", VERSION, spec={"plain": True, "volumes": {"path": f"{h.dir}/target"}}))
    shop.reaches("once", "data", "Failed", "spec.volumes.path")
    shop.reaches("once", "unused", "Skipped", "no pod has used it")
    assert "Problem: in the Backup once, the backup of the claim shop/data has failed" in shop.keelson("health", status=1)
    assert "secrets/volume-repository-node1" in shop.keelson("objects", "list", "--from", "once", "--namespace", "kube-system")
    [job] = h.api().list("volumejobs")
    world["job"] = job["metadata"]["name"]
    same((job["spec"]["type"], job["spec"]["nodeName"], job["spec"]["claim"]["name"], job["status"]["phase"]), ("Backup", "node1", "data", "Failed"))
    for query in f"job={world['job']}", "backup=once":
        same([as_node(h, node, "GET", f"nodemachines/node1/volumejob?{query}") for node in ("node1", "node2")], [200, 403])
        same(h.api().request("GET", f"/apis/{VERSION}/nodemachines/node1/volumejob?{query}")[0], 403)
    same(as_node(h, "node2", "GET", f"nodemachines/node2/volumejob?job={world['job']}"), 409)
    same([as_node(h, node, "PATCH", f"volumejobs/{world['job']}{part}") for node, part in (("node2", "/status"), ("node1", ""))], [403, 403])


def the_retry_succeeds_and_leaves_nothing_behind(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    os.mkdir(f"{h.dir}/target")
    same(shop.reaches("once", "data", "Succeeded")["time"], shop.status("once")["time"])
    [repository] = until(lambda: shop.status("once")["volumes"].get("repositories"), lambda found: found and found[0]["phase"] == "Succeeded")
    same(repository, {"node": "node1", "phase": "Succeeded", "time": shop.status("once")["time"]})
    same(shop.status("once")["volumes"]["counts"], {"skipped": 1, "succeeded": 1})
    assert ".backup." not in json.dumps(h.api().list("pv")[0]["metadata"]["annotations"])
    assert "shop/data has a warning: the backup is on the same disk" in shop.keelson("health", status=None)
    same([as_node(h, "node1", "GET", f"nodemachines/node1/volumejob?{query}") for query in (f"job={world['job']}", "backup=once")], [409, 409])
    assert "the job has succeeded" in kubectl(h, "patch", "volumejob", world["job"], "--subresource=status", "--type=merge", "-p", '{"status":{"phase":"Pending"}}', check=False)
    spec = {"type": "List", "claim": {"namespace": NAMESPACE, "name": "data"}, "restore": {"backupName": "once"}}
    forged = [thing("VolumeJob", "verify-" + "0" * 20, VERSION, spec=spec), thing("VolumeJob", "a", VERSION, spec={**spec, "type": "Check", "nodeName": "node1"}),
              thing("VolumeJob", "a", VERSION, spec={**spec, "point": {"backupName": "other"}})]
    same(kubectl(h, "create", "--validate=false", "-f", "-", check=False, input="\n".join(map(json.dumps, forged))).count("only the control plane may"), 3)


def a_restore_waits_for_the_old_pod_and_holds_the_new_one(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    shop.run("app", "cd /v && rm -r a && echo two >top && touch new && chmod 777 .")
    h.api().apply(in_shop(thing("VolumeRestore", "data", VERSION, spec={"backupName": "once"})))
    shop.restore_reaches("data", "Pending", "pod shop/app is using the volume")
    job = job_of_type(h, "Restore")
    same(credentials(h, job), ["node1"])
    shop.start("next", "data", wait=False, script=f"({LIST}) >/tmp/seen; mv /tmp/seen /tmp/first; sleep 10000")
    pods.wait_event(h, "next", "awaits the VolumeRestore")
    shop.claim("clone", dataSource={"kind": "PersistentVolumeClaim", "name": "data"})
    pods.wait_event(h, "clone", "awaits its VolumeRestore")
    h.api().delete("pvc", "clone", namespace=NAMESPACE)
    shop.stop("app")
    shop.wait_ready("next")
    same(credentials(h, job), [])
    same(until(lambda: shop.run("next", "cat /tmp/first || true"), lambda text: "top" in text), world["files"])
    [snapshot] = json.loads(shop.restic(Path(h.dir, "target"), "snapshots", "--json", "--no-lock"))
    same(h.api().get("volumerestore", "data", NAMESPACE)["status"]["time"], snapshot["time"][:19] + "Z")  # of the retry, not of the file
    same(h.api().get("volumerestore", "data", NAMESPACE)["status"]["point"]["snapshot"], snapshot["id"])
    assert "volume=" + h.api().get("pvc", "data", NAMESPACE)["spec"]["volumeName"] in snapshot["tags"], snapshot


def a_folder_is_restored_by_itself(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    shop.run("next", "cd /v && echo two | tee 'a/b[1]/f' 'a/b[1]/new' a/b1/f")
    shop.stop("next")
    read = h.api().get("volumerestore", "data", NAMESPACE)["status"]["time"]
    assert f"its data from {read}" in shop.restore("data", "once", "--time", shop.status("once")["time"], status=1)  # only a retry has read it
    shop.restore("data", "once", "--path", "a/b[1]/", "--time", read)
    shop.start("app", "data")
    same(shop.run("app", "cd /v/a && ls -A . 'b[1]' && cat 'b[1]/f' b1/f").split(), [".:", "b1", "b[1]", "b[1]:", "f", "one", "two"])


def credentials_last_only_as_long_as_a_list_or_a_verification(h: hosts.Hosts) -> None:
    spec = {"type": "List", "nodeName": "node2", "claim": {"namespace": NAMESPACE, "name": "data"}, "restore": {"backupName": "once"}}
    h.api().create(thing("VolumeJob", "deleted", VERSION, spec=spec))
    h.api().create(thing("VolumeJob", "finished", VERSION, spec=spec))  # no node2 runs them
    same([credentials(h, job) for job in ("deleted", "finished")], [["node2"], ["node2"]])
    h.api().delete("volumejob", "deleted")
    kubectl(h, "patch", "volumejob", "finished", "--subresource=status", "--type=merge", "-p", '{"status":{"phase":"Succeeded","observedGeneration":1}}')
    verify = job_of_type(h, "Verify")
    same([credentials(h, job) for job in ("deleted", "finished", verify)], [[], [], []])
    h.api().delete("volumejob", "finished")
    os.rename(f"{h.dir}/target", f"{h.dir}/away")  # so that the next one fails, and stays due
    job = h.api().get("volumejob", verify)
    job["spec"]["verifyPart"] = 1
    kubectl(h, "replace", "--validate=false", "--as=system:serviceaccount:kube-system:backup-controller", "-f", "-", input=json.dumps(job))
    same(credentials(h, verify), ["node1"])
    h.api().delete(BACKUPS, "once")
    same(credentials(h, verify), [])
    until(lambda: h.api().list("volumejobs"), lambda jobs: not jobs)


hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(1), [(step.__name__.replace("_", " "), step) for step in (
    invalid_objects_are_rejected, a_missing_target_is_a_problem_and_the_first_file_has_the_password, the_retry_succeeds_and_leaves_nothing_behind,
    a_restore_waits_for_the_old_pod_and_holds_the_new_one, a_folder_is_restored_by_itself,
    credentials_last_only_as_long_as_a_list_or_a_verification)]))
