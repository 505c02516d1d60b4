/*
 * The rescue region: keeps the rescue port (machine/rescue/rescue.h) usable on a node that does not
 * start. While keelson.yaml is invalid, `lease` runs with the valid parts of it.
 *
 *   any --keelson.yaml has a new error--> OPENING --> SALVAGING --> SALVAGED
 *   any --keelson.yaml is valid--> IDLE
 *
 * From SALVAGED, or from 60 s after boot, until the node is Ready, the console shows how to
 * connect.
 */
#include "lib/ipc/role.h"
#include "machine/boot/boot_int.h"

enum { UNHEALTHY_MS = 60000 };

void boot_rescue_start(struct boot *b)
{
    boot_enter(b, BOOT_RESCUE_IDLE);
    boot_set_timer(b, BOOT_TIMER_UNHEALTHY, UNHEALTHY_MS);
    if (b->options.medium != BOOT_FROM_DISK)
        return;
    boot_request(b, STEP_PANIC_RECORD, 0);
    boot_request(b, STEP_PANIC_LOG, 0);
}

struct boot_next boot_rescue_salvaged(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        boot_log(b, LOG_WARN, "no part of keelson.yaml is usable: %s", r->message);
    boot_act(b, BOOT_ACTION_FORGET_SALVAGED);
    boot_act(b, BOOT_ACTION_APPLY_SALVAGED);
    boot_act(b, BOOT_ACTION_RESTART_PROCESSES)->roles = 1U << ROLE_LEASE | 1U << ROLE_RESCUE;
    boot_act(b, BOOT_ACTION_SHOW_RESCUE);
    b->rescue_network = true;
    return boot_go(BOOT_RESCUE_SALVAGED);
}

struct boot_next boot_rescue_opened(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        return boot_rescue_salvaged(b, r);
    boot_act(b, BOOT_ACTION_KEEP_FILE)->step = STEP_SALVAGE_CONFIG;
    return boot_go(BOOT_RESCUE_SALVAGING);
}

void boot_rescue_config_valid(struct boot *b)
{
    if (b->states[REGION_RESCUE] != BOOT_RESCUE_IDLE)
        boot_act(b, BOOT_ACTION_FORGET_SALVAGED);
    boot_enter(b, BOOT_RESCUE_IDLE);
}

/* Repeated, because the node may learn its CA, which changes what the console shows. */
void boot_rescue_not_ready(struct boot *b, const struct boot_event *e)
{
    (void)e;
    boot_set_timer(b, BOOT_TIMER_UNHEALTHY, UNHEALTHY_MS);
    /* Its name may be on a state partition that is not there. */
    if (boot_has(b, BOOT_HAS_CONFIG) && !boot_has(b, BOOT_HAS_NETWORK_CONFIG))
        b->rescue_network = true;
    boot_act(b, BOOT_ACTION_SHOW_RESCUE);
}

void boot_rescue_dismiss(struct boot *b)
{
    boot_cancel_timer(b, BOOT_TIMER_UNHEALTHY);
    boot_act(b, BOOT_ACTION_HIDE_RESCUE);
}

void boot_rescue_node_ready(struct boot *b, const struct boot_event *e)
{
    (void)e;
    boot_rescue_dismiss(b);
}

void boot_rescue_panic_logged(struct boot *b, const struct boot_result *r)
{
    if (r->rc < 0)
        boot_log(b, LOG_WARN, "kernel panics are not recorded: %s", r->message);
}
