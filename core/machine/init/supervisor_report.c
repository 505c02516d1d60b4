/* The supervisor's side of lib/ipc/machine_report.h. */
#include <sys/wait.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/ascii.h"
#include "lib/ipc/machine_report.h"
#include "machine/init/supervisor_int.h"

_Static_assert((int)ROLE__COUNT <= (int)REPORT_PROCESSES_MAX, "a report has room for all roles");

/* Health checks take "restarting" for a process that has not recovered from its last error. */
static enum role_state reported_state(const struct supervised *r)
{
    if (r->state == ROLE_WAITING && r->planned)
        return ROLE_STARTING;
    return r->state == ROLE_ABSENT ? ROLE_STOPPED : r->state;
}

static void send_if_due(struct supervised *to)
{
    struct supervisor *s = to->owner;
    const struct supervisor_report *known = &s->report;
    struct imsg_out m;
    if (!to->report_changed || !to->report_requester || to->report_requester != to->pid ||
        s->stopping)
        return;
    struct machine_report report = {.clock_source = str_of(known->clock_source),
                                    .clock_offset_ns = known->clock_offset_ns,
                                    .device_changes = known->device_changes,
                                    .removed = known->removed,
                                    .network_problems = str_of(known->network_problems)};
    for (enum role_id id = 1; id < ROLE__COUNT; id++) {
        const struct supervised *r = &s->roles[id];
        const char *stall = supervisor_liveness_state(r);
        if (r->state == ROLE_ABSENT && !r->last_error[0])
            continue;
        report.processes[report.process_count++] = (struct process_report){
            .name = str_of(role_get(id)->name),
            .state = str_of(stall ? stall : role_state_text(reported_state(r))),
            .late = r->liveness.ticks > 0,
            .pools = str_of(r->pools_pid == r->pid ? r->pools : ""),
            .restarts = r->restarts,
            .was_stuck = r->was_stuck,
            .last_error = str_of(r->last_error),
            .last_error_s = (uint64_t)r->last_error_s};
    }
    to->report_changed = false;
    to->report_requester = 0;
    imsg_begin(&m, s->out, sizeof s->out, MSG_REPORT, 0);
    machine_report_put(&m, &report);
    supervisor_send(s, to->id, &m);
}

void supervisor_report_changed(struct supervisor *s)
{
    for (struct supervised *r = s->roles; r < s->roles + ROLE__COUNT; r++) {
        r->report_changed = true;
        send_if_due(r);
    }
}

void supervisor_report_message(struct supervised *from, const struct imsg_in *m)
{
    struct supervisor *s = from->owner;
    struct str line;
    if (m->type == MSG_REPORT && from->id == ROLE_NODE && imsg_get(m, TAG_TEXT, &line)) {
        ascii_copy(s->report.health, sizeof s->report.health, line);
        s->report.health_pid = from->pid;
        if (s->o.changed)
            s->o.changed(s->o.ctx);
    } else if (m->type == MSG_REPORT && imsg_get(m, TAG_VALUE, &line)) {
        str_shorten(from->pools, sizeof from->pools, line);
        from->pools_pid = from->pid;
        supervisor_report_changed(s);
    } else if (m->type == MSG_REPORT &&
               (from->id == ROLE_NODE || from->id == ROLE_CONTROL || from->id == ROLE_RESCUE)) {
        from->report_requester = from->pid;
        send_if_due(from);
    } else if (m->type == MSG_REMOVED && from->id == ROLE_CONTROL) {
        s->report.removed = true;
        supervisor_report_changed(s);
    }
}

void supervisor_report_failure(struct supervised *r, int wait_status)
{
    bool killed = WIFSIGNALED(wait_status);
    const char *detail = r->status_is_own ? r->status : "";
    char how[32] = "keeps requesting restarts";
    if (wait_status)
        STR_MUST_FORMAT(how, sizeof how, "%s %d", killed ? "killed by signal" : "exit status",
                        killed ? WTERMSIG(wait_status) : WEXITSTATUS(wait_status));
    if (r->stuck)
        str_shorten(r->last_error, sizeof r->last_error, str_of(r->stuck));
    else
        str_shorten_format(r->last_error, sizeof r->last_error, "%s%s%s", how,
                           detail[0] ? ": " : "", detail);
    r->was_stuck = r->stuck != NULL;
    r->last_error_s = loop_realtime_ns(r->owner->o.loop) / 1000000000;
}
