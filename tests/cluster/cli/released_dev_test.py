#!/usr/bin/env python3
"""A development cluster of a released version starts with this one. released-dev-*.tar.xz is the directory of an
unprivileged user's stopped cluster: two nodes, a published port, a Secret, an image, a pod on the worker that serves its
volume, and a volume on each node. Its keys open nothing else. Needs root, for the namespaces of dev_host.py.
To pack another release:  KEELSON=ITS_PROGRAM released_dev_test.py --write VERSION"""

import base64
import hashlib
import json
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "lib"))
import dev_host  # noqa: E402
import layers  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from dev_host import Host, fetch, sh  # noqa: E402
from pods import same  # noqa: E402
from released_volumes import Volumes  # noqa: E402
from waiting import until  # noqa: E402

RELEASES = ("0.4.0",)
WORDS = {"node1": "apple", "node2": "banana"}  # of each node's claim, which has the node's name
# The image holds one text; the program is the host's.
SCRIPT = "/busybox cat /word >>/v/starts; exec /busybox httpd -f -p 80 -h /v"


def archive(release: str) -> Path:
    return HERE / f"released-dev-{release}.tar.xz"


def volumes(host: Host) -> Volumes:
    return Volumes(host.user.binary, host.user.kubeconfig)


def serves(starts: int) -> None:
    until(lambda: fetch("http://127.0.0.1:8080/starts"), lambda said: said == "word\n" * starts)


def identity(host: Host) -> dict[str, str]:
    api = host.user.api()
    return {"ca": api.get("configmap", "kube-root-ca.crt")["data"]["ca.crt"],
            **{node["metadata"]["name"]: node["metadata"]["uid"] for node in api.list("nodes")}}


def write(host: Host) -> None:
    user, layer = host.user, layers.tar({"word": b"word\n"})
    config = {"architecture": "amd64", "os": "linux", "config": {},
              "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]}}
    manifest = [{"Config": "c.json", "RepoTags": ["example.test/word:1"], "Layers": ["l.tar"]}]
    user.keelson("dev", "up", "--nodes", 2, "--publish", "8080:80")
    user.keelson("image", "load", "-", stdin=layers.tar({"l.tar": layer, "c.json": json.dumps(config).encode(),
                                                         "manifest.json": json.dumps(manifest).encode()}))
    pod = pods.pod("kept", volume={"emptyDir": {}}, container={"image": "example.test/word:1", "command": ["/busybox", "sh", "-c", SCRIPT]})
    pod["spec"]["volumes"].append({"name": "program", "hostPath": {"path": "/bin/busybox"}})
    pod["spec"]["containers"][0]["volumeMounts"].append({"name": "program", "mountPath": "/busybox"})
    user.api().apply(pod, pods.thing("Secret", "kept", stringData={"word": "precious"}),
                     pods.thing("Service", "kept", spec={"type": "LoadBalancer", "selector": {"app": "kept"}, "ports": [{"port": 80}]}))
    for node, word in WORDS.items():
        volumes(host).create(node, word, node)
    serves(1)
    user.api().create(pods.thing("ConfigMap", "before", data=identity(host)))
    user.keelson("dev", "stop")
    sh(f"tar -C {user.clusters} --numeric-owner --xattrs --xattrs-include='*' --exclude='*spare*' -cJf {archive(sys.argv[2])} default")


def it_starts_with_its_settings_nodes_and_objects(host: Host, release: str) -> None:
    user = host.user
    user.run("mkdir", "-p", user.clusters)
    sh(f"tar -C {user.clusters} --numeric-owner --xattrs --xattrs-include='*' -xpJf {archive(release)}")
    same(user.rows()["default"][:2], ["stopped", "2"])
    user.keelson("dev", "up")
    same(identity(host), user.api().get("configmap", "before")["data"])
    same(base64.b64decode(user.api().get("secret", "kept")["data"]["word"]), b"precious")


def its_pod_starts_again_and_responds_at_the_published_port(_: Host, release: str) -> None:
    serves(2)


def each_node_has_the_files_of_its_volume(host: Host, release: str) -> None:
    for node, word in WORDS.items():
        volumes(host).check(node, word)


def it_is_deleted(host: Host, release: str) -> None:
    host.user.keelson("dev", "down")
    host.wait_no_traces()
    same(list(host.user.clusters.iterdir()), [])


def main() -> int:
    dev_host.enter_namespaces()
    host = Host()
    if sys.argv[1:2] == ["--write"]:
        return int(steps.run([write], host))
    for release in RELEASES:
        for step in (it_starts_with_its_settings_nodes_and_objects, its_pod_starts_again_and_responds_at_the_published_port,
                     each_node_has_the_files_of_its_volume, it_is_deleted):
            if not steps.attempt(f"{release}: {step.__name__.replace('_', ' ')}", step, host, release):
                host.user.print_logs()
                return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
