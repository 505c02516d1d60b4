#!/usr/bin/env python3
"""The lists of upstream's feature gates and advisories are current, and what they cite exists.

Whether a cited test asserts the behavior is left to review."""
import re
import sys
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests" / "lib"))
import steps  # noqa: E402

GATES, ADVISORIES = TOP / "tests/golden/feature-gates.tsv", TOP / "tests/golden/advisories.tsv"
TEST, MANUAL = r"tests/(?!lib/).+\.(c|py|sh)", r"docs/.+\.md"
CITED_BY_STATE = {"yes": TEST, "partial": MANUAL, "no": MANUAL, "n/a": MANUAL}


def rows(path: Path, columns: int) -> list[list[str]]:
    found = [line.split("\t") for line in path.read_text().splitlines() if not line.startswith("#")]
    assert found, f"{path.name} is empty"
    for row in found:
        assert len(row) == columns and all(row), f"{path.name}: {row[0]} needs {columns} columns"
    return found


def check_citation(name: str, pattern: str, file: str, text: str) -> None:
    assert re.fullmatch(pattern, file), f"{name}: {file} does not match {pattern}"
    assert (TOP / file).is_file() and text in (TOP / file).read_text(), f"{name}: no '{text}' in {file}; update the row"


def the_lists_are_for_the_served_version() -> None:
    minor = re.findall(r'define KUBERNETES_MINOR "(\d+)"', (TOP / "core/lib/base/kubernetes.h").read_text())[0]
    for path in GATES, ADVISORIES:
        assert path.read_text().startswith(f"# Kubernetes 1.{minor}\n"), f"update {path.name} for 1.{minor}: see docs/internals/hacking.md"


def each_gate_has_a_test_or_a_documented_difference() -> None:
    previous = ""
    for gate, _, state, file, text, _ in rows(GATES, 6):
        assert gate > previous, f"{gate} is out of order, or listed twice"
        assert state in CITED_BY_STATE, f"{gate}: the state must be one of {list(CITED_BY_STATE)}"
        check_citation(gate, CITED_BY_STATE[state], file, text)
        previous = gate


def the_schema_accepts_the_fields_of_implemented_gates() -> None:
    off = re.findall(r"^O\t(\S+)", (TOP / "core/kube/schema/kubernetes-api.tsv").read_text(), re.M)
    for gate, _, state, *_ in rows(GATES, 6):
        assert state not in ("yes", "partial") or gate not in off, f"{gate}: remove its O line from kubernetes-api.tsv"


def each_advisory_has_a_test_or_does_not_apply() -> None:
    for cve, _, rule, file, text in rows(ADVISORIES, 5):
        if not rule.startswith("Does not apply: "):
            check_citation(cve, TEST, file, text)


if __name__ == "__main__":
    sys.exit(steps.run([the_lists_are_for_the_served_version, each_gate_has_a_test_or_a_documented_difference,
                        the_schema_accepts_the_fields_of_implemented_gates, each_advisory_has_a_test_or_does_not_apply]))
