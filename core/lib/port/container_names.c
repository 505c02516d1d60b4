/* See container_names.h. */
#include "lib/port/container_names.h"

#include <signal.h>

#include "lib/base/str_buffer.h"

const char *const container_masked_paths[] = {"/proc/acpi",
                                              "/proc/asound",
                                              "/proc/interrupts",
                                              "/proc/kcore",
                                              "/proc/keys",
                                              "/proc/latency_stats",
                                              "/proc/sched_debug",
                                              "/proc/scsi",
                                              "/proc/timer_list",
                                              "/proc/timer_stats",
                                              "/sys/devices/virtual/powercap",
                                              "/sys/firmware",
                                              NULL};
const char *const container_read_only_paths[] = {
    "/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger", NULL};

enum { REAL_TIME_FIRST = 34, REAL_TIME_LAST = 64, REAL_TIME_MIDDLE = 49 }; /* as glibc has them */

#define SIGNAL(name) {#name, SIG##name}
static const struct {
    const char *name;
    int number;
} signals[] = {SIGNAL(HUP),
               SIGNAL(INT),
               SIGNAL(QUIT),
               SIGNAL(ILL),
               SIGNAL(TRAP),
               SIGNAL(ABRT),
               SIGNAL(BUS),
               SIGNAL(FPE),
               SIGNAL(KILL),
               SIGNAL(USR1),
               SIGNAL(SEGV),
               SIGNAL(USR2),
               SIGNAL(PIPE),
               SIGNAL(ALRM),
               SIGNAL(TERM),
               SIGNAL(CHLD),
               SIGNAL(CONT),
               SIGNAL(STOP),
               SIGNAL(TSTP),
               SIGNAL(TTIN),
               SIGNAL(TTOU),
               SIGNAL(URG),
               SIGNAL(XCPU),
               SIGNAL(XFSZ),
               SIGNAL(PROF),
               SIGNAL(IO),
               SIGNAL(PWR),
               SIGNAL(SYS),
               SIGNAL(IOT),
               SIGNAL(POLL),
               SIGNAL(WINCH),
               SIGNAL(STKFLT),
               SIGNAL(VTALRM),
               {"CLD", SIGCHLD},
               {"RTMIN", REAL_TIME_FIRST},
               {"RTMAX", REAL_TIME_LAST}};

const char *container_signal_name(struct arena *a, int number)
{
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++)
        if (signals[i].number == number)
            return arena_printf(a, "SIG%s", signals[i].name);
    return number > REAL_TIME_MIDDLE ? arena_printf(a, "SIGRTMAX-%d", REAL_TIME_LAST - number)
                                     : arena_printf(a, "SIGRTMIN%+d", number - REAL_TIME_FIRST);
}

static bool skip(struct str *s, struct str start)
{
    if (s->n < start.n || !str_eq_nocase(str_make(s->p, start.n), start))
        return false;
    *s = str_make(s->p + start.n, s->n - start.n);
    return true;
}

int container_signal(struct str name)
{
    uint64_t n;
    if (str_to_u64(name, &n) == 0)
        return n <= REAL_TIME_LAST ? (int)n : -1;
    skip(&name, STR("SIG"));
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++)
        if (str_eq_nocase(name, str_of(signals[i].name)))
            return signals[i].number;
    bool up = skip(&name, STR("RTMIN+"));
    if ((!up && !skip(&name, STR("RTMAX-"))) || str_to_u64(name, &n) < 0 ||
        n > REAL_TIME_LAST - REAL_TIME_FIRST)
        return -1;
    return up ? REAL_TIME_FIRST + (int)n : REAL_TIME_LAST - (int)n;
}

const char *pod_log_dir(const char *namespace, const char *name, const char *uid,
                        char ret_name[POD_LOG_DIR_BYTES])
{
    const size_t room = POD_LOG_DIR_BYTES - sizeof "__";
    const size_t uid_bytes = strnlen(uid, room);
    const size_t namespace_bytes = strnlen(namespace, room - uid_bytes);
    const size_t name_bytes = strnlen(name, room - uid_bytes - namespace_bytes);
    STR_MUST_FORMAT(ret_name, POD_LOG_DIR_BYTES, "%.*s_%.*s_%.*s", (int)namespace_bytes, namespace,
                    (int)name_bytes, name, (int)uid_bytes, uid);
    return ret_name;
}
