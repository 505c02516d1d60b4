#!/usr/bin/env python3
"""The process `lease` on veth pairs, against dnsmasq and an NTP server. This program plays PID 1, and
mocks /sys/class/net so that the veths count as NICs. The scenarios run in parallel, each in
namespaces of its own. Needs root. Usage: lease_test.py [SCENARIO]"""

import contextlib
import ctypes
import json
import os
import re
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import Any, Callable, Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import cluster  # noqa: E402
import incidents  # noqa: E402
from control import expect  # noqa: E402
from lan import Dnsmasq, NtpServer, sh  # noqa: E402
from pods import same, until  # noqa: E402
from steps import attempt  # noqa: E402
from waiting import DEADLINE  # noqa: E402

KEELSON = os.path.abspath(os.environ.get("KEELSON", os.path.join(cluster.BUILD, "keelson")))
NEWNET, NEWNS = 0x40000000, 0x20000
libc = ctypes.CDLL(None, use_errno=True)


def enumerators(*sources: str) -> dict[str, int]:
    """The numbers of messages and fields, from the headers."""
    known: dict[str, int] = {}
    for source in sources:
        text = re.sub(r"/\*.*?\*/", "", Path(cluster.TOP, "core", source).read_text(), flags=re.S)
        for body in re.findall(r"enum[ \w]*{([^}]*)}", text):
            value = -1
            for name, given in re.findall(r"(\w+)\s*(?:=\s*(\w+))?\s*(?:,|$)", body):
                value = value + 1 if not given else known[given] if given in known else int(given)
                known[name] = value
    return known


N = enumerators("lib/ipc/start_msg.h", "lib/ipc/role.h")


def message(kind: str, **fields: bytes | int) -> bytes:
    values = {tag: struct.pack("<Q", v) if isinstance(v, int) else v for tag, v in fields.items()}
    return struct.pack("<BBHI", 1, 0, N[kind], 0) + b"".join(
        struct.pack("<BI", N["TAG_" + tag], len(v)) + v for tag, v in values.items())


def field(data: bytes, tag: str) -> list[bytes]:
    found, at = [], 8
    while at < len(data):
        number, n = struct.unpack_from("<BI", data, at)
        found += [data[at + 5:at + 5 + n]] * (number == N["TAG_" + tag])
        at += 5 + n
    return found


def ip_text(data: bytes) -> str:
    return socket.inet_ntop(socket.AF_INET6 if data[0] == 6 else socket.AF_INET, data[7:])


class Machine:
    """NIC ethN has its cable's other end, portN, in the namespace that the test runs in."""

    def __init__(self, directory: str) -> None:
        self.directory = "/run/keelson-lease/state"  # Landlock allows no other
        expect(libc.unshare(NEWNET | NEWNS) == 0, "unshare")
        self.inside = os.open("/proc/self/ns/net", os.O_RDONLY)
        sh("mount --make-rprivate / && mount -t tmpfs none /sys/class/net && ip link set lo up")
        sh(f"mount -t tmpfs none /run && mkdir -p {self.directory} && mount --bind {directory} {self.directory}")
        expect(libc.unshare(NEWNET) == 0, "unshare")
        self.outside = os.open("/proc/self/ns/net", os.O_RDONLY)
        sh("ip link set lo up")
        self.process: subprocess.Popen[bytes] | None = None
        self.heard: list[bytes] = []

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        libc.setns(self.inside, NEWNET)
        try:
            yield
        finally:
            libc.setns(self.outside, NEWNET)

    def sh(self, command: str) -> str:
        with self.entered():
            return sh(command)

    def add_nic(self, n: int, address: str = "", cable: bool = True) -> None:
        os.makedirs(f"/sys/class/net/eth{n}/device", exist_ok=True)
        sh(f"ip link add port{n} type veth peer name eth{n} address 52:54:00:00:00:0{n} "
           f"netns /proc/{os.getpid()}/fd/{self.inside}")
        if address:
            sh(f"ip addr add {address} dev port{n}")
        self.cable(n, cable)

    def cable(self, n: int, plugged: bool) -> None:
        sh(f"ip link set port{n} {'up' if plugged else 'down'}")

    def start(self, restarts: int = 0, mount_s: int = 0, **settings: Any) -> None:
        self.control, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.heard = []
        with self.entered():
            self.process = subprocess.Popen(["bash", "-c", 'exec -a "keelson: lease" "$0" 3<&0', KEELSON],
                                            stdin=theirs.fileno())
        theirs.close()
        state = os.open(self.directory, os.O_RDONLY)
        start = message("MSG_START", NODE_NAME=b"default", FLAGS=3, RESTARTS=restarts, SETTINGS=json.dumps(settings).encode())
        if restarts:
            socket.send_fds(self.control, [message("MSG_SOCKET", SOCKET=N["ROLE_SOCKET_DIR"])], [state])
        self.control.send(start)
        time.sleep(mount_s)
        socket.send_fds(self.control, [message("MSG_STATE_DIR")], [state])
        threading.Thread(target=self.listen, args=(self.control, self.heard), daemon=True).start()

    @staticmethod
    def listen(control: socket.socket, heard: list[bytes]) -> None:
        with contextlib.suppress(ConnectionResetError):
            while data := control.recv(65536):
                heard.append(data)

    def stop(self) -> None:
        if self.process:
            self.control.send(message("MSG_STOP"))
            same(self.process.wait(DEADLINE), 0)
            self.process = None

    def reboot(self, **settings: Any) -> None:
        self.stop()
        self.sh("ip -4 addr flush scope global")
        self.start(**settings)

    def messages(self, kind: str) -> list[bytes]:
        return [m for m in self.heard if struct.unpack_from("<H", m, 2)[0] == N[kind]]

    def last(self, kind: str, tag: str) -> list[bytes]:
        return field(self.messages(kind)[-1], tag)

    def reports(self) -> list[list[str]]:
        return [[ip_text(a) for a in field(m, "ADDR")] for m in self.messages("MSG_LEASE")]

    def in_kernel(self) -> list[str]:
        return sorted(line.split()[3].split("/")[0] for line in self.sh("ip -o addr show scope global").splitlines())

    def has(self, *addresses: str) -> None:
        """It reports these, in this order, and the kernel has no others."""
        until(lambda: (self.reports()[-1], self.in_kernel()), lambda got: got == (list(addresses), sorted(addresses)))

    def routes(self, *lines: str) -> None:
        until(lambda: self.sh("ip route; ip -6 route"), lambda table: all(line in table for line in lines))

    def shows(self, pattern: str, kind: str = "MSG_NETWORK_NOTICE") -> None:
        until(lambda: self.last(kind, "TEXT")[0].decode(), lambda text: re.fullmatch(pattern, text))

    def offsets(self) -> list[float]:
        """Of the reported times against this machine's clock."""
        boot = min(-time.monotonic() + time.time() for _ in range(3))  # a stall between the two calls only adds
        return [struct.unpack("<q", field(m, "VALUE")[0])[0] / 1e9 - boot for m in self.messages("MSG_CLOCK")]

    def measures(self, server: NtpServer) -> None:
        """A stall lengthens one direction, and shifts the time by no more than it adds to the reported error."""
        offset = until(self.offsets, bool)[0]
        error = struct.unpack("<q", field(self.messages("MSG_CLOCK")[0], "ERROR_NS")[0])[0] / 1e9
        expect(abs(offset - server.offset) < error - server.delay + 0.1, f"offset {offset}, error {error}")


def confirms(server: Dnsmasq) -> None:
    """Its first DHCPACK needed no DHCPDISCOVER. One may follow if it responded late."""
    log = until(server.log, lambda text: "DHCPACK" in text)
    expect("DHCPDISCOVER" not in log.partition("DHCPACK")[0], log)


def bridge(m: Machine, *nics: int) -> None:
    sh("ip link add lan type bridge; ip addr add 192.0.2.1/24 dev lan; ip link set lan up")
    for n in nics:
        m.add_nic(n, cable=False)
        sh(f"ip link set port{n} master lan")


def options(m: Machine) -> None:
    """a lease brings address, routes, MTU, DNS, search domains, host name and time"""
    m.add_nic(0, "192.0.2.1/24")
    server = Dnsmasq("port0", "192.0.2.10", "", "6,192.0.2.53", "12,Attic.lan.test", "15,ignored.test", "26,1400",
                     "42,192.0.2.1", "119,a.lan.test,b.lan.test")
    ntp = NtpServer("192.0.2.1", offset=1000)
    ntp.forge_first = True
    m.start()
    m.has("192.0.2.10")
    m.routes("default via 192.0.2.1 dev eth0")
    same([ip_text(a) for a in m.last("MSG_LEASE", "RESOLVER")], ["192.0.2.53"])
    same(m.last("MSG_LEASE", "SEARCH") + m.last("MSG_LEASE", "HOST_NAME"), [b"a.lan.test b.lan.test", b"attic"])
    expect(" mtu 1400 " in m.sh("ip link show eth0"), "the MTU")
    m.measures(ntp)
    m.reboot(name="mine", network={"dns": ["192.0.2.54"], "search": ["own.test"], "gateway": "192.0.2.2", "mtu": 1300})
    m.routes("default via 192.0.2.2 dev eth0")
    m.has("192.0.2.10")
    same(([ip_text(a) for a in m.last("MSG_LEASE", "RESOLVER")], m.last("MSG_LEASE", "SEARCH")), (["192.0.2.54"], [b"own.test"]))
    expect(" mtu 1300 " in m.sh("ip link show eth0"), "the configured MTU")
    until(server.log, lambda log: "client provides name: mine" in log)


def reconfigured(m: Machine) -> None:
    """a restart with another configuration takes back the addresses and the MTU of the previous one"""
    m.add_nic(0, "192.0.2.1/24")
    m.start(network={"addresses": ["192.0.2.5/24"], "mtu": 1300})
    m.has("192.0.2.5")
    m.stop()
    m.start(restarts=1, network={"addresses": ["192.0.2.6/24"], "mtu": 1200})
    m.has("192.0.2.6")
    expect(" mtu 1200 " in m.sh("ip link show eth0"), "the new MTU")
    m.stop()
    m.start(restarts=2, network={"addresses": ["192.0.2.5/24"]})
    m.has("192.0.2.5")
    expect(" mtu 1500 " in m.sh("ip link show eth0"), "the original MTU")


def cloud(m: Machine) -> None:
    """a /32 lease reaches its gateway, and classless routes replace option 3"""
    m.add_nic(0, "192.0.2.1/24")
    server = Dnsmasq("port0", "192.0.2.10", "", "1,255.255.255.255", "3,10.9.9.1")
    m.start()
    m.routes("default via 10.9.9.1 dev eth0")
    server.stop()
    Dnsmasq("port0", "192.0.2.11", "", "1,255.255.255.255", "3,192.0.2.9",
            "121,10.9.9.2/32,0.0.0.0,172.20.0.0/16,10.9.9.2,0.0.0.0/0,10.9.9.2")
    m.reboot()
    m.has("192.0.2.11")
    m.routes("default via 10.9.9.2 dev eth0", "172.20.0.0/16 via 10.9.9.2")
    expect("192.0.2.9" not in m.sh("ip route"), m.sh("ip route"))


def late(m: Machine) -> None:
    """the console names what is missing, until a hot-plugged NIC beside a dead link gets a lease"""
    m.start()
    m.shows("no address yet: no wired NIC found.*")
    m.add_nic(0, cable=False)
    m.shows("no address yet: eth0 has no link.*")
    m.cable(0, True)
    m.shows("no address yet: eth0 has a link, but no DHCP server responds.*")
    m.add_nic(1, "192.0.2.1/24")
    Dnsmasq("port1", "192.0.2.10")
    m.has("192.0.2.10")
    m.shows("")
    m.shows("", "MSG_STATUS")
    sh("ip link del port1")
    m.has()


def link_returns(m: Machine) -> None:
    """when the link returns the lease is confirmed, or replaced on another network"""
    m.add_nic(0, "192.0.2.1/24")
    server = Dnsmasq("port0", "192.0.2.10")
    m.start()
    m.has("192.0.2.10")
    server.stop()  # it may still have retransmissions to respond to
    server = Dnsmasq("port0", "192.0.2.10")
    m.cable(0, False)
    m.cable(0, True)
    confirms(server)
    same(m.reports(), [["192.0.2.10"]])
    server.stop()
    sh("ip addr flush dev port0; ip addr add 198.51.100.1/24 dev port0")
    Dnsmasq("port0", "198.51.100.10")
    m.cable(0, False)
    m.cable(0, True)
    m.has("198.51.100.10")
    m.routes("default via 198.51.100.1")


def cable_moves(m: Machine) -> None:
    """the address follows the cable to another port, by DHCP and statically"""
    bridge(m, 0, 1)
    server = Dnsmasq("lan", "192.0.2.10")
    m.cable(0, True)
    m.start()
    m.has("192.0.2.10")
    server.stop()
    Dnsmasq("lan", "192.0.2.11")
    m.cable(0, False)
    m.cable(1, True)
    m.has("192.0.2.11")
    m.routes("default via 192.0.2.1 dev eth1")
    m.reboot(network={"addresses": ["192.0.2.77/24"], "gateway": "192.0.2.1"})
    m.has("192.0.2.77")
    m.routes("default via 192.0.2.1 dev eth1")
    m.cable(1, False)
    m.cable(0, True)
    m.routes("default via 192.0.2.1 dev eth0")
    m.has("192.0.2.77")


def same_lan(m: Machine) -> None:
    """two NICs on one LAN do not take each other for a conflict"""
    bridge(m, 0, 1)
    server = Dnsmasq("lan", "192.0.2.10", "192.0.2.11")
    m.cable(0, True)
    m.cable(1, True)
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as wire:
        wire.bind(("lan", 0x806))
        wire.settimeout(DEADLINE)
        m.start()
        announced: list[str] = []  # probing ends with two ARP announcements (RFC 5227)
        while min(map(announced.count, ("192.0.2.10", "192.0.2.11"))) < 2 and "DHCPDECLINE" not in server.log():
            arp = wire.recv(64)
            if arp[14:18] == arp[24:28]:
                announced.append(socket.inet_ntoa(arp[14:18]))
    expect("DHCPDECLINE" not in server.log() and len(m.in_kernel()) == 2, server.log())


def home(m: Machine) -> None:
    """the NIC that had the node IP keeps it, whichever comes first at the next boot"""
    m.add_nic(1, "198.51.100.1/24")
    Dnsmasq("port1", "198.51.100.10")
    m.start()
    m.has("198.51.100.10")
    m.add_nic(0, "192.0.2.1/24")
    Dnsmasq("port0", "192.0.2.10")
    m.has("198.51.100.10", "192.0.2.10")
    m.reboot()
    m.has("198.51.100.10", "192.0.2.10")
    same({report[0] for report in m.reports()}, {"198.51.100.10"})
    expect("dev eth1" in m.sh("ip route get 203.0.113.1"), m.sh("ip route"))


def default_route(m: Machine) -> None:
    """a new node's IP moves to the NIC with a default route, also after a reboot with only a BMC's link"""
    m.add_nic(0, "198.51.100.1/30")
    Dnsmasq("port0", "198.51.100.2", "", "3")
    m.start()
    m.has("198.51.100.2")
    m.reboot()
    m.has("198.51.100.2")
    m.add_nic(1, "203.0.113.1/24")
    Dnsmasq("port1", "203.0.113.10", "", "3")
    until(m.in_kernel, lambda got: len(got) == 2)
    m.add_nic(2, "192.0.2.1/24")
    Dnsmasq("port2", "192.0.2.10")
    m.has("192.0.2.10", "198.51.100.2", "203.0.113.10")
    m.reboot(network={"node_ip": "203.0.113.0/24"})
    m.has("203.0.113.10", "192.0.2.10", "198.51.100.2")
    same({report[0] for report in m.reports() if report}, {"203.0.113.10"})
    m.reboot(network={"node_ip": "203.0.113.99"})
    m.shows(r"no address yet: waiting for an address that matches network.node_ip \(203.0.113.99\); this machine has 192.0.2.10.*")
    same([report for report in m.reports() if report], [])


def isolated(m: Machine) -> None:
    """a node that began without a default route keeps its IP when another NIC gets one"""
    m.add_nic(1, "198.51.100.1/24")
    Dnsmasq("port1", "198.51.100.10", "", "3")
    m.start()
    m.has("198.51.100.10")
    m.stop()
    m.add_nic(0, "192.0.2.1/24")
    Dnsmasq("port0", "192.0.2.10")
    m.reboot()
    m.has("198.51.100.10", "192.0.2.10")


def advertised(m: Machine) -> None:
    """in a dual-stack cluster, the address from router advertisements is the node's, and follows the prefix"""
    def advertise(preferred_s: dict[str, int]) -> list[str]:
        options = b"".join(struct.pack("!4B3I", 3, 4, 64, 0xc0, 3600, seconds, 0) + socket.inet_pton(socket.AF_INET6, prefix)
                           for prefix, seconds in preferred_s.items())
        with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as router:
            router.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
            router.sendto(struct.pack("!B5xH8x", 134, 1800) + options, ("ff02::1", 0, 0, socket.if_nametoindex("port0")))
        return m.reports()[-1]

    m.add_nic(0, "192.0.2.1/24")
    m.sh("echo 2 >/proc/sys/net/ipv6/conf/eth0/use_tempaddr")
    m.start(network={"addresses": ["192.0.2.10/24"]}, pods={"cluster_cidr_ipv6": "fd00:244::/56"})
    m.has("192.0.2.10")
    first, second = ["192.0.2.10", "2001:db8::5054:ff:fe00:0"], ["192.0.2.10", "2001:db8:1:0:5054:ff:fe00:0"]
    until(lambda: advertise({"2001:db8::": 3600}), lambda got: got == first)
    until(lambda: advertise({"2001:db8::": 0, "2001:db8:1::": 3600}), lambda got: got == second)
    same(m.reports(), [["192.0.2.10"], first, second])


def remembered(m: Machine) -> None:
    """the lease survives restarts and reboots, with or without a server; its address outlasts it"""
    m.add_nic(0, "192.0.2.1/24")
    server = Dnsmasq("port0", "192.0.2.10")
    m.start()
    m.has("192.0.2.10")
    m.stop()
    expect("DHCPRELEASE" not in server.log(), server.log())
    server.stop()
    server = Dnsmasq("port0", "192.0.2.2", "192.0.2.250")  # it has forgotten the client
    m.reboot()
    m.has("192.0.2.10")
    confirms(server)
    server.stop()
    m.stop()
    m.start(restarts=1)
    m.has("192.0.2.10")
    m.reboot()
    m.has("192.0.2.10")
    m.routes("default via 192.0.2.1")
    m.stop()
    saved = Path(m.directory, "525400000000-0")
    saved.write_bytes(b"1\n" + saved.read_bytes().split(b"\n", 1)[1])  # it has expired
    Dnsmasq("port0", "192.0.2.2", "192.0.2.250", authoritative=False)
    m.reboot()
    m.has("192.0.2.10")


def tagged(m: Machine) -> None:
    """a DHCP server in a VLAN is not heard on the NIC below, but priority-tagged frames are"""
    m.add_nic(0)
    wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x800))
    wire.bind(("port0", 0))
    wire.settimeout(DEADLINE)
    m.start()
    offer, ack, kind = 2, 5, 0
    while kind != ack:  # a client may start again with another transaction ID
        request = wire.recv(2048)
        kind = ack if b"\x35\x01\x03" in request[282:] else offer
        for tag, address in (7, "198.51.100.10"), (0xa000, "192.0.2.10"):
            dhcp = (b"\x02" + request[43:58] + socket.inet_aton(address) + request[62:282] +
                    bytes([53, 1, kind, 54, 4, 192, 0, 2, 1, 51, 4, 0, 0, 14, 16, 255]))
            ip = struct.pack("!BBHIBBH4s4s", 0x45, 0, 28 + len(dhcp), 0, 64, 17, 0, bytes([192, 0, 2, 1]), b"\xff" * 4)
            ip = ip[:10] + struct.pack("!H", -sum(struct.unpack("!10H", ip)) % 0xffff) + ip[12:]
            wire.send(b"\xff" * 6 + b"\x02" * 6 + struct.pack("!HHH", 0x8100, tag, 0x800) + ip +
                      struct.pack("!4H", 67, 68, 8 + len(dhcp), 0) + dhcp)
    m.has("192.0.2.10")


def listed(m: Machine) -> None:
    """interfaces by name and MAC get addresses, MTU and routes; what is wrong is shown"""
    for n, address in enumerate(("198.51.100.1/24", "192.0.2.1/24", "203.0.113.1/24")):
        m.add_nic(n, address)
    Dnsmasq("port1", "192.0.2.10")
    unused = Dnsmasq("port2", "203.0.113.10")
    sh("ip addr add 198.51.100.10/32 dev port0")
    m.start(network={"interfaces": [
        {"interface": "52:54:00:00:00:01", "dhcp": True},
        {"interface": "eth0", "addresses": ["198.51.100.10/24", "2001:db8::10/64"], "gateway6": "fe80::1", "mtu": 9000,
         "routes": [{"to": "172.16.0.0/12", "via": "10.1.1.1", "metric": 7}, {"to": "10.1.1.1/32"},
                    {"to": "10.2.0.0/16", "via": "10.3.3.3"}]},
        {"interface": "52:54:00:00:00:09", "dhcp": True}]})
    m.has("192.0.2.10", "198.51.100.10", "2001:db8::10")
    table = ("172.16.0.0/12 via 10.1.1.1 dev eth0 proto 108 metric 7", "default via fe80::1 dev eth0",
             "default via 192.0.2.1 dev eth1")
    m.routes(*table)
    expect(" mtu 9000 " in m.sh("ip link show eth0"), "the MTU")
    for problem in ("52:54:00:00:00:09, which does not exist .*eth2 52:54:00:00:00:02", "route to 10.2.0.0/16",
                    "eth0: another host uses the address 198.51.100.10"):
        m.shows(f".*{problem}.*")
    m.sh("ip addr add 192.0.2.200/32 dev eth1; ip link set eth0 down")
    m.routes(*table)
    expect("192.0.2.200" in m.in_kernel(), "it removed an address of somebody else")
    expect("DHCPDISCOVER" not in unused.log(), "DHCP on a NIC that is not listed")


def time_servers(m: Machine) -> None:
    """NTP servers are tried in order, by name and over IPv6, and the round trip is corrected"""
    m.add_nic(0, "192.0.2.1/24")
    sh("ip addr add 2001:db8::1/64 dev port0 nodad")
    Dnsmasq("port0", "192.0.2.10", dns={"ntp.lan.test": "2001:db8::1"})
    refusing = NtpServer("192.0.2.1")
    refusing.kiss = b"DENY"
    ntp = NtpServer("2001:db8::1", offset=100, delay=0.5)
    m.start(network={"addresses": ["192.0.2.10/24", "2001:db8::10/64"], "dns": ["192.0.2.1"],
                     "ntp": ["192.0.2.1", "nosuch.lan.test", "ntp.lan.test"]})
    m.measures(ntp)
    same(refusing.requests, 1)


def default_time_server(m: Machine) -> None:
    """without other NTP servers the default is used, unless it is switched off"""
    m.add_nic(0, "192.0.2.1/24")
    server = Dnsmasq("port0", "192.0.2.10", dns={"time.cloudflare.com": "192.0.2.1"})
    ntp = NtpServer("192.0.2.1")
    m.start(network={"ntp": []})
    m.has("192.0.2.10")
    m.add_nic(1, "198.51.100.1/24")  # a query would precede this lease
    Dnsmasq("port1", "198.51.100.10")
    m.has("192.0.2.10", "198.51.100.10")
    expect("query[" not in server.log() and not ntp.requests, server.log())
    ntp.silent = True
    m.reboot()
    m.shows(r"no time from NTP \(time.cloudflare.com: no response\).*", "MSG_TIME_NOTICE")
    ntp.silent = False
    until(m.offsets, bool)
    m.shows("", "MSG_TIME_NOTICE")


def false_time(m: Machine) -> None:
    """once synchronized, one wild response does not step the clock, but two that agree do"""
    m.add_nic(0, "192.0.2.1/24")
    ntp = NtpServer("192.0.2.1")
    ntp.next_offsets = [0, 5000, 9000]
    m.start(network={"addresses": ["192.0.2.10/24"], "ntp": ["192.0.2.1"]})
    until(lambda: ntp.requests, lambda n: n >= 2)
    same([round(offset, -3) for offset in until(m.offsets, lambda all: len(all) > 1)], [0, 9000])
    same((ntp.requests, m.last("MSG_CLOCK", "CLOCK_STEP")), (4, [struct.pack("<Q", 1)]))


SCENARIOS: tuple[Callable[[Machine], None], ...] = (
    options, cloud, late, link_returns, cable_moves, same_lan, home, remembered, tagged, listed, time_servers,
    default_time_server, false_time, reconfigured, default_route, advertised, isolated)


def run(scenario: Callable[[Machine], None]) -> None:
    with tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o777)
        m = Machine(directory)
        try:
            scenario(m)
        finally:
            m.stop()


def main(scenarios: tuple[Callable[[Machine], None], ...] = SCENARIOS) -> bool:
    if len(sys.argv) > 1:
        scenario = next(s for s in scenarios if s.__name__ == sys.argv[1])
        return bool(attempt(scenario.__doc__, run, scenario))
    children = [subprocess.Popen([sys.executable, sys.argv[0], s.__name__], text=True, stdout=subprocess.PIPE,
                                 stderr=subprocess.PIPE) for s in scenarios]
    for child in children:
        result, log = child.communicate()
        incidents.scan(log, "lease")
        print(result + "".join(f"# {line}\n" for line in log.splitlines() if child.returncode), end="", flush=True)
    return not any(child.returncode for child in children)


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
