/*
 * Devices for pods, from device plugins (v1beta1) and from drivers of dynamic resource allocation
 * (v1, v1beta1), and the kubelet's other unix sockets.
 *
 *   device_plugins.c, plugin_watcher.c    who is there, and what they have
 *   allocate.c, dra.c               what a pod gets, noted in checkpoint.c before anybody is asked
 *   inject.c, cdi.c                 what that adds to a container
 *   dra_health.c, health_status.c   their health, in the pod's status
 *   pod_resources.c                 the same, told to monitoring agents
 */
#ifndef NODE_PLUGINS_PLUGINS_H
#define NODE_PLUGINS_PLUGINS_H

#include "node/kubelet/types.h"

int plugins_new(struct node *n, struct plugins **ret_plugins) MUST_CHECK;
void plugins_free(struct plugins *pl); /* accepts NULL */
/* The runtime's state has been read: pods without a sandbox ask for their devices again. */
void plugins_recover(struct plugins *pl);
/* When the node is Ready, and at each tick: opens the sockets, tries again what has failed. */
void plugins_sync(struct plugins *pl);

/* Extended resources in the Node's status: the plugins', and those that somebody has written into
 * the capacity of `current`. */
void plugins_capacity(struct plugins *pl, struct arena *a, const struct json *current,
                      struct json *status);
/* As admit_check, for extended resources that no plugin manages. The reason is in the arena. */
int plugins_admit(struct step *s, const char **ret_reason, struct err *err) MUST_CHECK;

/* Do these NUMA nodes (a bit each) have the devices of the container, or with NULL of the whole
 * pod? all_free: if no other pod had any. A device that names no node is on each, and on none. */
bool plugins_fit(struct step *s, const struct container *c, unsigned nodes, bool all_free);

/* Both begin what is missing and say whether all is done; if not, the pod is woken or has failed.
 */
bool plugins_prepare(struct step *s); /* before the sandbox is made */
bool plugins_release(struct pod *p);  /* when no container runs any more */

/* Calls container_create once the container's devices are ready for it: at once if it has none. */
void plugins_create_container(struct container *c);
/* From within that call: adds them to its OCI specification. */
int plugins_edit(struct step *s, const struct container *c, struct json *root,
                 struct err *err) MUST_CHECK;

/* Adds allocatedResourcesStatus to the containerStatuses of a pod's new status. */
void plugins_put_health(struct step *s, struct json *status);

bool plugins_list_has(const struct json *strings, struct str wanted);
/* A file that the runtime has opened, into the arena; closes it. */
int plugins_read_file(struct arena *a, const struct runtime_result *r,
                      const struct runtime_streams *s, struct str *ret_content,
                      struct err *err) MUST_CHECK;

#endif
