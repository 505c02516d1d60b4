/* See upgrade_changes.h. */
#include "cli/upgrade_changes.h"

#define PODS    "/api/v1/pods"
#define RBAC    "/apis/rbac.authorization.k8s.io/v1/"
#define DEVICES "/apis/resource.k8s.io/v1/"

static bool has(const struct json *rule, const char *list, const char *word)
{
    for (const struct json *item = json_first(json_get(rule, list)); item; item = item->next)
        if (str_is(json_str(item), word))
            return true;
    return false;
}

static bool has_verb(const struct json *rule, const char *verb)
{
    return has(rule, "verbs", verb) || has(rule, "verbs", "*");
}

static bool allows(const struct json *rules, const char *group, const char *verb,
                   const char *resource)
{
    for (const struct json *rule = json_first(rules); rule; rule = rule->next)
        if ((has(rule, "apiGroups", group) || has(rule, "apiGroups", "*")) &&
            (has(rule, "resources", resource) || has(rule, "resources", "*")) &&
            (!verb || has_verb(rule, verb)))
            return true;
    return false;
}

static bool only_gets_streams(const struct json *rules)
{
    static const char *const streams[] = {"pods/exec", "pods/attach", "pods/portforward",
                                          "nodes/proxy"};
    for (size_t i = 0; i < sizeof streams / sizeof streams[0]; i++)
        if (allows(rules, "", "get", streams[i]) && !allows(rules, "", "create", streams[i]))
            return true;
    return false;
}

static bool only_writes_claim_status(const struct json *rules)
{
    static const char group[] = "resource.k8s.io", status[] = "resourceclaims/status";
    return (allows(rules, group, "update", status) || allows(rules, group, "patch", status)) &&
           !allows(rules, group, NULL, "resourceclaims/driver") &&
           !allows(rules, group, NULL, "resourceclaims/binding");
}

static bool creates_all_of_machine_api(const struct json *rule)
{
    return has(rule, "apiGroups", "machine.keelson.dev") && has(rule, "resources", "*") &&
           has_verb(rule, "create");
}

static bool is_port_of_node(const struct json *port)
{
    const int64_t number = json_path_i64(port, "hostPort", 0);
    return number == 7445 || number == 10253;
}

static bool enforces_mountable_secrets(const struct json *annotation)
{
    return str_is(annotation->key, "kubernetes.io/enforce-mountable-secrets");
}

static bool is_empty_apparmor_profile(const struct json *annotation)
{
    return str_starts(annotation->key, STR("container.apparmor.")) &&
           str_is(json_str(annotation), "localhost/");
}

static bool is_image_id(const struct json *image)
{
    return str_starts(json_str(image), STR("sha256:"));
}

static bool overrides_name_in_subdomain(const struct json *spec)
{
    return json_path_str(spec, "hostnameOverride").n && json_path_str(spec, "subdomain").n;
}

const struct upgrade_change upgrade_changes[] = {
    {"Nodes listen at the ports 7445 and 10253",
     {PODS},
     "spec.*.*.ports.*",
     .test = is_port_of_node},
    {"Exec, attach and port-forward need the verb create",
     {RBAC "roles", RBAC "clusterroles"},
     "rules",
     .test = only_gets_streams},
    {"Writing a ResourceClaim's status needs a second permission",
     {RBAC "roles", RBAC "clusterroles"},
     "rules",
     .test = only_writes_claim_status},
    {"create on all of machine.keelson.dev allows reading volumes and capturing packets",
     {RBAC "clusterroles"},
     "rules.*",
     .test = creates_all_of_machine_api},
    {"system:monitoring also grants /statusz, /flagz and nodes/metrics",
     {RBAC "clusterrolebindings"},
     "roleRef.name",
     .texts = {"system:monitoring"}},
    {"Anonymous users can be granted the service accounts' public keys",
     {RBAC "clusterrolebindings"},
     "subjects.*.name",
     .texts = {"system:unauthenticated", "system:anonymous"}},
    {"A listed token Secret expires after a year without use",
     {"/api/v1/serviceaccounts"},
     .path = "secrets.*"},
    {"kubernetes.io/enforce-mountable-secrets is enforced",
     {"/api/v1/serviceaccounts"},
     "metadata.annotations.*",
     .test = enforces_mountable_secrets},
    {"An error in a policy's auditAnnotations denies the request",
     {"/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"},
     .path = "spec.auditAnnotations.*"},
    {"In exec probes, $(NAME) is expanded and $$ becomes $",
     {PODS},
     "spec.*.*.*.exec.command.*",
     .texts = {"$$", "$("}},
    {"An AppArmor annotation localhost/ without a profile keeps its container from starting",
     {PODS},
     "metadata.annotations.*",
     .test = is_empty_apparmor_profile},
    {"A container that never started ends with exit code 137",
     {"/apis/batch/v1/jobs"},
     .path = "spec.podFailurePolicy.rules.*.onExitCodes"},
    {"A container that never started ends with exit code 137",
     {"/apis/batch/v1/cronjobs"},
     .path = "spec.jobTemplate.spec.podFailurePolicy.rules.*.onExitCodes"},
    {"With hostnameOverride, /etc/hosts has no name in the subdomain",
     {PODS},
     "spec",
     .test = overrides_name_in_subdomain},
    {"Resizing a pod-level limit restarts containers that inherit it",
     {PODS},
     "spec.*.*.resizePolicy.*.restartPolicy",
     .texts = {"RestartContainer"}},
    {"A CEL device selector that fails on one node keeps its pod pending",
     {DEVICES "deviceclasses"},
     .path = "spec.selectors.*.cel"},
    {"A CEL device selector that fails on one node keeps its pod pending",
     {DEVICES "resourceclaimtemplates"},
     .path = "spec.spec.devices.requests.*.exactly.selectors.*.cel"},
    {"A CEL device selector that fails on one node keeps its pod pending",
     {DEVICES "resourceclaimtemplates"},
     .path = "spec.spec.devices.requests.*.firstAvailable.*.selectors.*.cel"},
    {"A CEL device selector that fails on one node keeps its pod pending",
     {DEVICES "resourceclaims"},
     .path = "spec.devices.requests.*.exactly.selectors.*.cel"},
    {"A CEL device selector that fails on one node keeps its pod pending",
     {DEVICES "resourceclaims"},
     .path = "spec.devices.requests.*.firstAvailable.*.selectors.*.cel"},
    {"Unused loaded images without a name are deleted",
     {PODS},
     "spec.*.*.image",
     .test = is_image_id},
    {"Replicas that failed in a shutdown are deleted",
     {PODS},
     "status.reason",
     .texts = {"Terminated", "NodeShutdown"}},
    {"A Service's node port, external IP or pool address takes precedence over a hostPort",
     {PODS},
     .path = "spec.*.*.ports.*.hostPort"},
    {"IPv4-mapped endpoints, and addresses in slices of type FQDN, get no traffic",
     {"/apis/discovery.k8s.io/v1/endpointslices"},
     "endpoints.*.addresses.*",
     .texts = {"::ffff:"}},
    {"IPv4-mapped endpoints, and addresses in slices of type FQDN, get no traffic",
     {"/apis/discovery.k8s.io/v1/endpointslices"},
     "addressType",
     .texts = {"FQDN"}},
    {"ExternalName Services have no names below them, and no TXT records",
     {"/api/v1/services"},
     "spec.type",
     .texts = {"ExternalName"}},
    {0},
};

static bool is_affected(const struct upgrade_change *c, const struct json *value)
{
    for (size_t i = 0; i < UPGRADE_CHANGE_TEXTS && c->texts[i]; i++)
        if (str_find(json_str(value), str_of(c->texts[i])) >= 0)
            return true;
    return c->test ? c->test(value) : !c->texts[0];
}

static bool affects(const struct upgrade_change *c, const struct json *value, struct str path)
{
    struct str name;
    if (json_absent(value))
        return false;
    if (!str_split(&path, '.', &name))
        return is_affected(c, value);
    if (!str_is(name, "*"))
        return affects(c, json_get_str(value, name), path);
    for (const struct json *part = json_first(value); part; part = part->next)
        if (affects(c, part, path))
            return true;
    return false;
}

/* The release updates its own roles and bindings. */
bool upgrade_change_affects(const struct upgrade_change *change, const struct json *object)
{
    return !json_get(json_path(object, "metadata.labels"), "kubernetes.io/bootstrapping") &&
           affects(change, object, str_of(change->path));
}
