#!/usr/bin/env python3
"""The machine API on three control planes and a worker. The worker is a real Linux host. The control planes run no
kubelet: the test plays their appliances, with the permissions of their nodes. Needs root."""

import json
import os
import re
import subprocess
import sys
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs"))
import hosts  # noqa: E402
import incidents  # noqa: E402
import pages  # noqa: E402
from control import expect  # noqa: E402
from pods import Object, events, same, thing, until  # noqa: E402
from waiting import DEADLINE  # noqa: E402

PAGE, TEST = "docs/operate/machines.md", "tests/cluster/machine/machine_api_test.py"
VERSION = "machine.keelson.dev/v1alpha1"
MACHINES = f"/apis/{VERSION}/nodemachines"
LOCK = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/keelson-maintenance"


class Cluster(hosts.Hosts):
    at = "node1"  # whose API the test uses
    shell: pages.Shell

    def k(self, *words: str, **options: Any) -> str:
        return str(self.kubectl(self.at, *words, **options))

    def get(self, resource: str, name: str = "") -> Object:
        return self.api(self.at).get(resource, name)

    def send(self, method: str, path: str, body: str, who: dict[str, str]) -> str:
        return self.api(self.at).text(path, method, body, Content_Type=f"application/{'merge-patch+' * (method == 'PATCH')}json", **who)

    def refused(self, text: str, *words: str, **options: Any) -> None:
        said = self.k(*words, check=False, **options)
        expect(text in said and re.search("Error from server|is invalid", said), f"{words}: {said}")

    def power(self, node: str, action: str, who: dict[str, str] | None = None, **body: Any) -> str:
        """The response and its warnings."""
        _, headers, text = self.api(self.at).request("POST", f"{MACHINES}/{node}/{action}", json.dumps(body) if body else "",
                                                     DEADLINE, **(who or {}))
        return " ".join([text.decode().replace('\\"', '"'), *headers.get_all("Warning", [])])

    def uid(self, node: str) -> str:
        return str(self.get("node", node)["metadata"]["uid"])

    def report(self, node: str, **status: Any) -> None:
        self.send("PATCH", f"{MACHINES}/{node}/status", json.dumps({"status": status}), node_user(node))

    def advance(self, node: str, phase: str) -> None:
        request = self.get("nodemachine", node)["spec"]["power"]
        self.report(node, power={"request": request["request"], "action": request["action"], "phase": phase})

    def play(self, node: str) -> None:
        """Registers an appliance."""
        boot = str(uuid.uuid4())
        created = self.api(self.at).create(thing(
            "Node", node, status={"nodeInfo": {"bootID": boot}, "conditions": [{"type": "Ready", "status": "True"}]}))
        self.send("POST", MACHINES, machine(node, created["metadata"]["uid"]), node_user(node))
        self.report(node, appliance=True, bootID=boot, controlPlane=node in self.controls, joined=node != "node1")

    def members(self) -> dict[str, str]:
        return {m["metadata"]["name"]: m["status"].get("role") for m in self.get("members")["items"]}

    def follow(self, heading: str, page: str = PAGE) -> str:
        path = self.shell.env["KUBECONFIG"] = os.path.join(self.dir, "kubeconfig")
        with open(self.kubeconfig(self.at)) as f, open(path, "w") as to:
            to.write(re.sub(r"server: \S+", f"server: https://{self.host(self.at).api}", f.read()))
        return self.shell.run(page, heading)


def user(name: str, group: str = "system:authenticated") -> dict[str, str]:
    return {"Impersonate-User": name, "Impersonate-Group": group}


def node_user(name: str) -> dict[str, str]:
    return user(f"system:node:{name}", "system:nodes")


def as_node(name: str) -> tuple[str, str]:
    return f"--as=system:node:{name}", "--as-group=system:nodes"


def machine(name: str, owner_uid: str, **fields: Any) -> str:
    owner = {"apiVersion": "v1", "kind": "Node", "name": name, "uid": owner_uid}
    return json.dumps({"apiVersion": VERSION, "kind": "NodeMachine", "metadata": {"name": name, "ownerReferences": [owner]}, **fields})


def accepted(said: str, warning: str = "") -> None:
    expect('"status":"Success"' in said and (warning in said if warning else "quorum" not in said), said)


def rejected(said: str, why: str) -> None:
    expect('"status":"Success"' not in said and why in said, said)


def up(h: Cluster) -> None:
    h.shell = pages.Shell(h.dir)
    h.up()
    until(h.members, lambda roles: sorted(roles.values()) == ["Leader", "Voter", "Voter"])
    for name in (*h.controls, "worker"):
        h.play(name)


def host_status(h: Cluster) -> None:
    got = until(lambda: h.get("nodemachine", "node4"), lambda m: {"hardware", "processes", "clock"} <= set(m["status"]))
    status, node = got["status"], h.get("node", "node4")
    same(got["metadata"]["ownerReferences"][0]["uid"], node["metadata"]["uid"])
    same((status["appliance"], status["bootID"]), (False, node["status"]["nodeInfo"]["bootID"]))
    same(f"Keelson {status['version']}", node["status"]["nodeInfo"]["osImage"])
    same(status["kernel"], {"release": os.uname().release, "version": os.uname().version})
    same(status["hardware"]["cpu"]["threads"], os.sysconf("SC_NPROCESSORS_ONLN"))
    expect(status["hardware"]["memoryBytes"] > 1 << 27, status["hardware"])
    previous, newest = sorted(int(name[len("format-"):]) for name in os.listdir(h.host("node4").data) if name.startswith("format-"))
    same(previous, newest - 1)  # for a worker that goes back to the previous release
    table = h.k("get", "nodemachines", "node4")
    expect(re.search(r"NAME +VERSION +PLATFORM +CPUS .*\nnode4 +\S+ +host +\d+ +[\d.]+[MG]i +(Not)?Synced ", table), table)


def restarts(h: Cluster) -> None:
    for count, name in ((1, "dns"), (2, "dns"), (1, "node")):
        incidents.kill(until(lambda: h.roles("node4")[name], bool))
        until(lambda: next(p for p in h.get("nodemachine", "node4")["status"]["processes"] if p["name"] == name),
              lambda p: (p["restarts"], p["state"], p["lastError"]) == (count, "Running", "killed by signal 9"))
    expect(": killed by signal 9" in h.k("get", "nodemachines", "-o", "wide"), "the table lacks the last error")


def recreated(h: Cluster) -> None:
    before = h.get("nodemachine", "node4")
    h.api().delete("nodemachine", "node4", wait=False)
    until(lambda: h.get("nodemachine", "node4"), lambda m: m["metadata"]["uid"] != before["metadata"]["uid"]
          and m["status"]["hardware"] == before["status"]["hardware"])


def host_refuses(h: Cluster) -> None:
    for action in ("reboot", "shutdown", "reset"):
        rejected(h.power("node4", action, nodeUID=h.uid("node4")), f"{action} is available only on the appliance")
    expect("power" not in h.get("nodemachine", "node4")["spec"], "a request was stored")


def node_permissions(h: Cluster) -> None:
    me, patch = as_node("worker"), ("--type=merge", "-p", '{"status":{"version":"9"},"metadata":{"labels":{"a":"b"}}}')
    h.refused("Forbidden", "get", "nodemachines", *me)
    h.refused("Forbidden", "get", "nodemachine", "node1", *me)
    h.refused("Forbidden", "patch", "nodemachine", "worker", *patch, *me)
    h.refused("Forbidden", "delete", "nodemachine", "worker", *me)
    h.refused("Forbidden", "replace", "--raw", f"{MACHINES}/node1/status", "-f", "-", *me,
              input=json.dumps(h.get("nodemachine", "node1")))
    rejected(h.power("worker", "reboot", node_user("worker")), "Forbidden")
    h.refused("same name", "create", "--raw", MACHINES, "-f", "-", *me, input=machine("other", h.uid("worker")))
    h.refused("single owner", "create", "--raw", MACHINES, "-f", "-", *me, input=machine("worker", "another"))
    h.refused("cannot set the spec", "create", "--raw", MACHINES, "-f", "-", *me,
              input=machine("worker", h.uid("worker"), spec={"release": {"version": "9"}}))
    verdict = '{"spec":{"trial":{"subject":"release","request":"u","verdict":{"sequence":1,"passed":true}}}}'
    h.refused("Forbidden", "patch", "nodemachine", "worker", "--type=merge", "-p", verdict, *me)
    h.k("patch", "nodemachine", "worker", "--subresource=status", "--type=merge", "-p", verdict, *me)
    expect("trial" not in h.get("nodemachine", "worker")["spec"], "a node has written its own verdict")
    h.k("patch", "nodemachine", "worker", "--subresource=status", *patch, *me)
    got = h.get("nodemachine", "worker")
    same((got["status"]["version"], got["metadata"].get("labels")), ("9", None))


def user_permissions(h: Cluster) -> None:
    h.follow("Grant access")
    h.k("create", "clusterrolebinding", "viewer", "--clusterrole=keelson:machine-viewer", "--user=viewer")
    h.k("create", "clusterrolebinding", "resetter", "--clusterrole=keelson:machine-resetter", "--user=resetter")
    h.k("create", "clusterrole", "editor", "--verb=get,update,patch", "--resource=nodemachines")
    h.k("create", "clusterrolebinding", "editor", "--clusterrole=editor", "--user=editor")
    uid = h.uid("worker")
    for who, allowed in ((user("viewer"), ()), (user("editor"), ()), (user("resetter"), ("reset",)),
                         (user("jane", "operators"), ("reboot", "shutdown"))):
        h.send("GET", f"{MACHINES}/worker", "", who)
        for action in ("reboot", "shutdown", "reset"):
            said = h.power("worker", f"{action}?dryRun=All", who, nodeUID=uid)
            expect(("(dry run)" if action in allowed else "Forbidden") in said, f"{who} {action}: {said}")
    edit = ("patch", "nodemachine", "worker", "--type=merge", "-p")
    h.k(*edit, '{"metadata":{"labels":{"a":"b"}}}', "--as=editor")
    h.refused("nodemachines/release", *edit, '{"spec":{"release":{"version":"9.0.0","request":"x"}}}', "--as=editor")
    h.refused("nodemachines/trial", *edit, '{"spec":{"trial":{"subject":"release","request":"x"}}}', "--as=editor")
    h.refused("only by the subresources", *edit, '{"spec":{"power":{"action":"Reboot"}}}')
    expect("power" not in h.get("nodemachine", "worker")["spec"], "a dry run or a refused request was stored")
    expect("Requested" not in events(h), "a dry run has left an event")


def bad_requests(h: Cluster) -> None:
    uid = h.uid("worker")
    rejected(h.power("worker", "reset"), "nodeUID: Required value")
    rejected(h.power("worker", "reset", nodeUID=h.uid("node1")), "nodeUID is not the metadata.uid of this Node")
    rejected(h.power("worker", "reboot", nodeUID="x"), "nodeUID is not")
    rejected(h.power("worker", "reboot", keepConfiguration=True), "applies only to a reset")
    rejected(h.power("worker", "reset", nodeUID=uid, keepConfig=True), 'unknown field "keepConfig"')
    rejected(h.power("worker", "reset?keepConfiguration=true", nodeUID=uid), "belongs in the JSON body")
    rejected(h.power("worker", "reboot?dryRun=yes"), "dryRun")
    rejected(h.power("nobody", "reboot"), "NotFound")
    rejected(h.power("node1", "reset", nodeUID=h.uid("node1"), keepConfiguration=True), "second cluster")
    h.report("worker", release={"phase": "Trial"})
    rejected(h.power("worker", "reset", nodeUID=uid), "trying a new release")
    h.report("worker", release=None)
    expect("power" not in h.get("nodemachine", "worker")["spec"], "a refused request was stored")


def recorded(h: Cluster) -> None:
    said = h.power("worker", "reboot", user("jane", "operators"))
    accepted(said)
    got = h.get("nodemachine", "worker")
    request = got["spec"]["power"]
    same((request["action"], request["user"], request["bootID"]), ("Reboot", "jane", got["status"]["bootID"]))
    expect(request["request"] in said and "Reboot:Pending" in h.k("get", "nodemachine", "worker"), said)
    expect('Reboot of node worker requested by user "jane"' in h.follow("Follow a request", "docs/reference/node-requests.md"), "no event")
    expect('requested by user "jane"' in h.k("describe", "node", "worker"), "the Node does not show the event")
    until(lambda: [e for e in map(json.loads, h.api().text("/logs/audit.log").splitlines())
                   if e.get("annotations", {}).get("machine.keelson.dev/request") == request["request"]],
          lambda found: [(e["impersonatedUser"]["username"], e["objectRef"]["subresource"]) for e in found] == [("jane", "reboot")])
    rejected(h.power("worker", "shutdown"), "the Reboot that jane requested")
    h.refused("only by the subresources", "patch", "nodemachine", "worker", "--type=merge", "-p", '{"spec":{"power":null}}')
    rejected(h.power("worker", "reset", nodeUID=h.uid("worker"), force=True), "the Reboot that jane requested")
    accepted(h.power("worker", "shutdown?dryRun=All", force=True))
    accepted(h.power("worker", "reboot", force=True))
    h.advance("worker", "Completed")


def without_quorum(h: Cluster) -> None:
    """After a restart, a member has only its last snapshot, whose bindings may have been deleted since."""
    jane = user("jane", "operators")
    h.kill("node2")
    h.kill("node3")
    until(lambda: h.power("node1", "shutdown?dryRun=All", jane), lambda said: "goes directly to the node" in said)
    rejected(h.power("node1", "shutdown?dryRun=All", user("viewer")), "Forbidden")
    rejected(h.power("node4", "reboot", jane), "is a Linux host")
    until(lambda: [e for e in map(json.loads, h.api().text("/logs/audit.log").splitlines())
                   if "machine.keelson.dev/without-quorum" in e.get("annotations", {})],
          lambda found: [(e["impersonatedUser"]["username"], e["objectRef"]["name"]) for e in found] == [("jane", "node4")])
    h.kill("node1")
    h.start("node1", wait=False)
    until(lambda: h.power("node1", "shutdown?dryRun=All"), lambda said: "goes directly to the node" in said)
    for who in jane, user("jane", "system:masters"):
        rejected(h.power("node1", "shutdown?dryRun=All", who), "administrator's client certificate")
    for name in "node2", "node3":
        h.start(name, wait=False)
    for name in h.controls:
        h.wait_ready(name)
    until(lambda: [m["status"].get("connected") for m in h.get("members")["items"]], all)


def admission(h: Cluster) -> None:
    group = "admissionregistration.k8s.io/v1"
    rule = {"apiGroups": ["machine.keelson.dev"], "apiVersions": ["*"], "operations": ["CREATE"], "resources": ["nodemachines/reset"]}
    objects = [thing("ValidatingAdmissionPolicy", "no-force", group, spec={
        "matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "!has(object.force)", "message": "no force here"}]}),
        thing("ValidatingAdmissionPolicyBinding", "no-force", group, spec={"policyName": "no-force", "validationActions": ["Deny"]})]
    h.k("create", "-f", "-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    rejected(h.power("worker", "reset", nodeUID=h.uid("worker"), force=True), "no force here")
    h.api().delete("validatingadmissionpolicybinding", "no-force")


def holders(h: Cluster) -> str:
    return str(json.loads(h.send("GET", LOCK, "", {}))["spec"].get("holderIdentity", ""))


def lock_is_held(h: Cluster) -> None:
    """Plays a configuration controller with a stale cache."""
    h.send("PATCH", f"{MACHINES}/node3", '{"spec":{"release":{"request":"r","version":"9.0.0","activate":true}}}', {})
    expect("node3 (upgrade)" in h.follow("The maintenance lock"), holders(h))
    h.send("DELETE", LOCK, "", {})
    rejected(h.power("node2", "reset", nodeUID=h.uid("node2")), "node3 is out of service (upgrade)")
    rejected(h.power("worker", "reset", nodeUID=h.uid("worker")), "held by node3")
    accepted(h.power("node2", "reboot?dryRun=All"), "loses quorum")
    h.refused("would lose quorum", "delete", "member", "node2", "--dry-run=server")
    status, _, text = h.api().request(
        "PATCH", f"{MACHINES}/worker", '{"spec":{"configuration":{"request":"c"}}}', DEADLINE,
        Content_Type="application/merge-patch+json", **user("system:serviceaccount:kube-system:configuration-controller"))
    expect(status == 409 and b"held by node3" in text, text)
    h.api().delete("nodemachine", "node3")
    same(holders(h), "")
    h.api().delete("node", "node3")
    h.play("node3")


def lock_cannot_be_claimed(h: Cluster) -> None:
    h.advance("worker", "InProgress")  # its reboot has completed
    h.report("worker", release={"phase": "Trial"})
    same(holders(h), "")
    h.send("PATCH", LOCK, '{"spec":{"holderIdentity":"node3 (reset)"}}', {})
    accepted(h.power("node2", "reset?dryRun=All", nodeUID=h.uid("node2")))
    h.report("worker", release=None)


def reset_worker(h: Cluster) -> None:
    volume = thing("PersistentVolume", "data", spec={"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/x"}})
    volume["metadata"]["labels"] = {"machine.keelson.dev/node": "worker"}
    h.api().create(volume)
    accepted(h.power("worker", "reset", nodeUID=h.uid("worker")), "erases the data of 1 local PersistentVolumes")
    h.advance("worker", "InProgress")
    h.uid("worker")
    h.advance("worker", "Leaving")
    until(lambda: not h.api().find("node", "worker") and not h.api().find("nodemachine", "worker"))


def quorum(h: Cluster) -> None:
    accepted(h.power("node2", "reboot"))
    accepted(h.power("node3", "shutdown?dryRun=All"), "loses quorum")
    rejected(h.power("node3", "reset", nodeUID=h.uid("node3")), "would lose quorum")
    accepted(h.power("node3", "reset?dryRun=All", nodeUID=h.uid("node3"), force=True), "forced: only 1 of the other 2")
    h.advance("node2", "Completed")
    uids = {name: h.uid(name) for name in h.controls}
    with ThreadPoolExecutor() as pool:
        said = dict(zip(uids, pool.map(lambda name: h.power(name, "reset", nodeUID=uids[name]), uids)))
    winners = [name for name in uids if '"status":"Success"' in said[name]]
    expect(len(winners) == 1, f"of three simultaneous resets: {said}")
    h.advance(winners[0], "Failed")


def reset_waits_for_quorum(h: Cluster) -> None:
    """Runs the guide's commands, which wait, while the test plays the machine."""
    earlier = h.get("nodemachine", "node3")["spec"].get("power")
    with ThreadPoolExecutor() as pool:
        guide = pool.submit(h.follow, "Reset a node")
        until(lambda: h.get("nodemachine", "node3")["spec"]["power"], lambda request: request != earlier)
        h.stop("node2")
        until(lambda: h.get("member", "node2")["status"].get("connected"), lambda connected: not connected)
        rejected(h.power("node1", "reset", nodeUID=h.uid("node1")), "would lose quorum")
        h.advance("node3", "Leaving")
        until(lambda: events(h), lambda said: "ResetBlocked" in said)
        expect("node3" in h.members() and h.uid("node3"), "node3 has left")
        h.start("node2")
        guide.result()
    same(set(h.members()), {"node1", "node2"})
    until(lambda: h.log("node3"), lambda log: "this node was removed from its cluster" in log)


def reset_leader(h: Cluster) -> None:
    leader = next(name for name, role in h.members().items() if role == "Leader")
    h.at = "node2" if leader == "node1" else "node1"
    accepted(h.power(leader, "reset", nodeUID=h.uid(leader)))
    h.advance(leader, "Leaving")
    until(lambda: not h.api(h.at).find("node", leader))
    until(h.members, lambda roles: roles == {h.at: "Leader"})
    expect("handing over leadership" in h.log(leader), h.log(leader))
    until(lambda: h.log(leader), lambda log: "this node was removed from its cluster" in log)


def reset_last(h: Cluster) -> None:
    accepted(h.power(h.at, "reboot?dryRun=All"), "only control plane node")
    rejected(h.power(h.at, "reset", nodeUID=h.uid(h.at)), "last control plane node")
    said = subprocess.run([h.binary, "reset", h.at, "--yes", "--kubeconfig", h.kubeconfig(h.at), "--server", h.host(h.at).api],
                          capture_output=True, text=True, timeout=DEADLINE).stderr
    expect(re.search(f"cannot reset node {h.at}: it is the last .*To proceed anyway, use --force$", said), said)
    accepted(h.power(h.at, "reset", nodeUID=h.uid(h.at), force=True), "forced: it is the last")
    h.advance(h.at, "Leaving")
    until(lambda: not h.api(h.at).find("node", h.at))
    h.shell.check_all_run(TEST)


if __name__ == "__main__":
    hosts.enter_namespace()
    sys.exit(hosts.run(Cluster(4, control=3, control_options=["--role", "control"],
                               config="api:\n  audit_policy:\n    rules: [{level: Metadata, verbs: [create]}]\n"), [
        ("the cluster starts", up),
        ("a host reports its version, boot and hardware", host_status),
        ("process restarts are reported with the last error", restarts),
        ("a deleted NodeMachine comes back with its status", recreated),
        ("a host refuses reboot, shutdown and reset by name", host_refuses),
        ("a node reads only its own NodeMachine and changes only its status", node_permissions),
        ("each request has its own permission, and update grants none", user_permissions),
        ("bad requests are refused with the reason", bad_requests),
        ("a request leaves an event and an audit record that name its user", recorded),
        ("without quorum a shutdown is authorized and audited, and after a restart only for administrators", without_quorum),
        ("admission policies see the request", admission),
        ("an upgrading member holds the lock until its NodeMachine is deleted", lock_is_held),
        ("neither a node's status nor a write of the Lease takes the lock", lock_cannot_be_claimed),
        ("a worker's Node is deleted once it is Leaving", reset_worker),
        ("requests that cost quorum warn or are refused, also simultaneous ones", quorum),
        ("a reset waits while it would cost quorum, then removes Member and Node", reset_waits_for_quorum),
        ("a leader that is reset hands over first", reset_leader),
        ("the last control plane node is reset only by force", reset_last)]))
