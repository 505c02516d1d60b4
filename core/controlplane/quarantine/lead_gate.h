/*
 * What a leader waits for before it starts the controllers and the scheduler:
 *
 *  1. An empty command, so that the writes of controllers that it has just stopped are applied.
 *  2. Any voter that does not respond although its peer port accepts connections. `init` holds that
 *     port, so its `control` is restarting or stuck, and may be about to report a crash that this
 *     member would repeat (quarantine.h). A node that is down or cut off is not waited for.
 *  3. After that, or if every voter responds, half a second for such a report.
 */
#ifndef CRASH_LEAD_GATE_H
#define CRASH_LEAD_GATE_H

#include "controlplane/store/store.h"
#include "lib/port/net.h"

enum { LEAD_GATE_MAX_WAIT_MS = 8000 }; /* for voters */

struct lead_gate;

struct lead_gate_options {
    struct loop *loop;
    struct net net;
    struct store *store;
    void (*open)(void *ctx); /* once, from the loop */
    void *ctx;
};

int lead_gate_new(const struct lead_gate_options *o, struct lead_gate **ret_gate) MUST_CHECK;
void lead_gate_free(struct lead_gate *g); /* at any time; accepts NULL */

#endif
