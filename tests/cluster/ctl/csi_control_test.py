#!/usr/bin/env python3
"""The life of CSI volumes in the control plane, with real RBAC: provisioning by topology and capacity,
attaching, moving off a dead node, expansion, data sources and deletion. The nodes have no kubelets."""

import os
import sys
import threading
import time
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import csi
from control import Control, expect, run
from csi.api import Object
from waiting import retry

ZONE = "test.csi.example.com/zone"
ZONES = {"a": "east", "b": "east", "c": "west", "d": "north"}
DELETION_FINALIZER = "external-provisioner.volume.kubernetes.io/finalizer"
CLAIM, VOLUME = "PersistentVolumeClaim", "PersistentVolume"
DEFAULT, STORAGE = "/api/v1/namespaces/default", "/apis/storage.k8s.io/v1"
COLLECTIONS = {
    "Pod": f"{DEFAULT}/pods", "Event": f"{DEFAULT}/events", CLAIM: f"{DEFAULT}/persistentvolumeclaims",
    VOLUME: "/api/v1/persistentvolumes", "Node": "/api/v1/nodes", "CSINode": f"{STORAGE}/csinodes",
    "CSIDriver": f"{STORAGE}/csidrivers", "StorageClass": f"{STORAGE}/storageclasses",
    "VolumeAttachment": f"{STORAGE}/volumeattachments", "CSIStorageCapacity": f"{STORAGE}/namespaces/default/csistoragecapacities",
    "Lease": "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"}


def path_of(kind: str, name: str = "") -> str:
    return f"{COLLECTIONS[kind]}/{name}".rstrip("/")


def get(kind: str, name: str = "") -> Object:
    return api.request("GET", path_of(kind, name))


def create(*objects: Object) -> None:
    for item in objects:
        api.request("POST", path_of(item["kind"]), item)


def patch(kind: str, name: str, **body: object) -> None:
    api.request("PATCH", path_of(kind, name), body)


def wait(kind: str, name: str, field: str, value: object = None) -> Any:
    """Until the field has that value, or any. Returns it."""
    def check() -> Any:
        found: Any = get(kind, name)
        for key in field.split("."):
            found = (found or {}).get(key)
        expect(found and value in (None, found), f"{field} of {kind} {name} is {found}")
        return found
    return retry(check)


def wait_for_event(name: str, text: str) -> None:
    def check() -> None:
        messages = [event["message"] for event in get("Event")["items"] if event["involvedObject"]["name"] == name]
        expect(any(text in message for message in messages), f"{text!r} is not in {messages}")
    retry(check)


def send_heartbeats() -> None:
    while not api.stopped.wait(10):
        now = time.strftime("%Y-%m-%dT%H:%M:%S.000000Z", time.gmtime())
        for name in ZONES:
            patch("Lease", name, spec={"renewTime": now})


def node(name: str) -> Object:
    return {"apiVersion": "v1", "kind": "Node", "metadata": {
        "name": name, "labels": {ZONE: ZONES[name], "kubernetes.io/hostname": name},
        "annotations": {"volumes.kubernetes.io/controller-managed-attach-detach": "true"}},
        "status": {"allocatable": {"cpu": "4", "memory": "4Gi", "pods": "10"}, "conditions": [{"type": "Ready", "status": "True"}]}}


def pod(name: str, claim: str) -> Object:
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {
        "containers": [{"name": "c", "image": "i"}], "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": claim}}]}}


def capacity(zone: str, size: str) -> Object:
    return {"apiVersion": "storage.k8s.io/v1", "kind": "CSIStorageCapacity", "metadata": {"name": zone},
            "storageClassName": "disks", "capacity": size, "nodeTopology": {"matchLabels": {ZONE: zone}}}


def provisions_where_topology_and_capacity_allow(_: Control) -> None:
    allowed = [{"matchLabelExpressions": [{"key": ZONE, "values": ["east", "west"]}]}]
    create(*map(node, ZONES), *({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": name}} for name in ZONES))
    threading.Thread(target=send_heartbeats, daemon=True).start()
    create(*map(driver.csi_node, ZONES), driver.csi_driver(storageCapacity=True),
           driver.storage_class("disks", volumeBindingMode="WaitForFirstConsumer", allowedTopologies=allowed),
           capacity("east", "1Mi"), capacity("west", "1Mi"), capacity("north", "1Ti"), csi.claim("data", "disks", "2Mi"))
    create(pod("first", "data"))
    wait_for_event("first", "3 node(s) did not have enough free storage")
    patch("CSIStorageCapacity", "east", capacity="1Gi")
    placed = wait("Pod", "first", "spec.nodeName")
    expect(ZONES[placed] == "east", placed)
    wait("Node", placed, "status.volumesAttached")
    wait_for_event("first", "AttachVolume.Attach succeeded")


def moves_off_a_node_that_is_out_of_service(_: Control) -> None:
    dead = get("Pod", "first")["spec"]["nodeName"]
    other = "b" if dead == "a" else "a"
    name = get("Node", dead)["status"]["volumesAttached"][0]["name"]
    patch("Pod", "first/status", status={"phase": "Running", "containerStatuses": [{"name": "c", "state": {"running": {}}}]})
    patch("Node", f"{dead}/status", status={"volumesInUse": [name], "conditions": [{"type": "Ready", "status": "Unknown"}]})
    wait("Node", dead, "spec.taints")
    create(pod("second", "data"))
    wait("Pod", "second", "spec.nodeName", other)
    wait_for_event("second", "Volume is already used by pod(s) first")
    control.k("taint", "node", dead, "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute")
    wait("Node", other, "status.volumesAttached")
    retry(lambda: expect(len(get("Pod")["items"]) == 1, "the old pod remains"))
    calls = [call.method for call in driver.calls("ControllerPublishVolume", "ControllerUnpublishVolume")]
    expect(calls[-2:] == ["ControllerUnpublishVolume", "ControllerPublishVolume"], calls)
    driver.check()


def expands(_: Control) -> None:
    patch(CLAIM, "data", spec={"resources": {"requests": {"storage": "4Mi"}}})
    wait(VOLUME, get(CLAIM, "data")["spec"]["volumeName"], "spec.capacity.storage", "4Mi")
    wait(CLAIM, "data", "status.allocatedResourceStatuses.storage", "NodeResizePending")
    expect(get(CLAIM, "data")["status"]["capacity"] == {"storage": "2Mi"}, "only the kubelet completes the expansion")


def deletes_the_data_of_a_volume_that_was_deleted_before_its_claim(_: Control) -> None:
    name = get(CLAIM, "data")["spec"]["volumeName"]
    patch(VOLUME, name, metadata={"finalizers": [DELETION_FINALIZER]})
    api.request("DELETE", path_of(VOLUME, name))
    api.request("DELETE", path_of(CLAIM, "data"))
    expect(get(VOLUME, name)["status"]["phase"] == "Bound" and driver.volumes, "a pod still uses it")
    api.request("DELETE", path_of("Pod", "second") + "?gracePeriodSeconds=0")
    wait(VOLUME, name, "status.phase", "Released")
    wait(VOLUME, name, "metadata.finalizers", [DELETION_FINALIZER])
    retry(lambda: expect(not driver.volumes and not get("VolumeAttachment")["items"], "the volume remains"))
    driver.check()


def a_populator_hands_a_volume_over_to_a_claim(_: Control) -> None:
    source = {"apiGroup": "example.com", "kind": "Archive", "name": "a"}
    snapshot = {"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": "s"}
    create(csi.claim("target", "none", dataSourceRef=source), csi.claim("restored", "none", dataSource=snapshot),
           csi.claim("prime", "", volumeName="filled"), driver.persistent_volume("filled", persistentVolumeReclaimPolicy="Delete"))
    expect(get(CLAIM, "restored")["spec"]["dataSourceRef"] == snapshot, "dataSourceRef")
    wait(CLAIM, "prime", "status.phase", "Bound")
    target = get(CLAIM, "target")["metadata"]
    patch(VOLUME, "filled", spec={"claimRef": {field: target[field] for field in ("name", "uid", "resourceVersion")}})
    wait(CLAIM, "target", "status.phase", "Bound")
    wait(CLAIM, "prime", "status.phase", "Lost")
    wait(VOLUME, "filled", "status.phase", "Bound")


def a_retained_volume_goes_to_the_claim_that_it_names(_: Control) -> None:
    patch(VOLUME, "filled", spec={"persistentVolumeReclaimPolicy": "Retain"})
    api.request("DELETE", path_of(CLAIM, "target"))
    wait(VOLUME, "filled", "status.phase", "Released")
    patch(VOLUME, "filled", spec={"claimRef": {"$patch": "replace", "namespace": "default", "name": "heir"}})
    create(csi.claim("heir", "none"))
    wait(CLAIM, "heir", "spec.volumeName", "filled")


control = Control()
control.start()
driver = csi.Driver(os.path.join(control.data, "csi"), attach=True, topology={name: {ZONE: zone} for name, zone in ZONES.items()})
sidecars = csi.Sidecars(driver, os.path.join(control.data, "admin.kubeconfig"), f"127.0.0.1:{control.port}")
api = sidecars.api
run(control, [(step.__name__, step) for step in (
    provisions_where_topology_and_capacity_allow, moves_off_a_node_that_is_out_of_service, expands,
    deletes_the_data_of_a_volume_that_was_deleted_before_its_claim, a_populator_hands_a_volume_over_to_a_claim,
    a_retained_volume_goes_to_the_claim_that_it_names)])
