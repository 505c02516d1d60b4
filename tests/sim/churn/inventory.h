/* What the processes and disks of all nodes hold at one moment. Findings are printed as comments.
 */
#ifndef TESTS_SIM_CHURN_INVENTORY_H
#define TESTS_SIM_CHURN_INVENTORY_H

#include <stdbool.h>

struct inventory;

const struct inventory *inventory_take(void); /* it is never freed */

/* Whether, since `before`, a process has gained a descriptor, a directory a file, or a place in the
 * code 32 KiB or `blocks` live allocations. Only blocks from before `busy` count as such, since
 * bounded tables, as of HPACK, also fill during a rest. */
bool inventory_has_grown(const struct inventory *before, const struct inventory *busy, int blocks);
/* Whether the live bytes of a process are above `percent` of what they were. */
bool inventory_exceeds(const struct inventory *before, int percent);

#endif
