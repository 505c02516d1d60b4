/*
 * Compiles NetworkPolicies into the runtime's policy table (lib/port/policy.h). Pure. Source:
 * kubernetes.io, "Network Policies".
 */
#ifndef NODE_POLICY_POLICY_TABLE_H
#define NODE_POLICY_POLICY_TABLE_H

#include "kube/machine_api/named_ports.h"
#include "lib/codec/json.h"
#include "lib/port/policy.h"

struct policy_pod { /* of this node */
    const char *namespace;
    const struct json *labels;
    const struct net_addr *addrs;
    size_t addr_count;
    const char *isolated_by[2]; /* a result, by direction: names and rules; NULL: by no policy */
    struct named_ports ports;
};

struct policy_input {
    struct arena *arena; /* holds only what is stored in `pods` */
    struct policy_pod *pods;
    size_t pod_count;
    /* The number of the AddressGroup with this spec. */
    uint32_t (*group)(void *ctx, const char *namespace, const struct json *spec);
    void *ctx;
    size_t max_entries;  /* 0: no limit but the buffer's, which needs room beyond it */
    struct buf entries;  /* the result: struct policy_entry */
    bool admits_proxies; /* a result: it needs the nodes' addresses as group 0 (proxy_sources.h) */
};

/* Copies the labels and named ports into the arena, so that the tree can be freed. */
void policy_pod_read(struct policy_pod *pod, struct arena *a, const struct json *tree);
/* Of a pod in the policy's namespace. True also when memory has run out. */
bool policy_selects(struct arena *a, const struct json *policy, const struct json *pod);
/* Adds nothing for a policy that selects no pod with an address. The result is worthless once the
 * arena or the buffer has failed. False: its rules would exceed max_entries, so it was added
 * without them, and allows nothing. */
bool policy_table_add(struct policy_input *in, const struct json *policy);
/* Of buffers of entries. former: NULL for a whole table. */
struct policy_table policy_table_of(const struct buf *entries, const struct buf *former);

#endif
