#!/usr/bin/env python3
"""The web console's login at a real OpenID Connect provider, in Chromium. Needs root."""

import contextlib
import http.client
import json
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parents[1] / "lib"), str(HERE.parents[2] / "image/inputs")]
import host_node
import npm
from control import Control, expect, run
from page import Page
from pods import same
from waiting import DEADLINE, retry, until

MODULES = npm.install(npm.locked(linters=True, lock=HERE / "provider/package-lock.json")) / "node_modules"
PORT = 8443
BUTTON = f"Log in with 127.0.0.1:{PORT}"
LOGIN = json.dumps({"code": "a", "verifier": "b" * 43, "redirectURI": "https://127.0.0.1/ui/"})
held = contextlib.ExitStack()


class Bed(Control):
    page: Page
    provider: subprocess.Popen[bytes]


def console(c: Bed) -> str:
    return f"https://127.0.0.1:{c.port}/ui/"


def start(c: Bed, **oidc: object) -> None:
    config = Path(c.data, "keelson.yaml")
    config.write_text(json.dumps({"api": {"oidc": {"issuer_url": f"https://127.0.0.1:{PORT}", "client_id": "kubernetes", "username_claim": "email",
                                                   "groups_claim": "groups", "ca": Path(c.data, "issuer.crt").read_text(), **oidc}}}))
    config.chmod(0o644)
    c.options = ("--config", str(config))
    c.start()


def anonymous(c: Bed, body: str | None = None) -> tuple[int, str]:
    try:
        response = urllib.request.urlopen(f"https://127.0.0.1:{c.port}/console/oidc", body.encode() if body else None, DEADLINE,
                                          context=ssl.create_default_context(cafile=c.certificates()[2]))
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    return response.status, response.read().decode()


def it_is_off_by_default(c: Bed) -> None:
    key, certificate = f"{held.enter_context(tempfile.TemporaryDirectory())}/issuer.key", f"{c.data}/issuer.crt"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=issuer",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate], check=True, capture_output=True)
    c.provider = held.enter_context(subprocess.Popen(["node", HERE / "provider/serve.mjs", MODULES, str(PORT), key, certificate, console(c)],
                                                   stdout=c.log_file, stderr=c.log_file))
    held.callback(c.provider.terminate)
    retry(lambda: socket.create_connection(("127.0.0.1", PORT)).close(), errors=(ConnectionRefusedError,))
    start(c)
    same(anonymous(c)[0], 401)
    page = c.page = Page()
    held.callback(page.close)
    page.emulate(1280, 800)
    page.driver.get(console(c))
    page.shows("Log in", at="h1")
    c.stop()
    start(c, console_login=True, console_scope="openid email groups")
    c.k("create", "clusterrolebinding", "developers", "--clusterrole=view", "--group=oidc:developers")


def a_refusal_of_the_provider_is_shown(c: Bed) -> None:
    page = c.page
    page.driver.get(console(c))
    page.shows(BUTTON)
    page.picture("login-oidc")
    page.click(BUTTON)
    page.click("[ Cancel ]")
    page.shows("The issuer has refused the login", at=".notice")


def a_user_logs_in_and_returns_to_the_page(c: Bed) -> None:
    page = c.page
    page.go("configmaps")
    page.click(BUTTON)
    page.until("return document.querySelector('[name=login]')").send_keys("ann")
    page.run("return document.querySelector('[name=password]')").send_keys("any")
    page.click("Sign-in")
    page.click("Continue")
    page.shows("ann@example.org", at=".user")
    page.row("kube-root-ca.crt")
    same(page.driver.current_url, console(c) + "#/configmaps")
    same(page.offers("Add a ConfigMap"), [])
    page.click("Log out")
    page.shows(BUTTON)


def a_response_counts_only_for_the_login_that_this_tab_began(c: Bed) -> None:
    page = c.page
    page.driver.get(console(c) + "?code=other&state=other")
    page.shows("not begun in this tab", at=".notice")
    for member, refusal in (("state", "not begun in this tab"), ("issuer", "not begun in this tab"), ("verifier", "invalid_grant"),
                            ("nonce", "belongs to another login")):
        page.shows(BUTTON)
        page.run("""document.querySelector('.notice')?.remove();
            addEventListener('pagehide', () => sessionStorage['keelson.oidc'] =
                JSON.stringify({...JSON.parse(sessionStorage['keelson.oidc']), [arguments[0]]: 'x'.repeat(43)}))""", member)
        page.click(BUTTON)
        page.shows(refusal, at=".notice")
        same(page.run("return sessionStorage['keelson.token']"), None)


def a_bad_request_is_refused(c: Bed) -> None:
    same([anonymous(c, body)[0] for body in ("text", "{}", '{"code": "a", "verifier": "b", "redirectURI": 1}')], [400] * 3)
    status, said = anonymous(c, json.dumps({"code": "a&grant_type=other", "verifier": "b" * 43, "redirectURI": console(c)}))
    expect(status == 502 and "invalid_grant" in said, said)


def logins_are_limited_and_their_clients_may_leave(c: Bed) -> None:
    """Those that are admitted wait for the stopped issuer."""
    context = ssl.create_default_context(cafile=c.certificates()[2])
    c.provider.send_signal(signal.SIGSTOP)
    with contextlib.ExitStack() as stack:
        stack.callback(c.provider.send_signal, signal.SIGCONT)
        for _ in range(25):
            client = stack.enter_context(contextlib.closing(http.client.HTTPSConnection("127.0.0.1", c.port, context=context)))
            client.request("POST", "/console/oidc", LOGIN)
    for _ in range(1000):
        if (response := anonymous(c, LOGIN))[0] != 502:
            break
    expect(response[0] == 429 and "too many logins" in response[1], response)
    retry(lambda: same(anonymous(c, LOGIN)[0], 502))


def only_the_log_says_why_the_issuer_cannot_be_reached(c: Bed) -> None:
    c.provider.terminate()
    c.provider.wait()
    status, said = until(lambda: anonymous(c, LOGIN), lambda response: response[0] != 429)
    expect(status == 502 and "cannot be reached" in said and "127.0.0.1" not in said, said)


STEPS = [it_is_off_by_default, a_refusal_of_the_provider_is_shown, a_user_logs_in_and_returns_to_the_page,
         a_response_counts_only_for_the_login_that_this_tab_began, a_bad_request_is_refused,
         logins_are_limited_and_their_clients_may_leave, only_the_log_says_why_the_issuer_cannot_be_reached]

if __name__ == "__main__":
    host_node.enter_namespace()
    host_node.make_link()
    with held:
        run(Bed(), [(step.__name__.replace("_", " "), step) for step in STEPS])
