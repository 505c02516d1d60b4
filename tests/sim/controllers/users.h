/*
 * Users who send their requests to any member. Each creates and deletes a Service, a Job,
 * ConfigMaps under a shared quota, and volumes and claims without a class.
 *
 * Invariant: a user's Deployment is always as that user has left it.
 */
#ifndef TESTS_SIM_CONTROLLERS_USERS_H
#define TESTS_SIM_CONTROLLERS_USERS_H

#include <stdint.h>

enum { JOB_COMPLETIONS = 3, CONFIG_MAP_QUOTA = 8 };

void users_create_namespaces(void);
/* Blocks until their last requests have had responses. Each sends about 30. */
void users_run(int64_t duration_ns);
void users_check(void); /* the invariant, once more */

#endif
