"""Scenarios for custom resources whose versions a webhook converts. Each request picks a version."""

import json
from typing import Any

import queues
from generator import Generator
from kinds import CRDS, custom_kind
from session import NAME

SAMPLE = {"apiVersion": queues.GROUP + "/v1", "metadata": {"name": NAME}, "spec": {
    "size": 2, "cohort": "a", "policy": {"order": "b"}, "flavors": [{"name": "a", "quota": 1}, {"name": "b"}], "tags": {"a": "a"}}}


def install(servers: Any, operator: queues.Operator) -> Any:
    """For each of some new CRDs, a Kind per version."""
    crds = [operator.definition("Queue", "v2"), operator.definition("Lane", "v1"), operator.definition("Track", "v3")]
    for version in crds[2]["spec"]["versions"]:  # each has a default that the others lack
        name = {"v1": "cohort", "v2": "order", "v3": "note"}[version["name"]]
        version["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"][name]["default"] = version["name"]
    for crd in crds:
        for server in servers:
            response = server.send("POST", CRDS, json.dumps(crd))
            assert response.status == 201, response
    families = [[custom_kind(servers[0], crd, f"{queues.GROUP}/{v}") for v in queues.VERSIONS] for crd in crds]
    for kind in (kind for family in families for kind in family):
        kind.samples.append(queues.convert({**SAMPLE, "kind": kind.name}, kind.versions[0]))
    return families


class ConvertingGenerator(Generator):
    applied: dict[Any, Any]

    def __init__(self, seed: int, families: Any, odd: float) -> None:
        family = families[seed % len(families)]
        super().__init__(seed, family, odd)
        # With managers of three versions, upstream's apply depends on the order of a Go map.
        self.family = self.random.sample(family, 2)

    def step(self, stored: Any) -> Any:
        self.kind = self.objects.kind = self.pick(self.family)
        self.versions, self.sample = self.kind.versions, self.kind.samples[0]
        self.applied = {key: queues.convert(body, self.versions[0]) for key, body in self.applied.items()}
        step = super().step(stored and queues.convert(stored, self.versions[0]))
        # Upstream cannot apply to the scale of a custom resource (differences.md).
        return self.step(stored) if (step.verb, step.subresource) == ("apply", "scale") else step
