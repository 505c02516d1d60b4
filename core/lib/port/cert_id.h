/* The identifier of a certificate in ACME (RFC 9773, section 4.1). Implemented by drivers/crypto,
 * like crypto.h. */
#ifndef PORT_CERT_ID_H
#define PORT_CERT_ID_H

#include "lib/base/str.h"

enum { CERT_ID_BYTES = 192 };

/* Of the first certificate: its authority key identifier and serial number, each in base64url,
 * joined by a dot. False: it is malformed, or has no authority key identifier. */
bool cert_id_format(struct str pem, char ret_id[CERT_ID_BYTES]);

#endif
