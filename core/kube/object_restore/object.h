/*
 * What becomes of one object of a backup: whether it is restored, how early, and in which form.
 * Trees are changed in place; the arena tells when memory ran out.
 */
#ifndef RESTORE_OBJECT_H
#define RESTORE_OBJECT_H

#include "kube/object_restore/types.h"

/* The field manager of a restore's first write. The object is incomplete while it has an entry of
 * that name, which is how a second run finds what an interrupted one left. */
#define RESTORE_MANAGER "keelson-restore"
/* The start of the names of the ClusterTrustBundles with the cluster's CA. */
#define RESTORE_SERVING_BUNDLES "kubernetes.io:kube-apiserver-serving:"

/* Data comes before anything that runs, even before its own owners: a controller that missed a
 * Secret or a claim would generate a new password, or an empty volume. */
enum restore_rank {
    RESTORE_RANK_DEFINITION,
    RESTORE_RANK_NAMESPACE,
    RESTORE_RANK_POLICY, /* classes, quotas and roles */
    RESTORE_RANK_ACCOUNT,
    RESTORE_RANK_CONFIGURATION,
    RESTORE_RANK_VOLUME,
    RESTORE_RANK_CLAIM,
    RESTORE_RANK_OTHER,
    RESTORE_RANK_HISTORY, /* old revisions, which their workload adopts */
    RESTORE_RANK_WORKLOAD,
    RESTORE_RANK_CUSTOM, /* and webhooks; both may need a workload */
    RESTORE_RANK_OWNED,  /* plus the number of owners above it */
};

struct restore_rule {
    enum restore_rank rank;
    const char *skip;    /* why it is not restored, or NULL */
    bool unless_named;   /* the user can overrule `skip` by naming the object */
    bool never_replaced; /* an existing one stays, also with --overwrite */
};

struct restore_rule restore_object_rule(const struct restore_type *type, const struct json *stored);

/* Makes a stored or served object one that can be created. Owner references stay as they are.
 * Returns what the user should know about the change, or NULL. */
const char *restore_object_prepare(struct arena *a, const struct restore_type *type,
                                   const char *version, struct json *object);

/* wanted: prepared. Owners, finalizers, status and what controllers count are ignored. */
bool restore_object_differs(struct arena *a, const struct restore_type *type,
                            const struct json *wanted, const struct json *live);
/* Whether live is the empty ServiceAccount that a controller put into a recreated namespace. */
bool restore_object_is_placeholder(const struct restore_type *type, const struct json *stored,
                                   const struct json *live);
/* Makes a prepared object an update of live. */
void restore_object_replace(struct arena *a, const struct restore_type *type, struct json *wanted,
                            const struct json *live);

/* Drops the cluster IPs or node ports of a Service that the API's Status refuses, so that new ones
 * are allocated. Returns what the user should know, or NULL if it has dropped nothing. */
const char *restore_service_release(struct json *service, const struct json *status);

bool restore_object_is_incomplete(const struct json *live);
/* The merge patch that completes live: it gets the stored object's field managers back, and those
 * of the references in `owners` that it lacks. */
struct json *restore_object_completion(struct arena *a, const struct json *stored,
                                       const struct json *live, const struct json *owners);

/* Whether the pod is named like one of the StatefulSet's, but is outside its ordinals. */
bool restore_set_removes_pod(const struct json *set, const struct json *pod);
/* What replacing a live workload does to its pods; NULL: nothing. */
const char *restore_workload_effect(const struct json *wanted, const struct json *live);

/* A restore in place has these rules too. */
bool restore_config_map_has_ca(struct str namespace, struct str name);
bool restore_endpoints_are_generated(const struct json *o); /* also of an EndpointSlice */
bool restore_workload_rolls(const struct json *wanted, const struct json *live); /* its pods */
bool restore_job_has_finished(const struct json *job);
void restore_secret_remove_token(struct json *secret); /* its controller then issues another */

#endif
