"""Keeps tests and their QEMU guests off the real network, and off each other's ports.

QEMU's `restrict=on` would also hide the test's registry on 10.0.2.2 and remove gateway and DNS from DHCP.
Instead the test moves into a network namespace that has only a loopback interface."""

import ctypes
import fcntl
import os
import socket
import struct
import sys
from pathlib import Path

CLONE_NEWUSER, CLONE_NEWNET = 0x10000000, 0x40000000
SIOCSIFFLAGS, IFF_UP = 0x8914, 1


def enter_namespace() -> None:
    """Applies to the calling thread and all that it starts later, so call it before opening any socket.
    After an OSError, the process may be in a namespace that it cannot use."""
    uid, gid = os.geteuid(), os.getegid()
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET | (CLONE_NEWUSER if uid else 0)):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    if uid:
        for name, text in ("setgroups", "deny"), ("uid_map", f"{uid} {uid} 1"), ("gid_map", f"{gid} {gid} 1"):
            Path("/proc/self", name).write_text(text)
    with socket.socket() as s:
        fcntl.ioctl(s, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    os.environ["GUEST_NAMESPACE"] = "1"


def refusal() -> str:
    """Why enter_namespace would fail on this host, or nothing."""
    if not (child := os.fork()):
        try:
            enter_namespace()
        except OSError as e:
            os._exit(e.errno or 1)
        os._exit(0)
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    return f"this host allows no network namespace ({os.strerror(status)})" if status else ""


def leave_network() -> None:
    """For a test that must have no route out: where the host forbids that, the whole test is skipped.
    Does nothing in a test that already has its own namespace."""
    if os.environ.get("HOST_NODE_NAMESPACE") or os.environ.get("GUEST_NAMESPACE"):
        return
    if reason := refusal():
        print(f"ok all checks # SKIP they must have no route out, and {reason}")
        sys.exit(0)
    enter_namespace()
