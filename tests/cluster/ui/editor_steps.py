"""Any object as YAML: lists, the dry run, the diff and conflicts."""

from control import expect
from page import Page
from pods import same
from shop import Shop

SERIAL = 2 ** 62 + 1


def review(page: Page, old: str, new: str) -> None:
    text = page.yaml()
    expect(old in text, f"{old!r} is not in {text}")
    page.paste_yaml(text.replace(old, new))
    page.click("Review changes")


def a_custom_resource_is_listed_live_and_edited_after_a_dry_run(shop: Shop, page: Page) -> None:
    page.go("resources")
    page.fill("Filter kinds", "widgets")
    page.click("Widget")
    page.shows("No widgets")
    shop.create("shop.example/v1", "Widget", "one", spec={"color": "red", "serial": SERIAL, "size": 7})
    page.row("one", "red")
    page.click("one")
    page.click("YAML")
    page.click("Edit")
    for old, new, error in (("size: 7", "size: [", "at line"), ("size: [", "size: 11", "less than or equal to 10"), ("size: 11", "sise: 1", "unknown field")):
        review(page, old, new)
        page.shows(error, at="[role=alert]")
    review(page, "sise: 1", "")
    page.shows("size: 4", at="ins")  # the server's default
    page.shows("size: 7", at="del")
    same(shop.get("widget/one")["spec"]["size"], 7)
    page.click("Save")
    page.shows("Saved.")
    same(shop.get("widget/one")["spec"], {"color": "red", "serial": SERIAL, "size": 4})
    page.shows("size: 4", at=".cm-content")
    shop.patch("widget/one", spec={"color": None, "size": 5})
    page.shows(f"spec: serial: {SERIAL} size: 5", at=".cm-content")


def an_edit_keeps_other_changes_and_stops_at_a_conflict(shop: Shop, page: Page) -> None:
    untouched = {"__proto__": "no", "octal": "0755", "script": " a\n\tb \n\n", "crlf": "a\r\nb", "separator": "a\u2028b\u0085c"}
    shop.create("v1", "ConfigMap", "settings", data={"mode": "first", **untouched})
    page.go("object/-/ConfigMap/shop/settings/yaml")
    page.click("Edit")
    shop.patch("configmap/settings", data={"other": "kept"})
    review(page, "mode: first", "mode: mine")
    page.shows("The dry run passed")
    page.click("Details")
    page.shows("Metadata")
    page.click("Unsaved changes to ConfigMap settings")
    page.loses("Unsaved changes")
    page.click("Review changes")
    page.shows("mode: mine", at="ins")
    shop.patch("configmap/settings", data={"mode": "theirs"})
    page.click("Save")
    page.shows("Conflict", "data.mode", at="[role=alert]")
    page.shows("mode: theirs", at="del")
    same(shop.get("configmap/settings")["data"]["mode"], "theirs")
    page.click("Overwrite")
    page.shows("Saved.")
    same(shop.get("configmap/settings")["data"], {"mode": "mine", "other": "kept", **untouched})


def deleting_asks_first(shop: Shop, page: Page) -> None:
    shop.create("v1", "Namespace", "old")
    page.go("object/-/Namespace/-/old/yaml")
    page.click("Edit")
    page.paste_yaml("unsaved")
    page.click("Details")
    page.shows("Unsaved changes to Namespace old")
    page.click("Delete")
    page.fill("Type its name to confirm", "other")
    page.press("\n")
    page.confirm("Cancel")
    same(shop.get("namespace/old")["status"]["phase"], "Active")
    page.click("Delete")
    page.fill("Type its name to confirm", "old")
    page.confirm("Delete")
    page.shows("This Namespace was deleted")
    page.click("Discard")
    page.confirm("Discard")
    page.loses("Unsaved changes")


STEPS = [a_custom_resource_is_listed_live_and_edited_after_a_dry_run, an_edit_keeps_other_changes_and_stops_at_a_conflict, deleting_asks_first]
