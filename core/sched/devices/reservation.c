/* See reservation.h. */
#include "sched/devices/reservation.h"

#include "base/limits.h"
#include "base/log.h"

enum { PATIENCE_MS = 30 * 1000 };

static struct client *client_of(const struct reservation *r)
{
    const struct inventory *v = r->part->self;
    return v->host->client;
}

static bool mark(struct inventory *v, const char *key, bool promised)
{
    if (promised)
        return map_set(&v->promised, str_of(key), v, NULL) == 0;
    map_remove(&v->promised, str_of(key));
    return true;
}

static bool mark_all(struct reservation *r, bool promised)
{
    char key[DEVICES_KEY];
    bool all = true;
    for (const struct pod_claim *c = r->claims; c; c = c->next) {
        inventory_claim_changed(r->part->self, c->tree, c->allocation);
        if (c->allocation)
            all &= mark(r->part->self, json_path_cstr(c->tree, "metadata.uid"), promised);
        for (const struct json *d = json_first(json_path(c->allocation, "devices.results")); d;
             d = d->next)
            if (!json_path_bool(d, "adminAccess", false))
                all &= mark(r->part->self, device_key(device_of_result(d), key), promised);
    }
    return all;
}

void reservation_done(struct reservation *r)
{
    if (!r->part)
        return;
    if (r->call)
        client_cancel(client_of(r), r->call);
    mark_all(r, false);
    loop_task_cancel(&r->step);
    loop_timer_cancel(client_of(r)->loop, &r->patience);
    selector_index_remove(&((struct inventory *)r->part->self)->reservations, &r->places);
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
    end(ctx, -E_TIMEOUT, "reserving resource claims: timed out");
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

static void write_next(struct reservation *r, struct arena *a, const struct object *o,
                       struct json *claim)
{
    const struct sched_pod *pod = &r->part->cycle->pod;
    bool protect = r->current->allocation && devices_finalizer_at(claim) < 0;
    struct buf body CLEANUP_BUF;
    buf_init(&body, LIMIT_BODY_BYTES);
    if (protect)
        json_append(a, json_array_at(a, json_get(claim, "metadata"), "finalizers"),
                    json_new_cstr(a, DEVICES_FINALIZER));
    else
        devices_reserve(a, claim, pod->name, pod->uid);
    if (!protect && r->current->allocation)
        json_set_path(a, claim, "status.allocation", json_clone(a, r->current->allocation));
    json_write(&body, claim);
    struct client_request q = {.method = "PUT", .body = buf_str(&body)};
    q.path = client_path(a, DEVICES_GROUP, "v1", o->namespace, "resourceclaims", o->name,
                         protect ? NULL : "status");
    r->written_over = o->resource_version;
    int rc =
        a->failed || body.failed ? -E_NOMEM : client_do(client_of(r), &q, written, r, &r->call);
    if (rc < 0)
        end(r, rc, err_text(rc));
}

static bool same_at(const struct json *a, const struct json *b, const char *path)
{
    a = json_path(a, path);
    b = json_path(b, path);
    return a && b ? json_equal(a, b) : a == b;
}

static void step(void *ctx)
{
    struct reservation *r = ctx;
    const struct inventory *v = r->part->self;
    const struct sched_pod *pod = &r->part->cycle->pod;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    for (; r->current; r->current = r->current->next) {
        const struct json *was = r->current->tree;
        const struct object *o =
            cache_get(v->claims, pod->namespace, json_path_cstr(was, "metadata.name"));
        if (r->call || (o && o->resource_version == r->written_over))
            return;
        struct json *claim = o ? object_json(o, &a) : NULL;
        if (devices_reserved_for(claim, pod->uid))
            continue;
        if (claim && same_at(claim, was, "metadata.uid") &&
            same_at(claim, was, "status.allocation"))
            write_next(r, &a, o, claim);
        else
            end(r, -E_CONFLICT, "a resource claim was concurrently deleted or allocated");
        return;
    }
    end(r, 0, "");
}

int reservation_init(struct reservation *r, struct sched_part *p, const struct pod_claim *claims)
{
    struct inventory *v = p->self;
    *r = (struct reservation){.part = p, .claims = claims};
    activity_task_init(client_of(r)->loop, &r->step, &r->step_callback, step, r);
    activity_timer_init(client_of(r)->loop, &r->patience, &r->patience_callback, timed_out, r);
    for (const struct pod_claim *c = claims; c; c = c->next)
        if (selector_index_add(&v->reservations, json_path_cstr(c->tree, "metadata.uid"), r,
                               &r->places) < 0)
            return -E_NOMEM;
    return mark_all(r, true) ? 0 : -E_NOMEM;
}

void reservation_write(struct reservation *r)
{
    r->current = r->claims;
    loop_timer_set(client_of(r)->loop, &r->patience, PATIENCE_MS);
    loop_defer(client_of(r)->loop, &r->step);
}

static void wake(void *loop, void *reservation)
{
    struct reservation *r = reservation;
    if (r->current)
        loop_defer(loop, &r->step);
}

void reservations_wake(struct inventory *v, const char *claim_uid)
{
    selector_index_each(&v->reservations, claim_uid, wake, v->host->client->loop);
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

void reservation_revoke(struct inventory *v, const struct json *claim)
{
    struct arena a CLEANUP_ARENA;
    struct buf body CLEANUP_BUF;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    buf_init(&body, LIMIT_BODY_BYTES);
    struct json *copy = json_clone(&a, claim);
    json_set(&a, copy, "status", json_new(&a, JSON_OBJECT));
    json_write(&body, copy);
    struct client_request q = {.method = "PUT", .body = buf_str(&body)};
    q.path = client_path(&a, DEVICES_GROUP, "v1", json_path_cstr(claim, "metadata.namespace"),
                         "resourceclaims", json_path_cstr(claim, "metadata.name"), "status");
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
