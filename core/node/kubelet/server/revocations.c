/* See revocations.h. */
#include "node/kubelet/server/revocations.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/port/credentials.h"
#include "lib/port/file.h"
#include "node/kubelet/context.h"
#include "node/kubelet/server/server_int.h"

enum { RETRY_MS = 5000 };

static bool append_object(void *ctx, struct object *o)
{
    struct buf *text = ctx;
    CLEANUP_ARENA struct arena a = {0};
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *revocation = object_json(o, &a);
    if (revocation)
        revocation_list_write(text, revocation);
    else
        text->failed = true;
    return !text->failed;
}

static void schedule_update(void *ctx)
{
    struct node_revocations *r = ctx;
    loop_timer_set(r->node->loop, &r->update, 0);
}

static void changed(void *ctx, struct object *old, struct object *new)
{
    (void)old;
    (void)new;
    schedule_update(ctx);
}

static void stop_watch(struct node_revocations *r)
{
    if (r->listener)
        cache_unlisten(r->listener);
    if (r->cache)
        cache_free(r->cache);
    r->listener = NULL;
    r->cache = NULL;
}

static int start_watch(struct node_revocations *r, struct err *err)
{
    static const struct cache_handlers handlers = {.changed = changed, .synced = schedule_update};
    int rc = cache_new(r->node->client, REVOCATIONS_PATH, NULL, NULL, &r->cache);
    if (rc == 0 && (rc = cache_listen(r->cache, &handlers, r, &r->listener)) < 0)
        stop_watch(r);
    return rc < 0 ? err_set(err, -rc, "%s", err_text(rc)) : 0;
}

static int apply_cache(struct node_revocations *r, struct err *err)
{
    CLEANUP_BUF struct buf text = {0};
    buf_init(&text, REVOCATION_LIST_MAX_BYTES);
    cache_each(r->cache, append_object, &text);
    int rc = text.failed ? -E_NOMEM : revocation_list_load(&r->list, buf_str(&text));
    if (rc < 0)
        return err_set(err, -rc, "%s", err_text(rc));
    revocation_list_enforce(&r->list, &r->connections);
    rc = file_write_atomic(r->node->o.data_fd, REVOCATIONS_FILE, buf_str(&text), 0600, err);
    r->damaged = rc < 0;
    return rc;
}

/* A copy that has entries is kept current even without the announcement, until it is empty. */
static bool wants_watch(const struct node_revocations *r)
{
    return r->announced || r->damaged || r->list.users.count;
}

static void update(void *ctx)
{
    struct node_revocations *r = ctx;
    struct err err = {0};
    int rc = r->cache && cache_synced(r->cache) ? apply_cache(r, &err) : 0;
    if (!wants_watch(r))
        stop_watch(r);
    else if (!r->cache)
        rc = start_watch(r, &err);
    if (rc < 0 && !r->failing) {
        err_wrap(&err, rc, "the rescue port may accept revoked certificates: cannot save the list");
        log_err("%s", err.text);
        node_event(r->node, true, "RevocationsNotSaved", err.text);
    }
    r->failing = rc < 0;
    if (rc < 0)
        loop_timer_set(r->node->loop, &r->update, RETRY_MS);
}

void node_revocations_announce(struct node *n, bool announced)
{
    if (!n->server)
        return;
    struct node_revocations *r = &n->server->revocations;
    const bool differs = r->announced != announced;
    r->announced = announced;
    if (differs || (!r->cache && wants_watch(r)))
        schedule_update(r);
}

static int load_file(struct node_revocations *r, struct err *err)
{
    CLEANUP_FREE char *text = mem_alloc(REVOCATION_LIST_MAX_BYTES);
    size_t n;
    int rc = text ? file_read(r->node->o.data_fd, REVOCATIONS_FILE, text, REVOCATION_LIST_MAX_BYTES,
                              &n, err)
                  : err_set(err, E_NOMEM, "out of memory");
    if (rc == 0 && (rc = revocation_list_load(&r->list, str_make(text, n))) < 0)
        err_set(err, -rc, "%s", err_text(rc));
    return rc;
}

void node_revocations_init(struct node_revocations *r, struct node *n)
{
    struct err err = {0};
    *r = (struct node_revocations){.node = n};
    conn_group_init(&r->connections);
    loop_timer_init(&r->update, update, r);
    const int rc = load_file(r, &err);
    r->damaged = rc < 0 && rc != -E_NOT_FOUND;
    if (r->damaged)
        log_err("revoked certificates are accepted until the API responds: node/%s: %s",
                REVOCATIONS_FILE, err.text);
}

void node_revocations_done(struct node_revocations *r)
{
    stop_watch(r);
    loop_timer_cancel(r->node->loop, &r->update);
    revocation_list_done(&r->list);
}
