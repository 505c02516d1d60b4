/* See supervisor_addresses.h. */
#include "machine/init/supervisor_addresses.h"

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "machine/init/host_resolvers.h"
#include "machine/init/supervisor.h"
#include "machine/node_ip/home.h"

enum { RESOLVERS_MS = 3000 };

static void log_problem(struct supervisor *s, const struct machine_net *net, struct err *problem)
{
    char pods[NET_PREFIX_TEXT];
    if (s->start.with_node && !net->addr_count && !problem->code)
        err_set(problem, E_NOT_FOUND,
                "this host has no address a node could have, so none is registered until there is "
                "one: give an interface that is up an address outside 127.0.0.0/8, "
                "169.254.0.0/16, fe80::/10, and the pod CIDR %s (cluster.pod_cidr), as in: "
                "ip address add 192.0.2.1/24 dev eth0",
                net_prefix_format(&s->start.cluster.pods, pods));
    if (problem->code && !cstr_eq(problem->text, s->addresses.logged.text))
        log_warn("%s", problem->text);
    s->addresses.logged = *problem;
}

static void choose(void *ctx)
{
    struct supervisor *s = ctx;
    struct supervisor_addresses *a = &s->addresses;
    const struct address_input in = {.kernel = address_list_get(&a->watch.list),
                                     .cluster = &s->start.cluster,
                                     .cluster_guessed =
                                         s->start.join.role && !s->start.cluster_known,
                                     .node_ip = s->configuration.node_ip,
                                     .virtual_ip = s->start.network.virtual_addr,
                                     .listen = s->start.listen,
                                     .now_ms = loop_now_ms(s->o.loop)};
    const struct address_home before = a->state.home;
    struct machine_net net = s->start.net;
    struct address_report report;
    char text[NET_ADDR_TEXT];
    address_choose(&a->state, &in, &net, &report);
    address_home_save(s->start.data_dir, &before, &a->state.home);
    log_problem(s, &net, &report.problem);
    if (report.due_ms)
        loop_timer_set(s->o.loop, &a->due, report.due_ms - in.now_ms);
    if (net.addr_count && !net_addr_same_ip(&net.addrs[0], &s->start.net.addrs[0]))
        log_info("the node's address is %s", net_addr_format(&net.addrs[0], false, text));
    supervisor_set_net(s, &net);
}

/* A file that is empty while it is rewritten changes nothing. */
static void follow_resolvers(void *ctx)
{
    struct supervisor *s = ctx;
    struct machine_net net = s->start.net;
    host_resolvers_read(&net);
    if (net.resolver_count || !s->start.net.resolver_count)
        supervisor_set_net(s, &net);
    if (s->start.with_node)
        loop_timer_set(s->o.loop, &s->addresses.resolvers, RESOLVERS_MS);
}

static void addresses_changed(void *ctx)
{
    choose(ctx);
    follow_resolvers(ctx);
}

int supervisor_addresses_start(struct supervisor *s, struct err *err)
{
    struct supervisor_addresses *a = &s->addresses;
    const int rc = address_watch_open(&a->watch, s->o.loop, addresses_changed, s, err);
    if (rc < 0)
        return rc;
    a->state.home = address_home_load(s->start.data_dir);
    loop_timer_init(&a->due, choose, s);
    loop_timer_init(&a->resolvers, follow_resolvers, s);
    addresses_changed(s);
    return 0;
}

void supervisor_addresses_stop(struct supervisor *s)
{
    if (!s->addresses.watch.loop)
        return;
    loop_timer_cancel(s->o.loop, &s->addresses.due);
    loop_timer_cancel(s->o.loop, &s->addresses.resolvers);
    address_watch_close(&s->addresses.watch);
}

void supervisor_addresses_reset(struct supervisor *s)
{
    if (!s->addresses.watch.loop)
        return;
    s->addresses.state = (struct address_state){.home = s->addresses.state.home};
    choose(s);
}

void supervisor_addresses_select(struct supervisor *s, const char *node_ip)
{
    if (s->start.appliance || cstr_eq(node_ip, s->configuration.node_ip))
        return;
    STR_MUST_COPY(s->configuration.node_ip, sizeof s->configuration.node_ip, str_of(node_ip));
    supervisor_addresses_reset(s);
}
