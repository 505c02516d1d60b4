#!/usr/bin/env python3
"""docs/reference/pod-fields.md is what the tests on real nodes say of themselves, and they leave no field out; --write renews it.

Within a test's function, a comment `Shows TYPE: FIELD...` or `Refuses TYPE: FIELD... (WHY)`; * is all others of the type."""
import pathlib
import re
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests" / "lib"))
import steps  # noqa: E402

PAGE = TOP / "docs" / "reference" / "pod-fields.md"
TYPES = ("PodSpec", "Container", "PodSecurityContext", "SecurityContext", "Volume")
HEAD = """# The fields of a pod

Each field works or is refused by name. The tests run pods on real nodes. `tests/golden/pod_fields_test.py --write` makes this page from their comments.
"""


def fields_of(kind: str) -> list[str]:
    table = (TOP / "core" / "schema" / "kubernetes-api.tsv").read_text()
    return re.findall(r"^F\t(\w+)", table.split(f"\nT\tio.k8s.api.core.v1.{kind}\n")[1].split("\nT\t")[0], re.M)


def claims() -> dict[tuple[str, str], str]:
    """The last two cells of a row, by type and field."""
    found = {}
    for path in sorted((TOP / "tests").rglob("*.py")):
        function, name = "", path.relative_to(TOP / "tests")
        for line in path.read_text().splitlines():
            if begins := re.match(r"def (\w+)", line):
                function = begins[1]
            if claim := re.fullmatch(r" +# (Shows|Refuses) (\w+): ([\w *]+?)(?: \((.+)\))?", line):
                verdict = "works" if claim[1] == "Shows" else f"refused: {claim[4]}"
                for field in claim[3].split():
                    assert field in ("*", *fields_of(claim[2])), f"{name}: {claim[2]} has no {field}"
                    found[claim[2], field] = f"{verdict} | [{name}](../../tests/{name}) `{function}`"
    return found


def every_field_of_a_pod_has_its_test_in_the_manual() -> None:
    found, text, missing = claims(), HEAD, []
    for kind in TYPES:
        rows = {f"`{field}`": found.get((kind, field)) for field in fields_of(kind)}
        others = [field for field, cells in rows.items() if not cells]
        if (kind, "*") in found:
            rows[", ".join(others)] = found[kind, "*"]
        else:
            missing += [f"{kind} {field}" for field in others]
        text += f"\n## {kind}\n\n| field | here | test |\n| --- | --- | --- |\n"
        text += "".join(f"| {field} | {cells} |\n" for field, cells in rows.items() if cells)
    assert not missing, f"no test shows or refuses {missing}"
    if "--write" in sys.argv:
        PAGE.write_text(text)
    assert PAGE.read_text() == text, "the page is stale: run this with --write"


if __name__ == "__main__":
    sys.exit(steps.run([every_field_of_a_pod_has_its_test_in_the_manual]))
