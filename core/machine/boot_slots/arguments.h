/*
 * The owner's kernel arguments. They belong to a slot: new ones boot once, and replace the slot's
 * own when slots_confirm is called. slots_activate passes them on to the other slot.
 *
 * Their trial is an attempt (slots.h) with the member `arguments`. Its request is that of a
 * configuration change, or "" if the node found the arguments in its configuration at boot.
 */
#ifndef SLOTS_ARGUMENTS_H
#define SLOTS_ARGUMENTS_H

#include "machine/boot_slots/slots.h"

/* Precedes them on the command line, with the value "trial" or "good". */
#define SLOTS_ARGUMENTS_KEY "keelson.arguments"
/* In the system directory, from the first trial on. It holds the arguments that have failed without
 * a request, so that not every boot tries them. */
#define SLOTS_FAILED_ARGUMENTS_FILE "failed-arguments"

struct slots_arguments_trial {
    const char *arguments; /* separated by spaces; "" removes all */
    const char *request;
    int64_t trial_s;
    bool checks_pods; /* only recorded, as checksPods */
    bool dry_run;
};

/* Makes the running slot boot once with these arguments. -E_BUSY: another trial is running. */
int slots_arguments_try(struct slots *s, const struct slots_arguments_trial *t,
                        struct err *err) MUST_CHECK;
bool slots_arguments_on_trial(const struct slots *s);
/* Whether the last attempt is a trial of arguments that has a request. */
bool slots_arguments_are_requested(const struct slots *s);
/* Those on trial, or else the running slot's. In the arena. */
int slots_arguments_get(const struct slots *s, const char **ret_arguments,
                        struct err *err) MUST_CHECK;
/* Compares the configured arguments with this boot's. Fails with the cause and the remedy if they
 * are not in effect and must not be tried. */
int slots_arguments_review(const struct slots *s, const char *configured, bool *ret_needs_trial,
                           struct err *err) MUST_CHECK;

#endif
