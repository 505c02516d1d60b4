/*
 * Random clusters and pods: each decision of the scheduler is one of those that the reference finds best, and
 * who must go for an important pod is whom the reference names. SEED=N replays one.
 */
#include "reference.h"
#include "world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>

#include "lib/base/prng.h"
#include "controlplane/scheduler/filter_cache.h"

enum { SEEDS = 100, STEPS = 70, KINDS = 5 };

struct run {
    struct world w;
    struct ref_cluster c;
    struct prng prng;
    uint64_t seed;
};

static int below(struct run *r, int bound)
{
    return (int)prng_below(&r->prng, (uint64_t)bound);
}

static bool one_in(struct run *r, int n)
{
    return below(r, n) == 0;
}

/* ---- nodes ---- */

static void label(struct buf *b, const char *key, int value)
{
    if (value >= 0)
        buf_printf(b, ",\"%s\":\"%d\"", key, value);
}

static void tell_node(struct run *r, int i)
{
    static const char *const effects[] = {"", "NoSchedule", "PreferNoSchedule"};
    const struct ref_node *n = &r->c.nodes[i];
    struct buf b CLEANUP_BUF;
    buf_init(&b, 4096);
    buf_printf(&b, "{\"metadata\":{\"name\":\"n%d\",\"labels\":{\"kubernetes.io/hostname\":\"n%d\"", i, i);
    label(&b, "topology.kubernetes.io/zone", n->zone);
    label(&b, "rack", n->rack);
    label(&b, "disk", n->disk);
    buf_printf(&b, "}},\"spec\":{\"unschedulable\":%s", n->unschedulable ? "true" : "false");
    if (n->taint)
        buf_printf(&b, ",\"taints\":[{\"key\":\"k\",\"effect\":\"%s\"}]", effects[n->taint]);
    buf_printf(&b, "},\"status\":{\"allocatable\":{\"cpu\":\"%d00m\",\"memory\":\"%dMi\",\"pods\":\"%d\"}}}", n->cpu,
               n->memory * 128, n->pods);
    sched_state_node(&r->w.state, world_json(&r->w, "%s", buf_cstr(&b)), !n->there);
}

static void change_node(struct run *r, int i)
{
    r->c.nodes[i] = (struct ref_node){.there = !one_in(r, 8), .unschedulable = one_in(r, 10), .cpu = 4 + below(r, 16),
                                      .memory = 4 + below(r, 16), .pods = 2 + below(r, 12), .zone = below(r, 4) - 1,
                                      .rack = below(r, 5) - 1, .disk = below(r, 3) - 1,
                                      .taint = one_in(r, 3) ? 1 + below(r, 2) : 0};
    tell_node(r, i);
}

/* ---- pods ---- */

static const char *const topologies[] = {"kubernetes.io/hostname", "topology.kubernetes.io/zone", "rack"};

static void put_term(struct buf *b, const struct ref_term *t)
{
    static const char *const namespaces[] = {"", ",\"namespaces\":[\"ns1\"]", ",\"namespaceSelector\":{}",
                                             ",\"namespaceSelector\":{\"matchLabels\":{\"team\":\"odd\"}}"};
    buf_printf(b, "{\"topologyKey\":\"%s\",\"labelSelector\":{\"matchLabels\":{\"app\":\"%d\"}}%s%s}", topologies[t->topology],
               t->app, namespaces[t->namespaces], t->same_tier ? ",\"matchLabelKeys\":[\"tier\"]" : "");
}

static void put_terms(struct buf *b, const struct ref_pod *p, const char *key, int required, int preferred)
{
    const char *comma = "";
    buf_printf(b, ",\"%s\":{\"requiredDuringSchedulingIgnoredDuringExecution\":[", key);
    for (int i = 0; i < REF_TERMS; i++)
        if ((int)p->terms[i].type == required) {
            buf_puts(b, comma);
            put_term(b, &p->terms[i]);
            comma = ",";
        }
    buf_puts(b, "],\"preferredDuringSchedulingIgnoredDuringExecution\":[");
    comma = "";
    for (int i = 0; i < REF_TERMS; i++)
        if ((int)p->terms[i].type == preferred) {
            buf_printf(b, "%s{\"weight\":%d,\"podAffinityTerm\":", comma, p->terms[i].weight);
            put_term(b, &p->terms[i]);
            buf_putc(b, '}');
            comma = ",";
        }
    buf_puts(b, "]}");
}

static void put_spread(struct buf *b, const struct ref_pod *p)
{
    const char *comma = "";
    buf_puts(b, ",\"topologySpreadConstraints\":[");
    for (int i = 0; i < REF_TERMS; i++) {
        const struct ref_spread *s = &p->spread[i];
        if (s->type == REF_FREE)
            continue;
        buf_printf(b, "%s{\"maxSkew\":%d,\"topologyKey\":\"%s\",\"whenUnsatisfiable\":\"%s\",\"nodeAffinityPolicy\":\"%s\","
                      "\"nodeTaintsPolicy\":\"%s\",\"labelSelector\":{\"matchLabels\":{\"app\":\"%d\"}}", comma, s->skew,
                   topologies[s->topology], s->type == REF_HARD ? "DoNotSchedule" : "ScheduleAnyway",
                   s->any_affinity ? "Ignore" : "Honor", s->honours_taints ? "Honor" : "Ignore", s->app);
        if (s->type == REF_HARD && s->least_domains > 1)
            buf_printf(b, ",\"minDomains\":%d", s->least_domains);
        buf_putc(b, '}');
        comma = ",";
    }
    buf_putc(b, ']');
}

static struct json *pod_json(struct run *r, int i)
{
    const struct ref_pod *p = &r->c.pods[i];
    struct buf b CLEANUP_BUF;
    buf_init(&b, 16384);
    buf_printf(&b, "{\"metadata\":{\"name\":\"p%d\",\"uid\":\"p%d\",\"namespace\":\"ns%d\",\"labels\":{\"app\":\"%d\",\"tier\":\"%d\"}%s}",
               i, i, p->namespace, p->app, p->tier, p->ending ? ",\"deletionTimestamp\":\"2026-01-01T00:00:00Z\"" : "");
    buf_printf(&b, ",\"spec\":{\"priority\":%d,\"preemptionPolicy\":\"%s\",\"containers\":[{\"resources\":{\"requests\":{", p->priority,
               p->never_preempts ? "Never" : "PreemptLowerPriority");
    if (p->cpu)
        buf_printf(&b, "\"cpu\":\"%d00m\"%s", p->cpu, p->memory ? "," : "");
    if (p->memory)
        buf_printf(&b, "\"memory\":\"%dMi\"", p->memory * 128);
    buf_puts(&b, "}}");
    if (p->port)
        buf_printf(&b, ",\"ports\":[{\"hostPort\":%d,\"protocol\":\"TCP\"}]", p->port);
    buf_puts(&b, "}],\"affinity\":{\"nodeAffinity\":{");
    if (p->likes_disk >= 0)
        buf_printf(&b, "\"preferredDuringSchedulingIgnoredDuringExecution\":[{\"weight\":%d,\"preference\":{\"matchExpressions\":"
                       "[{\"key\":\"disk\",\"operator\":\"In\",\"values\":[\"%d\"]}]}}]", 1 + i % 90, p->likes_disk);
    buf_putc(&b, '}');
    put_terms(&b, p, "podAffinity", REF_NEAR, REF_LIKES);
    put_terms(&b, p, "podAntiAffinity", REF_APART, REF_DISLIKES);
    buf_putc(&b, '}');
    put_spread(&b, p);
    if (p->disk >= 0)
        buf_printf(&b, ",\"nodeSelector\":{\"disk\":\"%d\"}", p->disk);
    if (p->tolerates)
        buf_puts(&b, ",\"tolerations\":[{\"key\":\"k\",\"operator\":\"Exists\"}]");
    if (p->node >= 0)
        buf_printf(&b, ",\"nodeName\":\"n%d\"", p->node);
    buf_printf(&b, "},\"status\":{\"startTime\":\"2026-01-01T%02d:%02d:00Z\"}}", p->started / 60, p->started % 60);
    return world_json(&r->w, "%s", buf_cstr(&b));
}

static void draw_pod(struct run *r, int i)
{
    struct ref_pod *p = &r->c.pods[i];
    *p = (struct ref_pod){.there = true, .node = -1, .tolerates = one_in(r, 3), .namespace = below(r, 3), .app = below(r, 3),
                          .tier = below(r, 2), .priority = below(r, 3) * 10, .started = i, .cpu = below(r, 6),
                          .memory = below(r, 6), .port = one_in(r, 6) ? 80 + below(r, 2) : 0,
                          .disk = one_in(r, 6) ? below(r, 2) : -1, .likes_disk = one_in(r, 4) ? below(r, 2) : -1,
                          .never_preempts = one_in(r, 8)};
    if (r->seed % 2 == 0 && i >= KINDS) { /* replicas: what the scheduler has kept is used again */
        *p = r->c.pods[below(r, KINDS)];
        p->there = true;
        p->ending = false;
        p->node = -1;
        p->started = i;
        return;
    }
    for (int k = 0; k < REF_TERMS; k++) {
        if (one_in(r, 3))
            p->terms[k] = (struct ref_term){.type = 1 + (unsigned)below(r, 4), .topology = (unsigned)below(r, 3), .app = below(r, 3),
                                            .weight = 1 + below(r, 100), .namespaces = (unsigned)below(r, 4), .same_tier = one_in(r, 3)};
        if (one_in(r, 3))
            p->spread[k] = (struct ref_spread){.type = 1 + (unsigned)below(r, 2), .topology = (unsigned)below(r, 3), .app = below(r, 3),
                                               .skew = 1 + below(r, 3), .least_domains = 1 + below(r, 3),
                                               .any_affinity = one_in(r, 3), .honours_taints = one_in(r, 3)};
    }
}

/* ---- comparing ---- */

static void check_preemption(struct run *r, int pod, const char *said)
{
    struct ref_victims best = {0}, all[REF_NODES];
    const struct ref_pod *p = &r->c.pods[pod];
    char wanted[4096];
    for (int n = 0; n < REF_NODES; n++) {
        ref_preempt(&r->c, p, n, &all[n]);
        if (all[n].possible && !p->never_preempts && (!best.possible || ref_compare(&all[n], &best) < 0))
            best = all[n];
    }
    if (!best.possible) {
        if (said[0])
            fail_msg("SEED=%llu pod %d: ended %s, which does not help", (unsigned long long)r->seed, pod, said);
        return;
    }
    for (int n = 0; n < REF_NODES; n++) {
        if (!all[n].possible || ref_compare(&all[n], &best) != 0)
            continue;
        int at = snprintf(wanted, sizeof wanted, "n%d:", n), left = all[n].count;
        for (int priority = 0; priority <= 20; priority += 10) /* said from the most important, then the oldest */
            for (int i = 0; i < REF_PODS; i++)
                if (all[n].victim[i] && r->c.pods[i].priority == 20 - priority && left--)
                    at += snprintf(wanted + at, sizeof wanted - (size_t)at, " p%d", i);
        if (strcmp(wanted, said) == 0)
            return;
    }
    fail_msg("SEED=%llu pod %d: ended '%s', best is '%s' or as good", (unsigned long long)r->seed, pod, said, wanted);
}

/* It is the same without what was kept of earlier pods. */
static void check_message(struct run *r, int pod, const char *said)
{
    char afresh[SCHED_MESSAGE] = "";
    if (!one_in(r, 8))
        return;
    sched_filter_caches_trim(&r->w.state, 0);
    assert_null(world_place(&r->w, pod_json(r, pod), afresh, NULL, 0));
    if (strcmp(said, afresh) != 0)
        fail_msg("SEED=%llu pod %d: said '%s' for '%s'", (unsigned long long)r->seed, pod, said, afresh);
}

static void place(struct run *r, int i)
{
    char why[SCHED_MESSAGE] = "", victims[4096] = "";
    int64_t scores[REF_NODES], best = -1;
    bool any = ref_scores(&r->c, &r->c.pods[i], scores);
    const char *on = world_place(&r->w, pod_json(r, i), why, victims, sizeof victims);
    for (int n = 0; n < REF_NODES; n++)
        best = scores[n] > best ? scores[n] : best;
    if (!on != !any)
        fail_msg("SEED=%llu pod %d: %s, the reference says otherwise", (unsigned long long)r->seed, i, on ? on : why);
    if (!on) {
        check_preemption(r, i, victims);
        check_message(r, i, why);
        r->c.pods[i].there = false;
        return;
    }
    int n = atoi(on + 1);
    if (scores[n] != best)
        fail_msg("SEED=%llu pod %d: on %s with %lld, best is %lld", (unsigned long long)r->seed, i, on, (long long)scores[n], (long long)best);
    r->c.pods[i].node = n;
    world_tell(&r->w, pod_json(r, i), false);
}

static void disturb(struct run *r, int pods)
{
    int i = below(r, pods);
    struct ref_pod *p = &r->c.pods[i];
    if (one_in(r, 8))
        change_node(r, below(r, REF_NODES));
    if (!p->there || !one_in(r, 4))
        return;
    if (p->ending || one_in(r, 2)) {
        p->there = false;
        world_tell(&r->w, pod_json(r, i), true);
    } else {
        p->ending = true;
        world_tell(&r->w, pod_json(r, i), false);
    }
}

static void one_seed(uint64_t seed)
{
    CLEANUP_FREE struct run *r = mem_zalloc(sizeof *r);
    assert_non_null(r);
    r->seed = seed;
    prng_init(&r->prng, seed);
    world_init(&r->w);
    world_namespace(&r->w, "ns0", "{\"team\":\"even\"}");
    world_namespace(&r->w, "ns1", "{\"team\":\"odd\"}");
    world_namespace(&r->w, "ns2", "{\"team\":\"even\"}");
    int nodes = 1 + below(r, REF_NODES);
    for (int i = 0; i < nodes; i++)
        change_node(r, i);
    for (int i = 0; i < STEPS; i++) {
        draw_pod(r, i);
        place(r, i);
        disturb(r, i + 1);
    }
    world_done(&r->w);
}

static void decisions_are_those_of_the_reference(void **state)
{
    const char *seed = getenv("SEED");
    (void)state;
    if (seed)
        one_seed(strtoull(seed, NULL, 10));
    for (uint64_t i = 1; !seed && i <= SEEDS; i++)
        one_seed(i);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(decisions_are_those_of_the_reference)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
