/* Startup, configuration updates and shutdown of the proxy. See ingress.h. It keeps serving its
 * last configuration while `node` or the API is unavailable. */
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/ipc/role_exit.h"
#include "lib/port/fd.h"
#include "node/ingress/ingress_int.h"

enum { DRAIN_MS = 4000 }; /* the supervisor waits five seconds */

void ingress_report(struct ingress *g, const struct route_set *s, const char *reason,
                    const char *text)
{
    unsigned char buffer[1024];
    char subject[128];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, FEED_PROBLEM, 0);
    const bool fits = str_format(subject, sizeof subject, "%s %s", s->name, reason);
    imsg_put_cstr(&m, TAG_VALUE, subject);
    imsg_put_cstr(&m, TAG_TEXT, text);
    bool told = fits && g->link && role_link_send(g->link, &m) == 0;
    log_warn("%s: %s%s", s->label, text, told ? "" : " (no event was recorded)");
}

static int put_set(struct ingress *g, struct str name, struct str text)
{
    struct route_set *s = NULL;
    struct err err = {0};
    if (text.n && route_set_new(name, text, &s, &err) < 0)
        log_err("route set " STR_FMT " is ignored: %s", STR_ARG(name), err.text);
    if (g->complete &&
        (listeners_depend_on(g, map_get(&g->table.sets, name)) || listeners_depend_on(g, s)))
        loop_defer(g->loop, &g->settle);
    if (s)
        return route_table_put(&g->table, s);
    route_table_remove(&g->table, name);
    return 0;
}

static void sweep(struct ingress *g)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&g->table.sets, &it); map_iter_next(&g->table.sets, &it, NULL, &value);) {
        const struct route_set *s = value;
        if (s->stale)
            route_table_remove(&g->table, str_of(s->name));
    }
    endpoints_sweep(g);
    g->complete = true;
    loop_defer(g->loop, &g->settle);
}

static void fed(void *ctx, struct imsg_in *m)
{
    struct ingress *g = ctx;
    struct str name = STR(""), text = STR("");
    imsg_get(m, TAG_VALUE, &name);
    imsg_get(m, TAG_TEXT, &text);
    buf_append_str(&g->text, text);
    if (m->type == FEED_PART)
        return;
    int rc = g->text.failed ? -E_NOMEM : 0;
    if (rc == 0 && m->type == FEED_SERVICE)
        rc = endpoints_put(g, name, buf_str(&g->text));
    else if (rc == 0 && m->type == FEED_SET)
        rc = put_set(g, name, buf_str(&g->text));
    else if (rc == 0 && m->type == FEED_HOLDERS)
        rc = held_ports_set(g, buf_str(&g->text));
    else if (m->type == FEED_COMPLETE)
        sweep(g);
    buf_done(&g->text);
    if (rc < 0)
        role_exit_fail(g->env, STR_FMT ": %s", STR_ARG(name), err_text(rc));
}

static void unlinked(void *ctx, int rc)
{
    struct ingress *g = ctx;
    (void)rc;
    if (g->link)
        role_link_free(g->link);
    g->link = NULL;
    buf_done(&g->text);
}

static void linked(void *ctx, int fd)
{
    static const struct role_link_handlers handlers = {.message = fed, .closed = unlinked};
    struct ingress *g = ctx;
    struct map_iter it;
    void *s;
    unlinked(g, 0);
    for (map_iter_init(&g->table.sets, &it); map_iter_next(&g->table.sets, &it, NULL, &s);)
        ((struct route_set *)s)->stale = true;
    endpoints_mark(g);
    if (role_link_new(g->loop, fd, &handlers, g, &g->link) < 0) {
        fd_close(fd);
        role_exit_fail(g->env, "out of memory for the connection to the node process");
    }
    g->held.told_hash = 0;
    if (g->complete)
        loop_defer(g->loop, &g->settle); /* which tells a new `node` of the ports */
}

static void stop_now(void *loop)
{
    loop_stop(loop);
}

static void drain(void *ctx)
{
    struct ingress *g = ctx;
    g->stopping = true;
    listeners_shut(g);
    loop_timer_set(g->loop, &g->stop, g->exchanges ? DRAIN_MS : 0);
}

void ingress_init(struct ingress *g, struct role_env *env)
{
    *g = (struct ingress){.env = env, .loop = env->loop};
    buf_init(&g->text, FEED_TEXT_BYTES);
    list_init(&g->listeners);
    list_init(&g->tunnels);
    loop_task_init(&g->settle, listeners_settle, g);
    loop_task_init(&g->check_buffers, buffer_limit_enforce, g);
    loop_timer_init(&g->rebind, listeners_settle, g);
    loop_timer_init(&g->stop, stop_now, g->loop);
    ingress_pools_init(g);
    client_limits_init(&g->client_limits, g->loop);
    udp_flows_init(g);
    telemetry_init(g);
}

void ingress_done(struct ingress *g)
{
    unlinked(g, 0);
    listeners_done(g);
    held_ports_done(g);
    udp_flows_done(g);
    tunnels_done(g);
    client_limits_done(&g->client_limits);
    telemetry_done(g);
    endpoints_done(g);
    ingress_pools_done(g);
    route_table_done(&g->table);
    tls_context_release(g->default_tls);
    for (int http2 = 0; http2 < 2; http2++) {
        tls_context_release(g->backend_tls[http2]);
        tls_context_release(g->public_tls[http2]);
    }
    loop_task_cancel(&g->settle);
    loop_task_cancel(&g->check_buffers);
    loop_timer_cancel(g->loop, &g->rebind);
    loop_timer_cancel(g->loop, &g->stop);
}

int ingress_role_run(struct role_env *env, struct err *err)
{
    struct ingress g;
    ingress_init(&g, env);
    role_env_on_link(env, ROLE_NODE, linked, &g);
    role_env_on_message(env, listeners_bound, &g);
    role_env_on_stop(env, drain, &g);
    role_env_ready(env);
    int rc = role_env_loop(env, err);
    ingress_done(&g);
    return rc;
}
