/*
 * Cache of protobuf-encoded list items. Objects are stored as JSON, and a list needs each item
 * twice because the total size precedes the first one. Clients also tend to list at the same time
 * after a restart. The cache holds at most 32 MB and is cleared 30 seconds after its first entry.
 */
#ifndef API_VERBS_LIST_ITEMS_H
#define API_VERBS_LIST_ITEMS_H

#include "api/request.h"

/* The value as an item of r's list. Valid until the next call. -E_NOMEM, -E_UNSUPPORTED. */
int list_item_encode(struct api_request *r, struct store_value *v, struct str *ret) MUST_CHECK;
void list_items_expire(struct api *api, bool now);

#endif
