/* PodTopologyLabels: a pod bears the zone and region of its node
 * (plugin/pkg/admission/podtopologylabels). */
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"

/* What `to` does not say itself. True: something was added. */
static bool copy_labels(struct write *w, struct json *to, struct str node_name)
{
    static const char *const keys[] = {"topology.kubernetes.io/zone",
                                       "topology.kubernetes.io/region"};
    struct str key = object_key_of(w->a, "", "nodes", STR(""), node_name), value;
    struct store_value *stored = key.p ? store_get(w->api->store, key) : NULL;
    const struct kind *kind = kind_find(schema_resource_find(STR(""), STR("v1"), STR("nodes")));
    const struct companion *node = stored ? companion_of(kind, stored) : NULL;
    w->a->failed |= stored && !node;
    bool added = false;
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        bool has = node && companion_label(node, str_of(keys[i]), &value);
        struct json *meta = has ? json_object_at(w->a, to, "metadata") : NULL;
        struct json *labels = meta ? json_object_at(w->a, meta, "labels") : NULL;
        if (!labels || json_get(labels, keys[i]))
            continue;
        json_set_str(w->a, labels, keys[i], value);
        added = true;
    }
    return added;
}

int admit_topology_labels(struct write *w)
{
    bool binding = cstr_eq(w->subresource, "binding");
    if (w->is_delete || schema_resource_group(w->resource)[0] ||
        !cstr_eq(schema_resource_plural(w->resource), "pods") || (w->subresource[0] && !binding))
        return 0;
    struct str node =
        binding ? json_path_str(w->view, "target.name") : json_path_str(w->object, "spec.nodeName");
    if (node.n && copy_labels(w, binding ? w->view : w->object, node) && binding)
        w->take_view(w);
    return w->a->failed ? fail_memory(w->r) : 0;
}
