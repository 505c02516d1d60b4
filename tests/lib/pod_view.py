"""Everything that a running pod can see of its node, for comparing it before and after a restart."""

import collections
import difflib
import json
import os
import pathlib
import re
import signal

import hosts
import incidents
from control import expect
from pods import Object, apply, get, inside, label, pod, shell, thing, until, wait_ready
from waiting import retry

VOLUMES: list[Object] = [
    {"name": "claim", "persistentVolumeClaim": {"claimName": "data"}},
    {"name": "scratch", "emptyDir": {}},
    {"name": "unused", "emptyDir": {}},
    {"name": "memory", "emptyDir": {"medium": "Memory"}},
    {"name": "config", "configMap": {"name": "watched"}},
    {"name": "secret", "secret": {"secretName": "watched"}},
    {"name": "projected", "projected": {"sources": [
        {"configMap": {"name": "watched"}}, {"serviceAccountToken": {"path": "token", "audience": "other", "expirationSeconds": 7200}},
        {"downwardAPI": {"items": [{"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}}]}}]}},
]
CHANGES = """mkdir /v/claim/db /v/scratch/db; touch /v/claim/key /v/memory/key; chmod 700 /v/claim/db /v/claim /v/scratch /v/unused /v/memory
chmod 600 /v/claim/key; chown 5:5 /v/claim/key; echo '192.0.2.1 added' >>/etc/hosts; echo 'options edited' >>/etc/resolv.conf"""
LOOK = """find /v /sub /etc/hosts /etc/hostname /etc/resolv.conf /var/run/secrets/ | sort | while read -r f; do
    stat -c '%N %a %u:%g %i %s %y' "$f"; [ ! -f "$f" ] || md5sum "$f"; done
cat /proc/1/mountinfo /proc/1/limits /proc/1/oom_score_adj /proc/net/route; cut -d' ' -f22 /proc/1/stat; hostname
grep . /proc/sys/net/ipv4/ip_local_port_range /proc/sys/net/ipv4/ping_group_range /sys/class/net/eth0/address /sys/class/net/eth0/mtu \\
    /sys/class/net/eth0/ifindex /sys/class/net/eth0/carrier_changes; ls -l /dev/ | cut -c1-10"""
CGROUP_FILES = ("cpu.max", "cpu.weight", "cpuset.cpus", "memory.max", "memory.min", "memory.low", "memory.high", "pids.max")


def start(h: hosts.Hosts, nested: bool = True) -> None:
    """nested: with a mount below a ConfigMap, which release 0.1.0 does not support."""
    mounts = [*({"name": v["name"], "mountPath": f"/v/{v['name']}"} for v in VOLUMES), {"name": "host", "mountPath": "/v/host"},
              {"name": "config", "mountPath": "/sub/a", "subPath": "a"}, {"name": "claim", "mountPath": "/sub/dir", "subPath": "dir"},
              *([{"name": "secret", "mountPath": f"/v/config/{name}", "subPath": "key"} for name in ("b", "new")] if nested else [])]
    probe = {"exec": {"command": ["true"]}, "periodSeconds": 1, "timeoutSeconds": 30}
    watched = pod("watched", "until [ -e /tmp/end ]; do sleep 1; done", nodeName=None, container={
        "volumeMounts": mounts, "readinessProbe": {**probe, "successThreshold": 2}, "livenessProbe": probe,
        "startupProbe": {"exec": {"command": ["sh", "-c", "echo startup >>/v/scratch/calls"]}, "periodSeconds": 1, "timeoutSeconds": 30},
        "lifecycle": {"postStart": {"exec": {"command": ["sh", "-c", "echo postStart >>/v/scratch/calls"]}}},
        "ports": [{"containerPort": 80, "hostPort": 8080}], "resources": {"requests": {"cpu": "50m", "memory": "16Mi"}, "limits": {"memory": "64Mi"}}},
        securityContext={"fsGroup": 999, "sysctls": [{"name": "net.ipv4.ip_local_port_range", "value": "20000 30000"}]})
    watched["spec"]["volumes"] = [*VOLUMES, {"name": "host", "hostPath": {"path": f"{h.dir}/host", "type": "DirectoryOrCreate"}}]
    watched["spec"]["initContainers"] = [shell("init", "echo init >>/v/calls", volumeMounts=[{"name": "scratch", "mountPath": "/v"}])]
    apply(h, thing("ConfigMap", "watched", data={"a": "1", "b": "2"}), thing("Secret", "watched", stringData={"key": "3"}),
          thing("Service", "watched", spec={"selector": {"app": "watched"}, "ports": [{"port": 80}]}),
          thing("PersistentVolumeClaim", "data", spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Mi"}}}),
          watched, pod("marker", volume={"downwardAPI": {"items": [{"path": "n", "fieldRef": {"fieldPath": "metadata.labels['n']"}}]}},
                       nodeName="node1"))
    wait_ready(h, "watched", "marker")
    inside(h, "watched", CHANGES)
    os.rmdir(f"{h.dir}/host")
    settle(h)
    until(lambda: h.inside("node1", "nft", "list", "ruleset").stdout, lambda rules: get(h, "pod", "watched")["status"]["podIP"] in rules)


def settle(h: hosts.Hosts) -> None:
    """Until the kubelet has twice carried a change to another pod, so it has been through all pods."""
    for _ in range(2):
        value = os.urandom(4).hex()
        retry(lambda: label(h, "pod", "marker", {"n": value}))
        until(lambda: inside(h, "marker", "cat /v/n"), lambda seen: seen == value)


def of_pod(h: hosts.Hosts) -> list[str]:
    status = get(h, "pod", "watched")["status"]
    ready = [c for c in status["conditions"] if c["type"] == "Ready"]
    containers = [{key: c[key] for key in ("containerID", "restartCount", "ready", "started", "state")}
                  for c in status["containerStatuses"]]
    cgroups = pathlib.Path(h.cgroups.base, "node1", "kubepods")
    return [*inside(h, "watched", LOOK).splitlines(), json.dumps([status["podIP"], ready, containers], sort_keys=True),
            *sorted(f"{f.relative_to(cgroups)} {f.read_text()}" for name in CGROUP_FILES for f in cgroups.rglob(name))]


def with_backends(table: str) -> str:
    """Replaces the ID of each list of backends, which depends on the order of a map, with its content."""
    backends = collections.defaultdict(list)
    element = r"0x(\w{8}) \. 0x\w{8} : (\S+ \. \d+)"
    for list_id, backend in re.findall(element, table):
        backends[list_id].append(backend)

    def resolve(found: re.Match[str]) -> str:
        # Some versions of nft print a map's values in the other byte order than its keys.
        content = backends[found[1]] or backends[bytes.fromhex(found[1])[::-1].hex()]
        expect(content, f"the list {found[0]} has no backends")
        return " ".join(sorted(content))

    return re.sub(r"(map (inside-)?|set hairpin-)lists \{[^}]*", lambda lists: re.sub(r"0x(\w{8})", resolve, lists[0]),
                  re.sub(element, "", table))


def of_node(h: hosts.Hosts) -> list[str]:
    """Of nftables, the lines with addresses: unused chains stay only until the table is next replaced.
    The address of the path checks, .254, is gone for a moment when the runtime restarts."""
    def lines(command: str) -> list[str]:
        return sorted(h.inside("node1", *command.split()).stdout.splitlines())
    tables = h.inside("node1", "nft", "--stateless", "list", "ruleset").stdout.split("\ntable ")
    rules = sorted(line.strip("\t ,}").removeprefix("elements = { ")
                   for table in tables for line in with_backends(table).splitlines())
    return [*lines("ip route"), *lines("ip rule"), *lines("ip -o -4 addr"),
            *(line for line in rules if re.search(r"\d+\.\d+\.\d+\.(?!254)\d+", line))]


def same_view(before: list[str], after: list[str]) -> None:
    changes = [line for line in difflib.unified_diff(before, after, n=0, lineterm="") if not line.startswith(("@@", "--", "++"))]
    expect(not changes, "\n".join(changes))


def restart(h: hosts.Hosts, role: str) -> None:
    pid = h.roles("node1")[role]
    incidents.expect_kill(role)
    os.kill(pid, signal.SIGKILL)
    until(lambda: h.roles("node1").get(role, pid), lambda now: now != pid)
    settle(h)


def container_restarts(h: hosts.Hosts) -> None:
    """Although its hostPath directory was missing when the kubelet started."""
    os.makedirs(f"{h.dir}/host", exist_ok=True)
    inside(h, "watched", "touch /tmp/end")
    until(lambda: get(h, "pod", "watched")["status"]["containerStatuses"][0], lambda c: c["restartCount"] == 1 and c["ready"])
    expect(inside(h, "watched", "stat -c %a /v/claim/key") == "600\n", "the mode after the container's restart")
