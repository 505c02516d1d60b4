#!/usr/bin/env python3
"""A namespace cannot fill the store or an AddressPool through controllers, with the built-in store or an external etcd."""

import os
import re
import sys
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import steps
from api_client import Api, ApiError
from control import Control, expect
from external_etcd_test import World
from waiting import until

NAMED = r"of which namespace a uses [67]\.\d MiB"
TEMPLATE = {"metadata": {"labels": {"app": "web"}, "annotations": {"settings": "x" * 50_000}},
            "spec": {"containers": [{"name": "c", "image": "web"}]}}


def create(api: Api, version: str, kind: str, namespace: str, name: str, **rest: Any) -> None:
    api.create({"apiVersion": version, "kind": kind, **rest, "metadata": {**rest.get("metadata", {}), "namespace": namespace, "name": name}})


def refusal(api: Api, namespace: str) -> str:
    try:
        create(api, "v1", "ConfigMap", namespace, os.urandom(8).hex(), data={"k": "x" * 100_000})
    except ApiError as e:
        return str(e.message)
    return ""


def too_many_replicas(api: Api) -> None:
    for name in "ab":
        create(api, "v1", "Namespace", "", name)
    until(lambda: all(api.find("serviceaccount", "default", name) for name in "ab"), what="service accounts")
    create(api, "apps/v1", "Deployment", "a", "web", spec={"replicas": 100_000, "selector": {"matchLabels": {"app": "web"}}, "template": TEMPLATE})
    until(lambda: re.search(NAMED, str(api.get("deployment", "web", "a")["status"])), what="the Deployment's condition")
    expect(re.search(NAMED, text := refusal(api, "a")), text)
    expect(not (text := refusal(api, "b")), text)
    create(api, "v1", "Pod", "b", "db", **TEMPLATE)
    until(lambda: re.search(NAMED + ": that is its whole share", str(api.call("GET", "/health-report")["notes"])), what="a note in health")
    create(api, "v1", "ResourceQuota", "a", "forgotten", spec={"hard": {"pods": "50"}})
    until(lambda: api.get("resourcequota", "forgotten", "a")["status"].get("used"), what="the usage of the new ResourceQuota")
    api.patch("deployment", "web", {"spec": {"replicas": 1}}, "a", fieldManager="repair")
    until(lambda: len(api.list("pods", "a")) == 1, what="scaling down")
    expect(not (text := refusal(api, "a")), text)


def too_many_ingresses(api: Api) -> None:
    users = "".join(f"{'u' * 450}{n}:{{SHA}}{'A' * 27}=\n" for n in range(1000))
    create(api, "v1", "Secret", "a", "users", stringData={"auth": users})
    metadata = {"annotations": {"nginx.ingress.kubernetes.io/auth-type": "basic", "nginx.ingress.kubernetes.io/auth-secret": "users"}}
    spec = {"ingressClassName": "shared", "defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}}
    for n in range(13):
        create(api, "networking.k8s.io/v1", "Ingress", "a", f"web{n}", metadata=metadata, spec=spec)
    create(api, "networking.k8s.io/v1", "IngressClass", "", "shared", spec={"controller": "keelson.dev/ingress"})
    until(lambda: re.search(NAMED, str(api.list("events", "a", fieldSelector="reason=NotServed"))), what="an event")
    create(api, "networking.k8s.io/v1", "Ingress", "b", "web", spec=spec)
    until(lambda: "Ingress/b/web" in str(api.list("secrets", "keelson-ingress")), what="the other namespace's routes")


def too_many_load_balancers(api: Api) -> None:
    def served(namespace: str) -> int:
        return sum("ingress" in s["status"]["loadBalancer"] for s in api.list("services", namespace))
    spec = {"type": "LoadBalancer", "ports": [{"port": 80}]}
    create(api, "machine.keelson.dev/v1alpha1", "AddressPool", "", "lan", spec={"addresses": ["192.0.2.1-192.0.2.20"]})
    for n in range(1, 21):
        create(api, "v1", "Service", "a", f"web{n}", spec={**spec, "loadBalancerIP": f"192.0.2.{n}"})
    until(lambda: (served("a"), str(api.list("services", "a")).count("Namespace a has used up its share")), lambda n: n == (18, 2))
    until(lambda: "namespace a asked for more than its share of load balancer" in str(api.call("GET", "/health-report")["notes"]))
    create(api, "v1", "Service", "b", "web", spec=spec)
    until(lambda: served("b"), what="an address that is left")
    create(api, "v1", "Service", "b", "more", spec=spec)
    until(lambda: "Namespace b has used up its share" in str(api.list("services", "b")), what="the refusal of the last address")
    create(api, "v1", "Service", "default", "web", spec=spec)
    until(lambda: served("default"), what="the last address")
    create(api, "v1", "Service", "a", "more", spec=spec)
    api.patch("addresspool", "lan", {"spec": {"addresses": ["192.0.2.1-192.0.2.24"]}})
    until(lambda: served("a") == 19, what="addresses from the larger pool")


def the_built_in_store_is_shared() -> None:
    c = Control()
    config = os.path.join(c.data, "keelson.yaml")
    with open(config, "w") as f:
        f.write("store: {quota: 8Mi}\n")
    os.chmod(config, 0o644)
    c.options = (*c.options, "--config", config)
    try:
        c.start()
        too_many_replicas(c.api)
        too_many_load_balancers(c.api)
        too_many_ingresses(c.api)
    finally:
        c.down()


def an_external_etcd_is_shared() -> None:
    w, failed = World(members=1), True
    try:
        w.etcd.start()
        node = w.node("a")
        with open(os.path.join(node.data, "keelson.yaml"), "a") as f:
            f.write("  quota: 8Mi\n")
        node.start()
        too_many_replicas(node.api)
        failed = False
    finally:
        w.remove(failed)


if __name__ == "__main__":
    sys.exit(steps.run([the_built_in_store_is_shared, an_external_etcd_is_shared]))
