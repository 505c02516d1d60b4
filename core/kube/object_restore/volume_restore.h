/* Creates VolumeRestores, for `keelson volume restore` and for a restore of objects. */
#ifndef RESTORE_VOLUME_RESTORE_H
#define RESTORE_VOLUME_RESTORE_H

#include "lib/codec/json.h"

#define VOLUME_RESTORE_API_VERSION "machine.keelson.dev/v1alpha1"

struct volume_restore_api {
    struct arena *arena;
    /* path NULL: out of memory. body and ret_object may be NULL. */
    int (*send)(void *ctx, const char *method, const char *path, const struct json *body,
                struct json **ret_object, struct err *err);
    void *ctx;
};

/* PREFIX, the percent-encoded name, SUFFIX; NULL if memory ran out, also for the prefix. */
const char *restore_path(struct arena *a, const char *prefix, const char *name, const char *suffix);
/* claim: NULL for the collection. */
const char *volume_restore_path(struct arena *a, const char *ns, const char *claim);

/* Replaces one that has succeeded, and keeps an unfinished one with the same spec. -E_EXISTS:
 * another is unfinished. The claim need not exist yet. annotations may be NULL. */
int volume_restore_create(const struct volume_restore_api *api, const char *ns, const char *claim,
                          const struct json *spec, const struct json *annotations,
                          struct err *err) MUST_CHECK;
/* Sets and returns that -E_EXISTS. */
int volume_restore_conflict(const char *ns, const char *claim, struct err *err) MUST_CHECK;

#endif
