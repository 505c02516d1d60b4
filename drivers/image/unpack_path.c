/* Names of a layer as places in its directory. */
#include <errno.h>
#include <fcntl.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "drivers/image/unpack_int.h"
#include "kernel-glue/abi/path.h"

int unpack_clean(const char *path, char ret_clean[UNPACK_PATH_BYTES], struct err *err)
{
    struct str rest = str_of(path), part;
    size_t n = 0;
    while (str_split(&rest, '/', &part)) {
        if (part.n == 0 || str_is(part, "."))
            continue;
        if (str_is(part, "..")) {
            if (n == 0)
                return err_set(err, E_SYNTAX, "path \"%.200s\" escapes the layer", path);
            while (n > 0 && ret_clean[--n] != '/')
                ;
            continue;
        }
        if (part.n > 255 || n + part.n + 2 > UNPACK_PATH_BYTES)
            return err_set(err, E_LIMIT, "path \"%.100s...\" is too long", path);
        if (n)
            ret_clean[n++] = '/';
        memcpy(ret_clean + n, part.p, part.n);
        n += part.n;
    }
    ret_clean[n] = 0;
    return 0;
}

int unpack_locate(const struct unpack *u, const char *path, char ret_clean[UNPACK_PATH_BYTES], struct err *err)
{
    const char *rest = ret_clean;
    unsigned dropped = 0;
    const int rc = unpack_clean(path, ret_clean, err);
    if (rc < 0)
        return rc;
    for (; dropped < u->o->strip && rest[0]; dropped++) {
        rest += strcspn(rest, "/");
        rest += rest[0] == '/';
    }
    memmove(ret_clean, rest, strlen(rest) + 1);
    return dropped < u->o->strip;
}

int unpack_open(struct unpack *u, const char *clean, int flags, int *ret_fd)
{
    if (u->o->volume)
        return path_open_plain(u->o->root_fd, clean[0] ? clean : ".", flags, true, ret_fd);
    return path_open_in(u->o->root_fd, clean[0] ? clean : ".", flags | O_CLOEXEC, 0, ret_fd);
}

bool unpack_is_whiteout(const struct stat *st)
{
    return S_ISCHR(st->st_mode) && st->st_rdev == makedev(0, 0);
}

int unpack_set_opaque(int dir_fd, struct err *err)
{
    if (fsetxattr(dir_fd, "user.overlay.opaque", "y", 1, 0) < 0)
        return err_set_errno(err, "cannot mark a directory as opaque");
    return 0;
}

/* One missing part of a parent. A whiteout in its place hides the lower layers' directory. */
static int make_part(int dir_fd, const char *name, struct err *err)
{
    struct stat st;
    bool hidden = fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0 && unpack_is_whiteout(&st);
    if (hidden && unlinkat(dir_fd, name, 0) < 0)
        return err_set_errno(err, "cannot replace a whiteout");
    if (mkdirat(dir_fd, name, 0755) < 0)
        return err_set_errno(err, "cannot create the parent directory \"%s\"", name);
    if (!hidden)
        return 0;
    int fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return err_set_errno(err, "cannot open the directory \"%s\"", name);
    int rc = unpack_set_opaque(fd, err);
    close(fd);
    return rc;
}

/* The length of the link's target; 0: no link is there. */
static size_t read_link(struct unpack *u, const char *clean, char ret_target[UNPACK_PATH_BYTES])
{
    int fd;
    if (unpack_open(u, clean, O_PATH | O_NOFOLLOW, &fd) < 0)
        return 0;
    ssize_t n = readlinkat(fd, "", ret_target, UNPACK_PATH_BYTES);
    close(fd);
    return n > 0 ? (size_t)n : 0;
}

/* Where a path leads when this layer's links are followed, also to what only a lower layer has. */
static int follow_links(struct unpack *u, const char *clean, char ret_at[UNPACK_PATH_BYTES], struct err *err)
{
    enum { LINKS_MAX = 40 };
    char text[UNPACK_PATH_BYTES], target[UNPACK_PATH_BYTES];
    struct str rest = str_of(clean), part;
    size_t n = 0, links = 0;
    ret_at[0] = 0;
    while (str_split(&rest, '/', &part)) {
        const size_t before = n;
        if (str_is(part, "..")) {
            while (n > 0 && ret_at[--n] != '/')
                ;
        } else if (part.n && !str_is(part, ".")) {
            if (part.n > 255 || n + part.n + 2 > UNPACK_PATH_BYTES)
                return err_set(err, E_LIMIT, "its path is too long");
            if (n)
                ret_at[n++] = '/';
            STR_MUST_COPY(ret_at + n, UNPACK_PATH_BYTES - n, part);
            n += part.n;
        }
        ret_at[n] = 0;
        size_t size = n > before ? read_link(u, ret_at, target) : 0;
        if (!size)
            continue;
        if (++links > LINKS_MAX || size + rest.n + 2 > sizeof text)
            return err_set(err, E_LIMIT, "its path has too many symbolic links");
        if (rest.n)
            memmove(text + size + 1, rest.p, rest.n);
        memcpy(text, target, size);
        text[size] = '/';
        rest = str_make(text, size + 1 + rest.n);
        n = target[0] == '/' ? 0 : before;
        ret_at[n] = 0;
    }
    return 0;
}

int unpack_follow_parents(struct unpack *u, const char *clean, char ret_at[UNPACK_PATH_BYTES], struct err *err)
{
    char above[UNPACK_PATH_BYTES];
    const char *slash = strrchr(clean, '/');
    STR_MUST_COPY(above, sizeof above, str_make(clean, slash ? (size_t)(slash - clean) : 0));
    const int rc = follow_links(u, above, ret_at, err);
    if (rc == 0 && !str_append(ret_at, UNPACK_PATH_BYTES, "%s%s", ret_at[0] ? "/" : "", slash ? slash + 1 : clean))
        return err_set(err, E_LIMIT, "its path is too long");
    return rc;
}

bool unpack_read_lower_link(int dir_fd, const char *name, char ret_target[UNPACK_PATH_BYTES])
{
    char text[UNPACK_PATH_BYTES];
    const ssize_t n = readlinkat(dir_fd, name, text, sizeof text), skip = sizeof UNPACK_LOWER_LINK - 1;
    return n > skip && memcmp(text, UNPACK_LOWER_LINK, (size_t)skip) == 0 &&
           str_copy(ret_target, UNPACK_PATH_BYTES, str_make(text + skip, (size_t)(n - skip)));
}

static int make_parents(struct unpack *u, const char *clean, struct err *err)
{
    char prefix[UNPACK_PATH_BYTES] = "";
    size_t n = 0;
    for (;;) {
        const char *slash = strchr(clean + n, '/');
        size_t end = slash ? (size_t)(slash - clean) : strlen(clean);
        char name[256];
        int fd, dir_fd;
        if (!str_copy(name, sizeof name, str_make(clean + n, end - n)))
            return err_set(err, E_LIMIT, "a part of its path is too long");
        int rc = unpack_open(u, prefix, O_RDONLY | O_DIRECTORY, &dir_fd);
        if (rc < 0)
            return err_set(err, -rc, "a component of its path is not a directory: \"%s\"", prefix);
        STR_MUST_COPY(prefix, sizeof prefix, str_make(clean, end));
        rc = unpack_open(u, prefix, O_RDONLY | O_DIRECTORY, &fd);
        bool had = rc == 0;
        if (had)
            close(fd);
        else
            rc = make_part(dir_fd, name, err);
        if (rc == 0 && !had && map_set(&u->implied, str_of(prefix), u, NULL) < 0)
            rc = err_set(err, E_NOMEM, "out of memory");
        close(dir_fd);
        if (rc < 0 || !slash)
            return rc;
        n = end + 1;
    }
}

/* The directory above keeps its time. */
static int make_volume_part(const struct unpack *u, int dir_fd, const char *name)
{
    struct stat above;
    if (fstat(dir_fd, &above) < 0 || mkdirat(dir_fd, name, 0755) < 0)
        return errno == EEXIST ? 0 : -err_from_errno(errno);
    if (fchownat(dir_fd, name, u->entry->uid, u->entry->gid, AT_SYMLINK_NOFOLLOW) < 0 || fchmodat(dir_fd, name, 0755, 0) < 0)
        return -err_from_errno(errno);
    futimens(dir_fd, (struct timespec[]){above.st_mtim, above.st_mtim});
    return 0;
}

/* Opens parent_path as parent_fd, and creates what is missing. It follows no link. */
static int make_volume_parents(struct unpack *u)
{
    int rc = unpack_open(u, "", O_RDONLY | O_DIRECTORY, &u->parent_fd);
    for (struct str rest = str_of(u->parent_path), part; rc == 0 && str_split(&rest, '/', &part);) {
        CLEANUP_FD const int dir_fd = u->parent_fd;
        char name[256];
        STR_MUST_COPY(name, sizeof name, part);
        if ((rc = make_volume_part(u, dir_fd, name)) == 0)
            rc = path_open_plain(dir_fd, name, O_RDONLY | O_DIRECTORY, true, &u->parent_fd);
    }
    return rc;
}

void unpack_forget_parent(struct unpack *u)
{
    if (u->parent_fd >= 0 && u->o->volume)
        futimens(u->parent_fd, (struct timespec[]){u->parent_time, u->parent_time});
    if (u->parent_fd >= 0)
        close(u->parent_fd);
    u->parent_fd = -1;
}

int unpack_parent(struct unpack *u, const char *clean, int *ret_fd, const char **ret_name, struct err *err)
{
    const char *slash = strrchr(clean, '/');
    size_t n = slash ? (size_t)(slash - clean) : 0;
    *ret_name = slash ? slash + 1 : clean;
    if (u->parent_fd >= 0 && strlen(u->parent_path) == n && memcmp(u->parent_path, clean, n) == 0) {
        *ret_fd = u->parent_fd;
        return 0;
    }
    unpack_forget_parent(u);
    STR_MUST_COPY(u->parent_path, sizeof u->parent_path, str_make(clean, n));
    int rc = unpack_open(u, u->parent_path, O_RDONLY | O_DIRECTORY, &u->parent_fd);
    struct stat st;
    if (rc == -E_NOT_FOUND && u->o->volume)
        rc = make_volume_parents(u);
    if (rc == 0 && u->o->volume && fstat(u->parent_fd, &st) == 0)
        u->parent_time = st.st_mtim;
    if (rc < 0 && !u->o->volume) {
        u->parent_fd = -1;
        char place[UNPACK_PATH_BYTES];
        if ((rc = follow_links(u, u->parent_path, place, err)) < 0 || (rc = make_parents(u, place, err)) < 0)
            return rc;
        rc = unpack_open(u, place, O_RDONLY | O_DIRECTORY, &u->parent_fd);
    }
    if (rc < 0) {
        u->parent_fd = -1;
        return err_set(err, -rc, "cannot open the directory \"%.200s\": %s", u->parent_path, err_text(rc));
    }
    *ret_fd = u->parent_fd;
    return 0;
}
