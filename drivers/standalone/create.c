/* The `create` operation: turns a bundle into a process that waits for `start`. See
 * lib/port/standalone.h. */
#include <fcntl.h>
#include <limits.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "drivers/file/replace.h"
#include "drivers/standalone/standalone_int.h"
#include "lib/codec/json.h"
#include "lib/codec/json_format.h"
#include "lib/port/file.h"

static int real_path(struct arena *a, int at_fd, const char *what, const char *path,
                     const char **ret_path, int *ret_fd, struct err *err)
{
    char real[PATH_MAX];
    *ret_fd = openat(at_fd, path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (*ret_fd < 0 || !file_real_path(*ret_fd, real, sizeof real))
        return err_set_errno(err, "%s \"%s\"", what, path);
    return (*ret_path = arena_strdup(a, real)) ? 0 : err_set(err, E_NOMEM, "out of memory");
}

static int describe(struct standalone *c, const struct container_spec *s, const char *bundle,
                    struct err *err)
{
    struct buf text CLEANUP_BUF;
    struct timespec now;
    int dir, root, rc;
    buf_init(&text, PREPARE_PLAN_BYTES);
    if ((rc = real_path(c->a, FILE_HERE, "bundle", bundle, &c->bundle, &dir, err)) < 0 ||
        (rc = real_path(c->a, dir, "root.path", s->root_path, &c->rootfs, &root, err)) < 0)
        return rc;
    close(dir);
    close(root);
    json_format(&text,
                "{\"ociVersion\":\"" CONTAINER_OCI_VERSION "\",\"id\":\"%s\",\"bundle\":", c->id);
    json_write_string(&text, str_of(c->bundle));
    for (size_t i = 0; i < s->annotation_count; i++) {
        buf_puts(&text, i ? "," : ",\"annotations\":{");
        json_write_string(&text, str_of(s->annotations[i].name));
        buf_putc(&text, ':');
        json_write_string(&text, str_of(s->annotations[i].value));
    }
    buf_puts(&text, s->annotation_count ? "}}" : "}");
    clock_gettime(CLOCK_REALTIME, &now);
    c->created_us = (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
    c->chrooted = !cstr_eq(container_namespace(s, "mount"), "");
    c->state = arena_str(c->a, buf_str(&text)).p;
    return text.failed || !c->state ? err_set(err, E_TOO_LARGE, "the annotations are too large")
                                    : 0;
}

/* ---- root and mounts ---- */

static int resolve(void *ctx, const char *source, struct mount_source *ret_source, struct err *err)
{
    struct standalone *c = ctx;
    if (cstr_eq(source, STANDALONE_NOTIFY))
        return standalone_notify_dir(c, &ret_source->fd, err);
    const char *path = source[0] == '/' ? source : arena_printf(c->a, "%s/%s", c->bundle, source);
    ret_source->fd = path ? open(path, O_PATH | O_CLOEXEC) : -1;
    return ret_source->fd < 0 ? err_set_errno(err, "mount source %s", source) : 0;
}

/* Without a namespace of its own, a new mount of cgroup2 would change the options of the machine's.
 */
static int bind_cgroups(struct standalone *c, struct container_spec *s, struct err *err)
{
    struct container_mount *mounts = arena_alloc(c->a, (s->mount_count + 1) * sizeof *mounts);
    if (!mounts)
        return err_set(err, E_NOMEM, "out of memory");
    for (size_t i = 0; i < s->mount_count; i++) {
        mounts[i] = s->mounts[i];
        if (!cstr_eq(mounts[i].type, "cgroup") && !cstr_eq(mounts[i].type, "cgroup2"))
            continue;
        mounts[i].type = "bind";
        mounts[i].source = file_exists(FILE_HERE, "/sys/fs/cgroup/cgroup.procs")
                               ? "/sys/fs/cgroup"
                               : "/sys/fs/cgroup/unified";
    }
    s->mounts = mounts;
    return 0;
}

static int put_root(struct spawning *w, struct err *err)
{
    struct standalone *c = w->c;
    struct container_spec s = *w->s;
    struct preparation *p = &w->p;
    int rc = cstr_eq(container_namespace(&s, "cgroup"), "") ? 0 : bind_cgroups(c, &s, err);
    int place = open(c->rootfs, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (place < 0 || mount_clone(place, true, &p->root_fd) < 0)
        return err_set_errno(err, "root.path %s", c->rootfs);
    spawning_give(w, LAUNCHER_ROOT, p->root_fd);
    p->cgroup_fd = c->cgroup_dir;
    p->resolve = resolve;
    p->resolve_ctx = c;
    p->propagation = MOUNT_SLAVE;
    p->mount_fds = arena_alloc(c->a, (s.mount_count + 1) * sizeof *p->mount_fds);
    p->mount_fd_room = p->mount_fds ? (unsigned)s.mount_count : 0;
    if (rc == 0)
        rc = prepare_container(p, &s, err);
    for (unsigned i = 0; i < p->mount_fd_count; i++)
        spawning_give(w, LAUNCHER_MOUNT, p->mount_fds[i]);
    bool here = !container_namespace(&s, "mount");
    field_put_cstr(&p->plan, PLAN_ROOT_PATH, here ? "" : c->rootfs);
    if (rc == 0 && here) /* in our namespace it outlives the container: delete takes it away */
        rc = mount_attach(p->root_fd, place) < 0
                 ? err_set_errno(err, "mount %s", c->rootfs)
                 : file_write_unsynced(c->dir, "mounted", STR(""), 0644, err);
    close(place);
    return rc;
}

/* ---- the cgroup ---- */

static bool mounts_own_cgroup_writable(const struct container_spec *s)
{
    bool writable = false;
    for (const struct container_mount *m = s->mounts; m < s->mounts + s->mount_count; m++) {
        if (!cstr_eq(m->destination, "/sys/fs/cgroup"))
            continue;
        writable = cstr_eq(m->source, "cgroup");
        for (const char *const *option = m->options; *option; option++)
            writable &= !cstr_eq(*option, "ro");
    }
    return writable && cstr_eq(container_namespace(s, "cgroup"), "");
}

/* "Cgroup ownership" of config-linux.md: the user may make groups below, but not lift the limits.
 */
static int delegate(struct standalone *c, const struct container_spec *s, struct err *err)
{
    static const char *const files[] = {".", "cgroup.procs", "cgroup.subtree_control",
                                        "cgroup.threads"};
    int64_t owner = container_namespace(s, "user") ? 0 : s->user.uid;
    for (const struct container_id_map *m = s->ids.uids; m < s->ids.uids + s->ids.uid_count; m++)
        if (s->user.uid >= m->inside && s->user.uid - m->inside < m->count)
            owner = m->outside + (s->user.uid - m->inside);
    if (owner <= 0 || c->cgroup_dir < 0 || geteuid() != 0 || !mounts_own_cgroup_writable(s))
        return 0;
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++)
        if (fchownat(c->cgroup_dir, files[i], (uid_t)owner, (gid_t)-1, 0) < 0)
            return err_set_errno(err, "owner of cgroup %s", c->cgroup);
    return 0;
}

/* ---- all ---- */

static int give_pipe(struct spawning *w, enum launcher_field field, const char *name,
                     struct err *err)
{
    int fd = mkfifoat(w->c->dir, name, 0600) < 0 ? -1 : openat(w->c->dir, name, O_RDWR | O_CLOEXEC);
    spawning_give(w, field, fd);
    return fd < 0 ? err_set_errno(err, "pipe in %s", w->c->root) : 0;
}

static int launch(struct spawning *w, const struct standalone_options *o, struct err *err)
{
    struct standalone *c = w->c;
    int rc;
    w->p.flags |= PLAN_GATED | (o->no_pivot ? PLAN_NO_PIVOT : 0) |
                  (o->keep_keyring ? PLAN_KEEP_KEYRING : 0) | (c->chrooted ? PLAN_CHROOT : 0) |
                  (w->s->hook_count ? PLAN_TELL_MOUNTED : 0);
    if (w->s->hook_count)
        field_put_cstr(&w->p.plan, PLAN_STATE, c->state);
    if (c->cgroup_dir >= 0)
        spawning_give(w, LAUNCHER_CGROUP, fcntl(c->cgroup_dir, F_DUPFD_CLOEXEC, 0));
    if ((rc = give_pipe(w, LAUNCHER_GATE, "gate", err)) < 0 ||
        (rc = give_pipe(w, LAUNCHER_GATE_REPORT, "report", err)) < 0 ||
        (rc = spawning_namespaces(w, err)) < 0 || (rc = put_root(w, err)) < 0)
        return rc;
    return spawning_run(w, err);
}

int standalone_create(struct standalone *c, const struct container_spec *s,
                      const struct standalone_options *o, struct standalone_process *p,
                      struct err *err)
{
    static const struct container_spec no_hooks;
    struct scope scope = {.dir = -1, .path = s->cgroups_path};
    struct spawning w;
    struct err later;
    int rc = standalone_claim(c, err);
    if (rc < 0)
        return rc;
    spawning_init(&w, c, s, p);
    rc = describe(c, s, o->bundle, err);
    if (rc == 0)
        rc = prepare_process(&w.p, s, err);
    if (rc == 0 && o->systemd)
        rc = standalone_scope_hold(c, s->cgroups_path, &scope, err);
    if (rc == 0)
        rc = standalone_cgroup_make(c, scope.path, o, err);
    if (rc == 0)
        rc = standalone_record(c, o->config, err);
    if (rc == 0)
        rc = standalone_limit(c, o->limits, o->limit_count, err);
    if (rc == 0)
        rc = launch(&w, o, err);
    if (rc == 0) /* not before: the launcher needs the group to be its user's */
        rc = delegate(c, s, err);
    spawning_done(&w);
    standalone_scope_release(&scope);
    c->status = STANDALONE_CREATED;
    if (rc < 0 && standalone_delete(c, p->pid ? s : &no_hooks, &later) < 0)
        c->warn(c->warn_ctx, later.text);
    flock(c->dir, LOCK_UN);
    return rc;
}
