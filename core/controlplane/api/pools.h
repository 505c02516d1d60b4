/*
 * What the API server's clients share (lib/net/client_pool.h). A pool that runs short becomes a
 * note in `keelson health` and the web console, with its largest holder.
 */
#ifndef API_POOLS_H
#define API_POOLS_H

#include "lib/net/client_pool.h"

struct api;
struct api_request;

enum api_pool_id {
    API_POOL_WATCHES,
    API_POOL_AGGREGATED,
    API_POOL_WEBHOOK_CALLS,
    API_POOL_SIGNATURES,
    API_POOL_OIDC_BYTES,
    /* The owners of these have their own totals. */
    API_POOL_REQUEST_BYTES,
    API_POOL_RESPONSE_BYTES,
    API_POOL_FLOW_QUEUES,
    API_POOL_CONSOLE_SESSIONS,
    API_POOL_AUDIT_BYTES,
    API_POOLS
};

void api_pools_init(struct api *api);
void api_pools_done(struct api *api); /* claims may outlive it */

/* Sets r->holder from r->user, and tells the transport. What a controller does in a namespace
 * counts against that namespace. */
void api_pools_identify(struct api_request *r);
/* A step (request.h) that takes one unit, or responds with 429. */
int api_pool_take(struct api_request *r, enum api_pool_id id, struct share_claim *claim);
/* The same until the request ends, which eviction may cause. Controllers are not counted. */
int api_pool_take_stream(struct api_request *r, enum api_pool_id id);
/* Responds with 429, and reports the pool. */
int api_pool_refuse(struct api_request *r, enum api_pool_id id);

#endif
