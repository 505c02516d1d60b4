/* Owns the audit policy, log and webhook, and reports their losses. */
#ifndef API_AUDIT_BACKENDS_H
#define API_AUDIT_BACKENDS_H

#include "controlplane/api/audit/audit_webhook.h"
#include "lib/base/metrics.h"

struct audit_loss {
    uint64_t reported; /* events */
    int64_t until_ms;
};

struct audit {
    struct audit_policy *policy;
    struct audit_log *log; /* NULL: events go to stream_fd */
    int stream_fd;
    int (*write)(int fd, struct str bytes, struct err *err);
    struct audit_webhook *webhook; /* or NULL */
    struct metric *events, *dropped, *lost, *pending;
    struct audit_loss log_loss, webhook_loss;
};

/* Sets api->audit if keelson.yaml (`settings`) has a policy. The log goes into the directory
 * dir_fd. webhook_fd is ROLE_SOCKET_AUDIT_WEBHOOK or -1, and is closed. */
int audit_open(struct api *api, const struct json *settings, int dir_fd, int webhook_fd,
               struct err *err) MUST_CHECK;
/* The same for kube-apiserver's --audit-log-path: each event is written at once to fd, which is
 * kept. */
int audit_open_stream(struct api *api, const struct json *policy, int fd,
                      struct err *err) MUST_CHECK;
void audit_tick(struct api *api);
void audit_free(struct api *api);

#endif
