#!/usr/bin/env python3
"""Backups of a working cluster through its API: one moment of it, read back by other means and by a fresh node."""

import base64
import http.client
import json
import os
import re
import subprocess
import sys
import threading
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import empty_image
from backup import Backup
from control import Control, expect, run
from full_cluster import SMALL, FullCluster
from pods import thing
from waiting import DEADLINE, until

NOW = "/apis/machine.keelson.dev/v1alpha1/backups/now/content"


class Writer(threading.Thread):
    """Writes ConfigMaps in order, two of a pair in turn: in every state both of a pair are equal, or the first is one ahead."""

    def __init__(self, c):
        super().__init__(daemon=True)
        self.ending, self.count = False, 0
        self.http = http.client.HTTPSConnection("127.0.0.1", c.port, context=c.tls(), timeout=DEADLINE)

    def run(self):
        while not self.ending:
            self.count += 1
            for name in ("first", "second"):
                self.http.request("PATCH", f"/api/v1/namespaces/default/configmaps/{name}?fieldManager=w&force=true",
                                  json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name},
                                              "data": {"count": str(self.count), "fill": "x" * 20000}}),
                                  {"Content-Type": "application/apply-patch+yaml"})
                r = self.http.getresponse()
                r.read()
                if r.status not in (200, 201):
                    return

    def end(self):
        self.ending = True
        self.join(DEADLINE)


def fetch(c, path=NOW + "?plain=true"):
    status, headers, body = c.request("GET", path)
    expect(status == 200, f"GET {path}: {status} {body[:300]}")
    return body


def discovery_names_the_group(c):
    expect("machine.keelson.dev/v1alpha1" in c.k("api-versions"), "no such group version")
    expect("backups" in c.k("api-resources", "--api-group=machine.keelson.dev"), "no such resource")
    expect("schedule" in c.k("explain", "backup.spec"), "explain knows no schedule")


def without_a_passphrase_only_who_says_plain_gets_one(c):
    out = c.k("get", "--raw", NOW, check=False)
    expect("passphrase" in out and "plain=true" in out, out)


def it_is_one_moment_of_a_cluster_at_work(c):
    for n in range(60):
        c.request("POST", "/api/v1/namespaces/default/configmaps",
                  json.dumps({"metadata": {"name": f"fill-{n}"}, "data": {"fill": str(n) * 30000}}), Content_Type="application/json")
    w, taken = Writer(c), []
    w.start()
    try:
        for _ in range(8):
            written = w.count
            until(lambda: w.count > written, what="the writer")
            taken.append(fetch(c))
    finally:
        w.end()
    for b in map(Backup, taken):
        pair = []
        for name in (b"first", b"second"):
            value = b.values.get(b"/core/configmaps/default/" + name)
            pair.append(int(json.loads(value[0])["data"]["count"]) if value else 0)
        expect(pair[0] - pair[1] in (0, 1), f"the pair {pair} was never there")
        expect(max(v[2] for v in b.values.values()) <= b.revision, "a value is newer than the backup")


def all_that_is_there_is_in_it(c):
    before = c.json("configmaps,secrets,serviceaccounts,clusterroles,namespaces", "-A")["items"]
    path = os.path.join(c.data, "plain.backup")
    with open(path, "w") as f:
        subprocess.run(["kubectl", "--kubeconfig", os.path.join(c.data, "admin.kubeconfig"), "get", "--raw", NOW + "?plain=true"],
                       stdout=f, check=True, timeout=DEADLINE)
    with open(path, "rb") as f:
        b = Backup(f.read())
    uids = {json.loads(v[0]).get("metadata", {}).get("uid") for k, v in b.values.items() if v[0].startswith(b"{")}
    for o in before:
        expect(o["metadata"]["uid"] in uids, f"{o['kind']} {o['metadata']['name']} is missing")
    expect(b.cluster == c.json("namespace", "kube-system")["metadata"]["uid"], "the cluster's id is another one")
    expect(b.compressed and os.path.getsize(path) < len(b.text) / 10, "it is not compressed")


def only_masters_get_one(c):
    c.api.create(thing("ServiceAccount", "reader"))
    c.k("create", "clusterrolebinding", "reader-admin", "--clusterrole=admin", "--serviceaccount=default:reader")
    token = c.api.token("reader")
    status, _, body = c.request("GET", NOW + "?plain=true")
    expect(status == 200, "the administrator gets none")
    out = subprocess.run(["kubectl", "--server", f"https://127.0.0.1:{c.port}", "--insecure-skip-tls-verify", "--token", token,
                          "--kubeconfig", "/dev/null", "get", "--raw", NOW + "?plain=true"], capture_output=True, text=True, timeout=DEADLINE)
    expect("forbidden" in out.stderr.lower(), out.stdout[:100] + out.stderr)


def what_makes_no_sense_is_refused(c):
    def refused(spec, words, name="odd"):
        out = c.k("create", "-f", "-", input=json.dumps({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "Backup",
                                                         "metadata": {"name": name}, "spec": spec}), check=False)
        expect(words in out, f"{spec}: {out}")
    refused({"schedule": "61 * * * *"}, "spec.schedule")
    refused({"keep": 0}, "between 1 and 1000")
    refused({}, "reserved for on-demand backups", name="now")
    expect("not found" in c.k("get", "--raw", NOW.replace("/now/", "/none/"), check=False).lower(), "an absent one has content")


# ---- restoring ----

REVOCATIONS = "revoked after the backup work again"
PASSPHRASE = "a passphrase for tests"


def save(c, name, data):
    path = os.path.join(c.data, name)
    with open(path, "wb") as f:
        f.write(data)
    os.chmod(path, 0o644)
    return path


def configured(c, text):
    return "--config", save(c, f"keelson-{len(text)}.yaml", text.encode())


def refused_start(*options, data=None):
    """What `keelson run` says when it does not start."""
    d = Control(*options)
    try:
        r = subprocess.run([*d.become, d.binary if not data else os.path.join(data, "keelson"), "run", "--data", data or d.data, "--role", "control",
                            "--listen", f"127.0.0.1:{d.port}", *d.options], capture_output=True, text=True, timeout=DEADLINE)
        return r.returncode, r.stdout + r.stderr
    finally:
        d.down()


def same_state(before, after):
    """All of the backup is there as it was, or was changed by the restored cluster since; nothing else is there but what that made."""
    floor = before.revision + 1000 * 1000 * 1000
    bundle = b"/certificates.k8s.io/clustertrustbundles/kubernetes.io:kube-apiserver-serving:"
    for key, value in before.values.items():
        now = after.values.get(key)
        if now is None and key.startswith(bundle):
            # Without its keys, the cluster has a new CA.
            old = json.loads(value[0])["spec"]
            expect(any(json.loads(v[0])["spec"] != old for k, v in after.values.items() if k.startswith(bundle)), f"{key} is missing")
        elif now is None:
            # Only what a cluster drops by itself when nodes and leaders are gone.
            expect(key.startswith((b"/coordination.k8s.io/leases/", b"/core/events/", b"/events", b"!problems/")), f"{key} is missing")
        else:
            expect(now == value or now[2] > floor, f"{key} is another one")
    for key, value in after.values.items():
        expect(key in before.values or value[1] >= floor, f"{key} was not in the backup")


def restored_it_is_the_cluster_of_that_moment(c):
    full = FullCluster(SMALL)
    full.load(c.api)
    w = Writer(c)
    w.start()
    plain = fetch(c)
    w.end()
    before = Backup(plain)
    old = c.json("configmap", "first")["metadata"]
    d = Control("--restore", save(c, "to-restore", plain))
    try:
        d.start()
        now = d.json("configmap", "first")["metadata"]
        same_state(before, Backup(fetch(d)))
        expect(now["uid"] == old["uid"], "the object has another uid")
        expect(REVOCATIONS in Path(d.data, "log").read_text(errors="replace"), "its log does not say that revocations are undone")
        full.check(d.api)
        path = "/api/v1/namespaces/default/configmaps"
        status, _, body = d.request("GET", f"{path}?watch=1&timeoutSeconds=5&resourceVersion={before.revision + 1}")
        expect(status == 410 or b'"code":410' in body, f"a watch from before: {status} {body[:200]}")
        d.api.patch("configmap", "first", {"data": {"restored": "yes"}}, type="strategic")
        expect(int(d.json("configmap", "first")["metadata"]["resourceVersion"]) > before.revision + 10 ** 9, "revisions did not leap")
        d.stop()
        code, out = refused_start("--restore", os.path.join(c.data, "to-restore"), data=d.data)
        expect(code != 0 and "a store already exists" in out, f"{code}: {out}")
        d.options = ()
        d.start()
        expect(d.json("configmap", "first")["data"]["restored"] == "yes", "what was written after the restore is gone")
    finally:
        d.down()


def restore_to_image(c, backup, image, *options, stdin=""):
    return subprocess.run([c.binary, "restore", backup, "--image", image, *options], input=stdin, capture_output=True, text=True, timeout=DEADLINE)


def config_of(image):
    return subprocess.run(["mtype", "-i", f"{image}@@1M", "::keelson.yaml"], capture_output=True, text=True).stdout


def its_passphrase_can_be_given_for_an_image(c, backup):
    image = os.path.join(c.data, "image")
    empty_image.make(image)
    before = os.stat(image).st_mtime_ns
    expect("--passphrase-file" in restore_to_image(c, backup, image).stderr, "no remedy")
    expect("different passphrase" in restore_to_image(c, backup, image, "--passphrase-file", "-", stdin="some other passphrase").stderr, "it was taken")
    expect(os.stat(image).st_mtime_ns == before, "the image has changed")
    restore_to_image(c, backup, image, "--passphrase-file", "-", stdin=f"\ufeff{PASSPHRASE} \r\n\n").check_returncode()
    expect(re.search(f'passphrase: "?{PASSPHRASE}"?$', config_of(image), re.M), config_of(image))


def one_that_exceeds_the_boot_partition_gets_its_own(c):
    image, good = os.path.join(c.data, "image"), fetch(c)
    path = save(c, "large", good)
    empty_image.make(image)
    subprocess.run(["mcopy", "-i", f"{image}@@1M", save(c, "filler", bytes(49_500 << 10)), "::"], check=True)
    size = os.path.getsize(image)
    expect(restore_to_image(c, save(c, "cut", good[:-1]), image).returncode and os.path.getsize(image) == size, "a truncated one was taken")
    for _ in range(2):
        done = restore_to_image(c, path, image)
        expect(not done.returncode and REVOCATIONS in done.stdout, done)
    table = subprocess.run(["/sbin/sfdisk", "--json", image], capture_output=True, text=True, check=True)
    *_, partition = partitions = json.loads(table.stdout)["partitiontable"]["partitions"]
    expect(not table.stderr and len(partitions) == 3 and f"restore: {partition['name']}" in config_of(image), table)
    with open(image, "rb") as f:
        d = Control("--restore", save(c, "partition", os.pread(f.fileno(), partition["size"] * 512, partition["start"] * 512)))
    try:
        d.start()
        same_state(Backup(good), Backup(fetch(d)))
    finally:
        d.down()


def a_sealed_one_brings_the_keys(c):
    s = Control()
    s.options = configured(s, f"backup:\n  passphrase: {PASSPHRASE}\n")
    d = Control()
    try:
        s.start()
        s.k("create", "secret", "generic", "canary", "--from-literal=word=canary-in-the-secret")
        s.api.create(thing("ServiceAccount", "robot"))
        s.k("create", "clusterrolebinding", "robot", "--clusterrole=view", "--serviceaccount=default:robot")
        token = s.api.token("robot")
        until(lambda: "serviceaccounts" in str(s.json("clusterrole", "view")["rules"]), what="the role to be aggregated")
        sealed = fetch(s, NOW)
        b = Backup(sealed)
        expect(b.sealed and any(kind == 3 for kind, _, _ in b.sections), "it is not sealed, or has no keys")
        expect(b"canary" not in sealed and b"PRIVATE" not in sealed and b"configmaps" not in sealed, "something is in the clear")
        expect(b.seal_key(PASSPHRASE.encode(), b"values") and not b.seal_key(b"another passphrase", b"values"), "the passphrase does not fit")
        expect(Backup(fetch(s, NOW + "?plain=true")).values, "plain, when asked for, has no values")
        path = save(s, "sealed", sealed)
        code, out = refused_start("--restore", path)
        expect(code != 0 and "it is encrypted: set backup.passphrase" in out, f"without a passphrase: {code} {out}")
        code, out = refused_start("--restore", path, *configured(s, "backup:\n  passphrase: some other passphrase\n"))
        expect(code != 0 and "different passphrase" in out, f"with another passphrase: {code} {out}")
        s.stop()
        its_passphrase_can_be_given_for_an_image(s, path)
        with open(os.path.join(s.data, "admin.kubeconfig")) as f:
            kubeconfig = f.read().replace(f":{s.port}", f":{d.port}")
        # As on a machine that is told once and starts many times.
        d.options = configured(d, f"backup:\n  passphrase: {PASSPHRASE}\nrestore: {path}\n")
        d.start()
        old = save(d, "old.kubeconfig", kubeconfig.encode())
        out = subprocess.run(["kubectl", "--kubeconfig", old, "get", "secret", "canary", "-o", "jsonpath={.data.word}"],
                             capture_output=True, text=True, timeout=DEADLINE, env=d.kubectl_environment())
        expect(base64.b64decode(out.stdout) == b"canary-in-the-secret", f"the former administrator: {out.stdout}{out.stderr}")
        out = subprocess.run(["kubectl", "--server", f"https://127.0.0.1:{d.port}", "--insecure-skip-tls-verify", "--token", token,
                              "--kubeconfig", "/dev/null", "get", "serviceaccounts"], capture_output=True, text=True, timeout=DEADLINE, env=d.kubectl_environment())
        expect("robot" in out.stdout, f"a token from before: {out.stdout}{out.stderr}")
        d.stop()
        os.unlink(path)
        d.start()
        d.api.get("secret", "canary")
    finally:
        for x in (s, d):
            x.down()


def a_damaged_one_leaves_nothing_behind(c):
    good = fetch(c)
    bad = bytearray(good)
    bad[len(bad) // 2] ^= 4
    for name, data, words in (("flipped", bytes(bad), "corrupt or incomplete"), ("cut", good[:len(good) * 2 // 3], "unexpected end of file"),
                              ("other", b"\x7fELF" * 100, "not a backup file"), ("newer", good[:8] + b"\3\0\0\0\3\0\0\0" + good[16:], "use a newer release")):
        path = save(c, name, data)
        d = Control("--restore", path)
        try:
            r = subprocess.run([*d.become, d.binary, "run", "--data", d.data, "--role", "control", "--listen", f"127.0.0.1:{d.port}", *d.options],
                               capture_output=True, text=True, timeout=DEADLINE)
            expect(r.returncode != 0 and words in r.stderr, f"{name}: {r.returncode} {r.stderr}")
            expect({*os.listdir(os.path.join(d.data, "store")), *os.listdir(os.path.join(d.data, "keys"))} <= {".spare"}, f"{name}: something was left behind")
        finally:
            d.down()


if __name__ == "__main__":
    c = Control()
    c.start()
    run(c, [(f.__name__.replace("_", " "), f) for f in (
        discovery_names_the_group, without_a_passphrase_only_who_says_plain_gets_one, it_is_one_moment_of_a_cluster_at_work,
        all_that_is_there_is_in_it, only_masters_get_one, what_makes_no_sense_is_refused,
        restored_it_is_the_cluster_of_that_moment, a_sealed_one_brings_the_keys, one_that_exceeds_the_boot_partition_gets_its_own,
        a_damaged_one_leaves_nothing_behind)])
