#!/usr/bin/env python3
# timeout: 900
"""The examples of docs/networking/host-network.md and docs/operate/time.md, on a machine whose clock
battery is dead. tests/cluster/machine/lease_test.py has the cases that need no kernel of their own."""

import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import incidents  # noqa: E402
from control import expect  # noqa: E402
from lan import Dnsmasq, NtpServer, sh  # noqa: E402
from lan_guest import ADDRESS, LanGuest, example, make_switch, run  # noqa: E402
from pods import same  # noqa: E402
from waiting import until  # noqa: E402

switch = make_switch({0: "203.0.113.1/25", 10: "192.0.2.1/24", 20: "198.51.100.1/24"})
untagged = Dnsmasq("lan", "203.0.113.10")
Dnsmasq("vlan10", ADDRESS, "", "119,lan.test", dns={"ntp.lan.test": "192.0.2.2"})
sh("ip addr add 192.0.2.2/24 dev vlan10")
ntp = NtpServer("192.0.2.2")
ntp.silent = True
guest = LanGuest(switch, "pc", (2, 1))
RESTARTS = "(keys|control|front|node|dns) exited and is restarted"


@incidents.allowed(RESTARTS)
def dead_battery() -> None:
    """with a clock from 2000 and no NTP, admin.kubeconfig works over a VLAN on a bond"""
    guest.configure(example("networking/host-network.md", "bond0") +
                example("operate/time.md", "ntp.lan.test").removeprefix("network:\n"))
    guest.boot(rtc="2000-01-01")
    guest.wait(r"Ready \d+")
    addresses = guest.get("/api/v1/nodes/pc")["status"]["addresses"]
    same(addresses[0], {"type": "InternalIP", "address": ADDRESS})
    guest.wait(r"no time from NTP")


@incidents.allowed(RESTARTS)
def corrected_late() -> None:
    """NTP by name steps the clock later, and the kernel marks it as synchronized"""
    guest.start_inspector()
    guest.shows("adjtimex", r"status: +\d+ \(.*UNSYNC")
    ntp.silent = False
    guest.wait_offset("pc", lambda offset: abs(offset) < 60)
    guest.shows("adjtimex", r"status: +8193 ")  # STA_NANO | STA_PLL
    until(lambda: int(guest.inside("cat /sys/class/rtc/rtc0/since_epoch")) - time.time(), lambda offset: abs(offset) < 3600, 180, pause=2)
    same(guest.get("/api/v1/namespaces/default/pods/inspector")["status"]["containerStatuses"][0]["restartCount"], 0)


def interfaces() -> None:
    """bond, VLANs, MTUs, routes and search domain are as configured"""
    guest.shows("ip addr; ip route; cat /etc/resolv.conf", r"bond0: .* mtu 9000.*\s+link/ether 52:54:00:00:00:01",
                "servers@bond0: .* mtu 1500", "storage@bond0: .* mtu 9000", "default via 192.0.2.1 dev servers",
                "203.0.113.0/24 via 198.51.100.1 dev storage", "search lan.test")
    guest.inside("ping -c 1 -W 5 198.51.100.1")
    expect("DHCPDISCOVER" not in untagged.log(), "DHCP on the bond itself")


def failover() -> None:
    """the bond survives the loss of its active member, which the console names"""
    guest.monitor("set_link nic1 off")
    guest.shows("cat /proc/net/bonding/bond0", "Currently Active Slave: eth0")
    guest.wait("bond0: its member eth1 has no link")


def slewed() -> None:
    """a small offset is slewed"""
    ntp.offset = -0.3
    guest.shows("adjtimex", r"offset: +-\d{8,9} ")  # still to be slewed, in nanoseconds


run([guest], [dead_battery, corrected_late, slewed, interfaces, failover])
