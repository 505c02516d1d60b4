/* The state machine's tables, and the scheduling of steps. See boot.h. */
#include "lib/ipc/role.h"
#include "machine/boot/boot_int.h"

enum { REPEAT_PAUSE_MS = 100 };

/* A state with a step lasts until `done` has its result. */
static const struct state {
    enum boot_region region;
    enum boot_step step;
    boot_state_fn *done;
} states[] = {
    [BOOT_DISK_FINDING] = {REGION_DISK, STEP_FIND_DISK, boot_disk_found},
    [BOOT_DISK_MOUNTING] = {REGION_DISK, STEP_MOUNT_STATE, boot_disk_mounted},
    [BOOT_DISK_CHECKING] = {REGION_DISK, STEP_CHECK_STATE, boot_disk_checked},
    [BOOT_DISK_MOUNTING_CHECKED] = {REGION_DISK, STEP_MOUNT_STATE, boot_disk_mounted_checked},
    [BOOT_DISK_MOUNTING_MEMORY] = {REGION_DISK, STEP_MOUNT_MEMORY, boot_disk_mounted_memory},
    [BOOT_DISK_ERASING] = {REGION_DISK, STEP_RESET, boot_disk_erased},
    [BOOT_DISK_PREPARING] = {REGION_DISK, STEP_DIRECTORIES, boot_disk_prepared},
    [BOOT_DISK_READY] = {.region = REGION_DISK},
    [BOOT_DISK_READ_ONLY] = {.region = REGION_DISK},
    [BOOT_DISK_FAILED] = {.region = REGION_DISK},

    [BOOT_NODE_READING_CONFIG] = {REGION_NODE, STEP_READ_CONFIG, boot_node_config_read},
    [BOOT_NODE_READING_NOCLOUD] = {REGION_NODE, STEP_NOCLOUD_READ, boot_node_nocloud_read},
    [BOOT_NODE_WRITING_NOCLOUD] = {REGION_NODE, STEP_NOCLOUD_WRITE, boot_node_nocloud_written},
    [BOOT_NODE_LOADING] = {REGION_NODE, STEP_LOAD_STATE, boot_node_loaded},
    [BOOT_NODE_FINDING_STORE] = {REGION_NODE, STEP_FIND_STORE, boot_node_store_found},
    [BOOT_NODE_OPENING_BACKUP] = {REGION_NODE, STEP_OPEN_BACKUP, boot_node_backup_opened},
    [BOOT_NODE_RESTORING] = {REGION_NODE, STEP_RESTORE, boot_node_restored},
    [BOOT_NODE_CHECKING_ARGUMENTS] = {REGION_NODE, STEP_ARGUMENTS, boot_node_arguments_checked},
    [BOOT_NODE_RESTARTING] = {.region = REGION_NODE},
    [BOOT_NODE_RUNNING] = {.region = REGION_NODE},
    [BOOT_NODE_FAILED] = {.region = REGION_NODE},
    [BOOT_INSTALL_FINDING] = {REGION_NODE, STEP_INSTALL_FIND, boot_install_found},
    [BOOT_INSTALL_FETCHING] = {REGION_NODE, STEP_INSTALL_FETCH, boot_install_fetched},
    [BOOT_INSTALL_SAVING] = {REGION_NODE, STEP_INSTALL_SAVE, boot_install_saved},
    [BOOT_INSTALL_SELECTING] = {REGION_NODE, STEP_INSTALL_SELECT, boot_install_selected},
    [BOOT_INSTALL_WRITING] = {REGION_NODE, STEP_INSTALL_WRITE, boot_install_written},
    [BOOT_INSTALL_ACTIVATING] = {REGION_NODE, STEP_INSTALL_BOOT, boot_install_activated},
    [BOOT_INSTALL_DONE] = {.region = REGION_NODE},

    [BOOT_IDENTITY_RESOLVING] = {REGION_IDENTITY, STEP_HOST, boot_network_identified},
    [BOOT_IDENTITY_PROVISIONAL] = {REGION_IDENTITY, STEP_HOST_DHCP, boot_network_identified},
    [BOOT_IDENTITY_FINAL] = {.region = REGION_IDENTITY},

    [BOOT_RESCUE_IDLE] = {.region = REGION_RESCUE},
    [BOOT_RESCUE_OPENING] = {REGION_RESCUE, STEP_OPEN_CONFIG, boot_rescue_opened},
    [BOOT_RESCUE_SALVAGING] = {REGION_RESCUE, STEP_SALVAGE_CONFIG, boot_rescue_salvaged},
    [BOOT_RESCUE_SALVAGED] = {.region = REGION_RESCUE},

    [BOOT_TRIAL_UNKNOWN] = {.region = REGION_TRIAL},
    [BOOT_TRIAL_NONE] = {.region = REGION_TRIAL},
    [BOOT_TRIAL_RUNNING] = {.region = REGION_TRIAL},
    [BOOT_TRIAL_OVER] = {.region = REGION_TRIAL},
    [BOOT_TRIAL_EXPIRED] = {.region = REGION_TRIAL},

    [BOOT_POWER_ON] = {.region = REGION_POWER},
    [BOOT_POWER_STOPPING_PODS] = {.region = REGION_POWER},
    [BOOT_POWER_STOPPING_PROCESSES] = {.region = REGION_POWER},
    [BOOT_POWER_KILLING] = {REGION_POWER, STEP_KILL_PROCESSES, boot_power_killed},
    [BOOT_POWER_UNMOUNTING_VOLUMES] = {REGION_POWER, STEP_UNMOUNT_VOLUMES,
                                       boot_power_volumes_unmounted},
    [BOOT_POWER_UNMOUNTING_STATE] = {REGION_POWER, STEP_UNMOUNT_STATE, boot_power_state_unmounted},
    [BOOT_POWER_RELEASING_ISCSI] = {REGION_POWER, STEP_RELEASE_ISCSI, boot_power_iscsi_released},
    [BOOT_POWER_OFF] = {.region = REGION_POWER},
};
_Static_assert(sizeof states / sizeof states[0] == BOOT_STATE__COUNT, "a row for each state");

/* Steps that belong to no state. `meets` holds once the step has ended, even in failure. */
static const struct task {
    boot_task_fn *done;
    unsigned meets;
    bool at_start;
} tasks[STEP__COUNT] = {
    [STEP_PANIC_RECORD] = {.done = boot_rescue_panic_logged},
    [STEP_TRIAL_WATCHDOG] = {.done = boot_trial_watchdog_loaded},
    [STEP_TRIAL_BEGIN] = {.done = boot_trial_begun},
    [STEP_MARK_IN_USE] = {.done = boot_disk_marked},
    [STEP_NICS] = {boot_report, BOOT_HAS_NICS, .at_start = true},
    [STEP_POD_MODULES] = {boot_report, BOOT_HAS_POD_MODULES, .at_start = true},
    [STEP_SYSTEM_IMAGE] = {boot_devices_system_mounted, .at_start = true},
    [STEP_BOOT_PARTITION] = {.done = boot_report},
    [STEP_KERNEL] = {boot_devices_kernel_configured, BOOT_HAS_KERNEL | BOOT_MAY_PROBE,
                     .at_start = true},
    [STEP_MODULES] = {boot_devices_modules_loaded, .at_start = true},
    [STEP_LINKS] = {boot_devices_links_updated, BOOT_HAS_DEVICES, .at_start = true},
    [STEP_SEED] = {boot_network_seed_saved, BOOT_HAS_CLOCK, .at_start = true},
    [STEP_PANIC_LOG] = {.done = boot_rescue_panic_logged},
    [STEP_TRIM] = {.done = boot_devices_trimmed},
    [STEP_WRITE_KUBECONFIG] = {.done = boot_node_kubeconfig_written},
    [STEP_REMOVE_RECOVERY_KEY] = {.done = boot_node_recovery_key_removed},
};

struct reaction {
    boot_event_fn *handle;
    unsigned meets;
};

static const struct reaction timers[] = {
    [BOOT_TIMER_TRIAL] = {.handle = boot_trial_deadline},
    [BOOT_TIMER_SLOW_DISK] = {.handle = boot_disk_is_slow},
    [BOOT_TIMER_ADDRESS] = {.meets = BOOT_HAS_ADDRESS},
    [BOOT_TIMER_CALM] = {.meets = BOOT_IS_CALM},
    [BOOT_TIMER_DEVICES] = {.meets = BOOT_WANTS_DEVICES},
    [BOOT_TIMER_PROBE] = {.meets = BOOT_MAY_PROBE},
    [BOOT_TIMER_UNHEALTHY] = {boot_rescue_not_ready, BOOT_IS_OVER},
    [BOOT_TIMER_RESTART] = {.handle = boot_node_restart},
};
_Static_assert(sizeof timers / sizeof timers[0] == BOOT_TIMER__COUNT, "a row for each timer");

static boot_event_fn start, fire_timers, finish_step;

static const struct reaction events[] = {
    [BOOT_EVENT_START] = {.handle = start},
    [BOOT_EVENT_TIME] = {.handle = fire_timers},
    [BOOT_EVENT_STEP_DONE] = {.handle = finish_step},
    [BOOT_EVENT_LEASE] = {.handle = boot_network_lease},
    [BOOT_EVENT_HOTPLUG] = {.handle = boot_devices_hotplug},
    [BOOT_EVENT_CLOCK_STEPPED] = {.handle = boot_network_clock_stepped},
    [BOOT_EVENT_JOURNAL_RUNNING] = {.meets = BOOT_HAS_JOURNAL},
    [BOOT_EVENT_API_SERVING] = {.meets = BOOT_HAS_SERVED},
    [BOOT_EVENT_NODE_READY] = {boot_rescue_node_ready,
                               BOOT_HAS_SERVED | BOOT_IS_CALM | BOOT_IS_OVER | BOOT_WANTS_DEVICES},
    [BOOT_EVENT_KUBECONFIG] = {.handle = boot_node_kubeconfig},
    [BOOT_EVENT_RECOVERY_CERTIFIED] = {.handle = boot_node_recovery_certified},
    [BOOT_EVENT_RECONFIGURED] = {.handle = boot_node_reconfigured},
    [BOOT_EVENT_TRIAL_STATUS] = {.handle = boot_trial_status},
    [BOOT_EVENT_SHUTDOWN] = {.handle = boot_power_requested},
    [BOOT_EVENT_SIGNAL] = {.handle = boot_power_signal},
    [BOOT_EVENT_BUTTON] = {.handle = boot_power_button},
    [BOOT_EVENT_DISK_ERROR] = {.handle = boot_power_disk_error},
    [BOOT_EVENT_SUBMITTED] = {.handle = boot_install_submitted},
    [BOOT_EVENT_RESCUED] = {.handle = boot_install_rescued},
    [BOOT_EVENT_PODS_STOPPED] = {.handle = boot_power_pods_stopped},
    [BOOT_EVENT_PROCESSES_STOPPED] = {.handle = boot_power_processes_stopped},
};
_Static_assert(sizeof events / sizeof events[0] == BOOT_EVENT__COUNT, "a row for each event");

static const struct {
    enum boot_condition condition;
    enum role_need need;
} process_needs[] = {
    {BOOT_HAS_NETWORK_CONFIG, NEED_CONFIG},
    {BOOT_HAS_STATE, NEED_STATE},
    {BOOT_HAS_KERNEL, NEED_CONTAINERS},
    {BOOT_HAS_ADDRESS, NEED_ADDRESS},
    {BOOT_HAS_DATA, NEED_DATA},
    {BOOT_IS_CALM, NEED_CALM},
};

void boot_set_timer(struct boot *b, enum boot_timer timer, int64_t delay_ms)
{
    b->timers_ms[timer] = b->now_ms + delay_ms;
}

void boot_cancel_timer(struct boot *b, enum boot_timer timer)
{
    b->timers_ms[timer] = BOOT_NEVER;
}

void boot_request(struct boot *b, enum boot_step step, int delay_ms)
{
    if (b->now_ms + delay_ms < b->steps[step].due_ms)
        b->steps[step].due_ms = b->now_ms + delay_ms;
}

static void enter(struct boot *b, enum boot_state state, int delay_ms)
{
    enum boot_state *current = &b->states[states[state].region];
    b->steps[states[*current].step].due_ms = BOOT_NEVER;
    *current = state;
    if (states[state].step)
        boot_request(b, states[state].step, delay_ms);
}

void boot_enter(struct boot *b, enum boot_state state)
{
    enter(b, state, 0);
}

static bool is_stopping(const struct boot *b)
{
    return b->states[REGION_POWER] >= BOOT_POWER_STOPPING_PROCESSES;
}

/* Once the processes are being stopped, only the shutdown's own steps count. */
static bool is_abandoned(const struct boot *b, enum boot_step step)
{
    return is_stopping(b) && step != states[b->states[REGION_POWER]].step;
}

static bool is_pending(const struct boot *b, enum boot_step step)
{
    return b->steps[step].due_ms != BOOT_NEVER;
}

/* BOOT_NEVER while it waits for anything but time. */
static int64_t start_time_ms(const struct boot *b, enum boot_step step)
{
    const struct boot_step_rule *rule = boot_step_rule(step);
    if (b->steps[step].running || is_abandoned(b, step) || !boot_has(b, rule->needs) ||
        is_pending(b, rule->after) || b->steps[rule->after].running)
        return BOOT_NEVER;
    return b->steps[step].due_ms;
}

static void react(struct boot *b, const struct reaction *reaction, const struct boot_event *e)
{
    b->conditions |= reaction->meets;
    if (reaction->handle)
        reaction->handle(b, e);
}

static void start(struct boot *b, const struct boot_event *e)
{
    b->started_ms = e->now_ms;
    for (enum boot_step step = 1; step < STEP__COUNT; step++)
        if (tasks[step].at_start)
            boot_request(b, step, 0);
    boot_enter(b, BOOT_POWER_ON);
    boot_trial_start(b);
    boot_rescue_start(b);
    boot_disk_start(b);
    boot_enter(b, BOOT_IDENTITY_RESOLVING);
    boot_enter(b, boot_is_installer_in_memory(b) ? boot_install_start_in_memory(b)
                                                 : BOOT_NODE_READING_CONFIG);
}

static void fire_timers(struct boot *b, const struct boot_event *e)
{
    for (enum boot_timer timer = 0; timer < BOOT_TIMER__COUNT; timer++) {
        if (b->timers_ms[timer] > b->now_ms)
            continue;
        boot_cancel_timer(b, timer);
        if (!is_stopping(b) || timer == BOOT_TIMER_TRIAL)
            react(b, &timers[timer], e);
    }
}

static void finish_task(struct boot *b, enum boot_step step, const struct boot_result *r)
{
    const int retry_ms = boot_step_rule(step)->retry_ms;
    if (r->rc < 0 && retry_ms)
        b->steps[step].due_ms = b->now_ms + retry_ms;
    else if (is_pending(b, step))
        b->steps[step].due_ms = b->now_ms + REPEAT_PAUSE_MS;
    tasks[step].done(b, r);
    b->conditions |= tasks[step].meets;
}

static void finish_state(struct boot *b, const struct state *state, const struct boot_result *r)
{
    struct boot_next next = state->done(b, r);
    ASSERT(states[next.state].region == state->region);
    if (next.delay_ms == BOOT_RETRY_DELAY) {
        next.delay_ms = boot_step_rule(state->step)->retry_ms;
        ASSERT(next.delay_ms > 0);
    }
    enter(b, next.state, next.delay_ms);
}

static void finish_step(struct boot *b, const struct boot_event *e)
{
    ASSERT(b->steps[e->step].running);
    b->steps[e->step].running = false;
    if (is_abandoned(b, e->step))
        return;
    if (tasks[e->step].done)
        finish_task(b, e->step, &e->result);
    else if (!is_pending(b, e->step)) /* otherwise its state was entered again meanwhile */
        for (enum boot_region region = 0; region < REGION__COUNT; region++)
            if (states[b->states[region]].step == e->step)
                finish_state(b, &states[b->states[region]], &e->result);
}

static void start_processes(struct boot *b)
{
    unsigned needs = b->rescue_network ? NEED_CONFIG : 0;
    for (size_t n = 0; n < sizeof process_needs / sizeof process_needs[0]; n++)
        if (boot_has(b, process_needs[n].condition))
            needs |= process_needs[n].need;
    if (needs != b->needs && !is_stopping(b))
        boot_act(b, BOOT_ACTION_START_PROCESSES)->needs = b->needs = needs;
}

void boot_step(struct boot *b, const struct boot_event *event)
{
    b->now_ms = event->now_ms;
    react(b, &events[event->type], event);
    boot_network_update(b);
    start_processes(b);
    for (enum boot_step step = 1; step < STEP__COUNT; step++) {
        if (start_time_ms(b, step) > b->now_ms)
            continue;
        b->steps[step].due_ms = BOOT_NEVER;
        b->steps[step].running = true;
        boot_run(b, step);
    }
}

int64_t boot_deadline_ms(const struct boot *b)
{
    int64_t first_ms = BOOT_NEVER;
    for (enum boot_timer timer = 0; timer < BOOT_TIMER__COUNT; timer++)
        if (b->timers_ms[timer] < first_ms)
            first_ms = b->timers_ms[timer];
    for (enum boot_step step = 1; step < STEP__COUNT; step++)
        if (start_time_ms(b, step) < first_ms)
            first_ms = start_time_ms(b, step);
    return first_ms;
}

void boot_init(struct boot *b, const struct boot_options *options)
{
    memset(b, 0, offsetof(struct boot, actions)); /* most of the queue never becomes resident */
    b->options = *options;
    b->conditions = options->clock_is_plausible ? BOOT_HAS_CLOCK : 0;
    b->feed_until_ms = BOOT_NEVER;
    for (enum boot_timer timer = 0; timer < BOOT_TIMER__COUNT; timer++)
        boot_cancel_timer(b, timer);
    for (enum boot_step step = 0; step < STEP__COUNT; step++)
        b->steps[step].due_ms = BOOT_NEVER;
}
