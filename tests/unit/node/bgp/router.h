/* A BGP session with a fake clock and in-memory connections; the test acts as its peer. */
#ifndef TESTS_UNIT_BGP_ROUTER_H
#define TESTS_UNIT_BGP_ROUTER_H

#include "node/bgp/session.h"

enum { ROUTER_WIRES = 8, ROUTER_AS = 65000, NODE_IDENTIFIER = 0x0a000005 };

struct wire {
    struct buf to_node, from_node;
    bool open;  /* at the node's end */
    bool ended; /* by the router */
    unsigned events;
    void *tag;
};

struct router {
    struct role_env env;
    struct map routes; /* one */
    struct bgp_session *session;
    struct wire wires[ROUTER_WIRES]; /* in the order of their making; further ones are refused */
    int wire_count;
    struct str md5_key; /* of the wire that the node made last */
    int64_t now_ms;
};

/* One at a time. Unless it is passive, the node has made the first wire. */
struct router *router_open(bool passive);
void router_close(void);
void router_connect(void);
void router_pass(int64_t ms); /* and the node does all that it has to */

#endif
