/* The loop: the runtime's requests, the children's ends, their output. See shim.h. */
#include "drivers/shim/shim.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "drivers/launch/launch.h"
#include "drivers/launch/launcher.h"
#include "drivers/launch/report.h"
#include "drivers/shim/bundle.h"
#include "drivers/shim/probe.h"
#include "kernel-glue/abi/caps.h"
#include "kernel-glue/abi/process.h"

enum { POLL_FIRST = 8 };

/* ---- answers ---- */

/* Sessions end with the runtime. But the kubelet may know an exit code already and still be reading: it would not
 * notice output that is discarded here. */
static void lost_connection(struct shim *s)
{
    struct proc *p;
    close(s->conn);
    s->conn = -1;
    LIST_EACH(p, &s->procs, link) {
        p->request = 0; /* the next connection numbers its requests anew */
        if (p->is_exec && p->state != PROC_EXITED)
            proc_release(p);
        for (int i = 0; p->is_exec && !p->released && i < 2; i++)
            shim_close(&p->out[i]);
    }
}

/* Waits for a runtime that is behind: it would take a closed connection for the end of the pod. */
static void send_out(struct shim *s, const int *fds, unsigned fd_count)
{
    int rc;
    if (s->conn < 0)
        return;
    while ((rc = shim_msg_send(s->conn, &s->out, fds, fd_count)) == -E_AGAIN)
        poll(&(struct pollfd){s->conn, POLLOUT, 0}, 1, -1);
    if (rc < 0)
        lost_connection(s); /* it reconnects and asks for the state */
}

static void begin_reply(struct shim *s, uint32_t id, int rc, const char *text)
{
    shim_msg_begin(&s->out, SHIM_REPLY, id);
    field_put_u64(&s->out, SHIM_F_RC, (uint64_t)(rc < 0 ? -rc : rc));
    field_put_cstr(&s->out, SHIM_F_TEXT, text);
}

static void reply_rc(struct shim *s, uint32_t id, int rc, const struct err *err)
{
    begin_reply(s, id, rc, rc < 0 ? err->code ? err->text : err_text(rc) : "");
    send_out(s, NULL, 0);
}

void shim_reply_streams(struct shim *s, uint32_t id, const int fds[3], unsigned flags)
{
    int sent[3];
    unsigned n = 0;
    for (int i = 0; i < 3; i++)
        if (fds[i] >= 0) {
            sent[n++] = fds[i];
            flags |= 1u << i;
        }
    begin_reply(s, id, 0, "");
    field_put_u64(&s->out, SHIM_F_STREAMS, flags);
    field_put_u64(&s->out, SHIM_F_TRACKS_SESSIONS, 1);
    send_out(s, sent, n);
}

void shim_report_detached(struct shim *s, uint64_t session, bool complete)
{
    shim_msg_begin(&s->out, SHIM_EXEC_EXITED, 0);
    field_put_u64(&s->out, SHIM_F_SESSION, session);
    field_put_u64(&s->out, SHIM_F_CODE, !complete);
    send_out(s, NULL, 0);
}

static void put_exit(struct shim *s, const struct proc *p)
{
    field_put_u64(&s->out, SHIM_F_CODE, (uint64_t)p->code);
    field_put_u64(&s->out, SHIM_F_SIGNAL, (uint64_t)p->signal);
    field_put_u64(&s->out, SHIM_F_STARTED, (uint64_t)p->started_ns);
    field_put_u64(&s->out, SHIM_F_FINISHED, (uint64_t)p->finished_ns);
}

static void tell_exit(struct shim *s, const struct proc *p)
{
    shim_msg_begin(&s->out, p->is_exec ? SHIM_EXEC_EXITED : SHIM_EXITED, 0);
    if (p->is_exec)
        field_put_u64(&s->out, SHIM_F_SESSION, p->session);
    else
        field_put_cstr(&s->out, SHIM_F_ID, p->id);
    put_exit(s, p);
    send_out(s, NULL, 0);
}

/* A shutdown sends SIGTERM to every process. It may have arrived since the signals were read. */
static bool is_shutting_down(const struct shim *s)
{
    sigset_t pending;
    return s->terminating || (sigpending(&pending) == 0 && sigismember(&pending, SIGTERM) == 1);
}

/* "code signal started finished interrupted", whole or not at all. */
static void write_exit(const struct shim *s, const struct proc *p)
{
    char text[128];
    int n = snprintf(text, sizeof text, "%d %d %lld %lld %d\n", p->code, p->signal, (long long)p->started_ns,
                     (long long)p->finished_ns, p->signalled || is_shutting_down(s));
    int fd = openat(p->dir_fd, "exit.new", O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return;
    bool whole = write(fd, text, (size_t)n) == n;
    close(fd);
    if (whole)
        renameat(p->dir_fd, "exit.new", p->dir_fd, "exit");
}

/* ---- children ---- */

static void report_exit(struct shim *s, struct proc *p)
{
    if (cstr_eq(p->id, s->external.id)) /* the pod ends with its sandbox */
        _exit(1);
    if (!p->is_exec) {
        proc_drain(s, p);
        write_exit(s, p);
    }
    p->state = PROC_EXITED;
    tell_exit(s, p);
}

static void ended(struct shim *s, struct proc *p)
{
    if (process_reap(p->pidfd, &p->code, &p->signal) != PROCESS_EXITED)
        return;
    p->finished_ns = shim_now_ns();
    if (p->state != PROC_STARTING) /* else the report tells why; it is closed by now */
        report_exit(s, p);
}

/* Reaps one child at a time: ours by their records, orphans of the pod without a word. */
static void reap_children(struct shim *s)
{
    siginfo_t info;
    for (;;) {
        struct proc *p, *found = NULL;
        info.si_pid = 0;
        if (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) < 0 || info.si_pid == 0)
            return;
        LIST_EACH(p, &s->procs, link)
            if (p->pid == info.si_pid && p->state != PROC_EXITED && !p->finished_ns)
                found = p;
        if (found)
            ended(s, found);
        else
            waitpid(info.si_pid, NULL, WNOHANG);
    }
}

static void started(struct shim *s, struct proc *p)
{
    p->state = PROC_RUNNING;
    if (!p->finished_ns) /* otherwise it would start after its end */
        p->started_ns = shim_now_ns();
    if (p->is_exec) {
        const bool tty = p->terminal >= 0;
        shim_reply_streams(s, p->request, (int[]){tty ? p->terminal : p->in, p->out[0], p->out[1]},
                           tty ? SHIM_ONE_TERMINAL : 0);
        shim_close(&p->terminal);
        shim_close(&p->in);
    } else {
        begin_reply(s, p->request, 0, p->user ? p->user : "");
        field_put_u64(&s->out, SHIM_F_STARTED, (uint64_t)p->started_ns);
        send_out(s, NULL, 0);
    }
    if (p->finished_ns) /* reaped before its report was read */
        report_exit(s, p);
}

/* This report is longer than the others. False: another one is next. */
static bool receive_user(struct shim *s, struct proc *p)
{
    if (recv(p->report, s->io, 1, MSG_PEEK) != 1 || s->io[0] != REPORT_USER)
        return false;
    ssize_t n = recv(p->report, s->io, REPORT_USER_BYTES, 0);
    if (n > 0 && !p->user) {
        s->io[n] = 0;
        p->user = mem_strdup(s->io + 1);
    }
    return true;
}

/* What the child says between clone and exec. */
static void report_ready(struct shim *s, struct proc *p)
{
    struct launch_report r;
    if (receive_user(s, p))
        return;
    launch_report_receive(p->report, &r);
    if (r.kind == REPORT_TERMINAL && r.fd >= 0 && p->terminal < 0) {
        p->terminal = r.fd;
        if (!p->is_exec)
            fcntl(p->terminal, F_SETFL, O_RDWR | O_NONBLOCK);
        return;
    }
    close(p->report);
    p->report = -1;
    if (r.err.code) {
        p->failed = true;
        reply_rc(s, p->request, -r.err.code, &r.err);
        if (!p->finished_ns) {
            kill(p->pid, SIGKILL);
            waitpid(p->pid, NULL, 0);
        }
        proc_free(p);
        return;
    }
    started(s, p);
}

/* ---- requests ---- */

static int set_up(struct shim_msg *m, struct err *err)
{
    size_t at = 0;
    uint8_t tag;
    struct str bytes;
    int rc = 0;
    while (rc == 0 && field_next(m->fields, &at, &tag, &bytes) > 0) {
        if (tag == SHIM_F_HOSTNAME && sethostname(bytes.p, bytes.n) < 0)
            rc = err_set_errno(err, "hostname " STR_FMT, STR_ARG(bytes));
        else if (tag == SHIM_F_SYSCTL)
            rc = launch_sysctl(bytes, err);
    }
    return rc;
}

/* Some settings name groups, and some are open only to the root of their namespace. */
static int set_up_as_own_root(void *m, int *ret_fd, struct err *err)
{
    int users;
    (void)ret_fd;
    if (process_namespace_owner(0, "ipc", &users) < 0 || process_enter(users, PROCESS_NEW_USER) < 0 || caps_ids(0, 0) < 0)
        return err_set_errno(err, "enter the pod's user namespace");
    return set_up(m, err);
}

static int hello(struct shim_msg *m, struct err *err)
{
    int none;
    return field_get_u64(m->fields, SHIM_F_OWN_USERS, 0) ? launch_apart(set_up_as_own_root, m, &none, err) : set_up(m, err);
}

static void tell_state(struct shim *s, uint32_t id)
{
    struct proc *p;
    LIST_EACH(p, &s->procs, link) {
        if (p->is_exec || p->state == PROC_STARTING)
            continue;
        shim_msg_begin(&s->out, SHIM_STATE_ONE, id);
        field_put_cstr(&s->out, SHIM_F_ID, p->id);
        field_put_u64(&s->out, SHIM_F_RUNNING, p->state == PROC_RUNNING);
        put_exit(s, p);
        send_out(s, NULL, 0);
    }
    reply_rc(s, id, 0, NULL);
}

static int kill_one(struct shim *s, struct shim_msg *m, struct err *err)
{
    struct str id;
    struct proc *p = field_get(m->fields, SHIM_F_ID, &id)
                         ? proc_find(s, id)
                         : proc_find_session(s, field_get_u64(m->fields, SHIM_F_SESSION, 0));
    if (!p || p->state != PROC_RUNNING)
        return err_set(err, E_NOT_FOUND, "not running");
    p->signalled = true;
    const int number = (int)field_get_u64(m->fields, SHIM_F_SIGNAL, SIGKILL);
    int rc = p->monitored ? monitor_signal(p->pid, number) : process_signal(p->pidfd, number);
    return rc < 0 ? err_set_errno(err, "signal") : 0;
}

static void handle(struct shim *s, struct shim_msg *m)
{
    struct err err = {0};
    struct str id = {0};
    struct proc *p = field_get(m->fields, SHIM_F_ID, &id) ? proc_find(s, id) : NULL;
    int rc = 0;
    switch (m->type) {
    case SHIM_STATE: tell_state(s, m->id); return;
    case SHIM_ATTACH:
        rc = p && p->state == PROC_RUNNING ? proc_attach(s, p, m) : err_set(&err, E_NOT_FOUND, "container is not running");
        if (rc == 0)
            return;
        break;
    case SHIM_RELEASE:
        if ((p = proc_find_session(s, field_get_u64(m->fields, SHIM_F_SESSION, 0))))
            proc_release(p);
        break;
    case SHIM_START: rc = proc_start(s, m, &err); break;
    case SHIM_EXEC: rc = proc_exec(s, m, &err); break;
    case SHIM_HELLO: rc = hello(m, &err); break;
    case SHIM_KILL: rc = kill_one(s, m, &err); break;
    case SHIM_ROTATE: rc = p ? log_rotate(&p->log) : -E_NOT_FOUND; break;
    case SHIM_FORGET:
        if (p)
            p->forgotten = true;
        break;
    default: rc = err_set(&err, E_SYNTAX, "unknown request %u", m->type);
    }
    if (rc == 0 && (m->type == SHIM_START || m->type == SHIM_EXEC))
        return; /* answered by the report */
    reply_rc(s, m->id, rc, &err);
}

static void conn_ready(struct shim *s)
{
    struct shim_msg m;
    int rc = shim_msg_recv(s->conn, s->io, &m);
    if (rc == -E_AGAIN)
        return;
    if (rc < 0) {
        lost_connection(s);
        return;
    }
    handle(s, &m);
    shim_msg_close_fds(&m);
}

static void accept_one(struct shim *s)
{
    struct ucred peer;
    socklen_t n = sizeof peer;
    int fd = accept4(s->listen_fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (fd < 0)
        return;
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &n) < 0 || peer.uid != 0) {
        close(fd);
        return;
    }
    if (s->conn >= 0)
        lost_connection(s);
    s->conn = fd;
}

/* ---- the loop ---- */

unsigned shim_watch(struct shim *s, int fd, short events)
{
    if (fd < 0)
        return 0;
    if (s->polled_count == s->polled_capacity) {
        struct pollfd *grown = mem_realloc(s->polled, 2 * s->polled_capacity * sizeof *grown);
        if (!grown) /* it waits until another process ends */
            return 0;
        s->polled = grown;
        s->polled_capacity *= 2;
    }
    s->polled[s->polled_count++] = (struct pollfd){fd, events, 0};
    return s->polled_count;
}

short shim_events(const struct shim *s, unsigned slot)
{
    return slot ? s->polled[slot - 1].revents : 0;
}

static void turn(struct shim *s)
{
    struct proc *p, *tmp;
    s->polled_count = 0;
    const unsigned signals = shim_watch(s, s->signals, POLLIN), listener = shim_watch(s, s->listen_fd, POLLIN),
                   conn = shim_watch(s, s->conn, POLLIN);
    LIST_EACH(p, &s->procs, link)
        proc_watch(s, p);
    if (poll(s->polled, s->polled_count, -1) < 0)
        return;
    LIST_EACH_SAFE(p, tmp, &s->procs, link) {
        proc_pump(s, p);
        if (shim_events(s, p->report_slot))
            report_ready(s, p);
    }
    if (shim_events(s, signals)) {
        struct signalfd_siginfo info;
        while (read(s->signals, &info, sizeof info) > 0)
            s->terminating |= info.ssi_signo == SIGTERM;
        reap_children(s);
    }
    if (shim_events(s, conn))
        conn_ready(s);
    if (shim_events(s, listener))
        accept_one(s);
    LIST_EACH_SAFE(p, tmp, &s->procs, link) {
        attachments_flush(s, p);
        if (p->state == PROC_EXITED && (p->is_exec ? p->out[0] < 0 && p->out[1] < 0 : p->forgotten))
            proc_free(p);
    }
}

/* The sandbox of an external runtime does not count: it only ends with the shim. */
static bool has_live_container(struct shim *s)
{
    struct proc *p;
    LIST_EACH(p, &s->procs, link)
        if (!p->is_exec && p->state != PROC_EXITED && !cstr_eq(p->id, s->external.id))
            return true;
    return false;
}

int main(int argc, char **argv)
{
    if (argc == 2 && cstr_eq(argv[0], LAUNCHER_NAME))
        launcher_main(atoi(argv[1]));
    if (argc == 5 && cstr_eq(argv[0], "/" PROBE_PROGRAM))
        return probe_main(argv[1], argv[2], argv[3], argv[4]);
    if (argc == 1 && cstr_eq(argv[0], BUNDLE_PAUSE_PROGRAM))
        for (signal(SIGCHLD, SIG_IGN);;)
            pause();
    if (fcntl(SHIM_FD_LISTEN, F_SETFD, FD_CLOEXEC) < 0) /* not started by the runtime */
        return 1;
    struct shim s = {.listen_fd = SHIM_FD_LISTEN, .conn = -1, .polled_capacity = POLL_FIRST};
    sigset_t set;
    list_init(&s.procs);
    buf_init(&s.out, SHIM_MSG_BYTES);
    buf_init(&s.scratch, 16 * SHIM_MSG_BYTES);
    s.polled = mem_calloc(POLL_FIRST, sizeof *s.polled);
    s.io = mem_alloc(SHIM_MSG_BYTES);
    process_set_name("keelson-shim");
    signal(SIGPIPE, SIG_IGN);
    sigemptyset(&set);
    sigaddset(&set, SIGCHLD);
    sigaddset(&set, SIGTERM);
    s.signals = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    sigprocmask(SIG_BLOCK, &set, NULL);
    if (!s.polled || !s.io || s.signals < 0 || process_become_reaper() < 0 ||
        process_namespace_open(0, "pid", &s.own_pid_ns) < 0 ||
        process_close_from(SHIM_FD_FIRST_FREE, true) < 0)
        return 1;
    while (!s.terminating || has_live_container(&s))
        turn(&s);
    return 0;
}
