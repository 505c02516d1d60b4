#!/usr/bin/env python3
# timeout: 600
"""Clients that others wrote against a real node on the host: the JavaScript client from npm (pinned in
tests/clients/package-lock.json) and the Python client. Each lists and watches, lists again after
410, applies, execs, forwards a port and reads logs."""

import hashlib
import os
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster  # noqa: E402
import host_node  # noqa: E402
import options  # noqa: E402
import streams_test  # noqa: E402
from control import run  # noqa: E402
from waiting import DEADLINE  # noqa: E402

SOURCES = os.path.join(cluster.TOP, "tests", "clients")
MODULES = os.path.join(cluster.BUILD, "test-clients")


def install():
    """npm checks each package against the sum in the lock file. Done once for each lock file."""
    with open(os.path.join(SOURCES, "package-lock.json"), "rb") as f:
        wanted = hashlib.sha256(f.read()).hexdigest()
    stamp = os.path.join(MODULES, "installed")
    if not os.path.exists(stamp) or open(stamp).read() != wanted:
        shutil.rmtree(MODULES, ignore_errors=True)
        os.makedirs(MODULES)
        for name in ("package.json", "package-lock.json"):
            shutil.copy(os.path.join(SOURCES, name), MODULES)
        r = subprocess.run(["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"], cwd=MODULES, capture_output=True,
                           text=True, timeout=200, stdin=subprocess.DEVNULL)
        if r.returncode:
            print(f"not ok the JavaScript client is installed: {r.stdout[-1000:]}{r.stderr[-1000:]}")
            sys.exit(1)
        with open(stamp, "w") as f:
            f.write(wanted)
    shutil.copy(os.path.join(SOURCES, "client.mjs"), MODULES)


def client(argv, what):
    def step(c):
        r = subprocess.run([*argv, what], capture_output=True, text=True, timeout=DEADLINE, stdin=subprocess.DEVNULL,
                           env=dict(os.environ, KUBECONFIG=os.path.join(c.data, "admin.kubeconfig")))
        if r.returncode:
            raise RuntimeError(f"{r.stdout[-700:]}{r.stderr[-1400:]}")
    return step


JS = ["node", os.path.join(MODULES, "client.mjs")]
PY = [sys.executable, os.path.join(SOURCES, "client.py")]
STREAMING = [sys.executable, os.path.join(SOURCES, "streaming.py")]
WHAT = (("informer", "list, watch, list again after 410"), ("apply", "server-side apply and its conflict"),
        ("exec", "exec with input, both outputs, exit code"), ("portForward", "port-forward"), ("log", "logs"))

if __name__ == "__main__":
    if not os.environ.get("HOST_NODE_NAMESPACE"):
        install()
    host_node.enter_namespace()
    node = host_node.HostNode()
    node.options = ("--config", os.path.join(node.data, "keelson.yaml"))
    with open(node.options[1], "w") as config:
        config.write("store:\n  quota: 8Mi\n")  # the watch history, which the clients overflow, grows with it
    run(node,
        [("a node on the host runs pods", streams_test.boot)] +
        [(f"JavaScript: {words}", client(JS, what)) for what, words in WHAT] +
        [("WebSocket protocols in their own words", client(JS, "protocols"))] +
        [(f"Python: {words}", client(PY, what)) for what, words in WHAT] +
        [("pods and a server for every call", options.prepare)] +
        [(f"Python: all {what}", client(STREAMING, what)) for what in ("connections", "logs", "watches")] +
        [(step.__name__.replace("_", " "), step) for step in (
            options.admission_sees_what_is_carried_out, options.a_selector_or_a_watch_widens_no_permission,
            options.invalid_options_are_refused)])
