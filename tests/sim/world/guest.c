/* See guest.h. It also takes the place of musl's most frequent system calls, to save their trap. */
#include "guest.h"

#include <sys/auxv.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>

long __syscall_ret(unsigned long result);
long __syscall_cp(long number, long a, long b, long c, long d, long e, long f);
int __clock_gettime(clockid_t clock, struct timespec *ret_time);
void *__mmap(void *at, size_t size, int protection, int flags, int fd, off_t offset);
int __munmap(void *at, size_t size);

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

extern typeof(clock_gettime) clock_gettime __attribute__((alias("__clock_gettime")));
extern typeof(mmap) mmap __attribute__((alias("__mmap")));
extern typeof(munmap) munmap __attribute__((alias("__munmap")));
