/* See load.h. In the tables, @ stands for the round's name, and % for its namespace. */
#include "tests/sim/churn/load.h"

#include "tests/sim/cluster/machines.h"

#define LABELS   "{app: @}"
#define SELECTOR "selector: {matchLabels: " LABELS "}, "
#define MAIN     "{name: main, image: \"@:1\", "
#define TEMPLATE(container, spec)                                                                \
    "template: {metadata: {labels: " LABELS "}, spec: {containers: [" MAIN container "}], " spec \
    "}}"
#define CLAIM "{accessModes: [ReadWriteOnce], resources: {requests: {storage: 8Mi}}}"
#define JOB   TEMPLATE("args: [exit=500]", "restartPolicy: Never")
#define RBAC  "rbac.authorization.k8s.io/v1"
#define THING "/apis/@.test/v1/namespaces/%/things"

enum { USE_S = 12, STEP_S = 2 };

static const struct thing {
    const char *version, *kind, *resource, *name;
    bool namespaced;
    const char *fields;
} things[] = {
    {"apiextensions.k8s.io/v1", "CustomResourceDefinition", "customresourcedefinitions",
     "things.@.test", false,
     "spec: {group: @.test, scope: Namespaced, names: {plural: things, kind: Thing}, versions: [{"
     "name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: "
     "{text: {type: string, pattern: ^@, x-kubernetes-validations: [{rule: \"self == "
     "'@'\"}]}}}}}]}"},
    {"scheduling.k8s.io/v1", "PriorityClass", "priorityclasses", "@", false, "value: 5"},
    {"admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy", "validatingadmissionpolicies",
     "@", false,
     "spec: {matchConstraints: {resourceRules: [{apiGroups: [''], apiVersions: [v1], operations: "
     "[CREATE], resources: [secrets]}]}, validations: [{expression: \"!'x'.matches('@')\"}]}"},
    {"admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicyBinding",
     "validatingadmissionpolicybindings", "@", false,
     "spec: {policyName: @, validationActions: [Deny]}"},
    {"v1", "ServiceAccount", "serviceaccounts", "@", true, ""},
    {RBAC, "Role", "roles", "@", true,
     "rules: [{apiGroups: [''], resources: [pods], verbs: [list]}]"},
    {RBAC, "RoleBinding", "rolebindings", "@", true,
     "roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: @}\n"
     "subjects: [{kind: ServiceAccount, name: @, namespace: %}]"},
    {"v1", "ResourceQuota", "resourcequotas", "@", true, "spec: {hard: {pods: '99'}}"},
    {"v1", "ConfigMap", "configmaps", "@", true, "data: {a: b}"},
    {"v1", "Secret", "secrets", "@", true, "stringData: {a: b}"},
    {"apps/v1", "Deployment", "deployments", "@", true,
     "spec: {replicas: 2, " SELECTOR TEMPLATE(
         "readinessProbe: {exec: {command: [ready]}}, envFrom: [{secretRef: {name: @}}], "
         "volumeMounts: [{name: c, mountPath: /c}, {name: s, mountPath: /s}]",
         "serviceAccountName: @, priorityClassName: @, topologySpreadConstraints: [{maxSkew: 1, "
         "topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: "
         "{matchLabels: " LABELS "}}], volumes: [{name: c, configMap: {name: @}}, {name: s, "
         "secret: {secretName: @}}]") "}"},
    {"v1", "Service", "services", "@", true,
     "spec: {type: NodePort, selector: " LABELS ", ports: [{port: 80}]}"},
    {"v1", "Service", "services", "@-headless", true,
     "spec: {clusterIP: None, selector: " LABELS "}"},
    {"networking.k8s.io/v1", "NetworkPolicy", "networkpolicies", "@", true,
     "spec: {podSelector: {matchLabels: " LABELS "}, ingress: [{from: [{podSelector: {}}]}]}"},
    {"networking.k8s.io/v1", "Ingress", "ingresses", "@", true,
     "spec: {ingressClassName: keelson, rules: [{host: @.test, http: {paths: [{path: /, pathType: "
     "Prefix, backend: {service: {name: @, port: {number: 80}}}}]}}]}"},
    {"policy/v1", "PodDisruptionBudget", "poddisruptionbudgets", "@", true,
     "spec: {" SELECTOR "maxUnavailable: 1}"},
    {"autoscaling/v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers", "@", true,
     "spec: {minReplicas: 2, maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: "
     "Deployment, name: @}}"},
    {"apps/v1", "StatefulSet", "statefulsets", "@-set", true,
     "spec: {" SELECTOR TEMPLATE(
         "volumeMounts: [{name: data, mountPath: /data}]",
         "") ", persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}, "
             "volumeClaimTemplates: [{metadata: {name: data}, spec: " CLAIM "}]}"},
    {"storage.k8s.io/v1", "StorageClass", "storageclasses", "@", false,
     "provisioner: machine.keelson.dev/local\nparameters: {replicas: '2'}\n"
     "volumeBindingMode: WaitForFirstConsumer"},
    {"v1", "Pod", "pods", "@-replicated", true,
     "spec: {containers: [" MAIN "volumeMounts: [{name: data, mountPath: /data}]}], volumes: [{"
     "name: data, ephemeral: {volumeClaimTemplate: {spec: {storageClassName: @, accessModes: "
     "[ReadWriteOnce], resources: {requests: {storage: 8Mi}}}}}}]}"},
    {"apps/v1", "DaemonSet", "daemonsets", "@-daemon", true,
     "spec: {" SELECTOR TEMPLATE("", "") "}"},
    {"batch/v1", "Job", "jobs", "@-job", true, "spec: {completions: 2, " JOB "}"},
    {"batch/v1", "Job", "jobs", "@-brief", true, "spec: {ttlSecondsAfterFinished: 1, " JOB "}"},
    {"batch/v1", "CronJob", "cronjobs", "@-cron", true,
     "spec: {schedule: '* * * * *', jobTemplate: {spec: {" JOB "}}}"},
    {"batch/v1", "CronJob", "cronjobs", "@-yearly", true,
     "spec: {schedule: '0 0 1 1 *', jobTemplate: {spec: {" JOB "}}}"},
    {"batch/v1", "Job", "jobs", "@-patient", true,
     "spec: {activeDeadlineSeconds: 9999999, " TEMPLATE("", "restartPolicy: Never") "}"},
    {"v1", "Pod", "pods", "@-restarts", true, "spec: {containers: [" MAIN "args: [exit=100]}]}"},
    {"v1", "Pod", "pods", "@-nowhere", true,
     "spec: {containers: [" MAIN "}], nodeSelector: " LABELS "}"},
    {"v1", "Pod", "pods", "@-waits", true,
     "spec: {containers: [" MAIN "envFrom: [{secretRef: {name: @-missing}}]}]}"},
    {"apps/v1", "ReplicaSet", "replicasets", "@-refused", true,
     "spec: {selector: {matchLabels: {refused: @}}, template: {metadata: {labels: {refused: @}}, "
     "spec: {containers: [" MAIN "}], serviceAccountName: missing}}}"},
};

static const char *const reads[] = {
    THING,
    "/openapi/v3/apis/@.test/v1",
    "/apis/@.test/v1",
    "/api/v1/namespaces/%/pods?limit=1",
    "/api/v1/pods?labelSelector=app=@",
    "/api/v1/secrets?watch=1&timeoutSeconds=1&fieldSelector=metadata.name=@",
    "/metrics",
    "/metrics/state",
    "/api/v1/nodes/node1/proxy/metrics",
    "/api/v1/nodes/node1/proxy/stats/summary",
    "/apis/metrics.k8s.io/v1beta1/pods",
};

struct round {
    const char *name, *namespace;
    bool owns_namespace;
};

static const char *expand(const struct round *r, const char *text)
{
    const char *mark = strpbrk(text, "@%");
    if (!mark)
        return text;
    return sim_text("%.*s%s%s", (int)(mark - text), text, *mark == '@' ? r->name : r->namespace,
                    expand(r, mark + 1));
}

static const char *path_of(const struct round *r, const struct thing *t)
{
    return expand(r,
                  sim_text("/%s/%s%s/%s/%s", strchr(t->version, '/') ? "apis" : "api", t->version,
                           t->namespaced ? "/namespaces/%" : "", t->resource, t->name));
}

static const char *apply(const struct round *r, const struct thing *t)
{
    return owner_apply(path_of(r, t),
                       expand(r, sim_text("apiVersion: %s\nkind: %s\nmetadata: {name: %s}\n%s",
                                          t->version, t->kind, t->name, t->fields)));
}

static const char *post(const struct round *r, const char *path, const char *json,
                        const struct json **ret_object)
{
    const struct response response = owner_request("POST", expand(r, path), expand(r, json));
    *ret_object = response.body;
    return owner_failure(path, response);
}

/* A custom resource that owns a ConfigMap, and a request with a token. */
static void use(const struct round *r)
{
    const struct json *made;
    UNTIL(post(r, THING,
               "{\"apiVersion\":\"@.test/v1\",\"kind\":\"Thing\",\"metadata\":{\"name\":\"@\"},"
               "\"text\":\"@\"}",
               &made));
    const char *child = sim_text("{\"metadata\":{\"name\":\"@-child\",\"ownerReferences\":[{"
                                 "\"apiVersion\":\"@.test/v1\",\"kind\":\"Thing\",\"name\":\"@\","
                                 "\"uid\":\"%s\"}]}}",
                                 json_path_cstr(made, "metadata.uid"));
    UNTIL(post(r, "/api/v1/namespaces/%/configmaps", child, &made));
    UNTIL(post(r, "/api/v1/namespaces/%/serviceaccounts/@/token", "{\"spec\":{}}", &made));
    struct world_api *api = world_api_open(owner_server(), world_read(WORKSTATION, KUBECONFIG),
                                           json_path_cstr(made, "status.token"));
    UNTIL(owner_failure("a list with a token",
                        world_request(api, "GET", expand(r, "/api/v1/namespaces/%/pods"), NULL)));
    world_api_close(api);
    for (size_t i = 0; i < COUNT(reads); i++)
        UNTIL(owner_get(expand(r, reads[i]), &made));
    UNTIL(owner_patch(expand(r, "/api/v1/namespaces/%/configmaps/@"), "{\"data\":{\"a\":\"c\"}}"));
    UNTIL(owner_patch(expand(r, "/apis/apps/v1/namespaces/%/deployments/@"),
                      "{\"spec\":{\"template\":{\"metadata\":{\"labels\":{\"new\":\"yes\"}}}}}"));
}

static const char *delete_path(const char *path)
{
    static const char *const policies[] = {"Background", "Background", "Foreground"};
    const struct response r =
        owner_request("DELETE", sim_text("%s?propagationPolicy=%s", path, DRAW(policies)), NULL);
    return r.status == 404 ? NULL : owner_failure(path, r);
}

static void play_round(void *ctx)
{
    const struct round *r = ctx;
    const struct thing namespace = {"v1", "Namespace", "namespaces", "%", false, ""};
    if (r->owns_namespace)
        UNTIL(apply(r, &namespace));
    for (size_t i = 0; i < COUNT(things); i++)
        UNTIL(apply(r, &things[i]));
    task_sleep(USE_S * SECOND);
    use(r);
    owner_pause(USE_S * 1000LL);
    for (size_t i = 0; i < COUNT(things); i++)
        if (!r->owns_namespace || !things[i].namespaced)
            UNTIL(delete_path(path_of(r, &things[i])));
    if (r->owns_namespace)
        UNTIL(owner_delete(path_of(r, &namespace)));
    for (size_t i = 0; i < COUNT(things); i++)
        UNTIL(owner_is_gone(path_of(r, &things[i])));
}

static const char *is_empty(const char *path)
{
    const struct json *items;
    const char *reason = owner_list(path, &items);
    return reason || !json_count(items) ? reason
                                        : sim_text("%s has %s", path, name_of(json_first(items)));
}

/* Their data is kept for a day. */
static void purge_volumes(const struct machine *m)
{
    for (const char *const *name = world_list(m->id, DATA_DIR "/volumes"); *name; name++)
        if (str_ends(str_of(*name), STR("+deleted")))
            UNTIL(
                owner_run(sim_text("volume purge pv/%.*s --yes", (int)strcspn(*name, "+"), *name)));
}

void load_scrape(void)
{
    EACH_MEMBER (m)
        UNTIL(owner_failure("/metrics", world_request(owner_api(m->id), "GET", "/metrics", NULL)));
}

void load_play(int rounds)
{
    enum { AT_ONCE = 3 };
    struct task *tasks[AT_ONCE] = {0};
    for (int i = 0; i < rounds + AT_ONCE; i++, task_sleep(STEP_S * SECOND)) {
        if (i >= AT_ONCE)
            task_join(tasks[i % AT_ONCE]);
        if (i >= rounds)
            continue;
        struct round *r = arena_zalloc(&sim.arena, sizeof *r);
        const char *name = owner_new_name("churn");
        *r = (struct round){name, i % 2 ? name : "default", i % 2};
        tasks[i % AT_ONCE] = task_start(play_round, r);
    }
    UNTIL(is_empty(CORE_API "/pods") ?: is_empty("/api/v1/persistentvolumes")
              ?: is_empty(MACHINE_API "/replicatedvolumes")
              ?: is_empty("/api/v1/secrets?fieldSelector=type%3Dmachine.keelson.dev/replicated"));
    EACH_NODE (m)
        purge_volumes(m);
}
