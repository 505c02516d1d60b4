/* See monitor.h. All signals are blocked, and taken with sigtimedwait. */
#include "drivers/shim/monitor.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "drivers/launch/report.h"
#include "drivers/shim/bundle.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"

/* Files of the bundle. */
#define LOG_FILE        "log"
#define PID_FILE        "pid"
#define WAIT_FILE       "wait"
#define CONSOLE_SOCKET  "console"
#define IN_SANDBOX_FILE "in-sandbox" /* exists if the container is not the monitor's child */

#define REQUEST_SIGNAL SIGRTMIN /* its value is the signal to pass on */
#define WORDS(...)     ((const char *const[]){__VA_ARGS__, NULL})

enum { CALL_S = 90, RETRY_MS = 50, WORDS_MAX = 16, NAME_BYTES = 32 };
enum { CODE_SETUP = 128, CODE_KILLED = 128 + SIGKILL };

static const int no_streams[3] = {SUBPROCESS_NULL, SUBPROCESS_NULL, SUBPROCESS_NULL};

struct child {
    pid_t pid;
    bool exited;
    int code;
};

struct monitor {
    const struct plan *sandbox;
    const char *id;
    struct launch *l;
    int streams[3];
    bool in_sandbox;
    struct child main;         /* the container, or the runtime's `wait` or `exec` */
    struct child call;         /* any other call of the runtime */
    char pid_file[NAME_BYTES]; /* of an exec */
};

int monitor_signal(pid_t monitor, int signal)
{
    return sigqueue(monitor, REQUEST_SIGNAL, (union sigval){.sival_int = signal});
}

/* ---- calling the runtime ---- */

/* Orphans too: `delete` waits until the runtime's helper processes are gone. */
static void reap(struct monitor *m)
{
    int status;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
        struct child *c = pid == m->main.pid ? &m->main : pid == m->call.pid ? &m->call : NULL;
        if (c)
            *c = (struct child){.exited = true,
                                .code = WIFSIGNALED(status) ? 128 + WTERMSIG(status)
                                                            : WEXITSTATUS(status)};
    }
}

static int start(struct monitor *m, const char *const *words, const int streams[3],
                 struct child *ret_child, struct err *err)
{
    size_t n = m->sandbox->arg_count;
    const char **argv = mem_calloc(n + WORDS_MAX, sizeof *argv);
    if (!argv)
        return err_set(err, E_NOMEM, "out of memory");
    memcpy(argv, m->sandbox->args, n * sizeof *argv);
    while (*words)
        argv[n++] = *words++;
    const struct subprocess s = {
        .path = argv[0],
        .argv = argv,
        .env = WORDS("PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"),
        .streams = {streams[0], streams[1], streams[2]}};
    *ret_child = (struct child){0};
    const int rc = subprocess_start(&s, &ret_child->pid, err);
    mem_free(argv);
    return rc;
}

static int call(struct monitor *m, const char *const *words, const int streams[3], struct err *err)
{
    const char *program = m->sandbox->args[0];
    sigset_t children;
    sigemptyset(&children);
    sigaddset(&children, SIGCHLD);
    const int rc = start(m, words, streams, &m->call, err);
    if (rc < 0)
        return rc;
    for (reap(m); !m->call.exited; reap(m))
        if (sigtimedwait(&children, NULL, &(struct timespec){.tv_sec = CALL_S}) < 0) {
            kill(m->call.pid, SIGKILL);
            return err_set(err, E_TIMEOUT, "%s did not respond within %d s", program, CALL_S);
        }
    return m->call.code ? err_set(err, E_IO, "%s exited with status %d", program, m->call.code) : 0;
}

/* Replaces the exit status by the last error in the runtime's log. */
static void explain(const struct monitor *m, struct err *err)
{
    struct str rest = bundle_read(m->l->a, LOG_FILE), line;
    struct json *entry;
    while (str_split(&rest, '\n', &line))
        if (json_parse(m->l->a, line, NULL, &entry, NULL) == 0 &&
            str_is(json_path_str(entry, "level"), "error"))
            err_set(err, E_IO, "%s: %s", m->sandbox->args[0], json_path_cstr(entry, "msg"));
}

/* 0: there is none yet. */
static pid_t read_pid(const char *name)
{
    char text[NAME_BYTES];
    int64_t pid;
    CLEANUP_FD const int fd = open(name, O_RDONLY | O_CLOEXEC);
    const ssize_t n = fd < 0 ? 0 : read(fd, text, sizeof text);
    return n > 0 && str_to_i64(str_trim(str_make(text, (size_t)n)), &pid) == 0 && pid > 1 &&
                   pid <= INT32_MAX
               ? (pid_t)pid
               : 0;
}

/* ---- signals ---- */

/* -E_AGAIN: an exec has no process yet. */
static int pass_signal(struct monitor *m, int signal)
{
    char number[NAME_BYTES], process[NAME_BYTES];
    STR_MUST_FORMAT(number, sizeof number, "%d", signal);
    if (!m->pid_file[0])
        return call(m, WORDS("kill", m->id, number), no_streams, NULL);
    const pid_t pid = read_pid(m->pid_file);
    if (!pid)
        return -E_AGAIN;
    if (!m->in_sandbox)
        return kill(-pid, signal) < 0 && kill(pid, signal) < 0 ? -E_NOT_FOUND : 0;
    STR_MUST_FORMAT(process, sizeof process, "%d", pid);
    return call(m, WORDS("kill", "--pid", process, m->id, number), no_streams, NULL);
}

/* Returns when m->main has exited, or the runtime has failed to kill the process. */
static void supervise(struct monitor *m)
{
    const struct timespec retry = {.tv_nsec = RETRY_MS * 1000000L};
    siginfo_t info;
    sigset_t set;
    int wanted = 0;
    sigemptyset(&set);
    sigaddset(&set, SIGCHLD);
    sigaddset(&set, SIGHUP); /* an exec's terminal was closed */
    sigaddset(&set, REQUEST_SIGNAL);
    for (reap(m); !m->main.exited; reap(m)) {
        const int got = sigtimedwait(&set, &info, wanted ? &retry : NULL);
        if (wanted != SIGKILL && (got == REQUEST_SIGNAL || got == SIGHUP))
            wanted = got == SIGHUP ? SIGHUP : info.si_value.sival_int;
        const int rc = wanted ? pass_signal(m, wanted) : 0;
        if (rc == -E_AGAIN)
            continue;
        if (rc < 0 && wanted == SIGKILL)
            return;
        wanted = 0;
    }
}

/* The shim takes the closed report for a successful start. */
static void report_started(struct monitor *m)
{
    if (process_close_from(3, false) < 0)
        launch_report_fail(m->l->report, CODE_SETUP, &(struct err){E_IO, "close descriptors"});
}

/* ---- a container ---- */

static int listen_for_terminal(int *ret_fd, struct err *err)
{
    const struct sockaddr_un at = {.sun_family = AF_UNIX, .sun_path = CONSOLE_SOCKET};
    *ret_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (*ret_fd < 0 || bind(*ret_fd, (const struct sockaddr *)&at, sizeof at) < 0 ||
        listen(*ret_fd, 1) < 0)
        return err_set_errno(err, "console socket");
    return 0;
}

static int pass_terminal(const struct monitor *m, int listener, struct err *err)
{
    struct launch_report r = {.fd = -1};
    CLEANUP_FD const int sock = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    if (sock >= 0)
        launch_report_receive(sock, &r);
    if (r.fd < 0 || launch_report_send(m->l->report, REPORT_TERMINAL, r.fd) < 0)
        return err_set(err, E_IO, "%s provided no terminal", m->sandbox->args[0]);
    return 0;
}

/* A cgroup that has processes cannot pass controllers on to those that the runtime makes. */
static int leave_cgroup_root(struct err *err)
{
    CLEANUP_FD const int fd =
        mkdir("/sys/fs/cgroup/" PLAN_MONITOR_CGROUP, 0755) < 0
            ? -1
            : open("/sys/fs/cgroup/" PLAN_MONITOR_CGROUP "/cgroup.procs", O_WRONLY | O_CLOEXEC);
    return fd < 0 || write(fd, "0", 1) < 0 ? err_set_errno(err, "the monitor's cgroup") : 0;
}

static int find_container(struct monitor *m, struct err *err)
{
    siginfo_t info;
    m->main.pid = read_pid(PID_FILE);
    if (!m->main.pid)
        return err_set(err, E_IO, "%s wrote no PID file: is it an OCI runtime?",
                       m->sandbox->args[0]);
    m->in_sandbox = waitid(P_PID, (id_t)m->main.pid, &info, WEXITED | WNOHANG | WNOWAIT) < 0;
    if (m->in_sandbox && mknod(IN_SANDBOX_FILE, S_IFREG | 0600, 0) < 0)
        return err_set_errno(err, "create " IN_SANDBOX_FILE);
    return 0;
}

static int start_waiting(struct monitor *m, struct err *err)
{
    CLEANUP_FD const int fd = open(WAIT_FILE, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    const int streams[3] = {SUBPROCESS_NULL, fd, m->streams[2]};
    return fd < 0 ? err_set_errno(err, "create " WAIT_FILE)
                  : start(m, WORDS("wait", m->id), streams, &m->main, err);
}

/* Runtimes differ in whether `create` or `start` takes the container's streams. */
static int start_container(struct monitor *m, struct err *err)
{
    const bool tty = m->l->plan->flags & PLAN_TERMINAL;
    CLEANUP_FD int listener = -1;
    int rc = tty ? listen_for_terminal(&listener, err) : 0;
    if (rc == 0)
        rc = call(m,
                  WORDS("--log", LOG_FILE, "--log-format", "json", "create", "--bundle",
                        m->sandbox->root_path, "--pid-file", PID_FILE,
                        tty ? "--console-socket=" CONSOLE_SOCKET : m->id, tty ? m->id : NULL),
                  m->streams, err);
    if (rc == 0 && tty)
        rc = pass_terminal(m, listener, err);
    if (rc == 0)
        rc = find_container(m, err);
    if (rc == 0)
        rc = call(m, WORDS("--log", LOG_FILE, "--log-format", "json", "start", m->id), m->streams,
                  err);
    return rc == 0 && m->in_sandbox ? start_waiting(m, err) : rc;
}

static int container_code(const struct monitor *m)
{
    struct json *result;
    if (!m->main.exited)
        return CODE_KILLED;
    if (!m->in_sandbox)
        return m->main.code;
    if (json_parse(m->l->a, bundle_read(m->l->a, WAIT_FILE), NULL, &result, NULL) < 0)
        return CODE_KILLED;
    return (int)json_path_i64(result, "exitStatus", CODE_KILLED);
}

static int close_unused(const struct monitor *m, struct err *err)
{
    const int kept[] = {m->l->report, m->streams[0], m->streams[1], m->streams[2]};
    return process_close_others(3, kept, sizeof kept / sizeof kept[0]) < 0
               ? err_set_errno(err, "close descriptors")
               : 0;
}

static int run_container(struct monitor *m, const struct monitor_pod *pod, struct err *err)
{
    int rc = process_unshare(PROCESS_NEW_CGROUP) < 0 ? err_set_errno(err, "cgroup namespace")
                                                     : bundle_make(pod, m->l, err);
    if (rc < 0 || (rc = leave_cgroup_root(err)) < 0 || (rc = close_unused(m, err)) < 0)
        return rc;
    if ((rc = start_container(m, err)) == 0) {
        report_started(m);
        supervise(m);
        rc = container_code(m);
    } else {
        explain(m, err);
    }
    /* What this leaves ends with the container's cgroup, or with the pod. */
    (void)!call(m, WORDS("delete", "--force", m->id), no_streams, NULL);
    return rc;
}

/* ---- an exec ---- */

static int run_exec(struct monitor *m, struct err *err)
{
    char process_file[NAME_BYTES];
    STR_MUST_FORMAT(process_file, sizeof process_file, "exec-%d.json", getpid());
    STR_MUST_FORMAT(m->pid_file, sizeof m->pid_file, "exec-%d.pid", getpid());
    if (process_enter(m->l->join_pidfd, PROCESS_NEW_MOUNT | PROCESS_NEW_CGROUP) < 0 ||
        chdir(m->sandbox->root_path) < 0)
        return err_set_errno(err, "join the container");
    m->in_sandbox = access(IN_SANDBOX_FILE, F_OK) == 0;
    int rc = close_unused(m, err);
    if (rc == 0 && m->l->plan->flags & PLAN_TERMINAL) {
        rc = launch_terminal(m->l, 0, err);
        memcpy(m->streams, (int[]){0, 1, 2}, sizeof m->streams);
    }
    if (rc == 0)
        rc = bundle_write_process(m->l, process_file, err);
    if (rc == 0)
        rc = start(m,
                   WORDS("exec", "--process", process_file,
                         m->in_sandbox ? "--internal-pid-file" : "--pid-file", m->pid_file, m->id),
                   m->streams, &m->main, err);
    if (rc == 0) {
        report_started(m);
        supervise(m);
        rc = m->main.exited ? m->main.code : CODE_KILLED;
    }
    if (m->main.pid) /* it has not been reaped */
        kill(m->main.pid, SIGKILL);
    unlink(process_file);
    unlink(m->pid_file);
    return rc;
}

void monitor_main(const struct monitor_pod *pod, const char *id, struct launch *l)
{
    struct monitor m = {
        .sandbox = &pod->sandbox, .id = id, .l = l, .streams = {l->in, l->out, l->error}};
    struct err err = {0};
    sigset_t all;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    setsid();
    process_set_name("keelson-monitor");
    for (int i = 0; i < 3; i++) /* programs of any user open /dev/stdout by its name */
        if (m.streams[i] >= 0)
            fchmod(m.streams[i], 0666);
    int rc = process_become_reaper() < 0 ? err_set_errno(&err, "become a subreaper")
                                         : launch_privileged_settings(l->plan, &err);
    if (rc == 0)
        rc = launch_process_settings(l->plan, &err);
    if (rc == 0)
        rc = l->plan->flags & PLAN_EXEC ? run_exec(&m, &err) : run_container(&m, pod, &err);
    if (rc < 0)
        launch_report_fail(l->report, CODE_SETUP, &err);
    _exit(rc);
}
