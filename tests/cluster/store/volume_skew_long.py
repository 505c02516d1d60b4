#!/usr/bin/env python3
# binary: shipped
"""Volume backups and restores while the workers or the control plane run the last release. Needs root."""

import os
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / "lib")]
import hosts  # noqa: E402
import pods  # noqa: E402
from pods import same, thing  # noqa: E402
from released_build import LAST_RELEASE, last_release_build  # noqa: E402
from volume_backups import NAMESPACE, NEVER, VERSION, Shop  # noqa: E402
from waiting import retry, until  # noqa: E402

OLD, NEW = str(last_release_build().absolute() / "keelson"), hosts.KEELSON
WORKERS = ("node3", "node4")  # each has a pod and a claim of its name, and node3's pod also `log`
runs: dict[str, str] = {}  # by what the volumes had


def shop_of(h: hosts.Hosts) -> Shop:
    return Shop(h.api(), NEW, h.kubeconfig("node1"))


def switch(h: hosts.Hosts, names: list[str], binary: str) -> None:
    for name in names:
        h.stop(name)
    h.install(binary)
    for name in names:
        h.start(name, wait=False)
    for name in names:
        h.wait_ready(name)


def start_pod(h: hosts.Hosts, node: str) -> None:
    shop_of(h).start(node, node, *(["log"] if node == "node3" else []), node=node)


def back_up(h: hosts.Hosts, text: str) -> None:
    for node in WORKERS:
        retry(lambda: shop_of(h).run(node, f"echo {text} >/v/state"))  # noqa: B023
    runs[text] = shop_of(h).back_up("daily", *WORKERS, "log")
    until(lambda: str([volume["metadata"]["annotations"] for volume in h.api().list("pv")]), lambda text: ".backup." not in text)


def restore(h: hosts.Hosts, node: str, text: str) -> None:
    shop = shop_of(h)
    shop.stop(node)
    shop.restore(node, "daily", "--time", runs[text])
    start_pod(h, node)
    same(shop.run(node, "cat /v/state"), text + "\n")


def jobs(h: hosts.Hosts) -> list[tuple[str, str, str]]:
    return sorted((j["spec"]["type"], j["spec"]["nodeName"], j.get("status", {}).get("phase")) for j in h.api().list("volumejobs"))


def the_last_release_backs_up(h: hosts.Hosts) -> None:
    h.install(OLD)
    pods.boot(h)
    os.mkdir(f"{h.dir}/target")
    for claim in *WORKERS, "log":
        shop_of(h).claim(claim)
    for node in WORKERS:
        start_pod(h, node)
    until(lambda: h.api().list("pv"), lambda volumes: all("machine.keelson.dev/made" in v["metadata"]["annotations"] for v in volumes))
    h.api().apply(thing("Backup", "daily", VERSION, spec={"schedule": NEVER, "plain": True, "keep": 20, "volumes": {"path": f"{h.dir}/target"}}))
    back_up(h, "first")


def a_new_worker_serves_an_old_leader(h: hosts.Hosts) -> None:
    switch(h, ["node3"], NEW)
    back_up(h, "new-worker")
    restore(h, "node3", "first")


def a_new_leader_stores_no_job_before_the_format_rises(h: hosts.Hosts) -> None:
    switch(h, h.controls, NEW)
    back_up(h, "new-leader")
    restore(h, "node3", "new-worker")
    same(jobs(h), [])


def a_run_that_is_under_way_ends_after_the_format_has_risen(h: hosts.Hosts) -> None:
    shop = shop_of(h)
    os.rename(f"{h.dir}/target", f"{h.dir}/away")
    run = shop.trigger("daily")
    for claim in WORKERS:
        shop.reaches("daily", claim, "Failed")
    version = h.api().get("nodemachine", "node3")["status"]["version"]
    h.kubectl("node1", "annotate", "--overwrite", "members", "--all", f"machine.keelson.dev/version={version}")
    until(lambda: h.api().call("GET", f"/apis/{VERSION}/nodemachines/node3/layers")["storedFormat"], lambda number: number == 5)
    os.rename(f"{h.dir}/away", f"{h.dir}/target")
    for claim in *WORKERS, "log":
        same(shop.reaches("daily", claim, "Succeeded")["time"], run)


def an_old_worker_has_jobs_too(h: hosts.Hosts) -> None:
    back_up(h, "jobs")
    until(lambda: jobs(h), lambda found: found == [("Backup", "node3", "Succeeded")] * 2 + [("Backup", "node4", "Succeeded"), ("Verify", "node3", "Succeeded")])
    restore(h, "node4", "first")
    restore(h, "node3", "first")
    same(["point" in h.api().get("volumerestore", node, NAMESPACE)["status"] for node in WORKERS], [True, False])


def a_worker_that_goes_back_restores_what_this_release_wrote(h: hosts.Hosts) -> None:
    switch(h, ["node3"], OLD)
    until(lambda: h.api().get("nodemachine", "node3")["status"]["version"], lambda version: version.startswith(LAST_RELEASE))
    restore(h, "node3", "jobs")
    back_up(h, "back")


hosts.enter_namespace()
nodes = hosts.Hosts(4, control=2, control_options=["--role", "control"])  # the follower reports no version, so the stored format waits
sys.exit(hosts.run(nodes, [(step.__name__.replace("_", " "), step) for step in (
    the_last_release_backs_up, a_new_worker_serves_an_old_leader, a_new_leader_stores_no_job_before_the_format_rises,
    a_run_that_is_under_way_ends_after_the_format_has_risen, an_old_worker_has_jobs_too, a_worker_that_goes_back_restores_what_this_release_wrote)]))
