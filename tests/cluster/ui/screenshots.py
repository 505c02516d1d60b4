#!/usr/bin/env python3
"""tests/cluster/ui/screenshots.py DIR [MINUTES]: every view of the web console in light, dark and at a phone's width,
after MINUTES of collecting usage history. Needs root."""

import sys
import time
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import hosts
from page import Page
from shop import VIEWS, WEB, Shop


def capture_all(page: Page, directory: Path) -> None:
    for name, path in VIEWS.items():
        page.go(path)
        if name == "terminal":
            page.click("Connect")
            page.shows("Connected")
            page.press("ls -l /\n")
        page.capture(directory / name)
    page.go(VIEWS["node"])
    page.click("Drain")
    page.capture(directory / "drain")
    page.go("nodes")
    page.click("Add a node")
    page.click("Create token")
    page.capture(directory / "add-node")
    page.go(WEB + "/yaml")
    page.click("Edit")
    page.paste_yaml(page.yaml().replace("cpu: 100m", "cpu: 0.25"))
    page.click("Review changes")
    page.capture(directory / "diff")
    page.click("Log out")
    page.capture(directory / "login")


def main(directory: str, minutes: str = "0") -> int:
    def take(shop: Shop) -> None:
        shop.open()
        time.sleep(60 * float(minutes))
        shop.log_in()
        shop.page.click("Not now")
        capture_all(shop.page, Path(directory))

    hosts.enter_namespace()
    Path(directory).mkdir(parents=True, exist_ok=True)
    return int(hosts.run(Shop(), [("screenshots", take)]))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
