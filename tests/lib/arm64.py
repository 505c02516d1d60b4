"""The arm64 build that belongs to the amd64 build under test."""

import fcntl
import os
import subprocess
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("BUILD", TOP / "build")).resolve() / "arm64"
DEPS = Path(os.environ.get("KEELSON_DEPS", TOP / "build/deps")).resolve() / "arm64"
ENV = {"ARCH": "arm64", "KEELSON_DEPS": str(DEPS)}


def spelled(path: str | Path) -> str:
    """As `make ARCH=arm64` spells it, since its dependency files match targets by name."""
    return str(path).removeprefix(f"{TOP}/")


def make(*goals: str | Path) -> None:
    """Needs the network, so call it before isolation.leave_network."""
    env = {k: v for k, v in os.environ.items() if k not in ("MAKEFLAGS", "MFLAGS", "KERNEL")}
    BUILD.mkdir(parents=True, exist_ok=True)
    with (BUILD / ".test-lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        subprocess.run([TOP / "image/prerequisites", "run"], env={**env, "ARCH": "arm64"}, check=True)
        jobs = subprocess.check_output(TOP / "image/toolchain/cores", text=True).strip()
        result = subprocess.run(["make", f"-j{jobs}", "ARCH=arm64", f"BUILD={spelled(BUILD)}", f"DEPS={spelled(DEPS)}", *map(spelled, goals)],
                                cwd=TOP, env=env, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr[-1400:]
