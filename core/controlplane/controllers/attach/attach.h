/*
 * The attach/detach controller: a CSI volume has a VolumeAttachment for each node on which a pod
 * uses it. Source: upstream's pkg/controller/volume/attachdetach and pkg/volume/csi.
 *
 *   (none) --a pod needs it, and no other node has it exclusively--> created
 *   created --the driver's attacher sets status.attached--> in the Node's status.volumesAttached
 *   no pod needs it, and it is not in status.volumesInUse (or the detach is forced)
 *       --> removed from volumesAttached --> deleted --the attacher removes its finalizer--> (none)
 *
 * An attachment counts from its creation until it is gone, whatever its status says, because a
 * failed call may still have attached the volume. Decisions come from caches; the API server
 * rejects those that stale caches make unsafe (controlplane/api/kinds/storage/attachment_guard.h).
 *
 * Keys: "NODE/VOLUME" for one attachment, and "NODE" for a Node's volumesAttached. Caches and
 * indexes are added when the cluster's first CSI volume appears.
 */
#ifndef CTL_ATTACH_ATTACH_H
#define CTL_ATTACH_ATTACH_H

#include "controlplane/controllers/ctl_int.h"
#include "kube/client/selector_index.h"
#include "kube/volume/attachment.h"
#include "kube/volume/storage.h"

#define ATTACH_COMPONENT "attachdetach-controller"

struct attach_controller {
    struct ctl_unit unit;
    struct cache *volumes, *nodes, *claims, *pods, *attachments, *drivers;
    bool active;
    struct map states;              /* key -> struct attach_state */
    struct selector_index outdated; /* node -> states whose entry in volumesAttached is wrong */
};

/* Kept while an attachment is in transition. A new leader restarts the timers. */
struct attach_state {
    bool unneeded, attaching;
    int64_t unneeded_since_ms, attaching_since_ms, events_since_ms;
    bool released;     /* its Node did not use it, or was out of service, when it was deleted */
    struct map events; /* for ctl_tell_once */
    struct selector_index_entry *outdated;
    char volume[];
};

/* One volume on one node, as the caches show it. */
struct attach_view {
    struct attach_controller *controller;
    struct arena *arena;
    const char *node, *volume;
    struct str driver, handle;
    const char *name;          /* of the VolumeAttachment */
    struct object *attachment; /* NULL: there is none */
    const struct json *attachment_json;
    struct ctl_list pods;                 /* that need it */
    const struct json *persistent_volume; /* through which they use it */
    bool node_exists, node_managed, node_ready, node_out_of_service;
    bool listed, in_use; /* status.volumesAttached, status.volumesInUse */
};

/* ---- view.c ---- */
int attach_indexes_add(struct attach_controller *c) MUST_CHECK;
/* -E_SYNTAX: not the name of a CSI volume; -E_NOMEM. */
int attach_view_read(struct attach_controller *c, struct arena *a, const char *node,
                     const char *volume, struct attach_view *ret_view) MUST_CHECK;
/* The first VolumeAttachment of the volume to another node, or NULL. */
const struct json *attach_view_other(const struct attach_view *v);
/* Of a PersistentVolume, and of a VolumeAttachment; NULL if it is not a known CSI volume. */
const char *attach_volume_of(struct arena *a, const struct json *persistent_volume);
const char *attach_volume_attached_by(const struct attach_controller *c, struct arena *a,
                                      const struct json *attachment);

/* cache_index_each for the values below. */
enum attach_lookup {
    ATTACH_VOLUMES_BY_NAME = 'v',
    ATTACH_VOLUMES_BY_DRIVER = 'd',
    ATTACH_ATTACHMENTS_BY_VOLUME = 'a',
    ATTACH_ATTACHMENTS_BY_PERSISTENT_VOLUME = 'p',
    ATTACH_ATTACHMENTS_BY_NODE = 'n',
};
void attach_each(const struct attach_controller *c, struct arena *a, enum attach_lookup lookup,
                 const char *value, bool (*fn)(void *ctx, struct object *o), void *ctx);
/* Schedules the update of a Node's volumesAttached. */
void attach_enqueue_node(const struct attach_controller *c, struct arena *a, const char *node);

/* ---- reconcile.c ---- */
controller_reconcile_fn attach_reconcile_volume, attach_reconcile_node;
/* Created if there is none. NULL: out of memory. */
struct attach_state *attach_state_of(struct attach_controller *c, struct arena *a, const char *node,
                                     const char *volume);
void attach_states_free(struct attach_controller *c);

/* ---- events.c: events on the pods of the view, each once for as long as it stays the same ---- */
void attach_event_attached(const struct attach_view *v, struct attach_state *s, struct plan *p);
void attach_event_failed(const struct attach_view *v, struct attach_state *s, struct plan *p,
                         const char *why);
/* other: the VolumeAttachment that has the volume. */
void attach_event_multi_attach(const struct attach_view *v, struct attach_state *s, struct plan *p,
                               const struct json *other);

#endif
