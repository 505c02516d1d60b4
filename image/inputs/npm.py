"""The web console's npm packages, as core/ui/package-lock.json pins them.

npm only downloads the tarballs, from the registry that the machine has configured. They are verified and unpacked
here, so no install script can run, and a build from KEELSON_SOURCES needs no Node.js: the tools are native programs."""

import base64
import fcntl
import hashlib
import json
import os
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

import inputs
from inputs import CACHE, Error

UI = inputs.TOP / "core/ui"
LOCK = UI / "package-lock.json"
CPUS = {"x86_64": "x64", "aarch64": "arm64"}
CPU = CPUS.get(platform.machine(), platform.machine())


class Package(NamedTuple):
    name: str
    version: str
    directory: str  # such as node_modules/preact
    integrity: str
    license: str

    @property
    def file(self) -> str:
        return f"{self.name.lstrip('@').replace('/', '-')}-{self.version}.tgz"

    @property
    def is_bundler(self) -> bool:
        return self.name == "esbuild" or self.name.startswith("@esbuild/")

    def matches(self, path: Path) -> bool:
        return path.is_file() and self.integrity == "sha512-" + base64.b64encode(hashlib.sha512(path.read_bytes()).digest()).decode()

    def as_input(self) -> inputs.Input:
        path = CACHE / self.file
        return inputs.Input(f"npm/{self.name}", self.version, f"npm/{self.file}", inputs.digest(path), inputs.digest(path, "sha1"))


def locked(linters: bool = False, every_cpu: bool = False, lock: Path = LOCK) -> list[Package]:
    """What bundling needs on this machine."""
    cpus, found = set(CPUS.values()) if every_cpu else {CPU}, []
    for directory, entry in json.loads(lock.read_text())["packages"].items():
        if not directory:
            declared = json.loads(lock.with_name("package.json").read_text())
            if any(entry.get(key) != declared.get(key) for key in ("dependencies", "devDependencies")):
                raise Error(f"{lock} does not match package.json: run `make update-lock ONLY=npm`")
        elif "resolved" in entry or not entry.get("integrity", "").startswith("sha512-"):
            raise Error(f"{lock}: {directory} must have a SHA-512 sum and no URL: run `make update-lock ONLY=npm`")
        elif (linters or not entry.get("dev")) and "linux" in entry.get("os", ["linux"]) and cpus & set(entry.get("cpu", cpus)) \
                and not directory.endswith("-musl"):
            found.append(Package(directory.rpartition("node_modules/")[2], entry["version"], directory, entry["integrity"],
                                 entry.get("license", "NOASSERTION")))
    return found


def run_npm(directory: str, *words: str) -> None:
    if not shutil.which("npm"):
        raise Error("npm is missing: run `image/prerequisites build`")
    result = subprocess.run(["npm", *words, f"--prefix={directory}", "--ignore-scripts", "--no-audit", "--no-fund",
                             "--no-update-notifier", "--loglevel=error"], cwd=directory, capture_output=True, text=True)
    if result.returncode:
        raise Error(f"`npm {' '.join(words)}` has failed:\n{result.stderr}"
                    "Check `npm config get registry`, or set KEELSON_SOURCES; see docs/internals/dependencies.md")


def obtain(packages: list[Package]) -> None:
    """Puts the verified tarballs into CACHE."""
    CACHE.mkdir(parents=True, exist_ok=True)
    # A lock can have one package in several directories.
    missing = {(p.file, p.integrity): p for p in packages if not p.matches(CACHE / p.file)}.values()
    with tempfile.TemporaryDirectory(dir=CACHE.absolute()) as tmp:
        if sources := os.environ.get("KEELSON_SOURCES"):
            for p in missing:
                if p.matches(kept := Path(sources, p.file)):
                    shutil.copyfile(kept, Path(tmp, p.file))
                elif kept.exists():
                    print(f"warning: ignoring {kept}: wrong checksum", file=sys.stderr)
        if remote := [f"{p.name}@{p.version}" for p in missing if not Path(tmp, p.file).exists()]:
            run_npm(tmp, "pack", *remote)
        for p in missing:
            if not p.matches(Path(tmp, p.file)):
                raise Error(f"wrong checksum: the registry's {p.file} is not the one in {LOCK}; check `npm config get registry`")
            Path(tmp, p.file).replace(CACHE / p.file)


def install(packages: list[Package]) -> Path:
    """Returns a directory whose node_modules has exactly these packages."""
    root = CACHE.absolute().parent / f"npm-{hashlib.sha256(json.dumps(packages).encode()).hexdigest()[:12]}"
    root.parent.mkdir(parents=True, exist_ok=True)
    with (root.parent / ".npm-lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not root.exists():
            obtain(packages)
            with tempfile.TemporaryDirectory(dir=root.parent) as tmp:
                for p in packages:
                    (to := Path(tmp, "new", p.directory)).mkdir(parents=True, exist_ok=True)
                    inputs.output("tar", "--no-same-owner", "-xf", CACHE / p.file, "-C", to, "--strip-components=1")
                Path(tmp, "new").rename(root)
    return root


def license_text(package: Package) -> str:
    directory = install(locked()) / ("node_modules/esbuild" if package.is_bundler else package.directory)
    if not (files := sorted(p for p in directory.iterdir() if p.name.upper().startswith(("LICENSE", "LICENCE", "NOTICE")))):
        raise Error(f"{directory} has no licence file, so {package.name} cannot be distributed")
    return "\n".join(p.read_text("utf-8") for p in files)


def newest_lock() -> str:
    """The text of a lock with the newest versions that package.json allows. Prints what differs from the present one."""
    before = json.loads(LOCK.read_text())["packages"] if LOCK.exists() else {}
    with tempfile.TemporaryDirectory() as tmp:
        shutil.copy(UI / "package.json", tmp)
        run_npm(tmp, "install", "--package-lock-only", "--lockfile-version=3", "--omit-lockfile-registry-resolved", "--prefer-online")
        lock = Path(tmp, LOCK.name)
        for p in locked(linters=True, every_cpu=True, lock=lock):
            old = before.get(p.directory, {})
            if old.get("version") != p.version:
                print(f"{p.name}: {old.get('version', 'none')} -> {p.version}")
            elif old.get("integrity", p.integrity) != p.integrity:
                raise Error(f"the registry has changed the content of {p.file}; check `npm config get registry`")
        obtain(locked(linters=True, lock=lock))
        return lock.read_text()
