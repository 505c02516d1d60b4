/*
 * etcd's space. The leading control plane compacts etcd's history at an interval, up to the
 * revision of one interval ago. A compaction that fails and a write that is rejected for lack of
 * space are logged, and reported through store_stats.
 */
#include "controlplane/external_etcd/mirror_int.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"

static void on_response(void *ctx, struct str bytes)
{
    (void)ctx, (void)bytes;
}

static void on_compacted(void *ctx, enum grpc_status status, const char *message, bool lost)
{
    struct mirror *m = ctx;
    m->compaction = NULL;
    if (lost) {
        mirror_drop(m, message);
        return;
    }
    /* Another client, or etcd itself, may have compacted further. */
    if (status == GRPC_OK || strstr(message, "required revision has been compacted")) {
        m->compaction_failure[0] = 0;
        return;
    }
    m->compaction_failures++;
    str_shorten_format(
        m->compaction_failure, sizeof m->compaction_failure,
        "etcd refused to compact its history (%.200s), so its database grows until it rejects "
        "writes. %s etcd's own auto-compaction and set "
        "store.etcd.compaction_interval_seconds to 0",
        message,
        status == GRPC_PERMISSION_DENIED
            ? "Grant etcd's root role to the user in store.etcd.cert, or enable"
            : "If this persists, enable");
    log_warn("%s", m->compaction_failure);
}

void mirror_space_tick(struct mirror *m)
{
    static const struct grpc_client_handlers handlers = {on_response, on_compacted};
    const int64_t now_ms = loop_now_ms(m->o.loop), revision = m->compact_revision;
    if (!m->loaded || !store_leading(m->store)) {
        m->compact_revision = m->compact_ms = 0;
        m->compaction_failure[0] = 0; /* the next leader finds out for itself */
        return;
    }
    if (!m->o.compaction_ms || now_ms < m->compact_ms || !m->following || m->compaction)
        return;
    m->compact_revision = store_revision(m->store);
    m->compact_ms = now_ms + m->o.compaction_ms;
    if (!revision)
        return;
    struct buf out;
    buf_init(&out, 64);
    protowire_put_i64(&out, 1, revision);
    m->compaction = mirror_call(m, "/etcdserverpb.KV/Compact", &out, &handlers, m);
}

void mirror_space_rejected(struct mirror *m, const char *message)
{
    if (m->full || !strstr(message, "database space exceeded"))
        return;
    m->full = true;
    log_err("writes are rejected: " STORE_ETCD_FULL);
    m->o.trouble(m->o.ctx, STORE_ETCD_FULL);
}

void mirror_space_available(struct mirror *m)
{
    if (!m->full)
        return;
    m->full = false;
    log_info("etcd accepts writes again");
    m->o.trouble(m->o.ctx, "");
}

void mirror_space_stats(const void *self, struct store_stats *stats)
{
    const struct mirror *m = self;
    stats->etcd.used = true;
    stats->etcd.full = m->full;
    stats->etcd.compaction_failure = m->compaction_failure[0] ? m->compaction_failure : NULL;
    stats->etcd.compaction_failures = m->compaction_failures;
}
