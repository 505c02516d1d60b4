#!/usr/bin/env python3
# timeout: 600
"""CSI volumes on a node, with the test driver and real mounts. Needs root. Arguments select steps."""
import json
import os
import pathlib
import re
import subprocess
import sys

from csi_cluster import (ATTACH, DETACH, KUBELET, PUBLISH, SECRETS, STAGE, UNPUBLISH, UNSTAGE, ZONE, Cluster, content, digest,
                         record, run, succeeded)

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "..", "docs"))
import csi  # noqa: E402
import incidents  # noqa: E402
import pages  # noqa: E402
from control import expect  # noqa: E402
from pods import Object, inside, same  # noqa: E402
from waiting import until  # noqa: E402

NODE_IDS = "csi.volume.kubernetes.io/nodeid"
CONTEXT = "csi.storage.k8s.io/"
WITH_SECRETS = {f"node{use.title()}SecretRef": {"name": use, "namespace": "default"} for use in SECRETS}
WITH_DEVICE = {"volumeMounts": [], "volumeDevices": [{"name": "v", "devicePath": "/dev/raw"}]}


def drivers(h: Cluster) -> Object:
    return {entry.pop("name"): entry for entry in h.get("CSINode", "node2")["spec"].get("drivers") or []}


def access_mode(call: csi.Call) -> str:
    return str(call.request["volume_capability"]["access_mode"]["mode"])


def drivers_are_published_and_withdrawn(h: Cluster) -> None:
    same(until(lambda: drivers(h), lambda found: len(found) == 2)[h.disk.name],
         {"nodeID": "id-node2", "topologyKeys": [ZONE], "allocatable": {"count": 30}})
    node = h.get("Node", "node2")["metadata"]
    same(h.get("CSINode", "node2")["metadata"]["ownerReferences"][0]["uid"], node["uid"])
    same(json.loads(node["annotations"][NODE_IDS]), {h.disk.name: "id-node2", h.share.name: "id-node2"})
    same(node["annotations"]["volumes.kubernetes.io/controller-managed-attach-detach"], "true")

    plugin = h.plugins[0]
    plugin.stop()
    until(lambda: list(drivers(h)) == [h.share.name])
    node = h.get("Node", "node2")["metadata"]
    same((json.loads(node["annotations"][NODE_IDS]), node["labels"][ZONE]), ({h.share.name: "id-node2"}, "a"))
    h.disk.features.topology["node2"] = {ZONE: "b"}
    plugin.start()
    expect("topology value collision" in plugin.registration()["error"], "the zone has changed")
    h.wait_event("node2", "FailedCSIRegistration", "collision")
    for segments in ({ZONE: "a"}, {ZONE: "a", "topology.example.com/rack": "1"}):  # the second changes an immutable field
        h.disk.features.topology["node2"] = segments
        plugin.start()
        until(lambda: drivers(h).get(h.disk.name, {}).get("topologyKeys") == sorted(segments))


def a_claim_is_staged_once_and_published_for_each_pod(h: Cluster) -> None:
    volume = h.claim(h.disk, "data", mountOptions=["noexec"], source={"fsType": "ext4", "volumeAttributes": {"a": "b"}, **WITH_SECRETS})
    attaching = h.disk.hang(ATTACH)
    uid = h.add_pod("writer", "data", "echo kept >/v/file", securityContext={"runAsUser": 1000, "fsGroup": 2000})
    attaching.wait()
    until(h.in_use, lambda names: names == [f"kubernetes.io/csi/{h.disk.name}^vol-data"])
    same(h.disk.calls(STAGE, volume=volume.id), [])
    attaching.release()
    until(lambda: content(volume) == "kept\n")
    same(os.stat(volume.path + "/file").st_gid, 2000)

    stage, publish = (call.request for call in h.disk.calls(STAGE, PUBLISH, volume=volume.id))
    staging = f"{KUBELET}/plugins/kubernetes.io/csi/{h.disk.name}/{digest('vol-data')}"
    directory = f"{KUBELET}/pods/{uid}/volumes/kubernetes.io~csi/data"
    same((stage["staging_target_path"], publish["target_path"]), (staging + "/globalmount", directory + "/mount"))
    same(record(h, staging), {"driverName": h.disk.name, "volumeHandle": "vol-data"})
    same(record(h, directory), {**record(h, staging), "specVolID": "data", "nodeName": "node2", "volumeLifecycleMode": "Persistent",
                                "attachmentID": "csi-" + digest(f"vol-data{h.disk.name}node2")})
    same((stage["secrets"], publish["secrets"]), ({"key": SECRETS["stage"]}, {"key": SECRETS["publish"]}))
    same(stage["volume_context"], {"a": "b"})
    info = {"pod.name": "writer", "pod.namespace": "default", "pod.uid": uid, "serviceAccount.name": "default", "ephemeral": "false"}
    same(publish["volume_context"], {"a": "b", **{CONTEXT + key: value for key, value in info.items()}})
    for request in (stage, publish):
        same(request["volume_capability"]["mount"], {"fs_type": "ext4", "mount_flags": ["noexec"], "volume_mount_group": ""})
        same(request["volume_capability"]["access_mode"]["mode"], "SINGLE_NODE_MULTI_WRITER")

    h.run_pod("reader", {"persistentVolumeClaim": {"claimName": "data", "readOnly": True}})
    same(h.disk.calls(PUBLISH)[-1].request["readonly"], True)
    h.delete_pod("writer")
    h.wait_gone("writer")
    same(inside(h, "reader", "cat /v/file; touch /v/new 2>/dev/null || echo read-only"), "kept\nread-only\n")
    h.clean_up()
    same(succeeded(h.disk, volume), [ATTACH, STAGE, PUBLISH, PUBLISH, UNPUBLISH, UNPUBLISH, UNSTAGE, DETACH])
    same(content(volume), "kept\n")


def fsgroup_follows_the_policies(h: Cluster) -> None:
    def group_after(claim: str, volume: csi.Volume, group: int, **more: str) -> int:
        with open(volume.path + "/file", "w"):
            os.chown(volume.path + "/file", 0, 0)
        h.run_pod(f"{claim}-{len(h.disk.log + h.share.log)}", claim, securityContext={"fsGroup": group, **more})
        return os.stat(volume.path + "/file").st_gid

    many = h.claim(h.disk, "many", "ReadWriteMany", source={"fsType": "nfs"})
    same(group_after("many", many, 1), 0)
    same(access_mode(h.disk.calls(PUBLISH)[-1]), "MULTI_NODE_MULTI_WRITER")
    typed = h.claim(h.disk, "typed", source={"fsType": "ext4"})
    same(group_after("typed", typed, 2), 2)
    same(group_after("typed", typed, 2, fsGroupChangePolicy="OnRootMismatch"), 0)
    h.patch("CSIDriver", h.disk.name, spec={"fsGroupPolicy": "None"})
    same(group_after("typed", typed, 3), 0)
    h.patch("CSIDriver", h.disk.name, spec={"fsGroupPolicy": "File"})
    same(group_after("many", many, 4), 4)
    same(group_after("delegated", h.claim(h.share, "delegated", source={"fsType": "ext4"}), 5), 0)
    call = h.share.calls(PUBLISH)[-1]
    same((call.request["volume_capability"]["mount"]["volume_mount_group"], access_mode(call)), ("5", "SINGLE_NODE_WRITER"))


def a_single_pod_volume_passes_on_when_its_pod_has_finished(h: Cluster) -> None:
    volume = h.claim(h.disk, "single", "ReadWriteOncePod")
    h.run_pod("first", "single", "until [ -e /v/stop ]; do sleep 0.1; done; exit 0; true", restartPolicy="Never")
    same(access_mode(h.disk.calls(PUBLISH)[-1]), "SINGLE_NODE_SINGLE_WRITER")
    h.add_pod("second", "single")
    h.wait_event("second", "FailedMount", "ReadWriteOncePod")
    os.mkdir(volume.path + "/stop")
    h.wait_running("second")
    same(h.get("Pod", "first")["status"]["phase"], "Succeeded")


def a_block_volume_is_a_device_and_grows(h: Cluster) -> None:
    h.create(h.disk.storage_class("raw", parameters={CONTEXT + "node-expand-secret-name": "expand",
                                                     CONTEXT + "node-expand-secret-namespace": "default"}),
             csi.claim("raw", "raw", volumeMode="Block"))
    name = until(lambda: h.get("PersistentVolumeClaim", "raw"), lambda c: c["status"]["phase"] == "Bound")["spec"]["volumeName"]
    uid = h.run_pod("raw", "raw", container=WITH_DEVICE)
    devices, request = f"{KUBELET}/plugins/kubernetes.io/csi/volumeDevices", h.disk.calls(PUBLISH)[-1].request
    same((request["staging_target_path"], request["target_path"]), (f"{devices}/staging/{name}", f"{devices}/publish/{name}/{uid}"))
    same(os.readlink(h.kubelet_file(f"{KUBELET}/pods/{uid}/volumeDevices/kubernetes.io~csi/{name}")), request["target_path"])
    same(record(h, f"{devices}/{name}/data")["volumeHandle"], "vol-" + name)

    h.patch("PersistentVolumeClaim", "raw", spec={"resources": {"requests": {"storage": "2Mi"}}})
    until(lambda: "NodeResizePending" in str(h.get("PersistentVolumeClaim", "raw")["status"]))
    h.annotate("raw")
    status = until(lambda: h.get("PersistentVolumeClaim", "raw")["status"], lambda s: s["capacity"] == {"storage": "2Mi"})
    expect(all(x["type"] == "Unused" for x in status.get("conditions", [])) and not status.get("allocatedResourceStatuses"), status)
    same(h.disk.calls("NodeExpandVolume")[-1].request["secrets"], {"key": SECRETS["expand"]})
    same(inside(h, "raw", "echo written | dd of=/dev/raw conv=fsync 2>/dev/null; cat /dev/raw | wc -c").strip(), str(2 << 20))
    with open(h.disk.volumes["vol-" + name].path, "rb") as backing:
        same(backing.read(8), b"written\n")
    h.wait_event("raw", "FileSystemResizeSuccessful")


def usage_and_health_are_reported(h: Cluster) -> None:
    def node(path: str) -> str:
        return str(h.api().text("/api/v1/nodes/node2/proxy/" + path))

    volume = h.claim(h.disk, "measured")
    volume.abnormal = "the array is degraded"
    pathlib.Path(volume.path, "file").write_text("x" * 123)
    h.run_pod("measured", "measured")
    until(lambda: h.log("node2"), lambda log: "vol-measured is abnormal: " + volume.abnormal in log)
    metrics = node("metrics")
    for name, value in {"capacity_bytes": 1 << 20, "used_bytes": 123, "inodes_used": 1, "health_status_abnormal": 1}.items():
        expect(f'kubelet_volume_stats_{name}{{namespace="default",persistentvolumeclaim="measured"}} {value}\n' in metrics, name)
    expect('grpc_status_code="OK",method_name="/csi.v1.Node/NodePublishVolume"' in metrics, "no csi_operations_seconds")
    found = next(v for p in json.loads(node("stats/summary"))["pods"] for v in p.get("volume", []) if "pvcRef" in v)
    same((found["usedBytes"], found["pvcRef"]["name"], found["volumeHealthStats"]), (123, "measured", {"abnormal": True}))


def an_inline_volume_has_tokens_and_survives_a_failed_republish_121271(h: Cluster) -> None:
    h.patch("CSIDriver", h.share.name, spec={"requiresRepublish": True, "tokenRequests": [{"audience": "vault"}, {"audience": ""}]})
    # Shows Volume: csi
    uid = h.run_pod("inline", {"csi": {"driver": h.share.name, "nodePublishSecretRef": {"name": "publish"}}},
                    automountServiceAccountToken=False)
    request = h.share.calls(PUBLISH)[-1].request
    same((request["volume_id"], request["staging_target_path"]), ("csi-" + digest(uid + "v"), ""))
    same(record(h, os.path.dirname(request["target_path"]))["volumeLifecycleMode"], "Ephemeral")
    tokens = json.loads(request["volume_context"][CONTEXT + "serviceAccount.tokens"])
    same(sorted(tokens), ["", "vault"])
    token = tokens["vault"]["token"]
    expect(tokens["vault"]["expirationTimestamp"].endswith("Z"), "the token has no expiry")
    review = h.api().call("POST", "/apis/authentication.k8s.io/v1/tokenreviews", {
        "apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token, "audiences": ["vault"]}})
    same(review["status"]["user"]["extra"]["authentication.kubernetes.io/pod-uid"], [uid])

    fault = h.share.fail(PUBLISH, message=f"{SECRETS['publish']} is refused with {token}")
    h.annotate("inline")
    h.wait_event("inline", "FailedMount", "*** is refused with ***")
    same(h.share.calls(UNPUBLISH, volume=request["volume_id"]), [])
    same(record(h, os.path.dirname(request["target_path"]))["specVolID"], "v")
    h.patch("Secret", "publish", stringData={"new": "rotated"})
    h.patch("CSIDriver", h.share.name, spec={"serviceAccountTokenInSecrets": True})
    fault.release()
    until(lambda: inside(h, "inline", "cat /v/secrets.json"), lambda text: "rotated" in text and "serviceAccount.tokens" in text)
    expect("serviceAccount.tokens" not in h.share.calls(PUBLISH)[-1].request["volume_context"], "the tokens are in both places")

    needles = (SECRETS["publish"], h.get("Secret", "publish")["data"]["key"], token[100:160], token[-40:])
    found = subprocess.run(["grep", "-rlFs", "--exclude-dir=images", "-f", "-", h.host("node2").data, h.host("node2").log],
                           input="\n".join(needles), capture_output=True, text=True)
    same(found.stdout, "")
    h.patch("Secret", "publish", data={"new": None})
    h.patch("CSIDriver", h.share.name, spec={"requiresRepublish": False, "tokenRequests": None, "serviceAccountTokenInSecrets": None})


def a_missing_driver_or_secret_is_named(h: Cluster) -> None:
    h.add_pod("no-driver", {"csi": {"driver": "absent.example.com"}})
    h.add_pod("no-secret", {"csi": {"driver": h.share.name, "nodePublishSecretRef": {"name": "late"}}})
    h.wait_event("no-driver", "FailedMount", "absent.example.com not found in the list of registered CSI drivers")
    h.wait_event("no-secret", "FailedMount", "nodePublishSecretRef default/late")
    h.create({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "late"}})
    h.wait_running("no-secret")


def a_driver_that_hangs_crashes_or_loses_its_socket_holds_up_only_its_pods(h: Cluster) -> None:
    hung, crashed = h.claim(h.disk, "hung"), h.claim(h.disk, "crashed")
    hang = h.disk.hang(STAGE, volume=hung.id)
    h.add_pod("hung", "hung")
    hang.wait()
    h.disk.crash(PUBLISH, volume=crashed.id, after=True)
    h.add_pod("crashed", "crashed")
    h.wait_event("crashed", "FailedMount", "NodePublishVolume of CSI driver disk.example.com")
    h.plugins[0].lose_socket()
    h.delete_pod("crashed")
    h.wait_event("hung", "FailedMount", "MountVolume.MountDevice failed")
    h.run_pod("bystander", {"csi": {"driver": h.share.name}})
    h.wait_event("crashed", "FailedUnmount", "csi.sock")
    expect(crashed.published and crashed.attached, "the volume was given up while it was mounted")
    hang.release()
    h.plugins[0].start(register=False)
    h.wait_running("hung")
    h.wait_gone("crashed")


def a_late_stage_is_reversed_before_detaching_82190(h: Cluster) -> None:
    volume = h.claim(h.disk, "late")
    fault = h.disk.finish_late(STAGE, volume=volume.id, times=1)
    h.add_pod("late", "late")
    h.wait_event("late", "FailedMount", "DeadlineExceeded")
    h.delete_pod("late")
    h.wait_gone("late")
    h.wait_event("node2", "FailedUnmount", "vol-late", "Aborted")
    fault.release()
    h.clean_up()
    same(succeeded(h.disk, volume), [ATTACH, STAGE, UNSTAGE, DETACH])


def a_late_unstage_is_followed_by_staging_86360(h: Cluster) -> None:
    volume = h.claim(h.disk, "again")
    h.run_pod("old", "again", "echo kept >/v/file")
    until(lambda: content(volume) == "kept\n")
    fault = h.disk.finish_late(UNSTAGE, volume=volume.id, times=1)
    h.delete_pod("old")
    fault.wait()
    h.add_pod("new", "again", "cp /v/file /v/copy")
    h.wait_event("new", "FailedMount", "Aborted")
    fault.release()
    until(lambda: content(volume, "copy") == "kept\n")
    same(succeeded(h.disk, volume), [ATTACH, STAGE, PUBLISH, UNPUBLISH, UNSTAGE, STAGE, PUBLISH])


def files_below_a_mount_point_are_kept(h: Cluster) -> None:
    volume = h.claim(h.disk, "shadowed")
    fault = h.disk.hang(STAGE, volume=volume.id)
    h.add_pod("shadowed", "shadowed")
    file = pathlib.Path(h.kubelet_file(fault.wait().request["staging_target_path"]), "file")
    file.write_text("data")
    fault.release()
    h.wait_running("shadowed")
    h.delete_pod("shadowed")
    h.wait_event("node2", "OrphanedVolumeData", "vol-shadowed")
    same(file.read_text(), "data")
    file.unlink()
    h.restart_role("node")  # which finds the record, and tries again


def restarts_keep_mounts_and_release_those_of_force_deleted_pods(h: Cluster) -> None:
    kept, dropped, device = h.claim(h.disk, "kept"), h.claim(h.disk, "dropped"), h.claim(h.disk, "device", block=True)
    h.add_pod("kept", "kept")
    h.add_pod("dropped", "dropped", "echo kept >/v/file")
    h.add_pod("device", "device", container=WITH_DEVICE)
    h.wait_running("kept", "dropped", "device")
    until(lambda: content(dropped) == "kept\n")
    h.restart_role("runtime")
    h.pause("node2")
    h.delete_pod("dropped", force=True)
    h.delete_pod("device", force=True)
    incidents.kill(h.roles("node2")["node"])
    h.resume("node2")
    until(lambda: not dropped.attached and not device.attached)
    until(lambda: succeeded(h.disk, kept), lambda calls: calls == [ATTACH, STAGE, PUBLISH, STAGE, PUBLISH])
    same((content(dropped), h.pod_is_running("kept"), h.in_use()), ("kept\n", True, [f"kubernetes.io/csi/{h.disk.name}^vol-kept"]))


def a_reboot_with_an_old_and_a_new_pod_stages_again_120853(h: Cluster) -> None:
    volume = h.claim(h.disk, "shared")
    pathlib.Path(volume.path, "file").write_text("kept\n")
    h.run_pod("before", "shared")
    h.run_pod("survivor", "shared", "cat /v/file >>/v/log")
    until(lambda: content(volume, "log") == "kept\n")
    h.power_off()
    h.delete_pod("before")
    h.add_pod("after", "shared", "cat /v/file >>/v/log")
    h.start("node2", wait=False)
    for name in ("after", "survivor"):
        h.wait_event(name, "FailedMount", "not found in the list of registered CSI drivers")
    expect("before" in h.pod_names() and h.in_use(), "the volume was given up without its driver")
    h.start_drivers()
    until(lambda: content(volume, "log") == "kept\n" * 3)
    h.wait_gone("before")
    same(succeeded(h.disk, volume).count(STAGE), 2)


def the_guide_works(h: Cluster) -> None:
    shell, page, kubeconfig = pages.Shell(h.dir), "docs/storage/csi.md", pathlib.Path(h.dir, "guide.kubeconfig")
    kubeconfig.write_text(re.sub(r"server: \S+", f"server: https://{h.host('node1').api}", pathlib.Path(h.kubeconfig("node1")).read_text()))
    shell.env.update(KUBECONFIG=str(kubeconfig), DRIVER=h.disk.name)
    h.patch("Node", "node1", spec={"unschedulable": True})
    until(lambda: h.disk.name in shell.run(page, "1. Check the driver"))
    expect(shell.run(page, "2. Use a volume").endswith("hello\n"), "the pod cannot use its volume")
    shell.run(page, "3. Expand it")
    shell.run(page, "4. Clean up")
    shell.check_all_run("tests/cluster/node/plugins/csi_test.py")


if __name__ == "__main__":
    run(drivers_are_published_and_withdrawn, a_claim_is_staged_once_and_published_for_each_pod, fsgroup_follows_the_policies,
        a_single_pod_volume_passes_on_when_its_pod_has_finished, a_block_volume_is_a_device_and_grows, usage_and_health_are_reported,
        an_inline_volume_has_tokens_and_survives_a_failed_republish_121271, a_missing_driver_or_secret_is_named,
        a_driver_that_hangs_crashes_or_loses_its_socket_holds_up_only_its_pods, a_late_stage_is_reversed_before_detaching_82190,
        a_late_unstage_is_followed_by_staging_86360, the_guide_works, files_below_a_mount_point_are_kept,
        restarts_keep_mounts_and_release_those_of_force_deleted_pods, a_reboot_with_an_old_and_a_new_pod_stages_again_120853)
