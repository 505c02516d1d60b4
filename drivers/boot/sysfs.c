/* See sysfs.h. */
#include "drivers/boot/sysfs.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"

enum { ARENA_BYTES = 8 << 20 };

struct str sysfs_bytes(struct arena *a, const char *dir, const char *name)
{
    char path[PATH_MAX], page[4096];
    if (!str_format(path, sizeof path, "%s/%s", dir, name))
        return str_make("", 0);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return STR("");
    ssize_t n = read(fd, page, sizeof page);
    close(fd);
    char *copy = n > 0 ? arena_alloc(a, (size_t)n) : NULL;
    return copy ? str_make(memcpy(copy, page, (size_t)n), (size_t)n) : STR("");
}

const char *sysfs_text(struct arena *a, const char *dir, const char *name)
{
    struct str text = str_trim(sysfs_bytes(a, dir, name));
    const char *copy = arena_strndup(a, text.p, text.n);
    return copy ? copy : "";
}

const char *const *sysfs_list(struct arena *a, const char *pattern)
{
    static const char *const none[] = {NULL};
    char resolved[PATH_MAX];
    glob_t found;
    size_t count = 0;
    if (glob(pattern, 0, NULL, &found) != 0)
        return none;
    const char **paths = arena_zalloc(a, (found.gl_pathc + 1) * sizeof *paths);
    for (size_t i = 0; paths && i < found.gl_pathc; i++)
        if (realpath(found.gl_pathv[i], resolved) &&
            (paths[count] = arena_strndup(a, resolved, strlen(resolved))))
            count++;
    globfree(&found);
    return paths ? paths : none;
}

const char *sysfs_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash ? slash + 1 : path;
}

bool disk_is_remote(const char *dir)
{
    static const char *const places[] = {"/devices/platform/host*/session*/*", "/devices/rbd/*",
                                         "/block/nbd*", "/devices/virtual/nvme-fabrics/*"};
    CLEANUP_ARENA struct arena a = {0};
    char pattern[PATH_MAX];
    arena_init(&a, ARENA_BYTES);
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        STR_MUST_FORMAT(pattern, sizeof pattern, "*%s", places[i]);
        if (fnmatch(pattern, dir, 0) == 0)
            return true;
    }
    if (!strstr(dir, "/nvme-subsystem/"))
        return false;
    /* A multipath namespace is beside the links to its controllers, if any are left. */
    STR_MUST_FORMAT(pattern, sizeof pattern, "%s/../nvme*", dir);
    for (const char *const *sibling = sysfs_list(&a, pattern); *sibling; sibling++)
        if (cstr_eq(sysfs_text(&a, *sibling, "transport"), "pcie"))
            return false;
    return true;
}
