/*
 * A trial as release 0.4.0 has it: the baseline and the verdict are JSON in annotations, and the
 * reason is a part of the message. Delete this module with GATE_TYPED_TRIALS.
 *
 * - A trial is written in this form while a leader may run 0.4.0, and for a node that runs it
 *   before or after the change. The stored format says nothing about workers.
 * - A trial that has begun in this form ends in it, even if the format rises meanwhile.
 * - A status has no reason if a node or an API server of 0.4.0 has written it, or any API server
 *   before the format. So this release's messages keep the words that this module looks for.
 */
#ifndef MACHINE_API_TRIAL_OLD_FORM_H
#define MACHINE_API_TRIAL_OLD_FORM_H

#include "kube/machine_api/trial_reason.h"
#include "lib/codec/json.h"

/* spec.trial without its verdict. */
#define TRIAL_OLD_BASELINE "machine.keelson.dev/trial-baseline"
/* {request, sequence, failure}. It is positive if failure is "". */
#define TRIAL_OLD_VERDICT "machine.keelson.dev/trial-verdict"

bool trial_old_form_is_needed(struct arena *a, const struct json *machine, const struct json *trial,
                              uint32_t format);
/* The annotations as a spec.trial. NULL if they are absent or malformed. */
struct json *trial_old_form_read(struct arena *a, const struct json *machine);
/* As trial_add_to_patch, for the annotations. */
bool trial_old_form_add_to_patch(struct arena *a, const struct json *machine,
                                 const struct json *trial, struct json *patch);
/* The name of an annotation in which the machine differs from `old` (may be NULL), or NULL. */
const char *trial_old_form_find_change(const struct json *old, const struct json *machine);
/* Of a status.release or status.configuration that has none. */
enum trial_reason trial_old_form_reason(const struct json *status);

#endif
