/*
 * When a leader that cannot serve at the virtual IP address hands over, and to whom. Pure.
 *
 * The address still follows the leader alone, so two members never hold it. Each member publishes
 * whether it can serve, well before it would hand over. So the leadership stays where it is if all
 * fail together, and does not return when a member recovers.
 */
#ifndef CRASH_VIP_FAILOVER_H
#define CRASH_VIP_FAILOVER_H

#include "controlplane/api/about/problem_reports.h"
#include "lib/base/backoff.h"
#include "lib/ipc/role.h"
#include "lib/port/machine_report.h"

enum { VIP_FAILOVER_TICK_MS = 1000, VIP_FAILOVER_TICKS = 11 };

struct vip_failover {       /* ready for use when zeroed */
    unsigned failing_ticks; /* falls again while the member serves; 0: no tick is needed */
    int64_t pause_ticks;
    struct backoff attempts;
};

struct vip_candidate {
    uint64_t id;
    enum member_serving serving;
};

/* A front or `vip` that is not running or has missed a ping, or ROLE_NONE. */
enum role_id vip_failover_obstacle(const struct machine_report *report);
/* True: hand over now, if this member leads. */
bool vip_failover_tick(struct vip_failover *f, bool serves);
/* What the member publishes. */
enum member_serving vip_failover_serving(const struct vip_failover *f);
/* One that can serve, else one that does not say, in turn with each attempt; or 0. */
uint64_t vip_failover_choose(const struct vip_failover *f, const struct vip_candidate *candidates,
                             size_t count);
/* Delays the next attempt, by more each time. */
void vip_failover_attempted(struct vip_failover *f);

#endif
