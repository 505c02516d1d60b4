"""The pod of a case on one node: its manifest, and the actions that drive it."""

import itertools
import json
import os
import posixpath
import time
from pathlib import Path

from api_client import Object
from bed import ADDRESS, NODES, Bed
from cases import LONG_GRACE, Case
from surroundings import Surroundings
from untidy import HOST, POD, REGISTRY, ROOT

HOOKS = "postStart", "preStop"
STEP_VOLUME = {"name": "step", "downwardAPI": {"items": [{"path": "step", "fieldRef": {"fieldPath": "metadata.annotations['step']"}}]}}
PEER_NAME_BYTES = 200  # it cannot name the log directory of a pod with a longer one
numbers = itertools.count(10000)


class Twin:
    def __init__(self, bed: Bed, case: Case, node: str) -> None:
        self.bed, self.node, self.name = bed, node, f"pod{next(numbers)}"
        self.directory = bed.directory / self.name
        text = json.dumps(case).replace(POD, self.name).replace(HOST, f"{self.directory}/host").replace(REGISTRY, bed.registry.host)
        self.case = case = json.loads(text)
        self.pod = self.name + case.get("name", "")
        if node != NODES[0]:
            self.pod = self.pod[:PEER_NAME_BYTES]
        self.surroundings = Surroundings(bed.api, self.name, self.directory / "host", node != NODES[0])
        self.process: Path | None = None  # in /proc
        self.step = ""  # as its annotation says
        self.containers: dict[str, Case] = {f"c{i}": {"app": {}, "spec": {}, "handlers": {}, "image": {}, **c}
                                            for i, c in enumerate(case.get("containers", []))}
        self.grace = case.get("spec", {}).get("terminationGracePeriodSeconds", LONG_GRACE)
        self.volume_kinds: dict[str, str] = {}  # by the path of the first container's mount
        self.failed: set[str] = set()
        self.releases: dict[str, int] = {}

    def of_kind(self, kind: str) -> list[str]:
        return [name for name, c in self.containers.items() if c["app"].get("KIND", "") == kind]

    def journal(self) -> list[str]:
        return (self.directory / "journal").read_text().splitlines()

    def note(self, line: str) -> None:
        with open(self.directory / "journal", "a") as journal:
            print(line, file=journal)

    def _respond(self, name: str, handler: str) -> bool:
        """Like an exec handler, it waits until the container has set its traps."""
        def runs_expected() -> int:
            return 1 + (self.journal().count(f"{name} postStart") if handler == "postStart" else 0)
        while self.journal().count(f"{name} start") < runs_expected():
            time.sleep(0.2)
        if handler in HOOKS:
            self.note(f"{name} {handler}")
        if self.containers[name]["handlers"][handler] == "hang":
            time.sleep(LONG_GRACE)
        if self.containers[name]["app"].get("FAILURE") != handler or name in self.failed:
            return True
        self.failed.add(name)
        return False

    def _handler(self, name: str, handler: str, kind: str) -> Object:
        request = self.containers[name].get("request", {})
        path = request.get("path", "/@").replace("@", f"{self.name}/{name}/{handler}", 1)
        http = {"httpGet": {"host": ADDRESS, "port": self.bed.port, **request, "path": path}}
        kinds: dict[str, Object] = {
            "http": http, "hang": http, "exec": {"exec": {"command": ["/bin/app", "handler", handler]}},
            "sleep": {"sleep": {"seconds": min(1, self.grace)}},
            "tcp": {"tcpSocket": {"host": ADDRESS, "port": self.bed.port}}, "refused": {"tcpSocket": {"host": ADDRESS, "port": 9}}}
        timing = {"periodSeconds": 5 if kind == "exec" else 2, "timeoutSeconds": 60, "failureThreshold": 1}
        return kinds[kind] if handler in HOOKS else kinds[kind] | timing

    def _container(self, name: str, volumes: list[Object]) -> Object:
        c = self.containers[name]
        variables = {"NAME": name, "MESSAGE_PATH": c["spec"].get("terminationMessagePath", "/dev/termination-log"), **c["app"]}
        if self.grace == LONG_GRACE and name in self.of_kind(""):  # the hook of a sidecar must not wait for this container
            variables |= {"AWAIT": f"{s} preStop" for s in self.of_kind("sidecar")
                          if self.containers[s]["handlers"].get("preStop") in ("http", "exec")}
        spec: Object = {
            "name": name, "image": self.bed.image({"Cmd": ["app"], **c["image"]}), **c["spec"],
            "env": [*({"name": k, "value": str(v)} for k, v in variables.items()), *c["spec"].get("env", [])],
            "volumeMounts": [{"name": "out", "mountPath": "/out"}, *c["spec"].get("volumeMounts", [])]}
        if "create" in self.case:
            spec["volumeMounts"].append({"name": "step", "mountPath": f"{ROOT}/step"})
        if c.get("private"):
            spec |= {"image": self.bed.image({}, "private/app"), "imagePullPolicy": "Always"}
        if name in self.of_kind("sidecar"):
            spec["restartPolicy"] = "Always"
        for handler, kind in c["handlers"].items():
            (spec.setdefault("lifecycle", {}) if handler in HOOKS else spec)[handler] = self._handler(name, handler, kind)
        for mount in (dict(m) for m in c.get("mounts", [])):
            volumes.append({"name": f"v{len(volumes)}", **mount.pop("volume", {})})
            spec["volumeMounts"].append({"name": volumes[-1]["name"], **mount})
        return spec

    def manifest(self) -> Object:
        """The finalizer keeps the status of a deleted pod."""
        volumes = [{"name": "out", "hostPath": {"path": str(self.directory)}}, *self.case.get("volumes", []), *[STEP_VOLUME] * ("create" in self.case)]
        metadata = {"name": self.pod, "finalizers": ["example.com/compare"], **self.case.get("metadata", {})}
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {
            "nodeName": self.node, "restartPolicy": "Never", "automountServiceAccountToken": False, "volumes": volumes,
            "terminationGracePeriodSeconds": self.grace, **self.case.get("spec", {}),
            "initContainers": [self._container(name, volumes) for name in self.containers if name not in self.of_kind("")],
            "containers": [self._container(name, volumes) for name in self.of_kind("")]}}

    def __enter__(self) -> "Twin":
        self.directory.mkdir()
        self.note("pod create")
        for name in self.containers:
            os.mkfifo(self.directory / f"{name}.release")
            self.releases[name] = os.open(self.directory / f"{name}.release", os.O_RDWR)
        for path in self.directory, *self.directory.iterdir():
            path.chmod(0o777)
        self.bed.handlers[self.name] = self._respond
        self.surroundings.enter(self.case.get("create", {}))
        spec = self.bed.api.create(self.manifest())["spec"]
        kinds = {volume.pop("name"): next(iter(volume)) for volume in spec["volumes"]}
        self.volume_kinds = {posixpath.normpath("/" + mount["mountPath"].lstrip("/")): kinds[mount["name"]]
                             for mount in spec["containers"][0]["volumeMounts"]}
        return self

    def act(self, action: str) -> None:
        api, first = self.bed.api, self.of_kind("")[0]
        self.note(f"pod {action}")
        if action == "changeImage":
            image = self.bed.image({"Cmd": ["app", "changed"]})
            api.patch("pod", self.pod, {"spec": {"containers": [{"name": first, "image": image}]}}, type="strategic")
        elif action == "change":
            self.step, metadata = action, self.case[action].get("metadata", {})
            api.patch("pod", self.pod, {"metadata": {**metadata, "annotations": {**metadata.get("annotations", {}), "step": self.step}}})
        elif action in ("exit", "restart"):
            for name in self.of_kind(""):
                os.write(self.releases[name], b"\n")
        else:
            (self.directory / "ending").touch()
            if action == "deadline":
                api.patch("pod", self.pod, {"spec": {"activeDeadlineSeconds": 1}})
            else:
                api.delete("pod", self.pod, wait=False)

    def nudge(self) -> None:
        """Upstream's kubelet can miss a change when the pod is annotated, and then takes a minute."""
        self.bed.api.patch("pod", self.pod, {"metadata": {"annotations": {"nudge": str(time.monotonic())}}})

    def __exit__(self, *_: object) -> None:
        self.bed.api.delete("pod", self.pod, wait=False, gracePeriodSeconds=1)
        self.bed.api.patch("pod", self.pod, {"metadata": {"finalizers": None}})
        self.surroundings.remove_objects()
        for fd in self.releases.values():
            os.close(fd)
