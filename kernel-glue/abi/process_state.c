/* See lib/port/process_state.h. Reads no file that needs the process's memory, which can block. */
#include "lib/port/process_state.h"

#include <dirent.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum { TEXT_BYTES = 4096, MS_PER_CLOCK_TICK = 10 /* USER_HZ is 100 */ };
enum { FIELD_STATE = 3, FIELD_SESSION = 6, FIELD_UTIME = 14, FIELD_STIME = 15, FIELD_RSS = 24 };

/* Returns text, which is empty on failure. */
static char *read_text(const char *path, char text[TEXT_BYTES])
{
    size_t n;
    if (file_read(FILE_HERE, path, text, TEXT_BYTES, &n, NULL) < 0)
        text[0] = 0;
    return text;
}

static char *read_thread(long tid, const char *name, char text[TEXT_BYTES])
{
    char path[80];
    STR_MUST_FORMAT(path, sizeof path, "/proc/%ld/task/%ld/%s", tid, tid, name);
    return read_text(path, text);
}

/* The second field is a name in parentheses, which may contain anything. */
static const char *field(const char *stat, int number)
{
    const char *at = strrchr(stat, ')');
    for (int i = 2; at && i < number; i++)
        at = strchr(at + 1, ' ');
    return at ? at + 1 : "";
}

static uint64_t number_of(const char *text)
{
    return strtoull(text, NULL, 10);
}

static uint64_t io_bytes(pid_t pid)
{
    static const char *const keys[] = {"rchar:", "wchar:", "read_bytes:", "\nwrite_bytes:"};
    char text[TEXT_BYTES];
    uint64_t sum = 0;
    read_thread(pid, "io", text);
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        const char *at = strstr(text, keys[i]);
        sum += at ? number_of(at + strlen(keys[i])) : 0;
    }
    return sum;
}

static enum process_activity thread_activity(long tid, const char *stat)
{
    char text[TEXT_BYTES];
    switch (*field(stat, FIELD_STATE)) {
    case 'R':
        return PROCESS_RUNNABLE;
    case 'D':
        return PROCESS_DISK_WAIT;
    case 'T':
        return PROCESS_STOPPED;
    case 't':
        return PROCESS_HELD;
    case 0:
        return PROCESS_UNKNOWN;
    default:
        return strstr(read_thread(tid, "wchan", text), "request_wait_answer") ? PROCESS_DISK_WAIT
                                                                              : PROCESS_SLEEPING;
    }
}

/* The freezer of cgroup v2 leaves a process in an ordinary sleep. That of v1 shows state D. wchan
 * needs kernel symbols, and the cgroup may be outside our namespace, so both are read. */
static bool is_frozen(pid_t pid)
{
    static const char *const mounts[] = {"/sys/fs/cgroup", "/sys/fs/cgroup/unified"};
    char cgroups[TEXT_BYTES], events[TEXT_BYTES], path[1024];
    read_thread(pid, "wchan", events);
    if (strstr(events, "do_freezer_trap") || strstr(events, "get_signal"))
        return true;
    const char *line = strstr(read_thread(pid, "cgroup", cgroups), "0::/");
    for (size_t i = 0; line && i < sizeof mounts / sizeof mounts[0]; i++)
        if (str_format(path, sizeof path, "%s%.*s/cgroup.events", mounts[i],
                       (int)strcspn(line + 3, "\n"), line + 3) &&
            strstr(read_text(path, events), "frozen 1"))
            return true;
    return false;
}

static bool is_writing_log(pid_t pid)
{
    char text[TEXT_BYTES], call[16];
    STR_MUST_FORMAT(call, sizeof call, "%d 0x%x ", SYS_write, STDERR_FILENO);
    return strncmp(read_thread(pid, "syscall", text), call, strlen(call)) == 0;
}

static bool is_reaping(pid_t pid)
{
    char text[TEXT_BYTES];
    return number_of(read_thread(pid, "syscall", text)) == SYS_wait4;
}

/* Returns 1 << activity, or 0 for a task in another session, such as a pod's shim. */
static unsigned helper_activity(long tid, uint64_t session)
{
    char stat[TEXT_BYTES];
    read_thread(tid, "stat", stat);
    return number_of(field(stat, FIELD_SESSION)) == session ? 1U << thread_activity(tid, stat) : 0;
}

/* opendir would allocate. */
static unsigned thread_activities(pid_t pid, uint64_t session)
{
    struct dirent entries[8];
    char path[32];
    unsigned all = 0;
    int fd;
    STR_MUST_FORMAT(path, sizeof path, "/proc/%d/task", pid);
    if (file_open_dir(FILE_HERE, path, &fd, NULL) < 0)
        return 0;
    for (long n; (n = syscall(SYS_getdents64, fd, entries, sizeof entries - sizeof *entries)) > 0;)
        for (long at = 0; at < n;) {
            const struct dirent *e = (const void *)((const char *)entries + at);
            if (e->d_name[0] != '.')
                all |= helper_activity((long)number_of(e->d_name), session);
            at += e->d_reclen;
        }
    close(fd);
    return all;
}

/* In wait4, children in other sessions count too: a shim waits there for a container that failed to
 * start, whose exit unmounts file systems. Not every kernel lists children. */
static enum process_activity why_sleeping(pid_t pid, uint64_t session)
{
    char children[TEXT_BYTES], stat[TEXT_BYTES];
    if (is_frozen(pid) || is_writing_log(pid))
        return PROCESS_HELD;
    unsigned all = thread_activities(pid, session);
    char *at = read_thread(pid, "children", children);
    const bool reaping = is_reaping(pid);
    if (reaping && !children[0])
        return PROCESS_UNKNOWN;
    for (long child; (child = strtol(at, &at, 10)) > 0;)
        all |= reaping ? 1U << thread_activity(child, read_thread(child, "stat", stat))
                       : helper_activity(child, session);
    return all & 1U << PROCESS_DISK_WAIT  ? PROCESS_DISK_WAIT
           : all & 1U << PROCESS_HELD     ? PROCESS_HELD
           : all & 1U << PROCESS_RUNNABLE ? PROCESS_RUNNABLE
                                          : PROCESS_SLEEPING;
}

struct process_state process_state_read(pid_t pid)
{
    char stat[TEXT_BYTES], path[32];
    if (number_of(read_text("/proc/self/stat", stat)) != (uint64_t)getpid())
        return (struct process_state){0}; /* /proc belongs to another PID namespace */
    STR_MUST_FORMAT(path, sizeof path, "/proc/%d/stat", pid);
    read_text(path, stat);
    struct process_state state = {
        .activity = thread_activity(pid, stat),
        .cpu_ms = MS_PER_CLOCK_TICK *
                  (number_of(field(stat, FIELD_UTIME)) + number_of(field(stat, FIELD_STIME))),
        .io_bytes = io_bytes(pid),
        .resident_pages = number_of(field(stat, FIELD_RSS))};
    if (state.activity == PROCESS_SLEEPING)
        state.activity = why_sleeping(pid, number_of(field(stat, FIELD_SESSION)));
    return state;
}
