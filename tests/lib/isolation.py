"""Keeps QEMU guests off the real network.

QEMU's `restrict=on` would also hide the test's registry on 10.0.2.2 and remove gateway and DNS from DHCP.
Instead the test moves into a network namespace that has only a loopback interface."""

import ctypes
import fcntl
import os
import socket
import struct
from pathlib import Path

CLONE_NEWUSER, CLONE_NEWNET = 0x10000000, 0x40000000
SIOCSIFFLAGS, IFF_UP = 0x8914, 1


def leave_network() -> None:
    """Applies to the calling thread and all that it starts later, so call it before opening any socket.
    Does nothing in a test that already has its own namespace."""
    if os.environ.get("HOST_NODE_NAMESPACE") or os.environ.get("GUEST_NAMESPACE"):
        return
    uid, gid = os.geteuid(), os.getegid()
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET | (CLONE_NEWUSER if uid else 0)):
        raise OSError(ctypes.get_errno(), "cannot create a network namespace for the guests; run the test as root")
    if uid:
        for name, text in ("setgroups", "deny"), ("uid_map", f"{uid} {uid} 1"), ("gid_map", f"{gid} {gid} 1"):
            Path("/proc/self", name).write_text(text)
    with socket.socket() as s:
        fcntl.ioctl(s, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
    os.environ["GUEST_NAMESPACE"] = "1"
