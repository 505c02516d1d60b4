/*
 * The controllers: each drives a part of the cluster towards what its objects say. One file each;
 * the table in ctl.c lists them. They meet only through the API.
 */
#ifndef CTL_CTL_H
#define CTL_CTL_H

#include "kube/client/cache.h"
#include "lib/codec/zone.h"
#include "lib/raft/raft.h"
#include "lib/ipc/cluster_net.h"
#include "lib/port/stored_format.h"

struct ctl;

/* What the certificates API asks of who holds the CA's key. */
enum ctl_signer {
    CTL_SIGNER_NONE,
    CTL_SIGNER_CLIENT,
    CTL_SIGNER_CLIENT_KUBELET,
    CTL_SIGNER_KUBELET_SERVING
};
enum ctl_usage {
    CTL_USAGE_SIGNATURE = 1,
    CTL_USAGE_ENCIPHERMENT = 2,
    CTL_USAGE_CLIENT = 4,
    CTL_USAGE_SERVER = 8,
    CTL_USAGE_OTHER = 16
};
struct ctl_grant {
    enum ctl_signer signer;
    unsigned usage; /* enum ctl_usage */
    uint32_t seconds;
    struct str csr_pem;
};

/* The replicas of the store, as the leader sees them; see store.h. */
struct ctl_replicas {
    const char *node_name;
    uint16_t port; /* of the API on each of them */
    uint64_t (*self)(void *ctx);
    uint64_t (*former)(void *ctx); /* self, before it went on alone (store/survivor.h); 0: it never did */
    /* Tells a replica of that former cluster, should it come back, that it is a member no more. */
    void (*dismiss)(void *ctx, uint64_t id, const char *address);
    const struct raft_members *(*members)(void *ctx);
    bool (*connected)(void *ctx, uint64_t id);
    uint64_t (*match)(void *ctx, uint64_t id);
    bool (*caught_up)(void *ctx, uint64_t id); /* see store/followers.h */
    /* Asks for a membership; what became of it, `members` shows. */
    int (*change)(void *ctx, const struct raft_members *members);
    /* Starts to hand over leadership to a voter. */
    void (*transfer)(void *ctx, uint64_t id);
    /* The cluster's keys, sealed so that only the holder of the private half of a P-256 key
     * (SubjectPublicKeyInfo, DER) can open them. done is called once, from the loop. */
    int (*hand_over)(void *ctx, struct str public_der,
                     void (*done)(void *arg, int rc, struct str sealed, struct str why), void *arg);
    void *ctx;
};

/* Where clients reach the API beside the addresses of its replicas; family 0: nowhere. */
enum { CTL_API_ADDRS = 2 };

struct url_client;

struct ctl_options {
    struct client *client;    /* outlives ctl; what controllers act with unless client_as is set */
    /* A client that acts as service account kube-system/ACCOUNT, closed by ctl; may be NULL. */
    int (*client_as)(void *ctx, const char *account, struct client *ret_client);
    /* Signs; done is called once, from the loop. -E_FORBIDDEN with why: it does not grant that. NULL:
     * requests stay unsigned. */
    int (*grant)(void *ctx, const struct ctl_grant *grant,
                 void (*done)(void *arg, int rc, struct str pem, struct str why), void *arg);
    /* Signs a service account token; done is called once, from the loop. May be NULL. */
    int (*sign)(void *ctx, const struct json *claims,
                void (*done)(void *arg, int rc, struct str token), void *arg);
    /* Sets the warning `key` in the cluster's health, or ends it if text is NULL. May be NULL. */
    void (*warn)(void *ctx, const char *key, const char *text);
    /* sched_try_moves of the scheduler. NULL: no pod is evicted early. */
    int (*try_moves)(void *ctx, struct arena *a, const char *const *uids, size_t count,
                     const char **ret_refusals);
    void *ctx;
    const struct json *settings; /* keelson.yaml, kept; or NULL */
    const char *node_name;       /* of this machine, kept; or NULL */
    const struct ctl_replicas *replicas; /* outlives ctl; NULL: membership is not ours to keep */
    struct stored_format format;
    const struct json *disabled; /* `disable` of keelson.yaml, kept; or NULL */
    struct cache_set *caches; /* shared with the scheduler; outlives ctl */
    struct str ca_pem;        /* cluster CA for kube-root-ca.crt; kept */
    uint64_t seed;            /* for name suffixes */
    struct zone_files zones;  /* of time zones */
    /* The API through a front, which alone can ask kubelets; acts as the service account
     * horizontal-pod-autoscaler. Without ops: it is not there yet. Outlives ctl; may be NULL. */
    struct client *front;
    struct url_client *http; /* outlives ctl; NULL: outbound requests fail */
    const struct cluster_net *cluster; /* outlives ctl; NULL: the defaults */
    /* Each node gets a block of pod_block_bits of it for its pods; family 0: none does. */
    struct net_prefix pod_range;
    unsigned pod_block_bits;
    struct net_prefix pod_range6; /* and one of cluster->node_bits6 of this; family 0: no second */
    struct net_addr api_addrs[CTL_API_ADDRS]; /* no node gets a certificate for them */
};

int ctl_new(const struct ctl_options *o, struct ctl **ret_ctl, struct err *err) MUST_CHECK;
void ctl_free(struct ctl *c);

#endif
