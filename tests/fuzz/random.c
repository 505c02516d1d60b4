/* Random bytes come from the seed. */
#include <sys/random.h>

#include "random.h"

static ssize_t simulated_random(void *p, size_t n)
{
    prng_fill(simulated_prng, p, n);
    return (ssize_t)n;
}

#define getrandom(p, n, flags) simulated_random(p, n)
#include "drivers/crypto/digest.c"

struct prng *simulated_prng;
