/*
 * API servers beside this one: an APIService that names a service makes it the server of a group
 * version (KEP kube-aggregator; k8s.io/kube-aggregator). Requests for it are authenticated and
 * authorized here and sent on with who asks in headers (X-Remote-User, X-Remote-Group,
 * X-Remote-Extra-*), over TLS with a certificate that only this server has (front-proxy-client); what
 * a server must know to believe it stands in kube-system/extension-apiserver-authentication.
 *
 *   aggregate.c  which there are, as their objects say
 *   outbound.c   one request to one of them
 *   forward.c    a client's request
 *   own.c        APIServices of what is served here
 *   check.c      are they there: the condition Available, and what they serve
 *   headers.h    which headers pass
 *   openapi_fetch.c, swagger.h, resource_list.h   their OpenAPI and discovery documents
 *
 * A request that upgrades its connection is handed to the transport, like one for a kubelet.
 */
#ifndef API_AGGREGATE_AGGREGATE_H
#define API_AGGREGATE_AGGREGATE_H

#include "controlplane/api/aggregate/headers.h"
#include "controlplane/api/endpoint.h"
#include "controlplane/api/request.h"
#include "kube/client/client.h"
#include "lib/net/http/url_client.h"

/* The one group that is served here and may pass to another server. It has no APIService of ours,
 * since the chart of that server could not be installed over one. */
#define METRICS_GROUP "metrics.k8s.io"

enum {
    AGGREGATE_DOCUMENT_BYTES = 4 * 1024 * 1024,   /* of a discovery document */
    AGGREGATE_TEXT = 600,
    CUSTOM_GROUP = 1000, /* the priorities of CRDs */
    CUSTOM_VERSION = 100,
};

struct aggregates; /* api->aggregates */
struct swagger;

struct aggregate {
    struct list link; /* of all */
    struct aggregates *owner;
    bool seen;
    struct arena arena;
    const char *name, *group, *version; /* "v1.example.com" */
    struct str ns, service, ca_pem;
    int64_t port, group_priority, version_priority;
    bool built_in; /* this server has the same group version */
    bool insecure;
    struct str place; /* that this was made from, as text */
    struct url_tls *tls;
    uint64_t identity; /* that tls was made with */
    /* As last checked. */
    bool checked, available;
    char reason[40], message[AGGREGATE_TEXT];
    int64_t next_ms;
    struct url_request *probe;
    struct buf resources; /* resource_list.h; empty: not known */
    bool current;         /* they are from the last check */
    struct {
        struct url_request *request;
        int64_t next_ms;
        bool has_v3;
        struct swagger *v2; /* or NULL */
        char etag[160];     /* of that */
    } openapi;
};

int aggregates_new(struct api *api) MUST_CHECK;
void aggregates_free(struct api *api);
void aggregates_tick(struct api *api);
/* Whose a group version is; NULL: ours, or nobody's. Borrowed until the next turn of the loop. */
struct aggregate *aggregate_find(struct api *api, struct str group, struct str version);
/* All of them, in the order of their names. */
struct list *aggregates_all(struct api *api);
/* Who writes their conditions; NULL: out of memory. */
struct client *aggregates_client(struct api *api);
/* As aggregate_find, but NULL while a built-in group version takes precedence. CRDs never do. */
struct aggregate *aggregate_serving(struct api *api, struct str group, struct str version);
/* Whether r->url.target is below a group version of aggregate_serving, even if url_parse has refused it. */
bool aggregate_owns_target(struct api_request *r);
/* Whether the request is for another server. Only its group version decides that. */
bool aggregate_requested(struct api_request *r);
/* Responds to such a request, once it is authorized. */
void aggregate_forward(struct api_request *r);

struct api *aggregate_api(const struct aggregate *g);
enum aggregate_document { AGGREGATE_DISCOVERY, AGGREGATE_OPENAPI_V2, AGGREGATE_OPENAPI_V3, AGGREGATE_DOCUMENTS };
/* A warning that the document cannot be read; failure NULL ends it. */
void aggregate_report(struct aggregate *g, enum aggregate_document document, const char *failure);
/* The same for a server that is unavailable, with the reason of its condition. */
void aggregate_report_unavailable(struct aggregate *g, const char *reason);

/* ---- outbound.c ---- */
/* As url_request_start. `request` has a target, but no URL, headers, address or TLS. */
int outbound_start(struct aggregate *g, const struct user *user, struct aggregate_headers headers,
                   struct url_request_options request, struct url_request **ret_request, struct err *err) MUST_CHECK;
/* The same for a JSON document that the API server itself reads. etag may be "". */
int outbound_get(struct aggregate *g, const char *etag, struct url_request_options request,
                 struct url_request **ret_request, struct err *err) MUST_CHECK;
/* Where the service is: a ready endpoint, or its external name. reason: upstream's for the condition. */
int aggregate_place(struct aggregate *g, struct arena *a, struct endpoint *ret, const char **ret_reason,
                    struct err *err) MUST_CHECK;

/* ---- check.c ---- */
void check_due(struct aggregate *g, int64_t now_ms);

/* ---- openapi_fetch.c ---- */
void openapi_fetch_due(struct aggregate *g);

/* ---- own.c ---- */
void own_register(struct api *api);
/* Deletes the APIService that releases up to 0.2.0 made for METRICS_GROUP. */
void own_release_metrics(struct api *api);

#endif
