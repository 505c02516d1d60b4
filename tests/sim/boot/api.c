/* An API server with one Node and its NodeMachine, and the controllers that respond to them. */
#include "client/client.h"
#include "client/trial.h"
#include "tests/sim/boot/process.h"

enum { LATENCY_MS = 10, TEXT_BYTES = 2048 };

struct client_call {
    struct list link;
    struct loop_timer timer;
    struct client_handlers handlers;
    void *ctx;
    const char *path;
    struct str body, *object;
    struct str sent; /* of a watch: the object as its client knows it */
    bool watching;
};

static struct {
    struct client client;
    struct process *process;
    struct list watches;
    struct arena arena; /* never cleared while the node is connected */
    const char *parsed_text;
    const struct json *parsed;
} api;

static struct json *parse(struct str text)
{
    struct json *root = NULL;
    if (text.n)
        MUST(json_parse(&api.arena, text, NULL, &root, NULL));
    return root;
}

static struct json *parse_format(const char *fmt, va_list ap)
{
    char text[TEXT_BYTES];
    STR_MUST_FIT(str_vformat(text, sizeof text, fmt, ap));
    for (char *quote = text; (quote = strchr(quote, '\''));)
        *quote = '"';
    return parse(arena_str(&api.arena, str_of(text)));
}

static PRINTF_LIKE(1, 2) struct json *tree(const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    struct json *root = parse_format(fmt, ap);
    va_end(ap);
    return root;
}

/* A NULL root deletes the object. */
static void store(struct str *object, struct json *root)
{
    CLEANUP_BUF struct buf text;
    struct client_call *watch;
    buf_init(&text, SCRATCH_BYTES);
    world.revision++;
    if (root) {
        json_set_cstr(&api.arena, json_get(root, "metadata"), "resourceVersion",
                      arena_printf(&api.arena, "%d", world.revision));
        json_write(&text, root);
    }
    *object = world_copy(buf_str(&text));
    trace("API: %s", root ? object->p : "deleted");
    LIST_EACH (watch, &api.watches, link) {
        loop_timer_set(api.client.loop, &watch->timer, LATENCY_MS);
        api.process->wake_ms = now_ms();
    }
}

void api_register_node(bool ready)
{
    REQUIRE(!world.may_erase, "a node that was removed for a reset registers again");
    store(&world.node,
          tree("{'metadata':{'name':'node1','uid':'uid-%d'},'status':{'nodeInfo':{'bootID':'%s'},"
               "'conditions':[{'type':'Ready','status':'%s'}]}}",
               world.clusters, machine.boot_id, ready ? "True" : "False"));
}

void api_set_spec(const char *fmt, ...)
{
    struct json *root = parse(world.node_machine);
    va_list ap;
    va_start(ap, fmt);
    json_set(&api.arena, root, "spec", parse_format(fmt, ap));
    va_end(ap);
    store(&world.node_machine, root);
}

const char *api_status(const char *part, const char *member)
{
    int64_t request;
    if (api.parsed_text != world.node_machine.p)
        api.parsed = parse(world.node_machine);
    api.parsed_text = world.node_machine.p;
    const struct json *status = json_get(json_get(api.parsed, "status"), part);
    return str_to_i64(json_path_str(status, "request"), &request) == 0 && request == world.requests
               ? json_path_cstr(status, member)
               : "";
}

static void annotate(const char *key, const struct json *value)
{
    CLEANUP_BUF struct buf text;
    struct json *root = parse(world.node_machine);
    buf_init(&text, TEXT_BYTES);
    json_write(&text, value);
    json_set_str(&api.arena, json_object_at(&api.arena, json_get(root, "metadata"), "annotations"),
                 key, buf_str(&text));
    store(&world.node_machine, root);
}

void api_store_baseline(void)
{
    annotate(
        TRIAL_BASELINE,
        tree("{'subject':'release','request':'%d','workloads':[{'name':'web'}]}", world.requests));
}

static void renew_verdict(void)
{
    if (str_starts(str_of(api_status("release", "message")), STR(TRIAL_AWAITS_WORKLOADS)))
        annotate(TRIAL_VERDICT,
                 tree("{'request':'%d','sequence':%d,'failure':'%s'}", world.requests,
                      world.revision, has_defect(DEFECT_WORKLOAD) ? "web is not ready" : ""));
}

static void remove_leaving_node(void)
{
    if (cstr_eq(api_status("power", "phase"), "Leaving")) {
        world.may_erase = true;
        store(&world.node, NULL);
    }
}

/* The fault comes after the write, so that the agent cannot know the outcome. */
static int write_machine(const struct client_call *call, struct buf *out)
{
    struct json *stored = parse(world.node_machine), *sent = parse(call->body);
    if (!str_eq(json_path_str(stored, "metadata.resourceVersion"),
                json_path_str(sent, "metadata.resourceVersion")))
        return 409;
    if (stored)
        json_set(&api.arena, stored, "status", json_clone(&api.arena, json_get(sent, "status")));
    store(&world.node_machine, stored ? stored : sent);
    buf_append_str(out, world.node_machine);
    check_status();
    remove_leaving_node();
    return fault_point(POINT_CALL, "write", "the NodeMachine") ? 500 : 200;
}

static const char *kernel_member(void)
{
    const char *argument = scenario->argument, *quote = argument && argument[0] ? "'" : "";
    return argument ? arena_printf(&api.arena, ",'kernel':{'arguments':[%s%s%s]}", quote, argument,
                                   quote)
                    : "";
}

static int serve(const struct client_call *call, struct buf *out)
{
    if (!machine.serving)
        return 503;
    if (call->body.n)
        return write_machine(call, out);
    if (call->object == &world.node_machine)
        renew_verdict();
    if (strchr(call->path, '?'))
        buf_printf(out, "{\"metadata\":{\"resourceVersion\":\"%d\"},\"items\":[" STR_FMT "]}",
                   world.revision, STR_ARG(*call->object));
    else if (strstr(call->path, "/layers"))
        json_write(out, tree("{'revision':'changed','layers':[{'name':'all','uid':'1','generation':"
                             "1,'config':{'pods':{'max_pods':%d}%s}}]}",
                             scenario->max_pods, kernel_member()));
    else
        buf_append_str(out, *call->object);
    return buf_len(out) ? 200 : 404;
}

static void send_event(void *ctx)
{
    CLEANUP_BUF struct buf event;
    struct client_call *call = ctx;
    const struct str now = *call->object, shown = now.n ? now : call->sent;
    buf_init(&event, SCRATCH_BYTES);
    if (!call->watching)
        call->handlers.head(call->ctx, 200);
    call->watching = true;
    if (now.p == call->sent.p || !shown.n)
        return;
    buf_printf(&event, "{\"type\":\"%s\",\"object\":" STR_FMT "}\n", now.n ? "MODIFIED" : "DELETED",
               STR_ARG(shown));
    call->sent = now;
    call->handlers.data(call->ctx, buf_str(&event));
}

static void respond(void *ctx)
{
    CLEANUP_BUF struct buf body;
    const struct client_call *call = ctx;
    buf_init(&body, SCRATCH_BYTES);
    const int status = serve(call, &body);
    call->handlers.head(call->ctx, status);
    if (status == 200)
        call->handlers.data(call->ctx, buf_str(&body));
    call->handlers.end(call->ctx, 0, "");
}

static int send_request(void *self, const struct client_request *r, const struct client_handlers *h,
                        void *ctx, struct client_call **ret_call)
{
    struct client_call *call = *ret_call = mem_alloc(sizeof *call);
    const bool watch = strstr(r->path, "watch=1"), of_machine = strstr(r->path, "/nodemachines");
    (void)self;
    REQUIRE(of_machine || strstr(r->path, "/nodes"), "the API has no model for %s", r->path);
    *call = (struct client_call){.handlers = *h,
                                 .ctx = ctx,
                                 .path = mem_strdup(r->path),
                                 .body = arena_str(&api.arena, r->body),
                                 .object = of_machine ? &world.node_machine : &world.node};
    list_init(&call->link);
    if (watch)
        list_push_back(&api.watches, &call->link);
    loop_timer_init(&call->timer, watch ? send_event : respond, call);
    loop_timer_set(api.client.loop, &call->timer, LATENCY_MS);
    return 0;
}

static void cancel(void *self, struct client_call *call)
{
    (void)self;
    list_remove(&call->link);
    loop_timer_cancel(api.client.loop, &call->timer);
}

struct client *api_connect(struct loop *loop)
{
    static const struct client_transport_ops ops = {.send = send_request, .cancel = cancel};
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
