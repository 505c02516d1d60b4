/* HMAC by BearSSL: its callers authenticate a few bytes, some in processes that do not initialize
 * OpenSSL. See lib/port/crypto.h. */
#include <bearssl.h>

#include "lib/port/crypto.h"

int hmac_sha256(struct str key, struct str message, uint8_t ret_digest[SHA256_BYTES])
{
    br_hmac_key_context keyed;
    br_hmac_context hmac;
    br_hmac_key_init(&keyed, &br_sha256_vtable, key.p, key.n);
    br_hmac_init(&hmac, &keyed, 0);
    br_hmac_update(&hmac, message.p, message.n);
    const size_t n = br_hmac_out(&hmac, ret_digest);
    mem_wipe(&keyed, sizeof keyed);
    mem_wipe(&hmac, sizeof hmac);
    return n == SHA256_BYTES ? 0 : -E_INTERNAL;
}
