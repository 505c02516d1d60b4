"""States that look like faults to a careless check. None raises an alarm or restarts a process."""

import json
import os
import subprocess
import time
from pathlib import Path
from typing import Any, Callable

import hosts
import pods
from control import expect
from faults import DUAL_STACK, INGRESS, UDP, VXLAN, firewall, roll_back, switch, use_claim
from hosts import OUTSIDE
from observed import PATIENCE, POLL_SECONDS, Case, Observed
from waiting import until

# Longer than any check waits, except that of a silent peer.
SECONDS, SILENT_PEER_SECONDS = 75, 160
DENY_ALL = {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]}


def state(name: str, enter: Callable[[Observed], object] = lambda h: None, seconds: int = SECONDS, allowed: str = "^$",
          **options: Any) -> Case:
    def run(h: Observed) -> None:
        enter(h)
        h.observe(seconds, allowed)
    return Case(f"{name} raises no alarm", run, **options)


def idle(h: Observed) -> None:
    """A kubelet renews its conditions every five minutes, so one of two periods has no write."""
    def versions() -> list[str]:
        return [item["metadata"]["resourceVersion"] for kind in ("nodes", "nodemachines", "events") for item in h.api().list(kind)]
    h.observe(30)
    seen = [versions()]
    for _ in range(2):
        h.observe(35)
        seen.append(versions())
    assert seen[1] in (seen[0], seen[2]), seen


def deny_all(h: Observed) -> None:
    for namespace in h.api().list("namespaces"):
        pods.apply(h, pods.thing("NetworkPolicy", "", "networking.k8s.io/v1", spec=DENY_ALL,
                                 metadata={"name": "deny", "namespace": namespace["metadata"]["name"]}))


def exceed_quota(h: Observed) -> None:
    """Each workload reports that itself."""
    pods.apply(h, pods.thing("ResourceQuota", "none", spec={"hard": {"pods": "0", "persistentvolumeclaims": "0"}}))
    until(lambda: h.api().get("resourcequota", "none")["status"]["used"])
    template: dict[str, Any] = {"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
    spec = {"selector": {"matchLabels": {"app": "a"}}, "template": template}
    claim = {"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}}
    pods.apply(h, pods.thing("Deployment", "web", "apps/v1", spec=spec), pods.thing("DaemonSet", "agent", "apps/v1", spec=spec),
               pods.thing("StatefulSet", "db", "apps/v1", spec={**spec, "volumeClaimTemplates": [claim]}),
               pods.thing("Job", "once", "batch/v1", spec={"template": {"spec": {**template["spec"], "restartPolicy": "Never"}}}))
    for name in "agent", "db", "once":
        pods.wait_event(h, name, "exceeded quota")


def volumes_without_directories(h: Observed) -> None:
    """One that no pod has used yet, and a released one that the owner has cleaned up."""
    use_claim(h)
    volume = h.api().list("persistentvolumes")[0]
    h.api().patch("persistentvolume", volume["metadata"]["name"], {"spec": {"persistentVolumeReclaimPolicy": "Retain"}})
    h.api().delete("pod", "user")
    h.api().delete("pvc", "data")
    until(lambda: h.api().list("persistentvolumes")[0]["status"]["phase"], "Released".__eq__)
    h.on(OUTSIDE, f"rmdir {volume['spec']['local']['path']}")
    pods.apply(h, pods.thing("PersistentVolumeClaim", "", metadata={
        "name": "unused", "annotations": {"volume.kubernetes.io/selected-node": "node1"}},
        spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Mi"}}}))
    until(lambda: h.api().get("pvc", "unused")["status"]["phase"], "Bound".__eq__)


def install_plugins(h: Observed) -> None:
    chain = {"cniVersion": "1.0.0", "name": "own", "plugins": [{
        "type": "ptp", "capabilities": {"ipRanges": True}, "ipam": {"type": "host-local", "routes": [{"dst": "0.0.0.0/0"}]}}]}
    for host in h.hosts.values():
        Path(host.data, "cni/net.d").mkdir(parents=True)
        Path(host.data, "cni/bin").symlink_to("/usr/lib/cni")
        Path(host.data, "cni/net.d/own.conflist").write_text(json.dumps(chain))


def behind_nat(h: Observed) -> None:
    h.move("node2", "10.93.0.12")
    h.on(OUTSIDE, "ip link set n2 nomaster; ip addr add 10.93.0.1/24 dev n2; sysctl -w net.ipv4.ip_forward=1;"
                  "nft 'table ip nat { chain out { type nat hook postrouting priority 100; iifname n2 masquerade; }; }';"
         + firewall("forward", "oifname n2 ct state new drop"))


def is_no_dns_endpoint(h: Observed) -> None:
    until(lambda: {e["nodeName"]: e["conditions"]["ready"] for s in h.api().list("endpointslices", "kube-system") for e in s["endpoints"]},
          lambda ready: ready == {"node1": True, "node2": False}, what="the endpoints of kube-dns")


def share_port_numbers(h: Observed) -> None:
    """By protocol, and among Ingresses."""
    ports = [{"containerPort": 8080, "hostPort": 80, "protocol": "UDP"}]
    pods.apply(h, INGRESS, {**INGRESS, "metadata": {"name": "other"}}, pods.pod("mapped", container={"ports": ports}, nodeName="node1"),
               pods.thing("Service", "web", spec={"type": "LoadBalancer", "ports": [{"port": 81}]}))
    pods.wait_ready(h, "mapped")
    h.observe(10)
    expect("port" not in h.health()[1].replace("report", ""), h.health()[1])


def foreign_peer(h: Observed) -> None:
    """A Ready Node whose kubelet knows no checks, as that of kubeadm."""
    h.api().create(pods.thing("Node", "other"))
    for _ in range(SILENT_PEER_SECONDS // 10):
        ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": time.strftime("%FT%TZ", time.gmtime())}
        status = {"conditions": [ready], "addresses": [{"type": "InternalIP", "address": f"{hosts.NETWORK}.1"}]}
        h.api().call("PATCH", "/api/v1/nodes/other/status", {"status": status}, "merge-patch+json")
        pods.apply(h, pods.thing("Lease", "", "coordination.k8s.io/v1", metadata={"name": "other", "namespace": "kube-node-lease"},
                                 spec={"renewTime": time.strftime("%FT%T.000000Z", time.gmtime())}))
        h.observe(10)


def other_kernels(h: Observed) -> None:
    h.add_machine("recent", 175)
    h.add_machine("host", 1000, appliance=False)
    h.add_machine("ahead", 1000, synchronized=False)
    text = h.health()[1]
    expect("ahead: the clock is not synchronized" in text and "six months" not in text, text)


def older_peer(h: Observed) -> None:
    roll_back(h, "node2")
    h.wait_healthy()


def change_tunnel(h: Observed) -> None:
    for name in h.hosts:
        pods.annotate(h, "node", name, {"machine.keelson.dev/tunnel": "udp"})


def fall_back_with_small_mtu(h: Observed) -> None:
    """Pods get an MTU below 1280, so the kernel removes the bridge's link-local address."""
    for name in h.hosts:
        h.on(name, "ip link set eth0 mtu 1280")
    h.on(OUTSIDE, switch("ip saddr 10.244.0.0/16 drop"))
    for name in h.hosts:
        until(lambda: h.api().get("node", name)["metadata"]["annotations"]["machine.keelson.dev/path-checks"],
              lambda checks: json.loads(checks)["mtu"] == 1230, PATIENCE, pause=POLL_SECONDS)
    h.wait_healthy()
    h.observe(10)
    expect(all(event["reason"] != "PodNetworkChanged" for event in h.api().list("events")), "another program is blamed")


def power_off(h: Observed) -> None:
    h.kill("node2")
    h.on("node2", "ip link set eth0 down")


def suspend(h: Observed) -> None:
    for name in h.hosts:
        h.pause(name)
    time.sleep(SECONDS)
    for name in h.hosts:
        h.resume(name)
    h.wait_ready("node1")


def own_disk(h: Observed) -> None:
    h.on(OUTSIDE, f"d={h.host('node1').data}; mkdir -p $d; truncate -s 4G $d.img; mke2fs -qt ext4 $d.img; mount -o loop $d.img $d")


def stall_disk(h: Observed) -> None:
    h.on(OUTSIDE, f"d={h.host('node1').data}; fsfreeze -f $d; setsid -w sh -c \"sleep {SECONDS}; fsfreeze -u $d\"")
    h.wait_healthy()


def starve(h: Observed) -> None:
    """The node's processes get only what a busy loop leaves of one CPU."""
    cpu = {min(os.sched_getaffinity(0))}
    with subprocess.Popen(["timeout", str(SECONDS), "taskset", "-c", str(*cpu), "sh", "-c", "while :; do :; done"]):
        for pid in (roles := h.roles("node1").values()):
            os.sched_setaffinity(pid, cpu)
            os.sched_setscheduler(pid, os.SCHED_IDLE, os.sched_param(0))
    for pid in roles:
        os.sched_setscheduler(pid, os.SCHED_OTHER, os.sched_param(0))
    h.wait_healthy()


def configure(h: Observed, config: dict[str, Any]) -> None:
    pods.apply(h, pods.thing("NodeConfiguration", "change", "machine.keelson.dev/v1alpha1", spec={"config": config}))
    status = until(lambda: h.api().get("nodeconfiguration", "change")["status"],
                   lambda status: status["phase"] in ("Applied", "Failed"), 3 * PATIENCE, pause=POLL_SECONDS)
    expect(status["phase"] == "Applied", str(status))


def change_tunnel_port(h: Observed) -> None:
    configure(h, {"network": {"tunnel_port": 8286}})
    h.wait_healthy()


def change_after_fault(h: Observed) -> None:
    """The Nodes still list the path as working."""
    h.on(OUTSIDE, switch("udp dport 4789 drop"))
    configure(h, {"pods": {"max_pods": 99}})


HARMLESS = [
    Case("an idle cluster raises no alarm, and writes no status", idle, nodes=3),
    state("disabled DNS", config="disable: [dns]\n", paths=("api", "peers")),
    state("a disabled service proxy", config="disable: [service-proxy]\n", paths=("peers",)),
    state("a CNI plugin", config="network: {cni: true}\n", prepare=install_plugins, measured=False),
    state("a NetworkPolicy that denies everything", deny_all, config=DUAL_STACK, in_sample=True),
    state("a quota that refuses pods and claims", exceed_quota, nodes=1),
    state("an unused or released volume without a directory", volumes_without_directories, nodes=1),
    state("the UDP tunnel", config=UDP),
    state("a change of the tunnel", change_tunnel, config=VXLAN),
    Case("a new tunnel port passes its trials", change_tunnel_port, UDP),
    Case("a fault just before a change fails no trial", change_after_fault, VXLAN),
    Case("a fallback to VXLAN with a small MTU raises no alarm", fall_back_with_small_mtu),
    state("a host that ignores ping", lambda h: h.on("node2", firewall("input", "icmp type echo-request drop"))),
    state("a network that drops ping", lambda h: h.on(OUTSIDE, switch("icmp type echo-request drop"))),
    state("a network that loses one packet in twenty", lambda h: h.on(OUTSIDE, switch("numgen inc mod 20 == 0 drop"))),
    state("a new Docker network", lambda h: h.on("node2", "ip link add docker0 up type bridge; ip addr add 172.17.0.1/16 dev docker0")),
    Case("ports that do not conflict raise no alarm", share_port_numbers, nodes=1),
    state("a cordoned node", lambda h: h.api().patch("node", "node2", {"spec": {"unschedulable": True}})),
    state("a worker behind NAT", is_no_dns_endpoint, SILENT_PEER_SECONDS, prepare=behind_nat, paths=("dns", "api")),
    state("a peer with the last release", older_peer, SILENT_PEER_SECONDS),
    Case("a peer without checks raises no alarm", foreign_peer, nodes=1),
    Case("a recent kernel, a host's old kernel and a wrong clock get no note on kernels", other_kernels, nodes=1),
    state("the path to a node that is off", power_off, SILENT_PEER_SECONDS, "node2 is not Ready"),
    state("a suspended cluster", suspend, 20, "is not Ready", in_sample=True),
    state("a disk that has stalled", stall_disk, 20, nodes=1, prepare=own_disk),
    state("a busy CPU", starve, 20, nodes=1),
]
