"""Name servers for the cluster's DNS to ask: Debian's unbound, and one whose answers a test writes."""

import os
import socket
import struct
import subprocess
import threading
from typing import Callable

import cluster
import hosts
from waiting import retry

A, SOA, AAAA, SRV, OPT = 1, 6, 28, 33, 41
NXDOMAIN = 3
os.environ["PATH"] += os.pathsep + os.path.join(cluster.TOP, "build", "tools")


def certificate(directory: str, name: str) -> str:
    """Makes dns.key and dns.crt, which is its own authority and is returned."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj",
                    f"/CN={name}", "-addext", f"subjectAltName=DNS:{name}", "-keyout", "dns.key", "-out", "dns.crt"],
                   cwd=directory, check=True, capture_output=True)
    with open(f"{directory}/dns.crt") as f:
        return f.read()


def unbound(directory: str, address: str, text: str) -> subprocess.Popen[bytes]:
    """Returns when it answers. text: more of its section `server`, and further ones."""
    with open(f"{directory}/unbound.conf", "w") as f:
        f.write(f'server:\ninterface: {address}\nusername: ""\nchroot: ""\npidfile: ""\ndirectory: "{directory}"\nlogfile: unbound.log\n'
                f'verbosity: 0\nmodule-config: "iterator"\naccess-control: 0.0.0.0/0 allow\n{text}\n')
    server = subprocess.Popen(["unbound", "-d", "-c", f.name], preexec_fn=hosts.die_with_parent)
    retry(lambda: socket.create_connection((address, 53)).close())
    return server


def query(name: str | list[bytes], number: int = 1, kind: int = A, *additional: bytes) -> bytes:
    """name: with dots, or its labels."""
    labels = b"".join(bytes([len(label)]) + label for label in (name.encode().split(b".") if isinstance(name, str) else name))
    return struct.pack(">6H", number, 0x100, 1, 0, 0, len(additional)) + labels + struct.pack(">BHH", 0, kind, 1) + b"".join(additional)


def opt(version: int = 0, flags: int = 0, options: bytes = b"") -> bytes:
    return struct.pack(">BHHBBHH", 0, OPT, 1232, 0, version, flags, len(options)) + options


def behind_name(message: bytes, at: int) -> int:
    while 0 < message[at] < 0xc0:
        at += 1 + message[at]
    return at + (2 if message[at] else 1)


def records(message: bytes) -> list[bytes]:
    """The data of the answer section."""
    found, at = [], behind_name(message, 12) + 4
    for _ in range(int.from_bytes(message[6:8], "big")):
        start = behind_name(message, at) + 10
        at = start + int.from_bytes(message[start - 2:start], "big")
        found.append(message[start:at])
    return found


def answer(asked: bytes, address: str | None, ttl: int = 60) -> bytes:
    """Without an address: there is no such name, for ttl seconds."""
    question = asked[12:behind_name(asked, 12) + 4]
    data = socket.inet_aton(address) if address else struct.pack(">2x5I", 1, 1, 1, 1, ttl)
    head = (0x8180, 1, 1, 0, 0) if address else (0x8180 | NXDOMAIN, 1, 0, 1, 0)
    record = struct.pack(">3HIH", 0xc00c, A if address else SOA, 1, ttl if address else 3600, len(data))
    return asked[:2] + struct.pack(">5H", *head) + question + record + data


class Scripted:
    """Calls `script` with each question and its sender, and sends what that returns."""

    def __init__(self, address: str, port: int) -> None:
        self.script: Callable[[bytes, tuple[str, int]], list[bytes]] = lambda asked, sender: []
        self.heard: list[tuple[bytes, tuple[str, int]]] = []
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind((address, port))
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        while True:
            asked, sender = self.socket.recvfrom(4096)
            self.heard.append((asked, sender))
            for message in self.script(asked, sender):
                self.socket.sendto(message, sender)

    def asked(self, label: str) -> list[tuple[bytes, tuple[str, int]]]:
        return [one for one in self.heard if label.encode() in one[0][12:]]
