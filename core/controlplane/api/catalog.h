/* The set of all served API group versions, with the resources of those that are not aggregated. */
#ifndef API_CATALOG_H
#define API_CATALOG_H

#include "controlplane/api/request.h"

struct catalog {
    const struct schema_group_version *versions;
    size_t version_count;
    const struct schema_resource *const *resources;
    size_t resource_count;
    /* Indexes of resources: the first of each version, and for each resource the next of its
     * version. resource_count ends a chain. */
    const size_t *first, *next;
};
/* In the arena; the resources live until the end of this turn of the loop. See crds_loaded.
 * -E_NOMEM. */
int catalog_make(struct api *api, struct arena *a, struct catalog *ret) MUST_CHECK;
/* The same for one group; it reads no CRD of another. */
int catalog_of_group(struct api *api, struct arena *a, struct str group,
                     struct catalog *ret) MUST_CHECK;

bool catalog_is_built_in(struct schema_group_version gv);
/* Upstream's order, the better one first: v2, v1, v1beta1, then others by name. */
int catalog_compare_versions(struct str x, struct str y);

#endif
