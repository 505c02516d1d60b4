"""The functions of core/ui/src/model, called in the browser with states that a young cluster does not have."""

import datetime
import functools
import json
import random
import subprocess
import sys
from typing import Any

import pages
from page import Page
from pods import same
from shop import Shop

sys.path.append(str(pages.TOP / "image/inputs"))
import npm  # noqa: E402

NOW = datetime.datetime(2030, 6, 15, tzinfo=datetime.timezone.utc)
MINUTE = 1 / (24 * 60)


@functools.cache
def bundle() -> str:
    modules = npm.install(npm.locked()) / "node_modules"
    entry = "".join(f'export * from "./{name}";' for name in ("backups", "certificate", "document", "format", "problems", "remedies", "state"))
    return subprocess.check_output([modules / f"@esbuild/linux-{npm.CPU}/bin/esbuild", "--bundle", "--global-name=model"], input=entry,
                                   cwd=pages.TOP / "core/ui/src/model", env={"NODE_PATH": str(modules)}, text=True)


def evaluate(page: Page, function: str, *arguments: Any) -> Any:
    if not page.run("return 'model' in window"):
        page.run(bundle() + "window.model = model")
    return page.run(f"return ({function})(...JSON.parse(arguments[0]))", json.dumps(arguments))


def days(offset: float) -> str:
    return f"{NOW + datetime.timedelta(days=offset):%Y-%m-%dT%H:%M:%SZ}"


def thing(kind: str, metadata: dict[str, Any] | None = None, spec: dict[str, Any] | None = None, **status: Any) -> dict[str, Any]:
    return {"kind": kind, "metadata": {"name": "x", "uid": "x", **(metadata or {})}, "spec": spec or {}, "status": status}


def problems_begin_at_the_thresholds_of_the_manual(_: Shop, page: Page) -> None:
    def found(labels: str, rule: str, *arguments: Any) -> None:
        same((arguments, evaluate(page, f"(...a) => [...model.{rule}Problems(...a)].map(p => p.label).join()", *arguments)), (arguments, labels))

    def user(issued: float, expires: float) -> dict[str, Any]:
        return thing("ClientCertificate", spec={"user": "u", "issueTime": days(issued), "expirationTime": days(expires)})

    now, ready, on_node = NOW.timestamp() * 1000, [{"type": "Ready", "status": "True"}], {"nodeName": "n"}
    for users, label in (([user(-300, 20)], "Certificate expiring"), ([user(-1, 6)], ""), ([user(-1, 360), user(-300, 20)], "")):
        found(label, "certificate", now, users)
    for used, label in ((79, ""), (80, "Volume filling up")):
        found(label, "disk", [thing("NodeUsage")], [{**thing("NamespaceUsage"), "volumes": [{"usedBytes": used, "capacityBytes": 100}]}])
    for minutes, label in ((0.5, ""), (2, "Pending")):
        found(label, "pod", now, [thing("Pod", {"creationTimestamp": days(-minutes * MINUTE)}, on_node)], [])
    found("Terminating", "pod", now, [thing("Pod", {"deletionTimestamp": days(-1)}, on_node)], [])
    for minutes, label in ((9, "Restarting"), (11, "")):
        crashed = {"restartCount": 2, "lastState": {"terminated": {"exitCode": 1, "finishedAt": days(-minutes * MINUTE)}}}
        found(label, "pod", now, [thing("Pod", None, on_node, conditions=ready, containerStatuses=[crashed])], [])
    found("Cannot create pods", "job", [thing("Job")], [{**thing("Event"), "reason": "FailedCreate", "involvedObject": {"uid": "x"}}])
    found("Init:Error", "pod", now, [thing("Pod", None, on_node, initContainerStatuses=[{"state": {"terminated": {"exitCode": 1, "reason": "Error"}}}])], [])
    for failed_day, jobs in ((-3, ""), (-1, "Last Job failed")):
        both = [thing("Job", {"creationTimestamp": days(day), "ownerReferences": [{"kind": "CronJob", "uid": "c", "controller": True}]},
                      phase=phase, conditions=[{"type": phase.replace("Succeeded", "Complete"), "status": "True"}]) for day, phase in ((failed_day, "Failed"), (-2, "Succeeded"))]
        found(jobs, "job", [*both, thing("Job", {**both[0]["metadata"], "creationTimestamp": days(0)}), thing("CronJob", {"uid": "c"})], [])
    found("Last Job failed, suspended", "job", [*both, thing("CronJob", {"uid": "c"}, {"suspend": True})], [])
    usage = {"current": {"diskCapacityBytes": 100}, "history": {"start": days(0), "stepSeconds": 60, "diskBytes": [90, 50, -1, 85, -1, 95]}}
    same(evaluate(page, "model.fillingSince", usage), {"since": "2030-06-15T00:03:00.000Z", "exact": True})


def quantities_and_certificates_are_read(shop: Shop, page: Page) -> None:
    for text, value in {"250m": 0.25, "2": 2, "1.5Gi": 3 << 29, "4Ki": 4096, "4k": 4000, "1E": 1e18, "12e6": 12e6}.items():
        same(evaluate(page, "model.parseQuantity", text), value)
    pem = shop.shell.script("openssl req -x509 -newkey ed25519 -nodes -keyout key.pem -subj /CN=a 2>/dev/null | openssl x509 -pubkey")
    same(evaluate(page, "pem => btoa(String.fromCharCode(...model.readPublicKey(pem)))", pem), pem.splitlines()[1])


def random_objects_survive_the_editor(_: Shop, page: Page) -> None:
    rng = random.Random(1)
    pieces = [*" \n\n\t\r\0\x1b\x7f\x85\xa0\u2028\ufeff😀:#-|>'\"\\&*!%@[{,?~=._ea01", "<<", "---", "yes", "null", "0x1F", "0o7", "1e3", "12:30", "2030-06-15", "word " * 9]

    def text() -> str:
        return "".join(rng.choices(pieces, k=rng.choice((0, 1, 1, 2, 3, 8))))

    def value(depth: int) -> Any:
        if depth and rng.random() < 0.5:
            return {text(): value(depth - 1) for _ in range(rng.randrange(5))} if rng.random() < 0.7 else [value(depth - 1), value(depth - 1)]
        return rng.choice((text(), text(), text(), text(), rng.randrange(-2 ** 63, 2 ** 63), rng.random() * 10 ** rng.randrange(-9, 9), True, None))

    objects = [{"spec": value(3)} for _ in range(3000)] + [{"spec": [" \n", "word " * 9 + "\r\n \n"]}]
    edited = evaluate(page, """texts => texts.map(text => {
        const {value} = Object.assign(document.createElement('textarea'), {value: model.toYaml(model.parseObject(text))});
        try { return model.toJson(model.parseDocument(value)) } catch (e) { return JSON.stringify(e.message) }
    })""", [json.dumps(one, ensure_ascii=False) for one in objects])
    same(sorted(((one, after) for one, after in zip(objects, edited) if json.loads(after) != one), key=lambda pair: len(str(pair))), [])
    same(json.loads(evaluate(page, "text => model.toJson(model.parseDocument(text))", "a: [0644, yes, 12:30, 2030-06-15, ., e3, 1e3, 0o17, 1_000, 089]")),
         {"a": [420, True, "12:30", "2030-06-15", ".", "e3", 1000, 15, 1000, 89]})


def problems_lead_to_their_remedies(_: Shop, page: Page) -> None:
    for kind, label, place in (("Backup", "Old backup", "#/backups"), ("Upgrade", "Upgrade failed", "#/upgrade"), ("Node", "DiskPressure", "/x/disk"),
                               ("Node", "Host feature missing", "/x/details"), ("Node", "Process failed", "/x/logs"), ("Pod", "ImagePullBackOff", "/x/details"),
                               ("Backup", "No claim selected", "/x/details"), ("Backup", "Repository damaged", "/x/details"),
                               ("Node", "Pod network fails", "/x/details"), ("Node", "No recovery passphrase", "#/settings")):
        link = evaluate(page, "model.remedyOf", {"label": label, "object": {"kind": kind, "name": "x"}})["href"]
        same((label, link[-len(place):]), (label, place))
    page.go(link[2:])
    page.shows("Settings", at="h1")


STEPS = [problems_lead_to_their_remedies,
         problems_begin_at_the_thresholds_of_the_manual, quantities_and_certificates_are_read, random_objects_survive_the_editor]
