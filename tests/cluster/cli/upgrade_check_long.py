#!/usr/bin/env python3
# binary: shipped
"""What `keelson upgrade check` finds in clusters that the changes of 0.4.0 still await (docs/operate/upgrade-steps.md):
Linux hosts on 0.3.0, and one on 0.1.0 before its migration. No node runs this build. Needs root."""

import os
import re
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import hosts  # noqa: E402
import pods  # noqa: E402
from pods import same  # noqa: E402
from released_build import release_build  # noqa: E402
from waiting import DEADLINE, retry, until  # noqa: E402

OLD, NEW = str(release_build("0.3.0").absolute() / "keelson"), hosts.KEELSON
FIRST = release_build().absolute() / "keelson"
NOTHING = ("No object was found that the changes of 0.4.0 affect.\n"
           'See "Cases that it cannot find" in docs/operate/upgrade-steps.md too.\n')
NODES = ("node1", "node2", "node3")


def keelson(h: hosts.Hosts, program: str, *words: str) -> str:
    r = subprocess.run([program, *words, "--kubeconfig", h.kubeconfig("node1")], capture_output=True, text=True, timeout=DEADLINE)
    assert r.returncode == 0, r.stdout + r.stderr
    return r.stdout


def found(h: hosts.Hosts) -> dict[str, list[str]]:
    return {summary: names.split() for summary, names in re.findall(r"(.*):\n((?:  .*\n)+)", keelson(h, NEW, "upgrade", "check"))}


def wait_healthy(h: hosts.Hosts) -> None:
    retry(lambda: keelson(h, OLD, "health"))


def stored_objects(h: hosts.Hosts) -> None:
    """upgrade_check_test.py passes with the API server of 0.3.0"""
    script = "import control, runpy, sys; control.KEELSON = sys.argv[1]; runpy.run_path(sys.argv[2])"
    r = subprocess.run([sys.executable, "-c", script, OLD, Path(__file__).with_name("upgrade_check_test.py")], capture_output=True, text=True,
                       env={**os.environ, "PYTHONPATH": str(Path(hosts.__file__).parent)})
    assert r.returncode == 0 and "SKIP" not in r.stdout, r.stdout + r.stderr


def health(h: hosts.Hosts) -> None:
    """step 1: a cluster of 0.3.0 with pods is healthy"""
    h.install(OLD)
    pods.boot(h)
    for node in NODES:
        h.api().apply(pods.pod(f"on-{node}", nodeName=node))
        pods.wait_ready(h, f"on-{node}")
    wait_healthy(h)


def check(h: hosts.Hosts) -> None:
    """step 2: the new program finds nothing in it"""
    same(keelson(h, NEW, "upgrade", "check"), NOTHING)


def special_cases(h: hosts.Hosts) -> None:
    """step 2: it finds a Member with --role control, and workers with that Member's name"""
    other = h.host("node4")
    h.stop("node4")
    h.api().delete("node", "node4")
    until(lambda: len(h.api().list("nodemachines")) == len(NODES))
    worker = other.options, Path(other.config).read_text().replace("node4", "shared")
    h.controls.append("node4")
    h.wipe("node4")
    h.write_config("node4", f"endpoint: {other.api}\n" + h.join_text("node4"))
    Path(other.config).write_text(Path(other.config).read_text().replace("node4", "shared"))
    other.options = [*h.host("node1").options, "--role", "control"]
    h.start("node4")
    annotate = {"Members that run with --role control need an annotation after the upgrade": ["members/shared"]}
    until(lambda: found(h), lambda now: now == annotate)
    until(lambda: [m["status"]["role"] for m in h.api().list("members")].count("Voter") == 2)

    cut_off = "A worker with the name of a Member is cut off"
    h.api().create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "shared"},
                    "status": {"nodeInfo": {"kubeletVersion": "v1.37.0", "osImage": "Debian", "containerRuntimeVersion": "containerd://2.0.0"}}})
    same(found(h), annotate | {cut_off: ["nodes/shared"]})
    h.api().delete("node", "shared")

    h.stop("node4")
    h.controls.remove("node4")
    h.wipe("node4")
    other.options = worker[0]
    Path(other.config).write_text(worker[1])
    h.start("node4", wait=False)
    until(lambda: found(h), lambda now: now == {cut_off: ["nodemachines/shared"]})
    h.kill("node4")
    h.api().delete("member", "shared")
    h.api().delete("node", "shared")
    until(lambda: keelson(h, NEW, "upgrade", "check"), lambda said: said == NOTHING)
    wait_healthy(h)


def before_migration(h: hosts.Hosts) -> None:
    """in 0.1.0, which lacks some of the kinds, it finds only what is affected"""
    for node in NODES:
        h.kill(node)
    h.wipe("node1")
    h.install(FIRST)
    h.start("node1")
    until(lambda: h.api().get("node", "node1") and h.api().list("members"))
    same(keelson(h, NEW, "upgrade", "check"), NOTHING)
    h.api().create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "localhost"}})
    same(list(found(h).values()), [["nodes/localhost"]])


hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(4, control=2),
                   [(step.__doc__, step) for step in (health, check, special_cases, stored_objects, before_migration)]))
