/* What one pod costs the whole scheduler, on 600 nodes and on 6,000 with ten times the pods,
 * volumes, Services and budgets. Every pod is of a class of its own, as those of StatefulSets and
 * indexed Jobs are. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "controlplane/scheduler/sched.h"
#include "tests/unit/kube/client/echo.h"

enum { SMALL = 600, RARE = 12 }; /* rare: nodes with a label, a device, a fast disk, and no pod */

#define HOST           "kubernetes.io/hostname"
#define OVER(app, key) "'labelSelector':{'matchLabels':{'app':'" app "'}},'topologyKey':'" key "'"
#define REQUIRED(kind, term) \
    ",'affinity':{'" kind "':{'requiredDuringSchedulingIgnoredDuringExecution':[{" term "}]}}"
#define SPREAD(term, skew)                                     \
    ",'topologySpreadConstraints':[{" term ",'maxSkew':" #skew \
    ",'whenUnsatisfiable':'DoNotSchedule'}]"
#define NAMED(name) "{'metadata':{'namespace':'ns','name':'" name "'"
#define BOUND       "/binding"

static int nodes, pods;

static void pod(const char *app, int cpu, const char *spec)
{
    pods++;
    echo_change(
        "pods", "ADDED",
        NAMED("p%d") ",'labels':{'app':'%s','index':'%d'}},'spec':{'schedulerName':'default-"
                     "scheduler','containers':[{'resources':{'requests':{'cpu':'%d'}}}]%s}}",
        pods, app, pods, cpu, spec);
}

static void node(int n)
{
    echo_change(
        "nodes", "ADDED",
        "{'metadata':{'name':'n%d','labels':{'" HOST
        "':'n%d','zone':'z%d','rare':'%d'}},'status':{'allocatable':{'cpu':'%d','pods':'99'}}}",
        n, n, n % 3, n < RARE, n < RARE ? 1 : 4);
}

static void volume(const char *class, int n)
{
    echo_change("persistentvolumes", "ADDED",
                "{'metadata':{'name':'%s%d'},'spec':{'storageClassName':'%s','nodeAffinity':{'"
                "required':{'nodeSelectorTerms':[{'matchExpressions':[{'key':'" HOST
                "','operator':'In','values':['n%d']}]}]}}},'status':{'phase':'Available'}}",
                class, n, class, n);
}

static void cluster(int size)
{
    char spec[512];
    nodes = size;
    pods = RARE - 1; /* pod N is on node N */
    echo_change("storageclasses", "ADDED",
                "{'metadata':{'name':'slow'},'volumeBindingMode':'WaitForFirstConsumer'}");
    echo_change("storageclasses", "ADDED",
                "{'metadata':{'name':'fast'},'volumeBindingMode':'WaitForFirstConsumer'}");
    echo_change("deviceclasses", "ADDED", "{'metadata':{'name':'gpu'}}");
    echo_change("csinodes", "ADDED", "{'metadata':{'name':'n0'}}");
    echo_change("services", "ADDED", NAMED("web") "},'spec':{'selector':{'app':'web'}}}");
    for (int n = 0; n < size; n++) {
        node(n);
        volume(n < RARE ? "fast" : "slow", n);
        snprintf(spec, sizeof spec,
                 ",'nodeName':'n%d'" REQUIRED("podAntiAffinity", OVER("rival", HOST)), n);
        if (n >= RARE)
            pod("web", 3, spec);
        else
            echo_change("resourceslices", "ADDED",
                        "{'metadata':{'name':'s%d'},'spec':{'driver':'d','nodeName':'n%d','pool':{'"
                        "name':'n%d','resourceSliceCount':1},'devices':[{'name':'x'}]}}",
                        n, n, n);
        if (n % 10)
            continue;
        echo_change("services", "ADDED", NAMED("s%d") "},'spec':{'selector':{'app':'a%d'}}}", n, n);
        echo_change("poddisruptionbudgets", "ADDED",
                    NAMED("b%d") "},'spec':{'selector':{'matchLabels':{'app':'a%d'}}}}", n, n);
    }
}

/* ---- pods that differ only in their text ---- */

static const struct kind {
    const char *what, *app;
    int cpu;
    const char *spec, *awaited;
} kinds[] =
    {
        {"a pod of a Service", "web", 0, ",'nodeSelector':{'rare':'0'}", BOUND},
        {"a rare label", "x", 0, ",'nodeSelector':{'rare':'1'}", BOUND},
        {"affinity to a zone", "x", 0,
         REQUIRED("podAffinity", OVER("web", "zone") ",'namespaceSelector':{}"), BOUND},
        {"affinity to one host", "pack", 0, REQUIRED("podAffinity", OVER("pack", HOST)), BOUND},
        {"anti-affinity with few hosts left", "x", 0,
         REQUIRED("podAntiAffinity", OVER("web", HOST)), BOUND},
        {"anti-affinity of the others", "rival", 0, "", BOUND},
        {"anti-affinity with no zone left", "x", 0,
         REQUIRED("podAntiAffinity", OVER("web", "zone")),
         "00 node(s) didn't match pod anti-affinity"},
        {"spread over hosts", "web", 0, SPREAD(OVER("web", HOST), 1), BOUND},
        {"spread over zones of chosen nodes", "web", 0,
         SPREAD(OVER("web", "zone"), 99) ",'nodeSelector':{'rare':'0'}", BOUND},
        {"preemption", "x", 4, ",'priority':9", BOUND},
        {"a pod that fits nowhere", "x", 4, "", "88 No preemption victims"},
},
  *kind;

/* The cluster does not stand still meanwhile. */
static void pod_of_kind(int n)
{
    echo_change("pods", "ADDED", NAMED("other") "},'spec':{'nodeName':'n%d'}}", n);
    pod(kind->app, kind->cpu, kind->spec);
}

/* ---- other changes ---- */

static void pod_with_claim(void)
{
    char spec[128];
    snprintf(spec, sizeof spec, ",'volumes':[{'persistentVolumeClaim':{'claimName':'c%d'}}]", pods);
    pod("x", 0, spec);
}

static void bound_volume(int n)
{
    echo_change("persistentvolumeclaims", "ADDED",
                NAMED("c%d") ",'annotations':{'pv.kubernetes.io/"
                             "bind-completed':'yes'}},'spec':{'accessModes':['ReadWriteOncePod'],'"
                             "volumeName':'slow%d'}}",
                pods, RARE + n);
    pod_with_claim();
}

static void free_volume(int n)
{
    echo_change("persistentvolumeclaims", "ADDED",
                NAMED("c%d") "},'spec':{'storageClassName':'%s'}}", pods, n % 2 ? "fast" : "slow");
    pod_with_claim();
}

static void csi_capacities(int size)
{
    echo_change("storageclasses", "ADDED",
                "{'metadata':{'name':'csi'},'provisioner':'d','volumeBindingMode':'"
                "WaitForFirstConsumer'}");
    echo_change("csinodes", "MODIFIED",
                "{'metadata':{'name':'n0'},'spec':{'drivers':[{'name':'d','allocatable':{'count':"
                "9}}]}}");
    echo_settle(0);
    echo_change("csidrivers", "ADDED", "{'metadata':{'name':'d'},'spec':{'storageCapacity':true}}");
    echo_settle(0);
    for (int n = 0; n < size; n++)
        echo_change("csistoragecapacities", "ADDED",
                    NAMED("n%d") "},'storageClassName':'csi','capacity':'1Gi','nodeTopology':{'"
                                 "matchLabels':{'" HOST "':'n%d'}}}",
                    n, n);
}

static void csi_claim(int n)
{
    (void)n;
    echo_change("persistentvolumeclaims", "ADDED",
                NAMED("c%d") "},'spec':{'storageClassName':'csi'}}", pods);
    pod_with_claim();
}

static void device(int n)
{
    char spec[128];
    echo_change("resourceclaims", "ADDED",
                NAMED("r%d") "},'spec':{'devices':{'requests':[{'name':'r','exactly':{'"
                             "deviceClassName':'gpu','allocationMode':'ExactCount','count':1}}]}}}",
                n);
    snprintf(spec, sizeof spec, ",'resourceClaims':[{'name':'r','resourceClaimName':'r%d'}]", n);
    pod("x", 0, spec);
}

static void backlog(int size)
{
    for (int n = 0; n < size / 10; n++) {
        pod("x", 4, "");
        pod_with_claim();
    }
}

static void pod_goes(int n)
{
    char spec[64];
    snprintf(spec, sizeof spec, ",'nodeName':'n%d'", nodes);
    (void)n;
    pod("x", 4, spec);
    node(nodes++);
    echo_change("pods", "DELETED", NAMED("p%d") "}}", pods);
}

static void node_comes(int n)
{
    (void)n;
    node(nodes++);
}

static const struct echo_case others[] = {
    {"room among waiting pods", pod_goes, BOUND, backlog},
    {"a node among waiting pods", node_comes, BOUND, NULL},
    {"a bound local volume", bound_volume, BOUND, NULL},
    {"a free local volume", free_volume, "claimRef", NULL},
    {"a rare device", device, BOUND, NULL},
    {"a CSI claim with a capacity for each node", csi_claim, "selected-node", csi_capacities},
};
enum { KINDS = sizeof kinds / sizeof kinds[0], OTHERS = sizeof others / sizeof others[0] };

static struct sched *begin(int size)
{
    struct sched *sched;
    echo_begin();
    assert_int_equal(
        sched_new(&(struct sched_options){.client = &echo.s.client, .caches = echo.caches}, &sched,
                  NULL),
        0);
    echo_settle(0);
    cluster(size);
    return sched;
}

static void measure(int size, struct steps ret_costs[KINDS + OTHERS])
{
    struct sched *sched = begin(size);
    for (kind = kinds; kind < kinds + KINDS; kind++) {
        int first = pods + 1;
        *ret_costs++ =
            echo_cost(&(struct echo_case){kind->what, pod_of_kind, kind->awaited, NULL}, size, 0);
        for (; first <= pods && !cstr_eq(kind->awaited, BOUND); first++)
            echo_change("pods", "DELETED", NAMED("p%d") "}}", first);
    }
    for (size_t i = 0; i < OTHERS; i++)
        *ret_costs++ = echo_cost(&others[i], size, 0);
    sched_free(sched);
    echo_end();
}

static void a_pod_costs_the_same_at_ten_times_the_size(void **state)
{
    struct steps small[KINDS + OTHERS], large[KINDS + OTHERS];
    bool alike = true;
    (void)state;
    measure(SMALL, small);
    measure(10 * SMALL, large);
    for (size_t i = 0; i < KINDS + OTHERS; i++)
        alike &=
            steps_alike(i < KINDS ? kinds[i].what : others[i - KINDS].what, small[i], large[i]);
    assert_true(alike);
}

static void all_that_wait_follow_the_first_while_there_is_room(void **state)
{
    struct sched *sched = begin(RARE);
    (void)state;
    for (int n = 0; n < 4; n++)
        pod("x", 2, "");
    echo_settle(0);
    echo.awaited = BOUND;
    echo.seen = 0;
    node(RARE);
    echo_change("pods", "DELETED", NAMED("p%d") "}}", RARE); /* the one that was woken */
    echo_settle(0);
    assert_int_equal(echo.seen, 2);
    node(RARE + 1);
    echo_settle(0);
    assert_int_equal(echo.seen, 3);
    sched_free(sched);
    echo_end();
}

static void a_pod_whose_room_was_taken_makes_room_again(void **state)
{
    struct sched *sched = begin(RARE + 1);
    (void)state;
    pod("x", 4, ",'priority':9");
    script_turn(&echo.s, 1); /* it is nominated, and its victim is still there */
    pod("x", 1, ",'nodeName':'n12'");
    echo.awaited = BOUND;
    echo.seen = 0;
    echo_settle(0);
    assert_int_equal(echo.seen, 0);
    echo_settle(30000);
    assert_int_equal(echo.seen, 1);
    sched_free(sched);
    echo_end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pod_costs_the_same_at_ten_times_the_size),
        cmocka_unit_test(a_pod_whose_room_was_taken_makes_room_again),
        cmocka_unit_test(all_that_wait_follow_the_first_while_there_is_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
