/*
 * The sources of a container's mounts that lie on users' paths: the node's directories and devices,
 * and subPaths. A worker opens them when the container is created, so that one that is missing or
 * hangs makes the container wait instead of fail. The start uses these descriptors without any call
 * to their file systems. See lib/port/runtime.h for the spelling of sources.
 */
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <sys/mman.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "drivers/runtime/engine_int.h"
#include "drivers/volume/encryption.h"
#include "drivers/volume/existing_disk_path.h"
#include "drivers/volume/links.h"
#include "drivers/volume/resolve.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"

/* An open descriptor keeps a volume from being unmounted. A later start opens them again. */
enum { HOLD_MS = 5 * 1000 };

struct source_status {
    uint32_t mode, uid, gid;
    uint64_t device;
};

struct mount_sources {
    struct loop_timer expiry;
    struct map by_source;
    size_t count;
    struct open_source {
        char *source;
        int fd;
        struct source_status status;
    } at[];
};

struct opening {
    struct engine *e;
    char id[ENGINE_UID_BYTES];
    const struct container_spec *spec; /* valid only in the worker */
    struct mount_sources *sources;
    struct source_status *statuses; /* one for each source, in memory that the worker shares */
    size_t statuses_bytes;
    runtime_done_fn *done;
    void *ctx;
};

static const char *after(const char *source, const char *prefix)
{
    return str_starts(str_of(source), str_of(prefix)) ? source + strlen(prefix) : NULL;
}

static bool is_on_users_path(const char *source)
{
    return after(source, "host:") || after(source, "existing:") || after(source, "device:") ||
           after(source, "files:") || (after(source, "volume:") && strchr(source, '/'));
}

bool mount_sources_need_worker(const struct container_spec *s)
{
    for (size_t i = 0; i < s->mount_count; i++)
        if (is_on_users_path(s->mounts[i].source))
            return true;
    return prepare_has_nested_mount_points(s);
}

/* ---- in the worker ---- */

/* A directory in its place would keep the device from appearing when it is plugged in, or when its
 * driver is enabled. */
static bool names_a_device(const char *path)
{
    static const char *const patterns[] = {
        "/dev/tty*",        "/dev/serial/*/?*",  "/dev/disk/*/?*",    "/dev/dri/?*",
        "/dev/accel/?*",    "/dev/snd/?*",       "/dev/input/event*", "/dev/video[0-9]*",
        "/dev/media[0-9]*", "/dev/rfcomm[0-9]*", "/dev/uinput",       "/dev/ppp"};
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++)
        if (fnmatch(patterns[i], path, FNM_PATHNAME) == 0)
            return true;
    return false;
}

/* A call that is stuck on a mount inside a volume must not hold the volume's other users. So the
 * root is checked under its own name, and the rest under the whole path. */
static int open_sub_path(int root_fd, const char *root, const char *sub, struct worker_output *out,
                         int *ret_fd)
{
    char path[2 * PATH_MAX];
    struct err why = {0};
    struct stat st;
    if (fstat(root_fd, &st) < 0)
        return err_set_errno(&out->err, "mount source %s", root);
    if (!str_format(path, sizeof path, "%s/%s", root, sub))
        return err_set(&out->err, E_LIMIT, "the subPath is too long: %s", sub);
    const int rc = worker_enter(out, path);
    if (rc == 0 && resolve_sub_path(root_fd, sub, ret_fd, &why) < 0)
        return err_set(&out->err, E_FORBIDDEN, "failed to prepare subPath \"%s\" of %s: %s", sub,
                       root, why.text);
    return rc;
}

/* "<path>" or "<path>//<subPath>". */
static int open_on_node(const char *what, bool create, struct worker_output *out, int *ret_fd)
{
    CLEANUP_FD int root_fd = -1;
    char path[PATH_MAX];
    const char *sub = what[0] ? strstr(what + 1, "//") : NULL;
    if (what[0] != '/' ||
        !str_copy(path, sizeof path, sub ? str_make(what, (size_t)(sub - what)) : str_of(what)))
        return err_set(&out->err, E_BAD_REQUEST, "mount source %.300s: not absolute, or too long",
                       what);
    int rc = worker_enter(out, path);
    if (rc < 0 || (rc = existing_disk_path_check(path, -1, &out->err)) < 0)
        return rc;
    rc = resolve_host_path(path, create && !names_a_device(path), sub ? &root_fd : ret_fd,
                           &out->err);
    if (rc < 0)
        return err_wrap(&out->err, rc, "mount source");
    const int fd = sub ? root_fd : *ret_fd;
    if ((rc = existing_disk_path_check(path, fd, &out->err)) < 0 ||
        (rc = volume_encryption_check_unlocked(fd, path, &out->err)) < 0)
        return rc;
    return sub ? open_sub_path(root_fd, path, sub + 2, out, ret_fd) : 0;
}

/* "<volume>/<subPath>". In a volume of files, the visible path may be a directory of links that
 * lead out of it. */
static int open_in_volume(const struct sandbox *p, const char *what, bool of_files,
                          struct worker_output *out, int *ret_fd)
{
    CLEANUP_FD int root_fd = -1;
    char name[ENGINE_UID_BYTES], path[PATH_MAX];
    struct str sub = str_of(what), first;
    if (!str_split(&sub, '/', &first) || !sub.n || !str_copy(name, sizeof name, first))
        return err_set(&out->err, E_BAD_REQUEST, "mount source %.300s: bad name", what);
    pod_volumes_path(p, name, path);
    int rc = worker_enter(out, path);
    if (rc < 0 || (rc = pod_volumes_open(p, name, &root_fd, &out->err)) < 0)
        return rc;
    if (of_files && links_open_payload(root_fd, sub.p, ret_fd) == 0)
        return 0;
    return open_sub_path(root_fd, path, sub.p, out, ret_fd);
}

static int open_one(const struct sandbox *p, struct open_source *s, struct worker_output *out)
{
    const char *what = strchr(s->source, ':') + 1;
    struct stat st;
    const int rc = after(s->source, "volume:") || after(s->source, "files:")
                       ? open_in_volume(p, what, after(s->source, "files:"), out, &s->fd)
                       : open_on_node(what, after(s->source, "host:"), out, &s->fd);
    if (rc < 0)
        return rc;
    if (fstat(s->fd, &st) < 0)
        return err_set_errno(&out->err, "mount source %s", what);
    if (after(s->source, "device:") && !S_ISBLK(st.st_mode))
        return err_set(&out->err, E_INVALID, "%s is not a block device", what);
    s->status = (struct source_status){st.st_mode, st.st_uid, st.st_gid, st.st_rdev};
    return 0;
}

static int open_all(void *ctx, struct worker_output *out)
{
    const struct opening *o = ctx;
    struct task *c = engine_container(o->e, o->id);
    char path[PATH_MAX];
    int rc = 0;
    worker_keep_fds(out, (int[]){c->dir, c->pod->dir, c->pod->run}, 3);
    c->sources = o->sources;
    if (!(out->fds = mem_calloc(o->sources->count + 1, sizeof *out->fds)))
        return -E_NOMEM;
    for (size_t i = 0; rc == 0 && i < o->sources->count; i++) {
        struct open_source *s = &o->sources->at[i];
        rc = open_one(c->pod, s, out);
        out->fds[out->fd_count++] = s->fd;
        o->statuses[i] = s->status;
    }
    if (rc < 0 || !prepare_has_nested_mount_points(o->spec))
        return rc;
    pod_volumes_path(c->pod, "", path);
    if ((rc = worker_enter(out, path)) < 0 || (rc = pod_volumes_lock(c->pod, out)) < 0)
        return rc;
    return prepare_nested_mount_points(c, o->spec, &out->progress, &out->err);
}

/* ---- in the loop ---- */

static void sources_free(struct mount_sources *all)
{
    for (size_t i = 0; all && i < all->count; i++) {
        path_close(&all->at[i].fd);
        mem_free(all->at[i].source);
    }
    if (all)
        map_done(&all->by_source, NULL);
    mem_free(all);
}

void mount_sources_close(struct task *c)
{
    if (!c->sources)
        return;
    loop_timer_cancel(c->pod->e->loop, &c->sources->expiry);
    sources_free(c->sources);
    c->sources = NULL;
    c->sources_state = SOURCES_CLOSED;
}

static void expired(void *ctx)
{
    mount_sources_close(ctx);
}

static void opened(void *ctx, const struct worker_output *out)
{
    struct opening *o = ctx;
    struct task *c = engine_container(o->e, o->id);
    struct err err = out->err;
    int rc = out->rc;
    for (size_t i = 0; i < out->fd_count; i++) {
        struct open_source *s = &o->sources->at[i];
        s->fd = out->fds[i];
        s->status = o->statuses[i];
    }
    if (o->statuses)
        munmap(o->statuses, o->statuses_bytes);
    if (rc == 0 && (!c || !c->pod->alive))
        rc = err_set(&err, E_NOT_FOUND, "container %s: its pod is not running", o->id);
    if (c)
        c->sources_state = rc == 0 ? SOURCES_OPEN : SOURCES_CLOSED;
    if (rc == 0) {
        c->sources = o->sources;
        loop_timer_init(&c->sources->expiry, expired, c);
        loop_timer_set(o->e->loop, &c->sources->expiry, HOLD_MS);
    } else {
        sources_free(o->sources);
    }
    engine_done(o->done, o->ctx, rc, &err);
    mem_free(o);
}

static int collect(struct opening *o, struct err *err)
{
    const struct container_spec *s = o->spec;
    struct mount_sources *all = o->sources =
        mem_zalloc(sizeof *all + s->mount_count * sizeof *all->at);
    if (!all)
        return -E_NOMEM;
    for (const struct container_mount *m = s->mounts; m < s->mounts + s->mount_count; m++) {
        if (!is_on_users_path(m->source) || map_has(&all->by_source, str_of(m->source)))
            continue;
        struct open_source *one = &all->at[all->count++];
        *one = (struct open_source){.source = mem_strdup(m->source), .fd = -1};
        if (!one->source || map_set(&all->by_source, str_of(m->source), one, NULL) < 0)
            return -E_NOMEM;
    }
    o->statuses_bytes = (all->count + 1) * sizeof *o->statuses;
    void *shared =
        mmap(NULL, o->statuses_bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED)
        return err_set_errno(err, "mount sources");
    o->statuses = shared;
    return 0;
}

void mount_sources_open(struct task *c, runtime_done_fn *done, void *ctx)
{
    CLEANUP_ARENA struct arena a = {0};
    struct container_spec spec;
    struct err err = {0};
    struct opening *o = mem_alloc(sizeof *o);
    if (!o) {
        engine_done(done, ctx, -E_NOMEM, NULL);
        return;
    }
    *o = (struct opening){.e = c->pod->e, .spec = &spec, .done = done, .ctx = ctx};
    memcpy(o->id, c->id, sizeof o->id);
    c->sources_state = SOURCES_OPENING;
    int rc = prepare_load(c, &a, &spec, &err);
    if (rc < 0 || (rc = collect(o, &err)) < 0)
        opened(o, &(struct worker_output){.rc = rc, .err = err});
    else
        worker_start(&o->e->workers, &(struct worker_job){.deadline_ms = WORKER_PATH_DEADLINE_MS,
                                                          .fn = open_all,
                                                          .done = opened,
                                                          .ctx = o});
}

static const struct open_source *find(const struct task *c, const char *source)
{
    return c->sources ? map_get(&c->sources->by_source, str_of(source)) : NULL;
}

int mount_sources_get(const struct task *c, const char *source, struct mount_source *ret_source,
                      struct err *err)
{
    const struct open_source *s = find(c, source);
    if (!s)
        return err_set(err, E_BAD_REQUEST, "mount source %s: unknown kind", source);
    const int fd = fcntl(s->fd, F_DUPFD_CLOEXEC, 0);
    if (fd < 0)
        return err_set_errno(err, "mount source %s", source);
    *ret_source = (struct mount_source){.fd = fd, .type = s->status.mode & S_IFMT};
    return 0;
}

int mount_sources_take_devices(const struct task *c, struct arena *a, struct container_spec *s,
                               struct err *err)
{
    const size_t count = s->mount_count; /* several may have the same source */
    if (!c->sources || !c->sources->count)
        return 0;
    struct container_mount *mounts = arena_alloc(a, count * sizeof *mounts);
    struct container_device *devices = arena_alloc(a, (s->device_count + count) * sizeof *devices);
    struct container_device_rule *rules =
        arena_alloc(a, (s->device_rule_count + count) * sizeof *rules);
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    for (size_t i = 0; i < s->device_count; i++)
        devices[i] = s->devices[i];
    for (size_t i = 0; i < s->device_rule_count; i++)
        rules[i] = s->device_rules[i];
    s->mount_count = 0;
    for (const struct container_mount *m = s->mounts; m < s->mounts + count; m++) {
        const struct open_source *open = after(m->source, "device:") ? find(c, m->source) : NULL;
        if (!open) {
            mounts[s->mount_count++] = *m;
            continue;
        }
        const struct source_status *st = &open->status;
        devices[s->device_count++] =
            (struct container_device){.path = m->destination,
                                      .type = 'b',
                                      .major = major(st->device),
                                      .minor = minor(st->device),
                                      .mode = st->mode & 0777,
                                      .uid = s->user.uid > 0 ? (uint32_t)s->user.uid : st->uid,
                                      .gid = s->user.gid > 0 ? (uint32_t)s->user.gid : st->gid};
        rules[s->device_rule_count++] = (struct container_device_rule){
            true, 'b', major(st->device), minor(st->device),
            prepare_has_option(m, "ro") ? CONTAINER_READ : CONTAINER_ANY_ACCESS};
    }
    s->mounts = mounts;
    s->devices = devices;
    s->device_rules = rules;
    return 0;
}
