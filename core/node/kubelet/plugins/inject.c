/* Device injection before each container start: PreStartContainer, and the current CDI specs. */
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/cdi.h"
#include "node/kubelet/plugins/plugins_int.h"
#include "node/kubelet/pod.h"

enum { PRE_START_S = 30, START_BYTES = 64 * 1024 * 1024 };

struct start {
    struct list link;
    struct container *container; /* its pod is referenced */
    char key[CONTAINER_ID_TEXT];
    struct arena memory;
    struct json *edits, *names; /* arrays: containerEdits, CDI devices */
    unsigned waits;
    struct err failure;
};

static void start_free(struct start *t)
{
    list_remove(&t->link);
    arena_done(&t->memory);
    mem_free(t);
}

static void one_less(struct start *t)
{
    struct container *c = t->container;
    struct pod *p = c->pod;
    if (--t->waits)
        return;
    p->node->plugins->starting = t;
    if (container_still_wanted(c))
        container_create(c);
    p->node->plugins->starting = NULL;
    start_free(t);
    pod_wake(p);
    pod_unref(p);
}

static void pre_started(struct plugins *pl, const char *key, const char *failure, struct str reply)
{
    struct start *t;
    (void)reply;
    LIST_EACH (t, &pl->starts, link) {
        if (!cstr_eq(t->key, key))
            continue;
        if (failure)
            err_set(&t->failure, E_UNAVAILABLE,
                    "device plugin PreStartContainer rpc failed with err: %s", failure);
        one_less(t);
        return;
    }
}

static void pre_start(struct plugins *pl, struct start *t, const struct json *record)
{
    const struct resource *r = map_get(&pl->resources, json_path_str(record, "resource"));
    struct buf message CLEANUP_BUF = {0};
    if (!r || !json_path_bool(record, "pre_start", false))
        return;
    buf_init(&message, GRPC_MESSAGE_MAX);
    proto_put_strings(&message, 1, json_get(record, "ids"));
    const struct plugin_request q = {r->socket,   "/v1beta1.DevicePlugin/PreStartContainer",
                                     t->key,      &message,
                                     PRE_START_S, .done = pre_started};
    if (r->listed && plugin_call(pl, &q))
        t->waits++;
    else
        err_set(&t->failure, E_UNAVAILABLE,
                "the device plugin for %s requires PreStartContainer and is not registered",
                r->name);
}

static void got_specs(void *ctx, const struct runtime_result *r, const struct runtime_streams *s)
{
    struct start *t = ctx;
    struct err err = {0};
    struct str files;
    if (plugins_read_file(&t->memory, r, s, &files, &err) < 0 ||
        cdi_resolve(&t->memory, files, t->names, t->edits, &err) < 0)
        t->failure = err;
    one_less(t);
}

static void request_specs(struct start *t)
{
    struct runtime *rt = t->container->pod->node->runtime;
    if (json_count(t->names) && !t->failure.code)
        rt->ops->plugin_open(rt->self, RUNTIME_CDI_SPECS, "", STR(""), got_specs, t);
    else
        one_less(t);
}

static void got_directories(void *ctx, const struct runtime_result *r,
                            const struct runtime_streams *s)
{
    struct start *t = ctx;
    struct err err = {0};
    struct str listing;
    if (plugins_read_file(&t->memory, r, s, &listing, &err) < 0 ||
        cdi_expand_directories(&t->memory, listing, t->edits, &err) < 0)
        t->failure = err;
    request_specs(t);
}

/* At each start, since devices come and go. This process may not read the host's directories. */
static void request_directories(struct start *t)
{
    struct runtime *rt = t->container->pod->node->runtime;
    struct buf paths CLEANUP_BUF = {0};
    buf_init(&paths, GRPC_MESSAGE_MAX);
    cdi_device_paths(t->edits, &paths);
    if (paths.failed)
        err_set(&t->failure, E_TOO_LARGE, "the device plugins name too many devices");
    if (buf_len(&paths) && !paths.failed)
        rt->ops->plugin_open(rt->self, RUNTIME_DEVICE_DIRECTORIES, "", buf_str(&paths),
                             got_directories, t);
    else
        request_specs(t);
}

static void add_names(struct start *t, const struct json *holder)
{
    for (const struct json *name = json_first(json_get(holder, "cdi")); name; name = name->next)
        json_append(&t->memory, t->names, json_clone(&t->memory, name));
}

/* As upstream, what the container sets itself wins over a device plugin's variable. */
static void drop_own_variables(struct json *variables, const struct json *container)
{
    for (const struct json *own = json_first(json_get(container, "env")); own; own = own->next)
        for (uint32_t i = json_count(variables); i-- > 0;) {
            struct str rest = json_str(json_at(variables, i)), name;
            if (str_split(&rest, '=', &name) && str_eq(name, json_path_str(own, "name")))
                json_remove_at(variables, i);
        }
}

static void gather(struct plugins *pl, struct start *t)
{
    const struct container *c = t->container;
    struct arena *a = &t->memory;
    const struct json *spec = container_spec(json_get(pod_tree(c->pod, a), "spec"), c);
    t->edits = json_new(a, JSON_ARRAY);
    t->names = json_new(a, JSON_ARRAY);
    for (const struct json *record = json_first(checkpoint_of(pl, "devices", c->pod->uid)); record;
         record = record->next) {
        if (!cstr_eq(json_path_cstr(record, "container"), c->name))
            continue;
        struct json *edits = json_append(a, t->edits, json_clone(a, json_get(record, "edits")));
        add_names(t, edits);
        json_remove(edits, "cdi");
        drop_own_variables(json_get(edits, "env"), spec);
        pre_start(pl, t, record);
    }
    for (const struct json *claim = json_first(checkpoint_of(pl, "claims", c->pod->uid)); claim;
         claim = claim->next)
        for (const struct json *d = json_first(json_get(claim, "devices")); d; d = d->next)
            if (dra_wanted(spec, claim, d))
                add_names(t, d);
}

void plugins_create_container(struct container *c)
{
    struct plugins *pl = c->pod->node->plugins;
    struct start *t = checkpoint_has(pl, c->pod->uid) ? mem_alloc(sizeof *t) : NULL;
    if (!t) {
        container_create(c);
        return;
    }
    *t = (struct start){.container = c, .waits = 1};
    pod_ref(c->pod);
    node_id_new(t->key);
    arena_init(&t->memory, START_BYTES);
    list_push_back(&pl->starts, &t->link);
    gather(pl, t);
    request_directories(t);
}

int plugins_edit(struct step *s, const struct container *c, struct json *root, struct err *err)
{
    const struct plugins *pl = s->pod->node->plugins;
    const struct start *t = pl->starting;
    int rc = 0;
    if (!checkpoint_has(pl, s->pod->uid))
        return 0;
    if (!t || t->container != c || t->memory.failed)
        return err_set(err, E_NOMEM, "out of memory for the container's devices");
    if (t->failure.code)
        return err_set(err, E_UNAVAILABLE, "%s", t->failure.text);
    for (const struct json *edits = json_first(t->edits); edits && rc == 0; edits = edits->next)
        rc = cdi_apply(s->a, edits, root, err);
    return rc;
}

void inject_clear(struct plugins *pl)
{
    while (!list_empty(&pl->starts))
        start_free(LIST_FIRST(&pl->starts, struct start, link));
}
