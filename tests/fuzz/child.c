/* See child.h. */
#include "tests/fuzz/child.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/assert.h"
#include "tests/lib/waiting.h"

enum { CPU_LIMIT_S = 15 };

/* The edge counters that libFuzzer reads. The replay has none. */
extern char __start___sancov_cntrs[] __attribute__((weak));
extern char __stop___sancov_cntrs[] __attribute__((weak));

static void on_cpu_limit(int number)
{
    static const char message[] = "the input has exceeded its CPU limit\n";
    (void)number;
    (void)!write(STDERR_FILENO, message, sizeof message - 1);
    abort();
}

static void limit_child(rlim_t cpu_s)
{
    ASSERT(prctl(PR_SET_PDEATHSIG, SIGKILL) == 0);
    ASSERT(signal(SIGXCPU, on_cpu_limit) != SIG_ERR);
    ASSERT(setrlimit(RLIMIT_CPU, &(struct rlimit){cpu_s, 2 * cpu_s}) == 0);
}

bool child_run(void (*run)(struct str input), struct str input)
{
    static char *shared;
    const size_t size = (uintptr_t)__stop___sancov_cntrs - (uintptr_t)__start___sancov_cntrs;
    int status;
    if (size && !shared)
        shared = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ASSERT(shared != MAP_FAILED);
    fflush(NULL);
    const pid_t pid = fork();
    ASSERT(pid >= 0);
    if (pid == 0) {
        limit_child(size ? CPU_LIMIT_S : TEST_DEADLINE_S); /* a replay may be on a slow machine */
        run(input);
        if (!size)
            exit(0);
        memcpy(shared, __start___sancov_cntrs, size);
        _exit(0); /* libFuzzer reports exit() as a crash */
    }
    while (waitpid(pid, &status, 0) < 0)
        ASSERT(errno == EINTR);
    if (size)
        memcpy(__start___sancov_cntrs, shared, size);
    return status == 0;
}
