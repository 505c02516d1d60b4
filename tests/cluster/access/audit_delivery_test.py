#!/usr/bin/env python3
"""Audit events reach a collector and a webhook across rotations and restarts, or their loss is reported."""

import json
import ssl
import sys
import threading
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[2] / folder) for folder in ("lib", "docs")]
import pages
from api_client import Object
from backend import Backend
from control import Control, expect, run
from pods import thing
from waiting import DEADLINE, until

TOKEN = "token-of-the-receiver"
LOST = "keelson_audit_webhook_lost_events_total"


class Receiver(Backend):
    address = "127.0.0.1"
    status = 200
    responding, called = threading.Event(), threading.Event()

    def serve(self, h: Any, path: str, body: Object) -> None:
        self.called.set()
        self.responding.wait(DEADLINE)
        status = 400 if "invalid" in names(body["items"]) else self.status
        if (path, h.headers["Authorization"], body["apiVersion"], body["kind"]) != ("/in", f"Bearer {TOKEN}", "audit.k8s.io/v1", "EventList"):
            status = 401
        if status == 200:
            self.seen += body["items"]
        self.answer(h, status, b"")


def names(events: list[Object]) -> list[str]:
    return [e["objectRef"]["name"] for e in events]


def cursor(event: Object) -> str:
    return str(event["annotations"]["audit.keelson.dev/cursor"])


def read(c: Control, suffix: str) -> list[Object]:
    return [json.loads(line) for line in c.api.text("/logs/audit.log" + suffix).splitlines()]


def metric(c: Control, name: str) -> float:
    return next(float(line.split()[1]) for line in c.api.text("/metrics").splitlines() if line.startswith(name))


def record(c: Control, *wanted: str, size: int = 0) -> None:
    for name in wanted:
        c.api.create(thing("ConfigMap", name, data={"a": "x" * size}), dryRun="All")
    until(lambda: names(read(c, ""))[-1] == wanted[-1])


def receives(*wanted: str) -> None:
    until(lambda: tuple(names(receiver.seen)), lambda got: got == wanted)
    receiver.seen.clear()


def reports(c: Control, text: str) -> None:
    until(lambda: c.api.text("/problems"), lambda problems: text in problems)


def start(c: Control, ca: str) -> None:
    pem = {key: Path(receiver.path(file)).read_text() for key, file in (("ca", ca), ("cert", "server.crt"), ("key", "server.key"))}
    rule = {"level": "Request", "users": ["kubernetes-admin"], "verbs": ["create"], "omitStage": []}
    config = Path(c.data, "keelson.yaml")
    config.write_text(json.dumps({"api": {
        "audit_log_file_size": "1Mi", "audit_policy": {"omitStages": ["RequestReceived"], "rules": [rule]},
        "audit_webhook": {"url": f"https://127.0.0.1:{receiver.port}/in", "token": "\ufeff" + TOKEN, **pem}}}))
    c.stop()
    c.options = ("--config", str(config))
    c.start()


def untrusted(c: Control) -> None:
    start(c, "other.crt")
    record(c, "a", "invalid", "b")
    reports(c, "audit events are not being delivered")
    expect(not receiver.called.is_set(), "the receiver was not verified")


def mistakes(c: Control) -> None:
    reports(c, "unknown key 'omitStage' in rules[0]")
    rule = {"level": "Request", "resources": [{"group": "", "resource": ["configmaps"]}]}
    group = "machine.keelson.dev/v1alpha1"
    for api, code, text in (
        ({"audit_policy": {"rules": [rule]}}, 422, "unknown key 'resource' in rules[0].resources"),
        ({"audit_policy": {"rules": [{"level": "None"}], "omitStage": []}}, 422, "unknown key 'omitStage'"),
        ({"audit_policy": {"rules": [{"level": "None", "resources": ["pods"]}]}}, 422, "expected an object"),
        ({"audit_webhook": {"url": "https://siem.example"}}, 201, "no events are sent"),
    ):
        body = {"apiVersion": group, "kind": "NodeConfiguration", "metadata": {"name": "a"}, "spec": {"config": {"api": api}}}
        status, headers, data = c.api.request("POST", f"/apis/{group}/nodeconfigurations?dryRun=All", json.dumps(body),
                                              Content_Type="application/json")
        response = f"{headers.get_all('Warning')} {data.decode()}"
        expect(status == code and text in response, response)


def backlog(c: Control) -> None:
    receiver.status = 400
    start(c, "ca.crt")
    reports(c, "HTTP 400")
    receiver.status = 200
    receives("a", "b")
    reports(c, "events lost by the audit webhook: 1 (the receiver rejected")
    until(lambda: metric(c, "keelson_audit_webhook_pending_bytes") == 0)


def collector(c: Control) -> None:
    shell = pages.Shell(c.data)
    shell.env["KUBECONFIG"] = f"{c.data}/admin.kubeconfig"
    shell.run("docs/security/audit.md", "Collect the log")
    start(c, "ca.crt")
    record(c, "c", "d", "e", size=600_000)
    shell.run("docs/security/audit.md", "Collect the log")
    shell.check_all_run("tests/cluster/access/audit_delivery_test.py")
    collected = [json.loads(line) for line in (shell.dir / "audit.jsonl").read_text().splitlines()]
    expect(names(collected) == ["a", "invalid", "b", "c", "d", "e"], names(collected))
    expect(read(c, ".1") == collected[:-1] and read(c, "") == collected[-1:], "the files differ")
    expect(not read(c, "?after=" + cursor(collected[-1])), "events after the last one")
    expect(c.request("GET", "/logs/audit.log?after=yesterday")[0] == 400, "an invalid cursor")
    receives("c", "d", "e")


def overrun(c: Control) -> None:
    old = cursor(read(c, "")[-1])
    receiver.status = 503
    receiver.called.clear()
    receiver.responding.clear()
    record(c, "f")
    until(receiver.called.is_set)
    record(c, "g", "h", "i", "j", size=600_000)
    expect(c.request("GET", "/logs/audit.log?after=" + old)[0] == 410, "the cursor has not expired")
    sequence = [cursor(e).split("-")[0] for e in read(c, "?after=0")]
    expect(sequence == ["9", "10", "11"], sequence)
    receiver.responding.set()
    reports(c, "HTTP 503")
    receiver.status = 200
    receives("h", "i", "j")
    reports(c, "events lost by the audit webhook: 2 (the log was rotated")
    expect(metric(c, LOST) == 2, LOST)
    until(lambda: "not being delivered" not in c.api.text("/problems"))
    expect(TOKEN not in c.console(), "the token was logged")


receiver = Receiver()
receiver.responding.set()
listener: Any = receiver.server.socket
listener.context.load_verify_locations(receiver.path("ca.crt"))
listener.context.verify_mode = ssl.CERT_REQUIRED
run(Control(), (
    ("a receiver of another CA gets nothing, which is reported", untrusted),
    ("the backlog is delivered after a restart, except for an event that is rejected", backlog),
    ("collector and webhook resume across a restart and a rotation", collector),
    ("a stalled receiver delays no request, and what it misses is counted", overrun),
    ("a misspelled policy is reported from the file, and refused in a new NodeConfiguration", mistakes),
))
