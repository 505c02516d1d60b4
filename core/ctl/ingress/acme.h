/* ACME client (RFC 8555) for one certificate order, validated by http-01. The caller serves the
 * challenges. */
#ifndef CTL_INGRESS_ACME_H
#define CTL_INGRESS_ACME_H

#include "codec/json.h"
#include "link/start_msg.h"
#include "loop/loop.h"

struct acme;

struct acme_options { /* all is copied but machine */
    struct loop *loop;
    struct net net;
    const struct machine_net *machine;
    struct str directory, email, trust_pem, account_key_pem;
    const struct json *hosts; /* as names of members; at most CERT_MAX_NAMES */
    /* Addresses at whose port the challenges are awaited before the server is asked to look. */
    const struct json *servers;
    uint16_t port;
    void (*changed)(void *ctx); /* the outcome; from the loop. It must not free the order. */
    void *ctx;
};

struct acme_outcome {
    const struct json *challenges; /* [{host, token, answer}], or NULL */
    struct str chain_pem, key_pem; /* it has ended well */
    const char *failure;           /* or so */
};

int acme_new(const struct acme_options *o, struct acme **ret_acme, struct err *err) MUST_CHECK;
void acme_free(struct acme *m); /* accepts NULL */
const struct acme_outcome *acme_outcome(const struct acme *m);

#endif
