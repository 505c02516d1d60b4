"""The process `installer` on the host, with this module as its PID 1 (core/lib/ipc/start_msg.h). It writes no disk."""

import dataclasses
import json
import os
import queue
import re
import socket
import struct
import subprocess
import tempfile
import threading
from pathlib import Path
from typing import Any

import syscalls
from control import KEELSON, TOP
from waiting import DEADLINE


def enumerators(header: str, first: str, start: int) -> dict[str, int]:
    """Of the C enum that begins with this name and value."""
    text = re.sub(r"/\*.*?\*/", "", Path(TOP, header).read_text(), flags=re.S)
    return {name: n for n, name in enumerate(re.findall(r"[A-Z]\w+", text[text.index(first):].partition("}")[0]), start)}


MSG = enumerators("core/lib/ipc/start_msg.h", "MSG_START", 1)
TAG = enumerators("core/lib/ipc/start_msg.h", "TAG_PEER", 1)
DISK = {"model": "", "serial": "", "usable": True, "hasData": False, "content": "empty"}
MACHINE: dict[str, Any] = {
    "hardware": {"manufacturer": "Example", "product": "Mini PC", "memoryBytes": 8 << 20, "cpu": {"threads": 4}},
    "disks": [{**DISK, "path": "/dev/nvme0n1", "model": "Fast SSD", "serial": "0012", "sizeBytes": 500107862016},
              {**DISK, "path": "/dev/sda", "model": "Old Disk", "sizeBytes": 2 * 10**12, "hasData": True, "content": "other data"},
              {**DISK, "path": "/dev/sdb", "sizeBytes": 8 * 10**9, "usable": False, "content": "read-only"}],
    "interfaces": [{"name": "eth0", "mac": "52:54:00:00:00:01", "driver": "igc", "carrier": True, "speedMbps": 2500},
                   {"name": "eth1", "mac": "52:54:00:00:00:02", "driver": "igc", "carrier": False}]}


@dataclasses.dataclass
class Submission:
    install: Any
    config: str
    backup: bytes | None


def content(fd: int) -> bytes:
    data = os.pread(fd, os.fstat(fd).st_size, 0)
    os.close(fd)
    return data


class Installer:
    def __init__(self, port: int, own_ip: str = "127.0.0.1") -> None:
        """It listens on loopback, whatever it is told that its address is."""
        self.screens: queue.Queue[dict[str, str]] = queue.Queue()
        self.submissions: queue.Queue[Submission] = queue.Queue()
        self.log = tempfile.TemporaryFile("w+")
        self.control, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        theirs.setblocking(False)
        with theirs:
            self.process = subprocess.Popen(["bash", "-c", 'exec -a "keelson: installer" "$0" 3<&0 </dev/null', KEELSON],
                                            stdin=theirs.fileno(), stderr=self.log)
        with socket.create_server(("127.0.0.1", port)) as listener:
            listener.setblocking(False)
            self.send("SOCKET", fd=listener.fileno(), SOCKET=0)
        address = struct.pack("<BHI4s", 4, port, 0, socket.inet_aton(own_ip))
        self.send("START", NODE_NAME=b"keelson", FLAGS=0, RESTARTS=0, LISTEN=address, ADDR=address)
        self.reader = threading.Thread(target=self.serve, daemon=True)
        self.reader.start()

    def send(self, kind: str, request: int = 0, fd: int | None = None, **fields: bytes | int) -> None:
        message = struct.pack("<BBHI", 1, 0, MSG[f"MSG_{kind}"], request)
        for name, value in fields.items():
            data = struct.pack("<Q", value) if isinstance(value, int) else value
            message += struct.pack("<BI", TAG[f"TAG_{name}"], len(data)) + data
        socket.send_fds(self.control, [message], [] if fd is None else [fd])

    def serve(self) -> None:
        while (received := socket.recv_fds(self.control, 1 << 16, 2))[0]:
            message, files = received[0], [content(fd) for fd in received[1]]
            kind, request = struct.unpack_from("<HI", message, 2)
            field = message[13:]  # the only one
            if kind == MSG["MSG_OPERATION"]:
                with open(syscalls.memfd_create("result"), "wb", buffering=0) as result:
                    result.write(json.dumps(MACHINE).encode())
                    self.send("OPERATION", request, result.fileno(), VALUE=0, TEXT=b"")
            elif kind == MSG["MSG_SETUP_PAGE"]:
                self.screens.put({line[:12].strip(): line[12:] for line in field.decode().splitlines()})
            elif kind == MSG["MSG_INSTALL"]:
                self.submissions.put(Submission(json.loads(field), files[0].decode(), files[1] if files[1:] else None))

    def screen(self) -> dict[str, str]:
        """The next one."""
        return self.screens.get(timeout=DEADLINE)

    def finish(self, failure: str = "") -> Submission:
        """Waits for an installation, and ends it."""
        submission = self.submissions.get(timeout=DEADLINE)
        self.send("INSTALL", TEXT=failure.encode())
        return submission

    def stop(self) -> str:
        """Returns its log."""
        if self.process.poll() is None:
            self.send("STOP")
        status = self.process.wait(DEADLINE)
        self.reader.join()
        self.log.seek(0)
        log = self.log.read()
        assert status == 0 and "is not allowed" not in log, f"status {status}: {log}"
        return log
