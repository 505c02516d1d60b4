/* See roster.h. */
#include "ctl/workloads/roster.h"

#include "base/assert.h"
#include "base/limits.h"

enum { BASIS_BYTES = 1024 * 1024, AGAIN_S = 1 };

struct roster *roster_new(const struct object *owner)
{
    struct roster *r = mem_zalloc(sizeof *r);
    if (!r)
        return NULL;
    list_init(&r->dirty);
    list_init(&r->late);
    r->namespace = mem_strdup(owner->namespace);
    r->uid = mem_strdup(owner->uid);
    if (r->namespace && r->uid)
        return r;
    roster_free(r);
    return NULL;
}

static void pod_free(void *pod)
{
    struct roster_pod *m = pod;
    list_remove(&m->dirty);
    list_remove(&m->late);
    mem_free(m);
}

void roster_free(struct roster *r)
{
    if (!r)
        return;
    map_done(&r->pods, pod_free);
    mem_free(r->namespace);
    mem_free(r->uid);
    mem_free(r);
}

static void move(struct list *link, struct list *to)
{
    list_remove(link);
    list_push_back(to, link);
}

void roster_touch(struct roster *r, const char *pod)
{
    struct roster_pod *m = map_get(&r->pods, str_of(pod));
    size_t n = strlen(pod) + 1;
    if (!m) {
        m = mem_zalloc(sizeof *m + n);
        if (!m)
            return;
        memcpy(m->name, pod, n);
        list_init(&m->dirty);
        list_init(&m->late);
        if (map_set(&r->pods, str_of(pod), m, NULL) < 0) {
            mem_free(m);
            return;
        }
    }
    move(&m->dirty, &r->dirty);
}

static void set_facts(struct roster *r, struct roster_pod *m, unsigned facts)
{
    for (unsigned i = 0; i < ROSTER_FACTS; i++)
        r->counts[i] += (int64_t)(facts >> i & 1) - (int64_t)(m->facts >> i & 1);
    m->facts = facts;
    ASSERT(r->counts[ROSTER_AVAILABLE] >= 0 && r->counts[ROSTER_AVAILABLE] <= r->counts[ROSTER_READY]);
    ASSERT(r->counts[ROSTER_ACTIVE] + r->counts[ROSTER_TERMINATING] <= (int64_t)r->pods.count);
}

static bool labelled(const struct json *owner, const struct json *pod)
{
    const struct json *have = json_path(pod, "metadata.labels");
    const struct json *l = json_first(json_path(owner, "spec.template.metadata.labels"));
    while (l && str_eq(json_str(json_get_str(have, l->key)), json_str(l)))
        l = l->next;
    return !l;
}

static unsigned judge(const struct json *owner, const struct json *pod, int64_t now_s, int64_t *ret_wait_s)
{
    if (!ctl_pod_active(pod))
        return ctl_pod_finished(pod) ? 1u << ROSTER_ENDED : 1u << ROSTER_TERMINATING;
    bool available = ctl_pod_available(pod, json_path_i64(owner, "spec.minReadySeconds", 0), now_s, ret_wait_s);
    return 1u << ROSTER_ACTIVE | (unsigned)labelled(owner, pod) << ROSTER_LABELLED |
           (unsigned)ctl_pod_ready(pod) << ROSTER_READY | (unsigned)available << ROSTER_AVAILABLE;
}

static void read_pod(struct roster *r, struct roster_pod *m, struct plan *p, const struct ctl_claimant *who,
                     const struct selector *selector)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct object *o = cache_get(who->cache, r->namespace, m->name);
    int64_t wait = 0;
    list_remove(&m->dirty);
    list_remove(&m->late);
    if (!o || !cstr_eq(o->controller_uid, r->uid)) {
        set_facts(r, m, 0);
        map_remove(&r->pods, str_of(m->name));
        pod_free(m);
        return;
    }
    const struct json *pod = object_json(o, &a);
    bool ours = !pod || selector_matches(selector, json_path(pod, "metadata.labels"));
    set_facts(r, m, ours ? judge(who->owner, pod, plan_now_s(p), &wait) : 0);
    m->standing = workload_standing_of(pod, o->uid);
    if (m->facts >> ROSTER_ENDED & 1 && !o->deleting && m->standing.created > r->ended_made_s)
        r->ended_made_s = m->standing.created;
    m->node = m->standing.assigned ? str_hash(json_path_str(pod, "spec.nodeName")) : 0;
    if (!ours && !o->deleting) {
        ctl_release(p, who, o);
        wait = AGAIN_S; /* should that fail */
    }
    if (wait > 0) {
        m->due_s = plan_now_s(p) + wait;
        list_push_back(&r->late, &m->late);
    }
}

/* Another selector, template or time to be ready: each pod must be judged anew. */
static void check_basis(struct roster *r, const struct ctl_claimant *who)
{
    struct buf text CLEANUP_BUF;
    struct map_iter it;
    void *pod;
    buf_init(&text, BASIS_BYTES);
    json_write(&text, who->selector);
    json_write(&text, json_path(who->owner, "spec.template.metadata.labels"));
    buf_put_i64(&text, json_path_i64(who->owner, "spec.minReadySeconds", 0));
    uint64_t basis = str_hash(buf_str(&text));
    if (basis == r->basis)
        return;
    r->basis = basis;
    map_iter_init(&r->pods, &it);
    while (map_iter_next(&r->pods, &it, NULL, &pod))
        move(&((struct roster_pod *)pod)->dirty, &r->dirty);
}

bool roster_refresh(struct roster *r, struct plan *p, const struct ctl_claimant *who, int most, int64_t *ret_due_s)
{
    struct roster_pod *m;
    struct selector selector;
    if (selector_from_object(plan_arena(p), who->selector, &selector, NULL) < 0)
        return false;
    check_basis(r, who);
    LIST_EACH(m, &r->late, late)
        if (m->due_s <= plan_now_s(p))
            move(&m->dirty, &r->dirty);
    for (; most > 0 && !list_empty(&r->dirty); most--)
        read_pod(r, LIST_FIRST(&r->dirty, struct roster_pod, dirty), p, who, &selector);
    *ret_due_s = 0;
    LIST_EACH(m, &r->late, late)
        if (!*ret_due_s || m->due_s < *ret_due_s)
            *ret_due_s = m->due_s;
    return list_empty(&r->dirty);
}
