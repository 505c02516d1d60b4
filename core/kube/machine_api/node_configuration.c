/* See node_configuration.h. */
#include "kube/machine_api/node_configuration.h"

#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/port/crypto.h"

enum scope { SCOPE_CLUSTER, SCOPE_SELECTOR, SCOPE_NODE };

static enum scope scope_of(const struct json *object)
{
    const struct json *selector = json_path(object, "spec.nodeSelector");
    if (json_path_str(object, "spec.nodeName").n)
        return SCOPE_NODE;
    return json_count(json_get(selector, "matchLabels")) ||
                   json_count(json_get(selector, "matchExpressions"))
               ? SCOPE_SELECTOR
               : SCOPE_CLUSTER;
}

bool node_configuration_is_cluster_wide(const struct json *object)
{
    return scope_of(object) == SCOPE_CLUSTER;
}

/* A node cannot give itself this label. */
bool node_configuration_is_for_control_plane(const struct json *node)
{
    return json_get(json_path(node, "metadata.labels"), "node-role.kubernetes.io/control-plane");
}

static bool overrides(const struct json *a, const struct json *b)
{
    int64_t priority_a = json_path_i64(a, "spec.priority", 0);
    int64_t priority_b = json_path_i64(b, "spec.priority", 0);
    if (scope_of(a) != scope_of(b))
        return scope_of(a) > scope_of(b);
    if (priority_a != priority_b)
        return priority_a > priority_b;
    return strcmp(json_path_cstr(a, "metadata.name"), json_path_cstr(b, "metadata.name")) > 0;
}

int node_configurations_add(struct node_configurations *set, struct json *object)
{
    struct node_configuration *c = arena_zalloc(set->arena, sizeof *c), **at = &set->first;
    if (!c || !object)
        return -E_NOMEM;
    c->object = object;
    int rc = selector_from_object(set->arena, json_path(object, "spec.nodeSelector"), &c->selector,
                                  NULL);
    if (rc < 0)
        return rc;
    while (*at && overrides(object, (*at)->object))
        at = &(*at)->next;
    c->next = *at;
    *at = c;
    return 0;
}

bool node_configuration_selects(const struct node_configuration *c, const struct json *node)
{
    if (json_path_str(c->object, "metadata.deletionTimestamp").n)
        return false;
    switch (scope_of(c->object)) {
    case SCOPE_NODE:
        return str_eq(json_path_str(c->object, "spec.nodeName"),
                      json_path_str(node, "metadata.name"));
    case SCOPE_SELECTOR:
        return selector_matches(&c->selector, json_path(node, "metadata.labels"));
    case SCOPE_CLUSTER:
        break;
    }
    return true;
}

void node_configurations_revision(const struct node_configurations *set, const struct json *node,
                                  char ret_revision[NODE_CONFIGURATION_REVISION_BYTES])
{
    ret_revision[0] = 0;
    for (const struct node_configuration *c = set->first; c; c = c->next) {
        char text[192];
        uint8_t digest[SHA256_BYTES];
        if (!node_configuration_selects(c, node))
            continue;
        STR_MUST_FORMAT(text, sizeof text, "%s %.64s %lld %d", ret_revision,
                        json_path_cstr(c->object, "metadata.uid"),
                        (long long)json_path_i64(c->object, "metadata.generation", 0),
                        node_configuration_is_for_control_plane(node));
        sha256_of(str_of(text), digest);
        hex_encode(ret_revision, digest, NODE_CONFIGURATION_REVISION_BYTES / 2);
    }
}

struct json *node_configurations_layers(const struct node_configurations *set,
                                        const struct json *node, struct arena *a)
{
    struct json *layers = json_new(a, JSON_ARRAY);
    for (const struct node_configuration *c = set->first; c; c = c->next) {
        if (!node_configuration_selects(c, node))
            continue;
        const struct json *meta = json_get(c->object, "metadata");
        const struct json *config = json_path(c->object, "spec.config");
        struct json *layer = json_append(a, layers, json_new(a, JSON_OBJECT));
        json_set_str(a, layer, "name", json_path_str(meta, "name"));
        json_set_str(a, layer, "uid", json_path_str(meta, "uid"));
        json_set_i64(a, layer, "generation", json_path_i64(meta, "generation", 0));
        json_set(a, layer, "config", config ? json_clone(a, config) : json_new(a, JSON_OBJECT));
    }
    return layers;
}

const struct json *node_configurations_firewall(const struct node_configurations *set,
                                                const struct json *node)
{
    const struct json *last = NULL;
    for (const struct node_configuration *c = set->first; c; c = c->next)
        if (node_configuration_selects(c, node) &&
            !json_absent(json_path(c->object, "spec.config.firewall")))
            last = c->object;
    return last;
}

bool node_configuration_firewall_is_confirmed(const struct json *object)
{
    return condition_is_true(object, NODE_CONFIGURATION_FIREWALL_CONFIRMED) &&
           json_equal(json_get(condition_find(object, NODE_CONFIGURATION_FIREWALL_CONFIRMED),
                               "observedGeneration"),
                      json_path(object, "metadata.generation"));
}
