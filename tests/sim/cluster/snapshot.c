/* See snapshot.h. */
#include "tests/sim/cluster/snapshot.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "tests/sim/world/simulation.h"

enum { MAX_CPU_S = 300 }; /* of a test; it ends a process that spins */

double snapshot_cpu_seconds(int who)
{
    struct rusage u;
    getrusage(who, &u);
    return (double)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) +
           (double)(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1e6;
}

bool snapshot_test(const char *program, const char *arguments, int trace,
                   void (*test)(const void *ctx), const void *ctx)
{
    int status;
    STR_MUST_FORMAT(sim.replay, sizeof sim.replay, "%s %s trace=1", program, arguments);
    fflush(stdout);
    const pid_t child = fork();
    if (child == 0) {
        const int64_t since_ns = sim.now_ns;
        sim.trace = trace;
        if (trace)
            setvbuf(stdout, NULL, _IOLBF, 0);
        setrlimit(RLIMIT_CPU, &(struct rlimit){MAX_CPU_S, MAX_CPU_S + 1});
        test(ctx);
        printf("ok %s: %lld s, digest %016llx (%.1f CPU s)\n", arguments,
               (sim.now_ns - since_ns) / SECOND, (unsigned long long)sim.digest,
               snapshot_cpu_seconds(RUSAGE_SELF));
        exit(0);
    }
    if (child < 0 || waitpid(child, &status, 0) != child)
        sim_fail("cannot run a test in a child process");
    if (WIFSIGNALED(status))
        printf("not ok the simulator died of signal %d\nreplay: %s\n", WTERMSIG(status),
               sim.replay);
    return status == 0;
}
