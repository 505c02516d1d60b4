/* The kind NodeConfiguration: defaults, validation and warnings. See node_configuration.h. */
#include "controlplane/api/machine/node_configuration.h"

#include "controlplane/api/admission/node_restriction.h"
#include "controlplane/api/machine/firewall.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/store/format.h"
#include "lib/codec/names.h"

enum { TRIAL_DEFAULT_S = 120, TRIAL_MIN_S = 10, TRIAL_MAX_S = 3600 };

static void set_defaults(struct write *w)
{
    set_missing_i64(w->a, json_object_at(w->a, w->object, "spec"), "trialSeconds", TRIAL_DEFAULT_S);
}

/* Whether the selector requires a label that NodeRestriction keeps a node from giving itself. */
static bool requires_protected_label(struct write *w, const struct json *label_selector)
{
    struct selector s;
    if (selector_from_object(w->a, label_selector, &s, NULL) < 0)
        return false;
    for (const struct selector_term *t = s.terms; t < s.terms + s.term_count; t++)
        if ((t->op == SELECTOR_IN || t->op == SELECTOR_EXISTS) &&
            (str_starts(t->key, STR("node-restriction.kubernetes.io/")) ||
             str_starts(t->key, STR("node-role.kubernetes.io/"))))
            return true;
    return false;
}

/* node.labels replaces the map of keelson.yaml. A node that loses a selected label with it drops
 * this layer, gets the label back, and is selected again. */
static void warn_of_deselection(struct write *w, const struct json *label_selector)
{
    const struct json *labels = json_path(w->object, "spec.config.node.labels");
    struct selector s;
    if (json_absent(labels) || selector_from_object(w->a, label_selector, &s, NULL) < 0)
        return;
    for (uint32_t i = 0; i < s.term_count; i++) {
        const struct selector_term *t = &s.terms[i];
        const struct selector one = {.term_count = 1, .terms = t};
        const bool is_built_in = str_starts(t->key, STR("kubernetes.io/")) ||
                                 str_starts(t->key, STR("beta.kubernetes.io/"));
        if (!is_built_in && node_restriction_allows_label(t->key) &&
            !selector_matches(&one, labels))
            request_warn(w->r,
                         "spec.config.node.labels: these replace the labels of keelson.yaml, and "
                         "do not match the selector's " STR_FMT "; a node that is then no longer "
                         "selected applies and drops this configuration in a loop",
                         STR_ARG(t->key));
    }
}

static void warn(struct write *w, const struct configuration_traits *traits)
{
    const struct json *selector = json_path(w->object, "spec.nodeSelector");
    if (traits->has_secrets && selector && !node_configuration_is_cluster_wide(w->object) &&
        !requires_protected_label(w, selector))
        request_warn(w->r, "spec.nodeSelector: a node can give itself these labels and so obtain "
                           "the secrets in spec.config; select by a label with the prefix "
                           "node-restriction.kubernetes.io/");
    warn_of_deselection(w, selector);
    const struct json *api = json_path(w->object, "spec.config.api");
    if (!json_absent(json_get(api, "audit_webhook")) && json_absent(json_get(api, "audit_policy")))
        request_warn(w->r, "spec.config.api.audit_webhook: no events are sent unless keelson.yaml "
                           "or a NodeConfiguration also sets api.audit_policy");
    const struct json *taints = json_path(w->object, "spec.config.node.taints");
    if (json_count(taints) && !json_equal(taints, json_path(w->old, "spec.config.node.taints")))
        request_warn(w->r,
                     "spec.config.node.taints: a node sets its taints only when it registers, "
                     "so change those of existing Nodes with kubectl taint, and put those of "
                     "a new node into its keelson.yaml");
    if (traits->addressing && store_members(w->api->store)->count == 1)
        request_warn(w->r, "spec.config.network: the only control plane node keeps new network "
                           "settings only if a request from another machine reaches its API "
                           "during the trial; run kubectl get nodeconfigurations until it is "
                           "Applied");
}

/* No message quotes a value, which may be a secret. */
static void check_config(struct write *w, const struct field *f, const struct json *config)
{
    struct configuration_traits traits;
    struct configuration_fault fault = {0};
    if (!json_is(config, JSON_OBJECT)) {
        field_required(&w->errors, f, "keys of keelson.yaml");
        return;
    }
    if (!w->api->configuration_rules)
        return;
    int rc = w->api->configuration_rules->check(
        w->a, config, node_configuration_is_cluster_wide(w->object), store_format(w->api->store),
        &w->api->cluster, &traits, &fault);
    const struct field *at = fault.field[0] ? FIELD(f, fault.field) : f;
    if (rc == -E_FORBIDDEN)
        field_forbidden(&w->errors, at, arena_strdup(w->a, fault.problem.text));
    else if (rc < 0)
        field_add(&w->errors, at, "FieldValueInvalid",
                  rc == -E_NOMEM ? NULL
                                 : arena_printf(w->a, "Invalid value: %s", fault.problem.text));
    else
        warn(w, &traits);
}

/* An unchanged spec is not validated again, so that any release can remove a finalizer. */
static void validate(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    const struct json *spec = json_get(w->object, "spec");
    struct str node = json_path_str(spec, "nodeName");
    int64_t trial_s = json_path_i64(spec, "trialSeconds", 0);
    if (!w->is_create && write_spec_same(w))
        return;
    if (node.n)
        field_check_name(&w->errors, FIELD(f, "nodeName"), node, names_dns1123_subdomain);
    if (node.n && json_get(spec, "nodeSelector"))
        field_forbidden(&w->errors, FIELD(f, "nodeSelector"), "may not be set with nodeName");
    field_check_label_selector(&w->errors, FIELD(f, "nodeSelector"),
                               json_get(spec, "nodeSelector"));
    if (trial_s < TRIAL_MIN_S || trial_s > TRIAL_MAX_S)
        field_invalid_int(&w->errors, FIELD(f, "trialSeconds"), trial_s,
                          "must be between 10 and 3600");
    if (!w->is_create && trial_s != json_path_i64(w->old, "spec.trialSeconds", 0) &&
        str_is(json_path_str(w->old, "status.phase"), "Progressing"))
        request_warn(w->r, "spec.trialSeconds: a trial that has begun keeps its deadline; the new "
                           "value applies to later trials");
    check_config(w, FIELD(f, "config"), json_get(spec, "config"));
}

static bool warn_if_failed(void *ctx, struct store_value *v)
{
    struct write *w = ctx;
    CLEANUP_ARENA struct arena a;
    struct json *other;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (json_parse(&a, store_value_bytes(v), &json_options_trusted, &other, NULL) == 0 &&
        str_is(json_path_str(other, "status.phase"), "Failed") &&
        !json_path_str(other, "metadata.deletionTimestamp").n &&
        !str_eq(json_path_str(other, "metadata.name"), w->name))
        request_warn(w->r,
                     "the NodeConfiguration %s has failed, and this change waits on the nodes "
                     "that both select: correct, delete or retry it",
                     json_path_cstr(other, "metadata.name"));
    return true;
}

/* A node applies all its layers together, so a change waits for one that has failed. */
static int commit(struct write *w)
{
    if (w->subresource[0] || (!w->is_create && write_spec_same(w)))
        return 0;
    node_configuration_check_capacity(w);
    firewall_check_configuration(w);
    node_configuration_check_wipes(w);
    if (w->a->failed)
        return fail_memory(w->r);
    if (w->errors.count)
        return 0;
    if (node_configuration_each_stored(w->api, MACHINE_GROUP, "nodeconfigurations", warn_if_failed,
                                       w) < 0)
        request_warn(w->r, "cannot tell whether a NodeConfiguration has failed: out of memory");
    if (w->r->dry_run)
        node_configuration_preview(w, w->object);
    return 0;
}

static int before_delete(struct write *w)
{
    if (w->r->dry_run)
        node_configuration_preview(w, NULL);
    return 0;
}

const struct kind kind_node_configuration = {
    .group = MACHINE_GROUP,
    .resource = "nodeconfigurations",
    .flags = KIND_STATUS | KIND_GENERATION,
    .set_defaults = set_defaults,
    .validate = validate,
    .commit = commit,
    .before_delete = before_delete,
};
