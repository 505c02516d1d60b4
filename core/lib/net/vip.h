/*
 * When a node has the virtual address. Sans-I/O: what is heard goes in, what is to be done comes out, the
 * caller tells the time.
 *
 *          leads                 nobody has it
 *   AWAY ---------> CHECKING ---------------------> HELD
 *    ^                ^  |  somebody has it: asked again in a moment
 *    |                +--+                            |
 *    +------------------------------------------------+  leads no longer, or has not said so for VIP_LEASE_S
 *
 * The kernel is given the address for VIP_LEASE_S at a time, so it loses it also when all of the program
 * is gone or stands still. Who gives it up asks aloud whether anybody has it, which makes the new holder
 * announce himself: so neighbours that were told two things end with the right one.
 */
#ifndef WIRE_VIP_H
#define WIRE_VIP_H

#include "lib/net/neighbor.h"

enum { VIP_LEASE_S = 3 };
enum vip_state { VIP_AWAY, VIP_CHECKING, VIP_HELD };

struct vip {
    struct net_addr addr;
    uint8_t mac[NEIGHBOR_MAC]; /* of this node's card */
    enum vip_state state;
    int64_t led_ms;   /* when it was last said that this node leads */
    int64_t due_ms;   /* of the next probe or announcement */
    unsigned sent;    /* of them, since the state began */
    unsigned refused; /* how often in a row somebody had it */
    bool claimed;     /* somebody has it, heard since the first probe */
    bool renew, drop, ask; /* to be done at the next step */
    uint8_t other[NEIGHBOR_MAC]; /* who had it last */
};

struct vip_todo {
    bool hold; /* the kernel gets the address for VIP_LEASE_S from now on */
    bool drop; /* it loses it */
    enum neighbor_kind send; /* 0: nothing */
};

void vip_init(struct vip *v, const struct net_addr *addr, const uint8_t mac[NEIGHBOR_MAC]);
/* This node leads: to be said again and again, well within VIP_LEASE_S. */
void vip_leads(struct vip *v, int64_t now_ms);
void vip_follows(struct vip *v);
void vip_hear(struct vip *v, struct str frame, int64_t now_ms);
/* To be called after each of these and when it says: in how many ms, -1 for never. Do all of it, in this
 * order: drop, hold, send. */
int64_t vip_step(struct vip *v, int64_t now_ms, struct vip_todo *ret_todo);

#endif
