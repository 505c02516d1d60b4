"""Misbehaviour that a test has requested from the driver."""
import dataclasses
import threading

from waiting import DEADLINE

from .state import Call


@dataclasses.dataclass
class Fault:
    kind: str  # the name of the Driver method that made it
    method: str
    node: str = ""  # only calls for this node
    volume: str = ""  # only calls for this volume ID
    times: int | None = None  # only so many calls; None: all until release()
    after: bool = False  # the call does its work first
    code: str = "INTERNAL"
    message: str = "injected failure"
    hits: list[Call] = dataclasses.field(default_factory=list)
    released: threading.Event = dataclasses.field(default_factory=threading.Event)
    changed: threading.Condition = dataclasses.field(default_factory=threading.Condition)

    def take(self, call: Call) -> bool:
        """Whether the fault applies to this call, which is then counted."""
        with self.changed:
            if (self.released.is_set() or len(self.hits) == self.times or call.method != self.method
                    or self.node not in ("", call.node) or self.volume not in ("", call.volume)):
                return False
            self.hits.append(call)
            self.changed.notify_all()
            return True

    def wait(self, count: int = 1, seconds: float = DEADLINE) -> Call:
        """Waits until so many calls have met the fault, and returns the last of them."""
        with self.changed:
            if not self.changed.wait_for(lambda: len(self.hits) >= count, seconds):
                raise AssertionError(f"{len(self.hits)} of {count} calls of {self.method} arrived")
            return self.hits[count - 1]

    def release(self) -> None:
        """Ends the fault. Calls that it holds continue."""
        self.released.set()
