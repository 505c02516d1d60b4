/* The queue of actions, the console's notices, and the arguments of each step. */
#include "machine/boot/boot_int.h"

struct boot_action *boot_act(struct boot *b, enum boot_action_type type)
{
    ASSERT(b->action_count < BOOT_ACTIONS_MAX);
    struct boot_action *a = &b->actions[(b->first_action + b->action_count++) % BOOT_ACTIONS_MAX];
    *a = (struct boot_action){.type = type};
    return a;
}

bool boot_next_action(struct boot *b, struct boot_action *ret_action)
{
    if (!b->action_count)
        return false;
    *ret_action = b->actions[b->first_action];
    b->first_action = --b->action_count ? (b->first_action + 1) % BOOT_ACTIONS_MAX : 0;
    return true;
}

struct boot_action *boot_act_text(struct boot *b, enum boot_action_type type, const char *fmt, ...)
{
    struct boot_action *a = boot_act(b, type);
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(a->text, sizeof a->text, fmt, ap);
    va_end(ap);
    return a;
}

void boot_log(struct boot *b, enum log_level level, const char *fmt, ...)
{
    struct boot_action *a = boot_act(b, BOOT_ACTION_LOG);
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(a->text, sizeof a->text, fmt, ap);
    va_end(ap);
    a->level = level;
}

bool boot_show(struct boot *b, enum boot_notice notice, const char *text)
{
    if (cstr_eq(text, b->notices[notice]))
        return false;
    str_shorten(b->notices[notice], BOOT_TEXT_BYTES, str_of(text));
    boot_act_text(b, BOOT_ACTION_NOTICE, "%s", text)->notice = notice;
    return true;
}

bool boot_notify(struct boot *b, enum boot_notice notice, enum log_level level, const char *fmt,
                 ...)
{
    char text[BOOT_TEXT_BYTES];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    if (!cstr_eq(text, b->notices[notice]))
        boot_log(b, level, "%s", text);
    return boot_show(b, notice, text);
}

void boot_report(struct boot *b, const struct boot_result *r)
{
    if (r->rc == 0)
        return;
    boot_log(b, LOG_ERR, "%s", r->message);
    boot_act_text(b, BOOT_ACTION_ERROR, "%s", r->message);
}

static struct boot_arguments arguments_of(const struct boot *b, enum boot_step step)
{
    const struct boot_options *o = &b->options;
    struct boot_arguments a = {.directory = o->state_dir, .on_trial = boot_trial_is_detected(b)};
    switch (step) {
    case STEP_FIND_DISK:
        a.path = o->disk;
        break;
    case STEP_MOUNT_STATE:
        a.checked = b->states[REGION_DISK] == BOOT_DISK_MOUNTING_CHECKED;
        break;
    case STEP_PANIC_LOG:
        a.checked = boot_has(b, BOOT_HAS_DEVICES);
        break;
    case STEP_RESET:
        a.keep_configuration = b->disk.keep_configuration;
        break;
    case STEP_OPEN_CONFIG:
        a.path = "keelson.yaml";
        break;
    case STEP_HOST:
    case STEP_HOST_DHCP:
        a.name = b->config.name;
        a.dhcp_name = step == STEP_HOST_DHCP ? b->dhcp_name : NULL;
        break;
    case STEP_FIND_STORE:
    case STEP_OPEN_BACKUP:
        a.path = b->config.backup[0] ? b->config.backup : NULL;
        break;
    case STEP_SYSTEM_IMAGE:
        if (o->medium != BOOT_FROM_DISK)
            a.directory = boot_is_installer_in_memory(b) ? o->installer_dir : NULL;
        break;
    case STEP_INSTALL_FIND:
        a.keep_nodes = !o->reinstall;
        break;
    case STEP_INSTALL_SELECT:
        a.settings = b->install.settings;
        /* A file on a server changes, if only by a new token, so it identifies no installation. */
        a.keep_nodes =
            !o->reinstall && b->install.source == BOOT_INSTALL_FETCHING && !b->install.submitted;
        break;
    case STEP_INSTALL_WRITE:
    case STEP_INSTALL_BOOT:
        a.settings = b->install.settings;
        a.path = b->install.device;
        break;
    default:
        break;
    }
    return a;
}

static bool has_low_priority(const struct boot *b, enum boot_step step)
{
    const enum boot_priority priority = boot_step_rule(step)->priority;
    if (step == STEP_SYSTEM_IMAGE && b->disk.secure_boot) /* everything waits for it */
        return false;
    return priority == BOOT_PRIORITY_LOW ||
           (priority == BOOT_PRIORITY_LOW_UNTIL_CALM && !boot_has(b, BOOT_IS_CALM));
}

void boot_run(struct boot *b, enum boot_step step)
{
    struct boot_action *a = boot_act(b, BOOT_ACTION_RUN);
    a->step = step;
    a->arguments = arguments_of(b, step);
    a->low_priority = has_low_priority(b, step);
    a->with_backup =
        b->install.submitted && (step == STEP_INSTALL_SELECT || step == STEP_INSTALL_WRITE);
}
