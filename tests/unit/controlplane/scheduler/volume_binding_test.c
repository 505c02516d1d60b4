/* Pods go where their volumes are or can be, and are bound only when their claims are. The test is the API. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "tests/unit/kube/client/script.h"
#include "kube/volume/replicated.h"
#include "controlplane/scheduler/sched.h"

#define CLAIMS "/api/v1/persistentvolumeclaims"
#define VOLUMES "/api/v1/persistentvolumes"
#define PODS "/api/v1/pods"
#define STORAGE "/apis/storage.k8s.io/v1/"
#define DATA "/api/v1/namespaces/x/persistentvolumeclaims/data"
#define RESERVED ",\"claimRef\":{\"name\":\"data\",\"namespace\":\"x\",\"uid\":\"u1\"}"
#define SELECTED(node) ",\"annotations\":{\"volume.kubernetes.io/selected-node\":\"" node "\"}"
#define BINDING "/api/v1/namespaces/x/pods/p/binding"

#define CLASS(name, provisioner, mode) \
    "{\"metadata\":{\"name\":\"" name "\",\"resourceVersion\":\"1\"},\"provisioner\":\"" provisioner "\",\"volumeBindingMode\":\"" mode "\"}"
#define CLASSES \
    CLASS("local", "machine.keelson.dev/local", "WaitForFirstConsumer") "," \
    "{\"metadata\":{\"name\":\"two\"},\"provisioner\":\"machine.keelson.dev/local\",\"parameters\":{\"replicas\":\"2\"}," \
    "\"volumeBindingMode\":\"WaitForFirstConsumer\"}," \
    CLASS("by-hand", "kubernetes.io/no-provisioner", "WaitForFirstConsumer") "," CLASS("now", "example.com/p", "Immediate")

struct fixture {
    struct script s;
    struct cache_set *caches;
    struct sched *sched;
};

static void pass(struct fixture *f, int64_t ms)
{
    for (int i = 0; i < 4; i++)
        script_turn(&f->s, i ? 1 : ms);
}

static void list(struct fixture *f, const char *path, const char *items)
{
    static char text[16384];
    struct script_call *c = script_find(&f->s, "GET", path);
    assert_non_null(c);
    snprintf(text, sizeof text, "{\"kind\":\"List\",\"apiVersion\":\"v1\",\"metadata\":{\"resourceVersion\":\"10\"},\"items\":[%s]}", items);
    script_answer(c, 200, text);
    pass(f, 1);
}

static void tell(struct fixture *f, const char *path, const char *type, const char *object)
{
    static char text[8192];
    struct script_call *c = script_find(&f->s, "GET", path);
    assert_non_null(c);
    snprintf(text, sizeof text, "{\"type\":\"%s\",\"object\":%s}\n", type, object);
    script_head(c, 200);
    script_data(c, text);
    pass(f, 1);
}

static const char *node(const char *name, const char *storage)
{
    static char text[2][512];
    static int turn;
    snprintf(text[turn ^= 1], sizeof text[0],
             "{\"metadata\":{\"name\":\"%s\",\"uid\":\"%s\",\"resourceVersion\":\"2\",\"labels\":{\"host\":\"%s\"}},\"status\":{\"allocatable\":"
             "{\"cpu\":\"4\",\"memory\":\"4Gi\",\"pods\":\"9\",\"ephemeral-storage\":\"%s\"}}}", name, name, name, storage);
    return text[turn];
}

static const char *claim(const char *class, const char *metadata, const char *spec, const char *phase)
{
    static char text[1024];
    static int version = 20; /* each is newer than the one before */
    snprintf(text, sizeof text,
             "{\"metadata\":{\"name\":\"data\",\"namespace\":\"x\",\"uid\":\"u1\",\"resourceVersion\":\"%d\"%s},\"spec\":{\"storageClassName\":"
             "\"%s\",\"accessModes\":[\"ReadWriteOnce\"],\"resources\":{\"requests\":{\"storage\":\"2Gi\"}}%s},\"status\":{\"phase\":\"%s\"}}",
             version++, metadata, class, spec, phase);
    return text;
}

static const char *volume(const char *name, const char *host, const char *spec)
{
    static char text[1024];
    snprintf(text, sizeof text,
             "{\"metadata\":{\"name\":\"%s\",\"uid\":\"%s\",\"resourceVersion\":\"4\"},\"spec\":{\"storageClassName\":\"by-hand\",\"capacity\":"
             "{\"storage\":\"3Gi\"},\"accessModes\":[\"ReadWriteOnce\"],\"nodeAffinity\":{\"required\":{\"nodeSelectorTerms\":[{"
             "\"matchExpressions\":[{\"key\":\"host\",\"operator\":\"In\",\"values\":[\"%s\"]}]}]}}%s},\"status\":{\"phase\":\"Available\"}}",
             name, name, host, spec);
    return text;
}

static const char pod[] =
    "{\"metadata\":{\"name\":\"p\",\"namespace\":\"x\",\"uid\":\"p1\",\"resourceVersion\":\"9\"},\"spec\":{\"schedulerName\":\"default-scheduler\","
    "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}],\"volumes\":[{\"name\":\"v\",\"persistentVolumeClaim\":{\"claimName\":\"data\"}}]}}";

static void open_configured(struct fixture *f, const struct json *config, const char *nodes, const char *volumes, const char *claims)
{
    struct err err = {0};
    memset(f, 0, sizeof *f);
    script_init(&f->s);
    f->s.now_ns = 1700000000LL * 1000000000;
    assert_int_equal(cache_set_new(&f->s.client, &f->caches), 0);
    assert_int_equal(sched_new(&(struct sched_options){.client = &f->s.client, .caches = f->caches, .config = config}, &f->sched, &err), 0);
    pass(f, 1);
    list(f, "/apis/storage.k8s.io/v1/storageclasses", CLASSES);
    list(f, "/apis/policy/v1/poddisruptionbudgets", "");
    list(f, "/apis/storage.k8s.io/v1/csinodes", "");
    list(f, VOLUMES, volumes);
    list(f, CLAIMS, claims);
    list(f, "/api/v1/namespaces", "{\"metadata\":{\"name\":\"x\",\"resourceVersion\":\"1\"}}");
    list(f, "/api/v1/nodes", nodes);
    list(f, PODS, pod);
}

static void open_with(struct fixture *f, const char *nodes, const char *volumes, const char *claims)
{
    open_configured(f, NULL, nodes, volumes, claims);
}

static void close_all(struct fixture *f)
{
    sched_free(f->sched);
    cache_set_free(f->caches);
    script_done(&f->s);
}

static void refused(const char *nodes, const char *volumes, const char *claims, const char *why)
{
    struct fixture f;
    open_with(&f, nodes, volumes, claims);
    assert_null(script_find(&f.s, "POST", BINDING));
    struct script_call *c = script_find(&f.s, "PATCH", "/api/v1/namespaces/x/pods/p/status");
    if (!c || !strstr(c->body, why))
        fail_msg("%s is not in %s", why, c ? c->body : "(nothing)");
    close_all(&f);
}

static void a_claim_gets_its_node_and_the_pod_waits_until_it_is_bound(void **state)
{
    struct fixture f;
    char nodes[1024];
    (void)state;
    snprintf(nodes, sizeof nodes, "%s,%s", node("small", "1Gi"), node("big", "9Gi"));
    open_with(&f, nodes, "", claim("local", "", "", "Pending"));
    struct script_call *c = script_find(&f.s, "PATCH", "/api/v1/namespaces/x/persistentvolumeclaims/data");
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"volume.kubernetes.io/selected-node\":\"big\""));
    script_answer(c, 200, claim("local", ",\"annotations\":{\"volume.kubernetes.io/selected-node\":\"big\"}", "", "Pending"));
    pass(&f, 1);
    assert_null(script_find(&f.s, "POST", BINDING));
    tell(&f, CLAIMS, "MODIFIED", claim("local", "", ",\"volumeName\":\"v\"", "Bound"));
    assert_null(script_find(&f.s, "POST", BINDING)); /* its node affinity is not known yet */
    tell(&f, VOLUMES, "ADDED", volume("v", "big", RESERVED));
    c = script_find(&f.s, "POST", BINDING);
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"name\":\"big\""));
    close_all(&f);
}

static void a_pod_comes_back_when_its_claim_is_turned_away(void **state)
{
    struct fixture f;
    (void)state;
    open_with(&f, node("n1", "9Gi"), "", claim("local", "", "", "Pending"));
    struct script_call *c = script_find(&f.s, "PATCH", "/api/v1/namespaces/x/persistentvolumeclaims/data");
    assert_non_null(c);
    script_answer(c, 200, claim("local", ",\"annotations\":{\"volume.kubernetes.io/selected-node\":\"n1\"}", "", "Pending"));
    pass(&f, 1);
    tell(&f, CLAIMS, "MODIFIED", claim("local", "", "", "Pending")); /* the provisioner took the node away */
    assert_null(script_find(&f.s, "POST", BINDING));
    pass(&f, 15000);
    assert_non_null(script_find(&f.s, "PATCH", "/api/v1/namespaces/x/persistentvolumeclaims/data")); /* tried again */
    close_all(&f);
}

static void a_free_volume_names_the_claim_and_decides_the_node(void **state)
{
    struct fixture f;
    char nodes[1024];
    (void)state;
    snprintf(nodes, sizeof nodes, "%s,%s", node("a", "9Gi"), node("b", "9Gi"));
    open_with(&f, nodes, volume("v", "b", ""), claim("by-hand", "", "", "Pending"));
    struct script_call *c = script_find(&f.s, "PATCH", VOLUMES "/v");
    assert_non_null(c);
    assert_non_null(strstr(c->body, "\"claimRef\":{\"apiVersion\":\"v1\",\"kind\":\"PersistentVolumeClaim\",\"name\":\"data\""));
    assert_non_null(strstr(c->body, "\"resourceVersion\":\"4\"")); /* as it was seen, or not at all */
    close_all(&f);
}

#define COMPLETED ",\"annotations\":{\"pv.kubernetes.io/bind-completed\":\"yes\"}"

static void why_not_is_told_in_upstreams_words(void **state)
{
    const char *n = "{\"metadata\":{\"name\":\"n\",\"resourceVersion\":\"2\"},\"status\":{\"allocatable\":{\"cpu\":\"4\",\"memory\":\"4Gi\",\"pods\":\"9\","
                    "\"ephemeral-storage\":\"1Gi\"}}}";
    (void)state;
    refused(n, "", "", "persistentvolumeclaim \\\"data\\\" not found");
    refused(n, "", claim("now", "", "", "Pending"), "pod has unbound immediate PersistentVolumeClaims");
    refused(n, "", claim("local", "", "", "Pending"), "node(s) did not have enough free storage");
    refused(n, "", claim("by-hand", "", "", "Pending"), "node(s) didn't find available persistent volumes to bind");
    refused(n, volume("v", "b", ",\"claimRef\":{\"name\":\"data\",\"namespace\":\"x\",\"uid\":\"u1\"}"),
            claim("by-hand", COMPLETED, ",\"volumeName\":\"v\"", "Bound"), "node(s) didn't match PersistentVolume's node affinity");
}

/* Responds to the status patch of the pod p, which must contain the text. */
static void expect_status(struct fixture *f, const char *text)
{
    struct script_call *c = script_find(&f->s, "PATCH", "/api/v1/namespaces/x/pods/p/status");
    if (!c || !strstr(c->body, text))
        fail_msg("%s is not in %s", text, c ? c->body : "(nothing)");
    script_answer(c, 200, "{}");
    pass(f, 1);
    assert_null(script_find(&f->s, "POST", BINDING));
}

static void expect_request(struct fixture *f, const char *method, const char *path, const char *text)
{
    pass(f, 15000);
    struct script_call *c = script_find(&f->s, method, path);
    if (!c || !strstr(c->body, text))
        fail_msg("%s is not in %s", text, c ? c->body : "(nothing)");
}

static void a_pod_follows_a_volume_that_was_provisioned_for_another_node(void **state)
{
    struct fixture f;
    (void)state;
    open_with(&f, node("a", "9Gi"), "", claim("local", "", "", "Pending"));
    script_answer(script_find(&f.s, "PATCH", DATA), 200, claim("local", SELECTED("a"), "", "Pending"));
    expect_status(&f, "\"nominatedNodeName\":\"a\"");
    tell(&f, "/api/v1/nodes", "ADDED", node("b", "9Gi"));
    tell(&f, VOLUMES, "ADDED", volume("v", "b", RESERVED));
    tell(&f, CLAIMS, "MODIFIED", claim("local", COMPLETED, ",\"volumeName\":\"v\"", "Bound"));
    expect_status(&f, "node affinity doesn't match");
    expect_request(&f, "POST", BINDING, "\"name\":\"b\"");
    close_all(&f);
}

static void a_claim_with_a_selected_node_takes_no_free_volume(void **state)
{
    (void)state;
    refused(node("b", "9Gi"), volume("v", "b", ""), claim("by-hand", SELECTED("a"), "", "Pending"), "didn't find available");
}

static void pods_that_share_a_claim_do_not_hold_it_to_a_node_that_was_rejected(void **state)
{
    struct fixture f;
    char second[sizeof pod];
    (void)state;
    open_with(&f, node("a", "9Gi"), "", claim("local", "", "", "Pending"));
    script_answer(script_find(&f.s, "PATCH", DATA), 200, claim("local", SELECTED("a"), "", "Pending"));
    strcpy(second, pod);
    strstr(second, "\"p\"")[1] = strstr(second, "\"p1\"")[1] = 'q';
    tell(&f, PODS, "ADDED", second);
    assert_null(script_find(&f.s, "PATCH", DATA));
    tell(&f, CLAIMS, "MODIFIED", claim("local", "", "", "Pending"));
    expect_request(&f, "PATCH", DATA, "selected-node");
    close_all(&f);
}

#define CAPACITY(name, rest) "{\"metadata\":{\"name\":\"" name "\",\"namespace\":\"y\"},\"storageClassName\":\"csi\"," rest "}"
#define ON_A "\"nodeTopology\":{\"matchLabels\":{\"host\":\"a\"}}"

static void a_pod_waits_until_its_driver_reports_room(void **state)
{
    struct fixture f;
    (void)state;
    open_with(&f, node("a", "1"), "", claim("csi", "", "", "Pending"));
    tell(&f, STORAGE "storageclasses", "ADDED", CLASS("csi", "d", "WaitForFirstConsumer"));
    list(&f, STORAGE "csidrivers", "{\"metadata\":{\"name\":\"d\"},\"spec\":{\"storageCapacity\":true}}");
    assert_non_null(script_find(&f.s, "GET", STORAGE "csistoragecapacities")); /* before a pod asks */
    pass(&f, 15000);
    list(&f, STORAGE "csistoragecapacities",
         CAPACITY("nowhere", "\"capacity\":\"1Ti\"") "," CAPACITY("unknown", ON_A) ","
         CAPACITY("b", "\"capacity\":\"1Ti\",\"nodeTopology\":{\"matchLabels\":{\"host\":\"b\"}}") ","
         CAPACITY("a", "\"capacity\":\"1Ti\",\"maximumVolumeSize\":\"1Gi\"," ON_A));
    pass(&f, 15000);
    assert_null(script_find(&f.s, "PATCH", DATA));
    tell(&f, STORAGE "csistoragecapacities", "MODIFIED", CAPACITY("a", "\"capacity\":\"2Gi\"," ON_A));
    expect_request(&f, "PATCH", DATA, "selected-node\":\"a\"");
    close_all(&f);
}

static void expect_by_capacity(const char *config, const char *selected)
{
    struct fixture f;
    struct arena a CLEANUP_ARENA;
    struct json *tree;
    arena_init(&a, 1 << 16);
    assert_int_equal(json_parse(&a, str_of(config), NULL, &tree, NULL), 0);
    open_configured(&f, tree, node("a", "1"), "", claim("csi", "", "", "Pending"));
    tell(&f, "/api/v1/nodes", "ADDED", node("b", "1"));
    tell(&f, "/api/v1/nodes", "ADDED", node("c", "1"));
    tell(&f, STORAGE "storageclasses", "ADDED", CLASS("csi", "d", "WaitForFirstConsumer"));
    list(&f, STORAGE "csidrivers", "{\"metadata\":{\"name\":\"d\"},\"spec\":{\"storageCapacity\":true}}");
#define ON(host, size) CAPACITY(host, "\"capacity\":\"" size "\",\"nodeTopology\":{\"matchLabels\":{\"host\":\"" host "\"}}")
    list(&f, STORAGE "csistoragecapacities", ON("a", "5Gi") "," ON("b", "9Gi") "," ON("c", "3Gi"));
    expect_request(&f, "PATCH", DATA, selected);
    close_all(&f);
}

static void nodes_are_scored_by_storage_capacity(void **state)
{
    (void)state;
    expect_by_capacity("{}", "selected-node\":\"b\"");
    expect_by_capacity("{\"profiles\":[{\"pluginConfig\":[{\"name\":\"VolumeBinding\",\"args\":{\"shape\":["
                       "{\"utilization\":0,\"score\":0},{\"utilization\":100,\"score\":10}]}}]}]}", "selected-node\":\"c\"");
}

static void without_csi_classes_no_csi_objects_are_watched(void **state)
{
    struct fixture f;
    (void)state;
    open_with(&f, node("a", "9Gi"), "", claim("local", "", "", "Pending"));
    assert_true(!script_find(&f.s, "GET", STORAGE "csidrivers") && !script_find(&f.s, "GET", STORAGE "csistorage") &&
                !script_find(&f.s, "GET", STORAGE "volumeattachments"));
    close_all(&f);
}

#define CSI_VOLUME(name, metadata) \
    "{\"metadata\":{\"name\":\"" name "\"" metadata "},\"spec\":{\"csi\":{\"driver\":\"d\",\"volumeHandle\":\"" name "\"}" RESERVED "}}"
#define ATTACHMENT(volume) \
    "{\"metadata\":{\"name\":\"" volume "\"},\"spec\":{\"attacher\":\"d\",\"nodeName\":\"a\",\"source\":{\"persistentVolumeName\":\"" volume "\"}}}"

static void a_volume_counts_against_the_limit_until_it_is_detached(void **state)
{
    struct fixture f;
    (void)state;
    open_with(&f, node("a", "1"), CSI_VOLUME("v", "") "," CSI_VOLUME("old", ""), "");
    expect_status(&f, "not found");
    tell(&f, STORAGE "csinodes", "ADDED",
         "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"drivers\":[{\"name\":\"d\",\"allocatable\":{\"count\":1}}]}}");
    tell(&f, CLAIMS, "ADDED", claim("csi", COMPLETED, ",\"volumeName\":\"v\"", "Bound"));
    pass(&f, 15000);
    expect_status(&f, "not known yet");
    list(&f, STORAGE "volumeattachments", ATTACHMENT("old"));
    pass(&f, 15000);
    expect_status(&f, "exceed max volume count");
    tell(&f, STORAGE "volumeattachments", "DELETED", ATTACHMENT("old"));
    expect_request(&f, "POST", BINDING, "\"name\":\"a\"");
    close_all(&f);
}

static void a_pod_goes_to_the_zones_of_its_volume(void **state)
{
    static const struct {
        const char *node_labels;
        bool fits;
    } rows[] = {{"\"topology.kubernetes.io/zone\":\"z2\"", true},
                {"\"failure-domain.beta.kubernetes.io/zone\":\"z1\"", true},
                {"\"topology.kubernetes.io/zone\":\"z3\"", false},
                {"\"topology.kubernetes.io/region\":\"z1\"", false},
                {"", true}};
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct fixture f;
        char n[256];
        snprintf(n, sizeof n, "{\"metadata\":{\"name\":\"n\",\"labels\":{%s}},\"status\":{\"allocatable\":{\"pods\":\"9\"}}}",
                 rows[i].node_labels);
        open_with(&f, n, CSI_VOLUME("v", ",\"labels\":{\"failure-domain.beta.kubernetes.io/zone\":\"z1__z2\"}"),
                  claim("csi", COMPLETED, ",\"volumeName\":\"v\"", "Bound"));
        expect_status(&f, "d CSI driver is not installed"); /* it may have to be */
        list(&f, STORAGE "csidrivers", "");
        pass(&f, 15000);
        if (rows[i].fits)
            expect_request(&f, "POST", BINDING, "\"n\"");
        else
            expect_status(&f, "node(s) had no available volume zone");
        close_all(&f);
    }
}

static void a_read_write_once_pod_claim_serves_the_next_pod_when_the_first_is_gone(void **state)
{
    static const char first[] = "{\"metadata\":{\"name\":\"first\",\"namespace\":\"x\",\"uid\":\"f\"},\"spec\":{\"nodeName\":\"a\","
                                "\"volumes\":[{\"name\":\"v\",\"persistentVolumeClaim\":{\"claimName\":\"data\"}}]}}";
    struct fixture f;
    (void)state;
    open_with(&f, node("a", "1"), CSI_VOLUME("v", ""), "");
    expect_status(&f, "not found");
    tell(&f, PODS, "ADDED", first);
    tell(&f, CLAIMS, "ADDED", "{\"metadata\":{\"name\":\"data\",\"namespace\":\"x\"" COMPLETED "},\"spec\":{\"volumeName\":\"v\","
                              "\"accessModes\":[\"ReadWriteOncePod\"]}}");
    pass(&f, 15000);
    expect_status(&f, "ReadWriteOncePod");
    list(&f, STORAGE "csidrivers", "");
    tell(&f, PODS, "DELETED", first);
    expect_request(&f, "POST", BINDING, "\"name\":\"a\"");
    close_all(&f);
}

static void a_victim_that_waits_for_its_volume_is_not_deleted(void **state)
{
    struct fixture f;
    (void)state;
    open_with(&f, "{\"metadata\":{\"name\":\"a\",\"resourceVersion\":\"2\"},\"status\":{\"allocatable\":{\"pods\":\"1\","
                  "\"ephemeral-storage\":\"9Gi\"}}}", "", claim("local", "", "", "Pending"));
    script_answer(script_find(&f.s, "PATCH", DATA), 200, claim("local", SELECTED("a"), "", "Pending"));
    expect_status(&f, "\"nominatedNodeName\":\"a\"");
    tell(&f, PODS, "ADDED", "{\"metadata\":{\"name\":\"q\",\"namespace\":\"x\",\"uid\":\"q1\",\"resourceVersion\":\"30\"},"
                            "\"spec\":{\"schedulerName\":\"default-scheduler\",\"priority\":9}}");
    expect_status(&f, "preempted by a pod of higher priority");
    expect_request(&f, "POST", "/api/v1/namespaces/x/pods/q/binding", "\"name\":\"a\"");
    assert_null(script_find(&f.s, "DELETE", "/api/v1/namespaces/x/pods/p"));
    close_all(&f);
}

#define REPLICATING(name, storage) \
    "{\"metadata\":{\"name\":\"" name "\",\"uid\":\"" name "\",\"annotations\":{\"machine.keelson.dev/replication\":\"keelson://9\"}}," \
    "\"status\":{\"nodeInfo\":{\"containerRuntimeVersion\":\"keelson://9\"},\"allocatable\":{\"cpu\":\"4\",\"memory\":\"4Gi\",\"pods\":\"9\"," \
    "\"ephemeral-storage\":\"" storage "\"}}}"
#define REPLICATED(primary, spec) \
    "{\"metadata\":{\"name\":\"v\",\"uid\":\"v\",\"labels\":{\"machine.keelson.dev/node\":\"" primary "\"},\"annotations\":{" \
    "\"pv.kubernetes.io/provisioned-by\":\"machine.keelson.dev/local\",\"machine.keelson.dev/replicated\":\"true\"}}," \
    "\"spec\":{\"capacity\":{\"storage\":\"1Gi\"}" spec "}}"
#define RECORD(version, spec, state_of_b) \
    "{\"metadata\":{\"name\":\"v\",\"resourceVersion\":\"" version "\"},\"spec\":{\"copies\":[{\"node\":\"a\"},{\"node\":\"b\"}]," \
    "\"deviceBytes\":1073741824" spec "},\"status\":{\"copies\":[{\"node\":\"b\",\"state\":\"" state_of_b "\"}]}}"
#define OTHER_POD(metadata) \
    "{\"metadata\":{\"name\":\"q\",\"namespace\":\"x\",\"uid\":\"q\"" metadata "},\"spec\":{\"nodeName\":\"b\"," \
    "\"volumes\":[{\"name\":\"v\",\"persistentVolumeClaim\":{\"claimName\":\"data\"}}]}}"
#define BOUND_CLAIM claim("two", ",\"annotations\":{\"pv.kubernetes.io/bind-completed\":\"yes\"}", ",\"volumeName\":\"v\"", "Bound")

static void both_copies_of_a_replicated_volume_take_room(void **state)
{
    (void)state;
    refused(node("b", "9Gi"), "", claim("two", "", "", "Pending"), "without replicated volumes");
    refused(REPLICATING("b", "2Gi"), "", claim("two", "", "", "Pending"), "enough free storage");

    struct fixture f;
    open_with(&f, REPLICATING("b", "3Gi"), "", "");
    script_answer(script_find(&f.s, "PATCH", "/api/v1/namespaces/x/pods/p/status"), 200, "{}");
    list(&f, REPLICATED_VOLUMES_PATH, RECORD("5", "", "InSync"));
    tell(&f, CLAIMS, "ADDED", claim("local", "", "", "Pending"));
    tell(&f, REPLICATED_VOLUMES_PATH, "MODIFIED", RECORD("11", ",\"deletion\":\"Erase\"", "Waiting"));
    pass(&f, 15000);
    assert_null(script_find(&f.s, "PATCH", "/api/v1/namespaces/x/persistentvolumeclaims/data"));
    script_answer(script_find(&f.s, "PATCH", "/api/v1/namespaces/x/pods/p/status"), 200, "{}");
    tell(&f, REPLICATED_VOLUMES_PATH, "MODIFIED", RECORD("12", ",\"deletion\":\"Erase\"", "Erased"));
    pass(&f, 10000);
    assert_non_null(script_find(&f.s, "PATCH", "/api/v1/namespaces/x/persistentvolumeclaims/data"));
    close_all(&f);
}

static void a_pod_prefers_the_primary(void **state)
{
    static const char *const rows[][2] = {{REPLICATED("a", RESERVED), "\"name\":\"a\""}, {REPLICATED("b", RESERVED), "\"name\":\"b\""}};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct fixture f;
        open_with(&f, REPLICATING("a", "9Gi") "," REPLICATING("b", "9Gi"), rows[i][0], BOUND_CLAIM);
        assert_non_null(strstr(script_find(&f.s, "POST", BINDING)->body, rows[i][1]));
        close_all(&f);
    }
}

/* The node b is not known, so the pod can only wait for the other one to go. */
static void a_pod_does_not_take_a_replicated_volume_from_another(void **state)
{
    static const char *const others[] = {OTHER_POD(""), OTHER_POD(",\"deletionTimestamp\":\"2026-01-01T00:00:00Z\"")};
    (void)state;
    for (size_t terminating = 0; terminating < 2; terminating++) {
        struct fixture f;
        open_with(&f, REPLICATING("a", "9Gi"), REPLICATED("a", RESERVED), "");
        script_answer(script_find(&f.s, "PATCH", "/api/v1/namespaces/x/pods/p/status"), 200, "{}");
        tell(&f, PODS, "ADDED", others[terminating]);
        tell(&f, CLAIMS, "ADDED", BOUND_CLAIM);
        pass(&f, 15000);
        assert_int_equal(script_find(&f.s, "POST", BINDING) != NULL, terminating);
        tell(&f, PODS, "DELETED", others[terminating]);
        pass(&f, 10000);
        assert_non_null(script_find(&f.s, "POST", BINDING));
        close_all(&f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_claim_gets_its_node_and_the_pod_waits_until_it_is_bound),
        cmocka_unit_test(a_pod_comes_back_when_its_claim_is_turned_away),
        cmocka_unit_test(both_copies_of_a_replicated_volume_take_room),
        cmocka_unit_test(a_pod_prefers_the_primary),
        cmocka_unit_test(a_pod_does_not_take_a_replicated_volume_from_another),
        cmocka_unit_test(a_free_volume_names_the_claim_and_decides_the_node),
        cmocka_unit_test(a_pod_follows_a_volume_that_was_provisioned_for_another_node),
        cmocka_unit_test(a_claim_with_a_selected_node_takes_no_free_volume),
        cmocka_unit_test(pods_that_share_a_claim_do_not_hold_it_to_a_node_that_was_rejected),
        cmocka_unit_test(a_pod_waits_until_its_driver_reports_room),
        cmocka_unit_test(nodes_are_scored_by_storage_capacity),
        cmocka_unit_test(without_csi_classes_no_csi_objects_are_watched),
        cmocka_unit_test(a_volume_counts_against_the_limit_until_it_is_detached),
        cmocka_unit_test(a_pod_goes_to_the_zones_of_its_volume),
        cmocka_unit_test(a_read_write_once_pod_claim_serves_the_next_pod_when_the_first_is_gone),
        cmocka_unit_test(a_victim_that_waits_for_its_volume_is_not_deleted),
        cmocka_unit_test(why_not_is_told_in_upstreams_words),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
