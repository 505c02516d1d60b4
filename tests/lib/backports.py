"""The build with KERNEL=backports that belongs to the build under test, and has the same binary."""

import fcntl
import shutil
import subprocess

from emulation import BUILD as STANDARD, DEPS, TOP
from released_build import build_environment

BUILD = STANDARD / "backports"


def kernel_release(choice: str) -> str:
    return (DEPS / f"kernel-{choice}/release").read_text().strip()


def make(*files: str) -> None:
    """Needs the network, so call it before isolation.leave_network."""
    (BUILD / "gen").mkdir(parents=True, exist_ok=True)
    with (BUILD / ".test-lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for name in "tools", "shim.elf", "deaths_test", "replica_step", "gen/syscall_names.h":
            if not (BUILD / name).is_symlink():
                (BUILD / name).symlink_to(STANDARD / name)
        binary = BUILD / "keelson"
        if not binary.exists() or binary.read_bytes() != (STANDARD / "keelson").read_bytes():
            for outdated in binary, BUILD / "keelson.efi":
                outdated.unlink(missing_ok=True)
            shutil.copy(STANDARD / "keelson", binary)
        version = subprocess.check_output([binary, "version"], text=True).split()[1]
        result = subprocess.run(["make", "KERNEL=backports", f"BUILD={BUILD}", f"DEPS={DEPS}", f"VERSION={version}", "-o", binary,
                                 *(BUILD / name for name in files)], cwd=TOP, env=build_environment(), capture_output=True, text=True)
    assert result.returncode == 0, result.stderr[-1400:]
