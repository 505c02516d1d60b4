/* See store_alarm.h. */
#include "controlplane/store/store_alarm.h"

#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "kube/client/controller.h"
#include "controlplane/store/largest.h"
#include "controlplane/store/shares.h"

enum {
    LOOK_MS = 5 * 1000,
    AGAIN_S = 30 * 60, /* Events live for an hour */
    MEASURE_S = 60,
    NEAR_PERCENT = 80,
    WELL_PERCENT = 75, /* not at each object that comes and goes */
    MIB = 1024 * 1024,
};

enum level { WELL, NEAR, OVER_SHARE, REACHED };

struct store_alarm {
    struct store *store;
    const char *node_name;
    struct controller *controller;
    enum level told;
    int64_t told_s, measured_s;
    struct largest *largest; /* while the store is being measured */
    store_alarm_fn *report;
    void *ctx;
    int64_t full_told_s;       /* of the last Event about a full disk; 0: it has room */
    int64_t compaction_told_s; /* of the last Event about a failed compaction; 0: it works */
};

static enum level level_of(const struct store *store, const struct store_stats *s, enum level before)
{
    if (s->quota_reached)
        return REACHED;
    if (store_shares_exceeded(store))
        return OVER_SHARE;
    uint64_t from = s->quota_bytes / 100 * (before == WELL ? NEAR_PERCENT : WELL_PERCENT);
    return s->quota_bytes && s->used_bytes >= from ? NEAR : WELL;
}

static struct json *own_node(const struct store_alarm *m, struct arena *a)
{
    struct json *node = json_new(a, JSON_OBJECT), *meta = json_object_at(a, node, "metadata");
    json_set_cstr(a, node, "apiVersion", "v1");
    json_set_cstr(a, node, "kind", "Node");
    json_set_cstr(a, meta, "name", m->node_name);
    json_set_cstr(a, meta, "uid", m->node_name); /* as kubelets refer to their own */
    return node;
}

static void tell_compaction(struct store_alarm *m, struct plan *p, struct arena *a, const char *failure)
{
    if (!failure) {
        m->compaction_told_s = 0;
    } else if (!m->compaction_told_s || plan_now_s(p) - m->compaction_told_s >= AGAIN_S) {
        m->compaction_told_s = plan_now_s(p);
        plan_event(p, own_node(m, a), "Warning", "EtcdCompactionFailed", "store", failure);
    }
}

static void tell_disk(struct store_alarm *m, struct plan *p, struct arena *a)
{
    if (!store_disk_full(m->store)) {
        if (m->full_told_s)
            plan_event(p, own_node(m, a), "Normal", "StoreDiskHasRoom", "store", "the store's disk has room again");
        m->full_told_s = 0;
    } else if (!m->full_told_s || plan_now_s(p) - m->full_told_s >= AGAIN_S) {
        m->full_told_s = plan_now_s(p);
        plan_event(p, own_node(m, a), "Warning", "StoreDiskFull", "store", STORE_DISK_FULL);
    }
}

static void tell(struct store_alarm *m, struct plan *p, struct arena *a, enum level level, const struct store_stats *s)
{
    static const struct {
        const char *type, *reason, *what;
    } words[] = {
        [WELL] = {"Normal", "StoreHasRoom", "usage is back to normal"},
        [NEAR] = {"Warning", "StoreNearQuota", "close to the quota, at which writes that add or grow objects will be "
                                               "rejected; delete unneeded objects, or raise store.quota"},
        [OVER_SHARE] = {"Warning", "StoreAtQuota", "that is its whole share, so its writes that add or grow objects "
                                                   "are rejected; delete unneeded objects, or raise store.quota"},
        [REACHED] = {"Warning", "StoreAtQuota", "writes that add or grow objects are rejected, except for pods, "
                                                "leases and repairs while a reserve lasts; delete unneeded "
                                                "objects, or raise store.quota"},
    };
    struct buf largest CLEANUP_BUF;
    buf_init(&largest, 8 * STORE_KEY_MAX);
    store_shares_describe(m->store, STR(""), &largest);
    buf_printf(&largest, ": %s. Largest: ", words[level].what);
    largest_describe(m->largest, &largest);
    const char *text = arena_printf(a, "The cluster's objects use %.1f MiB of a quota of %.1f MiB%s",
                                    (double)s->used_bytes / MIB, (double)s->quota_bytes / MIB, buf_cstr(&largest));
    if (!text)
        return;
    m->measured_s = plan_now_s(p);
    m->report(m->ctx, level == REACHED, level == WELL ? NULL : text);
    if (level == m->told && (level == WELL || plan_now_s(p) - m->told_s < AGAIN_S))
        return;
    m->told = level;
    m->told_s = plan_now_s(p);
    if (level == WELL)
        log_info("%s", text);
    else
        log_warn("%s", text);
    plan_event(p, own_node(m, a), words[level].type, words[level].reason, "store", text);
}

static int reconcile(void *ctx, const char *key, struct arena *a, struct plan *p, struct err *err)
{
    struct store_alarm *m = ctx;
    struct store_stats s;
    (void)key;
    (void)err;
    store_stats(m->store, &s);
    enum level level = level_of(m->store, &s, m->told);
    if (!m->largest && (level != m->told || (level != WELL && plan_now_s(p) - m->measured_s >= MEASURE_S)))
        m->largest = mem_zalloc(sizeof *m->largest);
    if (m->largest && largest_step(m->largest, m->store) == 0) {
        tell(m, p, a, level, &s);
        mem_free(m->largest);
        m->largest = NULL;
    }
    tell_disk(m, p, a);
    tell_compaction(m, p, a, s.etcd.compaction_failure);
    plan_requeue(p, m->largest ? 1 : LOOK_MS);
    return 0;
}

int store_alarm_new(struct store *store, const char *node_name, struct client *client, store_alarm_fn *report,
                    void *ctx, struct store_alarm **ret_alarm)
{
    struct store_alarm *m = mem_zalloc(sizeof *m);
    if (!m)
        return -E_NOMEM;
    m->store = store;
    m->report = report;
    m->ctx = ctx;
    m->node_name = node_name;
    struct controller_options o = {
        .client = client, .name = "store-alarm", .workers = 1, .reconcile = reconcile, .ctx = m};
    int rc = controller_new(&o, &m->controller);
    if (rc < 0) {
        mem_free(m);
        return rc;
    }
    controller_enqueue(m->controller, "store");
    *ret_alarm = m;
    return 0;
}

void store_alarm_free(struct store_alarm *m)
{
    if (!m)
        return;
    m->report(m->ctx, false, NULL);
    controller_free(m->controller);
    mem_free(m->largest);
    mem_free(m);
}
