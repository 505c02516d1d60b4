/* The rules of `cluster:`, and of other keys whose values must fit the cluster's. */
#ifndef CONFIG_CONFIG_CLUSTER_H
#define CONFIG_CONFIG_CLUSTER_H

#include "machine/config/config_keys.h"

/* The check (config_keys.h) of one key of `cluster:` by itself. */
const char *config_check_cluster_key(struct config_value *v);

/* The others are checks (config_keys.h) whose value is the whole configuration. */

/* Fills config.cluster. A joining node need not set all keys, so they need not fit together. */
const char *config_take_cluster(struct config_value *v);
/* A CIDR of family 0, or an empty domain, is unknown, and nothing conflicts with it. */
const char *config_cluster_conflict(struct config_value *v, const struct cluster_net *c);
/* For keelson.yaml: config_cluster_conflict with what the file tells of its cluster. */
const char *config_check_file(struct config_value *v);

#endif
