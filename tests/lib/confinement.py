"""The tables of docs/security/confinement.md, and their comparison with the output of inspect_process.c."""

import dataclasses
import fcntl
import mmap
import os
import re
import signal
import socket
import struct
import subprocess
import termios
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
CAPABILITIES = {"CHOWN": 0, "DAC_OVERRIDE": 1, "DAC_READ_SEARCH": 2, "FOWNER": 3, "FSETID": 4, "NET_ADMIN": 12, "NET_RAW": 13, "SYS_ADMIN": 21, "MKNOD": 27, "SETFCAP": 31}
UNCONFINED = {"runtime"}
X86_64, I386, X32_BIT = 0xC000003E, 0x40000003, 0x40000000
ALLOW, TRAP, ENOSYS = 0x7FFF0000, 0x30000, 0x50026
THREAD, NEW_USER = 0x10D00, 0x10000000
ITSELF = -1  # stands for the process's ID
INET = (socket.AF_INET, socket.AF_INET6)

# Arguments to try, by the condition that the page names. No process may make the calls under "never".
CONDITIONS: dict[str, dict[str, list[tuple[int, ...]]]] = {
    **{call: {"data": [(0, 4096, mmap.PROT_READ | mmap.PROT_WRITE), (0, 4096, 0)],
              "never": [(0, 4096, mmap.PROT_EXEC), (0, 4096, 7)]} for call in ("mmap", "mprotect")},
    "tkill": {"itself": [(ITSELF, signal.SIGABRT)], "SIGABRT": [(0, signal.SIGABRT)], "never": [(0, signal.SIGKILL)]},
    "clone": {"thread": [(THREAD,)], "never": [(signal.SIGCHLD,), (THREAD | NEW_USER,)]},
    "fcntl": {"duplicate": [(3, fcntl.F_DUPFD), (3, fcntl.F_DUPFD_CLOEXEC)],
              "flags": [(3, command) for command in (fcntl.F_GETFD, fcntl.F_SETFD, fcntl.F_GETFL, fcntl.F_SETFL)],
              "never": [(3, fcntl.F_SETOWN), (3, fcntl.F_SETLEASE)]},
    "ioctl": {"TIOCOUTQ": [(3, termios.TIOCOUTQ)], "read-interface": [(3, 0x8933), (3, 0x8927), (3, 0x8921)],
              "never": [(3, termios.TIOCSTI), (3, termios.TIOCSTI | 1 << 32), (3, 0x8914), (3, 0)]},
    "socket": {"TCP": [(family, socket.SOCK_STREAM | socket.SOCK_CLOEXEC, 0) for family in INET],
               "UDP": [(family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK, 0) for family in INET],
               "NETLINK_ROUTE": [(socket.AF_NETLINK, socket.SOCK_RAW, 0)],
               "Unix-datagram": [(socket.AF_UNIX, socket.SOCK_DGRAM, 0)],
               "AF_PACKET": [(socket.AF_PACKET, socket.SOCK_RAW, 0)],
               "never": [(socket.AF_UNIX, socket.SOCK_STREAM, 0), (socket.AF_INET, socket.SOCK_RAW, 0),
                         (socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_SCTP), (socket.AF_NETLINK, socket.SOCK_RAW, 12),
                         *((family, kind, 0) for family in range(46) if family not in (1, 2, 10, 16, 17) for kind in (1, 2, 3))]},
}


@dataclasses.dataclass
class Rights:
    uid: int
    capabilities: int
    root: str
    calls: set[str]
    paths: set[str]


def table(heading: str) -> list[list[str]]:
    section = (TOP / "docs/security/confinement.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in section.splitlines() if line.startswith("|")][2:]


def documented() -> dict[str, Rights]:
    """By the first column without its backquotes, such as "dns" or "unpack, a layer"."""
    groups = {name: set(re.findall(r"`(.*?)`", calls)) for name, calls in table("System calls")}
    return {name.replace("`", ""): Rights(int(uid), sum(1 << CAPABILITIES[c] for c in re.findall(r"\w+", capabilities)), root,
                                         groups["every process"].union(*(groups[g] for g in calls.split(", "))),
                                         set(paths.split(", ")))
            for name, uid, capabilities, root, calls, paths in table("Rights")}


def build_inspector(path: str) -> None:
    subprocess.run(["gcc", "-static", "-Os", "-s", "-o", path, TOP / "tests/lib/inspect_process.c"], check=True)


def call_names() -> dict[int, str]:
    text = Path(os.environ.get("BUILD", TOP / "build"), "gen/syscall_names.h").read_text()
    return {int(number): name for name, number in re.findall(r'"(\w+)", \{(\d+)', text)}


def evaluate(program: list[tuple[int, ...]], number: int, arguments: tuple[int, ...], architecture: int = X86_64) -> int:
    """Runs classic BPF as the kernel does."""
    data = struct.pack("<IIQ6Q", number, architecture, 0, *(*arguments, 0, 0, 0, 0, 0, 0)[:6])
    at = value = 0
    while True:
        code, if_true, if_false, k = program[at]
        at += 1
        if code == 0x06:
            return k
        if code == 0x20:
            value = struct.unpack_from("<I", data, k)[0]
        elif code == 0x54:
            value &= k
        elif code == 0x05:
            at += k
        else:
            at += if_true if {0x15: value == k, 0x25: value > k, 0x35: value >= k, 0x45: value & k}[code] else if_false


def allowed_calls(record: dict[str, str]) -> set[str]:
    """In the notation of the page. Whatever it cannot express appears as a remark, and so as a difference."""
    program = list(struct.iter_unpack("<HBBI", bytes.fromhex(record["Filter"])))
    if not program:
        return {"everything"}
    pid, names, found = int(record["NSpid"].split()[-1]), call_names(), set()
    for number in range(1024):
        name = names.get(number, str(number))
        for condition, samples in CONDITIONS.get(name, {"": [(0,) * 6, (2**64 - 1,) * 6]}).items():
            label = f"{name}({condition})" if condition else name
            results = {evaluate(program, number, tuple(pid if a == ITSELF else a for a in sample)) for sample in samples}
            if results != {ENOSYS if name == "clone3" else TRAP}:
                found.add(label if results == {ALLOW} else f"{label} gives {sorted(map(hex, results))}")
        if ALLOW in (evaluate(program, number, (), I386), evaluate(program, number | X32_BIT, ())):
            found.add(f"{number} of a 32-bit ABI")
    return found


def parse(output: str) -> list[dict[str, str]]:
    """The complete records."""
    return [{key: value.strip() for key, _, value in (line.partition(":") for line in text.splitlines())}
            for text in output.split("\n\n")[:-1] if text.startswith("Title:")]


def differences(record: dict[str, str], row: str) -> list[str]:
    rights = documented()[row]
    ids, mask = [str(rights.uid)] * 4, [f"{rights.capabilities:016x}"]
    wanted = {"Uid": ids, "Gid": ids, "Groups": [], "CapPrm": mask, "CapEff": mask, "CapBnd": mask, "CapInh": ["0" * 16],
              "CapAmb": ["0" * 16], "NoNewPrivs": ["1"], "Seccomp_filters": ["1"], "Root": [rights.root]}
    found = [f"{key} is {record[key]!r}, not {value}" for key, value in wanted.items() if record[key].split() != value]
    calls = allowed_calls(record)
    found += [f"allows {call}" for call in sorted(calls - rights.calls)] + [f"denies {call}" for call in sorted(rights.calls - calls)]
    return [f"{row}: {text}" for text in found]


def process_name(record: dict[str, str]) -> str:
    return record["Title"].split()[1]
