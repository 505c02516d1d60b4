/* Validates a document of apiserver.config.k8s.io by a table. As in kube-apiserver, null, "" and []
 * mean that a field is not set. Results are those of `check` in config_keys.h. */
#ifndef CONFIG_CONFIG_DOCUMENT_H
#define CONFIG_CONFIG_DOCUMENT_H

#include "machine/config/config_keys.h"

struct field_rule {
    const char *name;
    enum json_type type;
    bool list; /* of that type */
    bool required;
    const struct field_rule *members; /* ends with one without a name */
    /* Of the value or each element, once its members are valid. As in config_keys.h. */
    const char *(*check)(struct config_value *v);
    const char *unique[2]; /* paths at which the elements of a list must differ; "": themselves */
};

bool field_is_set(const struct config_value *v, const char *member);
bool field_is_unset_or(const struct config_value *v, const char *member, const char *text);

const char *config_document_check(struct config_value *v, const struct field_rule *root);
/* `kind` and `apiVersion` are optional. */
const char *config_document_check_kind(struct config_value *v, const char *kind);

#endif
