"""What somebody finds who has a node's disk, and a TPM to keep it from them."""

import base64
import json
import os
import re
import socket
import struct
import subprocess
from pathlib import Path
from typing import Callable, Iterable, Iterator

from control import expect
from waiting import retry

PEM_KEY = re.compile(rb"PRIVATE KEY-----(?:\\n|\s)+[A-Za-z0-9+/]{40}")
# An ECPrivateKey (RFC 5915) of P-256, by itself or within PKCS #8.
DER_KEY = re.compile(rb"\x02\x01\x01\x04\x20(.{32})[\xa0\xa1]", re.S)
# TPM 2.0 Library, part 2
SHA1, SHA256, SHA384, SHA512 = 0x4, 0xb, 0xc, 0xd
NO_SESSIONS, SESSIONS, PCR_ALLOCATE, SHUTDOWN, RS_PW, RH_PLATFORM = 0x8001, 0x8002, 0x12b, 0x145, 0x40000009, 0x4000000c
REMOVE_BOOT_SECRETS = {"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration", "metadata": {"name": "boot-secrets"},
                       "spec": {"config": {"boot_partition": {"remove_secrets": True}}}}


def base64_forms(value: bytes) -> list[bytes]:
    """What any base64 text has that holds the value, at each of the three offsets."""
    return [base64.b64encode(b"\0" * offset + value)[4 if offset else 0:-4] for offset in range(3)]


def scalars_of(text: bytes) -> list[bytes]:
    """The private numbers of the PEM keys in a text."""
    bodies = re.findall(rb"PRIVATE KEY-----([A-Za-z0-9+/=\s]+)-----END", text.replace(b"\\n", b"\n"))
    return [found[1] for body in bodies if (found := DER_KEY.search(base64.b64decode(body)))]


def search(data: bytes, values: Iterable[bytes]) -> set[str]:
    """Names what it finds: any private key as PEM, as DER or in a kubeconfig, and each value raw, hexadecimal or base64."""
    found = {name for name, pattern in (("a PEM key", PEM_KEY), ("a DER key", DER_KEY)) if pattern.search(data)}
    if any(form in data for form in base64_forms(b" PRIVATE KEY-----\n")):
        found.add("a PEM key in base64")
    for value in values:
        if any(form in data for form in (value, value.hex().encode(), *base64_forms(value))):
            found.add(value.decode() if value.isascii() else f"the key {value.hex()[:8]}")
    return found


def files(directory: str) -> Iterator[tuple[str, bytes]]:
    """Those on the directory's own file system. A running node may remove files and directories meanwhile."""
    def raise_unless_removed(error: OSError) -> None:
        if not isinstance(error, FileNotFoundError):
            raise error

    for path in sorted(Path(parent, name) for parent, _, names in os.walk(directory, onerror=raise_unless_removed) for name in names):
        try:
            if path.is_file() and not path.is_symlink() and path.stat().st_dev == os.stat(directory).st_dev:
                yield str(path.relative_to(directory)), path.read_bytes()
        except FileNotFoundError:
            continue


def search_files(directory: str, values: list[bytes]) -> dict[str, set[str]]:
    return {name: found for name, data in files(directory) if (found := search(data, values))}


def search_image(path: str | Path, values: list[bytes]) -> set[str]:
    """In every byte of a disk image: all partitions, with their free space and journals."""
    parts, at = [], 0
    with open(path, "rb") as f:
        while at < os.fstat(f.fileno()).st_size:
            try:
                start = os.lseek(f.fileno(), at, os.SEEK_DATA)
            except OSError:  # holes up to the end
                break
            at = os.lseek(f.fileno(), start, os.SEEK_HOLE)
            parts.append(os.pread(f.fileno(), at - start, start))
    return search(b"".join(parts), values)


def token_of(config: str) -> bytes:
    """The secret half of the join token in a keelson.yaml."""
    return str(re.findall(r"token: *\"?[a-z0-9]{6}\.([a-z0-9]{16})", config)[0]).encode()


def wait_protected(kubectl: Callable[..., str], node: str) -> None:
    def check() -> None:
        status = json.loads(kubectl("get", "nodemachine", node, "-o", "json")).get("status", {}).get("encryption", {})
        expect(status.get("tpm") and "clear" not in status and "message" not in status, status)
    retry(check, 300, 2)


class Tpm:
    """swtpm, for `keelson run --tpm`. It is the same chip as long as its directory stays."""

    def __init__(self, directory: str) -> None:
        self.state = Path(directory)
        self.socket = str(self.state / "socket")
        self.state.mkdir(parents=True)
        self.start()

    def start(self) -> None:
        Path(self.socket).unlink(missing_ok=True)
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "swtpm", "socket", "--tpm2", "--tpmstate", f"dir={self.state}", "--server",
             f"type=unixio,path={self.socket},mode=0666", "--flags", "not-need-init,startup-clear"], stdin=subprocess.DEVNULL)
        retry(lambda: expect(os.path.exists(self.socket), "swtpm listens"))

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def keep_only_sha256(self) -> None:
        """From its next start, as most PCs have it. Firmware hashes the kernel image for each active PCR bank, and swtpm has four."""
        banks = b"".join(struct.pack(">HB3s", hash, 3, b"\xff" * 3 if hash == SHA256 else b"") for hash in (SHA1, SHA256, SHA384, SHA512))
        empty_password = struct.pack(">IIHBH", 9, RS_PW, 0, 0, 0)
        for tag, code, parameters in ((SESSIONS, PCR_ALLOCATE, struct.pack(">I", RH_PLATFORM) + empty_password + struct.pack(">I", 4) + banks),
                                      (NO_SESSIONS, SHUTDOWN, bytes(2))):
            with socket.socket(socket.AF_UNIX) as s:
                retry(lambda: s.connect(self.socket))
                s.sendall(struct.pack(">HII", tag, 10 + len(parameters), code) + parameters)
                response = s.recv(4096)
            expect(response[6:10] == bytes(4), f"the TPM rejects command {code:#x}: {response.hex()}")

    def clear(self) -> None:
        self.stop()
        for path in self.state.iterdir():
            path.unlink()
        self.start()
