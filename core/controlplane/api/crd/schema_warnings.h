/* Warns about parts of a CRD's schemas that are valid, but do not work as they seem to. */
#ifndef API_CRD_SCHEMA_WARNINGS_H
#define API_CRD_SCHEMA_WARNINGS_H

#include "controlplane/api/write.h"

/* Of a valid CRD. An update gets only the warnings that the stored CRD would not. */
void crd_warn_about_schemas(struct write *w);

#endif
