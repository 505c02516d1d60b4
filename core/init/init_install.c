/* See init_install.h. */
#include <stdio.h>

#include "base/log.h"
#include "base/str_buffer.h"
#include "drivers/install/install_source.h"
#include "init/init_int.h"
#include "init/setup/setup_install.h"
#include "kernel-glue/boot/early.h"

enum { DRIVERS_POLL_MS = 250, SELECT_AGAIN_MS = 5000, FETCHES_PER_LEASE = 4 };

static PRINTF_LIKE(2, 3) void notice(struct init *i, const char *fmt, ...)
{
    char text[CONSOLE_MESSAGE_BYTES];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    if (!cstr_eq(text, i->console.notices[NOTICE_INSTALL]))
        log_warn("%s", text);
    console_notice(&i->console, NOTICE_INSTALL, text);
}

static void boot_selected(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    (void)result;
    if (rc < 0) {
        notice(i,
               "Keelson is installed on %s, but %s. Remove the installer's disk, put %s first in "
               "the firmware's boot order, and restart",
               i->install.device, message, i->install.device);
        return;
    }
    console_line(&i->console, "Keelson: installed on %s%s", i->install.device,
                 i->install.in_memory && !install_source_is_iso()
                     ? ""
                     : "; the installer's disk can be removed");
    init_shut_down(i, true);
}

static void select_boot(struct init *i)
{
    init_step(i, (struct setup_step){
                     .argv = {"install-boot", i->install.device}, .fd = -1, .done = boot_selected});
}

static void written(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    (void)result;
    if (rc < 0)
        notice(i, "installing to %s failed: %s. Restart the machine to try again",
               i->install.device, message);
    else
        select_boot(i);
}

static void selected(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    struct init_install *in = &i->install;
    struct str disks = STR(""), refusal = str_of(message), device;
    if (rc == 0 && imsg_get(result, TAG_INSTALL_DISKS, &disks))
        console_details(&i->console, disks);
    if (rc < 0 || imsg_get(result, TAG_INSTALL_REFUSAL, &refusal) ||
        !imsg_get(result, TAG_INSTALL_DEVICE, &device)) {
        notice(i, "not installing: " STR_FMT, STR_ARG(refusal));
        loop_timer_set(i->loop, &in->timer, SELECT_AGAIN_MS);
        return;
    }
    if (!str_copy(in->device, sizeof in->device, device)) {
        notice(i, "not installing: the disk's path is too long: " STR_FMT, STR_ARG(device));
        return;
    }
    int config_fd = imsg_take_fd(result);
    if (config_fd < 0) {
        select_boot(i);
        return;
    }
    console_line(&i->console, "Keelson: writing %s", in->device);
    notice(i, "installing to %s", in->device);
    init_step(i, (struct setup_step){.argv = {"install-write", in->settings, in->device},
                                     .fd = config_fd,
                                     .limit_ms = SETUP_NO_LIMIT,
                                     .done = written});
}

static void select_disk(void *ctx)
{
    struct init *i = ctx;
    if (!i->times.ms[BOOT_DEVICES])
        loop_timer_set(i->loop, &i->install.timer, DRIVERS_POLL_MS);
    else
        init_step(i, (struct setup_step){.argv = {"install-select", i->install.settings,
                                                  i->install.keep ? "keep" : NULL},
                                         .fd = -1,
                                         .done = selected});
}

bool init_install_start(struct init *i, const char *settings)
{
    if (!settings[0])
        return false;
    if (i->storage.was_in_use) {
        notice(i, "install: is ignored, because a node runs from this disk. To make it an "
                  "installer, flash it again");
        return false;
    }
    STR_MUST_COPY(i->install.settings, sizeof i->install.settings, str_of(settings));
    init_rescue_dismiss(i);
    notice(i, "looking for the disk to install to");
    init_timer(i, &i->install.timer, select_disk);
    select_disk(i);
    return true;
}

static void try_again(struct init *i, const char *message)
{
    notice(i, "not installing: %s", message);
    loop_timer_set(i->loop, &i->install.timer, SELECT_AGAIN_MS);
}

static void config_saved(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    (void)result;
    if (rc < 0)
        try_again(ctx, message);
    else
        select_disk(ctx);
}

/* The timer stays that of the file's source: if no disk is selected, the file is read again. */
static bool take_config(struct init *i, struct imsg_in *result)
{
    struct str settings;
    if (!imsg_get(result, TAG_INSTALL_SETTINGS, &settings) ||
        !str_copy(i->install.settings, sizeof i->install.settings, settings))
        return false;
    init_step(i, (struct setup_step){.argv = {"deliver", INSTALLER_CONFIG},
                                     .fd = imsg_take_fd(result),
                                     .done = config_saved});
    return true;
}

static void fetched(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    if (rc == 0 && take_config(i, result))
        return;
    /* A new lease brings a URL that has been corrected. */
    if (++i->install.failed_fetches % FETCHES_PER_LEASE == 0)
        supervisor_restart(&i->sup, 1U << ROLE_LEASE);
    try_again(i, rc < 0 ? message : "malformed result");
}

static void fetch_config(void *ctx)
{
    struct init *i = ctx;
    if (!i->sup.start.net.addr_count)
        loop_timer_set(i->loop, &i->install.timer, DRIVERS_POLL_MS);
    else
        init_step(i, (struct setup_step){.argv = {"install-fetch"}, .fd = -1, .done = fetched});
}

static void start_fetching(struct init *i)
{
    struct config defaults;
    config_default(&defaults);
    /* Only the NTP servers of DHCP: keelson.yaml may forbid the public default. */
    STR_MUST_COPY(defaults.settings, sizeof defaults.settings, STR("{\"network\":{\"ntp\":[]}}"));
    config_apply(&defaults, &i->sup.start);
    init_meet(i, NEED_CONFIG);
    notice(i, "%swaiting for DHCP, to download keelson.yaml",
           install_source_is_iso() ? "the ISO has no configuration: " : "");
    init_timer(i, &i->install.timer, fetch_config);
    fetch_config(i);
}

/* A file on a server changes, if only by a new token, so it cannot identify an installation. */
static bool keeps_nodes(void)
{
    char no_value[1];
    return !early_cmdline("keelson.reinstall", no_value, sizeof no_value);
}

static void found(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    struct init_install *in = &i->install;
    struct str device;
    if (rc < 0) {
        try_again(i, message);
    } else if (imsg_get(result, TAG_INSTALL_DEVICE, &device)) {
        STR_MUST_COPY(in->device, sizeof in->device, device);
        select_boot(i);
    } else if (!take_config(i, result)) {
        in->keep = keeps_nodes();
        start_fetching(i);
    }
}

static void find_config(void *ctx)
{
    struct init *i = ctx;
    init_rescue_dismiss(i);
    if (!i->times.ms[BOOT_DEVICES])
        loop_timer_set(i->loop, &i->install.timer, DRIVERS_POLL_MS);
    else
        init_step(i, (struct setup_step){.argv = {"install-find", keeps_nodes() ? "keep" : NULL},
                                         .fd = -1,
                                         .done = found});
}

void init_install_start_in_memory(struct init *i)
{
    notice(i, "the installer is looking at the disks");
    init_timer(i, &i->install.timer, find_config);
    loop_timer_set(i->loop, &i->install.timer, DRIVERS_POLL_MS);
}
