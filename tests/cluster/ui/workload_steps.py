"""Rollouts, logs and the terminal."""

import re

from selenium.webdriver import ActionChains, Keys

from control import expect
from page import Page
from pods import same
from shop import DATABASE, WEB, Shop
from waiting import retry


def a_workload_is_scaled_by_keyboard_alone(shop: Shop, page: Page) -> None:
    page.go("")
    page.driver.refresh()
    for link, title in (("Workloads", "Workloads"), ("web", "web")):
        page.settle()
        page.tab_to(link)
        page.press(Keys.ENTER)
        page.shows(title, at="h1")
    page.settle()
    page.tab_to("Scale")
    page.press(Keys.ENTER)
    page.shows("Scale web", at="dialog[open]")
    page.press("3", Keys.ENTER)
    page.loses("", at="dialog")
    page.shows("Available", "3 of 3 ready", at=".facts")
    page.row("ScalingReplicaSet", "to 3")
    same(page.focused(), "Scale")
    page.tab_to("Delete")
    page.press(Keys.ENTER)
    page.shows("Delete Deployment web?", at="dialog[open]")
    same(page.focused(), "Cancel")
    page.press(Keys.ESCAPE)
    page.loses("", at="dialog")
    shop.k("scale", "deployment/web", "--replicas=2")
    page.shows("2 of 2 ready", at=".facts")


def a_restart_replaces_the_pods(_: Shop, page: Page) -> None:
    page.go(WEB)
    replica_set = re.findall(r"web-\w+-", page.shows("web-", "Running", at="[aria-label=pods] tr"))[0]
    page.click("Restart")
    page.confirm("Restart")
    page.loses(replica_set, at="[aria-label=pods]")
    page.shows("Available", "2 of 2 ready, 2 up to date", "Revision 2", at=".facts")


def a_rollout_is_paused_and_resumed(shop: Shop, page: Page) -> None:
    page.go(WEB)
    for verb, paused in (("Pause", True), ("Resume", False)):
        page.click(verb)
        page.confirm(verb)
        same(shop.get("deployment/web")["spec"].get("paused", False), paused)


def a_log_is_followed_and_downloaded(shop: Shop, page: Page) -> None:
    page.go(DATABASE + "/logs")
    page.shows("listening on port 8080", at="pre")
    shop.k("exec", "db-0", "--", "sh", "-c", r"{ seq 50000; printf '\033[31mlast\033[0m line\n'; } >>/proc/1/fd/1")
    expect("listening" not in page.shows("50000 last line", at="pre"), "the page keeps the whole log")
    page.shows("Only the last lines are shown")
    page.until("const e = document.querySelector('pre'); return e.scrollTop + e.clientHeight > e.scrollHeight - 5")
    page.run("getSelection().selectAllChildren(document.querySelector('pre'))")
    page.shows("Paused")
    page.fill("Filter lines", "LAST")
    retry(lambda: same(page.texts("pre"), ["last line"]))
    same(shop.downloaded("Download", "db-0-db.log"), shop.k("logs", "db-0"))


def a_log_has_optional_timestamps_and_colors(shop: Shop, page: Page) -> None:
    line = r"\033[1;32mgood\033[0m \033[48;5;31;38;5;9mbad\033[39m\033[K plain \033[38;2;1;31;0mtrue\033[m"
    shop.k("exec", "db-0", "--", "sh", "-c", f"printf '{line}\\n' >>/proc/1/fd/1")
    for path, prefix in ((DATABASE, ""), ("object/apps/StatefulSet/shop/db", r"\[db-0\] ")):
        page.go(path + "/logs")
        page.fill("Filter lines", "good bad")
        retry(lambda: same([page.texts("pre .color2.bold"), page.texts("pre span")], [["good"], ["good", "bad"]]))
        page.field("Timestamps").click()
        retry(lambda: expect(re.fullmatch(rf"\d{{4}}-\S+ {prefix}good bad plain true", text := page.texts("pre")[0]), text))
        page.picture("log-colors")
        page.field("Colors").click()
        page.field("Timestamps").click()
        retry(lambda: expect(re.fullmatch(f"{prefix}good bad plain true", text := page.texts("pre")[0]) and not page.texts("pre span"), text))
        page.field("Colors").click()


def the_terminal_runs_a_shell(_: Shop, page: Page) -> None:
    page.go(DATABASE + "/terminal")
    page.shows("Not connected", at="output")
    page.click("Connect")
    page.shows("#", at=".xterm-rows")
    page.run("return new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))")  # for its final size
    rows = len(page.texts(".xterm-rows > div"))
    page.press(r"printf '\033[38;2;1;200;3m%s\033[0m\n' $(hostname)=$((6*7)); stty size", Keys.ENTER)
    page.shows(f"db-0=42 {rows} ", at=".xterm-rows")
    # Both kinds of xterm.js's styles work under the Content-Security-Policy.
    same(page.run("""const {color, display} = getComputedStyle(document.querySelector('.xterm-rows span[style*=color]'));
                     return [color, display]"""), ["rgb(1, 200, 3)", "inline-block"])
    ActionChains(page.driver).key_down(Keys.SHIFT).send_keys(Keys.TAB).key_up(Keys.SHIFT).perform()
    same(page.focused(), "Reconnect")
    page.tab_to("Terminal input")
    page.press("exit 5", Keys.ENTER)
    page.shows("exited with code 5", at="output")
    page.fill("Command", "missing -l")
    page.click("Reconnect")
    page.shows("missing", at="output")


def a_revoked_login_closes_its_terminal(shop: Shop, page: Page) -> None:
    def runs() -> bool:
        return "sleep 54321" in shop.k("exec", "db-0", "--", "ps")

    shop.k("create", "rolebinding", "operator", "--clusterrole=edit", "--serviceaccount=shop:operator")
    shop.k("create", "serviceaccount", "operator")
    page.click("Log out")
    page.fill("Or paste a token", shop.k("create", "token", "operator").strip())
    page.click("Log in")
    page.shows("operator", at=".user")
    page.go(DATABASE + "/terminal")
    page.fill("Command", "sleep 54321")
    page.click("Connect")
    retry(lambda: same(runs(), True))
    shop.k("delete", "serviceaccount", "operator")
    page.shows("expired or was revoked")
    retry(lambda: same(runs(), False))
    shop.log_in()


STEPS = [a_workload_is_scaled_by_keyboard_alone, a_restart_replaces_the_pods, a_rollout_is_paused_and_resumed,
         a_log_is_followed_and_downloaded, a_log_has_optional_timestamps_and_colors, the_terminal_runs_a_shell, a_revoked_login_closes_its_terminal]
