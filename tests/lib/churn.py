"""Months of an owner's use of three nodes, compressed. Each round creates and removes a seeded choice of things, all with new
names, beside a web server and a database that stay."""

import contextlib
import http.client
import random
import re
import socket
import ssl
import struct
import subprocess
from pathlib import Path
from typing import Any, Callable

import hosts
import layers
import pod_exec
import pods
import registries
from api_client import ALL_NAMESPACES
from pods import STOP_AT_ONCE, Object, thing
from waiting import until

GATEWAY = hosts.NETWORK + ".1"
CHURN = {"churn": "yes"}
UNVERIFIED = ssl._create_unverified_context()
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "16Mi"}}}
SERVICE_TYPES: list[Object] = [{}, {"type": "NodePort"}, {"type": "LoadBalancer"}, {"sessionAffinity": "ClientIP"},
                               {"type": "LoadBalancer", "externalTrafficPolicy": "Local"}]


def box(script: str = "sleep 10000", name: str = "c", **more: Any) -> Object:
    return pods.shell(name, script, **STOP_AT_ONCE, **more)


def mounts(*names: str) -> list[Object]:
    return [{"name": name, "mountPath": "/" + name} for name in names]


def is_ready(pod: Object) -> bool:
    return any((c["type"], c["status"]) == ("Ready", "True") for c in pod["status"].get("conditions", []))


class Churn:
    def __init__(self, h: hosts.Hosts, seed: int) -> None:
        """Boots the nodes, and starts what stays."""
        self.h, self.random = h, random.Random(seed)
        self.number, self.namespace = 0, "default"
        self.made: list[Object] = []
        self.images: list[tuple[str, str]] = []
        self.registry = layers.Registry(address="0.0.0.0", known_as=GATEWAY)
        h.config = f'registries: [{{host: "{self.registry.host}", plain_http: true}}]\n'
        pods.boot(h)
        self.api = h.api()
        self.api.create(thing("Namespace", "stays"))
        self.serve("web", 3, {}, {"type": "NodePort"})
        self.make("PersistentVolumeClaim", "db", spec=CLAIM)
        self.make("Pod", "db", labels={"app": "db"}, spec={
            "containers": [box(volumeMounts=mounts("v"))], "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "db"}}]})
        self.ready_pod("db")
        until(self.web_has_settled)

    # ---- parts ----

    def keelson(self, *words: str) -> str:
        return subprocess.check_output([self.h.binary, *words, "--kubeconfig", self.h.kubeconfig()], text=True)

    def make(self, kind: str, name: str, version: str = "v1", labels: Object | None = None, **fields: Any) -> None:
        item = thing(kind, name, version, **fields)
        item["metadata"]["labels"] = labels or {}
        if kind != "CustomResourceDefinition":
            item["metadata"]["namespace"] = self.namespace
        self.made.append(self.api.create(item))

    def make_pod(self, name: str, *containers: Object, **spec: Any) -> None:
        self.make("Pod", name, labels={**CHURN, "app": name}, spec={"containers": containers, **spec})

    def ready_pod(self, app: str) -> Object:
        return dict(until(lambda: list(filter(is_ready, self.api.list("pods", self.namespace, labelSelector="app=" + app))),
                          what=f"a ready pod of {app}")[0])

    def certificate(self, host: str) -> Object:
        pem = registries.openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=" + host,
                                 "-addext", "subjectAltName=DNS:" + host, "-keyout", "-").decode()
        key, mark, rest = pem.partition("-----BEGIN CERTIFICATE")
        return {"tls.key": key, "tls.crt": mark + rest}

    def fetch(self, node: str, host: str, tls: bool = True) -> bytes:
        """The status with which the node's ingress responds."""
        with socket.create_connection((self.h.host(node).address, 443 if tls else 80), 5) as plain:
            with UNVERIFIED.wrap_socket(plain, server_hostname=host) if tls else plain as s:
                s.sendall(f"GET / HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n".encode())
                return s.recv(99)[9:12]

    def serve(self, name: str, replicas: int, labels: Object, service: Object) -> None:
        """A Deployment with a mounted ConfigMap and Secret, a Service, and an Ingress with TLS."""
        host, app, port = name + ".test", {"app": name}, 20000 + self.number
        self.make("ServiceAccount", name)
        self.make("ConfigMap", name, data={"index.html": "x" * self.random.randrange(1, 20000)})
        self.make("Secret", name, type="kubernetes.io/tls", stringData=self.certificate(host))
        server = box("httpd -f -p 8080 -h /c", readinessProbe={"httpGet": {"port": 8080}, "periodSeconds": 1 if labels else 10},
                     volumeMounts=[*mounts("c", "s", "m"), {"name": "c", "mountPath": "/one", "subPath": "index.html"}])
        self.make("Deployment", name, "apps/v1", spec={"replicas": replicas, "selector": {"matchLabels": app}, "template": {
            "metadata": {"labels": {**app, **labels}}, "spec": {
                "serviceAccountName": name, "containers": [server],
                "initContainers": [pods.shell("i", f"nslookup {name}.{self.namespace}.svc.cluster.local; true")],
                "volumes": [{"name": "c", "configMap": {"name": name}}, {"name": "s", "secret": {"secretName": name}},
                            {"name": "m", "emptyDir": {"medium": "Memory"}}]}}})
        self.make("Service", name, spec={"selector": app, **service, "ports": [
            {"name": "t", "port": port, "targetPort": 8080}, {"name": "u", "port": port, "protocol": "UDP"}]})
        self.make("Ingress", name, "networking.k8s.io/v1", spec={
            "ingressClassName": "keelson", "tls": [{"hosts": [host], "secretName": name}], "rules": [{"host": host, "http": {"paths": [
                {"path": "/", "pathType": "Prefix", "backend": {"service": {"name": name, "port": {"name": "t"}}}}]}}]})
        for node in self.h.nodes:
            until(lambda: self.fetch(node, host), b"200".__eq__, what=f"{host} at {node}")  # noqa: B023

    def web_has_settled(self) -> bool:
        web, running = self.api.get("deployment", "web"), self.api.list("pods", labelSelector="app=web")
        return bool(web["status"].get("observedGeneration") == web["metadata"]["generation"]
                    and web["status"].get("updatedReplicas") == len(running) == sum(map(is_ready, running)) == 3)

    # ---- what a round does ----

    def site(self, name: str) -> None:
        app, namespace = {"matchLabels": {"app": name}}, self.namespace
        self.make("Service", name + "-h", spec={"selector": {"app": name}, "clusterIP": "None"})
        self.make("NetworkPolicy", name, "networking.k8s.io/v1", spec={"podSelector": app, "ingress": [
            {"ports": [{"port": 8080}]}, {"from": [{"podSelector": app}]}]})
        self.make("PodDisruptionBudget", name, "policy/v1", spec={"selector": app, "maxUnavailable": 1})
        self.serve(name, 2, CHURN, self.random.choice(SERVICE_TYPES))
        self.make("HorizontalPodAutoscaler", name, "autoscaling/v2", spec={
            "minReplicas": 2, "maxReplicas": 2, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}})
        for node in self.h.nodes:
            self.fetch(node, name + ".test", tls=False)
            self.fetch(node, f"unknown-{name}.test")
        one = self.ready_pod(name)["metadata"]["name"]
        until(lambda: pod_exec.run(self.api, one, "timeout", "5", "wget", "-qO-", f"http://{name}:{20000 + self.number}",
                                   namespace=namespace, container="c"))
        self.api.patch("configmap", name, {"data": {"index.html": "y"}}, namespace)
        self.api.patch("secret", name, {"stringData": self.certificate(name + ".test")}, namespace)
        self.api.patch("pod", one + "/ephemeralcontainers", {"spec": {"ephemeralContainers": [pods.shell("debug", "ps")]}}, namespace, "strategic")
        server = self.h.host(self.random.choice(self.h.nodes)).api
        with contextlib.closing(http.client.HTTPSConnection(server, context=UNVERIFIED, timeout=10)) as connection:
            connection.request("GET", "/api", headers={"Authorization": "Bearer " + self.api.token(name, namespace), "User-Agent": name})
            pods.same(connection.getresponse().status, 200)

    def claim(self, name: str) -> None:
        self.make("PersistentVolumeClaim", name, spec=CLAIM)
        self.make_pod(name, box("head -c 99999 /dev/urandom | tee /e/f >/v/f; sleep 10000", volumeMounts=mounts("v", "e"),
                                ports=[{"containerPort": 80, "hostPort": 12000 + self.number}]),
                      volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": name}},
                               {"name": "e", "ephemeral": {"volumeClaimTemplate": {"spec": CLAIM}}}])
        self.ready_pod(name)

    def job(self, name: str) -> None:
        self.make("Job", name, "batch/v1", spec={"completions": 2, "parallelism": 2, "backoffLimit": 0, "template": {
            "metadata": {"labels": CHURN},
            "spec": {"restartPolicy": "Never", "containers": [box(f"seq 3000; exit {self.random.choice([0, 0, 1])}")]}}})
        until(lambda: self.api.get("job", name, self.namespace)["status"].get("conditions"), what=name)

    def trouble(self, name: str) -> None:
        """Pods that crash, cannot start, cannot be pulled or placed, or are deleted at once."""
        self.make_pod(name + "-crash", box("echo no; exit 1"), box(name="missing", command=["/missing"]))
        self.make_pod(name + "-pull", {"name": "c", "image": f"{self.registry.host}/{name}:1"})
        self.make_pod(name + "-place", box(), nodeSelector={"no": name})
        self.make_pod(name + "-mount", box(volumeMounts=mounts("v")), volumes=[{"name": "v", "secret": {"secretName": name}}])
        self.make_pod(name, box())
        self.made.pop()
        self.api.delete("pod", name, namespace=self.namespace, wait=False, gracePeriodSeconds=self.random.choice([0, 5]))

    def chatty(self, name: str) -> None:
        self.make_pod(name, box(f"yes {'x' * 900} | head -c 12000000; sleep 10000"))
        self.ready_pod(name)
        self.api.logs(name, self.namespace, tailLines=100)

    def image(self, name: str) -> None:
        image = self.registry.add(name, [layers.busybox(), layers.tar({name: self.random.randbytes(50000)})])
        self.make_pod(name, box("busybox sleep 10000", image=image, imagePullPolicy="IfNotPresent"))
        self.images.append((self.ready_pod(name)["spec"]["nodeName"], image))

    def custom(self, name: str) -> None:
        group = name + ".test"
        spec = {"type": "object", "x-kubernetes-validations": [{"rule": f"self.size < {self.number + 9}"}],
                "properties": {"size": {"type": "integer"}, "text": {"type": "string", "pattern": "^" + name}}}
        self.make("CustomResourceDefinition", "things." + group, "apiextensions.k8s.io/v1", spec={
            "group": group, "scope": "Namespaced", "names": {"plural": "things", "kind": "Thing"}, "versions": [{
                "name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}}]})
        self.api.wait_condition("crd", "things." + group, "Established")
        path = f"/apis/{group}/v1/namespaces/{self.namespace}/things"
        owner = self.api.call("POST", path, thing("Thing", name, group + "/v1", spec={"size": 1, "text": name}))
        child = thing("ConfigMap", name)
        child["metadata"].update(namespace=self.namespace, ownerReferences=[
            {"apiVersion": group + "/v1", "kind": "Thing", "name": name, "uid": owner["metadata"]["uid"]}])
        self.api.create(child)
        for node in self.h.nodes:
            until(lambda: self.h.api(node).text(path) + self.h.api(node).text(f"/openapi/v3/apis/{group}/v1"))  # noqa: B023

    def streams(self, name: str) -> None:
        """To pods that stay. The client leaves with a FIN, with a reset, or silently, like a laptop that is closed."""
        db, vanishing = "/api/v1/namespaces/default/pods/db/", f"{hosts.NETWORK}.{101 + self.number % 150}"
        with contextlib.ExitStack() as stack:
            hosts.ip("addr", "add", vanishing + "/24", "dev", hosts.BRIDGE)
            for path, upgrade in [(db + "log?follow=true", False), (db + "exec?command=cat&stdin=1&stdout=1", True),
                                  (db + "exec?command=sh&stdin=1&stdout=1&tty=1", True), (db + "attach?stdout=1", True),
                                  (db + "portforward?ports=80", True), ("/api/v1/pods?watch=1", False),
                                  (f"/api/v1/secrets?watch=1&labelSelector={name}", False)]:
                ending, api = self.random.choice(["fin", "reset", "silence"]), self.h.api(self.random.choice(self.h.nodes))
                connection = stack.enter_context(contextlib.closing(api.connect()))
                connection.source_address = (vanishing if ending == "silence" else GATEWAY, 0)  # type: ignore[attr-defined]
                connection.request("GET", path, headers=pod_exec.UPGRADE if upgrade else {})
                if ending != "fin":
                    connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                pods.same(stack.enter_context(connection.getresponse()).status, 101 if upgrade else 200)
            hosts.ip("addr", "del", vanishing + "/24", "dev", hosts.BRIDGE)

    def release(self, name: str) -> None:
        self.api.patch("deployment", "web", {"spec": {"revisionHistoryLimit": 0, "template": {"metadata": {"annotations": {"release": name}}}}})
        until(self.web_has_settled, what=name)

    def scrape(self, _: str) -> None:
        for node in self.h.nodes:
            for path in ("metrics", "metrics/cadvisor", "metrics/probes", "stats/summary"):
                self.api.text(f"/api/v1/nodes/{node}/proxy/{path}")
            for path in ("/metrics", "/metrics/state", "/apis/metrics.k8s.io/v1beta1/pods"):
                self.h.api(node).text(path)

    # ---- rounds ----

    def play_round(self) -> None:
        """Every other round has its own namespace, and deletes that; the others delete each object."""
        chances: dict[Callable[[str], None], float] = {
            self.site: 1, self.claim: 0.7, self.job: 0.7, self.trouble: 0.7, self.chatty: 0.15, self.image: 0.6, self.custom: 0.7,
            self.streams: 0.7, self.release: 0.2, self.scrape: 0.5}
        self.number += 1
        own = self.number % 2
        self.namespace, self.made = f"churn{self.number}" if own else "stays", []
        if own:
            self.api.create(thing("Namespace", self.namespace))
            self.make("ResourceQuota", "q", spec={"hard": {"pods": "99"}})
            until(lambda: self.api.get("resourcequota", "q", self.namespace)["status"]["used"] and self.api.get("sa", "default", self.namespace),
                  pause=0.1)
        for action, chance in chances.items():
            if self.random.random() < chance:
                action(f"{action.__name__}{self.number}")
        for item in self.made:
            if not own or "namespace" not in item["metadata"]:
                self.api.delete(item["kind"], item["metadata"]["name"], namespace=self.namespace, wait=False, propagationPolicy="Background")
        if own:
            self.api.delete("namespace", self.namespace, wait=False)

    def leftovers(self) -> list[str]:
        found = [*self.api.list("pods", ALL_NAMESPACES, labelSelector="churn"),
                 *(pv for pv in self.api.list("pv") if pv["spec"]["claimRef"]["name"] != "db"),
                 *(ns for ns in self.api.list("namespaces") if ns["metadata"]["name"].startswith("churn"))]
        return [item["metadata"]["name"] for item in found]

    def play(self, rounds: int) -> None:
        """Afterwards it removes what is kept for a while by design: unused images, deleted volumes and Events."""
        for _ in range(rounds):
            self.play_round()
        until(self.leftovers, lambda left: not left, what="the deletions")
        while self.images:
            until(lambda: self.keelson("image", "remove", *self.images[-1]) or True, also=(subprocess.CalledProcessError,))
            self.images.pop()
        for node in self.h.nodes:
            for volume in re.findall(r"^deleted.*?(pvc-[0-9a-f-]{36})", self.keelson("disk", "usage", node), re.M):
                self.keelson("volume", "purge", "pv/" + volume, "--yes")
        for namespace in ("default", "stays"):
            self.api.call("DELETE", f"/api/v1/namespaces/{namespace}/events")

    def processes(self) -> dict[tuple[str, str], Path]:
        """The directories in /proc, by node and role."""
        return {(node, role): Path(f"/proc/{pid}") for node in self.h.nodes
                for role, pid in {**self.h.roles(node), "supervisor": self.h.first_process(node)}.items()}
