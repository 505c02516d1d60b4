/*
 * The checks of scenarios. A failure ends the run, and names the line.
 *
 * As in owner.h, a `reason` is NULL if a condition holds, and otherwise says why it does not.
 */
#ifndef TESTS_SIM_SCENARIOS_EXPECT_H
#define TESTS_SIM_SCENARIOS_EXPECT_H

#include "tests/sim/scenarios/scenario.h"

#define EXPECT(reason) expect_now(__FILE__, __LINE__, (reason))

/* Blocks until it holds, which must first be so between min_s and max_s after since_ns. */
#define BETWEEN(since_ns, min_s, max_s, reason)                                               \
    for (const struct expectation expectation = {__FILE__, __LINE__, since_ns, min_s, max_s}; \
         expect_later(&expectation, (reason));) {                                             \
    }
#define WITHIN(seconds, reason) BETWEEN(sim.now_ns, 0, seconds, reason)

/* Blocks for so long, and checks it every second. */
#define THROUGHOUT(seconds, reason)                                                       \
    for (const int64_t until_ns = sim.now_ns + (seconds) * SECOND; sim.now_ns < until_ns; \
         task_sleep(SECOND))                                                              \
    EXPECT(reason)

struct expectation {
    const char *file;
    int line;
    int64_t since_ns;
    int min_s, max_s;
};

void expect_now(const char *file, int line, const char *reason);
bool expect_later(const struct expectation *e, const char *reason); /* true: check it again */

/* ---- reasons ---- */

const char *unless(bool holds, const char *format, ...) PRINTF_LIKE(2, 3);
const char *has_taken(int64_t since_ns, int min_s, int max_s); /* until now */
const char *equals(const char *found, const char *expected);
const char *equals_number(int64_t found, int64_t expected);
const char *matches(const char *text, const char *pattern); /* POSIX extended; NULL text: "" */
const char *lacks(const char *text, const char *part);

#endif
