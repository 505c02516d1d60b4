/*
 * The system image, drivers and hotplug. These steps are ordered only by their prerequisites:
 *
 *   PCI NICs, modules of pods --+--> system image --> all drivers --> watchdog, links in /dev
 *   state partition ------------+                          ^-- each device that is plugged in
 *
 * A new node has no pod that could need a device. If it has an address, the other drivers
 * therefore wait until it is Ready, for at most 10 s.
 */
#include "boot/boot_int.h"

enum { WATCHDOG_S = 30, HOTPLUG_DELAY_MS = 100, NEW_NODE_DELAY_MS = 10000 };

void boot_devices_system_mounted(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0 && b->disk.secure_boot) {
        boot_notify(b, BOOT_NOTICE_DISK, LOG_ERR,
                    "Secure Boot is on, so the node does not start: %s. Choose the other release "
                    "in the boot menu, or install the node again",
                    r->message);
        return;
    }
    if (b->disk.secure_boot)
        boot_act_text(b, BOOT_ACTION_PRINT, "Keelson: Secure Boot is on");
    b->system_image_failed = r->rc < 0;
    if (r->rc < 0)
        boot_notify(b, BOOT_NOTICE_DRIVERS, LOG_ERR,
                    "no system image, so only basic drivers are available: %s", r->message);
    else if (b->disk.found)
        boot_request(b, STEP_BOOT_PARTITION, 0);
    b->conditions |= BOOT_HAS_STATE | BOOT_HAS_SYSTEM;
    if (!b->disk.in_use && boot_has(b, BOOT_HAS_LEASE))
        boot_set_timer(b, BOOT_TIMER_DEVICES, NEW_NODE_DELAY_MS);
    else
        b->conditions |= BOOT_WANTS_DEVICES;
}

void boot_devices_modules_loaded(struct boot *b, const struct boot_result *r)
{
    char text[BOOT_TEXT_BYTES] = "";
    if (r->problem.n)
        str_shorten_format(text, sizeof text,
                           "no driver for " STR_FMT ": add it with make image MODULES=NAME",
                           STR_ARG(r->problem));
    if (!b->system_image_failed)
        boot_show(b, BOOT_NOTICE_DRIVERS, text);
    /* In a trial the software watchdog must expire first, because its panic is recorded. */
    struct boot_action *arm = boot_act(b, BOOT_ACTION_ARM_WATCHDOG);
    arm->hardware_only = boot_trial_is_detected(b);
    arm->seconds = arm->hardware_only ? 2 * WATCHDOG_S : WATCHDOG_S;
    boot_report(b, r);
}

void boot_devices_links_updated(struct boot *b, const struct boot_result *r)
{
    if (!b->config.from_nocloud)
        boot_show(b, BOOT_NOTICE_NOCLOUD,
                  r->has_nocloud ? "the cidata volume is ignored: it is read only at the first "
                                   "boot of a guest without keelson.yaml, and not from USB"
                                 : "");
    boot_report(b, r);
}

void boot_devices_hotplug(struct boot *b, const struct boot_event *e)
{
    if (b->steps[e->step].due_ms == BOOT_NEVER) /* the pause after a failure is not cut short */
        boot_request(b, e->step, HOTPLUG_DELAY_MS);
}
