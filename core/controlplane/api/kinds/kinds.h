/* The kinds with rules of their own, and what their files share. */
#ifndef API_KINDS_KINDS_H
#define API_KINDS_KINDS_H

#include "controlplane/api/kinds/storage.h"
#include "controlplane/api/object.h"
#include "controlplane/api/write.h"
#include "lib/base/map.h"
#include "kube/cel/cel.h"

extern const struct kind kind_api_service, kind_pod, kind_deployment, kind_replicaset, kind_replication_controller,
    kind_stateful_set, kind_daemon_set, kind_service, kind_config_map, kind_secret, kind_namespace,
    kind_node, kind_service_account, kind_lease, kind_endpoints, kind_endpoint_slice, kind_event,
    kind_priority_class, kind_job, kind_cron_job, kind_role, kind_cluster_role,
    kind_role_binding, kind_cluster_role_binding, kind_limit_range, kind_certificate_request,
    kind_custom_resource_definition, kind_mutating_webhooks, kind_validating_webhooks,
    kind_admission_policy, kind_admission_binding, kind_resource_quota;

/* In machine/lock.c. Warns if the Node has the last current copy of a replicated volume. */
int machine_lock_remove_node(struct write *w);
extern const struct kind kind_certificate_revocation; /* in machine/ */
extern const struct kind kind_node_configuration, kind_upgrade; /* in machine/ */
extern const struct kind kind_key_rotation, kind_notifier;
extern const struct kind kind_mutating_policy, kind_mutating_binding, kind_trust_bundle,
    kind_pod_certificate, kind_storage_migration, kind_device_taint_rule;
extern const struct kind kind_autoscaler, kind_disruption_budget, kind_controller_revision,
    kind_pod_template;
extern const struct kind kind_address_pool, kind_backup, kind_member, kind_scheduled_scaler; /* in machine/ */
extern const struct kind kind_node_machine, kind_replicated_volume, kind_volume_job, kind_volume_restore;

/* ---- pod specs, also of templates ---- */
/* old: the same part of the stored object, or NULL. */
void pod_spec_default(struct arena *a, struct json *spec, const struct json *old);
/* What only pods have, and no template: requests from limits, ports of the host. */
void pod_default(struct arena *a, struct json *spec);
void pod_spec_validate(struct field_errors *e, const struct field *f, const struct json *spec);
/* Of a pod or a template: annotations that were fields of an API that is gone. */
void pod_annotations_drop(struct json *object);
/* spec.template of a workload; made when it is not there. */
void template_default(struct arena *a, struct json *spec, const struct json *old);
/* A PodTemplateSpec. */
void template_validate(struct field_errors *e, const struct field *f, const struct json *template);
/* Warns of what is valid there and yet a mistake, when it is new. f: NULL for a pod itself. */
void template_warn(struct write *w, const struct field *f, const struct json *template);
const char *pod_qos_class(struct arena *a, const struct json *spec);
void resources_validate(struct field_errors *e, const struct field *f,
                        const struct json *resources);
/* Does it name the tag latest, or none? Not when it cannot be read. */
bool image_is_latest(struct str image);
void probe_default(struct arena *a, struct json *probe);
void container_default(struct arena *a, struct json *container);
/* grace: the pod's terminationGracePeriodSeconds */
void container_lifecycle_validate(struct field_errors *e, const struct field *f,
                                  const struct json *container, int64_t grace);
void volumes_default(struct arena *a, struct json *volumes);
void volumes_validate(struct field_errors *e, const struct field *f, const struct json *volumes,
                      struct map *ret_names);
void container_validate(struct field_errors *e, const struct field *f, const struct json *container,
                        const struct map *volumes, struct map *names);

struct match_env;
/* ---- admission policies: what validating and mutating ones share (webhooks.c) ---- */
void policy_default(struct write *w);
/* What its expressions see; NULL: out of memory. patches: they may make objects. */
const struct match_env *policy_validate(struct write *w, bool patches);
/* The program, or NULL: it is wrong, and told. */
const struct cel_program *policy_expression_validate(struct field_errors *e, const struct field *f,
                                                     const struct json *text,
                                                     const struct cel_env *env,
                                                     const struct cel_type *want);
void policy_binding_default(struct write *w);
void policy_binding_validate(struct write *w);

/* ---- signers (signer.c) ---- */
void signer_validate(struct field_errors *e, const struct field *f, struct str signer);
/* The verb "approve", "sign" or "attest" on the signer itself or on all of its domain. */
bool signer_allows(struct write *w, const char *verb, const char *signer);
/* Of a PodCertificateRequest, and of the projected volume that it is made for. */
int64_t pod_certificate_longest_s(struct str signer);
void pod_certificate_annotations_validate(struct field_errors *e, const struct field *f,
                                          const struct json *map);

/* A list of metav1.Condition. most: negative for any number. */
void conditions_validate(struct field_errors *e, const struct field *f, const struct json *list,
                         int64_t most);

/* status.loadBalancer of a Service or an Ingress, when the status is written. */
void load_balancer_status_validate(struct write *w);

/* clientConfig of a webhook. */
void hook_client_validate(struct field_errors *e, const struct field *f, const struct json *config);

/* An address that clients may be sent to: none of the node's own, nor of its link. */
void common_ip_validate(struct field_errors *e, const struct field *f, struct str ip);

/* ---- small things ---- */
/* Warns of a new object whose name is no DNS label, though it is used (how) where one belongs. */
void name_warn(struct write *w, const char *how);
void set_missing(struct arena *a, struct json *object, const char *name, const char *value);
void set_missing_i64(struct arena *a, struct json *object, const char *name, int64_t value);
void set_missing_bool(struct arena *a, struct json *object, const char *name, bool value);

#endif
