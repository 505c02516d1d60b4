#!/usr/bin/env python3
"""As notify_test.py, with a real ntfy server and an HTTP proxy, and until the problems are resolved."""

import base64
import json
import pathlib
import subprocess
import sys

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[2] / name) for name in ("lib", "docs")]
import cluster
import notify_test
from api_client import Object
from control import Control, expect, run
from notify_test import TEXT, passed_on, scratch, servers
from pods import same
from receivers import TOOLS, Recorder, add_notifier, add_problem, read, send_test, serving
from steps import Skip
from waiting import until

NTFY, ADDRESS = TOOLS / "ntfy/bin/ntfy", f"127.0.0.1:{cluster.free_port()}"
proxy = Recorder()


def published(count: int) -> Object:
    if not NTFY.exists():
        raise Skip("no ntfy")
    login = "Basic " + base64.b64encode(b"ann:secret").decode()
    lines = until(lambda: read(f"http://{ADDRESS}/alerts/json?poll=1", Authorization=login).splitlines(), lambda found: len(found) >= count, 300)
    return dict(json.loads(lines[count - 1]))


def ntfy_accepts_a_test_and_a_hundred_problems(c: Control) -> None:
    if not NTFY.exists():
        raise Skip("no ntfy: image/prerequisites fetches it if micromamba is installed")
    users = f"{scratch}/users.db"
    servers.enter_context(serving(f"http://{ADDRESS}/v1/health", [str(NTFY), "serve", "--config=config.yaml"],
                                  {"listen-http": ADDRESS, "auth-file": users, "auth-default-access": "deny-all", "visitor-request-limit-exempt-hosts": "127.0.0.1"}))
    subprocess.run([NTFY, "user", "add", "--role=admin", "ann"], env={"NTFY_AUTH_FILE": users, "NTFY_PASSWORD": "secret"}, check=True, capture_output=True)
    for n in range(99):
        add_problem(c.api, f"many{n}", TEXT)
    add_notifier(c.api, "ntfy", "Ntfy", {"url": f"http://{ADDRESS}/alerts"})
    expect("HTTP 403" in (result := send_test(c.api, "ntfy"))["message"], result)
    add_notifier(c.api, "ntfy", "Ntfy", {"url": f"http://{ADDRESS}/alerts", "username": "ann", "password": "secret"})
    expect(send_test(c.api, "ntfy")["succeeded"], "the test")
    same(published(1)["title"], "keelson: test")
    message = published(2)
    same((message["title"], message["priority"], message["tags"], message.get("attachment")), ("keelson: 100 problems", 4, ["warning"], None))
    expect(f"Problem: bad is not Ready: {TEXT}\n" in message["message"] and "Further problems" in message["message"], message)


def the_proxy_is_used(c: Control) -> None:
    add_notifier(c.api, "beat", "Heartbeat", {"url": "http://monitor.test/ping"})
    same(until(lambda: proxy.requests)[0][:2], ("GET", "http://monitor.test/ping"))


def both_hear_of_the_resolution(c: Control) -> None:
    c.api.delete("nodes", "bad")
    passed_on("bad", "resolved")
    same(published(3)["message"], "Resolved: NotReady (Node bad)")


if __name__ == "__main__":
    subprocess.run([f"{cluster.TOP}/image/prerequisites", "ntfy"], check=False, stdin=subprocess.DEVNULL)
    config = pathlib.Path(scratch, "keelson.yaml")
    config.write_text(f"outbound: {{http_proxy: '{proxy.url}'}}\n")
    config.parent.chmod(0o755)
    with servers:
        run(Control("--config", str(config)), [(step.__name__.replace("_", " "), step) for step in (
            notify_test.the_guide_reaches_alertmanager, notify_test.a_problem_arrives, ntfy_accepts_a_test_and_a_hundred_problems,
            the_proxy_is_used, both_hear_of_the_resolution)])
