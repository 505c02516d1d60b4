#!/usr/bin/env python3
"""The commands for replicated volumes, against a mock that plays the controller and the nodes."""

import json
import sys
import tempfile
from pathlib import Path
from typing import Any

from mock_api import MockAPI, failure, items

import steps
from replicated_records import RECORDS, record

CLAIM, VOLUME, RECORD = "/api/v1/namespaces/default/persistentvolumeclaims/data", "/api/v1/persistentvolumes/pvc-1", f"{RECORDS}/pvc-1"
PREFIX, MOUNTED = "machine.keelson.dev/", "/state/replicated/pvc-1/keelson-1/pvc-1"
VOLUMES = "GET /api/v1/persistentvolumes?*"
PROMOTE = "volume", "promote", "data", "--node"


def volume(replicated: bool = True) -> Any:
    annotations = {"pv.kubernetes.io/provisioned-by": PREFIX + "local", PREFIX + "replicated": str(replicated).lower()}
    return {"metadata": {"name": "pvc-1", "labels": {PREFIX + "node": "a"}, "annotations": annotations},
            "spec": {"local": {"path": MOUNTED}, "claimRef": {"namespace": "default", "name": "data"}}, "status": {"phase": "Bound"}}


def routes(*records: Any, **more: Any) -> dict[str, Any]:
    return {f"GET {CLAIM}": {"spec": {"volumeName": "pvc-1"}}, f"GET {VOLUME}": volume(), f"GET {RECORD}": records, f"PATCH {RECORD}": {}, **more}


def waiting(**report: Any) -> Any:
    found = record("pvc-1", "a", "b", "Waiting", "start a")
    found["metadata"]["resourceVersion"] = "7"
    found["status"]["copies"][1].update(report)
    return found


def promoted(node: str, **report: Any) -> Any:
    found = waiting(**report)
    found["status"].update(epoch=4, primary=node)
    return found


def a_promotion_is_refused_unless_it_helps(api: MockAPI) -> None:
    for found, node, why in ((record("pvc-1", "a", "b"), "b", "is Healthy"), (record("pvc-1", "a", "b", "Degraded"), "b", "is Degraded"),
                             (waiting(), "c", "its copies are on a and b"), (waiting(), "a", "has not reported"),
                             (waiting(candidate=True), "b", "needs no promotion"),
                             (waiting(state="Missing"), "b", "it is Missing"), (waiting(state="Unavailable", message="no disk"), "b", "no disk")):
        api.script(routes(found))
        assert why in api.run(*PROMOTE, node, "--yes", status=1) and not api.changes(), why
    api.script({**routes(), f"GET {VOLUME}": volume(False)})
    assert "not a replicated volume" in api.run(*PROMOTE, "b", "--yes", status=1)
    assert "--node" in api.run("volume", "promote", "data", status=2)


def a_promotion_is_confirmed_and_followed(api: MockAPI) -> None:
    api.script(routes(waiting()))
    said = api.run(*PROMOTE, "b", status=1)
    assert all(words in said for words in ("start a", "only a has are lost", "overwritten", "a is off", "--yes")) and not api.changes(), said
    api.script(routes(waiting(), waiting(), promoted("b", message="checking the file system"), promoted("b", mounted=True)))
    said = api.run(*PROMOTE, "b", "--yes")
    assert "checking the file system" in said and "Promoted the copy of data on b." in said, said
    assert [r.json for r in api.changes()] == [{"spec": {"promote": {"node": "b", "epoch": 3}}, "metadata": {"resourceVersion": "7"}}]
    api.script(routes(waiting(state="Missing", deviceBytes=1 << 30), promoted("b", mounted=True)))  # given up by an earlier promotion
    api.run(*PROMOTE, "b", "--yes")
    api.script(routes(waiting(), promoted("a")))
    assert "in another way" in api.run(*PROMOTE, "b", "--yes", status=1)


def an_order_that_is_not_followed_is_withdrawn(api: MockAPI) -> None:
    api.script(routes(waiting(message="the copy is inconsistent")))
    assert "the copy is inconsistent" in api.run(*PROMOTE, "b", "--yes", "--timeout", "1ms", status=1)
    assert api.changes()[-1].json == {"spec": {"promote": None}}


def node(deleted: Any = None) -> Any:
    return {"metadata": {"name": "b", "annotations": {PREFIX + "volumes": "/state/volumes", PREFIX + "deleted-volumes": json.dumps(deleted or {})}}}


def a_deleted_volume_comes_back_replicated(api: MockAPI) -> None:
    keeping = node({"/state/volumes/pvc-1": {"namespace": "default", "claim": "data", "capacity": "1Gi", "replicated": True}})
    api.script({"GET /api/v1/nodes": items(keeping), "GET /api/v1/nodes/b": node(), "POST *": {}, VOLUMES: items(),
                f"GET {CLAIM}": lambda _: {"status": {"phase": "Bound"}} if api.changes() else failure(404, "not found")})
    api.run("volume", "undelete", "data")
    created = api.changes()[1].json
    assert created["spec"]["local"]["path"] == MOUNTED and created["metadata"]["labels"] == {PREFIX + "node": "b"}, created
    assert created["metadata"]["annotations"][PREFIX + "replicated"] == created["metadata"]["annotations"][PREFIX + "made"] == "true"
    api.run("volume", "purge", "data", "--yes")
    assert "path=%2Fstate%2Fvolumes%2Fpvc-1" in api.changes()[-1].target


def a_node_that_is_off_is_named(api: MockAPI) -> None:
    keeping = node({"/state/volumes/pvc-1": {"namespace": "default", "claim": "data", "deleted": "2027-01-10T03:00:00Z"}})
    api.script({"GET /api/v1/nodes": items(keeping), VOLUMES: items(), "POST *": failure(500, "error dialing backend")})
    assert "pvc-1, the volume of default/data that was deleted at 2027-01-10T03:00:00Z" in api.run("volume", "purge", "data", status=1)
    assert "node b is not Ready; start it" in api.run("volume", "purge", "data", "--yes", status=1)


def an_older_volume_does_not_stand_in_for_one_that_was_not_kept(api: MockAPI) -> None:
    keeping, newer = node({"/state/volumes/pvc-0": {"namespace": "default", "claim": "data"}}), volume()
    newer["metadata"]["annotations"][PREFIX + "keep-deleted"] = "true"
    newer["spec"].update(persistentVolumeReclaimPolicy="Delete", claimRef={"namespace": "default", "name": "data", "uid": "1"})
    api.script({"GET /api/v1/nodes": items(keeping), VOLUMES: (items(newer), items()), "POST *": {}})
    assert "no node lists pvc-1 as kept; for the older volume, name pv/pvc-0" in api.run("volume", "purge", "data", "--yes", status=1)
    assert not api.changes()


def a_user_who_may_not_list_volumes_can_purge(api: MockAPI) -> None:
    keeping = node({"/state/volumes/pvc-1": {"namespace": "default", "claim": "data"}})
    api.script({"GET /api/v1/nodes": items(keeping), VOLUMES: failure(403, "forbidden"), "POST *": {}})
    api.run("volume", "purge", "data", "--yes")
    assert "removefiles" in api.changes()[-1].target


def a_copy_belongs_to_its_claim(api: MockAPI) -> None:
    def owners(records: Any) -> list[str]:
        rows = [{"kind": "volume", "path": f"/state/volumes/pvc-{n}", "usedBytes": 9 - n} for n in (1, 2, 3)]
        api.script({"GET /api/v1/nodes/b": node(), "GET /api/v1/persistentvolumes": items(volume()), "GET /api/v1/p*": items(),
                    f"GET {RECORDS}": records, "POST *": "".join(json.dumps(row) + "\n" for row in rows).encode()})
        return [" ".join(line.split()[4:-1]) for line in api.run("disk", "usage", "b").splitlines() if line.startswith("volume")]
    unknown = "(no PersistentVolume)"
    found = owners(items(record("pvc-1", "a", "b"), record("pvc-2", "a", "c")))
    assert found == ["default/data", "(an orphaned copy)", unknown], found
    assert owners(failure(403, "forbidden")) == ["default/data", unknown, unknown]
    assert owners(failure(404, "an older release")) == [unknown] * 3


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="keelson-replicated-") as scratch:
        sys.exit(steps.run([a_promotion_is_refused_unless_it_helps, a_promotion_is_confirmed_and_followed,
                            an_order_that_is_not_followed_is_withdrawn,
                            a_deleted_volume_comes_back_replicated, a_node_that_is_off_is_named,
                            an_older_volume_does_not_stand_in_for_one_that_was_not_kept,
                            a_user_who_may_not_list_volumes_can_purge, a_copy_belongs_to_its_claim], MockAPI(Path(scratch))))
