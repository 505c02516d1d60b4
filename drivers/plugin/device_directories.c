/* See device_directories.h. */
#include "drivers/plugin/device_directories.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "kernel-glue/abi/path.h"
#include "lib/base/field.h"
#include "lib/codec/json.h"
#include "lib/port/file.h"

enum { LISTING_BYTES = 16 * 1024 * 1024, ARENA_BYTES = 4 * LISTING_BYTES, MAX_DEPTH = 32 };

struct listing {
    struct arena *arena;
    const char *top;
    struct json *devices;
    struct err *err;
};

static bool is_left_out(const char *name, bool directory)
{
    static const char *const directories[] = {"pts",  "shm",         "fd",   "mqueue",
                                              ".lxc", ".lxd-mounts", ".udev"};
    for (size_t i = 0; directory && i < sizeof directories / sizeof directories[0]; i++)
        if (cstr_eq(name, directories[i]))
            return true;
    return !directory && cstr_eq(name, "console");
}

static void add_device(struct listing *l, const char *path, const struct stat *st)
{
    struct arena *a = l->arena;
    struct json *d = json_append(a, l->devices, json_new(a, JSON_OBJECT));
    json_set_cstr(a, d, "path", path);
    json_set_cstr(a, d, "type", S_ISCHR(st->st_mode) ? "c" : "b");
    json_set_i64(a, d, "major", major(st->st_rdev));
    json_set_i64(a, d, "minor", minor(st->st_rdev));
    json_set_i64(a, d, "fileMode", st->st_mode & 0777);
    json_set_i64(a, d, "hostUid", st->st_uid);
    json_set_i64(a, d, "hostGid", st->st_gid);
}

/* Closes fd. prefix: the way from the top, empty or with a final slash. */
static int walk(struct listing *l, int fd, const char *prefix, int depth)
{
    DIR *list = depth <= MAX_DEPTH ? fdopendir(fd) : NULL;
    int rc = 0;
    if (!list) {
        close(fd);
        return err_set(l->err, E_IO, "%s/%s cannot be read, or is more than %d levels deep", l->top,
                       prefix, MAX_DEPTH);
    }
    for (const char *name; rc == 0 && (name = path_next_name(list));) {
        struct stat st;
        int child;
        if (path_stat_cached(fd, name, &st) < 0 || is_left_out(name, S_ISDIR(st.st_mode)))
            continue; /* a device may be unplugged meanwhile */
        const char *path =
            arena_printf(l->arena, "%s%s%s", prefix, name, S_ISDIR(st.st_mode) ? "/" : "");
        if (!path)
            rc = err_set(l->err, E_TOO_LARGE, "%s has too many files", l->top);
        else if (S_ISDIR(st.st_mode) &&
                 path_open_plain(fd, name, O_RDONLY | O_DIRECTORY, false, &child) == 0)
            rc = walk(l, child, path, depth + 1);
        else if (S_ISDIR(st.st_mode) && errno != ENOENT)
            rc = err_set_errno(l->err, "%s/%s", l->top, path);
        else if ((S_ISCHR(st.st_mode) || S_ISBLK(st.st_mode)) &&
                 fstatat(fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0)
            add_device(l, path, &st);
    }
    closedir(list);
    return rc;
}

/* A path that is missing or is no directory is left to the caller, as a single device. */
static int list_one(int root, struct str path, struct buf *out, struct err *err)
{
    struct arena a CLEANUP_ARENA = {0};
    struct buf text CLEANUP_BUF = {0};
    int fd, rc = 0;
    arena_init(&a, ARENA_BYTES);
    buf_init(&text, LISTING_BYTES);
    struct listing l = {&a, arena_strndup(&a, path.p, path.n), json_new(&a, JSON_ARRAY), err};
    if (!a.failed && path_open_in(root, l.top, O_RDONLY | O_DIRECTORY, 0, &fd) == 0 &&
        (rc = walk(&l, fd, "", 0)) == 0)
        json_write(&text, l.devices);
    field_put(out, 1, buf_str(&text));
    if (rc == 0 && (a.failed || text.failed || out->failed))
        return err_set(err, E_TOO_LARGE, STR_FMT " has too many devices", STR_ARG(path));
    return rc;
}

int device_directories_list(struct str paths, int *ret_fd, struct err *err)
{
    struct buf out CLEANUP_BUF = {0};
    CLEANUP_FD int root = open("/", O_PATH | O_DIRECTORY | O_CLOEXEC);
    struct str path;
    uint8_t tag;
    int rc = root < 0 ? err_set_errno(err, "/") : 0;
    buf_init(&out, LISTING_BYTES);
    for (size_t at = 0; rc == 0 && field_next(paths, &at, &tag, &path) > 0;)
        rc = list_one(root, path, &out, err);
    return rc < 0 ? rc : file_memory("devices", buf_str(&out), ret_fd, err);
}
