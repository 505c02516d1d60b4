/* One-shot children of the role setup: started, bounded in time, heard once. See supervisor.h. */
#include <signal.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/assert.h"
#include "lib/base/exit_log.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "machine/init/setup/setup.h"
#include "machine/init/supervisor_int.h"
#include "kernel-glue/boot/confine.h"
#include "kernel-glue/boot/spawn.h"
#include "lib/ipc/step_msg.h"

enum { RETRY_MS = 1000, GIVE_WAY_MS = 5000, LIMIT_MAX_MS = 30 * 60 * 1000 };

static const struct boot_step_rule *rule_of(const struct setup_child *c)
{
    return boot_step_rule(c->step.id);
}

static void report(struct setup_child *c, int rc, const char *message, struct imsg_in *result)
{
    if (c->reported)
        return;
    c->reported = true;
    if (c->step.done)
        c->step.done(c->step.ctx, rc, message, result);
}

static void readable(void *ctx, unsigned events)
{
    struct setup_child *c = ctx;
    struct imsg_in m;
    struct str text = STR("");
    char message[sizeof((struct err *)0)->text];
    uint64_t code = 0;
    (void)events;
    int rc = imsg_recv(c->control_fd, c->owner->in, sizeof c->owner->in, &m);
    if (rc == -E_AGAIN)
        return;
    loop_fd_remove(c->owner->o.loop, &c->control);
    if (rc < 0)
        return; /* ended without a word: SIGCHLD reports that */
    bool ok = m.type == MSG_DONE && imsg_get_u64(&m, TAG_VALUE, &code) && code < E__COUNT;
    bool told = imsg_get(&m, TAG_TEXT, &text);
    (void)told;
    str_shorten(message, sizeof message, text);
    report(c, ok ? -(int)code : -E_SYNTAX, ok ? message : "malformed result", &m);
    imsg_close_fds(&m);
}

static int launch(struct setup_child *c);

static void release(struct setup_child *c)
{
    if (c->step.fd >= 0)
        close(c->step.fd);
    c->in_use = false;
}

static void set_limit(struct setup_child *c)
{
    if (c->step.gives_way || c->step.limit_ms)
        loop_timer_set(c->owner->o.loop, &c->limit, c->step.gives_way ? GIVE_WAY_MS : c->step.limit_ms);
}

/* The time is up for a step that runs, or the pause is over for one that is to run again. */
static void timer_fired(void *ctx)
{
    struct setup_child *c = ctx;
    if (!c->pid) {
        if (!c->owner->stopping && launch(c) < 0)
            loop_timer_set(c->owner->o.loop, &c->limit, RETRY_MS);
        return;
    }
    if (c->step.gives_way) { /* on a busy machine it would starve */
        c->step.gives_way = false;
        setpriority(PRIO_PGRP, (id_t)c->pid, 0);
        set_limit(c);
        return;
    }
    log_warn("setup %s: not done after %lld s: killed", rule_of(c)->name, (long long)c->step.limit_ms / 1000);
    c->timed_out = true;
    if (!rule_of(c)->reports_crash && c->step.limit_ms < LIMIT_MAX_MS)
        c->step.limit_ms *= 2;
    if (rule_of(c)->reports_crash)
        report(c, -E_TIMEOUT, "takes too long: killed", NULL);
    kill(-c->pid, SIGKILL); /* its session, with the tools that it runs */
    spawn_signal(c->pid, SIGKILL);
}

void supervisor_setup_init(struct supervisor *s)
{
    for (int i = 0; i < SETUP_MOST; i++) {
        struct setup_child *c = &s->setups[i];
        c->owner = s;
        c->control_fd = -1;
        loop_fd_init(&c->control, readable, c);
        loop_timer_init(&c->limit, timer_fired, c);
        loop_timer_set(s->o.loop, &c->limit, 1);
    }
    for (int i = 0; i < SETUP_MOST; i++)
        loop_timer_cancel(s->o.loop, &s->setups[i].limit);
}

bool supervisor_setup_ended(struct supervisor *s, pid_t pid, int status)
{
    for (int i = 0; i < SETUP_MOST; i++) {
        struct setup_child *c = &s->setups[i];
        char message[64];
        if (c->pid != pid)
            continue;
        if (!c->reported)
            readable(c, POLL_IN);
        if (!c->reported || (WIFSIGNALED(status) && exit_signal_is_crash(WTERMSIG(status))))
            exit_log_wait_status("setup", status, rule_of(c)->name);
        STR_MUST_FORMAT(message, sizeof message, WIFSIGNALED(status) ? "killed by signal %d" : "exit status %d",
                        WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
        loop_timer_cancel(s->o.loop, &c->limit);
        loop_fd_remove(s->o.loop, &c->control);
        close(c->control_fd);
        c->control_fd = -1;
        c->pid = 0;
        if (!c->reported && !rule_of(c)->reports_crash) {
            log_warn("setup %s: %s; trying again", rule_of(c)->name, c->timed_out ? "timed out" : message);
            loop_timer_set(s->o.loop, &c->limit, RETRY_MS);
            return true;
        }
        report(c, -E_INTERNAL, message, NULL);
        if (c->step.exited)
            c->step.exited(c->step.ctx);
        release(c);
        return true;
    }
    return false;
}

static int forked_main(int argc, char **argv)
{
    confine_set_limits(argv[1], 0); /* its command line stays that of PID 1 */
    return setup_main(argc, argv);
}

static int start_child(struct setup_child *c, struct err *err)
{
    const char *argv[] = {"keelson: setup", rule_of(c)->name, c->step.arguments.name, NULL}; /* only a title */
    int pair[2];
    ASSERT(!c->pid && c->control_fd < 0);
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair) < 0)
        return err_set_errno(err, "control socket");
    struct spawn spawn = {
        .argv = argv,
        .control_fd = pair[1],
        .error_fd = c->owner->o.error_fd,
        .die_with_parent = c->owner->o.die_with_parent,
        .main = rule_of(c)->no_exec ? forked_main : NULL,
    };
    int rc = spawn_self(&spawn, &c->pid, err);
    close(pair[1]);
    if (rc < 0) {
        close(pair[0]);
        return rc;
    }
    if (c->step.gives_way)
        setpriority(PRIO_PROCESS, (id_t)c->pid, 19);
    c->control_fd = pair[0];
    rc = loop_fd_add(c->owner->o.loop, &c->control, pair[0], POLL_IN);
    if (rc < 0) /* heard when it ends */
        log_warn("setup %s: %s", rule_of(c)->name, err_text(rc));
    return 0;
}

static int launch(struct setup_child *c)
{
    struct supervisor *s = c->owner;
    struct err err = {0};
    c->reported = c->timed_out = false;
    int rc = start_child(c, &err);
    if (rc < 0) {
        log_err("setup %s: %s", rule_of(c)->name, err.text);
        return rc;
    }
    struct imsg_out m;
    imsg_begin(&m, s->out, sizeof s->out, MSG_SOCKET, 0);
    step_arguments_put(&m, c->step.id, &c->step.arguments);
    imsg_put_u64(&m, TAG_STORED_FORMAT, s->start.stored_format);
    if (c->step.fd >= 0)
        imsg_put_fd(&m, c->step.fd);
    if (c->step.secret_fd > 0)
        imsg_put_fd(&m, c->step.secret_fd);
    if ((c->step.with_key || rule_of(c)->takes_key) && s->state.key_fd >= 0) {
        imsg_put(&m, TAG_DISK_KEY, STR(""));
        imsg_put_fd(&m, s->state.key_fd);
    }
    if (imsg_send(c->control_fd, &m) < 0)
        spawn_signal(c->pid, SIGKILL);
    set_limit(c);
    return 0;
}

int supervisor_setup(struct supervisor *s, const struct setup_step *step)
{
    const struct boot_step_rule *rule = boot_step_rule(step->id);
    for (int i = 0; i < SETUP_MOST; i++) {
        struct setup_child *c = &s->setups[i];
        if (c->in_use)
            continue;
        c->step = *step;
        c->step.limit_ms = step->limit_ms ? step->limit_ms : rule->limit_ms;
        c->in_use = true;
        int rc = launch(c);
        if (rc < 0 && !rule->reports_crash)
            loop_timer_set(s->o.loop, &c->limit, RETRY_MS);
        else if (rc < 0)
            release(c);
        return rule->reports_crash ? rc : 0;
    }
    log_err("setup %s: %s", rule->name, err_text(E_BUSY));
    if (step->fd >= 0)
        close(step->fd);
    return -E_BUSY;
}
