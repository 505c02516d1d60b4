/*
 * Who holds each port of this node's addresses. One rule decides for all users:
 *
 *  1. Whoever holds a port keeps it while it claims it, also across restarts.
 *  2. A program or hostPort that stops keeps it for PORT_GRACE_MS, and for PORT_START_MS after the
 *     node's start, since it may be restarting. While the node shuts down, it has no limit.
 *  3. A free port goes to a program that listens on it, and otherwise to the oldest claim.
 *  4. The ingress proxy holds a port that it cannot bind for at most PORT_GRACE_MS.
 *  5. A load balancer shares a port with a program that is its endpoint there. Whichever holds it,
 *     the program gets the traffic directly, and neither is a loser. The ingress proxy then leaves
 *     the port unbound for as long as the load balancer holds it, so that the program can restart.
 *
 * Programs, which include host-network pods and Keelson's other processes, make no claims: they are
 * known by their sockets. Users of one kind are not told apart, since the scheduler, the API server
 * and the controllers decide among them. Ports are names such as "TCP/80". No I/O.
 */
#ifndef PROXY_PORT_HOLDERS_H
#define PROXY_PORT_HOLDERS_H

#include "kube/machine_api/node_balancer.h"
#include "lib/port/net_prefix.h"

enum { PORT_GRACE_MS = 15 * 1000, PORT_START_MS = 2 * 60 * 1000 };

enum port_user {
    PORT_NOBODY,
    PORT_PROGRAM,
    PORT_INGRESS,
    PORT_BALANCER,
    PORT_NODE_PORT,
    PORT_HOST_PORT,
    PORT_USERS,
};

struct port_claim {
    enum port_user user;
    const char *name;        /* for messages; copied */
    int64_t created_ms;      /* of its object */
    bool listens;            /* PORT_INGRESS: it has the socket */
    struct net_addr host_ip; /* PORT_HOST_PORT; family 0: all addresses */
};

struct port_holders { /* set the first group, and zero the rest */
    /* Whether a socket gets what is sent to that address; family 0: to any of the node's. */
    bool (*listens)(void *ctx, struct str port, const struct net_addr *at);
    void *ctx;
    /* Releases up to 0.4.0 kept no record, and let node ports and hostPorts shadow sockets. For
     * PORT_START_MS, that still applies to those created before this time. 0: to none. */
    int64_t adopts_before_ms;

    bool sockets_unknown; /* set by the caller: no load balancer gets a further port */
    bool ingress_known;   /* set by the caller: the ingress proxy has made its claims */
    bool stopping;        /* set by the caller: the node shuts down */
    bool changed;         /* cleared by the caller: a port may need other rules */
    bool contested;       /* as of the last port_holders_settle: somebody waits */
    bool started;
    int64_t started_ms;
    struct map ports;
};

void port_holders_done(struct port_holders *h);

/* ---- before the start. These return 0 or -E_NOMEM. ---- */
int port_holders_load(struct port_holders *h, const struct json *record) MUST_CHECK;
/* Of a port list: no load balancer had them, whatever the record says. */
int port_holders_deny_balancers(struct port_holders *h, struct str ports) MUST_CHECK;
void port_holders_start(struct port_holders *h, int64_t now_ms); /* again: no effect */

/* ---- claims ---- */
int port_holders_claim(struct port_holders *h, struct str port,
                       const struct port_claim *claim) MUST_CHECK; /* -E_NOMEM */
void port_holders_withdraw(struct port_holders *h, struct str port, enum port_user user);
void port_holders_withdraw_all(struct port_holders *h, enum port_user user);
/* Of a port that a load balancer claims: whether it has an endpoint at that port of this node's
 * address. True: that has changed. */
bool port_holders_set_own_endpoint(struct port_holders *h, struct str port, bool has_one);
bool port_holders_is_shared(const struct port_holders *h, struct str port); /* by rule 5 */
/* Assigns the port first if it is free. */
enum port_user port_holders_get(struct port_holders *h, struct str port, int64_t now_ms);
/* Passes on the ports whose holders have left. All claims must have been made. */
void port_holders_settle(struct port_holders *h, int64_t now_ms);
/* False while the ingress proxy is awaited after the start. */
bool port_holders_complete(const struct port_holders *h, int64_t now_ms);

/* ---- results; a failure is recorded in the arena ---- */
struct json *port_holders_record(const struct port_holders *h, struct arena *a); /* to load */
/* The value of NODE_PORT_CONFLICTS without its release; it has no members if there is none. */
struct json *port_holders_conflicts(const struct port_holders *h, struct arena *a);
/* The text of the ingress feed's FEED_HOLDERS. */
struct json *port_holders_for_ingress(const struct port_holders *h, struct arena *a);

#endif
