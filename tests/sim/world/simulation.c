/* See simulation.h. */
#include "simulation.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

struct simulation sim;

void sim_seed(uint64_t seed)
{
    prng_init(&sim.choices, seed);
    prng_init(&sim.entropy, ~seed);
    if (!sim.arena.cap_bytes)
        arena_init(&sim.arena, (size_t)4 << 30);
}

uint64_t sim_below(uint64_t bound)
{
    return prng_below(&sim.choices, bound);
}

bool sim_chance(uint64_t one_in)
{
    return sim_below(one_in) == 0;
}

static uint64_t mix(uint64_t digest, uint64_t word)
{
    digest = (digest ^ word) * 0x9e3779b97f4a7c15;
    return digest ^ digest >> 32;
}

void sim_digest(const void *p, size_t n)
{
    const uint8_t *bytes = p;
    uint64_t digest = mix(sim.digest, n), word;
    for (; n >= sizeof word; n -= sizeof word, bytes += sizeof word) {
        __builtin_memcpy(&word, bytes, sizeof word);
        digest = mix(digest, word);
    }
    while (n--)
        digest = mix(digest, *bytes++);
    sim.digest = digest;
}

const char *sim_text(const char *format, ...)
{
    va_list args;
    char *text;
    va_start(args, format);
    const int n = vasprintf(&text, format, args);
    va_end(args);
    const char *copy = n < 0 ? NULL : arena_strdup(&sim.arena, text);
    if (!copy)
        sim_fail("the scenario is out of memory: clear sim.arena more often");
    free(text);
    return copy;
}

void sim_trace(const char *format, ...)
{
    va_list args;
    if (!sim.trace)
        return;
    printf("%4lld.%06lld ", sim.now_ns / SECOND, sim.now_ns % SECOND / 1000);
    va_start(args, format);
    vprintf(format, args);
    va_end(args);
    printf("\n");
}

void sim_fail(const char *format, ...)
{
    va_list args;
    printf("not ok FAILED after %.3f s: ", (double)sim.now_ns / SECOND);
    va_start(args, format);
    vprintf(format, args);
    va_end(args);
    printf("\nreplay: %s\n", sim.replay);
    fflush(stdout);
    _exit(1);
}

uint64_t sim_option(char **argv, const char *name, uint64_t otherwise)
{
    const size_t n = strlen(name);
    for (char *end; *++argv;) {
        if (strncmp(*argv, name, n) != 0 || (*argv)[n] != '=' || !(*argv)[n + 1])
            continue;
        otherwise = strtoull(*argv + n + 1, &end, 10);
        if (*end) {
            fprintf(stderr, "%s: expected a whole number\n", *argv);
            exit(2);
        }
    }
    return otherwise;
}
