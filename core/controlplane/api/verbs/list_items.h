/*
 * Stored objects in a paced response. The bulk of a large one is sent from the store without a
 * copy.
 *
 * Protobuf is cached: objects are stored as JSON, and a list needs each item twice because the
 * total size precedes the first one. Clients also tend to list at the same time after a restart.
 * The cache leaves out an object's large binary field, and is cleared 30 seconds after its first
 * entry.
 *
 * All functions add to the step's cost. A failure sets p->out.failed.
 */
#ifndef API_VERBS_LIST_ITEMS_H
#define API_VERBS_LIST_ITEMS_H

#include "controlplane/api/object.h"
#include "controlplane/api/pacer.h"

/* selection_matches. */
bool list_item_selected(struct paced *p, const struct selection *s, struct store_value *v);
size_t list_item_protobuf_size(struct paced *p, struct store_value *v);
/* In compact JSON or protobuf: as an item of a list; by itself; as a watch event. */
void list_item_write(struct paced *p, struct store_value *v);
void list_item_write_object(struct paced *p, struct store_value *v);
void list_item_write_event(struct paced *p, const char *type, struct store_value *v,
                           int64_t revision);
void list_items_expire(struct api *api, bool now);

#endif
