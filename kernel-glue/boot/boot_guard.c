/* See boot_guard.h. */
#include "kernel-glue/boot/boot_guard.h"

#include <signal.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/port/file.h"

enum { TIMEOUT_S = 60, EXIT_HUNG = 128 + SIGALRM };

/* It prints nothing, since the console may be what hangs. The panic shows the exit status. */
static void expired(int number)
{
    (void)number;
    _exit(EXIT_HUNG);
}

void boot_guard_start(void)
{
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = expired}, NULL);
    boot_guard_feed();
}

void boot_guard_feed(void)
{
    alarm(TIMEOUT_S);
}

void boot_guard_stop(void)
{
    alarm(0);
    boot_guard_stop_detectors();
}

static void turn_off(const char *path)
{
    struct err err = {0};
    int rc = file_put(path, "0", &err);
    if (rc < 0 && rc != -E_NOT_FOUND) /* a kernel may lack the detector */
        log_warn("%s", err.text);
}

void boot_guard_stop_detectors(void)
{
    turn_off("/proc/sys/kernel/softlockup_panic");
    turn_off("/proc/sys/kernel/hung_task_panic");
}
