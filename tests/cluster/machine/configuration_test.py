#!/usr/bin/env python3
# timeout: 900
"""NodeConfigurations on three control plane nodes and a worker, and the commands of their guide. Needs root.
tests/sim/scenarios has the other ways in which a trial fails. Usage: configuration_test.py [STEP...]"""

import json
import os
import re
import sys
import time
from pathlib import Path
from typing import Any, Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs"))
import hosts  # noqa: E402
import pages  # noqa: E402
import witness  # noqa: E402
from control import expect  # noqa: E402
from pods import boot, events, inside, pod, same, wait_event, wait_ready  # noqa: E402
from waiting import STABLE_LEADER, retry, until  # noqa: E402

GUIDE = "docs/operate/configuration.md"
TRIALS = "docs/operate/trials.md"
GROUP = "/apis/machine.keelson.dev/v1alpha1"
PASSWORD, PASSPHRASE = "s3cret-of-the-registry", "passphrase-of-the-backups"
Json = dict[str, Any]

hosts.enter_namespace()
h = hosts.Hosts(4, control=3, config=STABLE_LEADER + "pods: {most: 120, pod_pids_limit: 5000}\n")
h.host("node1").options += ["--etcd-listen", "127.0.0.1:2379"]
h.host("node3").options += ["--etcd-listen", "127.0.0.1:2379"]  # it joins, and must not restart for that
shell = pages.Shell(h.dir)


def kubectl(*words: str, text: str | None = None, check: bool = True) -> str:
    return str(h.kubectl("node1", *words, input=text, check=check))


def get(path: str) -> Json:
    found: Json = retry(lambda: h.api().call("GET", path))
    return found


def wait(what: Callable[[], object], done: Callable[[], object], pause: float = 0.5) -> None:
    retry(lambda: done() or expect(False, f"still {what()}"), 180, pause)


def manifest(name: str, config: Json, **spec: Any) -> str:
    return json.dumps({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration",
                       "metadata": {"name": name}, "spec": {"config": config, **spec}})


def apply(name: str, config: Json, **spec: Any) -> None:
    h.api().apply(json.loads(manifest(name, config, **spec)))


def reaches(name: str, phase: str, message: str = "") -> Json:
    def status() -> Json:
        o = get(f"{GROUP}/nodeconfigurations/{name}")
        return dict(o["status"]) if o.get("status", {}).get("observedGeneration") == o["metadata"]["generation"] else {}
    return until(status, lambda s: s.get("phase") == phase and re.search(message, s.get("message", "")), 180 + trial_seconds(0))


def trial_seconds(minimum: int) -> int:
    """For a trial that must reach a failing check: twice what a passing change of one node has taken on this machine."""
    return max(minimum, round(2 * max(passed_seconds, default=0)))


def delete(name: str) -> None:
    h.api().delete("nodeconfiguration", name)


def reported(node: str) -> Json:
    machines = get(f"{GROUP}/nodemachines?fieldSelector=metadata.name={node}")["items"]
    return dict(machines[0].get("status", {}).get("configuration", {})) if machines else {}


def effective(node: str, key: str) -> tuple[str, str] | None:
    return next(((e["value"], e["source"]) for e in reported(node).get("effective", []) if e["key"] == key), None)


def max_pods(node: str) -> str:
    return str(get(f"/api/v1/nodes/{node}")["status"]["capacity"]["pods"])


def log(node: str) -> str:
    return Path(h.host(node).log).read_text(errors="replace")


def wait_log(node: str, text: str, count: int) -> None:
    wait(lambda: f"{node} has not logged '{text}'", lambda: log(node).count(text) >= count, pause=0.05)


def start_time(pid: int) -> int:
    """Process IDs wrap around, so they do not tell the age. A process that has just exited counts as the youngest."""
    try:
        return int(Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[19])
    except OSError:
        return sys.maxsize


def processes() -> dict[str, dict[str, int]]:
    """The oldest of each title: the runtime's children have its title while they work on the probe pod."""
    return {n: {m[1]: pid for pid, title in sorted(h.processes(n).items(), key=lambda p: -start_time(p[0]))
                if (m := re.match(r"keelson: (\w+)", title)) and m[1] not in ("setup", "unpack")} for n in h.hosts}


def restarted(before: dict[str, dict[str, int]]) -> dict[str, set[str]]:
    now = processes()
    changed = {n: {role for role in {*before[n], *now[n]} if before[n].get(role) != now[n].get(role)} for n in now}
    return {n: roles for n, roles in changed.items() if roles}


def sleepers() -> set[int]:
    return {pid for n in h.hosts for pid, title in h.processes(n).items() if title.endswith("sleep 99999")}


def up() -> None:
    """a node reports each value with its source: default, file or flag"""
    boot(h)
    shell.env["KUBECONFIG"] = h.kubeconfig("node1")
    for node in h.hosts:
        wait(lambda: f"{node} reports no configuration", lambda: reported(node))
    same(effective("node4", "pods.max_pods"), ("120", "file"))
    same(effective("node4", "dns.cache_seconds"), ("30", "default"))
    same(effective("node4", "join.token"), ("<redacted>", "file"))
    same(effective("node1", "store.etcd_listen"), ("127.0.0.1:2379", "flag"))
    etcd = h.inside("node3", "curl", "-s", "--noproxy", "*", "--http2-prior-knowledge", "-XPOST", "-w", "%{http_version}",
                    "-H", "content-type: application/grpc", "http://127.0.0.1:2379/etcdserverpb.Maintenance/Status", check=False)
    expect(etcd.stdout.endswith("2"), f"node3 does not serve the etcd API: {etcd}")
    for name, node in (("a", "node1"), ("b", "node4"), ("c", "node4")):
        h.api().create(pod(name, nodeName=node, container={"command": ["sleep", "99999"]}))
    wait_ready(h, "a", "b", "c")
    kubectl("annotate", "pod", "b", "c", "machine.keelson.dev/trial-exempt=true")  # saves 5 s in each trial of node4
    pods.update(sleepers())
    same(len(pods), 3)


def validation() -> None:
    """errors name the field, and quote no value"""
    selector = {"nodeSelector": {"matchLabels": {"rack": "a"}}}
    cases: list[tuple[Json, Json, str]] = [
        ({"pods": {"max_pods": 0}}, {}, "spec.config.pods.max_pods: Invalid value: expected an integer, at least 1"),
        ({"registries": [{"host": "a.example"}, {"host": f"https://{PASSWORD}"}]}, {}, "spec.config.registries[1].host: "),
        ({"podz": {}}, {}, "spec.config.podz: "),
        ({"name": "x"}, {}, "spec.config.name: Forbidden: cannot change on a running node"),
        ({"ca": {"cert": "x"}}, {}, "spec.config.ca.cert: Forbidden"),
        ({"join": {"token": "x"}}, {"nodeName": "node4"}, "spec.config.join.token: Forbidden"),
        ({"network": {"virtual_address": "10.92.0.9"}}, selector, "spec.config.network.virtual_ip: Forbidden: must be the same"),
        ({"dns": {"cache_seconds": 1}}, {"nodeName": "node4"}, "spec.config.dns.cache_seconds: Forbidden: must be the same"),
        ({}, {"nodeName": "node4", **selector}, "spec.nodeSelector: Forbidden"),
        ({}, {"trialSeconds": 1}, "spec.trialSeconds: "),
    ]
    for config, spec, expected in cases:
        said = kubectl("create", "-f", "-", text=manifest("bad", config, **spec), check=False)
        expect(expected in said and PASSWORD not in said, f"{config}: {said}")


def guide() -> None:
    """the guide: a dry run names nodes and processes; only those restart"""
    before = processes()
    said = shell.run(GUIDE, "Change all nodes", 0)
    expect("Warning: node1, node2, node3, node4: would restart node\n" in said, said)
    same(get(f"{GROUP}/nodeconfigurations")["items"], [])
    shell.run(GUIDE, "Change all nodes", 1)
    same(restarted(before), {n: {"node"} for n in h.hosts})
    same([max_pods(n) for n in h.hosts], ["200"] * 4)
    same(effective("node2", "pods.pod_pids_limit"), ("5000", "file"))
    said = shell.run(GUIDE, "See the effective configuration")
    expect(re.search(r"pods.max_pods\s+200\s+NodeConfiguration/all-nodes", said), said)
    before = processes()
    began = time.monotonic()
    shell.run(GUIDE, "Change some nodes")
    passed_seconds.append(time.monotonic() - began)
    same(restarted(before), {"node4": {"runtime"}})


def precedence() -> None:
    """a node's own layer wins; so does a flag"""
    apply("worker", {"pods": {"max_pods": 2}}, nodeName="node4", priority=-5)
    apply("etcd", {"store": {"etcd_listen": "127.0.0.1:2390"}}, nodeName="node1")
    reaches("worker", "Applied")
    before = processes()
    reaches("etcd", "Applied")
    same(restarted(before), {})
    same((max_pods("node4"), max_pods("node1")), ("2", "200"))
    same(effective("node1", "store.etcd_listen"), ("127.0.0.1:2379", "flag"))
    same(sleepers(), pods)
    said = kubectl("delete", "nodeconfiguration", "worker", "--dry-run=server", check=False)
    expect("Warning: node4: would restart node" in said, said)
    delete("worker")
    delete("etcd")
    same(max_pods("node4"), "200")


def control_planes() -> None:
    """control planes restart, the leader hands over, and no write is lost"""
    before, writer = processes(), witness.Witness(h)
    writer.start()
    try:
        writer.settle()
        began = time.time()
        apply("control", {"api": {"audit_policy": {"rules": [
            {"level": "RequestResponse", "resources": [{"group": "machine.keelson.dev"}]}]}},
            "backup": {"passphrase": PASSPHRASE}})
        reaches("control", "Applied")
        writer.settle()
        print(f"# longest write pause: {writer.pause_after(began):.2f} s")
        writer.check()
    finally:
        writer.stop()
    same(restarted(before), {n: {"keys", "control"} for n in h.controls})
    expect(any("handing over leadership" in log(n) for n in h.controls), "no handover")
    expect(not any("has taken over as leader" in log(n) for n in h.controls), "a handover failed")


def secrets() -> None:
    """secrets reach only their nodes, and no status, event, log or audit record"""
    said = kubectl("apply", "-f", "-", check=False, text=manifest(
        "secret", {"registries": [{"host": "b.example", "username": "me", "password": PASSWORD}]},
        nodeSelector={"matchLabels": {"kubernetes.io/hostname": "node4"}}, priority=1))
    expect("a node can give itself these labels" in said, said)
    reaches("secret", "Applied")
    kubectl("patch", "nodeconfiguration", "secret", "--type=json", "-p", json.dumps([{"op": PASSWORD}]), check=False)
    as_worker = ["--as=system:node:node4", "--as-group=system:nodes", "get", "--raw"]
    own = kubectl(*as_worker, f"{GROUP}/nodemachines/node4/layers")
    expect(PASSWORD in own and PASSPHRASE not in own, own)
    for path in ("nodemachines/node1/layers", "nodeconfigurations/secret", "nodeconfigurations"):
        expect("Forbidden" in kubectl(*as_worker, f"{GROUP}/{path}", check=False), f"a node can read {path}")
    stored = {n: Path(h.host(n).data, "configuration/applied.json").read_text() for n in h.hosts}
    same([n for n in h.hosts if PASSWORD in stored[n]], ["node4"])
    same([n for n in h.hosts if PASSPHRASE in stored[n]], h.controls)
    audit = "".join(h.api(n).text("/logs/audit.log") for n in h.controls)
    expect("nodeconfigurations/secret" in audit and '"requestObject"' in audit, "the audit policy is not in effect")
    places = {"audit": audit, "machines": kubectl("get", "nodemachines", "-o", "json"), "events": kubectl("get", "events", "-A", "-o", "json"),
              "status": kubectl("get", "nodeconfigurations", "-o", "jsonpath={.items[*].status}"), **{n: log(n) for n in h.hosts}}
    same([place for place, text in places.items() if PASSWORD in text or PASSPHRASE in text], [])
    same(effective("node4", "registries"), ("<redacted>", "NodeConfiguration/secret"))


def pod_traffic() -> None:
    """the guide: a change that breaks DNS for pods is reverted, and a retry repeats it"""
    def change(dns: Json | None, seconds: int) -> None:
        h.api().patch("nodeconfiguration", "all-nodes", {"spec": {"trialSeconds": seconds, "config": {"dns": dns}}})

    change({"rewrites": [{"from": "kubernetes.default.svc.cluster.local", "to": "gone.default.svc.cluster.local"}]}, trial_seconds(15))
    reaches("all-nodes", "Failed", f"^node4 reverted the change: not confirmed within {trial_seconds(15)} s: a pod cannot look up")
    wait_event(h, "node4", "ConfigurationReverted")
    said = shell.run(GUIDE, "When a change fails", 0)
    expect("ConfigurationReverted" in said and "node4 reverted" in said, said)
    trials = log("node4").count("is on trial")
    shell.run(GUIDE, "When a change fails", 1)
    wait_log("node4", "is on trial", trials + 1)
    change(None, 120)
    reaches("all-nodes", "Applied")
    same([n for n in h.hosts if "omits the pod network" in log(n)], [])


def blocked_tunnel() -> None:
    """a change to a tunnel that the firewall blocks is reverted"""
    def offer(tunnel: str | None) -> None:
        h.api().patch("node", "node1", {"metadata": {"annotations": {"machine.keelson.dev/tunnel": tunnel}}})

    offer("vxlan")  # it takes two nodes to use it
    until(lambda: get("/api/v1/nodes/node4")["metadata"]["annotations"]["machine.keelson.dev/path-checks"], lambda text: "node/node1" in text)
    h.inside("node4", "nft", "table ip wall { chain input { type filter hook input priority 0; udp dport 4789 drop; }; }")
    apply("vxlan", {"network": {"tunnel": "vxlan"}}, nodeName="node4", trialSeconds=trial_seconds(15) + 5)
    reaches("vxlan", "Failed", "^node4 reverted the change: .*pods cannot reach the pods of node1.*4789")
    h.inside("node4", "nft", "delete table ip wall")
    delete("vxlan")
    offer(None)


def strict_policies() -> None:
    """the probe pod runs on a cordoned node, despite a quota and the verification of all images"""
    kubectl("create", "quota", "none", "-n", "kube-node-lease", "--hard=pods=0")
    kubectl("cordon", "node4")
    apply("strict", {"images": {"pull_credentials_verification_policy": "AlwaysVerify"}}, nodeName="node4")
    reaches("strict", "Applied")
    kubectl("delete", "quota", "none", "-n", "kube-node-lease")
    kubectl("uncordon", "node4")
    delete("strict")
    expect("rejects its mirror pod" in log("node4") and "the trial omits" not in log("node4"), "no probe has passed")


def workloads() -> None:
    """a valid change that makes a workload crash is reverted and names it"""
    name = "db.default.svc.cluster.local"
    template = pod("web", f"while nslookup -type=a {name}. | grep -q ^Name; do sleep 1; done; sleep 3; exit 1", nodeName="node4")
    h.api().create({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db"}, "spec": {"ports": [{"port": 80}]}})
    retry(lambda: expect("Name:" in inside(h, "b", f"nslookup -type=a {name}."), "db does not resolve"))
    h.api().create({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {
        "selector": {"matchLabels": {"app": "web"}}, "template": {key: template[key] for key in ("metadata", "spec")}}})
    h.api().wait_condition("deployment", "web", "Available")
    apply("typo", {"dns": {"rewrites": [{"from": name, "to": "bd.default.svc.cluster.local"}]}}, trialSeconds=trial_seconds(40))
    reaches("typo", "Failed", "^node4 reverted the change: .*waiting for workloads: Deployment default/web .*trial-exempt=true")
    retry(lambda: expect("Deployment default/web" in events(h, "typo"), events(h, "typo")))
    shell.run(TRIALS, "Exempt a workload")
    h.api().delete("deployment", "web")
    delete("typo")


def refused() -> None:
    """a node refuses what it cannot apply, and restarts nothing"""
    before = processes()
    apply("port", {"store": {"etcd_listen": "127.0.0.1:6443"}}, nodeName="node2")
    reaches("port", "Failed", "^node2 refused the change: store.etcd_listen: ")
    for name, warned in ("other", True), ("port", False):
        said = kubectl("apply", "--dry-run=server", "-f", "-", text=manifest(name, {"pods": {"max_pods": 99}}), check=False)
        expect("dry run" in said and ("the NodeConfiguration port has failed" in said) == warned, said)
    apply("waits", {"pods": {"max_pods": 190}}, nodeName="node2")
    reaches("waits", "Progressing", "^node2 is waiting for the NodeConfiguration port")
    said = kubectl("patch", "nodeconfiguration", "waits", "--dry-run=server", "--type=merge", "-p", '{"spec":{"trialSeconds":200}}', check=False)
    expect("a trial that has begun keeps its deadline" in said, said)
    delete("waits")
    same(restarted(before), {})
    apply("port", {"store": {"etcd_listen": "127.0.0.1:2390"}, "api": {"frontends": 3}}, nodeName="node2")
    reaches("port", "Applied")
    expect(":2390 " in h.inside("node2", "ss", "-ltn").stdout and "front3" in h.roles("node2"), "not applied")


def boots_without_the_api() -> None:
    """a node starts with its stored configuration while cut off, and without it if it is damaged"""
    h.stop("node2")
    h.cut("node2")
    h.start("node2", wait=False)
    try:
        wait(lambda: h.roles("node2"), lambda: "front3" in h.roles("node2"))
    finally:
        h.heal()
    h.stop("node2")
    Path(h.host("node2").data, "configuration/applied.json").write_text('{"layers": [')
    h.start("node2")
    wait_log("node2", "this node runs without its NodeConfigurations", 1)
    wait(lambda: reported("node2"), lambda: "front3" in h.roles("node2") and reported("node2")["phase"] == "Confirmed"
         and effective("node2", "api.frontends") == ("3", "NodeConfiguration/port"))
    expect(pods <= sleepers(), "a pod has restarted")


def later_node() -> None:
    """a node that joins later gets what is meant for all"""
    h.kill("node4")
    h.api().delete("node", "node4")
    h.wipe("node4")
    h.start("node4")
    wait(lambda: reported("node4"), lambda: max_pods("node4") == "200")


def undo() -> None:
    """the guide: deleting rolls back, and a node without layers stores nothing"""
    kubectl("delete", "nodeconfiguration", "secret", "port", "control", "--wait=false", "--ignore-not-found")
    for name in ("secret", "port", "control"):
        wait(lambda: name, lambda: name not in [o["metadata"]["name"] for o in get(f"{GROUP}/nodeconfigurations")["items"]])
    shell.run(GUIDE, "Undo a change")
    same([(max_pods(n), effective(n, "pods.max_pods")) for n in h.hosts], [("120", ("120", "file"))] * 4)
    same([n for n in h.hosts if set(os.listdir(Path(h.host(n).data, "configuration"))) - {".spare"}], [])
    expect(":2390 " not in h.inside("node2", "ss", "-ltn").stdout and "front3" not in h.roles("node2"), "not undone")
    if len(sys.argv) == 1:
        shell.check_all_run("tests/cluster/machine/configuration_test.py")


pods: set[int] = set()
passed_seconds: list[float] = []
STEPS = [up, validation, guide, precedence, control_planes, secrets, pod_traffic, blocked_tunnel, strict_policies,
         workloads, refused, boots_without_the_api, later_node, undo]
LONG = [blocked_tunnel, strict_policies]  # more variants of the trial's probe, for configuration_long.sh
chosen = [step for step in STEPS if step is up or step.__name__ in sys.argv[1:] or len(sys.argv) == 1 and step not in LONG]
sys.exit(hosts.run(h, [(step.__doc__, lambda _, step=step: step()) for step in chosen]))
