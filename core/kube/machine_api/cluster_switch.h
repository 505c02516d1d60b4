/*
 * Switches for defaults that an upgrade must not change. Each is an annotation of the Namespace
 * kube-system, which the API server sets only when it creates that Namespace. A cluster that was
 * upgraded from a release without the switch, or restored from a backup of one, has it off.
 */
#ifndef CLIENT_CLUSTER_SWITCH_H
#define CLIENT_CLUSTER_SWITCH_H

#include "lib/codec/json.h"

#define SWITCH_NAMESPACE           "kube-system"
#define SWITCH_CLASSLESS_INGRESS   "keelson.dev/classless-ingress"
#define SWITCH_NODE_LOAD_BALANCERS "keelson.dev/node-load-balancers"
/* `always`: the default of api.owner_change_requires_delete is false. */
#define SWITCH_OWNER_CHANGES "keelson.dev/owner-changes-without-delete"
/* Unless `never`: the default of node_failure.early_eviction is true. */
#define SWITCH_EARLY_EVICTION "keelson.dev/early-eviction"

/* For messages; name and value are string literals. */
#define SWITCH_COMMAND(name, value) \
    "kubectl annotate --overwrite namespace " SWITCH_NAMESPACE " " name "=" value

enum cluster_switch {
    SWITCH_NEVER,  /* also without the annotation, and with an unknown value */
    SWITCH_AUTO,   /* unless another controller is installed */
    SWITCH_ALWAYS, /* even then */
};

static inline enum cluster_switch cluster_switch(const struct json *namespace, const char *name)
{
    const struct str value = json_str(json_get(json_path(namespace, "metadata.annotations"), name));
    return str_is(value, "auto")     ? SWITCH_AUTO
           : str_is(value, "always") ? SWITCH_ALWAYS
                                     : SWITCH_NEVER;
}

#endif
