/* The date, version and random numbers of the simulator itself, for its API clients.
 * The linker wraps the same functions as for tests/lib/seeded_random.c. */
#include <sys/types.h>
#include <time.h>

#include "keelson_version.h"
#include "lib/base/version.h"
#include "world.h"

#pragma GCC diagnostic ignored "-Wmissing-prototypes"
#pragma GCC diagnostic ignored "-Wunused-parameter"

/* It is in the User-Agent of each request. Without the commit and `.dirty`, so that a seed keeps
 * its meaning while the code is the same. */
const char keelson_version[VERSION_TEXT_BYTES] = KEELSON_RELEASE;

time_t time(time_t *ret_time)
{
    const time_t now = world_realtime_ns(WORKSTATION) / SECOND;
    return ret_time ? (*ret_time = now) : now;
}

ssize_t __wrap_getrandom(void *p, size_t n, unsigned flags)
{
    prng_fill(&sim.entropy, p, n);
    return (ssize_t)n;
}

int __wrap_RAND_bytes_ex(void *library, void *p, size_t n, unsigned strength)
{
    prng_fill(&sim.entropy, p, n);
    return 1;
}

int __wrap_RAND_bytes(void *p, int n)
{
    return __wrap_RAND_bytes_ex(NULL, p, (size_t)n, 0);
}

typeof(__wrap_RAND_bytes) __wrap_RAND_priv_bytes __attribute__((alias("__wrap_RAND_bytes")));
typeof(__wrap_RAND_bytes_ex) __wrap_RAND_priv_bytes_ex
    __attribute__((alias("__wrap_RAND_bytes_ex")));
