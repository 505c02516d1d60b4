/* Reports to health (controlplane/api/problems.h) the flags and settings of a member that cannot
 * work. */
#ifndef MAIN_CONTROL_START_PROBLEMS_H
#define MAIN_CONTROL_START_PROBLEMS_H

#include "controlplane/api/problems.h"
#include "controlplane/store/store.h"
#include "lib/ipc/role_env.h"

/* Not for an external etcd, which has no members. dir_fd: the directory of `control`. */
void start_problems_report(struct api *api, const struct role_env *env, struct store *store,
                           int dir_fd, struct str ca_pem);

#endif
