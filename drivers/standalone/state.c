/* Container state that persists between commands. See lib/port/standalone.h. */
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "drivers/file/replace.h"
#include "drivers/runtime/cgroup.h"
#include "drivers/standalone/standalone_int.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "lib/port/file.h"

enum { PROCESS_TEXT = 48, READ_BYTES = 32 * 1024, STAT_START_FIELD = 22 };

int standalone_read_fd(struct arena *a, int fd, struct str *ret_text, struct err *err)
{
    struct buf text CLEANUP_BUF;
    char *room;
    ssize_t n = 0;
    buf_init(&text, PREPARE_PLAN_BYTES + 2 * READ_BYTES);
    while ((room = buf_reserve(&text, READ_BYTES)) && (n = read(fd, room, READ_BYTES)) > 0)
        buf_commit(&text, (size_t)n);
    if (n < 0)
        return err_set_errno(err, "read");
    if (text.failed || buf_len(&text) > PREPARE_PLAN_BYTES)
        return err_set(err, E_TOO_LARGE, "is larger than %d bytes", PREPARE_PLAN_BYTES);
    *ret_text = arena_str(a, buf_str(&text));
    return a->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

int standalone_read(struct arena *a, int at_fd, const char *path, struct str *ret_text,
                    struct err *err)
{
    int fd = cstr_eq(path, "-") ? dup(0) : openat(at_fd, path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return err_set_errno(err, "open %s", path);
    int rc = standalone_read_fd(a, fd, ret_text, err);
    close(fd);
    return rc < 0 ? err_wrap(err, rc, "%s", path) : 0;
}

static bool is_id(const char *id)
{
    for (const char *p = id; *p; p++)
        if (!isalnum((unsigned char)*p) && !strchr("_+-.", *p))
            return false;
    return id[0] && strlen(id) <= NAME_MAX && !cstr_eq(id, ".") && !cstr_eq(id, "..");
}

static int begin(struct standalone *c, struct err *err)
{
    c->root_dir = c->dir = c->pidfd = c->cgroup_root = c->cgroup_dir = c->notify = -1;
    c->bundle = c->rootfs = c->cgroup = c->state = "";
    if (!is_id(c->id))
        return err_set(
            err, E_INVALID,
            "invalid container ID format: \"%s\" must be 1 to %d letters, digits and _+-.", c->id,
            NAME_MAX);
    c->root_dir = open(c->root, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return c->root_dir < 0 ? err_set_errno(err, "%s", c->root) : 0;
}

int standalone_claim(struct standalone *c, struct err *err)
{
    int rc = begin(c, err);
    if (rc == -E_NOT_FOUND)
        rc = file_make_dir(FILE_HERE, c->root, 0700, (uid_t)-1, &c->root_dir, err);
    if (rc < 0)
        return rc;
    if (mkdirat(c->root_dir, c->id, 0700) < 0)
        return errno == EEXIST
                   ? err_set(err, E_EXISTS, "container with given ID already exists: %s", c->id)
                   : err_set_errno(err, "%s/%s", c->root, c->id);
    if ((rc = file_open_dir(c->root_dir, c->id, &c->dir, err)) == 0 && flock(c->dir, LOCK_EX) < 0)
        rc = err_set_errno(err, "lock %s/%s", c->root, c->id);
    return rc;
}

int standalone_record(struct standalone *c, struct str config, struct err *err)
{
    struct buf text CLEANUP_BUF;
    struct json *j = json_new(c->a, JSON_OBJECT);
    buf_init(&text, PREPARE_PLAN_BYTES);
    json_set_cstr(c->a, j, "bundle", c->bundle);
    json_set_cstr(c->a, j, "rootfs", c->rootfs);
    json_set_cstr(c->a, j, "state", c->state);
    json_set_cstr(c->a, j, "cgroup", c->cgroup);
    json_set_bool(c->a, j, "ownCgroup", c->own_cgroup);
    json_set_bool(c->a, j, "chrooted", c->chrooted);
    struct stat group;
    if (fstat(c->cgroup_dir, &group) == 0)
        json_set_i64(c->a, j, "cgroupId", (int64_t)group.st_ino);
    json_set_i64(c->a, j, "created", c->created_us);
    json_write(&text, j);
    if (text.failed || c->a->failed)
        return err_set(err, E_TOO_LARGE, "the annotations are too large");
    int rc = file_write_unsynced(c->dir, "config.json", config, 0644, err);
    return rc < 0 ? rc : file_write_unsynced(c->dir, "container.json", buf_str(&text), 0644, err);
}

/* "pid start-time", which no later process has. */
static bool identify(int pid, char ret_text[PROCESS_TEXT])
{
    char text[1024];
    size_t n;
    snprintf(ret_text, PROCESS_TEXT, "/proc/%d/stat", pid);
    if (file_read(FILE_HERE, ret_text, text, sizeof text, &n, NULL) < 0)
        return false;
    struct str rest = str_of(strrchr(text, ')')), field = {0}; /* the name may hold any sign */
    for (int i = 2; i <= STAT_START_FIELD; i++)
        if (!str_split(&rest, ' ', &field))
            return false;
    STR_MUST_FORMAT(ret_text, PROCESS_TEXT, "%d " STR_FMT, pid, STR_ARG(field));
    return true;
}

int standalone_record_pid(struct standalone *c, int pid, struct err *err)
{
    char text[PROCESS_TEXT];
    c->pid = pid;
    if (process_pidfd(pid, &c->pidfd) < 0 || !identify(pid, text) ||
        symlinkat(text, c->dir, "process") < 0)
        return err_set_errno(err, "record process %d", pid);
    return 0;
}

static void find_process(struct standalone *c)
{
    char then[PROCESS_TEXT] = "", now[PROCESS_TEXT];
    struct pollfd end = {.events = POLLIN};
    int pid = readlinkat(c->dir, "process", then, sizeof then - 1) > 0 ? atoi(then) : 0;
    if (pid <= 0 || process_pidfd(pid, &end.fd) < 0)
        return;
    if (identify(pid, now) && cstr_eq(then, now) && poll(&end, 1, 0) == 0) {
        c->pid = pid;
        c->pidfd = end.fd;
    } else
        close(end.fd);
}

/* A later group of the same name is somebody else's. */
static int find_group(struct standalone *c, int64_t id, struct err *err)
{
    struct stat st;
    int fd, rc = cgroup_root_open(&c->cgroup_root, err);
    if (rc < 0 || path_open_in(c->cgroup_root, c->cgroup, O_RDONLY | O_DIRECTORY, 0, &fd) < 0)
        return rc;
    if (fstat(fd, &st) == 0 && (int64_t)st.st_ino == id)
        c->cgroup_dir = fd;
    else
        close(fd);
    return 0;
}

static int read_record(struct standalone *c, struct err *err)
{
    struct str text;
    struct json *j;
    int rc = standalone_read(c->a, c->dir, "container.json", &text, err);
    if (rc == -E_NOT_FOUND && (file_exists(c->dir, "state.json") || file_exists(c->dir, "status")))
        return err_set(err, E_CONFLICT,
                       "container %s was created by another runtime: use that runtime to manage it",
                       c->id);
    if (rc == -E_NOT_FOUND) /* its creation did not get so far */
        return 0;
    if (rc < 0 || (rc = json_parse(c->a, text, NULL, &j, err)) < 0)
        return err_wrap(err, rc, "%s/%s is corrupt; remove it", c->root, c->id);
    c->bundle = json_path_cstr(j, "bundle");
    c->rootfs = json_path_cstr(j, "rootfs");
    c->state = json_path_cstr(j, "state");
    c->cgroup = json_path_cstr(j, "cgroup");
    c->own_cgroup = json_path_bool(j, "ownCgroup", false);
    c->chrooted = json_path_bool(j, "chrooted", false);
    c->created_us = json_path_i64(j, "created", 0);
    return c->cgroup[0] ? find_group(c, json_path_i64(j, "cgroupId", 0), err) : 0;
}

int standalone_open(struct standalone *c, struct err *err)
{
    struct stat st;
    int rc = begin(c, err);
    if (rc == 0)
        rc = file_open_dir(c->root_dir, c->id, &c->dir, err);
    if (rc < 0)
        return rc == -E_NOT_FOUND ? err_set(err, -rc, "container does not exist: %s", c->id) : rc;
    bool creating = flock(c->dir, LOCK_SH | LOCK_NB) < 0;
    flock(c->dir, LOCK_UN);
    if ((rc = read_record(c, err)) < 0)
        return rc;
    c->owner = fstat(c->dir, &st) == 0 ? st.st_uid : 0;
    find_process(c);
    if (creating || !c->pid)
        c->status = creating ? STANDALONE_CREATING : STANDALONE_STOPPED;
    else if (cgroup_read(c->cgroup_dir, "cgroup.freeze", NULL) == 1)
        c->status = STANDALONE_PAUSED;
    else
        c->status = file_exists(c->dir, "gate") ? STANDALONE_CREATED : STANDALONE_RUNNING;
    return 0;
}

void standalone_close(struct standalone *c)
{
    int fds[] = {c->root_dir, c->dir, c->pidfd, c->cgroup_root, c->cgroup_dir};
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++)
        if (fds[i] >= 0)
            close(fds[i]);
}

const char *standalone_status_name(enum standalone_status status)
{
    static const char *const names[] = {[STANDALONE_CREATING] = "creating",
                                        [STANDALONE_CREATED] = "created",
                                        [STANDALONE_RUNNING] = "running",
                                        [STANDALONE_PAUSED] = "paused",
                                        [STANDALONE_STOPPED] = "stopped"};
    return names[status];
}

static int by_text(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

int standalone_list(struct arena *a, const char *root, const char *const **ret_ids, struct err *err)
{
    struct json *found = json_new(a, JSON_ARRAY);
    DIR *d = opendir(root);
    if (!d && errno != ENOENT)
        return err_set_errno(err, "%s", root);
    for (const struct dirent *e; d && (e = readdir(d));)
        if (e->d_type != DT_REG && is_id(e->d_name))
            json_append(a, found, json_new_cstr(a, e->d_name));
    if (d)
        closedir(d);
    const char **ids = arena_zalloc(a, (json_count(found) + 1) * sizeof *ids);
    size_t n = 0;
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    for (const struct json *j = json_first(found); j; j = j->next)
        ids[n++] = json_cstr(j);
    qsort(ids, n, sizeof *ids, by_text);
    *ret_ids = ids;
    return 0;
}
