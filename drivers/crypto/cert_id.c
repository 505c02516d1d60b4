/* See lib/port/cert_id.h. */
#include "lib/port/cert_id.h"

#include "drivers/crypto/cert_fields.h"

enum { PART_BYTES = 64, HEADER_BYTES = 2 };

bool cert_id_format(struct str pem, char ret_id[CERT_ID_BYTES])
{
    CLEANUP_CERT_FIELDS struct cert_fields c = {0};
    if (cert_fields_next(&pem, &c, NULL) < 0)
        return false;
    AUTHORITY_KEYID *authority = cert_fields_extension(&c, NID_authority_key_identifier);
    const struct str key = authority && authority->keyid ? asn1_bytes(authority->keyid) : STR("");
    unsigned char *serial = NULL;
    const int size = i2d_ASN1_INTEGER(c.tbs->serial, &serial) - HEADER_BYTES;
    const bool ok = key.n > 0 && key.n <= PART_BYTES && size > 0 && size <= PART_BYTES;
    if (ok) {
        size_t n = base64url_encode(ret_id, key.p, key.n);
        ret_id[n++] = '.';
        n += base64url_encode(ret_id + n, serial + HEADER_BYTES, (size_t)size);
        ret_id[n] = 0;
    }
    OPENSSL_free(serial);
    AUTHORITY_KEYID_free(authority);
    return ok;
}
