/* See point_query.h. */
#include "cmd/cli/point_query.h"

#include "cmd/cli/node.h"
#include "kube/volume/restore_point.h"
#include "kube/volume/volume_job.h"

enum {
    /* A node runs them in turn, and the leader deletes one that has waited for ten minutes. */
    RUNNING_MAX = 16,
    NODE_GRACE_MS = 30 * 1000,
};

struct run {
    struct point_query *const *queries;
    size_t count, started;
    struct point_query_options options;
    struct point_query *running[RUNNING_MAX];
    int64_t began_ms;
};

static const char *job_path(struct session *s, const struct point_query *q)
{
    return session_path(s, VOLUME_JOBS_PATH "/", json_path_cstr(q->job, "metadata.name"), "");
}

static void finish(struct session *s, struct point_query *q, enum point_query_state state,
                   const char *why)
{
    struct err ignored = {0};
    q->state = state;
    q->why = arena_strdup(&s->memory, why ? why : "");
    if (q->job) /* if this fails, the leader deletes it */
        (void)!session_request(
            s, &(struct session_request){.method = "DELETE", .path = job_path(s, q)}, NULL,
            &ignored);
}

static const char *flag_of(struct str field)
{
    static const char *const flags[][2] = {{"spec.restore.path", "--path"},
                                           {"spec.restore.snapshot", "--snapshot"},
                                           {"spec.restore.source.name", "--source"},
                                           {"spec.restore.source.namespace", "--source"},
                                           {"spec.restore.source.node", "--source-node"}};
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++)
        if (str_is(field, flags[i][0]))
            return flags[i][1];
    return NULL;
}

/* Whether the last response names a field of the restore's spec as the cause. If so, err names the
 * flag instead. */
static bool is_spec_rejected(struct session *s, struct err *err)
{
    struct json *status;
    if (json_parse(s->arena, buf_str(&s->body), NULL, &status, NULL) < 0)
        return false;
    for (const struct json *c = json_first(json_path(status, "details.causes")); c; c = c->next) {
        const struct str field = json_path_str(c, "field");
        if (flag_of(field))
            err_set(err, E_INVALID, "%s: %s", flag_of(field), json_path_cstr(c, "message"));
        if (str_starts(field, STR("spec.restore.")))
            return true;
    }
    return false;
}

static int get_node(struct session *s, const char *name, struct json **ret_node)
{
    struct err ignored = {0};
    return session_get(s, session_path(s, "/api/v1/nodes/", name, ""), ret_node, &ignored);
}

static int create_job(struct session *s, struct point_query *q, struct err *err)
{
    struct arena *a = s->arena;
    struct json *job = json_new(a, JSON_OBJECT), *created;
    json_set_cstr(a, job, "apiVersion", MACHINE_API_VERSION);
    json_set_cstr(a, job, "kind", "VolumeJob");
    json_set_path(a, job, "metadata.generateName", json_new_cstr(a, "list-"));
    json_set_path(a, job, "spec.type", json_new_cstr(a, "List"));
    json_set_path(a, job, "spec.claim.namespace", json_new_cstr(a, q->ns));
    json_set_path(a, job, "spec.claim.name", json_new_cstr(a, q->claim));
    json_set_path(a, job, "spec.restore", json_clone(a, q->spec));
    if (q->node)
        json_set_path(a, job, "spec.nodeName", json_new_cstr(a, q->node));
    const struct session_request r = {.method = "POST", .path = VOLUME_JOBS_PATH, .object = job};
    const int rc = session_request(s, &r, &created, err);
    if (rc == 0) {
        q->job = json_clone(&s->memory, created);
        q->state = POINT_QUERY_RUNNING;
    } else if (rc == -E_FORBIDDEN) {
        finish(s, q, POINT_QUERY_FORBIDDEN, err->text);
    } else if (rc == -E_NOT_FOUND) {
        finish(s, q, POINT_QUERY_UNSUPPORTED, "the server's release has no VolumeJobs");
    } else if (rc == -E_BAD_REQUEST || (rc == -E_INVALID && !is_spec_rejected(s, err))) {
        finish(s, q, POINT_QUERY_UNSUPPORTED, err->text);
    } else {
        return rc;
    }
    return 0;
}

/* False also if the user may not read the Node. */
static bool is_node_down(struct session *s, const char *name)
{
    struct json *node;
    const int rc = get_node(s, name, &node);
    return rc == -E_NOT_FOUND || (rc == 0 && !node_is_ready(node));
}

static struct str last_run_of(const struct json *job)
{
    const struct json *p = json_first(json_path(job, "status.points"));
    while (p && !json_equal(json_get(p, "cluster"), json_path(job, "spec.cluster")) &&
           !json_equal(json_get(p, "cluster"), json_path(job, "status.point.cluster")))
        p = p->next;
    return json_path_str(p, "time");
}

static int poll_job(struct session *s, const struct run *run, struct point_query *q,
                    struct err *err)
{
    struct json *job = NULL;
    const int rc = session_get(s, job_path(s, q), &job, err);
    if (rc == -E_NOT_FOUND) { /* it has expired, as behind a long restore on its node */
        q->state = POINT_QUERY_NEW;
        q->job = NULL;
        return 0;
    }
    if (rc == -E_FORBIDDEN) {
        finish(s, q, POINT_QUERY_FORBIDDEN, err->text);
        return 0;
    }
    if (rc < 0)
        return rc;
    struct json *status = json_get(job, "status");
    const char *node = json_path_cstr(job, "spec.nodeName");
    const bool is_overdue = loop_now_ms(s->loop) - run->began_ms > NODE_GRACE_MS;
    if (volume_backup_has_phase(status, "Succeeded")) {
        q->last_run = arena_str(&s->memory, last_run_of(job));
        if (!run->options.keep_points)
            json_remove(status, "points");
        q->job = json_clone(&s->memory, job);
        finish(s, q, POINT_QUERY_SUCCEEDED, "");
    } else if (volume_backup_has_phase(status, "Failed")) {
        finish(s, q, POINT_QUERY_FAILED, json_path_cstr(status, "message"));
    } else if (is_overdue && !run->options.wait_for_node && is_node_down(s, node)) {
        finish(s, q, POINT_QUERY_FAILED, arena_printf(s->arena, "node %s is not ready", node));
    }
    return 0;
}

/* Polls the query in that slot, and gives the slot to the next one once it is free. */
static int advance(struct session *s, struct run *run, struct point_query **slot, struct err *err)
{
    int rc = *slot && (*slot)->state == POINT_QUERY_RUNNING ? poll_job(s, run, *slot, err) : 0;
    while (rc == 0 && !(*slot && (*slot)->state == POINT_QUERY_RUNNING)) {
        if (*slot && (*slot)->state == POINT_QUERY_NEW) {
            rc = create_job(s, *slot, err);
        } else if (run->started < run->count) {
            *slot = run->queries[run->started++];
        } else {
            *slot = NULL;
            break;
        }
    }
    return rc;
}

static int check_finished(struct session *s, void *ctx, struct err *err)
{
    struct run *run = ctx;
    const struct point_query *awaited = NULL;
    for (size_t i = 0; i < RUNNING_MAX; i++) {
        const int rc = advance(s, run, &run->running[i], err);
        if (rc < 0)
            return rc;
        if (!awaited)
            awaited = run->running[i];
    }
    if (s->memory.failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (!awaited)
        return 1;
    const char *node = json_path_cstr(awaited->job, "spec.nodeName");
    progress_update(&s->progress, "%s/%s: waiting for node %s%s to list what can be restored",
                    awaited->ns, awaited->claim, node,
                    is_node_down(s, node) ? ", which is not ready," : "");
    return 0;
}

int point_queries_run(struct session *s, struct point_query *const *queries, size_t count,
                      struct point_query_options options, struct err *err)
{
    struct run run = {
        .queries = queries, .count = count, .options = options, .began_ms = loop_now_ms(s->loop)};
    for (size_t i = 0; i < count; i++) {
        const char *node = queries[i]->node;
        if (node && get_node(s, node, NULL) == -E_NOT_FOUND)
            return err_set(err, E_NOT_FOUND,
                           "--node: there is no node %s: kubectl get nodes lists them", node);
        queries[i]->state = POINT_QUERY_NEW;
        queries[i]->job = NULL;
    }
    return session_wait(s, 0, check_finished, &run, err);
}

void point_query_warn(const struct point_query *q, const struct json *backup,
                      const struct json *entry, const char *indent, FILE *to)
{
    const struct json *status = json_get(q->job, "status");
    const char *name = json_path_cstr(backup, "metadata.name");
    if (str_is(json_path_str(status, "reason"), RESTORE_POINT_OLDER))
        terminal_line(to,
                      "%sWarning: a later backup that %s has made is missing or unreadable, so the "
                      "run %s is older than expected (" RESTORE_POINT_OLDER ").",
                      indent, name, json_path_cstr(status, "point.time"));
    if (json_get(status, "point") && json_path_str(status, "message").n)
        terminal_line(to, "%sWarning: in the Backup %s, %s.", indent, name,
                      json_path_cstr(status, "message"));
    if (!json_get(entry, "time") && !json_get(entry, "formerNodes") &&
        !json_path(q->spec, "source.node") &&
        !json_path_bool(backup, "status.volumes.truncated", false))
        terminal_line(to,
                      "%sWarning: the Backup %s has no record of a backup of that claim, so only "
                      "the repository of %s was read. If another node has had the claim, name it "
                      "with --source-node.",
                      indent, name, json_path_cstr(q->job, "spec.nodeName"));
}

enum point_origin point_query_origin(const struct point_query *q, const struct json *backup,
                                     const struct json *point)
{
    const struct str cluster = json_path_str(point, "cluster");
    if (str_eq(cluster, json_path_str(q->job, "spec.cluster")))
        return POINT_OF_THIS_CLUSTER;
    for (const struct json *p = json_first(json_path(backup, "status.volumes.predecessors")); p;
         p = p->next)
        if (str_eq(cluster, json_path_str(p, "cluster")))
            return POINT_OF_PREDECESSOR;
    return POINT_OF_OTHER_CLUSTER;
}
