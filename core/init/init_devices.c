/* See init_devices.h. */
#include "base/log.h"
#include "init/init_int.h"
#include "kernel-glue/boot/early.h"
#include "kernel-glue/boot/machine.h"

enum { WATCHDOG_S = 30, DEVICE_DELAY_MS = 100, DEVICES_HELD_MS = 60000, DEVICES_AFTER_MS = 5000 };

static void devices_loaded(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    uint64_t held = 0;
    if (rc < 0)
        console_error(&i->console, message);
    i->devices.running = false;
    if (i->devices.held && result && imsg_get_u64(result, TAG_STEP_FIRST, &held) && held) {
        loop_timer_set(i->loop, &i->devices.timer, DEVICES_HELD_MS);
        return;
    }
    i->devices.held = false;
    early_hurry(false);
    boot_times_reached(&i->times, BOOT_DEVICES);
    if (i->devices.again)
        loop_timer_set(i->loop, &i->devices.timer, DEVICE_DELAY_MS);
    if (i->watchdog_fd < 0)
        i->watchdog_fd = machine_watchdog_open(WATCHDOG_S);
}

static void later_loaded(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    (void)result;
    if (rc < 0)
        console_error(&i->console, message);
}

static void load_devices(void *ctx)
{
    struct init *i = ctx;
    i->devices.again = i->devices.running;
    if (i->devices.running)
        return;
    i->devices.running = true;
    if (i->devices.held && loop_timer_armed(&i->devices.timer))
        loop_timer_cancel(i->loop, &i->devices.timer);
    i->devices.held = false;
    init_step(
        i, (struct setup_step){.argv = {"modules", "devices"}, .fd = -1, .done = devices_loaded});
    init_step(i, (struct setup_step){.argv = {"modules", "later"}, .fd = -1, .done = later_loaded});
}

static void load_virtio(struct init *i)
{
    i->devices.held = i->devices.running = true;
    init_step(i,
              (struct setup_step){.argv = {"modules", "virtio"}, .fd = -1, .done = devices_loaded});
}

static void device_event(void *ctx, unsigned events)
{
    struct init *i = ctx;
    bool added = false;
    int rc;
    (void)events;
    for (int n = 0; n < 64 && (rc = machine_uevent_read(i->devices.uevent_fd)) >= 0; n++)
        added |= rc > 0;
    if (added && !i->devices.held && !loop_timer_armed(&i->devices.timer))
        loop_timer_set(i->loop, &i->devices.timer, DEVICE_DELAY_MS);
}

static void containers_loaded(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    (void)result;
    if (rc < 0)
        console_error(&i->console, message);
    init_meet(i, NEED_CONTAINERS);
}

void init_devices_node_reached(struct init *i, bool pod)
{
    if (!i->devices.held || i->devices.running)
        return;
    if (pod)
        load_devices(i);
    else
        loop_timer_set(i->loop, &i->devices.timer, DEVICES_AFTER_MS);
}

void init_devices_start(struct init *i)
{
    struct init_devices *d = &i->devices;
    init_timer(i, &d->timer, load_devices);
    loop_fd_init(&d->uevents, device_event, i);
    d->uevent_fd = machine_uevent_open();
    if (d->uevent_fd >= 0 && loop_fd_add(i->loop, &d->uevents, d->uevent_fd, POLL_IN) < 0)
        log_warn("devices that come later are not seen");
    load_virtio(i);
    init_step(i, (struct setup_step){.argv = {"modules", "containers"},
                                     .fd = -1,
                                     .gives_way = true,
                                     .done = containers_loaded});
}
