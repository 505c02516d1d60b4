/* Workloads from version 0.1.0, whose templates may break rules that it did not have. What is
 * created for them is exempt from those rules, so that they can still replace their pods. */
#ifndef API_KINDS_OLD_WORKLOADS_H
#define API_KINDS_OLD_WORKLOADS_H

#include "api/write.h"

/* Whether the write creates an object whose controller, or the controller of that, is a workload
 * that was created before the upgrade from 0.1.0 was confirmed on all nodes. */
bool write_is_for_old_workload(const struct write *w);

#endif
