/* See paths.h. */
#include "kube/health/paths.h"

#include "kube/health/node.h"
#include "lib/codec/condition.h"

enum { RECORD_BYTES = 4096 };

const struct json *health_paths_condition(const struct json *node)
{
    const struct json *c = condition_find(node, HEALTH_PATHS_CONDITION);
    const struct str reason = json_path_str(c, "reason");
    if (str_is(reason, HEALTH_FIREWALL_BLOCKS) || str_is(reason, HEALTH_FIREWALL_ALLOWS))
        return NULL;
    return health_node_renews(node, HEALTH_PATHS_CONDITION) ? c : NULL;
}

struct json *health_paths_record(struct arena *a, const struct json *node)
{
    const struct str text =
        json_str(json_get(json_path(node, "metadata.annotations"), HEALTH_PATHS_ANNOTATION));
    struct json *record;
    if (!text.n || text.n > RECORD_BYTES || !health_paths_condition(node))
        return NULL;
    return json_parse(a, text, NULL, &record, NULL) == 0 ? record : NULL;
}
