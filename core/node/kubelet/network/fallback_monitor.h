/*
 * Schedules and sends the probes of fallback.h, and keeps each peer's state. That state is stored
 * only in the kernel's routes, from which a restarted process reads it.
 *
 * An idle node starts at most two rounds a second, and a busy one 25. Both nodes of a pair derive
 * the time of their rounds from the wall clock, so they change their routes together, which strict
 * reverse path filtering needs.
 */
#ifndef NODE_NETWORK_FALLBACK_MONITOR_H
#define NODE_NETWORK_FALLBACK_MONITOR_H

#include "lib/base/map.h"
#include "lib/loop/loop.h"
#include "lib/port/route_probe.h"
#include "lib/port/tunnel.h"
#include "node/kubelet/network/fallback.h"

struct fallback_target {
    const struct tunnel_end *self, *peer;
    uint16_t port;
    uint64_t boot; /* differs after the peer has rebooted */
};

struct fallback_monitor {
    struct loop *loop;
    const struct route_probe *probe; /* NULL: all routes stay direct */
    /* False: the peer is not to be probed any more. */
    bool (*target)(void *ctx, const char *name, struct fallback_target *ret_target);
    /* The peer's routes must be installed again. after NULL: it has been forgotten in standby. */
    void (*changed)(void *ctx, const char *name, const struct fallback *before,
                    const struct fallback *after);
    void *ctx;
    struct map by_name;
    struct list due;
    struct loop_timer pause;
};

void fallback_monitor_init(struct fallback_monitor *m); /* after setting the members up to ctx */
void fallback_monitor_done(struct fallback_monitor *m);
/* The peer's state. A peer that is new, has moved or has rebooted is probed soon. -E_NOMEM. */
int fallback_monitor_track(struct fallback_monitor *m, const char *name,
                           const struct fallback_target *t, struct fallback *ret_state) MUST_CHECK;
void fallback_monitor_forget(struct fallback_monitor *m, const char *name);

#endif
