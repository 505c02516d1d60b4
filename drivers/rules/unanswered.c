/* See unanswered.h. */
#include "drivers/rules/unanswered.h"

#include "drivers/rules/match.h"
#include "kernel-glue/netlink/conntrack.h"
#include "lib/base/log.h"

#define SUBJECT "conntrack entries of unanswered connections"

struct sweep {
    const struct family *f;
    const struct map *targets, *suspects;
    struct map found;
    bool failed;
};

static bool has_target(const struct sweep *s, const struct net_addr *to, bool node_port)
{
    uint8_t key[MATCH_TARGET_BYTES];
    return map_has(s->targets,
                   str_make(key, match_target_key(s->f, RULES_TCP, to, node_port, key)));
}

static bool is_stale(void *ctx, const struct conntrack_flow *flow)
{
    struct sweep *s = ctx;
    uint8_t key[2 * MATCH_TARGET_BYTES];
    const bool translated = !net_addr_same_ip(&flow->to, &flow->answers_from) ||
                            flow->to.port != flow->answers_from.port;
    if (flow->protocol != RULES_TCP || flow->replied || !translated)
        return false;
    size_t size = match_target_key(s->f, RULES_TCP, &flow->from, false, key);
    size += match_target_key(s->f, RULES_TCP, &flow->to, false, key + size);
    if (map_has(s->suspects, str_make(key, size)))
        return true;
    if (has_target(s, &flow->to, false) || has_target(s, &flow->to, true))
        s->failed |= map_set(&s->found, str_make(key, size), NULL, NULL) < 0;
    return false;
}

static void sweep_family(struct unanswered *u, size_t six)
{
    struct sweep s = {&match_families[six], &u->targets[six], &u->suspects[six], {0}, false};
    const struct conntrack_filter filter = {
        .family = s.f->number, .protocol = RULES_TCP, .unreplied = true};
    struct err err = {0};
    if (conntrack_forget(&filter, is_stale, &s, &err) < 0 || s.failed)
        log_warn(SUBJECT ": %s", s.failed ? "out of memory" : err.text);
    map_done(&u->targets[six], NULL);
    map_init(&u->targets[six]);
    map_done(&u->suspects[six], NULL);
    u->suspects[six] = s.found;
    if (s.found.count)
        loop_timer_set(u->loop, &u->timer, UNANSWERED_SWEEP_MS);
}

static void sweep(void *ctx)
{
    struct unanswered *u = ctx;
    for (size_t six = 0; six < MATCH_FAMILIES; six++)
        if (u->targets[six].count || u->suspects[six].count)
            sweep_family(u, six);
}

void unanswered_note_change(struct unanswered *u, const struct rules_table *t)
{
    const struct rules_service *rules = t->partial ? t->former : t->services;
    const size_t count = t->partial ? t->former_count : t->service_count;
    uint8_t key[MATCH_TARGET_BYTES];
    bool failed = false;
    for (size_t i = 0; i < count; i++) {
        const struct rules_service *s = &rules[i];
        const bool six = rules_family(s) == 6;
        if (s->protocol != RULES_TCP)
            continue;
        const size_t size =
            match_target_key(&match_families[six], RULES_TCP, &s->vip, s->node_port, key);
        failed |= map_set(&u->targets[six], str_make(key, size), NULL, NULL) < 0;
        if (!loop_timer_armed(&u->timer))
            loop_timer_set(u->loop, &u->timer, UNANSWERED_SWEEP_MS);
    }
    if (failed)
        log_warn(SUBJECT ": out of memory");
}

void unanswered_init(struct unanswered *u, struct loop *loop)
{
    *u = (struct unanswered){.loop = loop};
    loop_timer_init(&u->timer, sweep, u);
}

void unanswered_done(struct unanswered *u)
{
    loop_timer_cancel(u->loop, &u->timer);
    for (size_t six = 0; six < MATCH_FAMILIES; six++) {
        map_done(&u->targets[six], NULL);
        map_done(&u->suspects[six], NULL);
    }
}
