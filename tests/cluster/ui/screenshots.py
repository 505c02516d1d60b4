#!/usr/bin/python3
"""tests/cluster/ui/screenshots.py DIR [MINUTES]: every view of the web console in light, dark and at a phone's width,
after MINUTES of collecting usage history. Needs root."""

import sys
import time
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import hosts
from page import Page
from shop import VIEWS, WEB, Shop


def capture(page: Page, path: Path) -> None:
    for variant, width, scheme in (("phone", 390, "light"), ("dark", 1280, "dark"), ("light", 1280, "light")):
        page.emulate(width, 800, scheme)
        page.settle()
        time.sleep(0.3)
        page.driver.save_screenshot(f"{path}-{variant}.png")


def capture_all(page: Page, directory: Path) -> None:
    for name, path in VIEWS.items():
        page.go(path)
        if name == "terminal":
            page.click("Connect")
            page.shows("Connected")
            page.press("ls -l /\n")
        capture(page, directory / name)
    page.go(VIEWS["node"])
    page.click("Drain")
    capture(page, directory / "drain")
    page.go("nodes")
    page.click("Add a node")
    page.click("Create token")
    capture(page, directory / "add-node")
    page.go(WEB + "/yaml")
    page.click("Edit")
    page.fill("YAML", page.field("YAML").get_property("value").replace("cpu: 100m", "cpu: 0.25"))
    page.click("Review changes")
    capture(page, directory / "diff")
    page.click("Log out")
    capture(page, directory / "login")


def main(directory: str, minutes: str = "0") -> int:
    def take(shop: Shop) -> None:
        shop.open()
        time.sleep(60 * float(minutes))
        shop.log_in()
        capture_all(shop.page, Path(directory))

    hosts.enter_namespace()
    Path(directory).mkdir(parents=True, exist_ok=True)
    return int(hosts.run(Shop(), [("screenshots", take)]))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
