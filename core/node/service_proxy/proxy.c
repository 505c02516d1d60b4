/*
 * Keeps the rules in step with the objects. A change is passed on at once; those that follow it are
 * gathered for a moment, so that a rollout costs a few transactions and not one for each event.
 * Only the Services that changed are read again. See proxy.h.
 *
 * A change that fails is followed at once by the whole table, of which the runtime applies all that the
 * kernel accepts. Rejected rules are reported, and retried with a back-off, again in a whole table.
 */
#include "node/service_proxy/proxy.h"

#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "kube/client/controller.h"
#include "kube/machine_api/port_conflicts.h"
#include "lib/ipc/disable.h"
#include "lib/ipc/route_feed.h"
#include "node/service_proxy/capacity.h"
#include "node/service_proxy/frontends.h"
#include "node/service_proxy/health.h"
#include "node/service_proxy/load_balancers.h"
#include "node/service_proxy/metrics.h"
#include "node/service_proxy/port_claims.h"
#include "node/service_proxy/table.h"

enum {
    APART_MS = 50,
    MANY_SLICES = 200,
    GATHER_MS = 1000,
    RETRY_MS = 1000,
    MAX_RETRY_MS = 30 * 1000,
    MESSAGE_BYTES = 768,
    KEY_BYTES = 1024,
    TABLE_BYTES = 256 * 1024 * 1024
};

struct proxy {
    struct proxy_options o;
    struct cache *slices;
    struct cache_listener *service_listener, *slice_listener, *self_listener;
    struct table_node node;
    const char *scheduler; /* of IPVS; NULL: it is not used */
    struct loop_timer timer, retry, gather;
    int64_t retry_ms;
    struct map rejected; /* owners with a rule that the kernel has rejected since the last whole table */
    struct net_prefix ranges[2]; /* IPv4, IPv6; family 0: not known */
    struct frontends frontends;    /* owners: "ns/service", and HOST_PORTS */
    struct map stale;        /* "ns/service": to be read again */
    bool all_stale;          /* also those that are not in `stale` */
    struct map large;        /* those with more than MANY_SLICES */
    struct map gathered;     /* those of them that become stale when `gather` fires */
    struct capacity capacity;
    struct balancers balancers;
    struct port_claims *port_claims;
    struct proxy_health health;
    struct proxy_metrics metrics;
    bool host_ports_known;
    bool dns_delegated; /* see table_input */
    bool in_step; /* the kernel has what was last taken of the claims */
    bool dirty, applying, applying_whole;
    int64_t last_ms;
};

#define HOST_PORTS    "host ports"
#define LABEL_SERVICE "kubernetes.io/service-name"

/* Without them, the table still has host ports, masquerading and cluster DNS. */
static bool has_service_rules(const struct proxy_options *o)
{
    return !disable_has(o->disabled, PART_SERVICE_PROXY) || !disable_has(o->disabled, PART_LOAD_BALANCERS);
}

static void schedule(struct proxy *p)
{
    int64_t since = loop_now_ms(p->o.client->loop) - p->last_ms;
    p->dirty = true;
    proxy_health_queued(&p->health);
    proxy_metrics_queued(&p->metrics);
    if (!p->applying && !loop_timer_armed(&p->timer))
        loop_timer_set(p->o.client->loop, &p->timer,
                       since > APART_MS ? 0 : APART_MS - since);
}

static void synced(void *ctx)
{
    schedule(ctx);
}

/* "ns/service" */
static void index_service(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    struct buf key CLEANUP_BUF;
    const struct json *labels = json_path(tree, "metadata.labels");
    struct str service = json_str(json_get(labels, LABEL_SERVICE));
    buf_init(&key, KEY_BYTES);
    if (json_get(labels, "service.kubernetes.io/headless")) /* as kube-proxy: it is only for DNS */
        return;
    buf_append_str(&key, json_path_str(tree, "metadata.namespace"));
    buf_putc(&key, '/');
    buf_append_str(&key, service);
    if (service.n && !key.failed)
        emit(arg, buf_cstr(&key));
}

static void mark_stale(void *ctx, const char *key)
{
    struct proxy *p = ctx;
    if (map_set(&p->stale, str_of(key), p, NULL) < 0)
        p->all_stale = true;
}

static void read_again(void *ctx, const char *key)
{
    if (key)
        mark_stale(ctx, key);
    schedule(ctx);
}

static bool mark_service(void *ctx, struct object *o)
{
    char key[KEY_BYTES];
    STR_MUST_FORMAT(key, sizeof key, "%s/%s", o->namespace, o->name);
    mark_stale(ctx, key);
    return true;
}

static void mark_all(struct proxy *p)
{
    struct map_iter it;
    struct str key;
    void *value;
    p->all_stale = false;
    cache_each(p->o.services, mark_service, p);
    map_iter_init(&p->capacity.by_service, &it);
    while (map_iter_next(&p->capacity.by_service, &it, &key, &value))
        if (map_set(&p->stale, key, p, NULL) < 0)
            p->all_stale = true;
}

static void service_changed(void *ctx, struct object *old, struct object *new)
{
    proxy_metrics_changed(&((struct proxy *)ctx)->metrics, PROXY_SERVICE_CHANGE);
    mark_service(ctx, new ? new : old);
    schedule(ctx);
}

/* A round reads all slices of a Service, so changes to many of them are gathered for longer. */
static void mark_slices(void *ctx, const char *key)
{
    struct proxy *p = ctx;
    if (!map_has(&p->large, str_of(key)) || map_set(&p->gathered, str_of(key), p, NULL) < 0)
        mark_stale(p, key);
    else if (!loop_timer_armed(&p->gather))
        loop_timer_set(p->o.client->loop, &p->gather, GATHER_MS);
}

static void on_gathered(void *ctx)
{
    struct proxy *p = ctx;
    struct map_iter it;
    struct str key;
    void *value;
    for (map_iter_init(&p->gathered, &it); map_iter_next(&p->gathered, &it, &key, &value);)
        p->all_stale |= map_set(&p->stale, key, p, NULL) < 0;
    map_done(&p->gathered, NULL);
    map_init(&p->gathered);
    schedule(p);
}

static void slice_changed(void *ctx, struct object *old, struct object *new)
{
    struct proxy *p = ctx;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, TABLE_BYTES);
    if (old)
        index_service(object_read(old, &a), mark_slices, p);
    if (new)
        index_service(object_read(new, &a), mark_slices, p);
    p->all_stale |= a.failed;
    proxy_metrics_changed(&p->metrics, PROXY_ENDPOINTS_CHANGE);
    schedule(p);
}

/* After a restart the first table may come before proxy_set_range, and must not take masquerading
 * away from the pods that run. */
static void read_ranges(struct proxy *p, const struct json *node)
{
    struct net_prefix range;
    for (const struct json *j = json_first(json_path(node, "spec.podCIDRs")); j && !p->in_step; j = j->next)
        if (net_prefix_parse(json_str(j), &range) == 0 &&
            (range.addr.family == 4 || net_prefix_contains(&p->o.pod_range6, &range.addr)))
            p->ranges[range.addr.family == 6] = (struct net_prefix){net_prefix_base(&range), range.bits};
}

static void self_changed(void *ctx, struct object *old, struct object *new)
{
    struct proxy *p = ctx;
    struct arena a CLEANUP_ARENA = {0};
    struct table_node now;
    (void)old;
    arena_init(&a, TABLE_BYTES);
    const struct json *node = new ? object_read(new, &a) : NULL;
    table_node_read(node, &now);
    read_ranges(p, node);
    proxy_health_set_node(&p->health, node);
    if (a.failed || (addresses_set_node(&p->balancers.addresses, node) == 0 && cstr_eq(now.zone, p->node.zone) &&
                     !frontends_compare_backends(&now.addrs[0], &p->node.addrs[0]) &&
                     !frontends_compare_backends(&now.addrs[1], &p->node.addrs[1])))
        return;
    p->node = now;
    p->all_stale = true;
    schedule(p);
}

/* ---- from objects to claims ---- */

struct slices {
    struct arena *arena;
    struct buf trees; /* const struct json * */
};

static bool take_slice(void *ctx, struct object *o)
{
    struct slices *s = ctx;
    const struct json *tree[] = {object_json(o, s->arena)};
    buf_append(&s->trees, tree, sizeof tree);
    return !s->arena->failed;
}

static void warn_service(struct proxy *p, const char *key, const char *message)
{
    char namespace[KEY_BYTES];
    const size_t slash = strcspn(key, "/");
    STR_MUST_COPY(namespace, sizeof namespace, str_make(key, slash));
    const struct object *service = cache_get(p->o.services, namespace, key + slash + 1);
    if (service && p->o.service_rejected)
        p->o.service_rejected(p->o.ctx, service, message);
}

static void warn_lost(struct proxy *p, const char *key, struct str node_ports)
{
    char message[MESSAGE_BYTES];
    str_shorten_format(message, sizeof message, "The node port " STR_FMT " " PORT_CONFLICT_EVENT,
                       STR_ARG(node_ports), p->o.node_name);
    warn_service(p, key, message);
}

/* Its former rules do not stay: they would lead to whoever gets the addresses of its pods. */
static void leave_out(void *ctx, const char *key)
{
    struct proxy *p = ctx;
    char message[MESSAGE_BYTES];
    str_shorten_format(
        message, sizeof message,
        "Node %s has no rules for this Service: they exceed its namespace's share of the node's %d "
        "entries. Use fewer ports, addresses, endpoints or source ranges",
        p->o.node_name, TABLE_ENTRIES_MAX);
    log_err("%s: %s", key, message);
    warn_service(p, key, message);
    p->in_step &= !map_has(&p->rejected, str_of(key));
    (void)!frontends_set(&p->frontends, str_of(key), "", NULL, 0); /* removing never fails */
}

/* rc: of making the rules. -E_TOO_MANY: they are to be left out. */
static int reserve_entries(struct proxy *p, const char *key, const struct table_input *in, int rc)
{
    const bool too_large =
        rc == -E_LIMIT || (in->arena->failed && in->arena->used_bytes > TABLE_BYTES / 2);
    if (rc < 0 && !too_large)
        return rc;
    return capacity_set(&p->capacity, key, too_large ? TABLE_ENTRIES_MAX + 1 : in->entries,
                        leave_out, p);
}

/* Of services that claim the same external address and port the oldest has it. */
static int read_service(struct proxy *p, struct str owner)
{
    struct arena a CLEANUP_ARENA = {0};
    struct table_input in = {
        .arena = &a, .node_name = p->o.node_name, .node = p->node, .ipvs = p->scheduler, .dns_addr = p->o.dns_addr,
        .silent = p->o.silent};
    struct slices slices = {.arena = &a};
    const char *namespace, *name;
    arena_init(&a, TABLE_BYTES);
    const char *key = arena_strndup(&a, owner.p, owner.n);
    if (!key || controller_key(&a, key, &namespace, &name) < 0)
        return -E_NOMEM;
    const struct object *o = cache_get(p->o.services, namespace, name);
    const struct json *service = o ? object_json(o, &a) : NULL; /* none has no rules */
    const char *rank =
        arena_printf(&a, "%s %s", json_path_cstr(service, "metadata.creationTimestamp"), key);
    in.only_at_node = disable_has(p->o.disabled, PART_SERVICE_PROXY);
    buf_init(&slices.trees, TABLE_BYTES);
    cache_index_each(p->slices, "service", key, take_slice, &slices);
    const struct json *const *trees = (const struct json *const *)slices.trees.data;
    const size_t count = buf_len(&slices.trees) / sizeof(void *);
    if (count <= MANY_SLICES || map_set(&p->large, owner, p, NULL) < 0)
        map_remove(&p->large, owner);
    int rc = a.failed || slices.trees.failed ? -E_NOMEM
                                             : port_claims_set_service(p->port_claims, owner, service, trees, count, &in);
    if (rc == 0 && in.lost_node_ports.n)
        warn_lost(p, key, in.lost_node_ports);
    if (rc == 0)
        rc = table_add(&in, service, trees, count);
    rc = reserve_entries(p, key, &in, rc);
    if (rc == -E_TOO_MANY) {
        leave_out(p, key);
        in.service_count = 0;
        in.dns_delegated = false;
        rc = 0;
    }
    if (rc == 0)
        rc = balancers_set(&p->balancers, owner, service, trees, count);
    buf_done(&slices.trees);
    if (rc == 0 && str_is(owner, "kube-system/kube-dns") && in.dns_delegated != p->dns_delegated) {
        p->dns_delegated = in.dns_delegated;
        p->in_step = false; /* only a whole table changes the rules for the node's own server */
    }
    return rc < 0 ? rc : frontends_set(&p->frontends, owner, rank, in.services, in.service_count);
}

static int read_stale(struct proxy *p)
{
    struct map_iter it;
    struct str key;
    void *value;
    if (p->all_stale)
        mark_all(p);
    int rc = p->all_stale ? -E_NOMEM : 0;
    map_iter_init(&p->stale, &it);
    while (rc == 0 && map_iter_next(&p->stale, &it, &key, &value)) {
        p->in_step &= !map_has(&p->rejected, key); /* the kernel lacks what a change would remove */
        rc = read_service(p, key);
    }
    if (rc == 0) {
        map_done(&p->stale, NULL);
        map_init(&p->stale);
    }
    return rc;
}

static int read_changes(struct proxy *p)
{
    struct arena a CLEANUP_ARENA = {0};
    struct table_input in = {.arena = &a};
    bool changed = false;
    arena_init(&a, TABLE_BYTES);
    int rc = port_claims_begin(p->port_claims);
    if (rc == 0 && has_service_rules(&p->o))
        rc = read_stale(p);
    if (rc == 0)
        rc = port_claims_host_rules(p->port_claims, &in, &changed);
    if (rc == 0 && changed) {
        p->in_step &= !map_has(&p->rejected, STR(HOST_PORTS));
        rc = frontends_set(&p->frontends, STR(HOST_PORTS), "", in.services, in.service_count);
    }
    if (rc == 0)
        port_claims_end(p->port_claims);
    return rc;
}

/* ---- from claims to the runtime ---- */

static void failed(struct proxy *p, const char *why)
{
    log_err("service rules: %s", why);
    p->in_step = false;
    loop_timer_set(p->o.client->loop, &p->timer, RETRY_MS);
}

static void report(struct proxy *p, const char *owner, const struct rules_service *rule, const char *reason)
{
    char message[MESSAGE_BYTES], address[NET_ADDR_TEXT];
    const char *protocol = rule->protocol == RULES_UDP ? "UDP" : rule->protocol == RULES_SCTP ? "SCTP" : "TCP";
    const char *slash = strchr(owner, '/');
    str_shorten_format(message, sizeof message, "The kernel of node %s rejected the rule for %s/%s; will retry: %s",
                       p->o.node_name, net_addr_format(&rule->vip, true, address), protocol, reason);
    log_err("%s: %s", owner, message);
    if (!slash) {
        if (p->o.host_port_rejected && rule->backend_count)
            p->o.host_port_rejected(p->o.ctx, &rule->backends[0], message);
        return;
    }
    warn_service(p, owner, message);
}

static void on_rejected(void *ctx, size_t index, const char *reason)
{
    struct proxy *p = ctx;
    const char *owner;
    const struct rules_service *rule = frontends_taken(&p->frontends, index, &owner);
    if (!rule || map_set(&p->rejected, str_of(owner), p, NULL) < 0)
        p->in_step = false;
    if (rule)
        report(p, owner, rule, reason);
    if (loop_timer_armed(&p->retry))
        return;
    loop_timer_set(p->o.client->loop, &p->retry, p->retry_ms);
    p->retry_ms = 2 * p->retry_ms < MAX_RETRY_MS ? 2 * p->retry_ms : MAX_RETRY_MS;
}

static void on_retry(void *ctx)
{
    struct proxy *p = ctx;
    p->in_step = false;
    schedule(p);
}

static void on_applied(void *ctx, const struct runtime_result *r)
{
    struct proxy *p = ctx;
    p->applying = false;
    proxy_metrics_end(&p->metrics, p->applying_whole, r->rc < 0);
    if (r->rc == 0)
        proxy_health_updated(&p->health);
    if (r->rc == 0 && !p->rejected.count)
        p->retry_ms = RETRY_MS;
    if (r->rc == 0)
        route_feed_complete(p->o.routes);
    if (r->rc == -E_UNSUPPORTED && p->scheduler) {
        log_err("services.mode is ipvs, but %s: nftables chooses the backends on this node", r->message);
        p->scheduler = NULL;
        p->all_stale = true;
        proxy_resync(p);
    } else if (r->rc < 0 && !p->applying_whole) {
        log_warn("service rules: a change failed, the whole table follows: %s", r->message);
        on_retry(p);
    } else if (r->rc < 0) {
        failed(p, r->message);
    } else if (p->dirty) {
        schedule(p);
    }
}

static void apply(void *ctx)
{
    struct proxy *p = ctx;
    struct arena a CLEANUP_ARENA = {0};
    struct rules_table t = {.pods = {p->ranges[0], p->ranges[1]},
                            .cluster = {p->o.pod_range, p->o.pod_range6}};
    if (!cache_synced(p->o.services) || (p->slices && !cache_synced(p->slices)) || p->applying ||
        !p->host_ports_known || (p->o.self && !cache_synced(p->o.self)))
        return; /* synced, on_applied and proxy_set_host_ports come back here */
    arena_init(&a, TABLE_BYTES);
    proxy_metrics_begin(&p->metrics);
    int rc = read_changes(p);
    t.partial = p->in_step;
    t.dns = p->o.dns_addr;
    if (rc < 0 || (rc = frontends_take(&p->frontends, &a, &t)) < 0) {
        failed(p, err_text(rc));
        return;
    }
    p->dirty = false;
    capacity_each_fitting(&p->capacity, read_again, p);
    if (t.partial && !t.service_count && !t.former_count) {
        proxy_metrics_end(&p->metrics, false, false);
        proxy_health_updated(&p->health);
        return;
    }
    STR_MUST_COPY(t.scheduler, sizeof t.scheduler, str_of(p->scheduler ? p->scheduler : ""));
    p->applying = p->in_step = true;
    p->applying_whole = !t.partial;
    if (!t.partial) {
        map_done(&p->rejected, NULL);
        map_init(&p->rejected);
        loop_timer_cancel(p->o.client->loop, &p->retry);
    }
    p->last_ms = loop_now_ms(p->o.client->loop);
    p->o.runtime->ops->rules_apply(p->o.runtime->self, &t, on_rejected, on_applied, p);
}

void proxy_resync(struct proxy *p)
{
    p->applying = p->in_step = false;
    schedule(p);
}

void proxy_restore(struct proxy *p)
{
    on_retry(p);
}

void proxy_set_range(struct proxy *p, const struct net_prefix *range)
{
    p->ranges[range->addr.family == 6] = *range;
    p->in_step = false;
    schedule(p);
}

void proxy_addresses_changed(struct proxy *p)
{
    port_claims_addresses_changed(p->port_claims);
}

void proxy_silent_changed(struct proxy *p)
{
    p->all_stale = true;
    schedule(p);
}

void proxy_shut_down(struct proxy *p)
{
    port_claims_shut_down(p->port_claims);
}

int proxy_set_host_ports(struct proxy *p, const struct rules_host_port *ports, size_t count)
{
    const int rc = port_claims_set_host_ports(p->port_claims, ports, count);
    p->host_ports_known = rc == 0;
    schedule(p);
    return rc;
}

int proxy_set_ingress_ports(struct proxy *p, const struct json *ports)
{
    return port_claims_set_ingress(p->port_claims, ports);
}

int proxy_new(const struct proxy_options *o, struct proxy **ret_proxy)
{
    static const struct cache_handlers services = {service_changed, synced},
                                       slices = {slice_changed, synced}, self = {self_changed, synced},
                                       only_synced = {NULL, synced};
    struct proxy *p = mem_zalloc(sizeof *p);
    if (!p)
        return -E_NOMEM;
    p->o = *o;
    p->metrics.loop = o->client->loop;
    p->balancers.o = p->balancers.addresses.o = &p->o;
    p->balancers.health = &p->health;
    if (cstr_eq(json_path_cstr(o->settings, "mode"), "ipvs") && !disable_has(o->disabled, PART_SERVICE_PROXY))
        p->scheduler = json_path_cstr(o->settings, "ipvs_scheduler");
    frontends_init(&p->frontends);
    capacity_init(&p->capacity, o->client->loop, o->reporter);
    proxy_health_init(&p->health, &p->o);
    loop_timer_init(&p->timer, apply, p);
    loop_timer_init(&p->retry, on_retry, p);
    loop_timer_init(&p->gather, on_gathered, p);
    p->retry_ms = RETRY_MS;
    int rc = port_claims_new(&p->o, read_again, p, &p->port_claims);
    if (rc == 0 && (has_service_rules(o) || !disable_has(o->disabled, PART_INGRESS)))
        rc = cache_new(o->client, "/apis/discovery.k8s.io/v1/endpointslices", NULL, NULL, &p->slices);
    if (rc == 0 && p->slices)
        rc = cache_index_add(p->slices, "service", index_service);
    if (rc == 0)
        rc = cache_listen(o->services, has_service_rules(o) ? &services : &only_synced, p, &p->service_listener);
    if (rc == 0 && p->slices)
        rc = cache_listen(p->slices, has_service_rules(o) ? &slices : &only_synced, p, &p->slice_listener);
    if (rc == 0 && o->self)
        rc = cache_listen(o->self, &self, p, &p->self_listener);
    if (rc < 0) {
        proxy_free(p);
        return rc;
    }
    *ret_proxy = p;
    return 0;
}

bool proxy_delegates_dns(const struct proxy *p)
{
    return p && p->dns_delegated;
}

void proxy_free(struct proxy *p)
{
    if (!p)
        return;
    loop_timer_cancel(p->o.client->loop, &p->timer);
    loop_timer_cancel(p->o.client->loop, &p->retry);
    map_done(&p->rejected, NULL);
    loop_timer_cancel(p->o.client->loop, &p->gather);
    map_done(&p->large, NULL);
    map_done(&p->gathered, NULL);
    if (p->service_listener)
        cache_unlisten(p->service_listener);
    if (p->self_listener)
        cache_unlisten(p->self_listener);
    cache_free(p->slices);
    balancers_done(&p->balancers);
    port_claims_free(p->port_claims);
    proxy_health_done(&p->health);
    frontends_done(&p->frontends);
    capacity_done(&p->capacity);
    map_done(&p->stale, NULL);
    mem_free(p);
}

struct cache *proxy_slices(struct proxy *p)
{
    return p->slices;
}

void proxy_write_metrics(const struct proxy *p, struct buf *out)
{
    if (!disable_has(p->o.disabled, PART_SERVICE_PROXY))
        proxy_metrics_write(&p->metrics, out);
}
