/* Tables of system calls for seccomp.c, one for each architecture that the machine's kernel runs. */
#ifndef KERNEL_GLUE_ABI_SECCOMP_CALLS_H
#define KERNEL_GLUE_ABI_SECCOMP_CALLS_H

#include <stddef.h>
#include <stdint.h>

struct seccomp_with {
    short capability, call;
};

struct seccomp_table {
    uint32_t architecture; /* AUDIT_ARCH_* */
    const short *always;
    size_t always_count;
    const struct seccomp_with *with; /* allowed to containers that have the capability */
    size_t with_count;
    short clone, clone3, socket, personality; /* whose arguments count */
};
extern const struct seccomp_table seccomp_x86_64, seccomp_i386;

enum { CAP_DAC_READ = 2, CAP_MODULE = 16, CAP_RAWIO = 17, CAP_CHROOT = 18, CAP_PTRACE = 19, CAP_PACCT = 20,
       CAP_ADMIN = 21, CAP_BOOT = 22, CAP_NICE = 23, CAP_TIME = 25, CAP_TTY = 26, CAP_LOG = 34,
       CAP_PERF = 38, CAP_EBPF = 39 };

/* Newer than some headers; from 424 on a call has one number on all architectures. */
enum { NR_quotactl_fd = 443, NR_futex_waitv = 449, NR_set_mempolicy_home_node = 450,
       NR_cachestat = 451, NR_fchmodat2 = 452, NR_map_shadow_stack = 453, NR_futex_wake = 454,
       NR_futex_wait = 455, NR_futex_requeue = 456, NR_statmount = 457, NR_listmount = 458,
       NR_mseal = 462, NR_setxattrat = 463, NR_getxattrat = 464, NR_listxattrat = 465,
       NR_removexattrat = 466 };

/* N(name): known to both architectures under this name. */
#define SECCOMP_ALWAYS(N)                                                                         \
    N(accept4) N(access) N(alarm) N(arch_prctl) N(bind) N(brk) N(capget) N(capset) N(chdir)       \
    N(chmod) N(chown) N(clock_adjtime) N(clock_getres) N(clock_gettime) N(clock_nanosleep)        \
    N(close) N(close_range) N(connect) N(copy_file_range) N(creat) N(dup) N(dup2) N(dup3)         \
    N(epoll_create) N(epoll_create1) N(epoll_ctl) N(epoll_pwait) N(epoll_pwait2) N(epoll_wait)    \
    N(eventfd) N(eventfd2) N(execve) N(execveat) N(exit) N(exit_group) N(faccessat) N(faccessat2) \
    N(fadvise64) N(fallocate) N(fanotify_mark) N(fchdir) N(fchmod) N(fchmodat) N(fchown)          \
    N(fchownat) N(fcntl) N(fdatasync) N(fgetxattr) N(flistxattr) N(flock) N(fork) N(fremovexattr) \
    N(fsetxattr) N(fstat) N(fstatfs) N(fsync) N(ftruncate) N(futex) N(futimesat) N(getcpu)        \
    N(getcwd) N(getdents) N(getdents64) N(getegid) N(geteuid) N(getgid) N(getgroups) N(getitimer) \
    N(getpeername) N(getpgid) N(getpgrp) N(getpid) N(getppid) N(getpriority) N(getrandom)         \
    N(getresgid) N(getresuid) N(getrlimit) N(get_robust_list) N(getrusage) N(getsid)              \
    N(getsockname) N(getsockopt) N(get_thread_area) N(gettid) N(gettimeofday) N(getuid)           \
    N(getxattr) N(inotify_add_watch) N(inotify_init) N(inotify_init1) N(inotify_rm_watch)         \
    N(io_cancel) N(ioctl) N(io_destroy) N(io_getevents) N(io_pgetevents) N(ioprio_get)            \
    N(ioprio_set) N(io_setup) N(io_submit) N(kill) N(landlock_add_rule)                           \
    N(landlock_create_ruleset) N(landlock_restrict_self) N(lchown) N(lgetxattr) N(link) N(linkat) \
    N(listen) N(listxattr) N(llistxattr) N(lremovexattr) N(lseek) N(lsetxattr) N(lstat)           \
    N(madvise) N(membarrier) N(memfd_create) N(mincore) N(mkdir) N(mkdirat) N(mknod) N(mknodat)   \
    N(mlock) N(mlock2) N(mlockall) N(mmap) N(modify_ldt) N(mprotect) N(mq_getsetattr)             \
    N(mq_notify) N(mq_open) N(mq_timedreceive) N(mq_timedsend) N(mq_unlink) N(mremap) N(msgctl)   \
    N(msgget) N(msgrcv) N(msgsnd) N(msync) N(munlock) N(munlockall) N(munmap)                     \
    N(name_to_handle_at) N(nanosleep) N(open) N(openat) N(openat2) N(pause) N(pidfd_open)         \
    N(pidfd_send_signal) N(pipe) N(pipe2) N(pkey_alloc) N(pkey_free) N(pkey_mprotect) N(poll)     \
    N(ppoll) N(prctl) N(pread64) N(preadv) N(preadv2) N(prlimit64) N(process_mrelease)            \
    N(process_vm_readv) N(process_vm_writev) N(pselect6) N(ptrace) N(pwrite64) N(pwritev)         \
    N(pwritev2) N(read) N(readahead) N(readlink) N(readlinkat) N(readv) N(recvfrom) N(recvmmsg)   \
    N(recvmsg) N(remap_file_pages) N(removexattr) N(rename) N(renameat) N(renameat2)              \
    N(restart_syscall) N(rmdir) N(rseq) N(rt_sigaction) N(rt_sigpending) N(rt_sigprocmask)        \
    N(rt_sigqueueinfo) N(rt_sigreturn) N(rt_sigsuspend) N(rt_sigtimedwait) N(rt_tgsigqueueinfo)   \
    N(sched_getaffinity) N(sched_getattr) N(sched_getparam) N(sched_get_priority_max)             \
    N(sched_get_priority_min) N(sched_getscheduler) N(sched_rr_get_interval) N(sched_setaffinity) \
    N(seccomp) N(adjtimex) N(memfd_secret)                                                        \
    N(sched_setattr) N(sched_setparam) N(sched_setscheduler) N(sched_yield) N(select) N(semctl)   \
    N(semget) N(sendfile) N(sendmmsg) N(sendmsg) N(sendto) N(setfsgid) N(setfsuid) N(setgid)      \
    N(setgroups) N(setitimer) N(setpgid) N(setpriority) N(setregid) N(setresgid) N(setresuid)     \
    N(setreuid) N(setrlimit) N(set_robust_list) N(setsid) N(setsockopt) N(set_thread_area)        \
    N(set_tid_address) N(setuid) N(setxattr) N(shmat) N(shmctl) N(shmdt) N(shmget) N(shutdown)    \
    N(sigaltstack) N(signalfd) N(signalfd4) N(socketpair) N(splice) N(stat) N(statfs) N(statx)    \
    N(symlink) N(symlinkat) N(sync) N(sync_file_range) N(syncfs) N(sysinfo) N(tee) N(tgkill)      \
    N(time) N(timer_create) N(timer_delete) N(timer_getoverrun) N(timer_gettime) N(timer_settime) \
    N(timerfd_create) N(timerfd_gettime) N(timerfd_settime) N(times) N(tkill) N(truncate)         \
    N(umask) N(uname) N(unlink) N(unlinkat) N(utime) N(utimensat) N(utimes) N(vfork) N(vmsplice)  \
    N(wait4) N(waitid) N(write) N(writev)

#define SECCOMP_ALWAYS_NEW                                                                        \
    NR_futex_waitv, NR_cachestat, NR_fchmodat2, NR_map_shadow_stack, NR_futex_wake,               \
    NR_futex_wait, NR_futex_requeue, NR_mseal, NR_setxattrat, NR_getxattrat, NR_listxattrat,      \
    NR_removexattrat

/* W(capability, name) */
#define SECCOMP_WITH(W)                                                                           \
    W(CAP_DAC_READ, open_by_handle_at) W(CAP_ADMIN, bpf) W(CAP_ADMIN, clone3)                     \
    W(CAP_ADMIN, fanotify_init) W(CAP_ADMIN, fsconfig) W(CAP_ADMIN, fsmount) W(CAP_ADMIN, fsopen) \
    W(CAP_ADMIN, fspick) W(CAP_ADMIN, lookup_dcookie) W(CAP_ADMIN, mount)                         \
    W(CAP_ADMIN, mount_setattr) W(CAP_ADMIN, move_mount) W(CAP_ADMIN, open_tree)                  \
    W(CAP_ADMIN, perf_event_open) W(CAP_ADMIN, quotactl) W(CAP_ADMIN, setdomainname)              \
    W(CAP_ADMIN, sethostname) W(CAP_ADMIN, setns) W(CAP_ADMIN, syslog) W(CAP_ADMIN, umount2)      \
    W(CAP_ADMIN, unshare) W(CAP_BOOT, reboot) W(CAP_CHROOT, chroot) W(CAP_MODULE, delete_module)  \
    W(CAP_MODULE, init_module) W(CAP_MODULE, finit_module) W(CAP_PACCT, acct) W(CAP_PTRACE, kcmp) \
    W(CAP_PTRACE, pidfd_getfd) W(CAP_PTRACE, process_madvise) W(CAP_RAWIO, iopl)                  \
    W(CAP_RAWIO, ioperm) W(CAP_TIME, settimeofday) W(CAP_TIME, clock_settime)                     \
    W(CAP_TIME, adjtimex) W(CAP_TTY, vhangup) W(CAP_NICE, get_mempolicy) W(CAP_NICE, mbind)       \
    W(CAP_NICE, set_mempolicy) W(CAP_LOG, syslog) W(CAP_EBPF, bpf) W(CAP_PERF, perf_event_open)

#define SECCOMP_WITH_NEW                                                                          \
    {CAP_ADMIN, NR_quotactl_fd}, {CAP_ADMIN, NR_statmount}, {CAP_ADMIN, NR_listmount},            \
    {CAP_NICE, NR_set_mempolicy_home_node}

#endif
