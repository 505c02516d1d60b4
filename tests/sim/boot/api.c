/* An API server without validation or admission. Its store is the list of all changes. */
#include "tests/sim/boot/api.h"

#include <stdlib.h>

#include "kube/schema/schema.h"
#include "lib/codec/patch.h"
#include "tests/sim/boot/process.h"

enum { LATENCY_MS = 10, SEGMENTS_MAX = 8 };

struct client_call {
    struct list link; /* of a watch */
    struct loop_timer timer;
    struct client_handlers handlers;
    void *ctx;
    const char *method, *resource, *name, *subresource; /* "": none */
    struct str body;
    int revision; /* of a watch: its client knows all up to this one */
    bool is_watching, is_strategic;
    struct arena arena;
};

static struct {
    struct client client;
    struct process *process;
    struct list watches;
    struct arena arena;
} api;

/* ---- the store ---- */

struct arena *api_arena(void)
{
    return &api.arena;
}

struct json *api_parse(struct str text)
{
    struct json *root = NULL;
    if (text.n)
        MUST(json_parse(&api.arena, text, &json_options_trusted, &root, NULL));
    return root;
}

static struct api_change *find(const char *resource, const char *name)
{
    struct api_change *c = world.last_change;
    while (c &&
           (c->is_outdated || !cstr_eq(c->resource, resource) || (name && !cstr_eq(c->name, name))))
        c = c->previous;
    return c;
}

struct str api_text(const char *resource, const char *name)
{
    const struct api_change *c = find(resource, name);
    return c && !c->is_deletion ? c->object : STR("");
}

struct json *api_get(const char *resource, const char *name)
{
    return api_parse(api_text(resource, name));
}

static void record(const char *resource, struct json *object, bool is_deletion)
{
    CLEANUP_BUF struct buf text;
    struct json *metadata = json_get(object, "metadata");
    const char *name = json_path_cstr(metadata, "name");
    struct api_change *old = find(resource, name), *c = world_alloc(sizeof *c);
    struct client_call *watch;
    json_set_cstr(&api.arena, metadata, "resourceVersion",
                  arena_printf(&api.arena, "%d", ++world.revision));
    if (!json_get(metadata, "uid"))
        json_set_cstr(&api.arena, metadata, "uid",
                      arena_printf(&api.arena, "uid-%d", world.revision));
    buf_init(&text, SCRATCH_BYTES);
    json_write(&text, object);
    *c = (struct api_change){.previous = world.last_change,
                             .resource = world_copy(str_of(resource)).p,
                             .name = world_copy(str_of(name)).p,
                             .object = world_copy(buf_str(&text)),
                             .revision = world.revision,
                             .is_deletion = is_deletion};
    world.last_change = c;
    if (old)
        old->is_outdated = true;
    trace("API: %s %s: %s", resource, name, is_deletion ? "deleted" : c->object.p);
    LIST_EACH (watch, &api.watches, link)
        if (cstr_eq(watch->resource, resource)) {
            loop_timer_set(api.client.loop, &watch->timer, LATENCY_MS);
            api.process->wake_ms = now_ms();
        }
}

void api_put(const char *resource, struct json *object)
{
    record(resource, object, false);
}

void api_delete(const char *resource, const char *name)
{
    record(resource, api_get(resource, name), true);
}

/* ---- requests ---- */

static int list(const char *resource, struct buf *out)
{
    const char *separator = "";
    buf_printf(out, "{\"metadata\":{\"resourceVersion\":\"%d\"},\"items\":[", world.revision);
    for (const struct api_change *c = world.last_change; c; c = c->previous)
        if (!c->is_outdated && !c->is_deletion && cstr_eq(c->resource, resource)) {
            buf_puts(out, separator);
            buf_append_str(out, c->object);
            separator = ",";
        }
    buf_puts(out, "]}");
    return 200;
}

static int get(const struct client_call *call, struct buf *out)
{
    if (!call->name[0])
        return list(call->resource, out);
    if (cstr_eq(call->resource, "nodemachines"))
        controllers_renew_verdict();
    if (cstr_eq(call->subresource, "layers"))
        json_write(out, controllers_layers());
    else
        buf_append_str(out, api_text(call->resource, call->name));
    return buf_len(out) ? 200 : 404;
}

static struct json *patched(const struct client_call *call, struct json *object, struct json *patch)
{
    const struct str type = cstr_eq(call->resource, "pods") ? STR("io.k8s.api.core.v1.Pod")
                                                            : STR("io.k8s.api.core.v1.Node");
    if (call->is_strategic)
        MUST(schema_strategic_merge(&api.arena, schema_type_find(type), object, patch, &object,
                                    NULL));
    else
        MUST(patch_merge(&api.arena, object, patch, &object));
    return object;
}

static bool contradicts(const struct json *sent, const struct json *stored, const char *path)
{
    return json_path(sent, path) && !json_equal(json_path(sent, path), json_path(stored, path));
}

static int change(const struct client_call *call, struct buf *out)
{
    struct json *sent = api_parse(call->body);
    const bool creates = cstr_eq(call->method, "POST");
    const char *name = creates ? json_path_cstr(sent, "metadata.name") : call->name;
    struct json *stored = api_get(call->resource, name);
    if (creates ? stored != NULL : !stored)
        return creates ? 409 : 404;
    if (stored && (contradicts(sent, stored, "metadata.resourceVersion") ||
                   contradicts(sent, stored, "metadata.uid")))
        return 409;
    if (cstr_eq(call->method, "PUT")) /* of a status */
        json_set(&api.arena, stored, "status", json_clone(&api.arena, json_get(sent, "status")));
    else if (cstr_eq(call->method, "PATCH"))
        stored = patched(call, stored, sent);
    else if (creates)
        stored = sent;
    record(call->resource, stored, cstr_eq(call->method, "DELETE"));
    buf_append_str(out, world.last_change->object);
    controllers_respond(call->resource, stored);
    /* The fault comes after the write, so that the node cannot know the outcome. */
    const bool is_point =
        cstr_eq(call->resource, "nodemachines") || (creates && cstr_eq(call->resource, "nodes"));
    return is_point && fault_point(POINT_CALL, "write", call->resource) ? 500 : 200;
}

static int serve(const struct client_call *call, struct buf *out)
{
    if (!machine.serving)
        return 503;
    if (cstr_eq(call->method, "GET"))
        return get(call, out);
    if (!cstr_eq(call->resource, "events") && !cstr_eq(call->resource, "leases"))
        return change(call, out);
    buf_append_str(out, call->body); /* nothing reads them */
    return 200;
}

static void cancel(void *self, struct client_call *call)
{
    (void)self;
    list_remove(&call->link);
    loop_timer_cancel(api.client.loop, &call->timer);
    arena_done(&call->arena);
    mem_free(call);
}

static void respond(void *ctx)
{
    CLEANUP_BUF struct buf body;
    struct client_call *call = ctx;
    buf_init(&body, SCRATCH_BYTES);
    arena_clear(&api.arena);
    const int status = serve(call, &body);
    call->handlers.head(call->ctx, status);
    if (status == 200)
        call->handlers.data(call->ctx, buf_str(&body));
    call->handlers.end(call->ctx, 0, "");
    cancel(NULL, call);
}

static void write_events(const struct client_call *call, const struct api_change *c,
                         struct buf *out)
{
    if (!c || c->revision <= call->revision)
        return;
    write_events(call, c->previous, out);
    if (cstr_eq(c->resource, call->resource))
        buf_printf(out, "{\"type\":\"%s\",\"object\":" STR_FMT "}\n",
                   c->is_deletion ? "DELETED" : "MODIFIED", STR_ARG(c->object));
}

static void send_events(void *ctx)
{
    CLEANUP_BUF struct buf events;
    struct client_call *call = ctx;
    buf_init(&events, SCRATCH_BYTES);
    if (!call->is_watching)
        call->handlers.head(call->ctx, 200);
    call->is_watching = true;
    write_events(call, world.last_change, &events);
    call->revision = world.revision;
    if (buf_len(&events))
        call->handlers.data(call->ctx, buf_str(&events));
}

static void parse_path(struct client_call *call, const char *path)
{
    const char *segments[SEGMENTS_MAX + 2];
    struct str rest = str_make(path + 1, strcspn(path + 1, "?")), segment;
    for (size_t i = 0; i < sizeof segments / sizeof *segments; i++)
        segments[i] = str_split(&rest, '/', &segment) ? arena_str(&call->arena, segment).p : "";
    const char **at = segments + (cstr_eq(segments[0], "api") ? 2 : 3);
    if (cstr_eq(at[0], "namespaces") && at[2][0])
        at += 2;
    call->resource = at[0];
    call->name = at[1];
    call->subresource = at[2];
    const char *revision = strstr(path, "resourceVersion=");
    call->revision = revision ? atoi(strchr(revision, '=') + 1) : 0;
}

static int send_request(void *self, const struct client_request *r, const struct client_handlers *h,
                        void *ctx, struct client_call **ret_call)
{
    struct client_call *call = *ret_call = mem_alloc(sizeof *call);
    const bool is_watch = strstr(r->path, "watch=1");
    (void)self;
    *call = (struct client_call){.handlers = *h,
                                 .ctx = ctx,
                                 .method = r->method,
                                 .is_strategic =
                                     r->content_type && strstr(r->content_type, "strategic")};
    arena_init(&call->arena, SCRATCH_BYTES);
    call->body = arena_str(&call->arena, r->body);
    parse_path(call, r->path);
    list_init(&call->link);
    if (is_watch)
        list_push_back(&api.watches, &call->link);
    loop_timer_init(&call->timer, is_watch ? send_events : respond, call);
    loop_timer_set(api.client.loop, &call->timer, LATENCY_MS);
    return 0;
}

static void close_client(void *self)
{
    (void)self;
}

struct client *api_connect(struct loop *loop)
{
    static const struct client_transport_ops ops = {send_request, cancel, close_client};
    api.client = (struct client){.ops = &ops, .loop = loop};
    api.process = current;
    return &api.client;
}

void api_disconnect(void)
{
    memset(&api, 0, sizeof api);
    list_init(&api.watches);
    arena_init(&api.arena, (size_t)64 * MIB);
}
