/* See init_storage.h. */
#include <unistd.h>

#include "base/log.h"
#include "base/str_buffer.h"
#include "drivers/boot/disk_layout.h"
#include "drivers/boot/efi_boot.h"
#include "drivers/install/install_source.h"
#include "init/init_int.h"
#include "kernel-glue/boot/disks.h"
#include "kernel-glue/boot/early.h"
#include "port/file.h"

enum { FIND_AGAIN_MS = 1000, MOUNT_AGAIN_MS = 10000, CHECK_AGAIN_MS = 60000, SLOW_MS = 15000 };

static void notice(struct init *i, const char *what, const char *why)
{
    char text[CONSOLE_MESSAGE_BYTES];
    str_shorten_format(text, sizeof text, "%s%s", what, why);
    if (!cstr_eq(text, i->console.notices[NOTICE_DISK]))
        log_warn("%s", text);
    console_notice(&i->console, NOTICE_DISK, text);
}

static void retry(struct init *i, int64_t delay_ms, const char *what, const char *why)
{
    notice(i, what, why);
    loop_timer_set(i->loop, &i->storage.retry, delay_ms);
}

/* The file system is read-only by now, and can be repaired only while it is not mounted. */
static void error_found(void *ctx, unsigned events)
{
    struct init *i = ctx;
    (void)events;
    loop_fd_remove(i->loop, &i->storage.errors);
    if (i->sup.stopping)
        return;
    console_line(&i->console, "Keelson: the state partition has errors: restarting to repair it");
    i->restart = true;
    supervisor_stop(&i->sup);
}

static void watch_errors(struct init *i)
{
    struct err err = {0};
    int fd;
    loop_fd_init(&i->storage.errors, error_found, i);
    if (disks_watch_errors(INIT_STATE_DIR, &fd, &err) < 0 ||
        loop_fd_add(i->loop, &i->storage.errors, fd, POLL_IN) < 0)
        log_warn("errors of the state partition will not be repaired before the next boot: %s",
                 err.text);
}

void init_storage_ready(struct init *i)
{
    init_meet(i, NEED_STATE);
    init_network_state_mounted(i);
}

/* Tried again: the partition may be full, and its directories are all that is missing. */
static void start_on_state(void *ctx)
{
    struct init *i = ctx;
    struct err err = {0};
    int fd, rc = file_open_dir(FILE_HERE, INIT_STATE_DIR, &fd, &err);
    if (rc == 0) {
        rc = supervisor_make_dirs(&i->sup, fd, &err);
        close(fd);
    }
    if (rc < 0) {
        init_timer(i, &i->storage.retry, start_on_state);
        retry(i, MOUNT_AGAIN_MS, "cannot use the state partition: ", err.text);
        return;
    }
    if (i->storage.without_disk && !i->install.in_memory)
        notice(
            i,
            "NO STATE DISK (keelson.disk=none): all data is in memory and is lost at the next boot",
            "");
    else if (i->storage.repaired)
        notice(i,
               "e2fsck repaired the state partition at this boot. Check the disk's health and your "
               "volumes; files "
               "that lost their names are in " INIT_STATE_DIR "/lost+found",
               "");
    else
        console_notice(&i->console, NOTICE_DISK, "");
    loop_timer_cancel(i->loop, &i->storage.slow);
    if (!i->storage.secure_boot)
        init_storage_ready(i);
    init_devices_state_mounted(i);
}

static void erase(void *ctx);

static void erased(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    (void)result;
    if (rc < 0) {
        init_timer(i, &i->storage.retry, erase);
        retry(
            i, CHECK_AGAIN_MS,
            "cannot finish the reset. The node keeps trying and starts nothing; reflash the disk. ",
            message);
        return;
    }
    console_line(&i->console, "Keelson: the reset is complete");
    i->storage.was_in_use = i->storage.marked = i->storage.repaired = false;
    start_on_state(i);
    init_config_start(i);
}

static void erase(void *ctx)
{
    struct init *i = ctx;
    const char *keep = i->storage.keep_configuration ? "keep-configuration" : NULL;
    init_step(i, (struct setup_step){.argv = {"reset", INIT_STATE_DIR, keep},
                                     .fd = -1,
                                     .limit_ms = SETUP_NO_LIMIT,
                                     .done = erased});
}

static void mount_state(struct init *i);

static void checked(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    uint64_t repaired = 0;
    if (rc < 0 || !imsg_get_u64(result, TAG_STEP_FIRST, &repaired)) {
        retry(i, CHECK_AGAIN_MS,
              "the state partition cannot be repaired. The node keeps trying and starts nothing; "
              "replace or reflash the disk and restore a backup. ",
              message);
        return;
    }
    i->storage.checked = true;
    i->storage.repaired |= repaired;
    mount_state(i);
}

static void mounted(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    uint64_t trial = 0;
    if (rc == 0 && imsg_get_u64(result, TAG_STEP_FIRST, &trial) && trial)
        init_trial_detected(i);
    if (rc == 0)
        init_trial_state_mounted(i);
    if (rc == 0 && i->storage.reset) {
        watch_errors(i);
        console_line(&i->console, "Keelson: completing a reset");
        notice(i, "reset: ", "erasing this node's data, which can take minutes");
        erase(i);
    } else if (rc == 0) {
        watch_errors(i);
        start_on_state(i);
    } else if (rc == -E_CORRUPT && !i->storage.checked) {
        console_line(&i->console, "Keelson: checking the state partition");
        notice(i, "checking the state partition, which can take minutes: ", message);
        init_step(i, (struct setup_step){
                         .argv = {"check"}, .fd = -1, .limit_ms = SETUP_NO_LIMIT, .done = checked});
    } else {
        retry(i, rc == -E_CORRUPT ? CHECK_AGAIN_MS : MOUNT_AGAIN_MS,
              "cannot use the state partition: ", message);
    }
}

/* Without a time limit, like the check: killing tune2fs would only add to the damage. */
static void mount_state(struct init *i)
{
    init_step(i, (struct setup_step){
                     .argv = {"state", INIT_STATE_DIR, i->storage.checked ? "checked" : NULL},
                     .fd = -1,
                     .limit_ms = SETUP_NO_LIMIT,
                     .done = mounted});
}

static void find_disk(void *ctx);

static void disk_found(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    uint64_t attributes = 0;
    if (rc == -E_AGAIN && i->trial.state == TRIAL_NONE) {
        init_trial_detected(i);
        find_disk(i);
        return;
    }
    if (rc == 0 || rc == -E_NOT_FOUND)
        init_trial_boot_known(i);
    if (rc < 0 || !imsg_get_u64(result, TAG_STEP_FIRST, &attributes)) {
        retry(i, rc == -E_NOT_FOUND ? FIND_AGAIN_MS : MOUNT_AGAIN_MS,
              "waiting for the boot disk: ", message);
        return;
    }
    i->storage.was_in_use = i->storage.marked = attributes & STATE_ATTRIBUTE_IN_USE;
    i->storage.reset = attributes & STATE_ATTRIBUTE_RESET;
    i->storage.keep_configuration = attributes & STATE_ATTRIBUTE_KEEP_CONFIGURATION;
    i->storage.secure_boot = efi_boot_is_secure();
    i->storage.checked = false;
    if (!i->storage.found)
        console_notice(&i->console, NOTICE_DISK, "");
    loop_timer_set(i->loop, &i->storage.slow, SLOW_MS);
    mount_state(i);
    if (!i->storage.found && !i->storage.reset)
        init_config_start(i);
    i->storage.found = true;
}

static void find_disk(void *ctx)
{
    struct init *i = ctx;
    const char *trial = i->trial.state == TRIAL_NONE ? NULL : "trial";
    init_step(i, (struct setup_step){
                     .argv = {"disk", i->storage.named, trial}, .fd = -1, .done = disk_found});
}

static void marked(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    (void)result;
    i->storage.marked = rc == 0;
    if (rc < 0)
        notice(i, "", message);
}

void init_storage_mark_in_use(struct init *i)
{
    if (i->storage.marked || i->storage.without_disk)
        return;
    i->storage.marked = true;
    init_step(i, (struct setup_step){.argv = {"mark-in-use"}, .fd = -1, .done = marked});
}

static void is_slow(void *ctx)
{
    struct init *i = ctx;
    if ((i->met & NEED_STATE) || i->console.notices[NOTICE_DISK][0])
        return;
    if (i->storage.found)
        notice(i, "preparing the state partition: ",
               "the disk is slow, or is new and large. This can take minutes");
    else
        notice(i, "waiting for the boot disk: ", "it is slow to respond");
}

void init_storage_start(struct init *i)
{
    struct init_storage *s = &i->storage;
    struct err err = {0};
    init_timer(i, &s->retry, find_disk);
    init_timer(i, &s->slow, is_slow);
    loop_timer_set(i->loop, &s->slow, SLOW_MS);
    i->install.in_memory = install_source_is_memory();
    s->without_disk =
        i->install.in_memory ||
        (early_cmdline("keelson.disk", s->named, sizeof s->named) && cstr_eq(s->named, "none"));
    if (!s->without_disk) {
        find_disk(i);
        return;
    }
    init_trial_boot_known(i);
    if (disks_mount_memory(INIT_STATE_DIR, &err) < 0) {
        notice(i, "", err.text);
        return;
    }
    start_on_state(i);
    if (i->install.in_memory)
        init_install_start_in_memory(i);
    else
        init_config_start(i);
}
