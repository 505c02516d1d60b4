/* See lib/port/device_node.h. */
#include "lib/port/device_node.h"

#include <stddef.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

int device_node_read(const char *path, struct device_node *ret_node, struct err *err)
{
    struct stat st;
    if (stat(path, &st) < 0)
        return err_set_errno(err, "%s", path);
    const char *type = S_ISCHR(st.st_mode)    ? "c"
                       : S_ISBLK(st.st_mode)  ? "b"
                       : S_ISFIFO(st.st_mode) ? "p"
                                              : NULL;
    if (!type)
        return err_set(err, E_INVALID, "%s is not a device node", path);
    *ret_node = (struct device_node){.type = type,
                                     .major = major(st.st_rdev),
                                     .minor = minor(st.st_rdev),
                                     .mode = st.st_mode & 0777,
                                     .uid = st.st_uid,
                                     .gid = st.st_gid};
    return 0;
}
