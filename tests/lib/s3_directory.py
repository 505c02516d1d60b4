"""As much of S3 as restic needs, with the objects as files. It checks no signature, counts requests, and fails on demand."""

import http.server
import sys
import threading
import urllib.parse
from pathlib import Path
from typing import Any, Callable

import s3

Fault = tuple[int, str] | None  # the status and the message of an error
SILENCE = (0, "")  # no response until the fault is changed


def without_chunk_signatures(body: bytes) -> bytes:
    chunks, at = [], 0
    while size := int(body[at:body.index(b";", at)], 16):
        at = body.index(b"\r\n", at) + 2
        chunks.append(body[at:at + size])
        at += size + 2
    return b"".join(chunks)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: "Server"

    def log_message(self, *_: Any) -> None:
        pass

    def send(self, status: int, body: bytes = b"") -> None:
        self.send_response(status)
        for header in ("Content-Length", str(len(body))), ("ETag", '"0"'), ("Last-Modified", self.date_time_string(0)):
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else body)

    def refuse(self, status: int, code: str, message: str) -> None:
        self.send(status, f"<Error><Code>{code}</Code><Message>{message}</Message></Error>".encode())

    def listing(self, prefix: str) -> bytes:
        top = self.server.directory
        keys = sorted(str(path.relative_to(top)) for path in (top / prefix).rglob("*") if path.is_file())
        rows = "".join(f"<Contents><Key>{key}</Key><Size>{(top / key).stat().st_size}</Size></Contents>" for key in keys)
        return f"<ListBucketResult>{rows}</ListBucketResult>".encode()

    def use_object(self, path: Path, body: bytes) -> None:
        if self.command == "PUT":
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(without_chunk_signatures(body) if self.headers["x-amz-decoded-content-length"] else body)
            self.send(200)
        elif self.command == "DELETE":
            path.unlink(missing_ok=True)
            self.send(204)
        elif not path.is_file():
            self.refuse(404, "NoSuchKey", "The specified key does not exist.")
        elif self.headers["range"]:
            first, last = self.headers["range"].removeprefix("bytes=").split("-")
            self.send(206, path.read_bytes()[int(first):int(last) + 1 if last else None])
        else:
            self.send(200, path.read_bytes())

    def respond(self) -> None:
        body, url = self.rfile.read(int(self.headers.get("content-length", 0))), urllib.parse.urlsplit(self.path)
        key = urllib.parse.unquote(url.path).lstrip("/").partition("/")[2]
        prefix = dict(urllib.parse.parse_qsl(url.query)).get("prefix", "")
        self.server.requests.append((self.command, key or prefix))
        with self.server.changed:
            self.server.changed.wait_for(lambda: self.server.fault(self.command, key or prefix) != SILENCE)
            if fault := self.server.fault(self.command, key or prefix):
                self.refuse(fault[0], "QuotaExceeded", fault[1])
            elif key:
                self.use_object(self.server.directory / key, body)
            else:
                self.send(200, self.listing(prefix))

    do_GET = do_HEAD = do_PUT = do_DELETE = respond


class Server(http.server.ThreadingHTTPServer):
    """Each bucket's name leads to the same objects."""

    def __init__(self, directory: Path, address: str = "127.0.0.1") -> None:
        super().__init__((address, 0), Handler)
        self.directory, self.changed = directory, threading.Condition()
        self.requests: list[tuple[str, str]] = []  # the method, and the key or prefix
        self.fail()
        self.endpoint = f"http://{address}:{s3.serve(self)}"

    def fail(self, fault: Callable[[str, str], Fault] = lambda method, key: None) -> None:
        with self.changed:
            self.fault = fault
            self.changed.notify_all()

    def handle_error(self, request: Any, client_address: Any) -> None:
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)
