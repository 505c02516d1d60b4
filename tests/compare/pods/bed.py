"""A cluster of a Keelson node and upstream's worker, with a registry and a server for HTTP hooks and probes."""

import atexit
import hashlib
import json
import subprocess
import tarfile
import threading
import time
from pathlib import Path
from typing import Any, Callable

import host_node
import hosts
import layers
import pods
import registries
import upstream_worker
from api_client import Object

ADDRESS = f"{hosts.NETWORK}.1"
NODES = "node1", upstream_worker.NAME
POLL_SECONDS = 1
CONFIG = 'registries: [{host: "*", plain_http: true}]\n'
HOST_FILES = {"hosts": "127.0.0.1 localhost\n192.0.2.7 nas\n", "resolv.conf": "nameserver 127.0.0.1\n"}
TOOLS = "awk", "grep", "head", "id", "mknod", "sed", "seq", "sleep", "stat", "tr"


def app_layer() -> bytes:
    directory = {"type": tarfile.DIRTYPE}
    return layers.tar({
        "bin": directory, "etc": directory, **{f"bin/{name}": layers.link("busybox") for name in TOOLS},
        **{f"bin/{name}": Path(__file__).with_name(f"{name}.sh").read_bytes() for name in ("app", "view")},
        "etc/passwd": b"root:x:0:0::/root:/bin/sh\nweb:x:1001:1002::/home/web:/bin/sh\n",
        "etc/group": b"root:x:0:\nwheel:x:10:root\nwebs:x:1002:\nextra:x:2000:web\nmore:x:2001:web\n",
        "tmp": {**directory, "mode": 0o1777}, "empty": {**directory, "uid": 1001, "mode": 0o750},
        "data": {**directory, "uid": 1001, "gid": 1002}, "data/file": b"text"})


class Bed:
    def __init__(self, h: hosts.Hosts) -> None:
        for name, text in HOST_FILES.items():
            Path(h.dir, name).write_text(text)
            subprocess.run(["mount", "--bind", f"{h.dir}/{name}", f"/etc/{name}"], check=True)
        self.directory = Path(h.dir, upstream_worker.NAME)  # both nodes can write to it
        self.directory.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", self.directory], check=True)  # containerd syncs often
        atexit.register(host_node.remove_data, h.dir)
        pods.boot(h)
        self.api, self.registry = h.api(), layers.Registry(ADDRESS)
        self._layers = [layers.busybox(), app_layer()]
        self._images: dict[str, str] = {}
        self._pods: dict[str, Object] = {}
        self._listed, self._lock = 0.0, threading.Lock()
        host, pause = self.registry.host, self.image({"Cmd": ["/bin/sleep", "86400"]})
        worker = upstream_worker.Worker(h, f'sandbox_image = "{pause}"\n'
                                           f'registry = {{mirrors = {{"{host}" = {{endpoint = ["http://{host}"]}}}}}}\n')
        worker.run(f"mount --bind {h.dir}/hosts /etc/hosts")
        worker.join()
        self.handlers: dict[str, Callable[[str, str], bool]] = {}  # by pod; they get the names of the container and the handler
        self.port = registries.Server(self._respond, address=ADDRESS).port
        files = {"a": "one", "b": "two", "passwd": "web:x:1500:1500::/mounted:/bin/sh"}
        self.api.apply(pods.thing("ConfigMap", "files", data=files), pods.thing("Secret", "files", stringData=files))

    def _respond(self, request: Any) -> Any:
        _, pod, container, handler = request.path.split("/")
        return request.give(200 if self.handlers[pod](container, handler) else 500, {}, b"")

    def image(self, config: Object) -> str:
        tag = hashlib.sha256(json.dumps(config).encode()).hexdigest()[:12]
        with self._lock:
            if tag not in self._images:
                self._images[tag] = self.registry.add("app", self._layers, tag, **config)
        return self._images[tag]

    def status(self, name: str) -> Object:
        """All threads share one list request."""
        with self._lock:
            if time.monotonic() > self._listed + POLL_SECONDS:
                self._pods = {pod["metadata"]["name"]: pod["status"] for pod in self.api.list("pods")}
                self._listed = time.monotonic()
            return self._pods.get(name, {})
