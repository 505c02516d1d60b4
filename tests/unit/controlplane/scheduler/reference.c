/* See reference.h. */
#include "reference.h"

#include <math.h>
#include <string.h>

/* ---- what pods and nodes have in common ---- */

static int domain(const struct ref_cluster *c, int node, enum ref_topology t)
{
    return t == REF_HOST ? node : t == REF_ZONE ? c->nodes[node].zone : c->nodes[node].rack;
}

static bool placed(const struct ref_cluster *c, const struct ref_pod *p)
{
    return p->there && p->node >= 0 && c->nodes[p->node].there;
}

static bool about(const struct ref_term *t, const struct ref_pod *whose, const struct ref_pod *other)
{
    bool here = t->namespaces == REF_OWN      ? other->namespace == whose->namespace
                : t->namespaces == REF_LISTED ? other->namespace == 1
                : t->namespaces == REF_TEAM   ? other->namespace % 2 == 1
                                              : true;
    return here && other->app == t->app && (!t->same_tier || other->tier == whose->tier);
}

static bool selects(const struct ref_pod *p, const struct ref_node *n)
{
    return p->disk < 0 || p->disk == n->disk;
}

static bool tolerable(const struct ref_pod *p, const struct ref_node *n)
{
    return n->taint != 1 || p->tolerates;
}

/* ---- filters, in upstream's order ---- */

static enum ref_answer fits(const struct ref_cluster *c, const struct ref_pod *p, int node)
{
    const struct ref_node *n = &c->nodes[node];
    int cpu = n->cpu, memory = n->memory, pods = n->pods;
    for (int i = 0; i < REF_PODS; i++)
        if (c->pods[i].there && c->pods[i].node == node) {
            cpu -= c->pods[i].cpu;
            memory -= c->pods[i].memory;
            pods--;
        }
    if (p->cpu > n->cpu || p->memory > n->memory)
        return REF_NEVER;
    return pods < 1 || (p->cpu && p->cpu > cpu) || (p->memory && p->memory > memory) ? REF_NO : REF_YES;
}

static bool port_free(const struct ref_cluster *c, const struct ref_pod *p, int node)
{
    for (int i = 0; i < REF_PODS; i++)
        if (p->port && c->pods[i].there && c->pods[i].node == node && c->pods[i].port == p->port)
            return false;
    return true;
}

/* Every rule of this type needs its label. */
static bool labelled(const struct ref_cluster *c, const struct ref_pod *p, int node, int type)
{
    for (int i = 0; i < REF_TERMS; i++)
        if ((int)p->spread[i].type == type && domain(c, node, p->spread[i].topology) < 0)
            return false;
    return true;
}

static bool counts(const struct ref_cluster *c, const struct ref_pod *p, const struct ref_spread *s, int node)
{
    return c->nodes[node].there && labelled(c, p, node, s->type) &&
           (s->any_affinity || selects(p, &c->nodes[node])) && (!s->honours_taints || tolerable(p, &c->nodes[node]));
}

static int pods_in(const struct ref_cluster *c, const struct ref_pod *p, const struct ref_spread *s, int where)
{
    int n = 0;
    for (int i = 0; i < REF_PODS; i++) {
        const struct ref_pod *o = &c->pods[i];
        n += placed(c, o) && !o->ending && o->namespace == p->namespace && o->app == s->app &&
             counts(c, p, s, o->node) && domain(c, o->node, s->topology) == where;
    }
    return n;
}

static enum ref_answer spread(const struct ref_cluster *c, const struct ref_pod *p, int node)
{
    for (int i = 0; i < REF_TERMS; i++) {
        const struct ref_spread *s = &p->spread[i];
        int least = 1 << 30, domains = 0, where = domain(c, node, s->topology);
        if (s->type != REF_HARD)
            continue;
        if (where < 0)
            return REF_NEVER;
        for (int d = 0; d < REF_NODES; d++) {
            bool any = false;
            for (int n = 0; n < REF_NODES; n++)
                any |= counts(c, p, s, n) && domain(c, n, s->topology) == d;
            int pods = any ? pods_in(c, p, s, d) : 0;
            domains += any;
            least = any && pods < least ? pods : least;
        }
        if (domains < s->least_domains || domains == 0)
            least = 0;
        if (pods_in(c, p, s, where) + (p->app == s->app) - least > s->skew)
            return REF_NO;
    }
    return REF_YES;
}

static bool meets_all(const struct ref_pod *p, const struct ref_pod *other)
{
    bool any = false;
    for (int i = 0; i < REF_TERMS; i++) {
        if (p->terms[i].type != REF_NEAR)
            continue;
        any = true;
        if (!about(&p->terms[i], p, other))
            return false;
    }
    return any;
}

static enum ref_answer affinity(const struct ref_cluster *c, const struct ref_pod *p, int node)
{
    bool near = true, anywhere = false, labels = true, asks = false;
    for (int i = 0; i < REF_TERMS; i++) {
        const struct ref_term *t = &p->terms[i];
        bool here = false;
        if (t->type != REF_NEAR)
            continue;
        asks = true;
        labels &= domain(c, node, t->topology) >= 0;
        for (int k = 0; k < REF_PODS; k++) {
            const struct ref_pod *o = &c->pods[k];
            if (!placed(c, o) || !meets_all(p, o) || domain(c, o->node, t->topology) < 0)
                continue;
            anywhere = true;
            here |= domain(c, o->node, t->topology) == domain(c, node, t->topology);
        }
        near &= here;
    }
    if (asks && (!labels || (!near && (anywhere || !meets_all(p, p)))))
        return REF_NEVER;
    for (int k = 0; k < REF_PODS; k++)
        for (int i = 0; i < REF_TERMS && placed(c, &c->pods[k]); i++) {
            const struct ref_pod *o = &c->pods[k];
            const struct ref_term *mine = &p->terms[i], *theirs = &o->terms[i];
            int m = domain(c, node, mine->topology), t = domain(c, node, theirs->topology);
            if (mine->type == REF_APART && about(mine, p, o) && m >= 0 && domain(c, o->node, mine->topology) == m)
                return REF_NO;
            if (theirs->type == REF_APART && about(theirs, o, p) && t >= 0 && domain(c, o->node, theirs->topology) == t)
                return REF_NO;
        }
    return REF_YES;
}

enum ref_answer ref_filter(const struct ref_cluster *c, const struct ref_pod *p, int node)
{
    const struct ref_node *n = &c->nodes[node];
    if (!n->there || n->unschedulable || !tolerable(p, n) || !selects(p, n))
        return REF_NEVER;
    if (!port_free(c, p, node))
        return REF_NO;
    enum ref_answer a = fits(c, p, node);
    if (a == REF_YES)
        a = spread(c, p, node);
    return a == REF_YES ? affinity(c, p, node) : a;
}

/* ---- scores ---- */

static int64_t highest(const int64_t *raw, const bool *fit)
{
    int64_t top = 0;
    for (int n = 0; n < REF_NODES; n++)
        if (fit[n] && raw[n] > top)
            top = raw[n];
    return top;
}

static void add_taints(const struct ref_cluster *c, const struct ref_pod *p, const bool *fit, int64_t *total)
{
    int64_t raw[REF_NODES];
    for (int n = 0; n < REF_NODES; n++)
        raw[n] = c->nodes[n].taint == 2 && !p->tolerates;
    for (int n = 0; n < REF_NODES; n++)
        total[n] += 3 * (highest(raw, fit) ? 100 - raw[n] * 100 : 100);
}

static void add_disk(const struct ref_cluster *c, const struct ref_pod *p, const bool *fit, int64_t *total)
{
    int64_t raw[REF_NODES];
    for (int n = 0; n < REF_NODES; n++)
        raw[n] = p->likes_disk >= 0 && c->nodes[n].disk == p->likes_disk;
    for (int n = 0; n < REF_NODES && highest(raw, fit); n++)
        total[n] += 2 * 100 * raw[n];
}

static int64_t scored_cpu(const struct ref_pod *p)
{
    return p->cpu ? p->cpu * 100 : 100;
}

static int64_t scored_memory(const struct ref_pod *p)
{
    return p->memory ? (int64_t)p->memory << 27 : (int64_t)200 << 20;
}

static int64_t balance(const struct ref_node *n, int64_t cpu, int64_t memory)
{
    double a = fmin(1, (double)cpu / n->cpu), b = fmin(1, (double)memory / n->memory);
    return (int64_t)((1 - fabs((a - b) / 2)) * 100);
}

static void add_resources(const struct ref_cluster *c, const struct ref_pod *p, int64_t *total)
{
    for (int n = 0; n < REF_NODES; n++) {
        int64_t cpu = scored_cpu(p), memory = scored_memory(p), have = c->nodes[n].cpu * 100;
        int64_t room = (int64_t)c->nodes[n].memory << 27, asked_cpu = p->cpu, asked_memory = p->memory;
        for (int i = 0; i < REF_PODS; i++)
            if (c->pods[i].there && c->pods[i].node == n) {
                cpu += scored_cpu(&c->pods[i]);
                memory += scored_memory(&c->pods[i]);
                asked_cpu += c->pods[i].cpu;
                asked_memory += c->pods[i].memory;
            }
        int64_t free_cpu = cpu > have ? 0 : (have - cpu) * 100 / have;
        int64_t free_memory = memory > room ? 0 : (room - memory) * 100 / room;
        total[n] += (free_cpu + free_memory) / 2;
        if (p->cpu || p->memory)
            total[n] += 50 + (50 + balance(&c->nodes[n], asked_cpu, asked_memory) -
                              balance(&c->nodes[n], asked_cpu - p->cpu, asked_memory - p->memory)) / 2;
    }
}

static int domains_of(const struct ref_cluster *c, const struct ref_pod *p, const struct ref_spread *s, const bool *fit)
{
    int size = 0;
    for (int d = 0; d < REF_NODES; d++) {
        bool any = false;
        for (int n = 0; n < REF_NODES; n++)
            any |= fit[n] && labelled(c, p, n, REF_SOFT) && domain(c, n, s->topology) == d;
        size += any;
    }
    return size;
}

static int soft_count(const struct ref_cluster *c, const struct ref_pod *p, const struct ref_spread *s, int node)
{
    int pods = 0;
    if (s->topology != REF_HOST)
        return pods_in(c, p, s, domain(c, node, s->topology));
    for (int i = 0; i < REF_PODS; i++) /* a host counts whatever the policies say */
        pods += c->pods[i].there && !c->pods[i].ending && c->pods[i].node == node &&
                c->pods[i].namespace == p->namespace && c->pods[i].app == s->app;
    return pods;
}

static void add_spread(const struct ref_cluster *c, const struct ref_pod *p, const bool *fit, int64_t *total)
{
    int64_t raw[REF_NODES] = {0}, least = INT64_MAX, most = 0;
    bool any = false, part[REF_NODES];
    for (int n = 0; n < REF_NODES; n++) {
        double sum = 0;
        part[n] = fit[n] && labelled(c, p, n, REF_SOFT);
        for (int i = 0; i < REF_TERMS; i++) {
            const struct ref_spread *s = &p->spread[i];
            if (s->type != REF_SOFT)
                continue;
            any = true;
            if (part[n])
                sum += soft_count(c, p, s, n) * log(domains_of(c, p, s, fit) + 2.0) + (s->skew - 1);
        }
        raw[n] = (int64_t)round(sum);
        if (part[n]) {
            least = raw[n] < least ? raw[n] : least;
            most = raw[n] > most ? raw[n] : most;
        }
    }
    for (int n = 0; n < REF_NODES && any; n++)
        total[n] += !part[n] ? 0 : 2 * (most == 0 ? 100 : 100 * (most + least - raw[n]) / most);
}

static int64_t liking(const struct ref_term *t, bool theirs)
{
    return t->type == REF_LIKES ? t->weight : t->type == REF_DISLIKES ? -t->weight : theirs && t->type == REF_NEAR;
}

static void add_affinity(const struct ref_cluster *c, const struct ref_pod *p, const bool *fit, int64_t *total)
{
    int64_t raw[REF_NODES] = {0}, least = INT64_MAX, most = INT64_MIN;
    for (int n = 0; n < REF_NODES; n++) {
        for (int k = 0; k < REF_PODS; k++)
            for (int i = 0; i < REF_TERMS && placed(c, &c->pods[k]); i++) {
                const struct ref_pod *o = &c->pods[k];
                const struct ref_term *mine = &p->terms[i], *theirs = &o->terms[i];
                int m = domain(c, n, mine->topology), t = domain(c, n, theirs->topology);
                if (about(mine, p, o) && m >= 0 && domain(c, o->node, mine->topology) == m)
                    raw[n] += liking(mine, false);
                if (about(theirs, o, p) && t >= 0 && domain(c, o->node, theirs->topology) == t)
                    raw[n] += liking(theirs, true);
            }
        if (fit[n]) {
            least = raw[n] < least ? raw[n] : least;
            most = raw[n] > most ? raw[n] : most;
        }
    }
    for (int n = 0; n < REF_NODES && most > least; n++)
        total[n] += 2 * (int64_t)(100 * ((double)(raw[n] - least) / (double)(most - least)));
}

bool ref_scores(const struct ref_cluster *c, const struct ref_pod *p, int64_t ret_scores[REF_NODES])
{
    bool fit[REF_NODES], any = false;
    for (int n = 0; n < REF_NODES; n++) {
        fit[n] = ref_filter(c, p, n) == REF_YES;
        any |= fit[n];
        ret_scores[n] = 0;
    }
    add_taints(c, p, fit, ret_scores);
    add_disk(c, p, fit, ret_scores);
    add_resources(c, p, ret_scores);
    add_spread(c, p, fit, ret_scores);
    add_affinity(c, p, fit, ret_scores);
    for (int n = 0; n < REF_NODES; n++)
        if (!fit[n])
            ret_scores[n] = -1;
    return any;
}

/* ---- preemption ---- */

static bool more_important(const struct ref_cluster *c, int a, int b)
{
    const struct ref_pod *x = &c->pods[a], *y = &c->pods[b];
    return x->priority != y->priority ? x->priority > y->priority : x->started < y->started;
}

void ref_preempt(const struct ref_cluster *cluster, const struct ref_pod *p, int node, struct ref_victims *ret)
{
    struct ref_cluster c = *cluster;
    int order[REF_PODS], count = 0;
    memset(ret, 0, sizeof *ret);
    if (ref_filter(&c, p, node) != REF_NO)
        return;
    for (int i = 0; i < REF_PODS; i++) {
        if (!c.pods[i].there || c.pods[i].node != node || c.pods[i].priority >= p->priority)
            continue;
        int at = count++;
        for (; at && more_important(&c, i, order[at - 1]); at--)
            order[at] = order[at - 1];
        order[at] = i;
    }
    for (int i = 0; i < count; i++)
        c.pods[order[i]].there = false;
    if (!count || ref_filter(&c, p, node) != REF_YES)
        return;
    ret->possible = true;
    for (int i = 0; i < count; i++) { /* the most important may stay first */
        const struct ref_pod *v = &cluster->pods[order[i]];
        c.pods[order[i]].there = true;
        if (ref_filter(&c, p, node) == REF_YES)
            continue;
        c.pods[order[i]].there = false;
        if (!ret->count++) {
            ret->highest = v->priority;
            ret->started = v->started;
        }
        ret->sum += v->priority + ((int64_t)INT32_MAX + 1);
        ret->victim[order[i]] = true;
    }
}

int ref_compare(const struct ref_victims *a, const struct ref_victims *b)
{
    if (a->highest != b->highest)
        return a->highest < b->highest ? -1 : 1;
    if (a->sum != b->sum)
        return a->sum < b->sum ? -1 : 1;
    if (a->count != b->count)
        return a->count < b->count ? -1 : 1;
    return a->started == b->started ? 0 : a->started > b->started ? -1 : 1;
}
