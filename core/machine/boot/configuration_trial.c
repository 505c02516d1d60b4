/* See configuration_trial.h. An event has its handler (`events`); then the state that it has led to
 * does what is due (`states`). */
#include "machine/boot/configuration_trial.h"

#include "lib/base/assert.h"
#include "lib/base/str_buffer.h"

enum {
    SETTLE_MS = 5000,   /* that a restarted process must have lived */
    EXITS_MAX = 5,      /* failures of one process */
    RESPONSE_MS = 2000, /* for the caller of a replacement to respond to its client */
    REVERT_PAUSE_MS = 500,
    REVERT_MAX_MS = 30000,
};

typedef void handler_fn(struct configuration_trial *t, const struct configuration_event *e,
                        struct configuration_output *out);

#define SET_LOG(out, level, ...) \
    ((out)->log_level = (level), str_shorten_format((out)->log, sizeof(out)->log, __VA_ARGS__))

/* -E_AGAIN with the reason while something that the trial watches is not running steadily. */
static int check_steady(const struct configuration_trial *t, const struct configuration_event *e,
                        struct err *err)
{
    if (t->kernel_pending)
        return err_set(err, E_AGAIN, "the kernel's settings are being applied");
    enum role_id recent = ROLE_NONE;
    for (enum role_id id = 1; id < ROLE__COUNT; id++) {
        const struct configuration_process *p = &e->node->processes[id];
        if (!(t->watched >> id & 1) || p->state == CONFIGURATION_PROCESS_ABSENT)
            continue;
        if (p->state != CONFIGURATION_PROCESS_RUNNING || p->outdated)
            return err_set(err, E_AGAIN, "the process %s is %s%s%s", role_get(id)->name,
                           p->outdated ? "stopping" : p->state_text, p->status[0] ? ": " : "",
                           p->status);
        if (!recent && p->started_ms >= t->started_ms && e->now_ms - p->started_ms < SETTLE_MS)
            recent = id;
    }
    if (recent)
        return err_set(err, E_AGAIN, "the process %s has only just started",
                       role_get(recent)->name);
    return 0;
}

static void explain_expiry(struct configuration_trial *t, const struct configuration_event *e)
{
    struct err err = {0};
    const char *why = "the node was cut off from the API or its clients, or was not Ready";
    /* First, because the other processes wait for an address. */
    if (str_of(e->node->lease_problem).n) {
        err_set(&err, E_AGAIN, "the node had no address: %s", e->node->lease_problem);
        why = err.text;
    } else if (e->node->node_ip_unmatched) {
        why = "no address of the host matches network.node_ip";
    } else if (check_steady(t, e, &err) < 0) {
        why = err.text;
    } else if (t->check_failure[0]) {
        why = t->check_failure;
        t->status_reason = t->check_reason;
    }
    str_shorten_format(t->reason, sizeof t->reason, "not confirmed within %lld s: %.250s",
                       (long long)(t->expires_ms - t->started_ms) / 1000, why);
}

/* Sets the reason if so. */
static bool has_failed(struct configuration_trial *t, const struct configuration_event *e)
{
    const struct str failure =
        str_of(t->kernel_failure[0] ? t->kernel_failure : e->node->firewall_failure);
    if (failure.n) {
        str_shorten(t->reason, sizeof t->reason, failure);
        return true;
    }
    for (enum role_id id = 1; id < ROLE__COUNT; id++) {
        const struct configuration_process *p = &e->node->processes[id];
        if (!(t->watched >> id & 1) || p->state != CONFIGURATION_PROCESS_EXITED ||
            p->failures - t->failures_before[id] < EXITS_MAX)
            continue;
        str_shorten_format(t->reason, sizeof t->reason, "the process %s keeps exiting: %s",
                           role_get(id)->name, p->status);
        return true;
    }
    if (e->now_ms < t->expires_ms)
        return false;
    explain_expiry(t, e);
    return true;
}

static bool changes_kernel(const struct configuration_trial *t, const struct configuration_event *e)
{
    return e->node->appliance && (t->roles & CONFIGURATION_KERNEL);
}

static void enter(struct configuration_trial *t, enum configuration_state state,
                  struct configuration_output *out)
{
    static const enum configuration_action on_entry[CONFIGURATION_STATE__COUNT] = {
        [CONFIGURATION_LOADING] = CONFIGURATION_ACTION_LOAD,
        [CONFIGURATION_APPLYING] = CONFIGURATION_ACTION_APPLY,
        [CONFIGURATION_READING_PREVIOUS] = CONFIGURATION_ACTION_REVERT,
        [CONFIGURATION_RESTARTING] = CONFIGURATION_ACTION_RESTART,
    };
    ASSERT(!out->action);
    t->state = state;
    out->action = on_entry[state];
}

/* ---- states ---- */

static void while_idle(struct configuration_trial *t, const struct configuration_event *e,
                       struct configuration_output *out)
{
    if (t->phase == CONFIGURATION_CONFIRMED && t->load_wanted) {
        t->load_wanted = false;
        enter(t, CONFIGURATION_LOADING, out);
    } else if (t->phase == CONFIGURATION_TRIAL && has_failed(t, e)) {
        SET_LOG(out, LOG_WARN, "reverting the configuration: %s", t->reason);
        t->phase = CONFIGURATION_REVERTING;
        t->failed_ms = e->now_ms;
        enter(t, CONFIGURATION_READING_PREVIOUS, out);
    } else if (t->phase == CONFIGURATION_TRIAL) {
        out->deadline_ms = t->expires_ms;
    }
}

static void while_paused(struct configuration_trial *t, const struct configuration_event *e,
                         struct configuration_output *out)
{
    if (e->now_ms < t->due_ms) {
        out->deadline_ms = t->due_ms;
    } else if (changes_kernel(t, e) && e->now_ms - t->failed_ms > REVERT_MAX_MS) {
        SET_LOG(out, LOG_ERR, "the kernel's settings prevent their own revert: restarting");
        enter(t, CONFIGURATION_RESTARTING, out);
    } else {
        enter(t, CONFIGURATION_READING_PREVIOUS, out);
    }
}

static void while_replaced(struct configuration_trial *t, const struct configuration_event *e,
                           struct configuration_output *out)
{
    if (e->now_ms < t->due_ms) {
        out->deadline_ms = t->due_ms;
        return;
    }
    SET_LOG(out, LOG_INFO, "the configuration was replaced: restarting");
    enter(t, CONFIGURATION_RESTARTING, out);
}

/* The other states end with an event. */
static handler_fn *const states[CONFIGURATION_STATE__COUNT] = {
    [CONFIGURATION_IDLE] = while_idle,
    [CONFIGURATION_PAUSED] = while_paused,
    [CONFIGURATION_REPLACED] = while_replaced,
};

/* ---- events ---- */

static void on_load(struct configuration_trial *t, const struct configuration_event *e,
                    struct configuration_output *out)
{
    (void)e, (void)out;
    t->load_wanted = true;
}

static void on_request(struct configuration_trial *t, const struct configuration_event *e,
                       struct configuration_output *out)
{
    const bool on_trial = t->phase == CONFIGURATION_TRIAL;
    const bool needs_trial = e->operation == OPERATION_CONFIGURATION_CHECK ||
                             e->operation == OPERATION_CONFIGURATION_CONFIRM;
    if (t->state != CONFIGURATION_IDLE ||
        (on_trial && (e->operation == OPERATION_CONFIGURATION_TRY || has_failed(t, e)))) {
        err_set(&out->refusal, E_BUSY, "the configuration is being changed; try again");
    } else if (needs_trial && !on_trial) {
        err_set(&out->refusal, E_CONFLICT, "no configuration is on trial");
    } else if (!needs_trial || check_steady(t, e, &out->refusal) == 0) {
        t->operation = e->operation;
        enter(t, CONFIGURATION_OPERATING, out);
    }
}

static void start_trial(struct configuration_trial *t, const struct configuration_event *e,
                        struct configuration_output *out)
{
    t->phase = CONFIGURATION_TRIAL;
    t->roles = e->roles;
    t->started_ms = e->now_ms;
    t->expires_ms = e->now_ms + e->trial_s * 1000;
    t->kernel_pending = changes_kernel(t, e);
    t->kernel_failure[0] = t->check_failure[0] = 0;
    t->status_reason = TRIAL_REASON_OTHER;
    t->watched = 0;
    for (enum role_id id = 1; id < ROLE__COUNT; id++) {
        const struct configuration_process *p = &e->node->processes[id];
        /* A process that fails already must not block every change. */
        if (p->state == CONFIGURATION_PROCESS_RUNNING || p->state == CONFIGURATION_PROCESS_ABSENT)
            t->watched |= 1U << id;
        t->failures_before[id] = p->failures;
    }
    enter(t, CONFIGURATION_APPLYING, out);
}

static void on_result(struct configuration_trial *t, const struct configuration_event *e,
                      struct configuration_output *out)
{
    if (e->failed)
        return;
    if (t->operation == OPERATION_CONFIGURATION_TRY && e->trial_s) {
        start_trial(t, e, out);
    } else if (t->operation == OPERATION_CONFIGURATION_CHECK) {
        str_shorten(t->check_failure, sizeof t->check_failure, e->text);
        t->check_reason = e->reason;
    } else if (t->operation == OPERATION_CONFIGURATION_CONFIRM) {
        t->phase = CONFIGURATION_CONFIRMED;
        out->action = CONFIGURATION_ACTION_COMMIT;
    } else if (t->operation == OPERATION_CONFIGURATION_REPLACE && e->roles) {
        t->due_ms = e->now_ms + RESPONSE_MS;
        enter(t, CONFIGURATION_REPLACED, out);
    }
}

static void on_applied(struct configuration_trial *t, const struct configuration_event *e,
                       struct configuration_output *out)
{
    if (e->failed) {
        t->phase = CONFIGURATION_CONFIRMED;
        return;
    }
    t->roles = e->roles;
    t->watched |= e->roles;
    SET_LOG(out, LOG_INFO, "a new configuration is on trial for up to %lld s",
            (long long)(t->expires_ms - t->started_ms) / 1000);
}

static void on_kernel_done(struct configuration_trial *t, const struct configuration_event *e,
                           struct configuration_output *out)
{
    (void)out;
    if (t->kernel_pending && e->text.n)
        str_shorten(t->kernel_failure, sizeof t->kernel_failure, e->text);
    t->kernel_pending = false;
}

static void on_reverted(struct configuration_trial *t, const struct configuration_event *e,
                        struct configuration_output *out)
{
    if (!e->failed) {
        t->phase = CONFIGURATION_CONFIRMED;
        return;
    }
    SET_LOG(out, LOG_ERR, "cannot revert the configuration; trying again: " STR_FMT,
            STR_ARG(e->text));
    t->due_ms = e->now_ms + REVERT_PAUSE_MS;
    enter(t, CONFIGURATION_PAUSED, out);
}

static const struct {
    handler_fn *handle;
    enum configuration_state ends; /* if set, the only state in which the event occurs */
} events[] = {
    [CONFIGURATION_EVENT_UPDATE] = {0},
    [CONFIGURATION_EVENT_LOAD] = {.handle = on_load},
    [CONFIGURATION_EVENT_LOADED] = {.ends = CONFIGURATION_LOADING},
    [CONFIGURATION_EVENT_REQUEST] = {.handle = on_request},
    [CONFIGURATION_EVENT_RESULT] = {.handle = on_result, .ends = CONFIGURATION_OPERATING},
    [CONFIGURATION_EVENT_APPLIED] = {.handle = on_applied, .ends = CONFIGURATION_APPLYING},
    [CONFIGURATION_EVENT_KERNEL_DONE] = {.handle = on_kernel_done},
    [CONFIGURATION_EVENT_REVERTED] = {.handle = on_reverted,
                                      .ends = CONFIGURATION_READING_PREVIOUS},
};
_Static_assert(sizeof events / sizeof events[0] == CONFIGURATION_EVENT__COUNT,
               "a row for each event");

void configuration_trial_step(struct configuration_trial *t, const struct configuration_event *e,
                              struct configuration_output *ret_output)
{
    *ret_output = (struct configuration_output){.deadline_ms = CONFIGURATION_NEVER};
    if (events[e->type].ends) {
        ASSERT(t->state == events[e->type].ends);
        t->state = CONFIGURATION_IDLE;
    }
    if (events[e->type].handle)
        events[e->type].handle(t, e, ret_output);
    if (!states[t->state] || e->node->stopping)
        return;
    if (ret_output->action || ret_output->log[0]) /* there is no room for more */
        ret_output->deadline_ms = e->now_ms;
    else
        states[t->state](t, e, ret_output);
}
