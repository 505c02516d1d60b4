"""Runs a command and accounts for every process that it starts."""

import contextlib
import ctypes
import os
import resource
import signal
import time
from pathlib import Path
from typing import Callable, NamedTuple

PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
STOP_SIGNALS = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP}
CLEANUP_SECONDS = 30  # for an interrupted command
EXIT_SECONDS = 10  # for processes that are still exiting when the command has ended


class Exit(NamedTuple):
    status: int | None  # None: it was stopped
    seconds: float
    cpu_seconds: float
    leftovers: list[str]  # command lines of the processes that had to be killed


def _children() -> list[int]:
    return [int(pid) for pid in Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()]


def _reap_until(done: Callable[[], bool], seconds: float, statuses: dict[int, int]) -> None:
    """Also returns at a stop signal."""
    end = time.monotonic() + seconds
    while True:
        with contextlib.suppress(ChildProcessError):
            while (child := os.waitpid(-1, os.WNOHANG))[0]:
                statuses.setdefault(child[0], os.waitstatus_to_exitcode(child[1]))
        left = end - time.monotonic()
        if done() or left <= 0:
            return
        received = signal.sigtimedwait({signal.SIGCHLD, *STOP_SIGNALS}, left)
        if received and received.si_signo in STOP_SIGNALS:
            return


def _kill_children() -> bool:
    """Whether there were none. Their children become ours."""
    pids = _children()
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    return not pids


def supervise(argv: list[str], env: dict[str, str], output: Path | None, timeout: float) -> Exit:
    """Call it in a process of its own, which adopts the command's orphans. At the timeout, a stop signal
    or the parent's death the command gets SIGINT, so that a script cleans up and shows where it was."""
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGCHLD, *STOP_SIGNALS})
    prctl = ctypes.CDLL(None).prctl
    prctl(PR_SET_CHILD_SUBREAPER, 1)
    prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    if output:
        os.dup2(os.open(output, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o666), 1)
        os.dup2(1, 2)
    start = time.monotonic()
    try:
        pid = os.posix_spawn(argv[0], argv, env, setpgroup=0, setsigmask=(),
                             setsigdef={signal.SIGPIPE, signal.SIGXFSZ, signal.SIGQUIT, *STOP_SIGNALS})
    except OSError as e:
        advice = "; a script needs a '#!' line and 'chmod +x'" if os.path.exists(argv[0]) else ""
        os.write(1, f"not ok it starts: {e.strerror}{advice}\n".encode())
        return Exit(127, 0, 0, [])
    statuses: dict[int, int] = {}
    _reap_until(lambda: pid in statuses, timeout, statuses)
    status = statuses.get(pid)
    if status is None:
        os.killpg(pid, signal.SIGINT)
        _reap_until(lambda: pid in statuses, CLEANUP_SECONDS, statuses)
    else:
        _reap_until(lambda: not _children(), EXIT_SECONDS, statuses)
    leftovers = [Path(f"/proc/{child}/cmdline").read_text(errors="replace").replace("\0", " ").strip()[:80] for child in _children()]
    _reap_until(_kill_children, CLEANUP_SECONDS, statuses)
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return Exit(status, time.monotonic() - start, usage.ru_utime + usage.ru_stime, leftovers)
