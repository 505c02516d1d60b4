/*
 * See host_quota.h.
 *
 * A directory joins the project after all its entries, the root last. One that has joined is
 * therefore complete, and the others still accept any file.
 *
 * The kernel renames and links a file only within its project, and changes the project only of
 * what can be opened. Symbolic links and other special files are therefore replaced by copies that
 * are made inside the project.
 */
#include "drivers/host/host_quota.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "drivers/host/host_paths.h"
#include "kernel-glue/abi/path_walk.h"
#include "kernel-glue/abi/quota.h"
#include "lib/base/log.h"

#define SCRATCH "quota-scratch" /* beside the directories that are mounted */
#define COPY    SCRATCH "/copy"

struct walk {
    int root_fd;
    bool has_scratch;
    size_t added, skipped;
};

static bool make_scratch(const struct walk *w)
{
    CLEANUP_FD int fd = -1;
    return (mkdirat(w->root_fd, SCRATCH, 0700) == 0 || errno == EEXIST) &&
           path_open_plain(w->root_fd, SCRATCH, O_RDONLY | O_DIRECTORY, true, &fd) == 0 &&
           quota_tree_add(w->root_fd, fd) == 0;
}

static bool make_copy(int root_fd, int dir_fd, const char *name, const struct stat *st)
{
    char target[PATH_MAX];
    if (!S_ISLNK(st->st_mode))
        return mknodat(root_fd, COPY, st->st_mode, st->st_rdev) == 0;
    const ssize_t n = readlinkat(dir_fd, name, target, sizeof target - 1);
    if (n < 0)
        return false;
    target[n] = 0;
    return symlinkat(target, root_fd, COPY) == 0;
}

static bool replace(struct walk *w, int dir_fd, const char *name, const struct stat *st)
{
    const struct timespec times[] = {st->st_atim, st->st_mtim};
    w->has_scratch = w->has_scratch || make_scratch(w);
    unlinkat(w->root_fd, COPY, 0);
    return w->has_scratch && make_copy(w->root_fd, dir_fd, name, st) &&
           fchownat(w->root_fd, COPY, st->st_uid, st->st_gid, AT_SYMLINK_NOFOLLOW) == 0 &&
           (S_ISLNK(st->st_mode) || fchmodat(w->root_fd, COPY, st->st_mode & 07777, 0) == 0) &&
           utimensat(w->root_fd, COPY, times, AT_SYMLINK_NOFOLLOW) == 0 &&
           renameat(w->root_fd, COPY, dir_fd, name) == 0;
}

static int add(struct walk *w, int fd)
{
    if (quota_tree_add(w->root_fd, fd) == 0)
        w->added++;
    else if (errno == EPERM) /* it is immutable, so it does not grow either */
        w->skipped++;
    else
        return -err_from_errno(errno);
    return 0;
}

static int visit(void *ctx, int dir_fd, const char *name)
{
    struct walk *w = ctx;
    CLEANUP_FD int fd = -1;
    struct stat st;
    if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return -err_from_errno(errno);
    if (!S_ISDIR(st.st_mode) && !S_ISREG(st.st_mode)) {
        w->skipped += !replace(w, dir_fd, name, &st);
        return 0;
    }
    if (path_open_plain(dir_fd, name, O_RDONLY, true, &fd) < 0) {
        w->skipped++;
        return 0;
    }
    if (quota_has_project(fd))
        return 0;
    return S_ISDIR(st.st_mode) ? PATH_WALK_ENTER : add(w, fd);
}

static int leave(void *ctx, int dir_fd, const char *name, const struct stat *before)
{
    const struct timespec times[] = {before->st_atim, before->st_mtim};
    CLEANUP_FD int fd = -1;
    const int rc = path_open_plain(dir_fd, name, O_RDONLY, true, &fd);
    if (rc < 0)
        return rc;
    futimens(fd, times);
    return add(ctx, fd);
}

int host_quota_begin(const char *state_dir, struct err *err)
{
    CLEANUP_FD int state_fd = open(state_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC), root_fd = -1;
    if (state_fd < 0)
        return err_set_errno(err, "%s", state_dir);
    if (!quota_is_available(state_fd))
        return 0;
    if ((mkdirat(state_fd, HOST_STATE_DIR, 0755) < 0 && errno != EEXIST) ||
        path_open_plain(state_fd, HOST_STATE_DIR, O_RDONLY | O_DIRECTORY, true, &root_fd) < 0)
        return err_set_errno(err, "%s/" HOST_STATE_DIR, state_dir);
    if (quota_has_project(root_fd))
        return 0;
    struct walk w = {.root_fd = root_fd};
    int rc =
        path_walk(root_fd, ".", &(struct path_walk){.visit = visit, .leave = leave, .ctx = &w});
    if (rc == 0)
        rc = path_remove_tree(root_fd, SCRATCH);
    if (rc == 0)
        rc = quota_tree_begin(root_fd);
    if (rc < 0)
        return err_set(err, -rc, "%s/" HOST_STATE_DIR ": %s", state_dir, err_text(rc));
    if (w.added)
        log_info("%zu files of hostPaths now count against their quota", w.added);
    if (w.skipped)
        log_warn("%zu files of hostPaths cannot be counted, and must be copied to be renamed",
                 w.skipped);
    return 0;
}

void host_quota_lift(const char *state_dir)
{
    CLEANUP_FD int state_fd = open(state_dir, O_PATH | O_DIRECTORY | O_CLOEXEC), root_fd = -1;
    if (state_fd < 0 ||
        path_open_plain(state_fd, HOST_STATE_DIR, O_RDONLY | O_DIRECTORY, true, &root_fd) < 0)
        return;
    const int rc = quota_tree_limit(root_fd, (struct quota_amount){0});
    if (rc < 0 && rc != -E_UNSUPPORTED)
        log_warn("cannot remove the limit of hostPaths: %s", err_text(rc));
}
