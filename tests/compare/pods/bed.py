"""A cluster of a Keelson node and upstream's worker, with a registry and a server for HTTP hooks and probes."""

import atexit
import contextlib
import hashlib
import http.client
import json
import re
import subprocess
import tarfile
import threading
from pathlib import Path
from typing import Any, Callable

import host_node
import hosts
import layers
import pods
import registries
import upstream_worker
from api_client import Object
from untidy import PASSWORD, USER, encode

ADDRESS = f"{hosts.NETWORK}.1"
NODES = "node1", upstream_worker.NAME
POLL_SECONDS = 1
WATCH_SECONDS = 1800
OBSTACLES = "FailedMount", "FailedCreatePodSandBox"
CONFIG = 'registries: [{host: "*", plain_http: true}]\n'
HOST_FILES = {"hosts": f"127.0.0.1 localhost\n192.0.2.7 nas\n{ADDRESS} bed.test\n", "resolv.conf": f"nameserver {ADDRESS}\nsearch host.test example.test.\noptions ndots:1 rotate\n"}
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


def waits_for(status: Object) -> str:
    return "".join(c["state"].get("waiting", {}).get("reason", "") for c in status.get("containerStatuses", []))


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
        self._obstacles: dict[str, set[str]] = {}
        self._lock = threading.Lock()
        self.registry.rule = self._refuse_login
        for resource, take in ("pods?", self._take_pod), ("events?fieldSelector=type%3DWarning&", self._take_warning):
            threading.Thread(target=self._watch, args=(resource, take), daemon=True).start()
        host, pause = self.registry.host, self.image({"Cmd": ["/bin/sleep", "86400"]})
        worker = upstream_worker.Worker(h, f'sandbox_image = "{pause}"\n'
                                           f'registry = {{mirrors = {{"{host}" = {{endpoint = ["http://{host}"]}}}}}}\n')
        worker.run("; ".join(f"mount --bind {h.dir}/{name} /etc/{name}" for name in HOST_FILES))
        worker.join()
        self.handlers: dict[str, Callable[[str, str], bool]] = {}  # by pod; they get the names of the container and the handler
        self.requests: dict[str, str] = {}  # the last one, by pod
        self.port = registries.Server(self._respond, address=ADDRESS).port
        files = {"a": "one", "b": "two", "passwd": "web:x:1500:1500::/mounted:/bin/sh"}
        self.api.apply(pods.thing("ConfigMap", "files", data=files), pods.thing("Secret", "files", stringData=files))

    def _respond(self, request: Any) -> Any:
        pod, container, handler = re.findall(r"\w+", request.path)[:3]
        headers = sorted(request.headers.items(), key=lambda header: header[0])
        self.requests[pod] = re.sub(r"kube-probe/[\d.]+", "kube-probe", f"{request.requestline} {headers}")
        return request.give(200 if self.handlers[pod](container, handler) else 500, {}, b"")

    def _refuse_login(self, request: Any) -> bool:
        wrong = request.path.startswith("/v2/private/") and request.headers.get("Authorization") != "Basic " + encode(f"{USER}:{PASSWORD}")
        return bool(wrong and request.give(401, {"WWW-Authenticate": 'Basic realm="test"'}, b""))

    def image(self, config: Object, repository: str = "app") -> str:
        tag = hashlib.sha256(json.dumps([repository, config]).encode()).hexdigest()[:12]
        with self._lock:
            if tag not in self._images:
                self._images[tag] = self.registry.add(repository, self._layers, tag, **config)
        return self._images[tag]

    def _watch(self, resource: str, take: Callable[[Object], None]) -> None:
        """Until the cluster is taken down."""
        with contextlib.suppress(ConnectionRefusedError):
            while True:
                with contextlib.suppress(ConnectionResetError, http.client.IncompleteRead), contextlib.closing(self.api.connect(WATCH_SECONDS * 2)) as c:
                    c.request("GET", f"/api/v1/namespaces/default/{resource}watch=1&timeoutSeconds={WATCH_SECONDS}")
                    for event in map(json.loads, c.getresponse()):
                        if event["type"] in ("ADDED", "MODIFIED"):
                            take(event["object"])

    def _take_pod(self, pod: Object) -> None:
        """If upstream cannot create a container again, it reports the cause and a back-off in turn."""
        name = pod["metadata"]["name"]
        if not (waits_for(pod["status"]) == "CrashLoopBackOff" and waits_for(self.status(name)).startswith(("Create", "ErrImage", "ImagePull"))):
            self._pods[name] = pod["status"]

    def _take_warning(self, event: Object) -> None:
        if event["reason"] in OBSTACLES and not re.search("failed to sync .* cache|no relationship found", event["message"]):
            name = event["involvedObject"]["name"]
            self._obstacles[name] = self.obstacles(name) | {f"{event['reason']}: {event['message']}"}

    def status(self, name: str) -> Object:
        return self._pods.get(name, {})

    def obstacles(self, name: str) -> set[str]:
        """What has kept the pod from starting, apart from a slow API server."""
        return self._obstacles.get(name, set())
