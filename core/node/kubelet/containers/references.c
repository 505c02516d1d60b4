/* See references.h. */
#include "node/kubelet/containers/references.h"

#include "lib/base/limits.h"
#include "lib/codec/json_list_index.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/pod.h"

struct references references_of(struct step *s)
{
    return (struct references){.step = s, .pod = downward_of(s)};
}

static void forget_data(void *value)
{
    struct source_data *d = value;
    json_index_done(&d->data);
    json_index_done(&d->binary_data);
}

void references_done(struct references *r)
{
    downward_done(&r->pod);
    map_done(&r->config_maps, forget_data);
    map_done(&r->secrets, forget_data);
}

int references_read(struct references *r, enum source_kind kind, const char *name,
                    struct source_data **ret_data, struct err *err)
{
    struct map *known = kind == SOURCE_CONFIG_MAP ? &r->config_maps : &r->secrets;
    struct source_data *d = map_get(known, str_of(name));
    if (!d) {
        struct json *object = NULL;
        const int rc = sources_read(r->step->pod, r->step->a, kind, name, &object, err);
        if (rc < 0)
            return rc;
        if (!(d = arena_alloc(r->step->a, sizeof *d)) || map_set(known, str_of(name), d, NULL) < 0)
            return err_set(err, E_NOMEM, "out of memory");
        *d = (struct source_data){json_index_of(json_get(object, "data")),
                                  json_index_of(json_get(object, "binaryData"))};
    }
    *ret_data = d;
    return 0;
}

/* ---- fetching ---- */

typedef void want_fn(struct pod *p, enum source_kind kind, const struct json *reference);

static void want_variables(struct pod *p, const struct json *container, want_fn *want)
{
    for (const struct json *f = json_first(json_get(container, "envFrom")); f; f = f->next) {
        want(p, SOURCE_CONFIG_MAP, json_get(f, "configMapRef"));
        want(p, SOURCE_SECRET, json_get(f, "secretRef"));
    }
    for (const struct json *v = json_first(json_get(container, "env")); v; v = v->next) {
        want(p, SOURCE_CONFIG_MAP, json_path(v, "valueFrom.configMapKeyRef"));
        want(p, SOURCE_SECRET, json_path(v, "valueFrom.secretKeyRef"));
    }
}

static void prefetch(struct pod *p, enum source_kind kind, const struct json *reference)
{
    if (reference)
        sources_prefetch(p, kind, json_path_cstr(reference, "name"));
}

void references_prefetch(struct step *s)
{
    static const char *const lists[] = {"initContainers", "containers"};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        for (const struct json *c = json_first(json_get(s->spec, lists[i])); c; c = c->next)
            want_variables(s->pod, c, prefetch);
    for (const struct json *r = json_first(json_get(s->spec, "imagePullSecrets")); r; r = r->next)
        prefetch(s->pod, SOURCE_SECRET, r);
}

static void refresh_variable(struct pod *p, enum source_kind kind, const struct json *reference)
{
    if (reference)
        sources_refresh(p, kind, json_path_cstr(reference, "name"), SOURCE_FOR_CONTAINER);
}

static void refresh_shared(struct pod *p, enum source_kind kind, const struct json *from,
                           const char *path)
{
    const char *name = json_path_cstr(from, path);
    if (name[0])
        sources_refresh(p, kind, name, SOURCE_FOR_POD);
}

static void refresh_volume(struct pod *p, const struct json *volume)
{
    refresh_shared(p, SOURCE_CONFIG_MAP, volume, "configMap.name");
    refresh_shared(p, SOURCE_SECRET, volume, "secret.secretName");
    for (const struct json *s = json_first(json_path(volume, "projected.sources")); s;
         s = s->next) {
        refresh_shared(p, SOURCE_CONFIG_MAP, s, "configMap.name");
        refresh_shared(p, SOURCE_SECRET, s, "secret.name");
    }
}

void references_refresh(struct container *c)
{
    struct pod *p = c->pod;
    struct arena a CLEANUP_ARENA = {0};
    if (!p->sources)
        return;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *spec = json_get(pod_tree(p, &a), "spec");
    if (!spec) { /* out of memory */
        sources_refresh_all(p);
        return;
    }
    const struct json *container = container_spec(spec, c);
    CLEANUP_JSON_LIST_INDEX struct json_list_index volumes =
        json_list_index_of(json_get(spec, "volumes"), "name");
    want_variables(p, container, refresh_variable);
    for (const struct json *m = json_first(json_get(container, "volumeMounts")); m; m = m->next)
        refresh_volume(p, json_list_index_get(&volumes, json_path_str(m, "name")));
    for (const struct json *r = json_first(json_get(spec, "imagePullSecrets")); r; r = r->next)
        refresh_shared(p, SOURCE_SECRET, r, "name");
}
