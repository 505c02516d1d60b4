/* Where lib/port/crypto.h takes random bytes from in this program. */
#ifndef TESTS_FUZZ_RANDOM_H
#define TESTS_FUZZ_RANDOM_H

#include "lib/base/prng.h"

extern struct prng *simulated_prng;

#endif
