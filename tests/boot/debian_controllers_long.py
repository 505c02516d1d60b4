#!/usr/bin/env python3
# timeout: 900
"""A Debian host whose kernel has the memory cgroup controller turned off, as on a Raspberry Pi."""

import os
import re
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import beds  # noqa: E402
import cluster  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from debian_guest import DebianGuest, command  # noqa: E402

KEELSON = os.path.abspath(os.environ.get("KEELSON", "build/keelson"))


def start_node(g: DebianGuest) -> None:
    command(f"{cluster.TOP}/image/package/install", KEELSON, os.environ.get("KEELSON_DEPS", f"{cluster.TOP}/build/deps"), g.root, "/usr", "/etc")
    g.write("etc/containerd/config.toml", 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n')
    g.write("etc/keelson/keelson.yaml", "pods: {pod_pids_limit: 321}\n")
    g.boot("cgroup_disable=memory")
    g.sh("systemctl start keelson")
    config = cluster.retry(lambda: g.sh("cat /var/lib/keelson/admin.kubeconfig"), pause=1)
    (g.dir / "kubeconfig").write_text(re.sub(r"https://[^\s\"]+", f"https://127.0.0.1:{g.api_port}", config))
    g.api.wait_condition("node", "debian")
    beds.load_images(KEELSON, str(g.dir / "kubeconfig"))


def the_missing_controller_is_reported_and_the_others_limit_pods(g: DebianGuest) -> None:
    start_node(g)
    limits = {"resources": {"limits": {"memory": "32Mi", "cpu": "500m"}, "requests": {"cpu": "10m"}}}
    g.api.apply(pods.pod("limited", container=limits, nodeName=None))
    pods.wait_ready(g.api, "limited")
    pods.same(pods.inside(g.api, "limited", "cd /sys/fs/cgroup; test ! -e memory.max && cat cpu.max"), "50000 100000\n")
    pods.same(g.sh("cat /sys/fs/cgroup/kubepods/burstable/pod*/pids.max"), "321\n")
    pods.wait_event(g.api, "limited", "memory limits are not enforced")
    report = command(KEELSON, "health", "--wait", "--kubeconfig", g.dir / "kubeconfig")
    assert re.search("Note: debian lacks the memory cgroup controller .*remove cgroup_disable", report), report


def main() -> int:
    if os.geteuid() != 0:
        print("ok not run: making a root directory needs root # SKIP")
        return 0
    os.environ["PATH"] += ":/usr/sbin"
    with tempfile.TemporaryDirectory() as directory:
        g = DebianGuest(directory)
        try:
            return steps.run([the_missing_controller_is_reported_and_the_others_limit_pods], g)
        finally:
            g.stop()


if __name__ == "__main__":
    sys.exit(main())
