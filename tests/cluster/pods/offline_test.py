#!/usr/bin/env python3
"""pods.offline_restart: a worker reboots while its control plane is unreachable. Needs root."""

import json
import os
import pathlib
import re
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs"))
import hosts  # noqa: E402
import layers  # noqa: E402
import pages  # noqa: E402
from control import expect  # noqa: E402
from pods import apply, get, helper, pod, same, thing, until, wait_event, wait_ready, wait_status  # noqa: E402
from site_lan import CLAIM, Site, becomes, run  # noqa: E402

OPTION = next(b.text for b in pages.blocks("docs/workloads/offline-restart.md") if b.language == "yaml")
PLAIN_HTTP = '\nregistries: [{host: "*", plain_http: true}]\n'
SECRET = "b2ZmbGluZS1zZWNyZXQ="
SERVE = ("echo started >>/v/log; echo $(cat /v/log /config/k /secret/k) $FROM_SECRET "
         "$(ls /var/run/secrets/kubernetes.io/serviceaccount) >/tmp/index.html; exec httpd -f -p 80 -h /tmp")
FETCH = "while :; do timeout 2 wget -qO /tmp/x web.default.svc.cluster.local && cp /tmp/x /v/{0}.new && mv /v/{0}.new /v/{0}; sleep 1; done"


def fetched(h: Site, client: str) -> str:
    path = pathlib.Path(h.dir, "out", client)
    return path.read_text() if path.exists() else ""


def page(starts: int) -> str:
    return "init started " * starts + "config offline-secret offline-secret ca.crt namespace token\n"


def copies(h: Site, unfinished: bool = False) -> str:
    """unfinished: also the temporary files, which a reboot does not restore."""
    paths = pathlib.Path(h.host("node2").data).glob("*/offline/*")
    return "".join(path.read_text() for path in paths if unfinished or path.suffix != ".new")


def is_running(h: Site, command: str) -> bool:
    return command in h.processes("node2").values()


def deploy(h: Site) -> None:
    """pods with a ConfigMap, Secrets, a token, a volume, a Service and a NetworkPolicy run on the worker"""
    h.found("node2")
    out = pathlib.Path(h.dir, "out")
    out.mkdir()
    web = pod("web", SERVE, {"persistentVolumeClaim": {"claimName": "data"}},
              {"env": [{"name": "FROM_SECRET", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k"}}}],
               "envFrom": [{"configMapRef": {"name": "absent", "optional": True}}]},
              nodeSelector={"kubernetes.io/hostname": "node2"})
    del web["spec"]["nodeName"]
    web["spec"]["volumes"] += [{"name": "config", "configMap": {"name": "c"}}, {"name": "secret", "secret": {"secretName": "s"}}]
    web["spec"]["containers"][0]["volumeMounts"] += [{"name": name, "mountPath": f"/{name}"} for name in ("config", "secret")]
    web["spec"]["initContainers"] = [helper("init", "echo init >>/v/log")]
    doomed = pod("doomed", "exec sleep 77777", {"secret": {"secretName": "doomed"}})
    apply(h, thing("ConfigMap", "c", data={"k": "config\n"}), thing("Secret", "s", data={"k": SECRET}), CLAIM,
          thing("Secret", "doomed", stringData={"only-for-doomed": "x"}), doomed, web,
          *(pod(name, FETCH.format(name), {"hostPath": {"path": str(out)}}) for name in ("client", "stranger")),
          thing("Service", "web", spec={"selector": {"app": "web"}, "ports": [{"port": 80}]}),
          thing("NetworkPolicy", "web", "networking.k8s.io/v1", spec={
              "podSelector": {"matchLabels": {"app": "web"}},
              "ingress": [{"from": [{"podSelector": {"matchLabels": {"app": "client"}}}]}]}))
    wait_ready(h, "web", "client", "stranger", "doomed")
    becomes(lambda: fetched(h, "client"), page(1))
    h.ips = {p["metadata"]["name"]: p["status"]["podIP"] for p in get(h, "pods")["items"]}
    until(lambda: copies(h), lambda text: all(f'"podIP":"{ip}"' in text for ip in h.ips.values())
          and len(re.findall(rf'"addresses":\["{h.ips["web"]}"\],"conditions":{{"ready":true', text)) == 2)
    expect("only-for-doomed" in copies(h), "there is no copy of the Secret")


def private_image(h: Site) -> None:
    """a private image is only for pods with its credentials, which are verified once"""
    registry = layers.Registry(hosts.NETWORK + ".1", login="team:word")
    image = registry.add("private", [layers.busybox()], "v1")
    login = json.dumps({"auths": {registry.host: {"username": "team", "password": "word"}}})
    apply(h, *(thing("Secret", name, type="kubernetes.io/dockerconfigjson", stringData={".dockerconfigjson": login}) for name in ("key", "copy")),
          pod("owner", "exec /bin/busybox sleep 88888", container={"image": image, "imagePullPolicy": "Always"}, imagePullSecrets=[{"name": "key"}]))
    wait_ready(h, "owner")
    volume = {"image": {"reference": image, "pullPolicy": "Never"}}
    apply(h, pod("no-key", container={"image": image, "imagePullPolicy": "IfNotPresent"}), pod("no-key-volume", volume=volume))
    wait_status(h, "no-key", "unauthorized")
    wait_status(h, "no-key-volume", "ErrImageNeverPull")
    registry.server.close()
    apply(h, pod("reader", "test -e /v/bin/sh && exec sleep 99999", volume, imagePullSecrets=[{"name": "copy"}]))
    wait_ready(h, "reader")
    for name in ("owner", "reader"):
        container = get(h, "pod", name)["status"]["containerStatuses"][0]["containerID"]
        until(lambda: copies(h), lambda text: container in text)


def reboot(h: Site) -> None:
    """without the API, the worker restarts them with their init containers: DNS, the Service and the policy work"""
    h.kill("node2")
    h.cut("node2")
    h.api().delete("pod", "doomed", gracePeriodSeconds=0)
    pathlib.Path(h.dir, "out", "stranger").unlink(missing_ok=True)
    h.start("node2", wait=False)
    becomes(lambda: fetched(h, "client"), page(2))
    becomes(lambda: is_running(h, "sleep 77777"), True)
    becomes(lambda: is_running(h, "/bin/busybox sleep 88888") and is_running(h, "sleep 99999"), True)
    same(fetched(h, "stranger"), "")


def reconcile(h: Site) -> None:
    """when the API is back, the deleted pod stops and its Secret is erased, and the others run on"""
    h.heal()
    becomes(lambda: is_running(h, "sleep 77777"), False)
    becomes(lambda: "only-for-doomed" in copies(h, unfinished=True), False)
    becomes(lambda: get(h, "pod", "web")["status"]["containerStatuses"][0]["restartCount"], 1)
    same(get(h, "pod", "web")["status"]["podIP"], h.ips["web"])
    same((fetched(h, "client"), fetched(h, "stranger")), (page(2), ""))
    wait_event(h, "node2", "OfflineRestart")


def turn_off(h: Site) -> None:
    """without the option, the copies are erased"""
    h.kill("node2")
    h.config = ""
    h.configure("node2")
    h.start("node2", wait=False)
    until(lambda: list(pathlib.Path(h.host("node2").data).glob("*/offline/*")), lambda files: not files)


hosts.enter_namespace()
sys.exit(run((lambda: Site(2, control=1, config=OPTION + PLAIN_HTTP), [deploy, private_image, reboot, reconcile, turn_off])))
