#!/usr/bin/env python3
# timeout: 1800
"""PostgreSQL keeps its data on NFS and runs under pgbench. Its node loses power, the pod moves to another node, and
every acknowledged transaction is there. The nodes are guests, so whatever was not synced is really lost."""
import collections
import os
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import cluster  # noqa: E402
import hosts  # noqa: E402
import layers  # noqa: E402
import pods  # noqa: E402
import postgres  # noqa: E402
from nfs_server import NfsServer  # noqa: E402
from pc import Pc, run  # noqa: E402
from pods import get, kubectl, same, thing, until  # noqa: E402
from postgres import NOBODY  # noqa: E402

SERVERS = hosts.NETWORK + ".1"
CLIENTS, PORT = 4, "15432"
CONNECT = ["--host=127.0.0.1", "--port=" + PORT, "--username=" + postgres.USER, "postgres"]
SCHEMA = f"""CREATE TABLE ledger (client int, n int, PRIMARY KEY (client, n));
CREATE TABLE totals AS SELECT generate_series(0, {CLIENTS - 1}) AS client, 0 AS total;"""
# Each client numbers its transactions, and pgbench logs those that were acknowledged.
TRANSACTION = """\\set n :n + 1
BEGIN;
INSERT INTO ledger VALUES (:client_id, :n);
UPDATE totals SET total = total + 1 WHERE client = :client_id;
COMMIT;
"""


class Site(hosts.Hosts):
    """A control plane on this machine, and one worker at a time in QEMU."""

    def __init__(self) -> None:
        super().__init__(1, control=1)
        hosts.ip("link", "set", "lo", "up")
        self.guest = Pc(Path(cluster.BUILD, "test-database-failover"))
        self.nfs = NfsServer(self.guest.dir / "nfs")
        self.registry: layers.Registry
        self.children: list[subprocess.Popen[bytes]] = []
        self.acknowledged: collections.Counter[int] = collections.Counter()

    def boot_worker(self, name: str) -> None:
        disk, config = self.guest.flash(name), self.guest.dir / name / "keelson.yaml"
        config.write_text(f'name: {name}\n{self.join_text(name)}registries: [{{host: "{self.registry.host}", plain_http: true}}]\n')
        run(self.binary, "config", "put", "--image", disk.path, config)
        self.guest.launch(disk.drive("virtio-blk-pci"), memory_mib=1024)

    def background(self, *argv: str | Path) -> subprocess.Popen[bytes]:
        self.children.append(subprocess.Popen(argv, cwd=self.dir, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        return self.children[-1]

    def connect(self, node: str) -> subprocess.Popen[bytes]:
        """Forwards PORT to the database, once it accepts connections on that node."""
        until(lambda: get(self, "pod", "db-0"), lambda pod: pod["spec"]["nodeName"] == node, 600)
        until(lambda: kubectl(self, "logs", "db-0"), lambda log: "ready to accept connections" in log, 600)
        forward = self.background("kubectl", "--kubeconfig", self.kubeconfig("node1"), "--server", "https://" + self.host("node1").api,
                                  "port-forward", "db-0", PORT + ":5432")
        cluster.retry(lambda: query("SELECT 1"), 120)
        return forward

    def down(self) -> None:
        for child in self.children:
            child.kill()
            child.wait()
        self.guest.kill()
        self.nfs.stop()
        self.guest.down()
        super().down()


def query(sql: str) -> list[tuple[int, ...]]:
    rows = run("psql", "-XAtq", "--command", sql, *CONNECT)
    return [tuple(map(int, row.split("|"))) for row in rows.splitlines()]


def the_database_starts_on_nfs(site: Site) -> None:
    site.up()
    cluster.retry(lambda: kubectl(site, "cordon", "node1"))
    site.nfs.start()
    postgres.initdb(site.nfs.dir / "data/db")
    site.registry = layers.Registry(SERVERS)
    template = pods.pod("db", volume={"persistentVolumeClaim": {"claimName": "db"}}, nodeName="", terminationGracePeriodSeconds=30,
                        securityContext={"runAsUser": NOBODY, "runAsGroup": NOBODY}, container={
                            "image": site.registry.add("postgres", [postgres.image_layer()]), "imagePullPolicy": "IfNotPresent",
                            "command": [postgres.server_in_image(), "-D", "/v/db", "--unix_socket_directories=", "--listen_addresses=127.0.0.1", "--jit=off"]})
    access = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    pods.apply(site, thing("PersistentVolume", "db", spec={**access, "capacity": {"storage": "1Gi"}, "nfs": {"server": SERVERS, "path": "/data"}}),
               thing("PersistentVolumeClaim", "db", spec={**access, "resources": {"requests": {"storage": "1Gi"}}}),
               thing("StatefulSet", "db", "apps/v1", spec={"selector": {"matchLabels": {"app": "db"}},
                                                           "template": {"metadata": {"labels": {"app": "db"}}, "spec": template["spec"]}}))
    site.boot_worker("worker1")
    site.connect("worker1")
    query(SCHEMA)


def its_node_loses_power_under_load(site: Site) -> None:
    forward = site.children[-1]
    Path(site.dir, "transaction.sql").write_text(TRANSACTION)
    pgbench = site.background(postgres.client_program("pgbench"), "--no-vacuum", "--file=transaction.sql", "--define=n=0", f"--client={CLIENTS}", "--time=1000", "--log", *CONNECT)
    until(lambda: query("SELECT min(total) FROM totals")[0][0], lambda total: total >= 100, 600)
    same(pgbench.poll(), None)
    site.guest.kill()
    forward.kill()
    pgbench.wait(120)
    site.acknowledged.update(int(line.split()[0]) for line in Path(site.dir, f"pgbench_log.{pgbench.pid}").read_text().splitlines())
    assert all(site.acknowledged[client] >= 99 for client in range(CLIENTS)), site.acknowledged
    print(f"# {site.acknowledged.total()} transactions were acknowledged")


def the_pod_moves_and_no_transaction_is_missing(site: Site) -> None:
    site.boot_worker("worker2")
    kubectl(site, "taint", "node", "worker1", "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute")
    site.connect("worker2")
    assert "automatic recovery in progress" in kubectl(site, "logs", "db-0")
    rows = query("SELECT client, count(*), max(n), total FROM ledger JOIN totals USING (client) GROUP BY client, total ORDER BY client")
    same([row[0] for row in rows], list(range(CLIENTS)))
    for client, count, last, total in rows:
        same((last, total), (count, count))
        # One more may have been committed without its acknowledgment arriving.
        assert count - site.acknowledged[client] in (0, 1), f"client {client}: {count} of {site.acknowledged[client]} transactions"


if __name__ == "__main__":
    hosts.enter_namespace()
    os.environ["PGSSLMODE"] = "disable"
    sys.exit(hosts.run(Site(), [(step.__name__.replace("_", " "), step) for step in (
        the_database_starts_on_nfs, its_node_loses_power_under_load, the_pod_moves_and_no_transaction_is_missing)]))
