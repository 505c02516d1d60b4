/* Pods go where their volumes are or can be, and are bound only when their claims are. The test is the API. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "../client/script.h"
#include "sched/sched.h"

#define CLAIMS "/api/v1/persistentvolumeclaims"
#define VOLUMES "/api/v1/persistentvolumes"
#define PODS "/api/v1/pods"
#define BINDING "/api/v1/namespaces/x/pods/p/binding"

#define CLASS(name, provisioner, mode) \
    "{\"metadata\":{\"name\":\"" name "\",\"resourceVersion\":\"1\"},\"provisioner\":\"" provisioner "\",\"volumeBindingMode\":\"" mode "\"}"
#define CLASSES \
    CLASS("local", "machine.keelson.dev/local", "WaitForFirstConsumer") "," \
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

static void open_with(struct fixture *f, const char *nodes, const char *volumes, const char *claims)
{
    struct err err = {0};
    memset(f, 0, sizeof *f);
    script_init(&f->s);
    f->s.now_ns = 1700000000LL * 1000000000;
    assert_int_equal(cache_set_new(&f->s.client, &f->caches), 0);
    assert_int_equal(sched_new(&(struct sched_options){.client = &f->s.client, .caches = f->caches}, &f->sched, &err), 0);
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
    tell(&f, CLAIMS, "MODIFIED", claim("local", ",\"annotations\":{\"volume.kubernetes.io/selected-node\":\"big\"}", "", "Bound"));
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_claim_gets_its_node_and_the_pod_waits_until_it_is_bound),
        cmocka_unit_test(a_pod_comes_back_when_its_claim_is_turned_away),
        cmocka_unit_test(a_free_volume_names_the_claim_and_decides_the_node),
        cmocka_unit_test(why_not_is_told_in_upstreams_words),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
