/* Leases. */
#include "api/kinds/kinds.h"
#include "api/server.h"
#include "storage/storage.h"

#define NODE_LEASES "/coordination.k8s.io/leases/kube-node-lease"

struct renewals {
    struct arena *a;
    struct str disk_id;
    const char *text;
};

static struct str disk_id_of(const struct json *lease)
{
    return json_str(json_get(json_path(lease, "metadata.annotations"), STORAGE_DISK_ID));
}

static bool add_renewal(void *ctx, struct store_value *v)
{
    struct renewals *r = ctx;
    struct json *lease;
    if (str_find(store_value_bytes(v), r->disk_id) >= 0 &&
        json_parse(r->a, store_value_bytes(v), NULL, &lease, NULL) == 0 &&
        str_eq(disk_id_of(lease), r->disk_id))
        r->text = arena_printf(r->a, "%s %s", r->text, json_path_cstr(lease, "spec.renewTime"));
    return r->text != NULL;
}

/* With these, ctl/nodes/node_rename.c can tell a rename from a clone whatever the clocks say. */
static void record_earlier_renewals(struct write *w)
{
    struct renewals r = {.a = w->a, .disk_id = disk_id_of(w->object), .text = ""};
    struct store_snapshot *snap;
    if (!str_is(w->ns, "kube-node-lease") || !r.disk_id.n || disk_id_of(w->old).n)
        return;
    if (store_snapshot_take(w->api->store, &snap) < 0) {
        w->a->failed = true;
        return;
    }
    store_snapshot_range(snap, STR(NODE_LEASES "/"), STR(NODE_LEASES "0"), add_renewal, &r);
    store_snapshot_release(snap);
    if (r.text && r.text[0])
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
