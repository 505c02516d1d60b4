/*
 * A command's connection to its cluster. Requests block: each runs the event loop until it ends.
 *
 *   struct session s;
 *   session_init(&s, args);
 *   int rc = session_open(&s, &err);
 *   ...
 *   return session_finish(&s, rc, &err);
 */
#ifndef CLI_SESSION_H
#define CLI_SESSION_H

#include "cmd/cli/args.h"
#include "cmd/cli/credential_plugin.h"
#include "cmd/cli/terminal.h"
#include "lib/ipc/outbound_client.h"

#define MACHINE_API_VERSION "machine.keelson.dev/v1alpha1"
#define MACHINE_API         "/apis/" MACHINE_API_VERSION

enum { SESSION_ARENA_BYTES = 1024 * 1024 * 1024 };

struct session {
    const struct cli_command *command; /* or NULL */
    struct kubeconfig_flags flags;
    int64_t request_timeout_ms; /* 0: none */
    const char *output;         /* --output, or NULL */
    int64_t outage_limit_ms;    /* see session_wait; 0: none */
    bool outlasts_outages;      /* the user limits the waiting with --timeout */
    int64_t outage_began_ms;    /* since when no request was served; 0: the last one was */
    struct arena memory;        /* lives as long as the session */
    struct arena *arena;        /* holds responses: `memory`, or that of a round of session_wait */
    struct kubeconfig config;
    struct credential credential; /* of the plugin */
    bool rescue;                  /* the server is a node's rescue port */
    struct str pin;               /* empty, or the hash of that server's public key */
    struct loop *loop;
    struct outbound_client *outbound;
    struct url_tls *tls;
    struct progress progress;
    struct json *warnings; /* of the server that were printed, as keys */
    /* The last response, also after a failure. */
    int status; /* 0: there was none */
    bool sent;  /* the request may have reached the server */
    struct buf body;
    int64_t server_time_ms; /* by the Date of a response, else by the local clock */
};

/* Takes the flags that select a cluster. It allocates nothing. */
void session_init(struct session *s, const struct args *a);
/* Finds the cluster; connects to nothing yet. */
int session_open(struct session *s, struct err *err) MUST_CHECK;
/* The same for a node's rescue port, at HOST[:PORT], with the kubeconfig's client certificate. pin:
 * NULL, or sha256//BASE64 of the node's public key in place of the cluster's CA. */
int session_open_rescue(struct session *s, const char *address, const char *pin,
                        struct err *err) MUST_CHECK;
/* Of an open session: `given`, or if that is NULL the context's, or "default". */
const char *session_namespace(const struct session *s, const char *given);
/* Further requests have these credentials and no others; texts are kept. A CA ends
 * --insecure-skip-tls-verify. */
void session_use_certificate(struct session *s, struct str ca_pem, struct str cert_pem,
                             struct str key_pem);
/* The next request opens a new connection. */
void session_disconnect(struct session *s);
/* Frees it, prints err if rc < 0, and returns the exit status. */
int session_finish(struct session *s, int rc, const struct err *err);

struct session_upload {
    int fd;             /* read from where it stands */
    int64_t size_bytes; /* -1: unknown */
};

struct session_request {
    const char *method; /* NULL: GET */
    const char *path;   /* NULL: out of memory */
    /* At most one of these three. */
    const struct json *object; /* a merge patch with PATCH */
    struct str text;
    const struct session_upload *upload;
    /* Receives the body of a successful response, whatever its size. NULL: it is collected. */
    int (*sink)(void *ctx, struct str bytes, struct err *err);
    void *ctx;
    const char *progress; /* what the transfer is called; NULL: it is not shown */
};

/* A status other than 2xx is a failure with the server's message, and with the code that has this
 * status in lib/base/err.h; -E_UNAVAILABLE for 429 and most of 5xx. ret_json may be NULL. */
int session_request(struct session *s, const struct session_request *r, struct json **ret_json,
                    struct err *err) MUST_CHECK;
int session_get(struct session *s, const char *path, struct json **ret_json,
                struct err *err) MUST_CHECK;
/* Visits the items of a list, which are valid only during the call. paged: only a part of the list
 * is in memory at a time. */
int session_each(struct session *s, const char *path, bool paged,
                 void (*visit)(void *ctx, const struct json *item), void *ctx,
                 struct err *err) MUST_CHECK;
/* The array of the Nodes that run Keelson; others are named on stderr.
 * -E_NOT_FOUND: there are none. */
int session_get_nodes(struct session *s, const struct json **ret_nodes, struct err *err) MUST_CHECK;
/* PREFIX, the percent-encoded name, SUFFIX; NULL if memory ran out. */
const char *session_path(struct session *s, const char *prefix, const char *name,
                         const char *suffix);
/* Whether the failure may pass by itself, as while a node reboots. */
bool session_is_transient(int rc);
/* Whether the last request had no response, or that of a server without quorum or of a proxy
 * without a server: 502 to 504. */
bool session_is_unserved(const struct session *s);
/* The name of the development cluster that the context selects, or NULL. */
const char *session_dev_cluster(const struct session *s);

int session_pause(struct session *s, int64_t delay_ms, struct err *err) MUST_CHECK;
/* Calls check until it returns 1, with an arena that is cleared after each call. It returns 0 to be
 * called again, and so does a transient failure, which is shown as progress. timeout_ms: 0 for no
 * limit; -E_TIMEOUT names the last state. Once no request was served for outage_limit_ms, it
 * fails with -E_UNAVAILABLE, or with outlasts_outages says so each minute. */
int session_wait(struct session *s, int64_t timeout_ms,
                 int (*check)(struct session *s, void *ctx, struct err *err), void *ctx,
                 struct err *err) MUST_CHECK;

/* For request.c: renews the plugin's credential if it has expired, and sets `tls`. */
int session_refresh_credential(struct session *s, struct err *err) MUST_CHECK;

#endif
