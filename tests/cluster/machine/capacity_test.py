#!/usr/bin/env python3
# timeout: 900
"""Settings under which a node could not run pods, and what the health checks report. Needs root.
Each step needs the ones before it."""

import json
import os
import subprocess
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from control import expect  # noqa: E402
from pods import boot, pod, same, wait_ready  # noqa: E402
from waiting import until  # noqa: E402

GROUP = "/apis/machine.keelson.dev/v1alpha1"

hosts.enter_namespace()
h = hosts.Hosts(1, config="pods: {eviction: {hard: {memory.available: 20Ti}}}\n")


def keelson(*words: str) -> str:
    done = subprocess.run([os.environ["KEELSON"], *words], capture_output=True, text=True,
                          env={**os.environ, "KUBECONFIG": h.kubeconfig("node1")})
    return f"{done.stdout}{done.stderr}exit {done.returncode}"


def offer(name: str, pods: Any, *flags: str, **spec: Any) -> str:
    return str(h.kubectl("node1", "create", "--validate=false", "-f", "-", *flags, check=False, input=json.dumps({
        "apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration", "metadata": {"name": name},
        "spec": {"config": {"pods": pods}, **spec}})))


def fails_with(name: str, text: str) -> None:
    until(lambda: h.api().call("GET", f"{GROUP}/nodeconfigurations/{name}").get("status", {}),
          lambda status: status.get("phase") == "Failed" and text in status["message"])
    h.api().delete("nodeconfiguration", name)


def up() -> None:
    """a node ignores such a value in keelson.yaml and runs pods; the CLI and the API report it alike"""
    boot(h)
    h.api().create(pod("a", nodeName="node1", container={"command": ["sleep", "99999"], "resources": {"requests": {"memory": "512Mi"}}}))
    wait_ready(h, "a")
    h.kubectl("node1", "annotate", "pod", "a", "machine.keelson.dev/trial-exempt=true")  # shortens the trials
    message = h.api().call("GET", "/health-report")["problems"][0]["message"]
    expect(message.startswith("node1 ignores pods.eviction.hard: it leaves no memory for pods"), message)
    until(lambda: keelson("health"), lambda said: f"Problem: {message}\n" in said and said.endswith("exit 1"))


def refused() -> None:
    """the API refuses one for a selected node, and both it and the CLI one that fits no node"""
    for mode in ("none", "server"):
        said = offer("typo", {"reserved": {"memory": "10Ti"}}, f"--dry-run={mode}")
        expect("on the node node1: pods.system_reserved.memory" in said and "lower it" in said, said)
    expect("pods.pod_pids_limit" in (said := offer("typo", {"pod_pids_limit": 1}, nodeName="absent")), said)
    path = os.path.join(h.dir, "typo.yaml")
    with open(path, "w") as file:
        file.write("pods: {eviction: {soft: {pid.available: 1Gi}}}\n")
    expect("pods.eviction.soft: it leaves no pids" in (said := keelson("config", "validate", path)), said)


def later() -> None:
    """a node refuses one that selects it later, and a threshold that is already met"""
    offer("large", {"system_reserved": {"cpu_milli": 1024000}}, nodeSelector={"matchLabels": {"size": "large"}})
    h.api().patch("node", "node1", {"metadata": {"labels": {"size": "large"}}})
    fails_with("large", "pods.system_reserved.cpu_milli (from NodeConfiguration/large): it leaves no CPU")
    kib = int(h.api().call("GET", "/api/v1/nodes/node1")["status"]["capacity"]["memory"].removesuffix("Ki"))
    offer("met", {"system_reserved": {"memory": 0}, "eviction": {"hard": {"memory.available": f"{kib - 9000}Ki"}}})
    fails_with("met", "pods would be evicted at once")


def corrected() -> None:
    """a layer corrects the file, and can be deleted again; a broken Deployment is only a note"""
    offer("fix", {"eviction": {"hard": {"memory.available": "20Mi"}}})
    until(lambda: h.api().call("GET", f"{GROUP}/nodeconfigurations/fix").get("status", {}), lambda status: status.get("phase") == "Applied")
    h.kubectl("node1", "create", "deployment", "broken", "--image=invalid:not:valid")
    until(lambda: keelson("health"), lambda said: "Note: the Deployment default/broken has 0 of 1" in said and said.endswith("exit 0"))
    h.api().delete("nodeconfiguration", "fix")
    until(lambda: keelson("health"), lambda said: "ignores pods.eviction.hard" in said)
    same(h.api().call("GET", "/api/v1/namespaces/default/pods/a")["status"]["phase"], "Running")


def rights() -> None:
    """the report covers only what its reader may list"""
    def report(query: str) -> Any:
        return json.loads(h.kubectl("node1", "get", "--as=ann", "--raw", "/health-report" + query))

    h.kubectl("node1", "create", "rolebinding", "ann", "--clusterrole=view", "--user=ann")
    until(lambda: [note["object"]["name"] for note in report("?namespace=default")["notes"]], lambda names: names == ["broken"])
    found = report("")
    same((found["problems"], found["notes"]), ([], []))
    expect({"nodes", "deployments", "/problems"} <= set(found["forbidden"]), found)
    expect("Forbidden" in (said := h.kubectl("node1", "get", "--as=system:anonymous", "--raw", "/health-report", check=False)), said)


STEPS = [up, refused, later, corrected, rights]

sys.exit(hosts.run(h, [(step.__doc__, lambda _, step=step: step()) for step in STEPS]))
