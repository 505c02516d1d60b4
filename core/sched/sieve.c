/* See sieve.h. Invariant: piles, reasons and refusals are the sums of the slots; a slot is right
 * unless its node has changed after `generation`. */
#include "sched/sieve.h"

#include "base/limits.h"
#include "sched/counts/tally.h"

enum { KEPT = 64, REFUSALS_A_FIND = 3 };

struct slot {              /* of the node with that index; all zero: not looked at */
    uint32_t why, useless; /* bits by reason: of its refusal, and of preemption's */
    uint32_t by;           /* bits by part */
    uint32_t next, prev;   /* its pile is a ring */
    uint8_t pile;
    bool piled, given_up;
};

struct sched_sieve {
    struct list link; /* on sched_state.sieves; the last used first */
    struct sched_state *state;
    size_t parts;
    uint64_t digest, generation;
    struct slot *slots;
    size_t slot_count, slot_size, given_up;
    struct pile {
        uint32_t first, count;
    } piles[SCHED_PILES];
    uint32_t refusals[SCHED_PLUGINS];
    struct sched_reasons why, useless;
    size_t key_bytes;
    char key[];
};

/* ---- what pods have in common ---- */

void sched_basis_member(const struct sched_part *p, const char *path, struct buf *key)
{
    const struct json *member = json_path(p->cycle->pod.class->tree, path);
    if (member)
        json_write(key, member);
    buf_putc(key, ';');
}

/* Priority decides which nominated pods are in the way, and who can be a victim. */
static void make_key(struct sched_cycle *c)
{
    struct buf key CLEANUP_BUF = {0};
    uint64_t digest = 0;
    if (c->key.p)
        return;
    buf_init(&key, LIMIT_REQUEST_ARENA);
    sched_basis_member(c->parts, "spec.schedulerName", &key);
    buf_put_i64(&key, c->pod.class->priority);
    for (; c->keyed < c->part_count; c->keyed++) {
        struct sched_part *p = &c->parts[c->keyed];
        if (p->filters && !p->plugin->basis)
            break;
        buf_putc(&key, '\n');
        if (p->filters)
            digest = sched_digest(digest, p->plugin->basis(p, &key));
        p->key_bytes = buf_len(&key);
        p->digest = digest;
    }
    c->key = arena_str(c->arena, buf_str(&key));
    if (key.failed || !c->key.p)
        c->keyed = 0;
}

static struct str key_of(const struct sched_cycle *c, size_t parts)
{
    return str_make(c->key.p, c->parts[parts - 1].key_bytes);
}

uint64_t sched_refusal_hash(struct sched_cycle *c)
{
    if (c->refused || !c->refused_by || c->advice)
        return 0;
    size_t parts = 32 - (size_t)__builtin_clz(c->refused_by);
    make_key(c);
    return parts > c->keyed ? 0 : sched_digest(str_hash(key_of(c, parts)), c->pod.class->preempts);
}

/* ---- slots ---- */

static void pile_on(struct sched_sieve *v, uint32_t at, enum sched_pile which)
{
    struct pile *pile = &v->piles[which];
    struct slot *slot = &v->slots[at];
    slot->piled = true;
    slot->pile = which;
    if (pile->count++ == 0)
        pile->first = slot->prev = at;
    slot->next = pile->first;
    slot->prev = v->slots[pile->first].prev;
    v->slots[slot->prev].next = at;
    v->slots[slot->next].prev = at;
}

static void pile_off(struct sched_sieve *v, uint32_t at)
{
    struct slot *slot = &v->slots[at];
    struct pile *pile = &v->piles[slot->pile];
    if (!slot->piled)
        return;
    slot->piled = false;
    v->slots[slot->prev].next = slot->next;
    v->slots[slot->next].prev = slot->prev;
    pile->first = pile->first == at ? slot->next : pile->first;
    pile->count--;
}

static void blame(struct sched_sieve *v, struct slot *slot, size_t part)
{
    v->refusals[part] += !(slot->by >> part & 1);
    slot->by |= 1U << part;
}

static void slot_clear(struct sched_sieve *v, uint32_t at)
{
    struct slot *slot = &v->slots[at];
    pile_off(v, at);
    for (; slot->why; slot->why &= slot->why - 1)
        v->why.at[__builtin_ctz(slot->why)].nodes--;
    for (; slot->useless; slot->useless &= slot->useless - 1)
        v->useless.at[__builtin_ctz(slot->useless)].nodes--;
    for (; slot->by; slot->by &= slot->by - 1)
        v->refusals[__builtin_ctz(slot->by)]--;
    v->given_up -= slot->given_up;
    slot->given_up = false;
}

static void look_at(struct sched_sieve *v, struct sched_cycle *c, struct sched_node *node)
{
    uint32_t at = (uint32_t)node->index;
    slot_clear(v, at);
    v->why.said = 0;
    enum sched_verdict verdict = sched_fits(c, node);
    if (!list_empty(&node->nominated))
        sched_state_settle(node);
    v->slots[at].why = v->why.said;
    if (verdict != SCHED_YES)
        blame(v, &v->slots[at], c->last_refusal);
    if (verdict != SCHED_NEVER)
        pile_on(v, at, verdict == SCHED_YES ? SCHED_PASSED : SCHED_HOPEFUL);
}

static bool resize(struct sched_sieve *v, size_t count)
{
    if (count > v->slot_size) {
        size_t size = count + count / 4;
        struct slot *more = mem_realloc(v->slots, size * sizeof *more);
        if (!more)
            return false;
        memset(more + v->slot_size, 0, (size - v->slot_size) * sizeof *more);
        v->slots = more;
        v->slot_size = size;
    }
    while (v->slot_count > count)
        slot_clear(v, (uint32_t)--v->slot_count);
    v->slot_count = count;
    return true;
}

/* ---- life ---- */

static void sieve_free(struct sched_sieve *v)
{
    list_remove(&v->link);
    mem_free(v->slots);
    mem_free(v);
}

void sched_sieves_trim(struct sched_state *s, size_t kept)
{
    struct sched_sieve *v, *next;
    size_t count = 0;
    LIST_EACH_SAFE(v, next, &s->sieves, link)
    {
        if (++count > kept)
            sieve_free(v);
    }
}

/* A pod is not in its own way: its nominated node counts as changed before it and after it. */
static struct sched_sieve *refresh(struct sched_sieve *v, struct sched_cycle *c)
{
    struct sched_state *s = c->state;
    const struct sched_nominated *own = map_get(&s->nominated, str_of(c->pod.uid));
    struct list *at = &s->changed;
    if (!resize(v, s->known_count)) {
        sieve_free(v);
        return NULL;
    }
    if (own)
        sched_state_touch(s, own->node);
    while (at->prev != &s->changed &&
           LIST_OF(at->prev, struct sched_node, changed_link)->changed > v->generation)
        at = at->prev;
    c->reasons = &v->why;
    c->asked = v->parts;
    for (; at != &s->changed; at = at->next)
        look_at(v, c, LIST_OF(at, struct sched_node, changed_link));
    c->reasons = NULL;
    c->asked = c->part_count;
    v->generation = c->arena->failed ? 0 : s->generation;
    if (own)
        sched_state_touch(s, own->node);
    list_remove(&v->link);
    list_push_front(&s->sieves, &v->link);
    return v;
}

struct sched_sieve *sched_sieve_find(struct sched_cycle *c)
{
    struct sched_sieve *v, *next, *best = NULL;
    LIST_EACH_SAFE(v, next, &c->state->sieves, link)
    {
        make_key(c);
        if (v->parts > c->keyed || !str_eq(key_of(c, v->parts), str_make(v->key, v->key_bytes)))
            continue;
        if (v->digest != c->parts[v->parts - 1].digest)
            sieve_free(v);
        else if (!best || v->parts > best->parts)
            best = v;
    }
    return best ? refresh(best, c) : NULL;
}

/* Of as few parts as will do, so that more pods share it and it holds longer. */
struct sched_sieve *sched_sieve_new(struct sched_cycle *c, const struct sched_sieve *had,
                                    size_t found)
{
    size_t parts = c->part_count, left = 0;
    while (parts && (left += c->parts[parts - 1].refusals) <= found * REFUSALS_A_FIND)
        parts--;
    if (parts)
        make_key(c);
    while (parts && (parts > c->keyed || !c->parts[parts - 1].refusals))
        parts--;
    if (parts <= (had ? had->parts : 0))
        return NULL;
    struct str key = key_of(c, parts);
    struct sched_sieve *v = mem_zalloc(sizeof *v + key.n);
    if (!v)
        return NULL;
    sched_sieves_trim(c->state, KEPT - 1);
    list_init(&v->link);
    v->state = c->state;
    v->parts = parts;
    v->digest = c->parts[parts - 1].digest;
    v->key_bytes = key.n;
    memcpy(v->key, key.p, key.n);
    return refresh(v, c);
}

/* ---- what it knows ---- */

size_t sched_sieve_count(const struct sched_sieve *v, enum sched_pile pile)
{
    return v ? v->piles[pile].count : 0;
}

struct sched_node *sched_sieve_next(struct sched_sieve *v, enum sched_pile pile)
{
    uint32_t at = v->piles[pile].first;
    v->piles[pile].first = v->slots[at].next;
    return v->state->known[at];
}

void sched_sieve_refusals(const struct sched_sieve *v, struct sched_cycle *c,
                          struct sched_reasons *to)
{
    if (!v)
        return;
    sched_reasons_join(to, &v->why);
    for (size_t i = 0; i < v->parts; i++)
        c->refused_by |= (uint32_t)(v->refusals[i] > 0) << i;
}

bool sched_sieve_give_up(struct sched_sieve *v, const struct sched_node *node, size_t part,
                         const struct sched_reasons *why)
{
    struct slot *slot = v ? &v->slots[node->index] : NULL;
    if (!slot || slot->pile != SCHED_HOPEFUL || (part != SCHED_PLUGINS && part >= v->parts))
        return false;
    pile_off(v, (uint32_t)node->index);
    if (part != SCHED_PLUGINS)
        blame(v, slot, part);
    v->useless.said = 0;
    sched_reasons_join(&v->useless, why);
    slot->useless = v->useless.said;
    slot->given_up = true;
    v->given_up++;
    return true;
}

size_t sched_sieve_given_up(const struct sched_sieve *v, struct sched_reasons *to)
{
    if (!v)
        return 0;
    sched_reasons_join(to, &v->useless);
    return v->given_up;
}
