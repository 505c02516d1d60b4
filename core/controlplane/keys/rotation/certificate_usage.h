/*
 * The client certificates that one API server has seen in the last day: for the metrics of expiry,
 * for Warning events, and to tell who would be locked out by revoking a CA. The cluster's own
 * processes and nodes count only in the metrics.
 */
#ifndef KEYS_ROTATION_CERTIFICATE_USAGE_H
#define KEYS_ROTATION_CERTIFICATE_USAGE_H

#include "kube/client/client.h"
#include "lib/base/metrics.h"
#include "lib/codec/json.h"
#include "lib/net/revocation_list.h"

struct certificate_usage;

struct certificate_use {
    const char *user;
    const char *const *groups; /* NULL-terminated */
    uint64_t issuer_id;
    int64_t not_before_s, not_after_s, issued_s;
    const uint8_t *public_hash; /* SHA256_BYTES; or NULL */
};

/* The client, which is taken over on success, creates events on the Node. node_name is kept. */
int certificate_usage_new(struct client client, struct metrics *registry, const char *node_name,
                          struct certificate_usage **ret_usage) MUST_CHECK;
void certificate_usage_free(struct certificate_usage *u); /* before the registry; accepts NULL */

void certificate_usage_add(struct certificate_usage *u, const struct certificate_use *use);
/* As ca_member_options.list_clients. Leaves out users who were seen only with certificates in
 * `revoked`, which may be NULL: they are locked out already. */
void certificate_usage_list(struct certificate_usage *u, const struct revocation_list *revoked,
                            struct arena *a, struct json *array);
/* Sets the metrics of the CAs from the text of a set (ca_set.h). */
void certificate_usage_set_cas(struct certificate_usage *u, struct str set_text);

#endif
