/* VolumeRestores, for `keelson volume restore` and `keelson objects restore`. */
#ifndef CLI_VOLUME_RESTORE_H
#define CLI_VOLUME_RESTORE_H

#include "cli/session.h"

/* Replaces one that has succeeded, and keeps an unfinished one with the same spec. -E_EXISTS:
 * another is unfinished. The claim need not exist yet. */
int volume_restore_create(struct session *s, const char *ns, const char *claim,
                          const struct json *spec, struct err *err) MUST_CHECK;
int volume_restore_get(struct session *s, const char *ns, const char *claim,
                       struct json **ret_restore, struct err *err) MUST_CHECK;

#endif
