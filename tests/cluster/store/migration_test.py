#!/usr/bin/env python3
"""What a cluster holds back while control plane nodes may run 0.1.0 (core/lib/release/format_gate.h). Each check
compares a new cluster with one that is restored from a backup of 0.1.0. That one keeps stored format 1, because a control
plane without a node reports no version."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "lib"))
from control import Control, expect, run  # noqa: E402
from pods import same, thing  # noqa: E402
from waiting import until  # noqa: E402

MACHINE = "machine.keelson.dev/v1alpha1"


def both_clusters_start(old: Control) -> None:
    subprocess.run(["tar", "-C", old.data, "-xJf", HERE / "released-0.1.0.tar.xz", "plain.backup"], check=True)
    old.options = ("--restore", f"{old.data}/plain.backup")
    old.start()
    old.api.delete("node", "released")  # so that only the format holds anything back
    new.start()


def only_the_new_cluster_accepts(old: Control, collection: str, spec: dict[str, Any]) -> None:
    def post(c: Control) -> tuple[int, bytes]:
        status, _, body = c.request("POST", f"/apis/{MACHINE}/{collection}?dryRun=All",
                                    json.dumps({"metadata": {"name": "it"}, "spec": spec}), Content_Type="application/json")
        return status, body
    status, body = post(old)
    expect(status == 422 and b"confirmed on this release" in body, body)
    status, body = post(new)
    expect(status == 201, body)


def notifiers_are_refused(old: Control) -> None:
    """A leader of 0.1.0 would send nothing."""
    only_the_new_cluster_accepts(old, "notifiers", {"format": "JSON", "secretName": "alerts"})


def volume_backups_are_refused(old: Control) -> None:
    """A leader of 0.1.0 would report a backup without the volumes as complete."""
    only_the_new_cluster_accepts(old, "backups", {"volumes": {"disk": "bulk"}})
    only_the_new_cluster_accepts(old, "namespaces/default/volumerestores", {"backupName": "daily"})


def spread_keys_are_not_merged(old: Control) -> None:
    """0.1.0 would reject each update of the pod."""
    def is_merged(c: Control) -> bool:
        pod = thing("Pod", "spread", spec={"containers": [{"name": "c", "image": "none"}], "topologySpreadConstraints": [
            {"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {}, "matchLabelKeys": ["app"]}]})
        pod["metadata"]["labels"] = {"app": "a"}
        c.api.create(pod)
        return "matchExpressions" in c.api.get("pod", "spread")["spec"]["topologySpreadConstraints"][0]["labelSelector"]
    same((is_merged(old), is_merged(new)), (False, True))


def backups_have_no_holders(old: Control) -> None:
    """0.1.0 would drop them from the status, and close the link that asks it for a copy."""
    def has_holders(c: Control) -> bool:
        c.api.create(thing("Backup", "held", MACHINE, spec={"plain": True}))
        return "holders" in until(lambda: c.api.get("backups.machine.keelson.dev", "held")["status"]["files"][0])
    same((has_holders(old), has_holders(new)), (False, True))


def routes_have_no_unicode_classes(old: Control) -> None:
    """The proxy of 0.1.0 would reject the whole route set."""
    ingress = thing("Ingress", "letters", "networking.k8s.io/v1", spec={"ingressClassName": "keelson", "rules": [{"http": {"paths": [
        {"path": r"/\pL+", "pathType": "ImplementationSpecific", "backend": {"service": {"name": "web", "port": {"number": 80}}}}]}}]})
    ingress["metadata"]["annotations"] = {"nginx.ingress.kubernetes.io/use-regex": "true"}
    old.api.create(ingress)
    until(lambda: "has no Unicode classes" in str(old.api.list("events", "default")))


def the_ca_is_not_rotated(old: Control) -> None:
    """0.1.0 would not trust the new CA."""
    old.api.create(thing("KeyRotation", "ca", MACHINE, spec={"keys": ["CA"]}))
    until(lambda: str(old.api.get("keyrotation", "ca")["status"]), lambda status: "may still run, or roll back to" in status)


if __name__ == "__main__":
    new = Control()
    try:
        run(Control(), [(step.__name__.replace("_", " "), step) for step in (
            both_clusters_start, notifiers_are_refused, volume_backups_are_refused, spread_keys_are_not_merged,
            backups_have_no_holders, routes_have_no_unicode_classes, the_ca_is_not_rotated)])
    finally:
        new.down()
