/* Finding again what a former engine left: pods by their directories, shims by their sockets. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/assert.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "drivers/runtime/cgroup.h"
#include "drivers/runtime/engine_int.h"
#include "drivers/runtime/freezer.h"
#include "drivers/runtime/host_check.h"
#include "drivers/runtime/namespace_names.h"
#include "drivers/volume/kubelet_dir.h"
#include "kernel-glue/abi/path.h"

enum { START_WAIT_MS = 20000 }; /* then the start is killed, because all other pods wait for the state */

struct state_call {
    struct list link;
    const struct runtime_state_fns *fns;
    runtime_done_fn *done;
    void *ctx;
};

static int each_name(int dir, int (*fn)(void *ctx, const char *name), void *ctx)
{
    int copy = openat(dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *d = copy >= 0 ? fdopendir(copy) : NULL;
    struct dirent *e;
    int rc = 0;
    if (!d) {
        if (copy >= 0)
            close(copy);
        return -err_from_errno(errno);
    }
    while (rc == 0 && (e = readdir(d)))
        if (e->d_name[0] != '.')
            rc = fn(ctx, e->d_name);
    closedir(d);
    return rc;
}

/* ---- containers ---- */

/* A shim that still runs tells the state of its containers afterwards. */
static void recover_exit(struct task *c)
{
    struct runtime_exit x;
    struct err err = {0};
    struct stat st;
    const bool earlier = record_is_earlier_sandbox(c), shim_gone = !c->pod->alive || earlier;
    bool interrupted;
    int rc = record_exit_read(c, &x, &interrupted, &err);
    if (rc < 0 && rc != -E_NOT_FOUND)
        log_warn("container %s of pod %s: its exit code could not be read: %s", c->id, c->pod->uid, err.text);
    if (rc == 0) {
        if (shim_gone && interrupted && x.code == 0) /* a clean exit at a shutdown must not complete a Job */
            x.code = 137;
        if (c->state == RUNTIME_EXITED)
            c->exit.code = x.code;
        else
            container_exited(c, &x);
    } else if (shim_gone && fstatat(c->dir, "started", &st, 0) == 0) {
        c->state = RUNTIME_EXITED; /* with the machine or its shim; nobody saw how */
        c->exit = (struct runtime_exit){.code = 137, .signal = SIGKILL,
                                        .started_ns = (int64_t)st.st_mtime * 1000000000,
                                        .finished_ns = loop_realtime_ns(c->pod->e->loop)};
    }
    c->exit.earlier_sandbox = earlier;
    c->exit.stop_reason = record_stop_reason_read(c);
}

static int take_container(void *ctx, const char *id)
{
    struct sandbox *p = ctx;
    struct err err = {0};
    int all, rc;
    if (!record_name_ok(id, ENGINE_UID_BYTES))
        return 0;
    struct task *c = container_new(p, id);
    if (!c)
        return -E_NOMEM;
    if ((rc = record_dir(p->dir, "containers", 0755, &all, &err)) < 0)
        return rc;
    rc = record_dir(all, id, 0700, &c->dir, &err);
    if (rc == 0)
        rc = record_container_read(c, &err);
    if (rc < 0) { /* a creation that was cut short */
        log_warn("container %s of pod %s: %s; removed", id, p->uid, err.text);
        container_free(c);
        if (path_remove_tree(all, id) < 0)
            log_warn("container %s: its directory could not be removed", id);
        close(all);
        return 0;
    }
    close(all);
    recover_exit(c);
    return 0;
}

/* ---- what the shims say ---- */

void engine_report_host(const struct engine *e)
{
    if (e->events && e->events->host_checked)
        e->events->host_checked(e->events_ctx, host_check_findings(e->host));
}

static void report(struct engine *e, const struct state_call *s)
{
    struct map_iter it;
    struct str key;
    void *value;
    map_iter_init(&e->pods, &it);
    while (map_iter_next(&e->pods, &it, &key, &value)) {
        struct sandbox *p = value;
        struct task *c;
        s->fns->pod(s->ctx, p->uid, p->namespace, p->name, p->addrs, p->addr_count, p->alive && !p->adding);
        LIST_EACH(c, &p->containers, link)
            s->fns->container(s->ctx, p->uid, c->id, c->name, c->attempt, c->image_id, c->state,
                              c->state == RUNTIME_CREATED ? NULL : &c->exit);
    }
    engine_report_host(e);
    engine_done(s->done, s->ctx, 0, NULL);
}

/* A kubelet that saw such a container as created would start a second copy beside it. */
static struct task *next_starting(struct engine *e, struct map_iter *it)
{
    void *value;
    while (map_iter_next(&e->containers, it, NULL, &value)) {
        struct task *c = value;
        if (c->start && c->start->done)
            return c;
    }
    return NULL;
}

void engine_report_when_known(struct engine *e)
{
    struct state_call *s;
    struct map_iter it;
    map_iter_init(&e->containers, &it);
    if (!LIST_FIRST(&e->waiting, struct state_call, link) || e->settling || host_check_is_pending(e->host) ||
        next_starting(e, &it))
        return;
    while ((s = LIST_FIRST(&e->waiting, struct state_call, link))) {
        list_remove(&s->link);
        report(e, s);
        mem_free(s);
    }
}

static void shim_state_one(void *ctx, struct shim_msg *m)
{
    struct reply *r = ctx;
    char text[ENGINE_UID_BYTES];
    struct str id = {0};
    if (!field_get(m->fields, SHIM_F_ID, &id) || !str_copy(text, sizeof text, id))
        return;
    struct task *c = engine_container(r->e, text);
    if (!c)
        return;
    c->exit.started_ns = (int64_t)field_get_u64(m->fields, SHIM_F_STARTED, 0);
    if (field_get_u64(m->fields, SHIM_F_RUNNING, 0))
        c->state = RUNTIME_RUNNING;
    else if (c->state != RUNTIME_EXITED) {
        struct runtime_exit x = {.code = (int)field_get_u64(m->fields, SHIM_F_CODE, 0),
                                 .signal = (int)field_get_u64(m->fields, SHIM_F_SIGNAL, 0),
                                 .started_ns = c->exit.started_ns,
                                 .finished_ns = (int64_t)field_get_u64(m->fields, SHIM_F_FINISHED, 0)};
        container_exited(c, &x);
    }
}

/* The shim omits what it is still starting for the previous engine, and the kubelet has seen that start fail. */
static void kill_interrupted_starts(struct sandbox *p)
{
    char path[ENGINE_PATH_BYTES];
    struct task *c;
    struct stat st;
    LIST_EACH(c, &p->containers, link) {
        if (c->state != RUNTIME_CREATED || c->starting || fstatat(c->dir, "started", &st, 0) < 0)
            continue;
        container_cgroup_path(c, path);
        if (cgroup_kill(p->e->cgroup, path) < 0)
            log_warn("container %s: the processes of its cgroup could not be killed", c->id);
    }
}

/* A shim that is exiting can still be connected to. */
static void recover_without_shim(struct sandbox *p)
{
    struct task *c;
    p->alive = false;
    LIST_EACH(c, &p->containers, link)
        recover_exit(c);
}

static void shim_state_end(void *ctx, struct shim_msg *m)
{
    struct reply *r = ctx;
    struct engine *e = r->e;
    struct sandbox *p = engine_pod(e, r->id);
    if (p && m)
        kill_interrupted_starts(p);
    else if (p && p->alive && p->link)
        recover_without_shim(p);
    mem_free(r);
    ASSERT(e->settling > 0);
    e->settling--;
    engine_report_when_known(e);
}

static int ask_state(struct sandbox *p)
{
    struct reply *r = reply_new(p->e, NULL);
    if (!r)
        return -E_NOMEM;
    STR_MUST_COPY(r->id, sizeof r->id, str_of(p->uid));
    shim_link_begin(p->link, &p->e->message, SHIM_STATE);
    int rc = shim_link_send(p->link, &p->e->message, NULL, 0, shim_state_end, shim_state_one, r);
    if (rc < 0)
        mem_free(r);
    else
        p->e->settling++;
    if (rc == -E_CLOSED)
        recover_without_shim(p);
    return rc;
}

/* ---- pods ---- */

/* A directory without a record that still has mounts, or CSI or NFS volumes. It is reported as a pod that has ended,
 * and so is torn down as any other. */
static int keep_orphan(struct engine *e, const char *uid)
{
    char cgroup[ENGINE_PATH_BYTES];
    struct err err = {0};
    struct sandbox *p = pod_new(e, uid);
    if (!p)
        return -E_NOMEM;
    STR_MUST_FORMAT(cgroup, sizeof cgroup, "pod%s", uid);
    p->namespace = mem_strdup("");
    p->name = mem_strdup(uid);
    p->hostname = mem_strdup("");
    p->cgroup = mem_strdup(cgroup);
    p->host_network = p->had_containers = true;
    if (!p->namespace || !p->name || !p->hostname || !p->cgroup)
        return -E_NOMEM;
    if (pod_open_dirs(p, &err) < 0)
        log_warn("orphaned pod %s: %s", uid, err.text);
    return 0;
}

/* After a power cut, or after release 0.1.0 has removed the pod. */
static int take_orphan(void *ctx, const char *uid)
{
    struct engine *e = ctx;
    struct stat st;
    if (!record_name_ok(uid, ENGINE_UID_BYTES) || engine_pod(e, uid))
        return 0;
    bool gone = kubelet_dir_clear_pod(e->kubelet_pods.fd, uid, true) == 0 && path_stat_cached(e->kubelet_pods.fd, uid, &st) < 0;
    return gone ? 0 : keep_orphan(e, uid);
}

static int take_pod(void *ctx, const char *uid)
{
    struct engine *e = ctx;
    struct err err = {0};
    char cgroup[ENGINE_PATH_BYTES];
    int rc, all;
    if (!record_name_ok(uid, ENGINE_UID_BYTES))
        return 0;
    struct sandbox *p = pod_new(e, uid);
    rc = p ? pod_open_dirs(p, &err) : -E_NOMEM;
    if (rc == 0 || (rc == -E_NO_SPACE && p->dir >= 0)) /* after a reboot, only its run directory is missing */
        rc = record_pod_read(p, &err);
    if (rc < 0) {
        log_warn("pod %s: %s; removed", uid, err.text);
        if (p)
            pod_free(p);
        return path_remove_tree(e->run_dir, uid) < 0 || path_remove_tree(e->pods_dir, uid) < 0 ? keep_orphan(e, uid) : 0;
    }
    freezer_thaw_pod(p);
    p->had_containers = p->shim_pid != 0;
    if (!p->shim_pid || pod_connect(p) < 0) {
        pod_cgroup_path(p, "", cgroup);
        if (cgroup_kill(e->cgroup, cgroup) < 0)
            log_warn("pod %s: the processes of its cgroup could not be killed", uid);
    }
    if ((rc = record_dir(p->dir, "containers", 0755, &all, &err)) == 0) {
        rc = each_name(all, take_container, p);
        close(all);
    }
    if (rc == 0 && p->link && ask_state(p) < 0)
        log_warn("pod %s: its shim does not respond", uid);
    return rc;
}

int engine_recover(struct engine *e, struct err *err)
{
    int rc = each_name(e->pods_dir, take_pod, e);
    if (rc == 0 && e->kubelet_pods.fd >= 0)
        rc = each_name(e->kubelet_pods.fd, take_orphan, e);
    if (rc == 0)
        namespace_names_recover(e);
    return rc < 0 ? err_set(err, -rc, "recover pods: %s", err_text(rc)) : 0;
}

void engine_state(void *self, const struct runtime_state_fns *fns, runtime_done_fn *done, void *ctx)
{
    struct engine *e = self;
    struct state_call now = {.fns = fns, .done = done, .ctx = ctx};
    struct map_iter it;
    struct task *c;
    bool known = !e->settling && !host_check_is_pending(e->host);
    for (map_iter_init(&e->containers, &it); (c = next_starting(e, &it)); known = false)
        loop_timer_set(e->loop, &c->start_deadline, START_WAIT_MS);
    if (known) {
        report(e, &now);
        return;
    }
    struct state_call *s = mem_dup(&now, sizeof now);
    if (!s)
        engine_done(done, ctx, -E_NOMEM, NULL);
    else
        list_push_back(&e->waiting, &s->link);
}
