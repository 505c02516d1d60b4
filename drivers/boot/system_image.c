/* See system_image.h. */
#include "drivers/boot/system_image.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "drivers/boot/modules.h"
#include "drivers/install/migrated_system.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/disks.h"
#include "kernel-glue/boot/verity.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum { BUSY_TRIES = 100, BUSY_PAUSE_US = 50000 };

static bool is_mounted(const char *path)
{
    struct stat root, st;
    return stat("/", &root) == 0 && stat(path, &st) == 0 && st.st_dev != root.st_dev;
}

static int mount_verified(const char *state_dir, struct err *err)
{
    static const char *const modules[] = {"loop", "dm-verity", "erofs", NULL};
    char text[128], hash[65], path[512];
    unsigned long long blocks;
    size_t n;
    int rc = file_read(FILE_HERE, SYSTEM_VERITY_FILE, text, sizeof text, &n, err);
    if (rc < 0)
        return rc;
    if (sscanf(text, "%64[0-9a-f] %llu", hash, &blocks) != 2)
        return err_set(err, E_CORRUPT, SYSTEM_VERITY_FILE " is malformed");
    STR_MUST_FORMAT(path, sizeof path, "%s/system/%.16s.img", state_dir, hash);
    if (!file_exists(FILE_HERE, path) && (rc = migrated_system_copy(state_dir, path, err)) < 0)
        return rc == -E_NOT_FOUND ? err_set(err, E_NOT_FOUND, "%s is missing", path) : rc;
    const struct verity_image image = {
        .path = path, .data_blocks = blocks, .root_hash = hash, .name = "keelson-system"};
    if ((rc = modules_load(modules, err)) < 0)
        return rc;
    rc = verity_mount(&image, "erofs", SYSTEM_DIR, err);
    return rc < 0 ? err_wrap(err, rc, "%s is damaged", path) : 0;
}

/* Mounts over a directory of the root file system, then empties what is underneath. */
static int replace_dir(const char *source, const char *where, struct err *err)
{
    if (is_mounted(where))
        return 0;
    DIR *hidden = opendir(where);
    if (!hidden)
        return err_set_errno(err, "%s", where);
    int rc = disks_bind(source, where, err);
    for (struct dirent *e; rc == 0 && (e = readdir(hidden));)
        if (e->d_name[0] != '.' && path_remove_tree(dirfd(hidden), e->d_name) < 0)
            log_warn("%s/%s stays in memory", where, e->d_name);
    closedir(hidden);
    return rc;
}

int system_image_mount(const char *state_dir, struct err *err)
{
    int rc = is_mounted(SYSTEM_DIR) ? 0 : mount_verified(state_dir, err);
    if (rc == 0)
        rc = replace_dir(SYSTEM_DIR "/lib/firmware", "/lib/firmware", err);
    if (rc == 0)
        rc = replace_dir(SYSTEM_DIR "/lib/modules", "/lib/modules", err);
    modules_forget_tried();
    return rc;
}

int system_image_verify(struct err *err)
{
    char path[32], piece[65536];
    struct stat st;
    ssize_t n;
    if (!is_mounted(SYSTEM_DIR) || stat(SYSTEM_DIR, &st) < 0)
        return err_set(err, E_NOT_FOUND, "the system image is missing or damaged");
    snprintf(path, sizeof path, "/dev/dm-%u", minor(st.st_dev));
    int fd, rc = file_open(FILE_HERE, path, &fd, err);
    if (rc < 0)
        return rc;
    while ((n = read(fd, piece, sizeof piece)) > 0)
        continue;
    close(fd);
    return n < 0 ? err_set(err, E_CORRUPT, "the system image is damaged") : 0;
}

int system_image_protect_root(struct err *err)
{
    static const char *const spent[] = {"/sbin/e2fsck", "/sbin/tune2fs"};
    for (size_t i = 0; i < sizeof spent / sizeof spent[0]; i++)
        unlink(spent[i]);
    /* Busy while a modprobe that the kernel started has a deleted file open. */
    for (int i = 0; disks_remount_read_only("/") < 0; i++) {
        if (errno != EBUSY || i == BUSY_TRIES)
            return err_set_errno(err, "cannot make the root file system read-only");
        usleep(BUSY_PAUSE_US);
    }
    return 0;
}
