"""Reads a checkout of datreeio/CRDs-catalog, which has the schemas of real CRDs, converted for kubeconform."""

import json
import os
import sys
from pathlib import Path
from typing import Any


def files() -> list[Path]:
    """Of the directory $CRD_CATALOG."""
    directory = os.environ.get("CRD_CATALOG")
    if not directory:
        print("# real CRDs are skipped: set CRD_CATALOG to a checkout of datreeio/CRDs-catalog")
        return []
    return sorted(Path(directory).glob("*/**/*.json")) or sys.exit(f"CRD_CATALOG: {directory} has no GROUP/KIND_VERSION.json")


def unconverted(node: dict[str, Any]) -> Any:
    """Also shortens descriptions, which are most of the text."""
    if node.get("additionalProperties") is False and "properties" in node:
        del node["additionalProperties"]
    if isinstance(node.get("description"), str):
        node["description"] = node["description"][:8]
    return {"x-kubernetes-int-or-string": True} if node == {"oneOf": [{"type": "string"}, {"type": "integer"}]} else node


def read(path: Path) -> Any:
    return json.loads(path.read_bytes(), object_hook=unconverted)
