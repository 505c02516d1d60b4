#!/usr/bin/env python3
"""Static pods on a worker, with and without the API."""
import json
import os
import pathlib
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import incidents  # noqa: E402
from control import expect  # noqa: E402
from pods import Object, boot, get, inside, pod, same, until  # noqa: E402

MIRROR = "agent-node2"


def teller(h: hosts.Hosts, name: str, script: str, **spec: object) -> Object:
    one = pod(name, script + "; echo; sleep 10000 & wait", {"hostPath": {"path": h.dir}}, terminationGracePeriodSeconds=1000)
    one["spec"].update(spec)
    return one


def configure(h: hosts.Hosts, word: str) -> None:
    agent = teller(h, "agent", f"trap 'exit 0' TERM; echo {word} | tee -a /v/runs", hostNetwork=True, restartPolicy="OnFailure")
    h.write_config("node2", h.join_text("node2") + f"pods: {json.dumps({'static': [agent] if word else []})}\n")


def words(h: hosts.Hosts, file: str) -> list[str]:
    return pathlib.Path(h.dir, file).read_text().split()


def running(h: hosts.Hosts, not_uid: str = "") -> Object:
    return dict(until(lambda: get(h, "pod", MIRROR), lambda p: p["metadata"]["uid"] != not_uid and p["status"]["containerStatuses"][0]["ready"]))


def without_the_api(h: hosts.Hosts) -> None:
    boot(h)
    h.kill("node2")
    h.cut("node2")
    configure(h, "one")
    h.start("node2", wait=False)
    until(lambda: words(h, "runs"), lambda runs: runs == ["one"])
    h.heal()


def mirrored(h: hosts.Hosts) -> None:
    first = running(h)
    same(first["metadata"]["ownerReferences"][0]["name"], "node2")
    until(lambda: h.api().logs(MIRROR).strip() + inside(h, MIRROR, "hostname"), lambda said: said == "onenode2\n")
    incidents.kill(h.roles("node2")["node"])
    h.api().delete("pod", MIRROR, wait=False)
    second = running(h, first["metadata"]["uid"])
    same(*(p["status"]["containerStatuses"][0]["containerID"] for p in (first, second)))
    expect("1970" not in second["status"]["containerStatuses"][0]["state"]["running"]["startedAt"], str(second))
    same(words(h, "runs"), ["one"])


def enforce(h: hosts.Hosts, level: str) -> None:
    h.api().patch("namespace", "default", {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": level}}})


def changed(h: hosts.Hosts) -> None:
    uid = running(h)["metadata"]["uid"]
    h.kill("node2")
    enforce(h, "baseline")
    configure(h, "hidden")
    h.start("node2")
    until(lambda: "hidden" in words(h, "runs") and "violates PodSecurity" in h.log("node2", 1000))
    h.kill("node2")
    enforce(h, "privileged")
    configure(h, "two")
    h.start("node2")
    until(lambda: str(running(h, uid)["spec"]), lambda spec: "echo two" in spec)
    h.kill("node2")
    configure(h, "")
    h.start("node2")
    until(lambda: not h.api().find("pod", MIRROR))
    until(lambda: os.listdir(f"{h.host('node2').data}/logs/pods"), lambda logs: MIRROR not in str(logs))


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(2, control=1), [
        ("a static pod starts on a node that is cut off", without_the_api),
        ("its mirror has status, logs and exec, and comes back when it is deleted", mirrored),
        ("a changed manifest replaces it, whatever Pod Security says, and none removes it", changed),
    ]))
