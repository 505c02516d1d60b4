/* The short-lived roles as children of `runtime`. See images_int.h. */
#include <sys/types.h>

#include "lib/base/exit_log.h"
#include "lib/base/log.h"
#include "node/image_store/images_int.h"
#include "lib/port/fd.h"
#include "lib/port/image_confine.h"

static void close_sock(struct image_child *c)
{
    if (c->sock.fd < 0)
        return;
    int fd = c->sock.fd;
    loop_fd_remove(c->images->o.loop, &c->sock);
    c->sock.fd = -1;
    fd_close(fd);
}

/* It lasts until its process is reaped and its socket is read to the end, or not wanted any more. */
static void free_when_over(struct image_child *c)
{
    if (!c->in_message && c->sock.fd < 0 && c->exit.fd < 0) {
        if (c->lost || exit_signal_is_crash(c->signal))
            exit_log(c->role, c->status, c->signal, c->liveness.verdict == LIVENESS_STUCK ? liveness_cause(&c->liveness) : "");
        list_remove(&c->link);
        mem_free(c);
    }
}

static void on_message(void *ctx, unsigned events)
{
    struct image_child *c = ctx;
    struct imsg_in m;
    (void)events;
    int rc = imsg_recv(c->sock.fd, c->images->buffer, sizeof c->images->buffer, &m);
    if (rc == -E_AGAIN)
        return;
    c->in_message = true;
    if (rc == 0) {
        c->message(c->ctx, &m); /* may end the child */
        imsg_close_fds(&m);
    } else {
        close_sock(c);
        c->lost = !c->ended;
        if (c->lost)
            c->gone(c->ctx);
    }
    c->in_message = false;
    free_when_over(c);
}

static void on_exit_ready(void *ctx, unsigned events)
{
    struct image_child *c = ctx;
    int fd = c->exit.fd;
    (void)events;
    if (!image_role_reap(fd, &c->status, &c->signal))
        return;
    loop_fd_remove(c->images->o.loop, &c->exit);
    loop_timer_cancel(c->images->o.loop, &c->timer);
    c->exit.fd = -1;
    fd_close(fd);
    free_when_over(c);
}

/* It may sleep for any time: it waits for its next job, or for a registry, with its own time limits. */
static void check_liveness(void *ctx)
{
    struct image_child *c = ctx;
    const struct process_state state = process_state_read(c->pid);
    if (state.activity == PROCESS_SLEEPING)
        c->liveness = (struct liveness){0};
    if (liveness_tick(&c->liveness, state, true) != LIVENESS_STUCK || image_role_kill(c->exit.fd) < 0)
        loop_timer_set(c->images->o.loop, &c->timer, LIVENESS_TICK_MS);
}

int image_child_start(struct images *im, const char *role, void (*message)(void *ctx, struct imsg_in *m),
                      void (*gone)(void *ctx), void *ctx, struct image_child **ret_child, struct err *err)
{
    int sock, pidfd;
    pid_t pid;
    struct image_child *c = mem_zalloc(sizeof *c);
    if (!c)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = image_role_spawn(role, &sock, &pid, &pidfd, err);
    if (rc < 0) {
        mem_free(c);
        return rc;
    }
    *c = (struct image_child){.images = im, .role = role, .message = message, .gone = gone, .ctx = ctx, .pid = pid};
    loop_timer_init(&c->timer, check_liveness, c);
    loop_timer_set(im->o.loop, &c->timer, LIVENESS_TICK_MS);
    loop_fd_init(&c->sock, on_message, c);
    loop_fd_init(&c->exit, on_exit_ready, c);
    list_push_back(&im->children, &c->link);
    rc = loop_fd_add(im->o.loop, &c->exit, pidfd, POLL_IN);
    if (rc < 0)
        c->exit.fd = pidfd;
    else
        rc = loop_fd_add(im->o.loop, &c->sock, sock, POLL_IN);
    if (rc < 0) {
        fd_close(sock);
        image_child_free(c);
        return err_set(err, -rc, "cannot watch the %s process: %s", role, err_text(rc));
    }
    *ret_child = c;
    return 0;
}

int image_child_send(struct image_child *c, const struct imsg_out *m, struct err *err)
{
    int rc = m->failed ? -E_TOO_LARGE : c->sock.fd < 0 ? -E_CLOSED : imsg_send(c->sock.fd, m);
    return rc < 0 ? err_set(err, -rc, "cannot reach the %s process: %s", c->role, err_text(rc)) : 0;
}

void image_child_pause(struct image_child *c, bool paused)
{
    if (c->sock.fd >= 0)
        loop_fd_set(c->images->o.loop, &c->sock, paused ? 0 : POLL_IN);
}

void image_child_end(struct image_child *c)
{
    if (!c || c->ended)
        return;
    c->ended = true;
    close_sock(c);
    if (c->exit.fd >= 0 && image_role_kill(c->exit.fd) < 0)
        log_warn("the %s process could not be terminated", c->role);
    free_when_over(c);
}

void image_child_free(struct image_child *c)
{
    loop_timer_cancel(c->images->o.loop, &c->timer);
    close_sock(c);
    if (c->exit.fd >= 0) {
        int fd = c->exit.fd;
        if (image_role_kill(fd) == 0)
            image_role_reap(fd, &c->status, &c->signal);
        loop_fd_remove(c->images->o.loop, &c->exit);
        fd_close(fd);
    }
    list_remove(&c->link);
    mem_free(c);
}
