/* `keelson volume points`: lists the points to which a claim can be restored. */
#include <stdlib.h>

#include "cmd/cli/commands.h"
#include "cmd/cli/point_query.h"
#include "cmd/cli/repair.h"
#include "kube/volume/volume_backup.h"

struct points {
    const char *words[1]; /* the claim */
    const char *backup, *ns, *node, *source_node;
    struct source *sources;
    size_t count;
};

struct source {
    const struct json *backup;
    struct point_query query;
};

struct row {
    const struct source *source;
    const struct json *point;
};

static void add_source(struct arena *a, struct points *p, const struct json *backup)
{
    struct json *spec = json_new(a, JSON_OBJECT);
    json_set_str(a, spec, "backupName", json_path_str(backup, "metadata.name"));
    if (p->source_node)
        json_set_path(a, spec, "source.node", json_new_cstr(a, p->source_node));
    p->sources[p->count++] =
        (struct source){backup, {.ns = p->ns, .claim = p->words[0], .node = p->node, .spec = spec}};
}

static int find_sources(struct session *s, struct points *p, struct err *err)
{
    struct json *found;
    const char *path = p->backup ? session_path(s, MACHINE_API "/backups/", p->backup, "")
                                 : MACHINE_API "/backups";
    const int rc = session_get(s, path, &found, err);
    if (rc < 0)
        return rc;
    const struct json *items = json_get(found, "items");
    if (!(p->sources = arena_alloc(s->arena, (json_count(items) + 1) * sizeof *p->sources)))
        return err_set(err, E_NOMEM, "out of memory");
    for (const struct json *b = p->backup ? found : json_first(items); b; b = b->next)
        if (json_path(b, "spec.volumes"))
            add_source(s->arena, p, b);
    if (!p->count && p->backup)
        return err_set(err, E_NOT_FOUND, "the Backup %s has no spec.volumes", p->backup);
    return p->count ? 0 : err_set(err, E_NOT_FOUND, "no Backup has spec.volumes");
}

static int query_sources(struct session *s, struct points *p, struct err *err)
{
    struct point_query **queries = arena_alloc(s->arena, p->count * sizeof(struct point_query *));
    if (!queries)
        return err_set(err, E_NOMEM, "out of memory");
    for (size_t i = 0; i < p->count; i++)
        queries[i] = &p->sources[i].query;
    return point_queries_run(s, queries, p->count,
                             (struct point_query_options){.keep_points = true}, err);
}

static int newest_first(const void *a, const void *b)
{
    static const char *const keys[] = {"time", "readTime", "snapshot"};
    const struct row *x = a, *y = b;
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        const int order =
            str_cmp(json_str(json_get(y->point, keys[i])), json_str(json_get(x->point, keys[i])));
        if (order)
            return order;
    }
    return 0;
}

static void add_row(struct terminal_table *table, const struct row *r)
{
    static const char *const origins[] = {[POINT_OF_THIS_CLUSTER] = "this",
                                          [POINT_OF_PREDECESSOR] = "predecessor",
                                          [POINT_OF_OTHER_CLUSTER] = "other"};
    const struct json *point = r->point;
    struct json *item = terminal_table_add(
        table,
        arena_printf(table->arena, "%.*s", POINT_SHORT_ID_DIGITS,
                     json_path_cstr(point, "snapshot")),
        json_path_cstr(point, "backupName"), json_path_cstr(point, "time"),
        json_path_cstr(point, "readTime"), json_path_cstr(point, "node"),
        origins[point_query_origin(&r->source->query, r->source->backup, point)],
        json_path_bool(point, "incomplete", false) ? "incomplete" : "complete", NULL);
    json_set_cstr(table->arena, item, "snapshot", json_path_cstr(point, "snapshot"));
}

static int print_points(struct session *s, const struct points *p, struct err *err)
{
    size_t max = 0, count = 0;
    for (size_t i = 0; i < p->count; i++)
        max += json_count(json_path(p->sources[i].query.job, "status.points"));
    struct row *rows = arena_alloc(s->arena, (max + 1) * sizeof *rows);
    if (!rows)
        return err_set(err, E_NOMEM, "out of memory");
    for (const struct source *from = p->sources; from < p->sources + p->count; from++)
        for (const struct json *point = json_first(json_path(from->query.job, "status.points"));
             point; point = point->next)
            rows[count++] = (struct row){from, point};
    if (!count && !s->output)
        return 0;
    qsort(rows, count, sizeof *rows, newest_first);
    struct terminal_table table;
    terminal_table_init(&table, s->arena, "SNAPSHOT", "BACKUP", "RUN", "READ", "NODE", "CLUSTER",
                        "FILES", NULL);
    for (size_t i = 0; i < count; i++)
        add_row(&table, &rows[i]);
    return terminal_table_report(&table, s->output, err);
}

static void report_no_points(struct session *s, const struct points *p)
{
    const char *claims = session_path(s, "/api/v1/namespaces/", p->ns, "/persistentvolumeclaims/");
    struct err ignored = {0};
    if (session_get(s, session_path(s, claims, p->words[0], ""), NULL, &ignored) != -E_NOT_FOUND) {
        terminal_line(stderr, "%s/%s has no backups.", p->ns, p->words[0]);
        return;
    }
    terminal_line(stderr,
                  "%s/%s has no backups, and there is no such claim: check the name and "
                  "--namespace.",
                  p->ns, p->words[0]);
    volume_mention_deleted(s, p->ns, p->words[0]);
}

static bool has_point_of_node(const struct source *from, struct str node)
{
    for (const struct json *point = json_first(json_path(from->query.job, "status.points")); point;
         point = point->next)
        if (str_eq(json_path_str(point, "node"), node))
            return true;
    return false;
}

static void warn_of_damage(const struct source *from)
{
    for (const struct json *r = json_first(json_path(from->backup, "status.volumes.repositories"));
         r; r = r->next)
        if (json_path_bool(r, "damaged", false) &&
            has_point_of_node(from, json_path_str(r, "node")))
            terminal_line(stderr,
                          "Warning: in the Backup %s, the repository of %s is damaged, so its "
                          "points may lack data.",
                          json_path_cstr(from->backup, "metadata.name"), json_path_cstr(r, "node"));
}

/* found: by all Backups. One that has nothing to do with the claim is mentioned only if that is 0.
 */
static void warn_of_source(const struct points *p, const struct source *from, size_t found)
{
    const struct json *status = json_get(from->query.job, "status");
    const struct json *entry =
        volume_backup_entry(from->backup, str_of(p->ns), str_of(p->words[0]));
    if (json_get(status, "point") || !found)
        point_query_warn(&from->query, from->backup, entry, "", stderr);
    warn_of_damage(from);
    if (!json_get(status, "point") && json_get(entry, "time"))
        terminal_line(stderr, "Warning: %s has backed the claim up at %s, but: %s.",
                      json_path_cstr(from->backup, "metadata.name"), json_path_cstr(entry, "time"),
                      json_path_cstr(status, "message"));
}

/* Says what the table lacks. */
static int report_gaps(struct session *s, const struct points *p, struct err *err)
{
    size_t failed = 0, found = 0;
    for (const struct source *from = p->sources; from < p->sources + p->count; from++) {
        const char *name = json_path_cstr(from->backup, "metadata.name");
        const struct json *status = json_get(from->query.job, "status");
        const long long omitted = json_path_i64(status, "omittedPoints", 0);
        found += json_count(json_get(status, "points"));
        if (from->query.state != POINT_QUERY_SUCCEEDED) {
            terminal_line(stderr, "Cannot list the points of %s: %s", name, from->query.why);
            failed++;
        }
        if (omitted)
            terminal_line(stderr, "%lld older points of %s are not shown. --time restores them.",
                          omitted, name);
    }
    for (size_t i = 0; i < p->count; i++)
        if (p->sources[i].query.state == POINT_QUERY_SUCCEEDED)
            warn_of_source(p, &p->sources[i], found);
    if (failed)
        return err_set(err, E_IO, "%zu of %zu Backups were not listed", failed, p->count);
    if (!found)
        report_no_points(s, p);
    return 0;
}

int volume_points_main(const struct args *a)
{
    static const enum flag not_empty[] = {FLAG_FROM, FLAG_SOURCE_NODE, FLAG_NODE, FLAG_NAMESPACE,
                                          FLAG_NONE};
    struct points p = {.words = {a->words[0]},
                       .backup = a->flags[FLAG_FROM],
                       .node = a->flags[FLAG_NODE],
                       .source_node = a->flags[FLAG_SOURCE_NODE]};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (!args_refuse_empty(a, not_empty))
        return 2;
    int rc = session_open(&s, &err);
    if (rc == 0)
        p.ns = session_namespace(&s, a->flags[FLAG_NAMESPACE]);
    if (rc == 0 && (rc = find_sources(&s, &p, &err)) == 0)
        rc = query_sources(&s, &p, &err);
    if (rc == 0 && (rc = print_points(&s, &p, &err)) == 0)
        rc = report_gaps(&s, &p, &err);
    return session_finish(&s, rc, &err);
}
