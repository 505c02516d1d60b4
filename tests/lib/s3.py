"""S3 servers for tests, and what stands between them and a node. All listen in the test's network namespace, which has no route out."""

import base64
import contextlib
import hashlib
import hmac
import http.server
import json
import re
import shutil
import socket
import socketserver
import subprocess
import threading
import urllib.parse
from typing import Any

import cluster
import hosts
from steps import Skip
from waiting import retry

KEY_ID, SECRET_KEY = "test-key-id", "test/secret+key"
SECOND_KEY_ID, SECOND_SECRET_KEY = "second-key-id", "second/secret+of+the+test"  # only for SeaweedFS
DOMAIN = "s3.example.test"
OUTSIDE = f"{hosts.NETWORK}.1"
# SeaweedFS connects its parts through sockets with fixed names in /tmp, which another instance would share.
WITH_OWN_TMP = 'exec 3<"$0" && mount --bind . /tmp && cd /tmp && exec /proc/self/fd/3 "$@"'


def serve(server: socketserver.ThreadingTCPServer | http.server.ThreadingHTTPServer) -> int:
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return int(server.server_address[1])


class Relay:
    """From the nodes' network to a port on loopback. As a proxy, it takes a CONNECT to any name."""

    def __init__(self, target: int, port: int = 0, proxy: bool = False) -> None:
        self.connects: list[str] = []
        self.cut_after: int | None = None  # bytes from the client
        relay = self

        def copy(source: socket.socket, sink: socket.socket, counted: bool) -> None:
            total = 0
            with contextlib.suppress(OSError):
                while (data := source.recv(1 << 16)) and not (counted and relay.cut_after and total > relay.cut_after):
                    total += len(data)
                    sink.sendall(data)
            with contextlib.suppress(OSError):
                sink.shutdown(socket.SHUT_RDWR)

        class Handler(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                if proxy:
                    relay.connects.append(self.rfile.readline().decode().split()[1])
                    while self.rfile.readline().strip():
                        pass
                    self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
                with socket.create_connection(("127.0.0.1", target)) as server:
                    threading.Thread(target=copy, args=(server, self.connection, False), daemon=True).start()
                    copy(self.connection, server, True)
        self.port = serve(socketserver.ThreadingTCPServer((OUTSIDE, port), Handler))


class Seaweed:
    """SeaweedFS with authentication, on loopback. curl is its client."""
    PORT, TLS_PORT = 8333, 8443

    def __init__(self, directory: str) -> None:
        weed = shutil.which("weed", path=f"{cluster.TOP}/build/tools/seaweedfs/bin") or shutil.which("weed")
        if not weed:
            raise Skip("no SeaweedFS: image/prerequisites fetches it if micromamba is installed")
        self.ca = f"{directory}/s3.crt"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=s3",
                        "-addext", f"subjectAltName=DNS:{DOMAIN},DNS:*.{DOMAIN}", "-keyout", f"{directory}/s3.key", "-out", self.ca],
                       check=True, capture_output=True)
        with open(f"{directory}/s3.json", "w") as f:
            json.dump({"identities": [{"name": "test", "credentials": [{"accessKey": KEY_ID, "secretKey": SECRET_KEY},
                                                                       {"accessKey": SECOND_KEY_ID, "secretKey": SECOND_SECRET_KEY}],
                                       "actions": ["Admin", "Read", "Write", "List"]}]}, f)
        with open(f"{directory}/weed.log", "w") as log:
            self.process = subprocess.Popen(
                ["unshare", "--mount", "sh", "-c", WITH_OWN_TMP, weed, "server", "-dir=/tmp", "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
                 "-master.peers=none", "-master.telemetry=false",
                 "-master.volumeSizeLimitMB=64", "-volume.max=50", "-volume.minFreeSpace=0", "-s3", "-s3.ip.bind=127.0.0.1", "-s3.port.iceberg=0",
                 f"-s3.port={self.PORT}", f"-s3.port.https={self.TLS_PORT}", "-s3.config=/tmp/s3.json", f"-s3.domainName={DOMAIN}",
                 "-s3.cert.file=/tmp/s3.crt", "-s3.key.file=/tmp/s3.key"],
                cwd=directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=hosts.die_with_parent)
        retry(lambda: self.request("/backups", "-X", "PUT"))

    def request(self, path: str, *options: str) -> bytes:
        done = subprocess.run(["curl", "-sS", "--fail-with-body", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "-u", f"{KEY_ID}:{SECRET_KEY}",
                               "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", *options, f"http://127.0.0.1:{self.PORT}{path}"], capture_output=True)
        if done.returncode:
            raise RuntimeError(f"{path}: {done.stdout[:300]!r} {done.stderr!r}")
        return done.stdout

    def keys(self) -> list[str]:
        return re.findall(r"<Key>([^<]*)</Key>", self.request("/backups?list-type=2").decode())


class Mock(http.server.BaseHTTPRequestHandler):
    """For what SeaweedFS is not set up for: a session token, a region, pages of two keys, a server that refuses to delete locked objects, and refusals that quote the request."""
    protocol_version = "HTTP/1.1"
    TOKEN, REGION = "session/token+" * 100, "eu-test-1"
    objects: dict[str, bytes] = {}
    refused: set[str] = set()  # methods
    locked: set[str] = set()  # keys
    requests: list[str] = []

    def log_message(self, *_: Any) -> None:
        pass

    def is_signed(self, body: bytes) -> bool:
        found = re.fullmatch(rf"AWS4-HMAC-SHA256 Credential={KEY_ID}/(\d+/{self.REGION}/s3/aws4_request), SignedHeaders=(\S+), Signature=(\w+)",
                             self.headers["authorization"])
        if not found or self.headers["x-amz-security-token"] != self.TOKEN or "x-amz-security-token" not in found[2]:
            return False
        url = urllib.parse.urlsplit(self.path)
        query = urllib.parse.urlencode(sorted(urllib.parse.parse_qsl(url.query)), quote_via=urllib.parse.quote)
        request = "\n".join([self.command, url.path, query, *(f"{name}:{self.headers[name]}" for name in sorted(found[2].split(";"))), "", found[2],
                             hashlib.sha256(body).hexdigest()])
        key = f"AWS4{SECRET_KEY}".encode()
        for part in [*found[1].split("/"), "\n".join(["AWS4-HMAC-SHA256", self.headers["x-amz-date"], found[1], hashlib.sha256(request.encode()).hexdigest()])]:
            key = hmac.digest(key, part.encode(), "sha256")
        return key.hex() == found[3]

    def listing(self) -> str:
        query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query))
        after = query.get("continuation-token", "").removeprefix("a&b +=")
        keys = sorted(key for key in self.objects if key.startswith(query["prefix"]) and key > after)
        more = f"<IsTruncated>true</IsTruncated><NextContinuationToken>a&amp;b +={keys[1]}</NextContinuationToken>" if keys[2:] else ""
        return f"<ListBucketResult>{more}{''.join(f'<Contents><Key>{key}</Key></Contents>' for key in keys[:2])}</ListBucketResult>"

    def respond(self) -> None:
        body, key = self.rfile.read(int(self.headers.get("content-length", 0))), self.path.removeprefix("/api/backups/")
        status, text = 200, ""
        self.requests.append(self.command)
        if not self.is_signed(body) or self.command in self.refused:
            status, text = 403, f"<Error><Code>AccessDenied</Code><Message>{self.headers['x-amz-security-token']} {self.headers['authorization']}</Message></Error>"
        elif self.command == "PUT" and self.headers["content-md5"] != base64.b64encode(hashlib.md5(body).digest()).decode():
            status, text = 400, "<Error><Code>InvalidRequest</Code><Message>Object Lock needs a checksum</Message></Error>"
        elif self.command == "DELETE" and key in self.locked:
            status, text = 403, "<Error><Code>AccessDenied</Code><Message>The object is protected by Object Lock.</Message></Error>"
        elif self.command == "PUT":
            self.objects[key] = body
        elif self.command == "DELETE":
            del self.objects[key]
        else:
            text = self.listing()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_PUT = do_DELETE = respond
