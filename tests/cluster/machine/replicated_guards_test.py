#!/usr/bin/env python3
"""What keeps an owner from the last current copy of a replicated volume. The test plays the appliances a, b and c, and writes the
records. Needs root."""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from machine_api_test import MACHINES, VERSION, Cluster, accepted, rejected, user

import hosts
import replicated_records as records
from control import expect
from pods import events, same, thing, until
from waiting import DEADLINE

LAST = "it has the last current copy of the replicated volume pvc-1 (default/data)"
DISK_ID, CODE = "6f1d3a52-0c4e-4b7a-9d21-3e5f7a9b1c2d", "0123-4567-89ab-cdef"


def volume(h: Cluster, phase: str) -> None:
    records.write(h.api(), records.record("pvc-1", "a", "b", phase))


def reset(h: Cluster, node: str, query: str = "", **body: Any) -> str:
    return h.power(node, "reset" + query, nodeUID=h.uid(node), **body)


def command(h: Cluster, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([h.binary, *words, "--kubeconfig", h.kubeconfig(h.at), "--server", h.host(h.at).api], stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=DEADLINE)


def up(h: Cluster) -> None:
    h.up()
    for name in "node1", *"abc":
        h.play(name)


def reboots_warn(h: Cluster) -> None:
    volume(h, "Healthy")
    expect("replicated" not in h.power("a", "reboot?dryRun=All"), "a healthy volume has caused a warning")
    volume(h, "Degraded")
    accepted(h.power("a", "reboot?dryRun=All"), LAST)
    accepted(h.power("a", "shutdown?dryRun=All"), LAST)
    expect("replicated" not in h.power("b", "reboot?dryRun=All"), "an outdated copy has caused a warning")
    expect(f"Warning: {LAST}" in command(h, "reboot", "a").stderr, "the command has not warned")
    records.write(h.api(), records.record("pvc-2", "c", "node1"))
    accepted(h.power("node1", "reboot?dryRun=All"), "without quorum, writes to the replicated volume pvc-2 (default/data) can pause")
    h.api().delete("replicatedvolume", "pvc-2")


def upgrade_waits(h: Cluster) -> None:
    def waits_for() -> str:
        return str(h.get("upgrade", "u").get("status", {}).get("message"))
    volume(h, "Degraded")
    h.k("label", "node", "a", "upgrade=true")
    h.report("a", version="0.4.9", slots=[{"name": "a", "version": "0.4.9", "state": "Good", "booted": True}])
    h.api().create(thing("Upgrade", "u", VERSION, spec={
        "version": "0.5.0", "image": "registry.test/keelson:0.5.0", "backup": "None", "nodeSelector": {"matchLabels": {"upgrade": "true"}}}))
    request = until(lambda: h.get("nodemachine", "a").get("spec", {}).get("release"), what=waits_for())
    h.report("a", release={"request": request["request"], "version": "0.5.0", "phase": "Staged"})
    until(waits_for, lambda message: message.startswith(f"a: {LAST}: waiting until the other copy is current"))
    expect(not h.get("node", "a")["spec"].get("unschedulable"), "the node is cordoned")
    status, _, text = h.api().request(
        "PATCH", f"{MACHINES}/a", '{"spec":{"release":{"activate":true}}}', DEADLINE, Content_Type="application/merge-patch+json",
        **user("system:serviceaccount:kube-system:upgrade-controller"))
    expect(status == 409 and LAST.encode() in text, f"a controller with a stale cache: {text!r}")
    volume(h, "Healthy")
    until(lambda: h.get("upgrade", "u")["status"]["nodes"], lambda nodes: nodes[0]["phase"] in ("Draining", "Rebooting"))
    h.api().delete("nodemachine", "a")
    h.api().delete("node", "a")
    h.api().delete("upgrade", "u")
    h.play("a")


def reset_needs_the_name(h: Cluster) -> None:
    volume(h, "Degraded")
    pv = thing("PersistentVolume", "pvc-1", spec={"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/x"}})
    pv["metadata"].update(labels={"machine.keelson.dev/node": "a"}, annotations={
        "machine.keelson.dev/replicated": "true", "pv.kubernetes.io/provisioned-by": "machine.keelson.dev/local"})
    h.api().create(pv)
    rejected(reset(h, "a"), LAST)
    rejected(reset(h, "a", force=True), LAST)
    rejected(reset(h, "a", force=True, eraseVolumes=["pvc-2", "data"]), LAST)
    said = reset(h, "a", "?dryRun=All", eraseVolumes=["pvc-1"])
    accepted(said, LAST)
    expect("local PersistentVolumes" not in said, said)
    accepted(reset(h, "b", "?dryRun=All"))
    rejected(h.power("a", "reboot", eraseVolumes=["pvc-1"]), "applies only to a reset")
    done = command(h, "reset", "a", "--yes", "--force")
    expect(done.returncode == 1 and "  pvc-1 (default/data)\n" in done.stderr and "--erase-volumes" in done.stderr, done.stderr)
    same(command(h, "reset", "a", "--yes", "--no-wait", "--erase-volumes", "pvc-0,pvc-1").returncode, 0)
    same(h.get("nodemachine", "a")["spec"]["power"]["eraseVolumes"], ["pvc-0", "pvc-1"])
    h.advance("a", "Failed")


def one_of_two_resets(h: Cluster) -> None:
    volume(h, "Healthy")
    with ThreadPoolExecutor() as pool:
        said = dict(zip("ab", pool.map(lambda name: reset(h, name, force=True), "ab")))
    winners = [name for name in said if '"status":"Success"' in said[name]]
    expect(len(winners) == 1 and LAST in said["b" if winners == ["a"] else "a"], said)
    h.advance(winners[0], "Failed")


def wipe_needs_the_name(h: Cluster) -> None:
    def apply(code: str, names: str, key: str = "wipe") -> str:
        wipe = thing("NodeConfiguration", "disks", VERSION, spec={"nodeName": "c", "config": {"storage": {"data_disks": {
            "bulk": {"disk": {"serial": "S"}, key: code}}}}})
        wipe["metadata"]["annotations"] = {"machine.keelson.dev/erase-volumes": names}
        return str(h.api().request("POST", f"/apis/{VERSION}/nodeconfigurations?dryRun=All", json.dumps(wipe))[2].decode())
    records.write(h.api(), records.record("pvc-2", "b", "a", "Degraded", disk_id=DISK_ID))
    h.report("c", dataDisks=[{"name": "bulk", "phase": "Refused", "id": DISK_ID, "wipeCode": CODE}])  # it has been moved there
    rejected(apply(CODE, "pvc-1"), "data_disks.bulk.wipe: Forbidden: it has the last current copy of the replicated volume pvc-2")
    for code, names in (CODE, "pvc-1, pvc-2"), ("0000-0000-0000-0000", ""):
        same(json.loads(apply(code, names))["kind"], "NodeConfiguration")
    for key, disk_id, member in ("use_half", DISK_ID, {"useCode": CODE}), ("mirror_wipe", DISK_ID[::-1], {"wipeCode": CODE, "id": DISK_ID}):
        h.report("c", dataDisks=[{"name": "bulk", "id": disk_id, "mirror": {"members": [member]}}])
        rejected(apply(CODE, "", key), f"data_disks.bulk.{key}: Forbidden: it has the last current copy")
        same(json.loads(apply(CODE, "pvc-2", key))["kind"], "NodeConfiguration")
    h.report("c", dataDisks=[{"name": "bulk", "id": DISK_ID, "mirror": {"members": [{"wipeCode": CODE}]}}])  # its stale half
    same(json.loads(apply(CODE, "", "mirror_wipe"))["kind"], "NodeConfiguration")
    accepted(reset(h, "b", "?dryRun=All"), "pvc-2")  # a reset keeps data disks
    h.api().delete("replicatedvolume", "pvc-2")


def deleting_a_node_warns(h: Cluster) -> None:
    volume(h, "Degraded")
    for name, warns in ("a", True), ("b", False):
        status, headers, _ = h.api().request("DELETE", f"/api/v1/nodes/{name}?dryRun=All")
        same((status, LAST in headers.get("Warning", "")), (200, warns))


def reset_checks_again(h: Cluster) -> None:
    volume(h, "Healthy")
    accepted(reset(h, "a"))
    volume(h, "Degraded")
    h.advance("a", "Leaving")
    until(lambda: events(h), lambda said: "ResetBlocked" in said and LAST in said)
    status, _, text = h.api().request("DELETE", "/api/v1/nodes/a")  # the machine would erase itself
    expect(status == 409 and LAST.encode() in text, text)
    accepted(reset(h, "a", eraseVolumes=["pvc-1"]), LAST)
    h.advance("a", "Leaving")
    until(lambda: not h.api().find("node", "a"))
    volume(h, "Healthy")  # the record has not followed yet
    rejected(reset(h, "b", force=True), LAST)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Cluster(1, control=1, control_options=["--role", "control"],
                               config="disable: [local-storage, node-lifecycle-controller]\n"), [
        ("the cluster starts", up),
        ("a reboot warns of a last current copy, and of writes that pause", reboots_warn),
        ("an Upgrade waits until the other copy is current", upgrade_waits),
        ("a reset erases a last current copy only by name", reset_needs_the_name),
        ("of two forced resets of both holders, one is refused", one_of_two_resets),
        ("a data disk with a last current copy is wiped only by name", wipe_needs_the_name),
        ("deleting a Node warns of a last current copy", deleting_a_node_warns),
        ("a reset waits if the other copy fails meanwhile", reset_checks_again)]))
