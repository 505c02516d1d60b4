/*
 * The watcher and the launcher (lib/port/dev_cluster.h). The launcher has three states:
 *
 *   attached   `up` waits. The exit of a child, or of `up`, ends the cluster.
 *   detached   A child that exits is restarted; for a node, that is a reboot.
 *   stopping   After SIGTERM. It exits once the nodes have, or after DEV_STOP_MS.
 *
 * After SIGUSR1 it looks for the files that keep single nodes stopped.
 */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "drivers/dev/dev_int.h"
#include "drivers/runtime/cgroup.h"
#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/process.h"
#include "kernel-glue/abi/subprocess.h"
#include "lib/base/backoff.h"
#include "lib/base/exit_log.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/fd.h"
#include "lib/port/file.h"

enum { PASTA, INWARD, OUTWARD, FIRST_NODE, CHILDREN_MAX = FIRST_NODE + DEV_NODES_MAX };
enum { RESTART_FIRST_MS = 50, RESTART_MAX_MS = 10 * 1000, LOG_TAIL_BYTES = 240 };

struct child {
    char name[16], log_file[24];
    int log_fd;
    pid_t pid;          /* 0: not running; -1: pasta, once it has detached itself */
    int64_t due_ms;     /* of its next start; 0: none */
    int64_t started_ms; /* of its last one */
    bool held;          /* a node that the user has stopped */
    struct backoff backoff;
};

enum { FILES_CHECK_MS = 2000 };

struct launcher {
    int lock_fd;
    const struct dev_plan *plan;
    const struct dev_listeners *listeners;
    int channel; /* -1: detached */
    bool detaching;
    int64_t stop_due_ms; /* 0: not stopping */
    int cgroup_fd, signal_fd;
    struct dev_network network;
    struct child children[CHILDREN_MAX];
    size_t child_count;
    uint64_t files_stamp;
};

static int64_t now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

static void reply(int channel, const struct err *err)
{
    if (err->code)
        log_err("%s", err->text);
    if (channel >= 0)
        send(channel, err, sizeof *err, MSG_NOSIGNAL);
}

/* ---- children ---- */

static int run_inward_relay(const struct launcher *l, struct err *err)
{
    const struct dev_ports *published = &l->plan->published;
    struct dev_forward forwards[DEV_PORTS_MAX + 1];
    for (size_t i = 0; i < l->listeners->count; i++) {
        const struct dev_port port =
            i < published->count ? published->all[i] : (struct dev_port){.cluster = DEV_API_PORT};
        forwards[i] = (struct dev_forward){
            .fd = l->listeners->fds[i], .udp = port.udp, .to = dev_node_address(0, port.cluster)};
    }
    if (process_enter(l->network.router_fd, PROCESS_NEW_NET) < 0)
        return err_set_errno(err, "cannot enter the router's namespace");
    return dev_relay_run(l->plan, forwards, l->listeners->count, err);
}

static int run_child(const struct launcher *l, size_t index, struct err *err)
{
    const struct dev_network *n = &l->network;
    dup2(l->children[index].log_fd, 2);
    process_set_name(l->children[index].name);
    if (caps_ids(0, 0) < 0)
        return err_set_errno(err, "cannot become root of the user namespace");
    if (index == PASTA)
        return dev_pasta_exec(n->router_fd, err);
    if (index == INWARD)
        return run_inward_relay(l, err);
    if (index == OUTWARD)
        return dev_relay_run(l->plan, n->outward, n->outward_count, err);
    return dev_node_exec(l->plan, (unsigned)(index - FIRST_NODE), n->node_fds[index - FIRST_NODE],
                         err);
}

static int start_child(struct launcher *l, size_t index, struct err *err)
{
    struct child *c = &l->children[index];
    CLEANUP_FD int cgroup_fd = -1, pidfd = -1;
    unsigned namespaces = index == PASTA ? PROCESS_NEW_MOUNT : 0;
    pid_t pid;
    if (index >= FIRST_NODE) {
        namespaces = PROCESS_NEW_MOUNT | PROCESS_NEW_PID;
        int rc = cgroup_remove(l->cgroup_fd, c->name);
        if (rc < 0)
            return err_set(err, -rc, "cannot remove the cgroup of %s: %s", c->name, err_text(rc));
        if ((rc = cgroup_make(l->cgroup_fd, c->name, &cgroup_fd, err)) < 0)
            return rc;
    }
    if (process_clone(namespaces, cgroup_fd, &pid, &pidfd) < 0)
        return err_set_errno(err, "cannot start %s", c->name);
    if (pid == 0) {
        if (run_child(l, index, err) < 0)
            log_err("%s: %s", c->name, err->text);
        _exit(1);
    }
    c->pid = pid;
    c->due_ms = 0;
    c->started_ms = now_ms();
    return 0;
}

static void schedule_restart(struct child *c)
{
    c->due_ms = now_ms() + backoff_next(&c->backoff, RESTART_FIRST_MS, RESTART_MAX_MS);
}

static int start_due_children(struct launcher *l, struct err *err)
{
    for (size_t i = 0; i < l->child_count && !l->stop_due_ms; i++) {
        struct child *c = &l->children[i];
        const int rc = c->due_ms && c->due_ms <= now_ms() ? start_child(l, i, err) : 0;
        if (rc < 0 && l->channel >= 0)
            return rc;
        if (rc < 0) {
            log_err("%s", err->text);
            schedule_restart(c);
        }
    }
    return 0;
}

/* With the last whole lines of its log. */
static int explain_exit(const struct launcher *l, const struct child *c, int status,
                        struct err *err)
{
    CLEANUP_FD int fd = -1;
    char path[PATH_MAX], text[LOG_TAIL_BYTES];
    int64_t start = 0;
    ssize_t n = 0;
    if (str_format(path, sizeof path, "%s/%s", l->plan->dir, c->log_file) &&
        file_open(FILE_HERE, path, &fd, NULL) == 0) {
        start = fd_size(fd) - LOG_TAIL_BYTES;
        n = fd_read_at(fd, start > 0 ? start : 0, text, sizeof text);
    }
    struct str tail = str_trim(str_make(text, n > 0 ? (size_t)n : 0)), cut;
    if (start > 0 && str_find_byte(tail, '\n') >= 0)
        str_split(&tail, '\n', &cut);
    return err_set(err, E_IO, "%s %s %d; %s ends with: " STR_FMT, c->name,
                   WIFSIGNALED(status) ? "was killed by signal" : "exited with status",
                   WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status), path,
                   STR_ARG(tail));
}

/* The only orphan in this PID namespace is pasta's detached process. */
static struct child *find_child(struct launcher *l, pid_t pid)
{
    for (size_t i = 0; i < l->child_count; i++)
        if (l->children[i].pid == pid)
            return &l->children[i];
    return &l->children[PASTA];
}

static int reap_children(struct launcher *l, struct err *err)
{
    int status;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
        struct child *c = find_child(l, pid);
        const bool has_detached = c == &l->children[PASTA] && c->pid == pid && status == 0;
        c->pid = has_detached ? -1 : 0;
        if (has_detached || c->held || l->stop_due_ms)
            continue;
        if (l->channel >= 0)
            return explain_exit(l, c, status, err);
        exit_log_wait_status(c->name, status, "");
        if (now_ms() - c->started_ms > RESTART_MAX_MS)
            backoff_reset(&c->backoff);
        schedule_restart(c);
    }
    return 0;
}

static int add_children(struct launcher *l, int dir_fd, struct err *err)
{
    static const char *const names[] = {
        [PASTA] = "pasta", [INWARD] = "inward-relay", [OUTWARD] = "outward-relay"};
    l->child_count = FIRST_NODE + l->plan->nodes;
    for (size_t i = 0; i < l->child_count; i++) {
        struct child *c = &l->children[i];
        c->due_ms = i <= FIRST_NODE ? now_ms() : 0;
        c->log_fd = 2;
        if (i < FIRST_NODE) {
            STR_MUST_COPY(c->name, sizeof c->name, str_of(names[i]));
            STR_MUST_COPY(c->log_file, sizeof c->log_file, STR(DEV_LOG_FILE));
            continue;
        }
        STR_MUST_FORMAT(c->name, sizeof c->name, "node%zu", i - FIRST_NODE + 1);
        STR_MUST_FORMAT(c->log_file, sizeof c->log_file, "%s.log", c->name);
        if (path_open_in(dir_fd, c->log_file, O_WRONLY | O_CREAT | O_TRUNC | O_APPEND, 0600,
                         &c->log_fd) < 0)
            return err_set_errno(err, "cannot create %s/%s", l->plan->dir, c->log_file);
        const int rc = dev_marks_remove(dir_fd, (unsigned)(i - FIRST_NODE), err);
        if (rc < 0)
            return rc;
    }
    return 0;
}

/* The node loses its link first, as in a power cut. Otherwise its namespace, which stays, would
 * still respond and forward. */
static void follow_marks(struct launcher *l, int dir_fd, unsigned index)
{
    struct child *c = &l->children[FIRST_NODE + index];
    const struct dev_marks m = dev_marks_of(index);
    const bool held = dev_node_is_stopped(dir_fd, index);
    struct err err = {0};
    if (held != c->held) {
        log_info("%s %s on request", held ? "stopping" : "starting", c->name);
        if (dev_network_connect(&l->network, index, !held, &err) < 0)
            log_err("%s: %s", c->name, err.text);
        c->held = held;
        c->due_ms = held || c->pid ? 0 : now_ms();
    }
    if (held && c->pid)
        kill(c->pid, SIGKILL);
    else if (file_exists(dir_fd, m.stopping) && file_rename(dir_fd, m.stopping, m.stopped) < 0)
        log_err("cannot rename %s", m.stopping);
}

static void follow_host_files(struct launcher *l)
{
    const uint64_t stamp = dev_files_stamp();
    struct err err = {0};
    if (stamp != l->files_stamp && dev_files_update(l->plan, &err) < 0)
        log_err("%s", err.text);
    l->files_stamp = stamp;
}

/* ---- the launcher ---- */

/* Returns how many nodes run. Signal 0 only counts them. */
static size_t signal_nodes(const struct launcher *l, int signal)
{
    size_t count = 0;
    for (size_t i = FIRST_NODE; i < l->child_count; i++)
        count += l->children[i].pid > 0 && kill(l->children[i].pid, signal) == 0;
    return count;
}

static int take_signal(struct launcher *l, struct err *err)
{
    struct signalfd_siginfo info;
    if (read(l->signal_fd, &info, sizeof info) == sizeof info && info.ssi_signo == SIGTERM &&
        !l->stop_due_ms) {
        l->stop_due_ms = now_ms() + DEV_STOP_MS;
        signal_nodes(l, SIGPWR);
    }
    const int rc = reap_children(l, err);
    CLEANUP_FD const int dir_fd = open(l->plan->dir, O_PATH | O_CLOEXEC);
    for (unsigned i = 0; dir_fd >= 0 && i < l->plan->nodes; i++)
        follow_marks(l, dir_fd, i);
    return rc;
}

static int take_request(struct launcher *l, struct err *err)
{
    char request;
    if (read(l->channel, &request, 1) != 1)
        return err_set(err, E_CLOSED, "keelson dev up has ended before the cluster was ready");
    l->detaching = request == DEV_DETACH;
    for (size_t i = FIRST_NODE + 1; request == DEV_START_WORKERS && i < l->child_count; i++)
        l->children[i].due_ms = now_ms();
    return 0;
}

static int time_to_wait_ms(const struct launcher *l)
{
    int64_t due_ms = l->stop_due_ms;
    for (size_t i = 0; i < l->child_count && !l->stop_due_ms; i++)
        if (l->children[i].due_ms && (!due_ms || l->children[i].due_ms < due_ms))
            due_ms = l->children[i].due_ms;
    const int64_t left_ms = due_ms - now_ms();
    return !due_ms ? FILES_CHECK_MS : left_ms > 0 ? (int)left_ms : 0;
}

/* No command could find the cluster any more. */
static bool directory_is_deleted(const struct launcher *l)
{
    struct stat st;
    return fstat(l->lock_fd, &st) == 0 && st.st_nlink == 0;
}

static int supervise(struct launcher *l, struct err *err)
{
    int rc = 0;
    while (rc == 0 && (!l->stop_due_ms || (now_ms() < l->stop_due_ms && signal_nodes(l, 0)))) {
        struct pollfd fds[] = {{l->signal_fd, POLLIN, 0}, {l->channel, POLLIN, 0}};
        poll(fds, 2, time_to_wait_ms(l));
        if (fds[0].revents)
            rc = take_signal(l, err);
        if (rc == 0 && fds[1].revents)
            rc = take_request(l, err);
        if (rc == 0 && directory_is_deleted(l))
            rc = err_set(err, E_NOT_FOUND, "the cluster's directory was deleted");
        if (rc == 0 && l->channel < 0)
            follow_host_files(l);
        if (rc == 0)
            rc = start_due_children(l, err);
        if (rc == 0 && l->channel >= 0 && l->detaching && l->children[PASTA].pid < 0) {
            reply(l->channel, &(struct err){0});
            close(l->channel);
            l->channel = -1;
        }
    }
    return rc;
}

/* The descriptor stays open. Children inherit no lock of this kind. */
static int take_lock(struct launcher *l, int dir_fd, struct err *err)
{
    if (path_open_in(dir_fd, DEV_LOCK_FILE, O_RDWR | O_CREAT, 0600, &l->lock_fd) < 0 ||
        fcntl(l->lock_fd, F_SETLK, &(struct flock){.l_type = F_WRLCK}) < 0)
        return err_set_errno(err, "cannot lock " DEV_LOCK_FILE);
    return 0;
}

static int launcher_main(const struct dev_launch *launch, int cgroup_fd)
{
    struct launcher l = {.plan = launch->plan,
                         .listeners = launch->listeners,
                         .channel = launch->channel,
                         .cgroup_fd = cgroup_fd,
                         .files_stamp = dev_files_stamp()};
    struct err err = {0};
    sigset_t signals;
    process_set_name("launcher");
    sigemptyset(&signals);
    sigaddset(&signals, SIGCHLD);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGUSR1);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    l.signal_fd = signalfd(-1, &signals, SFD_CLOEXEC);
    int rc =
        l.signal_fd < 0 ? err_set_errno(&err, "signalfd") : take_lock(&l, launch->dir_fd, &err);
    if (rc == 0)
        rc = add_children(&l, launch->dir_fd, &err);
    close(launch->dir_fd); /* which shares the lock of `up` */
    if (rc == 0 && (rc = dev_network_create(l.plan, &l.network, &err)) == 0)
        rc = supervise(&l, &err);
    if (rc < 0)
        reply(l.channel, &err);
    return rc < 0;
}

/* ---- the watcher ---- */

/* The cluster keeps nothing of the command's terminal, pipes or working directory busy. */
static int leave_command(const struct dev_launch *launch, struct err *err)
{
    int kept[DEV_PORTS_MAX + 3] = {launch->dir_fd, launch->channel};
    const size_t count = launch->listeners->count;
    struct rlimit files;
    memcpy(kept + 2, launch->listeners->fds, count * sizeof *kept);
    umask(022);
    if (getrlimit(RLIMIT_NOFILE, &files) == 0)
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
    if (setsid() < 0 || chdir("/") < 0 || process_close_others(3, kept, 2 + count) < 0)
        return err_set_errno(err, "cannot leave the session");
    CLEANUP_FD int null = open("/dev/null", O_RDWR | O_CLOEXEC), log_fd = -1;
    if (path_open_in(launch->dir_fd, DEV_LOG_FILE, O_WRONLY | O_CREAT | O_TRUNC | O_APPEND, 0600,
                     &log_fd) < 0 ||
        dup2(null, 0) < 0 || dup2(null, 1) < 0 || dup2(log_fd, 2) < 0)
        return err_set_errno(err, "cannot create %s/" DEV_LOG_FILE, launch->plan->dir);
    log_init("dev", 2, LOG_INFO);
    return 0;
}

int dev_watcher_main(const void *ctx)
{
    const struct dev_launch *launch = ctx;
    char cgroup[PATH_MAX];
    struct err err = {0};
    int cgroup_fd = -1, leaf_fd = -1, pidfd;
    pid_t pid = -1;
    process_set_name("watcher");
    int rc = leave_command(launch, &err);
    if (rc == 0)
        rc = dev_cgroup_create(launch->plan->name, launch->dir_fd, cgroup, &cgroup_fd, &leaf_fd,
                               &err);
    if (rc == 0 && (rc = dev_users_enter(launch->plan->keep_id, &err)) == 0 &&
        process_clone(PROCESS_NEW_PID, leaf_fd, &pid, &pidfd) < 0)
        rc = err_set_errno(&err, "cannot create a PID namespace");
    if (rc < 0) {
        send(launch->channel, &err, sizeof err, MSG_NOSIGNAL);
        return 1;
    }
    if (pid == 0)
        return launcher_main(launch, cgroup_fd);
    if (process_close_from(3, false) < 0 || subprocess_wait(pid, "the launcher", 0, &err) < 0)
        log_warn("%s", err.text); /* which `down` does too */
    return dev_cgroup_release(cgroup) < 0;
}
