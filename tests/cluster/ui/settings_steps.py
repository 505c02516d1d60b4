"""The settings page."""

import json

from control import expect
from page import Page
from pods import same
from shop import Shop

# The object changes just before the dry run and the update, but its spec does not, as during a rollout.
OVERTAKE_PUTS = """const real = fetch, seen = new Set();
    window.fetch = async (path, options) => {
        const overtaken = path.includes('dryRun') ? 'dry run' : 'apply';
        if (options.method === 'PUT' && !seen.has(overtaken)) {
            if (seen.add(overtaken).size === 2) window.fetch = real;
            await real(path.split('?')[0], {method: 'PATCH', body: JSON.stringify({metadata: {annotations: {overtaken}}}),
                headers: {Authorization: options.headers.get('Authorization'), 'Content-Type': 'application/merge-patch+json'}});
        }
        return real(path, options);
    }"""


def every_key_that_can_change_has_a_field_and_its_help(shop: Shop, page: Page) -> None:
    page.go("settings")
    page.shows("network", at="summary")
    shown = page.run("return [...document.querySelectorAll('.setting')].map(e => [e.querySelector('code').textContent, e.lastChild.textContent])")
    fixed = ("name", "ca", "join", "restore", "install", "cluster", "boot_partition.imported", "encryption.tpm", "store.etcd", "network.cni")

    def is_within(key: str, parent: str) -> bool:
        return key == parent or key.startswith((parent + ".", parent + "["))

    keys = [item["key"] for item in json.loads(shop.shell.script("keelson config keys -o json"))["items"]]
    same([key for key in keys if not any(is_within(key, parent) for parent in fixed) and not any(is_within(key, field) or is_within(field, key) for field, _ in shown)], [])
    same([field for field, text in shown if text.startswith(("Now:", "Default:")) or any(is_within(field, parent) for parent in fixed)], [])


def a_setting_is_tried_rolled_out_and_removed(shop: Shop, page: Page) -> None:
    def change(key: str, text: str) -> None:
        page.fill("Filter keys", key)
        page.fill(key, text)

    def apply() -> None:
        page.click("Dry run")
        page.click("Apply")
        page.loses("", at=".changes")

    page.go("settings")
    page.choose("For", "node3")
    change("pods.max_pods", "many")
    page.click("Dry run")
    expect((said := page.shows("expected", at="[role=alert]")).startswith("pods.max_pods: "), said)
    change("node.labels", "disk: ssd")
    page.loses("", at="[role=alert]")
    change("pods.max_pods", "77")
    page.click("Dry run")
    page.shows("The dry run passed")
    expect("node" in (said := page.shows("restart", at=".changes .warning")), said)
    same(shop.get("nodeconfigurations")["items"], [])
    page.picture("settings-dry-run")
    apply()
    page.row("node3", "Trial")
    page.picture("settings-trial")
    page.shows("Applied", "1 of 1 node updated", at="[aria-label=Rollout]")
    page.shows("Now: 77 (from NodeConfiguration/node-node3)")
    same(shop.get("nodeconfiguration/node-node3")["spec"]["config"], {"node": {"labels": {"disk": "ssd"}}, "pods": {"max_pods": 77}})
    change("pods.max_pods", " ")
    page.click("Dry run")
    page.shows("The dry run passed")
    shop.patch("nodeconfiguration/node-node3", spec={"config": {"pods": {"max_pods": 78}}})
    page.shows("Someone else has changed pods.max_pods", "78", at=".changes")
    same(page.offers("Dry run", "Apply"), ["Dry run"])
    page.run(OVERTAKE_PUTS)
    apply()
    same(shop.get("nodeconfiguration/node-node3")["metadata"]["annotations"], {"overtaken": "apply"})
    same(shop.get("nodeconfiguration/node-node3")["spec"]["config"], {"node": {"labels": {"disk": "ssd"}}})
    page.shows("(the default)", "pods.max_pods", at=".setting")
    page.shows("Applied", at="[aria-label=Rollout]")


STEPS = [every_key_that_can_change_has_a_field_and_its_help, a_setting_is_tried_rolled_out_and_removed]
