/* See guest.h. This also replaces what would differ between two runs of a seed, and musl's most
 * frequent system calls, which then need no trap. */
#include "tests/sim/world/guest.h"

#include <bearssl.h>
#include <stdbool.h>
#include <sys/auxv.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>

long __syscall_ret(unsigned long result);
long __syscall_cp(long number, long a, long b, long c, long d, long e, long f);
int __clock_gettime(clockid_t clock, struct timespec *ret_time);
void *__mmap(void *at, size_t size, int protection, int flags, int fd, off_t offset);
int __munmap(void *at, size_t size);

static int seed_bearssl(const br_prng_class **generator)
{
    char seed[32];
    const bool seeded = getrandom(seed, sizeof seed, 0) == sizeof seed;
    (*generator)->update(generator, seed, sizeof seed);
    return seeded;
}

/* The real one prefers RDRAND. */
br_prng_seeder br_prng_seeder_system(const char **ret_name)
{
    if (ret_name)
        *ret_name = "getrandom";
    return seed_bearssl;
}

/* Every call that may block goes through this one. */
long __syscall_cp(long number, long a, long b, long c, long d, long e, long f)
{
    static world_entry_fn *entry;
    if (!entry)
        entry = (world_entry_fn *)getauxval(AT_WORLD_ENTRY);
    return entry(number, (const long[]){a, b, c, d, e, f});
}

long world_call(int operation, void *argument)
{
    return __syscall_cp(SYS_WORLD_CALL, operation, (long)argument, 0, 0, 0, 0);
}

int __clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    return (int)__syscall_ret(__syscall_cp(SYS_clock_gettime, clock, (long)ret_time, 0, 0, 0, 0));
}

void *__mmap(void *at, size_t size, int protection, int flags, int fd, off_t offset)
{
    return (void *)__syscall_ret(
        __syscall_cp(SYS_mmap, (long)at, (long)size, protection, flags, fd, offset));
}

int __munmap(void *at, size_t size)
{
    return (int)__syscall_ret(__syscall_cp(SYS_munmap, (long)at, (long)size, 0, 0, 0, 0));
}

int epoll_ctl(int epoll, int operation, int fd, struct epoll_event *event)
{
    return (int)__syscall_ret(__syscall_cp(SYS_epoll_ctl, epoll, operation, fd, (long)event, 0, 0));
}

int setsockopt(int fd, int level, int name, const void *value, socklen_t size)
{
    return (int)__syscall_ret(__syscall_cp(SYS_setsockopt, fd, level, name, (long)value, size, 0));
}

extern typeof(clock_gettime) clock_gettime __attribute__((alias("__clock_gettime")));
extern typeof(mmap) mmap __attribute__((alias("__mmap")));
extern typeof(munmap) munmap __attribute__((alias("__munmap")));
