/*
 * What the volume manager (volumes.c) shares with its volume plugins. A plugin's set-up function
 * calls volume_begin and hands volume_set_done to the runtime, or calls volume_fail, or returns to
 * be called again when the pod is woken.
 */
#ifndef NODE_VOLUMES_VOLUME_PLUGIN_H
#define NODE_VOLUMES_VOLUME_PLUGIN_H

#include "kube/client/cache.h"
#include "lib/base/backoff.h"
#include "lib/base/map.h"
#include "node/kubelet/volumes/volumes.h"

enum volume_state {
    VOLUME_PENDING,
    VOLUME_SETTING_UP, /* a call to the runtime is pending */
    VOLUME_READY,
    VOLUME_UPDATING, /* ready, and a call is pending */
};

struct volume {
    struct pod *pod;
    char *name;
    enum volume_state state;
    char *failure;                        /* why it is not ready, or NULL */
    int64_t event_ms;                     /* when FailedMount was last told; 0: never */
    uint64_t content_hash, applying_hash; /* of the files last applied, and under way */
    struct list tokens;                   /* struct token */
    struct map token_index;               /* the same, by lifetime and audience */
    struct list certificates;             /* struct certificate */
    char *persistent; /* of a claim (claims.c): the name of its PersistentVolume */
    char *path;       /* of a claim or a volume_plugin: what containers mount, on this machine */
    const struct volume_plugin *plugin; /* whose set_up has been called, or NULL */
    bool read_only,
        unmarked;          /* unmarked: the volume does not say yet that its directory was made */
    unsigned restrictions; /* of a local PersistentVolume: bits of volume_restrictions */
    bool recalled;         /* an earlier kubelet set it up, and containers have used it */
    bool may_create;       /* see struct volume_info */
    bool used;             /* by one of pod_volumes.containers_read */
    bool applied;          /* this kubelet has set it up */
    bool confirming;       /* a source has changed, and the others are being fetched */
    bool block;            /* path is a device, for volumeDevices */
    bool image_absent;     /* of an image (image_volume.c): it was looked for */
    int64_t pull_at_ms;
    struct backoff pull_backoff;
    struct {
        bool known;
        int64_t bytes, began_ms, due_ms;
    } size; /* directory_size.h */
};

struct pod_volumes {
    bool stale;            /* something that they are made of has changed */
    bool check_host_paths; /* again, although they are ready */
    bool use_trust_bundles;
    bool torn_down;
    int64_t paused_until_ms;  /* see volumes_paused_since; 0: never */
    size_t containers_read;   /* by volume_is_used; a container's volumes never change */
    size_t inputs;            /* volumes, their projected sources, and the containers' references */
    struct loop_timer gather; /* see volumes_changed */
    struct map by_name;
    size_t count;
    struct volume at[];
};

struct node_watch { /* of what few pods need: opened by the first of them */
    struct cache *cache;
    struct cache_listener *listener;
};

struct volume_manager {
    struct csi *csi;                     /* csi/csi.h; created on first use */
    struct csi_node_info *csi_node_info; /* also without a driver */
    struct nfs_dirs *nfs;
    struct node_watch trust_bundles, certificate_requests;
    struct cache_listener *token_listener; /* of the own Node; added for the first token */
    uint64_t token_annotation;             /* hash of its last value */
};

/* Nothing when it is open. The handlers' ctx is the node. */
int node_watch_open(struct node *n, struct node_watch *w, const char *path,
                    const char *field_selector, const struct cache_handlers *handlers) MUST_CHECK;
void node_watch_close(struct node_watch *w);

bool volume_is_used(struct step *s, const char *name); /* by a container */
bool volume_is_ready(const struct volume *v);
bool volume_is_busy(const struct volume *v); /* between volume_begin and volume_end */
/* Around a call to the runtime; in between the pod is referenced. volume_set_done ends it, too. */
void volume_begin(struct volume *v);
void volume_end(struct volume *v);
/* What comes of setting one up: told by an event and tried again, or the runtime's answer (ctx: the
 * volume). */
void volume_fail(struct volume *v, const char *why);
void volume_set_done(void *ctx, const struct runtime_result *r);

/* A kind of volume that is mounted on the node, and must be unmounted. */
struct volume_plugin {
    const char *kind; /* the member of a pod's volume, or of a PersistentVolume's spec */
    /* Called while the volume is neither ready nor busy, also for a pod that was found running
     * (v->recalled), so it must be idempotent. Sets v->path. source is the value of `kind`;
     * persistent and claim are NULL for an inline volume. v->read_only is set by the claim's
     * reference and source.readOnly, and v->block by the volumeMode. */
    void (*set_up)(struct step *s, struct volume *v, const struct json *source,
                   const struct json *persistent, const struct json *claim);
    /* Optional; at each sync of the volume after the first set_up, also when it is ready. True:
     * set_up is not needed, and its claim is not read again. */
    bool (*update)(struct step *s, struct volume *v);
    /* Begins to unmount the pod's volumes of this kind. True when none is left; else the plugin
     * wakes the pod. Called at each sync of every pod that has terminated, until all plugins return
     * true, and never while one of its volumes is busy. The volumes may have been set up before a
     * restart (v->plugin is NULL), and an orphan has neither a spec nor entries in pod->volumes. */
    bool (*tear_down)(struct step *s);
    /* Optional: is anything mounted that belongs to no pod, such as a staged volume? */
    bool (*has_node_mounts)(const struct node *n);
};

/* ---- token.c ---- */
/* A service-account token for a projected source, asked for by TokenRequest, bound to the pod and
 * renewed when 80 % of its life are over, or when the Node's annotation says so.
 * The text stays valid until the next turn. */
int token_get(struct volume *v, const struct json *spec, const struct json *source,
              struct str *ret_token, struct err *err) MUST_CHECK;
/* RFC 3339, after token_get has succeeded for a volume_plugin. Such tokens never reach the disk. */
const char *token_expiration(const struct volume *v, const struct json *source);
void tokens_free(struct volume *v);

#endif
