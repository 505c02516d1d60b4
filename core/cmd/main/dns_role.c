/* See dns_role.h. */
#include "cmd/main/dns_role.h"

#include "lib/base/log.h"
#include "kube/client/https.h"
#include "node/dns/dns.h"
#include "controlplane/join/api_client.h"
#include "controlplane/join/offline_open.h"
#include "lib/ipc/machine_report.h"
#include "lib/net/pool_notes.h"

struct dns_role {
    struct role_env *env;
    struct api_client *api;
    struct dns *dns;
    struct offline *offline;
    struct pool_notes pool_notes;
    struct err failure;
};

static void follow_network(void *ctx)
{
    struct dns_role *r = ctx;
    const struct machine_net *net = &r->env->start.net;
    if (!r->dns)
        return;
    dns_set_resolvers(r->dns, net->resolvers, net->resolver_count);
    dns_set_node_addrs(r->dns, net->addrs, net->addr_count);
}

static void connected(void *ctx, struct client *client)
{
    struct dns_role *r = ctx;
    struct role_env *env = r->env;
    const struct cluster_net *cluster = &env->start.cluster;
    struct dns_options o = {
        .client = client,
        .offline = r->offline,
        .net = env->net,
        .domain = cluster->domain,
        .udp_fd = role_env_socket(env, ROLE_SOCKET_DNS_UDP),
        .tcp_fd = role_env_socket(env, ROLE_SOCKET_DNS_TCP),
        .pods_fd = role_env_socket(env, ROLE_SOCKET_POD_NAMESPACES),
        .pool_notes = &r->pool_notes,
        .self = cluster_net_dns(cluster),
        .cidrs = {cluster->services, cluster->services6, cluster->pods,
                  cluster_net_pods6(cluster, env->settings)},
        .settings = json_get(env->settings, "dns"),
    };
    if (dns_new(&o, &r->dns, &r->failure) < 0) {
        loop_stop(env->loop);
        return;
    }
    follow_network(r);
    role_env_ready(env);
}

int dns_role_run(struct role_env *env, struct err *err)
{
    struct dns_role r = {.env = env, .offline = offline_open(env, NULL, NULL)};
    pool_notes_init(&r.pool_notes, env->loop, machine_report_pools, env);
    int rc = api_client_new(env, KEYS_DNS_CLIENT, "keelson-dns", connected, &r, &r.api, err);
    if (rc < 0)
        return err_wrap(err, rc, "API client");
    role_env_on_addrs(env, follow_network, &r);
    rc = role_env_loop(env, err);
    if (rc == 0 && r.failure.code)
        rc = err_set(err, r.failure.code, "%s", r.failure.text);
    dns_free(r.dns);
    pool_notes_done(&r.pool_notes);
    offline_free(r.offline);
    api_client_free(r.api);
    return rc;
}
