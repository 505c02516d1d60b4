/* The arguments and the result of a step (lib/port/boot.h), between the supervisor and its child.
 */
#ifndef LINK_STEP_MSG_H
#define LINK_STEP_MSG_H

#include "lib/ipc/imsg.h"
#include "lib/port/boot.h"

void step_arguments_put(struct imsg_out *m, enum boot_step step, const struct boot_arguments *a);
/* STEP_NONE if the message is malformed. The texts point into it. */
enum boot_step step_arguments_get(const struct imsg_in *m, struct boot_arguments *ret_arguments);

/* Adds the members that are set, so it may be called more than once. Not for rc, message and
 * has_file, nor for what only PID 1's own steps return. */
void step_result_put(struct imsg_out *m, const struct boot_result *r);
/* Sets those members, and has_file. The texts point into the message. */
void step_result_get(const struct imsg_in *m, struct boot_result *r);

#endif
