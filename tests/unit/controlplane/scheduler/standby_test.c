/* A standby scheduler writes nothing while it follows a random history. Once activated, it makes
 * the requests of a new scheduler that has listed the final state. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "controlplane/scheduler/sched.h"
#include "lib/base/prng.h"
#include "tests/unit/kube/client/script.h"

#define PODS_PATH  "/api/v1/pods?"
#define NODES_PATH "/api/v1/nodes?"

enum { SEEDS = 40, STEPS = 80, NODES = 4, PODS = 12, TEXT_BYTES = 1 << 20 };

struct pod {
    bool exists;
    int uid, version, cpu;
    int node, nominated; /* -1: none */
};

struct cluster {
    struct pod pods[PODS];
    int node_cpu[NODES];
    int revision;
};

struct plane {
    struct script s;
    struct cache_set *caches;
    struct sched *sched;
};

/* Priorities differ, so that the order of the queue does not depend on that of arrival. */
static void put_pod(struct buf *b, const struct cluster *c, int i)
{
    const struct pod *p = &c->pods[i];
    buf_printf(b,
               "{\"metadata\":{\"name\":\"p%d\",\"namespace\":\"x\",\"uid\":\"u%d\","
               "\"resourceVersion\":\"%d\"},\"spec\":{\"schedulerName\":\"default-scheduler\","
               "\"priority\":%d,\"preemptionPolicy\":\"Never\",\"containers\":[{\"resources\":"
               "{\"requests\":{\"cpu\":\"%d\"}}}]",
               i, p->uid, p->version, i, p->cpu);
    if (p->node >= 0)
        buf_printf(b, ",\"nodeName\":\"n%d\"", p->node);
    if (p->nominated >= 0)
        buf_printf(b, "},\"status\":{\"nominatedNodeName\":\"n%d\"", p->nominated);
    buf_puts(b, "}}");
}

static void put_node(struct buf *b, const struct cluster *c, int i)
{
    buf_printf(b,
               "{\"metadata\":{\"name\":\"n%d\",\"resourceVersion\":\"%d\"},\"status\":"
               "{\"allocatable\":{\"cpu\":\"%d\",\"pods\":\"99\"}}}",
               i, c->revision, c->node_cpu[i]);
}

static void answer_list(struct script_call *call, const struct cluster *c)
{
    struct buf b CLEANUP_BUF = {0};
    int items = 0;
    buf_init(&b, TEXT_BYTES);
    buf_printf(&b, "{\"metadata\":{\"resourceVersion\":\"%d\"},\"items\":[", c->revision);
    for (int i = 0; i < NODES && strstr(call->path, NODES_PATH); i++) {
        buf_puts(&b, items++ ? "," : "");
        put_node(&b, c, i);
    }
    for (int i = 0; i < PODS && strstr(call->path, PODS_PATH); i++)
        if (c->pods[i].exists) {
            buf_puts(&b, items++ ? "," : "");
            put_pod(&b, c, i);
        }
    buf_puts(&b, "]}");
    script_answer(call, 200, buf_cstr(&b));
}

static void answer_lists(struct plane *p, const struct cluster *c)
{
    script_turn(&p->s, 100);
    for (int i = 0; i < p->s.count; i++)
        if (p->s.calls[i].open && strstr(p->s.calls[i].path, "?limit="))
            answer_list(&p->s.calls[i], c);
    script_turn(&p->s, 1);
}

static struct plane *plane_new(const struct cluster *c, bool standby)
{
    struct err err = {0};
    struct plane *p = mem_zalloc(sizeof *p);
    assert_non_null(p);
    script_init(&p->s);
    assert_int_equal(cache_set_new(&p->s.client, &p->caches), 0);
    const struct sched_options o = {
        .client = &p->s.client, .caches = p->caches, .standby = standby};
    assert_int_equal(sched_new(&o, &p->sched, &err), 0);
    answer_lists(p, c);
    return p;
}

static void plane_free(struct plane *p)
{
    sched_free(p->sched);
    cache_set_free(p->caches);
    script_done(&p->s);
    mem_free(p);
}

static void send_event(struct plane *p, const struct cluster *c, bool of_pod, int i)
{
    struct buf b CLEANUP_BUF = {0};
    struct script_call *watch = script_find(&p->s, "GET", of_pod ? PODS_PATH : NODES_PATH);
    assert_non_null(watch);
    buf_init(&b, TEXT_BYTES);
    buf_printf(
        &b, "{\"type\":\"%s\",\"object\":", of_pod && !c->pods[i].exists ? "DELETED" : "MODIFIED");
    (of_pod ? put_pod : put_node)(&b, c, i);
    buf_puts(&b, "}\n");
    script_head(watch, 200);
    script_data(watch, buf_cstr(&b));
    script_turn(&p->s, 1);
}

static int below(struct prng *r, int bound)
{
    return (int)prng_below(r, (uint64_t)bound);
}

/* What users and the previous leader do. Returns the pod. */
static int change_pod(struct cluster *c, struct prng *r)
{
    const int i = below(r, PODS), what = below(r, 5);
    struct pod *p = &c->pods[i];
    if (!p->exists)
        *p = (struct pod){.exists = true,
                          .uid = c->revision,
                          .cpu = 1 + below(r, 3),
                          .node = -1,
                          .nominated = -1};
    else if (what == 0 || p->node >= 0)
        p->exists = false;
    else if (what == 1)
        p->node = below(r, NODES);
    else
        p->nominated = p->nominated < 0 ? below(r, NODES) : -1;
    p->version = ++c->revision;
    return i;
}

static void step(struct plane *p, struct cluster *c, struct prng *r)
{
    const int what = below(r, 20), node = below(r, NODES);
    if (what == 0) {
        for (int missed = 0; missed < 2 * PODS; missed++)
            change_pod(c, r);
        script_answer(script_find(&p->s, "GET", PODS_PATH), 410, "{}");
        answer_lists(p, c);
    } else if (what < 4) {
        c->node_cpu[node] = 2 + below(r, 8);
        c->revision++;
        send_event(p, c, false, node);
    } else {
        send_event(p, c, true, change_pod(c, r));
    }
}

/* The bodies of the others hold the time. */
static void put_writes(struct buf *b, const struct plane *p)
{
    for (const struct script_call *c = p->s.calls; c < p->s.calls + p->s.count; c++)
        if (!cstr_eq(c->method, "GET"))
            buf_printf(b, "%s %s\n", c->path, strstr(c->path, "/binding") ? c->body : "");
}

/* Whether a pod was bound. */
static bool one_seed(uint64_t seed)
{
    struct buf promoted CLEANUP_BUF = {0}, listed CLEANUP_BUF = {0};
    struct cluster c = {.node_cpu = {4, 5, 6, 7}, .revision = 1};
    struct prng r;
    prng_init(&r, seed);
    buf_init(&promoted, TEXT_BYTES);
    buf_init(&listed, TEXT_BYTES);
    struct plane *standby = plane_new(&c, true);
    for (int i = 0; i < STEPS; i++)
        step(standby, &c, &r);
    script_turn(&standby->s, 600000);
    put_writes(&promoted, standby);
    assert_string_equal(buf_cstr(&promoted), "");
    sched_activate(standby->sched);
    script_turn(&standby->s, 1);
    put_writes(&promoted, standby);
    struct plane *fresh = plane_new(&c, false);
    put_writes(&listed, fresh);
    if (!str_eq(buf_str(&promoted), buf_str(&listed)))
        fail_msg("seed %d:\n%s\ninstead of\n%s", (int)seed, buf_cstr(&promoted), buf_cstr(&listed));
    plane_free(standby);
    plane_free(fresh);
    return strstr(buf_cstr(&listed), "/binding") != NULL;
}

static void a_promoted_scheduler_decides_as_a_new_one(void **state)
{
    int with_bindings = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++)
        with_bindings += one_seed(seed);
    assert_true(with_bindings > SEEDS / 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_promoted_scheduler_decides_as_a_new_one)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
