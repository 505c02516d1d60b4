/* Runs one input in a forked child, for targets whose initial state is expensive to build or that
 * must be confined. libFuzzer sees the child's coverage as that of the input. */
#ifndef TESTS_FUZZ_CHILD_H
#define TESTS_FUZZ_CHILD_H

#include "lib/base/str.h"

/* False if the child crashed, or was stopped as an endless loop. */
bool child_run(void (*run)(struct str input), struct str input) MUST_CHECK;

#endif
