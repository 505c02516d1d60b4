/* For the roles that apply settings under which this machine may be unable to run pods. */
#ifndef INIT_SETTINGS_REVIEW_H
#define INIT_SETTINGS_REVIEW_H

#include "lib/ipc/role_env.h"

/* Replaces such keys of env->settings by their defaults (kube/health/settings.h). Returns which and
 * why, in env's arena, or "". */
const char *settings_review(struct role_env *env);
/* Allocates pods.hugepages, unless the review rejects it. Failures are logged. */
void settings_review_huge_pages(struct role_env *env);

#endif
