"""The one way to wait in a test.

    until(lambda: api.get("pod", "web")["status"]["phase"], lambda phase: phase == "Running")
    until(lambda: not api.list("pods"), what="the pods to be deleted")
    retry(check)    # until it raises none of NOT_YET

A deadline only ends a test that has failed, so it is the same everywhere and long enough for a busy
host. Pass `seconds` only to extend it."""

import http.client
import subprocess
import time
from typing import Any, Callable, TypeVar

T = TypeVar("T")
Errors = tuple[type[BaseException], ...]

DEADLINE = 120
# For keelson.yaml, where an election after a stall would fail a request. A leader that is killed is still replaced at once.
STABLE_LEADER = "store: {election_timeout_ms: 5000}\n"
# A failed expectation, a failed command or request, no connection or file, a missing field or item.
NOT_YET: Errors = (AssertionError, RuntimeError, subprocess.SubprocessError, OSError, http.client.HTTPException, LookupError)


class GiveUp(Exception):
    """Ends a wait at once, for example because the server has exited."""


def retry(check: Callable[[], T], seconds: float = DEADLINE, pause: float = 0.5, errors: Errors = NOT_YET) -> T:
    """The result of the first call that raises none of the errors. At the deadline, the last one is raised.
    The time between calls grows up to `pause`, and with their cost, so that polling leaves the CPU to the product."""
    start = time.monotonic()
    while True:
        called = time.monotonic()
        try:
            return check()
        except errors:
            if called > start + seconds:
                raise
        now = time.monotonic()
        time.sleep(min(pause, max(0.02, (now - start) / 5, (now - called) * 4)))


def until(read: Callable[[], T], good: Callable[[Any], object] = bool, seconds: float = DEADLINE, *,
          what: str = "", pause: float = 0.5, also: Errors = ()) -> T:
    """The first value that is good. also: more errors that mean "not yet"."""
    def check() -> T:
        value = read()
        if not good(value):
            raise AssertionError(f"waited for {what}: still {value}" if what else f"still {value}")
        return value
    return retry(check, seconds, pause, NOT_YET + also)
