/* Events about pods and the node. client/event_recorder.h correlates them, and sends them in order. */
#ifndef NODE_STATUS_EVENTS_H
#define NODE_STATUS_EVENTS_H

#include "node/kubelet/types.h"

enum { EVENTS_MESSAGE_BYTES = 4096 }; /* a longer message is shortened */

int events_new(struct node *n, struct events **ret_events) MUST_CHECK;
void events_free(struct events *e);
/* c: the container it is about, or NULL. type: "Normal", "Warning". reason: static text. */
void events_pod(struct pod *p, const struct container *c, const char *type, const char *reason,
                const char *fmt, ...) PRINTF_LIKE(5, 6);
void events_node(struct node *n, const char *type, const char *reason, const char *fmt, ...)
    PRINTF_LIKE(4, 5);
/* About a Service, NetworkPolicy or PersistentVolumeClaim. */
void events_object(struct node *n, const char *kind, const struct object *o, const char *type, const char *reason,
                   const char *message);
void events_warn(struct node *n, const char *kind, const struct object *o, const char *reason, const char *message);

#endif
