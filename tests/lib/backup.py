"""Backups as core/controlplane/store/backup/backup.h describes them, read by other means: with Python's and OpenSSL's."""

import functools
import hashlib
import hmac
import struct
import subprocess


class Damaged(Exception):
    pass


POLYNOMIAL = 0x11EDC6F41
REVERSED_BITS = bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256))


@functools.cache
def _power(exponent):
    """The remainder of x to that power."""
    return _remainder(_remainder(1 << exponent - 1) << 1)


def _remainder(n):
    """Of a polynomial over GF(2). Folding the upper half into the lower is much faster than a loop over bytes."""
    while n.bit_length() > 64:
        half = 1 << (n.bit_length() - 1).bit_length() - 1
        upper, n, factor = n >> half, n & (1 << half) - 1, _power(half)
        for bit in range(32):
            if factor >> bit & 1:
                n ^= upper << bit
    while n.bit_length() > 32:
        n ^= POLYNOMIAL << n.bit_length() - 33
    return n


def crc32c(data):
    message = int.from_bytes(data.translate(REVERSED_BITS), "big") << 32 ^ 0xFFFFFFFF << 8 * len(data)
    return int(f"{_remainder(message):032b}"[::-1], 2) ^ 0xFFFFFFFF


class Backup:
    """revision, time, sealed, compressed, cluster, program; values: key -> (value, create, modification, version), and their text, unless sealed;
    sections: of each its kind, number and payload; seal_key(passphrase, purpose) of a sealed one."""

    def __init__(self, data):
        if data[:8] != b"KEELBAK1":
            raise Damaged("no backup")
        self.version, self.least = struct.unpack_from("<II", data, 8)
        at, self.sections, self.values, self.keys = 16, [], {}, None
        while True:
            kind, size, number = struct.unpack_from("<IIQ", data, at)
            payload = data[at + 16:at + 16 + size]
            if crc32c(data[at:at + 16 + size]) != struct.unpack_from("<I", data, at + 16 + size)[0]:
                raise Damaged(f"section {number}")
            if kind == 5:
                break
            self.sections.append((kind, number, payload))
            at += 16 + size + 4
        sections, count = struct.unpack_from("<QQ", payload)
        if at + 16 + 48 + 4 != len(data) or sections != len(self.sections):
            raise Damaged("the end")
        if hashlib.sha256(data[:at + 32]).digest() != payload[16:]:
            raise Damaged("SHA-256")
        self._header()
        if not self.sealed:
            values = b"".join(payload for kind, _, payload in self.sections if kind == 4)
            self.text = subprocess.check_output(["zstd", "-dc"], input=values) if self.compressed else values
            self._values(self.text)
            if len(self.values) != count:
                raise Damaged("count")

    def _header(self):
        payload = self.sections[0][2]
        self.revision, self.time, flags = struct.unpack_from("<qqI", payload)
        self.sealed, self.compressed = bool(flags & 1), bool(flags & 2)
        texts, at = [], 20
        for _ in range(2):
            n, = struct.unpack_from("<H", payload, at)
            texts.append(payload[at + 2:at + 2 + n].decode())
            at += 2 + n
        self.cluster, self.program = texts

    def _values(self, payload):
        at = 0
        while at < len(payload):
            n, size, create, modified, version = struct.unpack_from("<HIqqq", payload, at)
            at += 30
            key, value = payload[at:at + n], payload[at + n:at + n + size]
            at += n + size
            if key in self.values or (self.values and key < next(reversed(self.values))):
                raise Damaged("order")
            self.values[key] = (value, create, modified, version)

    def seal_key(self, passphrase, purpose):
        """None when the passphrase does not fit."""
        seal = next(p for k, _, p in self.sections if k == 2)
        rounds, = struct.unpack_from("<I", seal)
        salt, ident, check = seal[4:20], seal[20:36], seal[36:68]
        master = hashlib.pbkdf2_hmac("sha256", passphrase, salt, rounds)
        if hmac.new(master, b"check" + ident, "sha256").digest() != check:
            return None
        return hmac.new(master, purpose + ident, "sha256").digest()
