"""Requests for one object on one server, with placeholders for the values that each server chooses for itself."""

import collections
import json
import re
import secrets
import time
import urllib.parse
from typing import Any, NamedTuple

NAME, UID, VERSION, NOW = "the-name", "00000000-0000-4000-8000-000000000000", "@version", "2021-01-01T00:00:00Z"
ABSENT = "<absent>"
NAMESPACES = "generated", "generated-limits"  # quotas and LimitRanges get their own, where they affect no other scenario
PATCHES = {"apply": "apply-patch+yaml", "merge": "merge-patch+json", "json": "json-patch+json", "strategic": "strategic-merge-patch+json"}
METHODS = {"create": "POST", "update": "PUT", "delete": "DELETE", **dict.fromkeys(PATCHES, "PATCH")}
RECENT = re.compile(rf"{time.gmtime().tm_year}-\d\d-\d\dT[\d:.]+Z")
# What cases choose. Each session moves them to its own part of the ranges that servers allocate last.
NODE_PORTS, CLUSTER_IPS = [30000, 30001, 30002], ["10.96.0.100", "10.96.0.101"]
FREE_OFFSETS: dict = collections.defaultdict(lambda: collections.deque(range(0, 84, len(NODE_PORTS))))  # by server


def shift_choices(text, offset):
    return re.sub(r'(:(?=300(?:[0-7]\d|8[0-3])[,}])|"10\.96\.0\.(?=1\d\d"))(\d+)', lambda m: f"{m[1]}{int(m[2]) + offset}", text)


def clone(value):
    return json.loads(json.dumps(value))


def prefix(version):
    return ("/apis/" if "/" in version else "/api/") + version


def new_name():
    return "g" + secrets.token_hex(4)[1:]  # as long as NAME


class Resource(NamedTuple):
    version: str  # in which the stored object is read
    plural: str
    namespace: str

    def path(self, version=None):
        return prefix(version or self.version) + (f"/namespaces/{self.namespace}/" if self.namespace else "/") + self.plural


class Step(NamedTuple):
    verb: str  # get, list, watch, or a key of METHODS
    version: str
    subresource: str = ""
    query: dict = {}
    body: Any = None
    accept: str = "application/json"


class Result(NamedTuple):
    status: int
    body: Any
    warnings: list
    stored: Any  # the object after the request
    wrote: bool


class Session:
    """A context manager, which deletes the object at the end."""

    def __init__(self, server, resource, name=None):
        self.server, self.resource, self.name = server, resource, name or new_name()
        self.path = f"{resource.path()}/{self.name}"
        self.placeholders, self.stored, self.version, self.first_version = {self.name: NAME}, None, "", ""
        self.offset = FREE_OFFSETS[server].popleft() if resource.plural == "services" else None

    def __enter__(self):
        return self

    def __exit__(self, error, *_):
        if self.stored and not error:
            if b'"finalizers"' in self.server.send("DELETE", self.path + "?gracePeriodSeconds=0&propagationPolicy=Background").body:
                self.server.send("PATCH", self.path, '{"metadata":{"finalizers":null}}', PATCHES["merge"])
        if self.offset is not None:
            FREE_OFFSETS[self.server].append(self.offset)

    def mask(self, text):
        known = self.placeholders
        for uid in re.findall(r'"uid":"([0-9a-f-]{36})"', text):
            known[uid] = UID
        if self.resource.plural == "services":
            text = shift_choices(text, -self.offset)
            for address in set(re.findall(r'"clusterIP":"(10\.[\d.]+)"', text)) - {*CLUSTER_IPS}:
                known[f'"{address}"'] = '"10.96.0.9"'
            for port in re.findall(r'"nodePort":(3\d{4})', text) + re.findall(r'NodePort":(3\d{4})', text):
                if int(port) not in NODE_PORTS:
                    known.setdefault(f'odePort":{port}', f'odePort":{70000 + sum(real.startswith("ode") for real in known)}')
            text = re.sub(r":3\d{4}/(TCP|UDP|SCTP)", r":PORT/\1", text)  # in a table
        if self.resource.plural == "certificatesigningrequests":  # only one of the clients has a certificate
            text = re.sub(r'"authentication.kubernetes.io/credential-id":\[[^]]*],?', "", text).replace(',"extra":{}', "")
        for volume in re.findall(r"kube-api-access-\w{5}", text):
            known[volume] = "kube-api-access-token"
        for real, placeholder in known.items():
            text = text.replace(real, placeholder)
        return RECENT.sub(NOW, re.sub(r'"resourceVersion":"\d\d+"', f'"resourceVersion":"{VERSION}"', text))

    def unmask(self, text):
        text = shift_choices(text, self.offset) if self.offset else text
        for real, placeholder in reversed(self.placeholders.items()):
            text = text.replace(placeholder, real)
        return text.replace(VERSION, self.version).replace("@first", self.first_version)

    def mask_unallocated(self, text, step):
        """In a dry run, upstream counts up from the last node port instead of allocating one."""
        named = re.findall(r"\d+", self.unmask(json.dumps([step.body, self.stored], separators=(",", ":"))))
        return re.sub(r'(?<=odePort":)\d+', lambda m: m[0] if m[0] in named else "79999", text)

    def parse(self, data):
        text = self.mask(data.decode())
        return json.loads(text) if text.startswith("{") else {"message": text}

    def request(self, step):
        path = self.resource.path(step.version)
        if step.verb not in ("create", "list", "watch"):
            path = "/".join(filter(None, (path, NAME, step.subresource)))
        body = None if step.body is None else self.unmask(json.dumps(step.body, separators=(",", ":")))
        return self.server.send(METHODS.get(step.verb, "GET"), self.unmask(path + "?" + urllib.parse.urlencode(step.query, safe="@")),
                                body, PATCHES.get(step.verb, "json"), step.accept)

    def send(self, step):
        status, data, warnings = self.request(step)
        if self.offset is not None and "dryRun" in step.query and status < 300:
            data = self.mask_unallocated(data.decode(), step).encode()
        body = [self.parse(line) for line in data.splitlines()] if step.verb == "watch" and status == 200 else self.parse(data)
        before = self.version
        if step.verb in METHODS and status < 300:
            self.stored = body  # usually; later steps and the watch show whether it is
            if (step.verb == "delete" or step.subresource == "scale" or step.version != self.resource.version or "dryRun" in step.query
                    or "deletionTimestamp" in body["metadata"]):
                found, data, _ = self.server.send("GET", self.path)
                self.stored = self.parse(data) if found == 200 else None
            self.version = json.loads(data)["metadata"]["resourceVersion"] if self.stored else ""
            self.first_version = self.first_version or self.version
        return Result(status, body, warnings, self.stored, before != self.version)
