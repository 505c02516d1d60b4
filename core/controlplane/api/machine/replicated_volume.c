/* Defaults and validation of ReplicatedVolumes (kube/volume/replicated.h). */
#include "controlplane/api/auth/auth.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/store/format.h"
#include "kube/volume/replicated.h"
#include "lib/codec/names.h"
#include "lib/port/replica.h"

#define HAS_VOLUME "its PersistentVolume exists: delete the claim, and then that if it is retained"

enum { MIB = 1 << 20 };

static bool is_controller(const struct write *w)
{
    return cstr_eq(w->r->user.name, REPLICATED_CONTROLLER_USER);
}

static bool becomes_new(const struct write *w)
{
    return json_path_bool(w->object, "spec.new", false) &&
           !json_path_bool(w->old, "spec.new", false);
}

static bool has_two_copies(const struct write *w)
{
    return json_count(json_path(w->object, "spec.copies")) == 2;
}

/* A node finds its records by these labels, so they always follow the spec. */
static void set_labels(struct write *w)
{
    if (!has_two_copies(w)) /* it is refused */
        return;
    struct json *labels =
        json_object_at(w->a, json_object_at(w->a, w->object, "metadata"), "labels");
    for (struct json *label = json_first(labels), *next; label; label = next) {
        next = label->next;
        if (str_starts(label->key, STR(REPLICATED_NODE_LABEL_PREFIX)))
            json_remove_key(labels, label->key);
    }
    for (const struct json *c = json_first(json_path(w->object, "spec.copies")); c; c = c->next) {
        const char *key =
            arena_printf(w->a, REPLICATED_NODE_LABEL_PREFIX "%s", json_path_cstr(c, "node"));
        if (key)
            json_set_cstr(w->a, labels, key, "true");
    }
}

static void rename_value(struct arena *a, struct json *value, const struct json *copy)
{
    if (str_eq(json_str(value), json_path_str(copy, "formerNode")))
        value->string = arena_str(a, json_path_str(copy, "node"));
}

/* The status follows a renamed node in the same write, or the epoch would lose its primary. */
static void follow_rename(struct write *w, const struct json *copy)
{
    struct json *status =
        json_set(w->a, w->object, "status", json_clone(w->a, json_get(w->object, "status")));
    rename_value(w->a, json_get(status, "primary"), copy);
    for (struct json *node = json_first(json_get(status, "nodes")); node; node = node->next)
        rename_value(w->a, node, copy);
    for (const struct json *r = json_first(json_get(status, "copies")); r; r = r->next)
        rename_value(w->a, json_get(r, "node"), copy);
}

static void prepare_update(struct write *w)
{
    set_labels(w);
    if (becomes_new(w)) /* both copies are lost, and it begins again for a restore or clone */
        json_set(w->a, w->object, "status", json_new(w->a, JSON_OBJECT));
    if (!cstr_eq(w->r->user.name, USER_NODE_RENAME) || !json_get(w->object, "status") ||
        !has_two_copies(w))
        return;
    for (const struct json *c = json_first(json_path(w->object, "spec.copies")); c; c = c->next)
        if (!replicated_copy(w->old, json_path_str(c, "node")) &&
            replicated_copy(w->old, json_path_str(c, "formerNode")))
            follow_rename(w, c);
}

static void check_copies(struct write *w, const struct field *f, const struct json *copies)
{
    const struct json *first = json_first(copies);
    if (json_count(copies) != 2) {
        field_invalid_int(&w->errors, f, json_count(copies), "must have two entries");
        return;
    }
    size_t i = 0;
    for (const struct json *c = first; c; c = c->next, i++)
        field_check_name(&w->errors, FIELD(FIELD_AT(f, i), "node"), json_path_str(c, "node"),
                         names_dns1123_subdomain);
    if (str_eq(json_path_str(first, "node"), json_path_str(first->next, "node")))
        field_duplicate(&w->errors, FIELD(FIELD_AT(f, 1), "node"), json_path_str(first, "node"));
}

static void check_member(struct write *w, const struct field *f, struct str node)
{
    if (node.n && !replicated_copy(w->object, node))
        field_invalid_str(&w->errors, f, node, "must be a node of spec.copies");
}

static void validate(struct write *w)
{
    static const char *const deletions[] = {"Keep", "Erase", NULL};
    const struct field *f = FIELD(NULL, "spec");
    const struct json *spec = json_get(w->object, "spec");
    const int64_t port = json_path_i64(spec, "port", 0), size = json_path_i64(spec, "sizeBytes", 0);
    const int64_t device = json_path_i64(spec, "deviceBytes", 0);
    if (w->is_create && !format_allows(store_format(w->api->store), GATE_REPLICATED_VOLUMES))
        field_forbidden(&w->errors, f,
                        "requires that all control plane nodes are confirmed on this release");
    check_copies(w, FIELD(f, "copies"), json_get(spec, "copies"));
    check_member(w, FIELD(f, "primary"), json_path_str(spec, "primary"));
    check_member(w, FIELD(FIELD(f, "promote"), "node"), json_path_str(spec, "promote.node"));
    if (json_path_str(spec, "deletion").n)
        field_check_enum(&w->errors, FIELD(f, "deletion"), json_get(spec, "deletion"), deletions);
    if (port < REPLICA_FIRST_PORT || port >= REPLICA_FIRST_PORT + REPLICA_PORTS)
        field_invalid_int(&w->errors, FIELD(f, "port"), port, "must be between 29000 and 29999");
    if (size <= 0)
        field_invalid_int(&w->errors, FIELD(f, "sizeBytes"), size, "must be greater than zero");
    if (device < size || device % MIB || device > INT64_MAX / 2)
        field_invalid_int(&w->errors, FIELD(f, "deviceBytes"), device,
                          "must be a multiple of 1 MiB, and at least sizeBytes");
    /* The nodes would format a new volume, in place of copies that are only out of reach. */
    if (becomes_new(w) && !is_controller(w))
        field_forbidden(&w->errors, FIELD(f, "new"), "only the provisioner may set it");
}

static void check_not_lower(struct write *w, const char *part, const char *name)
{
    const int64_t now = json_path_i64(json_get(w->object, part), name, 0);
    if (now < json_path_i64(json_get(w->old, part), name, 0))
        field_invalid_int(&w->errors, FIELD(FIELD(NULL, part), name), now, "cannot be lowered");
}

static void check_immutable(struct write *w, const char *name)
{
    field_check_immutable(&w->errors, FIELD(FIELD(NULL, "spec"), name),
                          json_get(json_get(w->object, "spec"), name),
                          json_get(json_get(w->old, "spec"), name));
}

static bool has_persistent_volume(struct write *w)
{
    return storage_is_replicated(
        object_load(w->api, w->a, "", "persistentvolumes", STR(""), w->name, NULL));
}

static void validate_update(struct write *w)
{
    const char *node = node_of_user(&w->r->user);
    const struct str primary = json_path_str(w->object, "status.primary");
    check_immutable(w, "port");
    check_immutable(w, "disk");
    check_immutable(w, "encrypted");
    if (!is_controller(w)) /* a volume that is retained or undeleted may get another claim */
        check_immutable(w, "claim");
    check_not_lower(w, "spec", "deviceBytes");
    if (!becomes_new(w))
        check_not_lower(w, "status", "epoch");
    if (node && primary.n && !str_is(primary, node) &&
        !str_eq(primary, json_path_str(w->old, "status.primary")))
        field_forbidden(&w->errors, FIELD(FIELD(NULL, "status"), "primary"),
                        "a node can name only itself");
    /* Without it, a node's report can choose its peer (replica_policy.c). */
    if (node && json_count(json_path(w->old, "status.nodes")) &&
        !json_count(json_path(w->object, "status.nodes")))
        field_required(&w->errors, FIELD(FIELD(NULL, "status"), "nodes"), "once it has been set");
    if (primary.n && !is_controller(w) && replicated_copy(w->old, primary) &&
        !replicated_copy(w->object, primary))
        field_forbidden(&w->errors, FIELD(FIELD(NULL, "spec"), "copies"),
                        "the primary's copy cannot be removed: drain its node first");
    /* The nodes would follow it before the controller has withdrawn it. */
    if (!is_controller(w) && json_path_str(w->object, "spec.deletion").n &&
        !json_path_str(w->old, "spec.deletion").n && has_persistent_volume(w))
        field_forbidden(&w->errors, FIELD(FIELD(NULL, "spec"), "deletion"), HAS_VOLUME);
}

static int before_delete(struct write *w)
{
    return has_persistent_volume(w) ? fail_conflict(w->r, w->resource, w->name, HAS_VOLUME) : 0;
}

const struct kind kind_replicated_volume = {
    .group = MACHINE_GROUP,
    .resource = "replicatedvolumes",
    .flags = KIND_STATUS | KIND_STATUS_ONLY | KIND_GENERATION | KIND_CONDITIONAL,
    .prepare_create = set_labels,
    .prepare_update = prepare_update,
    .validate = validate,
    .validate_update = validate_update,
    .before_delete = before_delete,
};
