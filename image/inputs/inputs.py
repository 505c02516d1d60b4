"""The files that the build takes from Debian: the lock format, and where each file is looked for.
docs/internals/dependencies.md describes both. KEELSON_RECORD names a lock to which each file that is used is added."""

import email
import email.message
import hashlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
import urllib.parse
from pathlib import Path
from typing import Callable, Iterable, Iterator, NamedTuple

TOP = Path(__file__).resolve().parents[2]
SOURCE_LOCKS = (TOP / "image/deps.lock", TOP / "image/tools.lock", TOP / "image/pasta.lock")
CACHE = Path(os.environ.get("KEELSON_DEPS") or TOP / "build/deps", "downloads")
LINE = re.compile(r"(\S+) +(\S+) +((?:\w[\w.+~-]*/)+\w[\w.+~-]*) +([0-9a-f]{64}) +([0-9a-f]{40})")


class Error(Exception):
    """Its text is for the user."""


class Unavailable(Error):
    """No location has the file."""


class Input(NamedTuple):
    """One line of a lock."""
    name: str  # of a source package, PACKAGE:ARCH of a binary package, or npm/PACKAGE
    version: str
    path: str  # below the pool
    sha256: str
    sha1: str = ""  # only the address in a snapshot archive; unknown until the file has been downloaded

    @property
    def file(self) -> str:
        return os.path.basename(self.path)


def run_main(main: Callable[[], None]) -> None:
    try:
        main()
    except Unavailable as e:
        sys.exit(f"{Path(sys.argv[0]).resolve().relative_to(TOP)}: {e}\nIf Debian has dropped it, set KEELSON_SOURCES or KEELSON_SNAPSHOT, or run "
                 "`make update-lock`; see docs/internals/dependencies.md")
    except (Error, OSError, subprocess.CalledProcessError) as e:
        sys.exit(f"{Path(sys.argv[0]).resolve().relative_to(TOP)}: {e}")


def output(*argv: str | Path) -> str:
    return subprocess.run(list(map(str, argv)), check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout


def apt(*words: str) -> str:
    return output(TOP / "image/inputs/apt", *words)


def digest(path: Path, algorithm: str = "sha256") -> str:
    with path.open("rb") as f:
        return hashlib.file_digest(f, algorithm).hexdigest()


def read_locks(*paths: Path) -> list[Input]:
    found = set()
    for path in paths:
        for number, line in enumerate(path.read_text().splitlines(), 1):
            if match := LINE.fullmatch(line):
                found.add(Input(*match.groups()))
            elif line and not line.startswith("#"):
                raise Error(f"{path}:{number}: expected NAME VERSION PATH SHA256 SHA1")
    return sorted(found)


def format_lock(inputs: Iterable[Input]) -> str:
    return "".join(" ".join(i) + "\n" for i in sorted(inputs))


def stanzas(text: str) -> list[email.message.Message]:
    return [email.message_from_string(part) for part in text.split("\n\n") if part.strip()]


def below_pool(path: str) -> str:
    return re.sub("^pool/(updates/)?", "", path)


def is_newer(version: str, than: str) -> bool:
    return subprocess.run(["dpkg", "--compare-versions", version, "gt", than]).returncode == 0


def listed_package(package: str, arch: str) -> Input:
    """The current version of a binary package, according to Debian's signed lists."""
    for stanza in stanzas(apt("show", package)):
        return Input(f"{package}:{arch}", stanza["Version"], below_pool(stanza["Filename"]), stanza["SHA256"])
    raise Error(f"Debian has no package {package} for {arch}")


def listed_sources(name: str) -> Iterator[tuple[str, list[Input]]]:
    """The suite and the tarballs of each version of a source package, in the order of image/inputs/apt's suites."""
    by_version = {stanza["Version"]: stanza for stanza in stanzas(apt("showsrc", name))}
    for suite, version in map(str.split, apt("versions", name).splitlines()):
        stanza = by_version[version]
        yield suite, [Input(name, version, f"{below_pool(stanza['Directory'])}/{file}", sha256) for sha256, file
                      in re.findall(r"(\w+) \d+ (\S+\.(?:orig|debian)\.tar\.\w+)$", stanza["Checksums-Sha256"], re.M)]


def tarball(files: list[Input], kind: str) -> Input:
    """The one of a source package's files that is of this kind, orig or debian."""
    found = [i for i in files if f".{kind}.tar." in i.file]
    if len(found) != 1:
        raise Error(f"expected one *.{kind}.tar.* among {[i.file for i in files]}")
    return found[0]


def locations(wanted: Input) -> Iterator[Path | str]:
    if directory := os.environ.get("KEELSON_SOURCES"):
        yield Path(directory, wanted.file)
    # A point release moves files from the security archive to the main one.
    for pool in apt("pools").split():
        yield f"{pool}/{urllib.parse.quote(wanted.path)}"
    if wanted.sha1 and (snapshot := os.environ.get("KEELSON_SNAPSHOT")):
        yield f"{snapshot.rstrip('/')}/file/{wanted.sha1}"


def copy(location: Path | str, to: Path) -> str:
    """Returns why it failed, or nothing. apt's helper uses the machine's proxy and credentials."""
    if isinstance(location, Path):
        if not location.is_file():
            return "no such file"
        shutil.copyfile(location, to)
        return ""
    result = subprocess.run(["/usr/lib/apt/apt-helper", "-qq", "-o", "APT::Sandbox::User=root", "-o", "Acquire::Retries=3",
                             "download-file", location, to], capture_output=True, text=True)
    return (result.stderr.partition("\n")[0].rpartition("  ")[2] or "download failed") if result.returncode else ""


def obtain(wanted: Input) -> Input:
    """Puts the verified file into CACHE. The result has both sums."""
    path = CACHE / wanted.file
    if not path.exists() or digest(path) != wanted.sha256:
        download(wanted, path)
    return wanted._replace(sha1=digest(path, "sha1"))


def obtain_source(files: list[Input]) -> list[Input]:
    """Upstream's tarball and Debian's."""
    return [obtain(tarball(files, kind)) for kind in ("orig", "debian")]


def download(wanted: Input, path: Path) -> None:
    CACHE.mkdir(parents=True, exist_ok=True)
    tried = ""
    for location in locations(wanted):
        with tempfile.TemporaryDirectory(dir=CACHE) as directory:
            part = Path(directory, wanted.file).absolute()
            problem = copy(location, part)
            if not problem and digest(part) == wanted.sha256:
                part.replace(path)
                return
            if not problem:
                problem = "wrong checksum"
                print(f"warning: ignoring {location}: its sha256 is {digest(part)}, not {wanted.sha256}", file=sys.stderr)
        tried += f"\n  {location}: {problem}"
    raise Unavailable(f"cannot get {wanted.file}:{tried}")


def record(*inputs: Input) -> None:
    if path := os.environ.get("KEELSON_RECORD"):
        with open(path, "a") as f:
            f.write(format_lock(inputs))
