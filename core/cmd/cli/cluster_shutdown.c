/* See cluster_shutdown.h. The cluster does the work: this only requests it, and shows it. */
#include "cmd/cli/cluster_shutdown.h"

#include "kube/machine_api/machine_power.h"
#include "lib/codec/json_list_index.h"

struct cluster_shutdown_flags {
    int64_t timeout_ms;
    bool yes, no_wait;
};

enum { FAILOVER_MS = 20 * 1000 };

struct wait {
    const struct json *requested; /* status.nodes of the response */
    int64_t api_seen_ms;
    bool all_taken; /* no node was Pending at the last look */
    struct err missing;
};

static bool has_phase(const struct json *node, const char *phase)
{
    return str_is(json_path_str(node, "phase"), phase);
}

/* Separated by commas; "" if there are none. */
static const char *names_in(struct arena *a, const struct json *nodes, const char *phase)
{
    struct buf names CLEANUP_BUF;
    buf_init(&names, SESSION_ARENA_BYTES);
    for (const struct json *n = json_first(nodes); n; n = n->next)
        if (has_phase(n, phase))
            buf_printf(&names, "%s%s", buf_len(&names) ? ", " : "", json_path_cstr(n, "name"));
    const char *copy = arena_strdup(a, buf_cstr(&names));
    return copy ? copy : "";
}

static int post(struct session *s, int64_t deadline_s, const char *query,
                const struct json **ret_nodes, struct err *err)
{
    struct arena *a = s->arena;
    struct json *body = json_new(a, JSON_OBJECT), *response;
    json_set_cstr(a, body, "apiVersion", MACHINE_API_VERSION);
    json_set_cstr(a, body, "kind", "ClusterShutdown");
    json_set_path(a, body, "spec.deadlineSeconds", json_new_i64(a, deadline_s));
    const struct session_request r = {.method = "POST",
                                      .path = arena_printf(a, CLUSTER_SHUTDOWNS_PATH "%s", query),
                                      .object = body};
    const int rc = session_request(s, &r, &response, err);
    if (rc == 0)
        *ret_nodes = json_path(response, "status.nodes");
    else if (s->status == 404)
        err_set(err, -rc, "the server's release has no --all: shut down each node, workers first");
    return rc;
}

static void show(struct session *s, const struct json *nodes)
{
    const struct json *n = json_first(nodes);
    const char *pending = names_in(s->arena, nodes, "Pending");
    const char *failed = names_in(s->arena, nodes, "Failed");
    while (n && !has_phase(n, "Stopping"))
        n = n->next;
    if (pending[0])
        progress_update(&s->progress, "waiting for %s to take the request", pending);
    else
        progress_update(&s->progress, "%s%s%s: %s", failed,
                        failed[0] ? " did not take the request; " : "", json_path_cstr(n, "name"),
                        json_path_str(n, "message").n ? json_path_cstr(n, "message") : "stopping");
}

/* Without the nodes that got no request now: what they show is of an earlier one. */
static const struct json *taking_part(struct arena *a, const struct wait *w,
                                      const struct json *nodes)
{
    CLEANUP_JSON_LIST_INDEX struct json_list_index requested =
        json_list_index_of(w->requested, "name");
    struct json *kept = json_new(a, JSON_ARRAY);
    for (const struct json *n = json_first(nodes); n; n = n->next)
        if (!has_phase(json_list_index_get(&requested, json_path_str(n, "name")), "Skipped"))
            json_append(a, kept, json_clone(a, n));
    return kept;
}

/* Machines cannot report that they are off, and the API goes down with them. */
static int check(struct session *s, void *ctx, struct err *err)
{
    struct wait *w = ctx;
    struct json *shutdown;
    const int rc = session_get(s, CLUSTER_SHUTDOWN_PATH, &shutdown, err);
    if (rc < 0 &&
        (!session_is_transient(rc) || loop_now_ms(s->loop) - w->api_seen_ms < FAILOVER_MS))
        return rc;
    if (rc < 0 && !w->all_taken)
        return err_set(err, E_CONFLICT,
                       "the API stopped responding before all nodes had taken the request: check "
                       "which machines are still on");
    if (rc < 0)
        return 1;
    const struct json *nodes = taking_part(s->arena, w, json_path(shutdown, "status.nodes"));
    const char *failed = names_in(s->arena, nodes, "Failed");
    w->api_seen_ms = loop_now_ms(s->loop);
    w->all_taken = !names_in(s->arena, nodes, "Pending")[0];
    if (failed[0])
        err_set(&w->missing, E_CONFLICT,
                "%s did not take the request, and may still be on: press the power button", failed);
    if (!json_path_i64(shutdown, "status.stopping", 0))
        return 1;
    show(s, nodes);
    return 0;
}

static int run(struct session *s, const struct cluster_shutdown_flags *f, int64_t deadline_s,
               struct err *err)
{
    struct wait w = {0};
    int rc = session_open(s, err);
    if (rc < 0 || (!f->yes && (rc = post(s, deadline_s, "?dryRun=All", &w.requested, err)) < 0))
        return rc;
    rc = terminal_confirm(f->yes, NULL, err,
                          "All appliances of %s will stop their pods and power off. They cannot be "
                          "started through the API.",
                          s->config.server);
    if (rc < 0)
        return rc;
    if ((rc = post(s, deadline_s, "", &w.requested, err)) < 0)
        return s->sent && !s->status ? err_wrap(err, rc, "the request may have been accepted") : rc;
    w.api_seen_ms = loop_now_ms(s->loop);
    if (!f->no_wait && (rc = session_wait(s, f->timeout_ms, check, &w, err)) < 0)
        return err_wrap(err, rc, "the shutdown goes on, but cannot be followed");
    const char *skipped = names_in(s->arena, w.requested, "Skipped");
    if (f->no_wait)
        terminal_line(stdout, "The appliances power off within %lld seconds.",
                      (long long)deadline_s);
    else
        terminal_line(stdout, "The appliances are powering off.");
    if (skipped[0])
        terminal_line(stdout, "Not shut down: %s.", skipped);
    return w.missing.code ? err_set(err, w.missing.code, "%s", w.missing.text) : 0;
}

int cluster_shutdown_run(const struct args *a, int64_t timeout_ms)
{
    const struct cluster_shutdown_flags flags = {timeout_ms, a->flags[FLAG_YES],
                                                 a->flags[FLAG_NO_WAIT]};
    const int64_t default_s =
        a->flags[FLAG_FORCE] ? POWER_DEADLINE_MIN_S : POWER_DEADLINE_DEFAULT_S;
    const int64_t deadline_ms = args_duration_ms(a, FLAG_DEADLINE, 1000 * default_s);
    struct session s;
    struct err err = {0};
    session_init(&s, a);
    if (deadline_ms < 1000 * POWER_DEADLINE_MIN_S || deadline_ms > 1000 * POWER_DEADLINE_MAX_S)
        return args_error(a, "--deadline must be between 1m and 1h");
    return session_finish(&s, run(&s, &flags, deadline_ms / 1000, &err), &err);
}
