"""The requests of one scenario. They depend only on the seed and on what kube-apiserver has stored."""

import random

from kinds import METADATA
from objects import Objects
from patches import json_patch, merge_patch, strategic_patch
from session import NAME, UID, VERSION, Step

TABLE = "application/json;g=meta.k8s.io;v=v1;as=Table"
PARTIAL = "application/json;g=meta.k8s.io;v=v1;as=PartialObjectMetadataList"
# One server would write their status, or they would affect concurrent scenarios.
NEVER_STORED = ("ValidatingAdmissionPolicy", "FlowSchema", "ServiceCIDR")


class Generator:
    def __init__(self, seed, kinds, odd):
        self.random = random.Random(seed)
        self.pick = self.random.choice
        self.kind = self.pick([k for k in kinds for _ in k.samples[:3]])
        self.objects = Objects(self.random, self.kind, odd)
        self.chance = self.objects.chance
        self.sample = self.pick(self.kind.samples)
        # Not both: upstream's status writes take fields from managers of other versions (differences.md).
        several = len(self.kind.versions) > 1 and self.chance(0.4)
        self.versions, self.subresources = (self.kind.versions, []) if several else (self.kind.versions[:1], self.kind.subresources)
        self.wanted = None  # the object that the last write asked for
        self.applied = {}  # the last accepted configuration, by manager and subresource

    def options(self, **choices):
        return {name: self.pick(values) for name, (p, *values) in choices.items() if self.chance(p)}

    def selection(self):
        return {"fieldSelector": "metadata.name=" + NAME, **self.options(
            labelSelector=(0.5, "a", "!a", "a=a", "b!=b", "a in (a,b)", "b notin (c),!a.test/c"))}

    def read(self, version):
        query = self.options(limit=(0.3, 500), resourceVersion=(0.5, "@first", VERSION))
        if "resourceVersion" in query:
            query["resourceVersionMatch"] = "Exact" if query["resourceVersion"] == "@first" else self.pick(["Exact", "NotOlderThan"])
        return Step("list", version, query={**self.selection(), **query}, accept=self.pick(["application/json", TABLE, TABLE, TABLE, PARTIAL]))

    def watch(self):
        start = self.pick([{"resourceVersion": "@first"}] * 4 + [
            {"resourceVersion": "0"}, {"resourceVersion": "@first", "sendInitialEvents": "true", "resourceVersionMatch": "NotOlderThan"}])
        return Step("watch", self.pick(self.kind.versions), query={"watch": 1, "timeoutSeconds": 1, **self.selection(), **start})

    def delete(self, version):
        return Step("delete", version, body=self.options(
            propagationPolicy=(0.6, "Orphan", "Foreground", "Background"), gracePeriodSeconds=(0.3, 0, 500), dryRun=(0.1, ["All"]),
            preconditions=(0.2, {"uid": UID}, {"uid": "other"}, {"resourceVersion": VERSION}, {"resourceVersion": "@first"})))

    def step(self, stored):
        version = self.pick(self.versions)
        head = {"apiVersion": version, "kind": self.kind.name}
        verb = self.pick(["apply"] * 9 + ["update", "merge", "json"] * 2 + ["strategic"] * (0 if self.kind.custom else 3) + ["list", "delete"]
                         if stored else ["create", "apply", "apply"])
        if verb in ("list", "delete"):
            return self.read(version) if verb == "list" else self.delete(version)
        query = {"fieldManager": self.pick("aabc"), **self.options(
            dryRun=(0.04, "All"), fieldValidation=(0.2, "Strict", "Ignore"), force=(0.6 if verb == "apply" else 0, "true"))}
        if not stored:
            self.applied = {}
            self.wanted = {**self.objects.mutate(self.sample), **head}
            return Step(verb, version, "", {**query, "dryRun": "All"} if self.kind.name in NEVER_STORED else query, self.wanted)
        subresource = self.pick(self.subresources) if self.subresources and self.chance(0.3) else ""
        old = {**stored, **head, "metadata": {k: v for k, v in stored["metadata"].items()
                                              if k in (*METADATA["properties"], "name", "resourceVersion")}}
        if subresource == "scale":
            old = {"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": {"name": NAME}, "spec": {}}
            new = {**old, "spec": {"replicas": self.pick([0, 1, 2, 5])}}
        elif verb == "apply":
            base = self.applied.get((query["fieldManager"], subresource))
            if not base or self.chance(0.25):
                source = {k: v for k, v in old.items() if (k == "status") == (subresource == "status") and k != "metadata"}
                base = self.pick(self.kind.samples + [self.sample] * len(self.kind.samples)) if not subresource and self.chance(0.4) else {
                    **self.objects.part(source, self.kind.schema, ("spec", "status")), "metadata": {"name": NAME}}
            new = {**self.objects.mutate(base, subresource), **head}
        else:
            new = self.objects.mutate({**self.sample, **head, "metadata": old["metadata"]} if self.chance(0.1) and subresource in ("", "status") else old, subresource)
        self.wanted = new
        body = (merge_patch(old, new) if verb == "merge" else list(json_patch(old, new)) if verb == "json" else
                strategic_patch(self.objects, old, new, self.kind.schema) if verb == "strategic" else new)
        return Step(verb, version, subresource, query, body)

    def accepted(self, step):
        if step.verb == "apply":
            self.applied[step.query["fieldManager"], step.subresource] = step.body
