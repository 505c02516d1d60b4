/* The form in which an object is sent. See object.h; rule.c decides whether it is. */
#include "kube/object_restore/object.h"

#include "kube/volume/storage.h"
#include "lib/codec/json_list_index.h"

static void remove_all(struct json *object, const char *const *names)
{
    for (; *names; names++)
        json_remove(object, *names);
}

#define REMOVE(object, ...) remove_all(object, (const char *const[]){__VA_ARGS__, NULL})

static void copy_member(struct arena *a, struct json *to, const struct json *from, const char *name)
{
    if (json_get(from, name))
        json_set(a, to, name, json_clone(a, json_get(from, name)));
    else
        json_remove(to, name);
}

/* ---- preparing ---- */

/* What the scheduler's binding sets has no field manager. */
static bool is_pinned(const struct json *pod)
{
    for (const struct json *m = json_first(json_path(pod, "metadata.managedFields")); m;
         m = m->next)
        if (json_path(m, "fieldsV1.f:spec.f:nodeName"))
            return true;
    return false;
}

static void prepare_pod(struct json *pod)
{
    if (!is_pinned(pod))
        json_remove(json_get(pod, "spec"), "nodeName");
    REMOVE(json_get(pod, "spec"), "ephemeralContainers", "priority", "preemptionPolicy",
           "overhead");
}

static const char *prepare_job(struct arena *a, struct json *job)
{
    static const char *const uid_labels[] = {"controller-uid", "batch.kubernetes.io/controller-uid",
                                             NULL};
    struct json *spec = json_get(job, "spec");
    if (!json_path_bool(spec, "manualSelector", false)) {
        json_remove(spec, "selector");
        remove_all(json_path(spec, "template.metadata.labels"), uid_labels);
        remove_all(json_path(job, "metadata.labels"), uid_labels);
    }
    if (json_path_bool(spec, "suspend", false))
        return NULL;
    json_set_bool(a, spec, "suspend", true);
    return "suspended, because it may have finished after the backup";
}

void restore_secret_remove_token(struct json *secret)
{
    json_remove(json_path(secret, "metadata.annotations"), "kubernetes.io/service-account.uid");
    json_remove(secret, "immutable");
    REMOVE(json_get(secret, "data"), "token", "ca.crt");
}

static const char *prepare_secret(struct json *secret)
{
    if (!str_is(json_path_str(secret, "type"), "kubernetes.io/service-account-token"))
        return NULL;
    restore_secret_remove_token(secret);
    return "it gets a new token";
}

static const char *prepare_claim(struct json *claim)
{
    REMOVE(json_path(claim, "metadata.annotations"), STORAGE_BIND_COMPLETED,
           STORAGE_BOUND_BY_CONTROLLER, STORAGE_SELECTED_NODE, STORAGE_PROVISIONER,
           "volume.beta.kubernetes.io/storage-provisioner");
    return json_path_str(claim, "spec.volumeName").n ? NULL : "it had no volume yet";
}

/* A released volume stays so, or the next claim of that name would get its data. */
static const char *prepare_volume(struct json *volume)
{
    json_remove(json_path(volume, "spec.claimRef"), "resourceVersion");
    if (!str_is(json_path_str(volume, "status.phase"), "Released"))
        json_remove(json_path(volume, "spec.claimRef"), "uid");
    return "only the object; check that its storage still has the data";
}

static const char *prepare_kind(struct arena *a, const struct restore_type *type, struct json *o)
{
    if (restore_object_rule(type, o).rank == RESTORE_RANK_HISTORY &&
        json_path(o, "spec.replicas")) /* its Deployment decides */
        json_set_i64(a, json_get(o, "spec"), "replicas", 0);
    if (cstr_eq(type->name, "pods"))
        prepare_pod(o);
    return cstr_eq(type->name, "jobs.batch")      ? prepare_job(a, o)
           : cstr_eq(type->name, "secrets")       ? prepare_secret(o)
           : cstr_eq(type->name, RESTORE_CLAIMS)  ? prepare_claim(o)
           : cstr_eq(type->name, RESTORE_VOLUMES) ? prepare_volume(o)
                                                  : NULL;
}

const char *restore_object_prepare(struct arena *a, const struct restore_type *type,
                                   const char *version, struct json *object)
{
    const char *note = prepare_kind(a, type, object);
    const char *api_version =
        type->group[0] ? arena_printf(a, "%s/%s", type->group, version) : version;
    REMOVE(json_get(object, "metadata"), "uid", "resourceVersion", "generation", "selfLink",
           "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "managedFields");
    /* Without a status subresource, a custom resource's status is ordinary content. */
    if (!type->custom)
        json_remove(object, "status");
    json_set_cstr(a, object, "apiVersion", api_version ? api_version : "");
    json_set_cstr(a, object, "kind", type->kind);
    return note;
}

/* ---- existing objects ---- */

static void keep_addresses(struct arena *a, struct json *service, const struct json *live)
{
    struct json *spec = json_get(service, "spec");
    const struct str ip = json_path_str(spec, "clusterIP");
    const struct str live_ip = json_path_str(live, "spec.clusterIP");
    if (ip.n && live_ip.n && !str_is(ip, "None") && !str_is(live_ip, "None")) {
        copy_member(a, spec, json_get(live, "spec"), "clusterIP");
        copy_member(a, spec, json_get(live, "spec"), "clusterIPs");
    }
}

static struct json *comparable(struct arena *a, struct json *o)
{
    struct json *meta = json_get(o, "metadata");
    REMOVE(o, "apiVersion", "status");
    REMOVE(meta, "ownerReferences", "finalizers");
    json_remove(json_object_at(a, meta, "annotations"), "deployment.kubernetes.io/revision");
    return o;
}

bool restore_object_differs(struct arena *a, const struct restore_type *type,
                            const struct json *wanted, const struct json *live)
{
    struct json *ours = json_clone(a, wanted), *theirs = json_clone(a, live);
    restore_object_prepare(a, type, "", theirs);
    if (cstr_eq(type->name, "services"))
        keep_addresses(a, ours, live);
    return !json_equal(comparable(a, ours), comparable(a, theirs));
}

bool restore_object_is_placeholder(const struct restore_type *type, const struct json *stored,
                                   const struct json *live)
{
    static const char *const contents[] = {"metadata.labels", "metadata.annotations", "secrets",
                                           "imagePullSecrets", "automountServiceAccountToken"};
    for (size_t i = 0; i < sizeof contents / sizeof contents[0]; i++)
        if (json_path(live, contents[i]))
            return false;
    return cstr_eq(type->name, "serviceaccounts") &&
           str_is(json_path_str(live, "metadata.name"), "default") &&
           !str_eq(json_path_str(live, "metadata.uid"), json_path_str(stored, "metadata.uid"));
}

void restore_object_replace(struct arena *a, const struct restore_type *type, struct json *wanted,
                            const struct json *live)
{
    static const char *const kept[] = {"uid", "resourceVersion", "finalizers"};
    for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++)
        copy_member(a, json_get(wanted, "metadata"), json_get(live, "metadata"), kept[i]);
    if (cstr_eq(type->name, "services"))
        keep_addresses(a, wanted, live);
}

bool restore_workload_rolls(const struct json *wanted, const struct json *live)
{
    return !json_equal(json_path(wanted, "spec.template"), json_path(live, "spec.template")) &&
           !str_is(json_path_str(wanted, "spec.updateStrategy.type"), "OnDelete");
}

const char *restore_workload_effect(const struct json *wanted, const struct json *live)
{
    if (json_path_i64(wanted, "spec.replicas", 1) < json_path_i64(live, "spec.replicas", 1))
        return "it has fewer replicas, so pods stop";
    return restore_workload_rolls(wanted, live)
               ? "it has another template, so its pods are replaced"
               : NULL;
}

bool restore_set_removes_pod(const struct json *set, const struct json *pod)
{
    const struct str prefix = json_path_str(set, "metadata.name");
    const struct str name = json_path_str(pod, "metadata.name");
    const uint64_t first = (uint64_t)json_path_i64(set, "spec.ordinals.start", 0);
    uint64_t ordinal;
    if (!str_starts(name, prefix) || name.p[prefix.n] != '-' ||
        str_to_u64(str_of(name.p + prefix.n + 1), &ordinal) < 0)
        return false;
    return ordinal < first || ordinal - first >= (uint64_t)json_path_i64(set, "spec.replicas", 1);
}

/* ---- addresses and ports that were given to another Service ---- */

static bool release_field(struct json *spec, struct str field)
{
    const struct str prefix = STR("spec.ports["), suffix = STR("].nodePort");
    uint64_t index;
    if (str_is(field, "spec.healthCheckNodePort"))
        return json_remove(spec, "healthCheckNodePort");
    if (!str_starts(field, prefix) || !str_ends(field, suffix))
        return false;
    const struct str digits = str_make(field.p + prefix.n, field.n - prefix.n - suffix.n);
    return str_to_u64(digits, &index) == 0 && index <= UINT32_MAX &&
           json_remove(json_at(json_get(spec, "ports"), (uint32_t)index), "nodePort");
}

const char *restore_service_release(struct json *service, const struct json *status)
{
    struct json *spec = json_get(service, "spec");
    bool ports = false;
    for (const struct json *c = json_first(json_path(status, "details.causes")); c; c = c->next) {
        const struct str field = json_path_str(c, "field");
        if (str_is(field, "spec.clusterIPs") && !str_is(json_path_str(spec, "clusterIP"), "None") &&
            json_remove(spec, "clusterIP")) {
            json_remove(spec, "clusterIPs");
            return "its cluster IP was not available, so it has a new one";
        }
    }
    for (const struct json *c = json_first(json_path(status, "details.causes")); c; c = c->next)
        ports |= release_field(spec, json_path_str(c, "field"));
    return ports ? "a node port was not available, so it has another" : NULL;
}

/* ---- completing ---- */

static bool is_ours(const struct json *entry)
{
    return str_is(json_path_str(entry, "manager"), RESTORE_MANAGER);
}

bool restore_object_is_incomplete(const struct json *live)
{
    const struct json *entry = json_first(json_path(live, "metadata.managedFields"));
    while (entry && !is_ours(entry))
        entry = entry->next;
    return entry;
}

/* True if `seen` did not have the item's manager yet. */
static bool note_manager(struct arena *a, struct map *seen, const struct json *item)
{
    const char *key =
        arena_printf(a, "%s/%s/%s", json_path_cstr(item, "operation"),
                     json_path_cstr(item, "subresource"), json_path_cstr(item, "manager"));
    void *before = NULL;
    a->failed |= key && map_set(seen, str_of(key), seen, &before) < 0;
    return !before;
}

/* A create gives every field to its sender, so the next server-side apply of Helm or kubectl would
 * conflict with it, and could remove no field. */
static struct json *managers_of(struct arena *a, const struct json *stored, const struct json *live)
{
    struct json *list = json_new(a, JSON_ARRAY);
    struct map seen;
    map_init(&seen);
    for (const struct json *m = json_first(json_path(stored, "metadata.managedFields")); m;
         m = m->next)
        if (!is_ours(m) && !str_is(json_path_str(m, "subresource"), "status")) {
            note_manager(a, &seen, m);
            json_append(a, list, json_clone(a, m));
        }
    for (const struct json *m = json_first(json_path(live, "metadata.managedFields")); m;
         m = m->next)
        if (!is_ours(m) && note_manager(a, &seen, m))
            json_append(a, list, json_clone(a, m));
    map_done(&seen, NULL);
    if (!json_count(list)) /* an empty list would change nothing */
        json_append(a, list, json_new(a, JSON_OBJECT));
    return list;
}

struct json *restore_object_completion(struct arena *a, const struct json *stored,
                                       const struct json *live, const struct json *owners)
{
    const struct json *present = json_path(live, "metadata.ownerReferences");
    CLEANUP_JSON_LIST_INDEX struct json_list_index by_uid = json_list_index_of(present, "uid");
    struct json *patch = json_new(a, JSON_OBJECT), *meta = json_object_at(a, patch, "metadata");
    struct json *all =
        json_is(present, JSON_ARRAY) ? json_clone(a, present) : json_new(a, JSON_ARRAY);
    copy_member(a, meta, json_get(live, "metadata"), "uid");
    json_set(a, meta, "managedFields", managers_of(a, stored, live));
    for (const struct json *owner = json_first(owners); owner; owner = owner->next)
        if (!json_list_index_get(&by_uid, json_path_str(owner, "uid")))
            json_append(a, all, json_clone(a, owner));
    if (json_count(all) > json_count(present))
        json_set(a, meta, "ownerReferences", all);
    return patch;
}
