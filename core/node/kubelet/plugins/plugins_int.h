/*
 * State shared by the files of this folder. A response looks its subject up by key: it may be
 * gone.
 */
#ifndef NODE_PLUGINS_PLUGINS_INT_H
#define NODE_PLUGINS_PLUGINS_INT_H

#include "lib/base/limits.h"
#include "lib/base/map.h"
#include "lib/net/http/grpc_server.h"
#include "node/kubelet/plugins/call.h"
#include "node/kubelet/plugins/plugins.h"
#include "node/kubelet/plugins/proto.h"

enum {
    PLUGINS_MAX = 256, /* resources of device plugins; sockets in the registry */
    PLUGIN_DEVICES = 65536,
    PLUGIN_NAME_BYTES = 320,
    PLUGIN_PATH_BYTES = 512,
    PLUGIN_SOCKETS = RUNTIME_PLUGINS_WATCH + 1,
};

struct plugin_socket {
    struct plugins *plugins;
    struct grpc_server *server;
    bool asked, logged; /* logged: its failure is in the log */
};

struct plugins {
    struct node *node;
    struct plugin_socket sockets[PLUGIN_SOCKETS]; /* by enum runtime_plugin_file */
    struct list calls;
    struct map waiting; /* uids of pods */

    struct arena memory; /* checkpoint.c */
    struct json *checkpoint;
    bool unsaved;

    struct map resources; /* device_plugins.c: name -> struct resource */

    struct loop_fd watch;      /* plugin_watcher.c */
    struct map plugin_watcher; /* path -> struct watched_plugin */
    struct map departed;       /* name of a driver -> struct departure */
    bool unlisted;             /* the last listing failed */

    struct map fetching; /* dra.c: uid of a pod -> struct fetch */
    struct map health;   /* dra_health.c: name of a driver -> struct driver_health */
    struct map busy;     /* keys of claims that their driver is being asked about */

    struct list starts; /* inject.c */
    const struct start *starting;
};

/* ---- plugins.c ---- */
bool plugins_wait(struct pod *p); /* it is woken by the next plugins_wake; returns false */
void plugins_wake(struct plugins *pl);
/* Wakes the pods that have a record with this member in that part of the checkpoint. */
void plugins_wake_holders(struct plugins *pl, const char *part, const char *member,
                          const char *value);

/*
 * ---- checkpoint.c: devices.json in the role's directory ----
 *
 *   resources  [name]: those that plugins manage
 *   drivers    {name: true}: DRA drivers that may have ResourceSlices
 *   devices    {pod uid: [{container, resource, init, ids, pre_start, edits}]};
 *              edits (cdi.h) once allocated
 *   claims     {pod uid: [{key, entry, namespace, name, uid, driver, asked, mappings, devices}]}:
 *              one for each driver of each entry of spec.resourceClaims, and of the claim for
 *              extended resources, which has the requestMappings of the pod;
 *              devices [{requests, pool, device, cdi, share}] while it is prepared
 */
void checkpoint_load(struct plugins *pl);
bool checkpoint_has(const struct plugins *pl, const char *uid); /* any record of the pod */
struct json *checkpoint_of(const struct plugins *pl, const char *part,
                           const char *uid); /* or NULL */
struct json *checkpoint_add(struct plugins *pl, const char *part,
                            const char *uid); /* a new record */
/* Pointers into the checkpoint are void after it. A failure is logged and leaves `unsaved` set. */
void checkpoint_save(struct plugins *pl);

/* ---- device_plugins.c ---- */
struct device {
    struct str id, topology; /* topology: a TopologyInfo */
    bool healthy;
};

struct resource {
    char name[PLUGIN_NAME_BYTES], socket[PLUGIN_PATH_BYTES];
    struct plugin_call *call; /* GetDevicePluginOptions, then ListAndWatch */
    bool listed;              /* its plugin is there and has said what it has */
    bool pre_start, prefers;
    int64_t lost_ms;
    struct arena memory;
    struct device *devices; /* by id */
    size_t device_count;
    char allocating[UID_TEXT]; /* for this pod; "": for none */
};

extern const struct grpc_method device_plugin_methods[];
struct resource *resource_add(struct plugins *pl, struct str name); /* NULL: no room */
void resource_free(void *resource);
int resource_take_list(struct resource *r, struct str list) MUST_CHECK; /* a ListAndWatchResponse */
const struct device *resource_device(const struct resource *r, struct str id); /* accepts NULL */
int device_plugin_add(struct plugins *pl, struct str version, struct str name, struct str socket,
                      struct err *err) MUST_CHECK;
void device_plugins_sync(struct plugins *pl);

/* ---- allocate.c ---- */
bool allocate_work(struct step *s);

/* ---- plugin_watcher.c ---- */
struct dra_driver {
    char name[PLUGIN_NAME_BYTES], socket[PLUGIN_PATH_BYTES];
    const char *version;
};
void plugin_watcher_changed(void *plugins, unsigned events);
void plugin_watcher_expect(
    struct plugins *pl); /* once: the drivers of before the start may be gone */
void plugin_watcher_sync(struct plugins *pl);
void plugin_watcher_clear(struct plugins *pl);
const struct dra_driver *plugin_watcher_driver(const struct plugins *pl,
                                               const char *name); /* or NULL */

/* ---- dra.c ---- */
bool dra_work(struct step *s);
void dra_release(struct plugins *pl, const char *uid); /* begins to; done when it has no records */
void dra_clear(struct plugins *pl);
/* Does this entry of a container's resources.claims ask for this device of this record? */
bool dra_used_by(const struct json *use, const struct json *claim, const struct json *device);
/* Does the container (its entry in the spec) ask for this device of this record? */
bool dra_wanted(const struct json *container, const struct json *claim, const struct json *device);

/* ---- inject.c, pod_resources.c ---- */
void inject_clear(struct plugins *pl);
void pod_resources_put(struct buf *out, const struct pod *p); /* as field 1 */
extern const struct grpc_method pod_resources_methods[];

#endif
