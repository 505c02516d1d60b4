#!/usr/bin/env python3
"""Replicated volumes on the control plane alone, with the real rights. The test plays the kubelets."""

import base64
import json
import sys
import time
from pathlib import Path
from typing import Any, Callable

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from api_client import ApiError
from control import Control, expect, run
from pods import Object, events, wait_event
from waiting import until

KEELSON = "machine.keelson.dev/"
RECORDS = "/apis/machine.keelson.dev/v1alpha1/replicatedvolumes"
SECRETS = "/api/v1/namespaces/kube-system/secrets/replicated-volume-"
RELEASE = "keelson://test"
IN_SYNC: Object = {"state": "InSync", "candidate": True}
PRIMARY = {**IN_SYNC, "promoted": True, "mounted": True}


def add_node(c: Control, name: str, storage: str = "10Gi") -> None:
    annotations = {"volumes": "/data/volumes", "replication": RELEASE, "encrypt-volumes": "false", "fast-failover": "test"}
    room = {"cpu": "4", "memory": "4Gi", "pods": "100", "ephemeral-storage": storage}
    c.api.create({"apiVersion": "v1", "kind": "Node",
                  "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name},
                               "annotations": {KEELSON + key: value for key, value in annotations.items()}},
                  "status": {"allocatable": room, "capacity": room, "conditions": [{"type": "Ready", "status": "True"}],
                             "nodeInfo": {"containerRuntimeVersion": RELEASE, "osImage": "test"}}})
    until(lambda: c.api.get("node", name)["spec"], lambda spec: not spec.get("taints"))


def heartbeats(c: Control) -> None:
    for node in c.api.list("node"):
        beat = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        c.api.call("PATCH", f"/api/v1/nodes/{node['metadata']['name']}/status",
                   {"status": {"conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": beat}]}}, "merge-patch+json")


def as_node(c: Control, node: str, method: str, path: str, body: Object | None = None) -> int:
    return c.api.request(method, path, json.dumps(body) if body else None, Content_Type="application/json",
                         Impersonate_User=f"system:node:{node}", Impersonate_Group="system:nodes")[0]


def name_of(c: Control, claim: str = "data") -> str:
    return "pvc-" + str(c.api.get("pvc", claim)["metadata"]["uid"])


def wait_record(c: Control, name: str, good: Callable[[Object], object]) -> Object:
    return dict(until(lambda: c.api.find("replicatedvolume", name), lambda record: record and good(record)) or {})


def wait_phase(c: Control, name: str, phase: str, text: str = "") -> None:
    wait_record(c, name, lambda r: r["status"].get("phase") == phase and text in r["status"]["message"])


def report(c: Control, name: str, node: str, reports: dict[str, Object], **status: Any) -> None:
    def write() -> int:
        record = c.api.get("replicatedvolume", name)
        nodes = [copy["node"] for copy in record["spec"]["copies"]]
        record["status"] = {**record.get("status", {}), "nodes": nodes, "deviceBytes": record["spec"]["deviceBytes"], **status,
                            "copies": [{"node": one, **reports.get(one, {})} for one in nodes]}
        return as_node(c, node, "PUT", f"{RECORDS}/{name}/status", record)
    expect(until(write, lambda code: code != 409) == 200, "the report was refused")


def epoch(number: int, primary: str, current: bool = True) -> Object:
    return {"epoch": number, "epochID": f"{number:016x}", "primary": primary, "peerCurrent": current}


def hosts_of(volume: Object) -> list[str]:
    return sorted(term["matchExpressions"][0]["values"][0] for term in volume["spec"]["nodeAffinity"]["required"]["nodeSelectorTerms"])


def nodes_of_pods(c: Control) -> list[str]:
    return [pod["spec"].get("nodeName", "") for pod in c.api.list("pod")]


def an_unusable_class_is_created_with_a_warning(c: Control) -> None:
    good = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "wrong"}, "provisioner": KEELSON + "local",
            "volumeBindingMode": "WaitForFirstConsumer", "parameters": {"replicas": "2", "encrypted": "true", "disk": "bulk"}}
    rows: list[tuple[Object, str]] = [
        ({}, ""), ({"provisioner": "example.test/other", "parameters": {"replicas": "3"}}, ""),
        ({"parameters": {"replicas": "3"}}, "replicas must be"), ({"parameters": {"encrypted": "yes"}}, "encrypted must be"),
        ({"parameters": {"numberOfReplicas": "2"}}, "numberOfReplicas is unknown"), ({"mountOptions": ["noatime"]}, "mountOptions"),
        ({"volumeBindingMode": "Immediate"}, "WaitForFirstConsumer")]
    for change, words in rows:
        status, headers, _ = c.api.request("POST", "/apis/storage.k8s.io/v1/storageclasses?dryRun=All", json.dumps({**good, **change}),
                                           Content_Type="application/json")
        warning = headers.get("Warning", "")
        expect(status == 201 and words in warning and bool(words) == bool(warning), (change, status, warning))


def a_claim_waits_for_a_second_node(c: Control) -> None:
    add_node(c, "a")
    c.api.create({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": KEELSON + "local",
                  "metadata": {"name": "replicated", "annotations": {KEELSON + "keep-deleted": "true"}},
                  "parameters": {"replicas": "2"}, "volumeBindingMode": "WaitForFirstConsumer", "allowVolumeExpansion": True})
    c.api.create({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"},
                  "spec": {"storageClassName": "replicated", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}})
    c.api.create({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"},
                  "spec": {"selector": {"matchLabels": {"app": "db"}}, "template": {
                      "metadata": {"labels": {"app": "db"}},
                      "spec": {"containers": [{"name": "c", "image": "i"}],
                               "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]}}}})
    wait_event(c, "data", "the cluster has no other node for the second copy")
    add_node(c, "small", "1Gi")
    wait_event(c, "data", "1 without enough free storage")
    add_node(c, "b")
    until(lambda: nodes_of_pods(c), lambda nodes: nodes == ["a"])
    name = name_of(c)
    spec = c.api.get("replicatedvolume", name)["spec"]
    expect(spec["new"] and spec["primary"] == "a" and spec["copies"] == [{"node": "a"}, {"node": "b"}], spec)
    expect(len(base64.b64decode(c.api.call("GET", SECRETS + name)["data"]["key"])) == 64, "the key")
    expect(c.api.get("pv", name)["spec"]["local"]["path"].startswith(f"/data/replicated/{name}/"), "the path")
    for node in "ab":
        until(lambda: c.api.get("node", node)["metadata"]["annotations"].get(KEELSON + "has-replicas"))
    report(c, name, "a", {"a": PRIMARY, "b": IN_SYNC}, **epoch(1, "a"))
    wait_phase(c, name, "Healthy")
    row = c.api.table("replicatedvolume", name)
    expect(f"{name} default/data Healthy a a=InSync,b=InSync 1Gi " in row, row)


def a_node_reaches_only_its_own_records(c: Control) -> None:
    name = name_of(c)
    own = f"{RECORDS}?labelSelector=copy.machine.keelson.dev/"
    record = c.api.get("replicatedvolume", name)
    rows = [("b", "GET", own + "b", 200), ("b", "GET", own + "a", 403), ("b", "GET", RECORDS, 403),
            ("b", "GET", f"{RECORDS}/{name}", 200), ("small", "GET", f"{RECORDS}/{name}", 403),
            ("b", "GET", SECRETS + name, 200), ("small", "GET", SECRETS + name, 403),
            ("b", "PUT", f"{RECORDS}/{name}", 403), ("small", "PUT", f"{RECORDS}/{name}/status", 403),
            ("b", "DELETE", f"{RECORDS}/{name}", 403)]
    for node, method, path, code in rows:
        expect(as_node(c, node, method, path, record if method == "PUT" else None) == code, f"{node}: {method} {path}")


def the_record_and_its_key_outlast_a_deletion(c: Control) -> None:
    name = name_of(c)
    key = c.api.call("GET", SECRETS + name)["data"]
    expect("stays until that volume is deleted" in c.api.request("DELETE", SECRETS + name)[1].get("Warning", ""), "no warning")
    try:
        c.api.delete("replicatedvolume", name)
        expect(False, "it was deleted")
    except ApiError as error:
        expect(error.status == 409, error)
    expect(c.api.call("GET", SECRETS + name)["data"] == key, "the key has changed")


def an_owners_edit_cannot_take_away_the_primary(c: Control) -> None:
    for spec in {"deletion": "Erase"}, {"primary": "b", "copies": [{"node": "small"}, {"node": "b"}]}:
        try:
            c.api.patch("replicatedvolume", name_of(c), {"spec": spec})
            expect(False, f"{spec} was accepted")
        except ApiError as error:
            expect(error.status == 422 and "Forbidden" in str(error), error)


def the_pod_follows_a_failover(c: Control) -> None:
    heartbeats(c)
    name = name_of(c)
    report(c, name, "b", {"a": PRIMARY, "b": {**IN_SYNC, "state": "Disconnected"}})
    wait_record(c, name, lambda r: r["spec"]["primary"] == "b")
    expect(nodes_of_pods(c) == ["a"], "the pod went before the takeover")
    report(c, name, "b", {"b": {**PRIMARY, "state": "Disconnected"}}, **epoch(2, "b", False))
    until(lambda: nodes_of_pods(c), lambda nodes: nodes == ["b"])
    volume = c.api.get("pv", name)
    expect(hosts_of(volume) == ["b"] and volume["metadata"]["labels"][KEELSON + "node"] == "b", volume)
    expect("VolumeFailover" in events(c, "db-0"), events(c, "db-0"))


def a_deleted_node_is_replaced(c: Control) -> None:
    heartbeats(c)
    name = name_of(c)
    c.api.delete("node", "a")
    wait_phase(c, name, "Degraded", "Node a was deleted. Its copy cannot be rebuilt")
    add_node(c, "c")
    wait_record(c, name, lambda r: "copy.machine.keelson.dev/c" in r["metadata"]["labels"])
    report(c, name, "b", {"b": {**PRIMARY, "state": "Syncing", "outOfSyncBytes": 500 << 20}, "c": {"state": "Syncing"}}, **epoch(3, "b", False))
    wait_event(c, "data", "54% is current, 500 MiB are left")
    report(c, name, "b", {"b": PRIMARY, "c": IN_SYNC}, **epoch(3, "b"))
    until(lambda: hosts_of(c.api.get("pv", name)), lambda hosts: hosts == ["b", "c"])


def the_claim_grows_when_the_primary_has(c: Control) -> None:
    heartbeats(c)
    name = name_of(c)
    c.api.patch("pvc", "data", {"spec": {"resources": {"requests": {"storage": "20Gi"}}}})
    wait_event(c, "data", "but its copy needs")
    c.api.patch("pvc", "data", {"spec": {"resources": {"requests": {"storage": "2Gi"}}}})
    until(lambda: c.api.get("pv", name)["spec"]["capacity"]["storage"], lambda size: size == "2Gi")
    expect(c.api.get("pvc", "data")["status"]["capacity"]["storage"] == "1Gi", "the claim is ahead of the device")
    report(c, name, "b", {"b": PRIMARY, "c": IN_SYNC}, **epoch(4, "b"))
    until(lambda: c.api.get("pvc", "data")["status"]["capacity"]["storage"], lambda size: size == "2Gi")


def renew_lease(c: Control, node: str, disk: str) -> None:
    c.api.create({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
                  "metadata": {"name": node, "namespace": "kube-node-lease", "annotations": {KEELSON + "disk-id": disk}},
                  "spec": {"renewTime": time.strftime("%Y-%m-%dT%H:%M:%S.000000Z", time.gmtime())}})


def a_renamed_node_keeps_its_copy_and_the_epoch(c: Control) -> None:
    heartbeats(c)
    name = name_of(c)
    renew_lease(c, "c", "0123456789abcdef0123456789abcdef")
    c.api.call("PATCH", "/api/v1/nodes/c/status", {"status": {"conditions": [{"type": "Ready", "status": "False"}]}}, "merge-patch+json")
    add_node(c, "d")
    renew_lease(c, "d", "0123456789abcdef0123456789abcdef")
    until(lambda: not c.api.find("node", "c"))
    record = c.api.get("replicatedvolume", name)
    expect(record["spec"]["copies"][1] == {"node": "d", "formerNode": "c"}, record["spec"])
    expect(record["status"]["nodes"] == ["b", "d"] and record["status"]["peerCurrent"], record["status"])
    until(lambda: hosts_of(c.api.get("pv", name)), lambda hosts: hosts == ["b", "d"])
    wait_phase(c, name, "Healthy", "node d has a current copy")


def a_kept_volume_comes_back_and_is_then_erased(c: Control) -> None:
    heartbeats(c)
    name = name_of(c)
    volume = c.api.get("pv", name)
    c.api.delete("statefulset", "db")
    c.api.delete("pod", "db-0", gracePeriodSeconds=0)
    c.api.delete("pvc", "data")
    wait_record(c, name, lambda r: r["spec"].get("deletion") == "Keep")
    expect(c.api.find("pv", name), "the volume went before its node had reported")
    report(c, name, "b", {"b": {"state": "Kept"}, "d": {"state": "Erased"}}, **epoch(5, "b", False))
    until(lambda: not c.api.find("pv", name))
    wait_phase(c, name, "Deleted", "Node b keeps the data")
    del volume["spec"]["claimRef"]
    volume["metadata"] = {"name": name, "labels": volume["metadata"]["labels"],
                          "annotations": {KEELSON + "replicated": "true", "pv.kubernetes.io/provisioned-by": KEELSON + "local"}}
    c.api.create(volume)
    wait_record(c, name, lambda r: "deletion" not in r["spec"])
    until(lambda: c.api.get("pv", name)["metadata"]["annotations"].get(KEELSON + "placement"))
    report(c, name, "b", {"b": PRIMARY, "d": IN_SYNC}, **epoch(6, "b"))
    c.api.delete("pv", name, wait=False)
    wait_record(c, name, lambda r: r["spec"].get("deletion") == "Erase")
    report(c, name, "b", {"b": {"state": "Erased"}, "d": {"state": "Erased"}})
    until(lambda: not c.api.find("replicatedvolume", name))
    expect(not c.api.find("secret", "replicated-volume-" + name, "kube-system"), "the key is left")
    until(lambda: KEELSON + "has-replicas" not in c.api.get("node", "b")["metadata"]["annotations"])
    expect("forbidden" not in Path(c.log_path()).read_text(), "a right is missing")


control = Control()
control.start()
run(control, [(fn.__name__, fn) for fn in (
    an_unusable_class_is_created_with_a_warning, a_claim_waits_for_a_second_node, a_node_reaches_only_its_own_records,
    the_record_and_its_key_outlast_a_deletion, an_owners_edit_cannot_take_away_the_primary,
    the_pod_follows_a_failover, a_deleted_node_is_replaced, the_claim_grows_when_the_primary_has,
    a_renamed_node_keeps_its_copy_and_the_epoch, a_kept_volume_comes_back_and_is_then_erased)])
