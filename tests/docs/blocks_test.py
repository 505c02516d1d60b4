#!/usr/bin/env python3
"""No command of a guide goes untested without a stated reason, and the manual answers the usual searches."""

import re
import sys

import pages

sys.path.insert(0, str(pages.TOP / "tests" / "lib"))
import steps  # noqa: E402

GUIDES = [page for page in pages.all_pages() if not page.startswith("docs/internals/")]


def every_shell_block_is_run_or_says_why_not() -> None:
    left = [str(b) for page in GUIDES for b in pages.commands(page) if not b.test]
    assert not left, f"add these to RUN_BY in tests/docs/pages.py, or put <!-- not run: REASON --> above them: {left}"
    for test in set(pages.RUN_BY.values()):
        assert "check_all_run" in (pages.TOP / test).read_text(), f"{test} does not check that it ran its blocks"


def no_command_hides_in_another_kind_of_block() -> None:
    found = [str(b) for page in GUIDES for b in pages.blocks(page) if b.language not in ("sh", "yaml", "json", "text")]
    found += [page for page in GUIDES if re.search(r"\n\n    +[^ \n]", pages.PART.sub("-", (pages.TOP / page).read_text()))]
    assert not found, f"indented code, or a fence that is not sh, yaml, json or text: {found}"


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
                        tests_that_reasons_name_exist, every_install_guide_is_tested_up_to_a_first_app,
                        common_searches_find_a_heading, the_readme_names_the_served_kubernetes_version]))
