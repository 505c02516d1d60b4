#!/usr/bin/env python3
"""Backup objects: files at once and on schedule, kept, fetched with kubectl, restored by a fresh node, gone with their object."""

import base64
import json
import os
import shutil
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import empty_image
from backup import Backup
from backup_test import PASSPHRASE, configured, fetch, restore_to_image, same_state, save
from control import Control, expect, run
from steps import Skip
from waiting import DEADLINE, until

PATH = "/apis/machine.keelson.dev/v1alpha1/backups"


def create(c, name, **spec):
    c.api.create({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "Backup",
                  "metadata": {"name": name}, "spec": {"plain": True, **spec}})


def status(c, name):
    return c.json("backup", name).get("status", {})


def ready(c, name):
    return until(lambda: (s := status(c, name)).get("phase") == "Ready" and s, what=f"{name} is ready")


def files(c, name=""):
    return sorted(f for f in os.listdir(os.path.join(c.data, "store", "backups")) if f.startswith(name))


def one_is_written_at_once_and_restored_by_a_fresh_node(c):
    for n in range(40):
        c.request("POST", "/api/v1/namespaces/default/configmaps",
                  json.dumps({"metadata": {"name": f"fill-{n}"}, "data": {"fill": str(n) * 40000}}), Content_Type="application/json")
    revision = int(c.json("configmap", "fill-39")["metadata"]["resourceVersion"])
    create(c, "once")
    s = ready(c, "once")
    path = os.path.join(c.data, "fetched")
    with open(path, "w") as f:
        subprocess.run(["kubectl", "--kubeconfig", os.path.join(c.data, "admin.kubeconfig"), "get", "--raw", f"{PATH}/once/content"],
                       stdout=f, check=True, timeout=DEADLINE)
    with open(path, "rb") as f:
        data = f.read()
    b = Backup(data)
    expect(b.revision == s["revision"] >= revision and len(data) == s["sizeBytes"] == s["files"][0]["sizeBytes"], f"{b.revision} {len(data)} {s}")
    expect("once" in (table := c.k("get", "backups")) and "Ready" in table and "Mi" in table, table)
    d = Control("--restore", save(c, "to-restore", data))
    try:
        d.start()
        same_state(b, Backup(fetch(d)))
        expect(d.json("configmap", "fill-7")["data"]["fill"] == "7" * 40000, "an object is another one")
        until(lambda: status(d, "once"), lambda s: s.get("phase") == "Failed" and "does not run again" in s["message"])
        expect(not files(d, "once"), "its name has the new cluster's state")
    finally:
        d.down()


def no_component_was_forbidden_anything_at_the_first_start(c):
    counts = [line for line in c.api.text("/metrics").splitlines() if line.startswith("apiserver_request_total{")]
    expect(any('resource="backups"' in line for line in counts), counts)
    expect(not (forbidden := [line for line in counts if 'code="403"' in line]), forbidden)


def on_schedule_the_newest_are_kept(c):
    create(c, "often", schedule="@every 1s", keep=2)
    seen = {}

    def five():
        seen.update({f["name"]: f["revision"] for f in status(c, "often").get("files", [])})
        return len(seen) >= 5
    until(five, what="five files in turn")
    names = sorted(seen)
    expect([seen[n] for n in names] == sorted(seen.values()), f"later files hold older states: {seen}")
    c.api.patch("backup", "often", {"spec": {"suspend": True}})
    until(lambda: "nextTime" not in (s := status(c, "often")) and s["phase"] == "Ready"  # not still Writing
         and len(s["files"]) == len(files(c, "often")) == 2, what="two are kept")
    kept = files(c, "often")
    older = Backup(fetch(c, f"{PATH}/often/content?file={kept[0]}"))
    expect(older.revision < Backup(fetch(c, f"{PATH}/often/content")).revision, "the newest is not what is given without a name")
    expect(c.request("GET", f"{PATH}/often/content?file=../hard")[0] == 404, "a file that is none of its own")
    create(c, "clock", schedule="@every 1s", keep=2)
    until(lambda: len(files(c, "clock")) >= 2, what="the same schedule to be due twice")
    c.api.delete("backup", "clock")
    until(lambda: not files(c, "clock"), what="its files to be removed")
    expect(files(c, "often") == kept, "suspended, and yet it goes on")


def a_restart_neither_loses_nor_repeats(c):
    before = files(c)
    c.stop()
    with open(os.path.join(c.data, "store", "backups", "unfinished"), "w") as f:
        f.write("cut off by the end of the machine")
    os.chmod(f.name, 0o666)
    c.start()
    create(c, "later")
    ready(c, "later")
    expect(files(c) == sorted([*before, *files(c, "later")]), f"before {before}, now {files(c)}")
    expect(Backup(fetch(c, f"{PATH}/once/content")).values, "an old one cannot be fetched")


def a_file_with_a_future_date_does_not_stop_the_schedule(c):
    directory, ahead = os.path.join(c.data, "store", "backups"), f"often-{time.gmtime().tm_year + 70}0101T000000Z.backup"
    c.stop()
    before = files(c, "often")
    os.rename(os.path.join(directory, before[-1]), os.path.join(directory, ahead))
    c.start()
    c.api.patch("backup", "often", {"spec": {"suspend": False}})
    until(lambda: not {ahead, *before} & set(files(c, "often")), what="new files replace it")
    c.api.patch("backup", "often", {"spec": {"suspend": True}})


def without_a_passphrase_it_says_what_to_do(c):
    create(c, "sealed", plain=False)
    until(lambda: status(c, "sealed").get("phase") == "Failed", what="it failed")
    expect("backup.passphrase" in status(c, "sealed")["message"] and not files(c, "sealed"), status(c, "sealed"))
    until(lambda: "BackupFailed" in c.api.table("events"), what="an event tells")


def keelson(c, *words):
    return subprocess.run([c.binary, *words, "--kubeconfig", os.path.join(c.data, "admin.kubeconfig")], capture_output=True, text=True, timeout=DEADLINE)


def a_schedule_that_cannot_work_says_so_before_it_is_due(c):
    for name, spec, words in (("nightly", {"schedule": "@every 24h"}, "backup.passphrase"), ("never", {"schedule": "0 0 30 2 *", "plain": True}, "five years")):
        code, headers, _ = c.request("POST", PATH, json.dumps({"metadata": {"name": name}, "spec": spec}), Content_Type="application/json")
        expect(code == 201 and words in str(headers), f"{code} {headers}")
        until(lambda: status(c, name), lambda s: s.get("phase") == "Failed" and words in s["message"])
        expect(f"the Backup {name} has failed" in (said := keelson(c, "health").stdout), said)
    c.api.patch("backup", "nightly", {"spec": {"encryptAtRest": True}})
    until(lambda: status(c, "nightly"), lambda s: s["phase"] == "Waiting" and "message" not in s)
    c.api.delete("backup", "nightly", "never")


def take_default(c):
    """Returns what its newest file holds on the disk."""
    before = files(c, "default")
    c.api.patch("backup", "default", {"spec": {"schedule": "@every 1s", "suspend": False, "keep": 1}})
    until(lambda: status(c, "default").get("files"), lambda found: found and f"{found[0]['name']}.sealed" not in before)
    c.api.patch("backup", "default", {"spec": {"suspend": True}})
    until(lambda: "nextTime" not in (s := status(c, "default")) and s["phase"] == "Ready" and len(s["files"]) == len(files(c, "default")) == 1)
    with open(os.path.join(c.data, "store", "backups", files(c, "default")[0]), "rb") as f:
        return f.read()


def restores_in_place(c, downloaded):
    """Without the API, but only beside its key."""
    stored, image = os.path.join(c.data, "store", "backups", files(c, "default")[0]), os.path.join(c.data, "image")
    empty_image.make(image)
    expect("needs keys/backup.key" in restore_to_image(c, shutil.copy(stored, c.data), image).stderr, "a copy was read")
    restore_to_image(c, stored, image).check_returncode()
    with open(downloaded, "rb") as f:
        expect(subprocess.check_output(["mtype", "-i", f"{image}@@1M", "::cluster.backup"]) == f.read(), "its content")


def the_default_is_as_protected_as_the_store(c):
    expect(c.json("backup", "default")["spec"] == {"schedule": "@every 12h", "keep": 5, "encryptAtRest": True, "maxDiskPercent": 10}, "its spec")
    expect(b"KEELBAK1" not in take_default(c), "it is on the disk as it is")
    c.stop()
    c.start()
    path = os.path.join(c.data, "default.backup")
    expect("use --plain" in keelson(c, "backup", "--from", "default", path).stderr and not os.path.exists(path), "clear text without consent")
    keelson(c, "backup", "--from", "default", "--plain", path).check_returncode()
    with open(path, "rb") as f:
        expect(b"/core/configmaps/default/fill-7" in Backup(f.read()).values, "its content")
    expect("configmaps/fill-7" in keelson(c, "objects", "list", "--from", "default").stdout, "its objects cannot be restored")
    c.stop()
    restores_in_place(c, path)
    c.options = configured(c, f"backup: {{passphrase: {PASSPHRASE}}}\n")
    c.start()
    expect(b"KEELBAK1" not in take_default(c), "whoever has the disk and the passphrase can read it")
    expect(Backup(fetch(c, f"{PATH}/default/content")).seal_key(PASSPHRASE.encode(), b"values"), "the passphrase does not fit")


def the_default_stays_deleted(c):
    c.api.delete("backup", "default")
    until(lambda: not files(c, "default"), what="its files are gone")
    c.stop()
    c.start()
    d = Control("--restore", save(c, "without-default", fetch(c)))
    try:
        d.start()
        for node in (c, d):
            create(node, "afterwards")
            ready(node, "afterwards")
            expect(node.request("GET", f"{PATH}/default")[0] == 404, "it is back")
    finally:
        d.down()


def files_stay_within_their_share_of_a_small_disk(c):
    if os.geteuid():
        raise Skip("needs root")
    d = Control()
    directory = os.path.join(d.data, "store", "backups")

    def newest():
        return [f["name"] for f in status(d, "default").get("files", [])]
    try:
        d.start()
        d.stop()
        d.become = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs -o size=300M,uid=65534,mode=700 small "$0" && exec "$@"', directory, *d.become]
        d.start()
        d.api.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "large"}, "data": {"a": base64.b64encode(os.urandom(750_000)).decode()}})
        d.api.patch("backup", "default", {"spec": {"schedule": "@every 1s", "keep": 100, "maxDiskPercent": 1}})
        first = until(newest)[0]
        until(newest, lambda names: first not in names and len(names) <= 4)
        with open(f"/proc/{d.process.pid}/root{directory}/filler", "wb") as f:
            os.posix_fallocate(f.fileno(), 0, 256 << 20)
        until(lambda: status(d, "default"), lambda s: "less than 45 MiB" in s.get("message", "") and s["files"])
    finally:
        d.down()


def the_files_go_with_their_object(c):
    c.api.delete("backup", "often", "sealed")
    until(lambda: not files(c, "often"), what="its files are gone")
    expect(files(c, "once") and files(c, "later"), "others' files are gone too")


if __name__ == "__main__":
    c = Control()
    c.start()
    run(c, [(f.__name__.replace("_", " "), f) for f in (
        one_is_written_at_once_and_restored_by_a_fresh_node, no_component_was_forbidden_anything_at_the_first_start,
        on_schedule_the_newest_are_kept, a_restart_neither_loses_nor_repeats,
        a_file_with_a_future_date_does_not_stop_the_schedule,
        without_a_passphrase_it_says_what_to_do, a_schedule_that_cannot_work_says_so_before_it_is_due, the_files_go_with_their_object,
        the_default_is_as_protected_as_the_store, the_default_stays_deleted, files_stay_within_their_share_of_a_small_disk)])
