"""node3 boots again without addresses of its own, and Debian's dnsmasq leases it one."""

import subprocess

import hosts
import incidents
from control import expect
from pods import annotate
from testbed import BIG_BYTES, FAR, FAR_MTU, Testbed, becomes, get, pod

MTU = FAR_MTU - 20


def mtu_option(h: Testbed) -> None:
    if not h.appliance:
        raise hosts.Unsupported("a host has its own DHCP client")
    far = h.host("node3")
    server = subprocess.Popen(["/usr/sbin/dnsmasq", "--no-daemon", "--port=0", f"--interface={far.link}", "--bind-interfaces", "--leasefile-ro",
                               "--no-ping", "--conf-file=/dev/null", f"--dhcp-range={far.address},{far.address},1h",
                               f"--dhcp-option=option:router,{FAR}.1", f"--dhcp-option=option:mtu,{MTU}"],
                              stderr=subprocess.DEVNULL, preexec_fn=hosts.die_with_parent)
    try:
        h.kill("node3")
        h.settings["node3"] = {"pods": h.settings["node3"]["pods"]}
        h.write_config("node3", h.join_text("node3"))
        annotate(h, "nodes", "node1", {"machine.keelson.dev/tunnel": "wireguard"})
        annotate(h, "nodes", "node3", {"machine.keelson.dev/tunnel": "wireguard"})
        incidents.expect_restart("node")  # with a certificate that no longer names its IPv6 address
        h.start("node3", wait=False)
        h.run(pod("leased", "node3"))
        h.run(pod("c", "node3"))
        mtu = int(h.shell("leased", "cat /sys/class/net/eth0/mtu"))
        expect(mtu == MTU - 60, f"the pod has {mtu}")
        becomes(lambda: h.shell("a", f"{get(h.ips['leased'], 8080, '/big')} | tail -n 1 | wc -c"), str(BIG_BYTES))
    finally:
        server.kill()
        server.wait()


STEPS = [("a pod has the MTU of DHCP's option, less the tunnel's", mtu_option)]
