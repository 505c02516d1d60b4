/* See init_devices.h. */
#include "base/log.h"
#include "base/str_buffer.h"
#include "drivers/install/install_source.h"
#include "init/init_int.h"
#include "kernel-glue/boot/early.h"
#include "kernel-glue/boot/machine.h"
#include "kernel-glue/boot/uevent.h"

enum { WATCHDOG_S = 30, HOTPLUG_DELAY_MS = 100, RETRY_MS = 5000, NEW_NODE_DELAY_MS = 10000 };

static void report(struct init *i, int rc, const char *message)
{
    if (rc == 0)
        return;
    log_err("%s", message);
    console_error(&i->console, message);
}

static void finished(struct init *i, enum uevent_work work, int rc, const char *message)
{
    struct init_devices *d = &i->devices;
    report(i, rc, message);
    d->running = false;
    d->pending |= rc < 0 ? work : 0;
    if (d->pending)
        loop_timer_set(i->loop, &d->timer, rc < 0 ? RETRY_MS : HOTPLUG_DELAY_MS);
}

static void links_updated(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    (void)result;
    boot_times_reached(&i->times, BOOT_DEVICES);
    init_nocloud_links_updated(i);
    finished(i, UEVENT_LINKS, rc, message);
}

static void modules_loaded(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    char text[CONSOLE_MESSAGE_BYTES] = "";
    struct str without;
    if (rc == 0 && imsg_get(result, TAG_STEP_FIRST, &without) && without.n)
        str_shorten_format(text, sizeof text,
                           "no driver for " STR_FMT ": add it with make image MODULES=NAME",
                           STR_ARG(without));
    if (!i->devices.system_failed)
        console_notice(&i->console, NOTICE_DRIVERS, text);
    early_hurry(false);
    if (i->watchdog_fd < 0)
        i->watchdog_fd = i->trial.state == TRIAL_NONE
                             ? machine_watchdog_open(WATCHDOG_FIRST, WATCHDOG_S)
                             : machine_watchdog_open(WATCHDOG_HARDWARE, 2 * WATCHDOG_S);
    finished(i, UEVENT_MODULES, rc, message);
}

static void boot_partition_added(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    (void)result;
    report(ctx, rc, message);
}

static void run_pending(void *ctx)
{
    struct init *i = ctx;
    struct init_devices *d = &i->devices;
    if (d->running || !d->pending)
        return;
    if (d->boot_partition_pending)
        init_step(i, (struct setup_step){.argv = {"boot-partition"},
                                         .fd = -1,
                                         .gives_way = !(i->met & NEED_CALM),
                                         .done = boot_partition_added});
    d->boot_partition_pending = false;
    bool modules = d->pending & UEVENT_MODULES;
    d->pending &= ~(unsigned)(modules ? UEVENT_MODULES : UEVENT_LINKS);
    d->running = true;
    init_step(i, (struct setup_step){.argv = {modules ? "modules" : "links"},
                                     .fd = -1,
                                     .gives_way = !(i->met & NEED_CALM),
                                     .done = modules ? modules_loaded : links_updated});
}

static void device_event(void *ctx, unsigned events)
{
    struct init *i = ctx;
    struct init_devices *d = &i->devices;
    (void)events;
    unsigned work = uevent_read(d->uevent_fd);
    if (work & UEVENT_INVENTORY) {
        i->sup.report.device_changes++;
        supervisor_report_changed(&i->sup);
    }
    d->pending |= work & ~(unsigned)UEVENT_INVENTORY;
    if (d->pending && !d->running && !loop_timer_armed(&d->timer))
        loop_timer_set(i->loop, &d->timer, HOTPLUG_DELAY_MS);
}

/* Without the system image the node runs with the modules of its kernel image. */
static void system_mounted(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    char text[CONSOLE_MESSAGE_BYTES];
    (void)result;
    if (rc < 0 && i->storage.secure_boot) {
        str_shorten_format(text, sizeof text,
                           "Secure Boot is on, so the node does not start: %s. Choose the other "
                           "release in the boot menu, or install the node again",
                           message);
        log_err("%s", text);
        console_notice(&i->console, NOTICE_DISK, text);
        return;
    }
    if (i->storage.secure_boot) {
        console_line(&i->console, "Keelson: Secure Boot is on");
        init_storage_ready(i);
    }
    if (rc < 0) {
        str_shorten_format(text, sizeof text,
                           "no system image, so only basic drivers are available: %s", message);
        log_err("%s", text);
        console_notice(&i->console, NOTICE_DRIVERS, text);
        i->devices.system_failed = true;
    }
    i->devices.boot_partition_pending = rc == 0 && !i->storage.without_disk;
    init_meet(i, NEED_CONTAINERS);
    i->devices.running = false;
    if (!i->storage.was_in_use && i->sup.start.net.addr_count)
        loop_timer_set(i->loop, &i->devices.timer, NEW_NODE_DELAY_MS);
    else
        run_pending(i);
}

void init_devices_node_reached(struct init *i)
{
    run_pending(i);
}

static void count_down(struct init *i)
{
    const char *dir = i->storage.without_disk ? NULL : INIT_STATE_DIR;
    if (--i->devices.waiting == 0)
        init_step(
            i, (struct setup_step){.argv = {"system", i->install.in_memory ? INSTALLER_DIR : dir},
                                   .fd = -1,
                                   .gives_way = !i->storage.secure_boot,
                                   .done = system_mounted});
}

void init_devices_state_mounted(struct init *i)
{
    count_down(i);
}

/* What is missing is loaded later, by the pass over all devices or at the kernel's request. */
static void preloaded(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    (void)result;
    report(ctx, rc, message);
    count_down(ctx);
}

void init_devices_start(struct init *i)
{
    struct init_devices *d = &i->devices;
    *d = (struct init_devices){.uevent_fd = uevent_open(),
                               .waiting = 3,
                               .pending = UEVENT_MODULES | UEVENT_LINKS,
                               .running = true};
    init_timer(i, &d->timer, run_pending);
    loop_fd_init(&d->uevents, device_event, i);
    if (d->uevent_fd < 0 || loop_fd_add(i->loop, &d->uevents, d->uevent_fd, POLL_IN) < 0)
        log_warn("devices that are plugged in later will not be noticed");
    init_step(i, (struct setup_step){.argv = {"nics"}, .fd = -1, .done = preloaded});
    init_step(i, (struct setup_step){
                     .argv = {"pod-modules"}, .fd = -1, .gives_way = true, .done = preloaded});
}
