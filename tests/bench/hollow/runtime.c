/* See runtime.h. */
#include "tests/bench/hollow/runtime.h"

#include "lib/base/assert.h"
#include "lib/base/mem.h"

struct answer { /* one of the three functions is set */
    struct loop_task task;
    struct hollow_runtime *runtime;
    runtime_done_fn *done;
    runtime_image_fn *image;
    runtime_streams_fn *streams;
    void *ctx;
    char *killed; /* a container that ends after it */
};

static void end_container(struct hollow_runtime *r, const char *id)
{
    int64_t now_ns = loop_realtime_ns(r->loop);
    struct runtime_exit how = {.started_ns = now_ns, .finished_ns = now_ns};
    char *uid = map_remove(&r->containers, str_of(id));
    if (uid)
        r->events->container_exited(r->ctx, uid, id, &how);
    mem_free(uid);
}

static void answer(void *ctx)
{
    static const struct runtime_result fine = {0, ""}, none = {-E_NOT_FOUND, "no such file"};
    static const char *const names[] = {NULL};
    const struct runtime_image image = {
        .id = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef",
        .repo_digest = "",
        .names = names,
        .config_json = STR("{\"config\":{\"Cmd\":[\"/pause\"]}}")};
    struct answer *a = ctx;
    if (a->done)
        a->done(a->ctx, &fine);
    else if (a->image)
        a->image(a->ctx, &fine, &image);
    else
        a->streams(a->ctx, &none, NULL);
    if (a->killed)
        end_container(a->runtime, a->killed);
    mem_free(a->killed);
    mem_free(a);
}

static struct answer *later(struct hollow_runtime *r, void *ctx)
{
    struct answer *a = mem_zalloc(sizeof *a);
    ASSERT(a);
    a->runtime = r;
    a->ctx = ctx;
    loop_task_init(&a->task, answer, a);
    loop_defer(r->loop, &a->task);
    return a;
}

static void set_events(void *self, const struct runtime_events *events, void *ctx)
{
    struct hollow_runtime *r = self;
    r->events = events;
    r->ctx = ctx;
}

static void state(void *self, const struct runtime_state_fns *fns, runtime_done_fn *done, void *ctx)
{
    (void)fns;
    later(self, ctx)->done = done;
}

static void pod_create(void *self, const struct runtime_pod *pod, runtime_done_fn *done, void *ctx)
{
    (void)pod;
    later(self, ctx)->done = done;
}

static void by_id(void *self, const char *id, runtime_done_fn *done, void *ctx)
{
    (void)id;
    later(self, ctx)->done = done;
}

static void pod_file(void *self, const char *uid, const char *name, struct str content,
                     runtime_done_fn *done, void *ctx)
{
    (void)uid, (void)name, (void)content;
    later(self, ctx)->done = done;
}

static void container_update(void *self, const char *id, struct str resources,
                             runtime_done_fn *done, void *ctx)
{
    (void)resources;
    by_id(self, id, done, ctx);
}

static void volume_set(void *self, const struct runtime_volume *volume, runtime_done_fn *done,
                       void *ctx)
{
    (void)volume;
    later(self, ctx)->done = done;
}

static void network_setup(void *self, const struct runtime_network *network, runtime_done_fn *done,
                          void *ctx)
{
    (void)network;
    later(self, ctx)->done = done;
}

static void routes_apply(void *self, const struct runtime_routes *routes, runtime_done_fn *done,
                         void *ctx)
{
    (void)routes;
    later(self, ctx)->done = done;
}

static void policy_apply(void *self, const struct policy_table *table,
                         runtime_rejected_fn *rejected, runtime_done_fn *done, void *ctx)
{
    (void)table, (void)rejected;
    later(self, ctx)->done = done;
}

static void image_list(void *self, runtime_image_fn *each, runtime_done_fn *done, void *ctx)
{
    (void)each;
    later(self, ctx)->done = done;
}

static void container_create(void *self, const struct runtime_container *c, runtime_done_fn *done,
                             void *ctx)
{
    struct hollow_runtime *r = self;
    int rc = map_set(&r->containers, str_of(c->id), mem_strdup(c->pod_uid), NULL);
    ASSERT(rc == 0);
    later(r, ctx)->done = done;
}

static void container_kill(void *self, const char *id, int signal, uint8_t stop_reason,
                           runtime_done_fn *done, void *ctx)
{
    struct answer *a = later(self, ctx);
    (void)stop_reason;
    a->done = done;
    a->killed = signal ? mem_strdup(id) : NULL;
}

static void image_get(void *self, const char *image, runtime_image_fn *done, void *ctx)
{
    (void)image;
    later(self, ctx)->image = done;
}

static void no_file(void *self, const char *name, runtime_streams_fn *done, void *ctx)
{
    (void)name;
    later(self, ctx)->streams = done;
}

void hollow_runtime_init(struct hollow_runtime *r, struct loop *loop)
{
    static const struct runtime_ops ops = {
        .listen = set_events,
        .state = state,
        .pod_create = pod_create,
        .pod_stop = by_id,
        .pod_remove = by_id,
        .pod_file = pod_file,
        .container_create = container_create,
        .container_start = by_id,
        .container_kill = container_kill,
        .container_remove = by_id,
        .container_update = container_update,
        .log_open = no_file,
        .termination_open = no_file,
        .volume_set = volume_set,
        .image_get = image_get,
        .image_list = image_list,
        .network_setup = network_setup,
        .routes_apply = routes_apply,
        .policy_apply = policy_apply,
    };
    *r = (struct hollow_runtime){.port = {&ops, r}, .loop = loop};
}
