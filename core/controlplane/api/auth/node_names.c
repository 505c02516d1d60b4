/* See node_names.h. */
#include "controlplane/api/auth/node_names.h"

#include "controlplane/api/auth/auth.h"
#include "controlplane/api/auth/revocations.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "kube/machine_api/node_certificates.h"
#include "kube/machine_api/node_configuration.h"
#include "kube/volume/storage.h"
#include "lib/base/identities.h"
#include "lib/codec/time.h"

enum { SILENT_MS = 20000 }; /* a kubelet renews its Lease every 10 s */

static bool has_control_plane_label(struct write *w, struct str name)
{
    return node_configuration_is_for_control_plane(
        object_load(w->api, w->a, "", "nodes", STR(""), name, NULL));
}

static const struct json *lease_of(struct write *w, struct str name)
{
    return object_load(w->api, w->a, "coordination.k8s.io", "leases", STR("kube-node-lease"), name,
                       NULL);
}

/* By the times that the API servers have recorded: spec.renewTime is of the node's own clock. */
static bool renews_lease(struct write *w, struct str name)
{
    const struct json *lease = lease_of(w, name);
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

static struct str disk_id_of(const struct json *lease)
{
    return json_str(json_get(json_path(lease, "metadata.annotations"), STORAGE_DISK_ID));
}

struct disk_search {
    struct write *write;
    struct str id, member;
};

static bool compare_disk(void *ctx, struct store_value *v)
{
    struct disk_search *s = ctx;
    const struct str key = store_value_key(v);
    const struct str name = str_make(key.p + strlen(MEMBERS_KEY), key.n - strlen(MEMBERS_KEY));
    if (str_eq(disk_id_of(lease_of(s->write, name)), s->id))
        s->member = arena_str(s->write->a, name);
    return !s->member.n;
}

int node_name_check_lease(struct write *w)
{
    struct disk_search s = {.write = w, .id = disk_id_of(w->object)};
    struct store_snapshot *snapshot;
    if (!w->r->certificate.of_worker || !s.id.n || str_eq(s.id, disk_id_of(w->old)))
        return 0;
    if (store_snapshot_take(w->api->store, &snapshot) < 0)
        return fail_memory(w->r);
    store_snapshot_range(snapshot, STR(MEMBERS_KEY), STR(MEMBERS_KEY_END), compare_disk, &s);
    store_snapshot_release(snapshot);
    if (!s.member.n)
        return w->a->failed ? fail_memory(w->r) : 0;
    return fail_status(w->r, 403, "Forbidden", NULL,
                       "this worker has the disk ID of the control plane node " STR_FMT
                       ": reset the worker, or delete that Member if its machine is gone",
                       STR_ARG(s.member));
}
