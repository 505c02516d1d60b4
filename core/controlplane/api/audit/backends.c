/* See backends.h. */
#include "controlplane/api/audit/backends.h"

#include <inttypes.h>

#include "controlplane/api/audit/audit.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"

enum { LOSS_SHOWN_MS = 3600 * 1000 };

static void report_loss(struct api *api, const char *backend, struct audit_loss *loss,
                        uint64_t count, const char *cause)
{
    const int64_t now_ms = loop_now_ms(api->loop);
    if (count > loss->reported) {
        *loss = (struct audit_loss){count, now_ms + LOSS_SHOWN_MS};
        api_problem_set(api, backend, API_WARNING, "events lost by the %s: %" PRIu64 " (%s)",
                        backend, count, cause);
    } else if (now_ms >= loss->until_ms) {
        api_problem_clear(api, backend);
    }
}

static const char *describe(int cause)
{
    switch (cause) {
    case -E_BUSY:
        return "the disk is too slow; record less with api.audit_policy";
    case -E_NO_SPACE:
        return "the disk is full; free some space";
    case -E_EOF:
        return "the last line was cut off by a crash or power cut, so more may be missing";
    default:
        return err_text(cause);
    }
}

void audit_tick(struct api *api)
{
    struct audit *a = api->audit;
    if (!a || !a->log)
        return;
    const struct audit_log_state log = audit_log_state(a->log);
    metric_set(a->dropped, NULL, (double)log.dropped);
    report_loss(api, "audit log", &a->log_loss, log.dropped, describe(log.cause));
    if (!a->webhook)
        return;
    const struct audit_webhook_state webhook = audit_webhook_state(a->webhook);
    metric_set(a->lost, NULL, (double)webhook.lost);
    metric_set(a->pending, NULL, (double)webhook.pending_bytes);
    report_loss(api, "audit webhook", &a->webhook_loss, webhook.lost, webhook.cause);
}

void audit_free(struct api *api)
{
    struct audit *a = api->audit;
    if (!a)
        return;
    audit_webhook_free(a->webhook);
    audit_log_free(a->log);
    audit_policy_free(a->policy);
    mem_free(a);
    api->audit = NULL;
}
