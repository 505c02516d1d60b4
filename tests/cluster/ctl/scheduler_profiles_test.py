#!/usr/bin/env python3
"""`scheduler:` of keelson.yaml as users of kubectl see it: profiles and extenders; and limits of volumes."""

import http.server
import json
import os
import ssl
import subprocess
import sys
import threading
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from control import Control, expect, run  # noqa: E402
from scheduler_test import apply, empty, node, placed, pod  # noqa: E402
from waiting import DEADLINE, retry  # noqa: E402

Object = dict[str, Any]
CONTROL = Control()
ANSWERS: Object = {}  # by path; None: no answer ever
ASKED: Object = {}
PROFILES = [
    {"schedulerName": "default-scheduler"},
    {"schedulerName": "packer", "pluginConfig": [{"name": "NodeResourcesFit", "args": {"scoringStrategy": {"type": "MostAllocated"}}}],
     "plugins": {"score": {"disabled": [{"name": "*"}], "enabled": [{"name": "NodeResourcesFit", "weight": 5}]}}},
    {"schedulerName": "careless", "plugins": {"multiPoint": {"disabled": [{"name": "NodeResourcesFit"}]}}},
    {"schedulerName": "racks", "pluginConfig": [{"name": "PodTopologySpread", "args": {"defaultingType": "List", "defaultConstraints": [
        {"maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule"}]}}]}]


class Extender(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        asked = ASKED[self.path] = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        answer = ANSWERS.get(self.path, {})
        if answer is None:
            self.rfile.read()
            return
        if isinstance(answer, str):
            self.send_response(307)
            self.send_header("Location", answer)
            self.end_headers()
            return
        if self.path == "/gpu/bind":
            CONTROL.request("POST", f"/api/v1/namespaces/{asked['PodNamespace']}/pods/{asked['PodName']}/binding", json.dumps(
                {"metadata": {"name": asked["PodName"]}, "target": {"name": asked["Node"]}}), Content_Type="application/json")
        body = json.dumps(answer).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:
        pass


def extender(name: str, tls: bool = False, **more: Any) -> Object:
    """Starts one for pods that ask for example.com/NAME; its configuration."""
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Extender)
    if tls:
        cert, key = (os.path.join(CONTROL.data, name + end) for end in (".crt", ".key"))
        subprocess.run([*"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=extender".split(),
                        "-addext", "subjectAltName=IP:127.0.0.1", "-out", cert, "-keyout", key], check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(cert, key)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        with open(cert) as f:
            more["ca"] = f.read()
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return {"urlPrefix": f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}/{name}", "filterVerb": "filter",
            "managedResources": [{"name": f"example.com/{name}", "ignoredByScheduler": True}], **more}


def configure(c: Control, scheduler: Object) -> str:
    path = os.path.join(c.data, "keelson.yaml")
    with open(path, "w") as f:
        json.dump({"scheduler": scheduler}, f)
    os.chmod(path, 0o644)
    return path


def asking(name: str, resource: str, **more: Any) -> Object:
    o: Object = pod(name, **more)
    o["spec"]["containers"][0]["resources"]["limits"] = {f"example.com/{resource}": "1"}
    return o


def says(c: Control, name: str, *words: str) -> None:
    def said() -> None:
        status = str(c.json("pod", name)["status"])
        expect(all(w in status for w in words), status)
    retry(said)


def mistakes(c: Control) -> None:
    def profile(**more: Any) -> Object:
        return {"profiles": [{"schedulerName": "x", **more}]}

    for scheduler, words in [
        ({"profiles": [PROFILES[0]] * 2}, "a unique schedulerName"),
        (profile(plugins={"score": {"enabled": [{"name": "Magic"}]}}), "expected SchedulingGates"),
        (profile(plugins={"permit": {}}), "permit"),
        (profile(pluginConfig=[{"name": "NodePorts", "args": {}}]), "no other plugin takes"),
        (profile(pluginConfig=[{"name": "NodeResourcesFit", "args": {"scoringStrategy": {"type": "RequestedToCapacityRatio"}}}]), "shape"),
        ({"extenders": [{"urlPrefix": "http://127.0.0.1", "bindVerb": "b"}] * 2}, "at most one"),
    ]:
        r = subprocess.run([*c.become, c.binary, "run", "--role", "control", "--data", c.data, "--listen", f"127.0.0.1:{c.port}",
                            "--config", configure(c, scheduler)], capture_output=True, text=True, timeout=DEADLINE)
        expect(r.returncode and words in r.stderr, f"{words}: {r.stderr}")


def profiles(c: Control) -> None:
    c.options = ("--config", configure(c, {"profiles": PROFILES, "extenders": [
        extender("gpu", prioritizeVerb="score", preemptVerb="preempt", bindVerb="bind", weight=9, nodeCacheCapable=True),
        extender("whole", tls=True), extender("slow", httpTimeout="100ms"), extender("optional", ignorable=True),
        extender("moved"), {k: v for k, v in extender("untrusted", tls=True).items() if k != "ca"}]}))
    c.start()
    for name in ("n1", "n2", "n3"):
        node(c, name)
    apply(c, pod("first", nodeName="n2"), pod("foreign", schedulerName="another"), pod("packed", schedulerName="packer"),
          pod("usual"), pod("huge", cpu="9", schedulerName="careless"))
    expect(placed(c, "packed") == "n2" and placed(c, "usual") != "n2" and placed(c, "huge"), "each by its profile")
    expect("nodeName" not in c.json("pod", "foreign")["spec"], "another scheduler's pod is left alone")
    retry(lambda: expect(" packer " in c.k("describe", "pod", "packed"), "the event names the profile"))


def default_constraints(c: Control) -> None:
    c.k("create", "service", "clusterip", "web", "--tcp=80")
    empty(c)
    apply(c, *[pod(f"web{i}", labels={"app": "web"}, schedulerName="racks") for i in range(2)])
    says(c, "web0", "3 node(s) didn't match pod topology spread constraints (missing required label)")
    c.k("label", "node", "n3", "rack=a")
    expect(placed(c, "web0") == placed(c, "web1") == "n3", "in the only rack")
    expect(not ASKED, "extenders hear only of pods with their resources")


def extenders_decide(c: Control) -> None:
    ANSWERS.update({"/gpu/filter": {"nodenames": ["n2", "n3", "unknown"]},
                    "/gpu/score": [{"Host": "n1", "Score": 10}, {"host": "n3", "score": 5}],
                    "/whole/filter": {"FailedNodes": {"n1": "no licence", "n2": "no licence"}}})
    apply(c, asking("trainer", "gpu"), asking("licensed", "whole"))
    expect(placed(c, "trainer") == "n3" == ASKED["/gpu/bind"]["Node"], "the fullest node, by its score")
    expect(sorted(ASKED["/gpu/score"]["NodeNames"]) == ["n2", "n3"], ASKED)
    says(c, "licensed", "Unschedulable", "1 node(s) were rejected by an extender, 2 no licence")
    nodes = ASKED["/whole/filter"]["Nodes"]["items"]
    ANSWERS["/whole/filter"] = {"Nodes": {"items": [n for n in nodes if n["metadata"]["name"] == "n3"]}}
    c.k("wait", "--for=jsonpath={.spec.nodeName}=n3", "pod/licensed", f"--timeout={DEADLINE}s")


def extenders_fail(c: Control) -> None:
    ANSWERS.update({"/slow/filter": None, "/optional/filter": {"Error": "broken"}, "/whole/filter": {"Error": "broken"},
                    "/moved/filter": "/moved/here", "/moved/here": {"Error": "redirected"}})
    apply(c, *[asking(name, name) for name in ("slow", "whole", "optional", "moved", "untrusted")])
    says(c, "slow", "SchedulerError", "extenders[2].filterVerb: no response within its httpTimeout")
    says(c, "whole", "SchedulerError", "extenders[1].filterVerb: broken")
    says(c, "moved", "SchedulerError", "extenders[4].filterVerb: redirected")
    says(c, "untrusted", "SchedulerError", "certificate")
    placed(c, "optional")


def extenders_choose_victims(c: Control) -> None:
    c.k("create", "priorityclass", "high", "--value=10")
    empty(c)
    apply(c, *[pod(f"low{i}", cpu="2", nodeName=f"n{i}") for i in (1, 2, 3)])
    victims = {"Pods": [{"UID": c.json("pod", "low2")["metadata"]["uid"]}], "NumPDBViolations": 0}
    ANSWERS["/gpu/preempt"] = {"NodeNameToMetaVictims": {"n2": victims}}
    apply(c, asking("urgent", "gpu", priorityClassName="high"))
    expect(placed(c, "urgent") == "n2" and ASKED["/gpu/preempt"]["NodeNameToMetaVictims"]["n2"] == victims, ASKED)
    c.k("get", "pod", "low1", "low3")


def volume_limits(c: Control) -> None:
    def user(name: str, claim: str) -> Any:
        return pod(name, nodeSelector={"kubernetes.io/hostname": "n1"}, volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": claim}}])

    empty(c)
    objects: list[Object] = [{"apiVersion": "storage.k8s.io/v1", "kind": "CSINode", "metadata": {"name": "n1"},
                              "spec": {"drivers": [{"name": "disk.example.com", "nodeID": "1", "allocatable": {"count": 1}}]}}]
    for name, driver in (("a", "disk"), ("b", "disk"), ("c", "other")):
        head, both = {"apiVersion": "v1", "metadata": {"name": name}}, {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
        objects += [{**head, "kind": "PersistentVolume", "spec": {
                        **both, "capacity": {"storage": "1Gi"}, "csi": {"driver": f"{driver}.example.com", "volumeHandle": name}}},
                    {**head, "kind": "PersistentVolumeClaim", "spec": {**both, "volumeName": name, "resources": {"requests": {"storage": "1Gi"}}}}]
    apply(c, *objects, user("one", "a"), user("same", "a"), user("other", "c"))
    for name in ("one", "same", "other"):
        placed(c, name)
    apply(c, user("two", "b"))
    says(c, "two", "1 node(s) exceed max volume count")
    c.api.delete("pod", "one", "same", gracePeriodSeconds=0)
    placed(c, "two")
    apply(c, {"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": "other.example.com"},
              "spec": {"preventPodSchedulingIfMissing": True}}, user("driverless", "c"))
    says(c, "driverless", "1 other.example.com CSI driver is not installed on the node")
    c.api.patch("csinode", "n1", {"spec": {"drivers": [{"name": "other.example.com", "nodeID": "1"}]}})
    placed(c, "driverless")


if __name__ == "__main__":
    run(CONTROL, [
        ("mistakes in the scheduler's configuration are named", mistakes),
        ("each scheduler name has its own plugins and scores", profiles),
        ("a profile's constraints hold for pods that have none", default_constraints),
        ("extenders filter, score and bind", extenders_decide),
        ("an extender's failure is told on the pod, unless it is ignorable", extenders_fail),
        ("an extender chooses among the victims", extenders_choose_victims),
        ("a node takes no more volumes than its driver can attach", volume_limits),
    ])
