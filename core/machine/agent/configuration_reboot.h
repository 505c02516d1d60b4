/*
 * The reboot into, or out of, the kernel arguments of a configuration change:
 *
 *   a dry run passes --> the API has the reason --> the pods have terminated --> the operation
 *
 * A revert needs no dry run, and never fails: PID 1's deadline ends it at the latest.
 */
#ifndef MACHINE_CONFIGURATION_REBOOT_H
#define MACHINE_CONFIGURATION_REBOOT_H

#include "kube/machine_api/trial_reason.h"
#include "lib/port/kernel_names.h"
#include "machine/agent/agent.h"

/* How the messages with TRIAL_REASON_REBOOTING begin. */
#define CONFIGURATION_REBOOTING "rebooting"

/* Starts as zero, with `agent` set. Callers may read the first flags. */
struct configuration_reboot {
    struct machine_agent *agent;
    bool active, reverts, has_stopped_pods;

    char text[KERNEL_ARGUMENTS_BYTES + 1]; /* the arguments, or why they are reverted */
    enum trial_reason revert_reason;
    const char *request;
    int64_t trial_s, retry_at_ms, boot_end_ms;
    bool checks_pods, checked, operating;
    struct err failure; /* of the last operation */
};

/* request is borrowed. */
void configuration_reboot_try(struct configuration_reboot *r, struct str arguments,
                              const char *request, int64_t trial_s, bool checks_pods);
void configuration_reboot_revert(struct configuration_reboot *r, enum trial_reason reason,
                                 const char *why);
/* Takes the next step, and sets the text of `message` for the node's status. 1: its reason is
 * TRIAL_REASON_REBOOTING. 0: the dry run has not passed yet. A failure ends the reboot. status:
 * status.configuration as the API has it. */
int configuration_reboot_sync(struct configuration_reboot *r, const struct json *status,
                              bool withdrawn, struct err *message) MUST_CHECK;
/* In the new boot: whether the node is Ready and has its data disks, which it does not mount during
 * a trial. Also true after half of the boot's time, so that the trial can name what is missing. */
bool configuration_reboot_has_ended(struct configuration_reboot *r, const struct json *node);
void configuration_reboot_done(struct configuration_reboot *r);

#endif
