/* Two nodes with a pod each, as network namespaces on one wire, set up by the runtime's drivers.
 * Without cmocka, so that it can be linked statically for a guest. What fails here aborts. */
#ifndef TESTS_FAULT_TWO_NODES_H
#define TESTS_FAULT_TWO_NODES_H

#include "lib/port/rules.h"
#include "lib/port/runtime.h"

#define IP "/usr/bin/ip" /* busybox's shell would take its own */
enum space { NODE, PEER, POD, PEERS_POD, NEW_POD, SPACES };
enum { PORT = 7000, UDP_PORT = 8285 };

/* New ones at each call, with direct routes and no service. */
void nodes_make(void);
void enter(int space);
/* What it prints, until the next call. Like all that take a space, it stays there. */
const char *run(int space, const char *command);

/* family: 0 or 1. The gateway is host 1, the pod 2. */
struct net_addr pod_address(int node, int family, uint8_t host);
struct tunnel_end end_of(int node);
struct rules_table table_of(int node);
struct runtime_routes routes_of(int node, const struct runtime_route *to_other, unsigned open);

/* These act on the space that was entered. */
int route(int node, enum tunnel_kind kind, unsigned open);
int set_up_node(int node);
int attach(int node, int space, const char *uid, uint8_t host);

int socket_in(int space, int domain, int type, int protocol);
int listen_in(int space, int type, uint16_t port);
int connect_from(int space, int type, int protocol, struct net_addr to);
void say(int space, int protocol, struct net_addr to, char word); /* protocol 0: UDP */

#endif
