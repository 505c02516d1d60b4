"""What the control plane does on this host: `keelson run --role control`, with real TLS and fsync."""

import ctypes
import os
import shutil
import signal
import socket
import statistics
import subprocess
import time
from pathlib import Path

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BUILD = os.environ.get("BUILD", os.path.join(TOP, "build"))
KEELSON = os.environ.get("KEELSON", os.path.join(BUILD, "keelson"))
IDLE_SECONDS = 10
REPEATS = 3
LIST_1000 = "list:/api/v1/namespaces/default/configmaps?limit=1000"
POD_COUNTS = [int(n) for n in os.environ.get("PODS", "1000 5000 10000").split()]
LIST_5000 = "list:/api/v1/pods?limit=5000"
PROTOBUF_5000 = "protobuf:/api/v1/pods?limit=5000"
WATCH_SHARED = "watch:10000/100"


def dies_with_us():
    ctypes.CDLL(None).prctl(1, signal.SIGTERM)  # PR_SET_PDEATHSIG


def free_port():
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return s.getsockname()[1]


def of_status(pid, field):
    with open(f"/proc/{pid}/status") as f:
        for line in f:
            if line.startswith(field + ":"):
                return int(line.split()[1])
    return 0


def pss_kb(pid):
    with open(f"/proc/{pid}/smaps_rollup") as f:
        return next(int(line.split()[1]) for line in f if line.startswith("Pss:"))


def ticks(pid):
    with open(f"/proc/{pid}/stat") as f:
        fields = f.read().rsplit(")", 1)[1].split()
    return int(fields[11]) + int(fields[12])


class ControlPlane:
    def __init__(self, name, *options, config="", seconds=30, program=None):
        self.program = program or KEELSON
        self.dir = os.path.join(BUILD, f"bench-{name}.{os.getpid()}")
        self.kubeconfig = os.path.join(self.dir, "admin.kubeconfig")
        os.makedirs(self.dir)
        self.port = port = free_port()
        if config:
            options += ("--config", os.path.join(self.dir, "keelson.yaml"))
            with open(options[-1], "w") as f:
                f.write(config)
        self.log = open(os.path.join(BUILD, f"bench-{name}.log"), "w")
        commands = self.commands(port)
        commands[-1] += options
        began = time.monotonic()
        self.processes = [subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log,
                                           preexec_fn=dies_with_us) for words in commands]
        self.process = self.processes[-1]
        while not os.path.exists(self.kubeconfig) or "ok" not in self.kubectl("get", "--raw", "/readyz"):
            if self.process.poll() is not None or time.monotonic() > began + seconds:
                raise RuntimeError(f"the control plane does not start: see {self.log.name}")
            time.sleep(max(0.02, (time.monotonic() - began) / 10))
        self.ready_seconds = time.monotonic() - began
        self.settle()

    def commands(self, port):
        """The last one serves the API."""
        return [[self.program, "run", "--data", self.dir, "--role", "control", "--listen", f"127.0.0.1:{port}"]]

    def settle(self):
        self.kubectl("wait", "--for=create", "namespace/kube-public", "--timeout=20s")
        self.kubectl("-n", "default", "wait", "--for=create", "serviceaccount/default", "--timeout=20s")

    def kubectl(self, *words):
        tool = os.path.join(BUILD, "tools", "kubectl")
        return subprocess.run([tool if os.path.exists(tool) else "kubectl", "--kubeconfig", self.kubeconfig, *words],
                              capture_output=True, text=True, timeout=60, stdin=subprocess.DEVNULL).stdout

    def pids(self):
        out = subprocess.run(["ps", "-o", "pid=", "--ppid", str(self.process.pid)], capture_output=True, text=True)
        return [p.pid for p in self.processes] + [int(p) for p in out.stdout.split()]

    def role_pids(self, role):
        """Empty for upstream."""
        return [pid for pid in self.pids() if Path(f"/proc/{pid}/cmdline").read_bytes().startswith(f"keelson: {role}".encode())]

    def memory_kb(self):
        """Resident, and resident with shared pages counted once."""
        pids = self.pids()
        return sum(of_status(p, "VmRSS") for p in pids), sum(pss_kb(p) for p in pids)

    def idle_cpu(self):
        pids = self.pids()
        before, began = sum(map(ticks, pids)), time.monotonic()
        time.sleep(IDLE_SECONDS)
        used = (sum(map(ticks, pids)) - before) / os.sysconf("SC_CLK_TCK")
        return 100 * used / (time.monotonic() - began)

    def load(self, *rounds, role=None):
        """Figures of each round; the median of those that are given several times. `role` limits the CPU time to its process."""
        pids = ",".join(map(str, self.role_pids(role) if role else self.pids()))
        r = subprocess.run([os.path.join(BUILD, "bench", "api_bench"), self.kubeconfig, pids, *rounds],
                           stdout=subprocess.PIPE, text=True, timeout=900, preexec_fn=dies_with_us)
        lines = [line.split("\t") for line in r.stdout.splitlines()]
        if r.returncode or len(lines) != len(rounds):
            raise RuntimeError(f"api_bench ended with {r.returncode} after {len(lines)} of {len(rounds)} rounds")
        found = {}
        for name, *pairs in lines:
            for key, value in zip(pairs[::2], pairs[1::2]):
                found.setdefault(name, {}).setdefault(key, []).append(float(value))
        return {name: {k: statistics.median(v) for k, v in one.items()} for name, one in found.items()}

    def stop(self):
        for process in reversed(self.processes):
            process.send_signal(signal.SIGTERM)
            try:
                process.wait(20)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        self.log.close()
        shutil.rmtree(self.dir, ignore_errors=True)


def with_config_maps(server):
    c = server("objects")
    try:
        time.sleep(3)
        figures = {"ready_s": c.ready_seconds, "idle_kb": c.memory_kb(), "idle_cpu": c.idle_cpu()}
        sync = "sync:" + os.path.join(BUILD, f"bench-sync.{os.getpid()}")
        once = [sync, "create:1", "create:64", "get:1", "get:64", "patch:64", "apply:64", LIST_1000]
        figures.update(c.load(*once * REPEATS))
        figures["sync"] = figures.pop(sync)
        size = int(figures[LIST_1000]["bytes"])
        figures["encrypt_1000"] = c.load(f"encrypt:{size}")[f"encrypt:{size}"]
    finally:
        c.stop()
    return figures


def with_pods(server, counts, watchers):
    c = server("pods")
    try:
        time.sleep(3)
        figures = {"empty_kb": c.memory_kb()}
        have = 0
        for count in counts:
            # names go on where the last round ended
            figures["pods"] = c.load(f"serial:{have}", f"pods:{count - have}")[f"pods:{count - have}"]
            have = count
            time.sleep(2)
            figures[f"pods_{count}_kb"] = c.memory_kb()
            if count == 1000:
                figures["list_1000_pods"] = c.load(*[LIST_5000] * REPEATS)[LIST_5000]
            if count == 5000:
                figures.update(c.load(*[LIST_5000, PROTOBUF_5000] * REPEATS))
                size = int(figures[LIST_5000]["bytes"])
                figures["encrypt_5000"] = c.load(f"encrypt:{size}")[f"encrypt:{size}"]
        for i, (key, name) in enumerate((("watch", f"watch:{watchers}"), (WATCH_SHARED, WATCH_SHARED))):
            try:
                figures[key] = c.load(f"serial:{1000 * i}", name)[name]
            except RuntimeError:
                if server is ControlPlane:
                    raise
    finally:
        c.stop()
    return figures
