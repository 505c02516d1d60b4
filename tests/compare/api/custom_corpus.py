"""CRDs and objects besides the samples: generated ones, real ones, and Gateway API's."""

import json
import os
import random
import sys
from pathlib import Path
from typing import Any, Iterator

import crd_catalog
import kinds
from crd_generator import Schemas, definition
from objects import Objects

GENERATED, REAL, MAX_REAL_BYTES = 40, 20, 100000
SEEDS_PER_CORPUS = 10 ** 6  # so that one case can be repeated


def custom(upstream: Any, seed: int) -> Iterator[Any]:
    """Only CRDs that upstream accepts; the part `schemas` compares that."""
    chooser = random.Random(seed // SEEDS_PER_CORPUS)
    real = [path for path in crd_catalog.files() if path.stat().st_size < MAX_REAL_BYTES]
    schemas = {f"Generated{i}": Schemas(chooser.random()).root() for i in range(GENERATED)}
    schemas.update((f"Real{i}", crd_catalog.read(path)) for i, path in enumerate(chooser.sample(real, min(REAL, len(real)))))
    for name, schema in schemas.items():
        crd = definition(name, schema, subresources=chooser.choice([{}, {"status": {}}]))
        spec = schema.get("properties", {}).get("spec")
        if spec and upstream.send("POST", kinds.CRDS + "?dryRun=All", json.dumps(crd)).status == 201:
            objects = Objects(chooser, kinds.Kind(name, ["example.test/v1"], [{"kind": name, "name": "", "namespaced": True}], schema), 0)
            yield crd
            yield from ({"apiVersion": "example.test/v1", "kind": name, "spec": objects.value(spec, "spec")} for _ in range(12))


def gateway() -> Iterator[Any]:
    """The standard CRDs of the checkout $GATEWAY_API, with its valid and invalid examples."""
    directory = os.environ.get("GATEWAY_API")
    if not directory:
        print("# Gateway kinds need GATEWAY_API, a checkout of kubernetes-sigs/gateway-api")
        return
    crds = sorted(Path(directory).glob("config/crd/standard/*.yaml")) or sys.exit(f"GATEWAY_API: {directory} has no config/crd/standard")
    examples = sorted(path for part in ("examples", "hack/invalid-examples") for path in Path(directory, part).glob("standard/**/*.yaml"))
    for o in kinds.read_objects(crds + examples):
        if o["kind"] == "CustomResourceDefinition" or (o["apiVersion"].startswith(kinds.GATEWAY_GROUP) and o["kind"] != "ListenerSet"):  # known-issues.md
            yield o


def objects(upstream: Any, groups: list[str], seed: int) -> list[Any]:
    return [*(custom(upstream, seed) if "custom" in groups else []), *(gateway() if "gateway" in groups else [])]
