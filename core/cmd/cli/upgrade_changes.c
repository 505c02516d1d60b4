/* See upgrade_changes.h. */
#include "cmd/cli/upgrade_changes.h"

#include "cmd/cli/node.h"
#include "cmd/cli/session.h"
#include "kube/machine_api/foreign_node.h"

#define NODES       "/api/v1/nodes"
#define PODS        "/api/v1/pods"
#define MEMBERS     MACHINE_API "/members"
#define MACHINES    MACHINE_API "/nodemachines"
#define RBAC        "/apis/rbac.authorization.k8s.io/v1/"
#define ADMISSION   "/apis/admissionregistration.k8s.io/v1/"
#define APISERVICES "/apis/apiregistration.k8s.io/v1/apiservices"

/* Whether an element of the array has this text at the path. */
static bool has_item(const struct json *array, const char *path, const char *text)
{
    for (const struct json *item = json_first(array); item; item = item->next)
        if (str_is(json_path_str(item, path), text))
            return true;
    return false;
}

/* The control plane label says nothing here: any Node with a Member's name gets it. */
static bool is_worker_named_as_member(const struct json *machine, const struct json *members)
{
    const struct json *processes = json_path(machine, "status.processes");
    return list_find(members, object_name(machine)) && json_count(processes) &&
           !has_item(processes, "name", "control");
}

static bool is_other_kubelet_named_as_member(const struct json *node, const struct json *members)
{
    return node_is_foreign(node) && list_find(members, object_name(node));
}

/* As check_name of controlplane/controllers/objects/serving.c, but for any cluster domain. */
static bool is_worker_named_as_service(const struct json *node, const struct json *related)
{
    const struct str name = str_of(object_name(node));
    (void)related;
    return !node_is_control_plane(node) &&
           (str_is(name, "localhost") || str_is(name, "kubernetes") ||
            str_ends(name, STR(".svc")) || str_find(name, STR(".svc.")) >= 0);
}

static bool is_worker_named_as_endpoint(const struct json *node, const struct json *cluster_info)
{
    const struct str text = json_path_str(cluster_info, "data.kubeconfig"), key = STR("https://");
    const int64_t at = str_find(text, key);
    if (at < 0 || node_is_control_plane(node))
        return false;
    struct str host, rest = str_make(text.p + at + key.n, text.n - (size_t)at - key.n);
    return str_split(&rest, ':', &host) && str_eq_nocase(host, str_of(object_name(node)));
}

static bool has(const struct json *rule, const char *list, const char *word)
{
    for (const struct json *item = json_first(json_get(rule, list)); item; item = item->next)
        if (str_is(json_str(item), word))
            return true;
    return false;
}

/* Whether a rule for the machine API has the verb, and the resource as it is written here. */
static bool grants(const struct json *role, const char *verb, const char *resource)
{
    for (const struct json *rule = json_first(json_get(role, "rules")); rule; rule = rule->next)
        if ((has(rule, "apiGroups", "machine.keelson.dev") || has(rule, "apiGroups", "*")) &&
            (has(rule, "verbs", verb) || has(rule, "verbs", "*")) &&
            has(rule, "resources", resource))
            return true;
    return false;
}

/* See controlplane/api/auth/secret_resources.h. */
static bool loses(const struct json *role, const char *verb, const char *resource)
{
    return grants(role, verb, "*") && !grants(role, verb, resource) &&
           !grants(role, "create", "*") && !grants(role, "create", resource);
}

static bool is_bound_wildcard_reader(const struct json *role, const struct json *bindings)
{
    /* The release updates its own roles. Copies of them keep the label. */
    const struct str name = str_of(object_name(role));
    if (json_get(json_path(role, "metadata.labels"), "kubernetes.io/bootstrapping") &&
        (str_starts(name, STR("system:")) || str_starts(name, STR("keelson:"))))
        return false;
    return (loses(role, "get", "backups/content") || loses(role, "get", "nodeconfigurations") ||
            loses(role, "list", "nodeconfigurations")) &&
           has_item(json_get(bindings, "items"), "roleRef.name", object_name(role));
}

static bool has_no_machine(const struct json *member, const struct json *machines)
{
    return !list_find(machines, object_name(member));
}

static bool is_aggregated(const struct json *api_service, const struct json *related)
{
    (void)related;
    return json_path_str(api_service, "spec.service.name").n;
}

static bool shadows_crd(const struct json *api_service, const struct json *crds)
{
    if (!is_aggregated(api_service, NULL))
        return false;
    for (const struct json *crd = json_first(json_get(crds, "items")); crd; crd = crd->next)
        if (str_eq(json_path_str(crd, "spec.group"), json_path_str(api_service, "spec.group")) &&
            has_item(json_path(crd, "spec.versions"), "name",
                     json_path_cstr(api_service, "spec.version")))
            return true;
    return false;
}

static bool has_sidecar_with_hook(const struct json *pod, const struct json *related)
{
    (void)related;
    for (const struct json *c = json_first(json_path(pod, "spec.initContainers")); c; c = c->next)
        if (str_is(json_path_str(c, "restartPolicy"), "Always") &&
            !json_absent(json_path(c, "lifecycle.preStop")))
            return true;
    return false;
}

static bool any_mounts_users(const struct json *containers)
{
    static const char *const paths[] = {"/etc/passwd", "/etc/group", "/etc", "/etc/"};
    for (const struct json *c = json_first(containers); c; c = c->next)
        for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
            if (has_item(json_get(c, "volumeMounts"), "mountPath", paths[i]))
                return true;
    return false;
}

static bool mounts_users(const struct json *pod, const struct json *related)
{
    (void)related;
    return any_mounts_users(json_path(pod, "spec.containers")) ||
           any_mounts_users(json_path(pod, "spec.initContainers"));
}

static const char member_name[] = "A worker with the name of a Member is cut off",
                  api_name[] = "A worker with a reserved name gets no new serving certificate",
                  admission[] = "Admission policies and webhooks see objects as in Kubernetes";

const struct upgrade_change upgrade_changes[] = {
    {member_name, MACHINES, is_worker_named_as_member, MEMBERS},
    {member_name, NODES, is_other_kubelet_named_as_member, MEMBERS},
    {api_name, NODES, .affects = is_worker_named_as_service},
    {api_name, NODES, is_worker_named_as_endpoint,
     "/api/v1/namespaces/kube-public/configmaps/cluster-info"},
    {"A role that only reads * no longer gets backups or the secrets of NodeConfigurations",
     RBAC "clusterroles", is_bound_wildcard_reader, RBAC "clusterrolebindings"},
    {"Members that run with --role control need an annotation after the upgrade", MEMBERS,
     has_no_machine, MACHINES},
    {"An APIService takes precedence over CRDs of the same group and version", APISERVICES,
     shadows_crd, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"},
    {"Aggregated API servers get a separate front proxy CA", APISERVICES, .affects = is_aggregated},
    {"A sidecar's preStop hook no longer waits for the other containers", PODS,
     .affects = has_sidecar_with_hook},
    {"A mounted /etc/passwd or /etc/group no longer overrides a user of the image", PODS,
     .affects = mounts_users},
    {admission, .list = ADMISSION "mutatingwebhookconfigurations"},
    {admission, .list = ADMISSION "validatingwebhookconfigurations"},
    {admission, .list = ADMISSION "mutatingadmissionpolicies"},
    {admission, .list = ADMISSION "validatingadmissionpolicies"},
    {0},
};
