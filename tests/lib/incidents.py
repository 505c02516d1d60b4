"""Fails a test when a process of Keelson crashes, fails, keeps restarting or makes a system call that
its filter denies, or when the API rejects a write of one of Keelson's own components as invalid.
A planned restart (core/lib/ipc/role_exit.h) is no incident, unless its cause is a change of the machine's
address or name, which only a test can bring about.

A test needs no code for this. Importing the module (cluster.py and steps.py do) wraps
subprocess.Popen: every file that a child's stderr goes to is read for the lines of PATTERN, and of
a keelson command also its captured output and a fatal signal. cluster.Cluster adds its consoles.
steps.attempt fails the step in which such a line appears; what appears outside a step fails the
program when it exits.

A test that causes an incident on purpose declares it:

    incidents.kill(c.roles()["control"])              # SIGKILL, declared
    incidents.expect_kill("node")                     # before it kills by other means
    incidents.expect("shim of pod default/a ")        # one line that matches
    with incidents.allowed("control ended with status 1: .*damaged"): ...   # any number meanwhile
"""

import atexit
import contextlib
import glob
import os
import re
import signal
import stat
import subprocess
import threading
from typing import Any, Iterator

PATTERN = re.compile("|".join([
    r"\berror [\w-]+: .*(was killed by signal|ended with status) \d+",  # core/lib/base/exit_log.h
    r"\berror [\w-]+: \w+ keeps requesting restarts",  # core/machine/init/supervisor.c
    r"\binfo [\w-]+: (?!keys )\w+ exited and is restarted$",  # up to 0.3.0, also after some failures
    r"\binfo [\w-]+: \w+ exited and is restarted: (the machine's address|another machine has)",
    r"\berror [\w-]+: (assertion failed at |start of \w+: |the shim of pod .* (exited|is stuck))",
    r"\berror [\w-]+: system call \S+ is not allowed",  # kernel-glue/boot/syscall_filter.c
    r"\berror [\w-]+: the API rejected .* as invalid",  # core/kube/client/client.c
    r"ERROR: \w+Sanitizer|:\d+:\d+: runtime error: ",
    r"\] (Kernel panic|Oops:|BUG: (unable|kernel)|kernel BUG at)",
    r"keelson\.service: Main process exited",  # systemd
]))
KEELSON = re.compile(r"(.*/)?keelson$")
CRASH_SIGNALS = {signal.SIGSEGV, signal.SIGBUS, signal.SIGILL, signal.SIGFPE, signal.SIGABRT, signal.SIGSYS, signal.SIGTRAP}
CONTEXT_LINES = 12


class Log:
    """A file that is read as it grows. It stays open, so its last lines outlive its removal."""

    def __init__(self, path: str, from_end: bool) -> None:
        self.name = os.path.realpath(path)
        self.file = open(path, "rb")
        self.offset = os.fstat(self.file.fileno()).st_size if from_end else 0
        self.writers: list[subprocess.Popen[Any]] = []

    def read(self) -> str:
        """The complete lines that are new."""
        if os.fstat(self.file.fileno()).st_size < self.offset:
            self.offset = 0
        self.file.seek(self.offset)
        data = self.file.read()
        data = data[:data.rfind(b"\n") + 1]
        self.offset += len(data)
        return data.decode(errors="replace")

    def is_finished(self) -> bool:
        return os.fstat(self.file.fileno()).st_nlink == 0 and all(p.returncode is not None for p in self.writers)


_lock = threading.RLock()
_logs: dict[tuple[int, int], Log] = {}  # by device and inode
_globs: set[str] = set()
_processes: list[subprocess.Popen[Any]] = []  # of keelson
_expected: list[str] = []
_allowed: list[str] = []
_found: list[str] = []


def _open(path: str, from_end: bool) -> Log | None:
    with _lock, contextlib.suppress(FileNotFoundError):
        info = os.stat(path)
        if stat.S_ISREG(info.st_mode):
            key = info.st_dev, info.st_ino
            if key not in _logs:
                _logs[key] = Log(path, from_end)
            return _logs[key]
    return None


def watch(pattern: str) -> None:
    """Reads what is written from now on to the files that match this glob pattern, present or future."""
    with _lock:
        _globs.add(pattern)
        for path in glob.glob(pattern):
            _open(path, from_end=True)


def scan(text: str, source: str) -> None:
    """For a log that is no file of this machine."""
    lines = text.splitlines()
    with _lock:
        for number, line in enumerate(lines):
            if not PATTERN.search(line) or any(re.search(p, line) for p in _allowed):
                continue
            if declared := next((p for p in _expected if re.search(p, line)), None):
                _expected.remove(declared)
                continue
            if len(_found) < 3:
                around = lines[max(0, number - CONTEXT_LINES):number + CONTEXT_LINES]
                print(f"# {source}:\n" + "".join(f"#   {one}\n" for one in around), end="", flush=True)
            place = re.search(r"RIP: \w+:(\S+)", "\n".join(lines[number:number + CONTEXT_LINES])) if "Oops:" in line else None
            _found.append(line.strip() + (f" in {place[1]}" if place else ""))


def poll() -> None:
    """Reads what is new. Call it before something removes a file that may not have been opened yet."""
    with _lock:
        for path in [path for pattern in _globs for path in glob.glob(pattern)]:
            _open(path, from_end=False)
        for key, log in list(_logs.items()):
            finished = log.is_finished()
            scan(log.read(), log.name)
            if finished:
                _logs.pop(key).file.close()
        for process in [p for p in _processes if p.poll() is not None]:
            _processes.remove(process)
            if -process.returncode in CRASH_SIGNALS:
                scan(f"error test: keelson was killed by signal {-process.returncode}: {process.args!r:.300}", "a command")


def take() -> str:
    """The undeclared incidents since the last call, as one line; empty if there are none."""
    with _lock:
        poll()
        text = " | ".join(list(dict.fromkeys(_found))[:5])
        _found.clear()
        return text


def expect(pattern: str, times: int = 1) -> None:
    """Up to that many incidents whose line matches are no failure."""
    with _lock:
        poll()
        _expected.extend([pattern] * times)


def expect_kill(*roles: str) -> None:
    for role in roles:
        expect(f": {role} was killed by signal 9")


def expect_restart(*roles: str) -> None:
    """They restart themselves, as after a change of address."""
    for role in roles:
        expect(f": {role} exited and is restarted")


def allow_released_snapshot_exits() -> None:
    """Up to 0.3.0, a replica that receives a snapshot exits with status 1 and this text."""
    _allowed.append("control ended with status 1: .*received a snapshot: restarting from it")


def kill(pid: int) -> None:
    """Sends SIGKILL to the process of a role."""
    with open(f"/proc/{pid}/cmdline") as f:
        expect_kill(f.read().split("\0")[0].removeprefix("keelson: "))
    os.kill(pid, signal.SIGKILL)


@contextlib.contextmanager
def allowed(pattern: str) -> Iterator[None]:
    """Incidents whose line matches are no failure inside this block, or in a function that it decorates."""
    poll()
    _allowed.append(pattern)
    try:
        yield
    finally:
        poll()
        _allowed.remove(pattern)


class WatchedPopen(subprocess.Popen):  # type: ignore[type-arg]
    def __init__(self, args: Any, *more: Any, **options: Any) -> None:
        self.is_keelson = isinstance(args, (list, tuple)) and _runs_keelson([str(word) for word in args])
        target = options.get("stdout") if options.get("stderr") == subprocess.STDOUT else options.get("stderr")
        fd = target.fileno() if target is not None and hasattr(target, "fileno") else target
        with _lock:
            if len(_logs) + len(_processes) > 100:  # closes those that are finished
                poll()
            log = _open(f"/proc/self/fd/{fd}", from_end=True) if fd is not None and fd > 2 else None
            super().__init__(args, *more, **options)
            if log:
                log.writers.append(self)
            if self.is_keelson:
                _processes.append(self)

    def communicate(self, *words: Any, **options: Any) -> tuple[Any, Any]:
        out, errors = super().communicate(*words, **options)
        for text in (out, errors) if self.is_keelson else ():
            scan(text.decode(errors="replace") if isinstance(text, bytes) else text or "", "the output of keelson")
        return out, errors


def _runs_keelson(words: list[str]) -> bool:
    """Also through a link such as runc, and behind setpriv, nsenter or unshare."""
    return any("/" in word and "\0" not in word and os.path.isfile(word) and KEELSON.match(os.path.realpath(word)) for word in words)


def _report_at_exit(owner: int) -> None:
    if os.getpid() == owner and (text := take()):
        print(f"not ok no process fails and no write is invalid: {text}", flush=True)
        os._exit(1)


subprocess.Popen = WatchedPopen  # type: ignore[misc]
atexit.register(_report_at_exit, os.getpid())
