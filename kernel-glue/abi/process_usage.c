/* See lib/port/process_usage.h; proc(5). */
#include "lib/port/process_usage.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

enum { SECOND_NS = 1000000000, KIB = 1024, STATUS_BYTES = 4096 };

static int64_t soft_limit(int resource)
{
    struct rlimit limit;
    return getrlimit(resource, &limit) < 0 || limit.rlim_cur == RLIM_INFINITY
               ? -1
               : (int64_t)limit.rlim_cur;
}

void process_usage_open(struct process_usage_source *ret_source)
{
    *ret_source =
        (struct process_usage_source){.status_fd = open("/proc/self/status", O_RDONLY | O_CLOEXEC),
                                      .max_fds = soft_limit(RLIMIT_NOFILE),
                                      .max_virtual_bytes = soft_limit(RLIMIT_AS)};
}

static int64_t field(const char *text, const char *name, int64_t unit)
{
    const char *at = strstr(text, name);
    return at ? strtoll(at + strlen(name), NULL, 10) * unit : -1;
}

static void read_status(int status_fd, struct process_usage *u)
{
    char text[STATUS_BYTES];
    const ssize_t n = pread(status_fd, text, sizeof text - 1, 0);
    if (n <= 0)
        return;
    text[n] = 0;
    u->virtual_bytes = field(text, "\nVmSize:", KIB);
    u->resident_bytes = field(text, "\nVmRSS:", KIB);
    const int64_t slots = field(text, "\nFDSize:", 1);
    u->open_fds = slots < 0 ? -1 : 0;
    for (int fd = 0; fd < slots; fd++)
        u->open_fds += fcntl(fd, F_GETFD) >= 0;
}

void process_usage_read(const struct process_usage_source *source, struct process_usage *ret_usage)
{
    struct process_usage u = {-1, -1, -1, -1, -1, -1};
    struct timespec cpu;
    if (clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu) == 0)
        u.cpu_ns = (int64_t)cpu.tv_sec * SECOND_NS + cpu.tv_nsec;
    if (source) {
        read_status(source->status_fd, &u);
        u.max_fds = source->max_fds;
        u.max_virtual_bytes = source->max_virtual_bytes;
    }
    *ret_usage = u;
}
