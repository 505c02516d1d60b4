/* Sets a front up: its link to control, and its listener. */
#include "controlplane/frontend/front_int.h"
#include "lib/base/log.h"

int front_init(struct front *f, struct loop *loop, struct net net)
{
    f->loop = loop;
    f->net = net;
    list_init(&f->calls);
    conn_group_init(&f->connections);
    f->buffer = mem_alloc(LIMIT_IMSG_BYTES);
    return f->buffer ? 0 : -E_NOMEM;
}

static void control_message(void *ctx, struct imsg_in *m)
{
    front_control_message(ctx, m);
}

static void control_closed(void *ctx, int rc)
{
    struct front *f = ctx;
    role_link_free(f->control);
    f->control = NULL;
    front_control_gone(f);
    if (rc == -E_TOO_LARGE) { /* broken although control lives: only a restart makes another */
        err_set(&f->failure, E_LIMIT, "control is not reading requests: the send queue is full");
        loop_stop(f->loop);
    }
}

static void control_drained(void *ctx)
{
    front_control_drained(ctx);
}

void front_link_control(void *ctx, int fd)
{
    static const struct role_link_handlers handlers = {control_message, control_closed,
                                                       control_drained};
    struct front *f = ctx;
    if (f->control)
        control_closed(f, -E_CLOSED);
    int rc = role_link_new(f->loop, fd, &handlers, f, &f->control);
    if (rc < 0) {
        log_err("link to control: %s", err_text(rc));
        f->net.ops->close(f->net.ctx, fd);
        f->control = NULL;
        return;
    }
    role_link_save_reads(f->control);
}

int front_listen(struct front *f, int fd)
{
    const struct http_server_options o = {.loop = f->loop,
                                          .net = f->net,
                                          .tls = f->serving,
                                          .listen_fd = fd,
                                          .group = &f->connections,
                                          .handlers = &front_handlers,
                                          .ctx = f};
    const int rc = fd < 0 ? -E_NOT_FOUND : http_server_new(&o, &f->server);
    if (rc == 0)
        front_pools_init(f);
    return rc;
}
