#!/usr/bin/env python3
"""What people expect of a node, seen through kubectl on a control plane and two workers."""

import json
import os
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import hosts  # noqa: E402
import incidents  # noqa: E402
from api_client import ApiError  # noqa: E402
from api_client import ALL_NAMESPACES  # noqa: E402
from control import expect  # noqa: E402
from pods import apply, boot, get, inside, kubectl, pod, until, wait_ready  # noqa: E402
from waiting import DEADLINE  # noqa: E402

IMAGE = ("--image=busybox:latest", "--image-pull-policy=Never")
SPILL = "head -c 2000000 /dev/zero >"


def begin(h: hosts.Hosts) -> None:
    os.makedirs(h.host("node3").data)
    h.small_disk("node3", 64)
    boot(h)
    apply(h, pod("near", nodeName="node1", securityContext={"seccompProfile": {"type": "Unconfined"}}),
          pod("fills", "cat /dev/zero >/v/all; sleep 10000", {"emptyDir": {}}, nodeName="node3"),
          pod("spills", SPILL + "/v/x; sleep 10000", {"emptyDir": {"sizeLimit": "1Mi"}}),
          pod("writes", SPILL + "/x; sleep 10000", container={"resources": {"limits": {"ephemeral-storage": "1Mi"}}}),
          pod("far", hostnameOverride="other.example", container={"resources": {"requests": {"cpu": "10m"}}},
              securityContext={"runAsUser": 1000}),
          pod("fails", "printf 'one\\ntwo'; exit 1", restartPolicy="Never",
              container={"terminationMessagePolicy": "FallbackToLogsOnError"}),
          pod("waits", container={"image": "absent"}))
    wait_ready(h, "near", "far")


def last_words(h: hosts.Hosts) -> None:
    # Shows Container: terminationMessagePolicy stdinOnce
    status = until(lambda: get(h, "pod", "fails")["status"], lambda s: s["phase"] == "Failed")
    expect(status["containerStatuses"][0]["state"]["terminated"]["message"] == "one\ntwo", str(status))
    expect(kubectl(h, "logs", "fails") == "one\ntwo", "the log")
    expect(kubectl(h, "logs", "fails", "--tail=1") == "two", "its last line")
    said = kubectl(h, "run", "-iq", "--rm", "echoes", "--restart=Never", *IMAGE, "--", "cat", input="no newline")
    expect(said == "no newline", said)


def waiting_logs(h: hosts.Hosts) -> None:
    said = kubectl(h, "logs", "waits", check=False)
    expect('(BadRequest): container "c" in pod "waits" is waiting to start' in said, said)


def surroundings(h: hosts.Hosts) -> None:
    # Shows PodSpec: ephemeralContainers
    command = f"kubectl --kubeconfig {h.kubeconfig('node1')} --server https://{h.host('node1').api} exec -it far -- env"
    said = subprocess.run(["script", "-qec", command, "/dev/null"], capture_output=True, text=True, timeout=DEADLINE,
                          stdin=subprocess.DEVNULL).stdout
    expect("TERM=xterm" in said, said)
    expect(inside(h, "far", "hostname") == "other.example\n", "hostnameOverride")
    modes = [inside(h, name, "grep Seccomp: /proc/self/status").split()[1] for name in ("far", "near")]
    expect(modes[0] == "2", "the filter is on where no profile is named")
    with open("/proc/self/status") as own:
        expect(f"Seccomp:\t{modes[1]}" in own.read(), "and Unconfined adds none")
    kubectl(h, "debug", "far", "--target=c", "-c", "look", "--profile=baseline", *IMAGE, "--", "ps")
    until(lambda: h.api().logs("far", container="look"), lambda text: "sleep 10000" in text)


def resize(h: hosts.Hosts) -> None:
    def ask(cpu: str) -> None:
        patch = {"spec": {"containers": [{"name": "c", "resources": {"requests": {"cpu": cpu}}}]}}
        h.api().patch("pod", "far/resize", patch, type="strategic")
    try:
        ask("5000")
        expect(False, "a resize beyond the node was accepted")
    except ApiError as error:
        expect(error.status == 403 and "enough allocatable resources" in error.message, str(error))
    ask("20m")
    one = until(lambda: get(h, "pod", "far")["status"], lambda s: "20m" in str(s) and "PodResize" not in str(s))["containerStatuses"][0]
    expect((one["resources"]["requests"], one["restartCount"]) == ({"cpu": "20m"}, 0), str(one))


def evictions(h: hosts.Hosts) -> None:
    for name, words in (("spills", 'EmptyDir volume "v" exceeds the limit "1Mi"'), ("writes", "limit of containers 1Mi"),
                        ("fills", "The node was low on resource: ephemeral-storage")):
        status = until(lambda: get(h, "pod", name)["status"], lambda s: s["phase"] == "Failed")
        expect(status["reason"] == "Evicted" and words in status["message"], str(status))
    until(lambda: shutil.disk_usage(h.host("node3").data).free, lambda free: free > 32 << 20)
    node = until(lambda: get(h, "node", "node3"), lambda n: "disk-pressure" in str(n["spec"]))
    expect(node["status"]["capacity"]["ephemeral-storage"] == "64Mi", str(node["status"]))
    expect(node["status"]["allocatable"]["ephemeral-storage"] == "60397978", "nine tenths are for pods")
    expect("web:v1" in str(node["status"]["images"]), "an image that was loaded stays")


def ended_pods(h: hosts.Hosts) -> None:
    """Of node2's pods only far and waits still have a network. The third link is that of the path checks."""
    links = ["nsenter", f"--net=/proc/{h.host('node2').anchor.pid}/ns/net", "ip", "-o", "link", "show", "type", "veth"]
    until(lambda: subprocess.check_output(links, text=True), lambda text: text.count(" master ") == 3)
    before = until(lambda: get(h, "pod", "fails")["status"], lambda s: s["podIP"])
    roles = h.roles("node2")
    for role in ("runtime", "node"):
        incidents.kill(roles[role])
    until(lambda: inside(h, "far", "echo back"), bool)
    until(lambda: h.api().logs("fails"), lambda text: text == "one\ntwo")
    until(lambda: get(h, "pod", "fails")["status"],
          lambda s: all(s[key] == before[key] for key in ("phase", "podIP", "containerStatuses")))
    evicted = get(h, "pod", "spills")["status"]["containerStatuses"][0]["state"]
    expect("terminated" in evicted, f"an evicted container, which the runtime has forgotten: {evicted}")


def bad_archive(h: hosts.Hosts) -> None:
    before = h.roles("node2")["node"]
    with open(f"{h.dir}/bad.tar", "wb") as f:
        f.write(b"not an archive\n" * (1 << 20))
    for _ in range(3):  # the runtime stops reading while the kubelet writes
        said = subprocess.run([h.binary, "image", "load", "--kubeconfig", h.kubeconfig("node1"), "--node", "node2", f.name],
                              capture_output=True, text=True, timeout=120).stderr
        expect("failed to load the image archive" in said, said)
    expect(h.roles("node2")["node"] == before, "the kubelet has restarted")


def top(h: hosts.Hosts, *words: str) -> dict[str, list[str]]:
    lines = kubectl(h, "top", *words, "--no-headers").splitlines()
    return {name: rest for name, *rest in map(str.split, lines)}


def top_of_all(h: hosts.Hosts) -> None:
    def apart() -> list[int]:
        """The nodes share this machine: each must tell what all of it uses."""
        nodes = top(h, "nodes")
        expect(list(nodes) == list(h.hosts) and all(row[0] != "0m" for row in nodes.values()), str(nodes))
        with open("/proc/meminfo") as f:
            total, _, available = (int(f.readline().split()[1]) // 1024 for _ in range(3))
        return [abs(int(row[2].removesuffix("Mi")) - (total - available)) for row in nodes.values()]
    until(apart, lambda mebibytes: max(mebibytes) < 100, pause=2)
    for words, names in ((("node", "node2"), ["node2"]), (("nodes", "-l", "kubernetes.io/hostname=node1"), ["node1"]),
                         (("pods",), ["far", "near"]), (("pods", "-l", "app=far"), ["far"]),
                         (("pods", "--field-selector=metadata.name=near"), ["near"]),
                         (("pods", "--field-selector=spec.nodeName=node2"), ["far"]), (("pods", "-n", "kube-public"), [])):
        expect(list(top(h, *words)) == names, f"top {words}")
    expect(len(get(h, "pods.metrics.k8s.io", namespace=ALL_NAMESPACES)["items"]) == 2, "of all namespaces")
    node = json.loads(h.api().text("/api/v1/nodes/node3/proxy/stats/summary"))["node"]
    expect(node["fs"]["capacityBytes"] == 64 << 20, str(node))
    counted = subprocess.run(["cat", "/proc/pressure/cpu"], capture_output=True, text=True).stdout.split()
    expect(not counted or 0 < node["cpu"]["psi"]["some"]["total"] <= int(counted[4].split("=")[1]), str(node))


def top_without_one(h: hosts.Hosts) -> None:
    h.kill("node2")
    said = kubectl(h, "top", "nodes", "--no-headers", check=False)
    expect([line.split()[0] for line in said.splitlines() if "Mi " in line] == ["node1", "node3"], said)
    expect("1 of 3 nodes did not report metrics, starting with node2" in said, said)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(hosts.Hosts(3, control=1), [
        ("pods run on a control plane and two workers", begin),
        ("what follows the last newline reaches log, termination message and kubectl run", last_words),
        ("logs of a waiting container say why there are none", waiting_logs),
        ("TERM, the default filter of system calls, and a debugger's target", surroundings),
        ("a pod is resized in place, or told why not", resize),
        ("pods that exceed their storage or fill the disk are evicted, which frees it", evictions),
        ("a pod that has ended gives its network back; its log and status outlast a restart", ended_pods),
        ("a bad image archive is rejected with the reason, and the kubelet runs on", bad_archive),
        ("kubectl top: whole machines, and the pods of all nodes", top_of_all),
        ("kubectl top names a node that is off, and shows the others", top_without_one),
    ]))
