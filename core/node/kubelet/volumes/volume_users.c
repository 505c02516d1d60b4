/* See volume_users.h. */
#include "node/kubelet/volumes/volume_users.h"

#include "kube/volume/storage.h"
#include "lib/base/limits.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/volumes/disks.h"
#include "node/kubelet/volumes/volumes.h"

static bool mounts(const struct pod *p, struct str path)
{
    for (size_t i = 0; i < volumes_count(p); i++) {
        const struct str root = str_of(volumes_at(p, i).claim_path);
        if (root.n && str_starts(path, root) && (path.n == root.n || path.p[root.n] == '/'))
            return true;
    }
    return false;
}

/* For a pod whose claims have not been looked up yet, as after a restart of this process. */
static bool names_claim(const struct pod *p, struct str namespace, struct str claim)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *pod = claim.n && str_is(namespace, p->namespace) ? pod_tree(p, &a) : NULL;
    for (const struct json *v = json_first(json_path(pod, "spec.volumes")); v; v = v->next)
        if (str_eq(storage_claim_name(&a, pod, v), claim))
            return true;
    return a.failed;
}

struct volume_use volume_use_of(const struct node *n, struct arena *a, const struct json *volume)
{
    return (struct volume_use){str_of(disks_volume_path(n, a, volume)),
                               json_path_str(volume, "spec.claimRef.namespace"),
                               json_path_str(volume, "spec.claimRef.name")};
}

bool volume_is_used_by(const struct volume_use *use, const struct pod *p)
{
    return (p->state < POD_ENDED || pod_any_running(p)) &&
           (mounts(p, use->path) || names_claim(p, use->namespace, use->claim));
}

/* ---- volumes that share pods ---- */

struct partners {
    const struct node *node;
    struct arena *a;
    struct str namespace, claim; /* of the first volume */
    struct map local;            /* the namespace's claims on this node -> their volume's name */
    struct json *claims;         /* as keys */
    size_t max;
};

static bool note_if_local(void *ctx, struct object *o)
{
    struct partners *s = ctx;
    CLEANUP_ARENA struct arena scratch;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    const struct json *volume = object_json(o, &scratch);
    const struct str name = json_path_str(volume, "spec.claimRef.name");
    /* A released volume may have had a claim of the same name. */
    if (str_eq(json_path_str(volume, "spec.claimRef.namespace"), s->namespace) &&
        (!map_has(&s->local, name) || str_is(json_path_str(volume, "status.phase"), "Bound")) &&
        map_set(&s->local, name, o, NULL) < 0)
        s->a->failed = true;
    s->a->failed |= scratch.failed;
    return true;
}

/* The names of the pod's local claims as keys, if it has several. A pod can name thousands of
 * claims, so those that cannot become partners are left out. */
static struct json *claims_of(struct partners *s, const struct pod *p)
{
    CLEANUP_ARENA struct arena scratch;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    const struct json *pod = pod_tree(p, &scratch), *volumes = json_path(pod, "spec.volumes");
    struct json *claims = json_new(s->a, JSON_OBJECT);
    size_t named = 0;
    for (const struct json *v = json_first(volumes); v && named < 2; v = v->next)
        named += storage_claim_name(&scratch, pod, v).n > 0;
    if (named == 2 && !s->local.count)
        cache_each(disks_volumes(s->node->disks), note_if_local, s);
    for (const struct json *v = json_first(volumes); v && named == 2; v = v->next) {
        const struct str name = storage_claim_name(&scratch, pod, v);
        if (map_has(&s->local, name) && !json_get_str(claims, name) &&
            (json_count(claims) <= s->max || str_eq(name, s->claim)))
            json_set_key(s->a, claims, arena_str(s->a, name), json_new(s->a, JSON_NULL));
    }
    s->a->failed |= scratch.failed;
    return json_count(claims) > 1 ? claims : NULL;
}

/* Adds all claims of each pod that has one of them. False: there was nothing to add. */
static bool add_claims_of_pods(struct partners *s, const struct json *pods)
{
    const uint32_t before = json_count(s->claims);
    for (const struct json *pod = json_first(pods); pod; pod = pod->next) {
        const struct json *shared = json_first(pod);
        while (shared && !json_get_str(s->claims, shared->key))
            shared = shared->next;
        for (const struct json *c = shared ? json_first(pod) : NULL; c; c = c->next)
            if (!json_get_str(s->claims, c->key))
                json_set_key(s->a, s->claims, c->key, json_new(s->a, JSON_NULL));
    }
    return json_count(s->claims) > before && json_count(s->claims) <= s->max;
}

struct json *volume_partners(const struct node *n, struct arena *a, const struct json *volume,
                             size_t max)
{
    struct partners s = {.node = n,
                         .a = a,
                         .namespace = json_path_str(volume, "spec.claimRef.namespace"),
                         .claim = json_path_str(volume, "spec.claimRef.name"),
                         .claims = json_new(a, JSON_OBJECT),
                         .max = max};
    struct json *pods = json_new(a, JSON_ARRAY), *volumes = json_new(a, JSON_ARRAY);
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        const struct pod *p = value;
        const bool counts =
            (p->state < POD_ENDED || pod_any_running(p)) && str_is(s.namespace, p->namespace);
        struct json *claims = counts ? claims_of(&s, p) : NULL;
        if (claims)
            json_append(a, pods, claims);
    }
    json_set_key(a, s.claims, s.claim, json_new(a, JSON_NULL));
    while (add_claims_of_pods(&s, pods))
        continue;
    for (const struct json *c = json_first(s.claims); c && json_count(volumes) < max; c = c->next) {
        const struct object *o = map_get(&s.local, c->key);
        if (o && !str_eq(c->key, s.claim))
            json_append(a, volumes, json_new_cstr(a, o->name));
    }
    map_done(&s.local, NULL);
    return volumes;
}
