#!/usr/bin/env python3
"""Persistent volumes on a whole node: claims find a place, data outlives pods and restarts, and goes with its claim."""

import glob
import os
import re
import select
import sys

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
sys.path.insert(0, os.path.join(TOP, "tests", "docs"))
import pages  # noqa: E402
import pods  # noqa: E402
import syscalls  # noqa: E402
from control import expect, run  # noqa: E402
from host_node import HostNode, enter_namespace  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

METADATA = {"labels": {"app": "shop"}, "annotations": {"meta.helm.sh/release-name": "shop", "note": '"' * 4000}}


def claim(c, name, size="100Mi", **more):
    c.api.create(pods.thing("PersistentVolumeClaim", name, spec={
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}, **more}))


def pod(c, name, claim_name, command, mount=None, security=None, wait=True):
    """A pod that runs a shell command and stays, with the claim at /data. Waits until the command has succeeded."""
    c.api.create(pods.pod(name, f"{command} && echo succeeded && sleep 1000", {"persistentVolumeClaim": {"claimName": claim_name}},
                          {"volumeMounts": [{"name": "v", "mountPath": "/data", **(mount or {})}]}, nodeName="", securityContext=security or {}))
    if wait:
        pods.wait_ready(c, name)
        until(lambda: c.api.logs(name), lambda log: "succeeded" in log)


def directory(c, name):
    """Where the claim's data lies on the node."""
    volume = c.json("pvc", name)["spec"]["volumeName"]
    return c.json("pv", volume)["spec"]["local"]["path"]


def waits_and_binds(c):
    c.load_images()
    claim(c, "data")

    def told():
        events = pods.events(c, "data")
        expect("waiting for first consumer to be created before binding" in events, events)
    retry(told)
    expect(c.json("pvc", "data")["status"]["phase"] == "Pending", "it is bound before there is a pod")
    pod(c, "a", "data", "echo kept > /data/file")
    o = c.json("pvc", "data")
    expect(o["status"]["phase"] == "Bound" and o["status"]["capacity"] == {"storage": "100Mi"}, o["status"])
    path = directory(c, "data")
    expect(path.startswith(os.path.join(c.data, "node", "volumes")), path)
    with open(os.path.join(path, "file")) as f:
        expect(f.read() == "kept\n", "what the pod wrote is not in the volume's directory")


def outlives_pods(c):
    c.api.delete("pod", "a")
    pod(c, "b", "data", "grep kept /data/file")
    c.stop_node()
    c.start()
    c.api.delete("pod", "b")
    pod(c, "b", "data", "grep kept /data/file && mkdir /data/sub && echo below > /data/sub/x")
    pod(c, "sub", "data", "grep below /data/x && ! touch /data/y", {"subPath": "sub", "readOnly": True})


def belongs_to_the_group(c):
    pod(c, "group", "data", "grep kept /data/file && echo mine > /data/mine", security={"runAsUser": 1000, "runAsGroup": 1000, "fsGroup": 2000})
    st = os.stat(os.path.join(directory(c, "data"), "mine"))
    expect((st.st_uid, st.st_gid) == (1000, 2000), f"{st}")


def grows(c):
    c.api.patch("pvc", "data", {"metadata": METADATA, "spec": {"resources": {"requests": {"storage": "200Mi"}}}})
    until(lambda: c.api.get("pvc", "data")["status"]["capacity"]["storage"], lambda seen: seen == "200Mi")
    node = c.json("nodes")["items"][0]["metadata"]["name"]
    metrics = c.api.text(f"/api/v1/nodes/{node}/proxy/metrics").splitlines()
    free = [line for line in metrics if line.startswith('kubelet_volume_stats_available_bytes{namespace="default",persistentvolumeclaim="data"} ')]
    expect(len(free) == 1 and int(free[0].split()[-1]) > 0, metrics)


def goes_with_its_claim(c):
    path = directory(c, "data")
    c.api.delete("pvc", "data", wait=False)
    c.api.delete("pod", "group", gracePeriodSeconds=1)  # one of three users
    expect(c.api.find("pvc", "data"), "a claim in use is gone")
    expect(os.path.exists(os.path.join(path, "file")), "a claim in use took its data away")
    c.k("delete", "pod", "--all")

    def gone():
        expect(not os.path.exists(path), f"{path} is still there")
        expect(not c.api.list("pv"), "the PersistentVolume is still there")
    retry(gone)


def is_undeleted_and_purged(c):
    page, shell = "docs/storage/deleted-volumes.md", pages.Shell(c.data)
    node = c.json("nodes")["items"][0]["metadata"]["name"]
    shell.env.update(KUBECONFIG=os.path.join(c.data, "admin.kubeconfig"), NODE=node)

    def refused(command, why):
        output = shell.script(f"if {command}; then false; fi")
        expect(why in output, output)

    def delete_data():
        c.k("delete", "pod", "--all")
        c.api.delete("pvc", "data")
        until(lambda: not c.api.list("pv"))

    shell.run(page, "Turn it on or off")
    refused("kubectl annotate storageclass local machine.keelson.dev/keep-deleted=yes --overwrite", "Unsupported value")
    row = next(line for line in shell.run(page, "Find a deleted volume").splitlines() if line.startswith("deleted "))
    expect(re.search(r" default/data \([\dms]+ ago\) ", row), row)
    kept = row.split()[-1]
    expect("meta.helm.sh" not in str(c.json("node", node)), "the claim's annotations take room on the Node")
    first = os.path.basename(kept).removesuffix("+deleted")
    expect(shell.script(f"keelson files copy {node} {kept}/file -") == "kept\n", "it cannot be read")

    claim(c, "data")
    pod(c, "new", "data", "! test -e /data/file")
    second = directory(c, "data")
    refused("keelson volume undelete data", "the claim default/data exists")
    delete_data()
    refused("keelson volume undelete data", "2 deleted volumes match")
    shell.script(f"keelson volume purge pv/{os.path.basename(second)} -y")
    expect(not glob.glob(second + "*"), "the purge has left files")

    c.stop_node()
    c.start()
    retry(lambda: shell.script(f"keelson files copy {node} {kept}.json - >/dev/null"))
    shell.run("docs/recover/deleted.md", "Undelete a volume")
    pod(c, "back", "data", "grep kept /data/file")
    spec = c.json("pvc", "data")["spec"]
    expect((spec["volumeName"], spec["storageClassName"], spec["resources"]["requests"]) == (first, "local", {"storage": "200Mi"}), spec)
    metadata = c.json("pvc", "data")["metadata"]
    expect(all(wanted.items() <= metadata.get(member, {}).items() for member, wanted in METADATA.items()), metadata)
    delete_data()
    c.stop_node()
    os.mkdir(os.path.join(os.path.dirname(kept), "interrupted+purging"))
    c.start()
    until(lambda: len(os.listdir(os.path.dirname(kept))) == 2)
    shell.run(page, "Purge a volume")
    expect(not os.listdir(os.path.dirname(kept)), "the purge has left files")
    refused("keelson volume undelete data", "no node keeps a deleted volume of data")
    shell.check_all_run("tests/cluster/node/volumes_test.py")


def retained(c):
    """Policy Retain keeps the data when the claim goes, and also when the volume does."""
    claim(c, "keep", "1Mi")
    pod(c, "keep", "keep", "echo x > /data/x")
    path, volume = directory(c, "keep"), c.json("pvc", "keep")["spec"]["volumeName"]
    c.api.patch("pv", volume, {"spec": {"persistentVolumeReclaimPolicy": "Retain"}}, type="strategic")
    c.api.delete("pod", "keep")
    c.api.delete("pvc", "keep")
    until(lambda: c.api.get("pv", volume)["status"]["phase"], lambda seen: seen == "Released")
    c.api.delete("pv", volume)
    expect(os.path.exists(os.path.join(path, "x")), "the data is gone")


def nothing_is_promised_twice(c):
    """Nor is anything begun that cannot be: what has no driver here is refused by name."""
    c.k("apply", "-f", "-", input="""
apiVersion: v1
kind: PersistentVolume
metadata: {name: far}
spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteMany], storageClassName: far, csi: {driver: csi.example.com, volumeHandle: x}}
""")
    c.k("create", "-f", "-", input="""
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: far}
spec: {accessModes: [ReadWriteMany], storageClassName: far, resources: {requests: {storage: 1Mi}}}
""")
    pod(c, "far", "far", "true", wait=False)

    def refused():
        events = pods.events(c, "far", reason="FailedMount")
        expect("csi.example.com not found in the list of registered CSI drivers" in events, events)
    retry(refused)
    c.api.delete("pod", "far")
    c.api.delete("pvc", "far")
    c.api.delete("pv", "far")
    claim(c, "huge", "900Ti")
    pod(c, "huge", "huge", "true", wait=False)

    def told():
        status = c.json("pod", "huge")["status"]
        expect(any("node(s) did not have enough free storage" in x.get("message", "") for x in status.get("conditions", [])), status)
    retry(told)
    c.api.delete("pod", "huge")
    c.api.delete("pvc", "huge")


def made_by_hand(c):
    """A static volume whose directory is there, and one whose directory is not."""
    path = os.path.join(c.data, "by-hand")
    os.mkdir(path)
    with open(os.path.join(path, "old"), "w") as f:
        f.write("there before\n")
    node = c.json("nodes")["items"][0]["metadata"]["name"]
    for name, where in (("hand", path), ("missing", path + "-not")):
        c.k("apply", "-f", "-", input=f"""
apiVersion: v1
kind: PersistentVolume
metadata: {{name: {name}}}
spec:
  capacity: {{storage: 1Gi}}
  accessModes: [ReadWriteOnce]
  storageClassName: {name}
  local: {{path: {where}}}
  nodeAffinity: {{required: {{nodeSelectorTerms: [{{matchExpressions: [{{key: kubernetes.io/hostname, operator: In, values: [{node}]}}]}}]}}}}
""")
        claim(c, name, "1Mi", storageClassName=name)
    pod(c, "hand", "hand", "grep before /data/old")
    pod(c, "missing", "missing", "true", wait=False)

    def told():
        events = pods.events(c, "missing", reason="FailedMount")
        expect(f'path "{path}-not" does not exist' in events, events)
    retry(told)
    c.k("delete", "pod", "--all")
    c.k("delete", "pvc", "--all")
    until(lambda: c.api.get("pv", "hand")["status"]["phase"], lambda seen: seen == "Released")
    expect(os.path.exists(os.path.join(path, "old")), "a volume that is retained lost its data")


def of_a_stateful_set(c):
    """As people write it: a template of claims, and a volume that goes with its pod."""
    c.k("apply", "-f", "-", input="""
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 2
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: c
        image: busybox:latest
        imagePullPolicy: Never
        command: [sh, -c, 'hostname >> /data/log && touch /scratch/x && sleep 1000']
        lifecycle: {stopSignal: SIGKILL}
        volumeMounts: [{name: data, mountPath: /data}, {name: scratch, mountPath: /scratch}]
      volumes:
      - name: scratch
        ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOncePod], resources: {requests: {storage: 1Mi}}}}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
""")
    c.k("rollout", "status", "statefulset/db", "--timeout=120s")
    until(lambda: pods.inside(c, "db-1", "cat /data/log"))
    old = directory(c, "db-1-scratch")
    c.api.delete("pod", "db-1")
    c.api.wait_condition("pod", "db-1")
    c.k("rollout", "status", "statefulset/db", "--timeout=120s")
    until(lambda: pods.inside(c, "db-1", "cat /data/log"), lambda log: log == "db-1\ndb-1\n")
    retry(lambda: expect(not glob.glob(old + "*"), "the ephemeral volume has outlived its pod"))
    c.api.delete("statefulset", "db")
    until(lambda: [one["metadata"]["name"] for one in c.api.list("pvc")], lambda names: names == ["data-db-0", "data-db-1"])
    c.k("delete", "pvc", "--all")


class Node(HostNode):
    def stop_node(self):
        """As a crash has it: pods live on."""
        roles = [syscalls.pidfd_open(pid) for pid in self.roles().values()]
        self.process.kill()
        self.process.wait(DEADLINE)
        for role in roles:
            expect(select.select([role], [], [], DEADLINE)[0], "a role has outlived the supervisor")
            os.close(role)


def main():
    enter_namespace()
    c = Node()
    c.start()
    run(c, [("a claim waits for its first pod and is bound on its node", waits_and_binds), ("data outlives pods and the node's software", outlives_pods),
            ("fsGroup owns the volume", belongs_to_the_group), ("a claim grows", grows), ("data goes with its claim, and not before", goes_with_its_claim),
            ("it can be undeleted until it is purged", is_undeleted_and_purged), ("retained data stays", retained),
            ("what there is not is not promised", nothing_is_promised_twice), ("volumes made by hand", made_by_hand), ("a StatefulSet's claims and ephemeral volumes", of_a_stateful_set)])


if __name__ == "__main__":
    main()
