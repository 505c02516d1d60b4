/*
 * A certificate by the certificates API: a CertificateSigningRequest is created, and looked at until
 * somebody has approved and signed it, or denied it.
 */
#ifndef JOIN_JOIN_REQUEST_H
#define JOIN_JOIN_REQUEST_H

#include "kube/client/client.h"
#include "lib/port/crypto.h"

struct join_request;

struct join_request_options {
    struct client *client; /* outlives the request */
    const char *signer;    /* "kubernetes.io/kubelet-serving" */
    const char *usages;    /* JSON array */
    const char *prefix;    /* of the object's name */
    const struct cert_profile *profile; /* subject and names; used by join_request_new only */
    int64_t expiration_s;  /* 0: the signer's default */
    /* Once, from the loop. pem: the certificate, fitting the key; rc -E_*: what was in its way. */
    void (*done)(void *ctx, int rc, struct str pem, const char *message);
    /* It is created and waits for somebody who approves it. May be NULL. */
    void (*waiting)(void *ctx, const char *name);
    void *ctx;
};

/* key: kept until the request is freed. */
int join_request_new(const struct join_request_options *o, const struct crypto_key *key,
                     struct join_request **ret_request, struct err *err) MUST_CHECK;
void join_request_free(struct join_request *r); /* accepts NULL; fine inside done, which is not called by it */

#endif
