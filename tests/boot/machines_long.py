#!/usr/bin/env python3
# guests: 3
# timeout: 1800
"""A worker and one of two control plane nodes are reset, and lose power, and what they have not flushed, at each step.
Arguments select the steps."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import cluster  # noqa: E402
import steps  # noqa: E402
from control import expect  # noqa: E402
from pods import Object, pod, same, thing, until  # noqa: E402

WAIT_S = 300
c = cluster.Cluster(os.path.join(cluster.BUILD, "test-machines-long"), memory=512, disk="1G", nodes=3, control=2,
                    options=["--direct", "--power-loss"])


def k(*words: str, **options: Any) -> str:
    return str(c.kubectl("node1", *words, **options))


def get(*words: str) -> Object:
    return dict(json.loads(k("get", *words, "-o", "json")))


def create(*objects: Object) -> None:
    k("create", "--validate=false", "-f", "-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def request(node: str, action: str, **body: Any) -> str:
    uid = str(get("node", node)["metadata"]["uid"])
    k("create", "--raw", f"/apis/machine.keelson.dev/v1alpha1/nodemachines/{node}/{action}", "-f", "-",
      input=json.dumps({"nodeUID": uid, **body}))
    return uid


def wait_phase(node: str, phase: str) -> None:
    until(lambda: get("nodemachine", node)["status"]["power"], lambda power: power["phase"] == phase, WAIT_S)


def console(node: str) -> str:
    return Path(c.dir, node, "console.log").read_text(errors="replace")


def wait_console(node: str, text: str) -> None:
    cluster.retry(lambda: expect(text in console(node), f"{node} does not show {text!r}"), WAIT_S, pause=0.05)


def hold_deletions() -> None:
    """A reset stays at Leaving."""
    create(thing("ValidatingAdmissionPolicyBinding", "hold", "admissionregistration.k8s.io/v1",
                 spec={"policyName": "hold", "validationActions": ["Deny"]}))


def allow_deletions() -> None:
    cluster.retry(lambda: k("delete", "validatingadmissionpolicybinding", "hold", "--ignore-not-found"), WAIT_S)


def up() -> None:
    """the cluster starts"""
    c.up()
    until(lambda: sorted(m["status"]["role"] for m in get("members")["items"]), lambda roles: roles == ["Leader", "Voter"], WAIT_S)
    rule = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["DELETE"], "resources": ["nodes"]}
    create(thing("ValidatingAdmissionPolicy", "hold", "admissionregistration.k8s.io/v1",
                 spec={"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false"}]}))


def worker() -> None:
    """a worker loses power while its pods terminate and while its Node is deleted, and joins again, empty"""
    volume = {"hostPath": {"path": "/data/app", "type": "DirectoryOrCreate"}}
    image = {"image": f"{c.registry}/busybox:latest", "imagePullPolicy": "IfNotPresent"}
    create(pod("old", "trap 'echo terminating' TERM; touch /v/old; sync; echo up; while :; do sleep 1; done", volume, image,
               nodeName="node3", terminationGracePeriodSeconds=30))
    until(lambda: k("logs", "old"), lambda log: "up" in log, WAIT_S)
    hold_deletions()
    uid = request("node3", "reset", keepConfiguration=True)
    until(lambda: k("logs", "old"), lambda log: "terminating" in log, WAIT_S)
    c.kill("node3")
    c.start("node3", wait=False)
    wait_phase("node3", "Leaving")
    c.kill("node3")
    allow_deletions()
    until(lambda: k("get", "nodes", "-o", "name"), lambda names: "node3" not in names, WAIT_S)
    c.start("node3", wait=False)
    wait_console("node3", "Keelson: restarting")
    expect("node3" not in k("get", "nodes", "-o", "name"), "it has registered again before it was erased")
    until(lambda: get("nodemachine", "node3"), lambda m: m["metadata"]["ownerReferences"][0]["uid"] != uid, WAIT_S)
    create(pod("new", "ls /v; echo listed; sleep 10000", volume, image, nodeName="node3"))
    same(until(lambda: k("logs", "new"), lambda log: "listed" in log, WAIT_S), "listed\n")


def late() -> None:
    """a request for a node that is off is not carried out when it starts"""
    c.kill("node3")
    request("node3", "shutdown")
    c.start("node3", wait=False)
    wait_phase("node3", "Expired")
    same(c.status()[0]["node3"], "running")


def member() -> None:
    """one of two members loses power before its removal and while it erases; the cluster lives on without it"""
    image = {"image": f"{c.registry}/busybox:latest", "imagePullPolicy": "IfNotPresent"}
    create(pod("slow", "trap 'echo terminating' TERM; echo up; while :; do sleep 1; done", None, image,
               nodeName="node2", terminationGracePeriodSeconds=30))  # no policy can hold a Member's deletion
    until(lambda: k("logs", "slow"), lambda log: "up" in log, WAIT_S)
    request("node2", "reset")
    until(lambda: k("logs", "slow"), lambda log: "terminating" in log, WAIT_S)
    c.kill("node2")
    c.start("node2", wait=False)
    wait_console("node2", "completing a reset")
    c.kill("node2")
    until(lambda: k("get", "nodes,members,nodemachines", "-o", "name"), lambda names: "node2" not in names, WAIT_S)
    k("create", "configmap", "after")
    c.start("node2", wait=False)
    cluster.retry(lambda: expect("  keelson-" in console("node2"), "it has no new name"), WAIT_S)
    esp = f"{c.dir}/node2/disk.img@@1M"
    until(lambda: subprocess.run(["mdir", "-b", "-i", esp, "::"], capture_output=True, text=True, check=True).stdout.split(),
          lambda names: sorted(names) == ["::/EFI/", "::/admin.kubeconfig", "::/loader/"], WAIT_S)


if __name__ == "__main__":
    chosen = [up, *(step for step in (worker, late, member) if step.__name__ in sys.argv[1:] or not sys.argv[1:])]
    try:
        passed = all(steps.attempt(str(step.__doc__), step) for step in chosen)
        if not passed:
            c.print_logs()
    finally:
        c.down()
    sys.exit(0 if passed else 1)
