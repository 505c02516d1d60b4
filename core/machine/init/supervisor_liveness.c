/*
 * Pings each role, and kills one that is stuck (lib/loop/liveness.h). A role has at most one ping
 * to respond to, so its socket does not fill up while it waits for a disk.
 */
#include <signal.h>

#include "kernel-glue/boot/service_watchdog.h"
#include "kernel-glue/boot/spawn.h"
#include "kube/health/processes.h"
#include "lib/base/log.h"
#include "machine/init/supervisor_int.h"

static void ping(struct supervised *r)
{
    struct imsg_out m;
    imsg_begin(&m, r->owner->out, sizeof r->owner->out, MSG_PING, 0);
    r->pinged = true;
    supervisor_send(r->owner, r->id, &m);
}

const char *supervisor_liveness_state(const struct supervised *r)
{
    if (r->liveness.verdict == LIVENESS_DISK_WAIT)
        return REPORT_DISK_WAIT;
    return r->liveness.silent_ms >= LIVENESS_REPORT_MS ? REPORT_UNRESPONSIVE : NULL;
}

/* A killed process is still examined, because it may be unable to exit. */
static void examine(struct supervised *r)
{
    const char *before = supervisor_liveness_state(r);
    if (liveness_tick(&r->liveness, process_state_read(r->pid), r->state == ROLE_STARTING) ==
            LIVENESS_STUCK &&
        !r->stuck) {
        r->stuck = liveness_cause(&r->liveness);
        spawn_signal(r->pid, SIGKILL);
    }
    const char *state = supervisor_liveness_state(r);
    if (state != before || r->liveness.ticks == 1)
        supervisor_report_changed(r->owner);
    if (state != before && state)
        log_warn("%s %s", role_get(r->id)->name, health_process_stall(str_of(state)));
}

static void tick(void *ctx)
{
    struct supervisor *s = ctx;
    loop_timer_set(s->o.loop, &s->liveness, LIVENESS_TICK_MS);
    if (!s->start.appliance)
        service_watchdog_feed();
    for (struct supervised *r = s->roles; r < s->roles + ROLE__COUNT; r++) {
        if (r->state != ROLE_STARTING && r->state != ROLE_RUNNING)
            continue;
        if (r->pinged)
            examine(r);
        else
            ping(r);
    }
    if (s->o.tick)
        s->o.tick(s->o.ctx);
}

void supervisor_liveness_reset(struct supervised *r)
{
    r->pinged = false;
    r->liveness = (struct liveness){0};
}

void supervisor_liveness_response(struct supervised *r)
{
    const bool was_late = r->liveness.ticks > 0;
    if (supervisor_liveness_state(r))
        log_info("%s responds again", role_get(r->id)->name);
    supervisor_liveness_reset(r);
    if (was_late)
        supervisor_report_changed(r->owner);
}

void supervisor_liveness_init(struct supervisor *s)
{
    loop_timer_init(&s->liveness, tick, s);
    loop_timer_set(s->o.loop, &s->liveness, LIVENESS_TICK_MS);
}
