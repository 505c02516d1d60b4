#!/usr/bin/env python3
"""No rare path of a confined process makes a system call that its filter denies.

It follows the relocations of the built objects from each entry point to the functions of libc, and
compares their system calls with docs/security/confinement.md. When it fails, give the process the
group in core/lib/ipc/role_rights.c and on that page, or say in UNUSED why the call cannot happen."""

import glob
import os
import re
import struct
import sys
from pathlib import Path
from typing import Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import confinement  # noqa: E402
from steps import attempt  # noqa: E402

BUILD = os.environ.get("BUILD", "build")
DEPS = os.environ.get("KEELSON_DEPS", "build/deps")
ROLE = "role_env_open role_env_close poll_epoll_open config_settings mem_cache_release"
ENTRY_POINTS = {
    **{name: f"{ROLE} {name}_role_run" for name in ("node", "dns", "ingress", "lease", "tunnel", "mdns", "vip", "rescue", "installer")},
    **{name: f"{ROLE} {name}_run" for name in ("keys", "control", "front")},
    "journal": f"{ROLE} log_role_run", "bgp": f"{ROLE} bgp_speaker_run",
    "pull": "pull_role_main", "unpack, a layer": "unpack_role_main",
    "setup, a configuration": "setup_config_file setup_config_revert operation_configuration_status_confined "
                              "operation_configuration_try_confined nocloud_convert installed_config operation_write_json",
    "setup, a log or certificate": "setup_config_salvage log_query_parse log_query_run log_query_list bundle_finish pki_issue pki_ca_parse "
                                   "pki_admin_kubeconfig",
    "setup, a configuration from a URL": "config_parse file_memory loop_run url_request_start outbound_client_free",
    "setup, a backup's keys": "setup_restore_keys", "setup, a backup's store": "setup_restore_store",
    "setup, a backup from the rescue port": "restore_order_read restore_order_add restore_order_end operation_write_json "
                                            "backup_read disk_dir_open_read_only sealed_backups_open output_row",
    "setup, reading files": "files_list files_read operation_write_json",
    "setup, removing files": "files_remove operation_write_json",
    "setup, a volume's archive": "unpack_layer operation_write_json",
    "setup, a volume's attributes": "restic_supplement_apply",
    "setup, a packet capture": "capture_receive output_write output_wait operation_write_json",
}

# These run before the filter is installed, or only with arguments that no confined process passes.
NOT_FOLLOWED = """confine_apply image_confine_network image_confine_files relay_new outbound_client_of_child
    process_enter process_namespace_open net_socket""".split()
# (process, function, call): why it cannot happen.
UNUSED = {
    ("*", "file_make_dir", "fchown"): "only when it is given an owner",
}

# What musl 1.2.5 may call on x86-64 and arm64. A function that is named like its only call needs no entry.
LIBC = {
    "": """__assert_fail __errno_location __stack_chk_fail abort atoi atoll bsearch calloc ceil clock closedir crypt dirfd exp
        explicit_bzero fclose floor fmod fnmatch fprintf free freeifaddrs getauxval getenv gmtime_r htonl htons inet_aton inet_ntop inet_pton llround log
        log2 lround malloc malloc_usable_size ntohl ntohs posix_memalign pow qsort qsort_r realloc round setbuf sigdelset
        sigfillset snprintf sprintf sqrt sscanf stderr stpcpy time timegm tolower toupper trunc vsnprintf""",
    "open": "open fopen opendir", "readv": "fread", "pread64": "pread", "pwrite64": "pwrite", "getrandom": "getentropy",
    "newfstatat": "fstatat", "fstatfs": "fstatvfs", "statfs": "statvfs", "getdents64": "readdir", "fstat": "fdopendir",
    "utimensat": "futimens", "sendto": "send", "recvfrom": "recv", "epoll_pwait": "epoll_wait", "exit_group": "_exit",
    "sched_getaffinity": "sysconf", "clone(thread)": "pthread_create", "socket(NETLINK_ROUTE)": "getifaddrs",
    "socket(Unix-datagram)": "if_nametoindex if_indextoname", "futex": "sem_post sem_wait",
}
NO_CALLS = re.compile(r"(mem|str|is)[a-z_]+$|pthread_(?!create)|sem_(init|destroy|trywait)$")
# The callers of functions whose arguments decide.
BY_CALLER = {
    "syscall": {"open2": "openat2", "sockets_send": "sendmmsg", "path_exchange": "renameat2",
                "cached_status": "statx", "path_stat_cached": "statx", "path_stat_times": "statx"},
    "socket": {"netlink_socket_in": "socket(NETLINK_ROUTE)", "multicast_open": "socket(UDP)", "packet_card_of": "socket(UDP)",
               "packet_open": "socket(AF_PACKET)", "sockets_connect_guarded": "socket(TCP)", "udp_relay_connect": "socket(UDP)",
               "send_syn": "socket(TCP)"},
    "ioctl": {"card_facts": "ioctl(read-interface)"},
}
# Calls through lib/port/net.h leave no relocation, so they are found in the source.
NET_OPERATIONS = {"accept": ["accept4"], "connect": ["socket(TCP)", "connect"], "listen": ["socket(TCP)", "bind", "listen"],
                  "udp_open": ["socket(UDP)", "bind"]}
# OpenSSL links code for configuration files and certificate directories, and BearSSL for /dev/urandom. Keelson needs neither.
LIBRARY_FALLBACKS = {"libcrypto.a": {"opendir", "readdir", "stat", "syscall"}, "libbearssl.a": {"open"}}

Section = tuple[str, str, int, str]  # archive, member, its offset, section


def members(archive: str) -> Iterator[tuple[str, int, bytes]]:
    data, at, long_names = Path(archive).read_bytes(), 8, b""
    while at < len(data):
        name, size = data[at:at + 16].strip(), int(data[at + 48:at + 58])
        content = data[at + 60:at + 60 + size]
        if name == b"//":
            long_names = content
        elif content.startswith(b"\x7fELF"):
            name = long_names[int(name[1:]):].split(b"\n", 1)[0] if name.startswith(b"/") else name
            yield name.decode().rstrip("/"), at, content
        at += 60 + size + size % 2


class Program:
    def __init__(self) -> None:
        self.defined: dict[str, Section] = {}
        self.references: dict[Section, set[Section | str]] = {}
        self.libc: set[str] = set()
        for archive in glob.glob(f"{BUILD}/*.a") + glob.glob(f"{DEPS}/musl/lib/lib*.a"):
            for name, offset, content in members(archive):
                self.add_object(os.path.basename(archive), name, offset, content)
        self.net_callers = self.find_net_callers()

    def add_object(self, archive: str, member: str, offset: int, elf: bytes) -> None:
        count, names = struct.unpack_from("<HH", elf, 60)
        headers = [struct.unpack_from("<IIQQQQIIQQ", elf, struct.unpack_from("<Q", elf, 40)[0] + 64 * i) for i in range(count)]

        def string(table: int, at: int) -> str:
            return elf[headers[table][4] + at:elf.index(0, headers[table][4] + at)].decode()
        sections = [(archive, member, offset, string(names, header[0])) for header in headers]
        symbols: list[Section | str] = []
        for _, kind, flags, _, at, size, link, target, _, _ in sorted(headers, key=lambda header: header[1]):
            if kind == 2:  # SHT_SYMTAB
                for name, info, _, index, _, _ in struct.iter_unpack("<IBBHQQ", elf[at:at + size]):
                    symbols.append(sections[index] if 0 < index < count else string(link, name))
                    if 0 < index < count and info >> 4 and archive == "libc.a":
                        self.libc.add(string(link, name))
                    elif 0 < index < count and info >> 4:
                        self.defined.setdefault(string(link, name), sections[index])
            elif kind == 4 and archive != "libc.a" and headers[target][2] & 2:  # SHT_RELA, of a loaded section
                self.references[sections[target]] = {symbols[info >> 32] for _, info, _ in struct.iter_unpack("<QQq", elf[at:at + size])}

    def find_net_callers(self) -> dict[tuple[str, str, str], set[str]]:
        """By archive, member and function; "" stands for all functions of the member, if the caller was inlined."""
        functions = {(s[0], s[1], function_of(s)) for s in self.references}
        found: dict[tuple[str, str, str], set[str]] = {}
        for path in confinement.TOP.glob("core/**/*.c"):
            text = path.read_text()
            for call in re.finditer(rf"net(?:\.|->)ops->({'|'.join(NET_OPERATIONS)})\(", text):
                place = f"core_{path.relative_to(confinement.TOP).parts[2]}.a", f"{path.stem}.o"
                name = re.findall(r"^\w[^(\n]*?(\w+)\(", text[:call.start()], re.MULTILINE)[-1]
                found.setdefault((*place, name if (*place, name) in functions else ""), set()).update(NET_OPERATIONS[call[1]])
        return found

    def calls(self, entry_points: list[str]) -> Iterator[tuple[Section, str]]:
        queue = [self.defined[name] for name in entry_points]
        seen = {*queue, *(self.defined[name] for name in NOT_FOLLOWED)}
        while queue:
            section = queue.pop()
            for name in function_of(section), "":
                yield from ((section, call) for call in self.net_callers.get((section[0], section[1], name), ()))
            for reference in self.references.get(section, ()):
                target = self.defined.get(reference, reference) if isinstance(reference, str) else reference
                if isinstance(target, str):
                    if target in self.libc and (call := call_of(target, section)):
                        yield section, call
                elif target not in seen:
                    seen.add(target)
                    queue.append(target)


def function_of(section: Section) -> str:
    return re.sub(r"^\.text\.(unlikely\.)?|\..*", "", section[3])


def call_of(function: str, caller: Section) -> str:
    if NO_CALLS.match(function) and function != "memfd_create" or function in LIBRARY_FALLBACKS.get(caller[0], ()):
        return ""
    if function in BY_CALLER:
        return BY_CALLER[function].get(function_of(caller), f"{function}(unknown arguments)")
    return next((call for call, functions in LIBC.items() if function in functions.split()), function)


def check(program: Program, process: str, rights: confinement.Rights) -> None:
    allowed = rights.calls | {call.split("(")[0] for call in rights.calls}
    found = set(program.calls(ENTRY_POINTS[process].split()))
    denied = {f"{call} in {function_of(section)} of {section[1]}" for section, call in found if call not in allowed and
              not any((who, function_of(section), call) in UNUSED for who in ("*", process))}
    assert any(call == "mmap" for _, call in found), "the allocator was not reached"
    assert not denied, "; ".join(sorted(denied))


def main() -> int:
    program, rights = Program(), confinement.documented()
    return int(not all([attempt(f"the filter of {name} allows its linked code", check, program, name, rights[name]) for name in ENTRY_POINTS]))


if __name__ == "__main__":
    sys.exit(main())
