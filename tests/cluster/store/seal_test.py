#!/usr/bin/env python3
"""What the store keeps is sealed: a canary Secret is in no file, whatever happens to the control plane; keys
turn under load; without the key that wraps them it refuses, says what to do, and changes nothing. A TPM
(swtpm, a whole one as a process) seals that key, and only that one opens it."""

import hashlib
import http.client
import json
import os
import re
import shutil
import subprocess
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster
import control
import incidents
import replicas_test
from control import Control, expect
from pods import thing
from waiting import DEADLINE, STABLE_LEADER, retry, until

CANARY = "canary-2f9d61c07b"


def files(c, below=""):
    for at, _, names in os.walk(os.path.join(c.data, below)):
        for name in names:
            path = os.path.join(at, name)
            if path != c.binary:
                with open(path, "rb") as f:
                    yield path, f.read()


def expect_unseen(c, when):
    import base64
    words = [CANARY.encode(), base64.b64encode(CANARY.encode())]
    # A running store renames and removes files: then the search starts over, so that it skips none.
    found = cluster.retry(lambda: [path for path, text in files(c) if any(w in text for w in words)], errors=FileNotFoundError)
    expect(not found, f"{when}: readable in {found}")


def canary(c):
    import base64
    return base64.b64decode(c.json("secret", "canary")["data"]["v"]).decode()


def seal(c, name):
    """A figure of /metrics."""
    return float(re.search(rf"^keelson_store_seal_{name} (\S+)", c.api.text("/metrics"), re.M).group(1))


def log(c):
    with open(os.path.join(c.data, "log"), errors="replace") as f:
        return f.read()


def no_file_holds_a_secret(c):
    c.start()
    c.api.create(thing("Secret", "canary", stringData={"v": CANARY}))
    expect_unseen(c, "working")
    expect(seal(c, "key") == 1 and seal(c, "generation") == 1, "metrics tell of the key")
    c.stop()
    expect_unseen(c, "stopped")
    c.start()
    expect(canary(c) == CANARY, "it is read after a restart")


def nor_after_a_kill_and_a_snapshot(c):
    def snapshots():
        return {n for n in os.listdir(os.path.join(c.data, "store")) if n.startswith("snap-")}
    before, big = snapshots(), "x" * 900_000
    for i in range(22):  # more than the log between two snapshots
        c.api.create(thing("ConfigMap", f"big-{i}", data={"v": big}))
    cluster.retry(lambda: expect(snapshots() - before, "a snapshot"))
    expect_unseen(c, "after a snapshot")
    c.kill()
    expect_unseen(c, "killed")
    c.start()
    expect(canary(c) == CANARY, "it is read after a kill")


def rotate(c):
    c.api.create({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "KeyRotation",
                  "metadata": {"generateName": "now-"}})


def keys_turn_under_load_and_nothing_is_lost(c):
    done, stop, failures = [[], []], threading.Event(), []

    def write(n):
        h = http.client.HTTPSConnection("127.0.0.1", c.port, context=c.tls(), timeout=DEADLINE)
        while not stop.is_set():
            name = f"load-{n}-{len(done[n])}"
            h.request("POST", "/api/v1/namespaces/default/configmaps", json.dumps({"metadata": {"name": name}}), {"Content-Type": "application/json"})
            r = h.getresponse()
            r.read()
            if r.status != 201:
                failures.append(r.status)
                return
            done[n].append(name)
    writers = [threading.Thread(target=write, args=(n,)) for n in range(2)]
    for t in writers:
        t.start()
    try:
        until(lambda: failures or min(map(len, done)) > 10, what="the writers")
        for _ in range(3):
            key, generation, made = seal(c, "key"), seal(c, "generation"), seal(c, "made_seconds")
            until(lambda: time.time() > made + 1.1, what="a second goes by")
            rotate(c)
            until(lambda: (seal(c, "key"), seal(c, "generation")) == (key + 1, generation + 1), what="new keys")
    finally:
        stop.set()
        for t in writers:
            t.join()
    expect(not failures and min(map(len, done)) > 10, f"{failures} {[len(d) for d in done]}")
    c.kill()
    expect_unseen(c, "after new keys")
    c.start()
    names = {o["metadata"]["name"] for o in json.loads(c.request("GET", "/api/v1/namespaces/default/configmaps")[2])["items"]}
    expect(names.issuperset(done[0] + done[1]), "every acknowledged write is there")
    expect(canary(c) == CANARY, "and what was sealed with former keys")
    print(f"# {len(done[0]) + len(done[1])} writes, 3 changes of keys", flush=True)


@incidents.allowed("control ended with status 1: file keys/store.key")
def refuses(c, words):
    """Starts, sees it say all the words, stops; nothing of the store has changed."""
    def state():
        return {path: hashlib.sha256(text).digest() for path, text in files(c, "store")}
    before, at = state(), len(log(c))
    c.launch()
    try:
        cluster.retry(lambda: expect(all(w in log(c)[at:] for w in words), f"{words}: {log(c)[at:]}"))
    finally:
        c.stop()
    expect(state() == before, "the store is as it was")


def without_its_key_it_refuses_and_changes_nothing(c):
    path = os.path.join(c.data, "keys", "store.key")
    c.stop()
    with open(path, "rb") as f:
        text = f.read()
    os.rename(path, path + ".away")
    refuses(c, ["keys/store.key", "missing", "restore a backup"])
    with open(path, "wb") as f:
        f.write(text.replace(b" plain ", b" plain A"))
    os.chown(path, os.stat(c.data).st_uid, -1)
    refuses(c, ["keys/store.key", "damaged", "restore a backup"])
    os.rename(path + ".away", path)
    c.start()
    expect(canary(c) == CANARY, "and with it, it works again")


class Chip:
    """A TPM, which is what its state directory says."""

    def __init__(self, c, name):
        self.state = os.path.join(c.data, name)
        self.socket = os.path.join(self.state, "tpm")
        os.mkdir(self.state)
        self.process = subprocess.Popen(
            ["swtpm", "socket", "--tpm2", "--tpmstate", f"dir={self.state}", "--server", f"type=unixio,path={self.socket},mode=0666",
             "--ctrl", f"type=unixio,path={self.state}/ctrl", "--flags", "not-need-init,startup-clear"], stdin=subprocess.DEVNULL)
        os.chmod(self.state, 0o755)
        cluster.retry(lambda: expect(os.path.exists(self.socket), "swtpm listens"))

    def scrap(self):
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.state)


def a_tpm_seals_the_key(c):
    path = os.path.join(c.data, "keys", "store.key")
    one, other, generation = Chip(c, "tpm-one"), Chip(c, "tpm-other"), seal(c, "generation")
    before = c.options
    try:
        c.stop()
        c.options = (*before, "--tpm", one.socket)
        c.start()
        expect(seal(c, "generation") == generation + 1, "a new key takes the place of the one that was plain")
        with open(path) as f:
            text = f.read()
        expect(" tpm " in text and " plain " not in text, text)
        c.stop()
        c.start()
        expect(canary(c) == CANARY, "the chip opens it at each start")
        c.stop()
        c.options = (*before, "--tpm", other.socket)
        refuses(c, ["sealed by the TPM of the machine that made them", "a different TPM", "restore a backup"])
        c.options = before
        refuses(c, ["sealed by the TPM of the machine that made them", "no TPM"])
        c.options = (*before, "--tpm", one.socket)
        c.start()
        expect(canary(c) == CANARY, "and on its own machine it works again")
    finally:
        c.stop()
        one.scrap()
        other.scrap()


def three_replicas_have_keys_of_their_own(_):
    nodes = replicas_test.Nodes(STABLE_LEADER)
    try:
        replicas_test.two_join_by_token(nodes)
        a, b, _ = every = nodes.living()
        b.api.create(thing("Secret", "canary", stringData={"v": CANARY}))
        made = max(seal(n, "made_seconds") for n in every)
        until(lambda: time.time() > made + 1.1, what="a second goes by")
        rotate(b)
        for n in every:
            until(lambda: seal(n, "made_seconds") > made, what=f"{n.name} has new keys")
        texts = {text for n in every for path, text in files(n, "keys") if path.endswith("store.key")}
        expect(len(texts) == 3, "no two have the same")
        a.kill()
        retry(lambda: replicas_test.put(b, "after", 1))
        a.start()
        for n in every:
            expect(canary(n) == CANARY, f"{n.name} reads it")
            expect_unseen(n, n.name)
    finally:
        nodes.stop()
        for n in nodes.all.values():
            n.down()


STEPS = [
    ("no file holds a secret", no_file_holds_a_secret),
    ("nor after a snapshot and a kill", nor_after_a_kill_and_a_snapshot),
    ("keys turn under load and nothing is lost", keys_turn_under_load_and_nothing_is_lost),
    ("without its key it refuses and changes nothing", without_its_key_it_refuses_and_changes_nothing),
    ("a TPM seals the key, and no other opens it", a_tpm_seals_the_key),
    ("three replicas have keys of their own", three_replicas_have_keys_of_their_own),
]

if __name__ == "__main__":
    control.run(Control(), STEPS)
