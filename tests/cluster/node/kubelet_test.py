#!/usr/bin/env python3
# timeout: 400
"""What people expect of a node, seen through kubectl on a control plane and a worker."""

import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
from control import expect  # noqa: E402
from pods import apply, boot, get, inside, kubectl, pod, until, wait_ready  # noqa: E402

IMAGE = ("--image=busybox:latest", "--image-pull-policy=Never")


def begin(h: hosts.Hosts) -> None:
    boot(h)
    apply(h, pod("near", nodeName="node1", securityContext={"seccompProfile": {"type": "Unconfined"}}),
          pod("far", securityContext={"runAsUser": 1000}),
          pod("fails", "printf 'one\\ntwo'; exit 1", restartPolicy="Never",
              container={"terminationMessagePolicy": "FallbackToLogsOnError"}),
          pod("waits", container={"image": "absent"}))
    wait_ready(h, "near", "far")


def last_words(h: hosts.Hosts) -> None:
    status = until(lambda: get(h, "pod", "fails")["status"], lambda s: s["phase"] == "Failed")
    expect(status["containerStatuses"][0]["state"]["terminated"]["message"] == "one\ntwo", str(status))
    expect(kubectl(h, "logs", "fails") == "one\ntwo", "the log")
    expect(kubectl(h, "logs", "fails", "--tail=1") == "two", "its last line")
    said = kubectl(h, "run", "-iq", "--rm", "echoes", "--restart=Never", *IMAGE, "--", "cat", input="no newline", timeout=90)
    expect(said == "no newline", said)


def waiting_logs(h: hosts.Hosts) -> None:
    said = kubectl(h, "logs", "waits", check=False)
    expect('(BadRequest): container "c" in pod "waits" is waiting to start' in said, said)


def surroundings(h: hosts.Hosts) -> None:
    command = f"kubectl --kubeconfig {h.kubeconfig('node1')} --server https://{h.host('node1').api} exec -it far -- env"
    said = subprocess.run(["script", "-qec", command, "/dev/null"], capture_output=True, text=True, timeout=60,
                          stdin=subprocess.DEVNULL).stdout
    expect("TERM=xterm" in said, said)
    modes = [inside(h, name, "grep Seccomp: /proc/self/status").split()[1] for name in ("far", "near")]
    expect(modes[0] == "2", "the filter is on where no profile is named")
    with open("/proc/self/status") as own:
        expect(f"Seccomp:\t{modes[1]}" in own.read(), "and Unconfined adds none")
    kubectl(h, "debug", "far", "--target=c", "-c", "look", "--profile=baseline", *IMAGE, "--", "ps")
    until(lambda: kubectl(h, "logs", "far", "-c", "look"), lambda text: "sleep 10000" in text)


def top(h: hosts.Hosts, *words: str) -> dict[str, list[str]]:
    lines = kubectl(h, "top", *words, "--no-headers").splitlines()
    return {name: rest for name, *rest in map(str.split, lines)}


def top_of_all(h: hosts.Hosts) -> None:
    def apart() -> list[int]:
        """The nodes share this machine: each must tell what all of it uses."""
        nodes = top(h, "nodes")
        expect(list(nodes) == ["node1", "node2"] and all(row[0] != "0m" for row in nodes.values()), str(nodes))
        with open("/proc/meminfo") as f:
            total, _, available = (int(f.readline().split()[1]) // 1024 for _ in range(3))
        return [abs(int(row[2].removesuffix("Mi")) - (total - available)) for row in nodes.values()]
    until(apart, lambda mebibytes: max(mebibytes) < 100)
    for words, names in ((("node", "node2"), ["node2"]), (("nodes", "-l", "kubernetes.io/hostname=node1"), ["node1"]),
                         (("pods",), ["far", "near"]), (("pods", "-l", "app=far"), ["far"]),
                         (("pods", "--field-selector=metadata.name=near"), ["near"]),
                         (("pods", "--field-selector=spec.nodeName=node2"), ["far"]), (("pods", "-n", "kube-public"), [])):
        expect(list(top(h, *words)) == names, f"top {words}")
    expect(len(get(h, "pods.metrics.k8s.io", "-A")["items"]) == 2, "of all namespaces")


def top_without_one(h: hosts.Hosts) -> None:
    h.kill("node2")
    said = kubectl(h, "top", "nodes", "--no-headers", check=False)
    expect("Mi" in said.splitlines()[0] and "<unknown>" in said.splitlines()[1], said)
    expect("1 of 2 nodes did not tell their metrics, first of them node2" in said, said)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(2, control=1), [
        ("pods run on a control plane and a worker", begin),
        ("what follows the last newline reaches log, termination message and kubectl run", last_words),
        ("logs of a waiting container say why there are none", waiting_logs),
        ("TERM, the default filter of system calls, and a debugger's target", surroundings),
        ("kubectl top: whole machines, and the pods of all nodes", top_of_all),
        ("kubectl top names a node that is off, and shows the others", top_without_one),
    ]))
