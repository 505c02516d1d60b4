#!/usr/bin/env python3
"""An external etcd that refuses compaction, is full, is idle or is frozen. The first needs etcd 3.5.28 and the
third 3.5.22, which are newer than Debian stable's."""

import contextlib
import json
import os
import re
import signal
import sys
import time
from collections.abc import Iterator
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import etcd  # noqa: E402
import steps  # noqa: E402
from control import expect  # noqa: E402
from external_etcd_test import Node, World  # noqa: E402
from waiting import until  # noqa: E402

FULL = "etcd has reached its space quota"


@contextlib.contextmanager
def world(**options: Any) -> Iterator[World]:
    w, failed = World(**options), True
    try:
        w.etcd.start()
        yield w
        failed = False
    finally:
        w.remove(failed)


def metric(node: Node, name: str) -> float:
    return float(re.findall(rf"^keelson_store_etcd_{name} (\S+)", node.api.text("/metrics"), re.M)[0])


def store_error(node: Node) -> str:
    return str(node.json("componentstatus", "etcd-0")["conditions"][0].get("error", ""))


def revision(w: World) -> int:
    return int(json.loads(w.etcd.ctl("get", "/keelson/", "-w", "json"))["header"]["revision"])


def is_compacted(w: World, wanted: int) -> bool:
    try:
        w.etcd.ctl("get", "/keelson/", "--rev", str(wanted))
    except RuntimeError as e:
        if "has been compacted" not in str(e):
            raise
        return True
    return False


def a_refused_compaction_is_reported_until_it_is_permitted() -> None:
    with world(members=1, binary=etcd.recent()) as w:
        for command in ("user add root:secret", "user grant-role root root", "role add keelson", "user add etcd --no-password",
                        "role grant-permission keelson --prefix readwrite /keelson/", "user grant-role etcd keelson", "auth enable"):
            w.etcd.ctl(*command.split())
        node = w.node("a", settings="compaction_interval_seconds: 1")
        node.start()
        until(lambda: "permission denied" in store_error(node), what="the component status")
        expect("root role" in node.text(), "the log names no remedy")
        expect(metric(node, "compaction_failures_total") >= 1, "it is not counted")
        until(lambda: "EtcdCompactionFailed" in node.api.text("/api/v1/events"), what="an event")
        node.put("still-works")
        w.etcd.ctl("--user", "root:secret", "user", "grant-role", "etcd", "root")
        until(lambda: is_compacted(w, 2) and not store_error(node), what="compaction")


def fill(w: World, node: Node) -> str:
    """Writes until that fails, and returns the message."""
    for i in range(200):
        body = json.dumps({"metadata": {"name": f"big-{i}"}, "data": {"v": "x" * 500000}})
        status, _, text = node.request("POST", "/api/v1/namespaces/default/configmaps", body, Content_Type="application/json")
        if status == 507:
            expect("NOSPACE" in w.etcd.ctl("alarm", "list"), "etcd has no alarm")
            return str(json.loads(text)["message"])
    raise AssertionError("etcd did not fill up")


def a_full_etcd_is_reported_until_it_has_space() -> None:
    with world(members=1, options=("--quota-backend-bytes", str(8 << 20))) as w:
        node = w.node("a")
        node.start()
        message = fill(w, node)
        expect(FULL in message and "alarm disarm" in message and "disk" not in message, message)
        expect(FULL in store_error(node) and FULL in node.text(), "the component status or the log lacks it")
        expect(metric(node, "no_space") == 1, "the metric lacks it")
        w.etcd.ctl("del", "--prefix", "/keelson/core/configmaps/default/big-")
        for command in (f"compact --physical {revision(w)}", "defrag", "alarm disarm"):
            w.etcd.ctl(*command.split())
        node.put_when_possible("after")
        expect(metric(node, "no_space") == 0 and not store_error(node), "it is still reported")


def a_member_with_nothing_to_report_stays_in_use() -> None:
    """While etcd is full nobody writes, so the watch of a new connection stays idle."""
    with world(members=1, binary=etcd.recent(), options=("--quota-backend-bytes", str(4 << 20))) as w:
        node = w.node("a")
        node.start()
        fill(w, node)
        w.etcd.kill()
        w.etcd.start(probe=("get", "key"))

        def connections() -> int:
            return int(node.text().count(" answers"))

        def keeps_its_connection() -> bool:
            before = connections()
            time.sleep(9)
            return connections() == before

        until(lambda: connections() > 1, what="a new connection")
        until(keeps_its_connection, what="a connection that lasts")


def a_frozen_first_endpoint_does_not_block_the_start() -> None:
    """Without TLS, whose handshake has a timeout of its own."""
    with world(members=3, scheme="http") as w:
        frozen = (w.etcd.leader() + 1) % 3
        w.etcd.processes[frozen].send_signal(signal.SIGSTOP)
        node = w.node("a", endpoints=w.etcd.urls[frozen:] + w.etcd.urls[:frozen])
        node.start()
        node.put_when_possible("started")
        expect(f"{w.etcd.urls[frozen].split('//')[1]}: it does not respond" in node.text(), "the log does not name it")


def an_endpoint_is_found_in_etc_hosts() -> None:
    if os.geteuid() != 0:
        raise steps.Skip("a private /etc/hosts needs root")
    with world(scheme="http") as w:
        node = w.node("a", endpoints=[url.replace("127.0.0.1", "etcd.test") for url in w.etcd.urls])
        hosts = os.path.join(node.data, "hosts")
        with open(hosts, "w") as f:
            f.write("127.0.0.1 etcd.test\n")
        os.chmod(hosts, 0o644)
        node.become = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts, *node.become]
        node.start()
        node.put_when_possible("started")


if __name__ == "__main__":
    sys.exit(steps.run([a_refused_compaction_is_reported_until_it_is_permitted, a_full_etcd_is_reported_until_it_has_space,
                        a_member_with_nothing_to_report_stays_in_use, a_frozen_first_endpoint_does_not_block_the_start,
                        an_endpoint_is_found_in_etc_hosts]))
