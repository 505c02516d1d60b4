/*
 * The renewal of one TLS Secret. Its state is stored with the route set of the object that owns the
 * Secret (ROUTING_ACME_DATA: a JSON object by Secret name), so that another control-plane node, or
 * this one after a restart, continues from it. All members are optional; times are Unix seconds.
 *
 *   wanted       hash of the directory, email, CA and hosts; the rest is dropped when it changes
 *   order, key   URL of the order in progress, and the private key (PEM) of its certificate
 *   challenges   of that order, as in acme_outcome
 *   failures     consecutive failed attempts; failure: the last one's message
 *   issued       consecutive certificates that were due as soon as they were issued
 *   notBefore    no request for an order before then: back-off, or the CA's Retry-After
 *   renewalInfo  {certificate: its ID, start, end: the CA's suggested window, nextCheck}
 */
#ifndef CTL_INGRESS_RENEWAL_H
#define CTL_INGRESS_RENEWAL_H

#include "controlplane/controllers/ingress/acme.h"
#include "controlplane/controllers/ingress/routing.h"

/* Of a class; of a Secret, its issuer. */
#define ACME_DIRECTORY INGRESS_ANNOTATION "acme-directory"

struct renewal {
    struct routing *routing;
    struct acme *acme; /* an order or, with `checking`, a request for renewal information */
    bool checking;
    struct share_claim running; /* of routing->orders */
    char *state;                /* JSON; newer than the stored state until that is written */
    char owner[];               /* the job's key */
};

/* Advances the renewal and updates `state`. hosts: as member names; its own key is the name of the
 * Secret, which may be NULL. Returns when to run again. */
int64_t renewal_step(struct job *j, struct renewal *n, struct json *state, struct json *secret,
                     const struct json *hosts);
void renewal_stop(struct renewal *n);
/* The Secret is from the class's directory and covers all of the hosts. */
bool renewal_covers(struct job *j, const struct json *secret, const struct json *hosts);

#endif
