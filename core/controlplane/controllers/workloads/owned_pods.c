/* See owned_pods.h. Invariant: counts, weight and ordinals are the sums over the pods' facts. */
#include "controlplane/controllers/workloads/owned_pods.h"

#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/loop/background.h"

enum { MIN_READS = 8, READS = 1000, AGAIN_S = 1, MARK_BYTES = 9, NAME_BYTES = 256 };

/* ---- ordinals ---- */

static struct str mark(char to[MARK_BYTES], unsigned fact, int64_t ordinal)
{
    to[0] = (char)fact;
    ordered_put_i64(to + 1, ordinal);
    return str_make(to, MARK_BYTES);
}

static size_t rank(const struct owned_pods *r, unsigned fact, int64_t ordinal)
{
    char key[MARK_BYTES];
    return ordered_rank(&r->ordinals, mark(key, fact, ordinal));
}

static int64_t ordinal_at(const struct owned_pods *r, size_t at)
{
    return ordered_get_i64(ordered_nth(&r->ordinals, at)->key + 1);
}

int64_t owned_pods_count(const struct owned_pods *r, unsigned fact, int64_t from, int64_t end)
{
    return from < end && r->counts[fact] ? (int64_t)(rank(r, fact, end) - rank(r, fact, from)) : 0;
}

int64_t owned_pods_at(const struct owned_pods *r, unsigned fact, int64_t ordinal)
{
    if (!owned_pods_count(r, fact, ordinal, ordinal + 1))
        return 0;
    return (int64_t)ordered_nth(&r->ordinals, rank(r, fact, ordinal))->number;
}

int64_t owned_pods_first(const struct owned_pods *r, unsigned fact, int64_t from, int64_t end)
{
    return owned_pods_count(r, fact, from, end) ? ordinal_at(r, rank(r, fact, from)) : -1;
}

int64_t owned_pods_last(const struct owned_pods *r, unsigned fact, int64_t from, int64_t end)
{
    return owned_pods_count(r, fact, from, end) ? ordinal_at(r, rank(r, fact, end) - 1) : -1;
}

int64_t owned_pods_gap(const struct owned_pods *r, unsigned fact, int64_t from, int64_t end)
{
    size_t first = rank(r, fact, from);
    int64_t low = 0, high = owned_pods_count(r, fact, from, end);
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

static void count(struct owned_pods *r, const struct owned_pod_facts *v, unsigned ranked, int by)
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
static struct ordered_entry *enter(struct owned_pods *r, struct ordered *into, struct owned_pod *m,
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

bool owned_pods_rank(struct owned_pods *r, struct owned_pod *m, int64_t now_s)
{
    char key[WORKLOAD_RANK_BYTES + NAME_BYTES];
    workload_rank(&m->standing, now_s, key);
    if (m->in_line && memcmp(m->in_line->key, key, WORKLOAD_RANK_BYTES) == 0)
        return false;
    ordered_remove(&r->line, m->in_line);
    m->in_line = enter(r, &r->line, m, key, WORKLOAD_RANK_BYTES);
    return true;
}

static void make_dirty(struct owned_pods *r, struct owned_pod *m)
{
    ordered_remove(&r->late, m->late);
    ordered_remove(&r->line, m->in_line);
    m->late = m->in_line = NULL;
    list_remove(&m->open);
    if (list_empty(&m->dirty))
        list_push_back(&r->dirty, &m->dirty);
}

void owned_pods_touch(struct workload *w, const struct object *pod)
{
    struct owned_pods *r = pod ? map_get(&w->owned_pods_by_uid, str_of(pod->controller_uid)) : NULL;
    if (!r)
        return;
    struct str name = str_of(pod->name);
    struct owned_pod *m = map_get(&r->pods, name);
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
    const struct owned_pods_rules *rules;
    struct ctl_claimant who;
    struct selector selector;
    const char *namespace, *uid;
};

static struct owned_pod_facts verdict_of(struct owned_pods *r, const struct reading *by,
                                         struct owned_pod *m, struct object *o)
{
    struct arena a CLEANUP_ARENA = {0};
    struct owned_pod_facts v = {0};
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

static void read_pod(struct owned_pods *r, const struct reading *by, struct owned_pod *m)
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

/* ---- indexes ---- */

static void pod_free(void *pod)
{
    mem_free(((struct owned_pod *)pod)->kept);
    mem_free(pod);
}

static void owned_pods_free(void *owned_pods)
{
    struct owned_pods *r = owned_pods;
    if (!r)
        return;
    map_done(&r->pods, pod_free);
    ordered_done(&r->late);
    ordered_done(&r->ordinals);
    ordered_done(&r->line);
    mem_free(r);
}

void owned_pods_forget(struct workload *w, const char *owner_uid)
{
    owned_pods_free(map_remove(&w->owned_pods_by_uid, str_of(owner_uid)));
}

static bool touch(void *workload, struct object *pod)
{
    owned_pods_touch(workload, pod);
    return true;
}

static struct owned_pods *recall(struct workload *w, const struct reading *by)
{
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, LIMIT_REQUEST_ARENA);
    json_write(&text, by->who.selector);
    for (const char *const *path = by->rules->basis; *path; path++)
        json_write(&text, json_path(by->who.owner, *path));
    buf_puts(&text, by->rules->more_basis ? by->rules->more_basis : "");
    uint64_t basis = str_hash(buf_str(&text));
    struct owned_pods *r = map_get(&w->owned_pods_by_uid, str_of(by->uid));
    if (r && r->basis == basis && !r->broken)
        return r;
    owned_pods_forget(w, by->uid);
    r = text.failed ? NULL : mem_zalloc(sizeof *r);
    if (!r || map_set(&w->owned_pods_by_uid, str_of(by->uid), r, NULL) < 0) {
        mem_free(r);
        return NULL;
    }
    r->basis = basis;
    list_init(&r->dirty);
    list_init(&r->open);
    cache_index_each(w->pods, "controller", by->uid, touch, w);
    return r;
}

int owned_pods_open(struct workload *w, struct plan *p, const struct json *owner,
                    const struct owned_pods_rules *rules, struct owned_pods **ret_owned_pods)
{
    struct reading by = {p, rules, workload_claimant(w, p, owner),
                         .namespace = json_path_cstr(owner, "metadata.namespace"),
                         .uid = json_path_cstr(owner, "metadata.uid")};
    const struct ordered_entry *due;
    int rc = selector_from_object(plan_arena(p), by.who.selector, &by.selector, NULL);
    int adopting = rc < 0 ? rc : ctl_adopt_orphans(p, &by.who);
    if (adopting < 0)
        return adopting;
    struct owned_pods *r = recall(w, &by);
    if (!r)
        return -E_NOMEM;
    while ((due = ordered_nth(&r->late, 0)) && ordered_get_i64(due->key) <= plan_now_s(p))
        make_dirty(r, due->value);
    for (int i = 0; i < READS && !list_empty(&r->dirty); i++) {
        if (i >= MIN_READS && loop_should_yield(w->unit.client.loop))
            break;
        read_pod(r, &by, LIST_OF(r->dirty.next, struct owned_pod, dirty));
    }
    if (r->broken)
        return -E_NOMEM;
    if (adopting || !list_empty(&r->dirty)) {
        plan_requeue(p, 1);
        return 0;
    }
    if ((due = ordered_nth(&r->late, 0)))
        plan_requeue(p, (ordered_get_i64(due->key) - plan_now_s(p)) * 1000);
    *ret_owned_pods = r;
    return 1;
}

static void pod_changed(void *unit, struct object *old, struct object *new)
{
    owned_pods_touch(unit, old);
    owned_pods_touch(unit, new);
}

static void owner_changed(void *unit, struct object *old, struct object *new)
{
    if (old && !(new && cstr_eq(old->uid, new->uid)))
        owned_pods_forget(unit, old->uid);
}

void owned_pods_done(struct ctl_unit *unit)
{
    map_done(&((struct workload *)unit)->owned_pods_by_uid, owned_pods_free);
}

int owned_pods_init(struct workload *w)
{
    w->unit.done = owned_pods_done;
    int rc = ctl_unit_listen(&w->unit, "/api/v1/pods", pod_changed, NULL);
    return rc < 0 ? rc : ctl_unit_listen(&w->unit, w->kind->collection, owner_changed, NULL);
}
