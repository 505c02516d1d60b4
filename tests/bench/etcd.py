"""Three replicas of the store beside three members of Debian's etcd: same client, same API, same disk, the
rounds of one and the other in turn. etcd's members speak in plain, ours over TLS."""

import os
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time

import host

sys.path[:0] = [os.path.join(host.TOP, "tests", "lib"), os.path.join(host.TOP, "tests", "cluster", "store")]
import replicas_test as replicas  # noqa: E402
from waiting import until  # noqa: E402

REPEATS = int(os.environ.get("REPEATS", "3"))
KEYS = int(os.environ.get("KEYS", "1000000"))
WATCHERS = (10000, 100000)
KILLS = 5
STEPS = os.environ.get("STEPS", "load watch kill keys").split()
ROUNDS = ["put:1", "put:64", "put:1000", "get:1", "get:64", "get:1000", "local:64", "local:1000", "range:10000"]
NAMES = ("a", "b", "c")


def place(i):
    """An address of its own for each of three."""
    return f"127.0.0.{i + 1}:{host.free_port()}"


def etcd_binary():
    path = os.path.join(host.BUILD, "tools", "etcd")
    if not os.path.exists(path):
        tmp = path + "-tmp"
        subprocess.run([os.path.join(host.TOP, "image/inputs/apt"), "deb", "etcd-server", tmp], check=True)
        shutil.copy(os.path.join(tmp, "usr", "bin", "etcd"), path)
        shutil.rmtree(tmp)
    return path


class Etcd:
    """Three members; each is one process."""

    def __init__(self, directory):
        self.binary, self.dir = etcd_binary(), os.path.join(directory, "etcd")
        os.makedirs(self.dir)
        self.clients, self.peers = [place(i) for i in range(3)], [place(i) for i in range(3)]
        self.log = open(os.path.join(host.BUILD, "bench-etcd.log"), "w")
        self.members = [None] * 3
        for i in range(3):
            self.start(i)

    def start(self, i):
        client, peer = f"http://{self.clients[i]}", f"http://{self.peers[i]}"
        self.members[i] = subprocess.Popen(
            [self.binary, "--name", NAMES[i], "--data-dir", os.path.join(self.dir, NAMES[i]), "--log-level", "error",
             "--listen-client-urls", client, "--advertise-client-urls", client,
             "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
             "--initial-cluster", ",".join(f"{n}=http://{p}" for n, p in zip(NAMES, self.peers))],
            stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log, preexec_fn=host.dies_with_us)

    def pids(self, i):
        return {"etcd": self.members[i].pid}

    def killed(self, i):
        self.members[i].wait(20)

    def stop(self):
        for m in self.members:
            m.send_signal(signal.SIGTERM)
        for m in self.members:
            m.wait(20)
        self.log.close()

    @staticmethod
    def version():
        out = subprocess.run([etcd_binary(), "--version"], capture_output=True, text=True).stdout
        return out.splitlines()[0].split(": ")[1]


class Ours:
    """Three whole control planes, joined by token; the role `control` is the one that holds the store."""

    def __init__(self, directory):
        tempfile.tempdir = directory
        self.clients, self.nodes = [place(i) for i in range(3)], replicas.Nodes()
        first = self.add(0)
        first.api.create(replicas.SECRET)
        for i in (1, 2):
            self.add(i, "--join", f"127.0.0.1:{first.port}", "--token", replicas.TOKEN, "--join-role", "control-plane")
            until(lambda: replicas.role(first, NAMES[i]) == "Voter", what="it votes")

    def add(self, i, *more):
        n = self.nodes.add(NAMES[i], "--etcd-listen", self.clients[i], *more)
        n.options = ("--peer-listen", place(i), *n.options[2:])
        n.start()
        return n

    def start(self, i):
        self.nodes.all[NAMES[i]].start()

    def pids(self, i):
        n = self.nodes.all[NAMES[i]]
        return {"init": n.process.pid, **n.roles()}

    def killed(self, i):
        n = self.nodes.all[NAMES[i]]
        n.process.wait(20)
        n.process = None

    def stop(self):
        self.nodes.stop()


def load(cluster, *rounds, without=None, errors=None):
    """Figures by round."""
    at = ",".join(c for i, c in enumerate(cluster.clients) if i != without)
    r = subprocess.run([os.path.join(host.BUILD, "bench", "etcd_bench"), at, *rounds], stdout=subprocess.PIPE, text=True,
                       preexec_fn=host.dies_with_us, stdin=subprocess.DEVNULL, stderr=errors)
    if r.returncode:
        raise RuntimeError(f"etcd_bench {' '.join(rounds)} ended with {r.returncode}")
    return {name: dict(zip(pairs[::2], map(float, pairs[1::2])))
            for name, *pairs in (line.split("\t") for line in r.stdout.splitlines())}


def leader(cluster):
    end = time.monotonic() + 30
    while True:
        try:
            return int(load(cluster, "leader:0", errors=subprocess.DEVNULL)["leader:0"]["at"])
        except RuntimeError:
            if time.monotonic() > end:
                raise
            time.sleep(0.3)


def cpu(cluster):
    return sum(host.ticks(p) for i in range(3) for p in cluster.pids(i).values()) / os.sysconf("SC_CLK_TCK")


def memory(cluster, role=None):
    """MB that are the processes' own (anonymous), and all that is resident; of the leader's member."""
    pids = cluster.pids(leader(cluster))
    pids = [p for name, p in pids.items() if role in (None, name)]
    return [sum(host.of_status(p, field) for p in pids) / 1024 for field in ("RssAnon", "VmRSS")]


def median_of(runs):
    return {k: statistics.median(r[k] for r in runs) for k in runs[0]}


def rates(t, both):
    found = {}
    for c in both:
        load(c, "fill:10000")
    for _ in range(REPEATS):
        for name in ROUNDS:
            for c in both:
                before = cpu(c)
                figures = load(c, name)[name]
                figures["cpu_us"] = (cpu(c) - before) / figures["count"] * 1e6
                found.setdefault((name, c), []).append(figures)
    titles = {"put": "put 256 bytes, clients: ", "get": "get, linearizable, clients: ", "local": "get, serializable, clients: ",
              "range": "range, keys: "}
    for name in ROUNDS:
        kind, n = name.split(":")
        figures = [median_of(found[name, c]) for c in both]
        texts = [f"{f['rate']:,.0f} /s, p50 {f['p50_ms']:.2f} ms, p99 {f['p99_ms']:.2f} ms, CPU {f['cpu_us']:,.0f} us"
                 for f in figures]
        t.beside(f"{titles[kind]}{int(n):,}", *texts, figures[0]["rate"] / figures[1]["rate"])


class Watching:
    """A client that opens watchers and keeps them while it is asked to."""

    def __init__(self, cluster, *rounds):
        words = [w for r in rounds for w in (r, "pause:0")]
        self.process = subprocess.Popen([os.path.join(host.BUILD, "bench", "etcd_bench"), ",".join(cluster.clients), *words],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                        preexec_fn=host.dies_with_us)

    def figures(self):
        _, *pairs = self.process.stdout.readline().rstrip("\n").split("\t")
        return dict(zip(pairs[::2], map(float, pairs[1::2])))

    def go_on(self):
        self.process.stdin.write("\n")
        self.process.stdin.flush()
        self.process.stdout.readline()

    def stop(self):
        self.process.kill()
        self.process.wait()


def watchers(t, both):
    told, each = {c: [] for c in both}, {}
    for c in both:
        w, used = Watching(c, *[f"watch:{n}" for n in WATCHERS]), []
        for _ in WATCHERS:
            told[c].append(w.figures())
            time.sleep(1)
            used.append(sum(host.of_status(p, "RssAnon") for i in range(3) for p in c.pids(i).values()) * 1024)
            w.go_on()
        w.stop()
        each[c] = (used[1] - used[0]) / (WATCHERS[1] - WATCHERS[0])
    for i, n in enumerate(WATCHERS):
        f = [told[c][i] for c in both]
        texts = [f"p50 {x['p50_ms']:.1f} ms, the last {x['last_ms']:.1f} ms" for x in f]
        t.beside(f"one change to {n:,} watchers", *texts, f[1]["last_ms"] / f[0]["last_ms"])
    t.beside("memory a watcher", *[f"{each[c]:,.0f} bytes" for c in both], each[both[1]] / each[both[0]])


def kills(t, both):
    took = {c: [] for c in both}
    for _ in range(KILLS):
        for c in both:
            i = leader(c)
            name = "kill:" + "+".join(str(p) for p in c.pids(i).values())
            took[c].append(load(c, name, without=i)[name]["ms"])
            c.killed(i)
            c.start(i)
            leader(c)
            time.sleep(1)
    texts = [f"{statistics.median(took[c]):,.0f} ms (longest of {KILLS}: {max(took[c]):,.0f})" for c in both]
    t.beside("leader killed to next write", *texts, statistics.median(took[both[1]]) / statistics.median(took[both[0]]))


def keys(t, both):
    before = [memory(c) for c in both]
    figures = [load(c, f"fill:{KEYS}")[f"fill:{KEYS}"] for c in both]
    time.sleep(5)
    after = [memory(c) for c in both]
    control = memory(both[0], "control")
    t.beside(f"putting {KEYS:,} new keys, 256 clients", *[f"{f['rate']:,.0f} /s, p99 {f['p99_ms']:.1f} ms" for f in figures],
             figures[0]["rate"] / figures[1]["rate"])
    texts = [f"{m[0]:,.0f} MB, with file pages {m[1]:,.0f} MB" for m in after]
    t.beside(f"memory of one member at {KEYS:,} keys (ours: with the API server and all)", *texts, after[1][1] / after[0][1])
    t.beside("the same, empty", *[f"{m[0]:,.0f} MB, with file pages {m[1]:,.0f} MB" for m in before], before[1][1] / before[0][1])
    t.beside("the role that holds the store alone", f"{control[0]:,.0f} MB, with file pages {control[1]:,.0f} MB", "", None)


def rows(t):
    t.title(f"**Three replicas beside etcd {Etcd.version()}** (in the column of upstream), same run; medians of {REPEATS}")
    directory = tempfile.mkdtemp(prefix="bench-etcd-", dir=host.BUILD)
    os.chmod(directory, 0o755)
    both = []
    try:
        both = [Ours(directory), Etcd(directory)]
        leader(both[1])
        for name, fn in (("load", rates), ("watch", watchers), ("kill", kills), ("keys", keys)):
            if name in STEPS:
                print(f"etcd: {name} ...", file=sys.stderr, flush=True)
                fn(t, both)
    finally:
        for c in both:
            c.stop()
        shutil.rmtree(directory, ignore_errors=True)
