/* Sets of completion indexes as a Job's status and policies write them: "1,3-5,7". Sorted ranges that do not
 * touch, in an arena; cost goes with the ranges, not with the indexes. */
#ifndef CTL_BATCH_JOB_INDEXES_H
#define CTL_BATCH_JOB_INDEXES_H

#include "lib/base/arena.h"

struct job_indexes {
    struct job_range {
        int64_t first, last;
    } *at; /* never NULL where count > 0 */
    size_t count;
};

/* Those below `below`; what cannot be read ends it. Out of memory: empty, and the arena has failed. */
struct job_indexes job_indexes_parse(struct arena *a, struct str text, int64_t below);
/* Sorts the values. */
struct job_indexes job_indexes_of(struct arena *a, int64_t *values, size_t count);
struct job_indexes job_indexes_join(struct arena *a, const struct job_indexes *x, const struct job_indexes *y);
int64_t job_indexes_total(const struct job_indexes *s);
int64_t job_indexes_common(const struct job_indexes *x, const struct job_indexes *y); /* how many are in both */
bool job_indexes_has(const struct job_indexes *s, int64_t index);
const char *job_indexes_text(struct arena *a, const struct job_indexes *s); /* never NULL */

#endif
