/* See vip_role.h. */
#include "cmd/main/vip_role.h"

#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "machine/init/machine.h"
#include "kernel-glue/boot/packet.h"
#include "kernel-glue/netlink/netlink.h"
#include "kernel-glue/netlink/route.h"
#include "lib/ipc/role_exit.h"
#include "lib/ipc/role_link.h"
#include "cmd/main/control/control_reach.h"
#include "lib/net/vip.h"

enum { LOOK_MS = 3000, READS = 16, REFUSED_OFTEN = 8 };

struct vip_role {
    struct role_env *env;
    struct role_link *control;
    struct vip vip;
    struct loop_timer timer; /* the next step; or, until there is a link for the address, the next look */
    char text[NET_ADDR_TEXT], link[CONFIG_INTERFACE];
    int index; /* of that link; 0: none yet */
    int netlink_fd, packet_fd;
    struct loop_fd watch;
    bool held, told;
};

/* ---- doing ---- */

static struct route_ip whole(const struct net_addr *a)
{
    return (struct route_ip){a->family, a->ip, a->family == 6 ? 128 : 32};
}

static void send_frame(struct vip_role *r, enum neighbor_kind kind)
{
    uint8_t frame[NEIGHBOR_FRAME];
    size_t n = neighbor_frame(kind, r->vip.mac, &r->vip.addr, frame);
    if (send(r->packet_fd, frame, n, MSG_DONTWAIT) < 0) /* others follow */
        log_debug("a frame about %s is lost", r->text);
}

/* Somebody else's machine has it, or another node does not let it go: the first is for a person to mend. */
static void say_refused(struct vip_role *r)
{
    const uint8_t *m = r->vip.other;
    if ((r->vip.refused >= REFUSED_OFTEN) == r->told)
        return;
    r->told = !r->told;
    if (!r->told) {
        role_env_status(r->env, "%s", "");
        return;
    }
    log_err("the virtual IP %s is already in use by MAC address %02x:%02x:%02x:%02x:%02x:%02x",
            r->text, m[0], m[1], m[2], m[3], m[4], m[5]);
    role_env_status(r->env, "%s is used by %02x:%02x:%02x:%02x:%02x:%02x", r->text, m[0], m[1], m[2], m[3], m[4], m[5]);
}

static void hold(struct vip_role *r)
{
    struct err err = {0};
    if (route_address_lend(r->netlink_fd, r->index, whole(&r->vip.addr), VIP_LEASE_S, &err) < 0)
        log_err("virtual IP %s: %s", r->text, err.text);
    else if (!r->held)
        log_info("this node has the virtual address %s on %s", r->text, r->link);
    r->held = true;
}

static void drop(struct vip_role *r)
{
    struct err err = {0};
    if (route_address_remove(r->netlink_fd, r->index, whole(&r->vip.addr), &err) < 0)
        log_err("virtual IP %s: %s", r->text, err.text);
    if (r->held)
        log_info("this node gives up the virtual address %s", r->text);
    r->held = false;
}

static void step(void *ctx)
{
    struct vip_role *r = ctx;
    struct vip_todo todo;
    int64_t wait_ms = vip_step(&r->vip, loop_now_ms(r->env->loop), &todo);
    if (todo.drop)
        drop(r);
    if (todo.hold)
        hold(r);
    if (todo.send)
        send_frame(r, todo.send);
    say_refused(r);
    if (wait_ms >= 0)
        loop_timer_set(r->env->loop, &r->timer, wait_ms);
}

static void hear(void *ctx, unsigned events)
{
    struct vip_role *r = ctx;
    char frame[2048];
    ssize_t n;
    (void)events;
    for (int i = 0; i < READS && (n = packet_receive(r->packet_fd, frame, sizeof frame)) > 0; i++)
        vip_hear(&r->vip, str_make(frame, (size_t)n < sizeof frame ? (size_t)n : sizeof frame), loop_now_ms(r->env->loop));
    step(r);
}

/* ---- control ---- */

static void told(void *ctx, struct imsg_in *m)
{
    struct vip_role *r = ctx;
    if (m->type == REACH_LEADING)
        vip_leads(&r->vip, loop_now_ms(r->env->loop));
    else if (m->type == REACH_FOLLOWING)
        vip_follows(&r->vip);
    step(r);
}

static void control_gone(void *ctx, int rc)
{
    struct vip_role *r = ctx;
    (void)rc;
    role_link_free(r->control);
    r->control = NULL;
    vip_follows(&r->vip);
    step(r);
}

static void linked(void *ctx, int fd)
{
    static const struct role_link_handlers handlers = {.message = told, .closed = control_gone};
    struct vip_role *r = ctx;
    if (r->control)
        control_gone(r, 0);
    int rc = role_link_new(r->env->loop, fd, &handlers, r, &r->control);
    if (rc < 0) {
        log_err("link to control: %s", err_text(rc));
        close(fd);
    }
}

/* ---- start ---- */

static int open_link(struct vip_role *r, struct err *err)
{
    const struct net_addr *a = &r->env->start.network.virtual_addr;
    struct packet_card card;
    int rc = route_link_index(r->netlink_fd, r->link, &r->index, err);
    if (rc == 0)
        rc = packet_open(r->link, a->family == 6 ? PACKET_IPV6_NEIGHBORS : PACKET_ARP, &r->packet_fd, &card, err);
    if (rc == 0 && (rc = loop_fd_add(r->env->loop, &r->watch, r->packet_fd, POLL_IN)) < 0)
        rc = err_set(err, -rc, "%s: %s", r->link, err_text(rc));
    if (rc < 0)
        return rc;
    vip_init(&r->vip, a, card.mac);
    loop_timer_init(&r->timer, step, r);
    step(r);
    role_env_on_link(r->env, ROLE_CONTROL, linked, r);
    return 0;
}

/* The machine's own address, and with it the network, may come later. */
static void look(void *ctx)
{
    struct vip_role *r = ctx;
    struct err err = {0};
    if (!machine_link_of(&r->env->start.network.virtual_addr, r->link)) {
        role_env_status(r->env, "no subnet of this node contains the virtual IP %s", r->text);
        loop_timer_set(r->env->loop, &r->timer, LOOK_MS);
    } else if (open_link(r, &err) < 0) {
        role_exit_fail(r->env, "virtual IP %s: %s", r->text, err.text);
    } else {
        role_env_ready(r->env);
    }
}

int vip_role_run(struct role_env *env, struct err *err)
{
    struct vip_role r = {.env = env, .packet_fd = -1, .netlink_fd = -1};
    int rc = netlink_open(NETLINK_ROUTE_FAMILY, -1, &r.netlink_fd, err);
    if (rc < 0)
        return rc;
    net_addr_format(&env->start.network.virtual_addr, false, r.text);
    loop_fd_init(&r.watch, hear, &r);
    loop_timer_init(&r.timer, look, &r);
    look(&r);
    rc = role_env_loop(env, err);
    if (r.index) {
        vip_follows(&r.vip);
        step(&r);
    }
    role_link_free(r.control);
    loop_timer_cancel(env->loop, &r.timer);
    loop_fd_remove(env->loop, &r.watch);
    if (r.packet_fd >= 0)
        close(r.packet_fd);
    close(r.netlink_fd);
    return rc;
}
