/* Workloads from earlier releases, whose templates may break rules that are newer. What is
 * created for them is exempt from those rules, so that they can still replace their pods. */
#ifndef API_OLD_WORKLOADS_H
#define API_OLD_WORKLOADS_H

#include "controlplane/api/write.h"

/* Whether the write creates an object whose controller, or the controller of that, is a workload
 * that was created before the upgrade from 0.1.0 was confirmed on all nodes. */
bool write_is_for_old_workload(const struct write *w);
/* The stored pod template from which its controller creates the object; NULL: there is none. */
const struct json *write_source_template(const struct write *w);

#endif
