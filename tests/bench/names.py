"""Cluster DNS beside unbound, dnsmasq and, if it is on the PATH, CoreDNS, by dnsperf. Each server has one
processor and dnsperf another. The others answer from their caches, as a cache on a node would."""

import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import cluster  # noqa: E402
import host_node  # noqa: E402
import hosts  # noqa: E402
import name_servers  # noqa: E402

OURS = "10.96.0.10"
SERVICES = 200
SECONDS = 3
STEADY_RATE = 10000
CPUS = sorted(os.sched_getaffinity(0))


def cpu_seconds(pid: int) -> float:
    with open(f"/proc/{pid}/stat") as f:
        return sum(map(int, f.read().rsplit(")", 1)[1].split()[11:13])) / os.sysconf("SC_CLK_TCK")


def measure(address: str, pid: int, questions: str) -> dict[str, float]:
    def dnsperf(*words: object) -> str:
        return subprocess.run(["taskset", "-c", str(CPUS[-1]), "dnsperf", "-s", address, "-d", questions, *map(str, words)],
                              capture_output=True, text=True, check=True).stdout
    cluster.retry(lambda: socket.create_connection((address, 53)).close(), 30, 0.05)
    subprocess.run(["taskset", "-apc", str(CPUS[0]), str(pid)], check=True, capture_output=True)
    dnsperf("-n", 1, "-q", 20)
    before = cpu_seconds(pid)
    said = dnsperf("-l", SECONDS)
    spent = cpu_seconds(pid) - before
    answered = sum(map(int, re.findall(r"(?:NOERROR|NXDOMAIN) (\d+)", said)))
    times = sorted(map(float, re.findall(r"^> .* ([\d.]+)$", dnsperf("-l", 1, "-Q", STEADY_RATE, "-v"), re.M)))
    return {"rate": answered / SECONDS, "core": answered / spent, "p99_ms": 1000 * times[len(times) * 99 // 100]}


def peer(name: str, address: str, directory: str) -> subprocess.Popen[bytes]:
    if name == "unbound":
        return name_servers.unbound(directory, address, f'cache-min-ttl: 60\nforward-zone:\nname: "."\nforward-addr: {OURS}')
    with open(f"{directory}/{name}.conf", "w") as f:
        f.write(f".:53 {{\nbind {address}\ncache {{\nsuccess 9984 60 60\ndenial 9984 60 60\n}}\nforward . {OURS}\n}}\n"
                if name == "coredns" else
                f"listen-address={address}\nbind-interfaces\nno-resolv\nno-hosts\nserver={OURS}\ncache-size=10000\n"
                "min-cache-ttl=60\nuser=root\npid-file=\n")
    words = ["-quiet", "-conf"] if name == "coredns" else ["-k", "-C"]
    return subprocess.Popen(["taskset", "-c", str(CPUS[0]), name, *words, f.name], preexec_fn=hosts.die_with_parent)


def measure_all(node: host_node.HostNode, directory: str) -> dict[str, dict[str, float]]:
    node.start()
    with open(f"{directory}/services", "w") as f:
        json.dump({"apiVersion": "v1", "kind": "List", "items": [
            {"apiVersion": "v1", "kind": "Service", "metadata": {"name": f"s{i}"}, "spec": {"ports": [{"port": 80}]}}
            for i in range(SERVICES)]}, f)
    node.k("create", "--validate=false", "-f", f.name)
    with open(f"{directory}/questions", "w") as f:  # what a pod's search for "NAME.default" asks
        f.writelines(f"s{i}.default.{search}.cluster.local {kind}\n"
                     for i in range(SERVICES) for search in ("default.svc", "svc") for kind in ("A", "AAAA"))
    found = {"ours": measure(OURS, node.roles()["dns"], f.name)}
    for number, name in enumerate(filter(shutil.which, ("unbound", "dnsmasq", "coredns")), 2):
        server = peer(name, f"127.0.0.{number}", directory)
        try:
            found[name] = measure(f"127.0.0.{number}", server.pid, f.name)
        finally:
            server.kill()
            server.wait()
    return found


def rows(table: Any) -> None:
    found = json.loads(subprocess.run([sys.executable, __file__], stdout=subprocess.PIPE, check=True).stdout)
    ours = found.pop("ours")
    table.title(f"**Cluster DNS** in this run; p99 at {STEADY_RATE:,} queries a second")
    for name, theirs in found.items():
        texts = (f"{r['rate']:,.0f} /s, {r['core']:,.0f} a CPU second, p99 {r['p99_ms']:.2f} ms" for r in (ours, theirs))
        table.beside(f"beside {name}", *texts, ours["core"] / theirs["core"])


if __name__ == "__main__":
    host_node.enter_namespace()
    bench_node = host_node.HostNode()
    try:
        with tempfile.TemporaryDirectory() as scratch:
            print(json.dumps(measure_all(bench_node, scratch)))
    finally:
        bench_node.stop()
        shutil.rmtree(bench_node.data, ignore_errors=True)
