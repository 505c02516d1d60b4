/*
 * The names that the key `disable` of keelson.yaml takes: the built-in parts, and single
 * controllers. docs/operate/disable.md says what each one turns off.
 *
 * `disabled` is the key's validated value, or NULL.
 */
#ifndef LINK_DISABLE_H
#define LINK_DISABLE_H

#include "lib/codec/json.h"

#define DISABLE_KEY "disable"

#define PART_DNS            "dns"
#define PART_METRICS_API    "metrics-api"
#define PART_SERVICE_PROXY  "service-proxy"
#define PART_NETWORK_POLICY "network-policy"
#define PART_INGRESS        "ingress"
#define PART_LOAD_BALANCERS "load-balancers"
#define PART_LOCAL_STORAGE  "local-storage"
#define PART_FORCED_DETACH  "forced-detach"
#define PART_SCHEDULER      "scheduler"
#define PART_CONTROLLERS    "controllers"

/* clang-format off */
#define DISABLE_PARTS(X)                                                                  \
    X(PART_DNS) X(PART_METRICS_API) X(PART_SERVICE_PROXY) X(PART_NETWORK_POLICY)          \
    X(PART_INGRESS) X(PART_LOAD_BALANCERS) X(PART_LOCAL_STORAGE) X(PART_FORCED_DETACH)    \
    X(PART_SCHEDULER) X(PART_CONTROLLERS)

/* Rows of the table in controlplane/controllers/ctl.c. Users write them with DISABLE_SUFFIX. */
#define DISABLE_CONTROLLERS(X)                                                            \
    X("account-secrets") X("attach-detach") X("certificates") X("clusterrole-aggregation") \
    X("cronjob") X("daemonset") X("deployment") X("device-taint-eviction") X("disruption") \
    X("endpoints") X("endpointslice") X("endpointslice-mirroring") X("ephemeral-volumes") \
    X("garbage-collector") X("hpa") X("job") X("namespace") X("node-ipam")                \
    X("node-lifecycle") X("pod-certificate-cleaner") X("pod-garbage-collector")           \
    X("pod-resource-claims") X("pv-protection") X("pvc-protection") X("replicaset")       \
    X("replicationcontroller") X("resource-claim-release") X("resource-quota")            \
    X("root-ca") X("scheduled-scaler") X("service-cidrs") X("serviceaccount")             \
    X("stale-disruption") X("statefulset") X("storage-migration") X("taint-eviction")     \
    X("token-cleaner") X("token-signer") X("ttl-after-finished") X("vac-protection")      \
    X("volume-binder")
/* clang-format on */
#define DISABLE_SUFFIX "-controller"

/* After "expected". A message has no room for the names of all controllers. */
#define DISABLE_LISTED(part) part ", "
#define DISABLE_EXPECTED                                                           \
    DISABLE_PARTS(DISABLE_LISTED)                                                  \
    "or one controller, like deployment" DISABLE_SUFFIX "; `keelson config keys` " \
    "lists them"

extern const char *const disable_names[]; /* all of them; ends with NULL */

bool disable_has(const struct json *disabled, const char *part);
/* Whether a row of the controller table is not to run: it is named, or its part is, or all
 * controllers are. Those that manage the machines always run. */
bool disable_has_controller(const struct json *disabled, const char *controller);

#endif
