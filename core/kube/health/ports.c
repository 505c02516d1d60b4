/* See ports.h. */
#include "kube/health/ports.h"

#include "kube/machine_api/node_balancer.h"
#include "kube/machine_api/port_conflicts.h"
#include "lib/base/limits.h"
#include "lib/codec/condition.h"

void health_ports_check_node(struct health_report *r, const struct json *node)
{
    const struct health_finding finding = {{"v1", "Node", node}, false, "Port conflict", NULL};
    const char *name = json_path_cstr(node, "metadata.name");
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *conflicts = port_conflicts_get(&a, node);
    unsigned left = PORT_CONFLICTS_NAMED;
    for (const struct json *e = json_first(json_get(conflicts, "lost")); e && left;
         e = e->next, left--) {
        const char *loser = json_path_cstr(e, "loser"), *port = json_path_cstr(e, "port");
        if (json_get(e, "holder"))
            health_report_add(r, finding,
                              "%s: %s does not get port %s, which %s holds: move one of them to "
                              "another port",
                              name, loser, port, json_path_cstr(e, "holder"));
        else
            health_report_add(r, finding,
                              "%s: %s cannot listen on port %s: see its PortUnavailable event",
                              name, loser, port);
    }
    if (json_get(conflicts, "more"))
        health_report_add(r, finding, "%s has %lld more port conflicts", name,
                          (long long)json_path_i64(conflicts, "more", 0));
    r->arena->failed |= a.failed;
}

const char *health_ports_of_service(const struct json *service)
{
    const struct json *assigned = condition_find(service, NODE_ADDRESSES_CONDITION);
    return str_is(json_path_str(assigned, "reason"), NODE_PORT_CONFLICT_REASON)
               ? json_path_cstr(assigned, "message")
               : NULL;
}
