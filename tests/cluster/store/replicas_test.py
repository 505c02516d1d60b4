#!/usr/bin/env python3
"""A control plane of three replicas, joined by token, as kubectl sees it: every one serves, the leader
dies and another takes over, one leaves and another replaces it."""

import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster
import steps
from control import Control, expect
from delays import held
from full_cluster import SMALL, FullCluster
from pods import thing
from waiting import STABLE_LEADER, retry, until

TOKEN = "abcdef.0123456789abcdef"
SECRET = {"apiVersion": "v1", "kind": "Secret", "type": "bootstrap.kubernetes.io/token",
          "metadata": {"name": "bootstrap-token-abcdef", "namespace": "kube-system"},
          "stringData": {"token-id": "abcdef", "token-secret": "0123456789abcdef", "usage-bootstrap-authentication": "true",
                         "usage-bootstrap-signing": "true", "auth-extra-groups": "system:bootstrappers:keelson:control-plane"}}
full = FullCluster(SMALL)


class Node(Control):
    def __init__(self, name, *more, settings=""):
        self.name, self.peer = name, cluster.free_port()
        super().__init__("--peer-listen", f"127.0.0.1:{self.peer}", *more)
        config = os.path.join(self.data, "keelson.yaml")
        with open(config, "w") as f:
            f.write(f"name: {name}\n{settings}")
        os.chmod(config, 0o644)
        self.options = (*self.options, "--config", config)

    def text(self):
        with open(os.path.join(self.data, "log"), errors="replace") as f:
            return f.read()


class Nodes:
    """The nodes by name; `process` is what control.run looks at."""

    def __init__(self, settings=""):
        self.all, self.settings = {}, settings

    def add(self, name, *more):
        self.all[name] = Node(name, *more, settings=self.settings)
        return self.all[name]

    def join(self, name, via="a", token=TOKEN, wait=True, host="127.0.0.1"):
        n = self.add(name, "--join", f"{host}:{self.all[via].port}", "--token", token, "--join-role", "control-plane")
        if wait:
            n.start()
        return n

    def living(self):
        return [n for n in self.all.values() if n.process]

    def stop(self):
        for n in self.living():
            n.stop()


def members(n):
    return {m["metadata"]["name"]: m for m in n.json("members")["items"]}


def role(n, name):
    return members(n).get(name, {}).get("status", {}).get("role")


def leader(n):
    return next((k for k, m in members(n).items() if m.get("status", {}).get("role") == "Leader"), None)


def followers(c):
    first = until(lambda: leader(c.living()[0]), what="a leader")
    return [n for n in c.living() if n.name != first]


def put(n, name, value):
    """Repeatable: a write that timed out may have been done."""
    n.api.apply(thing("ConfigMap", name, data={"v": str(value)}))


def get(n, name):
    return n.json("configmap", name)["data"]["v"]


def two_join_by_token(c):
    a = c.add("a")
    a.start()
    a.api.create(SECRET)
    for name, host in (("b", "127.0.0.1"), ("c", "localhost")):
        c.join(name, host=host)
        until(lambda: role(a, name) == "Voter", what=f"{name} votes")
    expect(leader(a) == "a", f"leader {leader(a)}")


def every_one_serves_what_any_has_acknowledged(c):
    nodes = c.living()
    for i, n in enumerate(nodes):
        for k in range(5):
            put(n, f"by-{n.name}-{k}", k)
            reader = nodes[(i + 1 + k % 2) % 3]
            expect(get(reader, f"by-{n.name}-{k}") == str(k), "another replica reads it at once")
    rv = [n.json("configmap", "by-a-0")["metadata"]["resourceVersion"] for n in nodes]
    expect(len(set(rv)) == 1, f"one revision everywhere: {rv}")
    for n in nodes:
        expect(n.request("GET", "/readyz")[2] == b"ok", f"{n.name} is ready")


def tokens_of_one_are_known_to_all(c):
    for n in c.living():
        token = n.api.token("default")
        for m in c.living():
            body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
            review = m.api.create(body)
            expect(review["status"].get("authenticated"), f"{m.name} knows the token of {n.name}: {review['status']}")


def a_wrong_token_joins_nothing(c):
    x = c.join("x", token="abcdef.fedcba9876543210", wait=False)
    x.launch()
    try:
        until(lambda: "not signed with the token" in x.text(), what="it says why")
    finally:
        x.stop()
    expect("x" not in members(c.all["a"]), "it is no member")
    c.all.pop("x").down()


def the_leader_dies_and_another_takes_over(c):
    name = until(lambda: leader(c.all["a"]), what="a leader")
    dead = c.all[name]
    others = [n for n in c.living() if n is not dead]
    deploy = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "d"},
              "spec": {"replicas": 2, "selector": {"matchLabels": {"a": "d"}},
                       "template": {"metadata": {"labels": {"a": "d"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}}}
    full.load(dead.api)
    began = time.time()
    dead.kill()
    retry(lambda: put(others[0], "after", 1))
    took = time.time() - began
    print(f"# next write {took:.2f} s after the leader was killed", flush=True)
    others[1].api.create(deploy)
    until(lambda: len(others[0].api.list("pods", labelSelector="a=d")) == 2, what="controllers run at the new leader")
    for n in others:
        expect(get(n, "by-a-4") == "4", "nothing is lost")
    full.check(others[0].api)
    dead.start()
    until(lambda: role(others[0], name) == "Voter" and members(others[0])[name]["status"]["connected"], what="the old one follows")
    expect(get(dead, "after") == "1", "and knows what it missed")


def one_leaves_and_another_replaces_it(c):
    here, gone = followers(c)
    gone.kill()
    here.api.delete("member", gone.name)
    until(lambda: gone.name not in members(here), what="it is out")
    keys = c.all[leader(here)].roles()["keys"]
    new = c.join("d", via=here.name, wait=False)
    with held(keys):  # it is killed between its request for the cluster's keys and their arrival
        new.launch()
        until(lambda: "d" in members(here), what="its Member")
        new.kill()
    new.start()
    expect(not os.path.exists(os.path.join(new.data, "keys", "join.key")), "it keeps the key that it joined with")
    until(lambda: role(here, "d") == "Voter", what="the new one votes")
    expect(get(new, "by-a-4") == "4", "it has the state")
    c.all.pop(gone.name).down()


def a_member_moves_to_another_address(c):
    n = followers(c)[0]
    other = next(x for x in c.living() if x is not n)
    n.stop()
    n.peer = cluster.free_port()
    n.options = ("--peer-listen", f"127.0.0.1:{n.peer}", *n.options[2:])
    other.api.patch("member", n.name, {"spec": {"address": f"127.0.0.1:{n.peer}"}})
    n.start()
    until(lambda: members(other)[n.name]["status"]["connected"] and role(other, n.name) == "Voter", what="it is reached there")
    put(other, "moved", "1")
    expect(get(n, "moved") == "1", "it serves")


def all_stop_and_all_come_back(c):
    nodes = c.living()
    for n in nodes:
        n.stop()
    for n in nodes:
        n.launch()
    for n in nodes:
        n.wait_serving()
        expect(until(lambda: get(n, "by-a-4"), what="state") == "4", "the state is there")
    full.check(nodes[0].api)


STEPS = [
    ("two join by token and vote", two_join_by_token),
    ("every one serves what any has acknowledged", every_one_serves_what_any_has_acknowledged),
    ("service account tokens of one are known to all", tokens_of_one_are_known_to_all),
    ("a wrong token joins nothing", a_wrong_token_joins_nothing),
    ("the leader dies and another takes over", the_leader_dies_and_another_takes_over),
    ("one leaves, and another replaces it despite a restart", one_leaves_and_another_replaces_it),
    ("a member moves to another address", a_member_moves_to_another_address),
    ("all stop, and all come back", all_stop_and_all_come_back),
]


def main():
    c, failed = Nodes(STABLE_LEADER), 0
    try:
        for name, fn in STEPS:
            if not steps.attempt(name, fn, c):
                failed += 1
                if len(c.living()) < 2:
                    break
    finally:
        c.stop()
        for n in c.all.values() if failed else []:
            for line in n.text().splitlines()[-25:]:
                print(f"# {n.name}: {line}")
        for n in c.all.values():
            n.down()
    sys.exit(failed != 0)


if __name__ == "__main__":
    main()
