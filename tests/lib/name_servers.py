"""Name servers for the cluster's DNS to ask: Debian's unbound, and one whose answers a test writes."""

import os
import socket
import struct
import subprocess
import threading
from typing import Callable

import cluster
import hosts

A, SOA = 1, 6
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
    cluster.retry(lambda: socket.create_connection((address, 53)).close(), 30, 0.05)
    return server


def query(name: str, number: int = 1) -> bytes:
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return struct.pack(">6H", number, 0x100, 1, 0, 0, 0) + labels + struct.pack(">BHH", 0, A, 1)


def answer(asked: bytes, address: str | None, ttl: int = 60) -> bytes:
    """Without an address: there is no such name, for ttl seconds."""
    question = asked[12:asked.index(0, 12) + 5]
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
