/* See metrics.h. */
#include "controlplane/controllers/metrics.h"

#include "controlplane/controllers/ctl_int.h"
#include "kube/client/queue_metrics.h"

void ctl_write_metrics(const struct ctl *c, struct buf *out)
{
    const struct ctl_unit *u;
    for (enum queue_metric which = 0; which < QUEUE_METRICS; which++) {
        metrics_write_head(out, &queue_metric_specs[which]);
        LIST_EACH (u, &c->units, link) {
            controller_write_metric(u->controller, which, out);
        }
    }
}
