/* See tunnel_offer.h. */
#include "node/kubelet/network/tunnel_offer.h"

#include "kube/client/node_writer.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/codec/time.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/network.h"
#include "node/kubelet/status/register.h"

#define SELECTION "machine.keelson.dev/tunnel"
#define OPEN      "machine.keelson.dev/tunnels-open"
#define KEY       "machine.keelson.dev/wireguard-key"
#define KEY_MADE  "machine.keelson.dev/wireguard-key-made"
enum { RETRY_MS = 5000, LINGER_MS = 5000, KEY_LIFE_S = 24 * 3600 };

struct tunnel_manager {
    struct node *node;
    struct cache_listener *listener;
    struct loop_timer timer, linger;
    enum tunnel_kind configured;
    bool encrypt;
    uint16_t udp_port;
    bool running, busy;
    struct node_writer writer;
    unsigned asked, opened; /* kinds, of this runtime */
    unsigned preferred;     /* by others */
    unsigned idle;          /* open for nobody, since `linger` was set */
    struct tunnel_key key;  /* as the runtime has told it */
    bool turned;            /* and the API does not know yet */
    char *failure;
};

static struct str note(const struct json *node, const char *name)
{
    return json_str(json_get(json_path(node, "metadata.annotations"), name));
}

static struct tunnel_key key_of(struct str text)
{
    struct tunnel_key key = {0};
    uint8_t bytes[TUNNEL_KEY_TEXT];
    size_t n;
    if (text.n == TUNNEL_KEY_TEXT - 1 && base64_decode(bytes, &n, text) == 0 && n == sizeof key)
        memcpy(key.bytes, bytes, n);
    return key;
}

struct offer offer_read(const struct json *node)
{
    struct offer o = {.key = key_of(note(node, KEY))};
    struct str rest = note(node, OPEN), name;
    while (str_split(&rest, ',', &name)) {
        const enum tunnel_kind kind = tunnel_named(name);
        if (kind == TUNNEL_KINDS || (kind == TUNNEL_WIREGUARD && !tunnel_key_given(&o.key)))
            continue;
        o.kind = o.open ? o.kind : kind;
        o.open |= 1u << kind;
    }
    o.open |= 1u << o.kind;
    return o;
}

bool offer_same(const struct offer *a, const struct offer *b)
{
    return a->kind == b->kind && a->open == b->open && tunnel_key_same(&a->key, &b->key);
}

enum tunnel_kind offer_choose(const struct offer *from, const struct offer *to)
{
    return to->open >> from->kind & 1   ? from->kind
           : from->open >> to->kind & 1 ? to->kind
                                        : TUNNEL_AUTO;
}

void tunnel_manager_describe(const struct tunnel_manager *o, const struct offer *offered,
                             struct runtime_routes *routes)
{
    const struct node *n = o->node;
    routes->self = (struct tunnel_end){.key = offered->key};
    memcpy(routes->self.pods, network_range(n->network), sizeof routes->self.pods);
    for (size_t i = n->o.addr_count; i-- > 0;)
        routes->self.address[n->o.addrs[i].family == 6] = n->o.addrs[i];
    routes->cluster[0] = n->o.pod_range;
    routes->cluster[1] = n->o.pod_range6;
    routes->open = offered->open | o->opened | o->asked;
    routes->guarded = (routes->open & ~(1u << TUNNEL_AUTO)) | o->encrypt << TUNNEL_WIREGUARD;
    routes->encrypt = o->encrypt;
    routes->udp_port = o->udp_port;
}

static void later(struct tunnel_manager *o, int64_t ms)
{
    loop_timer_set(o->node->loop, &o->timer, ms);
}

static void report(struct tunnel_manager *o, const char *failure)
{
    if (cstr_eq(o->failure, failure))
        return;
    if (failure)
        log_err("%s", failure);
    node_text_set(&o->failure, failure);
    registration_refresh(o->node->registration);
}

/* ---- the runtime ---- */

static void set_opened(struct tunnel_manager *o, unsigned kinds)
{
    const struct node_options *options = &o->node->o;
    if ((o->opened ^ kinds) >> TUNNEL_UDP & 1 && options->relay_wanted)
        options->relay_wanted(options->ctx, kinds >> TUNNEL_UDP & 1);
    o->opened = kinds;
}

static void opened(void *ctx, const struct runtime_result *r)
{
    struct tunnel_manager *o = ctx;
    if (r->rc == 0) {
        set_opened(o, o->asked);
        o->key = key_of(str_of(r->message));
    }
    o->busy = false;
    o->asked = 0;
    o->turned &= r->rc == 0;
    report(o, r->rc < 0 ? r->message : NULL);
    later(o, r->rc < 0 ? RETRY_MS : 0);
}

static void open_kinds(struct tunnel_manager *o, const struct offer *offered, unsigned kinds,
                       bool turn)
{
    struct runtime *rt = o->node->runtime;
    struct runtime_routes routes = {
        .partial = true, .tell_key = kinds >> TUNNEL_WIREGUARD & 1, .turn_key = turn};
    o->asked = kinds;
    o->busy = true;
    o->turned |= turn;
    tunnel_manager_describe(o, offered, &routes);
    routes.open = kinds;
    rt->ops->routes_apply(rt->self, &routes, opened, o);
}

/* ---- the API ---- */

static void announced(void *ctx, const struct client_reply *r)
{
    struct tunnel_manager *o = ctx;
    o->turned &= r->rc < 0;
    /* A repeated write may change nothing, and then no event of the Node follows. */
    if (r->rc == 0 && !loop_timer_armed(&o->timer))
        later(o, RETRY_MS);
}

static void put_note(struct arena *a, struct json *notes, const char *name, const char *value)
{
    json_set(a, notes, name, value ? json_new_cstr(a, value) : json_new(a, JSON_NULL));
}

static void announce(struct tunnel_manager *o, struct arena *a, const struct json *node,
                     const struct offer *next, bool new_key)
{
    char key[TUNNEL_KEY_TEXT], now[TIME_TEXT];
    const char *open = tunnel_name(next->kind);
    const bool has_key = tunnel_key_given(&next->key);
    for (enum tunnel_kind k = 0; k < TUNNEL_KINDS && open; k++)
        if (k != next->kind && next->open >> k & 1)
            open = arena_printf(a, "%s,%s", open, tunnel_name(k));
    base64_encode(key, next->key.bytes, sizeof next->key.bytes);
    time_format(node_now_s(o->node) * 1000000, now);
    struct json *patch = json_new(a, JSON_OBJECT);
    struct json *notes = json_object_at(a, json_object_at(a, patch, "metadata"), "annotations");
    if (new_key) {
        put_note(a, notes, KEY, has_key ? key : NULL);
        put_note(a, notes, KEY_MADE, has_key ? now : NULL);
    }
    put_note(a, notes, OPEN, open ? open : "");
    node_writer_sync(&o->writer, a, node, patch, announced);
}

/* ---- deciding ---- */

/* Without a time, or with one from a wrong clock, it is due. */
static int64_t key_left_s(struct tunnel_manager *o, const struct json *node)
{
    int64_t made_us;
    if (time_parse(note(node, KEY_MADE), &made_us, NULL) < 0)
        return 0;
    const int64_t left = made_us / 1000000 + KEY_LIFE_S - node_now_s(o->node);
    return left > 2 * KEY_LIFE_S ? 0 : left;
}

static unsigned kinds_to_keep(struct tunnel_manager *o, unsigned open, enum tunnel_kind wanted)
{
    const unsigned idle = open & ~o->preferred & ~(1u << wanted);
    if (idle & ~o->idle)
        loop_timer_set(o->node->loop, &o->linger, LINGER_MS);
    o->idle = idle;
    return 1u << wanted | (o->encrypt ? 0 : loop_timer_armed(&o->linger) ? open : open & ~idle);
}

static void step(void *ctx)
{
    struct tunnel_manager *o = ctx;
    struct arena a CLEANUP_ARENA = {0};
    const struct object *self = cache_get(o->node->self, "", o->node->o.node_name);
    if (!o->running || o->busy || !self)
        return;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *node = object_json(self, &a);
    if (!node || node_writer_is_pending(&o->writer)) {
        later(o, RETRY_MS / 50);
        return;
    }
    const struct offer offered = offer_read(node);
    const struct str selection = note(node, SELECTION);
    const enum tunnel_kind wanted =
        selection.n && !o->encrypt ? tunnel_named(selection) : o->configured;
    struct offer next = {.kind = wanted == TUNNEL_KINDS ? offered.kind : wanted};
    next.open = kinds_to_keep(o, offered.open, next.kind);
    const bool keyed = next.open >> TUNNEL_WIREGUARD & 1;
    next.key = keyed ? o->key : (struct tunnel_key){0};
    const bool new_key = o->turned || !tunnel_key_same(&next.key, &offered.key);
    if (next.open & ~o->opened & ~(1u << TUNNEL_AUTO)) {
        open_kinds(o, &offered, next.open, false);
        return;
    }
    report(o, wanted == TUNNEL_KINDS ? "the annotation " SELECTION
                                       " must be auto, vxlan, ipip, gre, udp or wireguard"
                                     : NULL);
    set_opened(o, next.open);
    if (new_key || !offer_same(&next, &offered))
        announce(o, &a, node, &next, new_key);
    else if (keyed && key_left_s(o, node) <= 0)
        open_kinds(o, &offered, next.open, true);
    else if (keyed)
        later(o, key_left_s(o, node) * 1000);
}

static void self_changed(void *ctx, struct object *old, struct object *new)
{
    (void)old, (void)new;
    later(ctx, 0);
}

/* ---- life ---- */

int tunnel_manager_new(struct node *n, struct tunnel_manager **ret_tunnel_manager)
{
    static const struct cache_handlers handlers = {.changed = self_changed};
    const struct json *settings = json_get(n->o.settings, "network");
    const enum tunnel_kind kind = tunnel_named(json_path_str(settings, "tunnel"));
    struct tunnel_manager *o = mem_zalloc(sizeof *o);
    if (!o)
        return -E_NOMEM;
    o->node = n;
    o->encrypt = json_path_bool(settings, "encrypt", false);
    o->configured = o->encrypt ? TUNNEL_WIREGUARD : kind == TUNNEL_KINDS ? TUNNEL_AUTO : kind;
    o->udp_port = (uint16_t)json_path_i64(settings, "tunnel_port", 0);
    o->preferred = ~0u; /* until the others are known */
    loop_timer_init(&o->timer, step, o);
    loop_timer_init(&o->linger, step, o);
    node_writer_init(&o->writer, &(struct node_writer_options){.client = n->client,
                                                               .node_name = n->o.node_name,
                                                               .subject = "tunnel annotations",
                                                               .ready = step,
                                                               .ctx = o});
    int rc = cache_listen(n->self, &handlers, o, &o->listener);
    if (rc < 0)
        mem_free(o);
    else
        *ret_tunnel_manager = o;
    return rc;
}

void tunnel_manager_free(struct tunnel_manager *o)
{
    if (!o)
        return;
    node_writer_done(&o->writer);
    loop_timer_cancel(o->node->loop, &o->timer);
    loop_timer_cancel(o->node->loop, &o->linger);
    cache_unlisten(o->listener);
    mem_free(o->failure);
    mem_free(o);
}

void tunnel_manager_run(struct tunnel_manager *o, bool running)
{
    o->running = running;
    o->busy = false;
    o->asked = 0;
    o->opened &= ~(1u << TUNNEL_WIREGUARD); /* its key is asked for again */
    step(o); /* at once: a node that has to encrypt has its filter before its first pod */
}

void tunnel_manager_peers(struct tunnel_manager *o, unsigned preferred)
{
    if (preferred != o->preferred)
        later(o, 0);
    o->preferred = preferred;
}

const char *tunnel_manager_failure(const struct tunnel_manager *o)
{
    return o->failure;
}
