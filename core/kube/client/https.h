/*
 * The HTTPS transport of client/client.h: keep-alive connections to one API server of several. One that
 * cannot be reached, does not prove who it is, does not answer in time or answers 503 or 504 makes
 * room for the next in the list, and watches end so that they go on there. The first in the list is the
 * best: it is looked for now and then, and returned to once it is ready. A call moves on by itself as long
 * as nothing of it has been sent; else its caller hears of the failure and finds the next one there.
 */
#ifndef CLIENT_HTTPS_H
#define CLIENT_HTTPS_H

#include "kube/client/client.h"
#include "lib/port/net.h"
#include "lib/port/tls.h"

struct client_https_options {
    struct loop *loop;
    struct net net;
    struct tls_context *tls; /* client identity and trust; outlives the client */
    struct net_addr server;
    const char *server_name;  /* verified against the certificate; NULL: the server's address */
    const char *host;         /* Host header; NULL: the address */
    const char *bearer_token; /* or NULL */
    const char *user_agent;
    int64_t return_ms; /* how often the first server is looked for; 0: each minute, or a little later */
    /* Optional: a server has responded, or has failed as described above. Must not call back. */
    void (*health)(void *ctx, bool responded);
    void *ctx;
};
int client_https_new(const struct client_https_options *o, struct client *ret_client) MUST_CHECK;
enum { CLIENT_SERVERS = 16, CLIENT_SERVER_NAME = 256 };
struct client_server {
    struct net_addr addr;
    char name[CLIENT_SERVER_NAME]; /* verified against the certificate; "": the address */
};
/* From now on these, in this order, at most CLIENT_SERVERS of them (more are left out; none: nothing
 * changes). What is connected to one of them stays so. Their names count when server_name is NULL. */
void client_https_set_servers(struct client *c, const struct client_server *servers, size_t count);
/* If the one that is used now is known to be down, moves on to the next that is not. */
void client_https_avoid(struct client *c, bool (*is_down)(const void *ctx, const struct net_addr *server),
                        const void *ctx);
/* The one that is used now. */
const struct net_addr *client_https_server(const struct client *c);
void client_https_free(struct client *c);

#endif
