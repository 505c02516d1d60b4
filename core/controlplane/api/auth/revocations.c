/* See revocations.h. */
#include "controlplane/api/auth/revocations.h"

#include "controlplane/api/auth/node_names.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/store/replica_status.h"

/* Listeners close connections. The delay lets the response reach a client that revokes itself. */
enum { NOTIFY_DELAY_MS = 100 };

struct revocations {
    struct api *api;
    struct store_watch *watch, *members_watch;
    struct revocation_list list;
    struct buf text;
    uint64_t first_log_end; /* the last index at the start of this process */
    bool stale, unannounced;
    bool from_log; /* the list was built during the replay */
    struct loop_timer notify;
    struct list listeners;
};

static bool append_object(struct buf *text, struct str json)
{
    CLEANUP_ARENA struct arena a = {0};
    struct json *object;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (json_parse(&a, json, NULL, &object, NULL) < 0)
        text->failed = true;
    else
        revocation_list_write(text, object);
    return !text->failed;
}

static bool append_stored(void *text, struct store_value *v)
{
    return append_object(text, store_value_bytes(v));
}

struct logged {
    struct map values; /* the last one of each key, terminated */
    bool failed;
};

static void note_logged(void *ctx, const struct store_op *op)
{
    struct logged *logged = ctx;
    if (!str_starts(op->key, STR(REVOCATIONS_KEY)))
        return;
    mem_free(map_remove(&logged->values, op->key));
    if (op->is_delete)
        return;
    char *value = mem_strndup(op->value.p, op->value.n);
    if (!value || map_set(&logged->values, op->key, value, NULL) < 0) {
        mem_free(value);
        logged->failed = true;
    }
}

static void append_logged(struct buf *text, const struct store *store)
{
    struct logged logged = {0};
    struct map_iter it;
    void *value;
    replica_each_unapplied(store, note_logged, &logged);
    for (map_iter_init(&logged.values, &it); map_iter_next(&logged.values, &it, NULL, &value);)
        append_object(text, str_of(value));
    text->failed |= logged.failed;
    map_done(&logged.values, mem_free);
}

static struct str member_name(struct str key)
{
    return str_make(key.p + strlen(MEMBERS_KEY), key.n - strlen(MEMBERS_KEY));
}

static bool append_member(void *text, struct store_value *v)
{
    revocation_list_write_reserved(text, member_name(store_value_key(v)));
    return true;
}

const struct revocation_list *revocations_current(struct api *api)
{
    struct revocations *all = api->revocations;
    struct store_snapshot *snap;
    if (!all->stale)
        return &all->list;
    if (store_snapshot_take(api->store, &snap) < 0)
        return NULL;
    buf_done(&all->text);
    buf_init(&all->text, REVOCATION_LIST_MAX_BYTES);
    store_snapshot_range(snap, STR(REVOCATIONS_KEY), STR(REVOCATIONS_KEY_END), append_stored,
                         &all->text);
    store_snapshot_range(snap, STR(MEMBERS_KEY), STR(MEMBERS_KEY_END), append_member, &all->text);
    store_snapshot_release(snap);
    all->from_log = revocations_are_replaying(api);
    if (all->from_log)
        append_logged(&all->text, api->store);
    if (api->node_name[0]) /* it has no Member with an external etcd, or on loopback */
        revocation_list_write_reserved(&all->text, str_of(api->node_name));
    all->stale = all->text.failed || revocation_list_load(&all->list, buf_str(&all->text)) < 0;
    return all->stale ? NULL : &all->list;
}

bool revocations_are_replaying(const struct api *api)
{
    const uint64_t applied = store_applied(api->store);
    return applied < api->revocations->first_log_end && applied < store_last_index(api->store);
}

int revocations_check(struct api_request *r)
{
    const struct request_certificate *c = &r->certificate;
    if (!c->user)
        return 0;
    const struct revocation_list *list = revocations_current(r->api);
    if (!list)
        return fail_memory(r);
    if (c->of_worker && revocation_list_reserves(list, c->user)) {
        fail_status(r, 401, "Unauthorized", NULL,
                    "Unauthorized: the certificate is a worker's, but its name is taken by a "
                    "control plane node");
        return -E_UNAUTHORIZED;
    }
    if (!revocation_list_has(list, c->user, c->public_hash, c->issued_s))
        return 0;
    fail_status(r, 401, "Unauthorized", NULL, "Unauthorized: " REVOKED_MESSAGE);
    return -E_UNAUTHORIZED;
}

static void notify(void *ctx)
{
    struct revocations *all = ctx;
    struct api_revocations_listener *listener;
    if (!revocations_current(all->api))
        return;
    all->unannounced = false;
    LIST_EACH (listener, &all->listeners, link)
        listener->changed(listener->ctx, buf_str(&all->text));
}

void revocations_tick(struct api *api)
{
    struct revocations *all = api->revocations;
    if (all->from_log && !revocations_are_replaying(api))
        all->stale = all->unannounced = true;
    if (all->unannounced && !loop_timer_armed(&all->notify))
        loop_timer_set(api->loop, &all->notify, NOTIFY_DELAY_MS);
}

static void changed(void *ctx, const struct store_event *e)
{
    struct revocations *all = ctx;
    (void)e;
    all->stale = all->unannounced = true;
    revocations_tick(all->api);
}

/* This node's own name is always in the list. */
static void member_changed(void *ctx, const struct store_event *e)
{
    struct revocations *all = ctx;
    if ((!e->value || !e->previous) &&
        !str_is(member_name(store_event_key(e)), all->api->node_name))
        changed(all, e);
}

void api_revocations_listen(struct api *api, struct api_revocations_listener *listener)
{
    struct revocations *all = api->revocations;
    list_push_back(&all->listeners, &listener->link);
    if (revocations_current(api))
        listener->changed(listener->ctx, buf_str(&all->text));
    else
        all->unannounced = true;
}

int revocations_new(struct api *api)
{
    struct revocations *all = api->revocations = mem_alloc(sizeof *all);
    if (!all)
        return -E_NOMEM;
    *all = (struct revocations){.api = api, .stale = true};
    all->first_log_end = store_last_index(api->store);
    list_init(&all->listeners);
    loop_timer_init(&all->notify, notify, all);
    const int64_t revision = store_revision(api->store);
    int rc = store_watch_new(api->store, STR(REVOCATIONS_KEY), revision, changed, all, &all->watch);
    if (rc == 0)
        rc = store_watch_new(api->store, STR(MEMBERS_KEY), revision, member_changed, all,
                             &all->members_watch);
    return rc < 0 || revocations_current(api) ? rc : -E_NOMEM;
}

void revocations_free(struct api *api)
{
    struct revocations *all = api->revocations;
    if (!all)
        return;
    if (all->watch)
        store_watch_free(all->watch);
    if (all->members_watch)
        store_watch_free(all->members_watch);
    loop_timer_cancel(api->loop, &all->notify);
    revocation_list_done(&all->list);
    buf_done(&all->text);
    mem_free(all);
}
