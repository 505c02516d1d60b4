/* See part.h. */
#include "drivers/volume/part.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <unistd.h>

#include "kernel-glue/abi/path_walk.h"
#include "kernel-glue/abi/quota.h"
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

/* ---- quota projects ---- */

struct assignment {
    int root_fd; /* of the project */
    bool only_linked;
    bool found_linked; /* a regular file with several names */
    uint64_t *progress;
};

/* An immutable file, one with a lease, or one that a pod has removed meanwhile. */
static bool is_skipped(int error)
{
    return error == EPERM || error == EWOULDBLOCK || error == ENOENT || error == EXDEV;
}

static int failure(void)
{
    return is_skipped(errno) ? 0 : -err_from_errno(errno);
}

static int assign_entry(void *ctx, int dir_fd, const char *name)
{
    struct assignment *to = ctx;
    CLEANUP_FD int path_fd = -1, fd = -1;
    char path[PATH_FD_TEXT];
    struct stat st;
    if (to->progress)
        ++*to->progress;
    if (path_open_plain(dir_fd, name, O_PATH | O_NOFOLLOW, true, &path_fd) < 0 ||
        fstat(path_fd, &st) < 0)
        return failure();
    const bool linked = S_ISREG(st.st_mode) && st.st_nlink > 1;
    const bool moves = to->only_linked ? linked : S_ISREG(st.st_mode) || S_ISDIR(st.st_mode);
    to->found_linked |= linked;
    if (moves) {
        fd = open(path_of_fd(path_fd, path), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
        if ((fd < 0 || quota_tree_add(to->root_fd, fd) < 0) && !is_skipped(errno))
            return failure();
    }
    return S_ISDIR(st.st_mode) ? PATH_WALK_ENTER : 0;
}

static int assign_tree(int dir_fd, struct assignment *to)
{
    return path_walk(dir_fd, ".",
                     &(struct path_walk){.visit = assign_entry, .skips = is_skipped, .ctx = to});
}

static int count_in(int volume_fd, int dir_fd, uint64_t *progress)
{
    struct assignment in = {.root_fd = volume_fd, .progress = progress};
    const int rc = quota_tree_add(volume_fd, dir_fd);
    return rc < 0 ? rc : assign_tree(dir_fd, &in);
}

static int count_apart(int volume_fd, int dir_fd, uint64_t *progress)
{
    struct assignment out = {.root_fd = dir_fd, .progress = progress};
    struct assignment back = {.root_fd = volume_fd, .only_linked = true, .progress = progress};
    /* The project may still have the limit of an earlier directory with this inode. */
    int rc = quota_tree_begin(dir_fd);
    if (rc == 0 && (rc = quota_tree_limit(dir_fd, (struct quota_amount){0})) == 0)
        rc = assign_tree(dir_fd, &out);
    return rc == 0 && out.found_linked ? assign_tree(volume_fd, &back) : rc;
}

int volume_part_count(int volume_fd, int dir_fd, enum volume_part_project project,
                      uint64_t *progress, struct err *err)
{
    struct quota_amount used, limit;
    if (quota_tree_read(volume_fd, &used, &limit) < 0)
        return 0;
    /* After a power cut, the volume's next mount sets the limit again. */
    int rc = quota_tree_limit(volume_fd, (struct quota_amount){0});
    if (rc == 0)
        rc = project == VOLUME_PART_APART ? count_apart(volume_fd, dir_fd, progress)
                                          : count_in(volume_fd, dir_fd, progress);
    const int limited = quota_tree_limit(volume_fd, limit);
    if (rc == 0)
        rc = limited;
    return rc < 0 ? err_set(err, -rc, "cannot change the files' quota project: %s", err_text(rc))
                  : 0;
}
