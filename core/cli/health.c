/* `keelson health`: reads the objects and prints the report. health_assess.c judges them. */
#include "cli/health.h"

#include "cli/commands.h"
#include "cli/node.h"
#include "cli/session.h"
#include "client/node_certificates.h"
#include "codec/time.h"
#include "port/crypto.h"

#define NODE_LEASES "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"

enum { EXIT_PROBLEMS = 1, EXIT_UNKNOWN = 3, DEFAULT_TIMEOUT_MS = 10 * 60 * 1000 };
/* A node renews its Lease every 10 s, and is marked NotReady within a minute if it does not. */
enum { REPORT_WAIT_MS = 15 * 1000, JUST_STARTED_MS = 75 * 1000 };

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
            terminal_line(stdout, STR_FMT, STR_ARG(line));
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

/* Whoever may view machines can check them, without the right to read rollouts: that to read
 * NodeConfigurations reveals secrets. */
static int get_if_allowed(struct session *s, const char *path, const struct json **ret_list,
                          bool *ret_forbidden, struct err *err)
{
    const int rc = get_list(s, path, ret_list, err);
    *ret_forbidden = s->status == 403;
    return *ret_forbidden ? 0 : rc;
}

static int64_t expiry_ms(struct str pem)
{
    struct cert_outline cert;
    return pem.n && cert_outline(pem, &cert) == 0 ? cert.not_after_s * 1000 : 0;
}

static int examine(struct session *s, bool quiet, struct health_objects *o,
                   struct health_report *ret_report, struct err *err)
{
    int rc = check_ready(s, quiet, err);
    *o = (struct health_objects){.started_ms = start_time_ms(s)};
    /* Before the Nodes, because a node reports its status before it renews its Lease. */
    if (rc == 0 && s->server_time_ms - o->started_ms < JUST_STARTED_MS)
        rc = get_if_allowed(s, NODE_LEASES, &o->leases, &o->leases_forbidden, err);
    if (rc < 0 || (rc = get_list(s, MACHINE_API "/members", &o->members, err)) < 0 ||
        (rc = get_if_allowed(s, "/problems", &o->reports, &o->reports_forbidden, err)) < 0 ||
        (rc = get_list(s, "/api/v1/nodes", &o->nodes, err)) < 0 ||
        (rc = get_list(s, MACHINE_API "/nodemachines", &o->machines, err)) < 0 ||
        (rc = get_if_allowed(s, MACHINE_API "/upgrades", &o->upgrades, &o->upgrades_forbidden,
                             err)) < 0 ||
        (rc = get_if_allowed(s, MACHINE_API "/nodeconfigurations", &o->configurations,
                             &o->configurations_forbidden, err)) < 0 ||
        (rc = get_if_allowed(s, MACHINE_API "/backups", &o->backups, &o->backups_forbidden, err)) <
            0)
        return rc;
    o->now_ms = s->server_time_ms;
    o->own_expiry_ms = expiry_ms(s->config.cert_pem);
    /* Release 0.1.0 does not serve it. */
    rc = session_get(s, TRUST_BUNDLE_PATH, NULL, &(struct err){0});
    o->ca_expiry_ms = rc == 0 ? expiry_ms(buf_str(&s->body)) : 0;
    rc = health_assess(s->arena, o, ret_report);
    return rc < 0 ? err_set(err, -rc, "%s", err_text(rc)) : 0;
}

/* As the function of session_wait. ctx: a bool, whether it is enough that all nodes have reported.
 */
static int check_healthy(struct session *s, void *ctx, struct err *err)
{
    struct health_objects objects;
    struct health_report report = {0};
    const int rc = examine(s, true, &objects, &report, err);
    if (rc < 0 || (*(const bool *)ctx ? !report.awaits_nodes : !json_count(report.problems)))
        return rc < 0 ? rc : 1;
    progress_update(&s->progress, "%s", json_cstr(json_first(report.problems)));
    return 0;
}

static void add_node(struct terminal_table *table, const struct health_objects *o, const char *name)
{
    const struct json *node = list_find(o->nodes, name), *member = list_find(o->members, name);
    const struct json *status = json_get(list_find(o->machines, name), "status");
    const struct json *appliance = json_get(status, "appliance");
    char restarts[24] = "";
    long long count = 0;
    for (const struct json *p = json_first(json_get(status, "processes")); p; p = p->next) {
        count += (int32_t)json_path_i64(p, "restarts", 0);
        snprintf(restarts, sizeof restarts, "%lld", count);
    }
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
}

static int print_report(struct session *s, const struct health_objects *o,
                        const struct health_report *report, struct err *err)
{
    struct terminal_table table;
    terminal_table_init(&table, s->arena, "NODE", "STATUS", "MEMBER", "VERSION", "TYPE", "RESTARTS",
                        NULL);
    for (const struct json *n = json_first(json_get(o->nodes, "items")); n; n = n->next)
        add_node(&table, o, object_name(n));
    for (const struct json *m = json_first(json_get(o->members, "items")); m; m = m->next)
        if (!list_find(o->nodes, object_name(m)))
            add_node(&table, o, object_name(m));
    const int rc = terminal_table_print(&table, err);
    if (rc < 0)
        return rc;
    putchar('\n');
    terminal_line(stdout, "%s", report->quorum);
    if (report->certificates && report->certificates[0])
        terminal_line(stdout, "%s", report->certificates);
    for (const struct json *line = json_first(report->notes); line; line = line->next)
        terminal_line(stdout, "Note: %s", json_cstr(line));
    for (const struct json *line = json_first(report->problems); line; line = line->next)
        terminal_line(stdout, "Problem: %s", json_cstr(line));
    terminal_line(stdout, "The cluster is %s.",
                  json_count(report->problems) ? "not healthy" : "healthy");
    return 0;
}

int health_main(int argc, char **argv)
{
    const char *timeout = NULL;
    int64_t timeout_ms = DEFAULT_TIMEOUT_MS;
    bool wait = false;
    const struct args_option options[] = {{"--timeout", &timeout}, {0}};
    const struct args_switch switches[] = {{"--wait", &wait}, {0}};
    struct health_objects objects;
    struct health_report report = {0};
    struct session s;
    struct err err = {0};
    if (!session_parse(&s, argc, argv, &(struct args){.options = options, .switches = switches}) ||
        !args_duration("--timeout", timeout, &timeout_ms))
        return 2;
    if (timeout && !wait)
        return args_error("--timeout requires --wait");
    int rc = session_open(&s, &err);
    if (rc == 0 && !wait)
        rc = examine(&s, false, &objects, &report, &err);
    if (rc == 0 && (wait || report.awaits_nodes)) {
        rc = session_wait(&s, wait ? timeout_ms : REPORT_WAIT_MS, check_healthy, &(bool){!wait},
                          &err);
        if (rc == 0 || rc == -E_TIMEOUT)
            rc = examine(&s, false, &objects, &report, &err);
    }
    if (rc == 0)
        rc = print_report(&s, &objects, &report, &err);
    const int status = json_count(report.problems) ? EXIT_PROBLEMS : 0;
    return session_finish(&s, rc, &err) ? EXIT_UNKNOWN : status;
}
