/* See filter_cache.h. Invariant: the rings and the counts of reasons and rejections are the sums
 * over the slots. A node's slot is valid unless the node changed after `generation`. */
#include "controlplane/scheduler/filter_cache.h"

#include "controlplane/scheduler/counts/domain_counts.h"
#include "lib/base/limits.h"

enum { KEPT = 64, REFUSALS_A_FIND = 3 };

struct slot {              /* of the node with that index; all zero: not evaluated */
    uint32_t why, useless; /* bits by reason: of its refusal, and of preemption's */
    uint32_t by;           /* bits by part */
    uint32_t next, prev;   /* in the ring of its result */
    uint8_t result;
    bool piled, given_up;
};

struct sched_filter_cache {
    struct list link; /* on sched_state.filter_caches, most recently used first */
    struct sched_state *state;
    size_t parts;
    uint64_t digest, generation;
    struct slot *slots;
    size_t slot_count, slot_size, given_up;
    struct result {
        uint32_t first, count;
    } rings[SCHED_FILTER_RESULTS];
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

static void link_slot(struct sched_filter_cache *v, uint32_t at, enum sched_filter_result which)
{
    struct result *result = &v->rings[which];
    struct slot *slot = &v->slots[at];
    slot->piled = true;
    slot->result = which;
    if (result->count++ == 0)
        result->first = slot->prev = at;
    slot->next = result->first;
    slot->prev = v->slots[result->first].prev;
    v->slots[slot->prev].next = at;
    v->slots[slot->next].prev = at;
}

static void unlink_slot(struct sched_filter_cache *v, uint32_t at)
{
    struct slot *slot = &v->slots[at];
    struct result *result = &v->rings[slot->result];
    if (!slot->piled)
        return;
    slot->piled = false;
    v->slots[slot->prev].next = slot->next;
    v->slots[slot->next].prev = slot->prev;
    result->first = result->first == at ? slot->next : result->first;
    result->count--;
}

static void count_rejection(struct sched_filter_cache *v, struct slot *slot, size_t part)
{
    v->refusals[part] += !(slot->by >> part & 1);
    slot->by |= 1U << part;
}

static void slot_clear(struct sched_filter_cache *v, uint32_t at)
{
    struct slot *slot = &v->slots[at];
    unlink_slot(v, at);
    for (; slot->why; slot->why &= slot->why - 1)
        v->why.at[__builtin_ctz(slot->why)].nodes--;
    for (; slot->useless; slot->useless &= slot->useless - 1)
        v->useless.at[__builtin_ctz(slot->useless)].nodes--;
    for (; slot->by; slot->by &= slot->by - 1)
        v->refusals[__builtin_ctz(slot->by)]--;
    v->given_up -= slot->given_up;
    slot->given_up = false;
}

static void look_at(struct sched_filter_cache *v, struct sched_cycle *c, struct sched_node *node)
{
    uint32_t at = (uint32_t)node->index;
    slot_clear(v, at);
    v->why.said = 0;
    enum sched_verdict verdict = sched_fits(c, node);
    if (!list_empty(&node->nominated))
        sched_state_settle(node);
    v->slots[at].why = v->why.said;
    if (verdict != SCHED_YES)
        count_rejection(v, &v->slots[at], c->last_refusal);
    if (verdict != SCHED_NEVER)
        link_slot(v, at, verdict == SCHED_YES ? SCHED_PASSED : SCHED_PREEMPTIBLE);
}

static bool resize(struct sched_filter_cache *v, size_t count)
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

/* ---- lifecycle ---- */

static void filter_cache_free(struct sched_filter_cache *v)
{
    list_remove(&v->link);
    mem_free(v->slots);
    mem_free(v);
}

void sched_filter_caches_trim(struct sched_state *s, size_t kept)
{
    struct sched_filter_cache *v, *next;
    size_t count = 0;
    LIST_EACH_SAFE (v, next, &s->filter_caches, link) {
        if (++count > kept)
            filter_cache_free(v);
    }
}

/* A pod does not block itself: its nominated node counts as changed before and after its cycle. */
static struct sched_filter_cache *refresh(struct sched_filter_cache *v, struct sched_cycle *c)
{
    struct sched_state *s = c->state;
    const struct sched_nominated *own = map_get(&s->nominated, str_of(c->pod.uid));
    struct list *at = &s->changed;
    if (!resize(v, s->known_count)) {
        filter_cache_free(v);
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
    v->generation = c->arena->failed || c->error ? 0 : s->generation;
    if (own)
        sched_state_touch(s, own->node);
    list_remove(&v->link);
    list_push_front(&s->filter_caches, &v->link);
    return v;
}

struct sched_filter_cache *sched_filter_cache_find(struct sched_cycle *c)
{
    struct sched_filter_cache *v, *next, *best = NULL;
    LIST_EACH_SAFE (v, next, &c->state->filter_caches, link) {
        make_key(c);
        if (v->parts > c->keyed || !str_eq(key_of(c, v->parts), str_make(v->key, v->key_bytes)))
            continue;
        if (v->digest != c->parts[v->parts - 1].digest)
            filter_cache_free(v);
        else if (!best || v->parts > best->parts)
            best = v;
    }
    return best ? refresh(best, c) : NULL;
}

/* Covers as few plugins as possible, so that more pods share it and it stays valid longer. */
struct sched_filter_cache *
sched_filter_cache_new(struct sched_cycle *c, const struct sched_filter_cache *had, size_t found)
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
    struct sched_filter_cache *v = mem_alloc(sizeof *v + key.n);
    if (!v)
        return NULL;
    memset(v, 0, offsetof(struct sched_filter_cache, why));
    sched_reasons_init(&v->why);
    sched_reasons_init(&v->useless);
    sched_filter_caches_trim(c->state, KEPT - 1);
    list_init(&v->link);
    v->state = c->state;
    v->parts = parts;
    v->digest = c->parts[parts - 1].digest;
    v->key_bytes = key.n;
    memcpy(v->key, key.p, key.n);
    return refresh(v, c);
}

/* ---- queries ---- */

size_t sched_filter_cache_count(const struct sched_filter_cache *v, enum sched_filter_result result)
{
    return v ? v->rings[result].count : 0;
}

struct sched_node *sched_filter_cache_next(struct sched_filter_cache *v,
                                           enum sched_filter_result result)
{
    uint32_t at = v->rings[result].first;
    v->rings[result].first = v->slots[at].next;
    return v->state->known[at];
}

void sched_filter_cache_refusals(const struct sched_filter_cache *v, struct sched_cycle *c,
                                 struct sched_reasons *to)
{
    if (!v)
        return;
    sched_reasons_join(to, &v->why);
    for (size_t i = 0; i < v->parts; i++)
        c->refused_by |= (uint32_t)(v->refusals[i] > 0) << i;
}

bool sched_filter_cache_give_up(struct sched_filter_cache *v, const struct sched_node *node,
                                size_t part, const struct sched_reasons *why)
{
    struct slot *slot = v ? &v->slots[node->index] : NULL;
    if (!slot || slot->result != SCHED_PREEMPTIBLE || (part != SCHED_PLUGINS && part >= v->parts))
        return false;
    unlink_slot(v, (uint32_t)node->index);
    if (part != SCHED_PLUGINS)
        count_rejection(v, slot, part);
    v->useless.said = 0;
    for (size_t i = 0; i < why->count; i++)
        sched_reasons_note(&v->useless, why->at[i].text);
    slot->useless = v->useless.said;
    slot->given_up = true;
    v->given_up++;
    return true;
}

size_t sched_filter_cache_given_up(const struct sched_filter_cache *v, struct sched_reasons *to)
{
    if (!v)
        return 0;
    sched_reasons_join(to, &v->useless);
    return v->given_up;
}
