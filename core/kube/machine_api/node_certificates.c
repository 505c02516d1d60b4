/* See node_certificates.h. */
#include "kube/machine_api/node_certificates.h"

#include <stdio.h>

#include "lib/port/crypto.h"

void trust_id_format(struct str text, char ret_id[CERTIFICATE_ID_BYTES])
{
    uint8_t digest[SHA256_BYTES];
    sha256_of(text, digest);
    hex_encode(ret_id, digest, CERTIFICATE_ID_BYTES / 2);
}

void issuer_id_format(uint64_t issuer_id, char ret_id[CERTIFICATE_ID_BYTES])
{
    const uint64_t big_endian = __builtin_bswap64(issuer_id);
    hex_encode(ret_id, &big_endian, sizeof big_endian);
}
