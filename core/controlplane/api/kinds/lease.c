/* Leases. */
#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/server.h"
#include "kube/volume/storage.h"

#define NODE_LEASES "/coordination.k8s.io/leases/kube-node-lease"

struct renewals {
    struct write *w;
    const char *text;
    bool returns; /* another Lease of the disk began after this one's last renewal */
};

static struct str annotation_of(const struct json *lease, const char *key)
{
    return json_str(json_get(json_path(lease, "metadata.annotations"), key));
}

static bool add_renewal(void *ctx, struct store_value *v)
{
    struct renewals *r = ctx;
    struct arena *a = r->w->a;
    const struct str disk_id = annotation_of(r->w->object, STORAGE_DISK_ID);
    const struct str last = json_path_str(r->w->old, "spec.renewTime");
    struct json *other;
    if (str_eq(store_value_key(v), r->w->key) || str_find(store_value_bytes(v), disk_id) < 0 ||
        json_parse(a, store_value_bytes(v), NULL, &other, NULL) < 0 ||
        !str_eq(annotation_of(other, STORAGE_DISK_ID), disk_id))
        return true;
    r->returns |= last.n && str_find(annotation_of(other, STORAGE_DISK_RENEWALS), last) >= 0;
    r->text = arena_printf(a, "%s %s", r->text, json_path_cstr(other, "spec.renewTime"));
    return r->text != NULL;
}

/* The first write of a kubelet, or the claim to its name before that. */
static bool is_start(const struct write *w)
{
    return !json_equal(json_path(w->object, "spec.acquireTime"),
                       json_path(w->old, "spec.acquireTime")) ||
           !json_equal(json_path(w->object, "metadata.annotations"),
                       json_path(w->old, "metadata.annotations"));
}

/* When a disk takes a name, or returns to one. With these times,
 * controlplane/controllers/nodes/node_rename.c can tell a rename from a clone whatever the clocks
 * say. */
static void record_earlier_renewals(struct write *w)
{
    struct renewals r = {.w = w, .text = ""};
    struct store_snapshot *snap;
    if (!str_is(w->ns, "kube-node-lease") || !annotation_of(w->object, STORAGE_DISK_ID).n ||
        !is_start(w))
        return;
    if (store_snapshot_take(w->api->store, &snap) < 0) {
        w->a->failed = true;
        return;
    }
    store_snapshot_range(snap, STR(NODE_LEASES "/"), STR(NODE_LEASES "0"), add_renewal, &r);
    store_snapshot_release(snap);
    if (r.text && r.text[0] && (r.returns || !annotation_of(w->old, STORAGE_DISK_ID).n))
        json_set_cstr(w->a, json_path(w->object, "metadata.annotations"), STORAGE_DISK_RENEWALS,
                      r.text + 1);
}

/* Coordinated leader election is off, as upstream's default. */
static void prepare_lease(struct write *w)
{
    static const char *const names[] = {"strategy", "preferredHolder"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (!json_get(json_get(w->old, "spec"), names[i]))
            json_remove(json_get(w->object, "spec"), names[i]);
    record_earlier_renewals(w);
}

static void validate_lease(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    const struct json *seconds = json_path(w->object, "spec.leaseDurationSeconds");
    if (seconds && json_i64(seconds, 0) <= 0)
        field_invalid(&w->errors, FIELD(f, "leaseDurationSeconds"), seconds,
                      "must be greater than 0");
    field_check_not_negative(&w->errors, FIELD(f, "leaseTransitions"),
                             json_path(w->object, "spec.leaseTransitions"));
}

const struct kind kind_lease = {
    .group = "coordination.k8s.io",
    .resource = "leases",
    .flags = KIND_CREATE_ON_UPDATE | KIND_CONDITIONAL,
    .prepare_create = prepare_lease,
    .prepare_update = prepare_lease,
    .validate = validate_lease,
};
