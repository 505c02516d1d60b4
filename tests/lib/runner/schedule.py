"""Decides what runs when.

Programs that start nodes wait much of the time, but must get the CPU when they need it. Builds and
background programs only compute, so they run beside them at a low priority and use what is left."""

import contextlib
import multiprocessing.connection
import os
from fractions import Fraction
from pathlib import Path
from typing import Any, Callable, Iterator

from runner.process import Exit, supervise
from runner.program import Program

BACKGROUND_NICENESS = 10
BUILD_SECONDS = 24 * 3600


class BuildFailed(Exception):
    pass


class Build:
    background, share = True, Fraction(1)

    def __init__(self, command: str) -> None:
        self.command = command

    def run(self) -> Exit:
        return supervise(["/bin/sh", "-c", self.command], dict(os.environ), None, BUILD_SECONDS)


def _lower_priority() -> None:
    os.nice(BACKGROUND_NICENESS)
    # Where the kernel shares the CPU between sessions, a process's niceness counts only within its own.
    with contextlib.suppress(OSError):
        Path("/proc/self/autogroup").write_text(str(BACKGROUND_NICENESS))


class Running:
    """Jobs, each in a session of its own. They are stopped when this process exits."""

    def __init__(self) -> None:
        self.jobs: dict[Any, Program | Build] = {}  # by the connection that delivers the result

    def fits(self, job: Program | Build) -> bool:
        return job.share + sum(other.share for other in self.jobs.values() if other.background == job.background) <= 1

    def start(self, job: Program | Build) -> None:
        reader, writer = multiprocessing.Pipe(duplex=False)

        def work() -> None:
            os.setsid()
            if job.background:
                _lower_priority()
            writer.send(job.run())
        multiprocessing.get_context("fork").Process(target=work, daemon=True).start()
        writer.close()
        self.jobs[reader] = job

    def wait(self) -> tuple[Program | Build, Exit]:
        reader: Any = multiprocessing.connection.wait(list(self.jobs))[0]
        job = self.jobs.pop(reader)
        with reader:
            try:
                return job, reader.recv()
            except EOFError:  # it could not be started; its output says why
                return job, Exit(127, 0, 0, [])


def run_all(programs: list[Program], builds: list[Build], may_start: Callable[[Program], bool]) -> Iterator[Program]:
    """Yields each program with its verdict, except those that may_start refuses."""
    running, built = Running(), 0
    queues = [[p for p in programs if p.background == background] for background in (False, True)]
    while True:
        if built < len(builds) and running.fits(builds[built]):
            running.start(builds[built])
        for queue in queues:
            while queue and queue[0].builds <= built and running.fits(queue[0]):
                if may_start(program := queue.pop(0)):
                    program.started = True
                    running.start(program)
        if not running.jobs:
            return
        job, result = running.wait()
        if isinstance(job, Program):
            job.judge(result)
            yield job
        elif result.status == 0:
            built += 1
        else:
            raise BuildFailed(f"the build failed: {job.command}")
