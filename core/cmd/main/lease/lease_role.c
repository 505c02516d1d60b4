/* See lease_role.h and lease_int.h. */
#include "cmd/main/lease/lease_role.h"

#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "cmd/main/lease/lease_int.h"
#include "kernel-glue/netlink/netlink.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"

enum { RETRY_MS = 5000, AFTER_FAILURE_MS = 1000 };

bool lease_reached(struct lease_role *r, int64_t deadline_ms)
{
    int64_t left_ms = deadline_ms - loop_now_ms(r->env->loop);
    if (left_ms <= 0)
        return true;
    if (!loop_timer_armed(&r->timer) || r->timer.due_ns / 1000000 > deadline_ms)
        loop_timer_set(r->env->loop, &r->timer, left_ms);
    return false;
}

void lease_reconcile_soon(struct lease_role *r)
{
    loop_timer_set(r->env->loop, &r->timer, 0);
}

/* ---- reports ---- */

void lease_problem(struct lease_role *r, const char *fmt, ...)
{
    char text[LEASE_NOTICE];
    size_t used = strlen(r->problems);
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    str_shorten_append(r->problems, sizeof r->problems, "%s%s", used ? "; " : "", text);
}

void lease_failed(struct lease_role *r, const char *subject, const struct err *err)
{
    r->failed = true;
    lease_problem(r, "%s: %s", subject, err->text);
    lease_reached(r, loop_now_ms(r->env->loop) + RETRY_MS);
}

void lease_notify(struct lease_role *r, enum start_msg_type type, char shown[LEASE_NOTICE],
                  const char *text)
{
    unsigned char buffer[LEASE_NOTICE + 64];
    struct imsg_out m;
    if (cstr_eq(shown, text))
        return;
    str_shorten(shown, LEASE_NOTICE, str_of(text));
    if (text[0])
        log_warn("%s", text);
    imsg_begin(&m, buffer, sizeof buffer, type, 0);
    imsg_put_cstr(&m, TAG_TEXT, shown);
    role_env_send(r->env, &m);
}

static void report_net(struct lease_role *r, const struct machine_net *net)
{
    unsigned char buffer[LEASE_REPORT];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, MSG_LEASE, 0);
    machine_net_put(&m, net);
    if (m.n == r->report_bytes && memcmp(buffer, r->report, m.n) == 0)
        return;
    if (r->report_bytes) { /* the first call records what PID 1 already has */
        role_env_send(r->env, &m);
        ntp_client_retry(r->ntp);
    }
    memcpy(r->report, buffer, m.n);
    r->report_bytes = m.n;
}

static const char *waiting_for(const struct lease_role *r)
{
    if (r->primary && json_get(r->settings, "node_ip"))
        return "waiting for an address that matches network.node_ip";
    for (size_t i = 0; i < r->port_count; i++)
        if (r->ports[i]->link.carrier)
            return "waiting for DHCP";
    return r->port_count ? "waiting for a link" : "waiting for a NIC";
}

static void report_status(struct lease_role *r, bool has_address)
{
    char text[LEASE_NOTICE];
    const char *status = has_address ? "" : waiting_for(r);
    if (status != r->status)
        role_env_status(r->env, "%s", status);
    r->status = status;
    bool overdue =
        !has_address && r->problems[0] && lease_reached(r, r->started_ms + LEASE_SETTLE_MS);
    str_shorten_format(text, sizeof text, "%s%.*s", overdue ? "no address yet: " : "",
                       LEASE_NOTICE - 20, r->problems);
    lease_notify(r, MSG_NETWORK_NOTICE, r->network_notice, text);
}

/* ---- events ---- */

static void reconcile(void *ctx)
{
    struct lease_role *r = ctx;
    struct machine_net net;
    r->problems[0] = 0;
    r->failed = false;
    if (!lease_links_reconcile(r)) {
        lease_notify(r, MSG_NETWORK_NOTICE, r->network_notice, r->problems);
        return;
    }
    bool final = lease_addressing_reconcile(r, &net);
    if (final) {
        lease_time_reconcile(r, &net);
        report_net(r, &net);
    }
    report_status(r, net.addr_count > 0);
    for (size_t i = 0; i < r->port_count; i++) /* last: the boot does not wait for the disk */
        lease_port_save(r->ports[i]);
    home_nic_save(&r->home, r->dir_fd);
}

/* A failing operation can cause link events itself, hence the delay. */
static void links_changed(void *ctx)
{
    struct lease_role *r = ctx;
    if (r->failed)
        lease_reached(r, loop_now_ms(r->env->loop) + AFTER_FAILURE_MS);
    else
        lease_reconcile_soon(r);
}

static void link_event(void *ctx, const struct link_info *link)
{
    if (lease_link_matters(ctx, link))
        links_changed(ctx);
}

static void events_readable(void *ctx, unsigned events)
{
    struct lease_role *r = ctx;
    (void)events;
    if (!link_events_read(r->events_fd, link_event, r))
        links_changed(r);
}

static void message(void *ctx, struct imsg_in *m)
{
    struct lease_role *r = ctx;
    struct str name;
    if (m->type == MSG_STATE_DIR && r->dir_fd < 0) {
        r->dir_fd = imsg_take_fd(m);
        r->started_ms = loop_now_ms(r->env->loop); /* DHCP and random MACs have waited for it */
    }
    if (m->type == MSG_NODE_NAME && imsg_get(m, TAG_NODE_NAME, &name) &&
        !str_is(name, r->env->start.node_name)) {
        STR_MUST_COPY(r->env->start.node_name, sizeof r->env->start.node_name, name);
        for (size_t i = 0; i < r->port_count; i++) /* to send it */
            r->ports[i]->running = false;
    }
    lease_reconcile_soon(r);
}

/* ---- start and end ---- */

static int start(struct lease_role *r, struct err *err)
{
    int rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &r->netlink_fd, err);
    if (rc == 0)
        rc = link_events_open(&r->events_fd, err);
    if (rc < 0 || (rc = address_watch_open(&r->kernel, r->env->loop, links_changed, r, err)) < 0)
        return rc;
    if ((rc = loop_fd_add(r->env->loop, &r->events, r->events_fd, POLL_IN)) < 0 ||
        (rc = lwip_stack_new(r->env->loop, &r->lwip)) < 0 || (rc = lease_time_start(r)) < 0)
        return err_set(err, -rc, "start the host network: %s", err_text(rc));
    host_network_read(r->settings, &r->config);
    if (r->env->start.restarts)
        lease_undo(r);
    address_state_resume(&r->choice, &r->env->start.net);
    report_net(r, &r->env->start.net);
    role_env_on_message(r->env, message, r);
    role_env_ready(r->env);
    lease_reconcile_soon(r);
    return 0;
}

/* Addresses and routes stay, for the processes that stop later. */
static void stop(struct lease_role *r)
{
    const int fds[] = {r->netlink_fd, r->events_fd, r->dir_fd};
    while (r->port_count)
        lease_port_free(r->ports[--r->port_count]);
    lwip_stack_free(r->lwip);
    address_watch_close(&r->kernel);
    ntp_client_free(r->ntp);
    loop_timer_cancel(r->env->loop, &r->timer);
    loop_fd_remove(r->env->loop, &r->events);
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++)
        if (fds[i] >= 0)
            close(fds[i]);
}

int lease_role_run(struct role_env *env, struct err *err)
{
    CLEANUP_FREE struct lease_role *r = mem_zalloc(sizeof *r);
    if (!r)
        return err_set(err, E_NOMEM, "out of memory");
    r->env = env;
    r->settings = json_get(env->settings, "network");
    r->netlink_fd = r->events_fd = -1;
    r->dir_fd = role_env_socket(env, ROLE_SOCKET_DIR);
    r->started_ms = loop_now_ms(env->loop);
    if (env->start.restarts) /* replace what the previous process has left on the console */
        r->network_notice[0] = r->time_notice[0] = '?';
    loop_fd_init(&r->events, events_readable, r);
    loop_timer_init(&r->timer, reconcile, r);
    int rc = start(r, err);
    if (rc == 0)
        rc = role_env_loop(env, err);
    stop(r);
    return rc;
}
