/* Refuses what a control plane node on release 0.1.0 would mishandle, while one may exist. */
#ifndef API_ADMISSION_RELEASE_SKEW_H
#define API_ADMISSION_RELEASE_SKEW_H

#include "controlplane/api/write.h"

/* Nonzero: it has responded with a refusal. */
int admit_release_skew(struct write *w) MUST_CHECK;

#endif
