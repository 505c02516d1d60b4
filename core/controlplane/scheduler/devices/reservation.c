/* See reservation.h. */
#include "controlplane/scheduler/devices/reservation.h"

#include "controlplane/scheduler/devices/binding_conditions.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"

enum { PATIENCE_MS = 30 * 1000 };

static struct client *client_of(const struct reservation *r)
{
    const struct inventory *v = r->part->self;
    return v->host->client;
}

static int assume(struct reservation *r, const struct pod_claim *c)
{
    struct inventory *v = r->part->self;
    char key[DEVICES_KEY];
    inventory_claim_changed(v, c->tree, c->allocation);
    STR_MUST_FORMAT(key, sizeof key, "%s/%s", r->part->cycle->pod.namespace,
                    json_path_cstr(c->tree, "metadata.name"));
    int rc = selector_index_add(&v->reservations, key, r, &r->places);
    if (rc == 0 && c->allocation)
        rc = map_set(&v->promised, json_path_str(c->tree, "metadata.uid"), v, NULL);
    for (const struct json *d = json_first(json_path(c->allocation, "devices.results"));
         d && rc == 0; d = d->next)
        rc = selector_index_add(&v->assumed, device_key(device_of_result(d), key), r, &r->assumed);
    return rc;
}

void reservation_done(struct reservation *r)
{
    if (!r->part)
        return;
    struct inventory *v = r->part->self;
    if (r->call)
        client_cancel(client_of(r), r->call);
    loop_task_cancel(&r->step);
    loop_timer_cancel(client_of(r)->loop, &r->patience);
    selector_index_remove(&v->reservations, &r->places);
    selector_index_remove(&v->assumed, &r->assumed);
    for (const struct pod_claim *c = r->claims; c; c = c->next) {
        inventory_claim_changed(v, c->tree, c->allocation);
        if (c->allocation)
            map_remove(&v->promised, json_path_str(c->tree, "metadata.uid"));
    }
    r->part = NULL;
}

static void end(struct reservation *r, int rc, const char *message)
{
    struct sched_part *p = r->part;
    reservation_done(r);
    sched_part_done(p, rc, message);
}

static void timed_out(void *ctx)
{
    struct reservation *r = ctx;
    if (r->waiting)
        loop_defer(client_of(r)->loop, &r->step);
    else
        end(r, -E_TIMEOUT, "reserving resource claims: timed out");
}

/* Only a refusal ends it: after a conflict, or without a clear answer, the cache will tell. */
static void written(void *ctx, const struct client_reply *reply)
{
    struct reservation *r = ctx;
    r->call = NULL;
    if (reply->status / 100 == 4 && reply->status != 409)
        end(r, reply->rc, reply->message);
    else
        loop_defer(client_of(r)->loop, &r->step);
}

/* For a write whose result is not looked up in a cache. */
static void confirmed(void *ctx, const struct client_reply *reply)
{
    struct reservation *r = ctx;
    r->call = NULL;
    if (reply->rc < 0)
        end(r, reply->rc, reply->message);
    else
        loop_defer(client_of(r)->loop, &r->step);
}

static void send_write(struct reservation *r, const struct arena *a, struct client_request q,
                       const struct json *object, client_reply_fn *done)
{
    struct buf body CLEANUP_BUF;
    buf_init(&body, LIMIT_BODY_BYTES);
    json_write(&body, object);
    q.body = buf_str(&body);
    int rc = a->failed || body.failed ? -E_NOMEM : client_do(client_of(r), &q, done, r, &r->call);
    if (rc < 0)
        end(r, rc, err_text(rc));
}

static void patch_pod(struct reservation *r, struct arena *a)
{
    const struct sched_pod *pod = &r->part->cycle->pod;
    const struct json *patch = r->pod_patch;
    struct client_request q = {.method = "PATCH", .content_type = "application/merge-patch+json"};
    q.path = client_path(a, NULL, "v1", pod->namespace, "pods", pod->name, "status");
    r->pod_patch = NULL;
    send_write(r, a, q, patch, confirmed);
}

static void create_once(struct reservation *r, struct arena *a)
{
    struct client_request q = {.method = "POST"};
    if (r->created)
        return;
    q.path = client_path(a, DEVICES_GROUP, "v1", r->part->cycle->pod.namespace, "resourceclaims",
                         NULL, NULL);
    r->created = true;
    send_write(r, a, q, r->current->tree, confirmed);
}

static void write_next(struct reservation *r, struct arena *a, const struct object *o,
                       struct json *claim)
{
    const struct sched_pod *pod = &r->part->cycle->pod;
    bool protect = r->current->allocation && devices_finalizer_at(claim) < 0;
    if (protect)
        json_append(a, json_array_at(a, json_get(claim, "metadata"), "finalizers"),
                    json_new_cstr(a, DEVICES_FINALIZER));
    else
        devices_reserve(a, claim, pod->name, pod->uid);
    if (!protect && r->current->allocation)
        json_set_path(a, claim, "status.allocation", json_clone(a, r->current->allocation));
    struct client_request q = {.method = "PUT"};
    q.path = client_path(a, DEVICES_GROUP, "v1", o->namespace, "resourceclaims", o->name,
                         protect ? NULL : "status");
    r->written_over = o->resource_version;
    send_write(r, a, q, claim, written);
}

static bool same_at(const struct json *a, const struct json *b, const char *path)
{
    a = json_path(a, path);
    b = json_path(b, path);
    return a && b ? json_equal(a, b) : a == b;
}

static const struct object *cached(const struct reservation *r, const struct pod_claim *c)
{
    const struct inventory *v = r->part->self;
    return cache_get(v->claims, r->part->cycle->pod.namespace,
                     json_path_cstr(c->tree, "metadata.name"));
}

static void await_conditions(struct reservation *r, struct arena *a)
{
    struct loop *loop = client_of(r)->loop;
    struct err err = {0};
    char note[SCHED_MESSAGE];
    int wait_ms = 0;
    for (const struct pod_claim *c = r->claims; c && wait_ms >= 0; c = c->next) {
        const struct json *claim = object_json(cached(r, c), a);
        int rc = devices_reserved_for(claim, r->part->cycle->pod.uid)
                     ? binding_conditions_wait_ms(r->part, claim, &err)
                     : err_set(&err, E_CONFLICT, "a resource claim was concurrently deallocated");
        if (rc && (!wait_ms || rc < wait_ms))
            wait_ms = rc;
    }
    if (wait_ms <= 0) {
        end(r, wait_ms, err.text);
        return;
    }
    str_shorten_format(note, sizeof note, "waiting for binding conditions for device on node %s",
                       r->node);
    if (!r->waiting)
        sched_part_event(r->part, "BindingConditionsPending", note);
    r->waiting = true;
    loop_timer_set(loop, &r->patience, wait_ms);
}

/* True if the current claim is reserved. Otherwise the reservation waits, or has ended. */
static bool advance(struct reservation *r, struct arena *a)
{
    const char *pod_uid = r->part->cycle->pod.uid;
    const struct json *was = r->current->tree;
    const struct object *o = cached(r, r->current);
    bool is_new = !json_path(was, "metadata.uid");
    if (is_new && !(o && r->created)) {
        create_once(r, a);
        return false;
    }
    if (o && o->resource_version == r->written_over)
        return false;
    struct json *claim = o ? object_json(o, a) : NULL;
    if (devices_reserved_for(claim, pod_uid))
        return true;
    if (claim && same_at(claim, was, "status.allocation") &&
        (is_new ? cstr_eq(o->controller_uid, pod_uid) : same_at(claim, was, "metadata.uid")))
        write_next(r, a, o, claim);
    else
        end(r, -E_CONFLICT, "a resource claim was concurrently deleted or allocated");
    return false;
}

static void step(void *ctx)
{
    struct reservation *r = ctx;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (r->call)
        return;
    if (r->pod_patch) {
        patch_pod(r, &a);
        return;
    }
    for (; r->current; r->current = r->current->next)
        if (!advance(r, &a))
            return;
    await_conditions(r, &a);
}

int reservation_init(struct reservation *r, struct sched_part *p, const struct pod_claim *claims)
{
    *r = (struct reservation){.part = p, .claims = claims};
    activity_task_init(client_of(r)->loop, &r->step, &r->step_callback, step, r);
    activity_timer_init(client_of(r)->loop, &r->patience, &r->patience_callback, timed_out, r);
    for (const struct pod_claim *c = claims; c; c = c->next)
        if (assume(r, c) < 0)
            return -E_NOMEM;
    return 0;
}

void reservation_write(struct reservation *r, const char *node, const struct json *pod_patch)
{
    r->node = node;
    r->pod_patch = pod_patch;
    r->current = r->claims;
    loop_timer_set(client_of(r)->loop, &r->patience, PATIENCE_MS);
    loop_defer(client_of(r)->loop, &r->step);
}

static void wake(void *loop, void *reservation)
{
    struct reservation *r = reservation;
    if (r->node)
        loop_defer(loop, &r->step);
}

void reservations_wake(struct inventory *v, const char *claim_key)
{
    selector_index_each(&v->reservations, claim_key, wake, v->host->client->loop);
}

/* ---- revoking ---- */

struct revocation {
    struct list link;
    struct client_call *call;
};

static void revocation_free(struct revocation *r)
{
    list_remove(&r->link);
    mem_free(r);
}

static void revoked(void *revocation, const struct client_reply *reply)
{
    if (reply->rc < 0 && reply->rc != -E_CONFLICT && reply->rc != -E_NOT_FOUND)
        log_warn("deallocating a resource claim: %s", reply->message);
    revocation_free(revocation);
}

static struct json *without_pod(struct arena *a, const struct json *claim, const char *pod_uid)
{
    struct json *copy = json_clone(a, claim), *others = json_new(a, JSON_ARRAY);
    for (const struct json *r = json_first(json_path(claim, "status.reservedFor")); r; r = r->next)
        if (!cstr_eq(json_path_cstr(r, "uid"), pod_uid))
            json_append(a, others, json_clone(a, r));
    if (json_count(others))
        json_set_path(a, copy, "status.reservedFor", others);
    else
        json_set(a, copy, "status", json_new(a, JSON_OBJECT));
    return copy;
}

static struct json *delete_options(struct arena *a, const struct json *claim)
{
    struct json *options = json_new(a, JSON_OBJECT);
    json_set_path(a, options, "preconditions.resourceVersion",
                  json_clone(a, json_path(claim, "metadata.resourceVersion")));
    return options;
}

void reservation_revoke(struct inventory *v, const struct json *claim, const char *pod_uid)
{
    struct arena a CLEANUP_ARENA;
    struct buf body CLEANUP_BUF;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    buf_init(&body, LIMIT_BODY_BYTES);
    bool allocated = devices_allocated(claim);
    json_write(&body, allocated ? without_pod(&a, claim, pod_uid) : delete_options(&a, claim));
    struct client_request q = {.method = allocated ? "PUT" : "DELETE", .body = buf_str(&body)};
    q.path = client_path(&a, DEVICES_GROUP, "v1", json_path_cstr(claim, "metadata.namespace"),
                         "resourceclaims", json_path_cstr(claim, "metadata.name"),
                         allocated ? "status" : NULL);
    struct revocation *r = a.failed || body.failed ? NULL : mem_zalloc(sizeof *r);
    int rc = r ? client_do(v->host->client, &q, revoked, r, &r->call) : -E_NOMEM;
    if (rc == 0) {
        list_push_back(&v->revocations, &r->link);
        return;
    }
    log_warn("deallocating a resource claim: %s", err_text(rc));
    mem_free(r);
}

void reservation_revocations_cancel(struct inventory *v)
{
    while (!list_empty(&v->revocations)) {
        struct revocation *r = LIST_FIRST(&v->revocations, struct revocation, link);
        client_cancel(v->host->client, r->call);
        revocation_free(r);
    }
}
