/*
 * What a process may still do once it is confined, as plain data. core/lib/ipc/role_rights.c has
 * the rights of each process, kernel-glue/boot/confine.h applies them, and
 * docs/security/confinement.md lists them.
 */
#ifndef PORT_CONFINEMENT_H
#define PORT_CONFINEMENT_H

#include <stdbool.h>
#include <stdint.h>

/* Groups of system calls, in addition to those that every process needs for its memory, its clocks
 * and the descriptors that it was given. kernel-glue/boot/syscall_filter.c has the calls. */
enum syscall_group {
    SYSCALLS_THREADS = 1 << 0,
    SYSCALLS_MEMFD = 1 << 1,
    SYSCALLS_SYSINFO = 1 << 2,
    SYSCALLS_OPEN = 1 << 3,     /* open, stat and list by path */
    SYSCALLS_FILE_IO = 1 << 4,  /* resize and sync open files */
    SYSCALLS_RENAME = 1 << 5,   /* and remove, and create directories */
    SYSCALLS_METADATA = 1 << 6, /* links, device nodes, owners, modes, times, xattrs */
    SYSCALLS_SOCKET_IO = 1 << 7,
    SYSCALLS_ACCEPT = 1 << 8,
    SYSCALLS_CONNECT = 1 << 9, /* TCP */
    SYSCALLS_LISTEN = 1 << 10, /* TCP */
    SYSCALLS_UDP = 1 << 11,
    SYSCALLS_NETLINK = 1 << 12, /* interfaces, addresses and routes */
    SYSCALLS_PACKET = 1 << 13,
    SYSCALLS_ATTRIBUTES = 1 << 14, /* read links and xattrs */
    SYSCALLS_PIPE = 1 << 15,
    SYSCALLS_LINK_XATTRS = 1 << 16, /* set xattrs of files that cannot be opened */

    SYSCALLS_FILES = SYSCALLS_OPEN | SYSCALLS_FILE_IO | SYSCALLS_RENAME,
    SYSCALLS_SERVER = SYSCALLS_SOCKET_IO | SYSCALLS_ACCEPT,
};

/* Groups of paths, in addition to the process's own directory. kernel-glue/boot/landlock.c has the
 * paths. File permissions still apply. */
enum path_group {
    PATHS_CA_BUNDLE = 1 << 0,
    PATHS_RESOLVER = 1 << 1,
    PATHS_TIME_ZONES = 1 << 2,
    PATHS_MACHINE = 1 << 3, /* read /proc, /sys and the machine ID */
    PATHS_SYSCTL = 1 << 4,  /* write */
    PATHS_LATE_DIRECTORY = 1 << 5,
    PATHS_SYSFS = 1 << 6, /* read */
};

struct confine {
    uint32_t uid;          /* and gid; 0: it stays root, with only these capabilities */
    uint64_t capabilities; /* bits by CAP_ number */
    unsigned syscalls;     /* enum syscall_group */
    unsigned paths;        /* enum path_group */
    bool secret;           /* no ptrace, no /proc/PID/mem */
};

/* Rights cannot be added to a running process. `lease` starts before the state partition is
 * mounted, so it gets rights below this path, and init mounts its directory there later. */
#define CONFINEMENT_LATE_DIRECTORY "/run/keelson-lease"

#endif
