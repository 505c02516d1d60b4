#!/usr/bin/env python3
# guests: 3
"""The power cuts and the replaced leader of cluster_test.py, and a restore, on the cluster of `qemu/cluster up --nodes 3
--control 3`: with other hardware, a virtual IP and a database. `make soak-power` sets more CUTS; SEED draws what the
disks lose."""

import os
import subprocess
import sys

from cluster_test import BACK_S, Test

import beds
import cluster
from database import Database

CUTS = int(os.environ.get("CUTS", "20"))
SEED = int(os.environ.get("SEED") or subprocess.check_output([os.path.join(cluster.TOP, "image/version"), "--epoch"]))


class WithVirtualIp(Test):
    def after_failover(self) -> None:
        """The kubeconfig that `up` prints works, whichever node is off."""
        argv = ["kubectl", "--kubeconfig", os.path.join(self.c.dir, "kubeconfig"), "--request-timeout=5s", "get", "nodes"]
        cluster.retry(lambda: subprocess.run(argv, capture_output=True, check=True))


def form(c: cluster.Cluster) -> None:
    c.up()
    test.has_three_voters()


def cut_under_the_database(c: cluster.Cluster) -> None:
    database.write()
    for node in c.nodes:
        c.kill(node)
    for node in c.nodes:
        c.start(node, wait=False)
    cluster.retry(database.check, BACK_S, 2)


guests = cluster.Cluster(os.path.join(cluster.BUILD, "test-cluster"), memory=512, nodes=3, control=3,
                         options=["--direct", "--power-loss", "--hardware", "virtio,proxmox,vmware"])
test, database = WithVirtualIp(guests), Database(guests)
sys.exit(beds.run(guests, [
    ("three nodes form a cluster by token", form),
    ("a deployment runs on them", lambda c: test.deploy(f"{c.registry}/busybox:latest")),
    ("a database is applied: a StatefulSet with claims and a budget", lambda _: database.apply()),
    ("it is rolled and keeps its data", lambda _: database.roll()),
    ("it is scaled, and its members find each other by name", lambda _: database.scale()),
    ("its nodes are drained as far as its budget allows", lambda _: database.drain()),
    ("its data is there after all machines lost their power", cut_under_the_database),
    ("its volumes go with their claims", lambda _: database.delete()),
    ("nothing acknowledged is lost when the power is cut in turn", lambda _: test.cut_in_turn(CUTS, SEED)),
    ("the leader is replaced", lambda _: test.replace_the_leader()),
    ("a backup becomes a cluster again", lambda _: test.restore())], keep_going=False))
