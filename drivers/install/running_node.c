/* See running_node.h. */
#include "drivers/install/running_node.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>

#include "drivers/boot/disk_layout.h"
#include "drivers/boot/sysfs.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

#define NODE_ROOT "/proc/1/root"

enum { ARENA_BYTES = 1 << 20 };

int running_node_find(struct running_node *ret_node, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct running_node node = {.has_slots = file_exists(FILE_HERE, NODE_ROOT DEVICE_DISK)};
    char link[BLOCK_PATH];
    struct stat st;
    struct statvfs fs;
    arena_init(&a, ARENA_BYTES);
    if (!cstr_eq(sysfs_text(&a, "/proc/1", "cmdline"), "/init") ||
        !file_exists(FILE_HERE, NODE_ROOT "/esp") || stat(NODE_ROOT "/state", &st) < 0 ||
        statvfs(NODE_ROOT "/state", &fs) < 0)
        return err_set(err, E_UNSUPPORTED,
                       "--node works only on the Keelson appliance, in a pod with hostPID: true "
                       "and privileged: true. On a Linux host, replace the binary instead");
    if (!node.has_slots && !file_exists(FILE_HERE, NODE_ROOT "/sys/firmware/efi"))
        return err_set(err, E_UNSUPPORTED,
                       "a hypervisor starts this node's kernel directly: make it boot its disk "
                       "with UEFI firmware first");
    snprintf(link, sizeof link, "/sys/dev/block/%u:%u/..", major(st.st_dev), minor(st.st_dev));
    const char *disk = *sysfs_list(&a, link);
    if (!disk && !node.has_slots)
        return err_set(err, E_UNSUPPORTED, "this node runs without a disk");
    STR_MUST_FORMAT(node.disk, sizeof node.disk, NODE_ROOT "/dev/%s", disk ? sysfs_name(disk) : "");
    node.state_free_bytes = (uint64_t)fs.f_bavail * fs.f_frsize;
    *ret_node = node;
    return 0;
}

int running_node_lock_partition(const struct running_node *node, unsigned number, struct err *err)
{
    struct block_device names;
    char path[BLOCK_PATH];
    STR_MUST_COPY(names.path, sizeof names.path, str_of(node->disk));
    if (open(block_device_partition(&names, number, path), O_RDONLY | O_EXCL | O_CLOEXEC) >= 0)
        return 0;
    return errno == EBUSY
               ? err_set(err, E_BUSY, PARTITION_ESP " is mounted, or another migration is running")
               : err_set_errno(err, "%s", path);
}

int running_node_restart(struct err *err)
{
    return kill(1, SIGINT) < 0 ? err_set_errno(err, "cannot restart the node") : 0;
}
