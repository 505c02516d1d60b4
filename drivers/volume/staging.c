/* See staging.h. */
#include "drivers/volume/staging.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>

#include "drivers/volume/part.h"
#include "kernel-glue/abi/fscrypt.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/quota.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/port/repair.h"

/* The kernel moves a file only between directories of the same key and quota project. */
static int imitate(int volume_fd, int fd, struct err *err)
{
    struct fscrypt_key_id key;
    if (path_is_encrypted(volume_fd) && !path_is_encrypted(fd) &&
        (fscrypt_get_policy(volume_fd, &key) < 0 || fscrypt_set_policy(fd, &key) < 0))
        return err_set_errno(err, "cannot encrypt the directory for the restored files");
    if (quota_project(volume_fd) != quota_project(fd) && quota_tree_add(volume_fd, fd) < 0)
        return err_set_errno(err, "cannot count the restored files for the volume");
    return 0;
}

int volume_staging_open(const struct local_volumes *own, const struct runtime_volume *v,
                        const char *part, int *ret_fd, struct err *err)
{
    CLEANUP_FD int dir_fd = -1, volume_fd = -1, parent_fd = -1, fd = -1;
    char path[PATH_MAX];
    if (!part[0])
        return local_volume_open_staging(own, v, ret_fd, err);
    if (!str_format(path, sizeof path, "%s" REPAIR_IMPORT_SUFFIX, v->path))
        return err_set(err, E_LIMIT, "%.300s...: the path is too long", v->path);
    /* Both versions count for the volume until one is kept. Each mount sets the limit again. */
    struct runtime_volume doubled = *v;
    if (v->size_limit_bytes <= INT64_MAX / 2)
        doubled.size_limit_bytes *= 2;
    int rc = local_volume_open_parent(own, v->path, &dir_fd, err);
    if (rc < 0 || (rc = local_volume_open(own, &doubled, &volume_fd, err)) < 0 ||
        (rc = volume_part_open_parent(volume_fd, part, &parent_fd, err)) < 0 ||
        (rc = local_volume_remove(own, path, err)) < 0 ||
        (rc = file_make_dir(dir_fd, strrchr(path, '/') + 1, 0700, (uid_t)-1, &fd, err)) < 0 ||
        (rc = imitate(volume_fd, fd, err)) < 0)
        return rc;
    *ret_fd = fd;
    fd = -1;
    return 0;
}
