/*
 * Who leads: the store whose id is in the key "!leader", which goes with the lease that it was put under.
 *
 *   no lease --LeaseGrant--> lease --Txn: nobody leads, or this store's former self--> leads
 *       ^------------------ the lease ended, or the key is another's -------------------/
 *
 * A leader counts its lease from before it asked for it, and ends a second early: so it has ceased to lead
 * when etcd lets another one. (As long as the clock runs: a machine that was paused as a whole learns it
 * with its next renewal. Commands keep their compares, so nothing is overwritten meanwhile.)
 */
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "controlplane/external_etcd/mirror_int.h"

#define KEY "!leader"

enum { EARLY_MS = 1000, RENEW_MS = 2000, AGAIN_MS = 5000, RESIGN_MS = 500 };

static bool leads(const struct mirror *m, const struct store_value *key)
{
    return key && key->mod_revision == m->lead_revision && loop_now_ms(m->o.loop) < m->lease_until_ms;
}

/* The id is what the value begins with, as 16 digits. */
static uint64_t holder(const struct store_value *key)
{
    unsigned char id[8];
    uint64_t number = 0;
    if (!key || key->size < 16 || hex_decode(id, sizeof id, str_make(store_value_bytes(key).p, 16)) < 0)
        return 0;
    for (size_t i = 0; i < sizeof id; i++)
        number = number << 8 | id[i];
    return number;
}

static void lead_call(struct mirror *m, const char *path, struct buf *out, const struct grpc_client_handlers *h)
{
    m->lead_sent_ms = loop_now_ms(m->o.loop);
    m->lead = mirror_call(m, path, out, h, m);
}

/* What each of the calls below has in common. */
static void on_end(void *ctx, enum grpc_status status, const char *message, bool lost)
{
    struct mirror *m = ctx;
    m->lead = NULL;
    if (lost) {
        mirror_drop(m, message);
    } else if (status != GRPC_OK) {
        log_warn("etcd: cannot get a lease for leader election: %s", message);
        mirror_space_rejected(m, message);
        m->lead_again_ms = loop_now_ms(m->o.loop) + AGAIN_MS;
    } else {
        loop_defer(m->o.loop, &m->settle);
    }
}

/* ---- the lease ---- */

static void on_lease(void *ctx, struct str bytes)
{
    struct mirror *m = ctx;
    struct mirror_answer a;
    if (mirror_read(bytes, &a) < 0)
        return;
    int64_t ttl = (int64_t)a.numbers[LEASE_TTL];
    m->lease = ttl > 0 ? (int64_t)a.numbers[LEASE_ID] : 0;
    m->lease_until_ms = ttl > 0 && ttl < 3600 ? m->lead_sent_ms + ttl * 1000 - EARLY_MS : 0;
    m->renew_ms = m->lead_sent_ms + RENEW_MS;
}

/* A KeepAlive is a stream; here each has one question. */
static void ask_lease(struct mirror *m)
{
    static const struct grpc_client_handlers handlers = {on_lease, on_end};
    struct buf out;
    buf_init(&out, 64);
    protowire_put_i64(&out, 1, m->lease ? m->lease : MIRROR_LEASE_S);
    lead_call(m, m->lease ? "/etcdserverpb.Lease/LeaseKeepAlive" : "/etcdserverpb.Lease/LeaseGrant", &out, &handlers);
}

/* ---- the key ---- */

static void on_key(void *ctx, struct str bytes)
{
    struct mirror *m = ctx;
    struct mirror_answer a;
    if (mirror_read(bytes, &a) == 0 && a.numbers[TXN_SUCCEEDED])
        m->lead_revision = a.revision;
}

static void put_key(struct mirror *m, const struct store_value *now)
{
    static const struct grpc_client_handlers handlers = {on_key, on_end};
    char value[MIRROR_HOST + 20];
    struct buf out, key CLEANUP_BUF;
    buf_init(&out, 4096);
    buf_init(&key, 1024);
    mirror_put_key(&key, m, STR(KEY));
    STR_MUST_FORMAT(value, sizeof value, "%016llx %s", (unsigned long long)m->o.id, m->name);
    mirror_put_test(&out, TEST_MOD_IS, buf_str(&key), STR(""), now ? now->mod_revision : 0);
    mirror_put_put(&out, buf_str(&key), str_of(value), m->lease);
    lead_call(m, "/etcdserverpb.KV/Txn", &out, &handlers);
}

/* ---- all of it ---- */

void lead_check(struct mirror *m)
{
    if (!m->loaded)
        return;
    int64_t now = loop_now_ms(m->o.loop);
    const struct store_value *key = store_get(m->store, STR(KEY));
    bool mine = leads(m, key);
    uint64_t who = holder(key);
    if (mine != store_leading(m->store))
        log_info("etcd: this control plane %s", mine ? "leads" : key && key->mod_revision == m->lead_revision
                                                            ? "lost leadership: the lease was not renewed in time"
                                                            : "lost leadership: the lease expired");
    if (m->following || mine != store_leading(m->store))
        store_order_lead(m->store, mine ? m->o.id : who == m->o.id ? 0 : who);
    else if (m->troubled && !mine)
        store_order_lead(m->store, 0);
    if (m->lease && now >= m->lease_until_ms)
        m->lease = 0;
    bool open = mine || !key || who == m->o.id; /* else another leads */
    if (!open || m->resigns || !m->following || m->lead || now < m->lead_again_ms || m->lead_revision > store_revision(m->store))
        return;
    if (!m->lease || now >= m->renew_ms)
        ask_lease(m);
    else if (!mine)
        put_key(m, key);
}

void lead_over(struct mirror *m)
{
    m->lead = NULL;
    m->renew_ms = 0;
}

static void on_nothing(void *ctx, struct str bytes)
{
    (void)ctx;
    (void)bytes;
}

static void on_revoked(void *ctx, enum grpc_status status, const char *message, bool lost)
{
    struct mirror *m = ctx;
    on_end(ctx, status, message, lost);
    loop_timer_set(m->o.loop, &m->resigned, 0);
}

void mirror_step_down(void *order_self)
{
    struct mirror *m = order_self;
    m->lead_again_ms = loop_now_ms(m->o.loop) + MIRROR_LEASE_S * 1000 + RENEW_MS;
}

void mirror_resign(void *order_self)
{
    static const struct grpc_client_handlers handlers = {on_nothing, on_revoked};
    struct mirror *m = order_self;
    struct buf out;
    m->resigns = true;
    loop_timer_set(m->o.loop, &m->resigned, m->lease && m->following ? RESIGN_MS : 0);
    if (!m->lease || !m->following)
        return;
    buf_init(&out, 64);
    protowire_put_i64(&out, 1, m->lease);
    lead_call(m, "/etcdserverpb.Lease/LeaseRevoke", &out, &handlers);
}
