/* The rules of pod_rules.h. Each adds what it finds to p->errors. */
#ifndef API_KINDS_PODS_POD_RULES_INT_H
#define API_KINDS_PODS_POD_RULES_INT_H

#include "controlplane/api/kinds/pods/pod_parts.h"
#include "lib/codec/json_index.h"

enum pod_form {
    POD_FORM_POD,
    POD_FORM_TEMPLATE, /* admission may still complete its pods, so fewer rules apply */
    POD_FORM_SOURCE,   /* a template, checked for what its pods would break */
};

struct pod_check {
    struct field_errors *errors;
    enum pod_form form;
    struct str name; /* of the pod; empty for POD_FORM_TEMPLATE */
    const struct json *spec;
    const struct field *spec_field, *annotations_field;
    struct json_index annotations;
    struct map volumes, claims, containers; /* for pod_check_find */
};

enum container_kind { CONTAINER_INIT, CONTAINER_REGULAR, CONTAINER_EPHEMERAL, CONTAINER_KINDS };

struct container_at {
    enum container_kind kind;
    const struct field *field;
    const struct json *json;
};

/* The element with that name in the given lists of the spec, or NULL. `lists` ends with NULL, and
 * `index` is filled from them on first use. */
const struct json *pod_check_find(struct pod_check *p, struct map *index, const char *const *lists,
                                  struct str name);
extern const char *const pod_container_lists[CONTAINER_KINDS + 1];

/* container_rules.c */
void container_check_restart_rules(struct pod_check *p, const struct container_at *c);
void container_check_resize_policy(struct pod_check *p, const struct container_at *c);
void container_check_claims(struct pod_check *p, const struct container_at *c);
void pod_check_claims(struct pod_check *p);
void container_check_env_files(struct pod_check *p, const struct container_at *c);
void container_check_user_namespace(struct pod_check *p, const struct container_at *c);
void container_check_init_ports(struct pod_check *p, const struct container_at *c);

/* pod_spec_rules.c */
void pod_check_hostname_override(struct pod_check *p);
void pod_check_runtime_class(struct pod_check *p);
void pod_check_image_volumes(struct pod_check *p);
void pod_check_ephemeral_sources(struct pod_check *p);
void pod_check_ephemeral_volumes(struct pod_check *p);
void pod_check_affinity_keys(struct pod_check *p);
void pod_check_search_domains(struct pod_check *p);
void pod_check_addresses(struct pod_check *p);
void pod_check_windows(struct pod_check *p);

/* windows_options.c */
void pod_check_windows_options(struct pod_check *p);
void container_check_windows_options(struct pod_check *p, const struct container_at *c);

/* pod_annotations.c */
void pod_check_mirror(struct pod_check *p);
void pod_check_deletion_cost(struct pod_check *p);
void pod_check_tolerations_annotation(struct pod_check *p);
void pod_check_profile_annotations(struct pod_check *p);
void pod_check_profile_fields(struct pod_check *p);
void container_check_profile_fields(struct pod_check *p, const struct container_at *c);

#endif
