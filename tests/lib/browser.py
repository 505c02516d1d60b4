"""Headless Chromium under Selenium.

    with browser.Browser() as b:
        b.driver.get("https://10.92.0.11:6443/ui/")
        b.until("return document.querySelector('h1')")
        expect(not b.problems(), "errors or CSP violations")

It accepts any certificate unless `verify` is set, resolves no names, and reaches only loopback and the nodes of hosts.py. In a network
namespace, loopback must be up, as it is after Hosts.up()."""

import os
import shutil
import tempfile
from typing import Any

from selenium import webdriver
from selenium.webdriver.chrome.service import Service

from hosts import NETWORK
from waiting import DEADLINE, until

FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--disable-dev-shm-usage", "--no-first-run", "--no-proxy-server",
         "--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-extensions",
         f"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE ::1, EXCLUDE {NETWORK}.*"]


def find(program: str, package: str) -> str:
    path = shutil.which(program)
    if not path:
        raise RuntimeError(f"{program} is not on PATH: install the package {package}")
    return path


class Browser:
    def __init__(self, *flags: str, width: int = 1280, height: int = 800, verify: bool = False) -> None:
        self.profile = tempfile.TemporaryDirectory(prefix="keelson-browser-", ignore_cleanup_errors=True)
        options = webdriver.ChromeOptions()
        options.binary_location = find("chromium", "chromium")
        options.accept_insecure_certs = not verify
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        options.ignore_local_proxy_environment_variables()
        for flag in (*FLAGS, *flags, f"--window-size={width},{height}", f"--user-data-dir={self.profile.name}"):
            options.add_argument(flag)
        if os.geteuid() == 0:  # Chromium's sandbox does not run as root
            options.add_argument("--no-sandbox")
        service = Service(find("chromedriver", "chromium-driver"), env={**os.environ, "HOME": self.profile.name})
        self.driver: Any = webdriver.Chrome(service=service, options=options)
        self.driver.set_page_load_timeout(DEADLINE)
        self.driver.set_script_timeout(DEADLINE)

    def __enter__(self) -> "Browser":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.driver.quit()
        self.profile.cleanup()

    def run(self, script: str, *arguments: Any) -> Any:
        """The result of a function body in the page. A promise is awaited."""
        return self.driver.execute_script(script, *arguments)

    def until(self, script: str, *arguments: Any, seconds: int = DEADLINE) -> Any:
        """Its first true result."""
        return until(lambda: self.run(script, *arguments), seconds=seconds, what=f"{script} {arguments or ''}")

    def problems(self, network: bool = False) -> list[str]:
        """Exceptions, console errors and CSP violations since the last call. network: failed requests too."""
        return [entry["message"] for entry in self.driver.get_log("browser")
                if entry["level"] == "SEVERE" and (network or entry.get("source") != "network")]
