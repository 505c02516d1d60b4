/*
 * Messages on the links to the role `keys`. An answer has its question's id. What a link may ask
 * is decided by who is at its other end (keys_allowed), never by what the message says.
 */
#ifndef KEYS_KEYS_MSG_H
#define KEYS_KEYS_MSG_H

#include "lib/ipc/imsg.h"
#include "lib/ipc/role.h"

enum keys_msg_type {
    KEYS_ISSUE = 1, /* PROFILE, PUBLIC (DER), VALUE (KEYS_PEER: id of the replica; KEYS_PROXY_CLIENT: keys_proxy_trust); the id stays in use: renewals come under it too */
    KEYS_ISSUED,    /* CERT, CA; KEYS_FRONT_SERVING, whose request has no PUBLIC: also PRIVATE (api_identity.h) */
    KEYS_SIGN,      /* MESSAGE, VALUE (which key, as KEYS_INFO_IS named it) */
    KEYS_SIGNED,    /* SIGNATURE (64 bytes) */
    KEYS_INFO,
    KEYS_INFO_IS, /* CA, PUBLIC (PEM, of the service-account keys, the signing one first), VALUE (names
                   * the signing one). Comes again when they change. CERT: that for recovery.pub, or empty. */
    KEYS_REFUSED, /* VALUE (E_*), TEXT */
    KEYS_GRANT,   /* MESSAGE (a certificate request, PEM), PROFILE (keys_signer), USAGE, SECONDS */
    KEYS_GRANTED, /* CERT */
    KEYS_BACKUP,  /* a seal for a backup is wanted */
    KEYS_BACKUP_SEAL, /* MESSAGE (keys_backup.h); empty: there is no passphrase */
    /* A control-plane node that joins: its keys role has none of the cluster's until it adopts them. */
    KEYS_HAND_OVER,   /* PUBLIC (DER): whom to seal the cluster's keys for (hand_over.h) */
    KEYS_HANDED_OVER, /* CERT (the sealed bytes) */
    KEYS_WANTED,      /* what is still wanted here? */
    KEYS_WANTED_IS,   /* PUBLIC (DER): seal for this; without it: nothing, the keys are here */
    KEYS_ADOPT,       /* MESSAGE (sealed), CA (PEM, which the CA must be); the role ends after it */
    KEYS_ADOPTED,
    /* Rotation of the CAs (rotation/ca_member.h). KEYS_CA_IS answers each with a MESSAGE. */
    KEYS_CA_CREATE, /* MESSAGE (UID of the KeyRotation); the set with a next generation, not saved yet */
    KEYS_CA_APPLY,  /* CA (a set), MESSAGE (sealed keys, or empty); empty, or a key (DER) to seal them for */
    KEYS_CA_SEAL,   /* MESSAGE (such a key); the set's private keys, sealed */
    KEYS_CA_IS,
    /* At any time: */
    KEYS_STORE, /* MESSAGE: the store's keys, wrapped (wrap_keys.h); SECONDS, VALUE: as in wrap_keys_answer */
    KEYS_STORE_IS, /* MESSAGE: the same, unwrapped, or with what is new */
    KEYS_ROTATE, /* VALUE: the service account key to replace, as KEYS_INFO_IS named it, which is the response */
};

enum {
    KEYS_TAG_PROFILE = 1,
    KEYS_TAG_PUBLIC,
    KEYS_TAG_CERT,
    KEYS_TAG_CA,
    KEYS_TAG_MESSAGE,
    KEYS_TAG_SIGNATURE,
    KEYS_TAG_VALUE,
    KEYS_TAG_TEXT,
    KEYS_TAG_CA_SET, /* in KEYS_INFO_IS: ca_set.h */
    KEYS_TAG_USAGE, /* keys_usage */
    KEYS_TAG_SECONDS,
    KEYS_TAG_BACKUP_KEY,     /* in KEYS_INFO_IS to control: backup_key.h; absent if it cannot be read */
    KEYS_TAG_HAS_PASSPHRASE, /* likewise: 0 or 1 */
    KEYS_TAG_PRIVATE,        /* PEM */
};

/* The signers of the certificates API. */
enum keys_signer {
    KEYS_SIGNER_NONE,
    KEYS_SIGNER_CLIENT,         /* kubernetes.io/kube-apiserver-client */
    KEYS_SIGNER_CLIENT_KUBELET, /* kubernetes.io/kube-apiserver-client-kubelet */
    KEYS_SIGNER_KUBELET_SERVING /* kubernetes.io/kubelet-serving */
};
enum keys_usage {
    KEYS_USAGE_SIGNATURE = 1,
    KEYS_USAGE_ENCIPHERMENT = 2,
    KEYS_USAGE_CLIENT = 4,
    KEYS_USAGE_SERVER = 8,
};

enum { KEYS_SIGN_MOST = 16 * 1024 }; /* bytes of one message to be signed */

enum keys_profile {
    KEYS_PROFILE_NONE,
    KEYS_FRONT_SERVING,   /* server: the API's names and addresses */
    KEYS_KUBELET_CLIENT,  /* client: kube-apiserver-kubelet-client, which only kubelets accept */
    KEYS_NODE_CLIENT,     /* client: system:node:NAME, system:nodes */
    KEYS_KUBELET_SERVING, /* server: system:node:NAME, the machine's addresses */
    KEYS_DNS_CLIENT,      /* client: system:coredns */
    KEYS_PROXY_CLIENT,    /* client: front-proxy-client, whom other API servers believe; see proxy_ca.h */
    KEYS_SCALER_CLIENT,   /* client: the service account kube-system/horizontal-pod-autoscaler */
    KEYS_PEER,            /* both: a replica of the store; of the peer CA, which signs nothing else */
    KEYS_BACKUP_CLIENT,   /* client: the service account kube-system/backup-controller */
    KEYS_PROFILE__COUNT
};

/* The CA by which running aggregated API servers verify KEYS_PROXY_CLIENT. */
enum keys_proxy_trust {
    KEYS_PROXY_TRUST_CLUSTER_CA, /* before stored format 4 */
    KEYS_PROXY_TRUST_EITHER,     /* the cluster was upgraded to it */
    KEYS_PROXY_TRUST_OWN_CA,
};

/* May the role at the other end of a link ask for this? */
bool keys_allowed_profile(enum role_id peer, enum keys_profile profile);
bool keys_allowed_sign(enum role_id peer);

#endif
