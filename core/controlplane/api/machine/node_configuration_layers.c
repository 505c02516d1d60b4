/* The subresource nodemachines/layers. See node_configuration.h. */
#include "controlplane/api/machine/node_configuration.h"

#include "controlplane/api/machine/firewall.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/store/format.h"

int node_configuration_each_stored(struct api *api, const char *group, const char *resource,
                                   bool (*fn)(void *ctx, struct store_value *v), void *ctx)
{
    CLEANUP_ARENA struct arena a;
    struct store_snapshot *snapshot;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct str from = object_key_of(&a, group, resource, STR(""), STR(""));
    char *to = from.p ? arena_strndup(&a, from.p, from.n) : NULL;
    if (!to || store_snapshot_take(api->store, &snapshot) < 0)
        return -E_NOMEM;
    to[from.n - 1]++;
    store_snapshot_range(snapshot, from, str_of(to), fn, ctx);
    store_snapshot_release(snapshot);
    return 0;
}

struct loading {
    struct node_configurations *set;
    struct str except;
    int rc;
};

static bool load_one(void *ctx, struct store_value *v)
{
    struct loading *l = ctx;
    struct json *object;
    l->rc = json_parse(l->set->arena, store_value_bytes(v), &json_options_trusted, &object, NULL);
    if (l->rc == 0 && !str_eq(json_path_str(object, "metadata.name"), l->except))
        l->rc = node_configurations_add(l->set, object);
    return l->rc == 0;
}

int node_configurations_load(struct api *api, struct str except, struct node_configurations *set)
{
    struct loading l = {.set = set, .except = except};
    int rc = node_configuration_each_stored(api, MACHINE_GROUP, "nodeconfigurations", load_one, &l);
    return rc < 0 ? rc : l.rc;
}

void node_configuration_serve_layers(struct api_request *r)
{
    struct arena *a = &r->arena;
    const struct configuration_rules *rules = r->api->configuration_rules;
    struct node_configurations set = {.arena = a};
    char revision[NODE_CONFIGURATION_REVISION_BYTES];
    bool withheld = false;
    const struct json *node = object_load(r->api, a, "", "nodes", STR(""), r->url.name, NULL);
    int rc = node_configurations_load(r->api, STR(""), &set);
    if (rc < 0 || a->failed) {
        fail_code(r, rc < 0 ? rc : -E_NOMEM, NULL);
        return;
    }
    if (!node) {
        fail_not_found(r, resource_main(r->resource), r->url.name);
        return;
    }
    struct json *out = json_new(a, JSON_OBJECT);
    struct json *layers = node_configurations_layers(&set, node, a);
    if (rules && (r->certificate.of_worker || !node_configuration_is_for_control_plane(node)))
        for (struct json *layer = json_first(layers); layer; layer = layer->next)
            withheld |= rules->withhold(json_get(layer, "config"));
    node_configurations_revision(&set, node, revision);
    json_set_cstr(a, out, "kind", "NodeConfigurationLayers");
    json_set_cstr(a, out, "apiVersion", MACHINE_GROUP "/v1alpha1");
    json_set_str(a, json_object_at(a, out, "metadata"), "name", r->url.name);
    json_set_cstr(a, out, "revision", revision);
    json_set(a, out, "layers", layers);
    json_set_i64(a, out, "storedFormat", store_format(r->api->store));
    json_set_bool(a, out, "withheld", withheld);
    if (firewall_is_confirmed(r->api, node_configurations_firewall(&set, node)))
        json_set_bool(a, out, "firewallConfirmed", true);
    if (store_members(r->api->store)->count == 1)
        json_set_i64(a, out, "remoteRequests", r->api->remote_requests);
    if (a->failed)
        fail_memory(r);
    else
        reply_tree(r, 200, out);
}

void node_configuration_count_request(struct api *api, const struct net_addr *peer)
{
    struct net_addr own;
    if (!peer->family || net_addr_is_local(peer) || net_prefix_contains(&api->cluster.pods, peer) ||
        (net_addr_parse(str_of(api->node_addr), false, &own) == 0 && net_addr_same_ip(peer, &own)))
        return;
    api->remote_requests++;
}
