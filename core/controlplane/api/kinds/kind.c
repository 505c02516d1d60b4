/* Which rules go with which resource. */
#include "controlplane/api/kinds/kinds.h"

#include "controlplane/api/crd/crd.h"
#include "lib/codec/names.h"

/* The most requested come first. */
static const struct kind *const own[] = {
    &kind_pod,
    &kind_event,
    &kind_lease,
    &kind_config_map,
    &kind_node,
    &kind_secret,
    &kind_api_service,
    &kind_flow_schema,
    &kind_priority_level,
    &kind_storage_class,
    &kind_persistent_volume,
    &kind_persistent_volume_claim,
    &kind_ingress,
    &kind_ingress_class,
    &kind_network_policy,
    &kind_ip_address,
    &kind_service_cidr,
    &kind_runtime_class,
    &kind_csi_driver,
    &kind_csi_node,
    &kind_csi_storage_capacity,
    &kind_volume_attachment,
    &kind_volume_attributes_class,
    &kind_device_class,
    &kind_resource_claim,
    &kind_resource_claim_template,
    &kind_resource_slice,
    &kind_deployment,
    &kind_replicaset,
    &kind_replication_controller,
    &kind_stateful_set,
    &kind_daemon_set,
    &kind_service,
    &kind_namespace,
    &kind_service_account,
    &kind_endpoints,
    &kind_endpoint_slice,
    &kind_priority_class,
    &kind_job,
    &kind_cron_job,
    &kind_autoscaler,
    &kind_disruption_budget,
    &kind_controller_revision,
    &kind_pod_template,
    &kind_role,
    &kind_cluster_role,
    &kind_role_binding,
    &kind_cluster_role_binding,
    &kind_certificate_request,
    &kind_limit_range,
    &kind_custom_resource_definition,
    &kind_mutating_webhooks,
    &kind_validating_webhooks,
    &kind_admission_policy,
    &kind_admission_binding,
    &kind_resource_quota,
    &kind_mutating_policy,
    &kind_mutating_binding,
    &kind_trust_bundle,
    &kind_pod_certificate,
    &kind_storage_migration,
    &kind_device_taint_rule,
    &kind_upgrade,
    &kind_key_rotation,
    &kind_notifier,
    &kind_node_configuration,
    &kind_backup,
    &kind_volume_job,
    &kind_volume_restore,
    &kind_replicated_volume,
    &kind_member,
    &kind_node_machine,
    &kind_scheduled_scaler,
    &kind_address_pool,
    &kind_certificate_revocation,
};

static const struct kind generic = {.group = "", .resource = ""};

static bool is(const struct kind *k, const char *group, const char *resource)
{
    return cstr_eq(k->resource, resource) && cstr_eq(k->group, group);
}

const struct kind *kind_find(const struct schema_resource *r)
{
    const struct crd_version *custom = crd_of(r);
    if (custom)
        return &custom->kind;
    const char *resource = schema_resource_plural(r), *group = schema_resource_group(r);
    /* Both event groups are one storage. */
    if (cstr_eq(resource, "events"))
        group = "";
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++)
        if (is(own[i], group, resource))
            return own[i];
    return &generic;
}

void name_warn(struct write *w, const char *how)
{
    const char *wrong = w->is_create ? names_dns1123_label(w->name) : NULL;
    if (wrong && str_find_byte(w->name, '.') >= 0 && w->name.n <= 63)
        wrong = "must not contain dots";
    if (wrong)
        request_warn(w->r,
                     "metadata.name: this is used in %s, which can result in surprising behavior; "
                     "a DNS label is recommended: [%s]",
                     how, wrong);
}

void set_missing(struct arena *a, struct json *object, const char *name, const char *value)
{
    if (object && json_absent(json_get(object, name)))
        json_set_cstr(a, object, name, value);
}

void set_missing_i64(struct arena *a, struct json *object, const char *name, int64_t value)
{
    if (object && json_absent(json_get(object, name)))
        json_set_i64(a, object, name, value);
}

void set_missing_bool(struct arena *a, struct json *object, const char *name, bool value)
{
    if (object && json_absent(json_get(object, name)))
        json_set_bool(a, object, name, value);
}
