/* Key generation for pod certificates. Implemented by drivers/crypto, like crypto.h. */
#ifndef PORT_POD_KEY_H
#define PORT_POD_KEY_H

#include "lib/port/crypto.h"

struct pod_key;

/* type: RSA3072, RSA4096, ECDSAP256, ECDSAP384, ECDSAP521, ED25519; else -E_UNSUPPORTED. */
int pod_key_new(const char *type, struct pod_key **ret_key) MUST_CHECK;
void pod_key_free(struct pod_key *k); /* wipes it; accepts NULL */
/* -E_AGAIN: a thread is generating it (RSA takes seconds); call again later. 0: it is made. After
 * another error it can only be freed. */
int pod_key_make(struct pod_key *k) MUST_CHECK;
/* Of a key that is made, DER, the key's own: PKCS #8, and a PKCS #10 request without any name. */
struct str pod_key_private(const struct pod_key *k);
struct str pod_key_request(const struct pod_key *k);

#endif
