"""Who writes, reads and watches while a cluster suffers, and says afterwards whether it kept its word.

    w = witness.Witness(h)            # h: hosts.Hosts, up; numbered ConfigMaps through whichever API answers
    w.start()
    ...                               # faults
    w.settle()                        # writes go through again
    w.check()                         # all that was acknowledged is on every node, no revision went back, no gap
    w.stop()"""

import http.client
import json
import os
import re
import base64
import ssl
import threading
import time

from control import expect
from waiting import DEADLINE, retry, until

PATH = "/api/v1/namespaces/default/configmaps"
PATIENCE = 1.0  # seconds that the writer waits for an answer before it asks another node


def tls(h):
    """An SSL context that is the administrator."""
    with open(h.kubeconfig("node1")) as f:
        text = f.read()
    paths = []
    for key in ("client-certificate-data", "client-key-data", "certificate-authority-data"):
        paths.append(os.path.join(h.dir, key))
        with open(paths[-1], "wb") as f:
            f.write(base64.b64decode(re.search(key + r": *\"?([A-Za-z0-9+/=]+)", text).group(1)))
    context = ssl.create_default_context(cafile=paths[2])
    context.load_cert_chain(paths[0], paths[1])
    return context


class Connection:
    """Kept open to one node's API while it answers."""

    def __init__(self, address, context, timeout):
        self.http = http.client.HTTPSConnection(address, context=context, timeout=timeout)

    def ask(self, method, path, body=None):
        """Status and the answer as JSON; OSError or HTTPException when there is none."""
        try:
            self.http.request(method, path, json.dumps(body) if body else None, {"Content-Type": "application/json"} if body else {})
            r = self.http.getresponse()
            return r.status, json.loads(r.read() or b"{}")
        except Exception:
            self.http.close()  # opened anew by the next request
            raise


class Witness:
    def __init__(self, h):
        self.h = h
        self.context = tls(h)
        self.acknowledged = {}  # number: when
        self.revision = 0       # highest that an answer named
        self.wrong = []
        self.seen = {}          # number: revision, as watched
        self.watched = 0
        self.over = threading.Event()
        self.threads = [threading.Thread(target=f, daemon=True) for f in (self.write, self.watch)]

    def start(self):
        for t in self.threads:
            t.start()

    def stop(self):
        self.over.set()
        for t in self.threads:
            t.join(DEADLINE)

    def connect(self, name, timeout=PATIENCE):
        return Connection(self.h.host(name).api, self.context, timeout)

    # ---- writing ----
    def write(self):
        names, at, number = list(self.h.controls), 0, 0
        to = self.connect(names[0])
        while not self.over.is_set():
            body = {"metadata": {"name": f"n-{number}"}, "data": {"v": str(number)}}
            try:
                status, answer = to.ask("POST", PATH, body)
            except (OSError, http.client.HTTPException):
                status, answer = 0, {}
            # After an answer that was lost, "already there" is the acknowledgement.
            if status == 201 or (status == 409 and answer.get("reason") == "AlreadyExists"):
                self.acknowledged[number] = time.time()
                revision = int(answer.get("metadata", {}).get("resourceVersion", 0) or 0)
                if revision and revision <= self.revision:
                    self.wrong.append(f"n-{number} at revision {revision} after {self.revision}")
                self.revision = max(self.revision, revision)
                number += 1
                time.sleep(0.005)
            else:
                at = (at + 1) % len(names)
                to.http.close()
                to = self.connect(names[at])
                time.sleep(0.02)

    def newest(self):
        return max(self.acknowledged)

    def pause_after(self, since):
        """The longest time without an acknowledgement that begins after `since`, or contains it."""
        times = sorted(t for t in list(self.acknowledged.values()))
        gaps = [b - max(a, since) for a, b in zip(times, times[1:]) if b > since]
        return max(gaps, default=time.time() - since)

    def settle(self, seconds=DEADLINE):
        """Until ten more writes are acknowledged."""
        wanted = len(self.acknowledged) + 10
        until(lambda: len(self.acknowledged) >= wanted, seconds=seconds, what=f"writes with {self.h.status()}")

    # ---- watching ----
    def watch(self):
        names, at = list(self.h.controls)[::-1], 0
        while not self.over.is_set():
            to = self.connect(names[at % len(names)], 3)
            at += 1
            try:
                if not self.watched:
                    status, answer = to.ask("GET", PATH)
                    if status != 200:
                        continue
                    for item in answer["items"]:
                        self.note(item)
                    self.watched = int(answer["metadata"]["resourceVersion"])
                self.follow(to)
            except (OSError, http.client.HTTPException, ValueError):
                time.sleep(0.05)
            finally:
                to.http.close()

    def follow(self, to):
        to.http.request("GET", f"{PATH}?watch=true&allowWatchBookmarks=true&resourceVersion={self.watched}")
        r = to.http.getresponse()
        while r.status == 200 and not self.over.is_set():
            line = r.readline()
            if not line:
                return
            event = json.loads(line)
            if event["type"] == "ERROR":
                self.wrong.append(f"the watch from {self.watched} ended: {event['object']}")
                self.watched = 0
                return
            revision = int(event["object"]["metadata"]["resourceVersion"])
            if revision < self.watched or (revision == self.watched and event["type"] != "BOOKMARK"):
                self.wrong.append(f"watched revision {revision} after {self.watched}")
            self.watched = revision
            if event["type"] == "ADDED":
                self.note(event["object"])

    def note(self, item):
        name = item["metadata"]["name"]
        if name.startswith("n-"):
            number = int(name[2:])
            if number in self.seen:
                self.wrong.append(f"{name} was seen twice")
            self.seen[number] = int(item["metadata"]["resourceVersion"])

    # ---- the verdict ----
    def check(self, seconds=DEADLINE):
        """On every node that runs."""
        wanted = set(self.acknowledged)
        for name, state in self.h.status().items():
            if name in self.h.controls and state == "running":
                self.check_node(name, wanted, seconds)
        retry(lambda: expect(wanted <= set(self.seen), f"never watched: {sorted(wanted - set(self.seen))[:5]}"), seconds)
        expect(not self.wrong, "; ".join(self.wrong[:5]))

    def check_node(self, name, wanted, seconds):
        _, answer = until(lambda: self.connect(name, DEADLINE / 2).ask("GET", PATH), lambda got: got[0] == 200, seconds, what=name)
        values = {x["metadata"]["name"]: x["data"].get("v") for x in answer["items"]}
        missing = [n for n in wanted if values.get(f"n-{n}") != str(n)]
        expect(not missing, f"{name} lacks what was acknowledged: {missing[:5]}")
