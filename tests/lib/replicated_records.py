"""ReplicatedVolumes as their controller and their nodes would write them, for tests in which neither runs."""

import json
import re
from pathlib import Path
from typing import Any

VERSION = "machine.keelson.dev/v1alpha1"
RECORDS = f"/apis/{VERSION}/replicatedvolumes"
FIRST_PORT = int(re.findall(r"REPLICA_FIRST_PORT = (\d+)", (Path(__file__).resolve().parents[2] / "core/lib/port/replica.h").read_text())[0])
NO_CONTROLLER = "disable: [local-storage]\n"


def status(primary: str, peer: str, phase: str = "Healthy", message: str = "") -> dict[str, Any]:
    """Degraded: the peer is catching up. Waiting: only the peer, which is outdated, has reported."""
    copies: dict[str, list[dict[str, Any]]] = {
        "Healthy": [{"state": "InSync", "candidate": True, "promoted": True, "mounted": True}, {"state": "InSync", "candidate": True}],
        "Degraded": [{"state": "Syncing", "candidate": True, "promoted": True, "mounted": True, "outOfSyncBytes": 256 << 20},
                     {"state": "Syncing", "outOfSyncBytes": 256 << 20}],
        "Waiting": [{}, {"state": "Waiting"}]}
    return {"epoch": 3, "epochID": "00000000000000a3", "primary": primary, "nodes": [primary, peer], "peerCurrent": phase == "Healthy",
            "deviceBytes": 1 << 30, "phase": phase, "message": message,
            "copies": [{"node": node, **copy} for node, copy in zip((primary, peer), copies[phase])]}


def record(name: str, primary: str, peer: str, phase: str = "Healthy", message: str = "", *, claim: str = "default/data", disk_id: str = "") -> dict[str, Any]:
    """name: pvc-NUMBER."""
    namespace, claim_name = claim.split("/")
    return {"apiVersion": VERSION, "kind": "ReplicatedVolume", "metadata": {"name": name},
            "spec": {"claim": {"namespace": namespace, "name": claim_name}, "port": FIRST_PORT + int(name.removeprefix("pvc-")),
                     "sizeBytes": 1 << 29, "deviceBytes": 1 << 30, "primary": primary,
                     "copies": [{"node": primary, "diskID": disk_id}, {"node": peer}]},
            "status": status(primary, peer, phase, message)}


def write(api: Any, wanted: dict[str, Any]) -> None:
    """Creates the record if need be, and sets its status."""
    path = f"{RECORDS}/{wanted['metadata']['name']}"
    stored = api.find("replicatedvolume", wanted["metadata"]["name"]) or api.create(wanted)
    code, _, text = api.request("PUT", f"{path}/status", json.dumps({**stored, "status": wanted["status"]}))
    assert code == 200, text
