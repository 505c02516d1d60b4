/* A single HTTP request on its own connection, returning the parts of the response that ACME needs.
 */
#ifndef CTL_INGRESS_FETCH_H
#define CTL_INGRESS_FETCH_H

#include "link/start_msg.h"
#include "wire/http/http_client.h"
#include "wire/http/http_url.h"

struct fetch {
    /* the caller's */
    struct loop *loop;
    struct net net;
    const struct machine_net *machine; /* whose resolvers are asked */
    struct tls_context *tls;
    /* Once for each start, from the loop. failure NULL: the response is complete. */
    void (*done)(void *ctx, const char *failure);
    void *ctx;

    /* the response, until the next start; the nonce until another comes */
    int status;
    char location[HTTP_URL_BYTES], nonce[256];
    struct buf body;

    struct http_url url;
    char host[HTTP_HOST_BYTES + 16];
    struct resolve *resolve;
    struct http_call *call;
    struct loop_timer end;
    struct err failure;
    unsigned failures; /* chooses among the host's addresses */
};

void fetch_init(struct fetch *f); /* of one that is zero but for the caller's part */
void fetch_done(struct fetch *f);
/* A POST of a JWS, or without a body a GET. host: for the header; NULL: the URL's. */
void fetch_start(struct fetch *f, const struct http_url *url, const char *host, struct str body,
                 int limit_ms);

#endif
