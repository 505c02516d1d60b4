/* The cost of one change to all controllers, in a cluster and in one ten times its size, all in one
 * namespace. Work is counted in steps and bytes (tests/lib/steps.h). */
#include "controlplane/controllers/batch/job.h"
#include "controlplane/controllers/objects/serving.h"
#include "kube/volume/attachment.h"
#include "tests/unit/kube/client/echo.h"
#include "unit_fixture.h"

enum { SMALL = 20, WAIT_MS = 100, PODS_AN_APP = 10 };

static struct ctl *controllers;

static void begin(void)
{
    echo_begin();
    const struct ctl_options o = {
        .client = &echo.s.client, .caches = echo.caches, .ca_pem = STR("ca")};
    assert_int_equal(ctl_new(&o, &controllers, NULL), 0);
    echo_settle(0);
}

static void end(void)
{
    ctl_free(controllers);
    echo_end();
}

static void compare(const struct echo_case *cases, size_t count, int size)
{
    struct steps small[32];
    bool alike = true;
    begin();
    for (size_t i = 0; i < count; i++)
        small[i] = echo_cost(&cases[i], size, WAIT_MS);
    end();
    begin();
    for (size_t i = 0; i < count; i++)
        alike &= steps_alike(cases[i].what, small[i], echo_cost(&cases[i], 10 * size, WAIT_MS));
    end();
    assert_true(alike);
}

/* ---- many small apps ---- */

#define NAMED(name) "{'metadata':{'namespace':'ns','name':'" name "'"
#define OWNED(version, kind, name)                                                    \
    ",'ownerReferences':[{'apiVersion':'" version "','kind':'" kind "','name':'" name \
    "','uid':'" name "','controller':true,'blockOwnerDeletion':true}]"
#define LABELS  "{'all':'x','app':'app%d'}"
#define DELETED ",'deletionTimestamp':'2023-11-14T22:00:00Z'"

static void pod(int app, int n, const char *ready)
{
    echo_change("pods", "MODIFIED",
                NAMED("p%d-%d") OWNED("apps/v1", "ReplicaSet",
                                      "set%d") ",'labels':" LABELS "},'spec':{'nodeName':'n%d'},"
                                               "'status':{'phase':'Running','podIP':'10.0.%d.%d','"
                                               "conditions':[{'type':'Ready','status':'%s'}]}}",
                app, n, app, app, app, app, app, n, ready);
}

static void bare_pod(int n)
{
    echo_change("pods", "MODIFIED", NAMED("bare%d") ",'labels':{'all':'x'}},'spec':{}}", n);
}

static void node(int n)
{
    echo_change(
        "nodes", "MODIFIED",
        "{'metadata':{'name':'n%d'},'spec':{},'status':{'conditions':[{'type':'Ready','status':'"
        "True'}],'addresses':[{'address':'192.0.2.%d'}]}}",
        n, n);
}

static void set(int n)
{
    echo_change("replicasets", "MODIFIED",
                NAMED("set%d") "},'spec':{'replicas':%d,'selector':{'matchLabels':" LABELS "}}}", n,
                PODS_AN_APP, n);
}

static void service(int n)
{
    echo_change("services", "MODIFIED",
                NAMED("svc%d") "},'spec':{'ports':[{'port':80}],'selector':" LABELS "}}", n, n);
}

static void budget(int n)
{
    echo_change(
        "poddisruptionbudgets", "MODIFIED",
        NAMED(
            "b%d") ",'generation':%ld},'spec':{'maxUnavailable':1,'selector':{'matchLabels':" LABELS
                   "}}}",
        n, echo.revision, n);
}

static void ended_pod(int n)
{
    echo_change("pods", "MODIFIED",
                NAMED("done%d")
                    OWNED("batch/v1", "Job",
                          "job") ",'labels':{'job':'x'}},'status':{'phase':'Succeeded'}}",
                n);
}

static void gone_pod(int n)
{
    echo_change("pods", "DELETED", NAMED("bare%d") "}}", n);
}

static void unready_pod(int app)
{
    pod(app, 0, "False");
}

static void policy(int n)
{
    echo_change("networkpolicies", "MODIFIED",
                NAMED("net%d") "},'spec':{'ingress':[{'from':[{'podSelector':{'matchLabels':" LABELS
                               "}}]}]}}",
                n, n);
}

static void apps(int size)
{
    void (*const parts[])(int) = {node, bare_pod, set, service, budget, policy, ended_pod};
    echo_change("namespaces", "ADDED", "{'metadata':{'name':'ns','labels':{'name':'ns'}}}");
    echo_change("jobs", "ADDED",
                NAMED("job") "},'spec':{'completions':999,'parallelism':0,'selector':{'matchLabels'"
                             ":{'job':'x'}}},'status':{'succeeded':%d}}",
                size);
    for (int app = 0; app < size; app++) {
        for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++)
            parts[i](app);
        for (int n = 0; n < PODS_AN_APP; n++)
            pod(app, n, "True");
    }
}

static void namespace_note(int n)
{
    echo_change("namespaces", "MODIFIED",
                "{'metadata':{'name':'ns','labels':{'name':'ns'},'annotations':{'n':'%d'}}}", n);
}

static void service_for_all(int size)
{
    (void)size;
    echo_change("services", "MODIFIED",
                NAMED("all") "},'spec':{'ports':[{'port':80}],'selector':{'all':'x'}}}");
    echo_settle(0);
    echo_settle(1000);
}

static void ready_pod(int app)
{
    pod(app, 0, "True");
}

#define BOUNDS "{'pods':'9999','services':'999','configmaps':'999'}"

/* Lists are empty here: each cache is made newer than the quota for its first count. */
static void quota(int size)
{
    echo_change("resourcequotas", "ADDED",
                NAMED("q") "},'spec':{'hard':" BOUNDS "},'status':{'hard':" BOUNDS ",'used':" BOUNDS
                           "}}");
    for (int n = 0; n < size; n++)
        echo_change("configmaps", "ADDED", NAMED("map%d") "}}", n);
    service(0);
    bare_pod(0);
}

static void gone_service(int n)
{
    echo_change("services", "DELETED", NAMED("svc%d") "}}", n + 6);
}

static void gone_map(int n)
{
    echo_change("configmaps", "DELETED", NAMED("map%d") "}}", n);
}

static void serving_certificate(int n)
{
    static const struct net_addr none[CTL_API_ADDRS];
    struct csr_info info = {.common_name = "system:node:n0",
                            .orgs = {"system:nodes"},
                            .org_count = 1,
                            .ip_count = 1,
                            .ips = {{.family = 4, .ip = {192, 0, 2, n}}}};
    struct cache *nodes, *slices, *members;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, 1 << 20);
    assert_int_equal(cache_set_get(echo.caches, "/api/v1/nodes", &nodes), 0);
    assert_int_equal(
        cache_set_get(echo.caches, "/apis/discovery.k8s.io/v1/endpointslices", &slices), 0);
    assert_int_equal(
        cache_set_get(echo.caches, "/apis/machine.keelson.dev/v1alpha1/members", &members), 0);
    const struct serving_request r = {
        STR("system:node:n0"), CTL_USAGE_SERVER, &info, nodes, slices, none,
        &cluster_net_default,  members};
    assert_int_equal(serving_refused(&a, &r) != NULL, n > 0);
}

static void a_change_costs_the_same_among_ten_times_the_apps(void **state)
{
    static const struct echo_case cases[] = {
        {"a node", node, NULL, apps},
        {"a pod without owner", bare_pod, NULL, NULL},
        {"a ReplicaSet", set, "/status", NULL},
        {"a Service", service, NULL, NULL},
        {"a budget", budget, "/status", NULL},
        {"a policy", policy, NULL, NULL},
        {"a namespace", namespace_note, NULL, NULL},
        {"a serving certificate", serving_certificate, NULL, NULL},
        {"a pod of a long Job", ended_pod, NULL, NULL},
        {"a pod's readiness", unready_pod, "/endpointslices/", NULL},
        {"a pod under a quota", gone_pod, "/q/status", quota},
        {"a Service under a quota", gone_service, "/q/status", NULL},
        {"a ConfigMap under a quota", gone_map, "/q/status", NULL},
        {"a pod of a Service for all", ready_pod, "/endpointslices/all-", service_for_all},
    };
    (void)state;
    compare(cases, sizeof cases / sizeof cases[0], SMALL);
}

/* ---- one large workload ---- */

#define OF_APP(app)                                                                              \
    "'selector':{'matchLabels':{'app':'" app "'}},'template':{'metadata':{'labels':{'app':'" app \
    "'}},'spec':{}}"
#define RUNS                                                                      \
    "'status':{'phase':'Running','conditions':[{'type':'Ready','status':'True','" \
    "lastTransitionTime':'2023-11-14T22:13:00Z'}]}}"

static int replicas;

static void scale_stateful(int more)
{
    echo_change("statefulsets", "MODIFIED",
                NAMED("db") "},'spec':{'replicas':%d,'podManagementPolicy':'Parallel','"
                            "minReadySeconds':600," OF_APP("db") "}}",
                replicas + more);
}

static void stateful_set(int size)
{
    replicas = size;
    scale_stateful(0);
}

static void gone_member(int n)
{
    echo_change("pods", "DELETED", NAMED("db-%d") "}}", replicas / 2 + n);
}

static void indexed_pod(int n, const char *finalizers, const char *phase)
{
    echo_change("pods", "MODIFIED",
                NAMED("work-%d") OWNED(
                    "batch/v1", "Job",
                    "work") ",'labels':{'app':'work'},'finalizers':[%s],'annotations':{'" JOB_INDEX
                            "':'%d'}},'status':{'phase':'%s'}}",
                n, finalizers, n, phase);
}

static void indexed_job(int size)
{
    for (int n = 0; n < size; n++)
        indexed_pod(n, "'" JOB_FINALIZER "'", "Running");
    echo_change("jobs", "ADDED",
                NAMED("work") "},'spec':{'completionMode':'Indexed','completions':9999,'"
                              "parallelism':%d," OF_APP("work") "}}",
                size);
}

static void index_succeeds(int n)
{
    indexed_pod(n, "'" JOB_FINALIZER "'", "Succeeded");
    echo_settle(100);
    indexed_pod(n, "", "Succeeded");
}

static void scale_down(int less)
{
    echo_change("replicasets", "MODIFIED",
                NAMED("web") "},'spec':{'replicas':%d,'minReadySeconds':600," OF_APP("web") "}}",
                replicas - less);
}

static void replica_set(int size)
{
    for (int n = 0; n < size; n++)
        echo_change("pods", "ADDED",
                    NAMED("web%d")
                        OWNED("apps/v1", "ReplicaSet",
                              "web") ",'labels':{'app':'web'}},'spec':{'nodeName':'n%d'}," RUNS,
                    n, n / 2);
    echo_change("poddisruptionbudgets", "ADDED",
                NAMED("b") "},'spec':{'maxUnavailable':1," OF_APP("web") "}}");
    scale_down(0);
}

static void daemon_set(int size)
{
    for (int n = 0; n < size; n++) {
        node(n);
        echo_change("pods", "ADDED",
                    NAMED("agent%d")
                        OWNED("apps/v1", "DaemonSet",
                              "agent") ",'labels':{'app':'agent'}},'spec':{'nodeName':'n%d'}," RUNS,
                    n, n);
    }
    echo_change("daemonsets", "ADDED",
                NAMED("agent") "},'spec':{'minReadySeconds':600," OF_APP("agent") "}}");
}

static void one_more_node(int n)
{
    node(replicas + n);
}

static void a_change_costs_the_same_in_a_workload_ten_times_as_large(void **state)
{
    static const struct echo_case cases[] = {
        {"a pod of a StatefulSet", gone_member, "POST /api/v1/namespaces/ns/pods", stateful_set},
        {"a StatefulSet's size", scale_stateful, "POST /api/v1/namespaces/ns/pods", NULL},
        {"a pod of a wide Job", index_succeeds, "POST /api/v1/namespaces/ns/pods", indexed_job},
        {"a node for a DaemonSet", one_more_node, "POST /api/v1/namespaces/ns/pods", daemon_set},
        {"a ReplicaSet's size", scale_down, "DELETE /api/v1/namespaces/ns/pods/web", replica_set},
    };
    (void)state;
    compare(cases, sizeof cases / sizeof cases[0], 80);
}

/* ---- volumes, devices, addresses ---- */

static void volume(const char *class, int n)
{
    echo_change("persistentvolumes", "ADDED",
                "{'metadata':{'name':'%s%d'},'spec':{'storageClassName':'%s','accessModes':['"
                "ReadWriteOnce'],'capacity':{'storage':'%dGi'}},'status':{'phase':'Available'}}",
                class, n, class, n + 1);
}

static void claim(const char *class, int n, int size)
{
    echo_change("persistentvolumeclaims", "ADDED",
                NAMED("for-%s%d") "},'spec':{'storageClassName':'%s','accessModes':['ReadWriteOnce'"
                                  "],'resources':{'requests':{'storage':'%dGi'}}}}",
                class, n, class, size);
}

static void device_claim(int n)
{
    echo_change("resourceclaims", "MODIFIED",
                NAMED("gpu%d") "},'status':{'allocation':{'devices':{'results':[{'driver':'d','"
                               "pool':'p%d','device':'x'}]}},'reservedFor':[{'uid':'u%d'}]}}",
                n, n, n);
}

static void balancer(int n)
{
    echo_change("services", "ADDED", NAMED("lb%d") "},'spec':{'type':'LoadBalancer'}}", n);
}

static void stock(int size)
{
    replicas = size;
    echo_change("devicetaintrules", "ADDED",
                "{'metadata':{'name':'r'},'spec':{'deviceSelector':{},'taint':{'key':'k','effect':'"
                "None'}}}");
    echo_change("addresspools", "ADDED",
                "{'metadata':{'name':'pool'},'spec':{'addresses':['198.18.0.0/16']}}");
    for (int n = 0; n < size; n++) {
        volume("plenty", n);
        claim("scarce", n, 1);
        device_claim(n);
        balancer(n + 10);
    }
    echo_settle(0);
    echo_settle(10000); /* the repeated events of the waiting claims are written with a delay */
}

static void claim_of_plenty(int n)
{
    claim("plenty", n, replicas / 2);
}

static void scarce_volume(int n)
{
    volume("scarce", n);
}

static void device_claim_and_its_rule(int n)
{
    device_claim(n);
    echo_settle(5000);
}

static void a_change_costs_the_same_with_ten_times_the_stock(void **state)
{
    static const struct echo_case cases[] = {
        {"a claim among free volumes", claim_of_plenty, "\"volumeName\":\"plenty", stock},
        {"a volume among waiting claims", scarce_volume, "\"volumeName\":\"scarce", NULL},
        {"an address of a pool", balancer, "\"ip\":\"198.18.", NULL},
        {"a ResourceClaim under a taint rule", device_claim_and_its_rule, "would be evicted", NULL},
    };
    (void)state;
    compare(cases, sizeof cases / sizeof cases[0], 50);
}

/* ---- local volumes, all on one node ---- */

static int local_claims;

static void local_claim(int unused)
{
    (void)unused;
    echo_change("persistentvolumeclaims", "ADDED",
                NAMED("l%d") ",'annotations':{'volume.kubernetes.io/selected-node':'n'}},'spec':{"
                             "'storageClassName':'local','accessModes':['ReadWriteOnce'],"
                             "'resources':{'requests':{'storage':'1Mi'}}}}",
                local_claims++);
}

static void local_stock(int size)
{
    echo_change("storageclasses", "ADDED",
                "{'metadata':{'name':'local'},'provisioner':'machine.keelson.dev/local'}");
    echo_change("nodes", "ADDED",
                "{'metadata':{'name':'n','annotations':{'machine.keelson.dev/volumes':'/v'}},"
                "'status':{'allocatable':{'ephemeral-storage':'10Gi'},'conditions':[{'type':"
                "'Ready','status':'True'}]}}");
    echo_change("leases", "ADDED",
                "{'metadata':{'namespace':'kube-node-lease','name':'n','annotations':{"
                "'machine.keelson.dev/disk-id':'id'}}}");
    for (local_claims = 0; local_claims < size; echo_settle(0))
        local_claim(0);
}

static void a_local_claim_costs_the_same_on_a_node_with_ten_times_the_volumes(void **state)
{
    static const struct echo_case cases[] = {
        {"a local claim", local_claim, "\"volumeName\":\"pvc-l", local_stock}};
    (void)state;
    compare(cases, sizeof cases / sizeof cases[0], 30);
}

/* ---- CSI volumes, ten on each node ---- */

static int csi_claims;

static void csi_pod(const char *name, int n, const char *claim)
{
    echo_change("pods", "ADDED",
                NAMED("%s%d") "},'spec':{'nodeName':'n%d','volumes':[{'persistentVolumeClaim':{'"
                              "claimName':'%s'}}]}}",
                name, n, n / 10, claim);
}

static void csi_volume(const char *name, const char *mode)
{
    echo_change("persistentvolumeclaims", "ADDED",
                NAMED("%s") "},'spec':{'storageClassName':'csi','accessModes':['%s']}}", name,
                mode);
    echo_settle(0);
    echo_change("persistentvolumes", "ADDED",
                "{'metadata':{'name':'%s'},'spec':{'accessModes':['%s'],'claimRef':{'namespace':'"
                "ns','name':'%s','uid':'%s'},'csi':{'driver':'d','volumeHandle':'%s'}}}",
                name, mode, name, name, name);
    echo_settle(0);
}

static void csi_attached(int n, const char *handle)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, 4096);
    const char *node = arena_printf(&a, "n%d", n / 10);
    echo_change("volumeattachments", "ADDED",
                "{'metadata':{'name':'%s','annotations':{'" ATTACHMENT_VOLUME
                "':'kubernetes.io/csi/d^%s'}},'spec':{'nodeName':'%s'},'status':{'attached':true}}",
                attachment_name(&a, STR("d"), str_of(handle), str_of(node)), handle, node);
}

static void csi_node(int n)
{
    echo_change("nodes", "ADDED",
                "{'metadata':{'name':'n%d','annotations':{'" ATTACHMENT_MANAGED_NODE "':'true'}}}",
                n / 10);
}

/* From its creation until its node lists it. */
static void csi_claim(int unused)
{
    char name[32];
    int n = csi_claims++;
    (void)unused;
    snprintf(name, sizeof name, "c%d", n);
    if (n % 10 == 0)
        csi_node(n);
    csi_volume(name, "ReadWriteOnce");
    csi_pod("user", n, name);
    echo_settle(0);
    csi_attached(n, name);
}

static void csi_stock(int size)
{
    echo_change("storageclasses", "ADDED", "{'metadata':{'name':'csi'},'provisioner':'d'}");
    csi_volume("shared", "ReadWriteMany");
    for (csi_claims = 0; csi_claims < size;) {
        csi_claim(0);
        csi_pod("sharer", csi_claims - 1, "shared");
        if (csi_claims % 10 == 0)
            csi_attached(csi_claims - 1, "shared");
    }
}

static void csi_sharer(int n)
{
    n = csi_claims + 10 * (n + 1);
    csi_node(n);
    csi_pod("sharer", n, "shared");
    echo_settle(0);
    csi_attached(n, "shared");
}

static void a_csi_claim_costs_the_same_among_a_thousand_as_among_a_hundred(void **state)
{
    static const struct echo_case cases[] = {
        {"a CSI claim", csi_claim, "\"volumesAttached\":[", csi_stock},
        {"a node for a shared CSI volume", csi_sharer, "POST /apis/storage.k8s.io", NULL},
    };
    (void)state;
    compare(cases, sizeof cases / sizeof cases[0], 100);
}

/* ---- many at once ---- */

static struct steps cost_of_each(size_t count, const char *resource, const char *type,
                                 const char *object)
{
    begin();
    echo_change("podtemplates", "ADDED", NAMED("owner") "}}");
    for (size_t i = 0; i < count; i++)
        echo_change("configmaps", "ADDED", NAMED("m%zu") OWNED("v1", "PodTemplate", "owner") "}}",
                    i);
    echo_settle(0);
    steps_begin();
    echo_change(resource, type, "%s", object);
    echo_settle(0);
    assert_in_range(echo.deletes, count, count + 1);
    struct steps each = {steps_taken().blocks / count, steps_taken().bytes / count};
    end();
    return each;
}

static void deleting_many_costs_the_same_for_each(void **state)
{
    static const char *const ways[][4] = {
        {"an object of a namespace", "namespaces", "ADDED",
         "{'metadata':{'name':'ns'" DELETED "},'spec':{'finalizers':['kubernetes']}}"},
        {"a dependent", "podtemplates", "DELETED", NAMED("owner") "}}"},
        {"a dependent in the foreground", "podtemplates", "MODIFIED",
         NAMED("owner") DELETED ",'finalizers':['foregroundDeletion']}}"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof ways / sizeof ways[0]; i++)
        assert_true(steps_alike(ways[i][0], cost_of_each(200, ways[i][1], ways[i][2], ways[i][3]),
                                cost_of_each(2000, ways[i][1], ways[i][2], ways[i][3])));
}

static void of_too_many_ended_pods_the_oldest_goes(void **state)
{
    (void)state;
    begin();
    for (int i = 0; i < 12501; i++)
        echo_change(
            "pods", "ADDED",
            NAMED("p%d") ",'creationTimestamp':'%d-01-01T00:00:00Z'},'status':{'phase':'Failed'}}",
            i, i == 7000 ? 2020 : 2021);
    echo_settle(20000);
    assert_int_equal(echo.deletes, 1);
    assert_string_equal(echo.deleted, "p7000");
    end();
}

static void requests_for_pod_certificates_do_not_pile_up(void **state)
{
    (void)state;
    begin();
    echo_change("podcertificaterequests", "ADDED",
                NAMED("r") ",'creationTimestamp':'2023-11-14T22:13:20Z'}}");
    echo_settle(1790000);
    assert_int_equal(echo.deletes, 0);
    echo_settle(20000);
    assert_int_equal(echo.deletes, 1);
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_change_costs_the_same_among_ten_times_the_apps),
        cmocka_unit_test(a_change_costs_the_same_in_a_workload_ten_times_as_large),
        cmocka_unit_test(a_change_costs_the_same_with_ten_times_the_stock),
        cmocka_unit_test(a_csi_claim_costs_the_same_among_a_thousand_as_among_a_hundred),
        cmocka_unit_test(a_local_claim_costs_the_same_on_a_node_with_ten_times_the_volumes),
        cmocka_unit_test(deleting_many_costs_the_same_for_each),
        cmocka_unit_test(of_too_many_ended_pods_the_oldest_goes),
        cmocka_unit_test(requests_for_pod_certificates_do_not_pile_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
