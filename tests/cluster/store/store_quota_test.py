#!/usr/bin/env python3
"""The store's quota of memory, over kubectl and etcdctl: alarm, refusal, cleaning up, and all is well again."""

import json
import os
import re
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster
from control import Control, expect, run
from etcd import find_tool
from waiting import DEADLINE

MIB = 1024 * 1024
QUOTA = 8 * MIB
PORT = cluster.free_port()
ETCDCTL = find_tool("etcdctl", "etcd-client")
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"


def etcdctl(*words):
    r = subprocess.run([ETCDCTL, "--endpoints", f"127.0.0.1:{PORT}", f"--dial-timeout={DEADLINE}s", f"--command-timeout={DEADLINE}s", *words],
                       capture_output=True, text=True, timeout=DEADLINE, env={**os.environ, "ETCDCTL_API": "3"})
    return r.stdout + r.stderr


def create(c, name, size=400 * 1000, **metadata):
    status, _, body = c.request("POST", "/api/v1/namespaces/default/configmaps",
                                json.dumps({"metadata": {"name": name, **metadata}, "data": {"fill": "x" * size}}), Content_Type="application/json")
    return status, body.decode()


def metric(c, name):
    text = c.request("GET", "/metrics")[2].decode()
    return next(float(line.split()[1]) for line in text.splitlines() if line.startswith(name + " "))


def store_status(c):
    return c.k("get", "componentstatuses", "etcd-0", check=False)


def health(c):
    return subprocess.run([c.binary, "health", "--kubeconfig", os.path.join(c.data, "admin.kubeconfig")], capture_output=True, text=True,
                          timeout=DEADLINE).stdout


def expect_health(c, severity):
    text = health(c)
    expect(re.search(severity + r": .*quota of 8.0 MiB.*Largest: configmaps \S+ MiB \(\S+ MiB in namespace default\)", text), text)


def before_the_quota_an_event_warns(c):
    expect(metric(c, "keelson_store_quota_bytes") == QUOTA, "the configured quota is not in force")
    expect(etcdctl("alarm", "list") == "" and "Healthy" in store_status(c), "there is an alarm at the beginning")
    c.filled = 0
    while metric(c, "keelson_store_used_bytes") < QUOTA * 0.85:
        status, body = create(c, f"fill-{c.filled}", finalizers=["example.org/wait"] if c.filled == 0 else [])
        expect(status == 201, f"refused below the quota: {body}")
        c.filled += 1

    def warned():
        events = str(c.api.list("events"))
        expect("StoreNearQuota" in events and "8.0 MiB" in events, events)
    cluster.retry(warned)
    expect_health(c, "Note")


def at_the_quota_what_adds_is_refused_with_a_remedy(c):
    for _ in range(40):
        status, body = create(c, f"fill-{c.filled}")
        if status != 201:
            break
        c.filled += 1
    expect(status == 507, f"{status} {body}")
    expect("namespace default uses" in body and metric(c, "keelson_store_used_bytes") > QUOTA * 0.88, body)
    while metric(c, "keelson_store_used_bytes") < QUOTA:  # no namespace gets the rest
        expect(etcdctl("put", os.urandom(8).hex(), "x" * 100_000) == "OK\n", "refused below the quota")
    out = c.k("create", "configmap", "small", check=False)
    for words in ("quota is 8.0 MiB", "Delete unneeded objects", "store.quota in keelson.yaml"):
        expect(words in out, out)


def it_is_seen_everywhere(c):
    cluster.retry(lambda: expect("StoreAtQuota" in str(c.api.list("events")), "no event"))
    expect_health(c, "Problem")
    expect("Unhealthy" in (table := store_status(c)) and "quota" in table, table)
    expect("NOSPACE" in etcdctl("alarm", "list"), "etcdctl alarm list")
    expect("NOSPACE" in etcdctl("endpoint", "status"), "etcdctl endpoint status")
    expect("database space exceeded" in etcdctl("put", "a", "1"), "etcdctl put")


def reading_and_leases_go_on(c):
    expect(len(c.json("configmaps")["items"]) > c.filled, "not all is read")
    for second in range(20):
        body = json.dumps({"spec": {"holderIdentity": "n1", "renewTime": f"2026-01-01T00:00:{second:02}.000000Z"}})
        status, _, answer = c.request("PATCH", f"{LEASES}/n1", body, Content_Type="application/merge-patch+json")
        expect(status == 200, f"renewing a lease: {status} {answer[:300]}")


def pods_are_replaced_and_nodes_register(c):
    for i in range(200):  # objects that keep growing must leave room
        status = c.request("PATCH", "/api/v1/namespaces/default/configmaps/fill-1", json.dumps({"data": {str(i): "x" * 5000}}),
                           Content_Type="application/merge-patch+json")[0]
        if status != 200:
            break
    expect(status == 507 and metric(c, "keelson_store_used_bytes") < QUOTA * 1.06, f"growing: {status}")
    template = {"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}}
    for path, body in (("/apis/apps/v1/namespaces/default/replicasets", {"spec": {"selector": {"matchLabels": {"app": "a"}}, "template": template}}),
                       (LEASES, {}), ("/api/v1/nodes", {"spec": {"unschedulable": True}})):
        status, _, answer = c.request("POST", path, json.dumps({"metadata": {"name": "new"}, **body}), Content_Type="application/json")
        expect(status == 201, answer)
    for _ in range(2):
        cluster.retry(lambda: expect("Unschedulable" in str(c.api.list("pods")), "no pod with a status"))
        expect(c.request("DELETE", "/api/v1/namespaces/default/pods")[0] == 200, "deleting pods")


def deleting_frees_also_by_way_of_an_update(c):
    c.api.delete("configmap", "fill-0", wait=False)
    expect(c.json("configmap", "fill-0")["metadata"]["deletionTimestamp"], "it does not wait for its finalizer")
    c.api.patch("configmap", "fill-0", [{"op": "remove", "path": "/metadata/finalizers"}], type="json")
    c.api.delete("configmap", *[f"fill-{i}" for i in range(1, c.filled)])
    status, body = create(c, "again")
    expect(status == 201, f"there is room again, and yet: {body}")
    expect(etcdctl("alarm", "list") == "" and etcdctl("put", "a", "1") == "OK\n", "etcd's API is still at its quota")
    expect("Healthy" in (table := store_status(c)) and "Unhealthy" not in table, table)
    cluster.retry(lambda: expect("quota" not in (text := health(c)), text))


def restart_with_quota(c, quota):
    c.stop()
    with open(config, "w") as f:
        f.write(f"store:\n  quota: {quota}\n")
    c.start()


def a_quota_below_the_usage_leaves_a_way_back(c):
    restart_with_quota(c, "64Mi")
    for i in range(14):
        expect(create(c, f"more-{i}", 1000 * 1000, finalizers=["example.org/wait"])[0] == 201, "refused below the quota")
    restart_with_quota(c, "8Mi")
    expect(create(c, "small", 1)[0] == 507, "the quota is not in force")
    for quota in "8Mi", "8Gi":
        change = {"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration", "metadata": {"name": "store"},
                  "spec": {"config": {"store": {"quota": quota}}}}
        out = c.k("apply", "-f", "-", input=json.dumps(change), check=False)
        expect(re.fullmatch(r"\S+ (created|configured)\n", out), out)
    c.api.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": {"containers": [{"name": "a", "image": "a"}]}})
    c.api.delete("configmap", "more-0", wait=False)
    cluster.retry(lambda: expect_health(c, "Problem"))


if __name__ == "__main__":
    c = Control("--etcd-listen", f"127.0.0.1:{PORT}")
    config = os.path.join(c.data, "keelson.yaml")
    with open(config, "w") as f:
        f.write("store:\n  quota: 8Mi\n")
    os.chmod(config, 0o644)
    c.options = (*c.options, "--config", config)
    c.start()
    c.request("POST", LEASES, json.dumps({"metadata": {"name": "n1"}, "spec": {"holderIdentity": "n1"}}), Content_Type="application/json")
    run(c, [(f.__name__.replace("_", " "), f) for f in (
        before_the_quota_an_event_warns, at_the_quota_what_adds_is_refused_with_a_remedy, it_is_seen_everywhere,
        reading_and_leases_go_on, pods_are_replaced_and_nodes_register, deleting_frees_also_by_way_of_an_update,
        a_quota_below_the_usage_leaves_a_way_back)])
