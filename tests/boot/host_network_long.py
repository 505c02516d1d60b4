#!/usr/bin/env python3
# guests: 2
# timeout: 2400
"""A cluster that is founded while its clock is years ahead, a worker with a dead clock battery, and NICs
that come and go."""

import json
import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import cluster  # noqa: E402
import incidents  # noqa: E402
from lan import Dnsmasq, NtpServer  # noqa: E402
from lan_guest import ADDRESS, LanGuest, example, make_switch, run  # noqa: E402
from pods import until  # noqa: E402

YEAR = 365 * 86400
TOKEN = "abcdef.0123456789abcdef"
switch = make_switch({0: "192.0.2.1/24"})
dhcp = Dnsmasq("lan", "192.0.2.20", "", "42,192.0.2.1")
ntp = NtpServer("192.0.2.1", offset=5 * YEAR)
founder, worker = LanGuest(switch, "founder", (1, 2)), LanGuest(switch, "worker", (3,))


def right(offset: float) -> bool:
    return abs(offset) < 60


def kubelet_answers(node: str) -> None:
    cluster.retry(lambda: founder.k("get", "--raw", f"/api/v1/nodes/{node}/proxy/healthz"), 300, 3)


def founded_ahead() -> None:
    """a node makes its own CA five years ahead, with a static address on the port that has the cable"""
    founder.configure(example("networking/host-network.md", "gateway: 192.0.2.1") + "  ntp: [192.0.2.1]\n", with_ca=False)
    founder.boot(rtc=time.strftime("%Y-%m-%d", time.gmtime(time.time() + 5 * YEAR - 30 * 86400)), unplugged=(1,))
    founder.wait(r"Ready \d+")
    cluster.retry(lambda: founder.sh("mcopy -n -i disk@@1M ::/admin.kubeconfig ."))
    founder.wait_offset("founder", lambda offset: offset > 4 * YEAR)


def worker_joins() -> None:
    """a worker with a dead battery and no NTP joins it, once its NIC is hot-plugged"""
    founder.k("create", "--validate=false", "-f", "-", input=json.dumps({
        "apiVersion": "v1", "kind": "Secret", "type": "bootstrap.kubernetes.io/token",
        "metadata": {"name": "bootstrap-token-abcdef", "namespace": "kube-system"},
        "stringData": {"token-id": TOKEN[:6], "token-secret": TOKEN[7:], "usage-bootstrap-authentication": "true",
                       "usage-bootstrap-signing": "true", "auth-extra-groups": "system:bootstrappers:kubeadm:default-node-token"}}))
    worker.configure(f"network:\n  ntp: [192.0.2.99]\njoin:\n  role: worker\n  token: {TOKEN}\n"
                 f"  endpoints: ['{ADDRESS}:6443']\n", with_ca=False)
    worker.boot(rtc="2000-01-01", absent=(3,))
    worker.wait("no address yet: no wired NIC found")
    worker.monitor(f"device_add {worker.device(3)}")
    worker.wait(r"Ready \d+")
    kubelet_answers("worker")
    founder.k("delete", "secret", "-n", "kube-system", "bootstrap-token-abcdef")


def corrected() -> None:
    """after NTP steps the clock back, the owner and the worker are still accepted"""
    ntp.offset = 0
    founder.wait_offset("founder", right)
    kubelet_answers("founder")
    kubelet_answers("worker")
    path = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/worker"
    before = founder.get(path)["spec"]["renewTime"]
    until(lambda: founder.get(path)["spec"]["renewTime"], lambda now: now != before, 300)


def lease_remembered() -> None:
    """the worker reboots with its saved lease while the DHCP server is down"""
    dhcp.stop()
    worker.kill()
    worker.boot(rtc="2000-01-01")
    worker.wait(r"addresses +192\.0\.2\.20")
    worker.wait(r"Ready \d+")
    worker.kill()


def saved_time() -> None:
    """a saved time that is ahead loses against a plausible hardware clock, and replaces a dead one"""
    ntp.silent = True
    for rtc, good in ((f"{time.gmtime().tm_year + 3}-01-01", lambda offset: offset > YEAR), ("utc", right),
                      ("2000-01-01", lambda offset: -1800 < offset < 60)):
        founder.kill()
        founder.boot(rtc=rtc, unplugged=(2,))
        founder.wait(r"Ready \d+")
        founder.wait_offset("founder", good)


with incidents.allowed("(keys|control|front|node|dns) exited and is restarted"):
    run([founder, worker], [founded_ahead, worker_joins, corrected, lease_remembered, saved_time])
