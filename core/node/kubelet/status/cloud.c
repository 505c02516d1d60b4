/* See cloud.h. */
#include "node/kubelet/status/cloud.h"

#include "kube/machine_api/cloud_provider.h"
#include "lib/base/limits.h"
#include "node/kubelet/context.h"
#include "node/kubelet/status/events.h"

struct cloud {
    struct node *node;
    struct cache_listener *listener;
    struct net_addr host_ips[2];
    size_t host_ip_count;
};

/* ---- registration ---- */

/* The first of each family, the primary one first. */
static const char *machine_ips(const struct node *n, struct arena *a, bool both_families)
{
    char first[NET_ADDR_TEXT], second[NET_ADDR_TEXT];
    net_addr_format(&n->o.addrs[0], false, first);
    for (size_t i = 1; both_families && i < n->o.addr_count; i++)
        if (n->o.addrs[i].family != n->o.addrs[0].family)
            return arena_printf(a, "%s,%s", first, net_addr_format(&n->o.addrs[i], false, second));
    return arena_strdup(a, first);
}

static void annotate(const struct node *n, struct arena *a, struct json *node)
{
    struct json *all = json_object_at(a, json_object_at(a, node, "metadata"), "annotations");
    const char *own = machine_ips(n, a, true);
    const char *provided = machine_ips(n, a, n->o.pod_range6.addr.family);
    if (!own || !provided)
        return;
    json_set_cstr(a, all, CLOUD_MACHINE_IPS, own);
    if (json_path_bool(n->o.settings, "cloud.provide_node_ip", true))
        json_set_cstr(a, all, CLOUD_PROVIDED_NODE_IP, provided);
}

void cloud_register(const struct node *n, struct arena *a, struct json *node)
{
    const struct str id = json_path_str(n->o.settings, "cloud.provider_id");
    if (id.n)
        json_set_path(a, node, "spec.providerID", json_new_str(a, id));
    if (!n->cloud)
        return;
    annotate(n, a, node);
    struct json *taints = json_array_at(a, json_object_at(a, node, "spec"), "taints");
    struct json *taint = json_append(a, taints, json_new(a, JSON_OBJECT));
    json_set_cstr(a, taint, "key", CLOUD_UNINITIALIZED_TAINT);
    json_set_cstr(a, taint, "value", "true");
    json_set_cstr(a, taint, "effect", "NoSchedule");
}

static bool is_uninitialized(const struct json *node)
{
    for (const struct json *t = json_first(json_path(node, "spec.taints")); t; t = t->next)
        if (cstr_eq(json_path_cstr(t, "key"), CLOUD_UNINITIALIZED_TAINT))
            return true;
    return false;
}

/* A node may change neither its taints nor a provider ID. */
static void warn_of_mismatch(struct node *n, const struct json *node)
{
    const char *id = json_path_cstr(n->o.settings, "cloud.provider_id");
    const char *present = json_path_cstr(node, "spec.providerID");
    const bool was_external = json_get(json_path(node, "metadata.annotations"), CLOUD_MACHINE_IPS);
    if (*id && *present && !cstr_eq(id, present))
        events_node(n, "Warning", "ProviderIDMismatch",
                    "cloud.provider_id is ignored, because the Node has %s. To change it, delete "
                    "the Node",
                    present);
    if (n->cloud && !was_external && !is_uninitialized(node))
        events_node(n, "Warning", "NotInitializedByCloud",
                    "The Node was registered without a cloud provider. To have it initialized, "
                    "run: kubectl taint node %s " CLOUD_UNINITIALIZED_TAINT "=true:NoSchedule",
                    n->o.node_name);
    if (!n->cloud && was_external && is_uninitialized(node))
        events_node(n, "Warning", "NotInitializedByCloud",
                    "The node no longer has a cloud provider. To schedule pods, run: kubectl taint "
                    "node %s " CLOUD_UNINITIALIZED_TAINT "-",
                    n->o.node_name);
}

void cloud_reconcile(struct node *n, struct arena *a, struct str stored, struct json *patch)
{
    const struct str id = json_path_str(n->o.settings, "cloud.provider_id");
    struct json *all = json_object_at(a, json_object_at(a, patch, "metadata"), "annotations");
    struct json *node = NULL;
    if (json_parse(a, stored, NULL, &node, NULL) < 0)
        return;
    if (json_get(json_path(node, "metadata.annotations"), CLOUD_MACHINE_IPS)) {
        json_set(a, all, CLOUD_MACHINE_IPS, json_new(a, JSON_NULL));
        json_set(a, all, CLOUD_PROVIDED_NODE_IP, json_new(a, JSON_NULL));
    }
    if (n->cloud)
        annotate(n, a, patch);
    if (id.n && !json_path_str(node, "spec.providerID").n)
        json_set_path(a, patch, "spec.providerID", json_new_str(a, id));
    warn_of_mismatch(n, node);
}

/* ---- addresses ---- */

bool cloud_owns_addresses(const struct node *n, const struct json *current)
{
    return n->cloud && (!current || json_count(json_path(current, "status.addresses")));
}

struct pod_addrs cloud_host_ips(const struct node *n)
{
    return n->cloud && n->cloud->host_ip_count
               ? (struct pod_addrs){n->cloud->host_ips, n->cloud->host_ip_count}
               : (struct pod_addrs){n->o.addrs, n->o.addr_count};
}

/* The first InternalIP or else ExternalIP, and the next of the other family. */
static size_t read_host_ips(const struct json *node, struct net_addr ret_ips[2])
{
    static const char *const types[] = {"InternalIP", "ExternalIP"};
    struct net_addr addr;
    size_t count = 0;
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++)
        for (const struct json *e = json_first(json_path(node, "status.addresses")); e; e = e->next)
            if (count < 2 && cstr_eq(json_path_cstr(e, "type"), types[i]) &&
                net_addr_parse(json_path_str(e, "address"), false, &addr) == 0 &&
                (!count || addr.family != ret_ips[0].family))
                ret_ips[count++] = addr;
    return count;
}

static void self_changed(void *ctx, struct object *old, struct object *new)
{
    struct cloud *c = ctx;
    struct arena a CLEANUP_ARENA = {0};
    struct net_addr ips[2] = {0};
    (void)old;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const size_t count = read_host_ips(new ? object_read(new, &a) : NULL, ips);
    bool same = count == c->host_ip_count;
    for (size_t i = 0; i < count && same; i++)
        same = net_addr_same_ip(&ips[i], &c->host_ips[i]);
    if (same || !count)
        return;
    memcpy(c->host_ips, ips, sizeof ips);
    c->host_ip_count = count;
    node_pods_wake(c->node);
}

int cloud_new(struct node *n, struct cloud **ret_cloud)
{
    static const struct cache_handlers handlers = {.changed = self_changed};
    if (!cstr_eq(json_path_cstr(n->o.settings, "cloud.provider"), "external")) {
        *ret_cloud = NULL;
        return 0;
    }
    struct cloud *c = mem_zalloc(sizeof *c);
    const int rc = c ? cache_listen(n->self, &handlers, c, &c->listener) : -E_NOMEM;
    if (rc < 0) {
        mem_free(c);
        return rc;
    }
    c->node = n;
    *ret_cloud = c;
    return 0;
}

void cloud_free(struct cloud *c)
{
    if (c)
        cache_unlisten(c->listener);
    mem_free(c);
}
