/*
 * See path_walk.h. The names of the directories that are still to be entered form a stack. Below
 * the open levels, the walk ascends through "..", which must be the directory that it came from.
 */
#include "kernel-glue/abi/path_walk.h"

#include <errno.h>
#include <fcntl.h>

#include "base/buf.h"

enum { STACK_MAX_BYTES = 1 << 30 };

struct level {
    struct stat st;
    size_t names_from; /* its own name ends there, and those of its subdirectories follow */
    int fd;            /* -1 while a deeper one has taken its place */
};

struct walk {
    const struct path_walk *how;
    struct buf levels, names; /* each name ends with a NUL */
};

static size_t depth(const struct walk *w)
{
    return buf_len(&w->levels) / sizeof(struct level);
}

static struct level *deepest(const struct walk *w)
{
    return (struct level *)(void *)w->levels.data + depth(w) - 1;
}

static void pop_level(struct walk *w)
{
    path_close(&deepest(w)->fd);
    buf_truncate(&w->levels, buf_len(&w->levels) - sizeof(struct level));
}

static const char *last_name(const struct walk *w)
{
    const char *before = memrchr(w->names.data, 0, buf_len(&w->names) - 1);
    return before ? before + 1 : w->names.data;
}

static void pop_name(struct walk *w)
{
    buf_truncate(&w->names, (size_t)(last_name(w) - w->names.data));
}

static int failure(const struct walk *w)
{
    const bool gone = errno == ENOENT || errno == ENOTDIR || errno == ELOOP || errno == EXDEV;
    return gone || (w->how->skips && w->how->skips(errno)) ? 0 : -err_from_errno(errno);
}

static int visit_entries(struct walk *w, int fd)
{
    DIR *d = path_open_dir(fd, ".");
    int rc = 0;
    if (!d)
        return failure(w);
    for (const char *name; rc >= 0 && (name = path_next_name(d));)
        if ((rc = w->how->visit(w->how->ctx, fd, name)) == PATH_WALK_ENTER)
            buf_append(&w->names, name, strlen(name) + 1);
    if (rc >= 0)
        rc = w->names.failed ? -E_NOMEM : errno ? failure(w) : 0;
    closedir(d);
    return rc;
}

/* Of the last name. */
static int enter(struct walk *w, int parent_fd)
{
    struct level level = {.names_from = buf_len(&w->names), .fd = -1};
    if (path_open_plain(parent_fd, last_name(w), O_PATH | O_DIRECTORY, true, &level.fd) < 0 ||
        fstat(level.fd, &level.st) < 0) {
        path_close(&level.fd);
        pop_name(w);
        return failure(w);
    }
    if (depth(w) > PATH_WALK_OPEN_LEVELS) {
        path_close(&deepest(w)->fd);
        deepest(w)->fd = -1;
    }
    buf_append(&w->levels, &level, sizeof level);
    if (!w->levels.failed)
        return visit_entries(w, level.fd);
    path_close(&level.fd);
    return -E_NOMEM;
}

static int reopen(struct level *parent, int child_fd)
{
    struct stat st;
    parent->fd = openat(child_fd, "..", O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (parent->fd < 0 || fstat(parent->fd, &st) < 0)
        return -err_from_errno(errno);
    return st.st_dev == parent->st.st_dev && st.st_ino == parent->st.st_ino ? 0 : -E_CONFLICT;
}

static int leave(struct walk *w)
{
    const struct level child = *deepest(w);
    struct level *parent = deepest(w) - 1;
    int rc = parent->fd < 0 ? reopen(parent, child.fd) : 0;
    pop_level(w);
    if (rc == 0 && w->how->leave)
        rc = w->how->leave(w->how->ctx, parent->fd, last_name(w), &child.st);
    pop_name(w);
    return rc;
}

int path_walk(int dir_fd, const char *path, const struct path_walk *how)
{
    struct walk w = {.how = how};
    buf_init(&w.levels, STACK_MAX_BYTES);
    buf_init(&w.names, STACK_MAX_BYTES);
    buf_append(&w.names, path, strlen(path) + 1);
    int rc = w.names.failed ? -E_NOMEM : enter(&w, dir_fd);
    while (depth(&w)) {
        if (rc >= 0 && buf_len(&w.names) > deepest(&w)->names_from)
            rc = enter(&w, deepest(&w)->fd);
        else if (rc >= 0 && depth(&w) > 1)
            rc = leave(&w);
        else
            pop_level(&w);
    }
    buf_done(&w.levels);
    buf_done(&w.names);
    return rc < 0 ? rc : 0;
}
