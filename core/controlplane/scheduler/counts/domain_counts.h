/* A sparse map from topology domain to count, with a fast minimum. Zero-initialized means empty. */
#ifndef SCHED_COUNTS_DOMAIN_COUNTS_H
#define SCHED_COUNTS_DOMAIN_COUNTS_H

#include <stdbool.h>
#include <stdint.h>

struct sched_domain_counts {
    struct sched_cell *cells;
    uint32_t size, filled;
    uint32_t *levels;            /* by number: how many domains have it */
    uint32_t level_count, floor; /* no level below floor has any */
    uint32_t domains;            /* whose number is not 0 */
    uint64_t digest;             /* of all numbers: the same whenever they are */
    bool failed;                 /* memory ran out: the numbers are wrong until it is cleared */
};

/* A hash of both. */
uint64_t sched_digest(uint64_t digest, uint64_t more);

/* Frees its memory. */
void sched_domain_counts_clear(struct sched_domain_counts *t);
/* The domain 0 is none, and is not counted. No number may fall below 0. */
void sched_domain_counts_add(struct sched_domain_counts *t, uint32_t domain, int by);
uint32_t sched_domain_counts_get(const struct sched_domain_counts *t, uint32_t domain);
/* The smallest number of so many domains, which include all that were counted. */
uint32_t sched_domain_counts_min(struct sched_domain_counts *t, uint32_t domains);

#endif
