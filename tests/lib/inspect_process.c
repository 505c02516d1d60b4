/*
 * Prints what the kernel knows about the confinement of Keelson's processes. See confinement.py.
 *
 *   inspect_process show PID...            one record for each
 *   inspect_process follow PID             a record for each pull, unpack and setup child, as it
 * exits inspect_process open FILE PID          has that process open FILE; prints 0 or the errno
 *   inspect_process no-landlock COMMAND... runs it as on a kernel without Landlock
 */
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/user.h>
#include <sys/wait.h>
#include <unistd.h>

static const char *proc(pid_t pid, const char *name)
{
    static char path[64];
    snprintf(path, sizeof path, "/proc/%d/%s", pid, name);
    return path;
}

/* With blanks for zero bytes. */
static const char *read_text(const char *path)
{
    static char text[8192];
    int fd = open(path, O_RDONLY);
    ssize_t n = fd < 0 ? 0 : read(fd, text, sizeof text - 1);
    close(fd);
    for (ssize_t i = 0; i < n; i++)
        text[i] = text[i] ? text[i] : ' ';
    text[n > 0 ? n : 0] = 0;
    return text;
}

static void print_root(pid_t pid)
{
    const pid_t parent = atoi(strstr(read_text(proc(pid, "status")), "PPid:") + strlen("PPid:"));
    struct statx own, parents;
    struct statvfs fs;
    if (statx(AT_FDCWD, proc(pid, "root"), 0, STATX_BASIC_STATS, &own) < 0 ||
        statvfs(proc(pid, "root"), &fs) < 0 ||
        statx(AT_FDCWD, proc(parent, "root"), 0, STATX_BASIC_STATS, &parents) < 0)
        err(1, "root of %d", pid);
    const bool same = own.stx_dev_major == parents.stx_dev_major &&
                      own.stx_dev_minor == parents.stx_dev_minor && own.stx_ino == parents.stx_ino;
    /* A removed directory stays empty. An own root is a mount, and after a failure its directory
     * may be removed before the process has exited. */
    const bool empty = own.stx_nlink == 0 && !(own.stx_attributes & STATX_ATTR_MOUNT_ROOT);
    printf("Root: %s\n", same                   ? "host"
                         : empty                ? "empty"
                         : fs.f_flag & ST_NODEV ? "own"
                                                : "own, with devices");
}

/* Of a process in a ptrace stop. */
static void print_record(pid_t pid)
{
    static struct sock_filter code[BPF_MAXINSNS];
    printf("Title: %.200s\n", read_text(proc(pid, "cmdline")));
    fputs(read_text(proc(pid, "status")), stdout);
    print_root(pid);
    printf("Filter: ");
    const long count = ptrace(PTRACE_SECCOMP_GET_FILTER, pid, 0, code); /* the first installed */
    if (count < 0 && errno != EINVAL)
        err(1, "filter of %d", pid);
    for (long i = 0; i < count * (long)sizeof code[0]; i++)
        printf("%02x", ((const unsigned char *)code)[i]);
    printf("\n\n");
    fflush(stdout);
}

static void seize(pid_t pid, long options)
{
    if (ptrace(PTRACE_SEIZE, pid, 0, options) < 0)
        err(1, "attach to %d", pid);
}

static void run_to_stop(enum __ptrace_request request, pid_t pid)
{
    if (ptrace(request, pid, 0, 0) < 0 || waitpid(pid, NULL, __WALL) != pid)
        err(1, "stop %d", pid);
}

static bool is_short_lived(pid_t pid)
{
    const char *title = read_text(proc(pid, "cmdline"));
    return strstr(title, "keelson: pull") || strstr(title, "keelson: unpack") ||
           strstr(title, "keelson: setup");
}

static void follow(pid_t parent)
{
    int status;
    seize(parent, PTRACE_O_TRACEFORK | PTRACE_O_TRACECLONE | PTRACE_O_TRACEVFORK |
                      PTRACE_O_TRACEEXEC | PTRACE_O_TRACEEXIT);
    printf("following\n\n");
    fflush(stdout);
    for (pid_t pid; (pid = waitpid(-1, &status, __WALL)) > 0;) {
        const int event = status >> 16;
        if (!WIFSTOPPED(status))
            continue;
        if (event == PTRACE_EVENT_EXIT && is_short_lived(pid))
            print_record(pid);
        if (event == PTRACE_EVENT_EXEC && pid != parent && !is_short_lived(pid))
            ptrace(PTRACE_DETACH, pid, 0, 0);
        else
            ptrace(PTRACE_CONT, pid, 0, event ? 0 : WSTOPSIG(status));
    }
}

/* As a debugger calls a function: where the process waits for events. */
static long open_as(pid_t pid, const char *path)
{
    struct user_regs_struct saved, call;
    long words[32] = {0};
    seize(pid, PTRACE_O_TRACESYSGOOD);
    for (;;) {
        run_to_stop(PTRACE_INTERRUPT, pid);
        ptrace(PTRACE_GETREGS, pid, 0, &saved);
        if (saved.orig_rax == SYS_epoll_pwait && (long)saved.rax == -EINTR)
            break;
        ptrace(PTRACE_CONT, pid, 0, 0);
        usleep(10000);
    }
    call = saved;
    call.rip -= 2; /* the syscall instruction */
    call.orig_rax = -1ULL;
    call.rax = SYS_openat;
    call.rdi = (unsigned long long)AT_FDCWD;
    call.rsi = saved.rsp - 2 * sizeof words; /* below the red zone */
    call.rdx = O_RDONLY;
    strncpy((char *)words, path, sizeof words - 1);
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
        ptrace(PTRACE_POKEDATA, pid, call.rsi + i * sizeof words[0], words[i]);
    ptrace(PTRACE_SETREGS, pid, 0, &call);
    run_to_stop(PTRACE_SYSCALL, pid);
    run_to_stop(PTRACE_SYSCALL, pid);
    ptrace(PTRACE_GETREGS, pid, 0, &call);
    ptrace(PTRACE_SETREGS, pid, 0, &saved);
    ptrace(PTRACE_DETACH, pid, 0, 0);
    return (long)call.rax < 0 ? -(long)call.rax : 0;
}

static void hide_landlock(void)
{
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_landlock_create_ruleset, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)};
    if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){4, code}) < 0)
        err(1, "seccomp");
}

int main(int argc, char **argv)
{
    if (argc >= 3 && strcmp(argv[1], "show") == 0) {
        for (int i = 2; i < argc; i++) {
            const pid_t pid = atoi(argv[i]);
            seize(pid, 0);
            run_to_stop(PTRACE_INTERRUPT, pid);
            print_record(pid);
            ptrace(PTRACE_DETACH, pid, 0, 0);
        }
    } else if (argc == 3 && strcmp(argv[1], "follow") == 0) {
        follow(atoi(argv[2]));
    } else if (argc == 4 && strcmp(argv[1], "open") == 0) {
        printf("%ld\n", open_as(atoi(argv[3]), argv[2]));
    } else if (argc >= 3 && strcmp(argv[1], "no-landlock") == 0) {
        hide_landlock();
        execv(argv[2], argv + 2);
        err(1, "%s", argv[2]);
    } else {
        errx(2, "unknown command");
    }
    return 0;
}
