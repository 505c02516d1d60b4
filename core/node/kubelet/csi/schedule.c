/*
 * Chooses a volume's next operation. Staging and each mount's publishing have the same states:
 *
 *   ABSENT --call sent--> UNCERTAIN --succeeded--> PRESENT
 *     ^                    |     ^                    |
 *     +--reverse call -----+     +--reverse call sent-+
 *        succeeded
 *
 * A first call that fails with a final error returns to ABSENT. What is found on disk after a
 * restart is UNCERTAIN. Invariants:
 *
 *  1. A volume has one operation at a time: the one that has been due the longest.
 *  2. A record is on disk before the call is sent, and until the reverse call has succeeded.
 *  3. A mount is published only while staging is PRESENT.
 *  4. A volume is unstaged only when it has no mounts, and forgotten only when it is ABSENT.
 */
#include "node/kubelet/csi/operation.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"

enum { STATS_YIELD_MS = 2000 }; /* for how long NodeGetVolumeStats may delay anything else */

struct choice {
    int64_t due_ms;
    void (*start)(struct csi_mount *m); /* NULL: csi_unstage */
    struct csi_mount *mount;
};

static int64_t later(int64_t a_ms, int64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

static void consider(struct choice *best, struct choice other)
{
    if (other.due_ms < best->due_ms)
        *best = other;
}

static int64_t set_up_due_ms(struct csi_mount *m, const struct csi_driver *driver)
{
    struct csi_volume *v = m->volume;
    bool unattached = v->attachable && !v->attached;
    if (!m->inputs_ready || (m->complete && !m->republish))
        return CSI_NEVER;
    if (m->usable && !m->complete && (!driver || unattached))
        return CSI_NEVER; /* found mounted: the pod waits for nothing */
    int64_t due_ms = later(m->backoff.due_ms, v->stage_backoff.due_ms);
    if (!driver || !unattached)
        return due_ms;
    if (!v->attach_wait_ms)
        v->attach_wait_ms = csi_now_ms(v->csi);
    return later(due_ms, v->attach_wait_ms + CSI_SLOW_MS); /* to report the reason */
}

static struct choice choose(struct csi_volume *v, bool with_stats)
{
    const struct csi_driver *driver = csi_driver_find(v->csi, v->driver);
    unsigned capabilities = driver ? driver->capabilities : 0;
    struct choice best = {.due_ms = CSI_NEVER};
    struct csi_mount *m;
    if (list_empty(&v->mounts))
        return (struct choice){.due_ms = v->unstage_backoff.due_ms};
    LIST_EACH (m, &v->mounts, volume_link) {
        if (m->released) {
            consider(&best, (struct choice){m->backoff.due_ms, csi_unpublish, m});
            continue;
        }
        consider(&best, (struct choice){set_up_due_ms(m, driver), csi_set_up, m});
        if (!m->complete)
            continue;
        if (m->awaits_expansion || (m->claim && !m->read_only && (capabilities & CSI_CAN_EXPAND)))
            consider(&best, (struct choice){v->expand_backoff.due_ms, csi_expand, m});
        if (with_stats && (capabilities & CSI_CAN_GET_STATS))
            consider(&best, (struct choice){v->stats_due_ms, csi_update_stats, m});
    }
    return best;
}

/* Tells pods of mounts that have become usable or are gone. */
static void settle_mounts(struct csi_volume *v)
{
    struct csi_mount *m, *next;
    LIST_EACH_SAFE (m, next, &v->mounts, volume_link) {
        bool gone = m->released && m->published == CSI_ABSENT && !m->recorded &&
                    !(v->operation && v->operation->mount == m);
        bool ready = !m->released && !m->usable && m->complete && !m->awaits_expansion;
        struct pod *p = gone || ready ? pods_get(v->csi->node, m->pod_uid) : NULL;
        if (p)
            volumes_changed(p);
        m->usable |= ready;
        if (gone)
            csi_mount_free(m);
    }
}

static void wake_at(struct csi_volume *v, int64_t due_ms)
{
    if (due_ms != CSI_NEVER)
        loop_timer_set(v->csi->node->loop, &v->timer, later(due_ms - csi_now_ms(v->csi), 0));
}

static void supervise(struct csi_volume *v)
{
    struct csi_operation *op = v->operation;
    int64_t now_ms = csi_now_ms(v->csi);
    if (op->driver_call && op->method == CSI_GET_STATS) {
        int64_t yield_ms = later(choose(v, false).due_ms, op->call_started_ms + STATS_YIELD_MS);
        if (yield_ms > now_ms) {
            wake_at(v, yield_ms);
            return;
        }
        v->stats = (struct csi_stats){0};
        csi_operation_end(op);
    } else if (now_ms < op->call_started_ms + CSI_SLOW_MS) {
        wake_at(v, op->call_started_ms + CSI_SLOW_MS);
    } else {
        csi_operation_report_slow(op);
    }
}

void csi_volume_sync(void *volume)
{
    struct csi_volume *v = volume;
    if (!v->csi->recovered)
        return;
    settle_mounts(v);
    if (!v->operation && list_empty(&v->mounts) && v->staged == CSI_ABSENT && !v->recorded) {
        csi_volume_free(v);
        return;
    }
    if (v->operation) {
        supervise(v);
        return;
    }
    const struct choice next = choose(v, true);
    if (next.due_ms > csi_now_ms(v->csi))
        wake_at(v, next.due_ms);
    else if (next.start)
        next.start(next.mount);
    else
        csi_unstage(v);
}
