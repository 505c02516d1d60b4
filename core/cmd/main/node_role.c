/* See node_role.h. The kubelet starts when three things are there: a client of the API, a serving
 * certificate, an address of the machine. The runtime may come and go. */
#include "cmd/main/node_role.h"

#include <net/if.h>
#include <unistd.h>

#include "lib/base/kubernetes.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/base/version.h"
#include "node/bgp/node_routes.h"
#include "node/bgp/speaker.h"
#include "kube/client/request_metrics.h"
#include "drivers/netif/listeners.h"
#include "drivers/netif/netif.h"
#include "drivers/netif/route_watch.h"
#include "node/ingress/ingress.h"
#include "machine/init/cluster_review.h"
#include "machine/init/machine.h"
#include "machine/init/node_facts.h"
#include "machine/init/settings_review.h"
#include "controlplane/join/api_client.h"
#include "controlplane/join/certificate_report.h"
#include "controlplane/join/disk_id.h"
#include "controlplane/join/nat_report.h"
#include "controlplane/join/offline_open.h"
#include "kernel-glue/boot/packet.h"
#include "lib/ipc/disable.h"
#include "lib/ipc/machine_report.h"
#include "lib/ipc/operation.h"
#include "lib/ipc/outbound_client.h"
#include "lib/ipc/role_exit.h"
#include "lib/ipc/route_feed.h"
#include "lib/ipc/runtime_link.h"
#include "machine/agent/agent.h"
#include "machine/agent/reset.h"
#include "cmd/main/process_metrics.h"
#include "node/kubelet/metrics/collectors.h"
#include "node/kubelet/network/hostports.h"
#include "node/kubelet/network/path_checks.h"
#include "node/kubelet/node.h"
#include "node/kubelet/status/machine_id.h"
#include "node/kubelet/status/reported.h"
#include "lib/port/crypto.h"
#include "lib/port/file.h"
#include "lib/port/multicast.h"
#include "lib/port/tls.h"
#include "node/service_proxy/metrics.h"
#include "node/service_proxy/proxy.h"
#include "lib/net/pool_notes.h"

enum { AGENT_DELAY_MS = 10000 }; /* if the node does not become Ready */

struct node_role {
    struct role_env *env;
    struct api_client *api;
    struct client *client;
    struct runtime_link *link;
    struct runtime runtime;
    struct tls_context *serving;
    struct certificate_report certificates;
    struct nat_report nat;
    struct node *node;
    struct proxy *proxy;
    struct counting_client counted; /* behind `client` */
    struct metrics_collector metrics;
    struct route_watch routes;
    struct route_feed *announced;
    struct bgp_node_routes *learned;
    struct ingress_feed *ingress;
    struct operation_client operation_client;
    struct machine_operations operations;
    struct machine_agent *agent;
    struct machine_report_watch reports;
    struct loop_timer agent_start;
    struct pool_notes pool_notes;
    int pod_namespaces_fd;
    struct node_facts facts;
    struct offline *offline;
    struct cluster_review review;
    char disk_id[DISK_ID_DIGITS + 1];
    char volumes_dir[START_PATH + 16];
    char os_image[VERSION_TEXT_BYTES + 8];
    const char *ignored_settings;
    struct err failure;
};

static void give_up(struct node_role *r, const char *what, int rc, const struct err *err)
{
    err_set(&r->failure, -rc, "%s: %s", what, err && err->code ? err->text : err_text(rc));
    loop_stop(r->env->loop);
}

/* ---- facts ---- */

static char system_uuid[NODE_FACTS_ID_BYTES]; /* empty if the firmware has none */

void node_role_read_system_uuid(void)
{
    node_facts_read_id("/sys/class/dmi/id/product_uuid", system_uuid);
}

static void learn(struct node_role *r)
{
    struct node_facts *f = &r->facts;
    node_facts_read(f, dup(r->env->sockets[ROLE_SOCKET_DIR]));
    machine_id_read(r->env->start.node_name, f->machine_id);
    f->ran_before = disk_id_load(f->data_fd, r->disk_id);
}

/* ---- the machine agent ---- */

static void agent_event(void *ctx, bool warning, const char *reason, const char *message)
{
    struct node_role *r = ctx;
    if (r->node)
        node_event(r->node, warning, reason, message);
}

static void warn(void *ctx, const char *reason, const char *message)
{
    agent_event(ctx, true, reason, message);
}

static void pods_terminated(void *ctx)
{
    machine_agent_wake(((struct node_role *)ctx)->agent, 0);
}

static bool terminate_pods(void *ctx, bool hurry, struct err *waiting)
{
    return node_terminate_pods(((struct node_role *)ctx)->node, hurry, pods_terminated, waiting);
}

static enum suspend_progress suspend_pods(void *ctx, struct suspend_request request, struct err *waiting)
{
    return node_suspend_pods(((struct node_role *)ctx)->node, request, waiting);
}

static int request_power(void *ctx, bool reboot, bool force, struct err *err)
{
    const struct node_role *r = ctx;
    return r->agent ? machine_agent_request_power(r->agent, reboot, force, err)
                    : err_set(err, E_UNAVAILABLE, "the node is starting: try again in a few seconds");
}

static bool is_shutting_down(void *ctx)
{
    return node_is_shutting_down(((struct node_role *)ctx)->node);
}

static void restart(void *ctx)
{
    role_exit_restart(((struct node_role *)ctx)->env, "the machine stays up, and takes pods again");
}

static void take_report(void *agent, const struct machine_report *report)
{
    machine_agent_report(agent, report);
}

static void connect_agent(struct node_role *r)
{
    int rc = r->agent && r->node ? machine_agent_connect(r->agent, r->client, node_self(r->node)) : 0;
    if (rc < 0)
        give_up(r, "machine agent", rc, NULL);
}

static void hold_image(void *ctx, const char *image_id)
{
    node_hold_image(((struct node_role *)ctx)->node, image_id);
}

static int probe_pod_start(void *ctx, struct err *err)
{
    return node_probe_pod_start(((struct node_role *)ctx)->node, err);
}

static void probe_pod_stop(void *ctx)
{
    node_probe_pod_stop(((struct node_role *)ctx)->node);
}

static void announce_revocations(void *ctx, bool announced)
{
    node_revocations_announce(((struct node_role *)ctx)->node, announced);
}

static int check_reported(void *ctx, struct err *err)
{
    return node_check_reported(((struct node_role *)ctx)->node, err);
}

static int check_path(void *ctx, const char *name, int64_t since_ms, struct err *err)
{
    return node_check_path(((struct node_role *)ctx)->node, name, since_ms, err);
}

static struct node_path_limits path_limits(void *ctx)
{
    const struct node_role *r = ctx;
    return (struct node_path_limits){api_client_behind_nat(r->api), proxy_delegates_dns(r->proxy)};
}

static void keys_changed(void *ctx)
{
    const struct node_role *r = ctx;
    if (r->agent)
        machine_agent_keys_changed(r->agent);
}

static struct client *local_client(void *ctx)
{
    return api_client_local(((struct node_role *)ctx)->api);
}

static void show_health(void *ctx, const char *line)
{
    machine_report_health(((struct node_role *)ctx)->env, line);
}

static void start_agent(void *ctx)
{
    struct node_role *r = ctx;
    const struct role_start *s = &r->env->start;
    struct machine_agent_options o = {
        .loop = r->env->loop,
        .net = r->env->net,
        .client = r->node ? r->client : NULL,
        .runtime = &r->runtime,
        .operations = r->operations,
        .settings = r->env->settings,
        .node_name = s->node_name,
        .version = keelson_version,
        .boot_id = r->facts.boot_id,
        .kernel_release = r->facts.system.release,
        .kernel_version = r->facts.system.version,
        .data_dir = s->data_dir,
        .appliance = s->appliance,
        .control_plane = s->with_control,
        .joined = s->join.role != JOIN_NONE,
        .dir_fd = r->facts.data_fd,
        .terminate_pods = terminate_pods,
        .suspend_pods = suspend_pods,
        .restart = restart,
        .is_shutting_down = is_shutting_down,
        .event = agent_event,
        .hold_image = hold_image,
        .probe_pod_start = probe_pod_start,
        .probe_pod_stop = probe_pod_stop,
        .announce_revocations = announce_revocations,
        .check_reported = check_reported,
        .check_path = check_path,
        .show_health = show_health,
        .local_client = local_client,
        .ctx = r,
    };
    int rc = machine_agent_new(&o, &r->agent);
    if (rc < 0)
        give_up(r, "machine agent", rc, NULL);
    else
        machine_report_watch(&r->reports, r->env, take_report, r->agent);
    connect_agent(r);
}

/* ---- start ---- */

static void tell(struct node_role *r, unsigned type, uint64_t value)
{
    unsigned char buffer[64];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, type, 0);
    imsg_put_u64(&m, TAG_VALUE, value);
    role_env_send(r->env, &m);
}

static void reached(void *ctx, enum node_mark mark)
{
    struct node_role *r = ctx;
    tell(r, MSG_REACHED, mark);
    cluster_review_report(&r->review, warn, r);
    if (certificate_report_start(&r->certificates, r->env, r->api, r->client, node_self(r->node)) < 0)
        give_up(r, "reporting the node's certificates", -E_NOMEM, NULL);
    if (nat_report_start(&r->nat, r->api, r->client, node_self(r->node), r->env->start.node_name) < 0)
        give_up(r, "reporting whether the node is behind NAT", -E_NOMEM, NULL);
    api_client_keep_reverse_tunnel(r->api, true);
    if (!r->agent)
        loop_timer_set(r->env->loop, &r->agent_start, 0);
}

static void pods_ended(void *ctx)
{
    tell(ctx, MSG_SHUTDOWN, 0);
}

static void told(void *ctx, struct imsg_in *m)
{
    struct node_role *r = ctx;
    if (operation_client_receive(&r->operation_client, m))
        return;
    if (m->type == MSG_SHUTDOWN && r->proxy)
        proxy_shut_down(r->proxy);
    if (m->type == MSG_SHUTDOWN && r->node) {
        uint64_t graceful;
        node_shut_down(r->node, imsg_get_u64(m, TAG_VALUE, &graceful) && graceful, pods_ended);
    } else if (m->type == MSG_SHUTDOWN && r->agent) { /* the kubelet is not about to start */
        pods_ended(r);
    }
}

static void network_made(void *ctx, const struct net_prefix *range)
{
    struct node_role *r = ctx;
    if (r->proxy)
        proxy_set_range(r->proxy, range);
    bgp_node_routes_set_own(r->learned, range);
}

static void rules_changed(void *ctx)
{
    struct node_role *r = ctx;
    if (r->proxy)
        proxy_restore(r->proxy);
}

static void silent_changed(void *ctx)
{
    struct node_role *r = ctx;
    api_client_avoid(r->api, node_silent_nodes(r->node));
    if (r->proxy)
        proxy_silent_changed(r->proxy);
    if (r->ingress)
        ingress_feed_silent_changed(r->ingress);
}

static void relay_wanted(void *ctx, bool wanted)
{
    role_env_demand(((struct node_role *)ctx)->env, ROLE_TUNNEL, wanted);
}

static void routes_lost(void *ctx, const struct net_prefix *range)
{
    struct node_role *r = ctx;
    node_routes_lost(r->node, range);
    bgp_node_routes_lost(r->learned, range);
}

static void follow_routes(struct node_role *r, const struct node_options *node)
{
    const struct bgp_node_options o = {.loop = r->env->loop,
                                       .runtime = &r->runtime,
                                       .feed = r->announced,
                                       .cluster = {node->pod_range, node->pod_range6},
                                       .data_fd = r->facts.data_fd,
                                       .network_exists = if_nametoindex(NETIF_BRIDGE),
                                       .warn = warn,
                                       .ctx = r};
    struct err err = {0};
    if (bgp_node_routes_new(&o, &r->learned) < 0)
        give_up(r, "routes from BGP", -E_NOMEM, NULL);
    if (route_watch_open(&r->routes, r->env->loop, routes_lost, r, &err) < 0)
        log_warn("cannot watch for routes removed by other programs: %s", err.text);
}

static void host_ports(void *ctx, const struct rules_host_port *ports, size_t count)
{
    struct node_role *r = ctx;
    if (r->proxy && proxy_set_host_ports(r->proxy, ports, count) < 0)
        give_up(r, "host ports", -E_NOMEM, NULL);
}

static void ingress_ports(void *ctx, const struct json *ports)
{
    struct node_role *r = ctx;
    if (proxy_set_ingress_ports(r->proxy, ports) < 0)
        give_up(r, "the ingress proxy's ports", -E_NOMEM, NULL);
}

static void port_holders(void *ctx, struct str text)
{
    struct node_role *r = ctx;
    if (r->ingress && ingress_feed_set_holders(r->ingress, text) < 0)
        give_up(r, "the ingress proxy's ports", -E_NOMEM, NULL);
}

static void pod_namespaces(void *ctx, struct str table)
{
    const int fd = ((struct node_role *)ctx)->pod_namespaces_fd;
    if (pwrite(fd, table.p, table.n, 0) != (ssize_t)table.n || ftruncate(fd, (off_t)table.n) < 0)
        log_warn("cannot pass the pods' namespaces to dns, which divides its limits by address instead");
}

static bool link_of(const struct net_addr *addr, struct proxy_link *ret_link)
{
    struct packet_card card;
    if (!machine_link_of(addr, ret_link->name) || !packet_card_of(ret_link->name, &card))
        return false;
    ret_link->index = if_nametoindex(ret_link->name);
    memcpy(ret_link->mac, card.mac, sizeof card.mac);
    return true;
}

static void fill(struct node_role *r, struct node_options *o)
{
    const struct role_start *s = &r->env->start;
    const struct node_facts *f = &r->facts;
    STR_MUST_FORMAT(r->volumes_dir, sizeof r->volumes_dir, "%s/volumes", s->data_dir);
    STR_MUST_FORMAT(r->os_image, sizeof r->os_image, "Keelson %s", keelson_version);
    *o = (struct node_options){
        .loop = r->env->loop,
        .net = r->env->net,
        .client = r->client,
        .offline = r->offline,
        .disk_id = r->disk_id,
        .runtime = &r->runtime,
        .operations = r->operations,
        .node_name = s->node_name,
        .pod_range = s->cluster.pods,
        .pod_range6 = cluster_net_pods6(&s->cluster, r->env->settings),
        .cluster_dns = cluster_net_dns(&s->cluster),
        .cluster_domain = s->cluster.domain,
        .names = outbound_names(r->env),
        .search = s->net.search,
        .identity = api_client_credentials(r->api),
        .serving = r->serving,
        .listen_fd = role_env_socket(r->env, ROLE_SOCKET_KUBELET),
        .cpu_milli = f->cpu_milli,
        .memory_bytes = f->memory_bytes,
        .storage_bytes = f->storage_bytes,
        .selinux = file_exists(FILE_HERE, "/sys/fs/selinux/enforce"),
        .kernel_version = f->system.release,
        .os_image = r->os_image,
        .boot_id = f->boot_id,
        .machine_id = f->machine_id,
        .system_uuid = system_uuid,
        .version = KUBERNETES_VERSION "+keelson",
        .settings = r->env->settings,
        .ignored_settings = r->ignored_settings,
        .data_fd = f->data_fd,
        .data_dir = s->data_dir,
        .volumes_dir = r->volumes_dir,
        .leaving = s->appliance && reset_is_recorded(f->data_fd),
        .appliance = s->appliance,
        .pod_processes = json_path_i64(r->env->settings, "pods.pod_pids_limit", 0),
        .max_pods = (unsigned)json_path_i64(r->env->settings, "pods.max_pods", 0),
        .reached = reached,
        .network_made = network_made,
        .rules_changed = rules_changed,
        .host_ports = host_ports,
        .pod_namespaces = pod_namespaces,
        .pool_notes = &r->pool_notes,
        .relay_wanted = relay_wanted,
        .path_limits = path_limits,
        .keys_changed = keys_changed,
        .silent_changed = silent_changed,
        .request_power = request_power,
        .route_probe = &netif_route_probe,
        .ctx = r,
    };
    _Static_assert((int)NODE_MAX_ADDRS == (int)MACHINE_MAX_ADDRS, "all fit");
    for (size_t i = 0; i < s->net.addr_count - s->net.secondary_count; i++)
        o->addrs[o->addr_count++] = s->net.addrs[i];
    for (size_t i = 0; i < s->net.resolver_count && i < NODE_MAX_RESOLVERS; i++)
        o->resolvers[o->resolver_count++] = s->net.resolvers[i];
}

static void write_metrics(void *ctx, struct buf *out)
{
    const struct node_role *r = ctx;
    process_metrics_write(NULL, out);
    request_metrics_write(&r->counted.metrics, out);
    if (r->proxy)
        proxy_write_metrics(r->proxy, out);
}

static void start_when_ready(struct node_role *r)
{
    struct node_options o;
    struct err err = {0};
    if (r->node || !r->client || !r->serving || !r->env->start.net.addr_count)
        return;
    fill(r, &o);
    node_reserve(&o);
    int rc = node_new(&o, &r->node, &err);
    if (rc < 0) {
        if (o.listen_fd >= 0)
            close(o.listen_fd);
        give_up(r, "kubelet", rc, &err);
        return;
    }
    r->metrics = (struct metrics_collector){.write = write_metrics, .ctx = r};
    metrics_add_collector(node_metrics_registry(r->node), &r->metrics);
    api_client_keep_reverse_tunnel(r->api, false);
    follow_routes(r, &o);
    tell(r, MSG_SHUTDOWN, (uint64_t)node_shutdown_ms(r->node));
    struct proxy_options p = {
        .client = r->client,
        .net = r->env->net,
        .link_of = link_of,
        .join = multicast_open,
        .listeners = listeners_each,
        .reporter = pool_notes_reporter(&r->pool_notes),
        .appliance = r->env->start.appliance,
        .data = {r->facts.data_fd, file_read, file_write_atomic, r->facts.ran_before},
        .ingress = {port_holders, r},
        .routes = r->announced,
        .services = node_services(r->node),
        .self = node_self(r->node),
        .silent = node_silent_nodes(r->node),
        .machine = &r->env->start.net,
        .settings = json_get(r->env->settings, "services"),
        .runtime = &r->runtime,
        .node_name = r->env->start.node_name,
        .pod_range = o.pod_range,
        .pod_range6 = o.pod_range6,
        .dns_addr = r->env->start.network.dns_off ? (struct net_addr){0} : o.cluster_dns,
        .disabled = json_get(r->env->settings, DISABLE_KEY),
        .service_rejected = node_service_rejected,
        .host_port_rejected = node_host_port_rejected,
        .describe_pod = hostports_describe_pod,
        .ctx = r->node,
    };
    if ((rc = proxy_new(&p, &r->proxy)) < 0 || (rc = offline_track(r->offline, proxy_slices(r->proxy))) < 0)
        give_up(r, "service proxy", rc, NULL);
    else if ((rc = ingress_feed_new(r->env, r->client, p.services, proxy_slices(r->proxy), p.silent,
                                    ingress_ports, r, &r->ingress)) < 0)
        give_up(r, "ingress configuration feed", rc, NULL);
    else
        role_env_ready(r->env);
    path_checks_set_slices(r->node, r->proxy ? proxy_slices(r->proxy) : NULL);
    connect_agent(r);
}

static void connected(void *ctx, struct client *client)
{
    struct node_role *r = ctx;
    counting_client_init(&r->counted, client);
    r->client = &r->counted.client;
    if (api_client_serve_loopback(r->api, &r->pool_notes) < 0)
        give_up(r, "the API on loopback", -E_NOMEM, NULL);
    cluster_review_run(&r->review, r->env);
    start_when_ready(r);
}

static void identified(void *ctx, const struct keys_identity *id)
{
    struct node_role *r = ctx;
    struct err err = {0};
    struct tls_config c = {
        .server = true,
        .cert_chain_pem = id->cert_pem,
        .key_pem = id->key_pem,
        .trust_pem = id->ca_pem,
        .peer = TLS_PEER_OPTIONAL,
        .lazy = true,
        .updatable = true,
    };
    certificate_report_update(&r->certificates, id);
    int rc = r->serving ? tls_context_update(r->serving, &c, &err) : tls_context_new(&c, &r->serving, &err);
    if (rc < 0)
        give_up(r, "serving certificate", rc, &err);
    else
        start_when_ready(r);
}

static void runtime_linked(void *ctx, int fd)
{
    struct node_role *r = ctx;
    int rc = runtime_link_attach(r->link, fd);
    if (rc < 0) {
        close(fd);
        give_up(r, "link to runtime", rc, NULL);
        return;
    }
    if (r->proxy)
        proxy_resync(r->proxy);
}

static void addresses_changed(void *ctx)
{
    struct node_role *r = ctx;
    const struct machine_net *n = &r->env->start.net;
    if (r->node && !node_set_addresses(r->node, n->addrs, n->addr_count - n->secondary_count)) {
        role_exit_restart(r->env, "the machine's addresses changed");
        return;
    }
    if (r->node)
        node_set_resolvers(r->node, n->resolvers, n->resolver_count, n->search);
    if (r->proxy)
        proxy_addresses_changed(r->proxy);
    if (r->api && n->addr_count)
        identity_addresses_changed(api_client_identity(r->api));
    start_when_ready(r);
}

int node_role_run(struct role_env *env, struct err *err)
{
    struct node_role r = {.env = env, .ignored_settings = settings_review(env)};
    learn(&r);
    r.pod_namespaces_fd = role_env_socket(env, ROLE_SOCKET_POD_NAMESPACES);
    pool_notes_init(&r.pool_notes, env->loop, machine_report_pools, env);
    r.operations = operation_client_init(&r.operation_client, env);
    int rc = runtime_link_new(env->loop, &r.link);
    if (rc < 0)
        return err_set(err, -rc, "link to runtime: %s", err_text(rc));
    r.runtime = runtime_link_runtime(r.link);
    r.offline = offline_open(env, warn, &r);
    if (env->start.cluster_known)
        cluster_review_run(&r.review, env);
    role_env_on_link(env, ROLE_RUNTIME, runtime_linked, &r);
    role_env_on_addrs(env, addresses_changed, &r);
    role_env_on_message(env, told, &r);
    loop_timer_init(&r.agent_start, start_agent, &r);
    loop_timer_set(env->loop, &r.agent_start, AGENT_DELAY_MS);
    rc = api_client_new(env, KEYS_NODE_CLIENT, "keelson-node", connected, &r, &r.api, err);
    if (rc == 0 && (rc = identity_ask(api_client_identity(r.api), KEYS_KUBELET_SERVING, identified, &r)) < 0)
        rc = err_set(err, -rc, "serving certificate: %s", err_text(rc));
    if (rc == 0)
        rc = bgp_speaker_demand(env, &r.announced, err);
    if (rc == 0)
        rc = role_env_loop(env, err);
    route_feed_detach(r.announced); /* the routes outlast this role */
    if (rc == 0 && r.failure.code)
        rc = err_set(err, r.failure.code, "%s", r.failure.text);
    loop_timer_cancel(env->loop, &r.agent_start);
    certificate_report_done(&r.certificates);
    nat_report_done(&r.nat);
    machine_report_unwatch(&r.reports);
    machine_agent_free(r.agent);
    route_watch_close(&r.routes);
    ingress_feed_free(r.ingress);
    proxy_free(r.proxy);
    node_free(r.node);
    pool_notes_done(&r.pool_notes);
    offline_free(r.offline);
    bgp_node_routes_free(r.learned);
    route_feed_free(r.announced);
    runtime_link_free(r.link);
    if (r.serving)
        tls_context_free(r.serving);
    if (r.client)
        r.client->ops->close(r.client->self);
    api_client_free(r.api);
    return rc;
}
