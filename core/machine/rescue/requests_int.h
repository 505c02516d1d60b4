/* What requests.c shares with the files that serve its routes. */
#ifndef RESCUE_REQUESTS_INT_H
#define RESCUE_REQUESTS_INT_H

#include "lib/net/http/body_pipe.h"
#include "machine/rescue/requests.h"

enum rescue_right {
    RESCUE_DIAGNOSE = 1 << 0,  /* every client that is admitted */
    RESCUE_DATA = 1 << 1,      /* a session lacks it if the state partition was not mounted */
    RESCUE_SECRETS = 1 << 2,   /* a certificate, or a session with the passphrase */
    RESCUE_CONFIGURE = 1 << 3, /* only a certificate */
    RESCUE_SESSION = 1 << 4,   /* only a session */
};

struct rescue_request {
    struct rescue_server *server;
    struct http_request *http;
    struct arena arena;
    struct str path, query, token;
    const struct rescue_route *route;
    const char *user;
    unsigned rights;
    struct buf body;
    struct log_response *log;
    bool wants_html, dry_run, quiet;

    /* Of a response that an operation writes */
    struct list link; /* in server.streams */
    struct body_pipe pipe;
    struct rescue_download *download; /* or NULL */
    const char *content_type;
    bool responding, ended;
    struct err failure;
};

/* It responds, now or later, and that frees the request. */
typedef void rescue_serve_fn(struct rescue_request *q);

/* requests.c. The first four free the request. */
void rescue_request_free(void *q);
void rescue_fail(struct rescue_request *q, int rc, const char *message);
void rescue_reply(struct rescue_request *q, const char *content_type, struct str body);
void rescue_reply_json(struct rescue_request *q, const struct json *body);
/* length as for http_reply. extra may be NULL. */
void rescue_reply_head(struct rescue_request *q, int status, const char *content_type,
                       const struct http_header *extra, int64_t length);
/* A new object, with the passphrase of a session: see machine/init/operations/rescue.h. */
struct json *rescue_arguments(struct rescue_request *q);
/* Logs the request unless it is quiet. After a failure, which frees it, `done` does not run. */
void rescue_operate(struct rescue_request *q, enum machine_operation operation,
                    struct json *arguments, int input_fd, operation_done_fn *done);
void rescue_log(const struct rescue_request *q, const char *what);

/* changes.c */
rescue_serve_fn rescue_replace_configuration, rescue_discard_configuration, rescue_unlock,
    rescue_restore, rescue_issue_kubeconfig, rescue_describe_reinstall, rescue_reinstall,
    rescue_boot;

/* session.c */
rescue_serve_fn rescue_serve_page, rescue_log_in, rescue_log_out, rescue_serve_status;
int rescue_session_admit(struct rescue_request *q, struct err *err) MUST_CHECK;

/* transfers.c */
rescue_serve_fn rescue_list_volumes, rescue_list_files, rescue_read_files, rescue_list_backups,
    rescue_read_backup, rescue_downloads, rescue_prepare_download, rescue_download;
/* For a request that is freed. */
void rescue_transfer_done(struct rescue_request *q);
/* Aborts the session's transfers, and forgets its downloads. */
void rescue_transfers_end(struct rescue_server *s);

#endif
