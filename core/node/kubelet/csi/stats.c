/* A volume's usage and condition, read from its driver once a period. Scrapes use the last result.
 */
#include "lib/base/log.h"
#include "node/kubelet/csi/operation.h"

/* No event, as upstream by default: some drivers report every volume as abnormal. */
static void log_abnormal(const struct csi_volume *v, struct str message)
{
    struct err text;
    csi_text_sanitize(message, NULL, &text);
    log_warn("volume %s is abnormal: %s", v->key, text.text);
}

static void on_stats(struct csi_operation *op, const struct plugin_result *r)
{
    struct csi_volume *v = op->volume;
    if (r->failure && !v->stats_failing)
        log_warn("volume %s has no statistics: %s", v->key, r->failure);
    v->stats_failing = r->failure != NULL;
    if (!r->failure) {
        bool was_abnormal = v->stats.abnormal;
        struct str message = csi_stats_decode(r->reply, &v->stats);
        v->stats.has_condition &= (op->capabilities & CSI_CAN_REPORT_CONDITION) != 0;
        if (v->stats.has_condition && v->stats.abnormal && !was_abnormal)
            log_abnormal(v, message);
    } else {
        v->stats = (struct csi_stats){0};
    }
    csi_operation_next(op);
}

static void get_stats(struct csi_operation *op)
{
    const struct csi_request r = csi_operation_request(op);
    csi_operation_call(op, CSI_GET_STATS, &r, on_stats);
}

void csi_update_stats(struct csi_mount *m)
{
    static csi_step_fn *const steps[] = {get_stats, NULL};
    static const struct csi_phase silent = {0};
    m->volume->stats_due_ms = csi_now_ms(m->volume->csi) + CSI_PERIOD_MS;
    csi_operation_start(m->volume, &(struct csi_operation_plan){steps, &silent, m, NULL});
}
