/* See disruption_counts.h. Invariant: the counts are the sums over the members that were read. */
#include "controlplane/controllers/workloads/disruption_counts.h"

#include "lib/base/assert.h"

static void count(struct disruption_counts *t, const struct disruption_pod *p, int64_t by)
{
    t->pods += by;
    t->active += by * p->active;
    t->healthy += by * p->healthy;
    t->unmanaged += by * (p->active && !p->owner);
    ASSERT(t->healthy >= 0 && t->healthy <= t->pods && t->unmanaged <= t->active);
}

static void owner_free(void *owner)
{
    struct disruption_owner *o = owner;
    selector_index_remove(o->selector_index, &o->places);
    mem_free(o);
}

static void forget(struct disruption_counts *t, struct disruption_pod *p)
{
    if (!p)
        return;
    count(t, p, -1);
    list_remove(&p->link);
    if (p->owner && list_empty(&p->owner->pods))
        owner_free(map_remove(&t->owners, str_of(p->owner->reference)));
    mem_free(p);
}

static int join_owner(struct selector_index *selector_index, struct selection *s,
                      struct disruption_pod *p, const struct json *reference)
{
    struct disruption_counts *t = s->state;
    CLEANUP_FREE char *text = ctl_text(reference);
    if (!text)
        return -E_NOMEM;
    struct disruption_owner *o = map_get(&t->owners, str_of(text));
    if (!o) {
        size_t n = strlen(text) + 1;
        o = mem_alloc(sizeof *o + n);
        if (!o || map_set(&t->owners, str_of(text), o, NULL) < 0) {
            mem_free(o);
            return -E_NOMEM;
        }
        *o = (struct disruption_owner){.selector_index = selector_index};
        list_init(&o->pods);
        memcpy(o->reference, text, n);
    }
    list_push_back(&o->pods, &p->link);
    p->owner = o;
    return selector_index_add(selector_index, json_path_cstr(reference, "uid"), s, &o->places);
}

/* The key of another budget that selects the pod, or NULL. */
static const char *find_rival(const struct selection_member *m, const struct json *pod)
{
    const struct selection_member *other = selecting_find(m->of->unit, m->of->namespace, m->name);
    for (; other; other = other->sibling)
        if (other != m && selector_matches(&other->of->selector, json_path(pod, "metadata.labels")))
            return other->of->key;
    return NULL;
}

/* Both budgets use the same words, so that the pod gets one event. */
static void report_overlap(struct plan *p, const struct json *pod, const char *a, const char *b)
{
    const bool ordered = strcmp(a, b) < 0;
    plan_event(p, pod, "Warning", "MultiplePodDisruptionBudgets", DISRUPTION_COMPONENT,
               arena_printf(plan_arena(p),
                            "The pod cannot be evicted, because PodDisruptionBudgets %s and %s "
                            "both select it: change the spec.selector of one",
                            ordered ? a : b, ordered ? b : a));
}

int disruption_counts_read(void *ctx, struct arena *a, struct selection_member *m,
                           const struct json *pod)
{
    struct disruption_counts *t = m->of->state;
    const struct disruption_reader *reader = ctx;
    const bool reported = m->kept && ((const struct disruption_pod *)m->kept)->reported;
    (void)a;
    forget(t, m->kept);
    struct disruption_pod *p = m->kept = pod ? mem_zalloc(sizeof *p) : NULL;
    if (!p)
        return pod ? -E_NOMEM : 0;
    list_init(&p->link);
    p->name = m->name;
    p->deleting = !json_absent(json_path(pod, "metadata.deletionTimestamp"));
    p->active = ctl_pod_active(pod);
    p->healthy = !p->deleting && ctl_pod_ready(pod);
    const struct json *owner = ctl_controller_of(pod);
    int rc = owner ? join_owner(reader->by_owner, m->of, p, owner) : 0;
    count(t, p, 1);
    const char *rival = find_rival(m, pod);
    p->reported = rival && t->listed; /* only pods that change, or a failover would report all */
    if (rival && !t->rival)
        t->rival = mem_strdup(rival);
    if (p->reported && p->active && !reported)
        report_overlap(reader->plan, pod, m->of->key, rival);
    return rc;
}

void disruption_counts_done(void *state)
{
    struct disruption_counts *t = state;
    map_done(&t->owners, owner_free);
    map_done(&t->told, NULL);
    mem_free(t->rival);
}

const struct disruption_pod *disruption_counts_find(const struct selection *s, const char *pod)
{
    const struct selection_member *m = selecting_find(s->unit, s->namespace, pod);
    while (m && m->of != s)
        m = m->sibling;
    return m ? m->kept : NULL;
}

const char *disruption_counts_any_pod(const struct disruption_owner *owner)
{
    ASSERT(!list_empty(&owner->pods));
    return LIST_OF(owner->pods.next, struct disruption_pod, link)->name;
}
