/* The volume manager: sets up a pod's volumes before its containers start, and keeps them up to date. */
#ifndef NODE_VOLUMES_VOLUMES_H
#define NODE_VOLUMES_VOLUMES_H

#include "node/kubelet/types.h"

int volume_manager_new(struct volume_manager **ret_manager) MUST_CHECK;
void volume_manager_free(struct volume_manager *m); /* accepts NULL */

/* The pod's state of this module, for the volumes of spec, which may be NULL. */
int volumes_new(struct pod *p, const struct json *spec) MUST_CHECK;
void volumes_free(struct pod *p);

/* Begins what is missing or has changed. True when all are there; else the pod is woken. What is
 * wrong is told by FailedMount events. */
bool volumes_work(struct step *s);
/* No change is still to be written to a volume, unless that has failed. Else the pod is woken. */
bool volumes_are_current(struct pod *p);
/* Checks their types again, which creates a FileOrCreate that has been removed. */
void volumes_check_host_paths(struct pod *p);
/* A volume that a container needs could not be set up. */
bool volumes_any_failed(const struct pod *p);
void volumes_retry_images(struct pod *p); /* ends the back-off of its image volumes */
/* Something that they are made of has changed. The pod is woken: at once, or, if it has many such
 * inputs, after a delay that gathers their changes, because each sync reads all of them. */
void volumes_changed(struct pod *p);
/* Of a pod that is found running: its volumes are there, whatever has become of their sources. Their owners, modes
 * and tokens are left as they are. */
void volumes_recall(struct step *s);
/* The sandbox is gone: all are set up again. */
void volumes_forget(struct pod *p);
/* Of a pod that has terminated: begins to unmount its network and CSI volumes. True when none is
 * left; else the pod is woken. Until then its files stay, and so does its API object. */
bool volumes_tear_down(struct step *s);
/* For shutdown: every pod that has terminated is torn down, and no volume is staged without a pod
 * that uses it. Volumes of pods that still run do not count. Takes a step for each pod. */
bool volumes_unmounted(const struct node *n);
bool volumes_any_mounted(const struct pod *p); /* it has network, CSI or replicated volumes, or may have */

/* Its processes are frozen for a copy of a volume (volume_copy.h), or resume. */
void volumes_set_paused(struct pod *p, bool paused);
/* They are frozen, or have been at some time since then. */
bool volumes_paused_since(const struct pod *p, int64_t since_ms);

struct volume_info { /* valid until the pod's next sync */
    const char *name;
    bool ready;
    const char *claim_path; /* of a claim, NFS or CSI volume that is set up: its path on the node; else NULL */
    bool block;             /* that path is a device, for volumeDevices */
    bool read_only;         /* by the claim's reference */
    bool may_create;        /* claim_path is a hostPath, of which volumes_may_create holds */
    unsigned restrictions;  /* bit i: volume_restrictions[i] is among its mountOptions */
};

enum { VOLUME_RESTRICTIONS = 3 };
extern const char *const volume_restrictions[VOLUME_RESTRICTIONS]; /* options of a bind mount */

size_t volumes_count(const struct pod *p);
struct volume_info volumes_at(const struct pod *p, size_t index);
struct volume_info volumes_find(const struct pod *p, const char *name); /* all zero: there is none */

/* Of an entry of spec.volumes. */
bool volumes_is_claim(const struct json *volume);
bool volumes_has_path(const struct json *volume); /* containers mount its claim_path */
bool volumes_is_files(const struct json *volume); /* configMap, secret, downwardAPI or projected */
bool volumes_is_read_only(const struct json *volume); /* for containers, whatever their mount says */

/* Of a hostPath source: does a missing path become a directory? */
bool volumes_may_create(const struct json *host_path);
/* Absolute, without "//", "." and "..", and without a slash at its end unless it is "/". */
const char *volumes_clean_path(struct arena *a, const char *path);
/* -E_INVALID if the runtime would get another path than the one that admission has seen. */
int volumes_check_path(const char *field, struct str path, struct err *err) MUST_CHECK;

#endif
