"""Debian's PostgreSQL as an image layer, and a client that costs no process."""

import os
import shutil
import struct
from pathlib import Path

import cluster
import layers
from ledger import Stream
from pc import run

NOBODY, PORT, USER = 65534, 5432, "postgres"


def programs() -> Path:
    """The machine's own PostgreSQL, or the one that image/prerequisites has unpacked."""
    roots = [Path("/"), *Path(cluster.BUILD, "tools/unpacked").absolute().glob("postgresql-*")]
    return next(path.parent for root in roots for path in root.glob("usr/lib/postgresql/*/bin/postgres"))


def client_program(name: str) -> Path:
    """Debian ships some with the server or with the client, depending on the release."""
    return next(path for path in (programs() / name, *Path("/usr/lib/postgresql").glob(f"*/bin/{name}")) if path.exists())


def server_in_image() -> str:
    return f"/usr/lib/postgresql/{programs().parent.name}/bin/postgres"


def image_layer() -> bytes:
    server, root = programs() / "postgres", programs().parents[4]
    share = root / "usr/share/postgresql" / programs().parent.name
    files = {str(path.relative_to(root)): path for path in (
        server, programs().parent / "lib/plpgsql.so", programs().parent / "lib/amcheck.so", share / "timezonesets/Default",
        *share.glob("extension/amcheck*"))}
    files["usr/bin/psql"] = client_program("psql")
    files.update({path[1:]: Path(path) for path in layers.libraries_of(server, files["usr/bin/psql"])})
    return layers.tar({**{name: path.read_bytes() for name, path in files.items()}, "usr/share/zoneinfo/UTC": Path("/usr/share/zoneinfo/UTC").read_bytes(),
                       "etc/passwd": f"nobody:x:{NOBODY}:{NOBODY}::/:/bin/false\n".encode()})


def run_in(data: Path, program: str, *words: str, input: str = "") -> None:
    """A program of the server, on this machine."""
    run("unshare", "--mount", "sh", "-ec", 'mount --bind "$0" /mnt; cd /mnt; exec "$@"', data,
        "setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", programs() / program, *words,
        input=input, env={**os.environ, "TZ": "UTC", "PGDATA": "/mnt"})


def initdb(data: Path, *options: str) -> None:
    """It is much faster here than in a guest."""
    data.mkdir()
    shutil.chown(data, NOBODY, NOBODY)
    run_in(data, "initdb", "--no-sync", "--no-locale", "--auth=trust", f"--username={USER}", *options)


class Session:
    """The simple query protocol, without TLS or a password. Errors of the server raise RuntimeError."""

    def __init__(self, stream: Stream) -> None:
        self.stream = stream
        self._exchange(b"", struct.pack(">HH", 3, 0) + f"user\0{USER}\0database\0postgres\0\0".encode())

    def query(self, sql: str) -> list[list[str]]:
        """Returns when its transaction is committed."""
        return self._exchange(b"Q", sql.encode() + b"\0")

    def _read(self, size: int) -> bytes:
        data = self.stream.read(size)
        if len(data) < size:
            raise ConnectionError("PostgreSQL has closed the connection")
        return data

    def _exchange(self, kind: bytes, body: bytes) -> list[list[str]]:
        self.stream.write(kind + struct.pack(">I", len(body) + 4) + body)
        self.stream.flush()
        rows = []
        while kind != b"Z":
            kind, size = struct.unpack(">cI", self._read(5))
            body = self._read(size - 4)
            if kind == b"E":
                raise RuntimeError(body.replace(b"\0", b" ").decode(errors="replace"))
            if kind == b"D":
                rows.append(_columns(body[2:]))
        return rows


def _columns(data: bytes) -> list[str]:
    """NULL is empty."""
    columns = []
    while data:
        end = 4 + max(0, int.from_bytes(data[:4], "big", signed=True))
        columns.append(data[4:end].decode())
        data = data[end:]
    return columns
