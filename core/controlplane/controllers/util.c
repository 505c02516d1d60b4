/* Small decisions that several controllers make. See ctl_int.h. */
#include "lib/codec/condition.h"
#include "lib/codec/time.h"
#include "controlplane/controllers/ctl_int.h"

enum { POD_BYTES = 8 * 1024 * 1024, NAME_BASE = 58 };

const struct json *ctl_controller_of(const struct json *object)
{
    const struct json *r = json_first(json_path(object, "metadata.ownerReferences"));
    while (r && !json_path_bool(r, "controller", false))
        r = r->next;
    return r;
}

char *ctl_text(const struct json *tree)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, POD_BYTES);
    json_write(&text, tree);
    return text.failed ? NULL : mem_strdup(buf_cstr(&text));
}

struct json *ctl_tree(struct arena *a, const char *text)
{
    struct json *tree;
    return json_parse(a, str_of(text), NULL, &tree, NULL) == 0 ? tree : NULL;
}

bool ctl_pod_finished(const struct json *pod)
{
    const char *phase = json_path_cstr(pod, "status.phase");
    return cstr_eq(phase, "Succeeded") || cstr_eq(phase, "Failed");
}

bool ctl_pod_active(const struct json *pod)
{
    return !ctl_pod_finished(pod) && json_absent(json_path(pod, "metadata.deletionTimestamp"));
}

const struct json *ctl_condition(const struct json *object, const char *type)
{
    return condition_find(object, type);
}

bool ctl_pod_ready(const struct json *pod)
{
    return cstr_eq(json_path_cstr(ctl_condition(pod, "Ready"), "status"), "True");
}

int64_t ctl_time(const struct json *rfc3339)
{
    return time_text_ms(json_str(rfc3339), 0) / 1000;
}

bool ctl_pod_available(const struct json *pod, int64_t min_ready_s, int64_t now_s,
                       int64_t *ret_wait_s)
{
    if (ret_wait_s)
        *ret_wait_s = 0;
    if (!ctl_pod_ready(pod))
        return false;
    if (min_ready_s == 0)
        return true;
    int64_t since = ctl_time(json_get(ctl_condition(pod, "Ready"), "lastTransitionTime"));
    if (since && since + min_ready_s <= now_s)
        return true;
    if (ret_wait_s)
        *ret_wait_s = since ? since + min_ready_s - now_s : min_ready_s;
    return false;
}

char *ctl_random_name(struct ctl *c, struct arena *a, const char *prefix)
{
    /* No vowels and no look-alikes, so that no words come out. */
    static const char alphabet[] = "bcdfghjklmnpqrstvwxz2456789";
    char suffix[6] = "";
    for (int i = 0; i < 5; i++)
        suffix[i] = alphabet[prng_below(&c->prng, sizeof alphabet - 1)];
    return arena_printf(a, "%.*s%s%s", NAME_BASE, prefix, strlen(prefix) < NAME_BASE ? "-" : "", suffix);
}

struct json *ctl_owner_reference(struct arena *a, const char *api_version, const char *kind,
                                 const char *name, const char *uid)
{
    struct json *r = json_new(a, JSON_OBJECT);
    json_set_cstr(a, r, "apiVersion", api_version);
    json_set_cstr(a, r, "kind", kind);
    json_set_cstr(a, r, "name", name);
    json_set_cstr(a, r, "uid", uid);
    json_set_bool(a, r, "controller", true);
    json_set_bool(a, r, "blockOwnerDeletion", true);
    return r;
}

char *ctl_object_path(struct arena *a, const char *group, const char *version, const char *resource,
                      const struct json *object, const char *subresource)
{
    return client_path(a, group, version, json_path_cstr(object, "metadata.namespace"), resource,
                       json_path_cstr(object, "metadata.name"), subresource);
}

int64_t ctl_int_or_percent(const struct json *v, int64_t total, bool round_up, int64_t otherwise)
{
    if (json_is(v, JSON_INT))
        return v->i64;
    struct str s = json_str(v);
    int64_t percent;
    if (s.n < 2 || s.p[s.n - 1] != '%' || str_to_i64(str_make(s.p, s.n - 1), &percent) < 0)
        return otherwise;
    percent = percent < INT32_MAX ? percent : INT32_MAX;
    return (total * percent + (round_up ? 99 : 0)) / 100;
}

/* ---- claiming ---- */

int ctl_list_add(struct arena *a, struct ctl_list *list, struct object *o)
{
    return ctl_list_put(a, list, (struct ctl_item){o, object_json(o, a)});
}

int ctl_list_put(struct arena *a, struct ctl_list *list, struct ctl_item item)
{
    if (list->count == list->size) {
        size_t size = list->size ? list->size * 2 : 16;
        struct ctl_item *at = arena_alloc(a, size * sizeof *at);
        if (!at)
            return -E_NOMEM;
        if (list->count)
            memcpy(at, list->at, list->count * sizeof *at);
        list->at = at;
        list->size = size;
    }
    if (!item.tree)
        return -E_NOMEM;
    list->at[list->count++] = item;
    return 0;
}

void ctl_index_pod_node(const struct json *tree, void (*emit)(void *, const char *), void *arg)
{
    const char *node = json_path_cstr(tree, "spec.nodeName");
    if (node[0])
        emit(arg, node);
}

void ctl_tell_once(struct map *told, struct plan *p, const struct json *about, const char *type,
                   const char *reason, const char *component, const char *message)
{
    struct str uid = str_of(json_path_cstr(about, "metadata.uid")); /* as in struct object, by which it is removed */
    void *hash = (void *)(uintptr_t)(str_hash(str_of(message)) | 1); /* a number, never followed */
    if (map_get(told, uid) != hash && map_set(told, uid, hash, NULL) == 0)
        plan_event_always(p, about, type, reason, component, message);
}

void ctl_pod_disrupt(struct plan *p, const struct cache *pods, const struct object *o, const struct json *pod,
                     const char *reason, const char *message, bool fail)
{
    struct arena *a = plan_arena(p);
    const struct json *have = ctl_condition(pod, "DisruptionTarget");
    bool ended = ctl_pod_finished(pod);
    bool marked = cstr_eq(json_path_cstr(have, "status"), "True");
    if (marked && cstr_eq(json_path_cstr(have, "reason"), reason) && (ended || !fail))
        return;
    struct json *body = json_new(a, JSON_OBJECT), *status = json_object_at(a, body, "status");
    const struct condition_update update = {
        .type = "DisruptionTarget", .status = "True", .reason = reason, .message = message,
        .generation = json_path_i64(pod, "metadata.generation", 0), .now = plan_now_text(p),
        .stored = have};
    condition_set(a, status, &update);
    if (fail && !ended)
        json_set_cstr(a, status, "phase", "Failed");
    json_set_path(a, body, "metadata.uid", json_new_cstr(a, o->uid));
    char *path = ctl_object_path(a, NULL, "v1", "pods", pod, "status");
    if (path)
        plan_patch(p, path, "application/strategic-merge-patch+json", body, pods, PLAN_TOLERATE_NOT_FOUND);
}
