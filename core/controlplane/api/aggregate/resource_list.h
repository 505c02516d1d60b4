/* Converts an aggregated server's APIResourceList to the form of aggregated discovery. */
#ifndef API_AGGREGATE_RESOURCE_LIST_H
#define API_AGGREGATE_RESOURCE_LIST_H

#include "kube/schema/schema.h"

/* Appends the array `resources` of an APIVersionDiscovery. Its fields have their proper types,
 * whatever the server sent. A subresource without a parent gets an empty one, as upstream. */
int resource_list_convert(struct str document, struct schema_group_version gv, struct buf *out,
                          struct err *err) MUST_CHECK;

#endif
