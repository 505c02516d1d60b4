/*
 * See unmount.h. A process that cannot exit keeps its container's copies of mounts, so unmounting
 * alone may write nothing. That is why file systems on disks are made read-only first.
 */
#include "drivers/boot/unmount.h"

#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "drivers/boot/sysfs.h"
#include "drivers/replica/replica.h"
#include "kernel-glue/abi/mountinfo.h"
#include "kernel-glue/abi/subprocess.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/log.h"
#include "lib/base/map.h"
#include "lib/port/file.h"

static bool holds_data(const char *type)
{
    /* overlay's data is on the state partition, and erofs is the system image. */
    static const char *const others[] = {"rootfs",  "tmpfs",   "devtmpfs",  "proc",    "sysfs",
                                         "cgroup2", "devpts",  "mqueue",    "overlay", "hugetlbfs",
                                         "nsfs",    "bpf",     "efivarfs",  "pstore",  "erofs",
                                         "tracefs", "debugfs", "securityfs"};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        if (cstr_eq(type, others[i]))
            return false;
    return true;
}

/* e is the file system's first mount. A mount may be gone already, with the one above it. */
static int unmount_file_system(const void *first_mount)
{
    const struct mountinfo_entry *e = first_mount;
    bool needs_remount = str_starts(str_of(e->source), STR("/dev/"));
    for (const char *device = e->device; e; e = e->next) {
        if (!cstr_eq(e->device, device))
            continue;
        if (needs_remount && disks_remount_read_only(e->point) == 0)
            needs_remount = false;
        if (disks_detach(e->point) < 0 && errno != ENOENT && errno != EINVAL)
            log_warn("cannot unmount %s: %s", e->point, strerror(errno));
    }
    return 0;
}

static void start_unmounting(const struct mountinfo_entry *e)
{
    pid_t pid;
    if (subprocess_fork(unmount_file_system, e, &pid) < 0)
        unmount_file_system(e);
}

static int remove_replicas_in_child(const void *ctx)
{
    (void)ctx;
    return replica_remove_all(false, NULL) < 0;
}

/* The kubelet has done it, unless it ran out of time. They keep their disks busy, and a suspended
 * one would block sync. */
static void remove_replicas(void)
{
    enum { LIMIT_S = 5 };
    pid_t pid;
    if (subprocess_fork(remove_replicas_in_child, NULL, &pid) < 0 ||
        subprocess_wait(pid, "", LIMIT_S, NULL) != 0)
        log_warn("not all devices of replicated volumes have been removed");
}

void unmount_volumes(const char *state_dir)
{
    CLEANUP_ARENA struct arena a;
    struct mountinfo_entry *e = NULL;
    struct err err = {0};
    struct map started;
    struct stat state = {0};
    char state_device[32];
    remove_replicas();
    arena_init(&a, SIZE_MAX / 2);
    map_init(&started);
    stat(state_dir, &state);
    snprintf(state_device, sizeof state_device, "%u:%u", major(state.st_dev), minor(state.st_dev));
    if (mountinfo_read(&a, &e, &err) < 0)
        log_err("volumes are written, but not unmounted: %s", err.text);
    for (; e; e = e->next) {
        if (!holds_data(e->type) || cstr_eq(e->device, state_device) ||
            map_get(&started, str_of(e->device)))
            continue;
        (void)!map_set(&started, str_of(e->device), e, NULL); /* if not, it is started twice */
        start_unmounting(e);
    }
    sync(); /* also reaches raw devices, and what only a container has mounted */
    subprocess_wait_all();
    map_done(&started, NULL);
}

void unmount_state(const char *state_dir)
{
    struct stat root, state;
    if (stat("/", &root) < 0 || stat(state_dir, &state) < 0 || root.st_dev == state.st_dev ||
        !major(state.st_dev))
        return; /* not mounted, or in memory */
    if (disks_remount_read_only(state_dir) < 0 && disks_freeze(state_dir) < 0)
        log_err("cannot write out the state partition: %s", strerror(errno));
}

static int disable_write_cache(const void *path)
{
    return file_put(path, "temporary write through\n", NULL) < 0;
}

/* A disk whose session is being recovered can neither be taken offline nor deleted. This write
 * takes effect at once, but then waits for the disk's pending requests, so each has its own
 * process. */
void unmount_iscsi_disks(void)
{
    static const char pattern[] =
        "/sys/class/iscsi_session/*/device/target*/*/scsi_disk/*/cache_type";
    pid_t pid;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, SIZE_MAX / 2);
    for (const char *const *cache = sysfs_list(&a, pattern); *cache; cache++)
        if (subprocess_fork(disable_write_cache, *cache, &pid) < 0)
            log_warn("cannot set %s: %s", *cache, strerror(errno));
    subprocess_wait_all();
}
