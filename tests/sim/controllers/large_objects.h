/*
 * Large Secrets and custom resources, which are applied, read and deleted. They need admission.h.
 *
 * Invariant: every response has the whole content of the last acknowledged write, or of a write
 * with an unknown outcome.
 */
#ifndef TESTS_SIM_CONTROLLERS_LARGE_OBJECTS_H
#define TESTS_SIM_CONTROLLERS_LARGE_OBJECTS_H

#include "lib/base/str.h"

enum { SECRETS = 4 }; /* large0 to large3, whose label `version` determines their content */

void large_objects_start(void); /* blocks until all exist */
void large_objects_stop(void);
unsigned large_objects_writes(void); /* that were acknowledged */
const char *large_objects_converged(void);
struct str large_objects_content(int number, int version);

#endif
