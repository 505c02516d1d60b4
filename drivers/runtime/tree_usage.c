/*
 * The size of a directory tree that a pod may be changing. See usage.h.
 *
 * One walk by name misses what is renamed between the listing and the lookup, or moves into a
 * directory that has been listed. So directories that have changed recently are held open, and
 * listed again while they change. Each inode counts once. A later listing counts only what existed
 * when the measurement began, so that temporary files do not add up.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <time.h>

#include "drivers/runtime/usage.h"
#include "kernel-glue/abi/path_walk.h"

enum {
    RECENT_MS = 10 * 1000,
    TICK_MS = 20, /* changes within that time may get the same timestamp */
    HELD_MAX = 64,
    NESTING_MAX = 4, /* of passes, each of which holds its own directories */
    ROUNDS_MAX = 256,
    SPARE_ENTRIES = 20000, /* that may be listed again, */
    ENTRIES_PER_INODE = 4, /* and so many more for each inode of the tree */
    WORD_BITS = 64,
    NS_PER_MS = 1000000,
};

struct tree {
    dev_t device;
    int64_t *values;
    int64_t began_ns;
    struct map seen; /* a bitmap of inode numbers, by word */
    int64_t inodes, listed_again;
};

struct held {
    int fd;
    int64_t changed_ns; /* its ctime before the last listing; 0: it may have changed unnoticed */
    bool walked, late;
};

struct pass {
    struct tree *tree;
    unsigned nesting;
    bool late; /* what it finds now was missing from a first listing */
    size_t count;
    struct held held[HELD_MAX];
};

static int measure(struct tree *t, int fd, unsigned nesting, bool late);

static int64_t now_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_REALTIME, &t);
    return t.tv_sec * 1000 * NS_PER_MS + t.tv_nsec;
}

/* It was deleted, cannot exist, or is a mount that refuses root or has lost its server. */
static bool is_absent(int error)
{
    return error == ENOENT || error == ENAMETOOLONG || error == EACCES || error == ENOTCONN ||
           error == ESTALE;
}

static int unless_gone(int rc)
{
    return is_absent(errno) || errno == ENOTDIR || errno == ELOOP || errno == EXDEV ? 0 : rc;
}

static bool is_seen(const struct tree *t, uint64_t inode)
{
    const uint64_t word = inode / WORD_BITS;
    return (uintptr_t)map_get(&t->seen, str_make(&word, sizeof word)) >> inode % WORD_BITS & 1;
}

static int count(struct pass *p, const struct stat *st, int64_t born_ns)
{
    struct tree *t = p->tree;
    const uint64_t word = st->st_ino / WORD_BITS;
    const struct str key = str_make(&word, sizeof word);
    if (is_seen(t, st->st_ino))
        return 0;
    if (!p->late || born_ns < t->began_ns - (int64_t)TICK_MS * NS_PER_MS) {
        t->values[USAGE_DISK_BYTES] += (int64_t)st->st_blocks * 512;
        t->values[USAGE_INODES]++;
        t->inodes++;
    }
    const uintptr_t bits = (uintptr_t)map_get(&t->seen, key);
    return map_set(&t->seen, key, (void *)(bits | (uintptr_t)1 << st->st_ino % WORD_BITS), NULL);
}

static bool is_recent(const struct tree *t, const struct path_times *times)
{
    return times->changed_ns > t->began_ns - (int64_t)RECENT_MS * NS_PER_MS;
}

/* Of a directory that is still to be walked. PATH_WALK_ENTER: there is no room for it. */
static int hold(struct pass *p, int dir_fd, const char *name)
{
    CLEANUP_FD int fd = -1;
    struct path_times times;
    struct stat st;
    if (p->count == HELD_MAX && p->nesting == NESTING_MAX)
        return PATH_WALK_ENTER;
    int rc = path_open_plain(dir_fd, name, O_PATH | O_DIRECTORY, true, &fd);
    if (rc < 0 || (rc = path_stat_times(fd, "", &st, &times)) < 0)
        return unless_gone(rc);
    if (is_seen(p->tree, st.st_ino) || (rc = count(p, &st, times.born_ns)) < 0)
        return rc;
    if (p->count == HELD_MAX)
        return measure(p->tree, fd, p->nesting + 1, p->late);
    p->held[p->count++] = (struct held){.fd = fd, .late = p->late};
    fd = -1;
    return 0;
}

static int visit(void *ctx, int dir_fd, const char *name)
{
    struct pass *p = ctx;
    struct path_times times;
    struct stat st;
    const int rc = path_stat_times(dir_fd, name, &st, &times);
    if (rc < 0)
        return unless_gone(rc);
    if (st.st_dev != p->tree->device || is_seen(p->tree, st.st_ino))
        return 0;
    if (!S_ISDIR(st.st_mode))
        return count(p, &st, times.born_ns);
    return is_recent(p->tree, &times) ? hold(p, dir_fd, name) : PATH_WALK_ENTER;
}

/* Only now does a directory that was entered by name count as seen. */
static int leave(void *ctx, int dir_fd, const char *name, const struct stat *before)
{
    struct pass *p = ctx;
    struct path_times times;
    struct stat st;
    int fd;
    if (p->count < HELD_MAX && path_stat_times(dir_fd, name, &st, &times) == 0 &&
        is_recent(p->tree, &times) &&
        path_open_plain(dir_fd, name, O_PATH | O_DIRECTORY, true, &fd) == 0)
        p->held[p->count++] = (struct held){.fd = fd, .walked = true};
    return count(p, before, 0);
}

/* Looks up only the inodes that are new, so that little time passes since their listing. */
static int list_again(struct pass *p, int fd)
{
    DIR *d = path_open_dir(fd, ".");
    int rc = 0;
    if (!d)
        return unless_gone(-err_from_errno(errno));
    for (const struct dirent *e; rc >= 0 && (e = readdir(d)); p->tree->listed_again++) {
        if (is_seen(p->tree, e->d_ino) || cstr_eq(e->d_name, ".") || cstr_eq(e->d_name, ".."))
            continue;
        if ((rc = visit(p, fd, e->d_name)) == PATH_WALK_ENTER)
            rc = hold(p, fd, e->d_name);
    }
    closedir(d);
    return rc < 0 ? rc : 0;
}

/* 1: it has been listed. */
static int update(struct pass *p, struct held *h, bool may_repeat)
{
    const struct path_walk how = {.visit = visit, .leave = leave, .skips = is_absent, .ctx = p};
    struct path_times times;
    struct stat st;
    int rc = path_stat_times(h->fd, "", &st, &times);
    if (rc < 0)
        return unless_gone(rc);
    if (h->walked && (!may_repeat || times.changed_ns == h->changed_ns))
        return 0;
    const bool settled = llabs(now_ns() - times.changed_ns) > (int64_t)TICK_MS * NS_PER_MS;
    h->changed_ns = settled ? times.changed_ns : 0;
    p->late = h->walked || h->late;
    rc = h->walked ? list_again(p, h->fd) : path_walk(h->fd, ".", &how);
    h->walked = true;
    return rc < 0 ? rc : 1;
}

/* Of what is below the directory. */
static int measure(struct tree *t, int fd, unsigned nesting, bool late)
{
    struct pass p = {.tree = t, .nesting = nesting, .count = 1, .held = {{.fd = fd, .late = late}}};
    bool listed = true;
    int rc = 0;
    for (unsigned round = 0; rc >= 0 && listed; round++) {
        const bool may_repeat =
            round < ROUNDS_MAX && t->listed_again < SPARE_ENTRIES + ENTRIES_PER_INODE * t->inodes;
        listed = false;
        for (size_t i = 0; rc >= 0 && i < p.count; i++)
            listed |= (rc = update(&p, &p.held[i], may_repeat)) > 0;
    }
    while (p.count > 1)
        path_close(&p.held[--p.count].fd);
    return rc < 0 ? rc : 0;
}

int usage_of_tree(int parent, const char *path, int64_t values[4])
{
    CLEANUP_FD int fd = -1;
    struct stat top;
    int rc = path_open_plain(parent, path, O_PATH | O_DIRECTORY, true, &fd);
    if (rc < 0 || (rc = path_stat_cached(fd, "", &top)) < 0)
        return unless_gone(rc);
    struct tree tree = {.device = top.st_dev, .began_ns = now_ns()};
    tree.values = values;
    rc = measure(&tree, fd, 1, false);
    map_done(&tree.seen, NULL);
    return rc;
}
