/*
 * Upstream's rules that an earlier release did not enforce, and whose violation does no harm.
 * Programs may depend on such requests, so they get a warning instead of an error.
 * docs/reference/known-issues.md lists them.
 */
#ifndef API_KINDS_TOLERATED_H
#define API_KINDS_TOLERATED_H

#include "controlplane/api/write.h"

/* After all other validation. If that has failed, the findings join its errors. */
void tolerated_check(struct write *w);

#endif
