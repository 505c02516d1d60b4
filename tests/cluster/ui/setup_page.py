"""The setup page in Chromium. With SCREENSHOTS=DIR, its steps leave pictures there."""

import os
from pathlib import Path

from page import Page
from waiting import until


class SetupPage(Page):
    def picture(self, name: str) -> None:
        if directory := os.environ.get("SCREENSHOTS"):
            self.emulate(1000, max(560, self.run("scrollTo(0, 0); return Math.ceil(document.body.getBoundingClientRect().bottom) + 32")))
            self.driver.save_screenshot(f"{directory}/{name}.png")

    def log_in(self, server: str, code: str) -> None:
        self.driver.get(server)
        self.fill("Code", code)
        self.click("Continue")
        self.shows("Set up this machine")

    def pick(self, choice: str) -> None:
        self.field(choice).click()

    def download(self, directory: Path, *names: str) -> None:
        directory.mkdir(exist_ok=True)
        self.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(directory)})
        for name in names:
            self.click(f"Download {name}")
            until((directory / name).exists, what=f"the download of {name}")

    def open_console(self) -> None:
        """Continues in its tab."""
        before = set(self.driver.window_handles)
        self.click("Open the web console")
        self.driver.switch_to.window(until(lambda: set(self.driver.window_handles) - before).pop())
        self.shows("kubernetes-admin", at=".user")
