/* What the shim gets for a process of a pod: the plan, and the descriptors that it counts. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/resource.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "lib/codec/json_format.h"
#include "drivers/runtime/cgroup.h"
#include "drivers/runtime/engine_int.h"
#include "drivers/runtime/external.h"
#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "lib/port/file.h"

enum { SPEC_ARENA = 16 * 1024 * 1024, FD_ROOT = 3, FD_CGROUP = 4, FIXED_FDS = 5, OOM_SCORE_UNCHANGED = -1001 };
enum { MOUNTS_MAX = 16000 };
_Static_assert(FIXED_FDS + MOUNTS_MAX <= SHIM_MSG_FDS_MAX, "they are sent in one message");

void prepared_done(struct prepared *p)
{
    while (p->count)
        close(p->fds[--p->count]);
    mem_free(p->fds);
    p->fds = NULL;
}

static int allocate_fds(struct prepared *p, size_t mount_count, struct err *err)
{
    p->fds = mem_calloc(FIXED_FDS + mount_count, sizeof *p->fds);
    return p->fds ? 0 : err_set(err, E_NOMEM, "out of memory");
}

int prepare_load(const struct task *c, struct arena *a, struct container_spec *ret_spec, struct err *err)
{
    struct buf text CLEANUP_BUF;
    arena_init(a, SPEC_ARENA);
    buf_init(&text, PREPARE_PLAN_BYTES);
    int rc = specs_read(c, &text, err);
    return rc == 0 ? c->pod->e->o.decode(a, buf_str(&text), ret_spec, err) : rc;
}

static bool says(const struct container_spec *s, const char *annotation, const char *value)
{
    return cstr_eq(container_annotation(s, annotation), value);
}

/* Without CAP_SYS_RESOURCE, a shim lowers what it may not set to what it has. The shims of release 157a2ff fail
 * instead, so it is done for them. Pods get only these two limits. */
static int fit_early_shim(const struct sandbox *pod, struct arena *a, struct container_spec *s, struct err *err)
{
    if (!pod->early_shim || caps_has(caps_number(STR("SYS_RESOURCE"))))
        return 0;
    struct container_rlimit *limits = arena_zalloc(a, (s->rlimit_count + 1) * sizeof *limits);
    if (!limits)
        return err_set(err, E_NOMEM, "out of memory");
    for (size_t i = 0; i < s->rlimit_count; i++) {
        struct container_rlimit *l = &limits[i];
        struct rlimit max;
        *l = s->rlimits[i];
        bool files = cstr_eq(l->type, "RLIMIT_NOFILE");
        if (!files && !cstr_eq(l->type, "RLIMIT_NPROC"))
            continue;
        if (prlimit(pod->shim_pid, files ? RLIMIT_NOFILE : RLIMIT_NPROC, NULL, &max) < 0)
            return err_set_errno(err, "%s of the pod's shim", l->type);
        l->hard = l->hard < max.rlim_max ? l->hard : max.rlim_max;
        l->soft = l->soft < l->hard ? l->soft : l->hard;
    }
    s->rlimits = limits;
    if (s->oom_score_adj < 0)
        s->oom_score_adj = OOM_SCORE_UNCHANGED;
    return 0;
}

/* Replaces the strings of process.<list> that have an annotation with their exact bytes. */
static int take_exact_bytes(struct arena *a, const struct container_spec *s, const char *list,
                            const char *const **strings, struct err *err)
{
    char prefix[32];
    size_t count = 0;
    STR_MUST_FORMAT(prefix, sizeof prefix, "dev.keelson.bytes.%s.", list);
    while ((*strings)[count])
        count++;
    const char **exact = arena_alloc(a, (count + 1) * sizeof *exact);
    if (!exact)
        return err_set(err, E_NOMEM, "out of memory");
    *strings = memcpy(exact, *strings, (count + 1) * sizeof *exact);
    for (const struct container_pair *note = s->annotations; note < s->annotations + s->annotation_count; note++) {
        if (!str_starts(str_of(note->name), str_of(prefix)))
            continue;
        uint64_t index;
        size_t n;
        char *bytes = arena_zalloc(a, strlen(note->value) + 4);
        if (!bytes)
            return err_set(err, E_NOMEM, "out of memory");
        if (str_to_u64(str_of(note->name + strlen(prefix)), &index) < 0 || index >= count ||
            base64_decode(bytes, &n, str_of(note->value)) < 0)
            return err_set(err, E_BAD_REQUEST, "annotation %s is malformed", note->name);
        exact[index] = bytes;
    }
    return 0;
}

/* What holds for each process of the container. */
static int put_process(struct preparation *p, struct task *c, struct arena *a, struct container_spec *s, struct err *err)
{
    int rc = take_exact_bytes(a, s, "env", &s->env, err);
    if (rc == 0 && !(p->flags & PLAN_EXEC))
        rc = take_exact_bytes(a, s, "args", &s->args, err);
    if (rc < 0)
        return rc;
    if (!s->args[0])
        return err_set(err, E_INVALID, "no command");
    p->flags |= says(s, "dev.keelson.groups", "Strict") ? PLAN_OWN_GROUPS : 0;
    p->flags |= c->pod->first_id ? PLAN_USERS | PLAN_POD_USERS : 0;
    if (c->pod->external)
        return prepare_process(p, s, err);
    rc = security_filter(c, a, s, &p->plan, err);
    if (rc == 0)
        rc = security_load_apparmor(c, a, s, err);
    if (rc == 0)
        rc = fit_early_shim(c->pod, a, s, err);
    return rc == 0 ? prepare_process(p, s, err) : rc;
}

static int open_log_dir(struct task *c, int *ret_fd, struct err *err)
{
    char path[ENGINE_PATH_BYTES * 2];
    const char *slash = strrchr(c->log_path, '/');
    int opath;
    if (!str_copy(path, sizeof path, str_make(c->log_path, slash ? (size_t)(slash - c->log_path) : 0)))
        return err_set(err, E_LIMIT, "log path is too long");
    if (path_make_dirs(c->pod->e->logs_dir, path[0] ? path : ".", 0755, 0, 0, &opath) < 0)
        return err_set_errno(err, "log directory %s", path);
    *ret_fd = openat(opath, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    close(opath);
    return *ret_fd < 0 ? err_set_errno(err, "log directory %s", path) : 0;
}

/* s NULL: its limits stay as they are, which an update may have made others than those of its start. */
static int make_cgroup(struct task *c, const struct container_spec *s, int *ret_fd, struct err *err)
{
    char path[ENGINE_PATH_BYTES];
    int rc;
    container_cgroup_path(c, path);
    if (!s && c->pod->external)
        STR_MUST_FORMAT(path + strlen(path), sizeof path - strlen(path), "/%s", PLAN_MONITOR_CGROUP);
    if ((rc = (c->pod->external ? cgroup_make_among_others : cgroup_make)(c->pod->e->cgroup, path, ret_fd, err)) < 0)
        return rc;
    cgroup_end_whole(*ret_fd);
    if (s && (rc = cgroup_apply(*ret_fd, &s->resources, err)) < 0)
        close(*ret_fd);
    return rc;
}

/* fd by address: it is written while the arguments are evaluated. */
static int keep(struct prepared *p, int rc, const int *fd)
{
    if (rc == 0)
        p->fds[p->count++] = *fd;
    return rc;
}

/* The order of descriptors that SHIM_START wants: plan (put in at the end), container, log, root, cgroup. */
static int open_fixed(struct task *c, const struct container_spec *s, struct prepared *out, struct err *err)
{
    int fd = -1, rc;
    out->fds[out->count++] = open("/dev/null", O_RDONLY | O_CLOEXEC); /* until the plan is complete */
    fd = fcntl(c->dir, F_DUPFD_CLOEXEC, 0);
    rc = keep(out, fd < 0 ? err_set_errno(err, "container directory") : 0, &fd);
    if (rc == 0)
        rc = keep(out, open_log_dir(c, &fd, err), &fd);
    if (rc == 0)
        rc = keep(out, prepare_root(c, &fd, err), &fd);
    if (rc == 0)
        rc = keep(out, make_cgroup(c, s, &fd, err), &fd);
    out->has_cgroup = rc == 0;
    return rc;
}

static int seal(struct preparation *p, struct prepared *out, struct err *err)
{
    int fd;
    field_put_u64(&p->plan, PLAN_FLAGS, p->flags);
    if (p->plan.failed)
        return err_set(err, E_TOO_LARGE, "the launch plan is too large");
    if (process_sealed_memory("plan", p->plan.data, buf_len(&p->plan), false, &fd) < 0)
        return err_set_errno(err, "launch plan");
    close(out->fds[0]);
    out->fds[0] = fd;
    return 0;
}

/* Hooks find the root through the config.json of a bundle: one is made for them. */
static int put_bundle(struct preparation *p, struct task *c, struct arena *a, struct err *err)
{
    struct buf text CLEANUP_BUF = {0};
    char path[PATH_MAX];
    struct json *config = NULL;
    int dir, bundle, root, rc = specs_open_dir(c, &dir, err);
    if (rc < 0)
        return rc;
    rc = record_dir(dir, "bundle", 0755, &bundle, err);
    close(dir);
    if (rc < 0)
        return rc;
    buf_init(&text, PREPARE_PLAN_BYTES);
    if ((rc = record_dir(bundle, "rootfs", 0755, &root, err)) == 0)
        close(root);
    if (rc == 0 && !file_real_path(bundle, path, sizeof path))
        rc = err_set(err, E_LIMIT, "the path of the container's directory is too long");
    if (rc == 0 && (rc = specs_read(c, &text, err)) == 0)
        rc = json_parse(a, buf_str(&text), NULL, &config, err);
    if (rc == 0) {
        const char *place = arena_printf(a, "%s/rootfs", path);
        field_put_cstr(&p->plan, PLAN_ROOT_PATH, place);
        json_set_path(a, config, "root.path", json_new_str(a, str_of(place)));
        buf_clear(&text);
        json_format(&text, "{\"ociVersion\":\"" CONTAINER_OCI_VERSION "\",\"id\":\"%s\",\"bundle\":", c->id);
        json_write_string(&text, str_of(path));
        buf_putc(&text, '}');
        field_put(&p->plan, PLAN_STATE, buf_str(&text));
        buf_clear(&text);
        json_write(&text, config);
        rc = a->failed || text.failed ? err_set(err, E_NOMEM, "out of memory")
                                      : record_write(bundle, "config.json", buf_str(&text), err);
    }
    close(bundle);
    return rc;
}

static int put_config(struct preparation *p, const struct task *c, struct err *err)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, PREPARE_PLAN_BYTES);
    int rc = specs_read(c, &text, err);
    field_put(&p->plan, PLAN_CONFIG, buf_str(&text));
    return rc;
}

static int write_plan(struct task *c, struct arena *a, struct container_spec *s, struct prepared *out, struct err *err)
{
    bool privileged = says(s, "dev.keelson.privileged", "true");
    struct preparation p = {.root_fd = out->fds[FD_ROOT], .cgroup_fd = privileged ? -1 : out->fds[FD_CGROUP],
                            .resolve = prepare_source, .resolve_ctx = c, .users_fd = -1,
                            .map_all = c->pod->first_id != 0, .recursive_options = true, .keep_read_only = true,
                            .mount_fds = out->fds + out->count, .mount_fd_room = (unsigned)s->mount_count};
    buf_init(&p.plan, PREPARE_PLAN_BYTES);
    p.flags = (c->stdin_open ? PLAN_STDIN : 0) | (c->stdin_once ? PLAN_STDIN_ONCE : 0) |
              (container_namespace(s, "pid") ? PLAN_NEW_PID : 0);
    for (size_t i = 0; i < s->mount_count; i++)
        p.flags |= prepare_has_option(&s->mounts[i], "rshared") ? PLAN_BIDIRECTIONAL : 0;
    s->terminal |= c->tty;
    s->root_read_only |= c->read_only_root;
    int rc = put_process(&p, c, a, s, err);
    if (rc == 0 && p.map_all)
        rc = security_users_open(c->pod, &p.users_fd, err);
    if (rc == 0)
        rc = mount_sources_take_devices(c, a, s, err);
    if (rc == 0)
        rc = prepare_container(&p, s, err);
    out->count += p.mount_fd_count;
    if (privileged && p.flags & PLAN_DEVICES)
        prepare_host_devices(&p);
    if (rc == 0 && s->hook_count)
        rc = put_bundle(&p, c, a, err);
    if (rc == 0 && c->pod->external)
        rc = put_config(&p, c, err);
    if (rc == 0)
        rc = seal(&p, out, err);
    if (p.users_fd >= 0)
        close(p.users_fd);
    buf_done(&p.plan);
    return rc;
}

int prepare_start(struct task *c, struct prepared *ret_p, struct err *err)
{
    struct arena a CLEANUP_ARENA;
    struct container_spec s;
    int rc = prepare_load(c, &a, &s, err);
    if (rc == 0 && container_annotation(&s, "dev.keelson.start-error")[0])
        rc = err_set(err, E_INVALID, "%s", container_annotation(&s, "dev.keelson.start-error"));
    if (rc == 0)
        rc = allocate_fds(ret_p, s.mount_count, err);
    if (rc == 0)
        rc = open_fixed(c, &s, ret_p, err);
    if (rc == 0 && !str_copy(ret_p->target, sizeof ret_p->target, str_of(container_annotation(&s, "dev.keelson.target"))))
        rc = err_set(err, E_BAD_REQUEST, "annotation dev.keelson.target: not a container ID");
    if (rc == 0)
        rc = write_plan(c, &a, &s, ret_p, err);
    return rc;
}

static bool has_variable(const struct container_spec *s, const char *start)
{
    const char *const *p = s->env;
    while (*p && strncmp(*p, start, strlen(start)) != 0)
        p++;
    return *p != NULL;
}

int prepare_exec(struct task *c, const struct runtime_exec *x, struct prepared *ret_p, struct err *err)
{
    struct arena a CLEANUP_ARENA;
    struct container_spec s;
    struct preparation w = {0};
    int fd;
    int rc = prepare_load(c, &a, &s, err);
    if (rc < 0 || (rc = allocate_fds(ret_p, 0, err)) < 0)
        return rc;
    buf_init(&w.plan, PREPARE_PLAN_BYTES);
    ret_p->fds[ret_p->count++] = open("/dev/null", O_RDONLY | O_CLOEXEC);
    w.flags = PLAN_EXEC | (x->in ? PLAN_STDIN : 0) | (x->out ? PLAN_STDOUT : 0) | (x->error ? PLAN_STDERR : 0);
    if (record_user_read(c, &a, &s.user)) /* /etc/passwd may have been changed or covered since */
        w.flags |= PLAN_OWN_GROUPS;
    s.terminal = x->tty;
    s.args = x->args;
    s.oom_score_adj = s.oom_score_adj < -1000 ? 0 : s.oom_score_adj;
    rc = put_process(&w, c, &a, &s, err);
    if (x->tty && !has_variable(&s, "TERM="))
        field_put_cstr(&w.plan, PLAN_ENV, "TERM=xterm");
    if (rc == 0)
        rc = seal(&w, ret_p, err);
    if (rc == 0)
        rc = keep(ret_p, make_cgroup(c, NULL, &fd, err), &fd);
    ret_p->has_cgroup = rc == 0;
    buf_done(&w.plan);
    return rc;
}

/* What the specification may say and a pod's container does not get, or NULL. */
static const char *not_for_pods(const struct container_spec *s)
{
    for (size_t i = 0; i < s->hook_count; i++)
        if (s->hooks[i].stage != CONTAINER_CREATE_CONTAINER && s->hooks[i].stage != CONTAINER_START_CONTAINER)
            return s->hooks[i].name;
    for (const struct container_namespace *n = s->namespaces; n < s->namespaces + s->namespace_count; n++)
        if (n->path[0] || !(cstr_eq(n->type, "mount") || cstr_eq(n->type, "pid") || cstr_eq(n->type, "cgroup")))
            return "linux.namespaces other than new ones for mount, pid and cgroup";
    const struct {
        bool said;
        const char *name;
    } rest[] = {{s->root_path[0], "root.path"},       {s->hostname[0], "hostname"},
                {s->domainname[0], "domainname"},     {s->ids.uid_count, "linux.uidMappings"},
                {s->sysctl_count, "linux.sysctl"},    {s->cgroups_path[0], "linux.cgroupsPath"},
                {s->time_offsets[0], "linux.timeOffsets"}};
    for (size_t i = 0; i < sizeof rest / sizeof rest[0]; i++)
        if (rest[i].said)
            return rest[i].name;
    return NULL;
}

/* What can be told before anything is made. */
int prepare_check(const struct sandbox *p, struct str json, bool *ret_needs_worker, struct err *err)
{
    struct engine *e = p->e;
    struct arena a CLEANUP_ARENA;
    struct container_spec s;
    struct preparation scratch = {0};
    arena_init(&a, SPEC_ARENA);
    int rc = e->o.decode(&a, json, &s, err);
    if (rc < 0)
        return rc;
    if (s.mount_count > MOUNTS_MAX)
        return err_set(err, E_LIMIT, "a container can have at most %d mounts", MOUNTS_MAX);
    if (not_for_pods(&s))
        return err_set(err, E_UNSUPPORTED, "%s: not supported for a pod's container", not_for_pods(&s));
    if (!s.args[0])
        return err_set(err, E_INVALID, "no command");
    if (p->external && (rc = external_check_container(&s, err)) < 0)
        return rc;
    buf_init(&scratch.plan, PREPARE_PLAN_BYTES);
    rc = security_profile_check(e, &a, &s, err);
    if (rc == 0)
        rc = prepare_process(&scratch, &s, err);
    buf_done(&scratch.plan);
    if (rc == 0)
        *ret_needs_worker = mount_sources_need_worker(&s);
    return rc;
}
