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
EXPLICIT, IMPLICIT = "example.com/gpu", "deviceclass.resource.kubernetes.io/gpu"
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
    with open(os.path.join(c.data, "keelson.yaml"), "w") as f:
        json.dump({"scheduler": {"profiles": [{"schedulerName": "default-scheduler"}, {"schedulerName": "impatient", "pluginConfig": [
            {"name": "DynamicResources", "args": {"bindingTimeout": "2s"}}]}, *({"schedulerName": strategy, "pluginConfig": [
                {"name": "NodeResourcesFit", "args": {"scoringStrategy": {"type": strategy.title() + "Allocated", "resources": [{"name": EXPLICIT}]}}}]}
                for strategy in ("most", "least"))]}}, f)
    os.chmod(f.name, 0o644)
    c.options = ["--config", f.name]
    c.start()
    node(c, "n1")
    node(c, "n2")
    says(c, "/api/v1/namespaces/default/serviceaccounts", "'name': 'default'")
    create(c, thing("DeviceClass", "gpu", selectors=[{"cel": {"expression": f"device.driver == '{DRIVER}'"}}],
                    config=[{"opaque": {"driver": DRIVER, "parameters": {"fan": 1}}}]),
           offer("n1", 1, gpu("outdated", 0)), offer("n1", 2, gpu("a", 0), gpu("b", 1), gpu("c", 1)),
           offer("n2", 1, gpu("big", 2, "80Gi"),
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
    c.api.patch("namespace", "default", {"metadata": {"labels": {"resource.kubernetes.io/admin-access": "true"}}})
    create(c, *claimed("monitor", ask("a.id == 'a'", adminAccess=True)))
    given(c, "monitor", "n1", "a")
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
             "a device has an untolerated taint": ask("a.id == 'hot'"),
             "at most 32 devices": ask(count=33)}
    create(c, user("lost", "none"), *[o for i, request in enumerate(cases.values()) for o in claimed(f"r{i}", request)])
    for words in (*cases, 'resourceclaim "none" not found'):
        says(c, "/api/v1/events?fieldSelector=reason%3DFailedScheduling", words)
    for name, numa in ("fits-n1", "< 2"), ("fits-n2", ">= 2"):
        create(c, *claimed(name, ask(f"a.numa {numa} || a.missing")))
        says(c, f"{PODS}/{name}", "SchedulerError")
        says(c, f"{PODS}/{name}", "CEL runtime error: no such key: missing")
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


def only_pool(c: Control, *slices: Object) -> None:
    clear(c)
    c.request("DELETE", "/apis/resource.k8s.io/v1/resourceslices")
    pool = {"name": "p", "generation": 1, "resourceSliceCount": len(slices)}
    create(c, *[thing("ResourceSlice", f"s{i}", driver=DRIVER, pool=pool, **{"nodeName": "n1", **s}) for i, s in enumerate(slices)])


def results(c: Control) -> list[Object]:
    return [r for claim in get(c, CLAIMS)["items"] for r in claim["status"].get("allocation", {}).get("devices", {}).get("results", [])]


def race(c: Control, request: Object, count: int, fitting: int, reason: str) -> list[str]:
    """The pods wait for their class, so that they are all scheduled before a claim is written."""
    create(c, *[o for i in range(count) for o in claimed(f"race{i}", {**request, "deviceClassName": "race"})], thing("DeviceClass", "race"))

    def settled() -> list[str]:
        pods = [p for p in get(c, PODS)["items"] if p["metadata"]["name"].startswith("race")]
        bound = [p["metadata"]["name"] for p in pods if p["spec"].get("nodeName")]
        expect((len(bound), sum(reason in str(p["status"]) for p in pods)) == (fitting, count - fitting), [p["status"] for p in pods])
        return bound
    bound = retry(settled)
    c.api.delete("deviceclass", "race")
    return bound


def partitions(c: Control) -> None:
    def part(name: str, size: int, counter: str = "memory", **more: Any) -> Object:
        return gpu(name, size, consumesCounters=[{"counterSet": "card", "counters": {counter: {"value": f"{size}Gi"}}}], **more)
    card = {"sharedCounters": [{"name": "card", "counters": {"memory": {"value": "8Gi"}}}]}
    only_pool(c, card, {"devices": [part("whole", 8), part("left", 4), part("right", 4), part("odd", 0, "cores")]},
              {"nodeName": "n2", "devices": [part("remote", 1)]})
    create(c, *claimed("halves", ask(count=2)))
    given(c, "halves", "n1", "left", "right")
    create(c, *claimed("remote", ask("a.id == 'remote'")), *claimed("odd", ask("a.id == 'odd'")))
    says(c, PODS + "/remote", "too little is left")
    says(c, PODS + "/odd", "consumes a counter that is not in")
    c.api.delete("pod", "halves")
    given(c, "remote", "n2", "remote")
    only_pool(c, card, {"devices": [part(f"d{i}", 1) for i in range(40)]})
    create(c, *claimed("nine", ask(count=9)))
    says(c, PODS + "/nine", "in 200000 steps")
    clear(c)
    race(c, ask(count=4), 4, 2, "too little is left")
    only_pool(c, card, {"devices": [part(name, 8, allowMultipleAllocations=True) for name in "ab"]})
    race(c, ask(capacity={"requests": {"memory": "4Gi"}}), 3, 2, "too little")
    expect([r["device"] for r in results(c)] == ["a", "a"], results(c))


def shares(c: Control) -> None:
    def share(**requests: str) -> Object:
        return ask(capacity={"requests": requests})
    capacity = {"cores": {"value": "1", "requestPolicy": {"default": "100m", "validRange": {"min": "100m", "max": "700m", "step": "200m"}}},
                "queues": {"value": "99", "requestPolicy": {"default": "1", "validValues": ["1", "4"]}}, "memory": {"value": "8Gi"}}
    only_pool(c, {"devices": [gpu("nic", 0, allowMultipleAllocations=True, capacity=capacity)]})
    bound = race(c, share(cores="150m", queues="2", memory="1Gi"), 5, 3, "too little capacity")
    expect([r["consumedCapacity"] for r in results(c)] == [{"cores": "300m", "queues": "4", "memory": "1Gi"}] * 3, results(c))
    expect(len({r["shareID"] for r in results(c)}) == 3, results(c))
    twice = {"requests": [{"name": name, "exactly": share(memory=size)} for name, size in (("a", "1Gi"), ("b", "-1Gi"))]}
    create(c, *claimed("range", share(cores="701m")), *claimed("values", share(queues="5")), *claimed("everything", ask()),
           thing("ResourceClaim", "twice", devices=twice), user("twice", "twice"))
    for name, words in (("range", "requestPolicy"), ("values", "requestPolicy"), ("everything", "too little"), ("twice", "cannot allocate")):
        says(c, f"{PODS}/{name}", words)
    c.api.delete("pod", bound[0])
    given(c, "twice", "n1", "nic", "nic")
    expect(results(c)[-1]["consumedCapacity"] == {"cores": "100m", "queues": "1", "memory": "0"}, results(c))


def device_status(condition: str) -> Object:
    now = {"type": condition, "status": "True", "reason": "Cable", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"}
    return {"devices": [{"driver": DRIVER, "pool": "p", "device": "far", "conditions": [now]}]}


def binding_conditions(c: Control) -> None:
    only_pool(c, {"devices": [gpu("far", 0, bindingConditions=["Attached"], bindingFailureConditions=["Broken"]), gpu("near", 0)]})
    create(c, *claimed("quick", ask()))
    given(c, "quick", "n1", "near")
    claim, impatient = claimed("impatient", ask())
    impatient["spec"]["schedulerName"] = "impatient"
    create(c, claim, impatient)
    says(c, "/api/v1/events", "device binding timeout: claim=impatient")
    c.api.delete("pod", "impatient")
    create(c, *claimed("slow", ask()), user("slow-too", "slow"))
    for condition in ("Broken", "Attached"):
        def waiting() -> None:
            status = get(c, CLAIMS + "/slow")["status"]
            expect(len(status.get("reservedFor", [])) == 2 and "devices" not in status, status)
        retry(waiting)
        says(c, PODS + "/slow", "'nominatedNodeName': 'n1'")
        c.api.patch("resourceclaim", "slow/status", {"status": device_status(condition)})
    given(c, "slow", "n1", "far")
    says(c, PODS + "/slow-too", "'nodeName': 'n1'")
    expect("nominatedNodeName" not in get(c, PODS + "/slow")["status"], "the binding has left the nomination")
    for words in ("BindingConditionsPending", "device binding failed: claim=slow, reason=Cable"):
        says(c, "/api/v1/events", words)


def status_authorization(c: Control) -> None:
    account, rbac = "system:serviceaccount:default:driver", "rbac.authorization.k8s.io"

    def grant(name: str, subresource: str, verb: str, *names: str, kind: str = "RoleBinding") -> None:
        head = {"apiVersion": rbac + "/v1", "metadata": {"name": name}}
        rule = {"apiGroups": ["resource.k8s.io"], "resources": ["resourceclaims/" + subresource], "verbs": [verb], "resourceNames": names}
        create(c, {**head, "kind": "ClusterRole", "rules": [rule]}, {**head, "kind": kind, "subjects": [{"kind": "User", "name": account}],
                                                                     "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": name}})

    def check(status: Object, on: str, lacking: str = "") -> None:
        code, _, body = c.request("PATCH", CLAIMS + "/slow/status?dryRun=All", json.dumps({"status": status}),
                                  Content_Type="application/merge-patch+json", Impersonate_User=account,
                                  **{"Impersonate-Extra-authentication.kubernetes.io%2Fnode-name": on})
        expect(code == (422 if lacking else 200) and lacking in str(body), body)
    release = {"allocation": None, "reservedFor": None}
    grant("other", "driver", "arbitrary-node:patch", "other.example.com")
    grant("namespaced", "binding", "patch")
    grant("status", "status", "patch")
    retry(lambda: check({}, "n1"))
    check(release, "n1", "resourceclaims/binding")
    check({"reservedFor": None}, "n1", "resourceclaims/binding")
    check({"devices": None}, "n1", "[associated-node:patch arbitrary-node:patch]")
    grant("binding", "binding", "patch", kind="ClusterRoleBinding")
    retry(lambda: check(release, "n2"))
    grant("local", "driver", "associated-node:patch", DRIVER)
    retry(lambda: check(device_status("Up"), "n1"))
    check(device_status("Up"), "n2", "[arbitrary-node:patch]")
    grant("anywhere", "driver", "arbitrary-node:patch", DRIVER)
    retry(lambda: check(device_status("Up"), "n2"))


def extended(name: str, resource: str, *counts: int) -> Object:
    """All containers but the last are init containers."""
    item: Object = pod(name)
    containers = [{"name": f"c{i}", "image": "none", "resources": {"limits": {resource: str(n)}}} for i, n in enumerate(counts)]
    item["spec"].update(initContainers=containers[:-1], containers=containers[-1:])
    return item


def extended_resources(c: Control) -> None:
    names = ["requests." + EXPLICIT, "requests." + IMPLICIT, "gpu.deviceclass.resource.k8s.io/devices"]

    def used(count: int) -> None:
        def check() -> None:
            status = c.api.get("resourcequota", "gpus")["status"]
            expect(status.get("used") == dict.fromkeys(names, str(count)), status)
        retry(check)
    only_pool(c, {"devices": [gpu(name, 0) for name in "abcd"]})
    create(c, {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "gpus"}, "spec": {"hard": dict.fromkeys(names, "4")}})
    used(0)
    create(c, extended("three", EXPLICIT, 3, 2, 1))
    says(c, PODS + "/three", "2 Insufficient " + EXPLICIT)
    c.api.patch("node", "n1/status", {"status": {"nodeInfo": {"containerRuntimeVersion": "keelson://0.1.0"}}})
    c.api.patch("deviceclass", "gpu", {"spec": {"extendedResourceName": EXPLICIT}})
    says(c, PODS + "/three", "1 node(s) must be upgraded")
    c.api.patch("node", "n1/status", {"status": {"declaredFeatures": ["RestartAllContainersOnContainerExits"]}})
    says(c, PODS + "/three", "'nodeName': 'n1'")
    used(3)
    create(c, extended("one", IMPLICIT, 1))
    says(c, PODS + "/one", "'nodeName': 'n1'")
    used(4)
    status = get(c, PODS + "/three")["status"]["extendedResourceClaimStatus"]
    claim = get(c, f"{CLAIMS}/{status['resourceClaimName']}")
    counts = {r["name"]: r["exactly"]["count"] for r in claim["spec"]["devices"]["requests"]}
    expect(counts == {"container-0-request-0": 2, "container-2-request-0": 1}, counts)
    expect([(m["containerName"], counts[m["requestName"]]) for m in status["requestMappings"]]
           == [("c2", 1), ("c0", 1), ("c0", 2), ("c1", 1), ("c1", 2)], status)
    wrong = {"extendedResourceClaimStatus": {"requestMappings": [{**status["requestMappings"][0], "resourceName": IMPLICIT}]},
             "containerStatuses": [{"name": "c2", "allocatedResourcesStatus": [{"name": "claim:x", "resources": [{"resourceID": "a", "health": "Ill"}]}]}]}
    body = json.loads(c.request("PATCH", PODS + "/three/status", json.dumps({"status": wrong}), Content_Type="application/merge-patch+json")[2])
    expect([cause["field"].split(".")[-1] for cause in body["details"]["causes"]] == ["resourceName", "name", "health"], body)
    c.api.delete("pod", "one")
    used(3)
    copy = thing("ResourceClaim", "copy", devices=wants(ask()))
    copy["metadata"].update({key: claim["metadata"][key] for key in ("annotations", "ownerReferences")})
    create(c, copy)
    used(4)
    c.api.patch("pod", "three/status", {"status": {"phase": "Succeeded"}})
    used(0)


def extended_scores(c: Control) -> None:
    for strategy, small, large in ("most", "n1", "n2"), ("most", "n2", "n1"), ("least", "n1", "n2"), ("least", "n2", "n1"):
        only_pool(c, {"nodeName": small, "devices": [gpu("a", 0)]}, {"nodeName": large, "devices": [gpu(name, 0) for name in "bcde"]})
        item = extended("scored", EXPLICIT, 1)
        item["spec"]["schedulerName"] = strategy
        create(c, item)
        says(c, PODS + "/scored", f"'nodeName': '{small if strategy == 'most' else large}'")


def back_to_a_device_plugin(c: Control) -> None:
    only_pool(c, {"devices": [gpu("far", 0, bindingConditions=["Attached"], bindingFailureConditions=["Broken"])]})
    create(c, extended("either", EXPLICIT, 1))
    says(c, CLAIMS, "'reservedFor'")
    c.api.patch("node", "n2/status", {"status": {"allocatable": {EXPLICIT: "1"}}})
    c.api.delete("resourceslice", "s0")
    c.api.patch("resourceclaim", get(c, CLAIMS)["items"][0]["metadata"]["name"] + "/status", {"status": device_status("Broken")})
    says(c, PODS + "/either", "'nodeName': 'n2'")
    expect("extendedResourceClaimStatus" not in get(c, PODS + "/either")["status"] and not get(c, CLAIMS)["items"], get(c, CLAIMS))


if __name__ == "__main__":
    run(Control(), [
        ("each pod gets a claim and a device of its own, which the next gets when it has ended", templates),
        ("selectors, constraints, alternatives, all devices, and a shared claim", choices),
        ("a claim that holds its pod to an unusable node is allocated again", reserved_elsewhere),
        ("a claim without requests keeps its configuration", only_configuration),
        ("a pod's event says what stands in the way", refusals),
        ("taints of slices and rules evict who does not tolerate them", taints),
        ("partitions never exceed their shared counters", partitions),
        ("shares are rounded up, also in fractions, and never exceed a device's capacity", shares),
        ("a pod is nominated while it waits for binding conditions, and no longer once it is bound", binding_conditions),
        ("each part of a claim's status needs its own permission", status_authorization),
        ("an extended resource becomes a claim, and counts once against quotas", extended_resources),
        ("NodeResourcesFit scores the devices behind it", extended_scores),
        ("a pod gives up that claim for a node with a device plugin", back_to_a_device_plugin),
    ])
