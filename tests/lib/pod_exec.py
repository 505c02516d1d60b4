"""Runs a command in a container over WebSocket (v4.channel.k8s.io), without input or a terminal."""

import contextlib
import http.client
import json
import urllib.parse
from typing import BinaryIO, Iterator

from api_client import Api, ApiError
from waiting import DEADLINE

UPGRADE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
           "Sec-WebSocket-Key": "A" * 22 + "==", "Sec-WebSocket-Protocol": "v4.channel.k8s.io"}
FINAL, CLOSE = 0x80, 8
STDOUT, STDERR, STATUS = 1, 2, 3


def _messages(stream: BinaryIO) -> Iterator[bytes]:
    def read(size: int) -> bytes:
        data = stream.read(size)
        if len(data) < size:
            raise http.client.IncompleteRead(data)
        return data
    message = b""
    while True:
        flags, size = read(2)
        payload = read(size if size < 126 else int.from_bytes(read(2 if size == 126 else 8), "big"))
        opcode = flags & 15
        if opcode == CLOSE:
            return
        if opcode < CLOSE:
            message += payload
            if flags & FINAL:
                yield message
                message = b""


def run(api: Api, pod: str, *command: str, container: str = "", namespace: str = "default", timeout: float = DEADLINE) -> str:
    """Its standard output. Raises RuntimeError if it fails. A pod with several containers needs `container`."""
    query = urllib.parse.urlencode({"command": command, "container": container or (), "stdout": 1, "stderr": 1}, doseq=True)
    channels = {channel: bytearray() for channel in (STDOUT, STDERR, STATUS)}
    with contextlib.closing(api._connect(api.kubeconfig.read_text(), timeout)) as connection:
        connection.request("GET", f"/api/v1/namespaces/{namespace}/pods/{pod}/exec?{query}", headers=UPGRADE)
        with connection.getresponse() as response:
            if response.status != 101:
                raise ApiError(f"exec in {pod}", response.status, response.read())
            for message in _messages(response.fp):
                channels[message[0]] += message[1:]
    output, errors, status = (data.decode(errors="replace").replace("\r\n", "\n") for data in channels.values())
    if json.loads(status or "{}").get("status") != "Success":
        raise RuntimeError(f"exec in {pod}: {' '.join(command):.300}: {output[-500:]}{errors[-500:]} {status}")
    return output
