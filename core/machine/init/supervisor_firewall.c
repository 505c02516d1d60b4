/* See supervisor_firewall.h. */
#include <unistd.h>

#include "drivers/net/socket/socket.h"
#include "drivers/rules/port_filter.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"
#include "lib/port/file.h"
#include "machine/init/supervisor.h"

enum { RETRY_MS = 5000, ADDRESSES_BYTES = 640 };

static const char *bound_address(const struct supervisor *s, enum role_socket which,
                                 char text[NET_ADDR_TEXT])
{
    const struct net net = net_socket();
    struct net_addr at;
    if (s->sockets[which] < 0 || net.ops->local_addr(net.ctx, s->sockets[which], &at) < 0)
        return "";
    return net_addr_format(&at, true, text);
}

/* The copy of the tunnels' rules stays as it is until the stored configuration is known. */
static bool manages_persistent_rules(const struct supervisor *s)
{
    return !s->start.appliance && s->start.with_node && (s->met & NEED_DATA);
}

/* The file of STEP_FIREWALL. */
static void describe_addresses(const struct supervisor *s, char json[ADDRESSES_BYTES])
{
    const struct cluster_net *cluster = &s->start.cluster;
    char text[6][NET_PREFIX_TEXT];
    STR_MUST_FIT(json_format_fixed(
        json, ADDRESSES_BYTES,
        "{\"api\":\"%s\",\"peers\":\"%s\",\"kubelet\":\"%s\",\"rescue\":\"%s\","
        "\"pods\":\"%s\",\"pods6\":\"%s\",\"persistent\":%s}",
        bound_address(s, ROLE_SOCKET_API, text[0]), bound_address(s, ROLE_SOCKET_PEERS, text[1]),
        bound_address(s, ROLE_SOCKET_KUBELET, text[2]),
        bound_address(s, ROLE_SOCKET_RESCUE, text[3]), net_prefix_format(&cluster->pods, text[4]),
        cluster->pods6.addr.family ? net_prefix_format(&cluster->pods6, text[5]) : "",
        manages_persistent_rules(s) ? "true" : "false"));
}

static void set_failure(struct supervisor *s, const char *failure)
{
    if (cstr_eq(failure, s->firewall.failure))
        return;
    STR_MUST_COPY(s->firewall.failure, sizeof s->firewall.failure, str_of(failure));
    if (failure[0])
        log_err("%s", failure);
    supervisor_configuration_node_changed(s);
    if (s->o.waiting && !s->state.problem[0])
        s->o.waiting(s->o.ctx, failure);
}

static void replace_rules(struct supervisor *s, int fd, uint64_t hash)
{
    struct supervisor_firewall *f = &s->firewall;
    if ((fd >= 0) != (f->rules_fd >= 0))
        log_info("the firewall is %s", fd >= 0 ? "on" : "off");
    if (f->rules_fd >= 0)
        close(f->rules_fd);
    f->rules_fd = fd;
    f->applied = hash;
}

static void resume(void *ctx)
{
    struct supervisor *s = ctx;
    if (!s->stopping)
        supervisor_start(s, s->met);
}

static void step_done(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct supervisor *s = ctx;
    struct supervisor_firewall *f = &s->firewall;
    char failure[sizeof f->failure] = "";
    f->busy = false;
    if (rc == 0)
        replace_rules(s, imsg_take_fd(result), f->attempted);
    else
        str_shorten_format(failure, sizeof failure,
                           "cannot apply the firewall: %.110s. The node does not start without it: "
                           "run as root on a kernel with nftables, or remove the key firewall",
                           message);
    set_failure(s, failure);
    loop_timer_set(s->o.loop, &f->retry, rc == 0 ? 0 : RETRY_MS);
}

static void start_step(struct supervisor *s, const char *addresses, uint64_t hash)
{
    struct setup_step step = {
        .id = STEP_FIREWALL, .arguments.settings = s->start.settings, .done = step_done, .ctx = s};
    s->firewall.attempted = hash;
    s->firewall.busy = true;
    int rc = file_memory("addresses", str_of(addresses), &step.fd, NULL);
    if (rc < 0 || (rc = supervisor_setup(s, &step)) < 0)
        step_done(s, rc, err_text(rc), NULL);
}

bool supervisor_firewall_sync(struct supervisor *s)
{
    struct supervisor_firewall *f = &s->firewall;
    char addresses[ADDRESSES_BYTES] = "";
    uint64_t wanted = 0;
    if (f->busy)
        return false;
    if (s->configuration.sections.firewall ||
        (manages_persistent_rules(s) && port_filter_has_persistent())) {
        describe_addresses(s, addresses);
        wanted =
            (str_hash_stable(str_of(s->start.settings)) ^ str_hash_stable(str_of(addresses))) | 1;
    } else {
        replace_rules(s, -1, 0);
    }
    if (wanted == f->applied)
        set_failure(s, "");
    else if (!s->stopping && !loop_timer_armed(&f->retry))
        start_step(s, addresses, wanted);
    return wanted == f->applied;
}

void supervisor_firewall_init(struct supervisor *s)
{
    s->firewall.rules_fd = -1;
    loop_timer_init(&s->firewall.retry, resume, s);
}

void supervisor_firewall_done(struct supervisor *s)
{
    loop_timer_cancel(s->o.loop, &s->firewall.retry);
    replace_rules(s, -1, 0);
}
