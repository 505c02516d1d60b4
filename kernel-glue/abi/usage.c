/* See lib/port/machine_usage.h; proc(5). */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "lib/port/machine_usage.h"

enum { HEAD_BYTES = 2048, SECOND_NS = 1000000000 };
enum { USER, NICE, SYSTEM, IDLE, IO_WAIT, IRQ, SOFT_IRQ, CPU_COLUMNS };

/* The first `count` numbers behind `mark`, whatever stands between them. */
static int read_numbers(const char *path, const char *mark, size_t count, int64_t *numbers)
{
    char text[HEAD_BYTES];
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -err_from_errno(errno);
    ssize_t n = read(fd, text, sizeof text - 1);
    close(fd);
    text[n > 0 ? n : 0] = 0;
    char *at = strstr(text, mark);
    for (size_t i = 0; i < count; i++) {
        at = at ? strpbrk(at, "0123456789") : NULL;
        if (!at)
            return -E_SYNTAX;
        numbers[i] = strtoll(at, &at, 10);
    }
    return 0;
}

static void read_pods(struct machine_usage *u)
{
    int64_t limit = 0, all = 0, inactive = 0;
    if (read_numbers("/sys/fs/cgroup/kubepods/memory.max", "", 1, &limit) < 0 ||
        read_numbers("/sys/fs/cgroup/kubepods/memory.current", "", 1, &all) < 0 ||
        read_numbers("/sys/fs/cgroup/kubepods/memory.stat", "inactive_file", 1, &inactive) < 0)
        return;
    u->pods_limit_bytes = limit;
    u->pods_working_set_bytes = all > inactive ? all - inactive : 0;
}

int machine_usage_read(int dir_fd, struct machine_usage *ret_usage)
{
    int64_t cpu[CPU_COLUMNS] = {0}, kib[3] = {0}, threads = 0, pid_max = 0, threads_max = 0;
    struct statvfs fs;
    struct timespec up;
    if (fstatvfs(dir_fd, &fs) < 0 || clock_gettime(CLOCK_MONOTONIC, &up) < 0)
        return -err_from_errno(errno);
    int rc = read_numbers("/proc/stat", "cpu ", CPU_COLUMNS, cpu);
    rc = rc ? rc : read_numbers("/proc/meminfo", "MemTotal:", 3, kib);
    rc = rc ? rc : read_numbers("/proc/loadavg", "/", 1, &threads);
    rc = rc ? rc : read_numbers("/proc/sys/kernel/pid_max", "", 1, &pid_max);
    rc = rc ? rc : read_numbers("/proc/sys/kernel/threads-max", "", 1, &threads_max);
    if (rc < 0)
        return rc;
    int64_t ticks = cpu[USER] + cpu[NICE] + cpu[SYSTEM] + cpu[IRQ] + cpu[SOFT_IRQ];
    int64_t pids = pid_max < threads_max ? pid_max : threads_max;
    *ret_usage = (struct machine_usage){
        .up_ns = (int64_t)up.tv_sec * SECOND_NS + up.tv_nsec,
        .cpu_ns = ticks * (SECOND_NS / sysconf(_SC_CLK_TCK)),
        .memory_bytes = kib[0] * 1024,
        .memory_free_bytes = kib[1] * 1024,
        .memory_available_bytes = kib[2] * 1024,
        .disk_bytes = (int64_t)(fs.f_blocks * fs.f_frsize),
        .disk_available_bytes = (int64_t)(fs.f_bavail * fs.f_frsize),
        .inodes = (int64_t)fs.f_files,
        .inodes_free = (int64_t)fs.f_ffree,
        .pids = pids,
        .pids_free = pids - threads,
    };
    read_pods(ret_usage);
    return 0;
}
