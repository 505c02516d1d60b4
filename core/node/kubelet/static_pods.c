/* See static_pods.h. */
#include "node/kubelet/static_pods.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/codec/time.h"
#include "lib/port/crypto.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/status/status.h"

#define MIRROR "kubernetes.io/config.mirror"

enum { UID_BYTES = 16, AGAIN_MS = 1000, REFUSED_MS = 60 * 1000 };

struct pod_mirror {
    struct object *object; /* NULL: the API server has none that is current */
    struct client_call *call;
    bool rejected; /* the last attempt to create it */
};

const struct object *static_pods_mirror_of(const struct pod *p)
{
    return p->mirror ? p->mirror->object : NULL;
}

bool static_pods_awaits_mirror(const struct pod *p)
{
    return p->mirror && !p->mirror->object && !p->mirror->rejected;
}

void static_pods_mirror_free(struct pod *p)
{
    if (!p->mirror)
        return;
    if (p->mirror->call)
        client_cancel(p->node->client, p->mirror->call);
    if (p->mirror->object)
        object_unref(p->mirror->object);
    mem_free(p->mirror);
}

bool static_pods_any(const struct node *n)
{
    return json_count(json_path(n->o.settings, "pods.static_pods")) > 0;
}

bool static_pods_is_uid(const char *uid)
{
    uint8_t bytes[UID_BYTES];
    return strlen(uid) == 2 * sizeof bytes && hex_decode(bytes, sizeof bytes, str_of(uid)) == 0;
}

int static_pods_add(struct node *n, struct arena *a, const struct json *manifest)
{
    uint8_t digest[SHA256_BYTES];
    char uid[2 * UID_BYTES + 1];
    struct object *o = NULL;
    struct json *pod = json_clone(a, manifest), *spec = json_get(pod, "spec"),
                *meta = json_get(pod, "metadata");
    json_set_cstr(a, pod, "apiVersion", "v1");
    json_set_cstr(a, pod, "kind", "Pod");
    json_remove(pod, "status");
    json_remove(meta, "resourceVersion");
    json_set_cstr(a, spec, "nodeName", n->o.node_name);
    sha256_of(str_of(node_json_text(a, pod)), digest);
    hex_encode(uid, digest, UID_BYTES);
    json_set_cstr(a, meta, "uid", uid);
    json_set_cstr(a, meta, "name",
                  arena_printf(a, "%s-%s", json_path_cstr(meta, "name"), n->o.node_name));
    json_set_cstr(a, json_object_at(a, meta, "annotations"), "kubernetes.io/config.source", "file");
    json_set_cstr(a, json_object_at(a, meta, "annotations"), "kubernetes.io/config.hash", uid);
    struct json *toleration =
        json_append(a, json_array_at(a, spec, "tolerations"), json_new(a, JSON_OBJECT));
    json_set_cstr(a, toleration, "operator", "Exists");
    json_set_cstr(a, toleration, "effect", "NoExecute");
    int rc = a->failed ? -E_NOMEM : object_new(pod, &o);
    if (rc < 0)
        return rc;
    struct pod *p = pods_add(n, o);
    object_unref(o);
    if (!p)
        return -E_NOMEM;
    p->source = POD_SOURCE_STATIC;
    p->mirror = mem_zalloc(sizeof *p->mirror);
    return p->mirror ? 0 : -E_NOMEM;
}

int static_pods_start(struct node *n)
{
    struct arena a CLEANUP_ARENA;
    int rc = 0;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    for (const struct json *j = json_first(json_path(n->o.settings, "pods.static_pods"));
         j && rc == 0; j = j->next)
        rc = static_pods_add(n, &a, j);
    return rc;
}

struct pod *static_pods_find(const struct node *n, const char *ns, const char *name)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        struct pod *p = value;
        if (p->source == POD_SOURCE_STATIC && cstr_eq(p->name, name) && cstr_eq(p->namespace, ns))
            return p;
    }
    return NULL;
}

/* ---- mirrors ---- */

static const struct json *mirrored_uid(const struct json *tree)
{
    return json_get(json_path(tree, "metadata.annotations"), MIRROR);
}

/* A phase that is final stays so: a pod that runs again after a shutdown needs a new mirror. */
static bool mirrors(const struct object *o, const struct json *tree, const struct pod *p)
{
    struct str phase = json_path_str(tree, "status.phase");
    bool ended = str_is(phase, "Failed") || str_is(phase, "Succeeded");
    return p && !o->deleting && str_is(json_str(mirrored_uid(tree)), p->uid) &&
           (!ended || p->state >= POD_STOPPING);
}

/* If it is still there, the next tick finds it. */
static void mirror_deleted(void *ctx, const struct client_reply *r)
{
    (void)ctx;
    if (r->rc < 0)
        log_debug("deleting a mirror pod: %s", r->message);
}

bool static_pods_take_mirror(struct node *n, const struct object *o)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *tree = object_read(o, &a);
    if (!mirrored_uid(tree))
        return false;
    struct pod *p = static_pods_find(n, o->namespace, o->name);
    if (mirrors(o, tree, p))
        pod_wake(p);
    else if (pods_delete(n, &a, o, mirror_deleted, NULL, NULL) < 0)
        log_warn("mirror pod %s/%s cannot be deleted now", o->namespace, o->name);
    return true;
}

static void mirror_made(void *ctx, const struct client_reply *r)
{
    struct pod *p = ctx;
    bool refused = r->status >= 400 && r->status < 500 && r->status != 409;
    if (refused)
        log_warn("static pod %s/%s runs, but the API server rejects its mirror pod: %s",
                 p->namespace, p->name, r->message);
    p->mirror->call = NULL;
    p->mirror->rejected = refused || r->status >= 500; /* as when a webhook is down */
    status_delay(p, refused ? REFUSED_MS : AGAIN_MS);
}

static int make_mirror(struct step *s)
{
    struct node *n = s->pod->node;
    const struct object *node = cache_get(n->self, "", n->o.node_name);
    if (!node)
        return -E_AGAIN;
    struct json *mirror = json_clone(s->a, s->tree), *meta = json_get(mirror, "metadata");
    struct json *owner = json_append(s->a, json_array_at(s->a, meta, "ownerReferences"),
                                     json_new(s->a, JSON_OBJECT));
    json_set_cstr(s->a, owner, "apiVersion", "v1");
    json_set_cstr(s->a, owner, "kind", "Node");
    json_set_cstr(s->a, owner, "name", node->name);
    json_set_cstr(s->a, owner, "uid", node->uid);
    json_set_bool(s->a, owner, "controller", true);
    json_set_cstr(s->a, json_get(meta, "annotations"), MIRROR, s->pod->uid);
    json_remove(meta, "uid");
    const struct client_request q = {
        .method = "POST",
        .path = client_path(s->a, NULL, "v1", s->pod->namespace, "pods", NULL, NULL),
        .body = str_of(node_json_text(s->a, mirror))};
    return s->a->failed ? -E_NOMEM
                        : client_do(n->client, &q, mirror_made, s->pod, &s->pod->mirror->call);
}

void static_pods_mirror(struct step *s, struct json *tree)
{
    struct pod *p = s->pod;
    struct object *o = cache_get(p->node->pods_cache, p->namespace, p->name),
                  *before = p->mirror->object;
    const struct json *shown = o ? object_json(o, s->a) : NULL;
    int64_t start_us;
    p->mirror->object = shown && mirrors(o, shown, p) ? object_ref(o) : NULL;
    if (!before || !p->mirror->object || !cstr_eq(before->uid, p->mirror->object->uid))
        status_invalidate(p);
    if (before)
        object_unref(before);
    if (p->mirror->object) {
        json_set(s->a, tree, "status", json_clone(s->a, json_get(shown, "status")));
        if (time_parse(json_path_str(shown, "status.startTime"), &start_us, NULL) == 0)
            p->seen_ns = start_us * 1000;
    } else if (!o && !p->api_gone && node_recovered(p->node) && !p->mirror->call &&
               !status_is_delayed(p) && make_mirror(s) < 0) {
        status_delay(p, AGAIN_MS);
    }
}
