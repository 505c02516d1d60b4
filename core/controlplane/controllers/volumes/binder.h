/* What the files of the binder share: claims (binder.c) and volumes (binder_volumes.c) are keys of one
 * controller, "NAMESPACE/NAME" and "/NAME". */
#ifndef CTL_VOLUMES_BINDER_H
#define CTL_VOLUMES_BINDER_H

#include "controlplane/controllers/ctl_int.h"
#include "kube/volume/storage.h"

struct binder {
    struct ctl_unit unit;
    struct cache *claims, *volumes, *classes, *pods;
    struct map told; /* uid of an object -> hash of what its events said last */
};

/* An event of the binder about an object, once until it would say something else. */
void binder_tell(struct binder *b, struct plan *p, const struct json *about, const char *type,
                 const char *reason, const char *message);

/* Keeps a volume's phase, and sees to what becomes of it when its claim is gone. */
void binder_volume(struct binder *b, struct plan *p, struct json *volume);

/* Sets an annotation; true: it was not so before. */
bool binder_annotate(struct arena *a, struct json *object, const char *name, const char *value);

#endif
