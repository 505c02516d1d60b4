/*
 * What a C test needs from the host. Each need is tried in a child process, and without the
 * product's code, so that a bug cannot turn into a skip.
 *
 *     if (needs_skip("ports_test", NEED_POD_NETWORK))     a whole program
 *         return 0;
 *     NEEDING(NEED_CURL, cmocka_unit_test(f)),            one case in the array of a function
 */
#ifndef TESTS_LIB_NEEDS_H
#define TESTS_LIB_NEEDS_H

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "lib/base/assert.h"

enum need {
    NEED_NET_NAMESPACE = 1 << 0,
    NEED_NFTABLES = 1 << 1,
    NEED_LARGE_NETLINK = 1 << 2,
    NEED_IPV6 = 1 << 3,
    NEED_VXLAN = 1 << 4,
    NEED_TUN = 1 << 5,
    NEED_USER_NAMESPACE = 1 << 6,
    NEED_MOUNTS = 1 << 7,
    NEED_OVERLAY = 1 << 8,
    NEED_CGROUP = 1 << 9,
    NEED_CHROOT = 1 << 10,
    NEED_SETUID = 1 << 11,
    NEED_CHOWN = 1 << 12,
    NEED_MKNOD = 1 << 13,
    NEED_TRUSTED_XATTR = 1 << 14,
    NEED_CLONE3 = 1 << 15,
    NEED_SECCOMP = 1 << 16,
    NEED_LANDLOCK = 1 << 17,
    NEED_I386 = 1 << 18,
    NEED_BUSYBOX = 1 << 19,
    NEED_CURL = 1 << 20,
    NEED_DNSMASQ = 1 << 21,
    NEED_SWTPM = 1 << 22,
    NEED_PROC_CHILDREN = 1 << 23,
    NEED_PACKET_REWRITING = 1 << 24,

    NEED_POD_NETWORK = NEED_NET_NAMESPACE | NEED_NFTABLES,
    NEED_CONTAINERS = NEED_POD_NETWORK | NEED_MOUNTS | NEED_OVERLAY | NEED_CGROUP | NEED_SETUID |
                      NEED_MKNOD | NEED_CLONE3 | NEED_SECCOMP | NEED_BUSYBOX,
};

static inline bool needs_try_large_netlink(void)
{
    const int bytes = 1 << 24, fd = socket(AF_NETLINK, SOCK_RAW, 0);
    return setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, &bytes, sizeof bytes) == 0;
}

static inline bool needs_try_chroot(void)
{
    return chroot("/") == 0;
}

static inline bool needs_try_setuid(void)
{
    enum { ROLE_ID = 2000000000 }; /* beyond what a container's user namespace maps */
    return setgid(ROLE_ID) == 0 && setuid(ROLE_ID) == 0;
}

static inline bool needs_try_trusted_xattr(void)
{
    char path[] = "/var/tmp/needs-XXXXXX";
    const int fd = mkstemp(path);
    return fd >= 0 && unlink(path) == 0 && fsetxattr(fd, "trusted.overlay.opaque", "y", 1, 0) == 0;
}

static inline bool needs_try_clone3(void)
{
    return syscall(SYS_clone3, NULL, 0L) < 0 && errno == EINVAL;
}

static inline bool needs_try_seccomp(void)
{
    enum { MODE_FILTER = 2 };
    return prctl(PR_SET_SECCOMP, (long)MODE_FILTER, NULL) < 0 && errno == EFAULT;
}

static inline bool needs_try_landlock(void)
{
    enum { GET_VERSION = 1 };
    errno = EOPNOTSUPP;
    return syscall(SYS_landlock_create_ruleset, NULL, 0L, GET_VERSION) >= 2;
}

/* Without the 32-bit ABI, this call of getpid kills the process. */
static inline bool needs_try_i386(void)
{
    int result = -ENOSYS;
#ifdef __x86_64__
    __asm__ volatile("int $0x80" : "=a"(result) : "a"(20) : "r8", "r9", "r10", "r11");
#endif
    errno = ENOSYS;
    return result > 0;
}

struct needs_probe {
    enum need need;
    int namespaces; /* entered first */
    const char *what;
    const char *script; /* for sh -e; or */
    bool (*call)(void); /* false with errno */
};

#define NEEDS_SCRATCH(parent) "d=$(mktemp -dp " parent "); trap 'rm -rf $d' EXIT; cd $d; "

static const struct needs_probe needs_probes[] = {
    {NEED_NET_NAMESPACE, CLONE_NEWNET, "network namespaces with veth and bridges",
     "ip link add type veth; ip link add type bridge; echo 1 >/proc/sys/net/ipv4/ip_forward; "
     "sysctl -V",
     NULL},
    {NEED_NFTABLES, CLONE_NEWNET, "nftables",
     "nft 'add table ip t; add chain ip t c { type nat hook output priority 0; }'", NULL},
    {NEED_PACKET_REWRITING, CLONE_NEWNET, "nftables rules that rewrite packets",
     "nft 'add table ip t; add chain ip t c; add rule ip t c udp dport set 1'", NULL},
    {NEED_LARGE_NETLINK, 0, "SO_SNDBUFFORCE", NULL, needs_try_large_netlink},
    {NEED_IPV6, CLONE_NEWNET, "IPv6", "ip addr add fd00::1 dev lo", NULL},
    {NEED_VXLAN, CLONE_NEWNET, "VXLAN", "ip link add type vxlan id 1 dstport 4789", NULL},
    {NEED_TUN, CLONE_NEWNET, "/dev/net/tun", "ip tuntap add mode tun", NULL},
    {NEED_USER_NAMESPACE, 0, "user namespaces", "unshare -rn true", NULL},
    {NEED_MOUNTS, 0, "mount namespaces", "unshare -m mount -t tmpfs tmpfs /tmp", NULL},
    {NEED_OVERLAY, 0, "overlayfs in /tmp",
     NEEDS_SCRATCH(
         "/tmp") "mkdir l u w; "
                 "unshare -m mount -t overlay -o lowerdir=l,upperdir=u,workdir=w overlay l",
     NULL},
    {NEED_CGROUP, 0, "a writable cgroup v2",
     "cd /sys/fs/cgroup; [ -e cgroup.procs ] || cd unified; d=$(mktemp -dp .); rmdir $d", NULL},
    {NEED_CHROOT, 0, "chroot", NULL, needs_try_chroot},
    {NEED_SETUID, 0, "setuid", NULL, needs_try_setuid},
    {NEED_CHOWN, 0, "chown", NEEDS_SCRATCH("/var/tmp") "touch f; chown 1:1 f; chown 0:0 f", NULL},
    {NEED_MKNOD, 0, "device nodes", NEEDS_SCRATCH("/var/tmp") "mknod null c 1 3", NULL},
    {NEED_TRUSTED_XATTR, 0, "overlayfs attributes in /var/tmp", NULL, needs_try_trusted_xattr},
    {NEED_CLONE3, 0, "clone3", NULL, needs_try_clone3},
    {NEED_SECCOMP, 0, "seccomp filters", NULL, needs_try_seccomp},
    {NEED_LANDLOCK, 0, "Landlock ABI 2", NULL, needs_try_landlock},
    {NEED_I386, 0, "a kernel that runs i386 programs", NULL, needs_try_i386},
    {NEED_BUSYBOX, 0, "the package busybox-static", "/bin/busybox true; ! ldd /bin/busybox 2>&1",
     NULL},
    {NEED_CURL, 0, "the package curl", "curl --version", NULL},
    {NEED_DNSMASQ, 0, "the package dnsmasq-base", "PATH=$PATH:/usr/sbin dnsmasq --version", NULL},
    {NEED_SWTPM, 0, "the package swtpm", "swtpm --version", NULL},
    {NEED_PROC_CHILDREN, 0, "CONFIG_PROC_CHILDREN", "cat /proc/thread-self/children", NULL},
};

/* On failure, reason is the first line of the probe's errors. */
static inline bool needs_try(const struct needs_probe *p, char *reason, size_t size)
{
    int status;
    const int errors = memfd_create("errors", MFD_CLOEXEC);
    const pid_t pid = fork();
    ASSERT(errors >= 0 && pid >= 0);
    if (pid == 0) {
        dup2(open("/dev/null", O_WRONLY | O_CLOEXEC), STDOUT_FILENO);
        dup2(errors, STDERR_FILENO);
        if (!p->namespaces || unshare(p->namespaces) == 0) {
            if (p->script)
                execl("/bin/sh", "sh", "-ec", p->script, (char *)NULL);
            else if (p->call())
                _exit(0);
        }
        perror(NULL);
        _exit(1);
    }
    ASSERT(waitpid(pid, &status, 0) == pid);
    memset(reason, 0, size);
    ASSERT(pread(errors, reason, size - 1, 0) >= 0 && close(errors) == 0);
    reason[strcspn(reason, "\n")] = 0;
    return status == 0;
}

/* Why the host cannot meet these needs, or NULL. Valid until the next call. */
static inline const char *needs_unmet(unsigned needs)
{
    static unsigned met;
    static char text[300];
    char reason[200];
    for (size_t i = 0; i < sizeof needs_probes / sizeof needs_probes[0]; i++) {
        const struct needs_probe *p = &needs_probes[i];
        if ((needs & ~met & p->need) && !needs_try(p, reason, sizeof reason)) {
            snprintf(text, sizeof text, "needs %s%s%s", p->what, reason[0] ? ": " : "", reason);
            return text;
        }
        met |= needs & p->need;
    }
    return NULL;
}

/* True after printing `ok NAME # SKIP reason`. */
static inline bool needs_skip(const char *name, unsigned needs)
{
    const char *reason = needs_unmet(needs);
    if (reason)
        printf("ok %s # SKIP %s\n", name, reason);
    fflush(stdout);
    return reason != NULL;
}

/* cmocka leaves out a case that has no function. */
#define NEEDING(needs, ...)                                                   \
    (needs_skip(((struct CMUnitTest)__VA_ARGS__).name, (needs))               \
         ? (struct CMUnitTest){.name = ((struct CMUnitTest)__VA_ARGS__).name} \
         : (struct CMUnitTest)__VA_ARGS__)

#endif
