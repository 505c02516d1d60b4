/* The scheduling queue. See queue.h. */
#include "controlplane/scheduler/queue.h"

#include "controlplane/scheduler/counts/domain_counts.h"
#include "controlplane/scheduler/profile.h"

enum { BACKOFF_FIRST_MS = 1000, BACKOFF_LONGEST_MS = 10 * 1000, UNSCHEDULABLE_MS = 300 * 1000 };
enum { ROUND_PODS = 100 }; /* of each namespace */

/* ---- heaps ---- */

static void heap_put(struct sched_heap *h, size_t i, struct sched_item *it)
{
    h->at[i] = it;
    it->at = i;
}

static void heap_settle(struct sched_heap *h, size_t i)
{
    struct sched_item *it = h->at[i];
    for (; i && h->before(it, h->at[(i - 1) / 2]); i = (i - 1) / 2)
        heap_put(h, i, h->at[(i - 1) / 2]);
    for (size_t child; (child = 2 * i + 1) < h->count; i = child) {
        child += child + 1 < h->count && h->before(h->at[child + 1], h->at[child]);
        if (!h->before(h->at[child], it))
            break;
        heap_put(h, i, h->at[child]);
    }
    heap_put(h, i, it);
}

static bool heap_add(struct sched_heap *h, struct sched_item *it)
{
    if (h->count == h->size) {
        size_t size = h->size ? h->size * 2 : 64;
        struct sched_item **more = mem_realloc(h->at, size * sizeof *more);
        if (!more)
            return false;
        h->at = more;
        h->size = size;
    }
    h->at[h->count] = it;
    heap_settle(h, h->count++);
    return true;
}

static void heap_remove(struct sched_heap *h, struct sched_item *it)
{
    size_t i = it->at;
    struct sched_item *last = h->at[--h->count];
    if (last == it)
        return;
    h->at[i] = last;
    heap_settle(h, i);
}

static bool more_important(const struct sched_item *a, const struct sched_item *b)
{
    int64_t pa = a->class->priority, pb = b->class->priority;
    return pa != pb ? pa > pb : a->round != b->round ? a->round < b->round : a->order < b->order;
}

static bool due_earlier(const struct sched_item *a, const struct sched_item *b)
{
    return a->due_ms != b->due_ms ? a->due_ms < b->due_ms : a->order < b->order;
}

/* ---- crowds ---- */

/* Refused pods that are alike for the plugins that refused them; never empty. */
struct sched_crowd {
    struct list link, items;
    uint64_t hash;
    size_t count;
    uint32_t by;  /* bit by plugin that refused any of them */
    bool scouted; /* what one of them is told holds for all */
};

static struct sched_item *first_of(const struct sched_crowd *c)
{
    return LIST_FIRST(&c->items, struct sched_item, crowd_link);
}

static struct str key_of(const uint64_t *hash)
{
    return str_make((const char *)hash, sizeof *hash);
}

/* A scout that comes back keeps its place. */
static bool crowd_join(struct sched_queue *q, struct sched_item *it, struct sched_refusal r)
{
    uint64_t hash = r.hash ? sched_digest(r.hash, it->nominated != NULL) : sched_digest(it->class->id, 2ULL * r.by + r.early);
    struct sched_crowd *c = map_get(&q->crowds, key_of(&hash));
    if (!c) {
        c = mem_alloc(sizeof *c);
        if (!c || map_set(&q->crowds, key_of(&hash), c, NULL) < 0) {
            mem_free(c);
            return false;
        }
        *c = (struct sched_crowd){.hash = hash, .scouted = r.hash != 0};
        list_init(&c->items);
        list_push_back(r.early ? &q->deaf : &q->listening, &c->link);
    }
    it->crowd = c;
    c->count++;
    c->by |= r.by;
    (it->scouts == hash ? list_push_front : list_push_back)(&c->items, &it->crowd_link);
    it->scouts = it->scouts == hash ? 0 : it->scouts;
    return true;
}

/* The crowd goes with its last pod. */
static void crowd_again(struct sched_queue *q, struct sched_crowd *c)
{
    for (bool last = false; !last;) {
        last = c->scouted || c->items.next == c->items.prev;
        first_of(c)->scouts = c->scouted ? c->hash : 0;
        sched_queue_again(q, first_of(c));
    }
}

/* This pod no longer speaks for its crowd: the next one goes. */
static void relieve(struct sched_queue *q, struct sched_item *it)
{
    struct sched_crowd *c = it->scouts ? map_get(&q->crowds, key_of(&it->scouts)) : NULL;
    it->scouts = 0;
    if (c)
        crowd_again(q, c);
}

static void crowd_leave(struct sched_queue *q, struct sched_item *it)
{
    struct sched_crowd *c = it->crowd;
    if (!c)
        return;
    it->crowd = NULL;
    list_remove(&it->crowd_link);
    if (--c->count)
        return;
    map_remove(&q->crowds, key_of(&c->hash));
    list_remove(&c->link);
    mem_free(c);
}

/* ---- items ---- */

static struct sched_heap *heap_of(struct sched_queue *q, enum sched_wait wait)
{
    return wait == SCHED_ACTIVE ? &q->active : wait == SCHED_BACKOFF ? &q->backoff
                                           : wait == SCHED_ERROR     ? &q->errors
                                                                     : NULL;
}

static void leave(struct sched_queue *q, struct sched_item *it)
{
    struct sched_heap *h = heap_of(q, it->wait);
    if (h)
        heap_remove(h, it);
    list_remove(&it->link);
    crowd_leave(q, it);
}

static uint64_t next_round(struct sched_queue *q, const char *namespace)
{
    if (!q->active.count) {
        map_done(&q->positions, mem_free);
        map_init(&q->positions);
        return q->round;
    }
    uint64_t *position = map_get(&q->positions, str_of(namespace));
    if (!position && (!(position = mem_zalloc(sizeof *position)) ||
                      map_set(&q->positions, str_of(namespace), position, NULL) < 0)) {
        mem_free(position);
        return q->round;
    }
    if (*position < q->round * ROUND_PODS)
        *position = q->round * ROUND_PODS;
    return (*position)++ / ROUND_PODS;
}

static void enter(struct sched_queue *q, struct sched_item *it, enum sched_wait wait)
{
    struct sched_heap *h = heap_of(q, wait);
    leave(q, it);
    it->wait = wait;
    if (wait == SCHED_ACTIVE)
        it->round = next_round(q, it->namespace);
    if (h && heap_add(h, it))
        return;
    if (h) { /* no memory: found again when its time is over */
        it->wait = SCHED_UNSCHEDULABLE;
        it->flush_ms = loop_now_ms(q->loop) + UNSCHEDULABLE_MS;
    }
    list_push_back(it->wait == SCHED_UNSCHEDULABLE ? &q->unschedulable : &q->aside, &it->link);
}

static void item_free(struct sched_queue *q, struct sched_item *it)
{
    crowd_leave(q, it);
    sched_class_unref(q->state, it->class);
    mem_free(it->namespace);
    mem_free(it->name);
    mem_free(it->uid);
    mem_free(it->nominated);
    event_series_done(&it->failures_told);
    mem_free(it);
}

void sched_queue_init(struct sched_queue *q, struct loop *l, struct sched_state *state)
{
    *q = (struct sched_queue){.loop = l, .state = state};
    q->active.before = more_important;
    q->backoff.before = q->errors.before = due_earlier;
    list_init(&q->unschedulable);
    list_init(&q->listening);
    list_init(&q->deaf);
    list_init(&q->aside);
}

void sched_queue_done(struct sched_queue *q)
{
    struct map_iter it;
    void *value;
    map_iter_init(&q->items, &it);
    while (map_iter_next(&q->items, &it, NULL, &value))
        item_free(q, value);
    map_done(&q->items, NULL);
    map_done(&q->crowds, NULL);
    map_done(&q->positions, mem_free);
    mem_free(q->active.at);
    mem_free(q->backoff.at);
    mem_free(q->errors.at);
}

static struct sched_item *item_new(struct sched_queue *q, const struct object *pod, struct sched_class *class)
{
    struct sched_item *it = mem_zalloc(sizeof *it);
    if (!it)
        return NULL;
    list_init(&it->link);
    it->wait = SCHED_TAKEN;
    it->class = sched_class_ref(class);
    it->namespace = mem_strdup(pod->namespace);
    it->name = mem_strdup(pod->name);
    it->uid = mem_strdup(pod->uid);
    it->order = q->next_order++;
    if (!it->namespace || !it->name || !it->uid || map_set(&q->items, str_of(pod->uid), it, NULL) < 0) {
        item_free(q, it);
        return NULL;
    }
    return it;
}

struct sched_item *sched_queue_find(struct sched_queue *q, const char *uid)
{
    return map_get(&q->items, str_of(uid));
}

/* Its place in a heap follows from its class. */
static void change_class(struct sched_queue *q, struct sched_item *it, struct sched_class *class)
{
    struct sched_class *old = it->class;
    if (it->wait != SCHED_TAKEN)
        leave(q, it);
    it->class = sched_class_ref(class);
    sched_class_unref(q->state, old);
    if (it->wait == SCHED_TAKEN)
        return;
    it->wait = SCHED_TAKEN;
    enter(q, it, SCHED_ACTIVE);
}

struct sched_item *sched_queue_add(struct sched_queue *q, const struct object *pod, struct sched_class *class,
                                   const struct sched_profile *profile, bool gated)
{
    struct sched_item *it = sched_queue_find(q, pod->uid);
    bool new = !it;
    if (new)
        it = item_new(q, pod, class);
    if (!it)
        return NULL;
    it->profile = profile;
    if (!new && it->class != class)
        change_class(q, it, class);
    if (gated)
        enter(q, it, SCHED_GATED);
    else if (new || it->wait == SCHED_GATED)
        enter(q, it, SCHED_ACTIVE);
    return it;
}

void sched_queue_remove(struct sched_queue *q, const char *uid)
{
    struct sched_item *it = map_remove(&q->items, str_of(uid));
    if (!it)
        return;
    leave(q, it);
    relieve(q, it);
    item_free(q, it);
}

/* ---- turns ---- */

struct sched_item *sched_queue_take(struct sched_queue *q, int64_t now_ms)
{
    struct sched_item *it;
    while ((it = LIST_FIRST(&q->unschedulable, struct sched_item, link)) && it->flush_ms <= now_ms)
        enter(q, it, SCHED_ACTIVE);
    while (q->errors.count && q->errors.at[0]->due_ms <= now_ms)
        enter(q, q->errors.at[0], SCHED_ACTIVE);
    while (q->backoff.count && q->backoff.at[0]->due_ms <= now_ms)
        enter(q, q->backoff.at[0], SCHED_ACTIVE);
    it = q->active.count ? q->active.at[0] : q->backoff.count ? q->backoff.at[0] : NULL;
    if (q->active.count)
        q->round = it->round;
    if (it)
        enter(q, it, SCHED_TAKEN);
    return it;
}

static void count_failure(struct sched_queue *q, struct sched_item *it)
{
    int64_t ms = BACKOFF_FIRST_MS;
    for (unsigned i = 0; i < it->failures && ms < BACKOFF_LONGEST_MS; i++)
        ms *= 2;
    it->failures++;
    it->due_ms = loop_now_ms(q->loop) + (ms < BACKOFF_LONGEST_MS ? ms : BACKOFF_LONGEST_MS);
    it->order = q->next_order++;
}

void sched_queue_placed(struct sched_queue *q, struct sched_item *it)
{
    relieve(q, it);
}

void sched_queue_refused(struct sched_queue *q, struct sched_item *it, struct sched_refusal refusal)
{
    count_failure(q, it);
    it->flush_ms = loop_now_ms(q->loop) + UNSCHEDULABLE_MS;
    enter(q, it, SCHED_UNSCHEDULABLE);
    if (!crowd_join(q, it, refusal))
        enter(q, it, SCHED_ERROR);
    relieve(q, it);
}

void sched_queue_failed(struct sched_queue *q, struct sched_item *it)
{
    count_failure(q, it);
    enter(q, it, SCHED_ERROR);
    relieve(q, it);
}

/* ---- events ---- */

void sched_queue_again(struct sched_queue *q, struct sched_item *it)
{
    if (it->wait != SCHED_UNSCHEDULABLE)
        return;
    enter(q, it, it->due_ms > loop_now_ms(q->loop) ? SCHED_BACKOFF : SCHED_ACTIVE);
}

static bool helps(const struct sched_crowd *c, const struct sched_event *e)
{
    const struct sched_item *it = first_of(c);
    if (!c->by)
        return true; /* there was no node at all */
    for (size_t i = 0; i < it->profile->count; i++) {
        const struct sched_plugin *p = it->profile->at[i].plugin;
        if (c->by & 1u << i && p->changes & e->change &&
            (!p->helps || p->helps(it->profile->at[i].self, it->class, e)))
            return true;
    }
    return false;
}

/* On its nominated node a pod differs from its crowd. */
static void wake_nominated(struct sched_queue *q, const struct sched_event *event)
{
    const struct sched_nominated *m;
    LIST_EACH(m, &event->node->nominated, link)
    {
        struct sched_item *it = sched_queue_find(q, m->uid);
        if (it && it->crowd && helps(it->crowd, event))
            sched_queue_again(q, it);
    }
}

void sched_queue_event(struct sched_queue *q, const struct sched_event *event)
{
    struct sched_crowd *c, *next;
    if (event->node)
        wake_nominated(q, event);
    LIST_EACH_SAFE(c, next, &q->listening, link)
        if (helps(c, event))
            crowd_again(q, c);
}

void sched_queue_retry(struct sched_queue *q, const struct sched_plugin *plugin, bool early_too)
{
    struct list *lists[] = {&q->listening, &q->deaf};
    struct sched_crowd *c, *next;
    for (int i = 0; i <= early_too; i++)
        LIST_EACH_SAFE(c, next, lists[i], link)
            if (c->by & sched_profile_bit(first_of(c)->profile, plugin))
                crowd_again(q, c);
}

size_t sched_queue_refused_by(const struct sched_queue *q, const struct sched_profile *profile,
                              const struct sched_plugin *plugin)
{
    const struct list *lists[] = {&q->listening, &q->deaf};
    const struct sched_crowd *c;
    uint32_t bit = sched_profile_bit(profile, plugin);
    size_t count = 0;
    for (size_t i = 0; i < 2; i++)
        LIST_EACH(c, lists[i], link)
            count += first_of(c)->profile == profile && c->by & bit ? c->count : 0;
    return count;
}

int64_t sched_queue_wait(const struct sched_queue *q, int64_t now_ms)
{
    const struct sched_item *it = LIST_FIRST(&q->unschedulable, struct sched_item, link);
    int64_t due = it ? it->flush_ms : INT64_MAX;
    if (q->active.count || q->backoff.count)
        return 0;
    if (q->errors.count && q->errors.at[0]->due_ms < due)
        due = q->errors.at[0]->due_ms;
    return due == INT64_MAX ? due : due > now_ms ? due - now_ms : 0;
}
