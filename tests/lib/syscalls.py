"""Calls of the machine's C library that a Python lacks if it was built against an older one, as portable builds are."""

import ctypes
import os

LIBC = ctypes.CDLL(None, use_errno=True)


def _checked(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def pidfd_open(pid: int) -> int:
    return _checked(LIBC.pidfd_open(pid, 0))


def pidfd_send_signal(pidfd: int, number: int) -> None:
    _checked(LIBC.pidfd_send_signal(pidfd, number, None, 0))


def memfd_create(name: str) -> int:
    close_on_exec = 1
    return _checked(LIBC.memfd_create(name.encode(), close_on_exec))
