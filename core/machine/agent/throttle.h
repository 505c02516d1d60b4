/*
 * Limits how often one member of the status changes, so that a crash loop or a flapping link does
 * not keep the datastore busy: THROTTLE_BURST changes pass at once, then one per
 * THROTTLE_INTERVAL_MS. The last value always arrives.
 */
#ifndef MACHINE_THROTTLE_H
#define MACHINE_THROTTLE_H

#include "machine/agent/agent.h"

enum { THROTTLE_BURST = 12, THROTTLE_INTERVAL_MS = 5 * 60 * 1000 };

struct throttle {
    struct machine_agent *agent;
    const char *member;
    char *published, *latest; /* as JSON */
    int64_t refilled_ms;      /* when the whole burst is available again */
    struct loop_timer timer;
};

void throttle_init(struct throttle *t, struct machine_agent *agent, const char *member);
void throttle_done(struct throttle *t);
/* As machine_agent_set_status. */
void throttle_set(struct throttle *t, const struct json *value);

#endif
