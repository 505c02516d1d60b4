/* See account_share.h. */
#include "api/auth/account_share.h"

#include <stdio.h>

#include "base/buf.h"
#include "base/log.h"

#define PREFIX "!account-keys/"

enum { OWN_MOST = 64 * 1024, ALL_MOST = 2 * 1024 * 1024, RETRY_MS = 1000 };

struct account_share {
    struct loop *loop;
    struct store *store;
    void (*changed)(void *ctx, struct str public_pem);
    void *ctx;
    struct buf own;
    bool writing;
    struct store_watch *watch;
    struct loop_timer retry;
    struct loop_task tell;
    char key[64];
};

struct gather {
    struct account_share *share;
    struct buf all;
};

static bool gather_one(void *ctx, struct store_value *v)
{
    struct gather *g = ctx;
    if (!str_eq(store_value_key(v), str_of(g->share->key)))
        buf_append_str(&g->all, store_value_bytes(v));
    return true;
}

static void tell(void *ctx)
{
    struct account_share *s = ctx;
    struct gather g = {s, {0}};
    struct store_snapshot *snap;
    if (!buf_len(&s->own))
        return;
    buf_init(&g.all, ALL_MOST);
    buf_append_str(&g.all, buf_str(&s->own));
    int rc = store_snapshot_take(s->store, &snap);
    if (rc == 0) {
        store_snapshot_range(snap, STR(PREFIX), STR("!account-keys0"), gather_one, &g);
        store_snapshot_release(snap);
    }
    if (rc == 0 && !g.all.failed)
        s->changed(s->ctx, buf_str(&g.all));
    else
        log_err("public keys of the other control plane nodes: out of memory");
    buf_done(&g.all);
}

static void stored(void *ctx, const struct store_result *r)
{
    struct account_share *s = ctx;
    s->writing = false;
    if (r->rc < 0 && r->rc != -E_CLOSED)
        loop_timer_set(s->loop, &s->retry, RETRY_MS);
}

static void write_own(void *ctx)
{
    struct account_share *s = ctx;
    struct store_value *now = store_get(s->store, str_of(s->key));
    struct store_op op = {.key = str_of(s->key), .value = buf_str(&s->own)};
    if (s->writing || !buf_len(&s->own) || (now && str_eq(store_value_bytes(now), buf_str(&s->own))))
        return;
    if (store_txn(s->store, NULL, 0, &op, 1, stored, s) == 0)
        s->writing = true;
    else
        loop_timer_set(s->loop, &s->retry, RETRY_MS);
}

static void on_event(void *ctx, const struct store_event *e)
{
    struct account_share *s = ctx;
    (void)e;
    loop_defer(s->loop, &s->tell);
}

int account_share_new(struct loop *loop, struct store *store, void (*changed)(void *ctx, struct str public_pem),
                      void *ctx, struct account_share **ret_share)
{
    struct account_share *s = mem_zalloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    s->loop = loop;
    s->store = store;
    s->changed = changed;
    s->ctx = ctx;
    buf_init(&s->own, OWN_MOST);
    loop_timer_init(&s->retry, write_own, s);
    loop_task_init(&s->tell, tell, s);
    snprintf(s->key, sizeof s->key, PREFIX "%016llx", (unsigned long long)store_id(store));
    int rc = store_watch_new(store, STR(PREFIX), store_revision(store), on_event, s, &s->watch);
    if (rc < 0)
        mem_free(s);
    else
        *ret_share = s;
    return rc;
}

void account_share_free(struct account_share *s)
{
    if (!s)
        return;
    loop_timer_cancel(s->loop, &s->retry);
    loop_task_cancel(&s->tell);
    buf_done(&s->own);
    mem_free(s);
}

void account_share_set(struct account_share *s, struct str public_pem)
{
    buf_clear(&s->own);
    buf_append_str(&s->own, public_pem);
    loop_defer(s->loop, &s->tell);
    write_own(s);
}
