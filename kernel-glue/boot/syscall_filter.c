/*
 * See syscall_filter.h. A group has what the linked code can call, including the fallbacks of musl
 * and the names of other architectures; tests/golden/linked_calls_test.py checks that.
 */
#include "kernel-glue/boot/syscall_filter.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/netlink.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "kernel-glue/abi/seccomp.h"
#include "kernel-glue/abi/signal_context.h"
#include "kernel-glue/abi/syscall_table.h"
#include "lib/base/log.h"
#include "lib/base/sanitizer.h"
#include "lib/port/confinement.h"

/* The runtime of the sanitizers and the host's libc need more than what ships. */
enum { EVERY_PROCESS = 1 << 29, SANITIZERS = 1 << 30 };
#if SANITIZED
enum { IMPLIED = EVERY_PROCESS | SANITIZERS };
#else
enum { IMPLIED = EVERY_PROCESS };
#endif

enum { SOCKET_TYPE_MASK = 0xf, SYSCALL_NUMBERS = 1024, PROGRAM_BYTES = 32 * 1024 };
enum {
    NEW_NAMESPACES = CLONE_NEWNS | CLONE_NEWCGROUP | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWUSER |
                     CLONE_NEWPID | CLONE_NEWNET
};

struct row {
    unsigned groups; /* any of them */
    const char *const *names;
    const struct seccomp_condition *conditions;
    size_t condition_count;
};

#define CALLS(...) ((const char *const[]){__VA_ARGS__, NULL})
/* The kernel ignores the upper half of an int, so the filter does too. */
#define BITS(argument, mask, value) {argument, SECCOMP_MASKED_EQ, (uint32_t)(mask), (value)}
#define IS(argument, value)         BITS(argument, UINT32_MAX, value)
/* Conditions on different arguments must all hold; of those on the same argument, one. */
#define IF(...)                                      \
    (const struct seccomp_condition[]){__VA_ARGS__}, \
        sizeof((const struct seccomp_condition[]){__VA_ARGS__}) / sizeof(struct seccomp_condition)
#define ALWAYS NULL, 0
#define SOCKET(family, type, protocol) \
    CALLS("socket"), IF(IS(0, family), BITS(1, SOCKET_TYPE_MASK, type), IS(2, protocol))

static const struct row rows[] = {
    {EVERY_PROCESS, CALLS("brk", "munmap", "mremap", "madvise", "futex", "sched_yield"), ALWAYS},
    {EVERY_PROCESS, CALLS("mmap", "mprotect"), IF(BITS(2, PROT_EXEC, 0))},
    {EVERY_PROCESS, CALLS("exit", "exit_group", "restart_syscall"), ALWAYS},
    {EVERY_PROCESS, CALLS("rt_sigaction", "rt_sigprocmask", "rt_sigreturn"), ALWAYS},
    {EVERY_PROCESS, CALLS("clock_gettime", "gettimeofday", "getrandom"), ALWAYS},
    {EVERY_PROCESS, CALLS("getpid", "gettid", "getuid", "geteuid", "getgid", "getegid"), ALWAYS},
    {EVERY_PROCESS, CALLS("read", "readv", "pread64", "write", "writev", "lseek", "fstat"), ALWAYS},
    {EVERY_PROCESS, CALLS("close", "dup", "sendmsg", "recvmsg", "poll", "ppoll"), ALWAYS},
    {EVERY_PROCESS, CALLS("epoll_create1", "epoll_ctl", "epoll_pwait"), ALWAYS},
    {EVERY_PROCESS, CALLS("fcntl"),
     IF(IS(1, F_DUPFD), IS(1, F_DUPFD_CLOEXEC), IS(1, F_GETFD), IS(1, F_SETFD), IS(1, F_GETFL),
        IS(1, F_SETFL))},

    {SYSCALLS_THREADS, CALLS("clone"), IF(BITS(0, CLONE_THREAD | NEW_NAMESPACES, CLONE_THREAD))},
    {SYSCALLS_THREADS, CALLS("set_robust_list", "membarrier"), ALWAYS},
    {SYSCALLS_THREADS | SYSCALLS_PIPE, CALLS("pipe2"), ALWAYS},
    {SYSCALLS_THREADS, CALLS("tkill"), IF(IS(1, SIGABRT))},
    {SYSCALLS_MEMFD, CALLS("memfd_create"), ALWAYS},
    {SYSCALLS_SYSINFO, CALLS("uname", "sysinfo", "getrusage", "sched_getaffinity"), ALWAYS},

    {SYSCALLS_OPEN, CALLS("open", "openat", "openat2", "getdents64"), ALWAYS},
    {SYSCALLS_OPEN, CALLS("stat", "lstat", "newfstatat", "faccessat"), ALWAYS},
    {SYSCALLS_FILE_IO, CALLS("pwrite64", "ftruncate", "fallocate"), ALWAYS},
    {SYSCALLS_FILE_IO, CALLS("fsync", "fdatasync", "fstatfs", "fchmod"), ALWAYS},
    {SYSCALLS_RENAME, CALLS("renameat", "renameat2", "unlinkat", "mkdirat"), ALWAYS},
    {SYSCALLS_METADATA, CALLS("linkat", "symlinkat", "readlinkat", "mknodat", "syncfs"), ALWAYS},
    {SYSCALLS_METADATA, CALLS("fchown", "fchownat", "fchmodat"), ALWAYS},
    {SYSCALLS_METADATA, CALLS("utimensat", "fsetxattr"), ALWAYS},
    {SYSCALLS_LINK_XATTRS, CALLS("fchdir", "lsetxattr"), ALWAYS},
    {SYSCALLS_ATTRIBUTES, CALLS("statx", "readlinkat", "flistxattr", "fgetxattr"), ALWAYS},

    {SYSCALLS_SOCKET_IO, CALLS("sendto", "recvfrom", "shutdown"), ALWAYS},
    {SYSCALLS_SOCKET_IO, CALLS("getsockname", "getsockopt", "setsockopt"), ALWAYS},
    {SYSCALLS_SOCKET_IO, CALLS("ioctl"), IF(IS(1, TIOCOUTQ))},
    {SYSCALLS_ACCEPT, CALLS("accept4"), ALWAYS},
    {SYSCALLS_CONNECT | SYSCALLS_LISTEN, SOCKET(AF_INET, SOCK_STREAM, 0)},
    {SYSCALLS_CONNECT | SYSCALLS_LISTEN, SOCKET(AF_INET6, SOCK_STREAM, 0)},
    {SYSCALLS_CONNECT, CALLS("connect"), ALWAYS},
    {SYSCALLS_LISTEN, CALLS("listen"), ALWAYS},
    {SYSCALLS_LISTEN | SYSCALLS_UDP | SYSCALLS_NETLINK | SYSCALLS_PACKET, CALLS("bind"), ALWAYS},
    {SYSCALLS_UDP, SOCKET(AF_INET, SOCK_DGRAM, 0)},
    {SYSCALLS_UDP, SOCKET(AF_INET6, SOCK_DGRAM, 0)},
    {SYSCALLS_UDP, CALLS("sendmmsg", "recvmmsg"), ALWAYS},
    {SYSCALLS_NETLINK, SOCKET(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE)},
    {SYSCALLS_NETLINK, SOCKET(AF_UNIX, SOCK_DGRAM, 0)}, /* if_nametoindex */
    {SYSCALLS_NETLINK, CALLS("ioctl"),
     IF(IS(1, SIOCGIFINDEX), IS(1, SIOCGIFHWADDR), IS(1, SIOCGIFMTU))},
    {SYSCALLS_PACKET, SOCKET(AF_PACKET, SOCK_RAW, 0)},

    {SANITIZERS, CALLS("open", "openat", "stat", "newfstatat", "readlink", "getdents64"), ALWAYS},
    {SANITIZERS, CALLS("prlimit64", "getrlimit", "sched_getaffinity", "sigaltstack"), ALWAYS},
    {SANITIZERS, CALLS("rseq", "tgkill", "pipe2", "ioctl", "prctl", "time", "epoll_wait"), ALWAYS},
    {SANITIZERS, CALLS("nanosleep", "clock_nanosleep", "sysinfo", "uname", "access", "faccessat2"),
     ALWAYS},
};

enum { ROWS = sizeof rows / sizeof rows[0] };

static void on_denied(int signal, siginfo_t *info, void *context)
{
    static atomic_bool logged[SYSCALL_NUMBERS];
    const int saved_errno = errno;
    (void)signal;
    if (info->si_code <= 0) /* sent by a process */
        return;
    if (!atomic_exchange(&logged[(unsigned)info->si_syscall % SYSCALL_NUMBERS], true))
        log_err("system call %s is not allowed (number %d, arguments %#lx, %#lx, %#lx): this is a "
                "bug in Keelson or an attack on this process",
                syscall_name(info->si_syscall), info->si_syscall,
                signal_context_argument(context, 0), signal_context_argument(context, 1),
                signal_context_argument(context, 2));
    signal_context_set_result(context, -EPERM);
    errno = saved_errno;
}

int syscall_filter_apply(unsigned groups, struct err *err)
{
    const struct sigaction action = {.sa_sigaction = on_denied, .sa_flags = SA_SIGINFO};
    const struct seccomp_condition self = IS(0, (uint32_t)getpid());
    struct seccomp_rule rules[ROWS + 2] = {
        {.names = CALLS("tkill"), .conditions = &self, .condition_count = 1}, /* abort */
        /* Its flags are in memory, where a filter cannot see them. libc falls back to clone. */
        {.names = CALLS("clone3"), .verdict = {SECCOMP_ERRNO, ENOSYS}},
    };
    struct seccomp_profile profile = {.otherwise = {.action = SECCOMP_TRAP},
                                      .architectures = 1u << SECCOMP_NATIVE,
                                      .rules = rules,
                                      .rule_count = 2,
                                      .no_enosys = true};
    CLEANUP_BUF struct buf program;
    buf_init(&program, PROGRAM_BYTES);
    for (const struct row *r = rows; r < rows + ROWS; r++)
        if (r->groups & (groups | IMPLIED))
            rules[profile.rule_count++] = (struct seccomp_rule){
                r->names, {.action = SECCOMP_ALLOW}, r->conditions, r->condition_count};
    int rc = seccomp_profile_filter(&profile, &program, err);
    if (rc < 0)
        return rc;
    if (sigaction(SIGSYS, &action, NULL) < 0 || seccomp_install(buf_str(&program), 0) < 0)
        return err_set_errno(err, "install the seccomp filter");
    return 0;
}
