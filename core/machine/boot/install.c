/*
 * The node region of an installer. One on a disk starts at SELECTING, one in memory at FINDING.
 *
 *   FINDING --> FETCHING --> SAVING --> SELECTING --> WRITING --> ACTIVATING --> DONE: restart
 *     | `--the ISO has the file--^          `--installed already----^ ^
 *     `--a disk has a node--------------------------------------------'
 *
 * Until it writes, a failure starts over where keelson.yaml came from. Later ones are final.
 *
 * The setup page runs from the first FETCHING until a disk is chosen for a downloaded file, or
 * until the installation of its own file has ended. That file enters at SAVING.
 *
 * The rescue page serves a node that FINDING has found, beside the setup page or once ACTIVATING
 * has failed for it. It enters at ACTIVATING.
 */
#include "lib/ipc/role.h"
#include "machine/boot/boot_int.h"

enum { FETCHES_PER_LEASE = 4 };

static enum boot_state start(struct boot *b, enum boot_state source, const char *notice)
{
    boot_rescue_dismiss(b);
    boot_notify(b, BOOT_NOTICE_INSTALL, LOG_WARN, "%s", notice);
    b->install.source = source;
    return source;
}

enum boot_state boot_install_start_in_memory(struct boot *b)
{
    return start(b, BOOT_INSTALL_FINDING, "the installer is looking at the disks");
}

enum boot_state boot_install_start(struct boot *b, struct str settings)
{
    STR_MUST_COPY(b->install.settings, sizeof b->install.settings, settings);
    return start(b, BOOT_INSTALL_SELECTING, "looking for the disk to install to");
}

static void end_submission(struct boot *b, const char *failure)
{
    if (b->install.submitted)
        boot_act_text(b, BOOT_ACTION_END_SUBMISSION, "%s", failure);
    b->install.submitted = false;
}

static void stop_setup_page(struct boot *b, const char *failure)
{
    end_submission(b, failure);
    boot_act(b, BOOT_ACTION_STOP_SETUP_PAGE);
}

static struct boot_next start_over(struct boot *b, struct str why)
{
    boot_notify(b, BOOT_NOTICE_INSTALL, LOG_WARN, "not installing: " STR_FMT, STR_ARG(why));
    end_submission(b, b->notices[BOOT_NOTICE_INSTALL]);
    return boot_retry_from(b->install.source);
}

/* The notice says why. */
static struct boot_next give_up(struct boot *b)
{
    stop_setup_page(b, b->notices[BOOT_NOTICE_INSTALL]);
    return boot_go(BOOT_NODE_FAILED);
}

static struct boot_next save_config(struct boot *b, const struct boot_result *r)
{
    if (!str_copy(b->install.settings, sizeof b->install.settings, r->settings))
        return start_over(b, STR("install: is too long"));
    boot_act(b, BOOT_ACTION_KEEP_FILE)->step = STEP_INSTALL_SAVE;
    return boot_go(BOOT_INSTALL_SAVING);
}

static struct boot_next use_disk(struct boot *b, const struct boot_result *r)
{
    if (!str_copy(b->install.device, sizeof b->install.device, r->path))
        return start_over(b, STR("the disk's path is too long"));
    if (!b->install.submitted)
        stop_setup_page(b, "");
    if (!r->has_file)
        return boot_go(BOOT_INSTALL_ACTIVATING);
    boot_act_text(b, BOOT_ACTION_PRINT, "Keelson: writing %s", b->install.device);
    boot_notify(b, BOOT_NOTICE_INSTALL, LOG_WARN, "installing to %s", b->install.device);
    boot_act(b, BOOT_ACTION_KEEP_FILE)->step = STEP_INSTALL_WRITE;
    return boot_go(BOOT_INSTALL_WRITING);
}

static void start_network(struct boot *b)
{
    if (!boot_has(b, BOOT_HAS_NETWORK_CONFIG))
        boot_act(b, BOOT_ACTION_APPLY_INSTALLER);
    b->conditions |= BOOT_HAS_NETWORK_CONFIG;
}

static void offer_rescue_page(struct boot *b)
{
    boot_notify(
        b, BOOT_NOTICE_DISK, LOG_WARN,
        "%s holds a node. The rescue page copies its volumes, or reinstalls it and keeps them",
        b->install.node);
    boot_act(b, BOOT_ACTION_SHOW_RESCUE);
}

struct boot_next boot_install_found(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        return start_over(b, str_of(r->message));
    if (r->has_file)
        return save_config(b, r);
    if (!str_copy(b->install.node, sizeof b->install.node, r->name))
        return start_over(b, STR("the disk's path is too long"));
    if (r->path.n)
        return use_disk(b, r);
    start_network(b);
    boot_act(b, BOOT_ACTION_START_SETUP_PAGE);
    if (b->install.node[0])
        offer_rescue_page(b);
    boot_notify(b, BOOT_NOTICE_INSTALL, LOG_WARN, "%swaiting for DHCP, to download keelson.yaml",
                b->options.medium == BOOT_FROM_ISO ? "the ISO has no configuration: " : "");
    b->install.source = BOOT_INSTALL_FETCHING;
    return boot_go(BOOT_INSTALL_FETCHING);
}

struct boot_next boot_install_fetched(struct boot *b, const struct boot_result *r)
{
    if (r->rc == 0 && !r->problem.n)
        return save_config(b, r);
    /* A new lease brings a URL that has been corrected. */
    if (++b->install.failed_fetches % FETCHES_PER_LEASE == 0)
        boot_act(b, BOOT_ACTION_RESTART_PROCESSES)->roles = 1U << ROLE_LEASE;
    if (r->rc < 0)
        return start_over(b, str_of(r->message));
    boot_notify(b, BOOT_NOTICE_INSTALL, LOG_INFO,
                "to install from a keelson.yaml instead, " STR_FMT, STR_ARG(r->problem));
    return boot_retry_from(BOOT_INSTALL_FETCHING);
}

/* It takes precedence over a downloaded file for which no disk is chosen yet. */
void boot_install_submitted(struct boot *b, const struct boot_event *e)
{
    const enum boot_state state = b->states[REGION_NODE];
    if (b->install.submitted || state < BOOT_INSTALL_FETCHING || state > BOOT_INSTALL_SELECTING)
        return;
    b->install.submitted = true;
    if (save_config(b, &e->result).state != BOOT_INSTALL_SAVING)
        return;
    boot_act(b, BOOT_ACTION_KEEP_BACKUP);
    boot_notify(b, BOOT_NOTICE_INSTALL, LOG_WARN, "the setup page has sent a configuration");
    boot_enter(b, BOOT_INSTALL_SAVING);
}

void boot_install_rescued(struct boot *b, const struct boot_event *e)
{
    const enum boot_state state = b->states[REGION_NODE];
    const bool waits = state == BOOT_NODE_FAILED ||
                       (state >= BOOT_INSTALL_FETCHING && state <= BOOT_INSTALL_SELECTING);
    (void)e;
    if (!b->install.node[0] || b->install.submitted || !waits)
        return;
    STR_MUST_COPY(b->install.device, sizeof b->install.device, str_of(b->install.node));
    boot_enter(b, BOOT_INSTALL_ACTIVATING);
}

struct boot_next boot_install_saved(struct boot *b, const struct boot_result *r)
{
    return r->rc < 0 ? start_over(b, str_of(r->message)) : boot_go(BOOT_INSTALL_SELECTING);
}

struct boot_next boot_install_selected(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        return start_over(b, str_of(r->message));
    boot_act(b, BOOT_ACTION_DETAILS)->details = r->details;
    return r->path.n ? use_disk(b, r) : start_over(b, r->problem);
}

struct boot_next boot_install_written(struct boot *b, const struct boot_result *r)
{
    if (r->rc == 0)
        return boot_go(BOOT_INSTALL_ACTIVATING);
    boot_notify(b, BOOT_NOTICE_INSTALL, LOG_WARN,
                "installing to %s failed: %s. Restart the machine to try again", b->install.device,
                r->message);
    return give_up(b);
}

static struct boot_next cannot_boot(struct boot *b, const struct boot_result *r)
{
    const char *device = b->install.device;
    if (r->rc == -E_CORRUPT)
        boot_notify(b, BOOT_NOTICE_INSTALL, LOG_WARN,
                    "Keelson is installed on %s, but %s. Reinstall it", device, r->message);
    else
        boot_notify(b, BOOT_NOTICE_INSTALL, LOG_WARN,
                    "Keelson is installed on %s, but %s. Remove the installer's disk, put %s first "
                    "in the firmware's boot order, and restart",
                    device, r->message, device);
    if (cstr_eq(device, b->install.node)) {
        start_network(b);
        offer_rescue_page(b);
    }
    return give_up(b);
}

struct boot_next boot_install_activated(struct boot *b, const struct boot_result *r)
{
    const char *device = b->install.device;
    if (r->rc < 0)
        return cannot_boot(b, r);
    boot_act_text(b, BOOT_ACTION_PRINT, "Keelson: installed on %s%s", device,
                  b->options.medium == BOOT_FROM_NETWORK ? ""
                                                         : "; the installer's disk can be removed");
    stop_setup_page(b, "");
    boot_power_shut_down(b, true);
    return boot_go(BOOT_INSTALL_DONE);
}
