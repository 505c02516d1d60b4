/*
 * Sends route sets and endpoints from the `node` role to the proxy (protocol: ingress_int.h). Until
 * the Service of kube/machine_api/route_set.h names this node, it only listens to a cache that
 * exists anyway.
 *
 * Changes are queued by name and sent as the link accepts them, so a slow reader costs no memory.
 * After an allocation failure, everything is resent a little later.
 */
#include "kube/client/controller.h"
#include "kube/machine_api/endpoint_address.h"
#include "kube/machine_api/silent_nodes.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_index.h"
#include "lib/ipc/disable.h"
#include "lib/ipc/role_exit.h"
#include "lib/port/fd.h"
#include "node/ingress/ingress_int.h"

#define BY_SERVICE "ingress-service"
enum { QUEUED_BYTES = 256 * 1024, AGAIN_MS = 1000 };
/* With one more slice, a Service's text still fits into a message and into the proxy's arena. */
enum { SERVICE_BYTES = 16 * 1024 * 1024 };

struct ingress_feed {
    struct role_env *env;
    struct client *client;
    struct cache *services, *slices, *sets; /* the last: only while this node serves */
    struct cache_listener *of_services, *of_slices, *of_sets;
    const struct silent_nodes *silent;
    struct role_link *link;
    struct controller *events; /* a key is a set's name, a reason and a message */
    struct map due[3];         /* names, by enum stage */
    struct loop_task send;
    struct loop_timer again;
    ingress_ports_fn *ports;
    void *ctx;
    struct buf text; /* of the proxy's message that is in progress */
    char *holders;   /* FEED_HOLDERS */
    bool complete, holders_due;
    bool unwanted; /* it is known that this node does not serve */
};

/* A Service is forgotten only after the sets that used it. */
enum stage { SERVICES, SETS, FORMER_SERVICES };

static struct str annotation(const struct json *object, const char *name)
{
    return json_str(json_get(json_path(object, "metadata.annotations"), name));
}

static void index_set(const struct json *secret, void (*emit)(void *, const char *), void *arg)
{
    struct str rest = annotation(secret, ROUTE_SET_USES), name;
    char text[320];
    while (str_split(&rest, ',', &name))
        if (name.n && str_copy(text, sizeof text, name))
            emit(arg, text);
}

static void index_slice(const struct json *slice, void (*emit)(void *, const char *), void *arg)
{
    char text[256];
    if (str_format(
            text, sizeof text, "%s/%s", json_path_cstr(slice, "metadata.namespace"),
            json_cstr(json_get(json_path(slice, "metadata.labels"), "kubernetes.io/service-name"))))
        emit(arg, text); /* no Service has a longer name */
}

static bool found_one(void *found, struct object *o)
{
    *(bool *)found = o != NULL;
    return false;
}

static bool is_used(const struct ingress_feed *f, const char *service)
{
    bool used = false;
    cache_index_each(f->sets, BY_SERVICE, service, found_one, &used);
    return used;
}

static struct str set_text(struct arena *a, const struct object *secret)
{
    struct str coded =
        json_path_str(secret ? object_json(secret, a) : NULL, "data." ROUTE_SET_DATA);
    char *text = arena_alloc(a, coded.n + 3);
    size_t n;
    return text && base64_decode(text, &n, coded) == 0 ? str_make(text, n) : STR("");
}

struct service_writer {
    struct ingress_feed *feed;
    const char *name;
    struct buf *text;
};

static bool warn_truncated(void *writer, struct object *set)
{
    const struct service_writer *w = writer;
    char key[512];
    str_shorten_format(key, sizeof key,
                       "%s TooManyEndpoints only some EndpointSlices of Service %s get traffic: "
                       "their addresses and ports exceed %d MiB; split the Service",
                       set->name, w->name, SERVICE_BYTES >> 20);
    controller_enqueue(w->feed->events, key);
    return true;
}

/* The lists of addresses: those on silent nodes last, ready before terminating, IPv4 before IPv6.
 */
static bool write_slice(void *writer, struct object *o)
{
    struct service_writer *w = writer;
    struct buf *text = w->text;
    if (buf_len(text) > SERVICE_BYTES) {
        cache_index_each(w->feed->sets, BY_SERVICE, w->name, warn_truncated, w);
        return false;
    }
    struct arena a CLEANUP_ARENA;
    char ip[NET_ADDR_TEXT];
    struct net_addr addr;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *slice = object_json(o, &a);
    struct json *entry = json_new(&a, JSON_OBJECT), *lists = json_array_at(&a, entry, "addresses");
    CLEANUP_JSON_INDEX struct json_index ports = json_index_of(json_object_at(&a, entry, "ports"));
    for (const struct json *p = json_first(json_get(slice, "ports")); p; p = p->next)
        json_index_set(&ports, &a, json_path_str(p, "name"), json_clone(&a, json_get(p, "port")));
    for (const struct json *e = json_first(json_get(slice, "endpoints")); e; e = e->next) {
        const bool ready = json_path_bool(e, "conditions.ready", true);
        if ((!ready && !json_path_bool(e, "conditions.serving", false)) ||
            !endpoint_address_parse(json_path_str(slice, "addressType"),
                                    json_str(json_first(json_get(e, "addresses"))), &addr) ||
            net_addr_is_local(&addr))
            continue;
        const bool silent = silent_nodes_have_endpoint(w->feed->silent, e, &addr);
        const uint32_t list = 4u * silent + 2u * !ready + (addr.family == 6);
        while (json_count(lists) <= list && !a.failed)
            json_append(&a, lists, json_new(&a, JSON_ARRAY));
        json_append(&a, json_at(lists, list), json_new_cstr(&a, net_addr_format(&addr, false, ip)));
    }
    buf_puts(text, buf_len(text) > 1 ? "," : "");
    json_write(text, entry);
    text->failed |= a.failed;
    return !text->failed;
}

static struct str service_text(struct ingress_feed *f, struct arena *a, const char *service)
{
    struct buf text CLEANUP_BUF = {.max_bytes = FEED_TEXT_BYTES};
    buf_putc(&text, '[');
    cache_index_each(f->slices, BY_SERVICE, service, write_slice,
                     &(struct service_writer){f, service, &text});
    buf_putc(&text, ']');
    a->failed |= text.failed;
    return arena_str(a, buf_str(&text));
}

static int send_one(struct ingress_feed *f, enum stage stage, struct str key)
{
    struct arena a CLEANUP_ARENA = {0};
    struct str text = STR("");
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const char *name = arena_str(&a, key).p;
    if (name && stage == SETS)
        text = set_text(&a, cache_get(f->sets, ROUTE_SET_NAMESPACE, name));
    else if (name && is_used(f, name) != (stage == SERVICES))
        return 0;
    else if (name && stage == SERVICES)
        text = service_text(f, &a, name);
    return a.failed ? -E_NOMEM
                    : feed_text_send(f->link, stage == SETS ? FEED_SET : FEED_SERVICE, key, text);
}

static void check(struct ingress_feed *f, int rc)
{
    if (rc < 0)
        loop_timer_set(f->env->loop, &f->again, AGAIN_MS);
}

static void send_due(void *ctx)
{
    struct ingress_feed *f = ctx;
    struct map_iter it;
    struct str name;
    void *unused;
    if (f->link && f->holders && f->holders_due) {
        const int rc = feed_text_send(f->link, FEED_HOLDERS, STR(""), str_of(f->holders));
        f->holders_due = rc < 0;
        check(f, rc);
    }
    if (!f->link || !f->sets || !cache_synced(f->sets) || !cache_synced(f->slices))
        return;
    for (enum stage stage = SERVICES; stage <= FORMER_SERVICES; stage++)
        for (map_iter_init(&f->due[stage], &it);
             map_iter_next(&f->due[stage], &it, &name, &unused);) {
            if (role_link_queued(f->link) > QUEUED_BYTES)
                return;
            check(f, send_one(f, stage, name));
            map_remove(&f->due[stage], name);
        }
    if (!f->complete)
        f->complete = feed_text_send(f->link, FEED_COMPLETE, STR(""), STR("")) == 0;
}

static void send_soon(void *ctx)
{
    struct ingress_feed *f = ctx;
    loop_defer(f->env->loop, &f->send);
}

int ingress_feed_set_holders(struct ingress_feed *f, struct str text)
{
    mem_free(f->holders);
    f->holders = mem_strndup(text.p, text.n);
    f->holders_due = true;
    send_soon(f);
    return f->holders ? 0 : -E_NOMEM;
}

static void note(struct ingress_feed *f, enum stage stage, const char *name)
{
    check(f, map_set(&f->due[stage], str_of(name), NULL, NULL));
    send_soon(f);
}

static void note_service(void *feed, const char *name)
{
    note(feed, SERVICES, name);
}

static void note_former_service(void *feed, const char *name)
{
    note(feed, FORMER_SERVICES, name);
}

static void note_services(struct ingress_feed *f, const struct object *o, cache_index_fn *index,
                          void (*emit)(void *, const char *))
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (o)
        index(object_read(o, &a), emit, f);
    check(f, a.failed ? -E_NOMEM : 0);
}

static void slice_changed(void *feed, struct object *old, struct object *new)
{
    note_services(feed, old, index_slice, note_service);
    note_services(feed, new, index_slice, note_service);
}

static void set_changed(void *feed, struct object *old, struct object *new)
{
    note(feed, SETS, (new ? new : old)->name);
    note_services(feed, old, index_set, note_former_service);
    note_services(feed, new, index_set, note_service);
}

static bool note_set(void *feed, struct object *o)
{
    set_changed(feed, NULL, o);
    return true;
}

static bool note_set_services(void *feed, struct object *set)
{
    note_services(feed, set, index_set, note_service);
    return true;
}

void ingress_feed_silent_changed(struct ingress_feed *f)
{
    if (f->sets)
        cache_each(f->sets, note_set_services, f);
}

static int report_problem(void *ctx, const char *key, struct arena *a, struct plan *p,
                          struct err *err)
{
    struct ingress_feed *f = ctx;
    struct str rest = str_of(key), words[2];
    struct json *set;
    if (!str_split(&rest, ' ', &words[0]) || !str_split(&rest, ' ', &words[1]) || !rest.p)
        return 0;
    const char *name = arena_str(a, words[0]).p, *reason = arena_str(a, words[1]).p,
               *text = arena_printf(a, "On node %s %s", f->env->start.node_name, rest.p);
    if (a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (json_parse(a, set_text(a, cache_get(f->sets, ROUTE_SET_NAMESPACE, name)), NULL, &set,
                   NULL) < 0)
        return 0;
    struct json *about = json_get(set, "source");
    json_set(a, about, "metadata", json_clone(a, about));
    plan_event(p, about, "Warning", reason, "ingress", text);
    return 0;
}

static void stop(struct ingress_feed *f)
{
    if (f->of_slices)
        cache_unlisten(f->of_slices);
    if (f->events)
        controller_free(f->events);
    cache_free(f->sets);
    f->of_slices = NULL;
    f->events = NULL;
    f->sets = NULL;
}

static int start(struct ingress_feed *f)
{
    static const struct cache_handlers sets = {set_changed, send_soon},
                                       slices = {slice_changed, send_soon};
    struct controller_options o = {.client = f->client,
                                   .name = "ingress",
                                   .workers = 1,
                                   .reconcile = report_problem,
                                   .ctx = f};
    if (cache_new(f->client, ROUTE_SET_PATH, NULL, NULL, &f->sets) == 0 &&
        cache_index_add(f->sets, BY_SERVICE, index_set) == 0 &&
        cache_index_add(f->slices, BY_SERVICE, index_slice) == 0 &&
        cache_listen(f->sets, &sets, f, &f->of_sets) == 0 &&
        cache_listen(f->slices, &slices, f, &f->of_slices) == 0 &&
        controller_new(&o, &f->events) == 0)
        return 0;
    stop(f);
    return -E_NOMEM;
}

static bool serves(const struct ingress_feed *f, const struct object *service)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct str nodes = annotation(object_read(service, &a), ROUTE_SET_NODES), name;
    while (str_split(&nodes, ',', &name))
        if (!name.n || str_is(name, f->env->start.node_name))
            return true;
    return false;
}

/* A proxy that restarts keeps its ports. One that is no longer wanted has them until it exits. */
static void release_ports(struct ingress_feed *f)
{
    if (f->unwanted && !f->link)
        f->ports(f->ctx, NULL);
}

static void follow(struct ingress_feed *f, const struct object *service)
{
    const bool wanted = service && serves(f, service) &&
                        !disable_has(json_get(f->env->settings, DISABLE_KEY), PART_INGRESS);
    f->unwanted = !wanted;
    release_ports(f);
    if (!wanted && !f->sets && !f->link)
        return;
    if (!wanted)
        stop(f);
    else if (!f->sets)
        check(f, start(f));
    role_env_demand(f->env, ROLE_INGRESS, wanted);
}

static void service_changed(void *feed, struct object *old, struct object *new)
{
    const struct object *o = new ? new : old;
    if (cstr_eq(o->namespace, ROUTE_SET_NAMESPACE) && cstr_eq(o->name, ROUTE_SET_SERVICE))
        follow(feed, new);
}

static void resend_all(void *ctx)
{
    struct ingress_feed *f = ctx;
    if (cache_synced(f->services))
        follow(f, cache_get(f->services, ROUTE_SET_NAMESPACE, ROUTE_SET_SERVICE));
    if (f->sets)
        cache_each(f->sets, note_set, f);
    send_soon(f);
}

static void receive_ports(struct ingress_feed *f, const struct imsg_in *m)
{
    CLEANUP_ARENA struct arena a;
    struct str text = STR("");
    struct json *ports;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    imsg_get(m, TAG_TEXT, &text);
    buf_append_str(&f->text, text);
    if (m->type == FEED_PART)
        return;
    const int rc =
        f->text.failed ? -E_NOMEM : json_parse(&a, buf_str(&f->text), NULL, &ports, NULL);
    buf_done(&f->text);
    if (rc == 0)
        f->ports(f->ctx, ports);
    else
        log_err("cannot read the ports of the ingress process: %s", err_text(rc));
}

static void received(void *ctx, struct imsg_in *m)
{
    struct ingress_feed *f = ctx;
    struct str name, text;
    char key[512];
    if (m->type == FEED_PART || m->type == FEED_PORTS)
        receive_ports(f, m);
    if (m->type != FEED_PROBLEM || !f->events || !imsg_get(m, TAG_VALUE, &name) ||
        !imsg_get(m, TAG_TEXT, &text))
        return;
    str_shorten_format(key, sizeof key, STR_FMT " " STR_FMT, STR_ARG(name), STR_ARG(text));
    controller_enqueue(f->events, key);
}

static void unlinked(void *ctx, int rc)
{
    struct ingress_feed *f = ctx;
    (void)rc;
    if (f->link)
        role_link_free(f->link);
    f->link = NULL;
    f->complete = false;
    f->holders_due = true;
    buf_done(&f->text);
    release_ports(f);
}

static void linked(void *ctx, int fd)
{
    static const struct role_link_handlers handlers = {received, unlinked, send_soon};
    struct ingress_feed *f = ctx;
    unlinked(f, 0);
    if (role_link_new(f->env->loop, fd, &handlers, f, &f->link) < 0) {
        fd_close(fd);
        role_exit_fail(f->env, "out of memory for the connection to the ingress process");
    }
    resend_all(f);
}

int ingress_feed_new(struct role_env *env, struct client *client, struct cache *services,
                     struct cache *slices, const struct silent_nodes *silent,
                     ingress_ports_fn *ports, void *ctx, struct ingress_feed **ret_feed)
{
    static const struct cache_handlers handlers = {service_changed, resend_all};
    struct ingress_feed *f = mem_alloc(sizeof *f);
    if (!f)
        return -E_NOMEM;
    *f = (struct ingress_feed){.env = env,
                               .client = client,
                               .services = services,
                               .slices = slices,
                               .silent = silent,
                               .ports = ports,
                               .ctx = ctx};
    buf_init(&f->text, FEED_TEXT_BYTES);
    loop_task_init(&f->send, send_due, f);
    loop_timer_init(&f->again, resend_all, f);
    int rc = cache_listen(services, &handlers, f, &f->of_services);
    if (rc < 0) {
        mem_free(f);
        return rc;
    }
    role_env_on_link(env, ROLE_INGRESS, linked, f);
    *ret_feed = f;
    return 0;
}

void ingress_feed_free(struct ingress_feed *f)
{
    if (!f)
        return;
    role_env_on_link(f->env, ROLE_INGRESS, NULL, NULL);
    cache_unlisten(f->of_services);
    stop(f);
    f->unwanted = false; /* nobody is told any more */
    unlinked(f, 0);
    mem_free(f->holders);
    loop_task_cancel(&f->send);
    loop_timer_cancel(f->env->loop, &f->again);
    for (enum stage stage = SERVICES; stage <= FORMER_SERVICES; stage++)
        map_done(&f->due[stage], NULL);
    mem_free(f);
}
