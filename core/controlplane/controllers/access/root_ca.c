/* Each namespace has a ConfigMap "kube-root-ca.crt" with the cluster's CA, for its pods. */
#include "controlplane/controllers/ctl_int.h"

#define NAME "kube-root-ca.crt"
#define DESCRIPTION "kubernetes.io/description"

struct root_ca {
    struct ctl_unit unit;
    struct cache *namespaces, *maps; /* maps: those of this name alone */
    struct cache_listener *listener;
};

/* True: it had no description. */
static bool describe(struct arena *a, struct json *map)
{
    struct json *annotations = json_object_at(a, json_get(map, "metadata"), "annotations");
    if (json_str(json_get(annotations, DESCRIPTION)).n)
        return false;
    json_set_cstr(a, annotations, DESCRIPTION, "Contains a CA bundle that can be used to verify the API server of this cluster.");
    return true;
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct root_ca *r = ctx;
    const char *none, *name;
    int rc = controller_key(a, key, &none, &name);

    if (rc < 0)
        return err_set(err, -rc, "key: %s", err_text(rc));
    struct object *ns = cache_get(r->namespaces, "", name);
    if (!ns || ns->deleting)
        return 0;
    struct json *data = json_new(a, JSON_OBJECT);
    json_set_str(a, data, "ca.crt", r->unit.ctl->ca_pem);
    struct object *have = cache_get(r->maps, name, NAME);
    struct json *map = object_json(have, a);
    if (map) {
        if (!describe(a, map) && json_equal(json_get(map, "data"), data))
            return 0;
        json_set(a, map, "data", data);
        char *path = ctl_object_path(a, NULL, "v1", "configmaps", map, NULL);
        if (path)
            plan_update(p, path, map, r->maps);
        return 0;
    }
    map = json_new(a, JSON_OBJECT);
    struct json *meta = json_object_at(a, map, "metadata");
    json_set_cstr(a, map, "apiVersion", "v1");
    json_set_cstr(a, map, "kind", "ConfigMap");
    json_set_cstr(a, meta, "name", NAME);
    json_set_cstr(a, meta, "namespace", name);
    describe(a, map);
    json_set(a, map, "data", data);
    char *path = client_path(a, NULL, "v1", name, "configmaps", NULL, NULL);
    if (path)
        plan_create(p, path, map, r->maps, PLAN_TOLERATE_EXISTS);
    return 0;
}

static void map_changed(void *unit, struct object *old, struct object *new)
{
    struct root_ca *r = unit;
    struct object *o = new ? new : old;
    struct object *ns = cache_get(r->namespaces, "", o->namespace);
    if (ns)
        controller_enqueue_object(r->unit.controller, ns);
}

static void done(struct ctl_unit *u)
{
    struct root_ca *r = (struct root_ca *)u;
    if (r->listener)
        cache_unlisten(r->listener);
    if (r->maps)
        cache_free(r->maps);
}

int root_ca_start(struct ctl *c)
{
    static const struct cache_handlers handlers = {.changed = map_changed};
    struct ctl_unit *u;
    int rc = ctl_unit_new(c, sizeof(struct root_ca), "root-ca", reconcile, &u);
    if (rc < 0)
        return rc;
    struct root_ca *r = (struct root_ca *)u;
    u->done = done;
    rc = ctl_unit_listen(u, "/api/v1/namespaces", ctl_enqueue_self, &r->namespaces);
    if (rc == 0)
        rc = cache_new(c->client, "/api/v1/configmaps", "metadata.name=" NAME, NULL, &r->maps);
    if (rc == 0)
        rc = controller_await(u->controller, r->maps);
    return rc < 0 ? rc : cache_listen(r->maps, &handlers, r, &r->listener);
}
