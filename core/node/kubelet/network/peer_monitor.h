/*
 * Finds the peers that have stopped responding. A probe is a TCP SYN (lib/port/route_probe.h), to
 * which a peer's kernel responds whatever its processes do.
 *
 *   UNKNOWN --a response--> RESPONDING --PEER_ATTEMPT_PROBES in a row are lost--> SILENT
 *                               ^------------------- a response --------------------'
 *
 * Each round probes the watched peers: this node's successors by name, up to the third that is
 * Ready. So every node is watched by three others. The rest take turns, PEER_TURNS in a round, and
 * so do the silent ones. When one of those responds, two more get their turn at once.
 *
 * Probes are counted, not time, so neither a stall of this node nor a clock step makes a peer
 * silent. A probe that cannot be sent to the peer's own address leaves its state as it is.
 */
#ifndef NODE_NETWORK_PEER_MONITOR_H
#define NODE_NETWORK_PEER_MONITOR_H

#include "lib/base/list.h"
#include "lib/base/map.h"
#include "lib/loop/loop.h"
#include "lib/port/route_probe.h"

enum { PEER_ROUND_MS = 1500, PEER_WATCHED_READY = 3, PEER_WATCHED_MAX = 6, PEER_TURNS = 12 };
/* They outlast a pause of two seconds, and 10% packet loss spares one of them. */
enum { PEER_ATTEMPT_PROBES = 11, PEER_PROBE_MS = 250 };

struct peer_target {
    struct net_addr host;
    struct net_addr pod; /* also tried, for a host whose firewall closes the port; or family 0 */
    bool ready;
    bool reached_before; /* by an earlier process: a new peer starts as RESPONDING */
};

struct silent_peer {
    const char *name;
    bool watched;
    bool responded; /* to this process */
};

struct peer_monitor {
    struct loop *loop;
    const struct route_probe *probe;
    const char *own_name;
    void (*changed)(void *ctx); /* the silent peers have; from the loop */
    void *ctx;

    struct map by_name;
    struct list others, silent; /* all peers, in the order of their turns */
    struct monitored_peer *watched[PEER_WATCHED_MAX];
    size_t watched_count;
    bool watched_stale;
    struct loop_timer round;
    struct loop_task notify;
};

void peer_monitor_init(struct peer_monitor *m); /* after setting the members up to ctx */
void peer_monitor_done(struct peer_monitor *m);
/* Adds or updates a peer. One whose host address has changed is UNKNOWN again. -E_NOMEM. */
int peer_monitor_set(struct peer_monitor *m, const char *name,
                     const struct peer_target *t) MUST_CHECK;
void peer_monitor_forget(struct peer_monitor *m, const char *name);
void peer_monitor_each_silent(const struct peer_monitor *m,
                              void (*fn)(void *ctx, const struct silent_peer *peer), void *ctx);

#endif
