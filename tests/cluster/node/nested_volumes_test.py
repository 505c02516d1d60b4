#!/usr/bin/env python3
"""Volumes that are mounted below configMap, secret, projected, downwardAPI and read-only volumes."""

import os
import sys
from typing import Any

sys.path.insert(0, os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", "lib")))
from control import run  # noqa: E402
from host_node import HostNode, enter_namespace  # noqa: E402
from pods import inside  # noqa: E402
from waiting import until  # noqa: E402

Object = dict[str, Any]
ITEMS = [{"key": key, "path": path} for key, path in
         (("a", "main"), ("a", "covered"), ("a", "conf.d/a"), ("a", "conf.d/deep/a"), ("old", "conf.d/old"), ("new", "conf.d/new"))]
VOLUMES = [
    {"name": "site", "configMap": {"name": "site", "items": ITEMS, "optional": True}},
    {"name": "tls", "secret": {"secretName": "tls"}},
    {"name": "both", "projected": {"sources": [{"configMap": {"name": "site"}}, {"secret": {"name": "tls"}}]}},
    {"name": "info", "downwardAPI": {"items": [{"path": "name", "fieldRef": {"fieldPath": "metadata.name"}}]}},
    {"name": "scratch", "emptyDir": {}},
]


def mount(name: str, path: str, **more: object) -> Object:
    return {"name": name, "mountPath": path, **more}


def container(name: str, *mounts: Object, script: str = "trap exit TERM; sleep 1000 & wait") -> Object:
    return {"name": name, "image": "busybox:latest", "imagePullPolicy": "Never", "command": ["sh", "-c", script], "volumeMounts": mounts}


def put_sources(c: HostNode, value: str, other_key: str) -> None:
    c.api.apply(
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "site"}, "data": {"a": f"site{value} ", other_key: f"{other_key} "}},
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "tls"}, "stringData": {"key": f"key{value} "}})


def start_pod(c: HostNode, name: str, **spec: object) -> None:
    c.api.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
                                               "spec": {"terminationGracePeriodSeconds": 0, "volumes": VOLUMES, **spec}})
    c.api.wait_condition("pod", name)


def prints(c: HostNode, name: str, script: str, wanted: str) -> None:
    until(lambda: inside(c, "p", script + " 2>&1; true", name), lambda seen: seen.split() == wanted.split(), what=f"{wanted!r} from {script}")


def shows(c: HostNode, n: str, other_key: str) -> None:
    prints(c, "nested", "cd /site; cat main tls/key tls/x/both/a tls/x/both/key tls/x/both/info/name", f"site{n} key{n} site{n} key{n} p")
    prints(c, "nested", "cd /site/conf.d; cat a deep/a deep/tls/key; ls", f"site{n} site{n} key{n} a deep {other_key}")
    prints(c, "nested", "cat /site/added /site/covered /site/tls/x/both/info/rw/file", "key1 key1 init")  # subPaths keep their contents
    prints(c, "plain", f"cat /site/covered /site/conf.d/{other_key}", f"site{n} {other_key}")


def starts(c: HostNode) -> None:
    c.load_images()
    put_sources(c, "1", "old")
    start_pod(c, "p", initContainers=[
        container("init", mount("tls", "/tls"), mount("scratch", "/tls/init"), script="echo init > /tls/init/file"),
    ], containers=[
        container("nested", mount("scratch", "/site/tls/x/both/info/rw"), mount("info", "/site/tls/x/both/info"),
                  mount("both", "/site/tls/x/both"), mount("tls", "/site/tls", readOnly=True), mount("site", "/site"),
                  mount("tls", "/site/conf.d/deep/tls"), mount("tls", "/site/added", subPath="key"),
                  mount("tls", "/site/covered", subPath="key")),
        container("plain", mount("site", "/site")),
        container("other", mount("site", "/sub", subPath="conf.d"), mount("tls", "/sub/key", subPath="key"), mount("both", "/etc"),
                  mount("scratch", "/ro", readOnly=True), mount("tls", "/ro/tls")),
    ])
    shows(c, "1", "old")
    prints(c, "other", "cat /sub/a /sub/key /ro/tls/key /etc/a /etc/hostname", "site1 key1 key1 site1 p")


def stays_read_only(c: HostNode) -> None:
    prints(c, "nested", "for d in /site /site/conf.d /site/tls/x /site/tls/x/both/info/rw; do touch $d/f 2>&- && echo $d; done",
           "/site/tls/x/both/info/rw")


def ephemeral(c: HostNode) -> None:
    debug = container("debug", mount("both", "/both"), mount("tls", "/both/late"))
    c.api.patch("pod", "p/ephemeralcontainers", {"spec": {"ephemeralContainers": [debug]}}, type="strategic")
    prints(c, "debug", "cat /both/a /both/late/key", "site1 key1")


def updates(c: HostNode) -> None:
    put_sources(c, "2", "new")
    start_pod(c, "second", containers=[container("c", mount("both", "/both"))])  # a new user has the sources fetched at once
    shows(c, "2", "new")
    prints(c, "debug", "cat /both/a /both/late/key", "site2 key2")


def is_removed(c: HostNode) -> None:
    c.api.delete("pod", "p", "second")


if __name__ == "__main__":
    enter_namespace()
    node = HostNode()
    node.start()
    run(node, [("directories and subPath files are mounted below volumes of files, at several levels", starts),
               ("the outer volumes stay read-only", stays_read_only), ("an ephemeral container adds a mount point", ephemeral),
               ("outer and inner volumes are updated, and the mounts stay", updates), ("the pod is removed", is_removed)])
