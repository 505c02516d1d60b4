/* See supervisor_cluster.h. */
#include <stdio.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/dns_socket.h"
#include "lib/port/file.h"
#include "lib/release/format_gate.h"
#include "machine/init/machine.h"
#include "machine/init/supervisor.h"

/* All but those that only serve the machine. */
#define CLUSTER_ROLES (~(1u << ROLE_LOG | 1u << ROLE_LEASE | 1u << ROLE_RESCUE))

static void close_dns(struct supervisor *s)
{
    for (enum role_socket which = ROLE_SOCKET_DNS_UDP; which <= ROLE_SOCKET_DNS_TCP; which++) {
        if (s->sockets[which] >= 0)
            close(s->sockets[which]);
        s->sockets[which] = -1;
    }
    s->cluster.dns = (struct net_addr){0};
}

static int bind_dns(struct supervisor *s, struct err *err)
{
    struct net_addr at = cluster_net_dns(&s->start.cluster);
    int udp, tcp;
    int *pods = &s->sockets[ROLE_SOCKET_POD_NAMESPACES];
    int rc = s->start.with_node && *pods < 0 ? file_memory("pods", STR(""), pods, err) : 0;
    if (rc < 0)
        return rc;
    at.port = CLUSTER_DNS_SOCKET_PORT;
    if (s->start.network.dns_off) {
        close_dns(s);
        return 0;
    }
    if (!s->start.with_node || net_addr_same_ip(&at, &s->cluster.dns))
        return 0;
    if ((rc = machine_bind(&at, false, &udp, err)) < 0)
        return rc;
    if ((rc = machine_bind(&at, true, &tcp, err)) < 0) {
        close(udp);
        return rc;
    }
    supervisor_give_socket(s, ROLE_SOCKET_DNS_UDP, udp);
    supervisor_give_socket(s, ROLE_SOCKET_DNS_TCP, tcp);
    s->cluster.dns = at;
    return 0;
}

void supervisor_cluster_rebind(struct supervisor *s)
{
    struct err err = {0};
    if (s->cluster.path[0] && bind_dns(s, &err) < 0)
        log_err("cluster DNS does not work on this node: %s. Free that port and restart the node",
                err.text);
}

/* `lease` accepts router advertisements only with dual stack. */
static uint32_t lease_if_outdated(const struct cluster_net *before, const struct cluster_net *now)
{
    return before->pods6.addr.family != now->pods6.addr.family ? 1u << ROLE_LEASE : 0;
}

int supervisor_cluster_load(struct supervisor *s, struct err *err)
{
    const struct cluster_net configured = s->start.cluster;
    struct err why = {0};
    STR_MUST_FORMAT(s->cluster.path, sizeof s->cluster.path, "%s/" CLUSTER_NET_FILE,
                    s->start.data_dir);
    int rc = cluster_net_load(s->start.data_dir, &s->start.cluster, &why);
    s->cluster.stored = s->start.cluster_known = rc == 0;
    if (rc == -E_NOT_FOUND && !format_allows(s->start.stored_format, GATE_CLUSTER_NETWORK)) {
        s->start.cluster = cluster_net_default;
        s->start.cluster_known = true;
    } else if (rc < 0 && rc != -E_NOT_FOUND) {
        log_warn("%s: this node learns the cluster's CIDRs and domain again", why.text);
    }
    const uint32_t outdated = lease_if_outdated(&configured, &s->start.cluster);
    if (outdated && s->roles[ROLE_LEASE].pid)
        supervisor_restart(s, outdated);
    return bind_dns(s, err);
}

static void stored(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct supervisor *s = ctx;
    (void)result;
    s->cluster.stored = rc == 0;
    if (rc < 0)
        log_err("cannot store the cluster's CIDRs and domain, so the next boot waits for the API "
                "server: %s",
                message);
}

static void store(struct supervisor *s)
{
    char buffer[CLUSTER_NET_PACKED_BYTES];
    struct setup_step step = {
        .id = STEP_WRITE_FILE, .arguments.path = s->cluster.path, .done = stored, .ctx = s};
    s->cluster.stored = true;
    int rc =
        file_memory(CLUSTER_NET_FILE, cluster_net_pack(&s->start.cluster, buffer), &step.fd, NULL);
    if (rc < 0 || (rc = supervisor_setup(s, &step)) < 0)
        stored(s, rc, err_text(rc), NULL);
}

/* `keys` puts these values into the API's certificate, so a control plane trusts only `control`. */
void supervisor_cluster_message(struct supervisor *s, enum role_id from, const struct imsg_in *m)
{
    const struct cluster_net before = s->start.cluster;
    struct str packed;
    if (s->stopping || from != (s->start.with_control ? ROLE_CONTROL : ROLE_NODE) ||
        !imsg_get(m, TAG_CLUSTER, &packed) || !cluster_net_unpack(packed, &s->start.cluster))
        return;
    const bool changed = !cluster_net_equal(&before, &s->start.cluster);
    s->start.cluster_known = true;
    if (changed || !s->cluster.stored)
        store(s);
    if (!changed)
        return;
    supervisor_cluster_rebind(s);
    supervisor_restart(s, CLUSTER_ROLES | lease_if_outdated(&before, &s->start.cluster));
    supervisor_addresses_reset(s);
}
