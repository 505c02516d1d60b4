#!/usr/bin/env python3
"""No command of a guide goes untested without a stated reason, and the manual answers the usual searches."""

import re
import sys

import pages

sys.path.insert(0, str(pages.TOP / "tests" / "lib"))
import steps  # noqa: E402

GUIDES = [page for page in pages.all_pages() if not page.startswith("docs/internals/")]
MAX_PICTURES_BYTES = 500_000  # Git keeps each version, and the package has them all


def every_shell_block_is_run_or_says_why_not() -> None:
    left = [str(b) for page in GUIDES for b in pages.commands(page) if not b.test]
    assert not left, f"add these to RUN_BY in tests/docs/pages.py, or put <!-- not run: REASON --> above them: {left}"
    for test in set(pages.RUN_BY.values()):
        assert "check_all_run" in (pages.TOP / test).read_text(), f"{test} does not check that it ran its blocks"


def no_command_hides_in_another_kind_of_block() -> None:
    found = [str(b) for page in GUIDES for b in pages.blocks(page) if b.language not in ("sh", "output", "yaml", "json", "text")]
    found += [page for page in GUIDES if re.search(r"\n\n    +[^ \n]", pages.PART.sub("-", (pages.TOP / page).read_text()))]
    assert not found, f"indented code, or a fence that is not sh, output, yaml, json or text: {found}"


def every_assignment_has_a_block() -> None:
    keys = {key for page in GUIDES for b in pages.commands(page) for key in (page, f"{page}#{b.heading}", f"{page}#{b.heading}#{b.index}")}
    assert not set(pages.RUN_BY) - keys, f"remove these from RUN_BY: {sorted(set(pages.RUN_BY) - keys)}"


def every_output_is_that_of_a_tested_command() -> None:
    checked = {pages.shown_output(b) for page in GUIDES for b in pages.commands(page)}
    left = [str(b) for page in GUIDES for b in pages.blocks(page) if b.language == "output" and b not in checked]
    assert not left, f"no test runs a command just above these: {left}"


def outputs_may_differ_only_in_what_varies() -> None:
    shown = "NAME  READY  STATUS\nweb-7c9f-x2k4q  1/1  Running  5s\n...\nWrote … to disk.\n"
    printed = "NAME READY STATUS\nother\nweb-bcdf-xzkpq 1/1 Running 2m3s\nWrote 3 files to disk.\n"
    assert not pages.lines_missing(shown, printed)
    for old, new in ("1/1", "0/1"), ("Running", "Pending"), ("web-", "db-"), ("STATUS", "STATUS AGE"), (" to disk", ""):
        assert len(pages.lines_missing(shown, printed.replace(old, new))) == 1, new
    assert not pages.lines_missing("first\n…\nlast", "first\nlast")
    assert pages.lines_missing("node1 Voter\nnode2 Voter", "node1 Voter\nnode2 Learner") == ["node2 Voter"]


def tests_that_reasons_name_exist() -> None:
    named = {path for page in GUIDES for b in pages.blocks(page) for path in re.findall(r"tests/[\w/.]+\w", b.not_run)}
    missing = [path for path in named if not (pages.TOP / path).exists()]
    assert named and not missing, missing


def every_install_guide_is_tested_up_to_a_first_app() -> None:
    guides = {page for page in GUIDES if page.startswith("docs/install/")} - {"docs/install/requirements.md"}
    checked = {page for test in (pages.TOP / "tests").rglob("*.py")
               for page in re.findall(r'^ +first_app\.check\("([^"]+)"', test.read_text(), re.M)}
    assert not guides - checked, f'end the test of each of these with first_app.check("PAGE", ...): {sorted(guides - checked)}'
    assert not checked - guides, f"these are not install guides: {sorted(checked - guides)}"


def the_manual_shows_exactly_the_pictures_that_the_script_makes() -> None:
    made = {pages.TOP / f"docs/pictures/{name}.png" for name in pages.PICTURES}
    shown = {(pages.TOP / page).parent.joinpath(path).resolve() for page in pages.all_pages()
             for path in re.findall(r"!\[[^\]]+\]\(([^)]+)\)", (pages.TOP / page).read_text()) if not path.endswith(".svg")}
    stored = {path for path in (pages.TOP / "docs").rglob("*.*") if path.suffix not in (".md", ".svg")}
    assert shown == made, f"either not in PICTURES of pages.py, or on no page with a description: {sorted(map(str, shown ^ made))}"
    assert stored == made, f"run `make pictures`, or delete these: {sorted(map(str, stored ^ made))}"
    assert sum(path.stat().st_size for path in made) < MAX_PICTURES_BYTES


def common_searches_find_a_heading() -> None:
    headings = "\n".join(m["heading"] or "" for page in GUIDES for m in pages.PART.finditer((pages.TOP / page).read_text()))
    terms = ("high availability", "quorum", "failover", "troubleshooting", "requirements", "uninstall", "air.gap", "helm",
             "encryption at rest")
    missing = [term for term in terms if not re.search(term, headings, re.I)]
    assert not missing, missing


def the_readme_names_the_served_kubernetes_version() -> None:
    minor = re.findall(r'KUBERNETES_MINOR "(\d+)"', (pages.TOP / "core/lib/base/kubernetes.h").read_text())[0]
    assert f"**Kubernetes version:** 1.{minor}." in (pages.TOP / "README.md").read_text(), f"1.{minor} is served"


if __name__ == "__main__":
    sys.exit(steps.run([every_shell_block_is_run_or_says_why_not, no_command_hides_in_another_kind_of_block,
                        every_assignment_has_a_block, every_output_is_that_of_a_tested_command,
                        outputs_may_differ_only_in_what_varies, tests_that_reasons_name_exist,
                        every_install_guide_is_tested_up_to_a_first_app, the_manual_shows_exactly_the_pictures_that_the_script_makes,
                        common_searches_find_a_heading, the_readme_names_the_served_kubernetes_version]))
