/* Parts of a pod's spec, each judged by itself (pkg/apis/core/validation). */
#ifndef API_KINDS_PODS_POD_PARTS_H
#define API_KINDS_PODS_POD_PARTS_H

#include "controlplane/api/kinds/kinds.h"
#include "controlplane/api/kinds/unique.h"

/* pod_affinity.c */
void affinity_validate(struct field_errors *e, const struct field *f, const struct json *affinity);
void topology_spread_validate(struct field_errors *e, const struct field *f,
                              const struct json *constraints);

/* pod_security_fields.c: securityContext of the pod, and what it shares with containers' */
void pod_security_validate(struct field_errors *e, const struct field *spec_field,
                           const struct json *spec);
void user_id_validate(struct field_errors *e, const struct field *f, const struct json *id);
void seccomp_validate(struct field_errors *e, const struct field *f, const struct json *profile);
void app_armor_validate(struct field_errors *e, const struct field *f, const struct json *profile);
/* A relative path that stays below where it starts. */
void descending_path_validate(struct field_errors *e, const struct field *f, struct str path);

/* pod_network_fields.c */
void dns_validate(struct field_errors *e, const struct field *spec_field, const struct json *spec);
void host_aliases_validate(struct field_errors *e, const struct field *f,
                           const struct json *aliases);
/* Every container port with a hostPort of the pod is the only one. */
void host_ports_validate(struct field_errors *e, const struct field *f,
                         const struct json *containers);
/* The same for one container. seen: the ports of those that run beside it; its own are added. */
void container_host_ports_validate(struct field_errors *e, const struct field *f,
                                   const struct json *container, struct unique *seen);

/* pod_gates.c: gates, tolerations, operating system */
void readiness_gates_validate(struct field_errors *e, const struct field *f,
                              const struct json *gates);
void scheduling_gates_validate(struct field_errors *e, const struct field *f,
                               const struct json *gates);
void tolerations_validate(struct field_errors *e, const struct field *f, const struct json *list);
void pod_os_validate(struct field_errors *e, const struct field *spec_field,
                     const struct json *spec);

/* container_env.c: env and envFrom, and what volumes have in common with them */
const char *env_name_rule(struct str name);
void env_validate(struct field_errors *e, const struct field *f, const struct json *container);
void field_ref_validate(struct field_errors *e, const struct field *f, const struct json *ref,
                        bool of_volume);
void resource_ref_validate(struct field_errors *e, const struct field *f, const struct json *ref,
                           bool of_volume);

/* container_mounts.c: volumeMounts, volumeDevices of a container */
void mounts_validate(struct field_errors *e, const struct field *f, const struct json *container,
                     const struct map *volumes);
void devices_validate(struct field_errors *e, const struct field *f, const struct json *container,
                      const struct map *volumes);

/* pod_warnings.c, container_warnings.c, volume_warnings.c: parts of template_warn */
void containers_warn(struct write *w, const struct field *f, const struct json *template);
void fraction_warn(struct write *w, const struct field *f, const struct json *quantities);
void volume_overlap_warn(struct write *w, const struct json *volume);

/* pod_update.c: what an update of a pod, its status or a subresource may change. */
void pod_update_validate(struct write *w);
/* pod_annotations.c: AppArmor annotations become fields. They and the mirror pod annotation are
 * immutable. */
void pod_annotations_prepare_create(struct write *w);
void pod_annotations_validate_update(struct write *w);
/* pod_status.c */
void pod_status_prepare_update(struct write *w); /* keeps what older clients leave out */
void pod_status_validate(struct write *w);

#endif
