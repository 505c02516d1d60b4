/* Executes the actions of machine/boot/boot.h. See init_int.h. */
#include <unistd.h>

#include "kernel-glue/boot/disks.h"
#include "kernel-glue/boot/early.h"
#include "kernel-glue/boot/power.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/port/shutdown.h"
#include "machine/boot_slots/slots.h"
#include "machine/init/init_int.h"
#include "machine/init/network.h"

enum { WAITING_WEIGHT = 1, WEIGHT = 100 };

static const enum console_subject subjects[BOOT_NOTICE__COUNT] = {
    [BOOT_NOTICE_DISK] = NOTICE_DISK,
    [BOOT_NOTICE_CONFIG] = NOTICE_CONFIG,
    [BOOT_NOTICE_INSTALL] = NOTICE_INSTALL,
    [BOOT_NOTICE_NOCLOUD] = NOTICE_NOCLOUD,
    [BOOT_NOTICE_IDENTITY] = NOTICE_IDENTITY,
    [BOOT_NOTICE_RESTORE] = NOTICE_RESTORE,
    [BOOT_NOTICE_HOST_PATHS] = NOTICE_HOST_PATHS,
    [BOOT_NOTICE_DRIVERS] = NOTICE_DRIVERS,
    [BOOT_NOTICE_KERNEL] = NOTICE_KERNEL,
};

static void replace_fd(int *fd, int new_fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = new_fd;
}

static void set_cpu_weights(unsigned weight)
{
    early_cgroup_weight(role_get(ROLE_NODE)->name, weight);
    early_cgroup_weight(role_get(ROLE_RUNTIME)->name, weight);
}

void init_reset_cpu_weights(void)
{
    set_cpu_weights(WEIGHT);
}

static void start_processes(struct init *i, unsigned needs)
{
    const unsigned added = needs & ~i->sup.met;
    if (added & NEED_CALM)
        init_reset_cpu_weights();
    supervisor_start(&i->sup, needs);
    if (added & NEED_STATE)
        init_network_state_mounted(&i->sup);
}

/* False: the step has failed, and these are the defaults. */
static bool get_config(const struct init *i, struct config *c)
{
    if (i->message && config_get(i->message, c) == 0)
        return true;
    config_default(c);
    return false;
}

static void apply_config(struct init *i)
{
    struct supervisor *s = &i->sup;
    struct err err = {0};
    struct config c;
    if (get_config(i, &c))
        supervisor_configuration_take(s, i->message);
    if (supervisor_configuration_bind_etcd(s, &c.etcd_listen, &err) < 0)
        log_err("%s", err.text);
    s->configuration.has_imports = c.imported[0];
    supervisor_configuration_set(s, &c);
    if (c.join.role == JOIN_WORKER) {
        supervisor_limit(s, ROLE_ON_WORKER | ROLE_ON_APPLIANCE);
        s->start.with_control = false;
    } else {
        set_cpu_weights(WAITING_WEIGHT);
    }
    recovery_offer_open(&i->recovery, s);
}

static void apply_salvaged(struct init *i)
{
    struct imsg_cursor at = {0};
    enum role_socket which;
    struct config c;
    const bool salvaged = get_config(i, &c);
    for (int fd; salvaged && (fd = config_take_secret(i->message, &at, &which)) >= 0;)
        if (which == ROLE_SOCKET_CA)
            supervisor_give_socket(&i->sup, which, fd);
        else
            close(fd);
    supervisor_configuration_set(&i->sup, &c);
}

/* Only the NTP servers of DHCP: keelson.yaml may forbid the public default. */
static void apply_installer(struct init *i)
{
    struct config c;
    config_default(&c);
    STR_MUST_COPY(c.settings, sizeof c.settings, STR("{\"network\":{\"ntp\":[]}}"));
    supervisor_configuration_set(&i->sup, &c);
}

static void set_name(struct init *i, const char *name)
{
    STR_MUST_COPY(i->sup.start.node_name, sizeof i->sup.start.node_name, str_of(name));
    early_host_name(name);
    init_network_name_changed(&i->sup);
    console_changed(&i->console);
}

static void show_rescue(struct init *i, bool shown)
{
    i->console.unhealthy = shown;
    if (shown)
        supervisor_activate(&i->sup, ROLE_RESCUE);
    console_changed(&i->console);
}

static void stop_setup_page(struct init *i)
{
    supervisor_release(&i->sup, ROLE_INSTALLER);
    console_setup_page(&i->console, STR(""));
}

static void end_submission(struct init *i, const char *failure)
{
    unsigned char buffer[BOOT_TEXT_BYTES + 64];
    struct imsg_out m;
    replace_fd(&i->backup_fd, -1);
    imsg_begin(&m, buffer, sizeof buffer, MSG_INSTALL, 0);
    imsg_put_cstr(&m, TAG_TEXT, failure);
    supervisor_send(&i->sup, ROLE_INSTALLER, &m);
}

static void confirm_kubeconfig(struct init *i)
{
    unsigned char buffer[64];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, MSG_DELIVERED, 0);
    supervisor_send(&i->sup, ROLE_KEYS, &m);
}

static void disk_failed(void *ctx, unsigned events)
{
    struct init *i = ctx;
    (void)events;
    loop_fd_remove(i->loop, &i->disk_errors);
    init_event(i, (struct boot_event){.type = BOOT_EVENT_DISK_ERROR});
}

static void watch_disk(struct init *i)
{
    struct err err = {0};
    int fd;
    loop_fd_init(&i->disk_errors, disk_failed, i);
    if (disks_watch_errors(INIT_STATE_DIR, &fd, &err) < 0 ||
        loop_fd_add(i->loop, &i->disk_errors, fd, POLL_IN) < 0)
        log_warn("errors of the state partition will not be repaired before the next boot: %s",
                 err.text);
}

static void record_trial_end(const struct init *i, const struct boot_action *a)
{
    char text[SLOTS_TEXT_BYTES - 1];
    struct err err = {0};
    str_shorten(text, sizeof text, str_of(a->text));
    for (enum role_id id = 1; a->add_process_status && id < ROLE__COUNT; id++) {
        const struct supervised *role = &i->sup.roles[id];
        if (role->status[0] && role->state != ROLE_ABSENT) {
            str_shorten_append(text, sizeof text, "the node did not become Ready (%s: %s)",
                               role_get(id)->name, role->status);
            break;
        }
    }
    if (file_write_atomic(FILE_HERE, INIT_STATE_DIR "/system/" SLOTS_TRIAL_END_FILE, str_of(text),
                          0600, &err) < 0)
        log_err("%s", err.text);
}

static uint64_t planned_shutdown_ms(const struct supervisor *s)
{
    return s->shutdown_ms ? s->shutdown_ms : DEFAULT_SHUTDOWN_MS;
}

static void stop_pods(struct supervisor *s, bool planned)
{
    if (planned && s->roles[ROLE_NODE].state == ROLE_RUNNING)
        s->shutdown_ms = planned_shutdown_ms(s);
    supervisor_shut_down(s);
}

static void execute(struct init *i, const struct boot_action *a)
{
    switch (a->type) {
    case BOOT_ACTION_RUN:
        init_run_step(i, a);
        break;
    case BOOT_ACTION_KEEP_FILE:
        replace_fd(&i->steps[a->step].input_fd, imsg_take_fd(i->message));
        break;
    case BOOT_ACTION_START_PROCESSES:
        start_processes(i, a->needs);
        break;
    case BOOT_ACTION_RESTART_PROCESSES:
        supervisor_restart(&i->sup, a->roles);
        break;
    case BOOT_ACTION_LOG:
        log_write(a->level, "%s", a->text);
        break;
    case BOOT_ACTION_PRINT:
        console_line(&i->console, "%s", a->text);
        break;
    case BOOT_ACTION_NOTICE:
        console_notice(&i->console, subjects[a->notice], a->text);
        break;
    case BOOT_ACTION_ERROR:
        console_error(&i->console, a->text);
        break;
    case BOOT_ACTION_DETAILS:
        console_details(&i->console, a->details);
        break;
    case BOOT_ACTION_SHOW_RESCUE:
        show_rescue(i, true);
        break;
    case BOOT_ACTION_HIDE_RESCUE:
        show_rescue(i, false);
        break;
    case BOOT_ACTION_START_SETUP_PAGE:
        supervisor_activate(&i->sup, ROLE_INSTALLER);
        break;
    case BOOT_ACTION_STOP_SETUP_PAGE:
        stop_setup_page(i);
        break;
    case BOOT_ACTION_KEEP_BACKUP:
        replace_fd(&i->backup_fd, imsg_take_fd(i->message));
        break;
    case BOOT_ACTION_END_SUBMISSION:
        end_submission(i, a->text);
        break;
    case BOOT_ACTION_APPLY_CONFIG:
        apply_config(i);
        break;
    case BOOT_ACTION_APPLY_SALVAGED:
        apply_salvaged(i);
        break;
    case BOOT_ACTION_FORGET_SALVAGED:
        replace_fd(&i->sup.sockets[ROLE_SOCKET_CA], -1);
        break;
    case BOOT_ACTION_APPLY_INSTALLER:
        apply_installer(i);
        break;
    case BOOT_ACTION_SET_NAME:
        set_name(i, a->text);
        break;
    case BOOT_ACTION_FORGET_ADDRESSES:
        init_network_set(&i->sup, &(struct machine_net){0});
        break;
    case BOOT_ACTION_CONFIRM_KUBECONFIG:
        confirm_kubeconfig(i);
        break;
    case BOOT_ACTION_ADVANCE_CLOCK:
        init_clock_restore(&i->clock, a->seconds);
        break;
    case BOOT_ACTION_WATCH_DISK:
        watch_disk(i);
        break;
    case BOOT_ACTION_STOP_GUARD:
    case BOOT_ACTION_ARM_WATCHDOG:
    case BOOT_ACTION_ARM_TRIAL_WATCHDOG:
    case BOOT_ACTION_DISARM_TRIAL_WATCHDOG:
    case BOOT_ACTION_EXTEND_WATCHDOGS:
    case BOOT_ACTION_DISARM_WATCHDOGS:
        watchdogs_execute(&i->watchdogs, a);
        break;
    case BOOT_ACTION_RECORD_TRIAL_END:
        record_trial_end(i, a);
        break;
    case BOOT_ACTION_STOP_PODS:
        stop_pods(&i->sup, a->planned);
        break;
    case BOOT_ACTION_STOP_PROCESSES:
        supervisor_stop(&i->sup);
        break;
    case BOOT_ACTION_REBOOT:
        power_off(true);
        break;
    case BOOT_ACTION_POWER_OFF:
        power_off(false);
        break;
    case BOOT_ACTION__COUNT:
        break;
    }
}

static void record_times(struct init *i)
{
    static const unsigned conditions[BOOT__COUNT] = {
        [BOOT_CONFIGURED] = BOOT_HAS_NETWORK_CONFIG, [BOOT_STATE] = BOOT_HAS_STATE,
        [BOOT_ADDRESS] = BOOT_HAS_ADDRESS,           [BOOT_CONTAINERS] = BOOT_HAS_SYSTEM,
        [BOOT_DEVICES] = BOOT_HAS_DEVICES,
    };
    for (enum boot_mark mark = 0; mark < BOOT__COUNT; mark++)
        if (i->boot.conditions & conditions[mark])
            boot_times_reached(&i->times, mark);
}

void init_event(struct init *i, struct boot_event event)
{
    struct boot_action action;
    event.now_ms = loop_now_ms(i->loop);
    boot_step(&i->boot, &event);
    record_times(i);
    if (i->executing)
        return;
    i->executing = true;
    while (boot_next_action(&i->boot, &action))
        execute(i, &action);
    i->executing = false;
    const int64_t deadline_ms = boot_deadline_ms(&i->boot);
    if (deadline_ms == BOOT_NEVER)
        loop_timer_cancel(i->loop, &i->deadline);
    else
        loop_timer_set(i->loop, &i->deadline,
                       deadline_ms > event.now_ms ? deadline_ms - event.now_ms : 0);
}

void init_event_with(struct init *i, struct boot_event event, struct imsg_in *message)
{
    ASSERT(!i->executing);
    i->message = message;
    init_event(i, event);
    i->message = NULL;
}

static void deadline_reached(void *ctx)
{
    struct init *i = ctx;
    const uint64_t stages_ms = planned_shutdown_ms(&i->sup);
    const uint64_t limit_ms = stages_ms < INT32_MAX ? shutdown_limit_ms(stages_ms) : INT32_MAX;
    init_event(
        i, (struct boot_event){.type = BOOT_EVENT_TIME, .shutdown_limit_ms = (int64_t)limit_ms});
}

void init_actions_init(struct init *i)
{
    loop_timer_init(&i->deadline, deadline_reached, i);
    i->backup_fd = -1;
    for (enum boot_step id = 0; id < STEP__COUNT; id++)
        i->steps[id] = (struct init_step){.owner = i, .id = id, .input_fd = -1};
}
