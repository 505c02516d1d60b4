/* See roster.h. Invariant: counts, weight and ordinals are the sums of the pods' verdicts. */
#include "ctl/workloads/roster.h"

#include "base/assert.h"
#include "base/limits.h"

enum { READS = 1000, AGAIN_S = 1, MARK_BYTES = 9, NAME_BYTES = 256 };

/* ---- ordinals ---- */

static struct str mark(char to[MARK_BYTES], unsigned fact, int64_t ordinal)
{
    to[0] = (char)fact;
    ordered_put_i64(to + 1, ordinal);
    return str_make(to, MARK_BYTES);
}

static size_t rank(const struct roster *r, unsigned fact, int64_t ordinal)
{
    char key[MARK_BYTES];
    return ordered_rank(&r->ordinals, mark(key, fact, ordinal));
}

static int64_t ordinal_at(const struct roster *r, size_t at)
{
    return ordered_get_i64(ordered_nth(&r->ordinals, at)->key + 1);
}

int64_t roster_count(const struct roster *r, unsigned fact, int64_t from, int64_t end)
{
    return from < end && r->counts[fact] ? (int64_t)(rank(r, fact, end) - rank(r, fact, from)) : 0;
}

int64_t roster_pods_at(const struct roster *r, unsigned fact, int64_t ordinal)
{
    if (!roster_count(r, fact, ordinal, ordinal + 1))
        return 0;
    return (int64_t)ordered_nth(&r->ordinals, rank(r, fact, ordinal))->number;
}

int64_t roster_first(const struct roster *r, unsigned fact, int64_t from, int64_t end)
{
    return roster_count(r, fact, from, end) ? ordinal_at(r, rank(r, fact, from)) : -1;
}

int64_t roster_last(const struct roster *r, unsigned fact, int64_t from, int64_t end)
{
    return roster_count(r, fact, from, end) ? ordinal_at(r, rank(r, fact, end) - 1) : -1;
}

int64_t roster_gap(const struct roster *r, unsigned fact, int64_t from, int64_t end)
{
    size_t first = rank(r, fact, from);
    int64_t low = 0, high = roster_count(r, fact, from, end);
    if (high >= end - from)
        return -1;
    while (low < high) {
        int64_t middle = (low + high) / 2;
        if (ordinal_at(r, first + (size_t)middle) == from + middle)
            low = middle + 1;
        else
            high = middle;
    }
    return from + low;
}

static void count(struct roster *r, const struct roster_verdict *v, unsigned ranked, int by)
{
    char key[MARK_BYTES];
    r->weight += by * v->weight;
    for (unsigned left = v->facts; left; left &= left - 1) {
        unsigned fact = (unsigned)__builtin_ctz(left);
        r->counts[fact] += by;
        ASSERT(r->counts[fact] >= 0);
        if (!(ranked >> fact & 1))
            continue;
        struct ordered_entry *e = ordered_at(&r->ordinals, mark(key, fact, v->ordinal));
        r->broken |= !e;
        if (e && (e->number += (size_t)by) == 0)
            ordered_remove(&r->ordinals, e);
    }
}

/* ---- pods ---- */

/* Under the first bytes of key, which has room for its name behind them. */
static struct ordered_entry *enter(struct roster *r, struct ordered *into, struct roster_pod *m,
                                   char *key, size_t bytes)
{
    size_t more = strnlen(m->name, NAME_BYTES);
    memcpy(key + bytes, m->name, more);
    struct ordered_entry *e = ordered_at(into, str_make(key, bytes + more));
    r->broken |= !e;
    if (e)
        e->value = m;
    return e;
}

bool roster_line_up(struct roster *r, struct roster_pod *m, int64_t now_s)
{
    char key[WORKLOAD_RANK_BYTES + NAME_BYTES];
    workload_rank(&m->standing, now_s, key);
    if (m->in_line && memcmp(m->in_line->key, key, WORKLOAD_RANK_BYTES) == 0)
        return false;
    ordered_remove(&r->line, m->in_line);
    m->in_line = enter(r, &r->line, m, key, WORKLOAD_RANK_BYTES);
    return true;
}

static void make_dirty(struct roster *r, struct roster_pod *m)
{
    ordered_remove(&r->late, m->late);
    ordered_remove(&r->line, m->in_line);
    m->late = m->in_line = NULL;
    list_remove(&m->open);
    if (list_empty(&m->dirty))
        list_push_back(&r->dirty, &m->dirty);
}

void roster_touch(struct workload *w, const struct object *pod)
{
    struct roster *r = pod ? map_get(&w->rosters, str_of(pod->controller_uid)) : NULL;
    if (!r)
        return;
    struct str name = str_of(pod->name);
    struct roster_pod *m = map_get(&r->pods, name);
    if (!m) {
        m = mem_zalloc(sizeof *m + name.n + 1);
        if (!m || map_set(&r->pods, name, m, NULL) < 0) {
            mem_free(m);
            r->broken = true;
            return;
        }
        memcpy(m->name, name.p, name.n);
        list_init(&m->dirty);
        list_init(&m->open);
    }
    make_dirty(r, m);
}

struct reading {
    struct plan *plan;
    const struct roster_rules *rules;
    struct ctl_claimant who;
    struct selector selector;
    const char *namespace, *uid;
};

static struct roster_verdict verdict_of(struct roster *r, const struct reading *by,
                                        struct roster_pod *m, struct object *o)
{
    struct arena a CLEANUP_ARENA = {0};
    struct roster_verdict v = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct ctl_item pod = {o, object_json(o, &a)};
    if (selector_matches(&by->selector, json_path(pod.tree, "metadata.labels")) &&
        (!by->who.member || by->who.member(by->who.owner, o))) {
        m->standing = workload_standing_of(pod.tree, o->uid);
        v = by->rules->judge(by->rules->ctx, &a, m, &pod);
        if (ctl_pod_finished(pod.tree) && !o->deleting && m->standing.created > r->ended_made_s)
            r->ended_made_s = m->standing.created;
    } else if (!o->deleting) {
        ctl_release(by->plan, &by->who, o);
        v.wait_s = AGAIN_S; /* should that fail */
    }
    r->broken |= a.failed;
    return v;
}

static void read_pod(struct roster *r, const struct reading *by, struct roster_pod *m)
{
    char key[sizeof(int64_t) + NAME_BYTES];
    struct object *o = cache_get(by->who.cache, by->namespace, m->name);
    list_remove(&m->dirty);
    count(r, &m->is, by->rules->ranked, -1);
    mem_free(m->kept);
    m->kept = NULL;
    if (!o || !cstr_eq(o->controller_uid, by->uid)) {
        mem_free(map_remove(&r->pods, str_of(m->name)));
        return;
    }
    m->is = verdict_of(r, by, m, o);
    count(r, &m->is, by->rules->ranked, 1);
    if (m->is.open)
        list_push_back(&r->open, &m->open);
    if (m->is.wait_s > 0) {
        ordered_put_i64(key, plan_now_s(by->plan) + m->is.wait_s);
        m->late = enter(r, &r->late, m, key, sizeof(int64_t));
    }
}

/* ---- rosters ---- */

static void pod_free(void *pod)
{
    mem_free(((struct roster_pod *)pod)->kept);
    mem_free(pod);
}

static void roster_free(void *roster)
{
    struct roster *r = roster;
    if (!r)
        return;
    map_done(&r->pods, pod_free);
    ordered_done(&r->late);
    ordered_done(&r->ordinals);
    ordered_done(&r->line);
    mem_free(r);
}

void roster_forget(struct workload *w, const char *owner_uid)
{
    roster_free(map_remove(&w->rosters, str_of(owner_uid)));
}

static bool touch(void *workload, struct object *pod)
{
    roster_touch(workload, pod);
    return true;
}

static struct roster *recall(struct workload *w, const struct reading *by)
{
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, LIMIT_REQUEST_ARENA);
    json_write(&text, by->who.selector);
    for (const char *const *path = by->rules->basis; *path; path++)
        json_write(&text, json_path(by->who.owner, *path));
    buf_puts(&text, by->rules->more_basis ? by->rules->more_basis : "");
    uint64_t basis = str_hash(buf_str(&text));
    struct roster *r = map_get(&w->rosters, str_of(by->uid));
    if (r && r->basis == basis && !r->broken)
        return r;
    roster_forget(w, by->uid);
    r = text.failed ? NULL : mem_zalloc(sizeof *r);
    if (!r || map_set(&w->rosters, str_of(by->uid), r, NULL) < 0) {
        mem_free(r);
        return NULL;
    }
    r->basis = basis;
    list_init(&r->dirty);
    list_init(&r->open);
    cache_index_each(w->pods, "controller", by->uid, touch, w);
    return r;
}

int roster_open(struct workload *w, struct plan *p, const struct json *owner,
                const struct roster_rules *rules, struct roster **ret_roster)
{
    struct reading by = {p, rules, workload_claimant(w, p, owner),
                         .namespace = json_path_cstr(owner, "metadata.namespace"),
                         .uid = json_path_cstr(owner, "metadata.uid")};
    const struct ordered_entry *due;
    int rc = selector_from_object(plan_arena(p), by.who.selector, &by.selector, NULL);
    int adopting = rc < 0 ? rc : ctl_adopt_orphans(p, &by.who);
    if (adopting < 0)
        return adopting;
    struct roster *r = recall(w, &by);
    if (!r)
        return -E_NOMEM;
    while ((due = ordered_nth(&r->late, 0)) && ordered_get_i64(due->key) <= plan_now_s(p))
        make_dirty(r, due->value);
    for (int i = 0; i < READS && !list_empty(&r->dirty); i++)
        read_pod(r, &by, LIST_OF(r->dirty.next, struct roster_pod, dirty));
    if (r->broken)
        return -E_NOMEM;
    if (adopting || !list_empty(&r->dirty)) {
        plan_requeue(p, 1);
        return 0;
    }
    if ((due = ordered_nth(&r->late, 0)))
        plan_requeue(p, (ordered_get_i64(due->key) - plan_now_s(p)) * 1000);
    *ret_roster = r;
    return 1;
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    roster_touch(unit, old);
    roster_touch(unit, new);
}

static void owner_changed(void *unit, struct object *old, struct object *new)
{
    if (old && !(new && cstr_eq(old->uid, new->uid)))
        roster_forget(unit, old->uid);
}

void rosters_done(struct ctl_unit *unit)
{
    map_done(&((struct workload *)unit)->rosters, roster_free);
}

int rosters_init(struct workload *w)
{
    w->unit.done = rosters_done;
    int rc = ctl_unit_listen(&w->unit, "/api/v1/pods", pod_changed, NULL);
    return rc < 0 ? rc : ctl_unit_listen(&w->unit, w->kind->collection, owner_changed, NULL);
}
