/* What all simulators share: the clock, the seed, the trace, and how a run fails. */
#ifndef TESTS_SIM_WORLD_SIMULATION_H
#define TESTS_SIM_WORLD_SIMULATION_H

#include "lib/base/arena.h"
#include "lib/base/prng.h"

#define MS      1000000ll
#define SECOND  (1000 * MS)
#define NEVER   INT64_MAX
#define START_S 1800000000ll /* the date at which a run starts: January 2027 */

enum { SIM_REPLAY_BYTES = 512 };

struct simulation {
    int64_t now_ns;                /* since the start of the run */
    struct prng choices;           /* of the scenario */
    struct prng entropy;           /* everything else: delays, torn writes, getrandom */
    uint64_t digest;               /* of all input and output so far */
    int trace;                     /* 1: events and logs; 2: system calls too */
    char replay[SIM_REPLAY_BYTES]; /* the command that sim_fail prints */
    struct arena arena;            /* holds results until the scenario clears it */
};

extern struct simulation sim;

/* Call it first, and again after fork() to continue a snapshot in another way. */
void sim_seed(uint64_t seed);
uint64_t sim_below(uint64_t bound); /* from `choices` */
bool sim_chance(uint64_t one_in);
void sim_digest(const void *p, size_t n);
const char *sim_text(const char *format, ...) PRINTF_LIKE(1, 2); /* in the arena */
void sim_trace(const char *format, ...) PRINTF_LIKE(1, 2);
/* Prints a `not ok` line and `replay`, and exits with status 1. */
_Noreturn void sim_fail(const char *format, ...) PRINTF_LIKE(1, 2);
/* The value of the argument NAME=NUMBER; `otherwise` if it is missing or empty. */
uint64_t sim_option(char **argv, const char *name, uint64_t otherwise);

#endif
