/* See lib/port/cert_id.h. */
#include "lib/port/cert_id.h"

#include <mbedtls/x509_crt.h>

#include "drivers/crypto/crypto_int.h"
#include "lib/codec/pem.h"

enum { DER_BYTES = 256 * 1024, PART_BYTES = 64 };

bool cert_id_format(struct str pem, char ret_id[CERT_ID_BYTES])
{
    struct arena a CLEANUP_ARENA = {0};
    struct str der;
    mbedtls_x509_crt cert;
    const mbedtls_x509_buf *key = &cert.authority_key_id.keyIdentifier, *serial = &cert.serial;
    crypto_setup();
    arena_init(&a, DER_BYTES);
    mbedtls_x509_crt_init(&cert);
    const bool ok = pem_find(&a, pem, "CERTIFICATE", &der, NULL) == 0 &&
                    mbedtls_x509_crt_parse_der(&cert, (const uint8_t *)der.p, der.n) == 0 &&
                    key->len > 0 && key->len <= PART_BYTES && serial->len <= PART_BYTES;
    if (ok) {
        size_t n = base64url_encode(ret_id, key->p, key->len);
        ret_id[n++] = '.';
        n += base64url_encode(ret_id + n, serial->p, serial->len);
        ret_id[n] = 0;
    }
    mbedtls_x509_crt_free(&cert);
    return ok;
}
