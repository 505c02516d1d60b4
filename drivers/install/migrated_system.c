/* See migrated_system.h. The original stays until an upgrade needs its slot. */
#include "drivers/install/migrated_system.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>

#include "drivers/boot/disk_layout.h"
#include "drivers/file/replace.h"
#include "drivers/install/tree_copy.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

#define MOUNT_DIR "/run/keelson-migration"

enum { BUSY_TRIES = 100, BUSY_PAUSE_US = 100000 };

/* The step that starts the trial may have the partition open. */
static int mount_when_free(const char *device, struct err *err)
{
    int rc = tree_mount(device, "vfat", MOUNT_DIR, true, err);
    for (int i = 0; i < BUSY_TRIES && rc < 0 && errno == EBUSY; i++) {
        usleep(BUSY_PAUSE_US);
        rc = tree_mount(device, "vfat", MOUNT_DIR, true, err);
    }
    return rc;
}

static int copy(const char *source, const char *state_dir, const char *path, struct err *err)
{
    char dir[PATH_MAX], temporary[PATH_MAX];
    STR_MUST_FORMAT(dir, sizeof dir, "%s/system", state_dir);
    STR_MUST_FORMAT(temporary, sizeof temporary, "%s.new", path);
    int fd, rc = file_make_dir(FILE_HERE, dir, 0755, (uid_t)-1, &fd, err);
    if (rc < 0)
        return rc;
    rc = tree_copy(source, temporary, err);
    if (rc == 0)
        rc = file_commit(FILE_HERE, temporary, path, err);
    if (rc < 0)
        unlink(temporary);
    close(fd);
    return rc;
}

int migrated_system_copy(const char *state_dir, const char *path, struct err *err)
{
    char device[BLOCK_PATH], source[PATH_MAX];
    struct block_device d;
    struct gpt_partition boot;
    int rc = block_device_open(&d, DEVICE_DISK, O_RDONLY, err);
    if (rc < 0)
        return rc;
    block_device_close(&d);
    unsigned number = gpt_find(&d.table, PARTITION_BOOT, &boot);
    if (!number)
        return -E_NOT_FOUND;
    if ((rc = mount_when_free(block_device_partition(&d, number, device), err)) < 0)
        return err_wrap(err, rc, "%s is missing", path);
    STR_MUST_FORMAT(source, sizeof source, MOUNT_DIR "%s", path + strlen(state_dir));
    rc = file_exists(FILE_HERE, source) ? copy(source, state_dir, path, err) : -E_NOT_FOUND;
    return tree_unmount(MOUNT_DIR, rc, err);
}
