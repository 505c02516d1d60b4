/*
 * The pods of a StatefulSet and their claims: names, labels, volumes, owners.
 * Source: kubernetes.io, "StatefulSets" (stable network identity, stable storage, claim retention).
 */
#include <stdio.h>

#include "kube/client/plan_outcome.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_index.h"
#include "lib/codec/json_list_index.h"
#include "controlplane/controllers/workloads/statefulset.h"

#define COMPONENT "statefulset-controller"

enum { STALE_CLAIM_MS = 500 };

int64_t stateful_ordinal(const struct json *set, const char *pod_name)
{
    const char *name = json_path_cstr(set, "metadata.name");
    size_t n = strlen(name);
    int64_t ordinal;
    char again[24];
    if (strncmp(pod_name, name, n) != 0 || pod_name[n] != '-' ||
        str_to_i64(str_of(pod_name + n + 1), &ordinal) < 0 || ordinal < 0 || ordinal == INT64_MAX)
        return -1;
    snprintf(again, sizeof again, "%lld", (long long)ordinal);
    return cstr_eq(again, pod_name + n + 1) ? ordinal : -1;
}

static char *pod_name(const struct stateful_pass *s, int64_t ordinal)
{
    return arena_printf(s->arena, "%s-%lld", json_path_cstr(s->set, "metadata.name"), (long long)ordinal);
}

struct object *stateful_pod(const struct stateful_pass *s, int64_t ordinal)
{
    char name[LABELS_VALUE];
    STR_MUST_FORMAT(name, sizeof name, "%s-%lld", s->object->name, (long long)ordinal); /* a pod has this name */
    struct object *o = cache_get(s->ctl->workload.pods, s->object->namespace, name);
    ASSERT(o);
    return o;
}

struct member stateful_member(const struct stateful_pass *s, int64_t ordinal)
{
    struct object *o = stateful_pod(s, ordinal);
    return (struct member){{o, object_json(o, s->arena)}, ordinal};
}

static const struct json *claim_templates(const struct stateful_pass *s)
{
    return json_first(json_path(s->set, "spec.volumeClaimTemplates"));
}

static char *claim_name(const struct stateful_pass *s, const struct json *template, int64_t ordinal)
{
    return arena_printf(s->arena, "%s-%s-%lld", json_path_cstr(template, "metadata.name"),
                        json_path_cstr(s->set, "metadata.name"), (long long)ordinal);
}

static bool retention(const struct stateful_pass *s, const char *when)
{
    const struct json *policy = json_path(s->set, "spec.persistentVolumeClaimRetentionPolicy");
    return cstr_eq(json_path_cstr(policy, when), "Delete");
}

/* Events about the write that was added last. */
static void tell(struct stateful_pass *s, const char *verb, const char *reason, const char *name)
{
    struct arena *a = s->arena;
    char *what = arena_printf(a, "%s Pod %s in StatefulSet %s", verb, name, s->object->name);
    char *done = arena_printf(a, "%s successful", what), *failed = arena_printf(a, "%s failed error", what);
    char *good = arena_printf(a, "Successful%s", reason), *bad = arena_printf(a, "Failed%s", reason);
    if (!done || !failed || !good || !bad)
        return;
    plan_event_done(s->plan, s->set, good, COMPONENT, done);
    plan_event_failed(s->plan, s->set, bad, COMPONENT, failed);
    if (cstr_eq(reason, "Create"))
        plan_may_be_refused(s->plan);
}

/* ---- claims ---- */

/* Who takes a claim along: the set when it goes, a pod beyond the set's size when that goes, nobody. */
static struct json *claim_owner(const struct stateful_pass *s, int64_t ordinal, const struct object *pod)
{
    struct arena *a = s->arena;
    bool beyond = ordinal < s->first || ordinal >= s->end;
    if (beyond && retention(s, "whenScaled"))
        return pod ? ctl_owner_reference(a, "v1", "Pod", pod->name, pod->uid) : NULL;
    if (!retention(s, "whenDeleted"))
        return NULL;
    return ctl_owner_reference(a, "apps/v1", "StatefulSet", s->object->name, s->object->uid);
}

static void create_claim(struct stateful_pass *s, const struct json *template, const char *name, int64_t ordinal)
{
    struct arena *a = s->arena;
    struct json *claim = json_clone(a, template), *meta = json_object_at(a, claim, "metadata");
    char *path = client_path(a, NULL, "v1", s->object->namespace, "persistentvolumeclaims", NULL, NULL);
    json_set_cstr(a, claim, "apiVersion", "v1");
    json_set_cstr(a, claim, "kind", "PersistentVolumeClaim");
    json_remove(claim, "status");
    json_remove(meta, "creationTimestamp");
    json_set_cstr(a, meta, "name", name);
    json_set_cstr(a, meta, "namespace", s->object->namespace);
    const struct json *selected = json_path(s->set, "spec.selector.matchLabels");
    if (json_count(selected))
        json_set_members(a, json_object_at(a, meta, "labels"), selected);
    struct json *owner = claim_owner(s, ordinal, NULL);
    if (owner)
        json_append(a, json_array_at(a, meta, "ownerReferences"), owner);
    char *what = arena_printf(a, "create Claim %s Pod %s in StatefulSet %s", name, pod_name(s, ordinal), s->object->name);
    char *done = arena_printf(a, "%s success", what), *failed = arena_printf(a, "%s failed error", what);
    if (!path || !done || !failed)
        return;
    plan_create(s->plan, path, claim, s->ctl->claims, PLAN_TOLERATE_EXISTS);
    plan_event_done(s->plan, s->set, "SuccessfulCreate", COMPONENT, done);
    plan_event_failed(s->plan, s->set, "FailedCreate", COMPONENT, failed);
    plan_may_be_refused(s->plan);
}

/* Owned by an earlier pod of that name: it goes after it. */
static bool left_by_pod(struct stateful_pass *s, const struct object *claim, int64_t ordinal)
{
    const struct json *owner = claim->controller_uid[0] ? ctl_controller_of(object_json(claim, s->arena)) : NULL;
    return cstr_eq(json_path_cstr(owner, "kind"), "Pod") && stateful_ordinal(s->set, json_path_cstr(owner, "name")) == ordinal;
}

static void warn_of_controller(struct stateful_pass *s, const struct object *claim)
{
    if (claim->controller_uid[0] && !cstr_eq(claim->controller_uid, s->object->uid) &&
        (retention(s, "whenDeleted") || retention(s, "whenScaled")))
        plan_event(s->plan, s->set, "Warning", "ConflictingController", COMPONENT,
                   arena_printf(s->arena, "The retention policy does not apply to PersistentVolumeClaim %s, which has "
                                          "another controller: remove that owner reference", claim->name));
}

bool stateful_claims(struct stateful_pass *s, int64_t ordinal)
{
    bool settled = true;
    for (const struct json *t = claim_templates(s); t; t = t->next) {
        char *name = claim_name(s, t, ordinal);
        const struct object *claim = name ? cache_get(s->ctl->claims, s->object->namespace, name) : NULL;
        if (!claim && name)
            create_claim(s, t, name, ordinal);
        else if (claim && (claim->deleting || left_by_pod(s, claim, ordinal)))
            settled = false;
        else if (claim)
            warn_of_controller(s, claim);
        if (claim && claim->deleting)
            plan_event(s->plan, s->set, "Warning", "FailedCreate", COMPONENT,
                       arena_printf(s->arena, "create Pod %s in StatefulSet %s failed error: pvc %s is being deleted",
                                    pod_name(s, ordinal), s->object->name, name));
    }
    if (!settled)
        plan_requeue(s->plan, STALE_CLAIM_MS);
    return settled;
}

/* An owner that is not its controller: older versions of Kubernetes wrote such references. */
static bool has_plain_owner(struct arena *a, const struct object *claim, const char *uid)
{
    if (cstr_eq(claim->controller_uid, uid) || !object_mentions(claim, str_of(uid)))
        return false;
    const struct json *o = json_first(json_path(object_json(claim, a), "metadata.ownerReferences"));
    while (o && !cstr_eq(json_path_cstr(o, "uid"), uid))
        o = o->next;
    return o != NULL;
}

/* Of the set and the pod, only the owner that the retention policy wants stays, and neither if the
 * claim has another controller. */
static bool mend_claim(struct stateful_pass *s, const struct object *claim, const struct member *m)
{
    struct arena *a = s->arena;
    const char *have = claim->controller_uid, *set = s->object->uid, *pod = m->item.object->uid;
    bool ours = !have[0] || cstr_eq(have, set) || cstr_eq(have, pod);
    struct json *want = ours ? claim_owner(s, m->ordinal, m->item.object) : NULL;
    bool right = !ours || cstr_eq(have, json_path_cstr(want, "uid"));
    if (claim->deleting || (right && !has_plain_owner(a, claim, set) && !has_plain_owner(a, claim, pod)))
        return false;
    if (!s->plan)
        return true;
    struct json *tree = object_json(claim, a), *meta = json_get(tree, "metadata");
    struct json *owners = json_array_at(a, meta, "ownerReferences"), *o = json_first(owners);
    for (uint32_t i = 0; o; o = o->next)
        if (cstr_eq(json_path_cstr(o, "uid"), set) || cstr_eq(json_path_cstr(o, "uid"), pod))
            json_remove_at(owners, i);
        else
            i++;
    if (want)
        json_append(a, owners, want);
    char *path = ctl_object_path(a, NULL, "v1", "persistentvolumeclaims", tree, NULL);
    if (!path)
        return true;
    plan_update(s->plan, path, tree, s->ctl->claims);
    tell(s, "update", "Update", m->item.object->name);
    return true;
}

/* ---- pods ---- */

/* The pod's own volumes, those of a claim's name replaced by it. */
static void set_volumes(struct stateful_pass *s, struct json *spec, int64_t ordinal)
{
    struct arena *a = s->arena;
    const struct json *own = json_get(spec, "volumes");
    struct json *volumes = json_new(a, JSON_ARRAY);
    for (const struct json *t = claim_templates(s); t; t = t->next) {
        struct json *v = json_append(a, volumes, json_new(a, JSON_OBJECT));
        char *name = claim_name(s, t, ordinal);
        json_set_str(a, v, "name", json_path_str(t, "metadata.name"));
        json_set_cstr(a, json_object_at(a, v, "persistentVolumeClaim"), "claimName", name ? name : "");
    }
    CLEANUP_JSON_LIST_INDEX struct json_list_index templates =
        json_list_index_of(json_path(s->set, "spec.volumeClaimTemplates"), "metadata.name");
    for (const struct json *v = json_first(own); v; v = v->next)
        if (!json_list_index_get(&templates, json_path_str(v, "name")))
            json_append(a, volumes, json_clone(a, v));
    if (json_count(volumes))
        json_set(a, spec, "volumes", volumes);
}

static void set_identity(struct stateful_pass *s, struct json *labels, const char *name, int64_t ordinal)
{
    char index[24];
    snprintf(index, sizeof index, "%lld", (long long)ordinal);
    json_set_cstr(s->arena, labels, "statefulset.kubernetes.io/pod-name", name);
    json_set_cstr(s->arena, labels, "apps.kubernetes.io/pod-index", index);
}

void stateful_create(struct stateful_pass *s, int64_t ordinal, const struct ctl_item *revision)
{
    struct arena *a = s->arena;
    struct json *pod = workload_pod(&s->ctl->workload, s->plan, s->set, revision_template(a, revision));
    struct json *meta = json_get(pod, "metadata"), *spec = json_get(pod, "spec");
    char *name = pod_name(s, ordinal);
    char *path = client_path(a, NULL, "v1", s->object->namespace, "pods", NULL, NULL);
    if (!pod || !name || !path)
        return;
    json_set_cstr(a, meta, "name", name);
    struct json *labels = json_object_at(a, meta, "labels");
    set_identity(s, labels, name, ordinal);
    json_set_cstr(a, labels, "controller-revision-hash", revision->object->name);
    json_set_cstr(a, spec, "hostname", name);
    const char *service = json_path_cstr(s->set, "spec.serviceName");
    json_remove(spec, "subdomain");
    if (service[0])
        json_set_cstr(a, spec, "subdomain", service);
    set_volumes(s, spec, ordinal);
    plan_create(s->plan, path, pod, s->ctl->workload.pods, PLAN_TOLERATE_NOTHING);
    tell(s, "create", "Create", name);
}

void stateful_delete(struct stateful_pass *s, const struct object *pod)
{
    char *path = client_path(s->arena, NULL, "v1", pod->namespace, "pods", pod->name, NULL);
    if (!path)
        return;
    plan_delete(s->plan, path, pod, NULL, s->ctl->workload.pods);
    tell(s, "delete", "Delete", pod->name);
}

bool stateful_mend(struct stateful_pass *s, const struct member *m)
{
    struct arena *a = s->arena;
    const struct json *labels = json_path(m->item.tree, "metadata.labels");
    struct json *wanted = json_new(a, JSON_OBJECT);
    bool amiss = false;
    for (const struct json *t = claim_templates(s); t; t = t->next) {
        char *name = claim_name(s, t, m->ordinal);
        const struct object *claim = name ? cache_get(s->ctl->claims, s->object->namespace, name) : NULL;
        bool missing = name && !claim && cstr_eq(json_path_cstr(m->item.tree, "status.phase"), "Pending");
        amiss |= missing || (claim && mend_claim(s, claim, m));
        if (missing && s->plan)
            create_claim(s, t, name, m->ordinal);
    }
    set_identity(s, wanted, m->item.object->name, m->ordinal);
    if (json_has_strings(labels, wanted) || m->item.object->deleting)
        return amiss;
    if (!s->plan)
        return true;
    struct json *patch = json_new(a, JSON_OBJECT), *meta = json_object_at(a, patch, "metadata");
    json_set(a, meta, "labels", wanted);
    json_set_cstr(a, meta, "uid", m->item.object->uid);
    char *path = ctl_object_path(a, NULL, "v1", "pods", m->item.tree, NULL);
    if (!path)
        return true;
    plan_patch(s->plan, path, "application/merge-patch+json", patch, s->ctl->workload.pods, PLAN_TOLERATE_NOT_FOUND);
    tell(s, "update", "Update", m->item.object->name);
    return true;
}
