"""The servers of a LAN, for tests of the host network: dnsmasq and an NTP server.
The caller is in a network namespace of its own."""

import os
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import threading
import time

from control import expect
from waiting import retry


def sh(command: str) -> str:
    return subprocess.run(command, shell=True, check=True, text=True, capture_output=True).stdout


class Dnsmasq:
    """DHCP on one interface. With `dns`, it also answers for these names and no others."""

    def __init__(self, interface: str, first: str, last: str = "", *options: str,
                 dns: dict[str, str] | None = None, authoritative: bool = True, ping: bool = False) -> None:
        self.file = tempfile.NamedTemporaryFile("r")
        program = shutil.which("dnsmasq", path=os.environ["PATH"] + ":/usr/sbin")
        self.process = subprocess.Popen([
            "setpriv", "--pdeathsig", "KILL", str(program), "--no-daemon", "--conf-file=/dev/null", "--no-resolv",
            "--no-hosts", f"--port={53 if dns else 0}", f"--interface={interface}", "--except-interface=lo",
            "--bind-interfaces", "--leasefile-ro", "--log-dhcp", "--log-queries", "--local=/#/",
            *([] if ping else ["--no-ping"]),
            f"--dhcp-range={first},{last or first},1h", *(["--dhcp-authoritative"] if authoritative else []),
            *(f"--host-record={name},{address}" for name, address in (dns or {}).items()),
            *(f"--dhcp-option={option}" for option in options)], stderr=open(self.file.name, "a"))
        retry(lambda: expect("lease time" in self.log(), f"dnsmasq: {self.log()}"))

    def log(self) -> str:
        self.file.seek(0)
        return str(self.file.read())

    def stop(self) -> None:
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()


class NtpServer:
    """Serves this machine's time plus `offset`. `delay` is simulated in each direction of the path."""

    def __init__(self, address: str, offset: float = 0, delay: float = 0) -> None:
        self.offset, self.delay = offset, delay
        self.next_offsets: list[float] = []  # each request first takes one of these as `offset`
        self.silent = False
        self.kiss = b""
        self.forge_first = False  # a response without the nonce, and with another time, comes first
        self.requests = 0
        self.socket = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((address, 123))
        threading.Thread(target=self.serve, daemon=True).start()

    def response(self, nonce: bytes, offset: float) -> bytes:
        now = struct.pack(">Q", int((time.time() + offset + 2208988800) * 2**32) % 2**64)
        return bytes([0x24, 0 if self.kiss else 2, 6, 0xec]) + bytes(8) + (self.kiss or b"LOCL") + now + nonce + now + now

    def serve(self) -> None:
        while True:
            request, client = self.socket.recvfrom(512)
            self.requests += 1
            if self.next_offsets:
                self.offset = self.next_offsets.pop(0)
            if self.silent:
                continue
            if self.forge_first:
                self.socket.sendto(self.response(bytes(8), 86400), client)
            time.sleep(self.delay)
            response = self.response(request[40:48], self.offset)
            time.sleep(self.delay)
            self.socket.sendto(response, client)
