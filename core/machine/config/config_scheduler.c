/* See config_scheduler.h. */
#include "machine/config/config_scheduler.h"

#include "lib/codec/time.h"
#include "lib/net/http/http_url.h"
#include "machine/config/config_check.h"

/* Those of controlplane/scheduler/profile.c, which this folder may not include. */
#define PLUGINS                                                                                   \
    "SchedulingGates", "NodeUnschedulable", "TaintToleration", "NodeAffinity", "NodePorts",       \
        "NodeResourcesFit", "VolumeRestrictions", "NodeVolumeLimits", "VolumeBinding",            \
        "VolumeZone", "PodTopologySpread", "InterPodAffinity", "NodeResourcesBalancedAllocation", \
        "ImageLocality", "DynamicResources", "DefaultPreemption", "NodeName",                     \
        "NodeDeclaredFeatures"
const char *const config_plugins[] = {PLUGINS, NULL};
const char *const config_plugins_or_all[] = {PLUGINS, "*", NULL};

bool config_url_ok(struct str text)
{
    struct http_url url;
    struct err err = {0};
    return http_url_parse(text, &url, &err) == 0;
}

bool config_timeout_ok(struct str text)
{
    int64_t ns;
    return duration_parse(text, &ns, NULL) == 0 && ns >= 1000000 && ns <= 60LL * 1000000000;
}

bool config_binding_timeout_ok(struct str text)
{
    int64_t ns;
    return duration_parse(text, &ns, NULL) == 0 && ns >= 1000000000 &&
           ns <= 24LL * 3600 * 1000000000;
}

/* Blames the first element of the list whose member an earlier one has too. */
static bool repeats(struct config_value *v, const struct json *list, const char *member)
{
    for (const struct json *e = json_first(list); e; e = e->next)
        for (const struct json *before = json_first(list); before != e; before = before->next)
            if (json_equal(json_get(e, member), json_get(before, member))) {
                v->json = json_get(e, member);
                return true;
            }
    return false;
}

const char *config_check_profiles(struct config_value *v)
{
    for (const struct json *p = json_first(v->json); p; p = p->next)
        if (repeats(v, json_get(p, "pluginConfig"), "name"))
            return "each plugin's arguments only once";
    return repeats(v, v->json, "schedulerName") ? "a unique schedulerName" : NULL;
}

static const char *check_shape(struct config_value *v, const struct json *point)
{
    for (; point && point->next; point = point->next)
        if (json_path_i64(point->next, "utilization", 0) <=
            json_path_i64(point, "utilization", 0)) {
            v->json = point->next;
            return "a utilization greater than that of the previous point";
        }
    return NULL;
}

static const char *plugin_of(struct str argument)
{
    return str_is(argument, "scoringStrategy")  ? "NodeResourcesFit"
           : str_is(argument, "shape")          ? "VolumeBinding"
           : str_is(argument, "bindingTimeout") ? "DynamicResources"
                                                : "PodTopologySpread";
}

const char *config_check_plugin_args(struct config_value *v)
{
    struct str name = json_path_str(v->json, "name"),
               type = json_path_str(v->json, "args.defaultingType");
    for (const struct json *a = json_first(json_get(v->json, "args")); a; a = a->next)
        if (!str_is(name, plugin_of(a->key)))
            return config_blame(
                v, "args",
                "scoringStrategy for NodeResourcesFit, shape for VolumeBinding, "
                "bindingTimeout for DynamicResources, the others for PodTopologySpread");
    if (json_count(json_path(v->json, "args.defaultConstraints")) && !str_is(type, "List"))
        return config_blame(v, "args", "defaultingType: List when defaultConstraints is set");
    return check_shape(v, json_first(json_path(v->json, "args.shape")));
}

const char *config_check_scoring(struct config_value *v)
{
    const struct json *point = json_first(json_path(v->json, "requestedToCapacityRatio.shape"));
    if (str_is(json_path_str(v->json, "type"), "RequestedToCapacityRatio") != (point != NULL))
        return "requestedToCapacityRatio.shape with the type RequestedToCapacityRatio, and only "
               "with it";
    return check_shape(v, point);
}

const char *config_check_extenders(struct config_value *v)
{
    unsigned binders = 0;
    for (const struct json *e = json_first(v->json); e; e = e->next) {
        v->json = e;
        if (json_path_str(e, "bindVerb").n && ++binders > 1)
            return config_blame(v, "bindVerb", "at most one extender with a bindVerb");
        if (json_path_str(e, "ca").n && !config_https_ok(json_path_str(e, "urlPrefix")))
            return config_blame(v, "urlPrefix", "an https URL, since ca is set");
    }
    return NULL;
}
