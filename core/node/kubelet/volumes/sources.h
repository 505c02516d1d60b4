/*
 * The objects that volumes and variables of this node's pods are made of: each fetched once, again
 * every minute while a pod holds it, and at once when another pod begins to or needs it to be
 * current. Upstream's kubelet watches them instead, which costs an open request for each object.
 */
#ifndef NODE_VOLUMES_SOURCES_H
#define NODE_VOLUMES_SOURCES_H

#include "node/kubelet/types.h"

enum source_kind { SOURCE_CONFIG_MAP, SOURCE_SECRET, SOURCE_ACCOUNT, SOURCE_CLAIM,
                   /* of the cluster: */ SOURCE_VOLUME, SOURCE_RUNTIME_CLASS };
enum source_use { SOURCE_FOR_CONTAINER /* variables */, SOURCE_FOR_POD /* volumes, pull secrets */, SOURCE_USES };
enum { SOURCE_REFRESH_MS = 60 * 1000, SOURCE_SOON_MS = 2 * 1000, SOURCE_WAIT_MS = 5 * 1000 };

int sources_new(struct node *n, struct sources **ret_sources) MUST_CHECK;
void sources_free(struct sources *s);
/* The object, decoded into the arena; the pod holds the source from the first time it asks and is
 * woken when it changes. -E_AGAIN: being fetched; -E_NOT_FOUND; -E_UNAVAILABLE with the reason. */
int sources_read(struct pod *p, struct arena *a, enum source_kind kind, const char *name,
                 struct json **ret_object, struct err *err) MUST_CHECK;
/* Holds the source, so that it is there when it is read. */
void sources_prefetch(struct pod *p, enum source_kind kind, const char *name);
/* What was read is not what is waited for: it is fetched again now, or when it is SOURCE_SOON_MS old. */
void sources_again(struct pod *p, enum source_kind kind, const char *name);
/* No request that has been sent so far is current for that use. The pod's includes the container's. */
void sources_outdate(struct pod *p, enum source_use use);
/* Fetches an object that the pod holds, unless it has done so since sources_outdate. Until the
 * response comes, and if it fails, sources_read gives the last known one. */
void sources_refresh(struct pod *p, enum source_kind kind, const char *name, enum source_use use);
void sources_refresh_all(struct pod *p); /* outdates and fetches its ConfigMaps and Secrets */
/* How long they may still take, at most SOURCE_WAIT_MS from the refresh. The pod is woken by the last
 * response, but not when the time is up. 0: go on; an event tells if one is not current. */
int64_t sources_wait_ms(struct pod *p);
void sources_let_go(struct pod *p, enum source_kind kind, const char *name); /* it is not needed any more */
void sources_drop(struct pod *p); /* all that it holds */

#endif
