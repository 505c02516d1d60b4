/* The rows of `scheduler:`, for the table of config_keys.c, whose macros they use. */
#ifndef CONFIG_CONFIG_KEYS_SCHEDULER_H
#define CONFIG_CONFIG_KEYS_SCHEDULER_H

#define PROFILE  "scheduler.profiles[]."
#define ARGS     PROFILE "pluginConfig[].args"
#define SCORING  ARGS ".scoringStrategy"
#define EXTENDER "scheduler.extenders[]."

#define SCHEDULER_ROWS                                                                             \
    {"scheduler", .type = CONFIG_OBJECT, .restarts = RESTART(CONTROL), .cluster_wide = true},      \
        {"scheduler.profiles", .type = CONFIG_LIST, .check = config_check_profiles,                \
         .default_text = "only `default-scheduler`",                                               \
         .description = "scheduling profiles, as in a KubeSchedulerConfiguration"},                \
        {"scheduler.profiles[]", .type = CONFIG_OBJECT},                                           \
        {PROFILE "schedulerName", .type = CONFIG_TEXT, .required = true, .max = 63},               \
        {PROFILE "percentageOfNodesToScore", .type = CONFIG_INTEGER, .max = 100},                  \
        {PROFILE "plugins", .type = CONFIG_OBJECT},                                                \
        {PROFILE "plugins.multiPoint", .type = CONFIG_OBJECT},                                     \
        {PROFILE "plugins.multiPoint.enabled", .type = CONFIG_LIST},                               \
        {PROFILE "plugins.multiPoint.enabled[]", .type = CONFIG_OBJECT},                           \
        {PROFILE "plugins.multiPoint.enabled[].name", .type = CONFIG_TEXT, .required = true,       \
         .choices = config_plugins},                                                               \
        {PROFILE "plugins.multiPoint.enabled[].weight", .type = CONFIG_INTEGER, .min = 1,          \
         .max = 10000},                                                                            \
        {PROFILE "plugins.multiPoint.disabled", .type = CONFIG_LIST},                              \
        {PROFILE "plugins.multiPoint.disabled[]", .type = CONFIG_OBJECT},                          \
        {PROFILE "plugins.multiPoint.disabled[].name", .type = CONFIG_TEXT, .required = true,      \
         .choices = config_plugins_or_all},                                                        \
        {PROFILE "plugins.score", .type = CONFIG_OBJECT},                                          \
        {PROFILE "plugins.score.enabled", .type = CONFIG_LIST},                                    \
        {PROFILE "plugins.score.enabled[]", .type = CONFIG_OBJECT},                                \
        {PROFILE "plugins.score.enabled[].name", .type = CONFIG_TEXT, .required = true,            \
         .choices = config_plugins},                                                               \
        {PROFILE "plugins.score.enabled[].weight", .type = CONFIG_INTEGER, .min = 1,               \
         .max = 10000},                                                                            \
        {PROFILE "plugins.score.disabled", .type = CONFIG_LIST},                                   \
        {PROFILE "plugins.score.disabled[]", .type = CONFIG_OBJECT},                               \
        {PROFILE "plugins.score.disabled[].name", .type = CONFIG_TEXT, .required = true,           \
         .choices = config_plugins_or_all},                                                        \
        {PROFILE "pluginConfig", .type = CONFIG_LIST},                                             \
        {PROFILE "pluginConfig[]", .type = CONFIG_OBJECT, .check = config_check_plugin_args},      \
        {PROFILE "pluginConfig[].name", .type = CONFIG_TEXT,                                       \
         ONE_OF("NodeResourcesFit", "PodTopologySpread", "VolumeBinding", "DynamicResources"),     \
         .expected = "NodeResourcesFit, PodTopologySpread, VolumeBinding or DynamicResources: "    \
                     "no other plugin takes arguments",                                            \
         .required = true},                                                                        \
        {ARGS, .type = CONFIG_OBJECT},                                                             \
        {ARGS ".bindingTimeout", .type = CONFIG_TEXT, .ok = config_binding_timeout_ok,             \
         .expected = "a duration from 1s to 24h, like 10m"},                                       \
        {ARGS ".shape", .type = CONFIG_LIST, .max = 101},                                          \
        {ARGS ".shape[]", .type = CONFIG_OBJECT},                                                  \
        {ARGS ".shape[].utilization", .type = CONFIG_INTEGER, .required = true, .max = 100},       \
        {ARGS ".shape[].score", .type = CONFIG_INTEGER, .required = true, .max = 10},              \
        {ARGS ".defaultingType", .type = CONFIG_TEXT, ONE_OF("System", "List")},                   \
        {ARGS ".defaultConstraints", .type = CONFIG_LIST},                                         \
        {ARGS ".defaultConstraints[]", .type = CONFIG_OBJECT},                                     \
        {ARGS ".defaultConstraints[].topologyKey", .type = CONFIG_TEXT, .required = true},         \
        {ARGS ".defaultConstraints[].maxSkew", .type = CONFIG_INTEGER, .required = true, .min = 1, \
         .max = INT32_MAX},                                                                        \
        {ARGS ".defaultConstraints[].whenUnsatisfiable", .type = CONFIG_TEXT,                      \
         ONE_OF("DoNotSchedule", "ScheduleAnyway"), .required = true},                             \
        {SCORING, .type = CONFIG_OBJECT, .check = config_check_scoring},                           \
        {SCORING ".type", .type = CONFIG_TEXT,                                                     \
         ONE_OF("LeastAllocated", "MostAllocated", "RequestedToCapacityRatio")},                   \
        {SCORING ".resources", .type = CONFIG_LIST},                                               \
        {SCORING ".resources[]", .type = CONFIG_OBJECT},                                           \
        {SCORING ".resources[].name", .type = CONFIG_TEXT, .required = true, .max = 317},          \
        {SCORING ".resources[].weight", .type = CONFIG_INTEGER, .min = 1, .max = 100},             \
        {SCORING ".requestedToCapacityRatio", .type = CONFIG_OBJECT},                              \
        {SCORING ".requestedToCapacityRatio.shape", .type = CONFIG_LIST, .max = 101},              \
        {SCORING ".requestedToCapacityRatio.shape[]", .type = CONFIG_OBJECT},                      \
        {SCORING ".requestedToCapacityRatio.shape[].utilization", .type = CONFIG_INTEGER,          \
         .required = true, .max = 100},                                                            \
        {SCORING ".requestedToCapacityRatio.shape[].score", .type = CONFIG_INTEGER,                \
         .required = true, .max = 10},                                                             \
        {"scheduler.extenders",                                                                    \
         .type = CONFIG_LIST,                                                                      \
         .sensitive = true,                                                                        \
         .check = config_check_extenders,                                                          \
         .default_text = "none",                                                                   \
         .description = "scheduler extenders, as in a KubeSchedulerConfiguration"},                \
        {"scheduler.extenders[]", .type = CONFIG_OBJECT},                                          \
        {EXTENDER "urlPrefix", .type = CONFIG_TEXT, .required = true, .ok = config_url_ok,         \
         .expected = "an http or https URL"},                                                      \
        {EXTENDER "ca", .type = CONFIG_TEXT, .ok = config_certificates_ok,                         \
         .expected = CERTIFICATES},                                                                \
        {EXTENDER "filterVerb", .type = CONFIG_TEXT},                                              \
        {EXTENDER "prioritizeVerb", .type = CONFIG_TEXT},                                          \
        {EXTENDER "preemptVerb", .type = CONFIG_TEXT}, {EXTENDER "bindVerb", .type = CONFIG_TEXT}, \
        {EXTENDER "weight", .type = CONFIG_INTEGER, .min = 1, .max = 10000},                       \
        {EXTENDER "httpTimeout", .type = CONFIG_TEXT, .ok = config_timeout_ok,                     \
         .expected = "a duration from 1ms to 1m, like 5s"},                                        \
        {EXTENDER "nodeCacheCapable", .type = CONFIG_BOOL},                                        \
        {EXTENDER "ignorable", .type = CONFIG_BOOL},                                               \
        {EXTENDER "managedResources", .type = CONFIG_LIST},                                        \
        {EXTENDER "managedResources[]", .type = CONFIG_OBJECT},                                    \
        {EXTENDER "managedResources[].name", .type = CONFIG_TEXT, .required = true, .max = 317},   \
    {                                                                                              \
        EXTENDER "managedResources[].ignoredByScheduler", .type = CONFIG_BOOL                      \
    }

#endif
