/* See part.h. */
#include "drivers/volume/part.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>

#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"

const char *volume_part_name(const char *part)
{
    const char *slash = strrchr(part, '/');
    return slash ? slash + 1 : part;
}

int volume_part_open_parent(int volume_fd, const char *part, int *ret_fd, struct err *err)
{
    char parent[PATH_MAX] = ".";
    const char *name = volume_part_name(part);
    if (!name[0] || cstr_eq(name, ".") || cstr_eq(name, "..") ||
        (name > part &&
         !str_copy(parent, sizeof parent, str_make(part, (size_t)(name - 1 - part)))))
        return err_set(err, E_INVALID, "%.300s cannot be restored by itself", part);
    if (path_open_plain(volume_fd, parent, O_RDONLY | O_DIRECTORY, true, ret_fd) < 0)
        return err_set_errno(err, "the volume lacks the directory %.300s: create or restore that",
                             parent);
    return 0;
}
