/*
 * Process and namespace settings of a container, such as rlimits, CPU affinity and sysctls. See
 * launch.h.
 */
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <sched.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/personality.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "drivers/launch/launch.h"
#include "kernel-glue/abi/process.h"

/* Where the host keeps CAP_SYS_RESOURCE to itself, no limit can be raised: as far as it goes then.
 */
static int set_limit(const struct plan_rlimit *limit)
{
    struct rlimit r = {limit->soft, limit->hard}, have;
    int resource = (int)limit->resource;
    if (setrlimit(resource, &r) == 0)
        return 0;
    if (errno != EPERM || getrlimit(resource, &have) < 0)
        return -1;
    r.rlim_max = have.rlim_max;
    r.rlim_cur = r.rlim_cur < r.rlim_max ? r.rlim_cur : r.rlim_max;
    return setrlimit(resource, &r);
}

static void make_room(const struct plan_rlimit *limit)
{
    struct rlimit r;
    if (getrlimit((int)limit->resource, &r) == 0 && r.rlim_max < limit->hard) {
        r.rlim_max = limit->hard;
        setrlimit((int)limit->resource, &r);
    }
}

static int set_oom_score(int adjustment, struct err *err)
{
    int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC), rc = 0;
    char text[16];
    int n = snprintf(text, sizeof text, "%d", adjustment);
    /* Lowering it takes the same right; without it the container is as likely to end as its
     * runtime. */
    if (fd < 0 || (write(fd, text, (size_t)n) != n && errno != EACCES && errno != EPERM))
        rc = err_set_errno(err, "oom_score_adj");
    if (fd >= 0)
        close(fd);
    return rc;
}

int launch_privileged_settings(const struct plan *p, struct err *err)
{
    for (size_t i = 0; i < p->rlimit_count; i++)
        make_room(&p->rlimits[i]);
    if (p->io_priority && process_set_io_priority(p->io_priority) < 0)
        return err_set_errno(err, "process.ioPriority");
    return p->oom_adjust < -1000 ? 0 : set_oom_score(p->oom_adjust, err);
}

int launch_cpus(const char *list, struct err *err)
{
    struct str rest = str_of(list), range, from;
    cpu_set_t set;
    if (!list[0])
        return 0;
    CPU_ZERO(&set);
    while (str_split(&rest, ',', &range) && str_split(&range, '-', &from)) {
        uint64_t first, last;
        if (str_to_u64(str_trim(from), &first) < 0 ||
            str_to_u64(str_trim(range.p ? range : from), &last) < 0 || last < first ||
            last >= CPU_SETSIZE)
            return err_set(err, E_INVALID, "CPUs \"%s\": must be a list as 0-3,7", list);
        for (uint64_t cpu = first; cpu <= last; cpu++)
            CPU_SET(cpu, &set);
    }
    return sched_setaffinity(0, sizeof set, &set) < 0 ? err_set_errno(err, "CPUs %s", list) : 0;
}

int launch_process_settings(const struct plan *p, struct err *err)
{
    for (size_t i = 0; i < p->rlimit_count; i++)
        if (set_limit(&p->rlimits[i]) < 0)
            return err_set_errno(err, "resource limit %d", (int)p->rlimits[i].resource);
    if (p->has_scheduler && process_set_scheduler(&p->scheduler) < 0)
        return err_set_errno(err, "process.scheduler");
    if (p->flags & PLAN_LINUX32 && personality(PER_LINUX32) < 0)
        return err_set_errno(err, "linux.personality");
    return launch_cpus(p->final_cpus, err);
}

int launch_sysctl(struct str line, struct err *err)
{
    char path[256] = "/proc/sys/";
    bool wanted = !str_starts(line, STR("-"));
    if (!wanted)
        line = str_make(line.p + 1, line.n - 1);
    ptrdiff_t eq = str_find_byte(line, '=');
    size_t at = strlen(path);
    if (eq <= 0 || (size_t)eq + at >= sizeof path)
        return err_set(err, E_BAD_REQUEST, "sysctl " STR_FMT ": must be name=value", STR_ARG(line));
    for (ptrdiff_t i = 0; i < eq; i++) /* "/" in a name is a dot of what it names, as in "eth0/1" */
        path[at++] = line.p[i] == '.' ? '/' : line.p[i] == '/' ? '.' : line.p[i];
    path[at] = 0;
    if (strstr(path, ".."))
        return err_set(err, E_BAD_REQUEST, "sysctl " STR_FMT ": bad name", STR_ARG(line));
    struct str value = str_make(line.p + eq + 1, line.n - (size_t)eq - 1);
    int fd = open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW), rc = 0;
    if ((fd < 0 || write(fd, value.p, value.n) != (ssize_t)value.n) && wanted)
        rc = err_set_errno(err, "sysctl " STR_FMT, STR_ARG(line));
    if (fd >= 0)
        close(fd);
    return rc;
}

static int raise_loopback(struct err *err)
{
    struct ifreq request = {.ifr_name = "lo", .ifr_flags = IFF_UP | IFF_LOOPBACK};
    int sock = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0), rc = 0;
    if (sock < 0 || ioctl(sock, SIOCSIFFLAGS, &request) < 0)
        rc = err_set_errno(err, "loopback device");
    close(sock);
    return rc;
}

int launch_namespace_settings(const struct plan *p, struct err *err)
{
    if (p->hostname[0] && sethostname(p->hostname, strlen(p->hostname)) < 0)
        return err_set_errno(err, "hostname %s", p->hostname);
    if (p->domainname[0] && setdomainname(p->domainname, strlen(p->domainname)) < 0)
        return err_set_errno(err, "domainname %s", p->domainname);
    int rc = p->flags & PLAN_LOOPBACK ? raise_loopback(err) : 0;
    /* Through the machine's /proc, which no image has had a hand in (CVE-2025-52881). */
    for (size_t i = 0; rc == 0 && i < p->sysctl_count; i++)
        rc = launch_sysctl(str_of(p->sysctls[i]), err);
    return rc;
}
