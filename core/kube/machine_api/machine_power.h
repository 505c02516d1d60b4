/*
 * The phases of a reboot, shutdown or reset: spec.power and status.power of a NodeMachine.
 *
 *   Pending --> InProgress --> Completed      the machine has booted again
 *      |            |  |
 *      v            |  +-----> Leaving        reset: the Member and the Node are deleted next
 *   Expired <-------+--------> Failed
 *
 * A request is carried out at most once, because it names the boot that it applies to, and never
 * late, because the node acts only after the API server has stored InProgress.
 *
 * A shutdown of the whole cluster is a Shutdown with deadlineSeconds for each appliance. Nodes stop
 * their workloads, report workloadsStopped, and poll CLUSTER_SHUTDOWN_PATH until all have. Until
 * then the API and the pods that may serve storage keep running. No later step needs quorum.
 */
#ifndef PORT_MACHINE_POWER_H
#define PORT_MACHINE_POWER_H

#include "lib/codec/json.h"

#define CLUSTER_SHUTDOWN_NAME  "cluster"
#define CLUSTER_SHUTDOWNS_PATH "/apis/machine.keelson.dev/v1alpha1/clustershutdowns"
#define CLUSTER_SHUTDOWN_PATH  CLUSTER_SHUTDOWNS_PATH "/" CLUSTER_SHUTDOWN_NAME

/* An annotation of a pod with restartPolicy OnFailure: how many restarts of its containers were
 * caused by such shutdowns. They do not count toward a Job's backoffLimit. */
#define POD_SHUTDOWN_RESTARTS "machine.keelson.dev/shutdown-restarts"

enum {
    POWER_REQUEST_TTL_MS = 5 * 60 * 1000,
    /* Other nodes may be switched off and on meanwhile, and nothing undoes a late shutdown. */
    POWER_SHUTDOWN_TTL_MS = 30 * 1000,

    POWER_DEADLINE_MIN_S = 60, /* the control plane outlasts the requests that are still Pending */
    POWER_DEADLINE_DEFAULT_S = 300,
    POWER_DEADLINE_MAX_S = 3600,
};

/* How long a node has to accept this spec.power. */
int64_t machine_power_ttl_ms(const struct json *request);
/* 0 unless this spec.power is part of a shutdown of the cluster. */
int64_t machine_power_deadline_s(const struct json *request);

/* The phase that the status has for the request in the spec; "" if none. */
const char *machine_power_reported_phase(const struct json *machine);
/* The same, but Pending or Expired if the node has not reported; "" without a request. now_ms is
 * the API server's real time. */
const char *machine_power_phase(const struct json *machine, int64_t now_ms);
/* Whether the machine is going down, or is about to. */
bool machine_power_is_active(const struct json *machine, int64_t now_ms);
/* Whether a shutdown of the cluster has switched it off, or is about to. Its pods stay bound. */
bool machine_power_is_suspended(const struct json *machine, int64_t now_ms);

#endif
