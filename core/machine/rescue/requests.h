/* Authorizes and serves the requests of the rescue port. See rescue.h for the routes. */
#ifndef RESCUE_REQUESTS_H
#define RESCUE_REQUESTS_H

#include "kube/logs/log_service.h"
#include "lib/ipc/machine_report.h"
#include "lib/net/revocation_list.h"
#include "machine/rescue/memory.h"

enum { RESCUE_DOWNLOADS_MAX = 32 }; /* that a session remembers */

/* Of the rescue page. It exists while memory.access has a token. */
struct rescue_session {
    unsigned rights;
    char passphrase[CONFIG_PASSPHRASE]; /* "": the node has none */
    int64_t started_ms, used_ms;
    struct rescue_download *downloads[RESCUE_DOWNLOADS_MAX]; /* a ring; NULL: unused */
    uint64_t download_count;
};

/* The context of rescue_handlers. */
struct rescue_server {
    struct role_env *env;
    struct machine_operations operations;
    struct log_service logs;
    struct rescue_memory memory;
    struct rescue_session session;
    void (*code_changed)(struct rescue_server *s);
    struct machine_report_watch watch;
    struct machine_report report; /* the last one, which points into the watch */
    bool has_trust;
    struct revocation_list revocations;
    struct list streams;    /* the requests whose response comes through a pipe */
    uint64_t request_count; /* including those that were refused */
};

extern const struct http_server_handlers rescue_handlers;

/* Whether there is a session. Ends one that has expired. */
bool rescue_session_is_open(struct rescue_server *s);
/* Also aborts its transfers. */
void rescue_session_end(struct rescue_server *s);

#endif
