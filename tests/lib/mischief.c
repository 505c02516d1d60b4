/*
 * What tests do on their nodes and busybox cannot:
 *
 *   zombies N        N double forks           bomb             every process forks while it can
 *   exchange A B     swaps two names for ever huge N           maps and touches N pages of 2 MiB
 *   files PID N      its RLIMIT_NOFILE        kill-at PID N    kills it before its Nth step
 *   socket F P       a raw one; exits with errno
 *   slcan            makes a terminal a CAN interface
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/user.h>
#include <sys/wait.h>
#include <unistd.h>

enum { EXCHANGE = 2, SLCAN = 17, STACK_BYTES = 16384, ON_ENTRY = -38 /* ENOSYS, in rax */ };

/* With the parent's memory, which is many times quicker under emulation. */
static int beget(void *stack)
{
    static char stacks[2][STACK_BYTES] __attribute__((aligned(16)));
    char *next = stack ? stacks[1] : stacks[0];
    return stack != stacks[1] &&
           clone(beget, next + STACK_BYTES, CLONE_VM | CLONE_VFORK | SIGCHLD, next) < 0;
}

static int zombies(long count)
{
    for (int status = 0; count > 0;)
        if (beget(NULL) == 0 && wait(&status) > 0 && status == 0)
            count--;
        else
            usleep(1000);
    return 0;
}

static int huge(long pages)
{
    size_t size = (size_t)pages << 21;
    char *p = mmap(NULL, size, PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_HUGETLB, -1, 0);
    return p == MAP_FAILED || !memset(p, 1, size);
}

static int limit_files(pid_t pid, long most)
{
    struct rlimit limit;
    if (prlimit(pid, RLIMIT_NOFILE, NULL, &limit) < 0)
        return 1;
    limit.rlim_cur = (rlim_t)most;
    return prlimit(pid, RLIMIT_NOFILE, &limit, NULL) < 0;
}

static bool is_cgroup(pid_t pid, int fd)
{
    char path[64], target[512] = "";
    snprintf(path, sizeof path, "/proc/%d/fd/%d", pid, fd);
    return readlink(path, target, sizeof target - 1) > 0 && strstr(target, "/sys/fs/cgroup");
}

/* Of the call that it is about to make, or NULL. */
static const char *step_of(pid_t pid)
{
    struct user_regs_struct r;
    if (ptrace(PTRACE_GETREGS, pid, 0, &r) < 0 || (long)r.rax != ON_ENTRY)
        return NULL;
    switch (r.orig_rax) {
    case SYS_mount:
    case SYS_fsmount:
    case SYS_open_tree:
    case SYS_move_mount:
    case SYS_umount2:
        return "mount";
    case SYS_sendto:
        return "netlink";
    case SYS_mkdirat:
    case SYS_unlinkat:
    case SYS_write:
        return is_cgroup(pid, (int)r.rdi) ? "cgroup" : NULL;
    default:
        return NULL;
    }
}

/* Prints each step. Those of its children count until they become another program. */
static int kill_at(pid_t victim, long left)
{
    long options = PTRACE_O_TRACESYSGOOD | PTRACE_O_TRACEFORK | PTRACE_O_TRACEEXEC;
    int status;
    if (ptrace(PTRACE_SEIZE, victim, 0, options) < 0 || ptrace(PTRACE_INTERRUPT, victim, 0, 0) < 0)
        return 1;
    dprintf(1, "watching\n");
    for (pid_t pid; (pid = waitpid(-1, &status, __WALL)) > 0;) {
        bool call = WIFSTOPPED(status) && WSTOPSIG(status) == (SIGTRAP | 0x80);
        const char *step = call ? step_of(pid) : NULL;
        if (step)
            dprintf(1, "%s\n", step);
        if (step && --left == 0)
            return kill(victim, SIGKILL) | kill(pid, SIGKILL) | (dprintf(1, "killed\n") < 0);
        long sig = call || status >> 16 ? 0 : WSTOPSIG(status);
        ptrace(status >> 16 == PTRACE_EVENT_EXEC ? PTRACE_DETACH : PTRACE_SYSCALL, pid, 0, sig);
    }
    return 1;
}

int main(int argc, char **argv)
{
    const char *verb = argc > 1 ? argv[1] : "";
    long first = argc > 2 ? atol(argv[2]) : 0, second = argc > 3 ? atol(argv[3]) : 0;
    while (strcmp(verb, "bomb") == 0)
        if (fork() < 0)
            sleep(5);
    while (strcmp(verb, "exchange") == 0 && argc > 3)
        if (syscall(SYS_renameat2, AT_FDCWD, argv[2], AT_FDCWD, argv[3], EXCHANGE) < 0 ||
            usleep(200) < 0)
            return 1;
    if (strcmp(verb, "zombies") == 0)
        return zombies(first);
    if (strcmp(verb, "socket") == 0)
        return socket((int)first, SOCK_RAW, (int)second) < 0 ? errno : 0;
    if (strcmp(verb, "slcan") == 0)
        return ioctl(posix_openpt(O_RDWR), TIOCSETD, &(int){SLCAN}) < 0 || !if_nametoindex("can0");
    if (strcmp(verb, "huge") == 0)
        return huge(first);
    if (strcmp(verb, "files") == 0)
        return limit_files((pid_t)first, second);
    return strcmp(verb, "kill-at") == 0 ? kill_at((pid_t)first, second) : 2;
}
