"""A cluster whose health report can be compared with what its pods experience. node1 is a control plane node, and each node
has a pod of its own name."""

import dataclasses
import json
import os
import re
import subprocess
import time
from typing import Any, Callable

import beds
import hosts
import pods
from control import expect
from waiting import DEADLINE, retry, until

# A silent peer is reported after two minutes.
PATIENCE = 120 + DEADLINE
POLL_SECONDS = 3
SERVER = "mkdir /tmp/w; head -c 20000 /dev/zero >/tmp/w/big; exec httpd -f -p 8080 -h /tmp/w"


@dataclasses.dataclass
class Case:
    name: str
    run: Callable[["Observed"], object]
    config: str = ""  # for each keelson.yaml
    nodes: int = 2
    control: int = 1
    prepare: Callable[["Observed"], object] = lambda h: None  # before the nodes start
    paths: tuple[str, ...] = ("dns", "api", "peers")  # that pods have in this cluster
    measured: bool = True  # whether the nodes check them
    in_sample: bool = False


class Observed(hosts.Hosts):
    def __init__(self, case: Case) -> None:
        super().__init__(case.nodes, control=case.control, config=case.config)
        self.case = case

    def lay_network(self) -> None:
        super().lay_network()
        self.case.prepare(self)

    def boot(self, image: str) -> None:
        self.up()
        for name in self.hosts:
            self.api().wait_condition("node", name)
        beds.wait_kubelets(self.api())
        subprocess.run([self.binary, "image", "load", "--kubeconfig", self.kubeconfig("node1"), image], check=True,
                       stdout=subprocess.DEVNULL)
        pods.apply(self, *(pods.pod(name, SERVER, nodeName=name) for name in self.hosts))
        pods.wait_ready(self, *self.hosts)

    def wait_measured(self) -> None:
        for name in self.hosts if self.case.measured else ():
            peers = {f"node/{other}" for other in self.hosts if other != name and "peers" in self.case.paths}
            until(lambda: json.loads(self.api().get("node", name)["metadata"]["annotations"]["machine.keelson.dev/path-checks"]),
                  lambda checks: set(checks["working"]) >= set(self.case.paths) - {"peers"} | peers, pause=POLL_SECONDS)

    def on(self, name: str, script: str) -> None:
        """In the node's network. hosts.OUTSIDE is the switch and router."""
        if name == hosts.OUTSIDE:
            subprocess.run(["sh", "-ec", script], check=True, capture_output=True)
        else:
            self.inside(name, "sh", "-ec", script)

    def in_mounts(self, name: str, script: str) -> None:
        subprocess.run(["nsenter", "-t", str(self.first_process(name)), "-m", "-p", "sh", "-ec", script], check=True,
                       capture_output=True, env={**os.environ, "DATA": self.host(name).data})

    def broken_paths(self, name: str) -> list[str]:
        """As the node's pod finds them."""
        peers = [f"[{ip['ip']}]" if ":" in ip["ip"] else ip["ip"] for pod in self.api().list("pods")
                 if pod["metadata"]["name"] in set(self.hosts) - {name} for ip in pod["status"]["podIPs"]]
        commands = {"dns": ["nslookup -type=a kubernetes.default.svc.cluster.local | grep '10.96.0.1$'"],
                    "api": ["nc 10.96.0.1 443 -e true"],
                    "peers": [f"wget -qO- http://{ip}:8080/big" for ip in peers]}
        return pods.inside(self, name, "".join(f"timeout 3 {command} >/dev/null 2>&1 || echo {path}; "
                                               for path in self.case.paths for command in commands[path]) + "true").split()

    def health(self) -> tuple[int, str]:
        done = subprocess.run([self.binary, "health", "--kubeconfig", self.kubeconfig("node1")], capture_output=True, text=True,
                              timeout=DEADLINE)
        return done.returncode, done.stdout + done.stderr

    def wait_finding(self, pattern: str) -> str:
        """The line, which starts with Problem: or Note:. Only a problem fails the command."""
        def find() -> str:
            status, text = self.health()
            lines = [line for line in text.splitlines() if re.search(pattern, line)]
            expect(lines and status == lines[0].startswith("Problem: "), f"waited for {pattern!r}; status {status}: {text}")
            return lines[0]
        return retry(find, PATIENCE, POLL_SECONDS)

    def wait_working(self) -> None:
        for name in self.hosts:
            until(lambda: self.broken_paths(name), lambda paths: not paths, PATIENCE, what=f"the paths of {name}", pause=POLL_SECONDS)

    def wait_healthy(self) -> None:
        self.wait_working()
        until(self.health, lambda result: result[0] == 0, PATIENCE, pause=POLL_SECONDS)

    def observe(self, seconds: float, allowed: str = "^$") -> None:
        """For so long, health has no problem but the allowed one, and no process fails."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(POLL_SECONDS)
            status, text = self.health()
            alarms = [line for line in text.splitlines() if re.match("Problem: |Note: .* the process ", line)]
            expect(status == ("Problem: " in text) and all(re.search(allowed, line) for line in alarms), text)

    def add_machine(self, name: str, kernel_days: int, appliance: bool = True, synchronized: bool = True) -> None:
        """The objects of a Ready node with a kernel of this age. These tests have no appliance."""
        date = time.strftime("%F", time.gmtime(time.time() - kernel_days * 86400))
        ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": time.strftime("%FT%TZ", time.gmtime())}
        self.api().create(pods.thing("Node", name, status={"nodeInfo": {"kernelVersion": "6.12.1"}, "conditions": [ready]}))
        self.api().create(pods.thing("NodeMachine", name, "machine.keelson.dev/v1alpha1"))
        status = {"appliance": appliance, "clock": {"synchronized": synchronized},
                  "kernel": {"release": "6.12.1", "version": f"#1 SMP PREEMPT_DYNAMIC Debian 6.12.1-1 ({date})"}}
        self.api().text(f"/apis/machine.keelson.dev/v1alpha1/nodemachines/{name}/status", "PATCH", json.dumps({"status": status}),
                        Content_Type="application/merge-patch+json", Impersonate_User=f"system:node:{name}",
                        Impersonate_Group="system:nodes")

    def workload(self) -> dict[str, Any]:
        """What a finding must not change."""
        return {"taints": [taint for node in self.api().list("nodes") for taint in node["spec"].get("taints", [])],
                "containers": [pods.get(self, "pod", name)["status"]["containerStatuses"][0]["containerID"] for name in self.hosts]}
