/*
 * The health of DRA devices, from each driver's optional NodeWatchResources stream (KEP-4680). It
 * is kept in memory only. A device is Unknown once its report has timed out or the stream has
 * ended.
 */
#ifndef NODE_PLUGINS_DRA_HEALTH_H
#define NODE_PLUGINS_DRA_HEALTH_H

#include "kube/dra/devices.h"
#include "lib/base/map.h"
#include "node/kubelet/types.h"

struct device_health {
    int64_t expires_ms;
    const char *health; /* "Healthy", "Unhealthy" or "Unknown" */
    char message[];     /* in UTF-8 */
};

/* Follows the newest instance of the driver, if it has one. */
void dra_health_restart(struct plugins *pl, const char *driver);
void dra_health_sync(struct plugins *pl); /* at each tick: timeouts, and streams that have ended */
void dra_health_clear(struct plugins *pl);
const struct device_health *dra_health_of(const struct plugins *pl,
                                          struct device_id id); /* or NULL */

/* On a map of one driver's struct device_health, for mem_free. Both return whether a pod's status
 * may change. response: a NodeWatchResourcesResponse. */
bool dra_health_update(struct map *devices, const char *driver, struct str response,
                       int64_t now_ms);
bool dra_health_expire(struct map *devices, int64_t now_ms);

#endif
