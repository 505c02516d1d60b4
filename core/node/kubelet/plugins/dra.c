/*
 * Dynamic Resource Allocation (KEP-4381): prepares a pod's ResourceClaims through their drivers.
 *
 *   claim read -> noted as asked -> NodePrepareResources -> prepared
 *   its last pod here ends -> NodeUnprepareResources -> forgotten, and only now the pod has ended
 *
 * Both calls are idempotent. A driver gets one at a time for a claim. What fails is tried again at
 * the next tick: a pod that failed for it would be replaced without end.
 */
#include "kube/dra/devices.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/plugins_int.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/status/events.h"

/* Stands for the claim in status.extendedResourceClaimStatus: no entry of the spec has a space. */
#define EXTENDED_ENTRY "extended resources"

enum { RESPONSE_S = 45, REQUEST_BYTES = 4096 };

static void complain(struct pod *p, const char *claim, const char *why)
{
    if (p && p->state >= POD_STOPPING)
        events_pod(p, NULL, "Warning", "FailedUnprepareDynamicResources",
                   "Failed to unprepare dynamic resources: claim \"%s\": %s", claim, why);
    else if (p)
        events_pod(p, NULL, "Warning", "FailedPrepareDynamicResources",
                   "Failed to prepare dynamic resources: claim \"%s\": %s", claim, why);
}

static struct json *find(const struct json *list, const char *member, const char *value)
{
    struct json *j = json_first(list);
    while (j && !cstr_eq(json_path_cstr(j, member), value))
        j = j->next;
    return j;
}

static bool serves(const struct json *device, struct str wanted)
{
    const struct json *requests = json_get(device, "requests");
    for (const struct json *r = json_first(requests); r; r = r->next) {
        struct str rest = json_str(r), request; /* "request/subrequest" */
        if (str_split(&rest, '/', &request) && str_eq(request, wanted))
            return true;
    }
    return !wanted.n || !json_count(requests);
}

bool dra_used_by(const struct json *use, const struct json *claim, const struct json *device)
{
    return str_eq(json_path_str(use, "name"), json_path_str(claim, "entry")) &&
           serves(device, json_path_str(use, "request"));
}

bool dra_wanted(const struct json *container, const struct json *claim, const struct json *device)
{
    for (const struct json *use = json_first(json_path(container, "resources.claims")); use;
         use = use->next)
        if (dra_used_by(use, claim, device))
            return true;
    for (const struct json *m = json_first(json_get(claim, "mappings")); m; m = m->next)
        if (str_eq(json_path_str(m, "containerName"), json_path_str(container, "name")) &&
            serves(device, json_path_str(m, "requestName")))
            return true;
    return false;
}

/* ---- reading claims ---- */

struct fetch {
    struct plugins *plugins;
    struct client_call *call;
    char uid[UID_TEXT], entry[PLUGIN_NAME_BYTES];
    bool generated; /* for this pod */
};

static void fetch_free(void *fetch)
{
    struct fetch *f = fetch;
    if (f && f->call)
        client_cancel(f->plugins->node->client, f->call);
    mem_free(f);
}

static void note(const struct fetch *f, const struct json *claim, const char *driver,
                 const struct json *mappings)
{
    static const char *const copied[] = {"namespace", "name", "uid"};
    struct arena *a = &f->plugins->memory;
    struct json *record = checkpoint_add(f->plugins, "claims", f->uid);
    json_set_cstr(a, record, "key",
                  arena_printf(a, "%s/%s", json_path_cstr(claim, "metadata.uid"), driver));
    json_set_cstr(a, record, "entry", f->entry);
    json_set_cstr(a, record, "driver", driver);
    if (mappings)
        json_set(a, record, "mappings", json_clone(a, mappings));
    for (size_t i = 0; i < sizeof copied / sizeof copied[0]; i++)
        json_set_str(a, record, copied[i], json_path_str(json_get(claim, "metadata"), copied[i]));
}

/* The UID of a deleted claim of the same name that is not yet unprepared, or NULL. A force-deleted
 * pod frees its claim in the API while it still has the devices. */
static const char *predecessor(const struct plugins *pl, const struct json *metadata)
{
    for (const struct json *pod = json_first(json_get(pl->checkpoint, "claims")); pod;
         pod = pod->next)
        for (const struct json *r = json_first(pod); r; r = r->next)
            if (str_eq(json_path_str(r, "name"), json_path_str(metadata, "name")) &&
                str_eq(json_path_str(r, "namespace"), json_path_str(metadata, "namespace")) &&
                !str_eq(json_path_str(r, "uid"), json_path_str(metadata, "uid")))
                return json_path_cstr(r, "uid");
    return NULL;
}

/* The error says why the pod may not have it. */
static int take_claim(const struct fetch *f, const struct pod *p, struct str text, struct err *err)
{
    struct arena a CLEANUP_ARENA = {0};
    struct json *claim;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *pod = cstr_eq(f->entry, EXTENDED_ENTRY) ? pod_tree(p, &a) : NULL;
    const struct json *mappings =
        json_path(pod, "status.extendedResourceClaimStatus.requestMappings");
    if (json_parse(&a, text, NULL, &claim, NULL) < 0 || a.failed)
        return err_set(err, E_INVALID, "it cannot be read");
    if (f->generated && !find(json_path(claim, "metadata.ownerReferences"), "uid", f->uid))
        return err_set(err, E_CONFLICT, "it was not created for this pod");
    if (!find(json_path(claim, "status.reservedFor"), "uid", f->uid))
        return err_set(err, E_CONFLICT, "it is not reserved for this pod");
    const char *old = predecessor(f->plugins, json_get(claim, "metadata"));
    if (old)
        return err_set(err, E_CONFLICT,
                       "old ResourceClaim with same name %s and different UID %s still exists; "
                       "waiting for its driver to unprepare it",
                       json_path_cstr(claim, "metadata.name"), old);
    const struct json *results = json_path(claim, "status.allocation.devices.results");
    for (const struct json *r = json_first(results); r; r = r->next)
        if (find(results, "driver", json_path_cstr(r, "driver")) == r)
            note(f, claim, json_path_cstr(r, "driver"), mappings);
    if (!json_count(results))
        note(f, claim, "", NULL);
    return 0;
}

static void fetched(void *ctx, const struct client_reply *reply)
{
    struct fetch *f = ctx;
    struct pod *p = pods_get(f->plugins->node, f->uid);
    f->call = NULL;
    if (p && p->state == POD_PREPARING) {
        struct err err = {0};
        if (reply->rc < 0 || take_claim(f, p, reply->body, &err) < 0) {
            complain(p, f->entry, reply->rc < 0 ? reply->message : err.text);
            pod_retry_later(p);
        } else {
            pod_wake(p);
        }
    }
    fetch_free(map_remove(&f->plugins->fetching, str_of(f->uid)));
}

static void fetch(struct step *s, const char *entry, const char *name, bool generated)
{
    struct pod *p = s->pod;
    struct plugins *pl = p->node->plugins;
    const struct client_request q = {
        .method = "GET",
        .path =
            client_path(s->a, "resource.k8s.io", "v1", p->namespace, "resourceclaims", name, NULL)};
    struct fetch *f =
        q.path && !map_has(&pl->fetching, str_of(p->uid)) ? mem_alloc(sizeof *f) : NULL;
    if (!f)
        return;
    *f = (struct fetch){.plugins = pl, .generated = generated};
    STR_MUST_COPY(f->uid, sizeof f->uid, str_of(p->uid));
    STR_MUST_COPY(f->entry, sizeof f->entry, str_of(entry));
    if (client_do(p->node->client, &q, fetched, f, &f->call) < 0 ||
        map_set(&pl->fetching, str_of(f->uid), f, NULL) < 0)
        fetch_free(f);
}

static bool claims_known(struct step *s)
{
    const struct json *records = checkpoint_of(s->pod->node->plugins, "claims", s->pod->uid);
    const char *extended =
        json_path_cstr(s->tree, "status.extendedResourceClaimStatus.resourceClaimName");
    if (extended[0] && !find(records, "entry", EXTENDED_ENTRY)) {
        fetch(s, EXTENDED_ENTRY, extended, true);
        return false;
    }
    CLEANUP_JSON_LIST_INDEX struct json_list_index known = json_list_index_of(records, "entry");
    CLEANUP_JSON_LIST_INDEX struct json_list_index statuses = devices_claim_statuses(s->tree);
    for (const struct json *e = json_first(json_get(s->spec, "resourceClaims")); e; e = e->next) {
        const char *entry = json_path_cstr(e, "name");
        bool generated = !json_get(e, "resourceClaimName");
        const struct json *naming = generated ? json_list_index_get(&statuses, str_of(entry)) : e;
        const char *name = json_path_cstr(naming, "resourceClaimName");
        if (json_list_index_get(&known, str_of(entry)) || (naming && !name[0]))
            continue;                           /* known, or none was needed */
        if (strlen(entry) >= PLUGIN_NAME_BYTES) /* the API has not validated a static pod */
            complain(s->pod, entry, "its name is not a DNS label");
        else if (naming)
            fetch(s, entry, name, generated);
        else
            complain(s->pod, entry, "it has not been created yet");
        return false;
    }
    return true;
}

/* ---- asking drivers ---- */

static bool query(struct plugins *pl, struct pod *p, const struct json *record, const char *method,
                  plugin_done_fn *done)
{
    const char *key = json_path_cstr(record, "key"), *name = json_path_cstr(record, "driver");
    const struct dra_driver *driver = plugin_watcher_driver(pl, name);
    struct buf message CLEANUP_BUF = {0};
    char text[2 * PLUGIN_NAME_BYTES];
    if (map_has(&pl->busy, str_of(key)))
        return false;
    if (!driver) {
        str_shorten_format(text, sizeof text, "DRA driver %s is not registered", name);
        complain(p, json_path_cstr(record, "entry"), text);
        return false;
    }
    buf_init(&message, REQUEST_BYTES);
    proto_put_text(&message, 1, json_path_cstr(record, "namespace"));
    proto_put_text(&message, 2, json_path_cstr(record, "uid"));
    proto_put_text(&message, 3, json_path_cstr(record, "name"));
    proto_wrap(&message, 1, 0);
    STR_MUST_FORMAT(text, sizeof text, "/k8s.io.kubelet.pkg.apis.dra.%s.DRAPlugin/%s",
                    driver->version, method);
    const struct plugin_request q = {driver->socket, text, key, &message, RESPONSE_S, .done = done};
    struct plugin_call *call = plugin_call(pl, &q);
    if (call && map_set(&pl->busy, str_of(key), NULL, NULL) == 0)
        return true;
    plugin_call_cancel(call);
    return false;
}

/* The claim's part of a response; false: it failed, and its pods are told. */
static bool result_of(struct plugins *pl, const char *key, const char *failure, struct str reply,
                      uint32_t error_field, struct str *ret_result)
{
    struct str entry = STR(""), uid = str_make(key, strcspn(key, "/"));
    char text[512];
    bool found = false;
    map_remove(&pl->busy, str_of(key));
    while (!found && proto_next(&reply, 1, &entry))
        found = str_eq(proto_bytes(entry, 1), uid);
    *ret_result = proto_bytes(entry, 2);
    str_shorten(text, sizeof text,
                failure ? str_of(failure)
                : found ? proto_bytes(*ret_result, error_field)
                        : STR("it is missing from the driver's response"));
    for (const struct json *pod = json_first(json_get(pl->checkpoint, "claims")); pod && text[0];
         pod = pod->next) {
        const struct json *record = find(pod, "key", key);
        struct pod *p = pods_get(pl->node, pod->key.p);
        if (record && p) {
            complain(p, json_path_cstr(record, "entry"), text);
            pod_retry_later(p);
        }
    }
    return !text[0];
}

static struct json *devices_of(struct arena *a, struct str result)
{
    struct json *devices = json_new(a, JSON_ARRAY);
    for (struct str one; proto_next(&result, 1, &one);) {
        struct json *d = json_append(a, devices, json_new(a, JSON_OBJECT));
        json_set(a, d, "requests", proto_strings(a, one, 1));
        json_set_str(a, d, "pool", proto_bytes(one, 2));
        json_set_str(a, d, "device", proto_bytes(one, 3));
        json_set(a, d, "cdi", proto_strings(a, one, 4));
        json_set_str(a, d, "share", proto_bytes(one, 5));
    }
    return devices;
}

/* Tells all records of the key what the driver has done: prepared these, or (NULL) unprepared. */
static void settle(struct plugins *pl, const char *key, const struct json *devices)
{
    for (const struct json *pod = json_first(json_get(pl->checkpoint, "claims")); pod;
         pod = pod->next)
        for (struct json *record = json_first(pod); record; record = record->next) {
            if (!cstr_eq(json_path_cstr(record, "key"), key))
                continue;
            json_set_bool(&pl->memory, record, "asked", devices != NULL);
            if (devices)
                json_set(&pl->memory, record, "devices", json_clone(&pl->memory, devices));
        }
    checkpoint_save(pl);
    plugins_wake(pl);
}

static void prepared(struct plugins *pl, const char *key, const char *failure, struct str reply)
{
    struct str result;
    const struct json *devices =
        result_of(pl, key, failure, reply, 2, &result) ? devices_of(&pl->memory, result) : NULL;
    if (devices)
        settle(pl, key, devices);
}

static void unprepared(struct plugins *pl, const char *key, const char *failure, struct str reply)
{
    struct str result;
    if (result_of(pl, key, failure, reply, 1, &result))
        settle(pl, key, NULL);
}

/* Another record of the same claim and driver; one that is prepared, if there is one. */
static struct json *sharer(const struct plugins *pl, const struct json *own)
{
    struct json *found = NULL;
    for (const struct json *pod = json_first(json_get(pl->checkpoint, "claims")); pod;
         pod = pod->next)
        for (struct json *record = json_first(pod); record; record = record->next)
            if (record != own && !json_get(found, "devices") &&
                json_equal(json_get(record, "key"), json_get(own, "key")))
                found = record;
    return found;
}

bool dra_work(struct step *s)
{
    struct plugins *pl = s->pod->node->plugins;
    bool all = true, changed = false;
    if (!claims_known(s))
        return plugins_wait(s->pod);
    for (struct json *record = json_first(checkpoint_of(pl, "claims", s->pod->uid)); record;
         record = record->next) {
        if (json_get(record, "devices") || !json_path_cstr(record, "driver")[0])
            continue;
        const struct json *shared = json_get(sharer(pl, record), "devices");
        if (shared)
            json_set(&pl->memory, record, "devices", json_clone(&pl->memory, shared));
        all = all && shared;
        if (shared || query(pl, s->pod, record, "NodePrepareResources", prepared)) {
            changed |= shared || !json_path_bool(record, "asked", false);
            json_set_bool(&pl->memory, record, "asked", true);
        }
    }
    if (changed)
        checkpoint_save(pl); /* calls leave later, from the loop */
    return all || plugins_wait(s->pod);
}

void dra_release(struct plugins *pl, const char *uid)
{
    struct json *records = checkpoint_of(pl, "claims", uid);
    bool changed = false;
    for (uint32_t i = json_count(records); i-- > 0;) {
        struct json *record = json_at(records, i), *successor = sharer(pl, record);
        bool requested = json_path_bool(record, "asked", false);
        if (requested && !successor) {
            changed |= json_remove(record, "devices");
            (void)query(pl, pods_get(pl->node, uid), record, "NodeUnprepareResources", unprepared);
            continue;
        }
        if (requested)
            json_set_bool(&pl->memory, successor, "asked", true);
        json_remove_at(records, i);
        changed = true;
    }
    if (records && !json_count(records))
        json_remove(json_get(pl->checkpoint, "claims"), uid);
    if (changed)
        checkpoint_save(pl);
}

void dra_clear(struct plugins *pl)
{
    map_done(&pl->fetching, fetch_free);
    map_done(&pl->busy, NULL);
}
