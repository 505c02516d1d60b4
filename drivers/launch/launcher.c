/* See launcher.h. */
#include "drivers/launch/launcher.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "drivers/launch/launch.h"
#include "drivers/launch/report.h"
#include "kernel-glue/abi/process.h"

enum { ARENA_BYTES = 64 * 1024 * 1024 };

static int descriptor(struct str fields, uint8_t tag)
{
    return (int)field_get_u64(fields, tag, UINT64_MAX);
}

static int set_clocks(struct str fields, struct err *err)
{
    struct str offsets;
    if (!field_get(fields, LAUNCHER_TIME_OFFSETS, &offsets) || !offsets.n)
        return 0;
    int fd = open("/proc/self/timens_offsets", O_WRONLY | O_CLOEXEC);
    return fd < 0 || write(fd, offsets.p, offsets.n) < 0 ? err_set_errno(err, "linux.timeOffsets")
                                                         : 0;
}

/* Collects the mounts and joins the namespaces. */
static int take_descriptors(struct launch *l, struct str fields, struct err *err)
{
    int *mounts = arena_alloc(l->a, (l->plan->mount_count + 1) * sizeof *mounts);
    size_t at = 0;
    uint8_t tag;
    struct str bytes;
    if (!mounts)
        return err_set(err, E_NOMEM, "out of memory");
    l->mount_fds = mounts;
    while (field_next(fields, &at, &tag, &bytes) > 0) {
        int fd = (int)field_u64(bytes);
        if (tag == LAUNCHER_MOUNT && l->mount_fd_count < l->plan->mount_count)
            mounts[l->mount_fd_count++] = fd;
        if (tag == LAUNCHER_JOIN && process_enter(fd, 0) < 0)
            return err_set_errno(err, "join a namespace");
    }
    return 0;
}

static int clone_process(struct launch *l, struct str fields, pid_t *ret_pid, struct err *err)
{
    unsigned namespaces = (unsigned)field_get_u64(fields, LAUNCHER_NAMESPACES, 0);
    struct str plan;
    int pidfd, rc;
    if (!field_get(fields, LAUNCHER_PLAN, &plan) || plan_read(l->a, plan, l->plan) < 0)
        return err_set(err, E_TOO_LARGE, "the launch plan is too large");
    if (process_close_from(3 + (int)l->plan->kept_fds, true) < 0)
        return err_set_errno(err, "close descriptors");
    if ((rc = launch_privileged_settings(l->plan, err)) < 0 ||
        (rc = launch_cpus(l->plan->initial_cpus, err)) < 0 ||
        (rc = take_descriptors(l, fields, err)) < 0)
        return rc;
    /* Its clocks can be set only while nobody is in it. */
    if (namespaces & PROCESS_NEW_TIME && process_unshare(PROCESS_NEW_TIME) < 0)
        return err_set_errno(err, "time namespace");
    if ((rc = set_clocks(fields, err)) < 0)
        return rc;
    namespaces &= ~(unsigned)PROCESS_NEW_TIME;
    if (process_set_dumpable(false) < 0 ||
        process_clone(namespaces | PROCESS_SIBLING, descriptor(fields, LAUNCHER_CGROUP), ret_pid,
                      &pidfd) < 0)
        return err_set_errno(err, "clone");
    return 0;
}

void launcher_main(int fields_fd)
{
    size_t size = (size_t)lseek(fields_fd, 0, SEEK_END);
    struct str fields = str_make(mmap(NULL, size, PROT_READ, MAP_PRIVATE, fields_fd, 0), size);
    struct arena a;
    struct plan plan;
    struct err err = {0};
    pid_t pid = 0;
    if (fields.p == MAP_FAILED)
        _exit(1);
    struct launch l = {.plan = &plan,
                       .a = &a,
                       .root_fd = descriptor(fields, LAUNCHER_ROOT),
                       .join_pidfd = descriptor(fields, LAUNCHER_JOIN_PIDFD),
                       .in = 0,
                       .out = 1,
                       .error = 2,
                       .report = descriptor(fields, LAUNCHER_REPORT),
                       .gate = descriptor(fields, LAUNCHER_GATE),
                       .gate_report = descriptor(fields, LAUNCHER_GATE_REPORT)};
    arena_init(&a, ARENA_BYTES);
    process_set_name(LAUNCHER_NAME);
    if (clone_process(&l, fields, &pid, &err) < 0)
        launch_report_fail(l.report, 1, &err);
    if (pid)
        _exit(write(descriptor(fields, LAUNCHER_PID_PIPE), &pid, sizeof pid) < 0);
    int cgroups = descriptor(fields, LAUNCHER_JOIN_CGROUP);
    if (cgroups >= 0 && process_enter(cgroups, PROCESS_NEW_CGROUP) < 0) {
        err_set_errno(&err, "join the cgroup namespace");
        launch_report_fail(l.report, 1, &err);
    }
    launch_child(&l);
}
