/* See lib/port/file_link.h. */
#include "lib/port/file_link.h"

#include <errno.h>
#include <limits.h>
#include <unistd.h>

#include "lib/base/str.h"

int file_set_link(int dir_fd, const char *name, const char *target, bool replace, struct err *err)
{
    char old[PATH_MAX];
    const ssize_t n = readlinkat(dir_fd, name, old, sizeof old);
    if (n < 0 && errno == EINVAL)
        return err_set(err, E_EXISTS, "%s exists and is not a link", name);
    if (n >= 0 && str_is(str_make(old, (size_t)n), target))
        return 0;
    if (n >= 0 && !replace)
        return err_set(err, E_EXISTS, "%s is a link to something else: remove it", name);
    if ((n >= 0 && unlinkat(dir_fd, name, 0) < 0 && errno != ENOENT) ||
        (symlinkat(target, dir_fd, name) < 0 && errno != EEXIST))
        return err_set_errno(err, "%s", name);
    return 0;
}
