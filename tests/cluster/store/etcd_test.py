#!/usr/bin/env python3
"""etcd's v3 API over our store, driven by etcd's own client, Debian's etcdctl."""

import json
import os
import subprocess
import sys

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
import cluster  # noqa: E402
from control import KEELSON, Control, expect, run  # noqa: E402
from etcd import find_tool  # noqa: E402
from waiting import DEADLINE, retry  # noqa: E402

PORT = cluster.free_port()
ETCDCTL = find_tool("etcdctl", "etcd-client")


def argv(*words):
    return [ETCDCTL, "--endpoints", f"127.0.0.1:{PORT}", f"--dial-timeout={DEADLINE}s", f"--command-timeout={DEADLINE}s", *words]


def e(*words, input=None, check=True):
    """etcdctl's output; without check with its errors."""
    r = subprocess.run(argv(*words), input=input, capture_output=True, text=True, timeout=DEADLINE,
                       env={**os.environ, "ETCDCTL_API": "3"})
    if check and r.returncode:
        raise AssertionError(f"{words}: {r.stdout}{r.stderr}")
    return r.stdout if check else r.stdout + r.stderr


def j(*words, **more):
    return json.loads(e(*words, "-w", "json", **more))


def same(have, want, what):
    expect(have == want, f"{what}: have {have!r}, want {want!r}")


def put_and_get(c):
    same(e("put", "a", "1"), "OK\n", "put")
    same(e("get", "a"), "a\n1\n", "get")
    same(e("put", "a", "2", "--prev-kv"), "OK\na\n1\n", "put with the previous value")
    first = j("get", "a")["kvs"][0]
    same(first["version"], 2, "version")
    expect(first["mod_revision"] > first["create_revision"], "revisions")
    same(e("put", "a", "--ignore-value", check=True), "OK\n", "put that keeps the value")
    same(j("get", "a")["kvs"][0]["version"], 3, "version after it")
    same(e("get", "a", "--rev", str(first["create_revision"])), "a\n1\n", "get of the past")
    expect("future revision" in e("get", "a", "--rev", "99999999", check=False), "get of the future")
    expect("key not found" in e("put", "none", "--ignore-value", check=False), "ignore-value of nothing")
    big = "x" * 1000000
    e("put", "big", input=big)
    same(e("get", "big", "--print-value-only").rstrip("\n"), big, "a value of 1 MB")


def ranges(c):
    e("put", "r/000", "v0")
    e("txn", input="\n" + "".join(f"put r/{i:03} v{i % 7}\n" for i in range(1, 50)) + "\n\n")
    same(e("get", "r/010", "r/013", "--print-value-only").split(), ["v3", "v4", "v5"], "a range")
    same(len(j("get", "r/", "--prefix")["kvs"]), 50, "a prefix")
    r = j("get", "r/", "--prefix", "--limit", "5")
    same((len(r["kvs"]), r["count"], r["more"]), (5, 50, True), "a limit")
    same(e("get", "r/", "--prefix", "--count-only", "--write-out=fields").split('"Count" : ')[1].strip(), "50", "count")
    same(e("get", "r/", "--prefix", "--keys-only", "--limit", "2").split(), ["r/000", "r/001"], "keys only")
    same(e("get", "r/", "--prefix", "--order", "DESCEND", "--limit", "1").split(), ["r/049", "v0"], "descending")
    same(e("get", "r/", "--prefix", "--sort-by", "VALUE", "--order", "DESCEND", "--limit", "1").split()[1], "v6",
         "by value")
    same(e("get", "r/", "--prefix", "--sort-by", "MODIFY", "--limit", "1").split(), ["r/000", "v0"], "by revision")
    same(e("get", "r/048", "--from-key", "--print-value-only", "--consistency", "s").split(), ["v6", "v0"], "from a key")


def deletes(c):
    r = e("del", "r/01", "--prefix", "--prev-kv").split()
    same((r[0], r[1], r[2], len(r)), ("10", "r/010", "v3", 21), "deleted with previous values")
    same(e("del", "r/010"), "0\n", "deleted again")
    before = j("get", "x")["header"]["revision"]
    same(e("del", "r/", "--prefix"), "40\n", "the rest")
    expect(j("get", "x")["header"]["revision"] > before, "a deletion makes a revision")
    same(len(j("get", "r/", "--prefix", "--rev", str(before))["kvs"]), 40, "what was there before")
    same(e("get", "r/", "--prefix"), "", "nothing left")


def transactions(c):
    e("put", "t1", "one")
    e("put", "t2", "two")
    r = e("txn", input='value("t1") = "one"\nversion("none") = "0"\n\nput t1 changed\nget t1\ndel t2\nget t2\n\nget none\n\n')
    same(r.split(), ["SUCCESS", "OK", "t1", "changed", "1"], "the way of success")
    r = e("txn", input='value("t1") = "one"\n\nput t1 wrong\n\nput t3 three\nget t1\nget t3\n\n')
    same(r.split(), ["FAILURE", "OK", "t1", "changed", "t3", "three"], "the way of failure, which writes")
    r = e("txn", input='mod("t1") > "1"\ncreate("t3") < "99999999"\n\nget t3\n\n\n')
    same(r.split(), ["SUCCESS", "t3", "three"], "reading only")
    expect("duplicate key" in e("txn", input='\nput k 1\nput k 2\n\n\n', check=False), "a key put twice")


class Watch:
    """etcdctl watch in the background; lines of what it prints."""

    def __init__(self, *words, input=None):
        self.process = subprocess.Popen(argv("watch", *words), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, text=True)
        if input:
            self.process.stdin.write(input)
            self.process.stdin.flush()
        os.set_blocking(self.process.stdout.fileno(), False)
        self.text = ""

    def lines(self, count):
        def read():
            while self.text.count("\n") < count and (more := os.read(self.process.stdout.fileno(), 1 << 20)):
                self.text += more.decode()
        retry(read, errors=(BlockingIOError,))
        return self.text.split("\n")[:-1]

    def stop(self):
        self.process.kill()
        self.process.wait()


def live_watch(words):
    """Returns once the server has the watch: it responds to the requests of a stream in order."""
    w = Watch("-i", input=f"watch {words}\nprogress\n")
    if "progress notify" not in "".join(w.lines(1)):
        w.stop()
        raise AssertionError(f"the watch does not start: {w.text}")
    w.text = w.text.split("\n", 1)[1]
    return w


def watches(c):
    w = live_watch("w/ --prefix --prev-kv")
    try:
        e("put", "w/1", "a")
        e("put", "w", "not in the range")
        e("put", "w0", "nor this")
        e("put", "w/1", "b")
        e("del", "w/1")
        w.lines(13)
        text = " ".join(w.text.split())
        same(text, "PUT w/1 a PUT w/1 a w/1 b DELETE w/1 b w/1", "what was watched")
    finally:
        w.stop()


def watches_of_the_past(c):
    start = j("get", "x")["header"]["revision"] + 1
    for i in range(700):
        if i % 70 == 0:
            e("txn", input="\n" + "".join(f"put p/{i + k:03} {i}\n" for k in range(70)) + "\n\n")
    w = Watch("p/", "--prefix", "--rev", str(start))
    try:
        lines = w.lines(2100)
        same(lines[1::3], [f"p/{i:03}" for i in range(700)], "all of the past, in order")
        e("put", "p/999", "live")
        same(w.lines(2103)[-2:], ["p/999", "live"], "and then live")
    finally:
        w.stop()
    w = Watch("-i", input="watch --progress-notify m/\nwatch n/ --prefix\nwatch m/\nprogress\n")
    try:
        w.lines(1)  # the progress notification: the server has all three
        e("put", "m/", "1")
        e("put", "n/1", "2")
        w.lines(10)
        same(w.text.count("PUT"), 3, f"three watches on one stream: {w.text}")
        expect("progress notify" in w.text, f"progress is told: {w.text}")
    finally:
        w.stop()


def many_events_to_a_slow_reader(c):
    """A client that does not read holds up neither the server nor others, and misses nothing."""
    w = live_watch("s/ --prefix")
    try:
        os.kill(w.process.pid, 19)
        value = "x" * 40000  # more than connections buffer, less than is kept of the past
        for i in range(60):
            e("put", f"s/{i:02}", input=value)
        os.kill(w.process.pid, 18)
        lines = w.lines(3 * 60)
        same(lines[1::3], [f"s/{i:02}" for i in range(60)], "all events")
    finally:
        w.stop()


def a_large_event_reaches_many_watchers(c):
    """Together they need more than one turn of the loop may encode."""
    w = live_watch("large" + "\nwatch large" * 7)
    try:
        for value in ("x" * 600_000, "y"):
            e("put", "large", input=value)
        lines = w.lines(7 + 3 * 16)  # with the other watchers' progress notifications
        same((lines.count("x" * 600_000), lines.count("y")), (8, 8), "each event once for each watcher")
        e("del", "large")
    finally:
        w.stop()


def compaction(c):
    first = int(e("put", "c", "1", "-w", "json").split('"revision":')[1].split(",")[0])
    e("put", "c", "2")
    last = int(e("put", "c", "3", "-w", "json").split('"revision":')[1].split(",")[0])
    same(e("get", "c", "--rev", str(first), "--print-value-only"), "1\n", "before it")
    expect("compacted revision" in e("compact", str(last)), "compacted")
    expect("has been compacted" in e("get", "c", "--rev", str(first), check=False), "get behind it")
    expect("has been compacted" in e("get", "c", "--rev", str(last - 1), check=False), "get just behind it")
    same(e("get", "c", "--rev", str(last), "--print-value-only"), "3\n", "get at it")
    expect("has been compacted" in e("compact", str(first), check=False), "compacted again")
    expect("future revision" in e("compact", "99999999", check=False), "compacted ahead")
    w = Watch("c", "--rev", str(first))
    try:
        expect("compacted" in " ".join(w.lines(1)), f"a watch behind it: {w.text}")
    finally:
        w.stop()


def leases(c):
    """Of two leases, the older one is kept alive. When the other has expired, it has outlived its TTL."""
    w = live_watch("l/ --prefix")
    kept = e("lease", "grant", "10").split()[1]
    keep = subprocess.Popen(argv("lease", "keep-alive", kept), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        e("txn", input=f"\nput l/kept v --lease={kept}\nput l/detached v --lease={kept}\n\n\n")
        e("put", "l/detached", "without")
        expect(kept in e("lease", "list"), "listed")
        text = e("lease", "timetolive", kept, "--keys")
        expect("granted with TTL(10s)" in text and "l/kept" in text and "l/detached" not in text, f"its keys: {text}")
        lease = e("lease", "grant", "10").split()[1]
        e("txn", input="\n" + "".join(f"put l/{n} v --lease={lease}\n" for n in (1, 2, 3)) + "\n\n")
        e("lease", "keep-alive", "--once", lease)
        e("put", "l/3", "without")
        puts = 7 * 3  # lines
        same([x for x in w.lines(puts + 6)[puts:] if x], ["DELETE", "l/1", "DELETE", "l/2"], "expired")
        same(e("get", "l/", "--prefix", "--keys-only").split(), ["l/3", "l/detached", "l/kept"], "the other keys")
        e("lease", "revoke", kept)
    finally:
        keep.kill()
        keep.wait()
        w.stop()
    expect("already expired" in e("lease", "timetolive", lease), "time to live of none")
    lease = e("lease", "grant", "600").split()[1]
    for i in range(20):
        e("txn", input="\n" + "".join(f"put many/{i:02}{k:03} v --lease={lease}\n" for k in range(100)) + "\n\n")
    same(len(e("get", "many/", "--prefix", "--keys-only").split()), 2000, "many keys on one lease")
    e("lease", "revoke", lease)
    same(e("get", "many/", "--prefix"), "", "revoked")
    expect("lease not found" in e("put", "l/4", "v", f"--lease={lease}", check=False), "a put with a lease that is gone")
    expect("lease not found" in e("lease", "revoke", lease, check=False), "revoked again")


def administration(c):
    table = j("endpoint", "status")[0]["Status"]
    same(table["leader"], table["header"]["member_id"], "leader")
    expect(table["dbSize"] > 0 and table["raftTerm"] > 0, "status")
    members = j("member", "list")["members"]
    same((len(members), members[0]["clientURLs"]), (1, [f"http://127.0.0.1:{PORT}"]), "members")
    expect("is healthy" in e("endpoint", "health", check=False), "health")
    same(e("alarm", "list"), "", "alarms")
    expect("Finished" in e("defrag"), "defragment")
    hashes = [j("endpoint", "hashkv")[0]["HashKV"]["hash"] for _ in range(2)]
    e("put", "h", "1")
    expect(hashes[0] == hashes[1] != j("endpoint", "hashkv")[0]["HashKV"]["hash"], "hash of the keys")
    expect("backups through the Kubernetes API" in e("snapshot", "save", os.path.join(c.data, "db"), check=False), "snapshot")
    expect("joining a node" in e("member", "add", "x", "--peer-urls=http://127.0.0.1:1", check=False), "member add")
    expect("member not found" in e("member", "remove", "1234", check=False), "member remove")
    expect("not found" in e("member", "promote", "1234", check=False), "member promote")
    expect("unknown service" in e("role", "list", check=False), "what is not there is said not to be")


def apart(c):
    """What etcd's clients see and delete is theirs, not the API server's."""
    e("put", "mine", "1")
    e("del", "", "--from-key")
    same(e("get", "", "--from-key"), "", "all keys deleted")
    expect("default" in c.k("get", "namespaces"), "the API server's objects are there")


def restart(c):
    e("put", "kept", "over a restart")
    lease = e("lease", "grant", "600").split()[1]
    e("put", "k2", "v", f"--lease={lease}")
    c.stop()
    c.start()
    same(e("get", "kept", "--print-value-only"), "over a restart\n", "after a restart")
    expect("k2" in e("lease", "timetolive", lease, "--keys"), "a lease with its key, too")


def refused(c):
    for bad in ("0.0.0.0:2379", "192.0.2.1:2379", "127.0.0.1", "127.0.0.1:0"):
        r = subprocess.run([KEELSON, "run", "--data", os.path.join(c.data, "none"), "--role", "control",
                            "--etcd-listen", bad], capture_output=True, text=True, timeout=DEADLINE)
        same((r.returncode, "--etcd-listen" in r.stderr), (2, True), f"--etcd-listen {bad}")


c = Control("--etcd-listen", f"127.0.0.1:{PORT}")
c.start()
run(c, [(f.__name__, f) for f in (put_and_get, ranges, deletes, transactions, watches,
                                      watches_of_the_past, many_events_to_a_slow_reader, a_large_event_reaches_many_watchers, compaction, leases,
                                      administration, apart, restart, refused)])
