/*
 * Posts the audit log to a receiver as EventLists, in order and at least once. The log's files are
 * the queue, so only one batch is in memory, and a restart loses nothing. Events are lost if the
 * log rotates past them, or if the receiver rejects them as invalid.
 */
#ifndef API_AUDIT_AUDIT_WEBHOOK_H
#define API_AUDIT_AUDIT_WEBHOOK_H

#include "controlplane/api/audit/audit_log.h"

enum {
    AUDIT_BATCH_EVENTS = 400,
    AUDIT_BATCH_BYTES = 1024 * 1024, /* the event that passes it is the last */
    AUDIT_WEBHOOK_SETTINGS_BYTES = 32 * 1024,
};

struct api;
struct audit_webhook;
struct json;

struct audit_webhook_state {
    uint64_t lost;     /* events, by this process */
    const char *cause; /* of the last loss, with its remedy */
    uint64_t pending_bytes;
};

/* settings: api.audit_webhook of keelson.yaml; copied. Only -E_NOMEM: whatever prevents delivery is
 * reported through controlplane/api/problems.h. */
int audit_webhook_new(struct api *api, struct audit_log *log, const struct json *settings,
                      struct audit_webhook **ret_webhook) MUST_CHECK;
void audit_webhook_free(struct audit_webhook *h); /* accepts NULL */
struct audit_webhook_state audit_webhook_state(const struct audit_webhook *h);

#endif
