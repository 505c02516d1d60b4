/* NTP: see lease_int.h. PID 1 adjusts the clock. */
#include "cmd/main/lease/lease_int.h"
#include "kernel-glue/boot/clock.h"
#include "lib/base/str_buffer.h"

int64_t lease_time_now_s(const struct lease_role *r)
{
    return (r->time_base_ns ? r->time_base_ns + clock_monotonic_ns() : clock_realtime_ns()) /
           1000000000;
}

static void sampled(void *ctx, const struct ntp_sample *s)
{
    struct lease_role *r = ctx;
    unsigned char buffer[128 + NTP_SERVER_NAME];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, MSG_CLOCK, 0);
    imsg_put_u64(&m, TAG_VALUE, (uint64_t)s->base_ns);
    imsg_put_u64(&m, TAG_ERROR_NS, (uint64_t)s->error_ns);
    imsg_put_u64(&m, TAG_POLL_S, s->poll_s);
    imsg_put_u64(&m, TAG_CLOCK_STEP, s->step);
    imsg_put_cstr(&m, TAG_TEXT, s->server);
    lease_notify(r, MSG_TIME_NOTICE, r->time_notice, "");
    role_env_send(r->env, &m);
    r->time_base_ns = s->base_ns;
    if (!s->step)
        return;
    for (size_t i = 0; i < r->port_count; i++) /* their expiry was saved by the old clock */
        r->ports[i]->unsaved |= r->ports[i]->state != LEASE_NONE;
    lease_reconcile_soon(r);
}

static void failed(void *ctx, const char *why)
{
    struct lease_role *r = ctx;
    char text[LEASE_NOTICE];
    str_shorten_format(text, sizeof text,
                       "no time from NTP (%s): check network.ntp in keelson.yaml", why);
    lease_notify(r, MSG_TIME_NOTICE, r->time_notice, text);
}

static void add_server(struct ntp_servers *s, const char *name)
{
    for (size_t i = 0; i < s->count; i++)
        if (cstr_eq(s->names[i], name))
            return;
    if (s->count < NTP_MAX_SERVERS)
        STR_MUST_COPY(s->names[s->count++], NTP_SERVER_NAME, str_of(name));
}

static void choose_servers(const struct lease_role *r, struct ntp_servers *s)
{
    const struct json *configured = json_get(r->settings, "ntp");
    char text[NET_ADDR_TEXT];
    for (const struct json *e = json_first(configured); e; e = e->next)
        add_server(s, json_cstr(e));
    for (size_t i = 0; i < r->port_count && !json_count(configured); i++) {
        const struct dhcp_lease *l = lease_port_lease(r->ports[i]);
        for (size_t n = 0; l && n < l->ntp_count; n++)
            add_server(s, net_addr_format(&l->ntp[n], false, text));
    }
    if (!s->count && json_absent(configured))
        add_server(s, HOST_DEFAULT_NTP_SERVER);
}

void lease_time_reconcile(struct lease_role *r, const struct machine_net *net)
{
    _Static_assert((int)MACHINE_MAX_RESOLVERS == (int)RESOLVE_RESOLVERS, "copied as a whole");
    struct ntp_servers s = {.resolver_count = net->resolver_count};
    memcpy(s.resolvers, net->resolvers, sizeof s.resolvers);
    if (net->addr_count)
        choose_servers(r, &s);
    if (!s.count)
        lease_notify(r, MSG_TIME_NOTICE, r->time_notice, "");
    ntp_client_set_servers(r->ntp, &s);
}

int lease_time_start(struct lease_role *r)
{
    const struct ntp_client_options o = {.loop = r->env->loop,
                                         .net = r->env->net,
                                         .monotonic_ns = clock_monotonic_ns,
                                         .sample = sampled,
                                         .failed = failed,
                                         .ctx = r};
    return ntp_client_new(&o, &r->ntp);
}
