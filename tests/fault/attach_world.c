/* See attach_world.h. */
#include "attach_world.h"

#include <stdlib.h>

#include "tests/unit/controlplane/store/sim_node.c"

struct world world;

/* ---- the transport ---- */

struct call {
    struct list link;
    struct client *inner;
    struct client_call *inner_call;
    struct client_request request;
    struct client_handlers handlers;
    void *ctx;
    int64_t send_at, deliver_at; /* ticks */
    bool is_write, sent, ended, abandoned, times_out, head_delivered;
    int status, rc;
    struct buf data;
};

static bool fault(unsigned per)
{
    return prng_below(&world.prng, per) < world.fault_percent;
}

static int64_t later(void)
{
    return world.ticks + 1 + (int64_t)prng_below(&world.prng, 200);
}

static int send_call(void *self, const struct client_request *r, const struct client_handlers *h,
                     void *ctx, struct client_call **ret_call)
{
    struct call *c = calloc(1, sizeof *c);
    *c = (struct call){.inner = self, .request = *r, .handlers = *h, .ctx = ctx};
    c->request.path = strdup(r->path);
    c->request.body.p = memcpy(calloc(1, r->body.n + 1), r->body.n ? r->body.p : "", r->body.n);
    c->is_write = !cstr_eq(r->method, "GET");
    c->send_at = fault(100) ? later() : 0;
    c->times_out = c->is_write && fault(c->send_at ? 25 : 100);
    buf_init(&c->data, 64 << 20);
    world.writes += c->is_write;
    world.watches += strstr(r->path, "watch=1") != NULL;
    list_push_back(&world.calls, &c->link);
    *ret_call = (struct client_call *)c;
    return 0;
}

static void cancel_call(void *self, struct client_call *call)
{
    (void)self;
    ((struct call *)call)->abandoned = true;
}

static void on_head(void *call, int status)
{
    struct call *c = call;
    bool refused = status == 409 && strstr(c->request.path, ATTACHMENTS);
    c->status = status;
    world.late_writes += c->is_write && c->abandoned && status < 300;
    world.refused_deletes += refused && cstr_eq(c->request.method, "DELETE");
}

static void on_data(void *call, struct str bytes)
{
    struct call *c = call;
    buf_append_str(&c->data, bytes);
    world.refused_creates += c->status == 409 && str_find(bytes, STR("exclusively attached")) >= 0;
}

static void on_end(void *call, int rc, const char *message)
{
    struct call *c = call;
    (void)message;
    c->ended = true;
    c->rc = rc;
}

static void call_free(struct call *c)
{
    if (c->sent && !c->ended)
        c->inner->ops->cancel(c->inner->self, c->inner_call);
    list_remove(&c->link);
    buf_done(&c->data);
    free((char *)c->request.path);
    free((char *)c->request.body.p);
    free(c);
}

static void deliver(struct call *c)
{
    if (c->times_out) {
        c->abandoned = true;
        c->handlers.end(c->ctx, -E_TIMEOUT, "timed out");
        return;
    }
    if (!c->is_write && buf_len(&c->data) && world.ticks > c->deliver_at && fault(300))
        c->deliver_at = later();
    if (!c->status || world.ticks < c->deliver_at)
        return;
    if (!c->head_delivered && c->handlers.head)
        c->handlers.head(c->ctx, c->status);
    c->head_delivered = true;
    if (buf_len(&c->data))
        c->handlers.data(c->ctx, buf_str(&c->data));
    buf_clear(&c->data);
    if (c->ended && !c->abandoned) {
        c->abandoned = true;
        c->handlers.end(c->ctx, c->rc, "");
    }
}

static void pump(void)
{
    static const struct client_handlers handlers = {on_head, on_data, on_end, NULL};
    struct call *c, *next;
    LIST_EACH_SAFE (c, next, &world.calls, link) {
        if (!c->sent && world.ticks >= c->send_at) {
            assert_int_equal(
                c->inner->ops->send(c->inner->self, &c->request, &handlers, c, &c->inner_call), 0);
            c->sent = true;
        }
        if (!c->abandoned)
            deliver(c);
        if (c->abandoned && (c->ended || !c->is_write))
            call_free(c);
    }
}

/* ---- the world ---- */

static int writer_client(void *ctx, const char *account, struct client *ret_client)
{
    (void)ctx, (void)account;
    *ret_client = world.client[1];
    return 0;
}

void leader_stop(size_t slot)
{
    struct leader *l = &world.leaders[slot];
    if (!l->caches)
        return;
    struct ctl_unit *u = LIST_FIRST(&l->ctl.units, struct ctl_unit, link);
    for (size_t i = 0; i < u->listener_count; i++)
        cache_unlisten(u->listeners[i]);
    controller_free(u->controller);
    u->done(u);
    mem_free(u);
    cache_set_free(l->caches);
    l->caches = NULL;
}

void leader_start(size_t slot)
{
    struct leader *l = &world.leaders[slot];
    leader_stop(slot);
    assert_int_equal(cache_set_new(&world.client[0], &l->caches), 0);
    l->ctl = (struct ctl){.client = &world.client[0],
                          .client_as = writer_client,
                          .account = "attachdetach-controller",
                          .caches = l->caches};
    list_init(&l->ctl.units);
    assert_int_equal(attach_detach_start(&l->ctl), 0);
}

void world_begin(uint64_t seed)
{
    static const struct client_transport_ops transport = {.send = send_call, .cancel = cancel_call};
    static const char *const no_groups[] = {NULL};
    void *fixture;
    sim_clock = (struct sim_clock){.manual = true};
    fixture_setup_boot(&fixture);
    world = (struct world){.api = fixture};
    prng_init(&world.prng, seed);
    list_init(&world.calls);
    struct api *api = world.api->api;
    assert_int_equal(
        api_local_client(api, "system:kube-controller-manager", no_groups, &world.inner[0]), 0);
    assert_int_equal(api_account_client(api, "attachdetach-controller", &world.inner[1]), 0);
    for (size_t i = 0; i < 2; i++)
        world.client[i] = (struct client){&transport, &world.inner[i], world.inner[i].loop};
    leader_start(0);
}

void world_end(void)
{
    void *fixture = world.api;
    for (size_t i = 0; i < LEADERS; i++)
        leader_stop(i);
    while (!list_empty(&world.calls))
        call_free(LIST_FIRST(&world.calls, struct call, link));
    for (size_t i = 0; i < 2; i++)
        world.inner[i].ops->close(world.inner[i].self);
    fixture_turn(world.api, 20);
    fixture_teardown(&fixture);
}

void world_tick(int64_t ms)
{
    arena_clear(&world.api->arena);
    sim_clock.passed_ns += ms * 1000000LL;
    world.ticks++;
    fixture_turn(world.api, 2);
    pump();
    fixture_turn(world.api, 2);
}

void world_settle(int64_t ms)
{
    world_tick(ms);
    for (int i = 0; i < 60; i++)
        world_tick(5);
}

/* ---- objects ---- */

const char *text(const char *format, ...)
{
    char line[2048];
    va_list args;
    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);
    return arena_strdup(&world.api->arena, line);
}

struct answer *request(const char *method, const char *path, const char *body)
{
    char *json = body ? arena_strdup(&world.api->arena, body) : NULL;
    for (char *c = json; c && *c; c++)
        *c = *c == '\'' ? '"' : *c;
    return ask_with(world.api, NULL, method, path,
                    cstr_eq(method, "PATCH") ? "application/merge-patch+json" : NULL, NULL, json);
}

const struct json *get(const char *path)
{
    struct answer *a = request("GET", path, NULL);
    if (a->status != 404)
        expect(a, 200);
    return a->status == 200 ? a->json : NULL;
}

const char *volume_name(const char *handle)
{
    return attachment_volume_name(&world.api->arena, STR(DRIVER), str_of(handle));
}

const char *attachment_path(const char *node, const char *handle)
{
    return text(ATTACHMENTS "/%s",
                attachment_name(&world.api->arena, STR(DRIVER), str_of(handle), str_of(node)));
}

void node_create(const char *node)
{
    expect(request("POST", "/api/v1/nodes",
                   text("{'metadata':{'name':'%s','annotations':{'" ATTACHMENT_MANAGED_NODE
                        "':'true'}}}",
                        node)),
           201);
    node_set_ready(node, true);
}

void node_set_ready(const char *node, bool ready)
{
    expect(request("PATCH", text("/api/v1/nodes/%s/status", node),
                   text("{'status':{'conditions':[{'type':'Ready','status':'%s'}]}}",
                        ready ? "True" : "Unknown")),
           200);
}

void node_set_out_of_service(const char *node, bool tainted)
{
    expect(request("PATCH", text("/api/v1/nodes/%s", node),
                   tainted ? "{'spec':{'taints':[{'key':'" ATTACHMENT_OUT_OF_SERVICE
                             "','effect':'NoExecute'}]}}"
                           : "{'spec':{'taints':null}}"),
           200);
}

void node_set_in_use(const char *node, const char *handle, bool in_use)
{
    const char *path = text("/api/v1/nodes/%s/status", node), *name = volume_name(handle);
    const char *list = in_use ? text("'%s'", name) : "";
    for (const struct json *e = json_first(json_path(get(path), "status.volumesInUse")); e;
         e = e->next)
        if (!str_is(json_str(e), name))
            list = text("%s%s'%s'", list, list[0] ? "," : "", json_cstr(e));
    expect(request("PATCH", path, text("{'status':{'volumesInUse':[%s]}}", list)), 200);
}

bool node_lists(const char *node, const char *handle)
{
    return attachment_node_lists(get(text("/api/v1/nodes/%s", node)), str_of(volume_name(handle)));
}

void volume_create(const char *name, const char *handle, const char *access_mode)
{
    static const char claims[] = "/api/v1/namespaces/default/persistentvolumeclaims";
    struct answer *a = request("POST", claims,
                               text("{'metadata':{'name':'%s'},'spec':{'volumeName':'%s','accessMod"
                                    "es':['%s'],'resources':{'requests':{'storage':'1Gi'}}}}",
                                    name, name, access_mode));
    expect(a, 201);
    expect(request("POST", "/api/v1/persistentvolumes",
                   text("{'metadata':{'name':'%s'},'spec':{'accessModes':['%s'],'capacity':{'storag"
                        "e':'1Gi'},'csi':{'driver':'" DRIVER "','volumeHandle':'%s'},'claimRef':{'n"
                        "amespace':'default','name':'%s','uid':'%s'}}}",
                        name, access_mode, handle, name, at(a, "metadata.uid"))),
           201);
    expect(request("PATCH", text("%s/%s/status", claims, name), "{'status':{'phase':'Bound'}}"),
           200);
}

void pod_create(const char *name, const char *node, const char *claim)
{
    expect(request("POST", PODS,
                   text("{'metadata':{'name':'%s'},'spec':{'nodeName':'%s','automountServiceAccount"
                        "Token':false,'containers':[{'name':'c','image':'i'}],'volumes':[{'name':'v"
                        "','persistentVolumeClaim':{'claimName':'%s'}}]}}",
                        name, node, claim)),
           201);
}

void pod_delete(const char *name)
{
    expect(request("DELETE", text(PODS "/%s?gracePeriodSeconds=0", name), NULL), 200);
}
