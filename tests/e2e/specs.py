"""Lists and runs the specs of an e2e.test binary, and keeps the first result of each."""

import json
import re
import signal
import subprocess
import tempfile
import threading
import time
from pathlib import Path
from typing import Any

Report = dict[str, Any]
SECONDS_PER_SPEC = 1800  # the specs that track resource usage take over 20 minutes
GRACE_SECONDS = 300


def name_of(report: Report) -> str:
    return " ".join([*(report["ContainerHierarchyTexts"] or []), report["LeafNodeText"]])


def is_serial(name: str) -> bool:
    return "[Serial]" in name or "[Disruptive]" in name


def batches(names: list[str], size: int) -> list[list[str]]:
    """Neighbours tend to be equally slow, so they go into different batches."""
    count = -(-len(names) // size)
    return [names[i::count] for i in range(count)]


class Results:
    """A line of JSON for each spec, after one that says what is tested."""

    def __init__(self, path: Path, subject: Report) -> None:
        if not path.exists():
            path.write_text(json.dumps(subject) + "\n")
        first, *rows = map(json.loads, path.read_text().splitlines())
        if first != subject:
            raise SystemExit(f"{path} has the results of {first}, not of {subject}: name another directory")
        self.path = path
        self.states: dict[str, str] = {row["name"]: row["state"] for row in rows}
        self.lock = threading.Lock()

    def add(self, name: str, state: str, seconds: float, message: str, log: Path) -> None:
        row = {"name": name, "state": state, "seconds": round(seconds, 1), "message": message, "log": log.name}
        with self.lock, self.path.open("a") as file:
            file.write(json.dumps(row) + "\n")
            self.states[name] = state
            print(state, name, *([] if state == "passed" else [f"({log})"]), flush=True)


class Suite:
    def __init__(self, binary: Path, logs: Path) -> None:
        self.binary, self.logs = binary, logs
        self.processes: list[subprocess.Popen[bytes]] = []
        self.stopping = False

    def stop(self) -> None:
        """The specs that this interrupts get no result."""
        self.stopping = True
        for process in self.processes:
            process.send_signal(signal.SIGINT)

    def ginkgo(self, seconds: int, *options: str) -> tuple[list[Report], Path]:
        """The reports, of which there are none after a crash, and the output."""
        log = self.logs / f"{time.time_ns()}.log"
        with log.open("x") as output, tempfile.NamedTemporaryFile() as report:
            process = subprocess.Popen(
                [self.binary, "--provider=skeleton", "--ginkgo.no-color", "--ginkgo.silence-skips", "--ginkgo.seed=1",
                 f"--ginkgo.timeout={seconds}s", f"--ginkgo.json-report={report.name}", *options],
                stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
            self.processes.append(process)
            try:
                process.wait(seconds + GRACE_SECONDS)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
            text = report.read()
        return json.loads(text)[0]["SpecReports"] or [] if text else [], log

    def names(self) -> list[str]:
        reports, log = self.ginkgo(SECONDS_PER_SPEC, "--ginkgo.dry-run", "--ginkgo.focus=.")
        if not reports:
            raise SystemExit(f"{self.binary} lists no specs: see {log}")
        return sorted({name_of(report) for report in reports if report["LeafNodeType"] == "It"})

    def run(self, names: list[str], results: Results) -> None:
        if self.stopping:
            return
        focus = "|".join(re.escape(name).replace("\\ ", " ") for name in names)
        reports, log = self.ginkgo(SECONDS_PER_SPEC * len(names), "--ginkgo.v", f"--ginkgo.focus=({focus})$")
        started = {name_of(report): report for report in reports if report["NumAttempts"]}
        for name in names:
            report = started.get(name)
            if self.stopping and (not report or report["State"] == "interrupted"):
                continue
            if report:
                results.add(name, report["State"], report["RunTime"] / 1e9, report.get("Failure", {}).get("Message", ""), log)
            elif reports:
                print("not run", name, f"({log})", flush=True)
            else:
                results.add(name, "failed", 0, "the suite crashed during this spec's batch", log)
