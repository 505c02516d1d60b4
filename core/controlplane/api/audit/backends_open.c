/* See backends.h. Apart from backends.c, so that an API server links without file drivers. */
#include "controlplane/api/audit/audit.h"
#include "controlplane/api/audit/backends.h"
#include "controlplane/api/audit/policy_keys.h"
#include "controlplane/api/metrics.h"
#include "controlplane/api/problems.h"
#include "controlplane/api/server.h"
#include "lib/port/disk_dir.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

static const struct metric_spec
    events = {.name = "apiserver_audit_event_total",
              .help = "Number of audit events sent to the audit log."},
    dropped = {.name = "apiserver_audit_error_total",
               .help = "Number of audit events that could not be written to the audit log."},
    lost = {.name = "keelson_audit_webhook_lost_events_total",
            .help = "Number of events in the audit log that the webhook could not deliver."},
    pending = {.name = "keelson_audit_webhook_pending_bytes",
               .help = "Size of the audit events that the webhook has not delivered yet.",
               .type = METRIC_GAUGE};

static struct metric *add_metric(struct api *api, const struct metric_spec *spec)
{
    struct metric *m = metrics_add(api_metrics_registry(api), spec);
    metric_set(m, NULL, 0);
    return m;
}

static int open_log(struct api *api, const struct json *settings, int dir_fd, struct err *err)
{
    const int64_t size = json_path_i64(settings, "api.audit_log_file_size", AUDIT_LOG_FILE_BYTES);
    struct audit *a = api->audit = mem_zalloc(sizeof *a);
    struct disk disk;
    uint32_t run;
    if (!a)
        return err_set(err, E_NOMEM, "out of memory");
    a->events = add_metric(api, &events);
    a->dropped = add_metric(api, &dropped);
    int rc = disk_dir_open(dir_fd, &disk);
    if (rc < 0)
        return err_set(err, -rc, "audit log directory: %s", err_text(rc));
    crypto_random(&run, sizeof run);
    rc = audit_log_new(disk, (uint64_t)size, run, &a->log, err);
    if (rc < 0)
        disk.ops->done(disk.ctx);
    return rc;
}

static int open_webhook(struct api *api, int fd, struct err *err)
{
    struct audit *a = api->audit;
    CLEANUP_ARENA struct arena arena = {0};
    char text[AUDIT_WEBHOOK_SETTINGS_BYTES + 1];
    struct json *settings = NULL;
    size_t n = 0;
    arena_init(&arena, LIMIT_REQUEST_ARENA);
    a->lost = add_metric(api, &lost);
    a->pending = add_metric(api, &pending);
    int rc = file_read_fd(fd, text, sizeof text, &n, NULL);
    if (rc == 0)
        rc = json_parse(&arena, str_make(text, n), NULL, &settings, NULL);
    if (rc == 0)
        rc = audit_webhook_new(api, a->log, settings, &a->webhook);
    return rc < 0 ? err_set(err, -rc, "api.audit_webhook: %s", err_text(rc)) : 0;
}

int audit_open(struct api *api, const struct json *settings, int dir_fd, int webhook_fd,
               struct err *err)
{
    const struct json *policy = json_path(settings, "api.audit_policy");
    struct err typo = {0};
    if (audit_policy_check_keys(policy, &typo) < 0)
        api_problem_set(api, "audit-policy", API_WARNING,
                        "correct api.audit_policy, which may record more or less than intended: %s",
                        typo.text);
    int rc = policy ? open_log(api, settings, dir_fd, err) : 0;
    if (rc == 0 && policy)
        rc = audit_policy_new(policy, &api->audit->policy, err);
    if (rc == 0 && policy && webhook_fd >= 0)
        rc = open_webhook(api, webhook_fd, err);
    if (rc < 0)
        audit_free(api);
    if (webhook_fd < 0)
        return rc;
    /* Not a validation error, since the two keys can come from different layers. */
    if (!policy)
        api_problem_set(api, "audit-webhook", API_WARNING,
                        "api.audit_webhook has no events to send; set api.audit_policy");
    fd_close(webhook_fd);
    return rc;
}

int audit_open_stream(struct api *api, const struct json *policy, int fd, struct err *err)
{
    struct audit *a = api->audit = mem_alloc(sizeof *a);
    if (!a)
        return err_set(err, E_NOMEM, "out of memory");
    *a = (struct audit){.stream_fd = fd, .write = fd_write_all, .events = add_metric(api, &events)};
    const int rc = audit_policy_new(policy, &a->policy, err);
    if (rc < 0)
        audit_free(api);
    return rc;
}
