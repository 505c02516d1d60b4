/* Containers: create (directory complete), start, kill, remove. See engine.h. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "drivers/runtime/cgroup.h"
#include "drivers/runtime/engine_int.h"
#include "drivers/runtime/log_links.h"
#include "drivers/runtime/worker.h"
#include "kernel-glue/abi/path.h"

enum { REMOVE_DEADLINE_MS = 120000, REMOVE_TRIES = 100, REMOVE_PAUSE_MS = 10, RESOURCES_BYTES = 256 * 1024 };
enum { START_DEADLINE_MS = 120000 }; /* upstream's runtime-request-timeout */

static void start_expired(void *ctx);

struct task *container_new(struct sandbox *p, const char *id)
{
    struct task *c = mem_zalloc(sizeof *c);
    if (!c)
        return NULL;
    c->pod = p;
    c->dir = c->log_reader = -1;
    c->state = RUNTIME_CREATED;
    loop_timer_init(&c->start_deadline, start_expired, c);
    STR_MUST_COPY(c->id, sizeof c->id, str_of(id));
    if (map_set(&p->e->containers, str_of(id), c, NULL) < 0) {
        mem_free(c);
        return NULL;
    }
    list_push_back(&p->containers, &c->link);
    return c;
}

void container_free(struct task *c)
{
    map_remove(&c->pod->e->containers, str_of(c->id));
    sessions_of_gone(c->pod->e, c->id);
    list_remove(&c->link);
    mount_sources_close(c);
    loop_timer_cancel(c->pod->e->loop, &c->start_deadline);
    if (c->dir >= 0)
        close(c->dir);
    if (c->log_reader >= 0)
        close(c->log_reader);
    mem_free(c->name);
    mem_free(c->image_id);
    mem_free(c->log_path);
    mem_free(c);
}

void container_cgroup_path(const struct task *c, char ret_path[ENGINE_PATH_BYTES])
{
    pod_cgroup_path(c->pod, c->id, ret_path);
}

static bool out_of_memory(const struct task *c)
{
    char path[ENGINE_PATH_BYTES];
    int fd;
    container_cgroup_path(c, path);
    if (path_open_plain(c->pod->e->cgroup, path, O_RDONLY | O_DIRECTORY, true, &fd) < 0)
        return false;
    bool oom = cgroup_read(fd, "memory.events", "oom_kill") > 0;
    close(fd);
    return oom;
}

void container_exited(struct task *c, const struct runtime_exit *exit)
{
    struct engine *e = c->pod->e;
    char path[ENGINE_PATH_BYTES];
    ASSERT(c->state != RUNTIME_EXITED);
    c->state = RUNTIME_EXITED;
    const uint8_t stop_reason = c->exit.stop_reason;
    c->exit = *exit;
    c->exit.stop_reason = stop_reason;
    c->exit.oom = exit->signal == SIGKILL && out_of_memory(c);
    container_cgroup_path(c, path);
    /* Processes that were not of its PID namespace (exec in a shared one) end with it. */
    if (cgroup_kill(e->cgroup, path) < 0)
        log_warn("container %s: the remaining processes of its cgroup could not be killed", c->id);
    sessions_of_exited(e, c->id);
    if (e->events)
        e->events->container_exited(e->events_ctx, c->pod->uid, c->id, &c->exit);
}

/* ---- create ---- */

static int check(struct engine *e, const struct runtime_container *c, struct sandbox **ret_pod, bool *ret_needs_worker,
                 struct err *err)
{
    struct sandbox *p = engine_pod(e, c->pod_uid);
    if (!record_name_ok(c->id, ENGINE_UID_BYTES) || !c->name || !c->image_id || !c->log_path ||
        strstr(c->log_path, ".."))
        return err_set(err, E_BAD_REQUEST, "container: bad id, name, image or log path");
    if (!p || !p->alive)
        return err_set(err, E_NOT_FOUND, "pod %s is not running", c->pod_uid);
    if (engine_container(e, c->id))
        return err_set(err, E_EXISTS, "container %s already exists", c->id);
    *ret_pod = p;
    return prepare_check(p, c->oci_spec_json, ret_needs_worker, err);
}

static int fill(struct task *c, const struct runtime_container *from)
{
    c->name = mem_strdup(from->name);
    c->image_id = mem_strdup(from->image_id);
    c->log_path = mem_strdup(from->log_path);
    c->attempt = from->attempt;
    c->read_only_root = from->read_only_root;
    c->tty = from->tty;
    c->stdin_open = from->stdin_open;
    c->stdin_once = from->stdin_once;
    return c->name && c->image_id && c->log_path ? 0 : -E_NOMEM;
}

static int make_dir(struct task *c, struct err *err)
{
    static const char *const parts[] = {"upper", "work"};
    int all, fd, rc = record_dir(c->pod->dir, "containers", 0755, &all, err);
    if (rc < 0)
        return rc;
    rc = record_dir(all, c->id, 0700, &c->dir, err);
    close(all);
    for (size_t i = 0; rc == 0 && i < sizeof parts / sizeof parts[0]; i++)
        if ((rc = record_dir(c->dir, parts[i], 0755, &fd, err)) == 0)
            close(fd);
    if (rc < 0)
        return rc;
    fd = openat(c->dir, "termination", O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0666);
    if (fd < 0 || fchmod(fd, 0666) < 0) /* the container's user writes it, whoever that is */
        rc = err_set_errno(err, "termination log");
    if (fd >= 0)
        close(fd);
    return rc;
}

static void discard(struct task *c)
{
    int all;
    specs_remove(c);
    if (record_dir(c->pod->dir, "containers", 0755, &all, NULL) == 0) {
        if (path_remove_tree(all, c->id) < 0)
            log_warn("container %s: its directory could not be removed", c->id);
        close(all);
    }
    container_free(c);
}

static struct reply *reply_for(const struct task *c, runtime_done_fn *done, void *ctx)
{
    struct reply *r = reply_new(c->pod->e, ctx);
    if (r) {
        r->done = done;
        memcpy(r->id, c->id, sizeof r->id);
    }
    return r;
}

static void opened_for_create(void *ctx, const struct runtime_result *result)
{
    struct reply *r = ctx;
    struct task *c = engine_container(r->e, r->id);
    if (result->rc < 0 && c)
        discard(c);
    r->done(r->ctx, result);
    mem_free(r);
}

void containers_create(void *self, const struct runtime_container *from, runtime_done_fn *done, void *ctx)
{
    struct engine *e = self;
    struct err err = {0};
    struct sandbox *p = NULL;
    struct reply *r = NULL;
    bool needs_worker = false;
    int rc = check(e, from, &p, &needs_worker, &err);
    struct task *c = rc == 0 ? container_new(p, from->id) : NULL;
    if (rc == 0)
        rc = c ? fill(c, from) : -E_NOMEM;
    if (rc == 0)
        rc = make_dir(c, &err);
    if (rc == 0)
        rc = specs_write(c, from->oci_spec_json, &err);
    if (rc == 0) /* last: what has no record is a leftover */
        rc = record_container_write(c, &err);
    if (rc == 0 && needs_worker && !(r = reply_for(c, done, ctx)))
        rc = -E_NOMEM;
    if (rc == 0) {
        p->had_containers = true;
        c->sources_state = SOURCES_OPEN;
    } else if (c)
        discard(c);
    if (r)
        mount_sources_open(c, opened_for_create, r);
    else
        engine_done(done, ctx, rc, &err);
}

/* ---- start ---- */

static void started(void *ctx, struct shim_msg *m)
{
    struct reply *r = ctx;
    struct err err = {0};
    struct str text = {0};
    struct task *c = engine_container(r->e, r->id);
    int rc = m ? -(int)field_get_u64(m->fields, SHIM_F_RC, E_INTERNAL) : err_set(&err, E_UNAVAILABLE, "the pod died");
    if (m && rc < 0 && field_get(m->fields, SHIM_F_TEXT, &text))
        err_set(&err, -rc, "unable to start container process: " STR_FMT, STR_ARG(text));
    if (c) {
        c->starting = false;
        c->start = NULL;
        loop_timer_cancel(r->e->loop, &c->start_deadline);
    }
    if (c && rc == 0) {
        c->state = RUNTIME_RUNNING;
        c->exit.started_ns = (int64_t)field_get_u64(m->fields, SHIM_F_STARTED, 0);
        log_links_add(r->e->log_links, c);
    }
    char *user CLEANUP_FREE = rc == 0 && field_get(m->fields, SHIM_F_TEXT, &text) ? mem_strndup(text.p, text.n) : NULL;
    if (c && user)
        record_user_write(c, text);
    if (r->done && user)
        r->done(r->ctx, &(struct runtime_result){0, user});
    else if (r->done)
        engine_done(r->done, r->ctx, rc, &err);
    engine_report_when_known(r->e);
    mem_free(r);
}

/* Its process makes mount points in volumes, and may find its directory and program there. If it cannot be killed, the
 * shim never replies. */
static void start_expired(void *ctx)
{
    struct task *c = ctx;
    struct reply *r = c->start;
    struct engine *e = r->e;
    runtime_done_fn *done = r->done;
    char path[ENGINE_PATH_BYTES];
    container_cgroup_path(c, path);
    if (cgroup_kill(r->e->cgroup, path) < 0)
        log_warn("container %s: the processes of its cgroup could not be killed", c->id);
    r->done = NULL;
    done(r->ctx, &(struct runtime_result){-E_TIMEOUT, "the container did not start in time; check that its volumes respond"});
    engine_report_when_known(e);
}

static int ask_start(struct task *c, const struct prepared *prepared, struct reply *r)
{
    struct engine *e = c->pod->e;
    const char *slash = strrchr(c->log_path, '/');
    shim_link_begin(c->pod->link, &e->message, SHIM_START);
    field_put_cstr(&e->message, SHIM_F_ID, c->id);
    field_put_cstr(&e->message, SHIM_F_LOG_NAME, slash ? slash + 1 : c->log_path);
    field_put_u64(&e->message, SHIM_F_HAS_CGROUP, prepared->has_cgroup);
    if (prepared->target[0])
        field_put_cstr(&e->message, SHIM_F_TARGET, prepared->target);
    return shim_link_send(c->pod->link, &e->message, prepared->fds, prepared->count, started, NULL, r);
}

static void start(void *ctx, const struct runtime_result *opened)
{
    struct reply *r = ctx;
    struct task *c = engine_container(r->e, r->id);
    struct prepared prepared = {0};
    struct err err = {0};
    int rc = opened->rc < 0 ? err_set(&err, -opened->rc, "%s", opened->message) : prepare_start(c, &prepared, &err);
    if (rc == 0) /* from here on it is no longer "created", whatever happens to the shim */
        rc = record_write(c->dir, "started", STR(""), &err);
    if (rc == 0 && (rc = ask_start(c, &prepared, r)) < 0)
        err_set(&err, -rc, "request to the shim: %s", err_text(rc));
    prepared_done(&prepared);
    if (c)
        mount_sources_close(c);
    if (rc == 0) {
        c->starting = true;
        c->start = r;
        loop_timer_set(r->e->loop, &c->start_deadline, START_DEADLINE_MS);
        return;
    }
    engine_done(r->done, r->ctx, rc, &err);
    mem_free(r);
}

void containers_start(void *self, const char *id, runtime_done_fn *done, void *ctx)
{
    struct task *c = engine_container(self, id);
    struct err err = {0};
    struct reply *r = NULL;
    int rc = 0;
    if (!c || !c->pod->link)
        rc = err_set(&err, E_NOT_FOUND, "container %s: %s", id, c ? "its pod is not running" : "not found");
    else if (c->state != RUNTIME_CREATED || c->starting || c->sources_state == SOURCES_OPENING)
        rc = err_set(&err, E_CONFLICT, "container %s has already been started", id);
    else if (!(r = reply_for(c, done, ctx)))
        rc = -E_NOMEM;
    if (rc < 0)
        engine_done(done, ctx, rc, &err);
    else if (c->sources_state == SOURCES_OPEN)
        start(r, &(struct runtime_result){0, ""});
    else
        mount_sources_open(c, start, r);
}

/* ---- kill, update ---- */

static void plain_answer(void *ctx, struct shim_msg *m)
{
    struct reply *r = ctx;
    struct err err = {0};
    struct str text = {0};
    int rc = m ? -(int)field_get_u64(m->fields, SHIM_F_RC, E_INTERNAL) : err_set(&err, E_NOT_FOUND, "the pod died");
    if (m && rc < 0 && field_get(m->fields, SHIM_F_TEXT, &text))
        err_set(&err, -rc, STR_FMT, STR_ARG(text));
    engine_done(r->done, r->ctx, rc, &err);
    mem_free(r);
}

void containers_kill(void *self, const char *id, int signal, uint8_t stop_reason, runtime_done_fn *done, void *ctx)
{
    struct engine *e = self;
    struct task *c = engine_container(e, id);
    struct err err = {0};
    struct reply *r = NULL;
    int rc = 0;
    struct sandbox *p = engine_pod(e, id);
    if (p) {
        char path[ENGINE_PATH_BYTES];
        p->killed = p->alive;
        pod_cgroup_path(p, "", path);
        engine_done(done, ctx, p->alive ? cgroup_kill(e->cgroup, path) : 0, NULL);
        return;
    }
    if (c && stop_reason)
        record_stop_reason_write(c, stop_reason);
    if (!signal)
        engine_done(done, ctx, 0, NULL);
    else if (!c || c->state != RUNTIME_RUNNING || !c->pod->link)
        rc = err_set(&err, E_NOT_FOUND, "container %s is not running", id);
    else if (!(r = reply_new(e, ctx)))
        rc = -E_NOMEM;
    else {
        r->done = done;
        shim_link_begin(c->pod->link, &e->message, SHIM_KILL);
        field_put_cstr(&e->message, SHIM_F_ID, id);
        field_put_u64(&e->message, SHIM_F_SIGNAL, (uint64_t)signal);
        rc = shim_link_send(c->pod->link, &e->message, NULL, 0, plain_answer, NULL, r);
    }
    if (rc < 0) {
        mem_free(r);
        engine_done(done, ctx, rc, &err);
    }
}

/* The kernel would take such a limit, and kill what is beyond it. */
static int check_shrinking(int fd, int64_t limit, struct err *err)
{
    int64_t before = cgroup_read(fd, "memory.max", NULL);
    if (limit <= 0 || (before >= 0 && limit >= before))
        return 0;
    int64_t used = cgroup_working_set(fd);
    if (used < limit)
        return 0;
    return err_set(err, E_BUSY, "cannot set the memory limit (%lld) below current usage (%lld)", (long long)limit,
                   (long long)used);
}

int engine_limit(struct engine *e, const char *cgroup, struct str json, struct err *err)
{
    struct container_resources resources;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, RESOURCES_BYTES);
    int fd, rc = e->o.decode_resources(&a, json, &resources, err);
    if (rc < 0 || (rc = cgroup_make(e->cgroup, cgroup, &fd, err)) < 0)
        return rc;
    rc = check_shrinking(fd, resources.memory_limit, err);
    if (rc == 0)
        rc = cgroup_apply(fd, &resources, err);
    close(fd);
    return rc;
}

void containers_update(void *self, const char *id, struct str json, runtime_done_fn *done, void *ctx)
{
    struct engine *e = self;
    struct task *c = engine_container(e, id);
    struct sandbox *p = c ? c->pod : engine_pod(e, id);
    struct err err = {0};
    char path[ENGINE_PATH_BYTES];
    int rc = 0;
    if (p)
        pod_cgroup_path(p, c ? c->id : "", path);
    else if (id[0] != '/' || !str_format(path, sizeof path, "kubepods%s", id))
        rc = err_set(&err, E_NOT_FOUND, "container %s: not found", id);
    engine_done(done, ctx, rc < 0 ? rc : engine_limit(e, path, json, &err), &err);
}

/* ---- remove ---- */

struct removal {
    struct engine *e;
    char id[ENGINE_UID_BYTES], cgroup[ENGINE_PATH_BYTES];
    int all, cgroup_root;
    runtime_done_fn *done;
    void *ctx;
};

static int remove_all(void *ctx, struct worker_output *out)
{
    struct removal *r = ctx;
    struct timespec pause = {0, REMOVE_PAUSE_MS * 1000000};
    int rc = -E_BUSY;
    (void)out;
    for (int i = 0; i < REMOVE_TRIES && rc < 0; i++) {
        if (i)
            nanosleep(&pause, NULL);
        if ((rc = cgroup_kill(r->cgroup_root, r->cgroup)) == 0)
            rc = cgroup_remove(r->cgroup_root, r->cgroup);
    }
    specs_remove(engine_container(r->e, r->id));
    int tree = path_remove_tree(r->all, r->id);
    return tree < 0 ? tree : rc;
}

static void removed(void *ctx, const struct worker_output *w)
{
    struct removal *r = ctx;
    struct err err = {0};
    struct task *c = engine_container(r->e, r->id);
    if (w->rc < 0)
        err_set(&err, -w->rc, "remove container %s: %s", r->id, err_text(w->rc));
    if (c && w->rc == 0)
        container_free(c);
    close(r->all);
    engine_done(r->done, r->ctx, w->rc, &err);
    mem_free(r);
}

static void forgotten(void *ctx, struct shim_msg *m)
{
    (void)m;
    mem_free(ctx);
}

/* The shim's record goes too; nobody waits for that. */
static void forget(struct task *c)
{
    struct engine *e = c->pod->e;
    struct reply *r = c->pod->link ? reply_new(e, NULL) : NULL;
    if (!r)
        return;
    shim_link_begin(c->pod->link, &e->message, SHIM_FORGET);
    field_put_cstr(&e->message, SHIM_F_ID, c->id);
    if (shim_link_send(c->pod->link, &e->message, NULL, 0, forgotten, NULL, r) < 0)
        mem_free(r);
}

/* With those that it was rotated to. One that never ran has the log's name in common with its successor. */
static void remove_logs(const struct task *c)
{
    char path[4 * ENGINE_PATH_BYTES];
    unsigned rotated = 0;
    if (c->state != RUNTIME_EXITED || c->log_path[0] == '/' || !str_copy(path, sizeof path, str_of(c->log_path)))
        return;
    while (unlinkat(c->pod->e->logs_dir, path, 0) == 0)
        if (!str_format(path, sizeof path, "%s.%u", c->log_path, ++rotated))
            return;
}

void containers_remove(void *self, const char *id, runtime_done_fn *done, void *ctx)
{
    struct engine *e = self;
    struct task *c = engine_container(e, id);
    struct removal *r = c ? mem_zalloc(sizeof *r) : NULL;
    int rc = c ? r ? 0 : -E_NOMEM : 0;
    if (!r) {
        engine_done(done, ctx, rc, NULL);
        return;
    }
    *r = (struct removal){.e = e, .cgroup_root = e->cgroup, .done = done, .ctx = ctx};
    memcpy(r->id, c->id, sizeof r->id);
    container_cgroup_path(c, r->cgroup);
    log_links_remove(e->log_links, c->id);
    remove_logs(c);
    forget(c);
    rc = record_dir(c->pod->dir, "containers", 0755, &r->all, NULL);
    if (rc < 0) {
        mem_free(r);
        engine_done(done, ctx, rc, NULL);
        return;
    }
    worker_start(&e->workers, &(struct worker_job){.deadline_ms = REMOVE_DEADLINE_MS, .fn = remove_all, .done = removed, .ctx = r});
}
