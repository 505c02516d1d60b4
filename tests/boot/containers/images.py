"""Hostile and odd images, and the places of plug-ins, on the appliance."""
import json
import tarfile
from typing import Any

import cluster
import layers
import pods
import registries
from guest import Guest
from layers import link, tar

REGISTRY = layers.Registry(known_as=cluster.HOST, login="user:secret")
BASE = layers.busybox()
CANARY = "/state/canary"
UP = "../" * 8


def configure(g: Guest) -> None:
    answer = {"kind": "CredentialProviderResponse", "apiVersion": "credentialprovider.kubelet.k8s.io/v1", "cacheKeyType": "Registry",
              "cacheDuration": "1h", "auth": {REGISTRY.host: {"username": "user", "password": "secret"}}}
    g.registries.append({"host": REGISTRY.host, "plain_http": True})
    g.settings["images"] = {"credential_providers": {"echo": {"path": "/state/echo", "args": [json.dumps(answer)], "match_images": [REGISTRY.host]}}}


def output(g: Guest, name: str, tars: list[bytes], script: str, **config: Any) -> list[str]:
    g.apply(g.pod(name, script, container={"image": REGISTRY.add(name, [BASE, *tars], **config)}, restartPolicy="Never"))
    g.wait_status(name, "terminated")
    said = g.api().logs(name)
    g.delete(name)
    return said.split()


def provider_and_sockets(g: Guest) -> None:
    g.host(f"cp /bin/busybox /host/state/echo && mkdir /host{CANARY} && echo host >/host{CANARY}/file && chmod 600 /host{CANARY}/file && "
           "cd /host/var && test -S run/keelson/cri.sock -a -S lib/kubelet/device-plugins/kubelet.sock -a -S lib/kubelet/pod-resources/kubelet.sock")
    said = output(g, "dangling", [tar({"lib": link("/nowhere"), "sbin": link("lib", tarfile.LNKTYPE)})], "readlink /sbin")
    assert said == ["/nowhere"], said


def layers_stay_in_their_root(g: Guest) -> None:
    hostile = {
        "dots": [tar({UP + CANARY + "/file": b"image"})],
        "absolute": [tar({CANARY + "/file": b"image"})],
        "through": [tar({"out": link(CANARY), "out/file": b"image", "out/new": b""})],
        "lower": [tar({"out": link(UP + CANARY)}), tar({"out/.wh.file": b"", "out/.wh..wh..opq": b"", "out/new": b""})],
        "hard": [tar({"out": link(UP + CANARY + "/file", tarfile.LNKTYPE)})],
        "mode": [tar({"out": link(CANARY + "/file"), "again": {**link("out", tarfile.LNKTYPE), "mode": 0o4777, "uid": 7}})]}
    g.apply(*(g.pod(name, "true", container={"image": REGISTRY.add(name, [BASE, *tars])}, restartPolicy="Never") for name, tars in hostile.items()))
    for name in hostile:  # it has run, or unpacking has refused it
        pods.until(lambda: json.dumps(g.get("pod", name)["status"]), lambda status: "terminated" in status or ": layer sha256:" in status)
    g.delete(*hostile)
    said = g.host(f"cd /host{CANARY}; ls; cat file; stat -c '%a %u %h' file").split()
    assert said == ["file", "host", "600", "0", "1"], said


def devices_whiteouts_and_volumes(g: Guest) -> None:
    said = output(g, "inside", [
        tar({"d/old": b"", "gone": b"", "out": link(CANARY), "kmsg": {"type": tarfile.CHRTYPE, "devmajor": 1, "devminor": 11}}),
        tar({"d/.wh..wh..opq": b"", "d/new": b"", ".wh.gone": b""})],
        f"exec 2>/dev/null; ls /d; ls /gone; (: >/kmsg) || echo closed; cat /out/file {CANARY}/file; test -d {CANARY} && echo empty",
        Volumes={"/" + UP + CANARY: {}, "/out": {}})
    assert said == ["new", "closed", "empty"], said


def credentials_stay_with_their_registry(g: Guest) -> None:
    foreign = registries.Server(lambda handler: handler.give(401, {"WWW-Authenticate": 'Basic realm="foreign"'}, b""))
    url = f"http://{cluster.HOST}:{foreign.port}/layer"
    image, path = REGISTRY.add("foreign", [tar({"foreign": b""})]), "/v2/foreign/manifests/latest"
    manifest = json.loads(REGISTRY.files[path])
    manifest["layers"][0]["urls"] = [url]
    REGISTRY.files[path] = json.dumps(manifest).encode()
    REGISTRY.rule = lambda handler: handler.path in REGISTRY.layer_paths("foreign") and handler.give(307, {"Location": url}, b"")
    g.apply(g.pod("foreign", container={"image": image}))
    g.wait_status("foreign", "unauthorized")
    g.delete("foreign")
    assert set(foreign.seen) == {("/layer", None)}, foreign.seen


STEPS = [("a provider's login pulls an image with a hard link to a dangling link (containerd#4086)", provider_and_sockets),
         ("no layer reaches outside its root (CVE-2021-32760)", layers_stay_in_their_root),
         ("an image's device is closed, whiteouts hide, VOLUME copies nothing of the host (CVE-2022-23648)", devices_whiteouts_and_volumes),
         ("credentials do not go to a foreign URL (CVE-2020-15157)", credentials_stay_with_their_registry)]
