/* Pods and templates of pods: sources of volumes, references, and what is only warned of. */
#include "../cases.h"

#include <stdio.h>

#define PODS "/api/v1/namespaces/default/pods"
#define DEPLOYMENTS "/apis/apps/v1/namespaces/default/deployments"
#define SETS "/apis/apps/v1/namespaces/default/statefulsets"
#define VOLUMES(...) J({"metadata":{"name":"p"},"spec":{"containers":[{"name":"c","image":"i"}],"volumes":[__VA_ARGS__]}})
#define SPEC(...) J({"metadata":{"name":"p"},"spec":{"containers":[{"name":"c","image":"i"}],__VA_ARGS__}})
#define CONTAINER(...) J({"metadata":{"name":"p"},"spec":{"containers":[{"name":"c","image":"i",__VA_ARGS__}]}})
#define TEMPLATE(...) J({"metadata":{"name":"d"},"spec":{"selector":{"matchLabels":{"a":"b"}},"template": \
    {"metadata":{"labels":{"a":"b"}},"spec":{"containers":[{"name":"c","image":"i","ports":[{"containerPort":80}]}],__VA_ARGS__}}}})
#define BAD_LABEL "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', " \
    "and must start and end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  or '12345', " \
    "regex used for validation is '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')"
#define REQUIRED(field) "Required spec.volumes[0]." field ": Required value"

static const struct invalid_case sources[] = {
    {VOLUMES({"name":"v","gcePersistentDisk":{}}), REQUIRED("persistentDisk.pdName")},
    {VOLUMES({"name":"v","awsElasticBlockStore":{}}), REQUIRED("awsElasticBlockStore.volumeID")},
    {VOLUMES({"name":"v","glusterfs":{}}), REQUIRED("glusterfs.endpoints") "\n" REQUIRED("glusterfs.path")},
    {VOLUMES({"name":"v","rbd":{}}), REQUIRED("rbd.monitors") "\n" REQUIRED("rbd.image")},
    {VOLUMES({"name":"v","cephfs":{}}), REQUIRED("cephfs.monitors")},
    {VOLUMES({"name":"v","cinder":{"secretRef":{}}}),
     REQUIRED("cinder.volumeID") "\n" REQUIRED("cinder.secretRef.name")},
    {VOLUMES({"name":"v","iscsi":{"iqn":"x"}}),
     REQUIRED("iscsi.targetPortal") "\n"
     "Invalid spec.volumes[0].iscsi.iqn: Invalid value: \"x\": must be valid format starting with iqn, "
     "eui, or naa"},
    {VOLUMES({"name":"v","flocker":{}}),
     REQUIRED("flocker") ": one of datasetName and datasetUUID is required"},
    {VOLUMES({"name":"v","flexVolume":{}}), REQUIRED("flexVolume.driver")},
    {VOLUMES({"name":"v","azureFile":{}}),
     REQUIRED("azureFile.secretName") "\n" REQUIRED("azureFile.shareName")},
    {VOLUMES({"name":"v","azureDisk":{"diskName":"d","diskURI":"x","kind":""}}),
     "NotSupported spec.volumes[0].azureDisk.kind: Unsupported value: \"\": supported values: "
     "\"Dedicated\", \"Managed\", \"Shared\"\n"
     "NotSupported spec.volumes[0].azureDisk.diskURI: Unsupported value: \"x\": supported values: "
     "\"https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd\""},
    {VOLUMES({"name":"v","vsphereVolume":{}}), REQUIRED("vsphereVolume.volumePath")},
    {VOLUMES({"name":"v","photonPersistentDisk":{}}), REQUIRED("photonPersistentDisk.pdID")},
    {VOLUMES({"name":"v","portworxVolume":{}}), REQUIRED("portworxVolume.volumeID")},
    {VOLUMES({"name":"v","quobyte":{"registry":"a:1"}}), REQUIRED("quobyte.volume")},
    {VOLUMES({"name":"v","scaleIO":{}}),
     REQUIRED("scaleIO.gateway") "\n" REQUIRED("scaleIO.system") "\n" REQUIRED("scaleIO.volumeName")},
    {VOLUMES({"name":"v","storageos":{"secretRef":{}}}),
     REQUIRED("storageos.volumeName") "\n" REQUIRED("storageos.secretRef.name")},
    {VOLUMES({"name":"v","csi":{"nodePublishSecretRef":{}}}),
     REQUIRED("csi.driver") "\n"
     "Invalid spec.volumes[0].csi.driver: Invalid value: \"\": a lowercase RFC 1123 subdomain must "
     "consist of lower case alphanumeric characters, '-' or '.', and must start and end with an "
     "alphanumeric character (e.g. 'example.com', regex used for validation is "
     "'[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')\n"
     REQUIRED("csi.nodePublishSecretRef.name")},
    {VOLUMES({"name":"v","ephemeral":{}}), REQUIRED("ephemeral.volumeClaimTemplate")},
    {VOLUMES({"name":"v","ephemeral":{"volumeClaimTemplate":{"metadata":{"name":"n"},"spec":{"accessModes":["X"]}}}}),
     "Forbidden spec.volumes[0].ephemeral.volumeClaimTemplate.metadata.name: Forbidden: cannot be set\n"
     "NotSupported spec.volumes[0].ephemeral.volumeClaimTemplate.spec.accessModes: Unsupported value: "
     "\"X\": supported values: \"ReadOnlyMany\", \"ReadWriteMany\", \"ReadWriteOnce\", "
     "\"ReadWriteOncePod\"\n"
     REQUIRED("ephemeral.volumeClaimTemplate.spec.resources[storage]")},
    {NULL, NULL},
};

static const struct invalid_case references[] = {
    {CONTAINER("env":[{"name":"a","valueFrom":{"fieldRef":{"apiVersion":"v2","fieldPath":"metadata.name"}}}]),
     "Invalid spec.containers[0].env[0].valueFrom.fieldRef.fieldPath: Invalid value: \"metadata.name\": "
     "error converting fieldPath: unsupported pod version: v2"},
    {CONTAINER("env":[{"name":"a","valueFrom":{"secretKeyRef":{"name":"A b","key":"k"}}}]),
     "Invalid spec.containers[0].env[0].valueFrom.secretKeyRef.name: Invalid value: \"A b\": a lowercase "
     "RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start "
     "and end with an alphanumeric character (e.g. 'example.com', regex used for validation is "
     "'[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"},
    {CONTAINER("securityContext":{"procMount":"Unmasked"}),
     "Invalid spec.containers[0].securityContext.procMount: Invalid value: \"Unmasked\": `hostUsers` must "
     "be false to use `Unmasked`"},
    {SPEC("affinity":{"podAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":[{"topologyKey":"t",
          "labelSelector":{"matchExpressions":[{"key":"a","operator":"In","values":["b c"]}]}}]}}),
     "Invalid spec.affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].labelSelector."
     "matchExpressions[0].values[0]: Invalid value: \"b c\": " BAD_LABEL},
    {J({"metadata":{"name":"p","finalizers":["mine"]},"spec":{"containers":[{"name":"c","image":"i"}]}}),
     "Invalid metadata.finalizers[0]: Invalid value: \"mine\": name is neither a standard finalizer name "
     "nor is it fully qualified"},
    {NULL, NULL},
};

static const struct invalid_case templates[] = {
    /* A port of the host's network need not be named until there is a pod. */
    {TEMPLATE("hostNetwork":true), ""},
    {J({"metadata":{"name":"d"},"spec":{"selector":{"matchLabels":{"a":"b c"}},"template":{}}}),
     "Invalid spec.selector.matchLabels: Invalid value: \"b c\": " BAD_LABEL "\n"
     "Invalid spec.selector: Invalid value: {\"matchLabels\":{\"a\":\"b c\"}}: invalid label selector"},
    {NULL, NULL},
};

static const struct invalid_case pod_warnings[] = {
    {SPEC("nodeSelector":{"beta.kubernetes.io/os":"linux"},"imagePullSecrets":[{"name":"s"},{"name":"s"},{}]),
     "spec.nodeSelector[beta.kubernetes.io/os]: deprecated since v1.14; use \"kubernetes.io/os\" instead\n"
     "spec.imagePullSecrets[1].name: duplicate name \"s\"\n"
     "spec.imagePullSecrets[2].name: invalid empty name \"\""},
    {SPEC("topologySpreadConstraints":[{"maxSkew":1,"topologyKey":"k","whenUnsatisfiable":"DoNotSchedule"}],
          "affinity":{"podAntiAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":[{"topologyKey":"k"}]}}),
     "spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].labelSelector: a "
     "null labelSelector results in matching no pod\n"
     "spec.topologySpreadConstraints[0].labelSelector: a null labelSelector results in matching no pod"},
    {CONTAINER("env":[{"name":"A","value":"1"},{"name":"A","value":"$(A)2"},{"name":"A","value":"3"}],
               "resources":{"requests":{"memory":"100m"}}),
     "spec.containers[0].env[2]: hides previous definition of \"A\", which may be dropped when using apply\n"
     "spec.containers[0].resources.requests[memory]: fractional byte value \"100m\" is invalid, must be "
     "an integer"},
    {CONTAINER("ports":[{"containerPort":80,"name":"a"},{"containerPort":80,"hostPort":81,"name":"b"}]),
     "spec.containers[0].ports[1]: overlapping port definition with spec.containers[0].ports[0]"},
    {VOLUMES({"name":"v","flocker":{"datasetName":"d"}},{"name":"w","configMap":{"name":"m","items":[
              {"key":"a","path":"x"},{"key":"b","path":"x/y"}]}}),
     "spec.volumes[0].flocker: deprecated in v1.22, non-functional in v1.25+\n"
     "volume \"w\" (ConfigMap \"m\"): overlapping paths: \"x/y\" with \"x\""},
    {NULL, NULL},
};

static const struct invalid_case template_warnings[] = {
    {J({"metadata":{"name":"d"},"spec":{"selector":{"matchLabels":{"a":"b"}},"template":{"metadata":{
        "labels":{"a":"b"},"annotations":{"scheduler.alpha.kubernetes.io/critical-pod":""}},
        "spec":{"containers":[{"name":"c","image":"i"}]}}}}),
     "spec.template.metadata.annotations[scheduler.alpha.kubernetes.io/critical-pod]: non-functional in "
     "v1.16+; use the \"priorityClassName\" field instead"},
    {NULL, NULL},
};

static void what_is_refused(void **state)
{
    check_created(*state, PODS, sources);
    check_created(*state, PODS, references);
    check_created(*state, DEPLOYMENTS, templates);
}

static void what_is_warned_of(void **state)
{
    struct fixture *f = *state;
    check_warned(f, PODS, pod_warnings);
    check_warned(f, DEPLOYMENTS, template_warnings);
    /* Who is refused is not warned. */
    struct answer *a = ask(f, "POST", PODS "?dryRun=All",
                           SPEC("nodeSelector":{"beta.kubernetes.io/os":"linux"},"dnsPolicy":"X"));
    expect(a, 422);
    assert_string_equal(a->warning, "");
}

/* Which image is pulled anew each time. */
static void what_is_filled_in(void **state)
{
    static const char *const images[][2] = {
        {"nginx", "Always"},          {"nginx:latest", "Always"},      {"nginx:1", "IfNotPresent"},
        {"host:5000/a", "Always"},    {"host:5000/a:1", "IfNotPresent"}, {"Bad Image", "IfNotPresent"},
        {"a@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef", "IfNotPresent"},
        {"a__b/c.d", "Always"},       {"a___b", "IfNotPresent"},       {"a..b", "IfNotPresent"}};
    char body[600];
    for (size_t i = 0; i < sizeof images / sizeof images[0]; i++) {
        snprintf(body, sizeof body,
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"%s\"}]}}",
                 images[i][0]);
        struct answer *a = ask(*state, "POST", PODS "?dryRun=All", body);
        expect(a, 201);
        const struct json *c = json_first(json_path(a->json, "spec.containers"));
        assert_string_equal(json_path_cstr(c, "imagePullPolicy"), images[i][1]);
    }
    struct answer *a = ask(*state, "POST", SETS "?dryRun=All",
                           J({"metadata":{"name":"d"},"spec":{"selector":{"matchLabels":{"a":"b"}},
                              "updateStrategy":{"type":"RollingUpdate"},"volumeClaimTemplates":[{"kind":"X",
                              "metadata":{"name":"v"},"spec":{"accessModes":["ReadWriteOnce"],
                              "resources":{"requests":{"storage":"1"}}}}],"template":{"metadata":{"labels":{"a":"b"}},
                              "spec":{"containers":[{"name":"c","image":"i"}]}}}}));
    expect(a, 201);
    assert_null(json_path(a->json, "spec.updateStrategy.rollingUpdate"));
    const struct json *claim = json_first(json_path(a->json, "spec.volumeClaimTemplates"));
    assert_string_equal(json_path_cstr(claim, "kind"), "PersistentVolumeClaim");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(what_is_refused, fixture_setup_boot, fixture_teardown),
        cmocka_unit_test_setup_teardown(what_is_warned_of, fixture_setup_boot, fixture_teardown),
        cmocka_unit_test_setup_teardown(what_is_filled_in, fixture_setup_boot, fixture_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
