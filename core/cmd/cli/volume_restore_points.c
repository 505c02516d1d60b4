/*
 * The points of `keelson volume restore`. See volume_restore_int.h.
 *
 * A backup may finish between the queries of two claims. The pods that shared them may be gone, so
 * all claims of one namespace and node form a group. A group is queried again until two passes
 * agree: then all of its points were the selected ones between those passes. It needs no second
 * pass if all were read at the same time.
 */
#include "cmd/cli/volume_restore_int.h"
#include "kube/volume/restore_point.h"
#include "lib/codec/time.h"

enum { PASSES_MAX = 6 };

struct group {
    const struct target *first, *failed;
    const struct target
        *foreign; /* its point is of a cluster that this one does not descend from */
    const struct json *any_point;
    bool has_two_clusters;
    struct str newest_run, oldest_run;
    bool differs; /* in the times at which its points were read */
    bool changed; /* since the pass before */
};

struct member {
    struct target *target;
    const struct json *before; /* its point in the pass before, or NULL */
    struct group *group;       /* NULL: its query is refused, or its volume is not local */
};

struct pass {
    unsigned number; /* from 1 */
    struct member *members;
    struct point_query **queries;
    size_t count;
};

static const struct json *point_of(const struct target *t)
{
    return json_path(t->query.job, "status.point");
}

static void settle(struct target *t, enum target_state state, const char *why)
{
    t->state = state;
    t->why = why;
}

/* For --all: whether the Backup has taken the claim up, which it does once a pod has used it. */
static bool expects_backup(struct session *s, const struct restore *r, const struct target *t)
{
    struct volume_place place;
    struct err ignored = {0};
    if (json_get(restore_entry(s->arena, r, t), "node"))
        return true;
    if (!t->has_volume || !json_path_bool(r->backup, "status.volumes.truncated", false))
        return false;
    return volume_find(s, t->name, t->ns, &place, &ignored) != -E_INVALID;
}

/* The API names the volume of a query only if it is a local one. */
static bool is_elsewhere(const struct target *t)
{
    return t->has_volume && t->query.job && !json_path_str(t->query.job, "spec.volumeName").n;
}

static void settle_refused(struct session *s, const struct restore *r, struct target *t)
{
    if (t->query.state == POINT_QUERY_UNSUPPORTED && (r->undo || r->snapshot))
        settle(t, TARGET_FAILED,
               arena_printf(s->arena, "%s is not possible: %s", r->undo ? "--undo" : "--snapshot",
                            t->query.why));
    else if (r->all && !r->undo && !expects_backup(s, r, t))
        settle(t, TARGET_NO_BACKUP, "the Backup lists no backup of it");
    else
        settle(t, TARGET_UNKNOWN, t->query.why);
}

static void settle_answered(struct session *s, const struct restore *r, struct target *t)
{
    const struct json *status = json_get(t->query.job, "status");
    const char *message = json_path_cstr(status, "message");
    if (json_get(status, r->undo ? "replaced" : "point"))
        settle(t, TARGET_RESOLVED, NULL);
    else if (r->undo)
        settle(t, TARGET_FAILED, "its node keeps nothing that a restore has replaced");
    else
        settle(t, r->all && !expects_backup(s, r, t) ? TARGET_NO_BACKUP : TARGET_FAILED,
               message[0] ? message : "it has no such backup");
}

static void note_cluster(struct group *g, const struct target *t)
{
    g->any_point = g->any_point ? g->any_point : point_of(t);
    g->has_two_clusters |=
        !str_eq(json_path_str(point_of(t), "cluster"), json_path_str(g->any_point, "cluster"));
    if (str_is(json_path_str(t->query.job, "status.reason"), RESTORE_POINT_OTHER_CLUSTER))
        g->foreign = t;
}

static int join_group(struct arena *a, struct map *groups, struct member *m, unsigned pass)
{
    const struct target *t = m->target;
    const struct str key =
        str_of(arena_printf(a, "%s/%s", t->ns, json_path_cstr(t->query.job, "spec.nodeName")));
    struct group *g = map_get(groups, key);
    if (!g && (!(g = arena_zalloc(a, sizeof *g)) || map_set(groups, key, g, NULL) < 0))
        return -E_NOMEM;
    if (!g->first)
        g->first = t;
    if (t->query.state == POINT_QUERY_FAILED)
        g->failed = t;
    if (point_of(t))
        note_cluster(g, t);
    if (str_cmp(json_path_str(point_of(t), "time"), g->newest_run) > 0)
        g->newest_run = json_path_str(point_of(t), "time");
    if (point_of(t) &&
        (!g->oldest_run.n || str_cmp(json_path_str(point_of(t), "time"), g->oldest_run) < 0))
        g->oldest_run = json_path_str(point_of(t), "time");
    g->differs |= !str_eq(json_path_str(point_of(t), "readTime"),
                          json_path_str(point_of(g->first), "readTime"));
    g->changed |= pass == 1 || !str_eq(json_path_str(point_of(t), "snapshot"),
                                       json_path_str(m->before, "snapshot"));
    m->group = g;
    return 0;
}

static void settle_member(struct session *s, const struct restore *r, const struct member *m,
                          unsigned pass)
{
    struct target *t = m->target;
    const struct group *g = m->group;
    if (g) {
        t->group = g->first;
        t->newest_run = g->newest_run;
        t->oldest_run = g->oldest_run;
    }
    if (is_elsewhere(t))
        settle(t, r->all ? TARGET_NO_BACKUP : TARGET_FAILED,
               "the claim's volume is not a local one");
    else if (!g)
        settle_refused(s, r, t);
    else if (t->query.state == POINT_QUERY_FAILED)
        settle(t, TARGET_FAILED, t->query.why);
    else if (g->failed)
        settle(t, TARGET_FAILED,
               arena_printf(s->arena,
                            "it may share a pod with %s, which has failed; name it to restore it "
                            "alone",
                            g->failed->name));
    else if (g->foreign && g->has_two_clusters)
        settle(t, TARGET_FAILED,
               arena_printf(s->arena,
                            "only another cluster has such a backup of %s, and claims that may "
                            "share a pod would get the data of two clusters; choose another "
                            "--time, or name each claim to restore it alone",
                            g->foreign->name));
    else if (!g->differs || !g->changed)
        settle_answered(s, r, t);
    else if (pass == PASSES_MAX)
        settle(t, TARGET_FAILED,
               "backups on its node keep finishing: wait for them, or give --time");
}

static int judge(struct session *s, const struct restore *r, const struct pass *p, struct err *err)
{
    struct map groups = {0};
    int rc = 0;
    for (struct member *m = p->members; m < p->members + p->count && rc == 0; m++) {
        const enum point_query_state state = m->target->query.state;
        if ((state == POINT_QUERY_SUCCEEDED || state == POINT_QUERY_FAILED) &&
            !is_elsewhere(m->target))
            rc = join_group(s->arena, &groups, m, p->number);
    }
    map_done(&groups, NULL);
    for (size_t i = 0; i < p->count && rc == 0; i++)
        settle_member(s, r, &p->members[i], p->number);
    return rc < 0 || s->arena->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

static void collect_open(const struct restore *r, struct pass *p)
{
    p->count = 0;
    for (struct target *t = r->targets; t; t = t->next) {
        if (t->state != TARGET_OPEN)
            continue;
        p->members[p->count] = (struct member){.target = t, .before = point_of(t)};
        p->queries[p->count++] = &t->query;
    }
}

/* A claim without a volume is restored on the node that is to get it, so that node is asked. */
static int choose_node(struct session *s, const struct restore *r, struct target *t,
                       struct err *err)
{
    const struct json *nodes = NULL;
    if (r->all || t->has_volume || t->state != TARGET_OPEN)
        return 0;
    const int rc = r->claim.node ? 0 : session_get_nodes(s, &nodes, err);
    if (rc < 0)
        return rc;
    if (json_count(nodes) > 1)
        return err_set(err, E_INVALID, "%s has no volume yet: choose its node with --node",
                       t->name);
    t->query.node = nodes ? json_path_cstr(json_first(nodes), "metadata.name") : r->claim.node;
    return 0;
}

/* A group that a resumed --all has not begun is chosen as of the time of the first run. */
static const struct json *spec_to_query(struct arena *a, const struct restore *r,
                                        const struct target *t)
{
    struct json *spec = json_clone(a, r->spec);
    if (t->snapshot.n) {
        json_remove(spec, "time");
        json_set_str(a, spec, "snapshot", t->snapshot);
        if (t->reason.n)
            json_set_str(a, spec, "reason", t->reason);
    } else if (r->set && !r->undo && !r->time) {
        json_set_cstr(a, spec, "time", r->set);
    }
    return spec;
}

/* Without its VolumeRestore, only the time tells whether that --all may have restored it. */
static const char *explain_lost(struct arena *a, const struct restore *r, const struct target *t)
{
    const struct str last = json_path_str(t->query.job, "status.replaced.time");
    if (t->query.state == POINT_QUERY_SUCCEEDED && str_cmp(last, str_of(r->set)) < 0)
        return "its node keeps nothing that this --all has replaced, so there is nothing to undo";
    return arena_printf(a,
                        "it no longer has the VolumeRestore of the --all of %s. See first whether "
                        "its last restore is that one: keelson volume restore %s --undo "
                        "--namespace %s --dry-run",
                        r->set, t->name, t->ns);
}

static int query_lost(struct session *s, const struct restore *r, struct point_query **queries,
                      struct err *err)
{
    size_t count = 0;
    for (struct target *t = r->targets; t; t = t->next)
        if (t->is_lost)
            queries[count++] = &t->query;
    const int rc =
        count ? point_queries_run(s, queries, count, (struct point_query_options){0}, err) : 0;
    for (struct target *t = r->targets; t; t = t->next)
        if (t->is_lost && !(t->why = explain_lost(s->arena, r, t)))
            return err_set(err, E_NOMEM, "out of memory");
    return rc;
}

int restore_resolve(struct session *s, struct restore *r, struct err *err)
{
    const struct point_query_options options = {.wait_for_node = !r->all};
    struct pass p = {.members = arena_alloc(s->arena, r->count * sizeof(struct member)),
                     .queries = arena_alloc(s->arena, r->count * sizeof(struct point_query *))};
    if (!p.members || !p.queries)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = 0;
    for (struct target *t = r->targets; t && rc == 0; t = t->next) {
        t->query = (struct point_query){
            .ns = t->ns, .claim = t->name, .spec = spec_to_query(s->arena, r, t)};
        rc = choose_node(s, r, t, err);
    }
    if (rc == 0)
        rc = query_lost(s, r, p.queries, err);
    for (collect_open(r, &p); p.count && rc == 0; collect_open(r, &p)) {
        p.number++;
        rc = point_queries_run(s, p.queries, p.count, options, err);
        if (rc == 0)
            rc = judge(s, r, &p, err);
    }
    if (rc == 0 && r->all && !r->set) {
        char now[TIME_TEXT];
        time_format(s->server_time_ms * 1000, now);
        if (!(r->set = arena_strdup(s->arena, now)))
            return err_set(err, E_NOMEM, "out of memory");
    }
    return rc;
}
