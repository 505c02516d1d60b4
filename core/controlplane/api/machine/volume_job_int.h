/* What the files of the route nodemachines/volumejob share. */
#ifndef API_MACHINE_VOLUME_JOB_INT_H
#define API_MACHINE_VOLUME_JOB_INT_H

#include "controlplane/api/machine/machine.h"

struct volume_job_lookup {
    struct api *api;
    struct arena *a;
    struct str node;    /* that asks */
    struct str cluster; /* the ID of this one */
    struct json *job;   /* the response's member of that name */
    struct err err;
};

/* The functions that return int set l->err. -E_CONFLICT: the node has no such work. */

/* group "": the core group. NULL: there is none. */
const struct json *volume_job_load(struct volume_job_lookup *l, const char *group,
                                   const char *resource, struct str ns, struct str name);
/* Calls fn with each stored value below a key that ends in '/' or '-'. */
void volume_job_each_stored(struct volume_job_lookup *l, struct str prefix,
                            bool (*fn)(void *ctx, struct store_value *v), void *ctx);
/* Whether it is an unfinished job of this cluster for the node. */
bool volume_job_is_due(const struct volume_job_lookup *l, const struct json *job);
/* The VolumeRestore that holds the claim of that volume of the node, or NULL. */
const struct json *volume_job_active_restore(struct volume_job_lookup *l, struct str volume);

/* ---- volume_job_secrets.c ---- */

/* -E_NOT_FOUND: there is none with spec.volumes. */
int volume_job_load_backup(struct volume_job_lookup *l, struct str name,
                           const struct json **ret_backup) MUST_CHECK;
/* Where the Backup's repositories are, and the credentials. */
int volume_job_put_target(struct volume_job_lookup *l, const struct json *backup) MUST_CHECK;
/* The same, and in `secrets` the password and directory of that node's repository. */
int volume_job_put_repository(struct volume_job_lookup *l, const struct json *backup,
                              struct str node) MUST_CHECK;
/* `namespace` and `claim` of the source of a VolumeRestore's spec, `part`, and the selection of
 * kube/volume/restore_point.h. Returns the source's entry in the Backup's status, or NULL. */
const struct json *volume_job_put_selection(struct volume_job_lookup *l, const struct json *backup,
                                            const struct json *spec, const struct json *claim);
/* `repositories`: [{node, password, directory, hasBackups}] of the nodes that may have backed up
 * the claim of that entry. only: the one node of those that is needed, or "". */
int volume_job_put_repositories(struct volume_job_lookup *l, const struct json *backup,
                                const struct json *spec, const struct json *entry,
                                struct str only) MUST_CHECK;

/* ---- volume_job_old_form.c: ?backup=NAME and ?restore=VOLUME ---- */

int volume_job_old_describe_backup(struct volume_job_lookup *l, struct str name) MUST_CHECK;
int volume_job_old_describe_restore(struct volume_job_lookup *l, struct str volume) MUST_CHECK;

#endif
