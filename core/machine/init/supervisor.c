/* See supervisor.h. */
#include "machine/init/supervisor.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/assert.h"
#include "lib/base/exit_log.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "drivers/net/socket/socket.h"
#include "machine/init/supervisor_int.h"
#include "kernel-glue/abi/own_users.h"
#include "kernel-glue/boot/early.h"
#include "kernel-glue/boot/landlock.h"
#include "kernel-glue/boot/machine.h"
#include "kernel-glue/boot/spawn.h"
#include "lib/ipc/role_rights.h"
#include "lib/port/file.h"
#include "lib/port/ingress_identity.h"
#include "lib/port/shutdown.h"
#include "lib/port/sockets.h"
#include "lib/port/udp_relay.h"

enum { BACKOFF_FIRST_MS = 50, BACKOFF_MOST_MS = 10000, LIVED_LONG_MS = 10000, STOP_LIMIT_MS = 5000 };

enum event {
    EVENT_NEEDS_MET,
    EVENT_UNWANTED, /* this machine has no use for it */
    EVENT_DEMANDED,
    EVENT_READY,    /* it says so */
    EVENT_EXIT,     /* its process is reaped */
    EVENT_TIMER,
    EVENT_STOP, /* its stage has come */
    EVENT_OUTDATED, /* its configuration has changed */
    EVENT__COUNT
};

static void happen(struct supervised *r, enum event event);

const char *role_state_text(enum role_state state)
{
    static const char *const text[] = {
        [ROLE_ABSENT] = "absent",     [ROLE_HELD] = "waiting",      [ROLE_STARTING] = "starting",
        [ROLE_RUNNING] = "running",   [ROLE_WAITING] = "restarting", [ROLE_STOPPING] = "stopping",
        [ROLE_STOPPED] = "stopped",
    };
    return text[state];
}

static void changed(struct supervisor *s)
{
    supervisor_report_changed(s);
    supervisor_configuration_node_changed(s);
    if (s->o.changed)
        s->o.changed(s->o.ctx);
}

/* ---- what roles are told ---- */

void supervisor_send(struct supervisor *s, enum role_id id, const struct imsg_out *m)
{
    struct supervised *r = &s->roles[id];
    if (r->control_fd < 0)
        return;
    int rc = imsg_send(r->control_fd, m);
    if (rc < 0 && rc != -E_CLOSED) {
        log_err("%s does not take its messages (%s): killed", role_get(id)->name, err_text(rc));
        spawn_signal(r->pid, SIGKILL);
    }
}

static void send_fd(struct supervisor *s, enum role_id id, enum start_msg_type type, uint8_t tag, uint64_t value, int fd)
{
    struct imsg_out m;
    imsg_begin(&m, s->out, sizeof s->out, type, 0);
    imsg_put_u64(&m, tag, value);
    imsg_put_fd(&m, fd);
    supervisor_send(s, id, &m);
}

/* Anew each time: what a role has left in the middle of a command goes with its descriptor. */
static int open_tpm(const struct supervisor *s)
{
    const char *path = s->o.tpm ? s->o.tpm : "/dev/tpmrm0";
    int fd = machine_tpm_open(path);
    if (fd < 0 && (s->o.tpm || errno != ENOENT))
        log_warn("TPM %s: %s", path, strerror(errno));
    return fd;
}

static void send_sockets(struct supervisor *s, struct supervised *r)
{
    const struct role *role = role_get(r->id);
    for (int i = 0; i < ROLE_SOCKET__COUNT; i++) {
        if (!(role->sockets >> i & 1))
            continue;
        int fd = i == ROLE_SOCKET_DIR ? r->dir_fd : i == ROLE_SOCKET_TPM ? open_tpm(s) : s->sockets[i];
        if (fd >= 0)
            send_fd(s, r->id, MSG_SOCKET, TAG_SOCKET, (uint64_t)i, fd);
        if (fd >= 0 && i == ROLE_SOCKET_TPM)
            close(fd);
    }
}

/* A fresh pair for every peer that has a process; a peer that starts later makes the next one. */
static void send_links(struct supervisor *s, struct supervised *r)
{
    for (int peer = 1; peer < ROLE__COUNT; peer++) {
        int pair[2];
        if (!role_linked(r->id, (enum role_id)peer) || s->roles[peer].control_fd < 0)
            continue;
        if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair) < 0) {
            log_err("link of %s and %s: %s", role_get(r->id)->name, role_get((enum role_id)peer)->name,
                    strerror(errno));
            spawn_signal(r->pid, SIGKILL); /* a role without its link is of no use: try again */
            return;
        }
        send_fd(s, r->id, MSG_LINK, TAG_PEER, (uint64_t)peer, pair[0]);
        send_fd(s, (enum role_id)peer, MSG_LINK, TAG_PEER, r->id, pair[1]);
        close(pair[0]);
        close(pair[1]);
    }
}

static void send_start(struct supervisor *s, struct supervised *r)
{
    struct imsg_out m;
    s->start.restarts = r->starts++;
    imsg_begin(&m, s->out, sizeof s->out, MSG_START, 0);
    start_msg_put(&m, &s->start);
    supervisor_send(s, r->id, &m);
}

void supervisor_set_net(struct supervisor *s, const struct machine_net *net)
{
    struct imsg_out m;
    if (machine_net_equal(&s->start.net, net))
        return;
    s->start.net = *net;
    imsg_begin(&m, s->out, sizeof s->out, MSG_ADDRS, 0);
    machine_net_put(&m, net);
    for (int i = 1; i < ROLE__COUNT; i++)
        supervisor_send(s, (enum role_id)i, &m);
}

/* ---- what roles say ---- */

static void set_status(struct supervised *r, const struct imsg_in *m)
{
    struct str text;
    if (!imsg_get(m, TAG_TEXT, &text))
        return;
    str_shorten(r->status, sizeof r->status, text);
    r->status_is_own = true;
    for (char *p = r->status; *p; p++)
        if ((unsigned char)*p < ' ' || (unsigned char)*p == 127)
            *p = ' ';
    changed(r->owner);
}

void supervisor_release(struct supervisor *s, enum role_id id)
{
    struct imsg_out stop;
    s->roles[id].demanded = false;
    s->roles[id].released = s->roles[id].pid != 0;
    imsg_begin(&stop, s->out, sizeof s->out, MSG_STOP, 0);
    supervisor_send(s, id, &stop);
}

static void demand(struct supervised *asker, const struct imsg_in *m)
{
    struct supervisor *s = asker->owner;
    uint64_t id, wanted;
    if (!imsg_get_u64(m, TAG_PEER, &id) || !imsg_get_u64(m, TAG_VALUE, &wanted) || !id || id >= ROLE__COUNT ||
        role_get((enum role_id)id)->asked_by != asker->id)
        return;
    if (wanted)
        supervisor_activate(s, (enum role_id)id);
    else
        supervisor_release(s, (enum role_id)id);
}

static void listen_for(struct supervised *r, const struct imsg_in *m)
{
    const unsigned mark = r->id == ROLE_INGRESS ? INGRESS_LISTENER_MARK : 0;
    struct imsg_out answer;
    struct net_addr at;
    struct str bytes;
    int fd = -1;
    const bool udp = imsg_get(m, TAG_FLAGS, &bytes);
    if (!role_get(r->id)->listens || !imsg_get(m, TAG_LISTEN, &bytes) || !start_msg_get_addr(bytes, &at))
        return;
    imsg_begin(&answer, r->owner->out, sizeof r->owner->out, MSG_LISTEN, 0);
    start_msg_put_addr(&answer, TAG_LISTEN, &at);
    if (udp)
        imsg_put_cstr(&answer, TAG_FLAGS, "udp");
    if ((udp ? udp_relay_listen(&at, mark, &fd) : sockets_listen_marked(&at, LIMIT_CONNECTIONS, mark, &fd)) < 0)
        imsg_put_cstr(&answer, TAG_TEXT, strerror(errno));
    else
        imsg_put_fd(&answer, fd);
    supervisor_send(r->owner, r->id, &answer);
    if (fd >= 0)
        close(fd);
}

/* A Linux host has no screen. Its log leaves the node only without the code (logs/redact.h). */
static void show_rescue_page(struct supervisor *s, const struct imsg_in *m)
{
    struct str code, fingerprint;
    if (!imsg_get(m, TAG_VALUE, &code) || !imsg_get(m, TAG_FLAGS, &fingerprint) ||
        (str_is(code, s->rescue_code) && str_is(fingerprint, s->rescue_fingerprint)))
        return;
    str_shorten(s->rescue_code, sizeof s->rescue_code, code);
    str_shorten(s->rescue_fingerprint, sizeof s->rescue_fingerprint, fingerprint);
    if (!s->start.appliance)
        log_info("rescue page: login-code=%s fingerprint %s", s->rescue_code, s->rescue_fingerprint);
    changed(s);
}

static void rescue_message(struct supervised *r, struct imsg_in *m)
{
    struct supervisor *s = r->owner;
    struct str text;
    if (r->id != ROLE_RESCUE)
        return;
    if (m->fd_count)
        supervisor_give_socket(s, ROLE_SOCKET_RESCUE_MEMORY, imsg_take_fd(m));
    show_rescue_page(s, m);
    if (!imsg_get(m, TAG_TEXT, &text) || str_is(text, s->rescue_notice))
        return;
    str_shorten(s->rescue_notice, sizeof s->rescue_notice, text);
    log_info("rescue port: %s", s->rescue_notice);
    changed(s);
}

static void stop_now(void *ctx)
{
    supervisor_stop(ctx);
}

static void announce_shutdown(struct supervisor *s)
{
    struct imsg_out m;
    imsg_begin(&m, s->out, sizeof s->out, MSG_SHUTDOWN, 0);
    imsg_put_u64(&m, TAG_VALUE, s->shutdown_ms != 0);
    supervisor_send(s, ROLE_NODE, &m);
}

void supervisor_shut_down(struct supervisor *s)
{
    if (s->stopping || loop_timer_armed(&s->shutdown) || (!s->shutdown_ms && s->roles[ROLE_NODE].state != ROLE_RUNNING)) {
        supervisor_stop(s);
        return;
    }
    loop_timer_set(s->o.loop, &s->shutdown, s->shutdown_ms < INT32_MAX ? (int64_t)shutdown_limit_ms(s->shutdown_ms) : INT32_MAX);
    announce_shutdown(s);
}

static void hear(struct supervised *r, struct imsg_in *m)
{
    struct supervisor *s = r->owner;
    switch (m->type) {
    case MSG_READY: happen(r, EVENT_READY); break;
    case MSG_PING: supervisor_liveness_response(r); break;
    case MSG_STATUS: set_status(r, m); break;
    case MSG_SHUTDOWN:
        if (r->id != ROLE_NODE || !imsg_get_u64(m, TAG_VALUE, &s->shutdown_ms) || !loop_timer_armed(&s->shutdown))
            break;
        if (s->shutdown_ms) /* it has restarted */
            announce_shutdown(s);
        else
            supervisor_stop(s);
        break;
    case MSG_DEMAND: demand(r, m); break;
    case MSG_LISTEN: listen_for(r, m); break;
    case MSG_RESCUE: rescue_message(r, m); break;
    case MSG_REPORT:
    case MSG_REMOVED: supervisor_report_message(r, m); break;
    case MSG_FORMAT:
        if (r->id == ROLE_CONTROL)
            supervisor_state_raise(s, m);
        break;
    case MSG_CLUSTER: supervisor_cluster_message(s, r->id, m); break;
    case MSG_OPERATION: supervisor_operation_request(r, m); break;
    default:
        if (s->o.message)
            s->o.message(s->o.ctx, r->id, m);
    }
    imsg_close_fds(m);
}

static void role_readable(void *ctx, unsigned events)
{
    struct supervised *r = ctx;
    struct imsg_in m;
    (void)events;
    for (int i = 0; i < 8; i++) {
        int rc = imsg_recv(r->control_fd, r->owner->in, sizeof r->owner->in, &m);
        if (rc == -E_AGAIN)
            return;
        if (rc == 0) {
            hear(r, &m);
            continue;
        }
        /* Closed: it has ended or is about to; SIGCHLD tells. Anything else is no role of ours. */
        loop_fd_remove(r->owner->o.loop, &r->control);
        if (rc != -E_CLOSED)
            spawn_signal(r->pid, SIGKILL);
        return;
    }
}

/* ---- life and death ---- */

static void drop_control(struct supervised *r)
{
    if (r->control_fd < 0)
        return;
    loop_fd_remove(r->owner->o.loop, &r->control);
    close(r->control_fd);
    r->control_fd = -1;
}

static enum role_state back_off(struct supervised *r)
{
    struct supervisor *s = r->owner;
    if (loop_now_ms(s->o.loop) - r->started_ms >= LIVED_LONG_MS)
        r->delay_ms = 0;
    r->delay_ms = r->delay_ms ? r->delay_ms * 2 : BACKOFF_FIRST_MS;
    if (r->delay_ms > BACKOFF_MOST_MS)
        r->delay_ms = BACKOFF_MOST_MS;
    if (!r->planned)
        r->restarts++;
    loop_timer_set(s->o.loop, &r->timer, r->delay_ms);
    return ROLE_WAITING;
}

static int launch(struct supervised *r, struct err *err)
{
    struct supervisor *s = r->owner;
    const struct role *role = role_get(r->id);
    char title[32], cgroup[64];
    const char *argv[] = {title, NULL};
    int pair[2];
    STR_MUST_FORMAT(title, sizeof title, "keelson: %s", role->name);
    STR_MUST_FORMAT(cgroup, sizeof cgroup, "/sys/fs/cgroup/keelson/%s/cgroup.procs", role->name);
    if (s->o.cgroups)
        early_cgroup(role->name, role->memory_min_bytes);
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair) < 0)
        return err_set_errno(err, "control socket");
    struct spawn spawn = {
        .argv = argv,
        .control_fd = pair[1],
        .error_fd = s->o.error_fd,
        .die_with_parent = s->o.die_with_parent,
        .cgroup_procs = s->o.cgroups ? cgroup : NULL,
        .oom_score_adj = role->oom_score_adj,
    };
    int rc = spawn_self(&spawn, &r->pid, err);
    close(pair[1]);
    if (rc == 0 && (rc = loop_fd_add(s->o.loop, &r->control, pair[0], POLL_IN)) < 0)
        spawn_signal(r->pid, SIGKILL);
    if (rc < 0) {
        close(pair[0]);
        return rc;
    }
    r->control_fd = pair[0];
    return 0;
}

static bool undemanded(const struct supervised *r)
{
    return (role_get(r->id)->asked_by || role_get(r->id)->activated_by) && !r->demanded;
}

static enum role_state start(struct supervised *r)
{
    struct err err = {0};
    if (r->owner->stopping)
        return ROLE_STOPPED;
    if (undemanded(r))
        return ROLE_ABSENT;
    r->started_ms = loop_now_ms(r->owner->o.loop);
    if (r->planned) /* its reason must not pass for that of a later failure */
        r->status[0] = 0;
    r->planned = r->status_is_own = false;
    if (launch(r, &err) < 0) {
        log_err("start of %s: %s", role_get(r->id)->name, err.text);
        str_shorten(r->status, sizeof r->status, str_of(err.text));
        return r->pid ? ROLE_STARTING : back_off(r); /* a process was killed: its exit follows */
    }
    send_sockets(r->owner, r);
    send_links(r->owner, r);
    send_start(r->owner, r);
    return ROLE_STARTING;
}

static enum role_state leave_out(struct supervised *r)
{
    (void)r;
    return ROLE_ABSENT;
}

static enum role_state ready(struct supervised *r)
{
    r->status[0] = 0;
    log_debug("%s is ready", role_get(r->id)->name);
    return ROLE_RUNNING;
}

static enum role_state stopped(struct supervised *r)
{
    loop_timer_cancel(r->owner->o.loop, &r->timer);
    return ROLE_STOPPED;
}

/* supervisor_start decides again whether it is wanted. */
static enum role_state hold(struct supervised *r)
{
    const struct role *role = role_get(r->id);
    loop_timer_cancel(r->owner->o.loop, &r->timer);
    r->outdated = false;
    r->delay_ms = 0;
    r->status[0] = 0;
    return role->supervised && (role->on & r->owner->o.on) ? ROLE_HELD : ROLE_ABSENT;
}

static enum role_state died(struct supervised *r)
{
    bool killed = WIFSIGNALED(r->wait_status);
    int number = killed ? WTERMSIG(r->wait_status) : WEXITSTATUS(r->wait_status);
    if (r->owner->stopping)
        return stopped(r);
    if (r->outdated)
        return hold(r);
    if (undemanded(r))
        return ROLE_ABSENT;
    if (!r->status[0] && !r->planned)
        str_shorten_format(r->status, sizeof r->status, "%s %d", killed ? "killed by signal" : "exit status", number);
    return back_off(r);
}

static enum role_state ask_to_stop(struct supervised *r)
{
    struct supervisor *s = r->owner;
    struct imsg_out m;
    imsg_begin(&m, s->out, sizeof s->out, MSG_STOP, 0);
    supervisor_send(s, r->id, &m);
    loop_timer_set(s->o.loop, &r->timer, STOP_LIMIT_MS);
    return ROLE_STOPPING;
}

static enum role_state kill_slow(struct supervised *r)
{
    log_warn("%s takes too long to stop: killed", role_get(r->id)->name);
    spawn_signal(r->pid, SIGKILL);
    return r->state;
}

/* A process that waits for a dead disk or server survives SIGKILL. */
static enum role_state kill_or_abandon(struct supervised *r)
{
    if (r->killed) {
        log_err("%s is stuck in the kernel: stopping without it", role_get(r->id)->name);
        drop_control(r);
        r->pid = 0;
        return ROLE_STOPPED;
    }
    r->killed = true;
    loop_timer_set(r->owner->o.loop, &r->timer, STOP_LIMIT_MS);
    return kill_slow(r);
}

static enum role_state outdate(struct supervised *r)
{
    if (r->outdated)
        return r->state;
    log_info("restarting %s for its new configuration", role_get(r->id)->name);
    ask_to_stop(r);
    r->outdated = true;
    return r->state;
}

/* Each action returns the next state. An event without one changes nothing. */
static enum role_state (*const life[][EVENT__COUNT])(struct supervised *r) = {
    [ROLE_ABSENT] = {[EVENT_DEMANDED] = start, [EVENT_OUTDATED] = hold},
    [ROLE_HELD] = {[EVENT_NEEDS_MET] = start, [EVENT_UNWANTED] = leave_out, [EVENT_STOP] = stopped},
    [ROLE_STARTING] = {[EVENT_READY] = ready, [EVENT_EXIT] = died, [EVENT_STOP] = ask_to_stop,
                       [EVENT_OUTDATED] = outdate, [EVENT_TIMER] = kill_slow},
    [ROLE_RUNNING] = {[EVENT_EXIT] = died, [EVENT_STOP] = ask_to_stop, [EVENT_OUTDATED] = outdate,
                      [EVENT_TIMER] = kill_slow},
    [ROLE_WAITING] = {[EVENT_TIMER] = start, [EVENT_STOP] = stopped, [EVENT_OUTDATED] = hold},
    [ROLE_STOPPING] = {[EVENT_TIMER] = kill_or_abandon, [EVENT_EXIT] = stopped},
    [ROLE_STOPPED] = {0},
};
_Static_assert(sizeof life / sizeof life[0] == ROLE_STOPPED + 1, "a row for each state");

void supervisor_activate(struct supervisor *s, enum role_id id)
{
    s->roles[id].demanded = true;
    happen(&s->roles[id], EVENT_DEMANDED);
}

static void connection_arrived(void *ctx, unsigned events)
{
    struct supervised *r = ctx;
    (void)events;
    supervisor_activate(r->owner, r->id);
}

/* The connection is left in the socket's queue: nothing that a client sends is read here. */
static void await_connection(struct supervised *r)
{
    struct supervisor *s = r->owner;
    enum role_socket which = role_get(r->id)->activated_by;
    loop_fd_remove(s->o.loop, &r->activation);
    if (which && r->state == ROLE_ABSENT && s->sockets[which] >= 0 &&
        loop_fd_add(s->o.loop, &r->activation, s->sockets[which], POLL_IN) < 0)
        log_err("%s will not be started for connections", role_get(r->id)->name);
}

static void happen(struct supervised *r, enum event event)
{
    if (!life[r->state][event])
        return;
    r->state = life[r->state][event](r);
    bool lives = r->state == ROLE_STARTING || r->state == ROLE_RUNNING || r->state == ROLE_STOPPING;
    ASSERT(lives == (r->pid != 0));
    ASSERT(lives || r->control_fd < 0);
    await_connection(r);
    changed(r->owner);
}

void supervisor_start(struct supervisor *s, unsigned met)
{
    s->met = met;
    if (!supervisor_firewall_sync(s)) /* of the roles that serve a port, only `rescue` starts */
        met &= ~(unsigned)NEED_DATA;
    for (enum role_id id = 1; id < ROLE__COUNT; id++)
        if (s->roles[id].outdated) /* a new process must not get anything from an outdated one */
            return;
    for (enum role_id id = 1; id < ROLE__COUNT; id++) {
        const struct role *role = role_get(id);
        if ((role->needs & met) == role->needs)
            happen(&s->roles[id], !role->wanted || role->wanted(id, &s->start) ? EVENT_NEEDS_MET : EVENT_UNWANTED);
    }
}

void supervisor_restart(struct supervisor *s, uint32_t roles)
{
    for (enum role_id id = 1; id < ROLE__COUNT; id++) {
        enum role_id asker = role_get(id)->asked_by;
        if (!(roles >> id & 1))
            continue;
        if (asker && (roles >> asker & 1)) /* its next process demands it again, or does not */
            s->roles[id].demanded = false;
        happen(&s->roles[id], EVENT_OUTDATED);
    }
    supervisor_start(s, s->met);
}

static void timer_due(void *ctx)
{
    struct supervised *r = ctx;
    happen(r, EVENT_TIMER);
    if (r->owner->stopping)
        supervisor_stop(r->owner);
}

static void restart_requested(struct supervised *r)
{
    const char *name = role_get(r->id)->name;
    if (++r->planned_restarts <= PLANNED_RESTARTS_MAX) {
        log_info("%s exited and is restarted: %s", name, r->status[0] ? r->status : "no reason given");
        return;
    }
    r->planned = false;
    supervisor_report_failure(r, 0);
    log_err("%s %s", name, r->last_error);
}

static void role_ended(struct supervised *r, int status)
{
    const bool outdated = r->outdated, released = r->released;
    r->released = false;
    if (r->control_fd >= 0)
        role_readable(r, POLL_IN); /* its last words */
    drop_control(r);
    r->pid = 0;
    supervisor_liveness_reset(r);
    if (r->stuck)
        str_shorten(r->status, sizeof r->status, str_of(r->stuck));
    r->wait_status = status;
    r->planned = !status;
    if (loop_now_ms(r->owner->o.loop) - r->started_ms >= PLANNED_RESET_MS)
        r->planned_restarts = 0;
    if (!status && !outdated && role_get(r->id)->activated_by)
        r->demanded = false;
    if (status)
        supervisor_report_failure(r, status);
    if (status)
        exit_log_wait_status(role_get(r->id)->name, status, r->status);
    else if (!r->owner->stopping && !undemanded(r) && !outdated && !released)
        restart_requested(r);
    r->stuck = NULL;
    happen(r, EVENT_EXIT);
    if (outdated)
        supervisor_start(r->owner, r->owner->met);
}

static void reap(struct supervisor *s)
{
    for (;;) {
        int status;
        pid_t pid = waitpid(-1, &status, WNOHANG);
        if (pid <= 0)
            break;
        bool known = supervisor_setup_ended(s, pid, status);
        for (int i = 1; i < ROLE__COUNT && !known; i++) {
            if (s->roles[i].pid != pid)
                continue;
            role_ended(&s->roles[i], status);
            known = true;
        }
        /* Else an orphan that fell to us: it is nobody's. */
    }
    if (s->stopping)
        supervisor_stop(s);
}

static void signalled(void *ctx, unsigned events)
{
    struct supervisor *s = ctx;
    struct signalfd_siginfo info;
    bool children = false;
    (void)events;
    while (read(s->signal_fd, &info, sizeof info) == sizeof info) {
        if (info.ssi_signo == SIGCHLD)
            children = true;
        else if (s->o.signal)
            s->o.signal(s->o.ctx, (int)info.ssi_signo);
    }
    if (children)
        reap(s);
}

/* ---- the whole ---- */

/* Called again whenever somebody has ended: goes on with the next stage when one is through. */
void supervisor_stop(struct supervisor *s)
{
    s->stopping = true;
    loop_timer_cancel(s->o.loop, &s->shutdown);
    for (; s->stop_stage <= STOPS_LAST; s->stop_stage++) {
        bool waiting = false;
        for (enum role_id id = 1; id < ROLE__COUNT; id++) {
            if ((int)role_get(id)->stops != s->stop_stage)
                continue;
            happen(&s->roles[id], EVENT_STOP);
            waiting |= s->roles[id].state == ROLE_STOPPING;
        }
        if (waiting)
            return;
    }
    if (s->stop_stage == STOPS_LAST + 1) {
        s->stop_stage++; /* once */
        if (s->o.stopped)
            s->o.stopped(s->o.ctx);
    }
}

void supervisor_give_socket(struct supervisor *s, enum role_socket which, int fd)
{
    ASSERT(which < ROLE_SOCKET__COUNT && fd >= 0);
    if (s->sockets[which] >= 0)
        close(s->sockets[which]);
    s->sockets[which] = fd;
}

void supervisor_limit(struct supervisor *s, unsigned on)
{
    unsigned wanted = 0;
    s->o.on = on;
    for (int i = 1; i < ROLE__COUNT; i++) {
        if (!(role_get((enum role_id)i)->on & on))
            happen(&s->roles[i], EVENT_UNWANTED);
        if (s->roles[i].state != ROLE_ABSENT || role_get((enum role_id)i)->activated_by)
            wanted |= role_get((enum role_id)i)->sockets;
    }
    for (int i = 0; i < ROLE_SOCKET__COUNT; i++) {
        if (s->sockets[i] < 0 || (wanted >> i & 1))
            continue;
        close(s->sockets[i]);
        s->sockets[i] = -1;
    }
    changed(s);
}

int supervisor_make_dirs(struct supervisor *s, int data_fd, struct err *err)
{
    for (int i = 1; i < ROLE__COUNT; i++) {
        struct supervised *r = &s->roles[i];
        const struct role *role = role_get((enum role_id)i);
        if (r->state == ROLE_ABSENT || !role->dir)
            continue;
        const uid_t owner = s->start.root ? own_users_translate(role_rights((enum role_id)i)->uid) : (uid_t)-1;
        int rc = file_make_dir(data_fd, role->dir, 0700, owner, &r->dir_fd, err);
        if (rc < 0)
            return err_wrap(err, rc, "directory of %s", role->name);
        file_reserve_spare(r->dir_fd, owner);
    }
    return 0;
}

static int watch_signals(struct supervisor *s, struct err *err)
{
    static const int watched[] = {SIGCHLD, SIGTERM, SIGINT, SIGHUP, SIGPWR, SIGUSR1};
    sigset_t set;
    sigemptyset(&set);
    for (size_t i = 0; i < sizeof watched / sizeof watched[0]; i++)
        sigaddset(&set, watched[i]);
    sigprocmask(SIG_BLOCK, &set, NULL);
    signal(SIGPIPE, SIG_IGN);
    s->signal_fd = signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
    if (s->signal_fd < 0)
        return err_set_errno(err, "signals");
    loop_fd_init(&s->signals, signalled, s);
    int rc = loop_fd_add(s->o.loop, &s->signals, s->signal_fd, POLL_IN);
    return rc < 0 ? err_set(err, -rc, "signals: %s", err_text(rc)) : 0;
}

int supervisor_init(struct supervisor *s, const struct supervisor_options *o, struct err *err)
{
    *s = (struct supervisor){.o = *o, .start = *o->start, .signal_fd = -1};
    loop_timer_init(&s->shutdown, stop_now, s);
    supervisor_configuration_init(s);
    supervisor_state_init(s);
    supervisor_firewall_init(s);
    supervisor_liveness_init(s);
    for (int i = 0; i < ROLE_SOCKET__COUNT; i++)
        s->sockets[i] = -1;
    for (int i = 0; i < ROLE__COUNT; i++) {
        struct supervised *r = &s->roles[i];
        const struct role *role = role_get((enum role_id)i);
        *r = (struct supervised){.owner = s, .id = (enum role_id)i, .control_fd = -1, .dir_fd = -1};
        loop_fd_init(&r->control, role_readable, r);
        loop_fd_init(&r->activation, connection_arrived, r);
        loop_timer_init(&r->timer, timer_due, r);
        /* Timers are armed once now, so that the loop has room for all of them. */
        loop_timer_set(o->loop, &r->timer, 1);
        if (role && role->supervised && (role->on & o->on))
            r->state = ROLE_HELD;
    }
    supervisor_setup_init(s);
    for (int i = 0; i < ROLE__COUNT; i++)
        loop_timer_cancel(o->loop, &s->roles[i].timer);
    if (!landlock_is_available())
        log_warn("this kernel has no Landlock, so only file permissions limit which files Keelson's "
                 "processes can open: use Linux 5.19 or later, with landlock in the kernel's lsm= list");
    return watch_signals(s, err);
}

void supervisor_done(struct supervisor *s)
{
    supervisor_configuration_done(s);
    supervisor_state_done(s);
    supervisor_firewall_done(s);
    loop_timer_cancel(s->o.loop, &s->liveness);
    for (int i = 0; i < ROLE__COUNT; i++) {
        drop_control(&s->roles[i]);
        loop_fd_remove(s->o.loop, &s->roles[i].activation);
        loop_timer_cancel(s->o.loop, &s->roles[i].timer);
        if (s->roles[i].dir_fd >= 0)
            close(s->roles[i].dir_fd);
    }
    for (int i = 0; i < ROLE_SOCKET__COUNT; i++)
        if (s->sockets[i] >= 0)
            close(s->sockets[i]);
    if (s->signal_fd >= 0) {
        loop_fd_remove(s->o.loop, &s->signals);
        close(s->signal_fd);
    }
}
