/* See vip_failover.h. */
#include "controlplane/quarantine/vip_failover.h"

#include "lib/ipc/machine_report.h"

/* A single restart takes less than PUBLISH_TICKS. The rest of VIP_FAILOVER_TICKS covers the offset
 * between two nodes' pings, and the delay of a problem report. */
enum { PUBLISH_TICKS = 2, FIRST_PAUSE_TICKS = 10, MAX_PAUSE_TICKS = 300 };

enum role_id vip_failover_obstacle(const struct machine_report *report)
{
    for (size_t i = 0; i < report->process_count; i++) {
        const struct process_report *p = &report->processes[i];
        const enum role_id id = machine_report_role(p);
        const bool unwanted = str_is(p->state, "stopped");
        if ((role_is_front(id) || id == ROLE_VIP) && !unwanted &&
            (p->late || !str_is(p->state, "running")))
            return id;
    }
    return ROLE_NONE;
}

bool vip_failover_tick(struct vip_failover *f, bool serves)
{
    if (f->pause_ticks)
        f->pause_ticks--;
    if (serves && f->failing_ticks <= 1)
        *f = (struct vip_failover){0};
    else if (serves)
        f->failing_ticks--;
    else if (f->failing_ticks < VIP_FAILOVER_TICKS)
        f->failing_ticks++;
    return f->failing_ticks == VIP_FAILOVER_TICKS && !f->pause_ticks;
}

enum member_serving vip_failover_serving(const struct vip_failover *f)
{
    return f->failing_ticks < PUBLISH_TICKS ? MEMBER_SERVES : MEMBER_CANNOT_SERVE;
}

uint64_t vip_failover_choose(const struct vip_failover *f, const struct vip_candidate *candidates,
                             size_t count)
{
    uint64_t unknown = 0;
    for (size_t i = 0; i < count; i++) {
        const struct vip_candidate *c = &candidates[(i + f->attempts.failures) % count];
        if (c->serving == MEMBER_SERVES)
            return c->id;
        if (c->serving == MEMBER_MAY_SERVE && !unknown)
            unknown = c->id;
    }
    return unknown;
}

void vip_failover_attempted(struct vip_failover *f)
{
    f->pause_ticks = backoff_next_exact(&f->attempts, FIRST_PAUSE_TICKS, MAX_PAUSE_TICKS);
}
