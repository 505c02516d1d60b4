/* Between the files of the kind CustomResourceDefinition. */
#ifndef API_CRD_DEFINITION_H
#define API_CRD_DEFINITION_H

#include "controlplane/api/crd/crd.h"

/* names.c: status of w->object */
void definition_set_condition(struct write *w, const char *type, bool is, const char *reason,
                              const char *message);
void definition_settle_names(struct write *w);
bool definition_is_established(const struct json *object);

/* approval.c */
void definition_check_approval(struct write *w);
void definition_tell_approval(struct write *w); /* in the status */

#endif
