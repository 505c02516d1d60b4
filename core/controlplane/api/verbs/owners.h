/* metadata.ownerReferences of an object that is being written. */
#ifndef API_VERBS_OWNERS_H
#define API_VERBS_OWNERS_H

#include "controlplane/api/write.h"

/* Drops each reference that equals an earlier one, with a warning, unless the list is unchanged. */
void owners_deduplicate(struct write *w);
/* Adds to w->errors. */
void owners_validate(struct write *w);

#endif
