/*
 * Processes and cgroups. A pod is Keelson's only if the data directory records it
 * (drivers/runtime/engine.h): a kubelet uses the same cgroup names. See lib/port/host_cleanup.h.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "drivers/cleanup/cleanup_int.h"
#include "drivers/runtime/cgroup.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"

enum { POLL_MS = 50, KILL_WAIT_MS = 60 * 1000, RECORD_MAX_BYTES = 64 * 1024 * 1024 };

/* Appends nothing if the directory is missing. */
static int list_at(int dir_fd, const char *path, struct buf *out, struct err *err)
{
    buf_init(out, CLEANUP_LIST_MAX_BYTES);
    const int fd = openat(dir_fd, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : err_set_errno(err, "%s", path);
    const int rc = host_list_directory(fd, out, err);
    close(fd);
    return rc;
}

/* ---- running nodes ---- */

static pid_t find_process(bool (*matches)(int process_fd, struct str command, int data_fd),
                          int data_fd)
{
    CLEANUP_BUF struct buf names = {0};
    pid_t found = 0;
    struct str rest = list_at(AT_FDCWD, "/proc", &names, NULL) < 0 ? STR("") : buf_str(&names);
    for (const char *name; !found && (name = cleanup_next_name(&rest));) {
        CLEANUP_BUF struct buf command = {0};
        char path[32];
        int64_t pid;
        if (str_to_i64(str_of(name), &pid) < 0)
            continue;
        snprintf(path, sizeof path, "/proc/%d", (int)pid);
        buf_init(&command, RECORD_MAX_BYTES);
        const int fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
        if (fd < 0)
            continue;
        if (cleanup_read(fd, "cmdline", &command) == 0 && matches(fd, buf_str(&command), data_fd))
            found = (pid_t)pid;
        close(fd);
    }
    return found;
}

static bool is_supervisor(int process_fd, struct str command, int data_fd)
{
    CLEANUP_BUF struct buf names = {0};
    struct str program, word;
    if (!str_split(&command, 0, &program) || !str_split(&command, 0, &word) ||
        !str_is(word, "run") || list_at(process_fd, "fd", &names, NULL) < 0)
        return false;
    struct str rest = buf_str(&names);
    for (const char *name; (name = cleanup_next_name(&rest));) {
        char path[32];
        STR_MUST_FORMAT(path, sizeof path, "fd/%s", name);
        if (cleanup_same_file(process_fd, path, data_fd, "."))
            return true;
    }
    return false;
}

static bool is_runtime(int process_fd, struct str command, int data_fd)
{
    (void)data_fd;
    return str_starts(command, STR("keelson: runtime")) &&
           cleanup_same_file(process_fd, "ns/net", AT_FDCWD, "/proc/self/ns/net");
}

pid_t host_find_supervisor(int data_fd)
{
    return find_process(is_supervisor, data_fd);
}

bool host_data_dir_is_locked(int data_fd)
{
    struct flock other = {.l_type = F_WRLCK};
    return fcntl(data_fd, F_OFD_GETLK, &other) == 0 && other.l_type != F_UNLCK;
}

pid_t host_find_runtime(void)
{
    return find_process(is_runtime, -1);
}

/* ---- pods ---- */

/* Appends the pod's cgroup and a NUL. A pod without a record never had a process. */
static int read_cgroup(int data_fd, const char *uid, struct buf *out, struct err *err)
{
    CLEANUP_BUF struct buf text = {0};
    CLEANUP_ARENA struct arena a = {0};
    char path[NAME_MAX + 32];
    struct json *record = NULL;
    buf_init(&text, RECORD_MAX_BYTES);
    arena_init(&a, RECORD_MAX_BYTES);
    STR_MUST_FORMAT(path, sizeof path, "pods/%s/pod.json", uid);
    int rc = cleanup_read(data_fd, path, &text);
    if (rc == -E_NOT_FOUND)
        return 0;
    if (rc == 0)
        rc = json_parse(&a, buf_str(&text), NULL, &record, NULL);
    const char *cgroup = json_path_cstr(record, "cgroup"), *slash = strrchr(cgroup, '/');
    if (rc < 0 || strstr(cgroup, "..") ||
        !str_starts(str_of(slash ? slash + 1 : cgroup), STR("pod")))
        return err_set(err, E_CORRUPT, "%s is damaged: delete it and reboot to stop that pod",
                       path);
    buf_printf(out, "kubepods/%s", cgroup);
    buf_putc(out, 0);
    return 0;
}

/* Signals a pod's shim or the processes of its containers, and returns how many there are. Signal 0
 * only counts. */
static unsigned signal_processes(int root_fd, const char *pod, bool shim, int signal)
{
    CLEANUP_BUF struct buf names = {0};
    unsigned count = 0;
    struct str rest = list_at(root_fd, pod, &names, NULL) < 0 ? STR("") : buf_str(&names);
    for (const char *name; (name = cleanup_next_name(&rest));) {
        CLEANUP_BUF struct buf text = {0};
        char path[PATH_MAX];
        int64_t pid;
        buf_init(&text, RECORD_MAX_BYTES);
        if (str_starts(str_of(name), STR("shim")) != shim ||
            !str_format(path, sizeof path, "%s/%s/cgroup.procs", pod, name) ||
            cleanup_read(root_fd, path, &text) < 0)
            continue;
        for (struct str pids = buf_str(&text), line; str_split(&pids, '\n', &line);)
            if (str_to_i64(line, &pid) == 0 && pid > 1) /* 0: in another PID namespace */
                count += kill((pid_t)pid, signal) == 0;
    }
    return count;
}

static unsigned signal_pods(int root_fd, struct str pods, int signal)
{
    unsigned count = 0;
    for (const char *pod; (pod = cleanup_next_name(&pods));) {
        /* It outlasts its containers, and records their exits as interrupted. */
        signal_processes(root_fd, pod, true, signal);
        count += signal_processes(root_fd, pod, false, signal);
    }
    return count;
}

static int kill_pods(int root_fd, struct str pods, struct err *err)
{
    for (int waited_ms = 0;; waited_ms += POLL_MS) {
        struct str rest = pods;
        const char *left = NULL;
        int rc = 0;
        for (const char *pod; (pod = cleanup_next_name(&rest));) {
            int one = cgroup_kill(root_fd, pod);
            if (one < 0 || (one = cgroup_remove(root_fd, pod)) < 0) {
                left = pod;
                rc = one;
            }
        }
        if (!left)
            return 0;
        if (rc != -E_BUSY || waited_ms >= KILL_WAIT_MS)
            return err_set(err, -rc, "cannot remove the cgroup %s: %s", left,
                           rc == -E_BUSY ? "its processes do not exit" : err_text(rc));
        usleep(POLL_MS * 1000);
    }
}

static bool records_pod(int data_fd, const char *uid)
{
    char path[NAME_MAX + 32];
    STR_MUST_FORMAT(path, sizeof path, "pods/%s/pod.json", uid);
    return data_fd >= 0 && faccessat(data_fd, path, F_OK, 0) == 0;
}

int host_remove_pods(int data_fd, int running_fd, int grace_ms, struct err *err)
{
    static const char *const parents[] = {"kubepods/besteffort", "kubepods/burstable", "kubepods"};
    CLEANUP_BUF struct buf uids = {0};
    CLEANUP_BUF struct buf pods = {0};
    struct err why = {0};
    int root_fd, count = 0, rc = list_at(data_fd, "pods", &uids, err);
    if (rc < 0 || (rc = cgroup_root_open(&root_fd, err)) < 0)
        return rc;
    buf_init(&pods, CLEANUP_LIST_MAX_BYTES);
    struct str rest = buf_str(&uids);
    for (const char *uid; (uid = cleanup_next_name(&rest));)
        if (!cstr_eq(uid, "lost+found") && !records_pod(running_fd, uid))
            cleanup_note(&rc, read_cgroup(data_fd, uid, &pods, &why), &why, err);
    if (pods.failed) {
        close(root_fd);
        return err_set(err, E_NOMEM, "out of memory");
    }
    rest = buf_str(&pods);
    for (const char *pod; (pod = cleanup_next_name(&rest));)
        count += faccessat(root_fd, pod, F_OK, 0) == 0;
    for (int waited_ms = 0;
         signal_pods(root_fd, buf_str(&pods), waited_ms ? 0 : SIGTERM) && waited_ms < grace_ms;
         waited_ms += POLL_MS)
        usleep(POLL_MS * 1000);
    cleanup_note(&rc, kill_pods(root_fd, buf_str(&pods), &why), &why, err);
    for (size_t i = 0; i < sizeof parents / sizeof parents[0]; i++)
        host_remove_if_empty(root_fd, parents[i]);
    close(root_fd);
    return rc < 0 ? rc : count;
}
