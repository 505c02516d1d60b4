#!/usr/bin/env python3
"""Raw requests with every field of ObjectMeta, with every verb, in both scopes. metadata.tsv has the results of
kube-apiserver. `metadata_test.py --record KUBECONFIG` prints that table for a new, disposable API server."""

import collections
import itertools
import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "lib"))
from api_client import Api, Object
from control import Control, expect, run
from waiting import until

Results = dict[tuple[str, str, str], str]  # by case, verb and kind

TIME = "2020-01-02T03:04:05Z"
OWNER = {"apiVersion": "owners.example.com/v1", "kind": "Owner", "name": "a", "uid": "1"}
MANAGER = {"manager": "m", "operation": "Update", "apiVersion": "v1", "fieldsType": "FieldsV1", "fieldsV1": {}}
CASES: dict[str, Object] = {
    "no name": {"name": None},
    "another, invalid name": {"name": "a%b"},
    "generateName": {"generateName": "a-"},
    "invalid generateName": {"generateName": "a%"},
    "invalid generateName alone": {"generateName": "a%", "name": None},
    "empty namespace": {"namespace": ""},
    "another namespace": {"namespace": "apps"},
    "another uid": {"uid": "1"},
    "no resourceVersion": {"resourceVersion": None},
    "resourceVersion 0": {"resourceVersion": "0"},
    "old resourceVersion": {"resourceVersion": "5"},
    "malformed resourceVersion": {"resourceVersion": "x"},
    "old resourceVersion, invalid label": {"resourceVersion": "5", "labels": {"a": "%"}},
    "generation, selfLink, creationTimestamp": {"generation": 7, "selfLink": "/a", "creationTimestamp": TIME},
    "negative generation": {"generation": -1},
    "deletion": {"deletionTimestamp": TIME, "deletionGracePeriodSeconds": 7},
    "valid lists and maps": {"labels": {"a": "b"}, "annotations": {"A.b/c": "%"}, "finalizers": ["a.b/c"], "ownerReferences": [OWNER]},
    "empty lists and maps": {"labels": {}, "annotations": {}, "finalizers": [], "ownerReferences": []},
    "invalid lists and maps": {"labels": {"%": ""}, "annotations": {"%": ""}, "finalizers": ["a/%"], "ownerReferences": [{"uid": ""}]},
    "null label": {"labels": {"a": None}},
    "numeric label": {"labels": {"a": 1}},
    "finalizer without a domain": {"finalizers": ["a"]},
    "contradictory finalizers": {"finalizers": ["orphan", "foregroundDeletion"]},
    "repeated finalizer": {"finalizers": ["a.b/c"] * 2},
    "repeated owner": {"ownerReferences": [{**OWNER, "controller": True}] * 2},
    "two controllers": {"ownerReferences": [{**OWNER, "uid": uid, "controller": True} for uid in "12"]},
    "owner without a version": {"ownerReferences": [{**OWNER, "apiVersion": "apps/"}]},
    "Event as owner": {"ownerReferences": [{**OWNER, "apiVersion": "v1", "kind": "Event"}]},
    "managedFields reset": {"managedFields": [{}]},
    "invalid managedFields": {"managedFields": [{**MANAGER, "operation": "x"}]},
    "unknown field": {"clusterName": "a"},
}
# METHOD[/SUBRESOURCE][:STATE][?dry]. The object exists, unless it is :new; a finalizer holds one that is :deleted.
VERBS = "post:new post:new?dry put put?dry put:new patch patch:deleted apply apply:new apply:new?dry".split()
STATUS = ["put/status", "patch/status", "apply/status"]
SCALE = ["put/scale", "patch/scale"]
METHODS = {"post": ("POST", "json"), "put": ("PUT", "json"), "patch": ("PATCH", "merge-patch+json"), "apply": ("PATCH", "apply-patch+yaml")}


class Kind(NamedTuple):
    sample: Object
    verbs: list[str]


# No controller writes to these, so a conflict is never an accident.
KINDS = {
    "Ingress": Kind({"apiVersion": "networking.k8s.io/v1", "spec": {"ingressClassName": "a", "rules": [{"host": "a"}]}}, VERBS + STATUS),
    "ClusterRole": Kind({"apiVersion": "rbac.authorization.k8s.io/v1"}, VERBS),
    "Lease": Kind({"apiVersion": "coordination.k8s.io/v1", "spec": {"holderIdentity": "a"}}, ["put", "put:new"]),
    "Namespace": Kind({"apiVersion": "v1"}, ["post:new?dry", "put?dry", "put/status?dry", "put/finalize?dry"]),
    "Namespaced": Kind({"apiVersion": "example.com/v1", "spec": {"replicas": 1}}, VERBS + STATUS + SCALE),
    "Cluster": Kind({"apiVersion": "example.com/v1", "spec": {"replicas": 1}}, ["post:new", "put", "apply", "apply:new", "put/status", "put/scale"]),
}
NUMBERS = itertools.count()


def create_crd(api: Api, scope: str) -> None:
    plural = scope.lower() + "s"
    version = {"name": "v1", "served": True, "storage": True,
               "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
               "subresources": {"status": {}, "scale": {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}}}
    api.create({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": f"{plural}.example.com"},
                "spec": {"group": "example.com", "scope": scope, "names": {"plural": plural, "kind": scope}, "versions": [version]}})
    api.wait_condition("crd", f"{plural}.example.com", "Established")


def send(api: Api, method: str, path: str, body: Object, fields: Object) -> str:
    """The status code, and either the causes or what has become of each field: + as sent, - absent, ~ another value."""
    http_method, media_type = METHODS[method]
    status, headers, data = api.request(http_method, path, json.dumps(body), Content_Type=f"application/{media_type}")
    response = json.loads(data)
    if status >= 300:
        causes = (response.get("details") or {}).get("causes", [])
        words = sorted({re.sub(r"^metadata\.|\[\d+\]", "", cause.get("field", "")) for cause in causes})
    else:
        got = response["metadata"]
        words = [("-" if name not in got else "+" if got[name] == value else "~") + name for name, value in fields.items()]
        words += ["warning"] * ("Warning" in headers)
    return " ".join([str(status), *words])


def try_cases(api: Api, kind: str, verb: str) -> Iterator[tuple[str, str]]:
    method, subresource = re.findall(r"^(\w+)(/\w+)?", verb)[0]
    sample = {"kind": kind, **KINDS[kind].sample}
    collection = api.resource(f"{sample['apiVersion']}/{kind}").path("default")
    query = "?fieldManager=test" + "&force=true" * (method == "apply") + "&dryRun=All" * ("?dry" in verb)
    stored: Object = {}
    for case, fields in CASES.items():
        if not stored:
            name = f"o{next(NUMBERS)}"
            stored = {**sample, "metadata": {"name": name, "finalizers": ["a.b/held"] * (":deleted" in verb)}}
            if ":new" not in verb:
                stored = api.create(stored)
            if ":deleted" in verb:
                api.call("DELETE", f"{collection}/{name}")
        body: Object = {**sample, "apiVersion": "autoscaling/v1", "kind": "Scale"} if subresource == "/scale" else {**sample}
        body["metadata"] = {"name": name, **fields}
        if method == "put":
            body["metadata"].setdefault("resourceVersion", stored["metadata"].get("resourceVersion"))
        if method != "patch":
            body["metadata"] = {key: value for key, value in body["metadata"].items() if value is not None}
        result = send(api, method, (collection if method == "post" else f"{collection}/{name}{subresource}") + query, body, fields)
        if result.startswith("2") and "?dry" not in verb:
            stored = {}
        yield case, result


def try_every_kind(api: Api, kinds: list[str]) -> Results:
    """What differs between kinds: who sets the generation, which finalizers are valid, and what /status may change."""
    samples, results = json.loads((HERE / "kinds.json").read_text()), {}
    on_create: dict[str, Object] = {"generation": {"generation": 7}, "plain finalizer": {"finalizers": ["a"]}}
    for key, sample in samples.items():
        version, _, plural = key.rpartition("/")
        if plural not in kinds or key in ("autoscaling/v1/horizontalpodautoscalers", "events.k8s.io/v1/events"):
            continue
        collection = api.resource(key).path("default")
        kind = api.call("GET", collection, limit=1)["kind"].removesuffix("List")
        item = {"apiVersion": version, "kind": kind, **sample, "metadata": {"name": "it", **sample.get("metadata", {})}}
        for case, fields in on_create.items():
            body = {**item, "metadata": {**item["metadata"], **fields}}
            results[case, "post:new?dry", plural] = send(api, "post", collection + "?dryRun=All", body, fields)
        name, fields = api.create(item)["metadata"]["name"], CASES["valid lists and maps"]
        if plural == "resourcequotas":  # until then, admission rejects what it counts
            until(lambda: api.get(plural, name)["status"]["used"])
        status, _, data = api.request("PATCH", f"{collection}/{name}/status?dryRun=All", json.dumps({"metadata": fields}),
                                      Content_Type="application/merge-patch+json")
        changed = [field for field, value in fields.items() if next(iter(value)) in json.loads(data)["metadata"].get(field, [])]
        results["changed fields", "patch/status?dry", plural] = " ".join([str(status), *changed])
    return results


def try_preconditions(api: Api, kind: str) -> Results:
    item = api.create({"kind": kind, **KINDS[kind].sample, "metadata": {"name": "kept"}})
    path = api.resource(f"{item['apiVersion']}/{kind}").path("default", "kept")
    return {(case, "delete", kind): str(api.request("DELETE", path, json.dumps({"preconditions": CASES[case]}), Content_Type="application/json")[0])
            for case in ("another uid", "resourceVersion 0", "old resourceVersion", "malformed resourceVersion", "no resourceVersion")}


def observe(api: Api, expected: Results) -> Results:
    for scope in ("Namespaced", "Cluster"):
        create_crd(api, scope)
    results = {(case, verb, kind): result for kind in KINDS for verb in KINDS[kind].verbs for case, result in try_cases(api, kind, verb)}
    for kind in KINDS:
        results |= try_preconditions(api, kind)
    return results | try_every_kind(api, [kind for _, _, kind in expected])


def format_table(results: Results) -> str:
    kinds, verbs = collections.defaultdict(list), collections.defaultdict(list)
    for (case, verb, kind), result in results.items():
        kinds[case, verb, result].append(kind)
    for (case, verb, result), names in kinds.items():
        every = names == [kind for kind in KINDS if verb in KINDS[kind].verbs]
        verbs[case, result, "*" if every else " ".join(names)].append(verb)
    return "".join(f"{case}\t{result}\t{' '.join(verbs[case, result, names])}\t{names}\n" for case, result, names in sorted(verbs))


def read_table() -> Results:
    """A later row overrides an earlier one."""
    rows = (line.split("\t") for line in (HERE / "metadata.tsv").read_text().splitlines() if not line.startswith("#"))
    return {(case, verb, kind): result for case, result, verbs, kinds in rows for verb in verbs.split()
            for kind in ([k for k in KINDS if verb in KINDS[k].verbs] if kinds == "*" else kinds.split())}


def compare(c: Control) -> None:
    expected = read_table()
    observed = observe(c.api, expected)
    wrong = {key: f"{observed.get(key)}, expected {expected.get(key)}" for key in observed | expected if observed.get(key) != expected.get(key)}
    print("".join(f"# {line}\n" for line in format_table(wrong).splitlines()), end="")
    expect(not wrong, f"{len(wrong)} of {len(expected)} results differ")


def autoscaler_generations(c: Control) -> None:
    generation = c.api.get("hpa", "it")["metadata"]["generation"]
    metrics = json.dumps([{"type": "Resource", "resource": {"name": "memory", "targetAverageUtilization": 50}}])
    for version, patch, step in (("v2", {"spec": {"maxReplicas": 77}}, 1), ("v1", {"metadata": {"annotations": {"a": "b"}}}, 0),
                                 ("v1", {"metadata": {"annotations": {"autoscaling.alpha.kubernetes.io/metrics": metrics}}}, 1)):
        generation += step
        got = c.api.patch(f"autoscaling/{version}/hpa", "it", patch)["metadata"]["generation"]
        expect(got == generation, f"generation {got} after {patch}")


def crd_observed_generations(c: Control) -> None:
    """Upstream stores them, and none of its controllers sets them."""
    patch = [{"op": "add", "path": f"{path}/observedGeneration", "value": 1} for path in ("/status", "/status/conditions/0")]
    status = c.api.patch("crd", "clusters.example.com/status", patch, type="json")["status"]
    expect(status["observedGeneration"] == status["conditions"][0]["observedGeneration"] == 1, status)


def unsafe_deletion(c: Control) -> None:
    path, option = "/api/v1/namespaces/default/configmaps/it", "ignoreStoreReadErrorWithClusterBreakingPotential"
    for query, body, wanted in ((f"?{option}=true", {}, 422), ("", {option: True}, 422), ("", {option: False}, 200)):
        status, _, data = c.request("DELETE", path + query, json.dumps(body))
        expect(status == wanted, data)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--record"]:
        print(format_table(observe(Api(sys.argv[2]), read_table())), end="")
    else:
        run(Control(), (
            ("the control plane starts", Control.start),
            ("metadata is handled as by kube-apiserver", compare),
            ("a HorizontalPodAutoscaler's generation counts changes of its spec", autoscaler_generations),
            ("a CRD's status keeps observedGeneration", crd_observed_generations),
            ("the option for corrupt objects deletes no readable one", unsafe_deletion),
        ))
