#!/usr/bin/env python3
"""Who gets a backup and the secrets of NodeConfigurations, in every form of response, and what a write of a redacted one keeps."""
import contextlib
import http.client
import itertools
import json
import ssl
import sys
from pathlib import Path
from typing import Any, Iterator

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import planted
from control import Control, expect, run
from pods import Object, same, thing
from waiting import DEADLINE, until

GROUP, RBAC = "machine.keelson.dev", "rbac.authorization.k8s.io"
MACHINE = f"/apis/{GROUP}/v1alpha1"
ALL = MACHINE + "/nodeconfigurations"
BACKUP, LAYERS = MACHINE + "/backups/now/content?plain=true", MACHINE + "/nodemachines/node1/layers"
READ, MARK, REDACTED = ["get", "list", "watch"], b"marker-", "<redacted>"
LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
MERGE, JSON_PATCH, PROTOBUF = "application/merge-patch+json", "application/json-patch+json", "application/vnd.kubernetes.protobuf"
METADATA = ";g=meta.k8s.io;v=v1;as=PartialObjectMetadata"
FORMS = [("application/json", ""), ("application/json", "pretty=true"), ("application/yaml", ""),
         ("application/json" + METADATA, ""), ("application/yaml" + METADATA, ""), (PROTOBUF + METADATA, ""),
         *((f"application/{media};g=meta.k8s.io;v=v1;as=Table", f"includeObject={what}")
           for media in ("json", "yaml") for what in ("Metadata", "Object"))]


def rule(verbs: list[str], *resources: str, **more: Any) -> Object:
    return {"apiGroups": ["*"], "resources": list(resources), "verbs": verbs, **more}


ROLES = {
    "reader": [rule(READ, "*")],
    "group-reader": [rule(READ, "*", apiGroups=[GROUP])],
    "subresource-reader": [rule(READ, "*/content", "*/layers", "*/status", "*/")],
    "other-name": [rule(READ, "*"), rule(READ, "backups/content", "nodemachines/layers", "nodeconfigurations", resourceNames=["other"])],
    "other-group": [rule(READ, "*"), rule(["*"], "backups/content", "nodemachines/layers", "nodeconfigurations", apiGroups=["apps"])],
    "editor": [rule([*READ, "update", "patch", "delete", "deletecollection"], "*")],
    "delegate": [rule(READ, "*"), rule(["create"], "clusterroles", "clusterrolebindings")],
    "named": [rule(READ, "backups/content", "nodemachines/layers", "nodeconfigurations", "nodeconfigurations/status", apiGroups=[GROUP]),
              rule(["create"], "clusterroles")],
    "everything": [rule(["*"], "*")],
    "creator": [rule(READ, "*"), rule(["create"], "*")],
}
REVEALING = {"named", "everything", "creator"}
tokens: dict[str, str] = {}


@contextlib.contextmanager
def response_to(c: Control, user: str, method: str, path: str, body: object = None, **headers: str) -> Iterator[http.client.HTTPResponse]:
    context = ssl.create_default_context(cafile=Path(c.data, "ca.crt"))
    with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", c.port, context=context, timeout=DEADLINE)) as connection:
        connection.request(method, path, None if body is None else json.dumps(body), {
            "Authorization": "Bearer " + tokens[user], "Content-Type": headers.pop("type", "application/json"), **headers})
        yield connection.getresponse()


def ask(c: Control, user: str, method: str, path: str, body: object = None, **headers: str) -> tuple[int, bytes]:
    with response_to(c, user, method, path, body, **headers) as response:
        return response.status, response.read()


def read_until(response: http.client.HTTPResponse, end: bytes) -> bytes:
    text = b""
    while end not in text:
        piece = response.read1()
        expect(piece, f"the watch ended with {text[-300:]!r}")
        text += piece
    return text


def kubectl(c: Control, user: str, *words: str, input: str | None = None) -> str:
    return str(c.k("--kubeconfig", "/dev/null", "--server", f"https://127.0.0.1:{c.port}", "--certificate-authority", f"{c.data}/ca.crt",
                   "--token", tokens[user], *words, input=input))


def configuration(name: str, config: Object, **spec: Any) -> Object:
    return thing("NodeConfiguration", name, f"{GROUP}/v1alpha1", spec={"config": config, **spec})


def stored(c: Control, name: str = "all") -> Object:
    item = c.api.get("nodeconfigurations", name)
    return {"spec": item["spec"], "generation": item["metadata"]["generation"], "note": item["metadata"]["annotations"].get("example.com/copy")}


def start(c: Control) -> None:
    c.start()
    c.certificates()
    for name, rules in ROLES.items():
        c.api.apply(thing("ServiceAccount", name), thing("ClusterRole", name, f"{RBAC}/v1", rules=rules),
                    thing("ClusterRoleBinding", name, f"{RBAC}/v1", roleRef={"kind": "ClusterRole", "name": name},
                          subjects=[{"kind": "ServiceAccount", "name": name, "namespace": "default"}]))
        tokens[name] = c.api.token(name)
    whole = configuration("all", {**planted.configuration("all"), "dns": {"cache_seconds": 17}})
    whole["metadata"]["annotations"] = {"example.com/copy": json.dumps(whole), f"{GROUP}/retry": "1"}
    whole["metadata"]["finalizers"] = ["example.com/hold"]  # so that a DELETE responds with the object
    former = configuration("former", {"pods": {"static": planted.configuration("former")["pods"]["static_pods"]}})
    large = configuration("large", planted.configuration("large", "manifests"))  # such objects are sent straight from the store
    large["spec"]["config"]["manifests"][0]["content"] += f"# {'x' * 140000}\n"
    c.k("apply", "-f", "-", input="\n".join(map(json.dumps, (whole, former, large))))
    until(lambda: c.api.list("nodeconfigurations"),
          lambda items: all("status" in item for item in items))


def content_needs_its_name(c: Control) -> None:
    c.api.create(thing("Node", "node1"))  # last, because the controller then writes to the NodeConfigurations
    for user, (path, resource, name) in itertools.product(ROLES, [(BACKUP, "backups/content", "now"), (LAYERS, "nodemachines/layers", "node1")]):
        status, body = ask(c, user, "GET", path)
        expect(status == (200 if user in REVEALING else 403), f"{user} got {status} for {path}")
        expect(status == 200 or f"must name {resource}".encode() in body, body)
        attributes = dict(zip(("resource", "subresource"), resource.split("/")), group=GROUP, verb="get", name=name)
        _, review = ask(c, user, "POST", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", {"spec": {"resourceAttributes": attributes}})
        same(json.loads(review)["status"]["allowed"], status == 200)


def secrets_need_the_name(c: Control) -> None:
    for user, path in itertools.product(ROLES, (ALL, ALL + "/all", ALL + "/all/status")):
        status, body = ask(c, user, "GET", path)
        expect(status == (403 if user == "subresource-reader" and "status" not in path else 200), f"{user} got {status} for {path}")
        expect((MARK in body) == (user in REVEALING), f"{user} at {path}: {body[:600]!r}")
    shown = json.loads(ask(c, "reader", "GET", ALL + "/all")[1])
    annotations = shown["metadata"]["annotations"]
    same((annotations["example.com/copy"], annotations[f"{GROUP}/retry"]), (REDACTED, "1"))
    for config in shown["spec"]["config"], json.loads(annotations[LAST_APPLIED])["spec"]["config"]:
        same((config["backup"], config["dns"]), ({"passphrase": REDACTED}, {"cache_seconds": 17}))


def every_form_is_redacted(c: Control) -> None:
    """Both users alternate, so that a response that was cached for one would reach the other."""
    for (accept, query), path in itertools.product(FORMS, ("", "/all", "/former", "/large", "/all/status")):
        for user in "everything", "reader", "everything":
            status, body = ask(c, user, "GET", f"{ALL}{path}?{query}", Accept=accept)
            expect(status == 200 and (MARK in body) == (user == "everything"), f"{user}, {accept}, {path}?{query}: {status} {body[:300]!r}")


def every_watch_is_redacted(c: Control) -> None:
    with contextlib.ExitStack() as stack:
        watches = []
        for (accept, query), user in itertools.product(FORMS, ("everything", "reader", "everything")):
            path = f"{ALL}?watch=true&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true&{query}"
            path += f"&timeoutSeconds={DEADLINE}"
            watches.append((f"{user}, {accept}, {query}", stack.enter_context(response_to(c, user, "GET", path, Accept=accept))))

        def check(end: bytes) -> None:
            for what, response in watches:
                text = read_until(response, end)
                expect((MARK in text) == what.startswith("everything"), f"{what}: {text[:300]!r}")

        check(b"initial-events-end")
        for name in "all", "large":
            c.api.patch("nodeconfigurations", name, {"metadata": {"labels": {"changed": name}}})
            c.api.create(configuration(f"after-{name}", {"dns": {"cache_seconds": 1}}))
        check(b"after-large")


def responses_to_writes_are_redacted(c: Control) -> None:
    one = ALL + "/all?dryRun=All"
    copy = [{"op": "copy", "from": "/spec/config/backup/passphrase", "path": "/status/message"}]
    guess = [{"op": "test", "path": "/spec/config/backup/passphrase", "value": planted.marker("all", "backup.passphrase")}]
    for method, path, body, kind, wanted in [
            ("PATCH", one, {}, MERGE, 200), ("PATCH", one, {}, "application/strategic-merge-patch+json", 200),
            ("PATCH", one, {"kind": "Other"}, MERGE, 422), ("PATCH", one, {"spec": {"priority": "high"}}, MERGE, 422),
            ("PATCH", one + "&fieldValidation=Strict", {"unknown": 1}, MERGE, 422),
            ("PATCH", ALL + "/all/status?dryRun=All", copy, JSON_PATCH, 200), ("PATCH", one, guess, JSON_PATCH, 422),
            ("DELETE", one, None, MERGE, 200), ("DELETE", ALL + "?dryRun=All", None, MERGE, 200)]:
        status, text = ask(c, "editor", method, path, body, type=kind)
        expect(status == wanted and MARK not in text, f"{method} {path} {body}: {status} {text[:600]!r}")


def reapplying_keeps_secrets(c: Control) -> None:
    names = "all", "former"
    before = [stored(c, name) for name in names]
    for user, command in ("editor", "replace"), ("editor", "apply"), ("everything", "apply"), ("editor", "apply --server-side"):
        kubectl(c, user, *command.split(), "-f", "-", input=kubectl(c, "reader", "get", "nodeconfigurations", *names, "-o", "yaml"))
        same([stored(c, name) for name in names], before)


def changing_keeps_other_secrets(c: Control) -> None:
    wanted = stored(c)["spec"]["config"]
    shown = json.loads(ask(c, "editor", "GET", ALL + "/all")[1])
    del shown["metadata"]["resourceVersion"]
    for config in wanted, shown["spec"]["config"]:
        config.update(backup={"passphrase": "another-passphrase"}, dns={"cache_seconds": 18})
        del config["registries"]
    same(ask(c, "editor", "PUT", ALL + "/all", shown)[0], 200)
    same(ask(c, "editor", "PATCH", ALL + "/all", [{"op": "add", "path": "/spec/priority", "value": 1}], type=JSON_PATCH)[0], 200)
    same(stored(c)["spec"]["config"], wanted)


def a_placeholder_is_never_stored(c: Control) -> None:
    lost = configuration("all", {"registries": REDACTED})
    for status, body in ask(c, "everything", "PUT", ALL + "/all", lost), ask(c, "everything", "POST", ALL, {**lost, "metadata": {"name": "new"}}):
        expect(status == 422 and b"spec.config.registries" in body and b"give the value itself" in body, body)


def a_wildcard_cannot_grant_the_name(c: Control) -> None:
    roles = f"/apis/{RBAC}/v1/clusterroles?dryRun=All"
    for resource in "backups/content", "nodemachines/layers", "nodeconfigurations", "nodeconfigurations/status":
        for user, wanted in ("delegate", 403), ("named", 201), ("creator", 201):
            status, body = ask(c, user, "POST", roles, {"metadata": {"name": "new"}, "rules": [rule(["get"], resource, apiGroups=[GROUP])]})
            expect(status == wanted and resource.encode() in body, f"{user}: {body!r}")
    same(ask(c, "delegate", "POST", roles, {"metadata": {"name": "new"}, "rules": [rule(READ, "*", "backups")]})[0], 201)
    c.api.create(thing("ClusterRole", "downloader", f"{RBAC}/v1", rules=[rule(["get"], "backups/content")]))
    same(ask(c, "delegate", "POST", f"/apis/{RBAC}/v1/clusterrolebindings", {
        "metadata": {"name": "new"}, "roleRef": {"kind": "ClusterRole", "name": "downloader"}})[0], 403)


run(Control(), [
    ("NodeConfigurations have a marker in each secret", start),
    ("their secrets need a role that names them, or may create them", secrets_need_the_name),
    ("every form of a get and a list is redacted", every_form_is_redacted),
    ("every form of a watch is redacted", every_watch_is_redacted),
    ("responses to writes, their errors and JSON patches reveal nothing", responses_to_writes_are_redacted),
    ("reapplying a NodeConfiguration as it was read changes nothing", reapplying_keeps_secrets),
    ("changing a redacted one keeps its other secrets", changing_keeps_other_secrets),
    ("a redacted value without a stored one is refused", a_placeholder_is_never_stored),
    ("backups and layers need such a role too", content_needs_its_name),
    ("a reader of * cannot grant what it does not get", a_wildcard_cannot_grant_the_name),
])
