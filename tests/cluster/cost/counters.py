"""Reads the counters (counters.c) of a node's processes from their memory."""

import os
import struct
import subprocess
import time
from collections import Counter
from pathlib import Path

from waiting import DEADLINE

PERIOD, RING = 4093, 1 << 18
HEAD, STACK = struct.Struct("4q"), struct.Struct("8I")
ROLES = ("control", "front", "node", "runtime", "dns", "ingress")
Stack = tuple[int, ...]


class Process:
    def __init__(self, pid: int, offset: int) -> None:
        self.pid = pid
        program = os.readlink(f"/proc/{pid}/exe")
        first = next(line for line in Path(f"/proc/{pid}/maps").read_text().splitlines() if line.endswith(program))
        self.address = int(first.split("-")[0], 16) + offset
        self.memory = os.open(f"/proc/{pid}/mem", os.O_RDWR)
        self.reset()

    def head(self) -> tuple[int, ...]:
        data = os.pread(self.memory, HEAD.size, self.address)
        if not data:
            raise ProcessLookupError(f"process {self.pid} has exited")
        return HEAD.unpack(data)

    def reset(self) -> None:
        self.first_sample, self.first_bytes, *_ = self.head()
        os.pwrite(self.memory, bytes(8), self.address + 16)

    def peak_bytes(self) -> int:
        return max(self.head()[2] - self.first_bytes, 0)

    def stored_bytes(self) -> int:
        return self.head()[3]

    def stacks(self) -> dict[Stack, int]:
        """Steps by call stack. If the ring has overflowed, its content stands for all."""
        taken = self.head()[0] - self.first_sample
        count, start, ring = min(taken, RING), self.first_sample % RING, self.address + HEAD.size
        data = os.pread(self.memory, min(count, RING - start) * STACK.size, ring + start * STACK.size)
        data += os.pread(self.memory, count * STACK.size - len(data), ring)
        return {stack: n * PERIOD * taken // count for stack, n in Counter(STACK.iter_unpack(data)).items()}

    def sleeps(self) -> bool:
        try:
            for thread in os.listdir(f"/proc/{self.pid}/task"):
                with open(f"/proc/{self.pid}/task/{thread}/stat", "rb", 0) as file:
                    if b") S " not in file.read(64):
                        return False
            return True
        except OSError:  # a thread has just exited
            return False


class Counters:
    def __init__(self, binary: str, pids: dict[str, int]) -> None:
        self.binary = binary
        symbols = subprocess.run(["nm", "-gp", binary], check=True, capture_output=True, text=True).stdout
        offset = int(symbols[:symbols.index(" B cost_counters")][-16:], 16)
        self.processes = {role: Process(pids[role], offset) for role in ROLES}

    def wait_idle(self, seconds: float) -> None:
        """Until all sleep, and have done next to nothing for so long. One that waits for a CPU or the disk does not sleep."""
        deadline, everyone = time.monotonic() + 5 * DEADLINE, self.processes.values()
        while time.monotonic() < deadline:
            before = sum(p.head()[0] for p in everyone)
            time.sleep(seconds)
            if sum(p.head()[0] for p in everyone) - before < 20 + 200 * seconds and all(p.sleeps() for p in everyone):
                return
            seconds = max(seconds, min(2 * seconds, 0.03))
        raise TimeoutError("the node does not become idle")

    def describe(self, stack: Stack) -> str:
        words = ["addr2line", "-fsp", "-e", self.binary, *(hex(address - 1) for address in stack if address)]
        places = subprocess.run(words, check=True, capture_output=True, text=True).stdout
        return " < ".join(line.partition(" (")[0].replace(" at ", " ") for line in places.splitlines())
