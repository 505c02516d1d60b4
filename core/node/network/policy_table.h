/*
 * From NetworkPolicies to what the kernel gets (port/policy.h). Pure.
 * Source: kubernetes.io, "Network Policies".
 */
#ifndef NODE_NETWORK_POLICY_TABLE_H
#define NODE_NETWORK_POLICY_TABLE_H

#include "codec/json.h"
#include "port/policy.h"

struct policy_pod { /* of this node */
    const char *namespace;
    const struct json *tree;
    const struct net_addr *addrs;
    size_t addr_count;
    const char *isolated_by[2]; /* a result, by direction: "one, two"; NULL: by no policy */
};

struct policy_input {
    struct arena *arena;
    struct policy_pod *pods;
    size_t pod_count;
    /* The addresses of the AddressGroup with this spec; NULL: none. */
    const struct json *(*group)(void *ctx, const char *namespace, const struct json *spec);
    void *ctx;
    struct buf entries; /* the result: struct policy_entry */
};

/* Of a pod in the policy's namespace. True also when memory has run out. */
bool policy_selects(struct arena *a, const struct json *policy, const struct json *pod);
/* Adds nothing for a policy that selects none of the pods. The result is worthless once the arena
 * or the buffer has failed. */
void policy_table_add(struct policy_input *in, const struct json *policy);
struct policy_table policy_table_of(const struct policy_input *in);

#endif
