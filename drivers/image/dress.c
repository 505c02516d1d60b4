/* See dress.h. Paths are clean: no link, no "..", "" is the root. */
#include "drivers/image/dress.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "lib/base/arena.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "drivers/image/unpack_int.h"
#include "kernel-glue/abi/path.h"

enum { PATH_BYTES = UNPACK_PATH_BYTES, LINKS = 40, DEPTH = 100, MOVED = 100 * 1000 };
enum { RESOLVED_DEPTH = 200 }; /* a path takes time by the cube of its depth, and stack in `ensure` */
enum { FEW_LAYERS = 8 /* looking into each is cheaper than listing their directories */, INDEX_BYTES = 1 << 30 };

struct candidate {
    size_t layer;
    struct candidate *next; /* further down */
};

/* The root, an implied directory or one above such. Once its parent is scanned, it has the layers with
 * an entry at its path that no parent hides, so that a lookup need not try every layer. */
struct place {
    struct candidate *first, *last;
    size_t count;
    enum { UNSCANNED, SCANNED, UNREADABLE } state;
    size_t floor; /* SCANNED: the layer that hides the directory's contents in those below it, or 0 */
    bool dressed;
};

struct dress {
    const struct dress_layer *layers;
    struct map *implied; /* of each layer */
    struct map alone;    /* paths that one layer has for itself, with all below them */
    struct map places;   /* by path */
    struct place root;
    struct arena memory; /* of places and candidates */
    size_t count;
    int top;
    unsigned made, moved;
    struct err *err;
};

enum what { NOTHING, IMPLIED /* by all that have it */, LISTED, LINK };

struct seen {
    enum what what;
    size_t layer; /* that decides; IMPLIED: the uppermost */
    int fd;       /* O_PATH, or -1 */
    bool covered; /* a layer above that one only implies it */
    bool shared;  /* several imply it */
};

static void forget(struct seen *s)
{
    if (s->fd >= 0)
        close(s->fd);
    s->fd = -1;
}

static bool is_opaque(int fd)
{
    char path[PATH_FD_TEXT], value;
    return getxattr(path_of_fd(fd, path), "user.overlay.opaque", &value, 1) > 0;
}

/* What one layer has at the path. *ret_last: layers below are hidden there. */
static bool reach(int layer_fd, const char *path, int *ret_fd, struct stat *ret_st, bool *ret_last)
{
    char at[PATH_BYTES];
    *ret_last = false;
    for (size_t n = 0;; n++) {
        int fd;
        if (path[n] && path[n] != '/')
            continue;
        if (!str_copy(at, sizeof at, str_make(path, n)))
            return false;
        if (path_open_plain(layer_fd, n ? at : ".", O_PATH | O_NOFOLLOW, false, &fd) < 0)
            return false;
        bool good = fstat(fd, ret_st) == 0, directory = good && S_ISDIR(ret_st->st_mode);
        *ret_last |= !good || !directory || is_opaque(fd);
        if (!path[n] && good && !unpack_is_whiteout(ret_st)) {
            *ret_fd = fd;
            return true;
        }
        close(fd);
        if (!path[n] || !directory)
            return false;
    }
}

static int join(char ret[PATH_BYTES], const char *a, const char *b)
{
    return str_format(ret, PATH_BYTES, "%s%s%s", a, a[0] && b[0] ? "/" : "", b) ? 0 : -E_LIMIT;
}

static bool add_candidate(struct dress *d, struct place *p, size_t layer)
{
    struct candidate *c = arena_zalloc(&d->memory, sizeof *c);
    if (!c)
        return false;
    c->layer = layer;
    *(p->last ? &p->last->next : &p->first) = c;
    p->last = c;
    p->count++;
    return true;
}

static bool scan_layer(struct dress *d, size_t layer, int dir_fd, const char *path)
{
    char inner[PATH_BYTES];
    DIR *list = path_open_dir(dir_fd, ".");
    bool good = list != NULL;
    for (const struct dirent *e; good && (errno = 0, e = readdir(list));) {
        struct place *p = join(inner, path, e->d_name) == 0 ? map_get(&d->places, str_of(inner)) : NULL;
        good = !p || add_candidate(d, p, layer);
    }
    good = good && errno == 0;
    if (list)
        closedir(list);
    return good;
}

static void scan(struct dress *d, struct place *p, struct str directory)
{
    char path[PATH_BYTES];
    bool good = str_copy(path, sizeof path, directory);
    for (const struct candidate *c = p->first; good && c && !p->floor; c = c->next) {
        struct stat st;
        bool last;
        int fd;
        if (reach(d->layers[c->layer].fd, path, &fd, &st, &last)) {
            good = !S_ISDIR(st.st_mode) || scan_layer(d, c->layer, fd, path);
            close(fd);
        }
        if (last && path[0]) /* overlayfs knows no opaque root */
            p->floor = c->layer;
    }
    p->state = good ? SCANNED : UNREADABLE;
}

/* From the top down, at least the layers that have the path or hide it, as far as *ret_floor: that one
 * hides it in all below, unless it is 0. */
static const struct candidate *candidates(struct dress *d, const char *path, size_t *ret_floor)
{
    struct place *at = &d->root;
    *ret_floor = 0;
    for (size_t n = 0; path[n] && at->count > FEW_LAYERS;) {
        const size_t end = n + 1 + strcspn(path + n + 1, "/");
        struct place *inner = map_get(&d->places, str_make(path, end));
        if (inner && at->state == UNSCANNED)
            scan(d, at, str_make(path, n));
        if (!inner || at->state != SCANNED)
            break;
        *ret_floor = at->floor ? at->floor : *ret_floor;
        at = inner;
        n = end;
    }
    return at->first;
}

static struct seen look(struct dress *d, const char *path)
{
    struct seen s = {.fd = -1};
    bool last = false;
    size_t floor;
    for (const struct candidate *c = candidates(d, path, &floor); c && !last; c = c->next) {
        const size_t k = c->layer;
        struct stat st;
        int fd;
        if (!reach(d->layers[k].fd, path, &fd, &st, &last))
            continue;
        bool implied = S_ISDIR(st.st_mode) && map_has(&d->implied[k], str_of(path));
        if (implied && s.what == IMPLIED) {
            s.shared = true;
            close(fd);
            continue;
        }
        bool covered = s.what == IMPLIED;
        if (covered && !S_ISDIR(st.st_mode) && !S_ISLNK(st.st_mode)) {
            close(fd); /* a file that a directory replaces */
            break;
        }
        forget(&s);
        s = (struct seen){implied ? IMPLIED : S_ISLNK(st.st_mode) ? LINK : LISTED, k, fd, covered, false};
        last |= !implied;
    }
    return s;
}

/* ---- paths of the whole image ---- */

static void parent_of(const char *path, char ret_parent[PATH_BYTES])
{
    const char *slash = strrchr(path, '/');
    STR_MUST_COPY(ret_parent, PATH_BYTES, str_make(path, slash ? (size_t)(slash - path) : 0));
}

static const char *name_of(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash ? slash + 1 : path;
}

static unsigned depth_of(const char *path)
{
    unsigned n = 0;
    for (; *path; path++)
        n += *path == '/';
    return n;
}

/* Where a path leads when the image's links are followed; what is not there stays as it is. */
static int resolve(struct dress *d, const char *path, char ret_at[PATH_BYTES])
{
    char rest[PATH_BYTES], next[PATH_BYTES], text[PATH_BYTES], part[256];
    unsigned links = 0;
    int rc = str_copy(rest, sizeof rest, str_of(path)) ? 0 : -E_LIMIT;
    for (ret_at[0] = 0; rc == 0 && rest[0];) {
        size_t n = strcspn(rest, "/");
        if (!str_copy(part, sizeof part, str_make(rest, n)))
            return -E_LIMIT;
        memmove(rest, rest + n + (rest[n] == '/'), strlen(rest + n + (rest[n] == '/')) + 1);
        if (!part[0] || cstr_eq(part, "."))
            continue;
        if (cstr_eq(part, "..")) {
            parent_of(ret_at, next);
            memcpy(ret_at, next, PATH_BYTES);
            continue;
        }
        if ((rc = join(next, ret_at, part)) < 0)
            return rc;
        if (depth_of(next) >= RESOLVED_DEPTH)
            return -E_LIMIT;
        struct seen s = look(d, next);
        ssize_t got = s.what == LINK ? readlinkat(s.fd, "", text, sizeof text - 1) : 0;
        forget(&s);
        if (got > 0 && ++links <= LINKS) {
            text[got] = 0;
            if (text[0] == '/')
                ret_at[0] = 0;
            rc = join(next, text, rest);
            memcpy(rest, next, PATH_BYTES);
        } else if (got == 0)
            memcpy(ret_at, next, PATH_BYTES);
        else
            rc = -E_LIMIT;
    }
    return rc;
}

/* ---- the layer on top ---- */

static int copy_xattrs(int fd, int model)
{
    enum { XATTR_BYTES = 64 * 1024 }; /* the kernel's limit, of the names and of a value */
    char path[PATH_FD_TEXT], *names CLEANUP_FREE = mem_alloc(2 * XATTR_BYTES);
    if (!names)
        return -E_NOMEM;
    char *value = names + XATTR_BYTES;
    const ssize_t size = listxattr(path_of_fd(model, path), names, XATTR_BYTES);
    if (size < 0)
        return errno == EOPNOTSUPP ? 0 : -err_from_errno(errno);
    for (const char *name = names; name < names + size; name += strlen(name) + 1) {
        if (!unpack_xattr_wanted(name))
            continue;
        const ssize_t n = getxattr(path, name, value, XATTR_BYTES);
        if (n < 0 || fsetxattr(fd, name, value, (size_t)n, 0) < 0)
            return -err_from_errno(errno);
    }
    return 0;
}

/* model: an O_PATH descriptor of a directory or link, or -1. */
static int like(int fd, int model)
{
    struct stat st;
    if (model < 0)
        return 0;
    if (fstat(model, &st) < 0 || fchown(fd, st.st_uid, st.st_gid) < 0 || fchmod(fd, st.st_mode & 07777) < 0)
        return -err_from_errno(errno);
    const struct timespec times[2] = {st.st_mtim, st.st_mtim};
    if (futimens(fd, times) < 0)
        return -err_from_errno(errno);
    return S_ISDIR(st.st_mode) ? copy_xattrs(fd, model) : 0;
}

/* Opens the directory on top, made when missing, with all above it as the image has them. model: whom
 * the last one looks like; -1: as the image has it, or otherwise. */
static int ensure(struct dress *d, const char *path, int model, int otherwise, int *ret_fd)
{
    char above[PATH_BYTES];
    int parent, rc;
    if (path_open_plain(d->top, path[0] ? path : ".", O_RDONLY | O_DIRECTORY, true, ret_fd) == 0)
        return 0;
    parent_of(path, above);
    if ((rc = ensure(d, above, -1, -1, &parent)) < 0)
        return rc;
    if (mkdirat(parent, name_of(path), 0755) < 0)
        rc = -err_from_errno(errno);
    close(parent);
    if (rc == 0)
        rc = path_open_plain(d->top, path, O_RDONLY | O_DIRECTORY, true, ret_fd);
    if (rc < 0)
        return rc;
    struct seen s = look(d, path);
    d->made++;
    rc = like(*ret_fd, model >= 0 ? model : s.fd >= 0 ? s.fd : otherwise);
    forget(&s);
    if (rc < 0) {
        close(*ret_fd);
        *ret_fd = -1;
    }
    return rc;
}

/* Do layers above this one say something about the path? */
static bool overridden(struct dress *d, size_t layer, const char *path)
{
    size_t floor;
    for (const struct candidate *c = candidates(d, path, &floor); c && c->layer > layer; c = c->next) {
        struct stat st;
        bool last;
        int fd;
        if (reach(d->layers[c->layer].fd, path, &fd, &st, &last)) {
            close(fd);
            return true;
        }
        if (last)
            return true;
    }
    return floor > layer;
}

static int graft(struct dress *d, size_t layer, const char *from, const char *to, unsigned depth);

static int graft_one(struct dress *d, size_t layer, int from_fd, int to_fd, const char *from, const char *to,
                     const char *name, unsigned depth)
{
    char inner[PATH_BYTES], outer[PATH_BYTES];
    struct stat st;
    if (++d->moved > MOVED || join(inner, from, name) < 0 || join(outer, to, name) < 0)
        return -E_LIMIT;
    if (fstatat(from_fd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return -err_from_errno(errno);
    if (S_ISDIR(st.st_mode))
        return graft(d, layer, inner, outer, depth + 1);
    if (overridden(d, layer, outer))
        return 0;
    unlinkat(to_fd, name, 0); /* of a layer further down */
    return linkat(from_fd, name, to_fd, name, 0) < 0 ? -err_from_errno(errno) : 0;
}

/* Brings what a layer has in one directory to another one. */
static int graft(struct dress *d, size_t layer, const char *from, const char *to, unsigned depth)
{
    char place[PATH_BYTES];
    const struct dirent *e;
    int source, target, rc = depth > DEPTH ? -E_LIMIT : resolve(d, to, place);
    if (rc < 0 || (rc = path_open_plain(d->layers[layer].fd, from, O_RDONLY | O_DIRECTORY, true, &source)) < 0)
        return rc;
    bool listed = !map_has(&d->implied[layer], str_of(from));
    rc = ensure(d, place, listed ? source : -1, source, &target);
    if (rc < 0) {
        close(source);
        return rc;
    }
    DIR *list = fdopendir(source);
    while (list && rc == 0 && (e = readdir(list)))
        if (!cstr_eq(e->d_name, ".") && !cstr_eq(e->d_name, ".."))
            rc = graft_one(d, layer, dirfd(list), target, from, place, e->d_name, depth);
    if (list)
        closedir(list);
    else
        close(source);
    close(target);
    return rc;
}

/* A directory that layers imply where a link of a lower one is: the link stays. */
static int follow_link(struct dress *d, const char *path, const struct seen *link)
{
    char above[PATH_BYTES], text[PATH_BYTES], to[PATH_BYTES];
    struct stat st;
    int parent, rc;
    ssize_t n = readlinkat(link->fd, "", text, sizeof text - 1);
    if (n <= 0 || fstat(link->fd, &st) < 0)
        return -E_IO;
    text[n] = 0;
    parent_of(path, above);
    if ((rc = join(to, text[0] == '/' ? "" : above, text)) < 0 || (rc = ensure(d, above, -1, -1, &parent)) < 0)
        return rc;
    if (symlinkat(text, parent, name_of(path)) < 0 ||
        fchownat(parent, name_of(path), st.st_uid, st.st_gid, AT_SYMLINK_NOFOLLOW) < 0)
        rc = -err_from_errno(errno);
    close(parent);
    d->made++;
    for (size_t k = link->layer + 1; rc == 0 && k < d->count; k++) {
        bool last;
        int fd;
        if (!reach(d->layers[k].fd, path, &fd, &st, &last))
            continue;
        close(fd);
        rc = graft(d, k, path, to, 0);
    }
    return rc;
}

/* ---- hard links to lower layers ---- */

/* The directory of a layer that has the path's last part. */
static int open_parent(const struct dress *d, size_t layer, const char *path, int *ret_fd)
{
    char above[PATH_BYTES];
    parent_of(path, above);
    return path_open_plain(d->layers[layer].fd, above[0] ? above : ".", O_PATH | O_DIRECTORY, false, ret_fd);
}

static int resolve_parents(struct dress *d, const char *path, char ret_at[PATH_BYTES])
{
    char above[PATH_BYTES], place[PATH_BYTES];
    parent_of(path, above);
    const int rc = resolve(d, above, place);
    return rc < 0 ? rc : join(ret_at, place, name_of(path));
}

/* Replaces both with where the file is that the path means for the layers below that one. */
static int find_below(const struct dress *d, size_t *layer, char path[PATH_BYTES])
{
    struct dress below = {.layers = d->layers, .implied = d->implied, .root.first = d->root.first};
    char at[PATH_BYTES];
    struct stat st;
    while (below.root.first && below.root.first->layer >= *layer)
        below.root.first = below.root.first->next;
    int rc = resolve_parents(&below, path, at);
    if (rc < 0)
        return rc;
    /* A layer that implies a directory in place of a link has its files under the link's name. */
    struct seen resolved = look(&below, at), written = look(&below, path);
    const bool as_written = written.fd >= 0 && (resolved.fd < 0 || written.layer > resolved.layer);
    const struct seen *s = as_written ? &written : &resolved;
    rc = s->fd >= 0 && fstat(s->fd, &st) == 0 && !S_ISDIR(st.st_mode) ? 0 : -E_NOT_FOUND;
    *layer = s->layer;
    if (!as_written)
        memcpy(path, at, PATH_BYTES);
    forget(&resolved);
    forget(&written);
    return rc;
}

/* Follows links to lower layers, which may lead to further ones. *ret_fd is the file's directory. */
static int find_file(struct dress *d, size_t layer, char path[PATH_BYTES], int *ret_fd)
{
    for (;;) {
        int rc = ++d->moved > MOVED ? -E_LIMIT : find_below(d, &layer, path);
        if (rc < 0 || (rc = open_parent(d, layer, path, ret_fd)) < 0 ||
            !unpack_read_lower_link(*ret_fd, name_of(path), path))
            return rc;
        path_close(ret_fd);
        *ret_fd = -1;
    }
}

/* Upper layers must have had their turn. */
static int link_one(struct dress *d, size_t layer, const char *path)
{
    CLEANUP_FD int own_fd = -1, from_fd = -1, to_fd = -1;
    char target[PATH_BYTES], from[PATH_BYTES], to[PATH_BYTES], above[PATH_BYTES];
    struct stat own, on_top;
    if (open_parent(d, layer, path, &own_fd) < 0 || !unpack_read_lower_link(own_fd, name_of(path), target))
        return 0; /* a later entry has replaced it */
    memcpy(from, target, sizeof from);
    int rc = find_file(d, layer, from, &from_fd);
    if (rc == 0 && (overridden(d, layer, path) || ((rc = resolve_parents(d, path, to)) == 0 && overridden(d, layer, to))))
        return 0;
    if (rc == 0) {
        parent_of(to, above);
        rc = ensure(d, above, -1, -1, &to_fd);
    }
    if (rc == 0 && fstatat(to_fd, name_of(to), &on_top, AT_SYMLINK_NOFOLLOW) == 0) {
        if (fstatat(own_fd, name_of(path), &own, AT_SYMLINK_NOFOLLOW) == 0 && own.st_ino != on_top.st_ino)
            return 0; /* of an upper layer */
        unlinkat(to_fd, name_of(to), 0);
    }
    if (rc == 0 && linkat(from_fd, name_of(from), to_fd, name_of(to), 0) < 0)
        rc = -err_from_errno(errno);
    d->made++;
    if (rc < 0)
        return err_set(d->err, E_SYNTAX, "layer %zu: \"%.200s\": cannot link to \"%.200s\": %s", layer + 1, path, target,
                       rc == -E_NOT_FOUND ? "neither this layer nor those below it have such a file" : err_text(rc));
    return 0;
}

static bool is_lower_link(struct str listed)
{
    return str_ends(listed, STR("/"));
}

static int link_all(struct dress *d)
{
    char text[PATH_BYTES];
    int rc = 0;
    for (size_t k = d->count; rc == 0 && k-- > 0;)
        for (struct str rest = d->layers[k].implied, path; rc == 0 && str_split(&rest, '\0', &path);)
            if (is_lower_link(path) && str_copy(text, sizeof text, str_make(path.p, path.n - 1)))
                rc = link_one(d, k, text);
    return rc;
}

/* ---- all ---- */

static int dress_one(struct dress *d, const char *path)
{
    char above[PATH_BYTES];
    struct stat st;
    int fd, rc = 0;
    if (strlen(path) >= PATH_BYTES)
        return -E_LIMIT;
    struct place *p = map_get(&d->places, str_of(path));
    if (p->dressed) /* for all layers that imply it */
        return 0;
    p->dressed = true;
    parent_of(path, above);
    if (map_has(&d->alone, str_of(above)) || depth_of(path) > DEPTH)
        return map_set(&d->alone, str_of(path), d, NULL);
    struct seen s = look(d, path);
    if (s.what == IMPLIED && !s.shared)
        rc = map_set(&d->alone, str_of(path), d, NULL);
    if (rc == 0 && s.covered && s.what == LISTED && (rc = ensure(d, path, -1, -1, &fd)) == 0)
        close(fd);
    if (rc == 0 && s.covered && s.what == LINK && fstatat(d->top, path, &st, AT_SYMLINK_NOFOLLOW) < 0)
        rc = follow_link(d, path, &s);
    forget(&s);
    return rc < 0 ? err_set(d->err, -rc, "directory \"%.200s\": %s", path, err_text(rc)) : 0;
}

static int add_places(struct dress *d, struct str path)
{
    int rc = 0;
    while (rc == 0 && path.n && !map_has(&d->places, path)) {
        struct place *p = arena_zalloc(&d->memory, sizeof *p);
        rc = p ? map_set(&d->places, path, p, NULL) : -E_NOMEM;
        while (path.n && path.p[--path.n] != '/')
            ;
    }
    return rc;
}

static int index_implied(struct dress *d)
{
    int rc = 0;
    for (size_t k = d->count; rc == 0 && k-- > 0;) {
        rc = add_candidate(d, &d->root, k) ? 0 : -E_NOMEM;
        struct str rest = d->layers[k].implied, path;
        while (rc == 0 && str_split(&rest, '\0', &path))
            if (path.n && path.n < PATH_BYTES && !is_lower_link(path) && (rc = add_places(d, path)) == 0)
                rc = map_set(&d->implied[k], path, d, NULL);
    }
    return rc;
}

int image_dress(const struct dress_layer *layers, size_t count, int top_fd, bool *ret_needed, struct err *err)
{
    struct dress d = {.layers = layers, .count = count, .top = top_fd, .err = err};
    arena_init(&d.memory, INDEX_BYTES);
    d.implied = mem_calloc(count + 1, sizeof *d.implied);
    int rc = d.implied ? index_implied(&d) : -E_NOMEM;
    if (rc < 0)
        err_set(err, -rc, "out of memory");
    for (size_t k = 1; rc == 0 && k < count; k++) { /* the lowest has nothing below it */
        struct str rest = layers[k].implied, path;
        char text[PATH_BYTES];
        while (rc == 0 && str_split(&rest, '\0', &path))
            if (path.n && !is_lower_link(path) && str_copy(text, sizeof text, path))
                rc = dress_one(&d, text);
    }
    if (rc == 0)
        rc = link_all(&d);
    for (size_t k = 0; d.implied && k < count; k++)
        map_done(&d.implied[k], NULL);
    mem_free(d.implied);
    map_done(&d.alone, NULL);
    map_done(&d.places, NULL);
    arena_done(&d.memory);
    if (rc == 0)
        *ret_needed = d.made > 0;
    return rc;
}
