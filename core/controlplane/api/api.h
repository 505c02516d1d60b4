/*
 * The API server without transport: requests in, streamed answers out. Two callers: the control
 * role for what front sends, and api/local for the in-process clients. Authentication,
 * authorization, admission and validation are the same for both.
 */
#ifndef API_API_H
#define API_API_H

#include "lib/codec/json.h"
#include "lib/codec/zone.h"
#include "lib/loop/loop.h"
#include "kube/machine_api/configuration_rules.h"
#include "lib/port/crypto.h"
#include "lib/port/net.h"
#include "controlplane/store/store.h"

struct api;
struct client;
struct front_aggregated;
struct schema_resource;
struct url_client;
struct api_request; /* one request being answered */

/* Who asks, as the transport knows it. */
struct api_peer {
    bool has_cert;                  /* a client certificate that chains to the cluster's CA */
    const char *cert_problem;       /* presented but not acceptable: why; then the answer is 401 */
    const char *cert_user;          /* CN */
    const char *const *cert_groups; /* O, NULL-terminated */
    const char *cert_fingerprint;   /* SHA-256, hex; or NULL */
    const uint8_t *cert_public_hash; /* these two as in struct cert_info; NULL: none */
    int64_t cert_issued_s;
    const char *authorization;      /* header value or NULL */
    const char *local_user;         /* in-process caller: user name; groups in cert_groups */
    const char *address;            /* text, for audit */
    int64_t cert_not_before_s, cert_not_after_s;
    const char *cert_uid; /* or NULL */
    int64_t connected_ms; /* loop_now_ms when its connection was accepted; 0: unknown */
};

struct api_header {
    struct str name, value; /* name in lower case */
};

struct api_call {
    const char *method;
    struct str target;                /* raw path and query */
    const struct api_header *headers; /* `upgrade` only if the transport can relay that */
    size_t header_count;
    struct api_peer peer;
    struct str body; /* whole (bounded by LIMIT_BODY_BYTES) */
    bool needs_leader; /* writes use store_txn_as_leader */
};

/* Where an exec, attach, portforward, log or proxy request must go. */
struct api_proxy_target {
    const char *host; /* IP */
    uint16_t port;
    const char *server_name; /* for TLS verification; "": TLS without it; NULL: plain HTTP */
    const char *target;      /* path and query */
    const char *prefix;      /* of a proxy: the path under which its root is seen; else NULL */
    const struct front_aggregated *aggregated; /* link/front_link.h; or NULL */
    bool gathered;           /* this kubelet and the next ones answer lists, which become one */
    const struct api_proxy_target *next;
    bool guarded; /* the request stays, until the caller cancels it or ops->abort closes the stream */
};

/* Among the headers of a watch's answer, for the transport, not for the client: what its events are for who gets
 * them one by one. "text": each ends with a line feed; "binary": each begins with its size, 32 bits, big-endian. */
#define API_HEADER_WATCH ":watch"
/* Likewise for the caller alone: the answer is large enough for gzip to pay. */
#define API_HEADER_LARGE "x-keelson-large"
/* Likewise: the response is that of an aggregated API server. */
#define API_HEADER_AGGREGATED "x-keelson-aggregated"

/* The answer; each returns false when the caller went away (the api then forgets the request). */
struct api_reply_ops {
    bool (*head)(void *ctx, int status, const struct api_header *headers, size_t header_count);
    /* Returns bytes now waiting unsent for this caller, so that watchers can be bounded; -1: gone.
     */
    int64_t (*body)(void *ctx, struct str bytes);
    void (*end)(void *ctx);
    void (*proxy)(void *ctx, const struct api_proxy_target *to);
    /* In place of end, when the body cannot be completed: the caller shall see that. NULL: end. */
    void (*abort)(void *ctx);
    /* Optional. Takes an object of a list or watch in place of its text in the body, where that text would be
     * a copy of the stored one. It may come before head. res NULL: only its metadata. Returns as body does. */
    int64_t (*stored)(void *ctx, const struct schema_resource *res, struct store_value *v, int64_t revision,
                      bool deleted);
    /* Optional. What the caller shares with others is backed up, so long responses should wait. */
    bool (*congested)(void *ctx);
    /* Optional. Before the response: whom the request has authenticated as (wire/holder.h). */
    void (*identified)(void *ctx, const char *holder);
};

struct backup_seal;
struct backup_writer;

/* What backups need beside the store. */
struct api_backups {
    /* A seal (store/backup/backup.h), borrowed for the call; done is called once, from the loop.
     * -E_NOT_FOUND: there is no passphrase. NULL: never one. */
    int (*seal)(void *ctx, void (*done)(void *arg, int rc, const struct backup_seal *seal), void *arg);
    void *ctx;
    const struct api_backup_files *files; /* machine/backups.h; NULL: none here. Outlives the api */
};

/* The other replicas of the store. */
struct api_replicas {
    bool (*connected)(void *ctx, uint64_t id); /* NULL: there are none */
    const char *address; /* where they reach this one; kept; or NULL */
    /* This one goes on without them (store/survivor.h): the store closes in a moment. */
    int (*go_on_alone)(void *ctx);
    void *ctx;
};

struct api_envtest;
struct cluster_net;

struct api_options {
    struct loop *loop;
    struct store *store;                   /* outlives the api */
    const char *node_name, *node_addr;     /* of this machine: for default/kubernetes */
    const char *endpoint; /* HOST:PORT that cluster-info names; NULL or "": this machine's address */
    uint16_t port;                         /* 6443 */
    struct str ca_pem;                     /* cluster CA, for kube-root-ca.crt */
    struct str service_account_public_pem; /* this member's keys; the first one signs */
    const struct cluster_net *cluster;     /* copied; NULL: the defaults */
    const struct json *settings; /* `api` of keelson.yaml, validated and kept; or NULL */
    struct url_client *http;     /* outlives the api; NULL: outbound requests fail */
    struct api_backups backups;
    struct api_replicas replicas;
    bool dual_stack;           /* Services may have IPv6 addresses, too */
    bool web_console;          /* auth/console_login.h */
    const struct configuration_rules *configuration_rules; /* kept; NULL: only nodes validate */
    const struct json *disabled; /* `disable` of keelson.yaml, kept; or NULL */
    const struct json *prices; /* `costs` of keelson.yaml, kept; or NULL */
    const struct api_envtest *envtest; /* api/envtest.h; kept. NULL in a real cluster */
    struct zone_files zones; /* of time zones; without read only UTC and Etc/ are known */
    /* Signs a JWT's "header.payload" (ES256) by the role keys; done is called once, from the loop.
     */
    int (*sign)(void *ctx, struct str message,
                void (*done)(void *arg, int rc, const uint8_t sig[64]), void *arg);
    void *ctx;
};

/* The values that the api's store may pack: whatever may read one of them uses store_value_text. */
#define API_PACKED_PREFIX "/core/pods/"

/* store_options.attach_free of the store that the api is given: without it what is kept beside
 * values (labels, selectable fields) leaks. */
void api_attached_free(void *attached);

int api_new(const struct api_options *o, struct api **ret_api, struct err *err) MUST_CHECK;
void api_free(struct api *api);
/* What other API servers know this one by (client certificate "front-proxy-client"), from now on.
 * ca_pem: the front proxy CAs, which the leader publishes for them. */
void api_proxy_identity(struct api *api, struct str cert_pem, struct str key_pem, struct str ca_pem);
/* Replaces api_options.ca_pem. api_bootstrap publishes it. -E_NOMEM. */
int api_set_trust(struct api *api, struct str trust_pem) MUST_CHECK;
/* The certificate that this node has issued for recovery.pub: see auth/recovery.h. Empty: no change. */
int api_recovery_certificate(struct api *api, struct str pem, struct err *err) MUST_CHECK;
struct api_revocations_listener {
    struct list link; /* list_remove ends it, before api_free */
    void (*changed)(void *ctx, struct str text); /* as wire/revocation_list.h reads it */
    void *ctx;
};
/* `changed` is called with the current revocations, and again after each change. */
void api_revocations_listen(struct api *api, struct api_revocations_listener *listener);
/* Through whom costs learn what pods use (metrics.k8s.io). NULL, before it is closed: nobody. */
void api_front(struct api *api, struct client *front);
/* From now on this member's service account key is published, and the keys of the cluster are kept
 * up to date (auth/signing/key_registry.h). rotate asks the process keys for a new one. */
int api_account_keys_start(struct api *api, void (*rotate)(void *ctx), void *ctx) MUST_CHECK;
/* Signs a service account token, once the store has the key. Copies the claims. done runs once,
 * perhaps after api_free, unless the result is nonzero. */
int api_sign_token(struct api *api, const struct json *claims,
                   void (*done)(void *arg, int rc, struct str token), void *arg) MUST_CHECK;
/* Others take the place of service_account_public_pem. -E_SYNTAX, -E_NOMEM: as it was. */
int api_account_keys(struct api *api, struct str public_pem, struct err *err) MUST_CHECK;
/* Begins a backup (store/backup/backup.h) of the state as it is. seal: NULL for a plain one; its keys are needed
 * until the end, the rest for the call. */
int api_backup_begin(struct api *api, const struct backup_seal *seal, struct backup_writer *ret_writer) MUST_CHECK;
/* Keeps the default objects (default_objects.h) until api_bootstrap_stop. `ready` is called once, from the
 * loop, when each exists or has been reported as a problem. It never waits for a webhook. */
int api_bootstrap(struct api *api, void (*ready)(void *ctx), void *ctx) MUST_CHECK;
void api_bootstrap_stop(struct api *api);

/* Copies what it needs. Answers through ops, at once (from inside this call) or later, exactly one
 * of: head, body*, end; or proxy. *ret_request stays valid until end, abort or an unguarded proxy was called,
 * an op said that the caller is gone, or api_request_cancel; it is NULL when that happened inside this
 * call. Bodies of the kubelet's (proxy) never pass here. */
int api_handle(struct api *api, const struct api_call *call, const struct api_reply_ops *ops,
               void *ctx, struct api_request **ret_request) MUST_CHECK;
/* May a request of this path and query be answered through ops->proxy, with its body? For callers that must
 * know before the body is read. What a path means is decided by its resource: objects and namespaces
 * may be named "exec" or "proxy". */
bool api_target_connects(struct str target) MUST_CHECK;
void api_request_cancel(struct api_request *r); /* no ops are called after */
/* The transport has sent what waited: a paused LIST goes on. */
void api_request_drained(struct api_request *r);

#endif
