/* Whether and how early an object is restored. See object.h. */
#include "kube/object_restore/object.h"
#include "lib/codec/condition.h"

#define GENERATED "the cluster generates it"
#define OF_A_NODE "it describes a node"
#define ONE_TIME  "it would repeat a one-time request"

/* A built-in resource without a row has RESTORE_RANK_OTHER. */
static const struct row {
    const char *type;
    enum restore_rank rank;
    const char *skip;
} rows[] = {
    {RESTORE_CRDS, RESTORE_RANK_DEFINITION, NULL},
    {RESTORE_NAMESPACES, RESTORE_RANK_NAMESPACE, NULL},
    {"clusterroles.rbac.authorization.k8s.io", RESTORE_RANK_POLICY, NULL},
    {"limitranges", RESTORE_RANK_POLICY, NULL},
    {"priorityclasses.scheduling.k8s.io", RESTORE_RANK_POLICY, NULL},
    {"resourcequotas", RESTORE_RANK_POLICY, NULL},
    {"roles.rbac.authorization.k8s.io", RESTORE_RANK_POLICY, NULL},
    {"storageclasses.storage.k8s.io", RESTORE_RANK_POLICY, NULL},
    {"serviceaccounts", RESTORE_RANK_ACCOUNT, NULL},
    {"configmaps", RESTORE_RANK_CONFIGURATION, NULL},
    {"secrets", RESTORE_RANK_CONFIGURATION, NULL},
    {RESTORE_VOLUMES, RESTORE_RANK_VOLUME, NULL},
    {RESTORE_CLAIMS, RESTORE_RANK_CLAIM, NULL},
    {"addresspools.machine.keelson.dev", RESTORE_RANK_POLICY, NULL},
    {"scheduledscalers.machine.keelson.dev", RESTORE_RANK_CUSTOM, NULL},
    {"cronjobs.batch", RESTORE_RANK_WORKLOAD, NULL},
    {"daemonsets.apps", RESTORE_RANK_WORKLOAD, NULL},
    {"deployments.apps", RESTORE_RANK_WORKLOAD, NULL},
    {"jobs.batch", RESTORE_RANK_WORKLOAD, NULL},
    {"pods", RESTORE_RANK_WORKLOAD, NULL},
    {"replicasets.apps", RESTORE_RANK_WORKLOAD, NULL},
    {"replicationcontrollers", RESTORE_RANK_WORKLOAD, NULL},
    {"statefulsets.apps", RESTORE_RANK_WORKLOAD, NULL},
    {"apiservices.apiregistration.k8s.io", RESTORE_RANK_CUSTOM, NULL},
    {"mutatingwebhookconfigurations.admissionregistration.k8s.io", RESTORE_RANK_CUSTOM, NULL},
    {"validatingwebhookconfigurations.admissionregistration.k8s.io", RESTORE_RANK_CUSTOM, NULL},
    {"addressgroups.machine.keelson.dev", .skip = GENERATED},
    {"replicatedvolumes.machine.keelson.dev", .skip = GENERATED},
    {"csistoragecapacities.storage.k8s.io", .skip = GENERATED},
    {"ipaddresses.networking.k8s.io", .skip = GENERATED},
    {"volumeattachments.storage.k8s.io", .skip = GENERATED},
    {"leases.coordination.k8s.io", .skip = "its holder takes a new one"},
    {"csinodes.storage.k8s.io", .skip = OF_A_NODE},
    {"nodes", .skip = OF_A_NODE},
    {"resourceslices.resource.k8s.io", .skip = OF_A_NODE},
    {"certificatesigningrequests.certificates.k8s.io", .skip = ONE_TIME},
    {"podcertificaterequests.certificates.k8s.io", .skip = ONE_TIME},
    {"storageversionmigrations.storagemigration.k8s.io", .skip = ONE_TIME},
    {"backups.velero.io", .skip = ONE_TIME},
    {"deletebackuprequests.velero.io", .skip = ONE_TIME},
    {"restores.velero.io", .skip = ONE_TIME},
    {"volumesnapshots.snapshot.storage.k8s.io", .skip = "it would take a new snapshot"},
};

static struct restore_rule rule_of_type(const struct restore_type *type)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        if (cstr_eq(rows[i].type, type->name))
            return (struct restore_rule){.rank = rows[i].rank, .skip = rows[i].skip};
    /* Also those that are added later: an Upgrade or a reset must never run again. */
    if (cstr_eq(type->group, "machine.keelson.dev"))
        return (struct restore_rule){.skip = "it would act on the machines"};
    return (struct restore_rule){.rank = type->custom ? RESTORE_RANK_CUSTOM : RESTORE_RANK_OTHER};
}

static const struct json *controller_of(const struct json *object)
{
    const struct json *owner = json_first(json_path(object, "metadata.ownerReferences"));
    while (owner && !json_path_bool(owner, "controller", false))
        owner = owner->next;
    return owner;
}

static struct str label(const struct json *object, const char *name)
{
    return json_str(json_get(json_path(object, "metadata.labels"), name));
}

bool restore_config_map_has_ca(struct str namespace, struct str name)
{
    return str_is(name, "kube-root-ca.crt") ||
           (str_is(namespace, "kube-public") && str_is(name, "cluster-info")) ||
           (str_is(namespace, "kube-system") && str_is(name, "extension-apiserver-authentication"));
}

static bool is_of_api(const struct json *o)
{
    return str_is(json_path_str(o, "metadata.name"), "kubernetes") &&
           str_is(json_path_str(o, "metadata.namespace"), "default");
}

bool restore_endpoints_are_generated(const struct json *o)
{
    const struct str manager = label(o, "endpointslice.kubernetes.io/managed-by");
    return is_of_api(o) || label(o, "endpoints.kubernetes.io/managed-by").n ||
           str_ends(manager, STR("-controller.k8s.io")) || str_ends(manager, STR(".keelson.dev"));
}

static bool is_generated(const char *type, const struct json *o)
{
    const struct str name = json_path_str(o, "metadata.name");
    if (cstr_eq(type, "configmaps"))
        return restore_config_map_has_ca(json_path_str(o, "metadata.namespace"), name);
    if (cstr_eq(type, "clustertrustbundles.certificates.k8s.io"))
        return str_starts(name, STR(RESTORE_SERVING_BUNDLES));
    if (cstr_eq(type, "endpoints") || cstr_eq(type, "endpointslices.discovery.k8s.io"))
        return restore_endpoints_are_generated(o);
    return cstr_eq(type, "services") && is_of_api(o);
}

static void judge_pod(struct restore_rule *rule, const struct json *pod)
{
    rule->never_replaced = true;
    if (controller_of(pod) ||
        json_get(json_path(pod, "metadata.annotations"), "kubernetes.io/config.mirror")) {
        rule->skip = "its controller creates pods";
    } else if (!str_is(json_path_str(pod, "spec.restartPolicy"), "Always")) {
        rule->skip = "it would run again";
        rule->unless_named = true;
    }
}

bool restore_job_has_finished(const struct json *job)
{
    return condition_is_true(job, "Complete") || condition_is_true(job, "Failed") ||
           condition_is_true(job, "SuccessCriteriaMet") || condition_is_true(job, "FailureTarget");
}

static void judge_job(struct restore_rule *rule, const struct json *job)
{
    rule->never_replaced = true;
    if (restore_job_has_finished(job))
        rule->skip = "it had finished, and would run again";
    else if (controller_of(job))
        rule->skip = "its controller creates Jobs";
}

static void judge_secret(struct restore_rule *rule, const struct json *secret)
{
    const struct str type = json_path_str(secret, "type");
    /* An older state of a Helm revision would make two of them the deployed one. */
    rule->never_replaced =
        str_is(type, "kubernetes.io/service-account-token") || str_is(type, "helm.sh/release.v1");
    if (str_is(type, "bootstrap.kubernetes.io/token")) {
        rule->skip = "it would let nodes join again";
        rule->unless_named = true;
    }
}

static bool is_history(const char *type, const struct json *object)
{
    const struct json *owner = controller_of(object);
    return str_is(json_path_str(owner, "apiVersion"), "apps/v1") &&
           (cstr_eq(type, "replicasets.apps") || cstr_eq(type, "controllerrevisions.apps"));
}

struct restore_rule restore_object_rule(const struct restore_type *type, const struct json *stored)
{
    struct restore_rule rule = rule_of_type(type);
    if (is_generated(type->name, stored))
        rule.skip = GENERATED;
    else if (is_history(type->name, stored))
        rule = (struct restore_rule){.rank = RESTORE_RANK_HISTORY, .never_replaced = true};
    else if (cstr_eq(type->name, "pods"))
        judge_pod(&rule, stored);
    else if (cstr_eq(type->name, "jobs.batch"))
        judge_job(&rule, stored);
    else if (cstr_eq(type->name, "secrets"))
        judge_secret(&rule, stored);
    else if (rule.rank == RESTORE_RANK_VOLUME || rule.rank == RESTORE_RANK_CLAIM)
        rule.never_replaced = true;
    if (!rule.skip && !json_absent(json_path(stored, "metadata.deletionTimestamp"))) {
        rule.skip = "it was being deleted";
        rule.unless_named = true;
    }
    return rule;
}
