/* The objects of a replicated volume. See local_int.h. */
#include "controlplane/controllers/volumes/local_int.h"
#include "lib/port/crypto.h"

struct json *replica_new_record(struct arena *a, const char *name)
{
    struct json *record = json_new(a, JSON_OBJECT);
    json_set_cstr(a, record, "apiVersion", "machine.keelson.dev/v1alpha1");
    json_set_cstr(a, record, "kind", "ReplicatedVolume");
    json_set_path(a, record, "metadata.name", json_new_cstr(a, name));
    json_object_at(a, record, "spec");
    replica_add_finalizer(a, record, REPLICA_FINALIZER);
    return record;
}

void replica_set_claim(struct arena *a, struct json *record, struct str namespace, struct str name)
{
    if (!name.n)
        return;
    json_set_path(a, record, "spec.claim.name", json_new_str(a, name));
    json_set_path(a, record, "spec.claim.namespace", json_new_str(a, namespace));
}

void replica_add_finalizer(struct arena *a, struct json *object, const char *finalizer)
{
    struct json *metadata = json_get(object, "metadata");
    if (json_get(metadata, "deletionTimestamp"))
        return;
    for (const struct json *f = json_first(json_get(metadata, "finalizers")); f; f = f->next)
        if (str_is(json_str(f), finalizer))
            return;
    json_append(a, json_array_at(a, metadata, "finalizers"), json_new_cstr(a, finalizer));
}

const char *replica_record_path(struct arena *a, const char *name, const char *subresource)
{
    return arena_printf(a, REPLICATED_VOLUMES_PATH "/%s%s", name, subresource);
}

/* ---- the Secret ---- */

static const char *secret_name(struct arena *a, const char *name)
{
    const char *text = arena_printf(a, REPLICATED_SECRET_PREFIX "%s", name);
    return text ? text : "";
}

void replica_create_secret(struct local_task *d, const char *name)
{
    uint8_t key[REPLICA_KEY_BYTES];
    char text[2 * REPLICA_KEY_BYTES];
    struct arena *a = d->a;
    struct json *secret = json_new(a, JSON_OBJECT);
    crypto_random(key, sizeof key);
    base64_encode(text, key, sizeof key);
    json_set_cstr(a, secret, "apiVersion", "v1");
    json_set_cstr(a, secret, "kind", "Secret");
    json_set_path(a, secret, "metadata.name", json_new_cstr(a, secret_name(a, name)));
    replica_add_finalizer(a, secret, REPLICA_FINALIZER);
    json_set_cstr(a, secret, "type", REPLICA_FINALIZER);
    json_set_bool(a, secret, "immutable", true);
    json_set_cstr(a, json_object_at(a, secret, "data"), REPLICATED_SECRET_KEY, text);
    plan_create(d->p, REPLICA_SECRETS_PATH, secret, d->u->secrets, PLAN_TOLERATE_EXISTS);
}

const struct object *replica_secret(struct local_task *d, const char *name)
{
    return d->u->secrets
               ? cache_get(d->u->secrets, REPLICATED_SECRET_NAMESPACE, secret_name(d->a, name))
               : NULL;
}

void replica_release_secret(struct local_task *d, const char *name, bool delete)
{
    const struct object *o = replica_secret(d, name);
    struct json *secret = object_json(o, d->a);
    if (!secret)
        return;
    const char *path = arena_printf(d->a, REPLICA_SECRETS_PATH "/%s", o->name);
    if (local_remove_finalizer(secret, REPLICA_FINALIZER))
        plan_update(d->p, path, secret, d->u->secrets);
    plan_barrier(d->p);
    if (delete)
        plan_delete(d->p, path, o, NULL, d->u->secrets);
    plan_barrier(d->p);
}

/* ---- the PersistentVolume ---- */

static void set_placement(struct local_task *d, struct json *volume, const struct json *spec)
{
    static const char *const members[] = {"copies", "deviceBytes", "disk", "port"};
    struct json *placement = json_new(d->a, JSON_OBJECT);
    for (size_t i = 0; i < sizeof members / sizeof *members; i++)
        if (json_get(spec, members[i]))
            json_set(d->a, placement, members[i], json_clone(d->a, json_get(spec, members[i])));
    if (json_equal(placement, storage_placement(d->a, volume)))
        return;
    char *text = ctl_text(placement);
    d->a->failed |= !text;
    local_annotate(d, volume, STORAGE_PLACEMENT, str_of(text ? text : ""));
    mem_free(text);
}

void replica_describe_volume(struct local_task *d, struct json *volume, const struct json *record)
{
    struct arena *a = d->a;
    struct replica_facts f = {0};
    struct json *labels = json_object_at(a, json_get(volume, "metadata"), "labels");
    struct json *affinity = json_new(a, JSON_OBJECT);
    replica_policy_read(record, &f);
    if (f.has_primary || !replicated_copy(record, json_str(json_get(labels, STORAGE_LOCAL_NODE))))
        json_set_cstr(a, labels, STORAGE_LOCAL_NODE, f.nodes[0].name);
    for (const struct json *c = json_first(json_path(record, "spec.copies")); c; c = c->next) {
        const char *name = json_path_cstr(c, "node");
        const struct replica_node *n = &f.nodes[!cstr_eq(name, f.nodes[0].name)];
        const bool is_leaving =
            n == f.nodes && n->report.state == REPLICA_UNAVAILABLE && f.nodes[1].is_current;
        if (!f.has_primary || (n->is_current && !is_leaving))
            local_add_affinity(a, affinity, name, object_json(cache_get(d->u->nodes, "", name), a));
    }
    json_set(a, json_get(volume, "spec"), "nodeAffinity", affinity);
    set_placement(d, volume, json_get(record, "spec"));
}
