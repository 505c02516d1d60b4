#!/usr/bin/env python3
# timeout: 1500
# guests: 3
"""Three control plane nodes in QEMU, on the two links of tests/network, form a cluster by token. Connections outlast
changes to the tunnels that need a guest's kernel. Then the power is cut while clients write through each API, and nothing
acknowledged is missing on any node. The leader dies for good and is replaced. cluster_long.py has more cuts, a database,
a restore, other hardware and a virtual IP."""

import http.client
import json
import os
import random
import re
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("network", "lib")]
import beds  # noqa: E402
import checks  # noqa: E402
import cluster  # noqa: E402
import hosts  # noqa: E402
import links  # noqa: E402
import released_disk  # noqa: E402
from control import certificates, expect  # noqa: E402
from guests import Guests  # noqa: E402
from testbed import IMAGE  # noqa: E402
from waiting import STABLE_LEADER, until  # noqa: E402

# A node is cut while the one before is still booting: two of three are off, and nobody can write until they are back.
BOTH_EVERY = 5
BACK_S = 300
BACKUP = "/apis/machine.keelson.dev/v1alpha1/backups/now/content?plain=true"  # sealing one takes long when emulated
MEMBER = "/apis/machine.keelson.dev/v1alpha1/members"
DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: web
        image: IMAGE
        imagePullPolicy: IfNotPresent
        command: [sh, -c, "cd /tmp; echo >index.html; exec httpd -f -p 8080"]
        lifecycle: {stopSignal: SIGKILL}
        readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 1}
"""


class Api:
    """The administrator at one node's API, over one connection."""

    def __init__(self, c, node, timeout=5):
        with tempfile.TemporaryDirectory() as d:
            crt, key, ca = certificates(c.kubeconfig(node), d)
            self.tls = ssl.create_default_context(cafile=ca)
            self.tls.load_cert_chain(crt, key)
        self.at, self.timeout, self.http = c.reach(6443, node), timeout, None

    def ask(self, method, path, body=None, accept="application/json"):
        """Status and answer. OSError, HTTPException: nobody knows what became of it."""
        try:
            self.http = self.http or http.client.HTTPSConnection(self.at, context=self.tls, timeout=self.timeout)
            self.http.request(method, path, body and json.dumps(body), {"Content-Type": "application/json", "Accept": accept})
            r = self.http.getresponse()
            return r.status, json.loads(r.read() or b"{}")
        except (OSError, http.client.HTTPException, ValueError):
            self.close()
            raise

    def close(self):
        if self.http:
            self.http.close()
        self.http = None


class Writer(threading.Thread):
    """Writes numbered ConfigMaps through one node, one after the other, and notes what is acknowledged."""

    def __init__(self, history, c, node):
        super().__init__(daemon=True)
        self.history, self.node, self.api, self.ending = history, node, Api(c, node), False

    def run(self):
        number, revision = 0, 0
        while not self.ending:
            place, name, began = self.history.place, f"{self.node}-{number}", time.time()
            try:
                status, answer = self.api.ask("POST", f"/api/v1/namespaces/{place}/configmaps",
                                              {"metadata": {"name": name}, "data": {"number": str(number)}})
            except (OSError, http.client.HTTPException, ValueError):
                time.sleep(0.2)
                continue
            if status == 409:  # an attempt before was done although nobody said so
                revision = self.history.acknowledged(place, name, revision, began)
            elif status == 201:
                now = int(answer["metadata"]["resourceVersion"])
                if now <= revision:
                    self.history.wrong.append(f"{name} has revision {now} after {revision}")
                revision = self.history.acknowledged(place, name, now, began)
            else:
                time.sleep(0.2)
                continue
            number += 1
            time.sleep(0.1)
            self.history.hurry.wait(1.5)


class History:
    """What is acknowledged, by namespace: the writers go on to the next with each cut."""

    def __init__(self, c):
        self.c, self.lock, self.names, self.wrong = c, threading.Lock(), {}, []
        self.revision, self.last, self.place = 0, 0, "cut-0"  # last: when a write began that was acknowledged
        self.writers = []
        self.hurry = threading.Event()  # set around a cut; between cuts, the CPU is left to the node that boots

    def begin(self):
        self.writers = [Writer(self, self.c, n) for n in self.c.nodes]
        for w in self.writers:
            w.start()

    def end(self):
        for w in self.writers:
            w.ending = True
        for w in self.writers:
            w.join(30)

    def acknowledged(self, place, name, revision, began):
        with self.lock:
            self.names.setdefault(place, set()).add(name)
            self.revision, self.last = max(self.revision, revision), max(self.last, began)
        return revision

    def count(self):
        with self.lock:
            return sum(map(len, self.names.values()))

    def check(self, node, places=None, seconds=BACK_S):
        """All that was acknowledged before this call is at that node, and its revision is not behind."""
        with self.lock:
            revision, wanted = self.revision, {p: set(n) for p, n in self.names.items() if places is None or p in places}
        # A connection that was begun before the guest had its network may hang for its whole time-out.
        cluster.retry(lambda: Api(self.c, node, timeout=3).ask("GET", "/version"), seconds)
        api = Api(self.c, node, timeout=20)
        for place, names in wanted.items():
            status, answer = cluster.retry(lambda place=place: self.listed(api, place), seconds)
            there = {o["metadata"]["name"] for o in answer["items"]}
            expect(names <= there, f"missing at {node} in {place}: {sorted(names - there)[:10]} of {len(names)}")
            expect(int(answer["metadata"]["resourceVersion"]) >= revision, f"{node} went back before revision {revision}")
        api.close()
        expect(not self.wrong, "; ".join(self.wrong[:3]))

    @staticmethod
    def listed(api, place):
        status, answer = api.ask("GET", f"/api/v1/namespaces/{place}/configmaps",
                                 accept="application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1")
        if status != 200:
            raise RuntimeError(f"{place}: {status} {answer.get('message')}")
        return status, answer


def members(c, node):
    answer = cluster.retry(lambda: json.loads(c.api(node).text(MEMBER, timeout=20)))
    return {m["metadata"]["name"]: m for m in answer["items"]}


def leader(c, node):
    return next((n for n, m in members(c, node).items() if m.get("status", {}).get("role") == "Leader"), None)


def say(text):
    print(f"# {text}", flush=True)


class Test:
    """The steps, for a bed of three control plane nodes that has wipe(node). restore() needs a Cluster."""

    def __init__(self, c):
        self.c = c
        self.history = History(c)
        self.backup = os.path.join(c.dir, "backup")

    def has_three_voters(self):
        cluster.retry(lambda: expect({m["status"]["role"] for m in members(self.c, "node2").values()} == {"Leader", "Voter"}
                                     and len(members(self.c, "node2")) == 3, "three voters"))

        def named():
            nodes = self.c.kubectl("node3", "get", "nodes", "--no-headers").splitlines()
            expect([n.split()[1:3] for n in nodes] == [["Ready", "control-plane"]] * 3, f"nodes: {nodes}")
        cluster.retry(named)

    def after_failover(self):
        """More checks while node1 or the leader is off."""

    def deploy(self, image):
        self.c.kubectl("node3", "create", "--validate=false", "-f", "-", input=DEPLOYMENT.replace("IMAGE", image))
        self.c.kubectl("node2", "rollout", "status", "deployment/web", "--timeout=180s", timeout=200)
        self.c.kubectl("node1", "delete", "deployment", "web")  # its work is not what is measured next

    def cut_in_turn(self, cuts, seed):
        c, h, off = self.c, self.history, set()
        random.seed(seed)
        say(f"seed {seed}, {cuts} cuts")
        for n in range(cuts + 1):
            c.api().create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": f"cut-{n}"}})
        h.begin()
        first = c.nodes.index(until(lambda: leader(c, "node1")))
        for n in range(cuts):
            victim, written = c.nodes[(first + n) % 3], h.count()
            h.hurry.set()
            if not off:
                until(lambda: h.count() > written + 30, what="the writers to write")
            leads = "" if off else leader(c, next(x for x in c.nodes if x != victim))
            before, began = h.revision, time.time()
            c.kill(victim)
            gone = time.time()
            if not off:
                cluster.retry(lambda gone=gone: expect(h.last > gone, "nobody can write"), pause=0.02)
                if leads == victim:
                    say(f"cut {n}: {victim} led; next write {time.time() - began:.2f} s after its end")
            if not off and victim in ("node1", leads):
                self.after_failover()
            os.environ["POWER_LOSS_SEED"] = str(random.randrange(1 << 31))
            c.start(victim, wait=False)
            off.add(victim)
            if n % BOTH_EVERY == 0 and n + 1 < cuts:
                continue
            h.hurry.clear()
            place, h.place = h.place, f"cut-{n + 1}"
            for node in sorted(off, key=c.nodes.index) + [x for x in c.nodes if x not in off]:
                h.check(node, {place})
            say(f"cut {n}: {' and '.join(sorted(off))} back {time.time() - began:.1f} s after the cut, revision {before} to {h.revision}")
            off.clear()
        h.end()
        say(f"{h.count()} writes were acknowledged")
        for node in c.nodes:
            h.check(node)

    def replace_the_leader(self):
        """Returns its name."""
        c = self.c
        dead = until(lambda: leader(c, "node1"))
        here, there = (n for n in c.nodes if n != dead)
        old = members(c, here)[dead]["spec"]["id"]
        c.kill(dead)
        began = time.time()
        cluster.retry(lambda: c.api(here).apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "after"}, "data": {"v": "1"}}))
        say(f"{dead} led and is gone for good; a client wrote {time.time() - began:.1f} s after its end")
        self.after_failover()
        c.kubectl(there, "delete", "member", dead)
        c.wipe(dead)
        began = time.time()
        c.start(dead, wait=False)

        def votes():
            m = members(c, here).get(dead, {"spec": {"id": old}})
            expect(m["spec"]["id"] != old and m.get("status", {}).get("role") == "Voter", f"{dead}: {m}")
        cluster.retry(votes, BACK_S)
        say(f"its replacement votes {time.time() - began:.1f} s after it was switched on")
        self.history.check(dead)
        expect(c.kubectl(dead, "get", "configmap", "after", "-o", "jsonpath={.data.v}") == "1", "what was written meanwhile")
        return dead

    def restore(self):
        c = self.c
        with open(self.backup, "wb") as f:
            subprocess.run(c.kubectl_argv("node2", "get", "--raw", BACKUP), stdout=f, check=True, timeout=120)
        say(f"the backup has {os.path.getsize(self.backup) >> 10} KiB")
        for node in c.nodes:
            c.kill(node)
        c.wipe("node2", self.backup)
        began = time.time()
        c.start("node2", wait=False)
        self.history.check("node2")
        say(f"a blank node has the backup's state {time.time() - began:.1f} s after it was switched on")
        cluster.retry(lambda: expect(list(members(c, "node2")) == ["node2"] and leader(c, "node2") == "node2", members(c, "node2")))
        c.kubectl("node2", "create", "configmap", "restored")


class ControlPlanes(Guests):
    power_loss = True

    def __init__(self):
        super().__init__(control=3, config=STABLE_LEADER)  # the checks of the network repeat no request


def main():
    def deploy(c):
        c.close_shells()
        c.k("delete", "pods", "--all")  # they would start again after each cut
        t.deploy(IMAGE)

    def replace(c):
        released_disk.use()
        console = c.console(t.replace_the_leader()).rpartition("boot: mounted")[2]
        del os.environ["DISK_IMAGE"]
        expect(re.search(r"\(vda2\): mounted filesystem \S+ r/w .* Quota mode: none", console), "it has project quotas")
        blocks = re.findall(r"\(vda2\): resized filesystem to (\d+)", console)
        expect(blocks and int(blocks[0]) * 4096 > 100 << 20, f"it was not grown: {blocks} blocks")

    hosts.enter_namespace()
    t = Test(ControlPlanes())
    return beds.run(t.c, [
        ("three nodes on two links run a pod each", lambda c: checks.start(c, checks.configure(c, links))),
        ("they have formed a cluster by token", lambda _: t.has_three_voters()),
        *links.MEET, *links.KERNEL_TUNNELS, links.BACK,
        ("a deployment runs on them", deploy),
        ("nothing acknowledged is lost when the power of the leader and another node is cut", lambda _: t.cut_in_turn(cuts=2, seed=1)),
        ("the leader is replaced, by a node that mounts and grows the state partition of a released image", replace)], keep_going=False)


if __name__ == "__main__":
    sys.exit(main())
