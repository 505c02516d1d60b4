#!/usr/bin/env python3
"""`keelson dev`, as an unprivileged user in the namespaces of tests/lib/dev_host.py: from `up` to a pod that responds on
a published port, and `down`. Prints a row for each measurement, with tabs. ROUNDS sets how many there are."""

import os
import statistics
import sys
import time
from collections import defaultdict

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import dev_host  # noqa: E402
import host_files  # noqa: E402

ROUNDS = int(os.environ.get("ROUNDS", "9"))


def wait_response(port: int) -> None:
    deadline = time.monotonic() + 60
    while True:
        try:
            assert dev_host.fetch(f"http://127.0.0.1:{port}/") == "v1\n"
            return
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.005)


def run_pod(user: dev_host.Account, name: str, port: int) -> None:
    user.api().call("POST", "/api/v1/namespaces/default/pods", {
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
        "spec": {"containers": [{"name": "web", "image": "web:v1", "ports": [{"containerPort": 8080, "hostPort": port}]}]}})
    wait_response(port)


def cpu_seconds(user: dev_host.Account) -> float:
    return int(host_files.read(f"{user.cgroup.parent}/cpu.stat").split()[1]) / 1e6


def measure(user: dev_host.Account, image: bytes) -> dict[str, float]:
    began, cpu = time.monotonic(), cpu_seconds(user)
    user.keelson("dev", "up", "--publish", "8080,8081")
    ready = time.monotonic()
    user.keelson("image", "load", "-", stdin=image)
    run_pod(user, "first", 8080)
    found = {"`up` of a new cluster": ready - began,
             "the same, `image load`, and a pod that responds": time.monotonic() - began,
             "CPU time of that": cpu_seconds(user) - cpu}
    user.api().delete("pod", "first", gracePeriodSeconds=0)

    def timed(what: str, *words: str) -> float:
        start = time.monotonic()
        user.keelson("dev", *words)
        found[what] = time.monotonic() - start
        return start
    timed("`stop`", "stop")
    began = timed("`up` of a stopped cluster", "up")
    run_pod(user, "second", 8081)
    found["the same, and a pod that responds, with its image present"] = time.monotonic() - began
    timed("`down` with that pod", "down")
    timed("`up` of three new nodes", "up", "--nodes", "3")
    timed("`down` of these", "down")
    return found


def main() -> None:
    dev_host.enter_namespaces()
    host = dev_host.Host()
    host.connect()
    image = dev_host.archive("web-v1")
    results = defaultdict(list)
    for _ in range(ROUNDS):
        for what, seconds in measure(host.user, image).items():
            results[what].append(seconds)
    for what, all_seconds in results.items():
        print(f"{what}\t{statistics.median(all_seconds):.2f} s ({min(all_seconds):.2f} to {max(all_seconds):.2f})")


if __name__ == "__main__":
    main()
