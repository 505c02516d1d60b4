/*
 * Items of lists in protobuf. Objects are stored as JSON, and a list needs each item twice: its
 * size stands before the first. Clients also tend to list together, after a restart. So what was
 * encoded is kept, 32 MB at most, and all of it is dropped half a minute after the first.
 */
#ifndef API_VERBS_LIST_ITEMS_H
#define API_VERBS_LIST_ITEMS_H

#include "api/request.h"

/* The value as an item of r's list. Valid until the next call. -E_NOMEM, -E_UNSUPPORTED. */
int list_item_encode(struct api_request *r, struct store_value *v, struct str *ret) MUST_CHECK;
void list_items_expire(struct api *api, bool now);

#endif
