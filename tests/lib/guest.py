"""One booted node with an inspector on it, as the modules of tests/boot/containers get it."""
import json
import os
import subprocess
from typing import Any

import cluster
import mischief
import pods
from pods import Object


class Guest(cluster.Cluster):
    def __init__(self, name: str = "test-containers") -> None:
        super().__init__(os.path.join(cluster.BUILD, name), options=["--direct"])
        self.settings: Object = {"pods": {}}  # of keelson.yaml
        self.registries: list[Object] = []  # more entries of its list

    @property
    def image(self) -> str:
        return f"{self.registry}/busybox:latest"

    def up(self) -> None:
        self.config = "".join([*(f"  - {json.dumps(entry)}\n" for entry in self.registries),
                               *(f"{key}: {json.dumps(value)}\n" for key, value in self.settings.items())])
        # In one thread, two processors do not meet the emulator's fault that docs/internals/hacking.md tells of.
        os.environ.update(SMP="2,sockets=2", NUMA="1", ACCEL="tcg,thread=single")
        super().up()
        self.apply(self.pod("inspector", **pods.INSPECTOR))
        self.wait_ready("inspector")
        subprocess.run(self.kubectl_argv("node1", "exec", "-i", "inspector", "--", "sh", "-c", mischief.INSTALL),
                       input=mischief.program(), check=True, timeout=120)

    def get(self, resource: str, name: str = "") -> Object:
        return self.api().get(resource, name)

    def apply(self, *objects: Object) -> None:
        for item in objects:
            self.api().create(item)

    def pod(self, name: str, script: str = "sleep 10000", volume: Object | None = None,
            container: Object | None = None, **spec: Any) -> Object:
        """As pods.pod."""
        return pods.pod(name, script, volume, {"image": self.image, "imagePullPolicy": "IfNotPresent", **(container or {})},
                        **{"nodeName": "node1", **spec})

    def wait_ready(self, *names: str) -> None:
        pods.wait_ready(self.api(), *names)

    def wait_status(self, name: str, text: str) -> Object:
        """The pod's status, once its JSON has the text."""
        return pods.wait_status(self.api(), name, text)

    def inside(self, name: str, script: str, container: str = "") -> str:
        return pods.inside(self.api(), name, script, container)

    def host(self, script: str) -> str:
        """As root among the node's processes and links; its files are below /host."""
        return self.in_pod("inspector", script)

    def delete(self, *names: str) -> None:
        """Returns when the node has cleared them away."""
        self.api().delete("pod", *names, gracePeriodSeconds=1)
