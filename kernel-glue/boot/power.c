/* See power.h. */
#include "kernel-glue/boot/power.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/reboot.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/port/file.h"

enum { POLL_MS = 10, PROGRESS_MS = 500, KILL_PATIENCE_MS = 2000, ALL_CHILDREN = -1 };

/* The links are not in the image. Until process 1 blocks a signal, the kernel discards it, and it
 * reports overheating only once. Without the program, it cuts the power itself. */
void power_catch_requests(void)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigprocmask(SIG_BLOCK, &set, NULL);
    if (symlink("../init", POWER_OFF_PROGRAM) < 0 || symlink("../init", POWER_REBOOT_PROGRAM) < 0)
        log_err("a hypervisor's shutdown will not stop pods: /sbin: %s", strerror(errno));
    reboot(RB_DISABLE_CAD);
}

static int64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static bool has_exited(pid_t which)
{
    pid_t pid;
    do
        pid = waitpid(which, NULL, WNOHANG);
    while (pid > 0);
    return pid < 0 && errno == ECHILD;
}

static uint64_t unwritten_kib(void)
{
    static const char *const fields[] = {"\nDirty:", "\nWriteback:"};
    char text[8192];
    uint64_t sum = 0;
    size_t n;
    if (file_read(FILE_HERE, "/proc/meminfo", text, sizeof text, &n, NULL) < 0)
        return 0;
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        const char *field = strstr(text, fields[i]);
        sum += field ? strtoull(field + strlen(fields[i]), NULL, 10) : 0;
    }
    return sum;
}

static bool wait_for(pid_t which, int patience_ms, int max_ms, struct power_watchdog watchdog)
{
    const int64_t start_ms = now_ms();
    int64_t progress_ms = start_ms, checked_ms = start_ms;
    uint64_t min_kib = unwritten_kib();
    watchdog.feed(watchdog.ctx);
    while (!has_exited(which)) {
        const int64_t now = now_ms();
        if (now - checked_ms >= PROGRESS_MS) {
            const uint64_t kib = unwritten_kib();
            watchdog.feed(watchdog.ctx);
            checked_ms = now;
            progress_ms = kib < min_kib ? now : progress_ms;
            min_kib = kib < min_kib ? kib : min_kib;
        }
        if (now - progress_ms >= patience_ms || now - start_ms >= max_ms)
            return false;
        nanosleep(&(struct timespec){.tv_nsec = POLL_MS * 1000000L}, NULL);
    }
    return true;
}

bool power_end_processes(int grace_ms, struct power_watchdog watchdog)
{
    kill(-1, SIGTERM);
    wait_for(ALL_CHILDREN, grace_ms, grace_ms, watchdog);
    kill(-1, SIGKILL);
    return wait_for(ALL_CHILDREN, KILL_PATIENCE_MS, POWER_WAIT_MAX_MS, watchdog);
}

bool power_run_step(void (*step)(void), int patience_ms, struct power_watchdog watchdog)
{
    const pid_t pid = fork();
    if (pid > 0)
        return wait_for(pid, patience_ms, POWER_WAIT_MAX_MS, watchdog);
    step(); /* without a child, a hang is left to the watchdog */
    if (pid == 0)
        _exit(0);
    return true;
}

void power_off(bool restart)
{
    bool has_firmware =
        access("/sys/firmware/acpi", F_OK) == 0 || access("/sys/firmware/fdt", F_OK) == 0;
    reboot(!restart && has_firmware ? RB_POWER_OFF : RB_AUTOBOOT);
    reboot(RB_AUTOBOOT);
    log_err("the machine can neither power off nor restart: %s", strerror(errno));
    for (;;)
        pause();
}
