/*
 * The objects that volumes of this node's pods are made of: each fetched once, again every minute
 * while a pod holds it, and at once when another pod begins to. Few objects, so no watches: a
 * change is seen within SOURCE_REFRESH_MS, as with upstream's kubelet by default.
 */
#ifndef NODE_VOLUMES_SOURCES_H
#define NODE_VOLUMES_SOURCES_H

#include "node/kubelet/types.h"

enum source_kind { SOURCE_CONFIG_MAP, SOURCE_SECRET, SOURCE_ACCOUNT, SOURCE_CLAIM,
                   /* of the cluster: */ SOURCE_VOLUME, SOURCE_RUNTIME_CLASS };
enum { SOURCE_REFRESH_MS = 60 * 1000, SOURCE_SOON_MS = 2 * 1000 };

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
void sources_let_go(struct pod *p, enum source_kind kind, const char *name); /* it is not needed any more */
void sources_drop(struct pod *p); /* all that it holds */

#endif
