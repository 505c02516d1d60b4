/*
 * State shared by the files of this directory. Nothing here points to a pod: pods are looked up by
 * UID, because a mount may outlive its pod.
 */
#ifndef NODE_CSI_CSI_INT_H
#define NODE_CSI_CSI_INT_H

#include "lib/base/backoff.h"
#include "lib/port/volume_dir.h"
#include "node/kubelet/context.h"
#include "node/kubelet/csi/messages.h"
#include "node/kubelet/plugins/call.h"
#include "node/kubelet/volumes/volume_plugin.h"

enum {
    CSI_CALL_TIMEOUT_S = 120,
    CSI_API_TIMEOUT_MS = 10 * 1000,
    CSI_PERIOD_MS = 60 * 1000, /* of republishing, statistics and the check for expansion */
    CSI_SLOW_MS = 15 * 1000,   /* until an event says what a pod is waiting for */
};
#define CSI_NEVER INT64_MAX

struct csi_volume;

struct csi_backoff { /* all zero: no delay */
    struct backoff growth;
    int64_t due_ms, delay_ms;
};

struct csi {
    struct node *node;
    struct node_watch driver_objects; /* CSIDrivers; opened for the first driver or volume */
    bool driver_objects_synced;
    struct cache_listener *node_listener;
    struct list drivers; /* newest first */
    struct map volumes;  /* by csi_volume.key */
    struct map pods;     /* pod UID -> struct list of its mounts */
    char *root;          /* the kubelet's directory */
    bool recovered;      /* the records on disk have been read: volumes may be worked on */
    struct csi_recovery *recovery; /* while they are being read */
    struct csi_in_use *in_use;
};

/* ---- csi.c ---- */
struct csi *csi_get(struct node *n); /* creates it and begins the recovery; NULL: out of memory */
int csi_watch_driver_objects(struct csi *c) MUST_CHECK;
const struct json *csi_driver_object(const struct csi *c, struct arena *a, const char *name);
void csi_driver_changed(struct csi *c, const char *name); /* NULL: all; wakes their volumes */
int64_t csi_now_ms(const struct csi *c);
void csi_backoff_fail(struct csi_backoff *b, int64_t now_ms, int64_t max_ms);

struct csi_api_request {
    const char *method, *path; /* path NULL: out of memory */
    const struct json *body;   /* of a PATCH: a merge patch */
    client_reply_fn *done;
    void *ctx;
};
int csi_api_send(struct node *n, const struct csi_api_request *r,
                 struct client_call **ret_call) MUST_CHECK;
struct json *csi_parse(struct arena *a, struct str text); /* NULL: malformed, or out of memory */

/* ---- drivers.c ---- */
struct csi_driver { /* one registration: a driver has several while it is being updated */
    struct list link;
    struct csi *csi;
    char *path, *name, *socket;
    unsigned capabilities;
    char *info; /* JSON, see csi_info_decode; NULL while it is registering */
    void (*done)(struct node *n, const char *path, const char *failure);
    struct plugin_call *capabilities_call, *info_call;
    struct loop_timer info_timer;
};
struct csi_driver *csi_driver_find(const struct csi *c, const char *name); /* NULL: unregistered */
void csi_driver_refresh_capabilities(struct csi_driver *d);
void csi_driver_refresh_info(struct csi_driver *d);
int64_t csi_driver_info_period_s(const struct csi_driver *d); /* 0: none */
void csi_driver_schedule_info(struct csi_driver *d);
void csi_drivers_free(struct csi *c);

/* ---- node_info.c ---- */
int csi_node_info_open(struct node *n) MUST_CHECK; /* any number of times */
void csi_node_info_free(struct node *n);
void csi_node_info_sync(struct node *n); /* gives each new Node object a CSINode */
/* Makes the API say what csi_driver_find does, and retries until it does. */
void csi_node_info_update(struct node *n, const char *driver);

/* ---- in_use.c ---- */
int csi_in_use_new(struct csi *c) MUST_CHECK;
void csi_in_use_free(struct csi *c);
void csi_in_use_update(struct csi *c); /* the Node or the set of attachable volumes has changed */
void csi_in_use_classify(struct csi_volume *v); /* by its CSIDriver: is it attachable? */
void csi_in_use_remove(struct csi_volume *v);
bool csi_in_use_pending(const struct csi *c); /* a write is due, and none has failed */

/* ---- recovery.c ---- */
void csi_recovery_begin(struct csi *c); /* nothing if it is running or done */
void csi_recovery_free(struct csi *c);

/* ---- volume.c ---- */
enum csi_state {
    CSI_ABSENT,
    CSI_UNCERTAIN, /* the call is repeated before the volume is used, and reversed after */
    CSI_PRESENT,
};

struct csi_volume { /* a volume on this node */
    struct csi *csi;
    char *key; /* as in volumesInUse */
    char *driver, *handle;
    char *block_name; /* of the PersistentVolume; NULL: it is a file system */
    bool ephemeral;
    struct list mounts;
    struct loop_timer timer;
    struct csi_operation *operation;

    enum csi_state staged;
    bool recorded; /* its directories may exist */
    struct csi_backoff stage_backoff, unstage_backoff;

    struct list in_use_link;
    bool attachable;
    bool attached;          /* a Node that lists it in volumesInUse lists it in volumesAttached */
    int64_t attach_wait_ms; /* when a pod began to wait for that; 0: none has */
    char *attachment_uid;   /* of the VolumeAttachment under which it was staged */

    int64_t size_bytes;         /* to which it is known to be expanded on this node */
    int64_t refused_size_bytes; /* the driver cannot expand it to this size while it is in use */
    bool expansion_failed;      /* with a final error */
    struct csi_backoff expand_backoff;

    struct csi_stats stats;
    int64_t stats_due_ms;
    bool stats_failing;
};

struct csi_mount { /* a volume in a pod */
    struct list volume_link, pod_link;
    struct csi_volume *volume;
    char *pod_uid;
    char *name; /* of the PersistentVolume, or of the inline volume */

    enum csi_state published;
    bool recorded;
    bool found_mounted; /* by the recovery */
    bool complete;      /* published, with its fsGroup, by this process */
    bool awaits_expansion;
    bool usable;                /* containers may mount it */
    bool released;              /* its pod has terminated */
    struct csi_backoff backoff; /* once it is complete, also when to republish */

    /* From the pod, which exists for as long as a mount with a spec does. NULL and zero for a
     * recovered mount until the pod needs it. */
    char *spec; /* JSON: the PersistentVolume's spec, or {"csi": the inline source} */
    char *pod_volume, *claim, *service_account;
    bool spec_stale; /* the driver has rejected it, so the user may be correcting it */
    bool read_only, group_once, group_applied;
    int64_t fs_group;
    bool inputs_ready; /* spec, and what the CSIDriver requires */
    bool republish;
    char *tokens; /* JSON, or NULL */
    uint64_t annotations_hash;
};

struct csi_volume_id {
    struct str driver, handle;
    const char *block_name;
    bool ephemeral;
};
/* Finds or creates it. An unused volume frees itself. -E_CONFLICT, -E_INVALID, -E_NOMEM. */
int csi_volume_get(struct csi *c, const struct csi_volume_id *id, struct csi_volume **ret_volume,
                   struct err *err) MUST_CHECK;
void csi_volume_wake(struct csi_volume *v);
void csi_volume_retry_now(struct csi_volume *v); /* forgets its back-offs, and wakes it */
void csi_volume_free(struct csi_volume *v);      /* with its mounts */
bool csi_volume_is_wanted(const struct csi_volume *v);
struct csi_mount *csi_mount_new(struct csi_volume *v, const char *pod_uid, const char *name);
struct csi_mount *csi_mount_find(const struct csi *c, const char *pod_uid, const char *name);
void csi_mount_free(struct csi_mount *m);
void csi_mount_set_tokens(struct csi_mount *m, const char *tokens);
bool csi_mounts_release(struct csi *c, const char *pod_uid); /* true: the pod has none */

/* ---- schedule.c ---- */
void csi_volume_sync(void *volume);

/* ---- paths.c: relative to csi.root, in the arena; NULL when out of memory ---- */
#define CSI_PLUGIN_DIR "plugins/kubernetes.io/csi"
#define CSI_BLOCK_DIR  CSI_PLUGIN_DIR "/volumeDevices"
#define CSI_POD_DIR    "kubernetes.io~csi"
const char *csi_path_absolute(struct arena *a, const struct csi *c, const char *path);
const char *csi_path_volume_record(struct arena *a, const struct csi_volume *v); /* its directory */
const char *csi_path_staging(struct arena *a, const struct csi_volume *v);
const char *csi_path_block_targets(struct arena *a, const struct csi_volume *v);
const char *csi_path_mount_record(struct arena *a, const struct csi_mount *m); /* block: a link */
const char *csi_path_target(struct arena *a, const struct csi_mount *m);
const char *csi_inline_handle(struct arena *a, const char *pod_uid, const char *name);
/* The text of vol_data.json; m is NULL for the volume's own. */
const char *csi_record(struct arena *a, const struct csi_volume *v, const struct csi_mount *m);

#endif
