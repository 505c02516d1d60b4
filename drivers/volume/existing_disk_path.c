/* See existing_disk_path.h. */
#include "drivers/volume/existing_disk_path.h"

#include <limits.h>
#include <sys/stat.h>

#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/port/existing_disk.h"
#include "lib/port/file.h"

static struct str name_in(const char *path)
{
    const char *name = path_below(EXISTING_DISKS_DIR, path);
    return name ? str_make(name, strcspn(name, "/")) : STR("");
}

int existing_disk_path_check(const char *path, int fd, struct err *err)
{
    char real[PATH_MAX] = "", mount_point[PATH_MAX];
    struct stat parent, root, opened;
    if (fd >= 0 && !file_real_path(fd, real, sizeof real))
        real[0] = 0;
    const struct str name = name_in(path).n ? name_in(path) : name_in(real);
    if (!name.n)
        return 0;
    if (!str_format(mount_point, sizeof mount_point, EXISTING_DISKS_DIR "/" STR_FMT,
                    STR_ARG(name)) ||
        stat(EXISTING_DISKS_DIR, &parent) < 0 || stat(mount_point, &root) < 0 ||
        root.st_dev == parent.st_dev ||
        (str_eq(name, name_in(real)) && (fstat(fd, &opened) < 0 || opened.st_dev == parent.st_dev)))
        return err_set(err, E_UNAVAILABLE,
                       "the existing disk " STR_FMT " is not mounted; see status.existingDisks of "
                       "the node's NodeMachine",
                       STR_ARG(name));
    if (fd >= 0 && !str_eq(name, name_in(real)))
        return err_set(err, E_FORBIDDEN, "%s leads off the existing disk " STR_FMT, path,
                       STR_ARG(name));
    return 0;
}
