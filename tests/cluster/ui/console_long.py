#!/usr/bin/env python3
# timeout: 1200
# guests: 2
"""console_long.py [WORD...]: as console_test.py, for backups, files, upgrades and the browser's certificate exception."""

import json
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import backup_steps
import console_test
import file_steps
import upgrade_steps
from page import Page
from shop import GUIDE, Shop


def a_link_from_kubectl_logs_in_and_the_accepted_certificate_survives_a_restart(shop: Shop, _: Page) -> None:
    page = Page(verify=True)
    with page:
        page.driver.get(json.loads(shop.shell.run(GUIDE, "With kubectl alone"))["link"])
        page.shows("ERR_CERT_AUTHORITY_INVALID")
        page.run("document.getElementById('proceed-link').click()")
        page.shows("Overview", at="h1")
        shop.stop("node1")
        page.shows("Reconnecting", at=".banner")
        shop.start("node1")
        page.loses("", at=".banner")
        page.driver.refresh()
        page.shows("Overview", at="h1")


if __name__ == "__main__":
    sys.exit(console_test.main([*backup_steps.STEPS, *file_steps.STEPS, *upgrade_steps.STEPS,
                                a_link_from_kubectl_logs_in_and_the_accepted_certificate_survives_a_restart]))
