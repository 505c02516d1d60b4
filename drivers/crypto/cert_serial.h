/*
 * Serial numbers of the cluster's certificates. notBefore is backdated, so the serial number
 * carries the time of issue, which revocation by user compares:
 *
 *   "KSN" | seconds since 1970, 5 bytes, big-endian | 12 random bytes
 */
#ifndef DRIVERS_CRYPTO_CERT_SERIAL_H
#define DRIVERS_CRYPTO_CERT_SERIAL_H

#include "lib/base/str.h"

enum { CERT_SERIAL_BYTES = 20, CERT_SERIAL_RANDOM_BYTES = 12 }; /* the random ones are last */

/* issued_s: 0 if it is not to be recorded. */
void cert_serial(int64_t issued_s, uint8_t ret_serial[CERT_SERIAL_BYTES]);
/* The recorded time of issue, or not_before_s if the serial number has none. */
int64_t cert_serial_issued_s(struct str serial, int64_t not_before_s);

#endif
