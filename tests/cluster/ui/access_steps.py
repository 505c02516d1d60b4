"""Logging in and out, RBAC, and text that must stay text."""

import json

from selenium.webdriver import Keys

from control import expect
from page import Page
from pods import same
from shop import DATABASE, GUIDE, WEB, Shop
from waiting import retry

MARKUP = "<img src=x onerror=alert(1)><b>bold"


def a_link_logs_in_once_and_logout_ends_the_session(shop: Shop, page: Page) -> None:
    link = shop.log_in()
    page.shows(shop.k("auth", "whoami", "-o", "jsonpath={.status.userInfo.username}"), at=".user")
    same(page.run("return [location.hash, document.cookie, localStorage.length]"), ["#/", "", 0])
    page.driver.refresh()
    page.shows("Overview", at="h1")
    token = page.run("return sessionStorage['keelson.token']")
    status = "return fetch('/api', {headers: {Authorization: 'Bearer ' + arguments[0]}}).then(r => r.status)"
    same(page.run(status, token), 200)
    first = page.driver.current_window_handle
    page.driver.switch_to.new_window("tab")
    page.driver.get(link.partition("#")[0] + "#/nodes")
    page.row("node1")
    page.click("Log out")
    retry(lambda: same(page.run(status, token), 401))
    page.driver.close()
    page.driver.switch_to.window(first)
    page.shows("Log in", at="h1")
    page.driver.get(link)
    page.shows("already used")
    page.fill("Or paste a token", "wrong")
    page.click("Log in")
    page.shows("does not accept this token")
    shop.log_in()


def a_remembered_browser_comes_back_until_it_is_revoked(shop: Shop, page: Page) -> None:
    def remember() -> None:
        shop.log_in()
        page.click("Remember this browser")
        page.loses("", at=".offer")
        page.shows("Overview", at="h1")

    def come_back(path: str) -> None:
        """In a new tab, after the only one with a login was closed."""
        address, old = page.driver.current_url.partition("#")[0], page.driver.current_window_handle
        page.driver.switch_to.new_window("tab")
        new = page.driver.current_window_handle
        page.driver.switch_to.window(old)
        page.driver.close()
        page.driver.switch_to.window(new)
        page.emulate(1280, 800)
        page.driver.get(f"{address}#/{path}")

    def browsers() -> list[str]:
        return [item["id"] for item in json.loads(shop.k("get", "--raw", "/console/browsers"))["items"]]

    page.shows("Stay logged in", at=".offer")
    page.picture("remember-offer")
    page.click("Not now")
    come_back("")
    page.shows("Log in", at="h1")
    remember()
    come_back("browsers")
    page.row("Chrome on Linux", "This browser", "kubernetes-admin")
    page.picture("browsers")
    same(page.run("""return new Promise(done => indexedDB.open('keelson').onsuccess = ({target}) =>
        target.result.transaction('keelson').objectStore('keelson').get('keelson').onsuccess = ({target}) =>
            done(crypto.subtle.exportKey('pkcs8', target.result.key).then(() => 'exported', error => error.name)))"""), "InvalidAccessError")
    page.run("fetch('/console/session', {method: 'DELETE', headers: {Authorization: 'Bearer ' + (window.old = sessionStorage['keelson.token'])}})")
    page.until("return (sessionStorage['keelson.token'] ?? old) !== old")  # as after 8 hours
    page.click("Revoke")
    page.click("Revoke")
    page.shows("no longer remembered")
    same(browsers(), [])
    remember()
    same(len(browsers()), 1)
    page.click("Log out")
    retry(lambda: same(browsers(), []))
    come_back("")
    page.shows("Log in", at="h1")
    page.loses("", at=".notice")
    shop.log_in()


def a_remembered_browser_survives_failures_and_is_renewed(shop: Shop, page: Page) -> None:
    def browsers() -> list[str]:
        return [item["id"] for item in json.loads(shop.k("get", "--raw", "/console/browsers"))["items"]]

    def respond(path: str, response: str) -> None:
        page.run(f"""const real = fetch; window.replaced = 0;
            window.fetch = (url, options) => url.startsWith(arguments[0]) ? (replaced++, {response}) : real(url, options)""", path)

    page.click("Remember this browser")
    page.loses("", at=".offer")
    page.shows("Overview", at="h1")
    [first] = browsers()
    token = page.run("return sessionStorage['keelson.token']")
    respond("/apis/machine.keelson.dev/v1alpha1/costs", "Promise.resolve(new Response('Refused by a backend', {status: 401}))")
    page.go("costs")
    page.shows("Refused by a backend", at=".notice")
    same(page.run("return sessionStorage['keelson.token']"), token)

    shop.log_in()
    respond("/console/browsers?key", "Promise.resolve(new Response('No quorum', {status: 503}))")
    page.click("Remember this browser")
    page.shows("No quorum", at=".offer")
    same(browsers(), [first])
    page.run("const real = Date.now; Date.now = () => real() + 15 * 60_000")
    page.loses("", at=".offer")
    page.run("sessionStorage.clear()")
    page.driver.refresh()
    page.shows("Overview", at="h1")

    shop.log_in()
    page.click("Remember this browser")
    retry(lambda: expect(len(now := browsers()) == 1 and now != [first], now))
    page.shows("Overview", at="h1")
    respond("/console/challenge", "new Promise(() => {})")
    page.run("fetch('/console/session', {method: 'DELETE', headers: {Authorization: 'Bearer ' + sessionStorage['keelson.token']}})")
    page.field("Or paste a token")
    shop.log_in()
    page.click("Log out")
    retry(lambda: same(browsers(), []))
    shop.log_in()


def only_what_the_rights_allow_is_offered_or_requested(shop: Shop, page: Page) -> None:
    shop.create("networking.k8s.io/v1", "Ingress", "private", spec={
        "tls": [{"secretName": "absent"}], "rules": [{"host": "private.example", "http": {"paths": [
            {"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "absent", "port": {"number": 80}}}}]}}]})
    shop.log_in_with("router", {"list watch": "ingresses.networking.k8s.io services endpointslices.discovery.k8s.io"})
    page.run("performance.clearResourceTimings()")
    page.go("network")
    page.row("private.example")
    retry(lambda: same(page.texts(".pages a"), ["Overview", "Search", "Network", "Resources"]))
    same(page.run("return performance.getEntriesByType('resource').map(e => e.name).filter(name => name.includes('/secrets/'))"), [])
    shop.k("delete", "ingress", "private")
    shop.log_in()


def a_viewer_of_one_namespace_sees_it_and_may_not_act(shop: Shop, page: Page) -> None:
    page.click("Log out")
    page.fill("Or paste a token", shop.shell.run(GUIDE, "Give someone access").split()[-1])
    page.click("Log in")
    page.shows("Pod shop/report-", at="[aria-label=problems]")
    page.shows("Not checked, because you may not list them: nodes")
    page.shows("Memory", at=".chart")
    for path, text in (("workloads", "checkout"), ("network", "shop.example/home"), ("volumes", "data-db-0"), (DATABASE + "/logs", "listening")):
        page.go(path)
        page.shows(text, at="main")
        page.settle()
        page.loses("", at=".notice")
    retry(lambda: same(page.offers("Logs", "Terminal", "Delete"), ["Logs"]))
    retry(lambda: same(page.texts(".pages a"), ["Overview", "Search", "Workloads", "Pods", "Network", "Volumes", "ConfigMaps", "Events", "Usage", "Resources"]))
    page.go(DATABASE + "/terminal")
    page.click("Connect")
    page.shows("forbidden", "pods/exec", at="output")
    page.go(WEB + "/yaml")
    page.shows("replicas", at=".cm-content")
    same(page.offers("Scale", "Restart", "Pause", "Roll back", "Delete", "Edit"), [])
    shop.k("create", "role", "scaler", "--verb=patch", "--resource=deployments/scale", "--resource-name=web")
    shop.k("create", "rolebinding", "scaler", "--role=scaler", "--serviceaccount=shop:viewer")
    page.driver.refresh()
    retry(lambda: same(page.offers("Scale", "Restart", "Delete"), ["Scale"]))
    shop.k("delete", "rolebinding", "scaler")
    page.refused("Scale", "Scale", "deployments/scale")
    page.go("")
    page.fill("Namespace", "kube-system")
    page.press(Keys.ENTER)
    page.shows("You may not list pods here")
    expect("No problems" not in page.shows(), "what was not checked is reported as healthy")
    shop.k("delete", "serviceaccount", "viewer")
    page.shows("expired or was revoked")
    shop.log_in()


def names_annotations_events_and_logs_stay_text(shop: Shop, page: Page) -> None:
    def is_text(*parts: str, at: str) -> None:
        page.shows(MARKUP, *parts, at=at)
        same(page.texts("main img, main b"), [])

    name = MARKUP + ",#?"
    shop.create("rbac.authorization.k8s.io/v1", "Role", name, {"annotations": {"note": MARKUP}})
    shop.create("v1", "Event", "markup", reason="Markup", message=MARKUP, involvedObject={"kind": "Role", "namespace": "shop", "name": name})
    page.go("object/rbac.authorization.k8s.io/Role")
    page.click(name)
    is_text(at="h1")
    is_text("note=", at=".chip")
    is_text("Markup", at="tbody tr")
    shop.k("exec", "db-0", "--", "sh", "-c", f"echo '{MARKUP}' >>/proc/1/fd/1")
    page.go(DATABASE + "/logs")
    is_text(at="pre")


def a_link_cannot_name_another_api_path(_: Shop, page: Page) -> None:
    for name in ("..", "db-0%2Fproxy", "%"):
        page.go("object/-/Pod/shop/" + name)
        same(page.texts("h1"), ["No such page"])


STEPS = [a_link_logs_in_once_and_logout_ends_the_session, a_remembered_browser_comes_back_until_it_is_revoked,
         a_remembered_browser_survives_failures_and_is_renewed, only_what_the_rights_allow_is_offered_or_requested,
         a_viewer_of_one_namespace_sees_it_and_may_not_act,
         names_annotations_events_and_logs_stay_text, a_link_cannot_name_another_api_path]
