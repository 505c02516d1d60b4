/* See init.h. After init_main's set-up nothing here allocates, waits or reads what came from a
 * network. */
#include "machine/init/init.h"

#include <signal.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/base/version.h"
#include "lib/codec/ascii.h"
#include "drivers/boot/disk_writes.h"
#include "drivers/install/install_source.h"
#include "drivers/loop/epoll.h"
#include "machine/init/init_int.h"
#include "machine/init/machine.h"
#include "machine/init/network.h"
#include "machine/init/operations/boot_slots.h"
#include "kernel-glue/boot/boot_guard.h"
#include "kernel-glue/boot/button.h"
#include "kernel-glue/boot/early.h"
#include "kernel-glue/boot/power.h"
#include "kernel-glue/boot/uevent.h"
#include "machine/rescue/rescue.h"

enum { TIMERS_MAX = 150 };

static void post(struct init *i, enum boot_event_type type)
{
    init_event(i, (struct boot_event){.type = type});
}

static void stopped(void *ctx)
{
    struct init *i = ctx;
    loop_stop(i->loop);
}

/* Grows the loop's heap of timers once, so that arming one never allocates. */
static void reserve_timers(struct init *i)
{
    struct loop_timer timers[TIMERS_MAX];
    for (int n = 0; n < TIMERS_MAX; n++) {
        loop_timer_init(&timers[n], stopped, i);
        loop_timer_set(i->loop, &timers[n], 1);
    }
    for (int n = 0; n < TIMERS_MAX; n++)
        loop_timer_cancel(i->loop, &timers[n]);
}

/* ---- what roles tell ---- */

static void told_ca(struct init *i, struct imsg_in *m)
{
    struct str print;
    if (imsg_get(m, TAG_TEXT, &print))
        str_shorten(i->console.fingerprint, sizeof i->console.fingerprint, print);
    console_changed(&i->console);
    recovery_offer_send(&i->recovery, &i->sup);
    if (m->fd_count)
        init_event_with(i, (struct boot_event){.type = BOOT_EVENT_KUBECONFIG}, m);
}

static void told_recovery(struct init *i, const struct imsg_in *m)
{
    char refusal[CONSOLE_MESSAGE_BYTES];
    str_shorten(refusal, sizeof refusal, recovery_refusal(m));
    if (refusal[0])
        console_error(&i->console, refusal);
    else if (recovery_offer_accepted(&i->recovery, &i->sup))
        post(i, BOOT_EVENT_RECOVERY_CERTIFIED);
}

static void told_lease(struct init *i, const struct imsg_in *m)
{
    struct machine_net net;
    if (i->sup.roles[ROLE_LEASE].outdated || machine_net_get(m, &net) < 0)
        return;
    init_network_set(&i->sup, &net);
    console_changed(&i->console);
    init_event(i, (struct boot_event){.type = BOOT_EVENT_LEASE,
                                      .has_address = net.addr_count > 0,
                                      .dhcp_name = str_of(net.host_name)});
}

static void told_notice(struct init *i, enum console_subject subject, const struct imsg_in *m)
{
    char text[CONSOLE_MESSAGE_BYTES];
    struct str bytes;
    if (!imsg_get(m, TAG_TEXT, &bytes))
        return;
    str_shorten(text, sizeof text, bytes);
    console_notice(&i->console, subject, text);
    if (subject == NOTICE_NETWORK) {
        ascii_copy(i->sup.report.network_problems, sizeof i->sup.report.network_problems, bytes);
        supervisor_report_changed(&i->sup);
    }
}

static void told_setup_page(struct init *i, const struct imsg_in *m)
{
    struct str lines;
    if (i->sup.roles[ROLE_INSTALLER].demanded && imsg_get(m, TAG_TEXT, &lines))
        console_setup_page(&i->console, lines);
}

static void told_install(struct init *i, struct imsg_in *m)
{
    struct boot_event event = {.type = BOOT_EVENT_SUBMITTED};
    if (m->fd_count && imsg_get(m, TAG_SETTINGS, &event.result.settings))
        init_event_with(i, event, m);
}

static void node_reached(struct init *i, uint64_t mark)
{
    boot_times_reached(&i->times, mark ? BOOT_POD : BOOT_READY);
    post(i, BOOT_EVENT_NODE_READY);
}

static void heard(void *ctx, enum role_id from, struct imsg_in *m)
{
    struct init *i = ctx;
    uint64_t mark;
    if (m->type == MSG_CA && from == ROLE_KEYS)
        told_ca(i, m);
    else if (m->type == MSG_RECOVERY && from == ROLE_KEYS)
        told_recovery(i, m);
    else if (m->type == MSG_CLOCK_FLOOR)
        init_clock_floor(&i->clock, from, m);
    else if (m->type == MSG_CLOCK && from == ROLE_LEASE)
        init_clock_sample(&i->clock, m);
    else if (m->type == MSG_LEASE && from == ROLE_LEASE)
        told_lease(i, m);
    else if (m->type == MSG_NETWORK_NOTICE && from == ROLE_LEASE)
        told_notice(i, NOTICE_NETWORK, m);
    else if (m->type == MSG_TIME_NOTICE && from == ROLE_LEASE)
        told_notice(i, NOTICE_TIME, m);
    else if (m->type == MSG_CLUSTER_NOTICE && (from == ROLE_LEASE || from == ROLE_NODE))
        told_notice(i, NOTICE_CLUSTER, m);
    else if (m->type == MSG_SETUP_PAGE && from == ROLE_INSTALLER)
        told_setup_page(i, m);
    else if (m->type == MSG_INSTALL && from == ROLE_INSTALLER)
        told_install(i, m);
    else if (m->type == MSG_REACHED && from == ROLE_NODE && imsg_get_u64(m, TAG_VALUE, &mark))
        node_reached(i, mark);
}

static void api_reached(struct init *i)
{
    if (i->times.ms[BOOT_API])
        return;
    boot_times_reached(&i->times, BOOT_API);
    init_reset_cpu_weights();
    post(i, BOOT_EVENT_API_SERVING);
}

static void changed(void *ctx)
{
    struct init *i = ctx;
    const struct supervised *roles = i->sup.roles;
    if (roles[ROLE_KEYS].state == ROLE_RUNNING)
        boot_times_reached(&i->times, BOOT_KEYS);
    if (roles[ROLE_FRONT].state == ROLE_RUNNING && roles[ROLE_CONTROL].state == ROLE_RUNNING)
        api_reached(i);
    if (roles[ROLE_LOG].state == ROLE_RUNNING)
        post(i, BOOT_EVENT_JOURNAL_RUNNING);
    if (i->sup.stopping)
        post(i, BOOT_EVENT_PODS_STOPPED);
    console_changed(&i->console);
}

static void restart(void *ctx)
{
    init_event(ctx, (struct boot_event){.type = BOOT_EVENT_SHUTDOWN, .restart = true});
}

static void operation_done(void *ctx, enum machine_operation operation, struct imsg_in *result)
{
    uint64_t seconds, armed;
    switch (operation) {
    case OPERATION_RESET:
    case OPERATION_REBOOT:
    case OPERATION_ARGUMENTS_REVERT:
    case OPERATION_RELEASE_ACTIVATE: restart(ctx); break;
    case OPERATION_SHUTDOWN: post(ctx, BOOT_EVENT_SHUTDOWN); break;
    case OPERATION_REINSTALL:
        if (imsg_get_u64(result, TAG_STEP_FIRST, &armed))
            post(ctx, BOOT_EVENT_RESCUED);
        break;
    case OPERATION_ARGUMENTS_TRY:
        if (imsg_get_u64(result, TAG_STEP_FIRST, &armed))
            restart(ctx);
        break;
    case OPERATION_CONFIGURATION_CONFIRM:
    case OPERATION_RELEASE_STATUS:
    case OPERATION_RELEASE_CONFIRM:
        if (imsg_get_u64(result, TAG_STEP_FIRST, &seconds))
            init_event(ctx, (struct boot_event){.type = BOOT_EVENT_TRIAL_STATUS, .trial_s = (int64_t)seconds});
        break;
    default: break;
    }
}

static uint32_t reconfigured(void *ctx)
{
    struct init *i = ctx;
    i->kernel_outdated = true;
    post(i, BOOT_EVENT_RECONFIGURED);
    return 0;
}

static void waiting_for_secrets(void *ctx, const char *problem)
{
    struct init *i = ctx;
    console_notice(&i->console, NOTICE_SECRETS, problem);
}

static void clock_stepped(void *ctx)
{
    post(ctx, BOOT_EVENT_CLOCK_STEPPED);
}

/* ---- the kernel's events ---- */

static void signalled(void *ctx, int sig)
{
    if (sig != SIGHUP) /* SIGINT is Ctrl-Alt-Del or /sbin/reboot */
        init_event(ctx, (struct boot_event){.type = BOOT_EVENT_SIGNAL, .restart = sig == SIGINT});
}

static void button_event(void *ctx, unsigned events)
{
    struct init *i = ctx;
    (void)events;
    if (button_pressed(i->button_fd))
        post(i, BOOT_EVENT_BUTTON);
}

static void watch_button(struct init *i)
{
    struct err err = {0};
    loop_fd_init(&i->button, button_event, i);
    if (button_open(&i->button_fd, &err) < 0)
        log_info("%s", err.text);
    else if (loop_fd_add(i->loop, &i->button, i->button_fd, POLL_IN) < 0)
        log_warn("the power button is not watched");
}

static void device_event(void *ctx, unsigned events)
{
    struct init *i = ctx;
    (void)events;
    const unsigned work = uevent_read(i->uevent_fd);
    if (work & UEVENT_INVENTORY) {
        i->sup.report.device_changes++;
        supervisor_report_changed(&i->sup);
    }
    if (work & UEVENT_MODULES)
        init_event(i, (struct boot_event){.type = BOOT_EVENT_HOTPLUG, .step = STEP_MODULES});
    if (work & UEVENT_INTERFACES)
        init_event(i, (struct boot_event){.type = BOOT_EVENT_HOTPLUG, .step = STEP_KERNEL});
    if (work & UEVENT_LINKS)
        init_event(i, (struct boot_event){.type = BOOT_EVENT_HOTPLUG, .step = STEP_LINKS});
}

static void disk_write_event(void *ctx, unsigned events)
{
    struct init *i = ctx;
    (void)events;
    if (uevent_read_writes(i->disk_writes_fd))
        init_event(i, (struct boot_event){.type = BOOT_EVENT_HOTPLUG, .step = STEP_LINKS});
}

/* Only while pods can run: a probe would get in the way of the installer. It has no timer of its
 * own, which would wake an idle node. */
static void poll_disk_writes(void *ctx)
{
    struct init *i = ctx;
    if (i->sup.roles[ROLE_RUNTIME].state == ROLE_RUNNING && disk_writes_poll(++i->disk_polls))
        init_event(i, (struct boot_event){.type = BOOT_EVENT_HOTPLUG, .step = STEP_LINKS});
}

static void watch_devices(struct init *i)
{
    i->uevent_fd = uevent_open();
    loop_fd_init(&i->uevents, device_event, i);
    if (i->uevent_fd < 0 || loop_fd_add(i->loop, &i->uevents, i->uevent_fd, POLL_IN) < 0)
        log_warn("devices that are plugged in later will not be noticed");
    i->disk_writes_fd = uevent_open_writes();
    loop_fd_init(&i->disk_writes, disk_write_event, i);
    if (i->disk_writes_fd < 0 ||
        loop_fd_add(i->loop, &i->disk_writes, i->disk_writes_fd, POLL_IN) < 0)
        log_warn("disks that are formatted later will not be noticed");
}

/* ---- the beginning ---- */

static void bind_sockets(struct init *i)
{
    static const struct {
        enum role_socket which;
        struct net_addr at;
        bool stream;
    } sockets[] = {
        {ROLE_SOCKET_API, {.family = 4, .port = 6443}, true},
        {ROLE_SOCKET_PEERS, {.family = 4, .port = 2380}, true},
        {ROLE_SOCKET_KUBELET, {.family = 4, .port = 10250}, true},
        {ROLE_SOCKET_RESCUE, {.family = 4, .port = RESCUE_PORT}, true},
    };
    for (size_t n = 0; n < sizeof sockets / sizeof sockets[0]; n++) {
        struct err err = {0};
        int fd;
        if (machine_bind(&sockets[n].at, sockets[n].stream, &fd, &err) < 0)
            log_err("%s", err.text);
        else
            supervisor_give_socket(&i->sup, sockets[n].which, fd);
    }
}

static int open_all(struct init *i, int kmsg_fd, struct err *err)
{
    struct poll poll;
    int rc = poll_epoll_open(&poll);
    if (rc == 0)
        rc = loop_new(poll, &i->loop);
    if (rc < 0)
        return err_set(err, -rc, "event loop: %s", err_text(rc));
    struct supervisor_options o = {
        .loop = i->loop,
        .start = &i->start,
        .on = ROLE_ON_CONTROL | ROLE_ON_NODE | ROLE_ON_APPLIANCE,
        .error_fd = kmsg_fd,
        .cgroups = true,
        .changed = changed,
        .message = heard,
        .operation_done = operation_done,
        .reconfigured = reconfigured,
        .waiting = waiting_for_secrets,
        .restart = restart,
        .signal = signalled,
        .tick = poll_disk_writes,
        .stopped = stopped,
        .ctx = i,
    };
    return supervisor_init(&i->sup, &o, err);
}

static void set_start(struct role_start *s)
{
    *s = (struct role_start){
        .node_name = "keelson",
        .listen = {.family = 4, .port = 6443},
        .peers = {.family = 4, .port = 2380},
        .api = {.family = 4, .ip = {127, 0, 0, 1}, .port = 6443},
        .appliance = true,
        .root = true,
        .with_node = true,
        .with_control = true,
    };
    s->cluster = cluster_net_default;
    STR_MUST_COPY(s->data_dir, sizeof s->data_dir, str_of(INIT_STATE_DIR));
}

static void prepare_boot(struct init *i)
{
    char no_value[1];
    struct boot_options o = {
        .version = keelson_version,
        .state_dir = INIT_STATE_DIR,
        .installer_dir = INSTALLER_DIR,
        .disk = i->disk,
        .clock_is_plausible = init_clock_is_plausible(),
        .has_new_arguments = boot_slots_booted_with() == SLOTS_TRIAL_ARGUMENTS,
    };
    if (install_source_is_memory()) {
        o.medium = install_source_is_iso() ? BOOT_FROM_ISO : BOOT_FROM_NETWORK;
        o.reinstall = early_cmdline("keelson.reinstall", no_value, sizeof no_value);
    } else if (early_cmdline("keelson.disk", i->disk, sizeof i->disk) && cstr_eq(i->disk, "none")) {
        o.medium = BOOT_WITHOUT_DISK;
    }
    boot_init(&i->boot, &o);
    init_actions_init(i);
}

_Noreturn void init_main(void)
{
    static struct init init; /* the one process that is its own world */
    struct init *i = &init;
    struct err err = {0};
    boot_guard_start();
    boot_times_start(&i->times);
    early_mounts();
    int kmsg_fd = early_open_kmsg();
    char debug[8];
    bool verbose = early_cmdline("keelson.debug", debug, sizeof debug);
    log_init("init", kmsg_fd >= 0 ? kmsg_fd : 2, verbose ? LOG_DEBUG : LOG_INFO);
    power_catch_requests();
    early_limits();
    early_hurry(true);
    early_loopback_up();
    set_start(&i->start);
    if (open_all(i, kmsg_fd, &err) < 0) {
        log_err("%s", err.text);
        power_off(true);
    }
    console_init(&i->console, i->loop, &i->sup);
    i->times.console = &i->console;
    console_line(&i->console, "Keelson %s", i->console.version);
    boot_times_reached(&i->times, BOOT_MOUNTED);
    reserve_timers(i);
    prepare_boot(i);
    watchdogs_init(&i->watchdogs, i->loop, &i->boot, &i->sup.configuration.sections.no_watchdog);
    i->clock = (struct init_clock){.sup = &i->sup, .console = &i->console, .stepped = clock_stepped, .ctx = i};
    init_clock_start(&i->clock);
    init_network_start();
    watch_devices(i);
    bind_sockets(i);
    post(i, BOOT_EVENT_START);
    watch_button(i);
    int rc = loop_run(i->loop);
    if (rc < 0)
        log_err("event loop: %s", err_text(rc));
    watchdogs_feed(&i->watchdogs);
    post(i, BOOT_EVENT_PROCESSES_STOPPED);
    for (;;)
        pause();
}
