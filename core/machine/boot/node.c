/*
 * The node region: from keelson.yaml to a data directory on which the cluster may start.
 *
 *   READING_CONFIG --> LOADING --> FINDING_STORE ---------------------------> RUNNING
 *    | ^      `--> install.c         |    `--> OPENING_BACKUP --> RESTORING -----^
 *    v |                             `--> FAILED <----'--------------'
 *   READING_NOCLOUD, WRITING_NOCLOUD (if there is no file, but a cidata volume)
 *
 * CHECKING_ARGUMENTS precedes RUNNING. New kernel arguments lead from there to RESTARTING.
 */
#include "lib/port/credentials.h"
#include "machine/boot/boot_int.h"

enum { CALM_MS = 10000, DRIVERS_WAIT_MS = 30000 };

/* With defaults, a machine that was told to join would create a cluster of its own. */
static struct boot_next refuse_config(struct boot *b, const char *source, const char *message)
{
    if (boot_notify(b, BOOT_NOTICE_CONFIG, LOG_ERR, "%s%s", source, message)) {
        boot_act_text(
            b, BOOT_ACTION_ERROR,
            "the node does not start until keelson.yaml is corrected; it is read again every 5 s");
        boot_enter(b, BOOT_RESCUE_OPENING);
    }
    return boot_retry_from(BOOT_NODE_READING_CONFIG);
}

struct boot_next boot_node_config_read(struct boot *b, const struct boot_result *r)
{
    if (r->rc == -E_NOT_FOUND && (r->has_nocloud || b->config.from_nocloud)) {
        b->config.from_nocloud = true;
        boot_show(b, BOOT_NOTICE_NOCLOUD, "");
        return boot_go(BOOT_NODE_READING_NOCLOUD);
    }
    if (r->rc < 0 && r->rc != -E_NOT_FOUND)
        return refuse_config(b, "", r->message);
    boot_rescue_config_valid(b);
    if (boot_show(b, BOOT_NOTICE_CONFIG, ""))
        boot_act(b, BOOT_ACTION_ERROR);
    if (r->settings.n && !b->disk.in_use) {
        b->conditions |= BOOT_MAY_PROBE;
        return boot_go(boot_install_start(b, r->settings));
    }
    if (r->settings.n)
        boot_notify(b, BOOT_NOTICE_INSTALL, LOG_WARN,
                    "install: is ignored, because a node runs from this disk. To make it an "
                    "installer, flash it again");
    STR_MUST_COPY(b->config.name, sizeof b->config.name, r->name);
    STR_MUST_COPY(b->config.backup, sizeof b->config.backup, r->path);
    boot_act(b, BOOT_ACTION_APPLY_CONFIG);
    if (r->name.n)
        boot_act_text(b, BOOT_ACTION_SET_NAME, "%s", b->config.name);
    b->conditions |= BOOT_HAS_CONFIG;
    boot_set_timer(b, BOOT_TIMER_CALM, CALM_MS);
    return boot_go(BOOT_NODE_LOADING);
}

struct boot_next boot_node_nocloud_read(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        return refuse_config(b, "the cidata volume: ", r->message);
    boot_act(b, BOOT_ACTION_DETAILS)->details = r->details;
    boot_act(b, BOOT_ACTION_KEEP_FILE)->step = STEP_NOCLOUD_WRITE;
    return boot_go(BOOT_NODE_WRITING_NOCLOUD);
}

struct boot_next boot_node_nocloud_written(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        return refuse_config(b, "the cidata volume: ", r->message);
    boot_notify(b, BOOT_NOTICE_NOCLOUD, LOG_INFO,
                "keelson.yaml was created from the cidata volume");
    return boot_go(BOOT_NODE_READING_CONFIG);
}

struct boot_next boot_node_loaded(struct boot *b, const struct boot_result *r)
{
    char problem[BOOT_TEXT_BYTES];
    str_shorten(problem, sizeof problem, r->problem);
    boot_show(b, BOOT_NOTICE_CONFIG, problem);
    if (r->network_changed)
        boot_network_forget(b);
    b->conditions |= BOOT_HAS_LAYERS;
    return boot_go(BOOT_NODE_FINDING_STORE);
}

static struct boot_next run(struct boot *b)
{
    b->conditions |= BOOT_HAS_DATA;
    return boot_go(BOOT_NODE_RUNNING);
}

struct boot_next boot_node_arguments_checked(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        boot_notify(b, BOOT_NOTICE_CONFIG, LOG_ERR, "kernel.arguments are not in effect: %s",
                    r->message);
    if (!r->on_trial)
        return run(b);
    boot_act_text(b, BOOT_ACTION_PRINT, "Keelson: kernel.arguments have changed");
    b->conditions |= BOOT_WANTS_DEVICES;
    boot_set_timer(b, BOOT_TIMER_RESTART, boot_has(b, BOOT_HAS_DEVICES) ? 0 : DRIVERS_WAIT_MS);
    return boot_go(BOOT_NODE_RESTARTING);
}

void boot_node_restart(struct boot *b, const struct boot_event *e)
{
    (void)e;
    boot_power_shut_down(b, true);
}

struct boot_next boot_node_restored(struct boot *b, const struct boot_result *r)
{
    /* Without its stored layers, the node does not know which arguments it should have. */
    if (r->rc == 0)
        return b->notices[BOOT_NOTICE_CONFIG][0] ? run(b) : boot_go(BOOT_NODE_CHECKING_ARGUMENTS);
    boot_log(b, LOG_ERR, "restore: %s", r->message);
    boot_act_text(b, BOOT_ACTION_ERROR, "restore: %s", r->message);
    boot_show(
        b, BOOT_NOTICE_RESTORE,
        "no cluster runs before the backup is restored: correct keelson.yaml and start again");
    return boot_go(BOOT_NODE_FAILED);
}

struct boot_next boot_node_store_found(struct boot *b, const struct boot_result *r)
{
    if (b->disk.in_use && !r->has_cluster && !b->config.backup[0]) {
        boot_notify(b, BOOT_NOTICE_RESTORE, LOG_ERR,
                    "this node was part of a cluster, but its disk has no store and keelson.yaml "
                    "neither joins nor restores one. It will not create a new cluster: add join: "
                    "or restore: to keelson.yaml, or reflash the disk");
        return boot_go(BOOT_NODE_FAILED);
    }
    return r->needs_restore ? boot_go(BOOT_NODE_OPENING_BACKUP) : boot_node_restored(b, r);
}

struct boot_next boot_node_backup_opened(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        return boot_node_restored(b, r);
    boot_act_text(b, BOOT_ACTION_PRINT, "Keelson: restoring %s", b->config.backup);
    boot_act(b, BOOT_ACTION_KEEP_FILE)->step = STEP_RESTORE;
    return boot_go(BOOT_NODE_RESTORING);
}

void boot_node_reconfigured(struct boot *b, const struct boot_event *e)
{
    (void)e;
    boot_show(b, BOOT_NOTICE_CONFIG, "");
    boot_request(b, STEP_KERNEL, 0);
}

void boot_node_kubeconfig(struct boot *b, const struct boot_event *e)
{
    (void)e;
    boot_act(b, BOOT_ACTION_KEEP_FILE)->step = STEP_WRITE_KUBECONFIG;
    boot_request(b, STEP_WRITE_KUBECONFIG, 0);
}

void boot_node_kubeconfig_written(struct boot *b, const struct boot_result *r)
{
    if (r->rc == 0) {
        boot_act(b, BOOT_ACTION_CONFIRM_KUBECONFIG);
        return;
    }
    boot_log(b, LOG_WARN, "admin.kubeconfig on the ESP: %s", r->message);
    boot_act_text(b, BOOT_ACTION_ERROR, "%s", r->message);
}

void boot_node_recovery_certified(struct boot *b, const struct boot_event *e)
{
    (void)e;
    boot_request(b, STEP_REMOVE_RECOVERY_KEY, 0);
}

void boot_node_recovery_key_removed(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        boot_log(b, LOG_ERR,
                 RECOVERY_FILE " stays on the boot partition, and is certified at each boot: %s",
                 r->message);
}
