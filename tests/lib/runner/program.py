"""One test program: what it needs, and its verdict."""

import collections
import fnmatch
import os
import re
from fractions import Fraction
from pathlib import Path

import isolation
from runner.process import Exit, supervise

BUILD = Path(os.environ.get("BUILD", "build"))
OUTPUT = BUILD / "test-output"
ALLOWED_SKIPS = Path("tests/allowed-skips")
SANITIZED = ("tests/cluster/", "tests/oci/", "tests/docs/guides_test.py")
ASAN_OPTIONS = ":".join([
    "detect_stack_use_after_return=1:strict_string_checks=1",
    "malloc_context_size=5",  # storing a whole stack trace for each allocation takes a twentieth of the time
    # By default, memory is reused so late that page faults and cache misses take up to half of the time.
    "quarantine_size_mb=32:max_uar_stack_size_log=16:allocator_release_to_os_interval_ms=-1",
])
# cmocka 1.1.5 reports a skipped test as `not ok N # SKIP`.
SKIPPED = re.compile(r"((not )?ok |1\.\.0 ).*# SKIP", re.IGNORECASE)

HEADERS = {"timeout": "[1-9][0-9]*", "guests": "[1-9][0-9]*", "binary": "shipped"}


def _may_skip(path: str, line: str) -> bool:
    if not os.environ.get("CI"):
        return True
    rules = (rule.split(maxsplit=1) for rule in ALLOWED_SKIPS.read_text().splitlines() if rule and not rule.startswith("#"))
    return any(fnmatch.fnmatch(path, "*" + program) and text in line for program, text in rules)


class Program:
    def __init__(self, path: str, jobs: int, timeout: int, background: bool, isolated: bool, builds: int) -> None:
        """builds: how many of the run's builds must have ended before it starts."""
        self.path, self.background, self.isolated, self.builds = os.path.normpath(path), background, isolated, builds
        head = b""
        if os.path.isfile(path):  # a C program may not be built yet
            with open(path, "rb") as f:
                head = f.read(4096)
        lines = "\n".join(head.decode(errors="replace").splitlines()[:20]) if head.startswith(b"#!") else ""
        self.header = dict(re.findall(r"^# *(timeout|binary|guests) *: *(.*?) *$", lines, re.MULTILINE))
        for name, value in self.header.items():
            if not re.fullmatch(HEADERS[name], value):
                raise SystemExit(f"{path}: '# {name}:' takes {HEADERS[name]}, not '{value}'")
        self.expected_seconds = int(self.header.get("timeout", 0))
        self.timeout = max(timeout, self.expected_seconds)
        self.share = min(Fraction(1), Fraction(int(self.header.get("guests", 1)), jobs))
        self.output = OUTPUT / self.path.replace("/", "_")
        self.counts: collections.Counter[str] = collections.Counter()
        self.failures: list[str] = []
        self.skips: collections.Counter[str] = collections.Counter()  # by reason
        self.started = False
        self.seconds = self.cpu_seconds = 0.0

    @property
    def verdict(self) -> str:
        return "FAIL" if self.counts["failed"] else "pass" if self.counts["passed"] else "skip"

    def environment(self) -> dict[str, str]:
        env = {k: v for k, v in os.environ.items() if not k.lower().endswith("_proxy")}  # nodes would use it
        for name in "MAKEFLAGS", "MFLAGS", "MAKELEVEL":  # a test's make is not a part of the one that started the runner
            env.pop(name, None)
        env.pop("PYTHONDONTWRITEBYTECODE", None)  # each script would compile tests/lib again
        env["PYTHONPYCACHEPREFIX"] = str(BUILD.absolute() / "pycache")
        sanitized = os.path.relpath(self.path).startswith(SANITIZED) and self.header.get("binary") != "shipped"
        env.setdefault("KEELSON", str(BUILD / ("asan/keelson" if sanitized else "keelson")))
        env["ASAN_OPTIONS"] = f"{ASAN_OPTIONS}:{env.get('ASAN_OPTIONS', '')}"
        if os.path.relpath(self.path).startswith("tests/boot/"):
            env.setdefault("GLIBC_TUNABLES", "glibc.malloc.hugetlb=1")  # huge pages for QEMU's lookup tables
        tools = os.path.abspath("build/tools")  # what image/prerequisites provides
        env["PATH"] = f"{tools}/python/bin:{tools}:{env['PATH']}:/usr/sbin:/sbin"
        # Over WebSocket, kubectl 1.30 to 1.33 discard output that arrives before they have created their streams.
        env["KUBECTL_REMOTE_COMMAND_WEBSOCKETS"] = "false"
        # GOGC: collecting garbage is a third of a start of kubectl.
        return dict(env, CMOCKA_MESSAGE_OUTPUT="TAP", UBSAN_OPTIONS="print_stacktrace=1", ACCEL="tcg", GOGC="800", PYTHONHASHSEED="0")

    def run(self) -> Exit:
        if self.isolated:
            isolation.enter_namespace()
        return supervise([self.path], self.environment(), self.output, self.timeout)

    def lines(self) -> list[str]:
        return self.output.read_text(errors="replace").splitlines()

    def judge(self, result: Exit) -> None:
        self.seconds, self.cpu_seconds = result.seconds, result.cpu_seconds
        for line in self.lines():
            if (skip := SKIPPED.match(line)) and _may_skip(self.path, line):
                self.counts["skipped"] += 1
                self.skips[line[skip.end():].strip() or line] += 1
            elif skip:
                self.failures.append(f"a skip that {ALLOWED_SKIPS} does not list: {line}")
            elif line.startswith("ok "):
                self.counts["passed"] += 1
            elif "not ok " in line and not line.startswith("#"):  # also after output without a newline
                self.failures.append(line)
        if result.status is None:
            self.failures.append(f"was stopped after {result.seconds:.0f} s; its limit is {self.timeout} s")
        elif result.status and not self.failures:
            self.failures.append(f"ended with status {result.status}")
        elif result.leftovers:
            self.failures.append("left processes behind: " + "; ".join(result.leftovers))
        elif not self.counts and not self.failures:
            self.failures.append("reported no test")
        self.counts["failed"] = len(self.failures)
