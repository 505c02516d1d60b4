#!/usr/bin/env python3
"""deny_call.py CALL[:ARGUMENT=VALUE] COMMAND...: executes the command as on a kernel that lacks the system call."""

import ctypes
import errno
import os
import sys

ALLOW, ERRNO, NO_NEW_PRIVS, EQUAL = 0x7FFF0000, 0x50000, 3, 4


class Comparison(ctypes.Structure):
    _fields_ = [("argument", ctypes.c_uint), ("operator", ctypes.c_int), ("a", ctypes.c_uint64), ("b", ctypes.c_uint64)]


call, _, condition = sys.argv[1].partition(":")
argument, value = map(int, (condition or "0=0").split("="))
seccomp = ctypes.CDLL("libseccomp.so.2")
seccomp.seccomp_init.restype = ctypes.c_void_p
rules = ctypes.c_void_p(seccomp.seccomp_init(ALLOW))
assert seccomp.seccomp_attr_set(rules, NO_NEW_PRIVS, 0) == 0
assert seccomp.seccomp_rule_add_array(rules, ERRNO | errno.ENOSYS, seccomp.seccomp_syscall_resolve_name(call.encode()),
                                      int(bool(condition)), ctypes.byref(Comparison(argument, EQUAL, value, 0))) == 0
assert seccomp.seccomp_load(rules) == 0
os.execvp(sys.argv[2], sys.argv[2:])
