/* See init_rescue.h. */
#include "init/init_rescue.h"

#include <unistd.h>

#include "base/log.h"
#include "config/config.h"
#include "init/init_int.h"
#include "init/machine.h"
#include "rescue/rescue.h"

enum { UNHEALTHY_MS = 60000 };

static void start_network(struct init *i)
{
    if (i->met & NEED_CONFIG)
        return;
    i->rescue.has_network = true;
    init_meet(i, 0);
}

static void show_rescue(struct init *i)
{
    i->console.unhealthy = true;
    supervisor_activate(&i->sup, ROLE_RESCUE);
    console_changed(&i->console);
}

/* ---- kernel panics ---- */

static void panic_collected(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    (void)ctx;
    (void)result;
    if (rc < 0)
        log_warn("kernel panics are not recorded: %s", message);
}

static void collect_panic(struct init *i)
{
    if (i->rescue.panic_collected || !(i->met & NEED_CONTAINERS) || i->storage.without_disk ||
        i->sup.roles[ROLE_LOG].state != ROLE_RUNNING)
        return;
    i->rescue.panic_collected = true;
    init_step(i, (struct setup_step){.argv = {"panic-log", INIT_STATE_DIR "/journal"},
                                     .fd = -1,
                                     .gives_way = true,
                                     .done = panic_collected});
}

/* ---- an invalid keelson.yaml ---- */

static void forget_ca(struct init *i)
{
    int *fd = &i->sup.sockets[ROLE_SOCKET_CA];
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

static void salvaged(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct init *i = ctx;
    struct imsg_cursor at = {0};
    enum role_socket which;
    struct config c;
    if (!i->rescue.salvaging)
        return;
    forget_ca(i);
    if (rc < 0 || config_get(result, &c) < 0) {
        log_warn("no part of keelson.yaml is usable: %s", rc < 0 ? message : "malformed result");
        config_default(&c);
    }
    for (int fd; rc == 0 && (fd = config_take_secret(result, &at, &which)) >= 0;)
        if (which == ROLE_SOCKET_CA)
            supervisor_give_socket(&i->sup, which, fd);
        else
            close(fd);
    config_apply(&c, &i->sup.start);
    supervisor_restart(&i->sup, 1U << ROLE_LEASE | 1U << ROLE_RESCUE);
    start_network(i);
    show_rescue(i);
}

static void file_opened(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    int fd = rc == 0 ? imsg_take_fd(result) : -1;
    if (fd < 0)
        salvaged(ctx, rc < 0 ? rc : -E_INTERNAL, message, NULL);
    else
        init_step(ctx, (struct setup_step){.argv = {"config-salvage"}, .fd = fd, .done = salvaged});
}

void init_rescue_config_invalid(struct init *i)
{
    i->rescue.salvaging = true;
    init_step(i, (struct setup_step){
                     .argv = {"open-esp", "keelson.yaml"}, .fd = -1, .done = file_opened});
}

void init_rescue_config_valid(struct init *i)
{
    if (!i->rescue.salvaging)
        return;
    i->rescue.salvaging = false;
    forget_ca(i);
}

/* The cluster must not start on an address that only the salvaged settings gave the node. */
unsigned init_rescue_meeting(struct init *i, unsigned need)
{
    if ((need & NEED_CONFIG) && i->rescue.has_network) {
        i->rescue.has_network = false;
        supervisor_set_net(&i->sup, &(struct machine_net){0});
        supervisor_restart(&i->sup, 1U << ROLE_LEASE | 1U << ROLE_RESCUE);
    }
    return i->rescue.has_network ? NEED_CONFIG : 0;
}

/* ---- health ---- */

/* Again and again, because the node may learn its CA, which changes what the console shows. */
static void still_not_ready(void *ctx)
{
    struct init *i = ctx;
    loop_timer_set(i->loop, &i->rescue.timer, UNHEALTHY_MS);
    if (i->sup.stopping)
        return;
    if (i->host.phase != HOST_UNCONFIGURED) /* its name is on a state partition that is not there */
        start_network(i);
    show_rescue(i);
    collect_panic(i);
}

void init_rescue_dismiss(struct init *i)
{
    loop_timer_cancel(i->loop, &i->rescue.timer);
    i->console.unhealthy = false;
    console_changed(&i->console);
}

void init_rescue_node_ready(struct init *i)
{
    init_rescue_dismiss(i);
    collect_panic(i);
}

void init_rescue_start(struct init *i)
{
    struct err err = {0};
    int fd;
    init_timer(i, &i->rescue.timer, still_not_ready);
    loop_timer_set(i->loop, &i->rescue.timer, UNHEALTHY_MS);
    if (machine_bind(&(struct net_addr){.family = 4, .port = RESCUE_PORT}, true, &fd, &err) < 0)
        log_err("%s", err.text);
    else
        supervisor_give_socket(&i->sup, ROLE_SOCKET_RESCUE, fd);
}
