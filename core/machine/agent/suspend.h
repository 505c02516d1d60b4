/*
 * A reboot or shutdown that has a deadline and needs no API: one of the whole cluster, or one that
 * was requested without quorum. Pods are suspended, so they start again with the machine.
 *
 * It cannot be withdrawn. A record on disk lets it outlast a restart of the process; that names the
 * boot, and any other ignores it.
 */
#ifndef MACHINE_SUSPEND_H
#define MACHINE_SUSPEND_H

#include "machine/agent/agent.h"

struct suspend {
    struct machine_agent *agent;
    /* Recorded: */
    int64_t deadline_ms; /* by the loop's clock; 0: none is under way */
    bool reboot;
    bool waits_for_cluster; /* until the workloads of all nodes have stopped */

    enum suspend_progress progress;
    struct err waiting; /* what takes the time */
    int64_t not_before_ms, poll_at_ms, api_seen_ms;
    bool under_way; /* the operation is running, or has succeeded */
    struct client_call *poll;
    struct loop_timer timer;
};

void suspend_init(struct suspend *s, struct machine_agent *agent); /* resumes a recorded one */
void suspend_done(struct suspend *s);
/* A further call can bring the deadline forward, or turn a reboot into a shutdown. The agent is
 * woken when `progress` or `waiting` changes. */
void suspend_begin(struct suspend *s, int64_t within_s, bool reboot, bool waits_for_cluster);

#endif
