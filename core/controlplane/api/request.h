/*
 * A request: who asks what, in which form, and how far it is.
 *
 * Life of a request: api_handle counts as an entry, and so does each callback (store, timer,
 * client). request_leave frees a request that has ended once the last entry is left, so no function
 * on the stack ever sees a freed one. The same holds for its arenas, its write and its verb's state:
 * a response frees none of them. A request that waits for the store holds in_store and is freed by
 * the store's answer.
 *
 * A step of a request (authentication, flow control, admission, conversion) returns one of:
 *   0              it goes on
 *   REQUEST_WAITS  the step goes on by its callback, unless the request ends first
 *   -E_*           it was answered (status.h)
 * After anything but 0 the caller returns.
 */
#ifndef API_REQUEST_H
#define API_REQUEST_H

#include "controlplane/api/api.h"
#include "controlplane/api/pools.h"
#include "lib/base/arena.h"
#include "lib/base/limits.h"
#include "kube/schema/schema.h"
#include "lib/net/url.h"

enum { REQUEST_WAITS = 1 };

enum { WARNINGS_MOST = 80 }; /* with the other headers, fewer than LIMIT_HEADER_COUNT */
/* Of those that patch one object at once, one gets through in each attempt. */
enum { WRITE_RETRIES = 256 };

/* ---- request_info.c ---- */
struct url {
    struct str target; /* as it was sent: for the audit log and for other API servers */
    struct str path;   /* without the query; decoded if aggregated, or unless is_resource */
    struct url_query query;
    bool is_resource; /* below /api/VERSION or /apis/GROUP/VERSION, with a resource */
    const char *verb; /* "get", "list" ... or the lower-case method */
    struct str group, version, ns, resource, name, subresource; /* decoded; n == 0: none */
    struct str proxy_root; /* the path up to a proxy subresource, undecoded */
    struct str rest;       /* what follows that, as url_path_decode returns it; or empty */
    bool extra_segments;   /* after the subresource: no resource of this server has such paths */
    bool aggregated;       /* read by aggregate/path.h; only such a request is passed on */
    bool verb_in_path;     /* of an aggregated one: by the prefix "watch" or "proxy" */
};

/* -E_BAD_REQUEST: an encoded slash, a dot segment or a NUL in what names an object; -E_LIMIT. */
int url_parse(struct arena *a, const char *method, struct str target, struct url *ret,
              struct err *err) MUST_CHECK;
static inline struct str url_param(const struct url *u, const char *name)
{
    return url_query_get(&u->query, name);
}
static inline bool url_flag(const struct url *u, const char *name)
{
    return url_query_flag(&u->query, name);
}
/* Does a request of it end at a kubelet or a pod (exec, log, proxy ...)? NULL: no. */
bool resource_connects(const struct schema_resource *res);

/* ---- who asks (auth/) ---- */
struct user {
    const char *name, *uid;
    const char **groups; /* in the arena that they were added with */
    size_t group_count, group_room;
    struct json *extra; /* key: list of texts; or NULL */
};
/* May move volumes and Members to a node's new name (ctl/nodes/node_rename.c). */
#define USER_NODE_RENAME "system:serviceaccount:kube-system:node-rename-controller"
bool user_in(const struct user *u, const char *group);
/* Each group once. false: out of memory. */
bool user_add_group(struct arena *a, struct user *u, const char *group);
/* The same for long lists: duplicates stay, as they do upstream. */
bool user_append_group(struct arena *a, struct user *u, const char *group);

struct request_certificate { /* what revocations are compared with */
    const char *user;        /* NULL: the request has other credentials */
    uint8_t public_hash[SHA256_BYTES];
    int64_t issued_s;
    bool of_worker; /* a node's, and not known to be one that a control plane node issued to itself */
};

/* ---- the form of the answer (reply.h) ---- */
enum media { MEDIA_JSON, MEDIA_YAML, MEDIA_PROTOBUF };
enum form { FORM_OBJECT, FORM_TABLE, FORM_PARTIAL, FORM_DISCOVERY };
struct accept {
    enum media media;
    enum form form;
    bool pretty;
    struct str group, version; /* of a Table or partial object */
};

struct audit_request;
struct crd;
struct flow_entry;
struct kind;
struct oidc_wait;
struct write;

struct api_request {
    struct list link; /* of api->requests, or of api->guarded */
    struct api *api;  /* NULL: the api is gone */
    const struct api_reply_ops *ops;
    void *ctx;
    unsigned entered;
    bool ended, in_store, head_sent, needs_leader;
    bool outlasts_caller; /* api_request_cancel only discards its response */
    bool guarded; /* it has ended, but is kept while its caller relays the stream */
    struct arena arena; /* for the request's life */
    struct arena work;  /* of one attempt */
    const char *method;
    struct url url;
    struct user user;
    struct holder_name holder; /* its address, until it has authenticated */
    struct share_claim stream_claim, memory_claim;
    struct request_certificate certificate;
    struct net_addr source; /* of its connection; family 0: it has none */
    int64_t connected_ms;   /* as in api_peer */
    struct console_login *console_login; /* auth/console_login.h; or NULL */
    struct accept accept;
    struct api_header *headers; /* all of api_call */
    size_t header_count;
    struct str body, content_type;
    struct str if_none_match, accept_header, user_agent, audit_header, origin, host;
    struct user *as; /* whom the Impersonate- headers name; NULL: there are none */
    const char *impersonation_constraint; /* the verb that allowed that; NULL: `impersonate` */
    const struct schema_resource *resource; /* of the path; NULL for non-resource requests */
    struct crd *crd;                        /* that made the resource, or NULL */
    const struct kind *kind;
    const char **warnings; /* WARNINGS_MOST, from the first one on */
    size_t warning_count, path_warnings; /* the first ones are of the path: no attempt drops them */
    unsigned attempts;
    bool dry_run;
    bool without_quorum; /* it is served from this replica, which may be behind */
    bool redacts; /* redaction.h */
    const struct json *delete_options; /* of the body and the query together, for admission */
    struct flow_entry *flow; /* waits, or holds seats; flow/flow.h */
    const char *flow_schema_uid, *flow_level_uid; /* what it was counted to; NULL: nothing */
    int retry_after; /* seconds, of a refusal; 0: none */
    struct audit_request *audit; /* in arena; NULL: nothing is told of it */
    int64_t began_us;
    int64_t timeout_ms; /* after which it is answered 504; 0: never (watches, streams) */
    struct loop_timer deadline; /* armed once it has to wait for something */
    int status;        /* of the answer; 0: none yet */
    size_t sent_bytes; /* of an answer in one piece */
    struct write *write; /* in work */
    void (*on_stored)(struct api_request *r, const struct store_result *result);
    void *state;   /* what the verb keeps from one callback to the next; on_cancel frees it */
    bool watching; /* it is a watch, whose head is or will be sent */
    struct conversion_state *conversion; /* conversion/conversion.h */
    struct api_peer *peer;              /* a copy, while authentication waits */
    struct auth_reviews *reviews;       /* auth/webhook/review.h */
    struct oidc_wait *oidc_wait;        /* auth/oidc/oidc_auth.h */
    void (*on_cancel)(struct api_request *r); /* frees what the verb holds */
    void (*on_drained)(struct api_request *r);
    struct paced *paced;  /* pacer.h; or NULL */
    size_t counted_bytes; /* in api->request_bytes */
    struct list turn_link; /* verbs/large_writes.h */
    void (*on_turn)(struct api_request *r);
    bool caught_up; /* request_catch_up was called */
    void (*on_caught_up)(struct api_request *r);
};

/* It is returned entered. NULL: out of memory. */
struct api_request *request_new(struct api *api, const struct api_reply_ops *ops, void *ctx);
/* The same for a GET of the server's own, which has no client and is neither authorized nor counted. */
struct api_request *request_new_internal(struct api *api);
void request_enter(struct api_request *r);
void request_leave(struct api_request *r); /* may free it */
/* Ends the answer (unless the caller is gone). The request must be entered. */
void request_end(struct api_request *r);
void request_abort(struct api_request *r); /* after the head: the body ends before it is whole */
/* Ends it likewise. That of a web console session is guarded, so request_abort still closes it. */
void request_proxy(struct api_request *r, const struct api_proxy_target *to);
void request_gone(struct api_request *r); /* the caller went away */
void request_warn(struct api_request *r, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* A step: waits until this replica has what was acknowledged anywhere, or until that has failed.
 * A request waits at most once. */
int request_catch_up(struct api_request *r, void (*resume)(struct api_request *r));
/* store_txn whose answer goes to on_stored; nonzero: answered with an error. */
int request_txn(struct api_request *r, const struct store_compare *compares, size_t compare_count,
                const struct store_op *ops, size_t op_count,
                void (*on_stored)(struct api_request *r, const struct store_result *result));

#endif
