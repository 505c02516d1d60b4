"""Clients that write while nodes restart. They record what was acknowledged, and how long each write took."""

import dataclasses
import http.client
import json
import ssl
import threading
import time
from typing import Callable

from waiting import DEADLINE, until

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
RETRY_S = 0.02


@dataclasses.dataclass
class Write:
    number: int
    response: str
    start: float  # of the first attempt
    end: float
    reconnected: bool  # its server went away meanwhile


class Writer(threading.Thread):
    """Repeats each write until it is acknowledged. After a failure it turns to the next of its servers."""

    def __init__(self, name: str, servers: list[str], interval_s: float, timeout_s: float = 15) -> None:
        super().__init__(name=name, daemon=True)
        self.servers, self.interval_s, self.timeout_s = servers, interval_s, timeout_s
        self.writes: list[Write] = []
        self.last_error = "none"
        self.stopping = threading.Event()

    def connect(self, server: str) -> http.client.HTTPConnection:
        return http.client.HTTPConnection(server, timeout=self.timeout_s)

    def attempt(self, connection: http.client.HTTPConnection, number: int) -> str:
        """The acknowledgement. Raises RuntimeError for any other response."""
        raise NotImplementedError

    def run(self) -> None:
        turn, connection = 0, self.connect(self.servers[0])
        while not self.stopping.wait(self.interval_s):
            start, reconnected, failures = time.monotonic(), False, 0
            while not self.stopping.is_set():
                try:
                    response = self.attempt(connection, len(self.writes))
                    self.writes.append(Write(len(self.writes), response, start, time.monotonic(), reconnected))
                    break
                except (RuntimeError, OSError, http.client.HTTPException) as e:
                    self.last_error = repr(e)
                    reconnected |= not isinstance(e, (RuntimeError, TimeoutError))
                    turn, failures = turn + 1, failures + 1
                    connection.close()
                    connection = self.connect(self.servers[turn % len(self.servers)])
                    time.sleep(min(RETRY_S * failures, 0.5))
        connection.close()

    def stop(self) -> None:
        self.stopping.set()
        self.join(2 * self.timeout_s)

    def wait_for_progress(self, seconds: float = DEADLINE) -> None:
        wanted = len(self.writes) + 2
        until(lambda: self.last_error, lambda _: len(self.writes) >= wanted, seconds, what=f"{self.name} to write")


class ApiWriter(Writer):
    """Creates the ConfigMaps NAME-0, NAME-1 and so on."""

    def __init__(self, name: str, servers: list[str], interval_s: float, tls: ssl.SSLContext) -> None:
        super().__init__(name, servers, interval_s)
        self.tls = tls

    def connect(self, server: str) -> http.client.HTTPConnection:
        return http.client.HTTPSConnection(server, context=self.tls, timeout=self.timeout_s)

    def attempt(self, connection: http.client.HTTPConnection, number: int) -> str:
        name = f"{self.name}-{number}"
        connection.request("POST", CONFIG_MAPS, json.dumps({"metadata": {"name": name}}), {"Content-Type": "application/json"})
        response = connection.getresponse()
        body = response.read()
        if response.status != 201 and b'"AlreadyExists"' not in body:  # that is the response to an earlier attempt
            raise RuntimeError(f"{response.status} {body[:200]!r}")
        return name


def longest_pause(writers: list[ApiWriter], start: float, end: float, counts: Callable[[Write], bool] = lambda _: True) -> float:
    """Seconds of the slowest write that was under way between two values of time.monotonic()."""
    return max((w.end - w.start for writer in writers for w in list(writer.writes) if w.end > start and w.start < end and counts(w)),
               default=end - start)


def longest_gap(writers: list[ApiWriter], start: float, end: float) -> float:
    """The longest time in which none of them got a write acknowledged. It includes their interval."""
    times = [start, *sorted(w.end for writer in writers for w in list(writer.writes) if start < w.end < end), end]
    return max(later - earlier for earlier, later in zip(times, times[1:]))


def kept_its_connection(write: Write) -> bool:
    """True also if only `control` restarts on its node, since `front` holds the connection."""
    return not write.reconnected
