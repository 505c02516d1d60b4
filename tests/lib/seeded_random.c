/*
 * The randomness of every test program. The linker's --wrap sends here what the product and OpenSSL
 * would get from the kernel. RANDOM_SEED=N selects other values.
 *
 * Each thread and each forked child has its own stream, numbered in the order of first use, so
 * it neither repeats nor shifts the values of the main thread.
 */
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/assert.h"
#include "lib/base/prng.h"

ssize_t seeded_getrandom(void *p, size_t n, unsigned flags) __asm__("__wrap_getrandom");
/* Seeding OpenSSL's own generator is not enough: it mixes in addresses, and reseeds by the clock.
 */
typedef int openssl_bytes(void *p, int n);
typedef int openssl_bytes_ex(void *library, void *p, size_t n, unsigned strength);
openssl_bytes seeded_bytes __asm__("__wrap_RAND_bytes");
openssl_bytes seeded_private_bytes __asm__("__wrap_RAND_priv_bytes");
openssl_bytes_ex seeded_bytes_ex __asm__("__wrap_RAND_bytes_ex");
openssl_bytes_ex seeded_private_bytes_ex __asm__("__wrap_RAND_priv_bytes_ex");

static _Atomic uint64_t *next_seed; /* shared with children */

static struct prng *own_stream(void)
{
    static _Thread_local struct prng stream;
    static _Thread_local pid_t owner; /* clone3 runs no pthread_atfork handler */
    const pid_t self = gettid();
    if (owner != self)
        prng_init(&stream, atomic_fetch_add(next_seed, 1));
    owner = self;
    return &stream;
}

__attribute__((constructor)) static void seed(void)
{
    const char *given = getenv("RANDOM_SEED");
    next_seed =
        mmap(NULL, sizeof *next_seed, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ASSERT(next_seed != MAP_FAILED);
    *next_seed = (given ? strtoull(given, NULL, 10) : 1) << 32;
    own_stream();
}

ssize_t seeded_getrandom(void *p, size_t n, unsigned flags)
{
    (void)flags;
    prng_fill(own_stream(), p, n);
    return (ssize_t)n;
}

int seeded_bytes(void *p, int n)
{
    return seeded_bytes_ex(NULL, p, (size_t)n, 0);
}

int seeded_private_bytes(void *p, int n)
{
    return seeded_bytes(p, n);
}

int seeded_bytes_ex(void *library, void *p, size_t n, unsigned strength)
{
    (void)library, (void)strength;
    prng_fill(own_stream(), p, n);
    return 1;
}

int seeded_private_bytes_ex(void *library, void *p, size_t n, unsigned strength)
{
    return seeded_bytes_ex(library, p, n, strength);
}
