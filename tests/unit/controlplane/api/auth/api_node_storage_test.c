/* What a node may do to mount CSI volumes, and no more. */
#include "../api_fixture.h"

#define DEFAULT             "/api/v1/namespaces/default"
#define SECRETS             "/api/v1/namespaces/kube-system/secrets/"
#define STORAGE             "/apis/storage.k8s.io/v1"
#define SECRET(field, name) ",'" field "SecretRef':{'namespace':'kube-system','name':'" name "'}"

/* node: NULL for an administrator. The body has ' for ". */
static struct answer *as(struct fixture *f, const char *node, const char *method, const char *path,
                         const char *body)
{
    static const char *const groups[] = {"system:nodes", NULL};
    const struct api_peer peer = {.has_cert = true,
                                  .cert_user =
                                      arena_printf(&f->arena, "system:node:%s", node ?: ""),
                                  .cert_groups = groups};
    char *json = body ? arena_strdup(&f->arena, body) : NULL;
    for (char *c = json; c && *c; c++)
        *c = *c == '\'' ? '"' : *c;
    return ask_with(f, node ? &peer : NULL, method, path, NULL, NULL, json);
}

static void create(struct fixture *f, const char *path, const char *body)
{
    expect(as(f, NULL, "POST", path, body), 201);
}

static void create_volume(struct fixture *f)
{
    create(f, DEFAULT "/persistentvolumeclaims",
           "{'metadata':{'name':'data'},'spec':{'volumeName':'v','accessModes':['ReadWriteOnce'],"
           "'resources':{'requests':{'storage':'1Gi'}}}}");
    create(f, "/api/v1/persistentvolumes",
           "{'metadata':{'name':'v'},'spec':{'accessModes':['ReadWriteOnce'],'capacity':{'storage':"
           "'1Gi'},'claimRef':{'namespace':'default','name':'data'},'csi':{'driver':'disk',"
           "'volumeHandle':'h'" SECRET("nodeStage", "stage") SECRET("nodePublish", "publish")
               SECRET("nodeExpand", "expand") SECRET("controllerPublish", "attach")
                   SECRET("controllerExpand", "resize") "}}}");
}

/* Returns its uid. */
static const char *create_pod(struct fixture *f)
{
    struct answer *a = as(
        f, NULL, "POST", DEFAULT "/pods",
        "{'metadata':{'name':'p'},'spec':{'nodeName':'n1','containers':[{'name':'c','image':'i'}],"
        "'volumes':[{'name':'a','persistentVolumeClaim':{'claimName':'data'}},{'name':'b','csi':{"
        "'driver':'vault','nodePublishSecretRef':{'name':'inline'}}},{'name':'c','projected':{"
        "'sources':[{'serviceAccountToken':{'path':'t','audience':'projected'}}]}}]}}");
    expect(a, 201);
    return at(a, "metadata.uid");
}

static void a_node_reads_the_node_secrets_of_its_pods_volumes(void **state)
{
    struct fixture *f = *state;
    create_volume(f);
    expect(as(f, "n1", "GET", SECRETS "stage", NULL), 403);
    create_pod(f);
    expect(as(f, "n1", "GET", SECRETS "stage", NULL), 404);
    expect(as(f, "n1", "GET", SECRETS "publish", NULL), 404);
    expect(as(f, "n1", "GET", SECRETS "expand", NULL), 404);
    expect(as(f, "n1", "GET", DEFAULT "/secrets/inline", NULL), 404);
    expect(as(f, "n1", "GET", SECRETS "attach", NULL), 403);
    expect(as(f, "n1", "GET", SECRETS "resize", NULL), 403);
    expect(as(f, "n1", "GET", DEFAULT "/secrets/stage", NULL), 403);
    expect(as(f, "n1", "GET", "/api/v1/namespaces/kube-system/configmaps/stage", NULL), 403);
    expect(as(f, "n2", "GET", SECRETS "stage", NULL), 403);
    expect(
        as(f, NULL, "PATCH", "/api/v1/persistentvolumes/v", "{'spec':{'claimRef':{'name':'x'}}}"),
        200);
    expect(as(f, "n1", "GET", SECRETS "stage", NULL), 403);
    expect(as(f, NULL, "PATCH", "/api/v1/persistentvolumes/v",
              "{'spec':{'claimRef':{'name':'data'}}}"),
           200);
    expect(as(f, "n1", "GET", SECRETS "stage", NULL), 404);
    fixture_restart(f);
    expect(as(f, "n1", "GET", SECRETS "stage", NULL), 404);
    expect(as(f, NULL, "DELETE", DEFAULT "/pods/p?gracePeriodSeconds=0", NULL), 200);
    expect(as(f, "n1", "GET", SECRETS "stage", NULL), 403);
}

static void a_pod_may_name_any_number_of_secrets(void **state)
{
    struct fixture *f = *state;
    struct buf pod CLEANUP_BUF;
    buf_init(&pod, 1 << 20);
    buf_puts(&pod, "{'metadata':{'name':'p'},'spec':{'nodeName':'n1','containers':[{'name':'c',"
                   "'image':'i','envFrom':[");
    for (int i = 0; i < 1500; i++)
        buf_printf(&pod, "%s{'secretRef':{'name':'s%d'}}", i ? "," : "", i);
    buf_puts(&pod, "]}]}}");
    create(f, DEFAULT "/pods", buf_cstr(&pod));
    expect(as(f, "n1", "GET", DEFAULT "/secrets/s1499", NULL), 404);
}

static void a_node_reports_expansion_and_reads_its_attachments(void **state)
{
    static const char status[] = DEFAULT "/persistentvolumeclaims/data/status";
    static const char grown[] =
        "{'status':{'capacity':{'storage':'2Gi'},'allocatedResourceStatuses':{'storage':"
        "'NodeResizeInProgress'},'conditions':[{'type':'NodeResizeError','status':'True'}]}}";
    struct fixture *f = *state;
    create_volume(f);
    create_pod(f);
    expect(as(f, "n1", "PATCH", status, grown), 200);
    expect(as(f, "n2", "PATCH", status, grown), 403);
    expect(as(f, "n1", "PATCH", status, "{'status':{'phase':'Lost'}}"), 403);
    create(f, STORAGE "/volumeattachments",
           "{'metadata':{'name':'a'},'spec':{'attacher':'disk','nodeName':'n1','source':{"
           "'persistentVolumeName':'v'}}}");
    expect(as(f, "n1", "GET", STORAGE "/volumeattachments/a", NULL), 200);
    expect(as(f, "n2", "GET", STORAGE "/volumeattachments/a", NULL), 403);
    expect(as(f, "n1", "PATCH", STORAGE "/volumeattachments/a/status", "{'status':{}}"), 403);
    expect(as(f, "n1", "DELETE", STORAGE "/volumeattachments/a", NULL), 403);
    expect(as(f, "n1", "GET", STORAGE "/csidrivers", NULL), 200);
    expect(as(f, "n2", "POST", STORAGE "/csinodes", "{'metadata':{'name':'n1'},'spec':{}}"), 403);
    expect(as(f, "n1", "POST", STORAGE "/csinodes",
              "{'metadata':{'name':'n1','ownerReferences':[{'apiVersion':'v1','kind':'Node','name':"
              "'n1','uid':'1'}]},'spec':{}}"),
           201);
    expect(as(f, "n2", "DELETE", STORAGE "/csinodes/n1", NULL), 403);
}

static int token_status(struct fixture *f, const char *pod_uid, const char *audiences)
{
    return as(f, "n1", "POST", DEFAULT "/serviceaccounts/default/token",
              arena_printf(&f->arena,
                           "{'spec':{'audiences':[%s],'boundObjectRef':{'apiVersion':'v1','kind':"
                           "'Pod','name':'p','uid':'%s'}}}",
                           audiences, pod_uid))
        ->status;
}

static void a_node_gets_tokens_only_for_the_audiences_that_volumes_request(void **state)
{
    struct fixture *f = *state;
    create_volume(f);
    const char *uid = create_pod(f);
    assert_int_equal(token_status(f, uid, ""), 201);
    assert_int_equal(token_status(f, uid, "'projected'"), 201);
    assert_int_equal(token_status(f, uid, "'projected','other'"), 403);
    assert_int_equal(token_status(f, uid, "'disks'"), 403);
    create(f, STORAGE "/csidrivers",
           "{'metadata':{'name':'disk'},'spec':{'tokenRequests':[{'audience':'disks'}]}}");
    create(f, STORAGE "/csidrivers",
           "{'metadata':{'name':'vault'},'spec':{'tokenRequests':[{'audience':'secrets'}]}}");
    create(f, STORAGE "/csidrivers",
           "{'metadata':{'name':'unused'},'spec':{'tokenRequests':[{'audience':'other'}]}}");
    assert_int_equal(token_status(f, uid, "'disks'"), 201);
    assert_int_equal(token_status(f, uid, "'secrets'"), 201);
    assert_int_equal(token_status(f, uid, "'other'"), 403);
    create(f, "/apis/rbac.authorization.k8s.io/v1/clusterroles",
           "{'metadata':{'name':'r'},'rules':[{'apiGroups':[''],'resources':['other'],'verbs':["
           "'request-serviceaccounts-token-audience']}]}");
    create(f, "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
           "{'metadata':{'name':'r'},'roleRef':{'kind':'ClusterRole','name':'r'},'subjects':[{"
           "'kind':'Group','name':'system:nodes'}]}");
    assert_int_equal(token_status(f, uid, "'other'"), 201);
}

int main(void)
{
#define T(x) cmocka_unit_test_setup_teardown(x, fixture_setup_boot, fixture_teardown)
    const struct CMUnitTest tests[] = {
        T(a_node_reads_the_node_secrets_of_its_pods_volumes),
        T(a_pod_may_name_any_number_of_secrets),
        T(a_node_reports_expansion_and_reads_its_attachments),
        T(a_node_gets_tokens_only_for_the_audiences_that_volumes_request),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
