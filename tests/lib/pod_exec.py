"""Runs commands in a container over WebSocket (v4.channel.k8s.io), without input or a terminal."""

import contextlib
import http.client
import json
import os
import re
import select
import shlex
import socket
import time
import urllib.parse
from typing import BinaryIO, Iterator

from api_client import MAX_IDLE_SECONDS, Api, ApiError
from waiting import DEADLINE, NOT_YET

UPGRADE = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
           "Sec-WebSocket-Key": "A" * 22 + "==", "Sec-WebSocket-Protocol": "v4.channel.k8s.io"}
FINAL, BINARY, CLOSE = 0x80, 2, 8
MASKED, LONG_SIZE = 0x80, 126
STDIN, STDOUT, STDERR, STATUS = 0, 1, 2, 3
PROBE_SECONDS = 5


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


@contextlib.contextmanager
def _stream(api: Api, pod: str, namespace: str, timeout: float, **query: object) -> Iterator[tuple[socket.socket, Iterator[bytes]]]:
    parameters = urllib.parse.urlencode({**query, "stdout": 1, "stderr": 1}, doseq=True)
    with contextlib.closing(api.connect(timeout)) as connection:
        connection.request("GET", f"/api/v1/namespaces/{namespace}/pods/{pod}/exec?{parameters}", headers=UPGRADE)
        sock = connection.sock
        with connection.getresponse() as response:
            if response.status != 101:
                raise ApiError(f"exec in {pod}", response.status, response.read())
            yield sock, _messages(response.fp)


def _text(data: bytes | bytearray) -> str:
    return data.decode(errors="replace").replace("\r\n", "\n")


def run(api: Api, pod: str, *command: str, container: str = "", namespace: str = "default", timeout: float = DEADLINE) -> str:
    """Its standard output. Raises RuntimeError if it fails. A pod with several containers needs `container`."""
    channels = {channel: bytearray() for channel in (STDOUT, STDERR, STATUS)}
    with _stream(api, pod, namespace, timeout, command=command, container=container or ()) as (_, messages):
        for message in messages:
            channels[message[0]] += message[1:]
    output, errors, status = map(_text, channels.values())
    if json.loads(status or "{}").get("status") != "Success":
        raise RuntimeError(f"exec in {pod}: {' '.join(command):.300}: {output[-500:]}{errors[-500:]} {status}")
    return output


class Shell:
    """Runs many scripts over one exec stream, since each new stream costs an emulated guest two TLS handshakes.
    It keeps a process in the container. A stream that has ended is replaced, but no script is sent twice.
    Call close() after killing a node that carries the stream. For one thread."""

    def __init__(self, api: Api, pod: str) -> None:
        self.api, self.pod = api, pod
        self._stack = contextlib.ExitStack()
        self._open: tuple[socket.socket, Iterator[bytes]] | None = None
        self._used = 0.0

    def close(self) -> None:
        self._open = None
        self._stack.close()

    def run(self, script: str) -> str:
        """As run(api, pod, "sh", "-c", script)."""
        if not self._is_alive():
            self.close()
            self._open = self._stack.enter_context(_stream(self.api, self.pod, "default", DEADLINE, command="sh", stdin=1))
        output, errors, status = self._exchange(f"sh -c {shlex.quote(script)} </dev/null", DEADLINE)
        if status:
            raise RuntimeError(f"exec in {self.pod}: {script:.300}: {output[-500:]}{errors[-500:]} exit status {status}")
        return output

    def _is_alive(self) -> bool:
        if not self._open or select.select([self._open[0]], [], [], 0)[0]:
            return False
        if time.monotonic() - self._used >= MAX_IDLE_SECONDS:
            with contextlib.suppress(*NOT_YET):
                self._exchange("true", PROBE_SECONDS)
        return bool(self._open)

    def _exchange(self, command: str, timeout: float) -> tuple[str, str, int]:
        """Standard output, standard error and the exit status. After an error, the stream is closed."""
        assert self._open
        sock, messages = self._open
        mark = os.urandom(8).hex()
        data = bytes([STDIN]) + f"{command}; echo {mark} $?; echo {mark} 0 >&2\n".encode()
        size = bytes([MASKED | len(data)]) if len(data) < LONG_SIZE else bytes([MASKED | LONG_SIZE]) + len(data).to_bytes(2, "big")
        channels = {channel: bytearray() for channel in (STDOUT, STDERR, STATUS)}
        end = re.compile(rf"(.*){mark} (\d+)\n".encode(), re.S)
        try:
            sock.settimeout(timeout)
            sock.sendall(bytes([FINAL | BINARY]) + size + bytes(4) + data)  # a mask of zeros changes nothing
            for message in messages:
                channels[message[0]] += message[1:]
                if (output := end.match(channels[STDOUT])) and (errors := end.match(channels[STDERR])):
                    self._used = time.monotonic()
                    return _text(output[1]), _text(errors[1]), int(output[2])
            raise RuntimeError(f"exec in {self.pod}: {command:.300}: the shell has ended: {_text(channels[STATUS])}")
        except BaseException:
            self.close()
            raise
