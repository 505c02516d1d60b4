/* The role `journal`: copies the kernel's message buffer, which roles write to as well, to the log
 * files on the state partition (kube/logs/log_files.h). */
#ifndef MAIN_LOG_ROLE_H
#define MAIN_LOG_ROLE_H

#include "lib/ipc/role_env.h"

int log_role_run(struct role_env *env, struct err *err);

#endif
