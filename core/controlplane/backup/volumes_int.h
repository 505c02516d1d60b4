/*
 * What volumes.c and the reconciles in volumes_*.c share. The controller's keys are:
 *
 *   BACKUP                   its status.volumes, and its Verify jobs   volumes_status.c
 *   BACKUP/NAMESPACE/CLAIM   that claim's Backup job                   volumes_claim.c
 *   NAMESPACE/CLAIM          its Check job, and its VolumeRestore      volumes_check.c, _restore.c
 *   /JOB                     the expiry of a user's List job           volumes.c
 *
 * Only the first concerns several tenants. It holds one claim's objects in memory at a time, and
 * decodes a claim only once for each version, and only if the Backup has a selector.
 */
#ifndef BACKUP_VOLUMES_INT_H
#define BACKUP_VOLUMES_INT_H

#include "controlplane/backup/volumes.h"
#include "kube/volume/volume_job_old_form.h"
#include "lib/base/map.h"

#define VOLUME_RESTORES_PATH "/apis/machine.keelson.dev/v1alpha1/volumerestores"
#define VOLUME_COMPONENT     "backup-controller"
/* Indexes. Backup and Verify jobs have the second. Volumes and other jobs have the first, and so do
 * VolumeRestores, for the claims of their point. */
#define VOLUME_BY_CLAIM  "claim" /* NAMESPACE/NAME */
#define VOLUME_BY_BACKUP "backup"

enum { VOLUME_BACKUPS_CACHES = 5 };

struct volume_backups {
    struct client *client;
    struct store *store;
    struct controller *controller;
    struct cache *backups, *restores, *jobs;
    struct cache *claims, *volumes; /* NULL until they are needed */
    struct cache_listener *listeners[VOLUME_BACKUPS_CACHES];
    struct map views; /* by the name of a Backup */
    struct map turns; /* by namespace: the name of the VolumeRestore whose point is being written */
};

struct volume_pass {
    struct volume_backups *v;
    struct plan *plan;
    struct arena *a;
    struct str cluster;     /* its ID */
    struct json *passwords; /* as keys, the nodes that were checked for one; or NULL */
};

int volume_status_reconcile(struct volume_pass *x, const char *backup) MUST_CHECK;
int volume_claim_reconcile(struct volume_pass *x, const char *ns, const char *name,
                           const char *backup) MUST_CHECK;
int volume_restores_reconcile(struct volume_pass *x, const char *ns, const char *name) MUST_CHECK;

/* ---- volumes_pass.c; what is returned is in x->a, and NULL if there is none ---- */

struct json *volume_pass_get(struct volume_pass *x, struct cache *cache, const char *ns,
                             const char *name);
/* The PersistentVolume that the claim is bound to. */
const struct json *volume_pass_volume_of(struct volume_pass *x, const struct json *claim);
/* "" unless the volume is one of the local provisioner. */
struct str volume_pass_node_of(const struct json *volume);
void volume_pass_ensure_password(struct volume_pass *x, struct str node);
void volume_pass_hold(struct volume_pass *x, const struct json *claim, bool held);

struct json *volume_pass_job(struct volume_pass *x, enum volume_job_type type, struct str owner,
                             struct str subject);
/* A job for that local volume and its claim. */
struct json *volume_pass_new_job(struct volume_pass *x, enum volume_job_type type, struct str owner,
                                 const struct json *volume);
/* Whether the job is this cluster's, for that volume on its present node. */
bool volume_pass_is_job_of(const struct volume_pass *x, const struct json *job,
                           const struct json *volume);
void volume_pass_create_job(struct volume_pass *x, const struct json *job);
void volume_pass_update_job(struct volume_pass *x, const struct json *job);
void volume_pass_delete_job(struct volume_pass *x, const struct json *job);
/* Sets `message` to a node's, shortened; or removes it. */
void volume_set_message(struct arena *a, struct json *to, struct str message);

/* ---- volumes_old_nodes.c: kube/volume/volume_job_old_form.h ---- */

enum { VOLUME_RELEASE_POLL_MS = 60 * 1000 }; /* NodeMachines are not watched */

bool volume_pass_is_old_node(struct volume_pass *x, struct str node);
/* Brings the volume's annotation to that request. An empty one also removes the result. */
void volume_pass_request(struct volume_pass *x, const struct json *volume, const char *name,
                         struct str request);
/* For the annotations of that name on the claim's volumes: copies the job to them and the result
 * back if its node needs that, and otherwise removes them. job may be NULL. */
void volume_pass_mirror(struct volume_pass *x, struct str claim, const char *name,
                        const struct json *job);

/* ---- volumes_claim.c ---- */

/* A Backup with spec.volumes, decoded once for all its claims. */
struct volume_view {
    struct object *object;
    struct arena arena;
    const struct json *backup, *status; /* status.volumes */
    struct map entries;                 /* of that status, by NAMESPACE/NAME */
    struct map selected;   /* what the selector has said of each claim's last version */
    struct str run;        /* the time of the newest file */
    int64_t revision;      /* of that file; 0: unknown */
    bool is_new;           /* the status is not this cluster's */
    bool is_inherited;     /* but that of the cluster that this one was restored from */
    bool has_new_run;      /* that the status has not moved to yet */
    int64_t wait_until_ms; /* for the jobs of that run; 0: it does not wait */
};

/* *ret_view is NULL if there is no such Backup. It is valid for this reconcile. */
int volume_view_get(struct volume_pass *x, const char *name,
                    struct volume_view **ret_view) MUST_CHECK;
void volume_view_free(void *view);
void volume_view_forget_claim(struct volume_backups *v, const struct object *claim);

enum volume_claim_step {
    VOLUME_CLAIM_DONE,
    VOLUME_CLAIM_CHECK,  /* create its Check job */
    VOLUME_CLAIM_ASSIGN, /* create its Backup job, or move that to the run */
    VOLUME_CLAIM_DELETE, /* that job */
};

struct volume_claim {
    struct str key;            /* NAMESPACE/NAME */
    bool selected;             /* and it exists */
    const struct json *volume; /* or NULL */
    const char *skipped;       /* why a selected one cannot be backed up now, or NULL */
    const char *reason;        /* of that, or NULL */
    struct str check_failure;  /* why its Check job has failed, or "" */
    const struct json *entry;  /* in the stored status, or NULL */
    struct json *job;          /* or NULL */
    bool has_job;              /* that job is valid */
    bool is_due;               /* it needs a job for the run that it does not have yet */
    enum volume_claim_step step;
};

/* view may be NULL. A failure shows in x->a. */
struct volume_claim volume_claim_examine(struct volume_pass *x, struct volume_view *view,
                                         const char *backup, const char *ns, const char *name);
/* The last run that a Backup or Verify job has completed, or "". */
struct str volume_job_last_run(const struct json *job);

/* ---- volumes_entries.c: status.volumes.claims ---- */

/* The claim's entry in the arena `a`. NULL: it needs none. */
struct json *volume_entry_new(struct arena *a, const struct volume_view *view,
                              const struct volume_claim *c);

struct volume_listed {
    const char *ns, *name;
    struct json *entry; /* NULL: it is skipped, has no backup, and is described only if listed */
    size_t turn;        /* for volume_entries_choose */
};

/* Moves those that fit into a status to the front, by name, and returns their number. Sets
 * *truncated if it leaves out any that has or is to have a backup. */
size_t volume_entries_choose(struct volume_listed *all, size_t count, bool *truncated);

/* ---- volumes_verify.c ---- */

/* What the jobs of one node's selected claims say. */
struct volume_node_runs {
    struct str newest;        /* run that has succeeded; "": none */
    struct str oldest_served; /* of the last runs of those that are due, and not failed or stuck */
    bool has_pending;         /* whether there are any such */
};

/* nodes: the struct volume_node_runs of each, by name. view may be NULL. */
void volume_verify_plan(struct volume_pass *x, const struct volume_view *view, const char *backup,
                        const struct map *nodes);
void volume_verify_describe(struct volume_pass *x, const char *backup, const struct map *nodes,
                            struct json *status);

/* ---- volumes_moment.c. A choice is {point, reason}, as in the status of a VolumeRestore ---- */

/* The claim of the choice's attempt that has already resolved to an earlier one, or NULL. */
const char *volume_moment_find_earlier(struct volume_pass *x, const struct json *restore,
                                       const struct json *choice);
/* That choice, or in its place the attempt to which another claim of the pod has resolved. */
const struct json *volume_moment_join(struct volume_pass *x, const struct json *restore,
                                      const struct json *choice);
/* Whether this pass may write the point. If not, the key is requeued. */
bool volume_moment_take_turn(struct volume_pass *x, const struct json *restore);
/* For the next pass over that key, which sees what the last one has written. */
void volume_moment_end_turn(struct volume_backups *v, const char *ns, const char *name);

/* ---- volumes_check.c ---- */

/* Acts on the claim's Check job. True: its VolumeRestore is being created or deleted. */
bool volume_check_reconcile(struct volume_pass *x, struct str key, const struct json *claim,
                            const struct json *volume);
/* Whether a VolumeRestore began in another cluster. */
bool volume_restore_is_inherited(const struct volume_pass *x, const struct json *restore);

#endif
