/*
 * What differs when the API server stands in for a bare kube-apiserver (core/cmd/envtest): it has
 * only upstream's groups, paths, objects and admission, and flags choose among those.
 *
 * No configuration leads here. Only the program kube-apiserver sets api_options.envtest, and
 * without it each function below returns what holds in a real cluster.
 */
#ifndef API_ENVTEST_H
#define API_ENVTEST_H

#include "controlplane/api/api.h"

enum api_plugin {
    PLUGIN_NAMESPACE_LIFECYCLE,
    PLUGIN_LIMIT_RANGER,
    PLUGIN_SERVICE_ACCOUNT,
    PLUGIN_NODE_RESTRICTION,
    PLUGIN_TAINT_NODES,
    PLUGIN_POD_SECURITY,
    PLUGIN_PRIORITY,
    PLUGIN_DEFAULT_TOLERATIONS,
    PLUGIN_TOPOLOGY_LABELS,
    PLUGIN_DEFAULT_STORAGE_CLASS,
    PLUGIN_STORAGE_PROTECTION,
    PLUGIN_CLAIM_RESIZE,
    PLUGIN_DEFAULT_INGRESS_CLASS,
    PLUGIN_RUNTIME_CLASS,
    PLUGIN_OWNER_REFERENCES,
    PLUGIN_RESOURCE_QUOTA,
    PLUGIN_MUTATING_POLICY,
    PLUGIN_MUTATING_WEBHOOK,
    PLUGIN_VALIDATING_POLICY,
    PLUGIN_VALIDATING_WEBHOOK,
    PLUGIN_EXTERNAL_ADDRESSES, /* Keelson's own */
    PLUGIN__COUNT,
};

struct token_key;

struct api_envtest {
    bool plugins[PLUGIN__COUNT];
    bool always_allow, node_authorizer, bootstrap_tokens;
    bool endpoints;                     /* those of the Service default/kubernetes are kept */
    const struct json *hidden_versions; /* an object whose keys are "GROUP/VERSION" */
    const struct json *issuers;         /* an array; the first one issues tokens */
    struct token_key *signing_key;
    struct token_key **keys; /* that verify tokens */
    size_t key_count;
};

bool api_plugin_is_on(const struct api *api, enum api_plugin plugin);
/* Of a built-in group. In-process clients reach all of them, so that controllers need not know. */
bool api_serves_version(const struct api *api, const char *group, const char *version);
bool api_serves_path(const struct api *api, struct str path); /* one that is no resource */

#endif
