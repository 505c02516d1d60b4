#!/usr/bin/env python3
# binary: shipped
"""A restore returns the backup that was chosen, or is a problem in health; and other teams' claims hold up no backup."""

import os
import shutil
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / "lib")]
import hosts  # noqa: E402
import pods  # noqa: E402
from pods import same, thing  # noqa: E402
from volume_backups import BACKUPS, NAMESPACE, NEVER, VERSION, in_shop, shop_of  # noqa: E402
from waiting import retry, until  # noqa: E402


def add_backup(h: hosts.Hosts, name: str, target: str, schedule: str | None = NEVER, **volumes: object) -> None:
    os.makedirs(f"{h.dir}/{target}", exist_ok=True)
    spec: pods.Object = {"volumes": {"path": f"{h.dir}/{target}", **volumes}, **({"schedule": schedule} if schedule else {})}
    h.api().apply(thing("Backup", name, VERSION, spec=spec))


def download(h: hosts.Hosts, backup: str) -> str:
    file = f"{h.dir}/{backup}-{shop_of(h).status(backup)['revision']}.backup"
    shop_of(h).keelson("backup", "--from", backup, file)
    return file


def replace_machine(h: hosts.Hosts, file: str) -> pods.Object:
    """Returns the status of the claim's VolumeRestore."""
    host, options = h.host("node1"), h.host("node1").options
    h.kill("node1")
    h.wipe("node1")
    host.options = [*options, "--restore", file]
    h.start("node1")
    host.options = options
    h.load_images()
    cluster = until(lambda: shop_of(h).status("daily")["volumes"], lambda v: v.get("predecessors") and v["cluster"] not in clusters)["cluster"]
    clusters.append(cluster)
    return dict(until(lambda: (h.api().find("volumerestore", "data", NAMESPACE) or {}).get("status", {}),
                      lambda s: (s.get("cluster"), s.get("phase")) == (cluster, "Succeeded")))


def write(h: hosts.Hosts, text: str) -> None:
    retry(lambda: shop_of(h).run("app", f"echo {text} >/v/state"))


def state(h: hosts.Hosts) -> str:
    return str(retry(lambda: shop_of(h).run("app", "cat /v/state"))).strip()


def a_backup_by_hand_is_restored_from_its_own_run(h: hosts.Hosts) -> None:
    pods.boot(h)
    shop = shop_of(h)
    shop.claim("data")
    shop.start("app", "data")
    until(lambda: h.api().list("pv")[0]["metadata"]["annotations"], lambda found: "machine.keelson.dev/made" in found)
    add_backup(h, "daily", "one")
    write(h, "night")
    shop.back_up("daily", "data")
    clusters.append(shop.status("daily")["volumes"]["cluster"])
    write(h, "today")
    add_backup(h, "by-hand", "two", schedule=None)
    run = shop.reaches("by-hand", "data", "Succeeded")["time"]
    files.append(download(h, "by-hand"))
    write(h, "later")
    shop.back_up("daily", "data")
    status = replace_machine(h, files[0])
    same((state(h), status.get("reason")), ("today", None))
    same({key: status["point"][key] for key in ("cluster", "backupName", "time", "node")},
         {"cluster": clusters[0], "backupName": "by-hand", "time": run, "node": "node1"})
    assert "acknowledge" not in shop_of(h).keelson("health", status=None)


def a_copy_of_the_cluster_is_never_taken_for_it(h: hosts.Hosts) -> None:
    write(h, "copy")
    shop_of(h).back_up("daily", "data")
    replace_machine(h, files[0])
    shop = shop_of(h)
    shop.stop("app")
    shop.restore("data", "daily")
    shop.start("app", "data")
    same(state(h), "later")


def an_older_run_is_a_problem_until_it_is_acknowledged(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    write(h, "kept")
    run = shop.back_up("daily", "data")
    write(h, "lost")
    add_backup(h, "unfinished", "three", schedule=None)
    shop.reaches("unfinished", "data", "Succeeded")
    file = download(h, "unfinished")
    h.kill("node1")
    for repository in Path(h.dir, "three").iterdir():
        shutil.rmtree(repository)
    h.start("node1")
    status = replace_machine(h, file)
    same((state(h), status["reason"], status["point"]["time"]), ("kept", "OlderBackup", run))
    shop = shop_of(h)
    assert f"Problem: in the restore of the claim shop/data, the run that was asked for has no backup of the claim, so the data is older: it is that of the Backup daily at {run}" \
        in shop.keelson("health", status=1)
    h.api().delete("volumerestore", "data", namespace=NAMESPACE)
    assert "acknowledge" not in shop.keelson("health", status=None)
    h.api().delete(BACKUPS, "unfinished", "by-hand")


def pods_that_name_thousands_of_claims_hold_up_no_backup(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    for i in range(30):
        pod = in_shop(pods.pod(f"greedy-{i}", "true", nodeName="node1"))
        pod["spec"]["volumes"] = [{"name": f"v{j}", "persistentVolumeClaim": {"claimName": f"c{j}".ljust(253, "x")}} for j in range(4000)]
        h.api().create(pod)
    until(lambda: h.api().get("pod", "greedy-29", NAMESPACE)["status"], lambda status: "startTime" in status)
    shop.back_up("daily", "data")
    shop.verified("daily")
    h.api().delete("pod", *(f"greedy-{i}" for i in range(30)), namespace=NAMESPACE)


def damage_stays_a_problem_when_the_node_has_no_selected_claim_left(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    add_backup(h, "worn", "four", verifyPercent=100)
    shop.back_up("worn", "data")
    shop.verified("worn")
    for pack in Path(h.dir, "four").glob("*/data/*/*"):
        pack.chmod(0o600)
        pack.write_bytes(bytes(pack.stat().st_size))
    write(h, "after the damage")
    shop.trigger("worn")
    until(lambda: shop.keelson("health", status=None), lambda report: "in the Backup worn, the repository of node node1 is damaged" in report)
    h.api().patch(BACKUPS, "worn", {"spec": {"volumes": {"namespaces": ["none"]}}})
    report = until(lambda: shop.keelson("health", status=None), lambda report: "the Backup worn selects no claim" in report)
    h.api().delete("volumejob", report.split("To acknowledge that: kubectl delete volumejob ")[1].split()[0])
    until(lambda: shop.keelson("health", status=None), lambda report: "damaged" not in report)
    h.api().delete(BACKUPS, "worn")


def other_teams_claims_hold_up_no_backup(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    h.api().apply(thing("Namespace", "red"))
    for i in range(4500):
        metadata = {"name": f"c{i:05}".ljust(253, "x"), "namespace": "red", "annotations": {f"a{j}": "" for j in range(20000 if i < 45 else 0)}}
        h.api().create({**thing("PersistentVolumeClaim", "", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}),
                        "metadata": metadata})
    add_backup(h, "all", "one", schedule=None, selector={"matchExpressions": [{"key": "a", "operator": "DoesNotExist"}]})
    shop.reaches("all", "data", "Succeeded")
    status = shop.status("all")["volumes"]
    same((status["counts"], len(status["claims"]), status.get("truncated")), ({"skipped": 4500, "succeeded": 1}, 201, None))


def a_selector_that_matches_nothing_is_a_note(h: hosts.Hosts) -> None:
    add_backup(h, "none", "one", selector={"matchLabels": {"bakcup": "yes"}})
    until(lambda: shop_of(h).keelson("health", status=None), lambda report: "Note: the Backup none selects no claim" in report)


clusters: list[str] = []
files: list[str] = []
hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(1, config="backup: {passphrase: twelve letters or more}\n"), [(step.__name__.replace("_", " "), step) for step in (
    a_backup_by_hand_is_restored_from_its_own_run, a_copy_of_the_cluster_is_never_taken_for_it, an_older_run_is_a_problem_until_it_is_acknowledged,
    pods_that_name_thousands_of_claims_hold_up_no_backup, damage_stays_a_problem_when_the_node_has_no_selected_claim_left,
    other_teams_claims_hold_up_no_backup, a_selector_that_matches_nothing_is_a_note)]))
