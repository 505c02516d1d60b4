"""Clients that list and watch in protobuf, as those of client-go do, and discard what they read."""

import contextlib
import http.client
import io
import itertools
import socket
import threading
import zlib
from concurrent.futures import ThreadPoolExecutor
from typing import Sequence

from api_client import Api, ApiError
from waiting import DEADLINE

HEADERS = {"Accept": "application/vnd.kubernetes.protobuf", "Accept-Encoding": "gzip"}
PATHS = ["/api/v1/secrets", "/api/v1/pods", "/api/v1/nodes", "/api/v1/configmaps", "/api/v1/pods", "/api/v1/services",
         "/api/v1/namespaces", "/apis/apps/v1/deployments", "/api/v1/pods", "/api/v1/serviceaccounts"]


def list_version(head: bytes) -> str:
    """The resourceVersion in the first bytes of a list."""
    stream = io.BytesIO(head.removeprefix(b"k8s\0"))

    def varint() -> int:
        byte = stream.read(1)[0]
        return byte if byte < 128 else byte & 127 | varint() << 7
    for field in 2, 1, 2:  # the envelope's content, its metadata, the version
        while varint() >> 3 != field:
            stream.read(varint())
        size = varint()
    return stream.read(size).decode()


def discard(response: http.client.HTTPResponse) -> None:
    buffer = bytearray(256 * 1024)
    while response.readinto(buffer):
        pass


class Informer:
    def __init__(self, api: Api, path: str) -> None:
        self.api, self.path = api, path
        self.cleanup = contextlib.ExitStack()

    def relist(self) -> None:
        self.cleanup.close()
        connection = self.api.connect(5 * DEADLINE)
        self.cleanup.callback(connection.close)

        def get(query: str) -> http.client.HTTPResponse:
            connection.request("GET", f"{self.path}?{query}", headers=HEADERS)
            response = connection.getresponse()
            if response.status != 200:
                raise ApiError(f"GET {self.path}?{query}", response.status, response.read())
            return response

        def follow() -> None:
            with contextlib.suppress(OSError, http.client.HTTPException):  # until the next list
                discard(watch)

        def interrupt() -> None:
            with contextlib.suppress(OSError):  # the server has gone
                socket.socket.shutdown(connection.sock, socket.SHUT_RDWR)
            thread.join()

        listed = get("resourceVersion=0")
        head = listed.read(1024)
        version = list_version(zlib.decompressobj(wbits=31).decompress(head) if listed.getheader("Content-Encoding") else head)
        discard(listed)
        watch = get(f"watch=true&allowWatchBookmarks=true&resourceVersion={version}")
        thread = threading.Thread(target=follow, daemon=True)
        thread.start()
        self.cleanup.callback(interrupt)


class Informers:
    def __init__(self, servers: Sequence[Api], count: int) -> None:
        self.all = [Informer(api, path) for api, path, _ in zip(itertools.cycle(servers), itertools.cycle(PATHS), range(count))]

    def relist(self) -> None:
        """All at once. Returns when each has its list and watches."""
        with ThreadPoolExecutor(len(self.all)) as pool:
            list(pool.map(Informer.relist, self.all))

    def close(self) -> None:
        for informer in self.all:
            informer.cleanup.close()
