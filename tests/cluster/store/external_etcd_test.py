#!/usr/bin/env python3
"""Control planes whose state is in an external etcd cluster: Debian's, three members on loopback."""

import json
import os
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster
import delays
import etcd
import steps
from control import KEELSON, Control, expect
from pods import thing
from waiting import retry, until

DEPLOYMENT = {"apiVersion": "apps/v1", "kind": "Deployment",
              "spec": {"replicas": 2, "template": {"spec": {"containers": [{"name": "c", "image": "i"}]}}}}


def indented(text, by):
    return "".join(" " * by + line + "\n" for line in text.splitlines())


class Node(Control):
    """A control plane on the etcd cluster. certs: what it shows and trusts."""

    def __init__(self, name, ca, endpoints, certs, settings=""):
        super().__init__()
        self.name = name
        config = os.path.join(self.data, "keelson.yaml")
        with open(config, "w") as f:
            f.write(f"name: {name}\n{ca}store:\n  etcd:\n    endpoints: {json.dumps(endpoints)}\n{indented(settings, 4)}")
            for key, which in (("ca", "ca"), ("cert", "crt"), ("key", "key")):
                f.write(f"    {key}: |\n{indented(certs.text(which), 6)}")
        os.chmod(config, 0o644)
        self.options = ("--config", config)

    def text(self):
        with open(os.path.join(self.data, "log"), errors="replace") as f:
            return f.read()

    def put(self, name, value="1"):
        self.api.create(thing("ConfigMap", name, data={"v": str(value)}))

    def put_when_possible(self, name):
        """A create that was answered with a timeout may have been done."""
        retry(lambda: self.api.apply(thing("ConfigMap", name, data={"v": "1"})))

    def get(self, name):
        return self.json("configmap", name)["data"]["v"]

    def deploy(self, name):
        d = json.loads(json.dumps(DEPLOYMENT))
        d["metadata"] = {"name": name}
        d["spec"]["selector"] = {"matchLabels": {"a": name}}
        d["spec"]["template"]["metadata"] = {"labels": {"a": name}}
        self.api.create(d)

    def pods(self, name):
        return len(self.api.list("pods", labelSelector=f"a={name}"))


class World:
    def __init__(self, **options):
        self.etcd = etcd.Etcd(**options)
        self.nodes = []
        with tempfile.TemporaryDirectory() as out:
            subprocess.run([KEELSON, "config", "new", "--name", "a", "--out", out], check=True, capture_output=True)
            with open(os.path.join(out, "keelson.yaml")) as f:
                self.ca = f.read().split("name: a\n", 1)[1]

    def node(self, name, endpoints=None, certs=None, settings=""):
        n = Node(name, self.ca, endpoints or self.etcd.urls, certs or self.etcd.certs, settings)
        self.nodes.append(n)
        return n

    def leader(self):
        return self.etcd.ctl("get", "/keelson/!leader", "--print-value-only").split()[-1]

    def remove(self, failed):
        for n in self.nodes:
            n.stop()
            for line in n.text().splitlines()[-30:] if failed else []:
                print(f"# {n.name}: {line}")
            n.down()
        self.etcd.remove()


def kubectl_works_and_etcdctl_shows_it(w):
    w.etcd.start()
    w.a = a = w.node("a")
    a.start()
    a.put("first", "x")
    expect(a.get("first") == "x", "it is read back")
    stored = w.etcd.ctl("get", "/keelson/core/configmaps/default/first", "--print-value-only")
    expect(json.loads(stored)["data"] == {"v": "x"}, f"etcd has it: {stored}")
    a.k("apply", "-f", "-", input=json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "applied"}, "data": {"k": "1"}}))
    a.k("patch", "configmap", "applied", "--type=merge", "-p", '{"data": {"k": "2"}}')
    expect(a.json("configmap", "applied")["data"] == {"k": "2"}, "patched")
    a.k("delete", "configmap", "applied")
    expect("NotFound" in a.k("get", "configmap", "applied", check=False), "deleted")
    expect(not w.etcd.ctl("get", "/keelson/core/configmaps/default/applied"), "in etcd too")
    expect("already exists" in a.k("create", "configmap", "first", check=False), "a second one of the name is refused")
    a.deploy("one")
    until(lambda: a.pods("one") == 2, what="controllers run")


def a_second_control_plane_sees_the_same(w):
    w.b = b = w.node("b")
    b.start()
    expect(b.get("first") == "x", "what was there")
    for i in range(5):
        w.a.put(f"a{i}", i)
        expect(b.get(f"a{i}") == str(i), "what one wrote the other reads at once")
        b.put(f"b{i}", i)
        expect(w.a.get(f"b{i}") == str(i), "and the other way round")
    watch = subprocess.Popen(["kubectl", "--kubeconfig", os.path.join(b.data, "admin.kubeconfig"), "get", "configmap",
                              "--watch-only", "-o", "name"], stdout=subprocess.PIPE, text=True, stdin=subprocess.DEVNULL, env=b.kubectl_environment())
    seen = []
    reader = threading.Thread(target=lambda: seen.extend(iter(watch.stdout.readline, "")), daemon=True)
    reader.start()
    try:
        until(lambda: w.a.api.create(thing("ConfigMap", f"w{time.time_ns()}")) and any("/w" in line for line in seen), what="a watch there tells of writes here")
    finally:
        watch.kill()
        watch.wait()
    expect(w.leader() == "a", f"the first one leads: {w.leader()}")


def both_hold_a_backup(w):
    w.b.api.create(thing("Backup", "both", "machine.keelson.dev/v1alpha1", spec={"plain": True}))
    until(lambda: w.b.api.get("backup", "both")["status"], lambda s: s["phase"] == "Ready" and len(s["files"][0]["holders"]) == 2)
    w.b.api.delete("backup", "both")


def health_at_one_shows_the_problems_of_the_other(w):
    def health():
        return subprocess.run([KEELSON, "health", "--kubeconfig", os.path.join(w.b.data, "admin.kubeconfig")], capture_output=True, text=True).stdout
    w.b.api.patch("flowschema", "probes", {"metadata": {"finalizers": ["example.com/hold"]}})
    w.b.api.delete("flowschema", "probes", wait=False)
    until(lambda: "flowschemas/probes" in w.b.api.text("/problems"))
    expect("Note: member a: the default object flowschemas/probes is being deleted" in health(), "health names it")
    w.b.api.patch("flowschema", "probes", {"metadata": {"finalizers": None}})


def another_leads_when_the_leader_dies(w):
    w.a.kill()
    began = time.time()
    until(lambda: w.leader() == "b", what="b leads")
    print(f"# another led {time.time() - began:.1f} s after the leader was killed", flush=True)
    w.b.deploy("two")
    until(lambda: w.b.pods("two") == 2, what="its controllers run")
    until(lambda: w.b.json("endpoints", "kubernetes")["subsets"][0]["ports"][0]["port"] == w.b.port, what="default/kubernetes leads to it")
    w.a.start()
    expect(w.a.pods("two") == 2, "the old one serves again")
    expect(w.leader() == "b", "and does not lead")
    expired = w.etcd.expired_leases()
    w.b.stop()
    until(lambda: w.leader() == "a", what="a leads")
    expect(w.etcd.expired_leases() == expired > 0, "one that stops in order gives its lease back")
    w.b.start()


def writes_go_on_without_one_member(w):
    dead = w.etcd.leader()
    stop, done, failed = threading.Event(), [], []

    def write():
        i = 0
        while not stop.wait(0.01):
            try:
                w.a.request("POST", "/api/v1/namespaces/default/configmaps",
                            json.dumps({"metadata": {"name": f"during-{i}"}}), Content_Type="application/json")[0] == 201 \
                    and done.append(i) or failed.append(i)
            except Exception as e:
                failed.append(e)
            i += 1

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    until(lambda: len(done) > 5, what="writes")
    w.etcd.kill(dead)
    before = len(done)
    until(lambda: len(done) > before + 10, what="writes go on")
    stop.set()
    writer.join()
    names = {o["metadata"]["name"] for o in w.b.json("configmaps")["items"]}
    lost = [i for i in done if f"during-{i}" not in names]
    expect(not lost, f"nothing acknowledged is lost: {lost}")
    w.etcd.start(dead)


def all_of_etcd_stops_and_comes_back(w):
    w.etcd.kill()
    until(lambda: "connection refused" in w.a.text(), what="it says so")
    until(lambda: b"store does not respond" in w.b.request("GET", "/readyz?verbose")[2], what="so does /readyz")
    expect(w.a.api.text("/api/v1/namespaces/default/configmaps/first?resourceVersion=0"), "what is known is still served")
    w.etcd.start()
    w.a.put_when_possible("after")
    until(lambda: w.b.get("after") == "1", what="everywhere")


def a_state_lost_to_compaction_is_read_anew(w):
    with delays.held(w.b.roles()["control"]):
        w.etcd.kill()  # the watch must begin anew
        w.etcd.start()
        for name in ("missed", "missed-too"):
            w.a.put_when_possible(name)
        revision = json.loads(w.etcd.ctl("get", "x", "-w", "json"))["header"]["revision"]
        w.etcd.ctl("compact", str(revision))
    until(lambda: "has compacted" in w.b.text(), what="it says so")
    until(lambda: w.b.get("missed") == "1", what="and has it")


def what_is_wrong_is_said(w):
    def says(n, text):
        n.launch()
        try:
            until(lambda: text in n.text(), what=f"it says {text!r}")
        finally:
            n.stop()

    nobody = f"127.0.0.1:{cluster.free_port()}"
    says(w.node("x1", [f"https://{nobody}"]), f"{nobody}: connection refused")
    says(w.node("x2", [w.etcd.urls[0].replace("https", "http")]), "is it an https:// address?")
    other = etcd.Certificates(w.etcd.dir, "other")
    says(w.node("x3", certs=other), "certificate")


STEPS = [
    ("kubectl works on it, and etcdctl shows the keys", kubectl_works_and_etcdctl_shows_it),
    ("a second control plane sees the same, and one leads", a_second_control_plane_sees_the_same),
    ("both hold a backup", both_hold_a_backup),
    ("health at one control plane shows the problems of the other", health_at_one_shows_the_problems_of_the_other),
    ("another leads when the leader dies or stops", another_leads_when_the_leader_dies),
    ("writes go on when etcd's leader dies, and none is lost", writes_go_on_without_one_member),
    ("all of etcd stops and comes back", all_of_etcd_stops_and_comes_back),
    ("a state lost to compaction is read anew", a_state_lost_to_compaction_is_read_anew),
    ("wrong endpoints and certificates are named", what_is_wrong_is_said),
]


def main():
    w, failed = World(), 0
    try:
        for name, fn in STEPS:
            began = time.time()
            if not steps.attempt(name, fn, w):
                failed += 1
                if len(w.nodes) < 2:
                    break
            print(f"# {time.time() - began:.1f} s", flush=True)
    finally:
        w.remove(failed)
    sys.exit(failed != 0)


if __name__ == "__main__":
    main()
