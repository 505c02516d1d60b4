"""Full builds of releases, from git, for long tests and benchmarks. RELEASE_BUILD and LAST_RELEASE_BUILD name existing ones."""

import fcntl
import os
from pathlib import Path

import cluster
from pc import run

RELEASE = "a5e3c93"
LAST_RELEASE = "fffe9a7"


def release_build(release: str = RELEASE, variable: str = "RELEASE_BUILD") -> Path:
    if variable in os.environ:
        return Path(os.environ[variable])
    tree = Path(cluster.BUILD, f"release-{release}").absolute()
    with open(f"{tree}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (tree / "build/keelson.img").exists():
            tree.mkdir(exist_ok=True)
            run("git", "-C", cluster.TOP, "archive", "-o", tree / "source.tar", release)
            run("tar", "-C", tree, "-xf", tree / "source.tar")
            if os.spawnvpe(os.P_WAIT, "make", ["make", "-s", "-C", str(tree), f"-j{os.cpu_count()}", "image"],
                           {"PATH": os.environ["PATH"]}):
                raise RuntimeError(f"release {release} does not build")
    return tree / "build"


def last_release_build() -> Path:
    return release_build(LAST_RELEASE, "LAST_RELEASE_BUILD")
