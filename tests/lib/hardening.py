"""Checks of docs/security/hardening.md on the programs of one build: their headers, their machine code, and what
becomes of the errors of tests/fault/planted_errors.c."""

import re
import resource
import subprocess
from pathlib import Path
from typing import Iterator, NamedTuple, Sequence

import steps

# Instructions that gcc emits only for these protections.
CODE = {"amd64": {"stack canaries": rb"\x64[\x48\x4c]\x2b.\x25\x28\0\0\0",  # sub %fs:0x28,REG
                  "branch protection": rb"\xf3\x0f\x1e\xfa"},  # endbr64
        "arm64": {"stack canaries": rb"..[\0-\x1f]\xeb[\0-\x1f]\0\x80\xd2",  # subs; mov REG,#0
                  "branch protection": rb"\x3f\x23\x03\xd5"}}  # paciasp
TOOLS = "e2fsck", "tune2fs", "mke2fs", "blkid", "modprobe", "drbdsetup-84", "drbdmeta"
MAX_BINARY_BYTES = 13_000_000
HEAP_SIZES = 48, 1000, 3000, 8192, 30000, 1000000  # slabs, cached blocks, and mappings


class Build(NamedTuple):
    arch: str
    path: Path
    deps: Path
    emulator: Sequence[Path] = ()


def output(*words: str | Path) -> str:
    return subprocess.check_output(words, text=True, stderr=subprocess.DEVNULL)


def lacks(b: Build, code: bytes) -> list[str]:
    return [name for name, pattern in CODE[b.arch].items() if not re.search(pattern, code, re.S)]


def each_program_is_hardened(b: Build) -> None:
    tools = max(b.deps.glob("tools-*/modprobe"), key=lambda p: p.stat().st_mtime).parent
    assert (b.path / "shim.elf").read_bytes() in (b.path / "keelson").read_bytes(), "another shim is embedded"
    assert (b.path / "keelson").stat().st_size <= MAX_BINARY_BYTES, "the binary is too large"
    for program in b.path / "keelson", b.path / "shim.elf", b.path / "keelson-pasta", *(tools / name for name in TOOLS):
        headers = output("readelf", "-ldW", program)
        for pattern in "file type is DYN", "GNU_RELRO", "BIND_NOW", "GNU_STACK .* RW ":
            assert re.search(pattern, headers), f"{program} lacks {pattern}"
        assert not re.search("RWE|TEXTREL|INTERP", headers), f"{program}: {headers}"
        assert not (missing := lacks(b, program.read_bytes())), f"{program} lacks {missing}"


def functions(file: Path) -> Iterator[tuple[str, int, int]]:
    """Name, address and size."""
    for address, size, name in re.findall(r"^(\w+) (\w+) [Tt] (\S+)$", output("nm", "-S", file), re.M):
        yield name, int(address, 16), int(size, 16)


def each_library_is_hardened_in_the_binary(b: Build) -> None:
    binary = (b.path / "keelson").read_bytes()  # the code's addresses are its offsets
    code = {(name, size): binary[at:at + size] for name, at, size in functions(b.path / "keelson.debug")}
    checked = []
    for archive in *(b.deps / "musl/lib").glob("*.a"), b.path / "core_api.a", b.path / "drivers.a", b.path / "glue.a":
        if linked := b"".join(code.get((name, size), b"") for name, _, size in functions(archive)):
            checked.append(archive.name)
            no_local_arrays = ["stack canaries"] if archive.name == "libllhttp.a" else []
            assert lacks(b, linked) in ([], no_local_arrays), f"{archive.name} lacks {lacks(b, linked)}"
    assert {"libc.a", "libssl.a", "libyaml.a", "core_api.a"} < set(checked), checked


def planted_error_is_stopped(b: Build, case: str) -> None:
    for size in HEAP_SIZES if "heap" in case else HEAP_SIZES[:1]:
        without, with_it = (subprocess.run([*b.emulator, b.path / "planted_errors", case, wrong, str(size)],
                                           stdin=subprocess.DEVNULL, capture_output=True).returncode for wrong in "01")
        assert without == 0, f"status {without} without the error, with blocks of {size} bytes"
        assert with_it == 0 if case == "uninitialized_local" else with_it < 0, f"status {with_it} with blocks of {size} bytes"


def check(b: Build) -> int:
    """Prints TAP, and returns the exit status."""
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    results = [steps.attempt("planted " + case.replace("_", " "), planted_error_is_stopped, b, case)
               for case in output(*b.emulator, b.path / "planted_errors").split()]
    return steps.run([each_program_is_hardened, each_library_is_hardened_in_the_binary], b) or int(not all(results))
