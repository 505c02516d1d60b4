#!/usr/bin/env python3
"""A node keeps its DHCP address, on the machine of lease_test.py. Needs root.
Usage: lease_keeping_test.py [SCENARIO]"""

import os
import socket
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from control import expect  # noqa: E402
from lan import Dnsmasq, sh  # noqa: E402
from lease_test import Machine, bridge, main, message  # noqa: E402
from pods import same, until  # noqa: E402
from waiting import DEADLINE  # noqa: E402

OURS, POOL = "192.0.2.10", ("192.0.2.2", "192.0.2.250")
STRANGER = bytes.fromhex("020000000099")


def first_lease(m: Machine) -> None:
    m.add_nic(0, "192.0.2.1/24")
    server = Dnsmasq("port0", OURS)
    m.start()
    m.has(OURS)
    server.stop()


def router_starts_last(m: Machine, *pool: str, **options: Any) -> None:
    first_lease(m)
    m.reboot()
    m.has(OURS)
    until(Dnsmasq("port0", *pool, **options).log, lambda log: "DHCPACK" in log)


def pinged(m: Machine) -> None:
    """a router that has lost its leases and pings before it offers does not interrupt the address"""
    router_starts_last(m, *POOL, ping=True)
    m.has(OURS)
    same(m.reports(), [[OURS]])


def pinged_without_authority(m: Machine) -> None:
    """one that is not authoritative grants the address once the node has paused using it"""
    router_starts_last(m, *POOL, ping=True, authoritative=False)
    m.has(OURS)


def renumbered(m: Machine) -> None:
    """the node takes another address from a router that no longer has its own"""
    router_starts_last(m, "192.0.2.77", authoritative=False)
    m.has("192.0.2.77")


def refused(m: Machine) -> None:
    """after a DHCPNAK the address is requested again, and its NIC gets the node IP back"""
    first_lease(m)
    m.add_nic(1, "198.51.100.1/24")
    Dnsmasq("port1", "198.51.100.10")
    m.has(OURS, "198.51.100.10")
    server = Dnsmasq("port0", "192.0.2.0", "static")
    m.reboot()
    until(server.log, lambda log: "DHCPNAK" in log)
    m.has("198.51.100.10")
    server.stop()
    Dnsmasq("port0", *POOL)
    m.has(OURS, "198.51.100.10")


def slow_disk(m: Machine) -> None:
    """on a slow disk DHCP waits for the saved lease, and the node IP waits for DHCP"""
    first_lease(m)
    m.add_nic(1)
    Dnsmasq("port0", *POOL)
    m.reboot(mount_s=14, network={"interfaces": [{"interface": "eth0", "dhcp": True},
                                                 {"interface": "eth1", "addresses": ["198.51.100.10/24"]}]})
    m.has(OURS, "198.51.100.10")
    same(m.reports(), [[OURS, "198.51.100.10"]])


def names(m: Machine) -> None:
    """an unnamed node sends its provisional name, ignores the echo, and sends its final name"""
    m.add_nic(0, "192.0.2.1/24")
    server = Dnsmasq("port0", OURS)
    m.start()
    m.has(OURS)
    until(server.log, lambda log: "client provides name: default" in log)
    same(m.last("MSG_LEASE", "HOST_NAME"), [b""])
    m.control.send(message("MSG_NODE_NAME", NODE_NAME=b"n" * 63))
    until(server.log, lambda log: "client provides name: " + "n" * 63 in log)
    same(m.reports(), [[OURS]])


class Stranger:
    """Another host's ARP on port0."""

    def __init__(self) -> None:
        self.wire = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)
        self.wire.bind(("port0", 0x806))
        self.wire.settimeout(DEADLINE)

    def send(self, sender: str) -> None:
        self.wire.sendto(bytes.fromhex("0001080006040001") + STRANGER + socket.inet_aton(sender) + bytes(6) +
                         socket.inet_aton(OURS), ("port0", 0x806, 0, 0, b"\xff" * 6))

    def hears(self, sender: str) -> None:
        while True:
            arp = self.wire.recv(64)
            if (arp[7], arp[14:18], arp[24:28]) == (1, socket.inet_aton(sender), socket.inet_aton(OURS)):
                return


def claimed(m: Machine) -> None:
    """probes and stray announcements take no address; a host that uses it is resisted, then named"""
    m.add_nic(0, "192.0.2.1/24")
    stranger = Stranger()
    server = Dnsmasq("port0", OURS)
    m.start()
    stranger.hears("0.0.0.0")
    for sender in "0.0.0.0", OURS, OURS:
        stranger.send(sender)
    stranger.hears(OURS)
    stranger.hears(OURS)
    expect("DHCPDECLINE" not in server.log(), server.log())
    server.stop()
    server = Dnsmasq("port0", *POOL)
    sh(f"ip addr add {OURS}/32 dev port0")
    stranger.send(OURS)
    stranger.hears(OURS)
    m.shows(f".*another host uses the address {OURS}: reconfigure {STRANGER.hex(':')}.*")
    until(m.in_kernel, lambda now: now and now != [OURS])
    expect("DHCPDECLINE" in server.log(), server.log())


def proxied(m: Machine) -> None:
    """a router that responds to ARP for the whole subnet is no conflict"""
    first_lease(m)
    m.stop()
    sh("ip route add local 192.0.2.0/24 dev lo")
    stranger = Stranger()
    m.start(restarts=1)
    stranger.hears(OURS)
    stranger.hears(OURS)
    m.has(OURS)


def boot_with_random_macs(m: Machine, *devices: str, kind: int = 1, **settings: Any) -> list[tuple[str, str]]:
    """Returns the MAC and IP address of each device. `kind` is their addr_assign_type."""
    m.stop()
    sh("ip link del port0; ip link del port1; rm -rf /sys/class/net/eth*")
    for n, device in enumerate(devices):
        sh(f"cd /sys/class/net && mkdir -p eth{n} {device} && ln -s ../{device} eth{n}/device && "
           f"echo {kind} >eth{n}/addr_assign_type && "
           f"ip link add port{n} up master lan type veth peer name eth{n} netns /proc/{os.getpid()}/fd/{m.inside}")
    m.start(**settings)
    until(lambda: m.reports()[-1], lambda addresses: len(addresses) == len(devices))
    return [(m.sh(f"ip -br link show eth{n}").split()[2], m.sh(f"ip -4 -br addr show eth{n}").split()[2])
            for n in range(len(devices))]


def erase(m: Machine) -> None:
    m.stop()
    for file in Path(m.directory).iterdir():
        file.unlink()


def board(m: Machine, serial: str) -> None:
    m.stop()
    sh("mount -t tmpfs none /sys/firmware && mkdir -p /sys/firmware/devicetree/base")
    Path("/sys/firmware/devicetree/base/serial-number").write_text(serial + "\0")


def random_macs(m: Machine) -> None:
    """NICs with random MACs keep their addresses when names swap or a device moves; copies differ"""
    bridge(m)
    Dnsmasq("lan", *POOL)
    board(m, "0123456789abcdef")
    a, b = boot_with_random_macs(m, "a", "b")
    expect(a[0] != b[0], "two NICs share a MAC address")
    same(boot_with_random_macs(m, "b", "a"), [b, a])
    same(boot_with_random_macs(m, "moved", "a"), [b, a])
    erase(m)
    expect(boot_with_random_macs(m, "a")[0][0] != a[0], "a copy has the same MAC address")
    erase(m)
    same(boot_with_random_macs(m, "a", network={"interface": a[0]}), [a])


def random_mac_origins(m: Machine) -> None:
    """an upgraded node keeps its last random MAC; a board's serial number outlasts a reset"""
    bridge(m)
    Dnsmasq("lan", *POOL)
    board(m, "5be1c07a9d3f2e68")
    boot_with_random_macs(m, "a", kind=0)
    old = boot_with_random_macs(m, "a", kind=0)
    same(boot_with_random_macs(m, "a"), old)
    board(m, "77d04c1ab9e35f20")
    other = boot_with_random_macs(m, "a")
    expect(other[0][0] != old[0][0], "a copy of the disk has the same MAC address")
    erase(m)
    same(boot_with_random_macs(m, "a"), other)


if __name__ == "__main__":
    sys.exit(0 if main((pinged, pinged_without_authority, renumbered, refused, names, claimed, proxied, random_macs,
                        random_mac_origins, slow_disk)) else 1)
