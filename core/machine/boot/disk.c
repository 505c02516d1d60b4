/*
 * The disk region: finds, repairs, erases and mounts the state partition. Whatever fails is shown
 * and tried again; a failed mount or check starts over with the search.
 *
 *   FINDING --> MOUNTING ---------------------+--> ERASING (after a reset)
 *                  `--> CHECKING              |       v
 *                        | `--> MOUNTING_CHECKED --> PREPARING --> READY
 *                        `--> READ_ONLY               ^
 *   MOUNTING_MEMORY (without a disk) -----------------'
 *
 * From READ_ONLY only the drivers, the network and the rescue port start. The deadline of a trial
 * still applies.
 */
#include "machine/boot/boot_int.h"

enum { ABSENT_RETRY_MS = 1000, SLOW_MS = 15000, RESCUE_DELAY_MS = 3000 };

static void notify(struct boot *b, const char *what, const char *why)
{
    boot_notify(b, BOOT_NOTICE_DISK, LOG_WARN, "%s%s", what, why);
}

void boot_disk_start(struct boot *b)
{
    if (b->options.medium == BOOT_FROM_DISK) {
        boot_set_timer(b, BOOT_TIMER_SLOW_DISK, SLOW_MS);
        boot_enter(b, BOOT_DISK_FINDING);
    } else {
        boot_trial_input(b, TRIAL_INPUT_NOT_COUNTED);
        boot_enter(b, BOOT_DISK_MOUNTING_MEMORY);
    }
}

struct boot_next boot_disk_found(struct boot *b, const struct boot_result *r)
{
    if (r->rc == -E_AGAIN && !boot_trial_is_detected(b)) {
        boot_trial_input(b, TRIAL_INPUT_DETECTED);
        return boot_go(BOOT_DISK_FINDING);
    }
    if (r->rc == 0 || r->rc == -E_NOT_FOUND)
        boot_trial_input(b, r->on_trial ? TRIAL_INPUT_DETECTED : TRIAL_INPUT_NOT_COUNTED);
    if (r->rc < 0) {
        notify(b, "waiting for the system disk: ", r->message);
        return r->rc == -E_NOT_FOUND ? (struct boot_next){BOOT_DISK_FINDING, ABSENT_RETRY_MS}
                                     : boot_retry_from(BOOT_DISK_FINDING);
    }
    if (!b->disk.found)
        boot_show(b, BOOT_NOTICE_DISK, "");
    b->disk.found = true;
    b->disk.in_use = r->in_use;
    b->disk.reset = r->reset;
    b->disk.keep_configuration = r->keep_configuration;
    b->disk.secure_boot = r->secure_boot;
    if (!r->reset)
        b->conditions |= BOOT_HAS_ESP;
    boot_set_timer(b, BOOT_TIMER_SLOW_DISK, SLOW_MS);
    return boot_go(BOOT_DISK_MOUNTING);
}

struct boot_next boot_disk_mounted_checked(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0) {
        const enum boot_step failed = r->rc == -E_CORRUPT ? STEP_CHECK_STATE : STEP_MOUNT_STATE;
        notify(b, "cannot use the state partition: ", r->message);
        return (struct boot_next){BOOT_DISK_FINDING, boot_step_rule(failed)->retry_ms};
    }
    if (r->on_trial)
        boot_trial_input(b, TRIAL_INPUT_DETECTED);
    boot_trial_input(b, TRIAL_INPUT_MOUNTED);
    boot_act(b, BOOT_ACTION_WATCH_DISK);
    if (!b->disk.reset)
        return boot_go(BOOT_DISK_PREPARING);
    boot_act_text(b, BOOT_ACTION_PRINT, "Keelson: completing a reset");
    notify(b, "reset: ", "erasing this node's data, which can take minutes");
    return boot_go(BOOT_DISK_ERASING);
}

struct boot_next boot_disk_mounted(struct boot *b, const struct boot_result *r)
{
    if (r->rc != -E_CORRUPT)
        return boot_disk_mounted_checked(b, r);
    boot_act_text(b, BOOT_ACTION_PRINT, "Keelson: checking the state partition");
    notify(b, "checking the state partition, which can take minutes: ", r->message);
    return boot_go(BOOT_DISK_CHECKING);
}

struct boot_next boot_disk_mounted_memory(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0) {
        notify(b, "", r->message);
        return boot_go(BOOT_DISK_FAILED);
    }
    b->conditions |= BOOT_HAS_ESP; /* reading it finds no keelson.yaml */
    return boot_go(BOOT_DISK_PREPARING);
}

static struct boot_next stay_read_only(struct boot *b, struct str why)
{
    boot_notify(b, BOOT_NOTICE_DISK, LOG_ERR,
                STR_FMT ", so it is mounted read-only and the node starts nothing. Copy its "
                        "volumes and backups from the rescue page, and replace the disk. A "
                        "restart tries the disk again",
                STR_ARG(why));
    boot_cancel_timer(b, BOOT_TIMER_SLOW_DISK);
    boot_set_timer(b, BOOT_TIMER_UNHEALTHY, RESCUE_DELAY_MS);
    b->conditions |= BOOT_HAS_DIRECTORIES;
    return boot_go(BOOT_DISK_READ_ONLY);
}

struct boot_next boot_disk_checked(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0) {
        notify(b,
               "the state partition cannot be repaired. The node keeps trying and starts nothing; "
               "replace or reflash the disk and restore a backup. ",
               r->message);
        return boot_retry_from(BOOT_DISK_FINDING);
    }
    if (r->problem.n)
        return stay_read_only(b, r->problem);
    b->disk.repaired |= r->repaired;
    return boot_go(BOOT_DISK_MOUNTING_CHECKED);
}

struct boot_next boot_disk_erased(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0) {
        notify(b,
               "cannot finish the reset. The node keeps trying and starts nothing; reflash the "
               "disk. ",
               r->message);
        return boot_retry_from(BOOT_DISK_ERASING);
    }
    boot_act_text(b, BOOT_ACTION_PRINT, "Keelson: the reset is complete");
    b->disk.in_use = b->disk.repaired = false;
    b->conditions |= BOOT_HAS_ESP;
    return boot_go(BOOT_DISK_PREPARING);
}

struct boot_next boot_disk_prepared(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0) { /* the partition may only be full */
        notify(b, "cannot use the state partition: ", r->message);
        return boot_retry_from(BOOT_DISK_PREPARING);
    }
    if (b->options.medium == BOOT_WITHOUT_DISK)
        notify(b, "NO SYSTEM DISK (keelson.disk=none): ",
               "all data is in memory and is lost at the next boot");
    else if (b->disk.repaired)
        boot_notify(b, BOOT_NOTICE_DISK, LOG_WARN,
                    "e2fsck repaired the state partition at this boot. Check the disk's health and "
                    "your volumes; files that lost their names are in %s/lost+found",
                    b->options.state_dir);
    else
        boot_show(b, BOOT_NOTICE_DISK, "");
    boot_cancel_timer(b, BOOT_TIMER_SLOW_DISK);
    b->conditions |= BOOT_HAS_DIRECTORIES | (b->disk.secure_boot ? 0 : BOOT_HAS_STATE);
    boot_network_await_address(b);
    if (b->disk.found && !b->disk.in_use)
        boot_request(b, STEP_MARK_IN_USE, 0);
    return boot_go(BOOT_DISK_READY);
}

void boot_disk_marked(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        notify(b, "", r->message);
}

void boot_disk_is_slow(struct boot *b, const struct boot_event *e)
{
    (void)e;
    if (b->notices[BOOT_NOTICE_DISK][0])
        return;
    if (b->disk.found)
        notify(b, "preparing the state partition: ",
               "the disk is slow, or is new and large. This can take minutes");
    else
        notify(b, "waiting for the system disk: ", "it is slow to respond");
}
