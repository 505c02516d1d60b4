"""Nodes without containers for a control plane under test: they say that the pods bound to them run, and
let go of those that are deleted. A pod whose first image ends in `:broken` never gets ready; one that ends
in `:done` succeeds. What a test itself writes into a pod's status stays."""

import datetime
import http.client
import json
import threading
import time

from waiting import DEADLINE

STRATEGIC = "application/strategic-merge-patch+json"


def now():
    return datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")


class Hollow:
    def __init__(self, control, nodes=3):
        self.control = control
        self.ended = threading.Event()
        self.slow = set()  # names of pods that take their time to go
        self.nodes, self.beat = [], 0
        for i in range(nodes):
            self.add_node(f"n{i + 1}")
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def stop(self):
        self.ended.set()
        self.thread.join(DEADLINE)

    def send(self, method, path, body, kind="application/json"):
        self.control.request(method, path, json.dumps(body), content_type=kind)

    def add_node(self, name, labels=None, taints=None):
        room = {"cpu": "64", "memory": "256Gi", "pods": "500", "ephemeral-storage": "1Ti"}
        body = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, **(labels or {})},
                                                                   "annotations": {"machine.keelson.dev/volumes": "/volumes"}},
                "spec": {"taints": taints or []},
                "status": {"capacity": room, "allocatable": room,
                           "conditions": [{"type": "Ready", "status": "True", "reason": "KubeletReady", "lastHeartbeatTime": now(), "lastTransitionTime": now()}]}}
        self.control.api.create(body)
        self.nodes.append(name)

    def heartbeat(self):
        if time.monotonic() < self.beat:
            return
        self.beat = time.monotonic() + 10
        for name in list(self.nodes):
            self.send("PATCH", f"/api/v1/nodes/{name}/status", {"status": {"conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": now()}]}}, STRATEGIC)

    def step(self, connection):
        """Each watch begins with all pods, and so with those that are no longer slow."""
        self.heartbeat()
        connection.request("GET", "/api/v1/pods?watch=1&timeoutSeconds=1")
        for line in connection.getresponse():
            pod = json.loads(line)["object"]
            meta, status = pod["metadata"], pod.get("status", {})
            path = f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}"
            if not pod["spec"].get("nodeName"):
                continue
            if meta.get("deletionTimestamp"):
                if meta["name"] not in self.slow:
                    self.send("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": {"uid": meta["uid"]}})
            elif status.get("phase") == "Pending" and not status.get("startTime"):
                image = pod["spec"]["containers"][0]["image"]
                ready = "False" if image.endswith((":broken", ":done")) else "True"
                phase = "Succeeded" if image.endswith(":done") else "Pending" if image.endswith(":broken") else "Running"
                conditions = [{"type": t, "status": ready, "lastTransitionTime": now()} for t in ("Ready", "ContainersReady")]
                containers = [{"name": c["name"], "image": c["image"], "imageID": "", "restartCount": 0, "ready": ready == "True", "state": {"running": {"startedAt": now()}}} for c in pod["spec"]["containers"]]
                status = {"phase": phase, "startTime": now(), "conditions": conditions, "containerStatuses": containers}
                self.send("PATCH", path + "/status", {"metadata": {"resourceVersion": meta["resourceVersion"]}, "status": status}, STRATEGIC)

    def run(self):
        connection = http.client.HTTPSConnection("127.0.0.1", self.control.port, context=self.control.tls(), timeout=DEADLINE)
        while not self.ended.wait(0.05):
            try:
                self.step(connection)
            except (OSError, http.client.HTTPException, KeyError, ValueError):
                connection.close()  # the control plane restarts
