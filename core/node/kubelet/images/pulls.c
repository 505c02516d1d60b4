/*
 * See pulls.h. Pulls are prepared serially, so that many pods of one image cause one round of
 * queries.
 */
#include "node/kubelet/images/pulls.h"

#include "kube/registry/reference.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/context.h"
#include "node/kubelet/images/credential_providers.h"
#include "node/kubelet/images/layer_peers.h"

enum { PULL_BYTES = 4 * 1024 * 1024, AUTH_BYTES = 48 * 1024 };

struct pulls {
    struct node *node;
    struct providers *providers;
    struct layer_peers *layer_peers; /* NULL: layers are not shared */
    struct list waiting, running;
    struct loop_task work;
};

struct pending {
    struct list link;
    struct arena memory;
    struct runtime_pull pull;
    const char *repository;
    int64_t since_ms;
    bool provided;
    struct err note; /* of a provider that failed */
    runtime_image_fn *done;
    void *ctx;
};

static void pending_free(struct pending *u)
{
    list_remove(&u->link);
    arena_done(&u->memory);
    mem_free(u);
}

static void pulled(void *ctx, const struct runtime_result *r, const struct runtime_image *image)
{
    struct pending *u = ctx;
    char text[1200];
    str_shorten_format(text, sizeof text, "%s; %s", r->message, u->note.text);
    u->done(u->ctx, &(struct runtime_result){r->rc, r->rc < 0 && u->note.code ? text : r->message},
            image);
    pending_free(u);
}

/* The pod's own come first, at the positions of their records. */
static void add_logins(struct pending *u, struct json *provided)
{
    struct buf text CLEANUP_BUF = {0};
    struct json *own = NULL;
    uint32_t at = 0;
    if (json_parse(&u->memory, u->pull.auth_json, NULL, &own, NULL) == 0)
        for (const struct json *j = json_is(own, JSON_ARRAY) ? json_first(own) : own; j;
             j = j->next) {
            struct json *copy = json_clone(&u->memory, j);
            if (copy)
                json_insert_at(provided, at++, copy);
        }
    buf_init(&text, AUTH_BYTES);
    json_write(&text, provided);
    if (text.failed)
        err_set(&u->note, E_TOO_LARGE, "the credential providers' credentials are too large");
    else
        u->pull.auth_json = arena_str(&u->memory, buf_str(&text));
}

static void work(void *ctx)
{
    struct pulls *all = ctx;
    struct runtime *rt = all->node->runtime;
    struct pending *u, *next;
    LIST_EACH_SAFE (u, next, &all->waiting, link) {
        if (!u->provided) {
            if (!providers_ready(all->providers, u->repository, u->since_ms))
                continue;
            struct json *logins =
                providers_logins(all->providers, &u->memory, u->repository, &u->note);
            if (json_count(logins))
                add_logins(u, logins);
            u->provided = true;
        }
        if (all->layer_peers && !layer_peers_find(all->layer_peers, u->repository, u->since_ms,
                                                  &u->pull.neighbors_json))
            return;
        list_remove(&u->link);
        list_push_back(&all->running, &u->link);
        rt->ops->image_pull(rt->self, &u->pull, pulled, u);
    }
}

static const char *const *copy_records(struct arena *a, const char *const *records)
{
    size_t count = 0;
    while (records && records[count])
        count++;
    const char **copy = arena_zalloc(a, (count + 1) * sizeof *copy);
    for (size_t i = 0; copy && i < count; i++)
        copy[i] = arena_strdup(a, records[i]);
    return copy;
}

void pulls_begin(struct pulls *all, const struct runtime_pull *p, runtime_image_fn *done, void *ctx)
{
    struct runtime *rt = all->node->runtime;
    struct pull_reference name;
    struct pending *u =
        pull_reference_parse(p->image, &name, NULL) == 0 ? mem_alloc(sizeof *u) : NULL;
    if (u) {
        *u = (struct pending){.since_ms = loop_now_ms(all->node->loop), .done = done, .ctx = ctx};
        list_push_back(&all->waiting, &u->link);
        arena_init(&u->memory, PULL_BYTES);
        u->pull.image = arena_strdup(&u->memory, p->image);
        u->pull.auth_json = arena_str(&u->memory, p->auth_json);
        u->pull.namespace = arena_str(&u->memory, p->namespace);
        u->pull.records = copy_records(&u->memory, p->records);
        u->repository = arena_printf(&u->memory, "%s/%s", name.registry, name.repository);
        loop_defer(all->node->loop, &all->work);
        if (!u->memory.failed)
            return;
        pending_free(u);
    }
    rt->ops->image_pull(rt->self, p, done, ctx); /* which says what is wrong with the name */
}

int pulls_new(struct node *n, const struct json *settings, struct pulls **ret_pulls)
{
    struct pulls *all = mem_zalloc(sizeof *all);
    if (!all)
        return -E_NOMEM;
    all->node = n;
    list_init(&all->waiting);
    list_init(&all->running);
    loop_task_init(&all->work, work, all);
    int rc =
        providers_new(n, json_get(settings, "credential_providers"), &all->work, &all->providers);
    if (rc == 0 && n->o.identity && json_path_bool(settings, "share_layers", false))
        rc = layer_peers_new(n, &all->work, &all->layer_peers);
    if (rc < 0)
        pulls_free(all);
    else
        *ret_pulls = all;
    return rc;
}

void pulls_free(struct pulls *all)
{
    if (!all)
        return;
    providers_free(all->providers);
    layer_peers_free(all->layer_peers);
    loop_task_cancel(&all->work);
    while (!list_empty(&all->waiting))
        pending_free(LIST_FIRST(&all->waiting, struct pending, link));
    while (!list_empty(&all->running))
        pending_free(LIST_FIRST(&all->running, struct pending, link));
    mem_free(all);
}
