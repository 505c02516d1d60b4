/*
 * The places of a DaemonSet. A change of a pod or node makes one place dirty, and only dirty places are
 * looked at: the work for one change does not grow with the cluster.
 *
 * Invariant: counts are the sums of the places' facts, and each place is in those lists that its last
 * look put it in.
 */
#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "controlplane/controllers/workloads/daemonset.h"

struct daemon_set *daemon_set_new(const char *uid)
{
    struct daemon_set *d = mem_zalloc(sizeof *d);
    if (!d)
        return NULL;
    list_init(&d->dirty);
    list_init(&d->todo);
    list_init(&d->old_idle);
    list_init(&d->old_served);
    d->uid = mem_strdup(uid);
    if (d->uid)
        return d;
    daemon_set_free(d);
    return NULL;
}

static void place_free(void *place)
{
    struct place *p = place;
    list_remove(&p->dirty);
    list_remove(&p->todo);
    list_remove(&p->old);
    mem_free(p);
}

void daemon_set_free(struct daemon_set *d)
{
    if (!d)
        return;
    map_done(&d->places, place_free);
    ordered_done(&d->late);
    mem_free(d->uid);
    mem_free(d->hash);
    mem_free(d);
}

static void move(struct list *link, struct list *to)
{
    list_remove(link);
    if (to)
        list_push_back(to, link);
}

void daemon_set_touch(struct daemon_set *d, const char *node)
{
    struct place *p = map_get(&d->places, str_of(node));
    size_t n = strlen(node) + 1;
    if (!p) {
        p = mem_zalloc(sizeof *p + n);
        if (!p)
            return;
        memcpy(p->node, node, n);
        list_init(&p->dirty);
        list_init(&p->todo);
        list_init(&p->old);
        if (map_set(&d->places, str_of(node), p, NULL) < 0) {
            mem_free(p);
            return;
        }
    }
    move(&p->dirty, &d->dirty);
}

void daemon_set_due(struct daemon_set *d, struct place *p, int64_t due_s)
{
    char key[2 * sizeof due_s];
    ordered_remove(&d->late, p->late);
    ordered_put_i64(key, due_s);
    ordered_put_i64(key + sizeof due_s, (int64_t)d->late.added);
    p->late = due_s ? ordered_at(&d->late, str_make(key, sizeof key)) : NULL;
    if (p->late)
        p->late->value = p;
    else if (due_s)
        move(&p->dirty, &d->dirty);
}

static void set_facts(struct daemon_set *d, struct place *p, unsigned facts)
{
    for (unsigned i = 0; i < PLACE_FACTS; i++)
        d->counts[i] += (int64_t)(facts >> i & 1) - (int64_t)(p->facts >> i & 1);
    p->facts = facts;
    ASSERT(d->counts[PLACE_SERVED] >= 0 && d->counts[PLACE_SERVED] <= d->counts[PLACE_DESIRED]);
    ASSERT(d->counts[PLACE_DESIRED] + d->counts[PLACE_STRAY] <= (int64_t)d->places.count);
}

static void look(struct daemon_set *d, struct place *p, const struct daemon_want *w)
{
    struct arena a CLEANUP_ARENA;
    struct place_view v;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    place_look(w, &a, p->node, &v);
    if (a.failed) { /* it stays dirty */
        move(&p->dirty, &d->dirty);
        return;
    }
    bool act = v.create;
    for (size_t i = 0; i < v.count; i++)
        act |= v.pods[i].drop || v.pods[i].release;
    set_facts(d, p, v.facts);
    move(&p->dirty, NULL);
    move(&p->todo, act ? &d->todo : NULL);
    move(&p->old, !v.old ? NULL : v.old->available ? &d->old_served : &d->old_idle);
    daemon_set_due(d, p, v.wait_s ? w->now_s + v.wait_s : 0);
    if (!v.facts && !v.count) {
        daemon_set_due(d, p, 0);
        map_remove(&d->places, str_of(p->node));
        place_free(p);
    }
}

bool daemon_set_refresh(struct daemon_set *d, const struct daemon_want *w, int most, int64_t *ret_due_s)
{
    const struct ordered_entry *next;
    while ((next = ordered_nth(&d->late, 0)) && ordered_get_i64(next->key) <= w->now_s) {
        struct place *p = next->value;
        daemon_set_due(d, p, 0);
        move(&p->dirty, &d->dirty);
    }
    for (; most > 0 && !list_empty(&d->dirty); most--)
        look(d, LIST_FIRST(&d->dirty, struct place, dirty), w);
    next = ordered_nth(&d->late, 0);
    *ret_due_s = next ? ordered_get_i64(next->key) : 0;
    return list_empty(&d->dirty);
}
