"""What the tests of data disks on hosts and on the appliance share."""

from typing import Any, Callable

import pods
from api_client import Api
from pods import Object, same, until
from waiting import DEADLINE

PAGE = "docs/storage/data-disks.md"


class Node:
    """node1."""

    def __init__(self, api: Api, seconds: int = DEADLINE) -> None:
        self.api, self.seconds = api, seconds

    def until(self, read: Callable[[], Any], good: Callable[[Any], Any]) -> Any:
        return until(read, good, self.seconds)

    def get(self, resource: str, name: str) -> Object:
        return self.api.get(resource, name)

    def apply(self, *objects: Object) -> None:
        self.api.apply(*objects)

    def disks(self) -> dict[str, Object]:
        return {d["name"]: d for d in self.get("nodemachine", "node1").get("status", {}).get("dataDisks", [])}

    def wait_disk(self, name: str, phase: str, message: str = "") -> Object:
        return dict(self.until(lambda: self.disks().get(name, {}), lambda d: d.get("phase") == phase and message in d.get("message", "")))

    def wait_event(self, name: str, text: str) -> None:
        self.until(lambda: pods.events(self.api, name), lambda said: text in said)

    def start(self, name: str, claim: str, size: str = "") -> None:
        """A pod with the claim at /v. With a size, the claim too."""
        if size:
            self.apply(pods.thing("PersistentVolumeClaim", claim, spec={
                "storageClassName": "bulk", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}))
        self.apply(pods.pod(name, volume={"persistentVolumeClaim": {"claimName": claim}}, nodeName=""))

    def wait_running(self, name: str) -> None:
        self.until(lambda: self.get("pod", name)["status"], lambda status: status["phase"] == "Running")

    def wait_failed_mount(self, name: str, text: str) -> None:
        self.wait_event(name, text)
        same(self.get("pod", name)["status"]["phase"], "Pending")

    def run(self, pod: str, script: str) -> str:
        return pods.inside(self.api, pod, script)

    def volume(self, claim: str) -> Object:
        return self.get("pv", self.get("pvc", claim)["spec"]["volumeName"])

    def expand(self, claim: str, size: str) -> None:
        self.api.patch("pvc", claim, {"spec": {"resources": {"requests": {"storage": size}}}})

    def metric(self, name: str, claim: str) -> int:
        start = f'kubelet_volume_stats_{name}{{namespace="default",persistentvolumeclaim="{claim}"}} '
        lines = self.api.text("/api/v1/nodes/node1/proxy/metrics").splitlines()
        return next((int(float(line.split()[-1])) for line in lines if line.startswith(start)), -1)
