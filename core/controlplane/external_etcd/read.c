/*
 * Linearizable reads: one question for etcd's revision serves all that wait when it is sent; each is ready
 * when the store has that revision. Where nothing changed below the prefix no event says so: the watch is
 * asked how far it is.
 */
#include "lib/base/assert.h"
#include "controlplane/external_etcd/mirror_int.h"

enum { READERS_MAX = 65536 };

struct reader {
    struct list link; /* by seq */
    uint64_t seq;
    int64_t revision; /* 0: not known yet */
    int64_t deadline_ms;
    store_ready_fn *ready;
    void *ctx;
};

int read_take(void *self, store_ready_fn *ready, void *ctx)
{
    struct mirror *m = self;
    struct reader *r = m->read_count < READERS_MAX ? mem_zalloc(sizeof *r) : NULL;
    if (!r)
        return m->read_count < READERS_MAX ? -E_NOMEM : -E_BUSY;
    *r = (struct reader){.seq = ++m->read_seq, .ready = ready, .ctx = ctx, .deadline_ms = loop_now_ms(m->o.loop) + ANSWER_MS};
    list_push_back(&m->readers, &r->link);
    m->read_count++;
    loop_defer(m->o.loop, &m->ask);
    return 0;
}

static void finish(struct mirror *m, struct reader *r, int rc)
{
    store_ready_fn *ready = r->ready;
    void *ctx = r->ctx;
    list_remove(&r->link);
    ASSERT(m->read_count > 0);
    m->read_count--;
    mem_free(r);
    ready(ctx, rc);
}

static void on_revision(void *ctx, struct str bytes)
{
    struct mirror *m = ctx;
    struct mirror_answer a;
    struct reader *r;
    if (mirror_read(bytes, &a) < 0 || !a.revision) {
        mirror_drop(m, "not a valid etcd response");
        return;
    }
    LIST_EACH(r, &m->readers, link)
        if (r->seq <= m->read_asked && !r->revision)
            r->revision = a.revision;
    loop_defer(m->o.loop, &m->settle);
}

static void on_end(void *ctx, enum grpc_status status, const char *message, bool lost)
{
    struct mirror *m = ctx;
    (void)lost;
    m->read = NULL;
    if (status != GRPC_OK)
        mirror_drop(m, message);
    else
        loop_defer(m->o.loop, &m->ask); /* for those that came meanwhile */
}

void read_ask(void *ctx)
{
    static const struct grpc_client_handlers handlers = {on_revision, on_end};
    struct mirror *m = ctx;
    if (m->read || !m->following || list_empty(&m->readers) || LIST_OF(m->readers.prev, struct reader, link)->revision)
        return;
    struct mirror_wanted w = {.key = str_of(m->prefix), .count_only = true};
    struct buf out;
    buf_init(&out, 1024);
    mirror_put_wanted(&out, &w);
    m->read_asked = m->read_seq;
    m->read = mirror_call(m, "/etcdserverpb.KV/Range", &out, &handlers, m);
}

void read_over(struct mirror *m)
{
    m->read = NULL;
}

bool read_waits(const struct mirror *m)
{
    return !list_empty(&m->readers) && LIST_OF(m->readers.next, struct reader, link)->revision;
}

void read_settle(struct mirror *m)
{
    struct reader *r;
    while ((r = LIST_FIRST(&m->readers, struct reader, link)) && r->revision && r->revision <= store_revision(m->store))
        finish(m, r, 0);
    if (read_waits(m))
        follow_ask(m);
    else if (r)
        loop_defer(m->o.loop, &m->ask);
}

void read_tick(struct mirror *m)
{
    int64_t now = loop_now_ms(m->o.loop);
    struct reader *r;
    if (m->following && m->transfer_ms + ANSWER_MS > now) /* they wait behind a large message */
        return;
    while ((r = LIST_FIRST(&m->readers, struct reader, link)) && r->deadline_ms <= now)
        finish(m, r, -E_UNAVAILABLE);
}

void read_close(struct mirror *m)
{
    struct reader *r;
    while ((r = LIST_FIRST(&m->readers, struct reader, link)))
        finish(m, r, -E_CLOSED);
}
