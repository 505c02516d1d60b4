/* Compares a NodeConfiguration with the capacity of its nodes. See node_configuration.h. */
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/machine/node_configuration.h"
#include "controlplane/api/server.h"
#include "kube/health/settings.h"
#include "kube/machine_api/foreign_node.h"
#include "lib/codec/json_lazy.h"

/* Merging layers is slow. After this many nodes, only one that has less of a resource than all
 * before it is compared. Each node checks again before it applies anything. */
enum { COMPARED_NODES = 64 };

struct comparison {
    struct write *w;
    struct node_configurations own, before, after;
    struct arena scratch; /* of one node */
    struct health_capacity smallest;
    unsigned selected;
    int rc;
    struct err err;
};

static bool lower(int64_t *smallest, int64_t value)
{
    if (value <= 0 || (*smallest && *smallest <= value))
        return false;
    *smallest = value;
    return true;
}

static bool is_smallest_yet(struct comparison *c, const struct json *node)
{
    const struct health_capacity capacity = health_capacity_of_node(node);
    bool smallest = lower(&c->smallest.cpu_milli, capacity.cpu_milli);
    for (size_t i = 0; i < PRESSURE_SIGNALS; i++)
        smallest |= lower(&c->smallest.of[i], capacity.of[i]);
    return smallest;
}

static int compare(struct comparison *c, const struct json *node)
{
    struct arena *a = &c->scratch;
    if (!node_configuration_selects(c->own.first, node) || node_is_foreign(node))
        return 0;
    c->selected++;
    if (!is_smallest_yet(c, node) && c->selected > COMPARED_NODES)
        return 0;
    const struct str name = json_path_str(node, "metadata.name");
    const struct json *machine =
        object_load_lazily(c->w->api, a, MACHINE_GROUP, "nodemachines", STR(""), name);
    const int rc = c->w->api->configuration_rules->check_capacity(
        a, node_configurations_layers(&c->before, node, a),
        node_configurations_layers(&c->after, node, a), node, json_get(machine, "status"), &c->err);
    return rc < 0 ? err_wrap(&c->err, rc, "on the node %s", name.p) : 0;
}

static bool visit(void *ctx, struct store_value *v)
{
    struct comparison *c = ctx;
    struct json *node;
    arena_clear(&c->scratch);
    if (json_parse_lazily(&c->scratch, store_value_text(v, &c->scratch), &node) == 0)
        c->rc = compare(c, node);
    if (c->scratch.failed)
        c->rc = -E_NOMEM;
    return c->rc == 0;
}

static const struct json *as_only_layer(struct write *w, const struct json *object)
{
    struct json *layers = json_new(w->a, JSON_ARRAY);
    struct json *layer = json_append(w->a, layers, json_new(w->a, JSON_OBJECT));
    json_set_str(w->a, layer, "name", w->name);
    json_set(w->a, layer, "config", json_clone(w->a, json_path(object, "spec.config")));
    return layers;
}

static int compare_all(struct comparison *c)
{
    struct write *w = c->w;
    int rc;
    if ((rc = node_configurations_load(w->api, STR(""), &c->before)) < 0 ||
        (rc = node_configurations_load(w->api, w->name, &c->after)) < 0 ||
        (rc = node_configurations_add(&c->after, w->object)) < 0 ||
        (rc = node_configurations_add(&c->own, w->object)) < 0 ||
        (rc = node_configuration_each_stored(w->api, "", "nodes", visit, c)) < 0)
        return rc;
    return c->rc < 0 ? c->rc
                     : w->api->configuration_rules->check_capacity(
                           w->a, w->is_create ? NULL : as_only_layer(w, w->old),
                           as_only_layer(w, w->object), NULL, NULL, &c->err);
}

void node_configuration_check_capacity(struct write *w)
{
    struct comparison c = {.w = w, .own.arena = w->a, .before.arena = w->a, .after.arena = w->a};
    if (!w->api->configuration_rules || !json_path(w->object, "spec.config.pods"))
        return;
    arena_init(&c.scratch, LIMIT_REQUEST_ARENA);
    const int rc = compare_all(&c);
    arena_done(&c.scratch);
    if (rc == -E_INVALID)
        field_add(&w->errors, FIELD(FIELD(NULL, "spec"), "config"), "FieldValueInvalid",
                  arena_printf(w->a, "Invalid value: %s", c.err.text));
    else if (rc < 0)
        request_warn(w->r, "cannot compare it with the nodes' capacity: %s", err_text(rc));
}
