#!/usr/bin/env python3
"""With an external etcd, the virtual IP address leaves a member whose front is stuck.
tests/sim/scenarios/virtual_ip.c has the cases with the built-in store."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import etcd  # noqa: E402
import hosts  # noqa: E402
from api_client import Api  # noqa: E402
from delays import held  # noqa: E402
from waiting import retry, until  # noqa: E402

VIRTUAL = f"{hosts.NETWORK}.100"
CONFIG = f"network: {{virtual_ip: {VIRTUAL}}}\napi: {{frontends: 2}}\n"
CONTROL = ["--role", "control"]


def holders(h: hosts.Hosts) -> list[str]:
    def has_it(name: str) -> bool:
        return f" {VIRTUAL}\n" in Path(f"/proc/{h.host(name).anchor.pid}/net/fib_trie").read_text()
    found = list(filter(has_it, h.hosts))
    if len(found) > 1 and has_it(found[0]):
        raise SystemExit(f"not ok one member holds the address: {found}")
    return found


def serving(h: hosts.Hosts, *excluded: str) -> str:
    name = until(lambda: holders(h), lambda found: len(found) == 1 and found[0] not in excluded)[0]
    retry(lambda: Api(h.kubeconfig("node1"), f"{VIRTUAL}:{hosts.API_PORT}").text("/readyz", timeout=5))
    return name


def external_etcd(h: hosts.Hosts) -> None:
    url = f"http://{hosts.NETWORK}.1:2379"
    h.lay_network()
    with tempfile.TemporaryDirectory() as tmp, subprocess.Popen(
            [etcd.find_tool("etcd", "etcd-server"), "--data-dir", f"{tmp}/etcd", "--unsafe-no-fsync", "--listen-client-urls", url,
             "--advertise-client-urls", url], stderr=subprocess.DEVNULL) as server:
        try:
            subprocess.run([h.binary, "config", "new", "--name", "a", "--out", tmp], check=True, capture_output=True)
            ca = Path(tmp, "keelson.yaml").read_text().split("name: a\n", 1)[1]
            for name in h.hosts:
                h.write_config(name, f"{ca}store: {{etcd: {{endpoints: ['{url}']}}}}\n")
                h.start(name)
            old = serving(h)
            with held(h.roles(old)["front"]):
                serving(h, old)
        finally:
            server.kill()


hosts.enter_namespace()
sys.exit(hosts.run(hosts.Hosts(2, options=CONTROL, config=CONFIG), [("it moves with an external etcd", external_etcd)]))
