"""How soon a pod whose image is present runs, alone and among 100, and what 500 idle pods cost the node's
roles: on a host made of namespaces, and in QEMU. `pod_starts.py host|qemu` prints the rows of one."""
import json
import os
import queue
import subprocess
import sys
import threading
import time
from typing import Any, Callable

import node

import hosts  # node has put tests/lib on the path
import pods
from guest import Guest

PODS = "/api/v1/namespaces/default/pods"
CONFIG = {"max_pods": 510, "node_cidr_mask_size": 23}
AT_ONCE, IDLE_PODS, IDLE_SECONDS = 100, int(os.environ.get("IDLE_PODS", "500")), 60  # some work comes once a minute
# A line for each of the processes $all that is ours: name, proportional KB, nanoseconds of CPU.
LOOK = """for p in $all; do read -r name <$p/comm || continue
case $name in sleep | sh | sort | unshare | kworker*) continue ;; esac; [ -e $p/exe ] || continue
while read -r key kb rest; do [ $key != Pss: ] || break; done <$p/smaps_rollup
ns=0; for t in $p/task/*; do read -r own rest <$t/schedstat; ns=$((ns + own)); done
echo $name $kb $ns; done 2>/dev/null | sort"""  # in one piece: the roles carry it


class Starter:
    def __init__(self, kubeconfig: str, image: str) -> None:
        self.kubeconfig, self.image, self.made = kubeconfig, image, 0
        self.api = self.connect()
        self.running: queue.Queue[tuple[str, float]] = queue.Queue()
        threading.Thread(target=self.watch, daemon=True).start()

    def connect(self) -> Any:
        api: Any = node.Api(self.kubeconfig)
        pods.until(lambda: api.ask("GET", "/readyz")[0], lambda status: status == 200)
        api.connection.sock.settimeout(900)
        return api

    def watch(self) -> None:
        c = self.connect().connection
        c.request("GET", PODS + "?watch=1&fieldSelector=status.phase%3DRunning")
        for line in c.getresponse():
            self.running.put((json.loads(line)["object"]["metadata"]["name"], time.monotonic()))

    def start(self, count: int) -> list[float]:
        """Milliseconds from the request for each until a watch says that it runs."""
        asked, took = {}, []
        for self.made in range(self.made + 1, self.made + count + 1):
            name = f"p{self.made}"
            asked[name] = time.monotonic()
            pod = pods.pod(name, container={"image": self.image, "command": ["sleep", "100000"]}, nodeName="")
            status, text = self.api.ask("POST", PODS, json.dumps(pod))
            if status != 201:
                raise RuntimeError(f"pod {name}: {status} {text}")
        while asked:
            name, at = self.running.get(timeout=200)
            if name in asked:
                took.append((at - asked.pop(name)) * 1000)
        return took


def spread(what: str, times: list[float]) -> None:
    times.sort()
    print(f"{what}\tp50 {times[len(times) // 2]:,.0f} ms, p99 {times[(len(times) * 99 - 1) // 100]:,.0f} ms", flush=True)


def totals(look: Callable[[], str]) -> dict[str, tuple[int, int]]:
    found: dict[str, tuple[int, int]] = {}
    for name, kb, ns in (line.rsplit(" ", 2) for line in look().splitlines()):
        old = found.get(name, (0, 0))
        found[name] = (old[0] + int(kb), old[1] + int(ns))
    return found


def measure(s: Starter, look: Callable[[], str], alone: int) -> None:
    s.start(1)
    empty = sum(kb for kb, _ in totals(look).values())
    spread(f"create to Running, {alone} pods one by one", [s.start(1)[0] for _ in range(alone)])
    spread(f"{AT_ONCE} at once", s.start(AT_ONCE))
    while s.made < IDLE_PODS:
        s.start(min(20, IDLE_PODS - s.made))
    time.sleep(5)
    began, before = time.monotonic(), totals(look)
    time.sleep(IDLE_SECONDS)
    passed, after = time.monotonic() - began, totals(look)
    cpu = {name: (ns - before[name][1]) / passed / 1e7 for name, (_, ns) in after.items() if name in before}
    busiest = ", ".join(f"{name} {cpu[name]:.2f}" for name in sorted(cpu, key=lambda n: -cpu[n])[:3])
    memory = sum(kb for kb, _ in after.values())
    largest = ", ".join(f"{name} {after[name][0] / 1024:.0f}" for name in sorted(after, key=lambda n: -after[n][0])[:4])
    print(f"{s.made} idle pods: roles and shims\t{sum(cpu.values()):.2f} % of a core ({busiest}), {memory / 1024:.0f} MB ({largest})")
    print(f"of that, left behind a pod\t{(memory - empty) / (s.made - 1):.0f} KB", flush=True)


def on_host() -> None:
    hosts.enter_namespace()
    h = hosts.Hosts(1, config=f"pods: {json.dumps(CONFIG)}\n")
    try:
        pods.boot(h)
        words = ["nsenter", "-m", "-p", "-t", str(h.roles("node1")["runtime"]), "sh", "-c", "all=/proc/[0-9]*\n" + LOOK]
        measure(Starter(h.kubeconfig("node1"), "busybox:latest"), lambda: subprocess.check_output(words, text=True), 100)
    finally:
        h.down()


def in_qemu() -> None:
    g = Guest()
    g.memory = 3072
    g.settings["pods"].update(CONFIG)
    try:
        g.up()
        measure(Starter(f"{g.dir}/kubeconfig", g.image), lambda: g.host("all=/proc/[0-9]*\n" + LOOK), 20)
    finally:
        g.down()


def rows(t: Any) -> None:
    for where, title in (("host", "on this host"), ("qemu", "in QEMU")):
        t.title(f"**Pods {title}**")
        for line in subprocess.check_output([sys.executable, __file__, where], text=True).splitlines():
            t.row(*line.split("\t"))


if __name__ == "__main__":
    {"host": on_host, "qemu": in_qemu}[sys.argv[1]]()
