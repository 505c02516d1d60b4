"""Ways to break a running cluster. Each time it heals, or health names the cause until that is removed."""

import contextlib
import json
import os
import re
import signal
import socket
import sys
from pathlib import Path
from typing import Any, Callable

import hosts
import incidents
import pods
import replicated_records
from control import expect
from hosts import OUTSIDE
from observed import PATIENCE, POLL_SECONDS, Case, Observed
from released_build import LAST_RELEASE, last_release_build
from waiting import STABLE_LEADER, until

PODS = "10.244.0.0/16"
VXLAN, UDP = "network: {tunnel: vxlan}\n", "network: {tunnel: udp}\n"
DUAL_STACK = "cluster: {pod_cidr_ipv6: 'fd00:244::/56'}\n"
INGRESS = pods.thing("Ingress", "web", "networking.k8s.io/v1",
                     spec={"defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}})


# ---- processes ----

def stopped(role: str, node: str, start: Callable[[Observed], object] = lambda h: None, **options: Any) -> Case:
    """start: makes a process run that does so only on demand."""
    def run(h: Observed) -> None:
        before, demand = h.workload(), start(h)
        pid = until(lambda: h.roles(node)[role])
        incidents.expect_kill(role)
        os.kill(pid, signal.SIGSTOP)
        until(lambda: pid not in h.processes(node), seconds=PATIENCE, what="the restart", pause=POLL_SECONDS)
        del demand
        h.wait_finding(f"{node}: the process {role} failed .*stuck")
        h.wait_working()
        until(h.workload, before.__eq__)
    return Case(f"a stopped {role} is restarted and named", run, nodes=int(node[-1]), **options)


def stopped_init(h: Observed) -> None:
    pid = h.first_process("node2")
    os.kill(pid, signal.SIGSTOP)
    h.wait_finding("Problem: node2: the process init does not respond")
    for process in h.processes("node2"):  # unshare stops with its child
        with contextlib.suppress(ProcessLookupError):
            os.kill(process, signal.SIGCONT)
    h.wait_healthy()


def stopped_shim(h: Observed) -> None:
    server = next(pid for pid, title in h.processes("node1").items() if title.startswith("httpd"))
    shim = int(Path(f"/proc/{server}/stat").read_text().split()[3])
    incidents.expect("the shim of pod default/node1 is stuck")
    os.kill(shim, signal.SIGSTOP)
    until(lambda: "the shim of pod default/node1 is stuck" in h.log("node1"), seconds=PATIENCE, pause=POLL_SECONDS)
    h.wait_healthy()


# ---- controllers ----

def deny(h: Observed, operation: str, resource: str, unless: str = "false") -> None:
    group = "admissionregistration.k8s.io/v1"
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": [operation], "resources": [resource]}
    pods.apply(h, pods.thing("ValidatingAdmissionPolicy", "deny", group, spec={
        "matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": unless, "message": "not here"}]}),
        pods.thing("ValidatingAdmissionPolicyBinding", "deny", group, spec={"policyName": "deny", "validationActions": ["Deny"]}))


def refused_write(h: Observed) -> None:
    """The problem ends with its object, and with its cause."""
    deny(h, "CREATE", "endpoints")
    until(lambda: h.api().request("POST", "/api/v1/namespaces/default/endpoints?dryRun=All", '{"metadata":{"name":"x"}}')[0], (422).__eq__)
    pods.apply(h, *(pods.thing("Service", name, spec={"selector": {"app": name}, "ports": [{"port": 80}]}) for name in "ab"))
    h.wait_finding("Problem: member node1: the controller endpoints keeps failing on services default/. and 1 more: POST .*not here")
    h.api().delete("service", "a")
    h.wait_finding("Problem: .* on services default/b: POST")
    h.api().delete("validatingadmissionpolicybinding", "deny")
    h.wait_healthy()


def refused_binding(h: Observed) -> None:
    deny(h, "CREATE", "pods/binding")
    pods.apply(h, pods.pod("probe", nodeName="", schedulerName="none"))
    binding = json.dumps(pods.thing("Binding", "probe", target={"name": "node1"}))
    until(lambda: h.api().request("POST", "/api/v1/namespaces/default/pods/probe/binding?dryRun=All", binding)[0], (422).__eq__)
    h.api().delete("pod", "probe")
    pods.apply(h, pods.pod("waits", nodeName=""))
    h.wait_finding("Problem: member node1: the controller scheduler keeps failing on pods default/waits: .*not here")
    h.api().delete("validatingadmissionpolicybinding", "deny")
    h.wait_healthy()


def use_claim(h: Observed) -> None:
    claim = pods.thing("PersistentVolumeClaim", "data", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "8Mi"}}})
    pods.apply(h, claim, pods.pod("user", volume={"persistentVolumeClaim": {"claimName": "data"}}, nodeName=""))
    pods.wait_ready(h, "user")


def refused_removal(h: Observed) -> None:
    deny(h, "UPDATE", "persistentvolumes", "has(object.metadata.finalizers) && 'machine.keelson.dev/local' in object.metadata.finalizers")
    use_claim(h)
    h.api().delete("pod", "user")
    h.api().delete("pvc", "data")
    h.wait_finding("Problem: node1: the controller local-volumes keeps failing on persistentvolumes pvc-.*not here")
    h.api().delete("validatingadmissionpolicybinding", "deny")
    h.wait_healthy()


def failing_restore(h: Observed) -> None:
    use_claim(h)
    h.api().delete("pod", "user")
    pods.apply(h, pods.thing("VolumeRestore", "data", "machine.keelson.dev/v1alpha1", spec={"backupName": "missing"}))
    h.wait_finding("Problem: the claim default/data is held, because its VolumeRestore has failed: .*missing")
    h.api().delete("volumerestore", "data")
    h.wait_healthy()


def missing_volume(h: Observed) -> None:
    """No pod or backup looks at the volume. The problem ends with the data's return, and with the claim."""
    use_claim(h)
    h.api().delete("pod", "user")
    path = h.api().list("persistentvolumes")[0]["spec"]["local"]["path"]
    for remedy in lambda: h.on(OUTSIDE, f"mv {path}.away {path}"), lambda: h.api().delete("pvc", "data"):
        h.on(OUTSIDE, f"mv {path} {path}.away")
        h.wait_finding("Problem: node1: the data of the claim default/data is missing: restore")
        remedy()
        h.wait_healthy()


def replicated_volume(h: Observed) -> None:
    """The test writes the record."""
    for phase in "Degraded", "Waiting":
        replicated_records.write(h.api(), replicated_records.record("pvc-1", "node1", "other", phase, "start other"))
        h.wait_finding(f"Problem: the replicated volume of the claim default/data is {phase}: start other$")
        expect(f'keelson_health_problems{{kind="ReplicatedVolume",reason="Volume {phase.lower()}"}} 1' in h.api().text("/metrics/health"), phase)
    for number in 1, 2:
        replicated_records.write(h.api(), replicated_records.record(f"pvc-{number}", "node1", "other"))
    h.wait_finding("Note: node1 has a copy of a replicated volume.*failover is manual")
    expect(h.health()[1].count("failover is manual") == 1, h.health())


# ---- paths ----

def firewall(hook: str, rule: str, family: str = "inet") -> str:
    return f"nft 'table {family} fault {{ chain {hook} {{ type filter hook {hook} priority 0; {rule}; }}; }}'"


def switch(rule: str) -> str:
    return firewall("forward", rule, "bridge")


def blocked(name: str, place: str, script: str, path: str, finding: str, **options: Any) -> Case:
    """The pod of node2 loses the path. If the fault is of iptables, the message's own command repairs it."""
    def run(h: Observed) -> None:
        before = h.workload()
        h.on(place, script)
        until(lambda: h.broken_paths("node2"), lambda paths: path in paths, what="the fault to take effect")
        line = h.wait_finding(f"Problem: node.: .*{finding}")
        h.api().wait_condition("node", line.split(": ")[1], "PodForwardingReady", "False", seconds=0)
        pods.same(h.workload(), before)
        expect(not line.endswith("..."), f"the remedy is cut off: {line}")
        remedy = re.findall("iptables -I .*? ACCEPT", line) if "iptables" in script else [f"nft delete table {script.split()[2]} fault"]
        expect(remedy, line)
        h.on(place, "; ".join(remedy))
        h.wait_healthy()
    return Case(f"{name} is named", run, **options)


def blocked_server(h: Observed) -> None:
    """Only every third check of the Service meets the fault, at random."""
    before, server = h.workload(), h.host("node3")
    until(lambda: h.api().get("endpointslice", "kubernetes")["endpoints"], lambda endpoints: len(endpoints) == 3)
    h.on("node2", firewall("forward", f"ip daddr {server.address} tcp dport 6443 drop"))
    until(h.health, lambda result: server.api in result[1], 3 * PATIENCE, pause=POLL_SECONDS)
    h.wait_finding(f"Problem: node2: .*pods cannot reach the API server at {server.api}: .*firewall")
    pods.same(h.workload(), before)
    h.on("node2", "nft delete table inet fault")
    h.wait_healthy()


def blocked_kubelet(h: Observed) -> None:
    """node2 comes first in turn, and shuts out only the other worker."""
    h.on("node2", firewall("input", f"ip saddr {h.host('node3').address} tcp dport 10250 drop"))
    h.on("node3", firewall("input", "iifname eth0 tcp dport 10250 drop"))
    until(h.health, lambda result: result[0], 2 * PATIENCE, pause=POLL_SECONDS)
    h.wait_finding("Problem: node1: the control plane cannot reach the kubelet of node3 .*ufw allow 10250/tcp")
    h.on("node3", "nft delete table inet fault")
    h.wait_healthy()
    h.observe(20)


def ufw_chains(h: Observed) -> None:
    h.on("node1", f"iptables -N ufw-user-forward; iptables -A FORWARD -j ufw-user-forward; iptables -P FORWARD DROP; {UFW}")
    h.wait_finding(f"Problem: node1: .*: ufw allow from {PODS}; ufw route allow from {PODS}; ufw route allow to {PODS}$")
    h.on("node1", "; ".join(f"iptables -A {rule} {PODS} -j ACCEPT" for rule in ("INPUT -s", "ufw-user-forward -s", "ufw-user-forward -d")))
    h.wait_healthy()


def remedied(name: str, script: str, finding: str, program: str, **options: Any) -> Case:
    """The firewall of node2 denies by default, and the message's command for that program repairs it."""
    def run(h: Observed) -> None:
        h.on("node2", script)
        line = h.wait_finding(f"Problem: node2: .*{finding}.*`{program} ")
        h.on("node2", next(command for command in line.split("`")[1::2] if command.startswith(program)))
        h.wait_healthy()
    return Case(f"{name} is named with its remedy", run, **options)


def denying(hook: str, *allowed: str) -> str:
    return firewall(hook, "policy drop; " + "; ".join(f"{match} accept" for match in ("ct state established", *allowed)))


def overlapping_bridge(h: Observed) -> None:
    h.on("node2", "ip link add docker0 up type bridge; ip addr add 10.244.0.1/24 dev docker0")
    line = h.wait_finding("Problem: node2: .*pods of node1: the subnet 10.244.0.0/24 of the host's interface docker0 overlaps")
    expect("firewall" not in line, line)
    h.on("node2", "ip link del docker0")
    h.wait_healthy()


def exit_node(h: Observed) -> None:
    h.on("node2", "ip link add vpn0 up type bridge; ip route add default dev vpn0 table 52;"
                  f"ip route add throw {hosts.NETWORK}.0/24 table 52; ip rule add pref 5270 lookup 52")
    line = h.wait_finding("Problem: node2: .*cluster DNS.* to vpn0 instead of keelson0")
    expect("firewall" not in line, line)
    h.on("node2", line.split("`")[1])
    h.wait_healthy()


def repaired(name: str, place: str, script: str, **options: Any) -> Case:
    def run(h: Observed) -> None:
        before = h.workload()
        h.on(place, script)
        h.wait_healthy()
        h.observe(50)
        pods.same(h.workload(), before)
    return Case(f"{name} heals", run, **options)


def roll_back(h: Observed, name: str) -> None:
    """To the last release. Commands keep using this build."""
    h.install(last_release_build() / "keelson")
    h.kill(name)
    h.start(name)
    until(lambda: h.api().get("node", name)["status"]["nodeInfo"]["osImage"], lambda image: LAST_RELEASE in image)
    h.install(hosts.KEELSON)


def rollback_with_alarm(h: Observed) -> None:
    h.on("node2", UFW)
    h.wait_finding("Problem: node2: .*cluster DNS")
    roll_back(h, "node2")
    h.on("node2", "iptables -P INPUT ACCEPT")
    h.wait_healthy()
    until(lambda: str(h.api().get("node", "node2")["status"]["conditions"]), lambda text: "DNS" not in text)


# ---- features of the host ----

def own_mount(h: Observed) -> None:
    h.on(OUTSIDE, f"d={h.host('node1').data}; mkdir -p $d; mount --bind $d $d")


def wait_cleared(h: Observed, feature: str) -> None:
    until(h.health, lambda result: not re.search(f"lacks .*{feature}", result[1]), PATIENCE, pause=POLL_SECONDS)
    h.wait_healthy()


def unmounted(feature: str, remove: str, restore: str, problem: bool = False, **options: Any) -> Case:
    """problem: no container starts without the feature, which `runtime` tries when it starts."""
    def run(h: Observed) -> None:
        before = h.workload()
        wait_cleared(h, feature)
        h.in_mounts("node1", remove)
        if problem:
            incidents.kill(h.roles("node1")["runtime"])
        h.wait_finding(f"{'Problem' if problem else 'Note'}: node1 .*lacks .*{feature}")
        until(h.workload, before.__eq__)
        h.in_mounts("node1", restore)
        wait_cleared(h, feature)
    return Case(f"the loss of {feature} is named", run, nodes=1, prepare=own_mount, **options)


def rebooted(feature: str, level: str, *wrapper: str, **options: Any) -> Case:
    def reboot(h: Observed, *words: str) -> None:
        h.kill("node1")
        h.host("node1").wrapper = [word.replace("$DATA", h.host("node1").data) for word in words]
        h.start("node1")

    def run(h: Observed) -> None:
        wait_cleared(h, feature)
        reboot(h, *wrapper)
        h.wait_finding(f"{level}: node1 .*lacks .*{feature}")
        reboot(h)
        wait_cleared(h, feature)
    return Case(f"a boot without {feature} is named", run, nodes=1, **options)


def without_call(feature: str, level: str, call: str, **options: Any) -> Case:
    return rebooted(feature, level, sys.executable, str(Path(__file__).with_name("deny_call.py")), call, **options)


def without_controllers(h: Observed) -> None:
    """hosts.py delegates none of these."""
    pods.apply(h, pods.pod("limited", nodeName="node1", container={"resources": {"limits": {"memory": "64Mi"}}}))
    for controller in "memory", "cpu", "pids":
        h.wait_finding(f"Note: node1 lacks .*the {controller} cgroup controller")
    pods.wait_event(h, "limited", "memory cgroup controller")
    pods.wait_ready(h, "limited")
    expect("cgroup" not in pods.events(h, "node1", **{"involvedObject.kind": "Pod"}), "a pod without limits has the event")


def old_kernel(h: Observed) -> None:
    h.add_machine("old", 190)
    text = h.health()[1]
    expect(re.search("Note: old runs Linux 6.12.1 of .* older than six months.*make refresh-release", text), text)


ON_OVERLAY = ('mkdir $DATA.work $DATA.lower; mount -t overlay -o lowerdir=$DATA.lower,upperdir=$DATA,workdir=$DATA.work overlay $DATA;'
              'exec "$0" "$@"')
UFW = "iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -i eth0 -j ACCEPT; iptables -P INPUT DROP"
TO_PEER = "pods cannot reach the pods of node."
IN_FORWARD = f"({TO_PEER}.*FORWARD|chain inet fault forward)"

FAULTS = [
    stopped("keys", "node1"),
    stopped("control", "node1", in_sample=True),
    stopped("front", "node1"),
    stopped("front2", "node1", config="api: {fronts: 2}\n"),
    stopped("mdns", "node1"),
    stopped("vip", "node1", config=f"network: {{virtual_ip: {hosts.NETWORK}.100}}\n"),
    stopped("node", "node2"),
    stopped("runtime", "node2", in_sample=True),
    stopped("dns", "node2"),
    stopped("tunnel", "node2", config=UDP),
    stopped("bgp", "node1", config=f"bgp: {{as: 64512, peers: [{{address: {hosts.NETWORK}.1, as: 64500}}]}}\n"),
    stopped("ingress", "node1", lambda h: pods.apply(h, INGRESS)),
    stopped("rescue", "node1", lambda h: socket.create_connection((h.host("node1").address, 10270)),
            prepare=lambda h: h.host("node1").options.extend(["--rescue-listen", "0.0.0.0:10270"])),
    Case("a stopped init is named", stopped_init),
    Case("a stopped shim heals", stopped_shim, nodes=1),
    Case("a reconcile that keeps failing is named", refused_write, nodes=1, in_sample=True),
    Case("a binding that keeps failing is named", refused_binding, nodes=1),
    Case("a volume's removal that keeps failing is named", refused_removal, nodes=1),
    Case("a volume's restore that keeps failing is named", failing_restore, nodes=1),
    Case("a volume whose data is missing is named", missing_volume, nodes=1),

    blocked("a default of DROP in INPUT", "node2", UFW, "dns", "cluster DNS.*firewall.*INPUT", in_sample=True),
    blocked("a default of DROP in FORWARD", "node2", "iptables -P FORWARD DROP", "peers", "FORWARD"),
    blocked("rejected DNS", "node2", firewall("input", "meta l4proto udp reject"), "dns", "cluster DNS.*firewall"),
    blocked("a dropped DNS response", "node2", firewall("output", "oifname keelson0 meta l4proto udp drop"), "dns",
            "cluster DNS.*firewall"),
    blocked("a blocked API Service", "node2", firewall("forward", "tcp dport 6443 drop"), "api", "the API's Service.*firewall",
            in_sample=True),
    Case("one blocked API server of three is named", blocked_server, STABLE_LEADER, nodes=3, control=3),
    blocked("a peer's firewall", "node1", firewall("forward", f"iifname != keelson0 ip saddr {PODS} ct state new drop"), "peers",
            IN_FORWARD),
    blocked("a blocked VXLAN port", OUTSIDE, switch("udp dport 4789 drop"), "peers", f"{TO_PEER}.*4789", config=VXLAN, in_sample=True),
    blocked("a VXLAN port that is blocked one way", "node1", firewall("input", "udp dport 4789 drop"), "peers", f"{TO_PEER}.*4789",
            config=VXLAN),
    blocked("a blocked UDP tunnel", OUTSIDE, switch("udp dport 8285 drop"), "peers", f"{TO_PEER}.*8285", config=UDP),
    blocked("a network that passes neither pod addresses nor VXLAN", OUTSIDE,
            switch(f"ip saddr {PODS} ip daddr {PODS} drop; udp dport 4789 drop"), "peers", f"{TO_PEER}.*4789"),
    blocked("a smaller MTU between nodes", OUTSIDE, switch("udp dport 4789 meta length > 1300 drop"), "peers", f"{TO_PEER}.*MTU",
            config=VXLAN),
    blocked("blocked IPv6", "node1", firewall("forward", "meta nfproto ipv6 ct state new drop"), "peers", "(IPv6|ip6)", config=DUAL_STACK),
    blocked("a firewall that passes only ping", "node1", firewall("forward", "oifname keelson0 meta l4proto != icmp drop"), "peers",
            IN_FORWARD),
    Case("a blocked kubelet port is named", blocked_kubelet, nodes=3),
    Case("ufw is named with all its commands", ufw_chains, nodes=1),
    remedied("a default of DROP in OUTPUT", "iptables -A OUTPUT -m state --state ESTABLISHED -j ACCEPT; iptables -A OUTPUT -o lo -j ACCEPT;"
             "iptables -A OUTPUT -o eth0 -j ACCEPT; iptables -P OUTPUT DROP", "the node cannot reach its own pods", "iptables"),
    remedied("an output chain of nftables", denying("output", "oifname { lo, eth0 }"), "its own pods", "nft"),
    remedied("an input chain of nftables", denying("input", "iifname { lo, eth0 }"), "cluster DNS", "nft"),
    remedied("a tunnel port that nftables closes", denying("input", "iifname lo", f"ip saddr {PODS}", "tcp dport 10250"), TO_PEER, "nft",
             config=VXLAN),
    remedied("a tunnel port that iptables closes", "iptables -A INPUT -p udp --dport 8285 -j DROP", TO_PEER, "iptables", config=UDP),
    Case("a bridge that overlaps a peer's pod CIDR is named", overlapping_bridge),
    Case("a VPN's routing rule is named", exit_node),
    Case("a rollback to the last release leaves no alarm", rollback_with_alarm),

    repaired("a network that starts to drop pod addresses", OUTSIDE, switch(f"ip saddr {PODS} drop")),
    repaired("a flushed rule set", "node2", "nft flush ruleset"),
    repaired("a deleted bridge", "node2", "ip link del keelson0", in_sample=True),
    repaired("a bridge that is down", "node2", "ip link set keelson0 down"),
    repaired("a deleted route", "node2", "ip route del 10.244.0.0/24"),
    repaired("disabled forwarding", "node2", "sysctl -w net.ipv4.ip_forward=0"),

    Case("a replicated volume that is not healthy is named", replicated_volume, replicated_records.NO_CONTROLLER, nodes=1, in_sample=True),
    Case("an appliance's old kernel is named", old_kernel, nodes=1),
    Case("missing cgroup controllers are named", without_controllers, nodes=1),
    unmounted("a CA bundle", "mount -t tmpfs empty /etc/ssl", "umount /etc/ssl"),
    unmounted("time zones", "mount -t tmpfs empty /usr/share/zoneinfo", "umount /usr/share/zoneinfo"),
    *(unmounted(f"{flag} on the data directory", f"mount -o remount,bind,no{flag} $DATA", f"mount -o remount,bind,{flag} $DATA")
      for flag in ("exec", "suid", "dev")),
    unmounted("cgroup v2", "mount -o remount,bind,ro /sys/fs/cgroup", "mount -o remount,bind,rw /sys/fs/cgroup", problem=True),
    rebooted("overlayfs on the data directory", "Problem", "sh", "-ec", ON_OVERLAY, in_sample=True),
    rebooted("privilege escalation", "Note", "setpriv", "--no-new-privs"),
    without_call("the device filter", "Problem", "bpf"),
    without_call("namespaces", "Problem", "unshare"),
    without_call("nftables", "Problem", "socket:2=12"),  # NETLINK_NETFILTER
    without_call("Landlock", "Note", "landlock_create_ruleset"),
]
