#!/usr/bin/env python3
"""What a real cluster does only rarely or slowly, from a mock: outages in the middle of an operation, failed rollouts,
hostile text and broken downloads. tests/boot/commands_long.py runs the same commands on an appliance."""

import io
import json
import os
import sys
import tarfile
import tempfile
import time
from pathlib import Path
from typing import Any

from mock_api import DROP, MACHINE, MockAPI, Reply, failure, items

import releases
import steps

HOSTILE = "\x1b]0;title\x07\x9b2J\u202e\nProblem: forged"
ESCAPED = "\\x1b]0;title\\x07\\u009b2J\\u202e\\nProblem: forged"


def node(name: str, ready: str = "True", boot: str = "old", message: str = "", arch: str = "amd64") -> Any:
    return {"metadata": {"name": name, "uid": f"uid-{name}"},
            "status": {"nodeInfo": {"bootID": boot, "architecture": arch}, "conditions": [{"type": "Ready", "status": ready, "message": message}]}}


def machine(name: str, version: str = "1.2.0", other: str = "", **status: Any) -> Any:
    slots = [{"version": version, "state": "Good", "booted": True}, {"version": other, "state": "Good" if other else "Empty"}]
    return {"metadata": {"name": name}, "status": {"appliance": True, "version": version, "slots": slots, **status}}


def member(name: str, role: str, connected: bool = True) -> Any:
    return {"metadata": {"name": name}, "spec": {"address": "192.0.2.1:2380"}, "status": {"role": role, "connected": connected}}


def upgrade(phase: str, *nodes: str, message: str = "", name: str = "u", created: str = "2030", ended: str = "", **spec: Any) -> Any:
    return {"metadata": {"name": name, "creationTimestamp": created}, "spec": {"version": "1.3.0", **spec},
            "status": {"phase": phase, "message": message, "totalNodes": len(nodes), "upgradedNodes": nodes.count("Upgraded"),
                       **({"completionTime": ended} if ended else {}),
                       "nodes": [{"name": n, "phase": p} for n, p in zip("abc", nodes)]}}


def cluster(**changes: Any) -> dict[str, Any]:
    lists = {"members": items(member("a", "Leader"), member("b", "Voter"), member("c", "Voter")), "nodes": items(*map(node, "abc")),
             "nodemachines": items(*map(machine, "abc")), "upgrades": items(), "nodeconfigurations": items(), "backups": items(), **changes}
    return {"GET /readyz?verbose": b"ok", "GET /api/v1/nodes*": lists.pop("nodes"), **{f"GET {MACHINE}/{k}": v for k, v in lists.items()}}


def health_has_a_meaningful_exit_status(api: MockAPI) -> None:
    def failed(when: str) -> Any:
        return items(machine("a", processes=[{"name": "dns", "restarts": 2, "lastError": "out of memory", "lastErrorTime": when}]))

    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 3600))  # recent, however slowly the test runs
    configuration = {"metadata": {"name": "mtu"}, "status": {"phase": "Failed", "message": "b reverted"}}
    cases: list[tuple[dict[str, Any], int, str]] = [
        ({}, 0, "3 of 3 voting members are connected; the quorum is 2, so 1 may fail. The leader is a."),
        ({"members": items(member("a", "Leader"), member("b", "Voter"), member("c", "Voter", False))}, 1, "so 0 may fail"),
        ({"members": items(member("a", "Leader"), member("d", "Learner"))}, 1, "Problem: member d does not vote yet"),
        ({"nodes": items(node("a", "Unknown", message=HOSTILE))}, 1, f"Problem: a is not Ready: {ESCAPED}\n"),
        ({"nodemachines": failed(now)}, 1, "Problem: a: the process dns failed"),
        ({"nodemachines": failed("2001-01-01T00:00:00Z")}, 0, "Note: a: the process dns failed"),
        ({"nodemachines": items(machine("a", temperatures=[{"celsius": 101, "criticalCelsius": 100}]))}, 1, "critical temperature"),
        ({"nodemachines": items(machine("a"), machine("b", "1.3.0"))}, 0, "Note: the nodes run versions from 1.2.0 to 1.3.0"),
        ({"nodemachines": items(machine("a"), machine("b", "1.10.0"))}, 1, "too far apart"),
        ({"upgrades": items(upgrade("Progressing"))}, 0, "Note: the Upgrade u to 1.3.0 is Progressing"),
        ({"upgrades": items(upgrade("Failed", message="b rolled back"))}, 1, "is Failed: b rolled back"),
        ({"upgrades": items(upgrade("Succeeded", created="2031"), upgrade("Failed"))}, 0, "is healthy"),
        ({"upgrades": items(upgrade("Succeeded", created="2031", ended="2031"), upgrade("Failed", ended="2032"))}, 1, "is Failed"),
        ({"nodeconfigurations": items(configuration)}, 1, "Problem: the NodeConfiguration mtu is Failed: b reverted"),
        ({"nodemachines": failure(404, "an older release")}, 0, "is healthy"),
        ({"upgrades": failure(403, "forbidden")}, 0, "Note: Upgrades were not checked"),
        ({"nodeconfigurations": failure(403, "forbidden")}, 0, "Note: NodeConfigurations were not checked"),
        ({"backups": failure(403, "forbidden")}, 0, "Note: Backups were not checked"),
        ({"replicatedvolumes": failure(403, "forbidden")}, 0, "Note: ReplicatedVolumes were not checked"),
        ({"backups": items({"metadata": {"name": "n"}, "spec": {"schedule": "@daily"}, "status": {"phase": "Failed"}})}, 1, "the Backup n has failed"),
        ({"members": failure(403, "members is forbidden")}, 3, "members is forbidden"),
        ({"nodes": b"<html>a captive portal"}, 3, "is not JSON"),
    ]
    for changes, status, expected in cases:
        api.script(cluster(**changes))
        assert expected in (output := api.run("health", status=status)), output
    broken = items({"metadata": {"namespace": "n", "name": "web"}, "spec": {"replicas": 2}})
    api.script({**cluster(), "GET /apis/apps/v1/deployments*": ({"items": [], "metadata": {"continue": "next"}}, broken),
                "GET /apis/apps/v1/daemonsets*": failure(410, "expired")})
    assert "Note: the Deployment n/web has 0 of 2 pods ready" in (output := api.run("health")), output
    assert "Note: DaemonSets were not checked: expired" in output and any(r.target.endswith("continue=next") for r in api.requests), output
    api.script(cluster(nodes=(DROP, DROP, failure(503, "no quorum"), items(node("a", "False")), items(node("a")))))
    assert "a is not Ready" in (output := api.run("health", "--wait")) and "is healthy" in output, output
    api.script(cluster(nodes=items(node("a", "False"))))
    assert "Problem: a is not Ready" in api.run("health", "--wait", "--timeout=1ms", status=1)


def health_waits_for_reports_after_a_boot(api: MockAPI) -> None:
    def at(seconds: int) -> str:
        return time.strftime("%Y-%m-%dT%H:%M:%S.000000Z", time.gmtime(time.time() + seconds))

    def leases(renewed: str) -> Any:
        return items(*({"metadata": {"name": name}, "spec": {"renewTime": renewed}} for name in "abc"))

    def script(started: str, *responses: Any) -> None:
        api.script({**cluster(), "GET /readyz?verbose": f"started: {started}\n".encode(), "GET /apis/coordination.k8s.io/*": responses})

    script(at(3600), leases(at(-5)))  # recent, however slowly the test runs
    assert "Problem: a has not reported since the API server started" in api.run("health", "--wait", "--timeout=1ms", status=1)
    script(at(3600), leases(at(-5)), leases(at(-5)), leases(at(3601)))
    assert "is healthy" in api.run("health") and sum("leases" in r.target for r in api.requests) > 2
    script(at(-3600), leases(at(-7200)))  # by now a silent node would be NotReady; this one's clock is behind
    assert "is healthy" in api.run("health")
    script(at(3600), failure(403, "forbidden"))
    assert "may be outdated" in api.run("health")
    api.script(cluster(nodemachines=items(machine("a", bootID="older"))))
    assert "Problem: a has not updated its NodeMachine" in api.run("health", "--wait", "--timeout=1ms", status=1)


def text_from_the_cluster_is_escaped(api: MockAPI) -> None:
    api.script({"GET /api/v1/nodes/a/proxy/logs/*": Reply([b"caf\xc3", b"\xa9\tok\n\x1b[2J\xc2", b"\x9b\r\xff\n\xe2"])})
    assert (output := api.run("logs", "a")) == "café\tok\n\\x1b[2J\\u009b\\x0d\\xff\n\\xe2", output
    api.script({"GET *": Reply({"message": HOSTILE}, 403, {"Warning": '299 - "a\x9bb"'})})
    assert (output := api.run("logs", "a", status=1)) == f"Warning: a\\x9bb\nkeelson: {ESCAPED}\n", output
    api.script({"GET /api/v1/nodes": items(node("../escape"))})
    assert "is not the name of a node" in api.run("support-bundle", status=1)


def log_options_reach_the_node(api: MockAPI) -> None:
    api.script({"GET *": b"line\n"})
    api.run("logs", "a/b", "kernel", "node", "-p", "--tail=5", "--grep", "a&b c", "--since", "1000000h")
    expected = "/api/v1/nodes/a%2Fb/proxy/logs/?query=kernel&query=node&tailLines=5&pattern=a%26b%20c&boot=-1&sinceTime=1970-"
    assert api.requests[-1].target.startswith(expected), api.requests[-1].target
    api.run("logs", "--rescue", f"127.0.0.1:{api.server_port}", "--token", "secret")
    request = api.requests[-1]
    assert (request.target, request.user) == ("/logs/?query=kernel&query=keelson", "alice") and "authorization" not in request.headers


def a_broken_download_replaces_nothing(api: MockAPI) -> None:
    directory = api.dir / "downloads"
    directory.mkdir()
    (directory / "file").write_text("former")
    for words, reply in [(["backup"], Reply(b"KEELBAK1", truncated=True)), (["backup"], b"<html>"), (["backup"], failure(503, "no quorum")),
                         (["support-bundle", "a", "--out"], Reply(b"\x1f\x8b", truncated=True))]:
        api.script({"GET *": reply})
        api.run(*words, directory / "file", status=1)
        assert os.listdir(directory) == ["file"] and (directory / "file").read_text() == "former", (words, reply)
    api.script({"GET *": b"bundle"})
    (directory / "file").chmod(0o644)
    api.run("support-bundle", "a", "--out", directory / "file")
    assert (directory / "file").stat().st_mode & 0o777 == 0o600, "others can read the download"
    assert "No space left" in api.run("support-bundle", "a", "--out", "/dev/full", status=1)
    assert "not text" in api.run_on_terminal("backup", "-", status=1)


def power_routes(verb: str, nodes: Any, phase: str = "InProgress") -> dict[str, Any]:
    state = {"spec": {"power": {"request": "r"}}, "status": {"power": {"request": "r", "phase": phase, "message": "why"}}}
    return {"GET /api/v1/nodes/a": nodes, f"GET {MACHINE}/nodemachines/a": state,
            f"POST {MACHINE}/nodemachines/a/{verb}*": Reply({"details": {"uid": "r"}}, 201, {"Warning": '299 - "quorum is lost"'})}


def destructive_commands_confirm(api: MockAPI) -> None:
    for verb, wrong, right in ("reboot", "", "y"), ("shutdown", "no", "YES"), ("reset", "y", "a"):
        api.script(power_routes(verb, node("a")))
        assert "add --yes" in api.run(verb, "a", status=1)
        api.run_on_terminal(verb, "a", typed=f"{wrong}\n", status=1)
        api.run_on_terminal(verb, "a", typed="\x04", status=1)
        assert not api.changes(), api.changes()
        output = api.run_on_terminal(verb, "a", "--no-wait", typed=f"{right}\n")
        assert output.count("quorum is lost") == 1 and output.index("quorum is lost") < output.index("The node a"), output
        assert [r.json["nodeUID"] for r in api.changes()] == ["uid-a"]


def a_reboot_is_followed_through_an_outage(api: MockAPI) -> None:
    nodes = (node("a"), node("a"), DROP, DROP, failure(403, "not yet"), node("a", "False", "new"), node("a", boot="new"))
    api.script(power_routes("reboot", nodes))
    output = api.run("reboot", "a", "--yes")
    assert all(text in output for text in ("reboot in progress", "waiting for the API", "not Ready yet", "is Ready")), output
    api.script(power_routes("reboot", (node("a"), node("a"), node("a", boot="new"))))
    assert "in progress: why\r\x1b[K" in (output := api.run_on_terminal("reboot", "a", "-y")), repr(output)
    api.script(power_routes("reboot", node("a"), "Expired"))
    assert "Expired: why" in api.run("reboot", "a", "--yes", status=1)
    api.script(power_routes("reboot", node("a")))
    assert "timed out: a: reboot in progress" in api.run("reboot", "a", "--yes", "--timeout=1ms", status=1)
    api.script({**power_routes("reboot", node("a")), f"POST {MACHINE}/nodemachines/a/reboot": DROP})
    assert "may have been accepted" in api.run("reboot", "a", "--yes", status=1) and len(api.changes()) == 1
    api.script(power_routes("reset", (node("a"), node("a"), failure(404, "gone"))))
    assert "has left the cluster" in api.run("reset", "a", "--yes", "--force", "--keep-configuration")
    assert api.changes()[0].json["force"] and api.changes()[0].json["keepConfiguration"]


def a_shutdown_is_repeated_only_if_the_server_stayed_up(api: MockAPI) -> None:
    state, lost = f"GET {MACHINE}/nodemachines/a", failure(503, "no quorum")
    routes = power_routes("shutdown", node("a"))
    for before, requests in ((lost, lost), 2), ((DROP, DROP, lost), 1):  # meanwhile, the node may have booted again
        api.script({**routes, state: (*before, routes[state])})
        api.run("shutdown", "a", "--yes")
        assert len(api.changes()) == requests, api.changes()


def make_release(path: Path, name: str = "localhost/keelson-release:1.3.0", arch: str = "amd64") -> Path:
    config = json.dumps({"architecture": arch, "rootfs": {}}).encode()
    index = json.dumps({"manifests": [{"annotations": {"org.opencontainers.image.ref.name": name}}]}).encode()
    with tarfile.open(path, "w") as archive:
        for member_name, content in ("./index.json", index), ("./blobs/layer", os.urandom(3 << 20)), ("./blobs/config", config):
            info = tarfile.TarInfo(member_name)
            info.size = len(content)
            archive.addfile(info, io.BytesIO(content))
    return path


def upgrade_routes(*states: Any, **changes: Any) -> dict[str, Any]:
    return {**cluster(**changes), "POST *": {}, "PATCH *": {}, "DELETE *": {}, f"GET {MACHINE}/upgrades/*": states}


def a_release_file_is_uploaded_and_followed(api: MockAPI) -> None:
    release = make_release(api.dir / "release.tar")
    states = (upgrade("Progressing", "Rebooting"), DROP, DROP, upgrade("Succeeded", "Upgraded"))
    machines = items(machine("a"), machine("b", "1.3.0"), machine("c", appliance=False))
    api.script({**upgrade_routes(*states, nodemachines=machines), f"POST {MACHINE}/upgrades": (DROP, failure(409, "exists"))})
    output = api.run("upgrade", "start", release, "--yes")
    assert all(text in output for text in ("a: Rebooting", "waiting for the API", "a: Upgraded", "1 of 1 nodes run 1.3.0")), output
    upload, create, again = api.changes()
    assert upload.target == "/api/v1/nodes/a/proxy/releases" and upload.body == release.read_bytes()
    assert create.json["spec"] == {"version": "1.3.0"} and again.body == create.body
    check_files_of_two_architectures(api, release)


def check_files_of_two_architectures(api: MockAPI, amd64: Path) -> None:
    arm64 = make_release(api.dir / "arm64.tar", arch="arm64")
    newer = make_release(api.dir / "newer.tar", "localhost/keelson-release:1.3.1", "arm64")
    api.script(upgrade_routes(nodes=items(node("a"), node("b", arch="arm64"))))
    for files, expected in (([amd64], "b needs the release for the architecture 'arm64'"), ([amd64, arm64, amd64], "are both for amd64"),
                            ([amd64, newer], "is release 1.3.1, not 1.3.0")):
        assert expected in (output := api.run("upgrade", "start", *files, "--yes", status=1)) and not api.changes(), output
    api.run("upgrade", "start", arm64, amd64, "--yes", "--no-wait")
    assert {r.target.split("/")[4]: r.body for r in api.changes()[:-1]} == {"a": amd64.read_bytes(), "b": arm64.read_bytes()}
    api.script(upgrade_routes(nodemachines=items(machine("a", "1.3.0"))))
    assert "a needs the release for the architecture 'amd64'" in api.run("upgrade", "start", arm64, "--yes", status=1)


def a_registry_release_takes_the_flags(api: MockAPI) -> None:
    api.script(upgrade_routes(upgrade("Failed", "RolledBack", message="a has no pod network")))
    output = api.run("upgrade", "start", "registry.test:5000/keelson:v1.3.0@sha256:00", "-y", "-l", "zone in (a),!spot", "--trial=2m",
                     "--max-unavailable=25%", "--drain-timeout=1h", "--backup=none", "--allow-quorum-loss",
                     "--allow-module-loss", status=1)
    assert "failed: a has no pod network" in output, output
    terms = [{"key": "spot", "operator": "DoesNotExist"}, {"key": "zone", "operator": "In", "values": ["a"]}]
    spec = api.changes()[0].json["spec"]
    assert sorted(spec.pop("nodeSelector")["matchExpressions"], key=lambda t: t["key"]) == terms
    assert spec == {"version": "1.3.0", "image": "registry.test:5000/keelson:v1.3.0@sha256:00", "maxUnavailable": "25%", "backup": "None",
                    "trialSeconds": 120, "drain": {"timeoutSeconds": 3600}, "allowQuorumLoss": True, "allowModuleLoss": True}, spec


def affected_objects_are_reported_before_the_confirmation(api: MockAPI) -> None:
    spec = {"containers": [{"volumeMounts": [{"mountPath": "/etc/passwd"}]}]}
    pods = items(*({"metadata": {"name": f"p{n}", "namespace": "shop"}, "spec": spec} for n in range(7)))
    major, minor = map(int, api.run("version").split()[1].split(".")[:2])
    for running, target, reported, unknown in (
            ("0.3.0-dev.9", "0.4.0-dev.1", True, False), ("0.3.0", "0.3.1", False, False), ("0.4.0-dev.1", "0.4.0", False, False),
            ("0.2.0", "0.3.0", False, True), (f"{major}.{minor}.0", f"{major}.{minor}.9", False, False),
            (f"{major}.{minor}.0", f"{major}.{minor + 1}.0", False, True)):
        api.script({**upgrade_routes(nodemachines=items(machine("a", running))), "GET /api/v1/pods*": pods,
                    "GET /apis/rbac.authorization.k8s.io/v1/*": failure(403, "forbidden")})
        output = api.run("upgrade", "start", f"registry.test/keelson:{target}", status=1)
        assert ("pods/p4 -n shop\n  and 2 more" in output) == ("not checked: clusterrolebindings clusterroles" in output) == reported, output
        assert ("the program of that release" in output) == unknown, output
        assert "will reboot" in output and not api.changes(), output
    assert "pods/p6" in api.run("upgrade", "check", status=1)


def a_bad_upgrade_changes_nothing(api: MockAPI) -> None:
    release = make_release(api.dir / "release.tar")
    (api.dir / "cut.tar").write_bytes(release.read_bytes()[:1 << 20])
    with open(api.dir / "huge.tar", "wb") as f:
        f.truncate(600 << 20)
    cases: list[tuple[Any, dict[str, Any], str]] = [
        ("cut.tar", {}, "not a complete Keelson release"), ("huge.tar", {}, "at most 512 MiB"), ("dir/gone.tar", {}, "No such file"),
        (make_release(api.dir / "web.tar", "web:1"), {}, "named 'web:1'"), ("registry.test/keelson:latest", {}, "--version"),
        (release, {"upgrades": items(upgrade("Progressing"))}, "cancel it with keelson upgrade cancel u\n"),
        (release, {"nodemachines": items(machine("a", appliance=False))}, "upgrade does not apply to a Linux host"),
    ]
    for word, changes, expected in cases:
        api.script(upgrade_routes(**changes))
        assert expected in (output := api.run("upgrade", "start", word, "--yes", status=1)) and not api.changes(), output
    api.script(upgrade_routes())
    assert "already run 1.2.0" in api.run("upgrade", "start", "registry.test/keelson:1.2.0", status=1)
    api.script(upgrade_routes(nodes=items()))
    assert "no node matches the selector a=b" in api.run("upgrade", "start", release, "-l", "a=b", status=1)
    api.script(upgrade_routes())
    assert "3 nodes of" in api.run("upgrade", "start", release, status=1) and not api.changes()
    api.script({**upgrade_routes(), "POST /api/v1/nodes/b/proxy/releases": Reply(b"the disk is full", 507)})
    assert "cannot upload to b: HTTP 507: the disk is full" in api.run("upgrade", "start", release, "--yes", status=1)
    assert all(r.target.endswith("/releases") for r in api.changes())


def a_release_is_checked_before_the_upload(api: MockAPI) -> None:
    signer = releases.Releases(api.dir / "signer")
    key, stranger = signer.public_key, releases.Releases(api.dir / "stranger").public_key

    def reports(keys: str, by: str = "1.2.0") -> Any:
        return machine("b", accepts={"keys": keys, "maxKernelBytes": 46 << 20, "reportedBy": by})

    def sized(mib: int) -> dict[str, Any]:
        return {"edit": lambda m, files: m["kernel"].update(size=mib << 20)}

    silent = machine("a")
    cases: list[tuple[dict[str, Any], list[Any], int, str]] = [
        ({}, [silent, reports("")], 1, "b would refuse release 1.3.0: this node trusts no release key: add"),
        ({}, [reports(stranger)], 1, "with a NodeConfiguration"),
        ({}, [reports("", by="1.3.0")], 0, "Created"),
        ({"signed": False}, [silent], 1, "not signed"),
        ({"edit": lambda m, files: m.update(upgradesFrom="1.2.5")}, [silent], 1, "upgrade to 1.2.5 first"),
        ({"edit": lambda m, files: m.update(architecture="arm64")}, [silent], 1, "for the architecture amd64"),
        (sized(47), [reports(key)], 1, "the limit is 46 MiB"),
        (sized(46), [silent, reports(stranger + key)], 0, "Created"),
    ]
    for options, machines, status, expected in cases:
        api.script(upgrade_routes(nodemachines=items(*machines)))
        output = api.run("upgrade", "start", signer.make_small("1.3.0", **options), "--yes", "--no-wait", status=status)
        assert expected in output and "Warning" not in output and bool(api.changes()) != bool(status), output


def an_upgrade_is_paused_and_rolled_back(api: MockAPI) -> None:
    partial = items(machine("a", "1.3.0", "1.2.0"), machine("b", "1.2.0", "1.1.0"))
    api.script(upgrade_routes(nodemachines=partial, upgrades=items(upgrade("Failed", name="old", created="2020"), upgrade("Progressing", "Trial"))))
    assert "pause it first" in api.run("upgrade", "rollback", "--yes", status=1)
    assert "u to 1.3.0: Progressing" in api.run("upgrade", "status")
    api.run("upgrade", "status", "old", status=1)
    assert "has ended" in api.run("upgrade", "pause", "old", status=1)
    api.run("upgrade", "pause")
    api.run("upgrade", "resume")
    assert [(r.target, r.json) for r in api.changes()] == [(f"{MACHINE}/upgrades/u", {"spec": {"paused": p}}) for p in (True, False)]
    api.script(upgrade_routes(nodemachines=partial, upgrades=items(upgrade("Paused", paused=True))))
    api.run("upgrade", "rollback", "--yes", "--no-wait")
    delete, create = api.changes()
    assert (delete.method, delete.target, create.json["spec"]) == ("DELETE", f"{MACHINE}/upgrades/u", {"version": "1.2.0"})
    api.script(upgrade_routes(nodemachines=items(machine("a", "1.2.0", "1.3.0"))))
    assert "no release older than 1.2.0" in api.run("upgrade", "rollback", "--yes", status=1)
    staged = machine("a", "1.3.0", "1.2.0")
    staged["status"]["slots"][1]["state"] = "Staged"
    api.script(upgrade_routes(nodemachines=items(staged)))
    api.run("upgrade", "rollback", "--yes", "--no-wait")
    assert api.changes()[0].json["spec"] == {"version": "1.2.0"}


def an_upgrade_is_cancelled(api: MockAPI) -> None:
    api.script(upgrade_routes(upgrades=items(upgrade("Failed", name="old", created="2020"), upgrade("Progressing", "Upgraded", "Staged"))))
    assert "has ended" in api.run("upgrade", "cancel", "old", "--yes", status=1)
    assert "1 of 2 nodes" in api.run("upgrade", "cancel", status=1) and not api.changes()
    assert "u is cancelled" in api.run("upgrade", "cancel", "--yes")
    assert [(r.method, r.target) for r in api.changes()] == [("DELETE", f"{MACHINE}/upgrades/u")]


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="keelson-operations-") as scratch:
        sys.exit(steps.run([health_has_a_meaningful_exit_status, text_from_the_cluster_is_escaped, log_options_reach_the_node,
                            a_broken_download_replaces_nothing, destructive_commands_confirm, a_reboot_is_followed_through_an_outage,
                            a_shutdown_is_repeated_only_if_the_server_stayed_up,
                            a_release_file_is_uploaded_and_followed, a_registry_release_takes_the_flags,
                            a_bad_upgrade_changes_nothing, an_upgrade_is_paused_and_rolled_back, an_upgrade_is_cancelled,
                            affected_objects_are_reported_before_the_confirmation,
                            a_release_is_checked_before_the_upload, health_waits_for_reports_after_a_boot], MockAPI(Path(scratch))))
