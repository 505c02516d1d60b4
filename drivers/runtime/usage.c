/*
 * Resource usage of a pod, container or volume. Directories are walked in a worker. See engine.h.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "drivers/runtime/cgroup.h"
#include "drivers/runtime/usage.h"
#include "drivers/runtime/worker.h"
#include "drivers/volume/local.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/container_names.h"

enum { DEADLINE_MS = 20000, WALKERS = 2, LOG_PATH_BYTES = 512 };

struct usage_call {
    struct list link; /* in engine.to_walk */
    struct engine *e;
    bool disk;
    uint64_t namespace; /* a hash; 0: it is not for a pod */

    /* Valid in the worker's copy of the process only. */
    const struct sandbox *pod;
    const struct task *task;
    const char *volume;

    struct runtime_usage usage;
    runtime_usage_fn *done;
    void *ctx;
    char of[];
};

static int64_t proc_number(long pid, const char *file, const char *key)
{
    char path[64], line[256];
    int64_t number = 0;
    STR_MUST_FORMAT(path, sizeof path, "/proc/%ld/%s", pid, file);
    FILE *f = fopen(path, "re");
    if (!f)
        return 0;
    while (fgets(line, sizeof line, f))
        if (str_starts(str_of(line), str_of(key)))
            number = strtoll(line + strlen(key), NULL, 10);
    fclose(f);
    return number;
}

void usage_of_processes(const struct task *c, struct worker_output *worker, int64_t values[4])
{
    char cgroup[ENGINE_PATH_BYTES], path[ENGINE_PATH_BYTES + 16], line[32];
    int fd = -1;
    container_cgroup_path(c, cgroup);
    STR_MUST_FORMAT(path, sizeof path, "%s/cgroup.procs", cgroup);
    if (worker_enter(worker, cgroup) <
        0) /* a process that hangs on a mount may lock its memory map */
        return;
    FILE *list =
        path_open_plain(c->pod->e->cgroup, path, O_RDONLY, true, &fd) == 0 ? fdopen(fd, "r") : NULL;
    if (!list)
        return;
    while (fgets(line, sizeof line, list)) {
        long pid = strtol(line, NULL, 10);
        values[USAGE_RESIDENT_BYTES] += proc_number(pid, "smaps_rollup", "Pss:") * 1024;
        values[USAGE_THREADS] += proc_number(pid, "status", "Threads:");
    }
    fclose(list);
    worker_leave(worker);
}

static int count_pod_files(const struct usage_call *u, int64_t values[4])
{
    const struct sandbox *p = u->pod;
    char path[LOG_PATH_BYTES], logs[POD_LOG_DIR_BYTES];
    STR_MUST_FORMAT(path, sizeof path, "volumes/%s", u->volume ? u->volume : ".");
    int rc = u->task ? 0 : usage_of_tree(p->dir, path, values);
    if (rc < 0 || u->volume)
        return rc;
    if (!u->task) /* /etc/hosts and the like can be written too */
        rc = usage_of_tree(p->dir, "files", values);
    pod_log_dir(p->namespace, p->name, p->uid, logs);
    if (rc < 0 || !str_format(path, sizeof path, "%s/%s", logs, u->task ? u->task->name : "."))
        return rc;
    return usage_of_tree(p->e->logs_dir, path, values);
}

static bool lacks_controllers(const struct usage_call *u)
{
    return u->usage.memory_bytes < 0 || u->usage.threads < 0;
}

static int count_in_child(void *ctx, struct worker_output *out)
{
    int64_t *values = out->values;
    const struct usage_call *u = ctx;
    struct task *c;
    if (!u->pod)
        return usage_of_tree(u->e->volumes_dir, u->volume, values);
    int rc = u->disk ? count_pod_files(u, values) : 0;
    if (u->volume)
        return rc;
    LIST_EACH (c, &u->pod->containers, link) {
        if (u->task ? c != u->task : c->state != RUNTIME_RUNNING)
            continue;
        if (u->disk && rc == 0)
            rc = usage_of_tree(c->dir, ".", values); /* writable layer, VOLUMEs, termination log */
        if (lacks_controllers(u))
            usage_of_processes(c, out, values);
    }
    return rc;
}

static void response(struct usage_call *u, bool found)
{
    const struct runtime_result ok = {0, ""},
                                gone = {-E_NOT_FOUND, "no such pod, container or volume"};
    u->done(u->ctx, found ? &ok : &gone, found ? &u->usage : NULL);
    mem_free(u);
}

static void walk_next(struct engine *e);

static void counted(void *ctx, const struct worker_output *w)
{
    struct usage_call *u = ctx;
    struct engine *e = u->e;
    if (w->rc < 0 && u->disk)
        log_warn("cannot measure the disk usage of %s: %s", u->of, w->err.text);
    /* An unfinished walk gives a lower bound of the bytes, and leaves the inodes unknown. */
    if (u->disk && (w->rc == 0 || w->values[USAGE_DISK_BYTES] > 0))
        u->usage.fs_bytes = w->values[USAGE_DISK_BYTES];
    if (u->disk && w->rc == 0)
        u->usage.inodes = w->values[USAGE_INODES];
    if (w->rc == 0 && u->usage.memory_bytes < 0)
        u->usage.memory_bytes = u->usage.working_set_bytes = w->values[USAGE_RESIDENT_BYTES];
    if (w->rc == 0 && u->usage.threads < 0)
        u->usage.threads = w->values[USAGE_THREADS];
    e->walkers -= u->disk;
    response(u, true);
    walk_next(e);
}

static void read_cgroup(struct usage_call *u)
{
    char path[ENGINE_PATH_BYTES];
    int fd = -1;
    pod_cgroup_path(u->pod, u->task ? u->task->id : "", path);
    if (path_open_plain(u->pod->e->cgroup, path, O_RDONLY | O_DIRECTORY, true, &fd) < 0)
        return;
    int64_t usec = cgroup_read(fd, "cpu.stat", "usage_usec");
    u->usage.cpu_ns = usec >= 0 ? usec * 1000 : -1;
    u->usage.memory_bytes = cgroup_read(fd, "memory.current", NULL);
    u->usage.working_set_bytes = cgroup_working_set(fd);
    u->usage.threads = cgroup_read(fd, "pids.current", NULL);
    close(fd);
}

static bool is_local_volume(const struct engine *e, const char *path)
{
    char own[PATH_MAX];
    STR_MUST_FORMAT(own, sizeof own, "%s/volumes", e->o.data_dir);
    return local_volume_is_own(&(struct local_volumes){e->volumes_dir, own}, path);
}

static const struct sandbox *pod_of(const struct usage_call *u)
{
    const struct task *task = engine_container(u->e, u->of);
    return task ? task->pod : map_get(&u->e->pods, str_make(u->of, strcspn(u->of, "/:")));
}

static void begin(struct usage_call *u)
{
    struct engine *e = u->e;
    const char *slash = strchr(u->of, '/');
    u->task = engine_container(e, u->of);
    u->pod = pod_of(u);
    u->volume = slash ? slash + 1 : NULL;
    if (is_local_volume(e, u->of)) {
        u->volume = strrchr(u->of, '/') + 1;
    } else if (!u->pod || (slash && !record_name_ok(u->volume, ENGINE_UID_BYTES))) {
        response(u, false);
        return;
    }
    if (!slash)
        read_cgroup(u);
    if (!u->disk && !lacks_controllers(u)) {
        response(u, true);
        return;
    }
    e->walkers += u->disk;
    worker_start(&e->workers,
                 &(struct worker_job){
                     .deadline_ms = DEADLINE_MS, .fn = count_in_child, .done = counted, .ctx = u});
}

/* Namespaces take turns, so that large trees in one do not delay the limits of the others. */
static void move_to_back(struct list *queue, uint64_t namespace)
{
    const struct list *last = queue->prev;
    for (struct list *at = queue->next, *next; at != queue; at = next) {
        next = at == last ? queue : at->next;
        if (LIST_OF(at, struct usage_call, link)->namespace == namespace) {
            list_remove(at);
            list_push_back(queue, at);
        }
    }
}

/* All pods are asked about at once, and a process for each would take the disk from the store. */
static void walk_next(struct engine *e)
{
    while (e->walkers < WALKERS && !list_empty(&e->to_walk)) {
        struct usage_call *u = LIST_FIRST(&e->to_walk, struct usage_call, link);
        list_remove(&u->link);
        move_to_back(&e->to_walk, u->namespace);
        begin(u);
    }
}

void usage_measure(void *self, const char *id, runtime_usage_fn *done, void *ctx)
{
    struct engine *e = self;
    size_t size = strlen(id) + 1;
    struct usage_call *u = mem_alloc(sizeof *u + size);
    if (!u) {
        done(ctx, &(struct runtime_result){-E_NOMEM, "out of memory"}, NULL);
        return;
    }
    *u = (struct usage_call){.e = e,
                             .disk = !strstr(id, RUNTIME_USAGE_NO_DISK),
                             .usage = RUNTIME_USAGE_UNKNOWN,
                             .done = done,
                             .ctx = ctx};
    memcpy(u->of, id, size);
    const struct sandbox *pod = pod_of(u);
    u->namespace = pod ? str_hash(str_of(pod->namespace)) : 0;
    list_init(&u->link);
    if (u->disk)
        list_push_back(&e->to_walk, &u->link);
    else
        begin(u);
    walk_next(e);
}
