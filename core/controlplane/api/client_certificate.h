/*
 * ClientCertificates: the record of what was issued to users. Only the server writes them, in the
 * command that stores the certificate. Expired ones are removed when another is added.
 */
#ifndef API_CLIENT_CERTIFICATE_H
#define API_CLIENT_CERTIFICATE_H

#include "controlplane/api/write.h"

#define CLIENT_CERTIFICATES_KEY     "/machine.keelson.dev/clientcertificates/"
#define CLIENT_CERTIFICATES_KEY_END "/machine.keelson.dev/clientcertificates0"

struct client_certificate {
    struct cert_outline outline;
    const char *user, *requested_by;
    const char *groups[CERT_MAX_ORGS];
    size_t group_count;
};

/* The record as an object without apiVersion and kind. The arena tells if memory ran out. */
struct json *client_certificate_object(struct arena *a, const struct client_certificate *c,
                                       int64_t now_us);
/* The stored form of such an object, or of another one that begins with its metadata. */
struct str client_certificate_encode(struct arena *a, const struct json *object);
/* The operation that stores the record. */
struct store_op client_certificate_put(struct arena *a, const struct json *object);
/* Adds the record to a write's command. nonzero: answered. */
int client_certificate_record(struct write *w, const struct client_certificate *c);

#endif
