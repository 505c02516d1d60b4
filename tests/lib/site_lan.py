"""Nodes of hosts.py on a LAN where nothing is configured by address: they join with only a token."""

import json
import os
import re
import sys
from typing import Any, Callable

import beds
import hosts
import incidents
from pods import apply, get, inside, pod, thing, until, wait_ready
from steps import attempt

RESTARTS = "(control|node) exited and is restarted"
SERVE = "echo hello >/tmp/index.html; exec httpd -f -p 80 -h /tmp"
CLAIM = thing("PersistentVolumeClaim", "data",
              spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Mi"}}})


class Site(hosts.Hosts):
    shell: Any  # a pages.Shell, for tests that follow the manual
    ips: dict[str, str]  # of pods, for tests that compare them later

    def configure(self, name: str, more: str = "") -> None:
        """`more` may continue the section `join`."""
        role = "control-plane" if name in self.controls else "worker"
        self.write_config(name, ("" if name == "node1" else f"join:\n  token: {self.token}\n  role: {role}\n") + more)

    def found(self, *names: str, images: bool = True) -> None:
        self.lay_network()
        self.configure("node1")
        self.start("node1")
        self.admit(self.token)
        for name in names:
            self.configure(name)
            self.start(name, wait=False)
        for name in names:
            self.wait_ready(name)
        until(lambda: [m["status"]["role"] for m in self.api().list("members")], lambda roles: roles.count("Voter") == len(self.controls) - 1)
        if images:
            for name in ("node1", *names):
                self.api().wait_condition("node", name)
            beds.load_images(self.binary, self.current_kubeconfig())

    def current_kubeconfig(self) -> str:
        path = os.path.join(self.dir, "kubeconfig")
        with open(self.kubeconfig("node1")) as f, open(path, "w") as to:
            to.write(re.sub(r"server: \S+", f"server: https://{self.host('node1').api}", f.read()))
        return path

    def power_cut(self, addresses: dict[str, str]) -> None:
        """These nodes come back with those addresses."""
        for name in addresses:
            self.kill(name)
        for name, address in addresses.items():
            self.move(name, address)
        hosts.ip("neigh", "flush", "all")
        for name in addresses:
            self.start(name, wait=False)

    def deploy(self, server: str, client: str) -> None:
        """A Service on one node, a pod on its host network, and a client on another."""
        apply(self, pod("web", SERVE, nodeName=server), pod("client", nodeName=client),
              pod("host", nodeName=server, hostNetwork=True),
              thing("Service", "web", spec={"selector": {"app": "web"}, "ports": [{"port": 80}]}))
        wait_ready(self, "web", "client", "host")

    def check_control_plane(self) -> None:
        """Everything that is derived from the addresses of the control plane nodes."""
        wanted = sorted(self.host(name).address for name in self.controls)
        becomes(lambda: {m["metadata"]["name"]: (m["spec"]["address"], m.get("status", {}).get("connected"))
                         for m in get(self, "members")["items"]},
                {name: (f"{self.host(name).address}:{hosts.PEER_PORT}", True) for name in self.controls})
        becomes(lambda: sorted(e["addresses"][0] for e in get(self, "endpointslice", "kubernetes")["endpoints"]), wanted)
        becomes(lambda: sorted(a["ip"] for a in get(self, "endpoints", "kubernetes")["subsets"][0]["addresses"]), wanted)
        until(lambda: get(self, "configmap", "cluster-info", "kube-public")["data"]["kubeconfig"],
              lambda text: any(f"https://{address}:" in text for address in wanted))

    def check_node(self, name: str, *more: str) -> None:
        """Its Node has its address, and its kubelet a certificate for that."""
        becomes(lambda: [a["address"] for a in get(self, "node", name)["status"]["addresses"] if a["type"] == "InternalIP"],
                [self.host(name).address, *more])
        becomes(lambda: self.api().text(f"/api/v1/nodes/{name}/proxy/healthz").strip(), "ok")

    def check_pods(self, server: str, *more: str) -> None:
        """After deploy(): status, routes, Services and DNS, including a Service that is new."""
        address = self.host(server).address
        ips = [{"ip": ip} for ip in (address, *more)]
        becomes(lambda: [get(self, "pod", "host")["status"].get(k) for k in ("hostIP", "hostIPs", "podIP", "podIPs")],
                [address, ips, address, ips])
        becomes(lambda: get(self, "pod", "web")["status"]["hostIPs"], ips)
        name = f"web-{os.urandom(4).hex()}"
        apply(self, thing("Service", name, spec={"selector": {"app": "web"}, "ports": [{"port": 80}]}))
        becomes(lambda: inside(self, "client", f"timeout 3 wget -qO- {name}.default.svc.cluster.local"), "hello\n")
        becomes(lambda: inside(self, "client", "timeout 3 nc kubernetes.default.svc.cluster.local 443 -e true; echo $?"), "0\n")


def becomes(read: Callable[[], Any], wanted: Any, seconds: int = 150) -> None:
    until(read, lambda seen: seen == wanted, seconds, what=json.dumps(wanted))


def run(*scenarios: tuple[Callable[[], Site], list[Callable[[Any], None]]]) -> int:
    """Each scenario ends at its first failure. Arguments select scenarios by their first step's name."""
    failed = False
    for new_site, steps in scenarios:
        if sys.argv[1:] and steps[0].__name__ not in sys.argv[1:]:
            continue
        site = new_site()
        try:
            with incidents.allowed(RESTARTS):
                if all(attempt(step.__doc__, step, site) for step in steps):
                    continue
            failed = True
            for host in site.hosts.values():
                if os.path.exists(host.log):
                    print(f"# {host.name}\n" + "".join(f"# {line}\n" for line in site.log(host.name).splitlines()))
        finally:
            site.down()
    return int(failed)
