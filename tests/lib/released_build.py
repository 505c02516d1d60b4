"""Full builds of releases, from git, for long tests and benchmarks. The variables in RELEASES name existing ones."""

import fcntl
import os
import re
from pathlib import Path

import cluster
import incidents
from pc import run

RELEASES = {"0.1.0": ("a5e3c93", "RELEASE_BUILD"),
            "0.2.0": ("fffe9a7", "RELEASE_0_2_0_BUILD"),
            "0.3.0": ("c50ffa8", "RELEASE_0_3_0_BUILD"),
            "0.4.0": ("e0b860d", "LAST_RELEASE_BUILD")}
RELEASE, *_, LAST_RELEASE = RELEASES


def build_environment() -> dict[str, str]:
    """For another build: what its downloads need, without the variables of the make that runs this program."""
    kept = re.compile(r"PATH|HOME|KEELSON_(SOURCES|SNAPSHOT|\w*MIRROR)|\w+_proxy|npm_config_\w+|NODE_EXTRA_CA_CERTS|SSL_CERT_\w+|CURL_CA_BUNDLE", re.I)
    return {name: value for name, value in os.environ.items() if kept.fullmatch(name)}


def release_build(release: str = RELEASE) -> Path:
    if release in ("0.1.0", "0.2.0", "0.3.0"):
        incidents.allow_released_snapshot_exits()
    commit, variable = RELEASES[release]
    if variable in os.environ:
        return Path(os.environ[variable])
    tree = Path(cluster.BUILD, f"release-{commit}").absolute()
    with open(f"{tree}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (tree / "build/keelson.img").exists():
            tree.mkdir(exist_ok=True)
            run("git", "-C", cluster.TOP, "archive", "-o", tree / "source.tar", commit)
            run("tar", "-C", tree, "-xf", tree / "source.tar")
            if os.spawnvpe(os.P_WAIT, "make", ["make", "-s", "-C", str(tree), f"-j{os.cpu_count()}", "image"],
                           build_environment()):
                raise RuntimeError(f"release {release} does not build")
    return tree / "build"


def last_release_build() -> Path:
    return release_build(LAST_RELEASE)
