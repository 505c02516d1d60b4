/* Pods: directories, cgroup, namespaces, network, shim; and their end. See engine.h. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "drivers/runtime/api_access.h"
#include "drivers/runtime/cgroup.h"
#include "drivers/runtime/engine_int.h"
#include "drivers/runtime/external.h"
#include "drivers/runtime/log_links.h"
#include "drivers/runtime/namespace_names.h"
#include "drivers/runtime/pod_network.h"
#include "drivers/runtime/worker.h"
#include "drivers/volume/volume.h"
#include "kernel-glue/abi/mount.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"

enum { REMOVE_DEADLINE_MS = 120000, REMOVE_TRIES = 200, REMOVE_PAUSE_MS = 20, LEAVES = 100 };

static const char *const pod_files[] = {"hosts", "hostname", "resolv.conf"};

struct sandbox *pod_new(struct engine *e, const char *uid)
{
    struct sandbox *p = mem_zalloc(sizeof *p);
    if (!p)
        return NULL;
    p->e = e;
    p->dir = p->run = p->shim_pidfd = -1;
    STR_MUST_COPY(p->uid, sizeof p->uid, str_of(uid));
    list_init(&p->containers);
    if (map_set(&e->pods, str_of(uid), p, NULL) < 0) {
        mem_free(p);
        return NULL;
    }
    return p;
}

/* Its socket closes before it has quite ended: then a later call gets it. */
static void reap_shim(struct sandbox *p)
{
    int code, sig;
    if (p->shim_pidfd < 0 || process_reap(p->shim_pidfd, &code, &sig) == PROCESS_RUNNING)
        return;
    close(p->shim_pidfd);
    p->shim_pidfd = -1;
}

/* Back to a pod of which only the uid and the containers are known. */
static void clear(struct sandbox *p)
{
    struct shim_link *link = p->link;
    p->link = NULL;
    shim_link_free(link);
    reap_shim(p);
    if (p->shim_pidfd >= 0)
        close(p->shim_pidfd);
    if (p->dir >= 0)
        close(p->dir);
    if (p->run >= 0)
        close(p->run);
    mem_free(p->namespace);
    mem_free(p->name);
    mem_free(p->hostname);
    mem_free(p->cgroup);
    p->namespace = p->name = p->hostname = p->cgroup = NULL;
    p->dir = p->run = p->shim_pidfd = -1;
    p->shim_pid = 0;
    p->early_shim = p->killed = false;
    p->addr_count = p->joined_count = 0;
    p->alive = false;
}

void pod_free(struct sandbox *p)
{
    struct task *c;
    while ((c = LIST_FIRST(&p->containers, struct task, link)))
        container_free(c);
    map_remove(&p->e->pods, str_of(p->uid));
    clear(p);
    mem_free(p);
}

void pod_cgroup_path(const struct sandbox *p, const char *leaf, char ret_path[ENGINE_PATH_BYTES])
{
    STR_MUST_FORMAT(ret_path, ENGINE_PATH_BYTES, "kubepods/%s%s%s", p->cgroup, leaf[0] ? "/" : "", leaf);
}

int pod_open_dirs(struct sandbox *p, struct err *err)
{
    int fd, rc = record_dir(p->e->pods_dir, p->uid, 0700, &p->dir, err);
    static const char *const parts[] = {"files", "volumes", "containers"};
    for (size_t i = 0; rc == 0 && i < sizeof parts / sizeof parts[0]; i++)
        if ((rc = record_dir(p->dir, parts[i], 0755, &fd, err)) == 0)
            close(fd);
    /* Velero requires one for each pod. A pod that runs does not, also on a full disk. */
    if (rc == 0 && mkdirat(p->e->kubelet_pods.fd, p->uid, 0750) < 0 && errno != EEXIST)
        log_warn("backup tools will not find %s/pods/%s: %s", p->e->kubelet_pods.parent, p->uid, strerror(errno));
    return rc == 0 ? record_dir(p->e->run_dir, p->uid, 0700, &p->run, err) : rc;
}

/* ---- the shim's messages ---- */

static void shim_event(void *ctx, const struct shim_msg *m)
{
    struct sandbox *p = ctx;
    struct str id;
    char text[ENGINE_UID_BYTES];
    if (m->type == SHIM_EXEC_EXITED) {
        sessions_exec_exited(p->e, m);
        return;
    }
    if (m->type != SHIM_EXITED || !field_get(m->fields, SHIM_F_ID, &id) || !str_copy(text, sizeof text, id))
        return;
    struct task *c = engine_container(p->e, text);
    struct runtime_exit x = {.code = (int)field_get_u64(m->fields, SHIM_F_CODE, 0),
                             .signal = (int)field_get_u64(m->fields, SHIM_F_SIGNAL, 0),
                             .started_ns = (int64_t)field_get_u64(m->fields, SHIM_F_STARTED, 0),
                             .finished_ns = (int64_t)field_get_u64(m->fields, SHIM_F_FINISHED, 0)};
    if (c && c->state != RUNTIME_EXITED)
        container_exited(c, &x);
}

/* The shim is gone: whatever it left is ended, and nobody will write its exit codes any more. */
static void shim_closed(void *ctx)
{
    struct sandbox *p = ctx;
    struct task *c;
    char path[ENGINE_PATH_BYTES];
    p->link = NULL;
    p->alive = false;
    namespace_names_remove(p);
    if (!p->removing && !p->killed)
        log_err("the shim of pod %s/%s exited: its containers are killed", p->namespace, p->name);
    pod_cgroup_path(p, "", path);
    if (cgroup_kill(p->e->cgroup, path) < 0)
        log_warn("pod %s/%s: the processes of its cgroup could not be killed", p->namespace, p->name);
    LIST_EACH(c, &p->containers, link)
        if (c->state == RUNTIME_RUNNING || c->starting) {
            c->starting = false;
            c->state = RUNTIME_EXITED;
            c->exit = (struct runtime_exit){.code = 137, .signal = SIGKILL, .started_ns = c->exit.started_ns,
                                            .finished_ns = loop_realtime_ns(p->e->loop)};
        }
    reap_shim(p);
    if (!p->removing && p->e->events)
        p->e->events->pod_died(p->e->events_ctx, p->uid);
    LIST_EACH(c, &p->containers, link)
        sessions_of_gone(p->e, c->id);
}

static pid_t shim_pid(void *ctx)
{
    const struct sandbox *p = ctx;
    return p->shim_pid;
}

/* The containers die with their shim, so one that is only stopped is continued. */
static void shim_unresponsive(void *ctx, const struct liveness *l)
{
    const struct sandbox *p = ctx;
    const bool stopped = l->last.activity == PROCESS_STOPPED;
    if (l->verdict != LIVENESS_STUCK) {
        log_warn("the shim of pod %s/%s does not respond: check %s", p->namespace, p->name,
                 l->verdict == LIVENESS_DISK_WAIT ? "the node's disk and the pod's volumes"
                                                  : "whether the pod is frozen or lacks CPU time");
        return;
    }
    kill(p->shim_pid, stopped ? SIGCONT : SIGKILL);
    log_err("the shim of pod %s/%s is %s: %s", p->namespace, p->name, liveness_cause(l), stopped ? "continued" : "killed");
}

static const struct shim_link_fns link_fns = {shim_event, shim_closed, shim_pid, shim_unresponsive};

int pod_connect(struct sandbox *p)
{
    int rc = shim_link_open(p->e->loop, p->run, "shim.sock", &link_fns, p, &p->link);
    p->alive = rc == 0;
    return rc;
}

/* ---- creation ---- */

static int copy_fields(struct sandbox *p, const struct runtime_pod *from)
{
    p->namespace = mem_strdup(from->namespace);
    p->name = mem_strdup(from->name);
    p->hostname = mem_strdup(from->hostname ? from->hostname : "");
    p->cgroup = mem_strdup(from->cgroup);
    p->host_network = from->host_network;
    p->host_pid = from->host_pid;
    p->host_ipc = from->host_ipc;
    p->external = p->awaits_sandbox = from->external_runtime && from->external_runtime[0];
    p->addr_count = from->host_network ? 0 : from->addr_count;
    memcpy(p->addrs, from->addrs, sizeof p->addrs);
    return p->namespace && p->name && p->hostname && p->cgroup ? 0 : -E_NOMEM;
}

static int make_files(struct sandbox *p, struct err *err)
{
    int files, rc = record_dir(p->dir, "files", 0755, &files, err);
    for (size_t i = 0; rc == 0 && i < sizeof pod_files / sizeof pod_files[0]; i++) {
        int fd = openat(files, pod_files[i], O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0644);
        if (fd < 0)
            rc = err_set_errno(err, "%s", pod_files[i]);
        else
            close(fd);
    }
    if (rc == 0)
        close(files);
    return rc;
}

static int make_shm(struct sandbox *p, struct err *err)
{
    static const char *const options[] = {"mode=1777", "size=67108864", NULL};
    int target, fd, rc;
    if (p->host_ipc)
        return 0;
    if ((rc = record_dir(p->run, "shm", 0700, &target, err)) < 0)
        return rc;
    if (!volume_is_mounted(p->run, "shm")) {
        rc = mount_new("tmpfs", "shm", options, MOUNT_NO_SUID | MOUNT_NO_DEV | MOUNT_NO_EXEC, &fd, err);
        if (rc == 0 && mount_attach(fd, target) < 0)
            rc = err_set_errno(err, "mount shm of the pod");
        if (rc == 0)
            close(fd);
    }
    close(target);
    return rc;
}

/* Never one that was there before: Linux 6.14 and later also kill what is
 * cloned into a cgroup after it was killed once. */
int pod_make_leaf(struct sandbox *p, const char *name, int *ret_fd, struct err *err)
{
    char path[ENGINE_PATH_BYTES], leaf[24];
    int fd;
    STR_MUST_COPY(leaf, sizeof leaf, str_of(name));
    for (int i = 1; i < LEAVES; i++) {
        pod_cgroup_path(p, leaf, path);
        if (path_open_plain(p->e->cgroup, path, O_PATH, true, &fd) < 0)
            return cgroup_make(p->e->cgroup, path, ret_fd, err);
        close(fd);
        if (cgroup_remove(p->e->cgroup, path) == 0)
            return cgroup_make(p->e->cgroup, path, ret_fd, err);
        STR_MUST_FORMAT(leaf, sizeof leaf, "%s.%d", name, i);
    }
    return err_set(err, E_BUSY, "old processes of the pod do not exit");
}

static int make_cgroup(struct sandbox *p, const struct runtime_pod *from, int *ret_leaf, struct err *err)
{
    char path[ENGINE_PATH_BYTES];
    pod_cgroup_path(p, "", path);
    int rc = engine_limit(p->e, path, from->resources_json.n ? from->resources_json : STR("{}"), err);
    return rc == 0 ? pod_make_leaf(p, "shim", ret_leaf, err) : rc;
}

static int start_shim(struct sandbox *p, bool own_users, int cgroup, struct err *err)
{
    unsigned namespaces = (p->host_network ? 0 : PROCESS_NEW_NET | PROCESS_NEW_UTS) |
                          (p->host_ipc ? 0 : PROCESS_NEW_IPC) | (p->host_pid ? 0 : PROCESS_NEW_PID);
    struct shim_start s = {.cgroup_fd = cgroup, .namespaces = namespaces, .uid = p->uid,
                           .joined = own_users ? namespaces & ~(unsigned)PROCESS_NEW_PID : 0};
    struct namespace_holder holder = {0};
    int rc = p->e->shim_program >= 0 ? 0 : prepare_program(&p->e->shim_program, err);
    if (rc < 0 || (rc = shim_listen(p->run, "shim.sock", &s.listen_fd, err)) < 0)
        return rc;
    if (own_users)
        rc = security_users_hold(p, s.joined, &holder, err);
    s.program_fd = p->e->shim_program;
    s.holder_pidfd = holder.pidfd;
    if (rc == 0)
        rc = shim_spawn(&s, &p->shim_pid, &p->shim_pidfd, err);
    if (holder.pid)
        user_namespace_release(&holder);
    close(s.listen_fd);
    if (rc == 0 && (rc = pod_connect(p)) < 0)
        rc = err_set(err, -rc, "connect to the shim: %s", err_text(rc));
    return rc;
}

static int check(struct engine *e, const struct runtime_pod *p, struct err *err)
{
    if (!record_name_ok(p->uid, ENGINE_UID_BYTES) || !p->name || !p->namespace || !p->cgroup ||
        strlen(p->cgroup) > ENGINE_PATH_BYTES / 2 || strstr(p->cgroup, "..") || p->addr_count > RUNTIME_MAX_ADDRS)
        return err_set(err, E_BAD_REQUEST, "pod: bad uid, name or cgroup");
    if (strlen(p->namespace) > NAME_MAX || strlen(p->name) > NAME_MAX)
        return err_set(err, E_LIMIT, "pod: its name and namespace may have %d bytes each", NAME_MAX);
    const struct sandbox *have = engine_pod(e, p->uid);
    return have && (have->alive || have->removing || have->adding)
               ? err_set(err, E_EXISTS, "pod %s already exists", p->uid) : external_check_pod(e, p, err);
}

static void said_hello(void *ctx, struct shim_msg *m)
{
    struct reply *r = ctx;
    struct err err = {0};
    struct str text = {0};
    int rc = m ? -(int)field_get_u64(m->fields, SHIM_F_RC, E_INTERNAL) : err_set(&err, E_UNAVAILABLE, "the shim died");
    if (m && rc < 0 && field_get(m->fields, SHIM_F_TEXT, &text))
        err_set(&err, -rc, STR_FMT, STR_ARG(text));
    engine_done(r->done, r->ctx, rc, &err);
    mem_free(r);
}

static int hello(struct sandbox *p, const struct runtime_pod *from, runtime_done_fn *done, void *ctx, struct err *err)
{
    /* In a network of its own everybody may serve port 80 and ping; what the pod sets comes after. */
    static const char *const defaults[] = {"-net.ipv4.ip_unprivileged_port_start=0",
                                           "-net.ipv4.ping_group_range=0 65535", /* all of its own users */
                                           "-net.ipv4.ping_group_range=0 2147483647"};
    struct buf *m = &p->e->message;
    unsigned own = (p->host_network ? 0 : PROCESS_NEW_NET) | (p->host_ipc ? 0 : PROCESS_NEW_IPC);
    shim_link_begin(p->link, m, SHIM_HELLO);
    field_put_u64(m, SHIM_F_OWN_USERS, from->own_users);
    if (!p->host_network && p->hostname[0])
        field_put_cstr(m, SHIM_F_HOSTNAME, p->hostname);
    for (size_t i = 0; !p->host_network && i < sizeof defaults / sizeof defaults[0]; i++)
        field_put_cstr(m, SHIM_F_SYSCTL, defaults[i]);
    for (const char *const *s = from->sysctls; s && *s; s++) {
        char *text CLEANUP_FREE = mem_strdup(*s);
        if (!text || !(prepare_sysctl(text) & own))
            return text ? err_set(err, E_PERM, "sysctl %s is not namespaced for this pod", *s) : err_set(err, E_NOMEM, "out of memory");
        field_put_cstr(m, SHIM_F_SYSCTL, text);
    }
    struct reply *r = reply_new(p->e, ctx);
    if (!r)
        return err_set(err, E_NOMEM, "out of memory");
    r->done = done;
    int rc = shim_link_send(p->link, m, NULL, 0, said_hello, NULL, r);
    if (rc < 0) {
        mem_free(r);
        return err_set(err, -rc, "request to the shim: %s", err_text(rc));
    }
    return 0;
}

/* A pod that could not be made: its processes end, the rest stays until it is made again or removed. */
void pod_give_up(struct sandbox *p)
{
    struct shim_link *link = p->link;
    char path[ENGINE_PATH_BYTES];
    p->link = NULL;
    p->alive = false;
    shim_link_free(link);
    namespace_names_remove(p);
    if (!p->cgroup)
        return;
    pod_cgroup_path(p, "", path);
    if (cgroup_kill(p->e->cgroup, path) < 0)
        log_warn("pod %s: the processes of its cgroup could not be killed", p->uid);
}

void pods_create(void *self, const struct runtime_pod *from, runtime_done_fn *done, void *ctx)
{
    struct engine *e = self;
    struct err err = {0};
    int leaf = -1, rc = check(e, from, &err);
    if (rc < 0) {
        engine_done(done, ctx, rc, &err);
        return;
    }
    struct sandbox *p = engine_pod(e, from->uid);
    if (p) { /* its shim is dead; directories are used again, its containers stay as exited */
        record_earlier_sandbox(p);
        clear(p);
    } else {
        p = pod_new(e, from->uid);
    }
    rc = p ? copy_fields(p, from) : -E_NOMEM;
    if (rc == 0)
        rc = pod_open_dirs(p, &err);
    if (rc == 0) /* before there is anything to find again */
        rc = record_pod_write(p, &err);
    if (rc == 0)
        rc = make_files(p, &err);
    if (rc == 0)
        rc = make_shm(p, &err);
    if (rc == 0)
        rc = make_cgroup(p, from, &leaf, &err);
    if (rc == 0)
        rc = start_shim(p, from->own_users, leaf, &err);
    if (rc == 0 && p->external)
        rc = external_begin(p, from->external_runtime, &done, &ctx);
    if (rc == 0)
        rc = pod_network_begin(p, from->network_json, &done, &ctx, &err);
    if (leaf >= 0)
        close(leaf);
    if (rc == 0)
        rc = hello(p, from, done, ctx, &err);
    if (rc < 0) {
        if (p)
            pod_give_up(p);
        engine_done(done, ctx, rc, &err);
    }
}

void pods_file(void *self, const char *uid, const char *name, struct str content, runtime_done_fn *done, void *ctx)
{
    struct sandbox *p = engine_pod(self, uid);
    struct err err = {0};
    int files, rc = -E_BAD_REQUEST;
    for (size_t i = 0; i < sizeof pod_files / sizeof pod_files[0]; i++)
        if (cstr_eq(name, pod_files[i]))
            rc = 0;
    if (rc < 0 || !p)
        rc = err_set(&err, p ? E_BAD_REQUEST : E_NOT_FOUND, "pod file %s of %s: not known", name, uid);
    if (rc == 0 && (rc = record_dir(p->dir, "files", 0755, &files, &err)) == 0) {
        /* In place: containers hold bind mounts of this very file. */
        int fd = openat(files, name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0644);
        if (fd < 0 || write(fd, content.p, content.n) != (ssize_t)content.n || fchmod(fd, 0644) < 0)
            rc = err_set_errno(&err, "pod file %s", name);
        if (fd >= 0)
            close(fd);
        close(files);
    }
    engine_done(done, ctx, rc, &err);
}

int pod_source(struct sandbox *p, struct task *c, const char *what, int *ret_fd, struct err *err)
{
    char path[64];
    int rc;
    if (strncmp(what, "termination/", 12) == 0)
        rc = path_open_plain(c->dir, "termination", O_PATH, true, ret_fd);
    else if (cstr_eq(what, "shm") && p->host_ipc)
        rc = (*ret_fd = open("/dev/shm", O_PATH | O_DIRECTORY | O_CLOEXEC)) < 0 ? -err_from_errno(errno) : 0;
    else if (cstr_eq(what, "shm"))
        rc = path_open_plain(p->run, "shm", O_PATH | O_DIRECTORY, false, ret_fd);
    else {
        if (!str_format(path, sizeof path, "files/%s", what))
            return err_set(err, E_LIMIT, "mount source pod:%s: too long", what);
        rc = path_open_plain(p->dir, path, O_PATH, true, ret_fd);
    }
    return rc < 0 ? err_set_errno(err, "mount source pod:%s", what) : 0;
}

/* ---- the end ---- */

struct removal {
    struct engine *e;
    char uid[ENGINE_UID_BYTES], cgroup[ENGINE_PATH_BYTES];
    int cgroup_root;
    bool was_alive, keep_files;
    runtime_done_fn *done;
    void *ctx;
};

/* In the worker: everything may take its time here. */
static int remove_all(void *ctx, struct worker_output *out)
{
    struct removal *r = ctx;
    struct timespec pause = {0, REMOVE_PAUSE_MS * 1000000};
    struct err err = {0};
    struct sandbox *p = engine_pod(r->e, r->uid);
    struct task *c;
    int network = r->was_alive ? pod_network_hold(p) : -1, rc = -E_BUSY;
    for (int i = 0; i < REMOVE_TRIES && rc < 0; i++) {
        if (i)
            nanosleep(&pause, NULL);
        if ((rc = cgroup_kill(r->cgroup_root, r->cgroup)) == 0)
            rc = cgroup_remove(r->cgroup_root, r->cgroup);
    }
    if (rc == -E_BUSY)
        err_set(&err, E_BUSY, "its processes do not exit; they may wait for a volume that does not respond");
    struct err network_err = {0};
    if (pod_network_end(p, network, &network_err) < 0)
        rc = err_set(&err, network_err.code, "%s", network_err.text);
    LIST_EACH(c, &p->containers, link)
        specs_remove(c);
    int files = pod_files_remove(p, r->keep_files, out);
    if (files == 0)
        out->err = err;
    return files < 0 ? files : rc;
}

static void removed(void *ctx, const struct worker_output *w)
{
    struct removal *r = ctx;
    struct err err = {0};
    struct sandbox *p = engine_pod(r->e, r->uid);
    int rc = w->rc;
    if (rc < 0)
        err_set(&err, -rc, "remove pod %s: %s", r->uid, w->err.text);
    if (p && rc == 0 && r->keep_files) {
        reap_shim(p);
        p->addr_count = p->joined_count = 0;
        rc = record_pod_write(p, &err);
    }
    if (p && rc == 0 && !r->keep_files)
        pod_free(p);
    else if (p)
        p->removing = false; /* asked again, it goes on */
    engine_done(r->done, r->ctx, rc, &err);
    mem_free(r);
}

static void take_down(struct engine *e, const char *uid, bool keep_files, runtime_done_fn *done, void *ctx)
{
    struct sandbox *p = engine_pod(e, uid);
    if (p && (p->adding || p->volume_workers)) {
        engine_done(done, ctx, -E_AGAIN, NULL);
        return;
    }
    struct removal *r = p ? mem_zalloc(sizeof *r) : NULL;
    if (!r) {
        engine_done(done, ctx, p ? -E_NOMEM : 0, NULL);
        return;
    }
    *r = (struct removal){.e = e, .cgroup_root = e->cgroup, .was_alive = p->alive, .done = done, .ctx = ctx};
    r->keep_files = keep_files;
    memcpy(r->uid, p->uid, sizeof r->uid);
    pod_cgroup_path(p, "", r->cgroup);
    p->removing = true;
    p->alive = false;
    api_access_revoke(p);
    struct task *c;
    LIST_EACH(c, &p->containers, link) {
        sessions_of_gone(e, c->id);
        mount_sources_close(c);
        if (!keep_files)
            log_links_remove(e->log_links, c->id);
    }
    struct shim_link *link = p->link;
    p->link = NULL;
    shim_link_free(link);
    worker_start(&e->workers, &(struct worker_job){.deadline_ms = REMOVE_DEADLINE_MS, .fn = remove_all, .done = removed, .ctx = r});
}

void pods_stop(void *self, const char *uid, runtime_done_fn *done, void *ctx)
{
    struct engine *e = self;
    struct map_iter it;
    void *value;
    for (map_iter_init(&e->sessions, &it); map_iter_next(&e->sessions, &it, NULL, &value);) {
        const struct session *s = value;
        const struct task *c = engine_container(e, s->container_id);
        if (c && s->state != SESSION_ENDED && cstr_eq(c->pod->uid, uid)) { /* the shim may still hold output for it */
            engine_done(done, ctx, -E_AGAIN, NULL);
            return;
        }
    }
    take_down(e, uid, true, done, ctx);
}

void pods_remove(void *self, const char *uid, runtime_done_fn *done, void *ctx)
{
    take_down(self, uid, false, done, ctx);
}
