#!/usr/bin/env python3
# timeout: 1200
# guests: 2
"""console_test.py [WORD...]: the web console in Chromium, against a real cluster. With words, only the steps whose
module or name has one. The steps that add and lose nodes take EXHAUSTIVE=1. Needs root."""

import functools
import os
import sys
from pathlib import Path
from typing import Callable

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import access_steps
import backup_steps
import daily_steps
import editor_steps
import first_steps
import hosts
import model_steps
import node_steps
import notifier_steps
import settings_steps
import view_steps
import workload_steps
from page import Page
from pods import same
from shop import GUIDE, Shop


def all_commands_of_the_guide_have_run(shop: Shop, _: Page) -> None:
    shop.shell.run(GUIDE, "Log in", 1)
    shop.shell.script(f"curl -fsS --cacert ca.crt https://{shop.host('node1').api}/ui/")
    shop.shell.check_all_run("tests/cluster/ui/console_test.py")


STEPS: list[Callable[[Shop, Page], None]] = [
    *access_steps.STEPS, all_commands_of_the_guide_have_run,
    *editor_steps.STEPS, *workload_steps.STEPS, *model_steps.STEPS, *view_steps.STEPS, *daily_steps.STEPS, *first_steps.STEPS,
    *backup_steps.QUICK_STEPS, *notifier_steps.STEPS, *settings_steps.STEPS, *(node_steps.STEPS if os.environ.get("EXHAUSTIVE") else [])]


def start(shop: Shop) -> None:
    shop.open()
    shop.log_in()


def without_errors(step: Callable[[Shop, Page], None], shop: Shop) -> None:
    """No exception in the page, and no violation of the Content-Security-Policy, which any outside request would be."""
    step(shop, shop.page)
    same(shop.page.problems(), [])


def main(all_steps: list[Callable[[Shop, Page], None]]) -> int:
    first_steps.axe()  # may have to be downloaded
    hosts.enter_namespace()
    chosen = [s for s in all_steps if any(word in f"{s.__module__}.{s.__name__}" for word in sys.argv[1:] or [""])]
    steps = [(s.__name__.replace("_", " "), functools.partial(without_errors, s)) for s in chosen]
    return int(hosts.run(Shop(), [("the cluster starts and serves the console", start), *steps]))


if __name__ == "__main__":
    sys.exit(main(STEPS))
