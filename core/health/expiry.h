/* When a certificate is about to expire. */
#ifndef HEALTH_EXPIRY_H
#define HEALTH_EXPIRY_H

/* A worker's annotation: the earlier expiry of its two certificates, RFC 3339. */
#define NODE_EXPIRY "machine.keelson.dev/certificate-expiry"

enum { CERTIFICATE_WARNING_S = 30 * 24 * 3600 }; /* a worker renews earlier than this */

#endif
