/*
 * See path_walk.h. The names of the directories that are still to be entered form a stack. Below
 * the open levels, the walk ascends through "..", if that is the directory that it came from.
 */
#include "kernel-glue/abi/path_walk.h"

#include <errno.h>
#include <fcntl.h>

#include "lib/base/buf.h"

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

static const char *name_before(const struct walk *w, size_t end)
{
    const char *before = memrchr(w->names.data, 0, end - 1);
    return before ? before + 1 : w->names.data;
}

static const char *last_name(const struct walk *w)
{
    return name_before(w, buf_len(&w->names));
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

/* Takes the descriptor, and keeps it if it is of that level's directory. */
static bool reopen(struct level *level, int fd)
{
    struct stat st;
    if (fd >= 0 && fstat(fd, &st) == 0 && st.st_dev == level->st.st_dev &&
        st.st_ino == level->st.st_ino)
        level->fd = fd;
    else
        path_close(&fd);
    return level->fd >= 0;
}

/* After a directory was moved: descends by name from the open levels, and drops the levels that are
 * no longer in their place. */
static int retrace(struct walk *w)
{
    struct level *levels = (struct level *)(void *)w->levels.data;
    for (size_t i = PATH_WALK_OPEN_LEVELS; i < depth(w); i++) {
        const char *name = name_before(w, levels[i].names_from);
        int fd = -1, rc = path_open_plain(levels[i - 1].fd, name, O_PATH | O_DIRECTORY, true, &fd);
        rc = rc < 0 ? failure(w) : 0;
        if (!reopen(&levels[i], fd)) {
            buf_truncate(&w->names, (size_t)(name - w->names.data));
            buf_truncate(&w->levels, i * sizeof *levels);
            return rc;
        }
        if (i > PATH_WALK_OPEN_LEVELS) {
            path_close(&levels[i - 1].fd);
            levels[i - 1].fd = -1;
        }
    }
    return 0;
}

static int leave(struct walk *w)
{
    const struct level child = *deepest(w);
    struct level *parent = deepest(w) - 1;
    const bool moved =
        parent->fd < 0 && !reopen(parent, openat(child.fd, "..", O_PATH | O_DIRECTORY | O_CLOEXEC));
    int rc = 0;
    pop_level(w);
    if (!moved && w->how->leave)
        rc = w->how->leave(w->how->ctx, parent->fd, last_name(w), &child.st);
    pop_name(w);
    return moved ? retrace(w) : rc;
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
