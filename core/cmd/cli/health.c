/* `keelson health`: reads the objects and prints the report. core/kube/health judges them. */
#include "cmd/cli/commands.h"
#include "cmd/cli/node.h"
#include "cmd/cli/session.h"
#include "kube/health/cluster.h"
#include "kube/machine_api/node_certificates.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"
#include "lib/port/crypto.h"

#define NODE_LEASES "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"

enum { EXIT_PROBLEMS = 1, EXIT_UNKNOWN = 3, DEFAULT_TIMEOUT_MS = 10 * 60 * 1000 };
/* A node renews its Lease every 10 s, and is marked NotReady within a minute if it does not. */
enum { REPORT_WAIT_MS = 15 * 1000, JUST_STARTED_MS = 75 * 1000 };

struct examination {
    struct health_cluster cluster;
    const struct json *members, *nodes;  /* lists */
    struct map machines;                 /* NodeMachines by name */
    int64_t ca_expiry_ms, own_expiry_ms; /* own: of the user's certificate; 0: unknown */
};

/* A server that is not ready says why: failed checks, and the state of the quorum. */
static int check_ready(struct session *s, bool quiet, struct err *err)
{
    const int rc = session_get(s, "/readyz?verbose", NULL, err);
    struct str rest = buf_str(&s->body), line;
    if (!quiet && !s->status && session_is_transient(rc))
        return err_wrap(err, rc, "no response (try another control plane node with --server)");
    if (rc == 0 || !str_ends(str_trim(rest), STR("check failed")))
        return rc;
    while (!quiet && str_split(&rest, '\n', &line))
        if (str_starts(line, STR("[-]")) || str_starts(line, STR("control plane: ")))
            terminal_line(s->output ? stderr : stdout, STR_FMT, STR_ARG(line));
    return err_set(err, E_UNAVAILABLE, "the API at %s is not ready", s->config.server);
}

/* From the response to check_ready; 0 if an older release does not say. */
static int64_t start_time_ms(const struct session *s)
{
    const struct str label = STR("started: ");
    for (struct str rest = buf_str(&s->body), line; str_split(&rest, '\n', &line);)
        if (str_starts(line, label))
            return time_text_ms(str_make(line.p + label.n, line.n - label.n), 0);
    return 0;
}

/* An older release does not serve all kinds. */
static int get_list(struct session *s, const char *path, const struct json **ret_list,
                    struct err *err)
{
    struct json *list = NULL;
    const int rc = session_get(s, path, &list, err);
    *ret_list = list;
    return s->status == 404 ? 0 : rc;
}

static struct json *first_item(const struct json *list)
{
    return json_first(json_get(list, "items"));
}

static int get_by_name(struct session *s, const char *path, struct map *by_name, struct err *err)
{
    const struct json *list;
    const int rc = get_list(s, path, &list, err);
    for (struct json *item = first_item(list); item; item = item->next)
        if (map_set(by_name, str_of(object_name(item)), item, NULL) < 0)
            return err_set(err, E_NOMEM, "out of memory");
    return rc;
}

static const struct json *machine_of(const struct examination *e, const char *name)
{
    return json_get(map_get(&e->machines, str_of(name)), "status");
}

/* Whoever may view machines can check them, without the right to read anything else: that to read
 * NodeConfigurations reveals secrets. */
static const struct health_finding not_checked = {{"", "", NULL}, false, "Not checked", NULL};

/* Just after the API server's start, a Node is as it was before unless its Lease has been renewed
 * since. Leases are read first, because a node reports its status before it renews its Lease. */
static int check_nodes(struct session *s, struct examination *e, int64_t started_ms,
                       struct err *err)
{
    struct health_report *r = &e->cluster.report;
    struct map leases = {0};
    bool uses_leases = s->server_time_ms - started_ms < JUST_STARTED_MS;
    int rc = uses_leases ? get_by_name(s, NODE_LEASES, &leases, err) : 0;
    if (s->status == 403) {
        health_report_add(r, not_checked,
                          "the API server has just started, and you may not list Leases: the "
                          "nodes' status may be outdated");
        uses_leases = false;
        rc = 0;
    }
    if (rc == 0 && (rc = get_list(s, "/api/v1/nodes", &e->nodes, err)) == 0)
        rc = get_by_name(s, MACHINE_API "/nodemachines", &e->machines, err);
    for (const struct json *node = first_item(e->nodes); node; node = node->next) {
        const char *name = object_name(node);
        const struct str renewed = json_path_str(map_get(&leases, str_of(name)), "spec.renewTime");
        if (uses_leases && node_is_ready(node) && time_text_ms(renewed, 0) < started_ms) {
            health_report_add(
                r, (struct health_finding){{"v1", "Node", node}, true, "Not reported", NULL},
                "%s has not reported since the API server started", name);
            r->awaits_nodes = true;
        }
        health_cluster_add(&e->cluster, HEALTH_NODES, node, machine_of(e, name));
    }
    e->cluster.listed[HEALTH_NODES] = true;
    map_done(&leases, NULL);
    return rc;
}

static int check_members(struct session *s, struct examination *e, struct err *err)
{
    const struct json *reports;
    int rc = get_list(s, MACHINE_API "/members", &e->members, err);
    if (rc < 0)
        return rc;
    for (const struct json *m = first_item(e->members); m; m = m->next)
        health_cluster_add(&e->cluster, HEALTH_MEMBERS, m, NULL);
    rc = get_list(s, "/problems", &reports, err);
    health_cluster_add_reports(&e->cluster, reports);
    if (s->status != 403)
        return rc;
    health_report_add(&e->cluster.report, not_checked,
                      "the members' own reports were not checked: you may not get /problems");
    return 0;
}

struct listing {
    struct health_cluster *cluster;
    enum health_kind_id id;
};

static void add_object(void *ctx, const struct json *object)
{
    const struct listing *l = ctx;
    health_cluster_add(l->cluster, l->id, object, NULL);
}

/* Workloads can be many, so only one page is in memory at a time. They never decide the exit
 * status, and so neither does a failure to list them. */
static int check_kind(struct session *s, struct health_cluster *c, enum health_kind_id id,
                      struct err *err)
{
    const struct health_kind *k = &health_kinds[id];
    const char *path = arena_printf(s->arena, "/%s/%s/%s", k->group[0] ? "apis" : "api",
                                    k->api_version, k->resource);
    const int rc = session_each(s, path, k->workload, add_object, &(struct listing){c, id}, err);
    c->listed[id] = rc == 0;
    if (s->status == 404)
        return 0;
    if (rc == 0 || (s->status != 403 && !k->workload))
        return rc;
    health_report_add(&c->report, not_checked, "%ss were not checked: %s", k->kind,
                      s->status == 403 ? "you may not list them" : err->text);
    return 0;
}

static int64_t expiry_ms(struct str pem)
{
    struct cert_outline cert;
    return pem.n && cert_outline(pem, &cert) == 0 ? cert.not_after_s * 1000 : 0;
}

/* polling: only the problems matter. The caller frees e->machines, also after a failure. */
static int examine(struct session *s, bool polling, struct examination *e, struct err *err)
{
    int rc = check_ready(s, polling, err);
    const int64_t started_ms = start_time_ms(s);
    map_done(&e->machines, NULL);
    *e = (struct examination){.own_expiry_ms = expiry_ms(s->config.cert_pem)};
    health_cluster_init(&e->cluster, s->arena, s->server_time_ms);
    if (rc == 0 && (rc = check_nodes(s, e, started_ms, err)) == 0)
        rc = check_members(s, e, err);
    for (enum health_kind_id id = HEALTH_UPGRADES; rc == 0 && id < HEALTH_KINDS; id++)
        if (!polling || !health_kinds[id].workload)
            rc = check_kind(s, &e->cluster, id, err);
    if (rc < 0)
        return rc;
    /* Release 0.1.0 does not serve it. */
    rc = session_get(s, TRUST_BUNDLE_PATH, NULL, &(struct err){0});
    e->ca_expiry_ms = rc == 0 ? expiry_ms(buf_str(&s->body)) : 0;
    health_cluster_finish(&e->cluster, e->ca_expiry_ms, e->own_expiry_ms);
    return s->arena->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

/* As the function of session_wait. ctx: a bool, whether it is enough that all nodes have reported.
 */
static int check_healthy(struct session *s, void *ctx, struct err *err)
{
    struct examination e = {0};
    const struct health_report *report = &e.cluster.report;
    const int rc = examine(s, true, &e, err);
    map_done(&e.machines, NULL);
    if (rc < 0 || (*(const bool *)ctx ? !report->awaits_nodes
                                      : json_count(report->problems) == report->unacknowledged))
        return rc < 0 ? rc : 1;
    progress_update(&s->progress, "%s", health_report_first(report));
    return 0;
}

static void add_node(struct terminal_table *table, const struct examination *e, const char *name,
                     const struct json *node)
{
    const struct json *member = list_find(e->members, name), *status = machine_of(e, name);
    const struct json *appliance = json_get(status, "appliance");
    char restarts[24] = "";
    long long count = 0;
    for (const struct json *p = json_first(json_get(status, "processes")); p; p = p->next) {
        count += (int32_t)json_path_i64(p, "restarts", 0);
        snprintf(restarts, sizeof restarts, "%lld", count);
    }
    struct json *item =
        terminal_table_add(table, name,
                           !node                 ? ""
                           : node_is_ready(node) ? "Ready"
                                                 : "NotReady",
                           member && !json_path_bool(member, "status.connected", false)
                               ? "Disconnected"
                               : json_path_cstr(member, "status.role"),
                           json_path_cstr(status, "version"),
                           !appliance                    ? ""
                           : json_bool(appliance, false) ? "appliance"
                                                         : "host",
                           restarts, NULL);
    json_set_i64(table->arena, item, "restarts", count);
}

static void print_summary(const struct examination *e)
{
    const struct health_cluster *c = &e->cluster;
    const struct {
        const char *what, *name;
        int64_t time_ms;
    } expiries[] = {{"the cluster CA", "", e->ca_expiry_ms},
                    {"your certificate", "", e->own_expiry_ms},
                    {"the certificate of ", c->first_expiring, c->first_expiry_ms}};
    char text[HEALTH_MESSAGE_BYTES] = "", when[TIME_TEXT];
    if (c->voters)
        terminal_line(stdout,
                      "%u of %u voting members are connected; the quorum is %u, so %u may fail. "
                      "The leader is %s.",
                      c->connected, c->voters, c->voters / 2 + 1, health_cluster_spare_members(c),
                      c->leader);
    else
        terminal_line(stdout, "The API is ready. It lists no voting members.");
    for (size_t i = 0; i < sizeof expiries / sizeof expiries[0]; i++) {
        time_format(expiries[i].time_ms * 1000, when);
        if (expiries[i].time_ms)
            str_shorten_append(text, sizeof text, "%s%s%s %.10s", text[0] ? ", " : "",
                               expiries[i].what, expiries[i].name, when);
    }
    if (text[0])
        terminal_line(stdout, "Expiry: %s.", text);
}

static int print_document(struct session *s, const struct examination *e, struct json *nodes,
                          struct err *err)
{
    const struct health_cluster *c = &e->cluster;
    struct arena *a = s->arena;
    struct json *document = json_new(a, JSON_OBJECT);
    char when[TIME_TEXT];
    json_set_bool(a, document, "healthy", !json_count(c->report.problems));
    json_set(a, document, "nodes", nodes);
    struct json *members = json_object_at(a, document, "members");
    json_set_i64(a, members, "voting", c->voters);
    json_set_i64(a, members, "connected", c->connected);
    json_set_i64(a, members, "mayFail", health_cluster_spare_members(c));
    json_set_cstr(a, members, "leader", c->voters ? c->leader : "");
    struct json *expiry = json_object_at(a, document, "expiry");
    const int64_t times_ms[] = {e->ca_expiry_ms, e->own_expiry_ms, c->first_expiry_ms};
    static const char keys[][8] = {"ca", "user", "node"};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        time_format(times_ms[i] * 1000, when);
        json_set_cstr(a, expiry, keys[i], times_ms[i] ? when : "");
    }
    json_set(a, document, "problems", c->report.problems);
    json_set(a, document, "notes", c->report.notes);
    return terminal_print_document(s->output, a, document, err);
}

static int print_report(struct session *s, const struct examination *e, struct err *err)
{
    const struct health_report *report = &e->cluster.report;
    struct terminal_table table;
    terminal_table_init(&table, s->arena, "NODE", "STATUS", "MEMBER", "VERSION", "TYPE", "RESTARTS",
                        NULL);
    for (const struct json *n = first_item(e->nodes); n; n = n->next)
        add_node(&table, e, object_name(n), n);
    for (const struct json *m = first_item(e->members); m; m = m->next)
        if (!list_find(e->nodes, object_name(m)))
            add_node(&table, e, object_name(m), NULL);
    if (s->output)
        return print_document(s, e, table.items, err);
    const struct json *notes = health_report_merge_notes(report);
    const int rc = terminal_table_print(&table, err);
    if (rc < 0)
        return rc;
    putchar('\n');
    print_summary(e);
    for (const struct json *line = json_first(notes); line; line = line->next)
        terminal_line(stdout, "Note: %s", json_cstr(line));
    for (const struct json *line = json_first(report->problems); line; line = line->next)
        terminal_line(stdout, "Problem: %s", json_path_cstr(line, "message"));
    terminal_line(stdout, "The cluster is %s.",
                  json_count(report->problems) ? "not healthy" : "healthy");
    return 0;
}

int health_main(const struct args *a)
{
    const int64_t timeout_ms = args_duration_ms(a, FLAG_TIMEOUT, DEFAULT_TIMEOUT_MS);
    const bool wait = a->flags[FLAG_WAIT];
    struct examination e = {0};
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (a->flags[FLAG_TIMEOUT] && !wait)
        return args_error(a, "--timeout requires --wait");
    int rc = session_open(&s, &err);
    if (rc == 0 && !wait)
        rc = examine(&s, false, &e, &err);
    if (rc == 0 && (wait || e.cluster.report.awaits_nodes)) {
        rc = session_wait(&s, wait ? timeout_ms : REPORT_WAIT_MS, check_healthy, &(bool){!wait},
                          &err);
        if (rc == 0 || rc == -E_TIMEOUT)
            rc = examine(&s, false, &e, &err);
    }
    if (rc == 0)
        rc = print_report(&s, &e, &err);
    map_done(&e.machines, NULL);
    const int status = json_count(e.cluster.report.problems) ? EXIT_PROBLEMS : 0;
    return session_finish(&s, rc, &err) ? EXIT_UNKNOWN : status;
}
