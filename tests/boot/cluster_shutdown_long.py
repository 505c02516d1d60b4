#!/usr/bin/env python3
# guests: 3
# timeout: 2400
"""docs/operate/shutdown.md on three control plane appliances, with Debian's upsd and dummy-ups."""

import json
import os
import re
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import minimal_host  # noqa: E402
import pages  # noqa: E402
import steps  # noqa: E402
from control import expect  # noqa: E402
from pc import run  # noqa: E402
from pods import same, until  # noqa: E402

PAGE, IMAGE, UPS_STATE, WAIT_S = "docs/operate/shutdown.md", "local.test/nut:1", "/run/nut/ups.dev", 400
PROGRAMS = ["usr/lib/nut/upsd", "usr/lib/nut/dummy-ups", "usr/bin/upsc", "usr/bin/curl"]
# It takes two seconds to stop, and then exits with 0, which must not complete a Job.
SCRIPT = "trap 'sleep 2; echo stopped >>/state/log; exit 0' TERM; echo started >>/state/log; sleep 100000 & wait"


def make_image(work: Path) -> None:
    """Only the programs of the guide and their libraries. Needs the network."""
    debian, root = work / "debian", work / "root"
    deps = Path(os.environ.get("KEELSON_DEPS", Path(cluster.TOP, "build/deps")))
    minimal_host.make_root(debian, "amd64", deps, "nut-server", "nut-client", "curl")
    wanted = [*PROGRAMS, "usr/bin/busybox", "usr/lib64/ld-linux-x86-64.so.2"]
    for name in wanted:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(debian / name, root / name)
        needed = re.findall(r"NEEDED\s+(\S+)", run("objdump", "-p", root / name))
        wanted += {f"usr/lib/x86_64-linux-gnu/{library}" for library in needed} - set(wanted)
    for name in "bin", "lib", "lib64":
        (root / name).symlink_to(f"usr/{name}")
    for name in "sh", "sleep", "cat", "rm":
        (root / "usr/bin" / name).symlink_to("busybox")
    for name in "etc", "opt":
        (root / name).mkdir()
    (root / "etc/passwd").write_text("nobody:x:65534:65534::/:/bin/sh\n")
    driver = root / "usr/lib/nut/dummy-ups"  # whenever it starts, mains is back
    driver.rename(root / "opt/dummy-ups")
    driver.write_text(f'#!/bin/sh\necho "ups.status: OL" >{UPS_STATE}\nexec /opt/dummy-ups "$@"\n')
    driver.chmod(0o755)
    run(Path(cluster.TOP, "image/oci/mkoci"), root, IMAGE, work / "nut.tar")


class Site(cluster.Cluster):
    def __init__(self, work: Path) -> None:
        super().__init__(os.path.join(cluster.BUILD, "test-cluster-shutdown"), memory=512, disk="2G", nodes=3, control=3,
                         options=["--direct"])
        self.work, self.terminal = work, pages.Shell(str(work))
        self.terminal.env.update(KUBECONFIG=self.kubeconfig(), IMAGE=IMAGE, DRIVER="dummy-ups", PORT=UPS_STATE)
        self.pods: dict[str, str] = {}
        self.shutdowns = 0

    def k(self, *words: str, **options: Any) -> str:
        return str(self.kubectl("node1", *words, **options))

    def items(self, *words: str) -> list[Any]:
        return list(json.loads(self.k("get", *words, "-o", "json"))["items"])

    def ready_pods(self) -> dict[str, str]:
        return {p["metadata"]["uid"]: p["spec"]["nodeName"] for p in self.items("pods", "-A")
                if any(c["type"] == "Ready" and c["status"] == "True" for c in p["status"].get("conditions", []))}

    def report(self, status: str) -> None:
        self.k("exec", "-n", "ups", "deployment/upsd", "-c", "driver", "--", "sh", "-c", f"echo 'ups.status: {status}' >{UPS_STATE}")

    def in_monitor(self, *words: str) -> str:
        return self.k("exec", "-n", "ups", "deployment/ups-monitor", "--", *words)

    def wait_off(self, *nodes: str) -> None:
        cluster.retry(lambda: expect(not any(map(self.is_running, nodes)), "a machine is still on"), WAIT_S)


def the_cluster_runs_a_bare_pod_and_jobs(s: Site) -> None:
    s.tool("up", "--memory", str(s.memory), "--timeout", "300", *s.options)
    until(lambda: sorted(m["status"]["role"] for m in s.items("members")), lambda roles: roles == ["Leader", "Voter", "Voter"], WAIT_S)
    until(lambda: [m["status"]["bootID"] for m in s.items("nodemachines")], lambda boots: len(boots) == 3, WAIT_S)
    s.terminal.script(f"keelson image load {s.work}/nut.tar")
    container = {"name": "main", "image": IMAGE, "command": ["sh", "-c", SCRIPT], "volumeMounts": [{"name": "state", "mountPath": "/state"}]}
    spec = {"restartPolicy": "Never", "containers": [container], "volumes": [{"name": "state", "emptyDir": {}}]}
    s.k("create", "--validate=false", "-f", "-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "bare"}, "spec": {**spec, "nodeName": "node2"}},
        {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "report"},
         "spec": {"backoffLimit": 0, "template": {"spec": {**spec, "nodeName": "node3"}}}},
        {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "retried"},
         "spec": {"backoffLimit": 0, "template": {"spec": {**spec, "restartPolicy": "OnFailure", "initContainers": [
             {"name": "first", "image": IMAGE, "command": ["sleep", "0"]}]}}}}]}))


def the_monitor_reads_the_ups_with_least_rights(s: Site) -> None:
    s.terminal.run(PAGE, "Connect a UPS")
    s.k("label", "namespace", "ups", "pod-security.kubernetes.io/enforce=restricted")
    s.terminal.run(PAGE, "Run the server")
    s.terminal.run(PAGE, "Shut down on a low battery")
    s.pods = until(s.ready_pods, lambda pods: len(pods) == 5, WAIT_S)


def a_battery_that_is_not_low_changes_nothing(s: Site) -> None:
    s.report("OB")
    until(lambda: s.in_monitor("upsc", "ups@upsd", "ups.status"), lambda text: "OB" in text, WAIT_S)
    for _ in range(3):  # each pass of the monitor creates it, so a whole one lies between
        cluster.retry(lambda: s.in_monitor("rm", "/tmp/ready"), WAIT_S, pause=2)
    same([m["metadata"]["name"] for m in s.items("nodemachines") if "power" in m.get("spec", {})], [])


def a_low_battery_switches_all_off(s: Site) -> None:
    s.report("OB LB")
    s.wait_off(*s.nodes)
    s.shutdowns += 1


def the_same_pods_return(s: Site) -> None:
    for node in reversed(s.nodes):
        s.start(node, wait=False)
    until(lambda: [m["status"]["power"]["phase"] for m in s.items("nodemachines")], lambda phases: phases == ["Completed"] * 3, WAIT_S)
    for pod in "bare", "job/report", "job/retried":
        until(lambda: s.k("exec", pod, "-c", "main", "--", "cat", "/state/log").split(),
              lambda log: log == ["started", "stopped"] * s.shutdowns + ["started"], WAIT_S)
    until(s.ready_pods, lambda pods: pods == s.pods, WAIT_S)
    same(len(s.items("pods", "-A")), len(s.pods))
    until(lambda: [(j["status"]["ready"], j["status"].get("conditions")) for j in s.items("jobs")], lambda jobs: jobs == [(1, None)] * 2, WAIT_S)
    until(lambda: [n["spec"].get("taints") for n in s.items("nodes")], lambda taints: not any(taints), WAIT_S)


def the_command_switches_all_off(s: Site) -> None:
    s.terminal.script("kubectl get clustershutdown cluster -o yaml")
    s.terminal.run(PAGE, "Shut down the cluster")
    s.wait_off(*s.nodes)
    s.shutdowns += 1


def a_node_that_starts_alone_shuts_down(s: Site) -> None:
    s.start("node1", wait=False)
    output = cluster.retry(lambda: s.terminal.run(PAGE, "Shut down a node without quorum"), WAIT_S, pause=2)
    expect("no quorum" in output and "recover" not in output, output)
    s.wait_off("node1")


def every_block_was_run(s: Site) -> None:
    s.terminal.check_all_run("tests/boot/cluster_shutdown_long.py")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        make_image(Path(directory))
        site = Site(Path(directory))
        try:
            passed = all(steps.run([step], site) == 0 for step in (
                the_cluster_runs_a_bare_pod_and_jobs, the_monitor_reads_the_ups_with_least_rights,
                a_battery_that_is_not_low_changes_nothing, a_low_battery_switches_all_off, the_same_pods_return,
                the_command_switches_all_off, a_node_that_starts_alone_shuts_down, the_same_pods_return, every_block_was_run))
            if not passed:
                site.print_logs()
        finally:
            site.down()
    sys.exit(0 if passed else 1)
