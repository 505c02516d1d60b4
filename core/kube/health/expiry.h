/* When a certificate is about to expire. */
#ifndef HEALTH_EXPIRY_H
#define HEALTH_EXPIRY_H

enum { CERTIFICATE_WARNING_S = 30 * 24 * 3600 }; /* a worker renews earlier than this */

#endif
