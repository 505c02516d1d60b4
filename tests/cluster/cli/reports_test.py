#!/usr/bin/env python3
"""Reports as tables, JSON and YAML, the habits of kubectl's users, and a server that has gone, against a mock of the API."""

import json
import subprocess
import sys
import tempfile
import threading
from pathlib import Path
from typing import Any

import yaml
from faults_test import HOSTILE, cluster, machine, node, upgrade
from mock_api import DROP, MACHINE, MockAPI, Reply, failure, items

import command_help
import steps
from control import KEELSON
from waiting import DEADLINE

GIB = 1 << 30
ODD = HOSTILE + "\x7f <é> 'no'"
CLAIM: dict[str, Any] = {"metadata": {"namespace": "shop", "name": "data", "annotations": {"volume.kubernetes.io/selected-node": "b"}},
         "spec": {"volumeName": "pvc-1", "storageClassName": "local"}, "status": {"phase": "Bound", "capacity": {"storage": "3Ti"}}}
BACKUP = {"metadata": {"name": "daily"}, "spec": {"schedule": "@daily"}, "status": {
    "phase": "Ready", "volumes": {"claims": [{"namespace": "shop", "name": "data", "time": "2030-01-02T00:00:00Z"}]},
    "files": [{"name": "new", "time": "2030-01-02T00:00:00Z", "sizeBytes": 2048, "sha256": "0", "holders": ["a", "b"]},
              {"name": "old", "time": "2030-01-01T00:00:00Z", "sizeBytes": 5, "sha256": "0"}]}}


def volume(name: str, phase: str, claim: str) -> Any:
    return {"metadata": {"name": name, "labels": {"machine.keelson.dev/node": "a"},
                         "annotations": {"pv.kubernetes.io/provisioned-by": "machine.keelson.dev/local"}}, "status": {"phase": phase},
            "spec": {"local": {"path": f"/v/{name}"}, "capacity": {"storage": "1Gi"}, "claimRef": {"namespace": "shop", "name": claim}}}


def lines(*rows: Any) -> bytes:
    return "".join(json.dumps(row) + "\n" for row in rows).encode()


def routes() -> dict[str, Any]:
    keeper = node("a")
    keeper["metadata"]["annotations"] = {"machine.keelson.dev/deleted-volumes": json.dumps({"/v/pvc-3": {"namespace": "blog", "claim": "gone"}})}
    certificate = {"spec": {"user": "bob", "groups": ["x", "y"], "publicKeySHA256": "ab" * 32, "expirationTime": "2001-01-01T00:00:00Z"}}
    return {
        **cluster(nodes=items(keeper), backups=items(BACKUP), upgrades=items(upgrade("Succeeded", "Upgraded"))),
        "GET /api/v1/persistentvolumeclaims": items(CLAIM), "GET /api/v1/namespaces/shop/persistentvolumeclaims": items(CLAIM),
        "GET /api/v1/namespaces/shop/persistentvolumeclaims/data": CLAIM, "GET /api/v1/persistentvolumes/pvc-1": volume("pvc-1", "Bound", "data"),
        "GET /api/v1/persistentvolumes*": items(volume("pvc-1", "Bound", "data"), volume("pvc-2", "Released", "old")),
        "GET /api/v1/namespaces/kube-system/secrets*": items({"data": {"token-id": "YWJjZGVm"}}),
        f"GET {MACHINE}/clientcertificates": items(certificate), f"GET {MACHINE}/certificaterevocations": items(),
        f"GET {MACHINE}/upgrades/u": upgrade("Succeeded", "Upgraded"),
        f"POST {MACHINE}/nodemachines/a/listimages": lines({"id": "sha256:" + "1" * 64, "usedBytes": 5 * GIB, "names": ["web:1"]}),
        f"POST {MACHINE}/nodemachines/a/diskusage": lines({"kind": "volume", "path": "/v/pvc-1", "usedBytes": 7}),
        f"POST {MACHINE}/nodemachines/a/listfiles*": lines({"name": ODD, "type": "file", "sizeBytes": 9})}


def output(api: MockAPI, words: str, status: int = 0) -> str:
    """Without a client certificate, whose expiry would be a note."""
    p = subprocess.run([KEELSON, *words.split()], env=api.environment(KUBECONFIG=api.write_kubeconfig("token", user={"token": "t"})),
                       cwd=api.dir, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=DEADLINE)
    assert p.returncode == status, p
    return p.stdout


def contains(whole: Any, part: Any) -> bool:
    if isinstance(part, dict):
        return all(key in whole and contains(whole[key], value) for key, value in part.items())
    if isinstance(part, list):
        return len(whole) >= len(part) and (bool(part) or not whole) and all(map(contains, whole, part))
    return bool(whole == part and type(whole) is type(part))


def each_report_prints_json_and_yaml(api: MockAPI) -> None:
    (api.dir / "good.yaml").write_text("name: a\n")
    cases: dict[str, Any] = {
        "health": {"healthy": True, "nodes": [{"node": "a", "status": "Ready", "restarts": 0}], "members": {"voting": 3, "leader": "a"}, "problems": []},
        "token list": items({"id": "abcdef", "expires": "", "expired": False}),
        "access list": {**items({"user": "bob", "groups": ["x", "y"], "key": "ab" * 32, "status": "expired", "requestedBy": ""}), "revocations": []},
        "image list a": items({"id": "sha256:" + "1" * 64, "usedBytes": 5 * GIB, "names": ["web:1"]}),
        "disk usage a": items({"kind": "volume", "name": "shop/data", "usedBytes": 7}),
        "files list a /": items({"name": ODD, "sizeBytes": 9}),
        "volume list": items({"claim": "data", "node": "a", "sizeBytes": 3 << 40, "lastBackup": "2030-01-02T00:00:00Z"},
                             {"claim": "old", "status": "Released"}, {"claim": "gone", "status": "Deleted", "volume": "pvc-3"}),
        "backup list": items({"backup": "daily", "file": "new", "sizeBytes": 2048, "nodes": ["a", "b"], "lost": False}, {"lost": True, "nodes": []}),
        "upgrade status": upgrade("Succeeded", "Upgraded"), "upgrade status --wait": upgrade("Succeeded", "Upgraded"),
        "upgrade check": {"items": []}, "dev list": {"items": []}, "version": {"version": output(api, "version").split()[1]},
        "config keys": items({"key": output(api, "config keys").split()[0]}), "config validate good.yaml": items({"valid": True, "mistakes": []})}
    for words, expected in cases.items():
        api.script(routes())
        texts = [output(api, f"{words} {flag}") for flag in ("-o json", "-oyaml")]
        assert contains(json.loads(texts[0]), expected) and yaml.safe_load(texts[1]) == json.loads(texts[0]), f"{words}: {texts}"
        assert not set("\x1b\x7f\x9b\u202e") & set("".join(texts)), texts
    elsewhere = {"objects list", "volume points"}  # objects_test.py, volume_restore_long.py
    for c in command_help.read():
        has_flag = any(f.name == "--output" for f in c.flags)
        assert has_flag == (c.name in elsewhere or any(f"{words} ".startswith(c.name + " ") for words in cases) and bool(c.examples)
                            and c.name != "backup"), c.name
        assert has_flag or not c.examples or not c.summary.startswith(("List", "Show")) or c.name in ("help", "options"), c.name


def a_failed_report_keeps_its_exit_status(api: MockAPI) -> None:
    api.script(cluster(nodes=items(node("a", "False")), upgrades=items(upgrade("Failed"))))
    assert contains(json.loads(output(api, "health -o json", 1)), {"healthy": False, "problems": [{"object": {"kind": "Node", "name": "a"}}]})
    assert json.loads(output(api, "upgrade status -o json", 1)) == upgrade("Failed")
    api.script({"GET /readyz*": failure(500, "[-]etcd failed\nreadyz check failed")})
    assert output(api, "health -o json", 3) == output(api, "image list a -o json", 1) == ""


def lists_are_tables(api: MockAPI) -> None:
    api.script(routes())
    assert [row.split() for row in output(api, "volume ls -nshop").splitlines()[1:]] == [
        "shop data Bound a 3.0 TiB local 2030-01-02T00:00:00Z pvc-1".split(), "shop old Released a 1.0 GiB - - pvc-2".split()]
    assert [row.split()[5:] for row in output(api, "backup ls").splitlines()[1:]] == [["2.0", "KiB", "a,b", "new"], ["5", "B", "(lost)", "old"]]
    assert not (api.dir / "ls").exists() and not api.changes()
    for words in "backup ./list", "backup -- list":
        output(api, words, 1)
        assert api.requests[-1].target == f"{MACHINE}/backups/now/content", words
    api.script({"GET /api/v1/namespaces/default/persistentvolumeclaims": items({**CLAIM, "metadata": {**CLAIM["metadata"], "namespace": "default"}}),
                "GET *": failure(403, "forbidden")})
    said = api.run("volume", "list")
    assert "default data Bound b" in " ".join(said.split()) and "those of default" in said and "may not list nodes" in said, said
    assert "forbidden" in api.run("volume", "list", "-A", status=1)


def a_static_volume_has_the_nodes_of_its_affinity(api: MockAPI) -> None:
    def static(name: str, source: str, key: str, *values: str) -> Any:
        term = {"matchFields" if key == "metadata.name" else "matchExpressions": [{"key": key, "operator": "In", "values": values}]}
        return {"metadata": {"name": name}, "spec": {source: {}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}}

    host = "kubernetes.io/hostname"
    api.script({**routes(), "GET /api/v1/persistentvolumes*": items(
        static("pvc-1", "local", host, "c"), static("two", "local", host, "a", "b"), static("named", "hostPath", "metadata.name", "a"),
        static("rack", "local", "rack", "r1"), static("zonal", "csi", "zone", "z1"))})
    found = {item["volume"]: item["node"] for item in json.loads(output(api, "volume list -o json"))["items"]}
    assert found == {"pvc-1": "c", "two": "a,b", "named": "a", "rack": "", "pvc-3": "a"}, found


def a_backup_without_a_file_says_when_it_runs(api: MockAPI) -> None:
    api.script(cluster(backups=items(BACKUP, {"metadata": {"name": "new"}, "status": {"phase": "Waiting", "nextTime": "2031-01-01T00:00:00Z"}})))
    assert [line for line in api.run("backup", "list").splitlines() if "Note" in line] == [
        "Note: the Backup new has no file yet. It runs next at 2031-01-01T00:00:00Z."]


def a_file_that_is_named_like_a_subcommand_gets_a_note(api: MockAPI) -> None:
    for word, noted in ("last", True), ("list2", True), ("create", True), ("./lst", False), ("daily", False), ("list.backup", False):
        api.script({})
        assert ("is the file to write" in api.run("backup", word, status=1)) == noted, word
        assert api.requests[-1].target == f"{MACHINE}/backups/now/content", word


def a_wrong_value_points_to_the_help_and_keeps_its_exit_status(api: MockAPI) -> None:
    for name, rest, part in (("logs", "a --rescue --pin b", "--pin"), ("rescue revert", "a/b", "HOST[:PORT]"),
                             ("volume restore", "data --from daily --time noon", "--time"),
                             ("upgrade rollback", "--selector a=(b", "--selector"),
                             ("objects restore", "--from daily -n Shop", "namespace"),
                             ("config new", f"--name a --out {api.dir}/new --endpoint a/b", "--endpoint")):
        said = api.run(*name.split(), *rest.split(), status=1)
        assert part in said and said.endswith(f"(see keelson help {name})\n"), said


def a_wrong_name_leads_to_the_right_ones(api: MockAPI) -> None:
    def refuse(request: Any) -> Reply:
        return failure(400, "bad path") if "%2F" in request.target else Reply({"message": "not found", "details": {"name": "x"}}, 404)

    api.script({"GET *": refuse, "POST *": refuse})
    for words, ending in (("logs x", "not found; see: kubectl get nodes"), ("image ls x", "not found; see: kubectl get nodes"),
                          ("volume export x f", "not found in the namespace default; see: keelson volume list"),
                          ("files ls pvc/x -n nodes", "not found in the namespace nodes; see: keelson volume list"),
                          ("backup f --from x", "not found; see: keelson backup list"), ("image ls other", "not found"),
                          ("logs pod/web", "use kubectl logs: 'pod/web' is not the name of a node; see: kubectl get nodes"),
                          ("volume export shop/x f", "'shop/x' is not the name of a claim (give the namespace with -n); see: keelson volume list")):
        said = api.run(*words.split(), status=1)
        assert said.endswith(ending + "\n"), f"{words}: {said}"


def sizes_have_the_fitting_unit(api: MockAPI) -> None:
    sizes = {(1 << 63) - 1: "8.0 EiB", 3 << 40: "3.0 TiB", GIB - 1: "1.0 GiB", 1536 << 10: "1.5 MiB", 1024: "1.0 KiB", 1023: "1023 B", 0: "0 B"}
    api.script({f"POST {MACHINE}/nodemachines/a/listimages": lines(*({"id": "a:b", "usedBytes": size} for size in sizes))})
    assert [" ".join(row.split()[1:3]) for row in output(api, "image ls a").splitlines()[1:]] == list(sizes.values())


def habits_make_the_same_requests(api: MockAPI) -> None:
    for group in (["image list a", "image ls node/a", "image ls nodes/a", "image ls no/a", "--context x image --context c list Node/a"],
                  ["files list pvc/data / -n shop", "files ls persistentvolumeclaim/data / -nshop", "-n=a files ls pvc/data / -n namespace/shop"],
                  ["files list a /", "files list node/a /"],
                  ["volume points data --from daily", "volume points pvc/data --from backup.machine.keelson.dev/daily"],
                  ["upgrade status u", "upgrade status upgrade/u"], ["logs a --tail 5 -p", "logs node/a --tail 9 --tail=5 -pp"],
                  ["logs a --since 168h", "logs a --since 7d", "logs a --since 1w", "logs a --since 6d24h", "logs a --since 6.5d720m"],
                  ["logs a --since 8760h", "logs a --since 1y"], ["image load /dev/null --node a,b", "image load /dev/null --node a --node node/b",
                                                                  "image load /dev/null --node node/a,node/b"],
                  ["logs a", "logs a --tail -1", "logs a --tail=5 --tail=-1"]):
        seen = []
        for words in group:
            api.script({**routes(), "GET /version": Reply(headers={"Date": "Tue, 01 Jan 2030 00:00:00 GMT"})})
            subprocess.run([KEELSON, *words.split()], env=api.environment(), capture_output=True, timeout=DEADLINE, check=False)
            seen.append([r.target for r in api.requests])
        assert seen[0] and seen == seen[:1] * len(group), seen
    for text in "d", "1dd", "1d-1h", "-1d", "1h1d", "7", "999999y", "1.2.3d":
        assert "expected a duration" in api.run("logs", "a", f"--since={text}", status=2), text


def health_says_a_note_once(api: MockAPI) -> None:
    unsynchronized: dict[str, Any] = {"clock": {"synchronized": False}}
    reports = items(*({"member": name, "warnings": ["a disk is slow", f"only {name}"], "problems": ["stuck"]} for name in "ab"))
    api.script({**cluster(nodemachines=items(*(machine(name, **unsynchronized) for name in "abc"))), "GET /problems": reports})
    said = output(api, "health", 1).splitlines()
    assert [line for line in said if "clock" in line] == ["Note: a: the clock is not synchronized (also on b, c)"], said
    assert [line for line in said if "member " in line] == ["Note: member a: a disk is slow (also on b)", "Note: member a: only a", "Note: member b: only b",
                                                            "Problem: member a: stuck", "Problem: member b: stuck"], said
    assert sum("clock" in note["message"] for note in json.loads(output(api, "health -o json", 1))["notes"]) == 3


def health_names_each_problems_object(api: MockAPI) -> None:
    report = {"member": "b", "problems": ["stuck", "undelivered", "odd"], "problems[1]": "Delivery failed,x/v1,Notifier,,phone", "problems[2]": "a,b"}
    api.script({**cluster(), "GET /problems": items(report)})
    found = [(p["reason"], p["object"]["kind"], p["object"]["name"]) for p in json.loads(output(api, "health -o json", 1))["problems"]]
    assert found == [("Control plane", "Member", "b"), ("Delivery failed", "Notifier", "phone"), ("Control plane", "Member", "b")], found


def a_server_that_has_gone_is_named(api: MockAPI) -> None:
    no_quorum = failure(503, "no quorum")
    for responses, expected in ((DROP, f"{api.url} has not responded for"), (no_quorum, f"{api.url} has been unavailable for"),
                                (({}, {}, no_quorum), f"it is unknown whether the state was replaced: {api.url} has been unavailable for")):
        api.script({"POST *": responses})
        said = api.run("restore", "--in-place", "--from=daily", "--yes", f"--rescue=127.0.0.1:{api.server_port}", "--request-timeout=1s", status=1)
        assert f"keelson: {expected}" in said, said
    api.script(cluster(nodes=(*[DROP] * 6, items(node("a")))))  # With --timeout, the user decides how long to wait.
    assert "is healthy" in api.run("health", "--wait", "--timeout=0", "--request-timeout=500ms")


def a_silent_node_of_a_development_cluster_may_be_stopped(api: MockAPI) -> None:
    config = json.loads(api.kubeconfig.read_text())
    config["clusters"][0]["name"] = config["contexts"][0]["context"]["cluster"] = "keelson-dev-shop"
    (api.dir / "dev").write_text(json.dumps(config))
    api.script({"GET *": failure(503, "unreachable"), "POST *": failure(503, "unreachable")})
    for words in "logs a", "disk usage a", "image load /dev/null --node a":
        said = api.run(*words.split(), "--kubeconfig=dev", status=1)
        assert "run: keelson dev start shop" in said and "--rescue" not in said, said
        assert "keelson dev" not in api.run(*words.split(), status=1)
    assert "keelson dev" not in api.run("token", "list", "--kubeconfig=dev", status=1)


def a_late_response_is_announced(api: MockAPI) -> None:
    announced = threading.Event()

    def respond(_: Any) -> bytes:
        announced.wait(DEADLINE)
        return lines({"id": "a:b"})

    api.script({"POST *": respond})
    with subprocess.Popen([KEELSON, "image", "list", "a", "--request-timeout=100ms"], env=api.environment(), stdout=subprocess.DEVNULL,
                          stderr=subprocess.PIPE, text=True) as p:
        assert p.stderr and f"still waiting for a response from {api.url}" in p.stderr.readline()
        announced.set()
        assert p.wait(DEADLINE) == 0


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="keelson-reports-") as scratch:
        sys.exit(steps.run([each_report_prints_json_and_yaml, a_failed_report_keeps_its_exit_status, lists_are_tables,
                            a_static_volume_has_the_nodes_of_its_affinity, a_backup_without_a_file_says_when_it_runs,
                            a_file_that_is_named_like_a_subcommand_gets_a_note, a_wrong_name_leads_to_the_right_ones,
                            a_wrong_value_points_to_the_help_and_keeps_its_exit_status, sizes_have_the_fitting_unit,
                            habits_make_the_same_requests, health_says_a_note_once, health_names_each_problems_object,
                            a_server_that_has_gone_is_named, a_silent_node_of_a_development_cluster_may_be_stopped,
                            a_late_response_is_announced], MockAPI(Path(scratch))))
