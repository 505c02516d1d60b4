"""Makes the disk or the event loop of a running process slow, by delaying its system calls with strace."""
import contextlib
import ctypes
import os
import re
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from control import expect
from waiting import DEADLINE, until


@contextlib.contextmanager
def held(pid: int) -> Iterator[None]:
    """Stops the main thread as a debugger does. After SIGSTOP, the process would be restarted as stuck."""
    seize, interrupt, detach = 0x4206, 0x4207, 17
    ptrace = ctypes.CDLL(None, use_errno=True).ptrace
    for request in seize, interrupt:
        expect(ptrace(request, pid, None, None) == 0, f"ptrace: {os.strerror(ctypes.get_errno())}")
    os.waitpid(pid, 0)
    try:
        yield
    finally:
        if ptrace(detach, pid, None, None) < 0:  # it was killed, and its parent waits for the tracer
            os.waitpid(pid, 0)


def _traced(thread: int) -> bool:
    return not re.search(r"^TracerPid:\s*0$", Path(f"/proc/{thread}/status").read_text(), re.M)


@contextlib.contextmanager
def _delayed(threads: list[int], calls: str, rule: str, *options: str) -> Iterator[Path]:
    with tempfile.NamedTemporaryFile() as trace:
        tracer = subprocess.Popen(["strace", "-qq", "-o", trace.name, "-e", f"trace={calls}", "-e", f"inject={calls}:{rule}",
                                   *options, "-p", ",".join(map(str, threads))])
        try:
            until(lambda: all(map(_traced, threads)), what="strace to attach")
            yield Path(trace.name)
        finally:
            tracer.kill()  # the kernel then resumes the threads, also within a delay
            tracer.wait(DEADLINE)


@contextlib.contextmanager
def slow_disk(pid: int, seconds: float) -> Iterator[None]:
    """Each fsync outside the main thread takes that much longer."""
    threads = [int(path.name) for path in Path(f"/proc/{pid}/task").iterdir() if path.name != str(pid)]
    with _delayed(threads, "fsync,fdatasync", f"delay_exit={int(seconds * 1e6)}") as trace:
        yield
        expect("DELAYED" in trace.read_text(), f"no fsync of process {pid} was delayed")


@contextlib.contextmanager
def stalled_loop(pid: int, seconds: float) -> Iterator[Path]:
    """The main thread stops once for that long. The yielded file then gets the word DELAYED."""
    with _delayed([pid], "/^epoll_p?wait$", f"delay_enter={int(seconds * 1e6)}:when=1") as trace:
        yield trace


@contextlib.contextmanager
def held_at_open(pid: int, path: str) -> Iterator[Path]:
    """The process and its new children stop when they have opened this very path, until the block ends. The yielded file then has the word DELAYED."""
    with _delayed([pid], "openat", f"delay_exit={int(DEADLINE * 1e6)}", "-f", "-P", path) as trace:
        yield trace
