"""Clients of an application that numbers its rows, and the record of what it has acknowledged to them.

There is one client for each node. It writes whenever its node accepts a connection, and waits for each response for as
long as the node keeps that open. So it also gets an acknowledgment that a replaced pod sends late."""

import contextlib
import io
import itertools
import socket
import threading
import time
from collections.abc import Callable
from typing import NamedTuple

from waiting import DEADLINE, until

INTERVAL_SECONDS, RECONNECT_SECONDS, DEAD_PEER_MS = 0.1, 0.25, 10000
TCP_USER_TIMEOUT = 18
Stream = io.BufferedRWPair
# Prepares a new connection. The function that it returns stores a token, and returns the row's number and node.
Protocol = Callable[[Stream], Callable[[int], tuple[int, str]]]


class Row(NamedTuple):
    number: int
    node: str
    token: int
    connection: int
    sent: float  # time.monotonic()
    acknowledged: float


def check_one_writer(rows: list[Row]) -> None:
    """rows: in the order of their acknowledgments."""
    newest: dict[str, Row] = {}  # by node
    first: dict[int, Row] = {}  # by connection
    numbers: dict[int, Row] = {}
    for row in rows:
        assert numbers.setdefault(row.number, row) is row, f"two rows have one number: {numbers[row.number]} and {row}"
        began = first.setdefault(row.connection, row)
        for other in newest.values():
            assert other.number < row.number or other.acknowledged > row.sent, f"{row} was written without {other}"
            assert other.node == row.node or other.sent < began.acknowledged, f"{other} was written between {began} and {row}"
        newest[row.node] = row


class Ledger:
    def __init__(self, addresses: list[str], port: int, protocol: Protocol) -> None:
        self.rows: list[Row] = []
        self.errors: dict[str, str] = {}  # the last, by address
        self._port, self._protocol = port, protocol
        self._serial, self._stopping = itertools.count(1), threading.Event()
        for address in addresses:
            threading.Thread(target=self._run, args=(address,), daemon=True).start()

    def _run(self, address: str) -> None:
        while not self._stopping.wait(RECONNECT_SECONDS):
            try:
                self._write(address)
            except (OSError, RuntimeError, ValueError) as e:
                self.errors[address] = str(e)

    def _write(self, address: str) -> None:
        with socket.create_connection((address, self._port), 1) as s, contextlib.closing(s.makefile("rwb")) as stream:
            s.settimeout(None)
            s.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for option, value in (socket.TCP_KEEPIDLE, 1), (socket.TCP_KEEPINTVL, 1), (TCP_USER_TIMEOUT, DEAD_PEER_MS):
                s.setsockopt(socket.IPPROTO_TCP, option, value)
            store, connection = self._protocol(stream), next(self._serial)
            while not self._stopping.wait(INTERVAL_SECONDS):
                token, sent = next(self._serial), time.monotonic()
                self.rows.append(Row(*store(token), token, connection, sent, time.monotonic()))

    def stop(self) -> None:
        self._stopping.set()

    def wait_written(self, *nodes: str, count: int = 3, seconds: float = DEADLINE) -> str:
        """For rows that are sent from now on, to one of these nodes or to any. Returns the node."""
        now, known = time.monotonic(), len(self.rows)

        def written() -> list[Row]:
            return [row for row in self.rows[known:] if row.sent > now and row.node in (nodes or [row.node])]
        until(lambda: self.errors, lambda _: len(written()) >= count, seconds, what=f"writes on {' or '.join(nodes) or 'any node'}", pause=0.1)
        return written()[-1].node

    def longest_pause(self, since: float) -> float:
        times = [since, *sorted(row.acknowledged for row in self.rows if row.acknowledged > since), time.monotonic()]
        return max(later - earlier for earlier, later in zip(times, times[1:]))

    def check(self, read: Callable[[], dict[int, tuple[str, int]]], first: int = 0) -> None:
        """read: the node and the token of each stored row from the number `first` on."""
        rows = sorted(self.rows, key=lambda row: row.acknowledged)
        stored = read()
        lost = [row for row in rows if row.number >= first and stored.get(row.number) != (row.node, row.token)]
        assert not lost, f"{len(lost)} acknowledged rows are lost, from {lost[0]} to {lost[-1]}"
        check_one_writer(rows)
