/*
 * The trial region: the deadline of the first boot with a new release or new kernel arguments.
 *
 *   UNKNOWN --> NONE --> RUNNING --confirmed, or nothing to return to--> OVER
 *     | `-----------------^ |
 *     `------deadline-------+--> EXPIRED: restart, which boots the other slot
 *
 * A trial is detected before the disk is found if the boot loader counts this boot, and otherwise
 * from the disk. Any boot may be one, so UNKNOWN has the default deadline and the guard.
 */
#include "lib/release/manifest.h"
#include "machine/boot/boot_int.h"

enum { WATCHDOG_S = 30, RESTART_MS = 120000 };

static void set_deadline(struct boot *b, int64_t seconds)
{
    boot_set_timer(b, BOOT_TIMER_TRIAL, b->started_ms + seconds * 1000 - b->now_ms);
}

static void stop_guarding(struct boot *b)
{
    boot_cancel_timer(b, BOOT_TIMER_TRIAL);
    boot_act(b, BOOT_ACTION_STOP_GUARD);
}

static void begin(struct boot *b)
{
    boot_act_text(b, BOOT_ACTION_PRINT, "Keelson: %s on trial",
                  b->options.has_new_arguments ? "new kernel arguments are" : "this release is");
    set_deadline(b, RELEASE_TRIAL_DEFAULT_S);
    boot_request(b, STEP_TRIAL_WATCHDOG, 0);
}

static void read_deadline(struct boot *b)
{
    boot_request(b, STEP_TRIAL_BEGIN, 0);
}

static void confirm(struct boot *b)
{
    boot_act(b, BOOT_ACTION_DISARM_TRIAL_WATCHDOG);
    stop_guarding(b);
}

static void give_up_search(struct boot *b)
{
    boot_log(b, LOG_ERR, "the search for the system disk hangs or keeps failing: restarting");
    boot_power_shut_down(b, true);
}

/* If the disk hangs, so does the record, and the watchdog takes over. */
static void roll_back(struct boot *b)
{
    const char *why = b->notices[BOOT_NOTICE_CONFIG];
    if (!why[0] && !boot_has(b, BOOT_HAS_ADDRESS))
        why = "it got no network address";
    if (b->options.has_new_arguments)
        boot_log(b, LOG_ERR,
                 "the node did not become healthy with its new kernel arguments: reverting");
    else
        boot_log(b, LOG_ERR, "release %s did not become healthy during its trial: rolling back",
                 b->options.version);
    if (boot_has(b, BOOT_HAS_STATE))
        boot_act_text(b, BOOT_ACTION_RECORD_TRIAL_END, "timeout %.400s", why)->add_process_status =
            !why[0];
    boot_power_shut_down(b, true);
}

static void record_restart(struct boot *b)
{
    boot_cancel_timer(b, BOOT_TIMER_TRIAL);
    if (boot_has(b, BOOT_HAS_STATE))
        boot_act_text(b, BOOT_ACTION_RECORD_TRIAL_END, "restart");
}

/* An input without a row changes nothing. */
static const struct transition {
    enum boot_state from;
    enum boot_trial_input input;
    enum boot_state to;
    void (*act)(struct boot *b);
} transitions[] = {
    {BOOT_TRIAL_UNKNOWN, TRIAL_INPUT_NOT_COUNTED, BOOT_TRIAL_NONE, stop_guarding},
    {BOOT_TRIAL_UNKNOWN, TRIAL_INPUT_DETECTED, BOOT_TRIAL_RUNNING, begin},
    {BOOT_TRIAL_UNKNOWN, TRIAL_INPUT_DEADLINE, BOOT_TRIAL_EXPIRED, give_up_search},
    {BOOT_TRIAL_NONE, TRIAL_INPUT_DETECTED, BOOT_TRIAL_RUNNING, begin},
    {BOOT_TRIAL_RUNNING, TRIAL_INPUT_MOUNTED, BOOT_TRIAL_RUNNING, read_deadline},
    {BOOT_TRIAL_RUNNING, TRIAL_INPUT_CONFIRMED, BOOT_TRIAL_OVER, confirm},
    {BOOT_TRIAL_RUNNING, TRIAL_INPUT_DEADLINE, BOOT_TRIAL_EXPIRED, roll_back},
    {BOOT_TRIAL_RUNNING, TRIAL_INPUT_STOPPED, BOOT_TRIAL_RUNNING, record_restart},
};

void boot_trial_input(struct boot *b, enum boot_trial_input input)
{
    for (size_t n = 0; n < sizeof transitions / sizeof transitions[0]; n++) {
        const struct transition *t = &transitions[n];
        if (t->from == b->states[REGION_TRIAL] && t->input == input) {
            boot_enter(b, t->to);
            t->act(b);
            return;
        }
    }
}

void boot_trial_start(struct boot *b)
{
    boot_enter(b, BOOT_TRIAL_UNKNOWN);
    set_deadline(b, RELEASE_TRIAL_DEFAULT_S);
}

bool boot_trial_is_detected(const struct boot *b)
{
    return b->states[REGION_TRIAL] >= BOOT_TRIAL_RUNNING;
}

void boot_trial_watchdog_loaded(struct boot *b, const struct boot_result *r)
{
    if (b->states[REGION_TRIAL] == BOOT_TRIAL_OVER)
        return;
    struct boot_action *arm =
        boot_act_text(b, BOOT_ACTION_ARM_TRIAL_WATCHDOG, "no software watchdog guards this trial");
    arm->seconds = WATCHDOG_S;
    if (r->rc < 0)
        str_shorten_append(arm->text, sizeof arm->text, ": %s", r->message);
}

static void take_length(struct boot *b, int64_t seconds)
{
    boot_trial_input(b, seconds ? TRIAL_INPUT_DETECTED : TRIAL_INPUT_CONFIRMED);
    if (b->states[REGION_TRIAL] == BOOT_TRIAL_RUNNING)
        set_deadline(b, seconds);
}

void boot_trial_begun(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        boot_log(b, LOG_ERR,
                 "cannot read the boot slots, so the trial has the default deadline: %s",
                 r->message);
    else
        take_length(b, (int64_t)r->seconds);
}

void boot_trial_status(struct boot *b, const struct boot_event *e)
{
    take_length(b, e->trial_s);
}

void boot_trial_deadline(struct boot *b, const struct boot_event *e)
{
    b->feed_until_ms = b->now_ms + e->shutdown_limit_ms + RESTART_MS;
    boot_trial_input(b, TRIAL_INPUT_DEADLINE);
}

bool boot_may_feed(const struct boot *b, int64_t now_ms)
{
    return now_ms < b->feed_until_ms;
}
