"""The life of database.yaml on three nodes: Redis servers, each with data of its own that it syncs before it answers."""

import os

import cluster
from control import expect

MANIFEST = os.path.join(os.path.dirname(os.path.abspath(__file__)), "database.yaml")


class Database:
    def __init__(self, c: cluster.Cluster) -> None:
        self.c = c
        self.acknowledged: dict[str, list[str]] = {"db-0": [], "db-1": []}

    def redis(self, pod: str, *words: str) -> list[str]:
        return self.c.k("exec", pod, "-c", "redis", "--", "redis-cli", *words).split()

    def field(self, pod: str, path: str) -> str:
        return self.c.k("get", "pod", pod, "-o", f"jsonpath={{{path}}}")

    def settle(self) -> None:
        self.c.k("rollout", "status", "statefulset/db", "--timeout=240s", timeout=260)

    def write(self) -> None:
        """One more row for each member."""
        for pod, rows in self.acknowledged.items():
            rows.append(f"{pod}/{len(rows)}")
            answer = self.redis(pod, "rpush", "rows", rows[-1])
            expect(answer == [str(len(rows))], f"{pod} answers {answer} to row {len(rows)}")

    def check(self) -> None:
        for pod, rows in self.acknowledged.items():
            found = self.redis(pod, "lrange", "rows", "0", "-1")
            expect(found == rows, f"{pod} has {found}, not {rows}")

    def apply(self) -> None:
        self.c.push_images("push-redis")
        with open(MANIFEST) as f:
            self.c.k("apply", "-f", "-", input=f.read().replace("REGISTRY", self.c.registry))
        self.settle()
        self.write()
        disk = self.c.k("exec", "db-0", "-c", "redis", "--", "df", "-Pm", "/data")
        expect(disk.splitlines()[1].split()[1] == "64", f"the volume has not its claim's size: {disk}")

    def roll(self) -> None:
        before = {self.field(pod, ".metadata.uid") for pod in self.acknowledged}
        self.c.k("rollout", "restart", "statefulset/db")
        self.settle()
        expect(before.isdisjoint(self.field(pod, ".metadata.uid") for pod in self.acknowledged), "an old pod is left")
        self.check()

    def scale(self) -> None:
        self.c.k("scale", "statefulset/db", "--replicas=3")
        self.settle()
        self.acknowledged["db-2"] = []
        self.write()
        nodes = sorted(self.field(pod, ".spec.nodeName") for pod in self.acknowledged)
        expect(nodes == self.c.nodes, f"members share a node: {nodes}")
        found = self.redis("db-2", "-h", "db-0.db", "lrange", "rows", "0", "-1")
        expect(found == self.acknowledged["db-0"], f"db-0.db has {found}")

    def drain(self) -> None:
        """An evicted member waits for the node that has its data, and meanwhile no second one may go."""
        first, second = (self.field(pod, ".spec.nodeName") for pod in ("db-0", "db-1"))
        self.c.k("drain", first, "--delete-emptydir-data", "--timeout=90s", timeout=100)

        def refused() -> None:
            said = self.c.k("drain", second, "--delete-emptydir-data", "--timeout=2s", check=False)
            expect("would violate the pod's disruption budget" in said, said)
        cluster.retry(refused)
        expect(self.field("db-0", ".spec.nodeName") == "", "db-0 runs without its data")
        self.c.k("uncordon", first, second)
        self.settle()
        self.check()

    def delete(self) -> None:
        self.c.k("delete", "-f", MANIFEST)

        def gone() -> None:
            left = self.c.k("get", "pods,pvc,pv", "-o", "name")
            expect(not left, left)
        cluster.retry(gone)
