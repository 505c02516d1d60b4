"""What a new user meets: the menu, empty pages, the form that deploys an image, and pages that everybody can use."""

import functools
import sys

import pages
from control import expect
from page import Page
from pods import same
from shop import DATABASE, VIEWS, Shop
from waiting import retry

sys.path.append(str(pages.TOP / "image/inputs"))
import npm  # noqa: E402


def the_menu_is_grouped_and_folds_away_on_a_phone(_: Shop, page: Page) -> None:
    def is_open() -> bool:
        return bool(page.run("return document.querySelector('.pages').checkVisibility()"))

    page.go("")
    page.shows("Workloads", "ConfigMaps", "Secrets", at=".pages [aria-label=Applications]")
    page.shows("Nodes", "Backups", at=".pages [aria-label=Cluster]")
    page.emulate(390, 800)
    retry(lambda: same(is_open(), False))
    page.click("Menu")
    retry(lambda: same(is_open(), True))
    page.picture("menu")
    page.emulate(390, 800)
    page.click("Secrets")
    page.shows("Secret", at="h1")
    retry(lambda: same(is_open(), False))
    page.emulate(1280, 800)
    page.shows("Secrets", at=".pages [aria-current]")


def an_empty_page_leads_to_a_running_application(shop: Shop, page: Page) -> None:
    shop.create("v1", "Namespace", "fresh")
    page.choose("Namespace", "fresh")
    for path in ("network", "volumes", "pods", "workloads"):
        page.go(path)
        page.shows("Deploy an image", at=".empty")
    page.picture("empty")
    page.click("Deploy an image")
    for label, text in (("Image", "demo/web:1"), ("Port that it listens on (optional)", "8080"), ("Host name for HTTP (optional)", "not..a.host"),
                        ("Folder to keep on a volume (optional)", "/data"), ("Size of the volume", "100Mi")):
        page.fill(label, text)
    page.click("Deploy")
    page.shows("not..a.host", "Nothing was created", at="[role=alert]")
    same(shop.k("-n", "fresh", "get", "pvc,deployments,services", "-o", "name"), "")
    for label, wrong, rule, right in (("Image", "docker run web", "only the image's name", "demo/web:1"), ("Name", "My Shop", "lower-case", "web"),
                                      ("Size of the volume", "10", "a unit", "100Mi"), ("Host name for HTTP (optional)", "http://a/", "without http", "fresh.example")):
        page.fill(label, wrong)
        expect(rule in (said := page.field(label).get_property("validationMessage")), said)
        page.fill(label, right)
    page.picture("deploy-filled")
    page.click("Deploy")
    page.shows("Available", "1 of 1 ready", at=".facts")
    shop.k("-n", "fresh", "exec", "deployment/web", "--", "grep", " /data ", "/proc/mounts")
    page.go("network")
    page.shows("fresh.example/", "web:8080", "1 of 1 ready", at="tr:not(:has(.broken))")
    link = "return [...document.querySelectorAll('.hop a[target]')].map(a => a.href)"
    same(page.run(link), ["http://fresh.example/"])
    shop.shell.script(f"curl -fsS --retry 20 --retry-all-errors --retry-delay 1 --resolve fresh.example:80:{shop.host('node1').address} http://fresh.example/")
    backend = {"service": {"name": "web", "port": {"number": 8080}}}
    shop.patch("ingress/web", "-n", "fresh", spec={"tls": [{"hosts": ["fresh.example"]}], "rules": [
        {"host": host, "http": {"paths": [{"path": "/v1.0/api(/|$)(.*)", "pathType": "ImplementationSpecific", "backend": backend}]}}
        for host in ("fresh.example", "*.fresh.example")]})
    retry(lambda: same(page.run(link), ["https://fresh.example/v1.0/api"]))
    page.go("secrets")
    page.click("Add a Secret")
    for label, text in (("Name", "login"), ("Key", "password"), ("Value", "pässword")):
        page.fill(label, text)
    page.confirm("Add")
    page.row("login")
    same(shop.api().get("secret", "login", "fresh")["data"], {"password": "cMOkc3N3b3Jk"})
    page.choose("Namespace", "All namespaces")
    shop.api().delete("namespaces", "fresh")


def a_linux_host_is_offered_no_reboot_or_upgrade(shop: Shop, page: Page) -> None:
    page.go(VIEWS["node"])
    page.shows("Linux host", at=".facts")
    same(page.offers("Drain", "Reboot", "Shut down"), ["Drain"])
    page.go("nodes")
    page.row("node1", "iB of")
    same(page.offers("Add a node", "Shut down the cluster"), ["Add a node"])
    page.go("upgrade")
    page.shows("Current version", shop.get("nodemachine/node1")["status"]["version"], "node1, node2, node3", at=".facts")
    page.shows("install the new package", at=".notice")
    same(page.offers("Check"), [])


@functools.cache
def axe() -> str:
    return str((npm.install([p for p in npm.locked(linters=True) if p.name == "axe-core"]) / "node_modules/axe-core/axe.min.js").read_text())


def violations(page: Page) -> list[str]:
    if not page.run("return 'axe' in window"):
        page.run(axe())
    return list(page.run("""return axe.run({resultTypes: ['violations'], preload: false}).then(({violations}) => violations.map(
        ({id, nodes: [first]}) => `${id}: ${first.html.slice(0, 160)}: ${first.failureSummary}`))"""))


def axe_finds_nothing(shop: Shop, page: Page) -> None:
    found: dict[str, str] = {}

    def check(name: str) -> None:
        for width, scheme in ((390, "dark"), (1280, "light")):
            page.emulate(width, 800, scheme)
            page.settle()
            found.update(dict.fromkeys(violations(page), f"{name}, {scheme}"))

    tabs = {"storage": VIEWS["node"] + "/storage", "disk": VIEWS["node"] + "/disk", "pod usage": DATABASE + "/usage",
            "files": "object/-/PersistentVolumeClaim/shop/data-db-0/files"}
    for name, path in (VIEWS | tabs).items():
        page.go(path)
        if name == "settings":
            page.fill("Filter keys", "network")
        check(name)
    page.go(DATABASE)
    page.click("Delete")
    check("dialog")
    page.confirm("Cancel")
    page.emulate(390, 800)
    page.click("Menu")
    check("menu")
    page.click("Log out")
    check("login")
    shop.log_in()
    same(found, {})


STEPS = [the_menu_is_grouped_and_folds_away_on_a_phone, an_empty_page_leads_to_a_running_application,
         a_linux_host_is_offered_no_reboot_or_upgrade, axe_finds_nothing]
