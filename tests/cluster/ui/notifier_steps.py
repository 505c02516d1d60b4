"""Adding and testing a Notifier."""

import json

from page import Page
from pods import same
from receivers import Recorder
from s3 import OUTSIDE, Relay
from shop import Shop
from waiting import retry


def a_notifier_is_added_and_its_test_shows_the_real_result(shop: Shop, page: Page) -> None:
    def secrets() -> list[str]:
        return [s["metadata"]["name"] for s in shop.api().get("secrets", "", "kube-system")["items"] if s["metadata"]["name"].startswith("notifier-")]

    receiver = Recorder()
    receiver.status = 403
    page.go("notifications")
    page.click("Add a notifier")
    page.choose("Send to", "Slack")
    page.fill("URL", f"http://{OUTSIDE}:{Relay(receiver.server_port).port}/hook")
    page.fill("Token (optional)", "a-token")
    page.fill("Name", "Not valid")
    page.click("Add")
    page.shows("metadata.name", at="dialog [role=alert]")
    same(secrets(), [])
    page.fill("Name", "chat")
    page.field("Also send failed workloads").click()
    page.picture("notifier-add")
    page.confirm("Add")
    page.row("chat", "with workloads")
    page.click("Omit workloads")
    page.confirm("Omit workloads")
    same(shop.get("notifier/chat")["spec"].get("workloads"), None)
    page.refused("Test", "Send", "responded with HTTP 403 Forbidden", close=False)
    page.picture("notifier-refused")
    receiver.status = 200
    page.click("Send")
    page.shows("Delivered", "HTTP 200 OK", at="dialog .notice")
    page.confirm("Close")
    page.row("chat", "Delivered", "Slack")
    page.picture("notifiers")
    tests = [r for r in receiver.requests if json.loads(r.body)["text"].startswith("keelson: test")]
    same([(r.path, r.headers["authorization"]) for r in tests], [("/hook", "Bearer a-token")] * 2)
    same(len(secrets()), 1)
    page.click("Delete")
    page.confirm("Delete")
    retry(lambda: same(secrets(), []))


STEPS = [a_notifier_is_added_and_its_test_shows_the_real_result]
