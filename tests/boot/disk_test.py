#!/usr/bin/env python3
"""qemu/disk, the disk that boot tests pull the plug of: what it keeps, what it loses, and that a seed draws the
same again."""

import os
import socket
import struct
import subprocess
import sys
import tempfile

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(TOP, "tests", "lib"))
from waiting import DEADLINE, retry  # noqa: E402

READ, WRITE, DISCONNECT, FLUSH, TRIM, WRITE_ZEROES = 0, 1, 2, 3, 4, 6
FUA = 1
SIZE = 1 << 20
ROOT = tempfile.TemporaryDirectory(prefix="keelson-disk-")


class Client:
    """An NBD client of one export."""

    def __init__(self, directory, seed=7):
        self.image = os.path.join(directory, "image")
        path = os.path.join(directory, "disk")
        self.process = subprocess.Popen([os.path.join(TOP, "qemu", "disk"), self.image, path, str(seed)], stdout=subprocess.PIPE,
                                        text=True)
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        retry(lambda: self.socket.connect(path))
        self.take(18)
        self.socket.sendall(struct.pack(">I", 3) + b"IHAVEOPT" + struct.pack(">II", 1, 0))
        self.size, self.flags = struct.unpack(">QH", self.take(10))

    def take(self, size):
        data = b""
        while len(data) < size:
            piece = self.socket.recv(size - len(data))
            if not piece:
                raise RuntimeError("the disk is gone")
            data += piece
        return data

    def ask(self, command, at=0, size=0, data=b"", flags=0):
        """The error and what was read."""
        self.socket.sendall(struct.pack(">IHHQQI", 0x25609513, flags, command, 5, at, size or len(data)) + data)
        magic, error, handle = struct.unpack(">IIQ", self.take(16))
        expect(magic == 0x67446698 and handle == 5, "an answer to something else")
        return error, self.take(size) if command == READ and not error else b""

    def end(self, orderly=False):
        """What it says at the end, and the image."""
        if orderly:
            self.socket.sendall(struct.pack(">IHHQQI", 0x25609513, 0, DISCONNECT, 5, 0, 0))
        self.socket.close()
        said = self.process.communicate(timeout=DEADLINE)[0]
        with open(self.image, "rb") as f:
            return said, f.read()


def expect(truth, what):
    if not truth:
        raise AssertionError(what)


def fresh(seed=7):
    directory = tempfile.mkdtemp(dir=ROOT.name)
    with open(os.path.join(directory, "image"), "wb") as f:
        f.truncate(SIZE)
    return Client(directory, seed)


def flushed_is_kept():
    c = fresh()
    expect(c.size == SIZE, c.size)
    c.ask(WRITE, 3000, data=b"a" * 9000)
    expect(c.ask(READ, 2999, 9002) == (0, b"\0" + b"a" * 9000 + b"\0"), "a write is not read")
    expect(c.ask(FLUSH) == (0, b""), "flush")
    c.ask(WRITE, 65536, data=b"f" * 4096, flags=FUA)
    said, image = c.end()
    expect(image[3000:12000] == b"a" * 9000 and image[65536:69632] == b"f" * 4096, "flushed or forced writes are lost")
    expect("of 0 sectors" in said, said)


def unflushed_is_lost():
    shares = set()
    for seed in range(12):
        c = fresh(seed)
        c.ask(WRITE, 0, data=b"a" * 65536)
        c.ask(FLUSH)
        c.ask(WRITE, 0, data=b"b" * 65536)
        expect(c.ask(READ, 0, 65536)[1] == b"b" * 65536, "the cache is not read")
        said, image = c.end()
        sectors = [image[i:i + 512] for i in range(0, 65536, 512)]
        new = sectors.count(b"b" * 512)
        expect(new + sectors.count(b"a" * 512) == 128 and f"of 128 sectors that were not flushed {new} are" in said, said)
        shares.add(new)
        again = fresh(seed)
        again.ask(WRITE, 0, data=b"a" * 65536)
        again.ask(FLUSH)
        again.ask(WRITE, 0, data=b"b" * 65536)
        expect(again.end()[1] == image, f"seed {seed} draws otherwise the second time")
    expect(0 in shares and len(shares) > 3 and 128 not in shares, f"survivors: {shares}")


def zeroes_and_trim():
    c = fresh()
    c.ask(WRITE, 0, data=b"a" * 8192)
    c.ask(FLUSH)
    expect(c.ask(WRITE_ZEROES, 512, 4096) == (0, b"") and c.ask(TRIM, 0, 512) == (0, b""), "refused")
    expect(c.ask(READ, 512, 4096)[1] == bytes(4096), "zeroes are not read")
    _, image = c.end(orderly=True)
    expect(image[:512] == b"a" * 512 and image[512:4608] == bytes(4096) and image[4608:8192] == b"a" * 3584, "an orderly end flushes")


def bounds():
    c = fresh()
    for at, size in ((SIZE, 512), (SIZE - 511, 512), (1 << 62, 512)):
        expect(c.ask(READ, at, size)[0] == 22 and c.ask(WRITE, at, data=b"x" * size)[0] == 22, f"{at} was taken")
    expect(c.ask(99, 0, 512)[0] == 22, "an unknown command was taken")
    expect(c.ask(READ, 0, 512) == (0, bytes(512)), "and it goes on")
    c.end()


failed = 0
for name, fn in (("flushed and forced writes are kept", flushed_is_kept), ("what was not flushed is lost by a seed", unflushed_is_lost),
                 ("zeroes, trim, an orderly end", zeroes_and_trim), ("out of bounds is refused", bounds)):
    try:
        fn()
        print(f"ok {name}", flush=True)
    except Exception as e:
        failed += 1
        print(f"not ok {name}: {str(e)[:500]}", flush=True)
sys.exit(1 if failed else 0)
