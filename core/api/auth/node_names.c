/* See node_names.h. */
#include "api/auth/node_names.h"

#include "api/auth/auth.h"
#include "api/auth/revocations.h"
#include "api/object.h"
#include "api/status.h"
#include "base/identities.h"
#include "client/node_certificates.h"
#include "client/node_configuration.h"
#include "codec/time.h"

enum { SILENT_MS = 20000 }; /* a kubelet renews its Lease every 10 s */

static bool has_control_plane_label(struct write *w, struct str name)
{
    return node_configuration_is_for_control_plane(
        object_load(w->api, w->a, "", "nodes", STR(""), name, NULL));
}

/* By the times that the API servers have recorded: spec.renewTime is of the node's own clock. */
static bool renews_lease(struct write *w, struct str name)
{
    const struct json *lease = object_load(w->api, w->a, "coordination.k8s.io", "leases",
                                           STR("kube-node-lease"), name, NULL);
    for (const struct json *e = json_first(json_path(lease, "metadata.managedFields")); e;
         e = e->next) {
        const int64_t age_ms = w->now_us / 1000 - time_text_ms(json_path_str(e, "time"), 0);
        if (age_ms > -SILENT_MS && age_ms < SILENT_MS)
            return true;
    }
    return false;
}

static int fail_taken(struct write *w, struct str name, const char *holder, const char *remedy)
{
    return fail_status(w->r, 409, "Conflict", NULL,
                       "the name " STR_FMT " is taken by %s: set another name, or %s",
                       STR_ARG(name), holder, remedy);
}

static int check_not_running(struct write *w, struct str name)
{
    if (renews_lease(w, name))
        return fail_taken(w, name, "another machine", "switch that one off");
    return w->a->failed ? fail_memory(w->r) : 0;
}

static bool is_renewal(const struct user *u, const char *name)
{
    const char *node = node_of_user(u);
    if (node)
        return cstr_eq(node, name);
    return user_in(u, EXPIRED_NODES_GROUP) &&
           str_starts(str_of(u->name), STR(EXPIRED_NODE_PREFIX)) &&
           cstr_eq(u->name + strlen(EXPIRED_NODE_PREFIX), name);
}

int node_name_check_request(struct write *w, const char *common_name, bool may_approve)
{
    if (!identity_is_node(common_name))
        return 0;
    const char *name = common_name + strlen(IDENTITY_NODE_PREFIX);
    const struct revocation_list *list = revocations_current(w->api);
    if (!list)
        return fail_memory(w->r);
    const bool entitled = may_approve || is_renewal(&w->r->user, name);
    if (revocation_list_reserves(list, common_name) ||
        (!entitled && has_control_plane_label(w, str_of(name))))
        return fail_taken(w, str_of(name), "a control plane node",
                          "delete its Member and its Node if that machine is gone");
    return entitled ? 0 : check_not_running(w, str_of(name));
}

int node_name_check_member(struct write *w)
{
    if (!user_in(&w->r->user, "system:bootstrappers") || has_control_plane_label(w, w->name))
        return 0;
    return check_not_running(w, w->name);
}
