"""Helm Secrets, pods, and nodes that exist only as objects with heartbeats."""

import base64
import contextlib
import datetime
import random
import threading

from api_client import Api, ApiError, Object
from waiting import NOT_YET


def now() -> str:
    return datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def helm_secret(seed: int, index: int, revision: int = 1) -> Object:
    """Of 50 to 700 KB, the same for each revision. Small ones are more common."""
    size = int(50_000 * 14 ** random.Random(f"{seed} secret {index}").random())
    content = random.Random(f"{seed} secret {index} {revision}").randbytes(size)
    return {"apiVersion": "v1", "kind": "Secret", "type": "helm.sh/release.v1", "data": {"release": base64.b64encode(content).decode()},
            "metadata": {"name": f"sh.helm.release.v1.app{index}.v1", "labels": {"owner": "helm", "name": f"app{index}"}}}


def pod_template(app: str, tag: str = "1.0") -> Object:
    containers = [{"name": name, "image": f"registry.example.com/{name}:{tag}", "ports": [{"name": name, "containerPort": port}],
                   "env": [{"name": f"SETTING_{i}", "value": f"value-{i}"} for i in range(8)],
                   "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": "256Mi"}},
                   "readinessProbe": {"httpGet": {"path": "/ready", "port": port}}, "volumeMounts": [{"name": "tmp", "mountPath": "/tmp"}],
                   "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}}
                  for name, port in (("app", 8080), ("proxy", 9090))]
    return {"metadata": {"labels": {"app": app, "team": "shop"}},
            "spec": {"containers": containers, "volumes": [{"name": "tmp", "emptyDir": {}}], "terminationGracePeriodSeconds": 0}}


class SimulatedNodes:
    def __init__(self, api: Api, count: int) -> None:
        self.api, self.names = api, [f"simulated-{i}" for i in range(count)]
        capacity = {"cpu": "16", "memory": "64Gi", "pods": "110"}
        for name in self.names:
            api.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}},
                        "status": {"capacity": capacity, "allocatable": capacity, "conditions": [self.ready()]}})
        self.stopped = threading.Event()
        threading.Thread(target=self.send_heartbeats, daemon=True).start()

    @staticmethod
    def ready() -> Object:
        return {"type": "Ready", "status": "True", "lastHeartbeatTime": now()}

    def send_heartbeats(self) -> None:
        def send(name: str) -> None:
            with contextlib.suppress(*NOT_YET):  # as for a kubelet, the server may be down
                self.api.patch("nodes", f"{name}/status", {"status": {"conditions": [self.ready()]}}, type="strategic")
        while not self.stopped.wait(10):
            for name in self.names:
                threading.Thread(target=send, args=(name,), daemon=True).start()

    def start_pod(self, pod: Object) -> None:
        containers = [{"name": c["name"], "image": c["image"], "imageID": "", "restartCount": 0, "ready": True,
                       "state": {"running": {"startedAt": now()}}} for c in pod["spec"]["containers"]]
        status = {"phase": "Running", "startTime": now(), "containerStatuses": containers,
                  "conditions": [{"type": kind, "status": "True", "lastTransitionTime": now()} for kind in ("Ready", "ContainersReady")]}
        try:
            self.api.patch("pods", pod["metadata"]["name"] + "/status", {"status": status}, pod["metadata"]["namespace"], "strategic")
        except ApiError as e:
            if e.status != 404:
                raise
