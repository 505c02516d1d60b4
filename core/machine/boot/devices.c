/*
 * The system image, drivers and hotplug. These steps are ordered only by their prerequisites:
 *
 *   PCI NICs, modules of pods --+--> system image --> `kernel:` --> all drivers --> watchdog, /dev
 *   state partition ------------+    configuration -----^               ^-- each new device
 *
 * Drivers wait for `kernel:`, which may block them or give them options, but only for 10 s: a node
 * that cannot read its configuration needs them for its rescue port.
 * A new node has no pod that could need a device. If it has an address, the other drivers
 * therefore wait until it is Ready, for at most 10 s.
 */
#include "machine/boot/boot_int.h"

enum { WATCHDOG_S = 30, HOTPLUG_DELAY_MS = 100, NEW_NODE_DELAY_MS = 10000 };
enum { SETTINGS_WAIT_MS = 10000, KERNEL_RETRY_MS = 60000 };
enum { TRIM_FIRST_MS = 30000, TRIM_CHECK_MS = 3600 * 1000 }; /* data disks are mounted by then */

void boot_devices_system_mounted(struct boot *b, const struct boot_result *r)
{
    if (b->states[REGION_DISK] == BOOT_DISK_READ_ONLY) { /* the rescue port may need a driver */
        b->system_image_failed = r->rc < 0;
        boot_report(b, r);
        if (r->rc == 0 || !b->disk.secure_boot)
            b->conditions |= BOOT_HAS_SYSTEM | BOOT_WANTS_DEVICES | BOOT_MAY_PROBE;
        return;
    }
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
    if (b->disk.secure_boot)
        boot_network_await_address(b);
    if (boot_is_installer_in_memory(b))
        b->conditions |= BOOT_MAY_PROBE;
    boot_set_timer(b, BOOT_TIMER_PROBE, SETTINGS_WAIT_MS);
    if (b->disk.found) /* a new node only begins its first week */
        boot_request(b, STEP_TRIM, b->disk.in_use ? TRIM_FIRST_MS : 0);
    if (!b->disk.in_use && boot_has(b, BOOT_HAS_LEASE))
        boot_set_timer(b, BOOT_TIMER_DEVICES, NEW_NODE_DELAY_MS);
    else
        b->conditions |= BOOT_WANTS_DEVICES;
}

/* An interface or a sysctl may still come with its driver. */
void boot_devices_kernel_configured(struct boot *b, const struct boot_result *r)
{
    if (r->rc == 0)
        boot_show(b, BOOT_NOTICE_KERNEL, "");
    else if (boot_has(b, BOOT_HAS_DEVICES))
        boot_notify(b, BOOT_NOTICE_KERNEL, LOG_ERR, "%s", r->message);
    if (r->rc < 0)
        boot_request(b, STEP_KERNEL, KERNEL_RETRY_MS);
}

void boot_devices_trimmed(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        boot_log(b, LOG_WARN, "cannot trim the disks: %s", r->message);
    boot_request(b, STEP_TRIM, TRIM_CHECK_MS);
}

void boot_devices_modules_loaded(struct boot *b, const struct boot_result *r)
{
    char text[BOOT_TEXT_BYTES] = "";
    if (r->problem.n)
        str_shorten(text, sizeof text, r->problem);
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
    if (!boot_has(b, BOOT_HAS_DEVICES))
        boot_request(b, STEP_KERNEL, 0);
    if (!boot_has(b, BOOT_HAS_DEVICES) && b->options.medium == BOOT_FROM_DISK)
        boot_request(b, STEP_PANIC_LOG, 0); /* again, if it has run without the watchdogs */
    if (b->states[REGION_NODE] == BOOT_NODE_RESTARTING)
        boot_set_timer(b, BOOT_TIMER_RESTART, 0);
    if (!b->config.from_nocloud && r->problem.n)
        boot_notify(b, BOOT_NOTICE_NOCLOUD, LOG_WARN,
                    "the " STR_FMT " volume is ignored: only the NoCloud format is read. On "
                    "Proxmox, set citype to nocloud before the first boot",
                    STR_ARG(r->problem));
    else if (!b->config.from_nocloud)
        boot_show(b, BOOT_NOTICE_NOCLOUD,
                  r->has_nocloud ? "the cidata volume is ignored: it is read only at the first "
                                   "boot of a guest without keelson.yaml, and not from USB"
                                 : "");
    boot_report(b, r);
}

void boot_devices_hotplug(struct boot *b, const struct boot_event *e)
{
    /* The pause after a failure is not cut short, unless this device may be what was missing. */
    if (b->steps[e->step].due_ms == BOOT_NEVER || e->step == STEP_KERNEL)
        boot_request(b, e->step, HOTPLUG_DELAY_MS);
}
