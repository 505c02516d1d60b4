/*
 * The list status.findings of a NodeMachine (lib/port/findings.h). It has an item for each reason
 * and source that has ever been at fault:
 *
 *   none --observed--> raised --its ID is in the annotation--> acknowledged
 *                        ^------------observed worse, with a new ID------'
 *
 * An acknowledged item stays, because it is what "worse" compares with. Its `revision` counts its
 * changes. Check a->failed after each function that takes an arena.
 */
#ifndef HEALTH_FINDINGS_H
#define HEALTH_FINDINGS_H

#include "kube/health/report.h"
#include "lib/port/findings.h"

/* Returns the item if this raises it, and otherwise NULL. A full list drops the oldest acknowledged
 * item; if it has none, the observation is ignored. */
const struct json *health_findings_observe(struct arena *a, struct json *list,
                                           const struct json *observation, int64_t now_ms);
/* ids: the value of FINDINGS_ANNOTATION. */
void health_findings_acknowledge(struct arena *a, struct json *list, struct str ids);
/* Takes the items of another copy of the list, unless this one has a later revision. */
void health_findings_merge(struct arena *a, struct json *list, const struct json *other);

/* Adds a problem with its `id` for each raised item, and a note for each acknowledged warning of a
 * disk that the machine still has, and for the reasons that are only notes.
 * machine: the status of the node's NodeMachine, or NULL. */
void health_findings_check(struct health_report *r, const struct json *node,
                           const struct json *machine);

#endif
