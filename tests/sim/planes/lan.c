/*
 * Addresses that change, and the LAN on which machines find each other again (join/candidates.h).
 * Besides the machines that can be reached, a liar announces members at wrong addresses.
 */
#include "planes.h"

#include <stdlib.h>

#include "join/candidates.h"

enum { ROUND_MS = 4000, OCTETS = 24, FIRST_OCTET = STREAMS_HOSTS + 1 };

struct candidates {
    struct candidates_options o;
    struct plane *plane;
    struct loop_timer timer;
};

static struct net_addr address_of(const struct plane *p, uint16_t port)
{
    return streams_current_address(p->world->streams, p->number, port);
}

static void announce(struct candidates *c, const struct plane *member, const struct plane *at)
{
    const struct mdns_service service = {.member = store_id(member->store),
                                         .peer_port = PEERS_PORT};
    const struct net_addr address = address_of(at, 6443);
    c->o.found(c->o.ctx, &address, &service);
}

static void next_round(void *ctx)
{
    struct candidates *c = ctx;
    struct world *w = c->plane->world;
    for (int i = 0; i < w->plane_count && w->moves; i++) {
        const struct plane *p = &w->planes[i];
        if (p->control && sim_chance(2))
            announce(c, p, &w->planes[sim_below((uint64_t)w->plane_count)]);
        if (p->control && !(w->lossy && sim_chance(2)))
            announce(c, p, p);
    }
    loop_timer_set(c->plane->loop, &c->timer, ROUND_MS);
}

int candidates_new(const struct candidates_options *o, struct candidates **ret_candidates)
{
    struct candidates *c = calloc(1, sizeof *c);
    if (!c)
        abort();
    *c = (struct candidates){.o = *o, .plane = LIST_OF(o->env, struct plane, env)};
    loop_timer_init(&c->timer, next_round, c);
    loop_timer_set(c->plane->loop, &c->timer, 0);
    *ret_candidates = c;
    return 0;
}

void candidates_free(struct candidates *c)
{
    if (c)
        loop_timer_cancel(c->plane->loop, &c->timer);
    free(c);
}

static void move(struct plane *p, uint8_t octet)
{
    plane_down(p, true);
    streams_move(p->world->streams, p->number, octet);
    trace(p->world, "plane %d: moves to 10.0.0.%d", p->number, octet);
    p->world->moves++;
}

/* A machine that has the address already gets this one's. */
static void move_at_random(struct plane *p)
{
    struct world *w = p->world;
    const struct plane *some = &w->planes[sim_below((uint64_t)w->plane_count)];
    const uint8_t old = address_of(p, 0).ip[3];
    const uint8_t new =
        sim_chance(2) ? address_of(some, 0).ip[3] : (uint8_t)(FIRST_OCTET + sim_below(OCTETS));
    for (int i = 0; i < w->plane_count; i++)
        if (i != p->number && address_of(&w->planes[i], 0).ip[3] == new)
            move(&w->planes[i], old);
    move(p, new);
}

void lan_renumber(struct world *w)
{
    const bool all = sim_chance(2);
    const int one = (int)sim_below((uint64_t)w->plane_count);
    for (int i = 0; i < w->plane_count; i++)
        if (all || i == one)
            move_at_random(&w->planes[i]);
}

const char *lan_check(struct world *w)
{
    const struct raft_members *members = store_members(leading(w)->store);
    for (int i = 0; i < w->plane_count; i++) {
        const struct net_addr at = address_of(&w->planes[i], PEERS_PORT);
        const struct raft_member *m = raft_members_find(members, store_id(w->planes[i].store));
        char text[NET_ADDR_TEXT];
        if (!cstr_eq(m->address, net_addr_format(&at, true, text)))
            return "the membership has an outdated address";
    }
    return NULL;
}
