#!/usr/bin/env python3
"""ResourceClaims from template to release. Nodes and their drivers' slices are only objects."""

import json
import os
import sys
from typing import Any

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
from control import Control, expect, run  # noqa: E402
from scheduler_test import node, pod  # noqa: E402
from waiting import retry  # noqa: E402

Object = dict[str, Any]
DRIVER = "gpu.example.com"
PODS = "/api/v1/namespaces/default/pods"
CLAIMS = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"


def create(c: Control, *objects: Object) -> None:
    for item in objects:
        c.api.create(item)


def get(c: Control, path: str) -> Any:
    return json.loads(c.request("GET", path)[2])


def thing(kind: str, name: str, **spec: Any) -> Object:
    return {"apiVersion": "resource.k8s.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def gpu(name: str, numa: int, memory: str = "8Gi", **more: Any) -> Object:
    attributes = {"id": {"string": name}, "numa": {"int": numa}, "firmware": {"version": f"1.{numa}.0"}}
    return {"name": name, "attributes": attributes, "capacity": {"memory": {"value": memory}}, **more}


def offer(on: str, generation: int, *devices: Object) -> Object:
    return thing("ResourceSlice", f"{on}-{generation}", driver=DRIVER, nodeName=on, devices=devices,
                 pool={"name": on, "generation": generation, "resourceSliceCount": 1})


def ask(expression: str = "true", **more: Any) -> Object:
    selector = {"cel": {"expression": f"cel.bind(a, device.attributes['{DRIVER}'], {expression})"}}
    return {"deviceClassName": "gpu", "selectors": [selector], **more}


def wants(request: Object, **more: Any) -> Object:
    return {"requests": [{"name": "r", **(request if "firstAvailable" in request else {"exactly": request})}], **more}


def user(name: str, claim: str) -> Object:
    return pod(name, resourceClaims=[{"name": "g", "resourceClaimName": claim}])


def claimed(name: str, request: Object, **more: Any) -> list[Object]:
    return [thing("ResourceClaim", name, devices=wants(request, **more)), user(name, name)]


def says(c: Control, path: str, words: str) -> None:
    def said() -> None:
        text = str(get(c, path))
        expect(words in text, f"no {words} in {path}: {text[-600:]}")
    retry(said)


def devices_of(claim: Object) -> list[str]:
    return [r["device"] for r in claim["status"].get("allocation", {}).get("devices", {}).get("results", [])]


def given(c: Control, name: str, on: str, *devices: str) -> None:
    says(c, f"{PODS}/{name}", f"'nodeName': '{on}'")
    claim = get(c, f"{CLAIMS}/{name}")
    expect(devices_of(claim) == list(devices), claim["status"])


def clear(c: Control) -> None:
    c.request("DELETE", CLAIMS)
    c.request("DELETE", PODS + "?gracePeriodSeconds=0")
    says(c, CLAIMS, "'items': []")


def templates(c: Control) -> None:
    c.start()
    node(c, "n1")
    node(c, "n2")
    says(c, "/api/v1/namespaces/default/serviceaccounts", "'name': 'default'")
    create(c, thing("DeviceClass", "gpu", selectors=[{"cel": {"expression": f"device.driver == '{DRIVER}'"}}],
                    config=[{"opaque": {"driver": DRIVER, "parameters": {"fan": 1}}}]),
           offer("n1", 1, gpu("outdated", 0)), offer("n1", 2, gpu("a", 0), gpu("b", 1), gpu("c", 1)),
           offer("n2", 1, gpu("big", 2, "80Gi"), gpu("many", 3, allowMultipleAllocations=True),
                 gpu("hot", 4, taints=[{"key": "hot", "effect": "NoSchedule"}])),
           *[pod(f"p{i}", resourceClaims=[{"name": "g", "resourceClaimTemplateName": "one"}]) for i in range(5)])
    says(c, "/api/v1/events", 'resource claim template "one": not found')
    expect("FailedScheduling" not in str(get(c, "/api/v1/events")), "a pod was tried before it had its claim")
    create(c, thing("ResourceClaimTemplate", "one", spec={"devices": wants(ask())}))

    def settled(bound: int, claims: int) -> str:
        names = [p["metadata"]["name"] for p in get(c, PODS)["items"] if p["spec"].get("nodeName")]
        taken = [devices_of(claim) for claim in get(c, CLAIMS)["items"]]
        expect((len(names), len(taken), sorted(sum(taken, []))) == (bound, claims, ["a", "b", "big", "c"]), (names, taken))
        return names[0]
    first = retry(lambda: settled(4, 5))
    c.api.patch("pod", f"{first}/status", {"status": {"phase": "Succeeded"}}, type="strategic")
    retry(lambda: settled(5, 4))
    clear(c)


def choices(c: Control) -> None:
    large = f"device.capacity['{DRIVER}'].memory.isGreaterThan(quantity('9Gi')) && !has(device.attributes['other.io'].x)"
    create(c, *claimed("pair", ask(count=2), constraints=[{"matchAttribute": DRIVER + "/numa"}]), user("guest", "pair"),
           *claimed("second", {"firstAvailable": [ask(count=9, name="lots"), ask(large, name="large")]}))
    given(c, "pair", "n1", "b", "c")
    says(c, PODS + "/guest", "'nodeName': 'n1'")
    given(c, "second", "n2", "big")
    says(c, CLAIMS + "/second", "'requests': ['r/large']")
    create(c, *claimed("all", ask("a.firmware.isLessThan(semver('1.2.0'))", allocationMode="All")))
    says(c, PODS + "/all", "2 cannot allocate all claims")
    c.api.delete("pod", "pair", "guest")
    given(c, "all", "n1", "a", "b", "c")
    retry(lambda: expect(not get(c, CLAIMS + "/pair")["metadata"].get("finalizers"), "its finalizer stays"))
    clear(c)


def reserved_elsewhere(c: Control) -> None:
    """The state after a failed binding: reserved for the pod, on a node that it cannot use."""
    claim, waiting = claimed("moved", ask())
    waiting["spec"]["schedulingGates"] = [{"name": "wait"}]
    create(c, claim, waiting)
    gone = {"nodeSelectorTerms": [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["gone"]}]}]}
    status = {"reservedFor": [{"resource": "pods", "name": "moved", "uid": get(c, PODS + "/moved")["metadata"]["uid"]}],
              "allocation": {"nodeSelector": gone,
                             "devices": {"results": [{"request": "r", "driver": DRIVER, "pool": "gone", "device": "x"}]}}}
    c.api.patch("resourceclaim", "moved/status", {"status": status})
    c.api.patch("pod", "moved", {"spec": {"schedulingGates": None}})
    says(c, PODS + "/moved", "'nodeName': 'n")
    expect(devices_of(get(c, CLAIMS + "/moved")) in (["a"], ["big"]), get(c, CLAIMS + "/moved"))
    clear(c)


def only_configuration(c: Control) -> None:
    config = [{"opaque": {"driver": DRIVER, "parameters": {"fan": 2}}}]
    create(c, thing("ResourceClaim", "plain", devices={"config": config}), user("plain", "plain"))
    says(c, CLAIMS + "/plain", "'source': 'FromClaim'")
    clear(c)


def refusals(c: Control) -> None:
    cases = {"device class tpu does not exist": ask(deviceClassName="tpu"),
             "CEL runtime error: no such key: colour": ask("a.colour == 'red'"),
             "allowMultipleAllocations are not supported": ask("a.id == 'many'"),
             "a device has an untolerated taint": ask("a.id == 'hot'"),
             "at most 32 devices": ask(count=33)}
    create(c, user("lost", "none"), *[o for i, request in enumerate(cases.values()) for o in claimed(f"r{i}", request)])
    for words in (*cases, 'resourceclaim "none" not found'):
        says(c, "/api/v1/events?fieldSelector=reason%3DFailedScheduling", words)
    clear(c)


def taints(c: Control) -> None:
    rule = "/apis/resource.k8s.io/v1/devicetaintrules/repair"
    briefly = {"key": "repair", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 1}
    create(c, *claimed("tough", ask("a.id == 'hot'", tolerations=[briefly, {"operator": "Exists"}])),
           *claimed("brief", ask("a.id == 'big'", tolerations=[briefly])), *claimed("apart", ask("a.id == 'a'")),
           thing("DeviceTaintRule", "repair", deviceSelector={"pool": "n2"}, taint={"key": "repair", "effect": "None"}))
    given(c, "tough", "n2", "hot")
    given(c, "brief", "n2", "big")
    says(c, rule, "1 pod(s) would be evicted")
    c.api.patch("devicetaintrule", "repair", {"spec": {"taint": {"effect": "NoExecute"}}})
    says(c, PODS + "/brief", "NotFound")
    says(c, rule, "Completed")
    given(c, "apart", "n1", "a")
    create(c, offer("n1", 3, gpu("a", 0, taints=[{"key": "broken", "effect": "NoExecute"}])))
    says(c, PODS + "/apart", "NotFound")
    given(c, "tough", "n2", "hot")


if __name__ == "__main__":
    run(Control(), [
        ("each pod gets a claim and a device of its own, which the next gets when it has ended", templates),
        ("selectors, constraints, alternatives, all devices, and a shared claim", choices),
        ("a claim that holds its pod to an unusable node is allocated again", reserved_elsewhere),
        ("a claim without requests keeps its configuration", only_configuration),
        ("a pod's event says what stands in the way", refusals),
        ("taints of slices and rules evict who does not tolerate them", taints),
    ])
