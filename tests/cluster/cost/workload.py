"""Takes the objects of a scene through every verb, and counts what that costs each process."""

import dataclasses
import json
import re
from collections import Counter, defaultdict
from typing import Sequence

import host_node
from api_client import TABLE, Object
from counters import Counters, Stack
from fields import Field
from scenes import CUSTOM, DRY_RUN, FIXTURES, USER, Scene
from waiting import DEADLINE, until

MERGE, PROTOBUF = "merge-patch+json", "vnd.kubernetes.protobuf"
Site = tuple[str, int]  # a process, and a return address in it or one of these:
ALL_STEPS, PEAK_BYTES = 0, -1


@dataclasses.dataclass
class Cost:
    input_bytes: int
    refusal: str
    counts: Counter[Site]  # for an address, the steps below that call
    stacks: dict[str, dict[Stack, int]]


def encode(value: object) -> str:
    return json.dumps(value, separators=(",", ":"), check_circular=False)


def build(scene: Scene, fields: Sequence[Field], size: int, divisor: int = 1, changed: bool = False) -> list[Object]:
    """changed: half of the elements are new, and the order is reversed."""
    objects = json.loads(json.dumps(scene.objects))
    for field in sorted(fields, key=lambda f: -f.path.count(".")):
        n = max(min(size, field.limit) // divisor, 1)
        field.grow(objects[field.target], range(n + n // 2, n // 2, -1) if changed else range(n))
    return list(objects.values())


class Workload:
    def __init__(self, node: host_node.HostNode) -> None:
        self.api = node.api
        node.load_images()
        self.api.apply(*FIXTURES)
        self.api.wait_condition("pod", "web")
        self.counters = Counters(node.binary, until(node.roles, lambda roles: "ingress" in roles))

    def path(self, item: Object, named: bool = True) -> str:
        resource = CUSTOM if item["kind"] == "It" else self.api.resource(f"{item['apiVersion']}/{item['kind']}")
        return resource.path("default", item["metadata"]["name"] if named else "")

    def send(self, method: str, path: str, body: object = None, media_type: str = "json", user: str = "") -> str:
        """The reason, if it is refused."""
        data = body if body is None or isinstance(body, (str, bytes)) else encode(body)
        status, _, reply = self.api.request(method, path, data, 5 * DEADLINE, Content_Type=f"application/{media_type}",
                                            **({"Impersonate_User": user} if user else {}))
        if status < 300:
            return ""
        message = reply[:20000].decode(errors="replace").partition('"message":')[2].partition(',"reason"')[0]
        return f"{status} " + re.sub("a{20,}", "a...", message)[:300]

    @staticmethod
    def is_stored(item: Object) -> bool:
        return bool(item["metadata"]["name"]) and item["kind"] not in DRY_RUN

    def write_subresources(self, item: Object) -> str:
        refusal = ""
        if "status" in item:
            refusal = self.send("PATCH", self.path(item) + "/status", {"status": item["status"]}, MERGE)
        if added := item.get("spec", {}).get("ephemeralContainers"):
            refusal = refusal or self.send("PATCH", self.path(item) + "/ephemeralcontainers", {"spec": {"ephemeralContainers": added}}, MERGE)
        return refusal

    def create(self, item: Object, dry_run: bool = False) -> str:
        dry_run = dry_run or not self.is_stored(item)
        body = {**item, "spec": {k: v for k, v in item["spec"].items() if k != "ephemeralContainers"}} if "spec" in item else item
        return self.send("POST", self.path(item, False) + "?dryRun=All" * dry_run, body) or ("" if dry_run else self.write_subresources(item))

    def change(self, item: Object, changed: Object) -> None:
        """Many fields are immutable, so these may be refused."""
        path, text = self.path(item), encode(changed)
        self.api.request("GET", path, Accept=TABLE)
        self.send("PUT", path + "?dryRun=All", self.api.request("GET", path, Accept=f"application/{PROTOBUF}")[2], PROTOBUF)
        self.send("PATCH", path + "?fieldManager=other&force=true", item, "apply-patch+yaml")
        self.send("PATCH", path + "?fieldManager=third&dryRun=All", "# YAML\n" + json.dumps(changed), "apply-patch+yaml")
        self.send("PATCH", path + "?fieldManager=other&force=true&dryRun=All", text, "apply-patch+yaml")
        self.send("PATCH", path + "?dryRun=All", text, "strategic-merge-patch+json")
        self.send("PUT", path + "?dryRun=All", text, user=USER if item["kind"] in ("Role", "RoleBinding") else "")
        self.send("PATCH", path, text, MERGE)
        self.write_subresources(changed)

    def delete(self, objects: list[Object]) -> None:
        def gone(item: Object) -> bool:
            path = self.path(item)
            if "finalizers" in item["metadata"]:
                self.send("PATCH", path, [{"op": "remove", "path": "/metadata/finalizers"}], "json-patch+json")
            if self.send("DELETE", path, {"gracePeriodSeconds": 0, "propagationPolicy": "Background"}).startswith("404"):
                return True
            if item["kind"] == "Namespace":
                self.send("PUT", path + "/finalize", {"metadata": {"name": item["metadata"]["name"]}})
            if item["kind"] != "CustomResourceDefinition" and self.send("PATCH", path, {"metadata": {"finalizers": None}}, MERGE).startswith("404"):
                return True
            return self.send("GET", path).startswith("404")
        for item in filter(self.is_stored, reversed(objects)):
            until(lambda: gone(item), what=f"the deletion of the {item['kind']}")
            if item["kind"] == "StatefulSet":
                self.send("DELETE", "/api/v1/namespaces/default/persistentvolumeclaims")

    def refusal(self, scene: Scene, fields: Sequence[Field], size: int) -> str:
        objects = build(scene, fields, size)
        if len(objects) == 1 and not any(re.match("status|spec.ephemeralC", f.path) for f in fields):
            return self.create(objects[0], dry_run=True)
        refusals = [self.create(item) for item in objects]
        self.delete(objects)
        return max(refusals)

    def stored_bytes(self) -> int:
        self.api.text("/api/v1/componentstatuses")  # calls store_stats; /metrics would cost more than most measurements
        return self.counters.processes["control"].stored_bytes()

    def measure_stored(self, scene: Scene, fields: Sequence[Field], size: int, divisor: int = 1) -> tuple[int, int]:
        """The bytes of the input, and those that it and the objects derived from it add to the store."""
        objects, before = build(scene, fields, size, divisor), self.stored_bytes()
        for item in objects:
            self.create(item)
        self.counters.wait_idle(scene.idle_seconds)
        added = self.stored_bytes() - before
        self.delete(objects)
        self.counters.wait_idle(scene.idle_seconds)
        return len(encode(objects)), added

    def measure(self, scene: Scene, fields: Sequence[Field], size: int, divisor: int = 1, create_only: bool = False) -> Cost:
        objects, processes = build(scene, fields, size, divisor), self.counters.processes
        self.counters.wait_idle(0.002)
        cost = Cost(len(encode(objects)), "", Counter(), {})
        for process in processes.values():
            process.reset()
        try:
            cost.refusal = max([self.create(item) for item in objects])
            if not (cost.refusal or create_only):
                self.counters.wait_idle(scene.idle_seconds)
                scene.traffic(self.api)
                self.api.request("GET", "/metrics/state?labels=*&resources=" + ",".join(self.path(item, False).split("/")[-1] for item in objects))
                for item, changed in zip(objects, build(scene, fields, size, divisor, changed=True)):
                    if self.is_stored(item):
                        self.change(item, changed)
                self.counters.wait_idle(scene.idle_seconds)
        finally:
            self.delete(objects)
        self.counters.wait_idle(0.002 if cost.refusal else scene.idle_seconds)
        for role, process in processes.items():
            cost.counts[role, PEAK_BYTES] = process.peak_bytes()
            cost.stacks[role] = process.stacks()
            by_address: dict[int, int] = defaultdict(int)
            for stack, steps in cost.stacks[role].items():
                for address in {ALL_STEPS, *stack}:
                    by_address[address] += steps
            cost.counts.update({(role, address): steps for address, steps in by_address.items()})
        return cost
