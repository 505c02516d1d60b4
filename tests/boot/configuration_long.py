#!/usr/bin/env python3
# timeout: 3000
"""NodeConfigurations on the appliance, as its only node: network changes and their revert.
Usage: configuration_long.py [STEP...]"""

import json
import os
import sys
import time
from pathlib import Path
from typing import Any, Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import cluster  # noqa: E402
import incidents  # noqa: E402
from control import expect  # noqa: E402
from pc import Pc, run  # noqa: E402
from pods import same  # noqa: E402
from steps import attempt  # noqa: E402

GROUP = "/apis/machine.keelson.dev/v1alpha1"
STATIC = {"addresses": ["10.0.2.15/24"], "gateway": "10.0.2.2", "mtu": 1400}
Json = dict[str, Any]

pc = Pc(Path(cluster.BUILD, "configuration-long"))
CLUSTER = {"pod_cidr": "172.20.0.0/16", "service_cidr": "172.21.0.0/16", "domain": "k8s.example"}
disk = pc.flash("pc", config=f"cluster: {json.dumps(CLUSTER)}\n")


def boot() -> None:
    pc.launch(disk.drive("virtio-blk-pci"), append="loglevel=7")
    pc.wait_ready()


def get(path: str) -> Json:
    found: Json = json.loads(cluster.retry(lambda: pc.k("get", "--raw", path, "--request-timeout=10s"), 300))
    return found


def wait(read: Callable[[], Any], done: Callable[[Any], object]) -> Any:
    end = time.time() + 300
    while not done(value := read()):
        expect(time.time() < end, value)
        time.sleep(1)
    return value


def apply(config: Json, trial_s: int = 300) -> int:
    """Returns the console's position before."""
    at = len(pc.console())
    pc.k("apply", "-f", "-", input=json.dumps({
        "apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration", "metadata": {"name": "pc"},
        "spec": {"trialSeconds": trial_s, "config": config}}))
    return at


def reaches(phase: str) -> str:
    o = wait(lambda: get(f"{GROUP}/nodeconfigurations/pc"), lambda o: o.get("status", {}).get("phase") == phase
             and o["status"]["observedGeneration"] == o["metadata"]["generation"])
    return str(o["status"].get("message", ""))


def interfaces() -> dict[str, int]:
    machines = get(f"{GROUP}/nodemachines")["items"]
    return {i["name"]: i["mtu"] for m in machines for i in m.get("status", {}).get("interfaces", [])}


def max_pods() -> str:
    return str(get("/api/v1/nodes/pc")["status"]["capacity"]["pods"])


def confirmed() -> None:
    """new addresses are confirmed once another machine has reached the node"""
    boot()
    incidents.expect_restart("node")  # once more, if it has started before DHCP's name server is withdrawn
    apply({"network": STATIC, "pods": {"max_pods": 50}})
    reaches("Applied")
    same(max_pods(), "50")


def cluster_values() -> None:
    """the node has the CIDRs and the domain of `cluster`, and the trial's pod has used them"""
    same({key: get("/cluster-network")[key] for key in CLUSTER}, CLUSTER)
    same(get("/api/v1/nodes/pc")["spec"]["podCIDR"], "172.20.0.0/24")
    kubelet = get("/api/v1/nodes/pc/proxy/configz")["kubeletconfig"]
    same((kubelet["clusterDNS"], kubelet["clusterDomain"]), (["172.21.0.10"], "k8s.example"))
    expect("the trial omits the pod network" not in pc.console(), "a pod reaches neither DNS nor the API")


@incidents.allowed("(keys|control|front|node|dns) exited and is restarted")
def cut_off() -> None:
    """a bond with a wrong address is taken apart again, although the node reaches its own API"""
    at = apply({"network": {"interfaces": [{"interface": "bond0", "bond": {"interfaces": ["eth0"]},
                                            "addresses": ["192.0.2.9/24"]}]}, "pods": {"max_pods": 60}}, trial_s=40)
    pc.wait("reverting the configuration", after=at)
    message = reaches("Failed")
    expect(message.startswith("pc reverted the change: not confirmed within 40 s"), message)
    wait(max_pods, lambda pods: pods == "50")
    wait(interfaces, lambda found: found == {"eth0": 1400})


@incidents.allowed("(keys|control|front|node|dns) exited and is restarted")
def no_address() -> None:
    """a change that leaves the node without an address is reverted with that reason"""
    at = apply({"network": {"interface": "eth7"}}, trial_s=20)
    pc.wait("reverting the configuration", after=at)
    same(reaches("Failed"), "pc reverted the change: not confirmed within 20 s: the node had no address: waiting for a NIC")
    wait(max_pods, lambda pods: pods == "50")


def broken_before() -> None:
    """if pod traffic fails before a change, the change is confirmed without that check"""
    pc.launch(disk.drive("virtio-blk-pci"), append="loglevel=7 module_blacklist=veth")
    pc.wait_ready()
    apply({"network": STATIC, "pods": {"max_pods": 54}})
    reaches("Applied")
    pc.wait("the trial omits the pod network")
    boot()


def firewall() -> None:
    """a confirmed firewall returns at boot, and one that locks the administrator out reverts"""
    def serves() -> bool:
        try:
            return bool(pc.api().text("/version", timeout=10))
        except OSError:
            return False
    nodes = {"nodes": ["10.0.2.15/32"]}
    apply({"network": STATIC, "firewall": {**nodes, "api": ["10.0.2.2/32"]}})
    run(Path(cluster.BUILD, "keelson"), "firewall", "confirm", "--kubeconfig", pc.api().kubeconfig)
    boot()
    pc.wait("the firewall is on")
    at = apply({"network": STATIC, "firewall": nodes}, trial_s=40)
    wait(serves, lambda served: not served)
    pc.wait("reverting the configuration", after=at)
    expect("not confirmed within 40 s" in reaches("Failed"), "another reason")


def deleted() -> None:
    """deleting the NodeConfiguration goes back to DHCP and the NIC's MTU"""
    with incidents.allowed("(keys|control|front|node|dns) exited and is restarted"):
        pc.k("delete", "nodeconfiguration", "pc", "--wait=false")
        wait(lambda: get(f"{GROUP}/nodeconfigurations")["items"], lambda items: not items)
    same(max_pods(), "110")
    wait(interfaces, lambda found: found == {"eth0": 1500})


try:
    passed = all([attempt(step.__doc__, step) for step in (confirmed, cluster_values, cut_off, no_address, broken_before, firewall, deleted)
                  if step is confirmed or step.__name__ in (sys.argv[1:] or [step.__name__])])
    if not passed:
        print("".join(f"# {line}\n" for line in pc.console().splitlines()[-80:]))
finally:
    pc.down()
sys.exit(not passed)
