/*
 * Points of P-256 and Curve25519, which every handshake multiplies, are multiplied by BearSSL and libsodium:
 * mbedTLS takes several times as long. All of them do it in constant time. mbedTLS calls this
 * once it has checked scalar and point, by a hook that image/patches adds.
 */
#include <bearssl.h>
#include <sodium/crypto_scalarmult_curve25519.h>

#include "drivers/crypto/crypto_int.h"

enum { SCALAR = 32, COORDINATE = 32, UNCOMPRESSED = 4 };

/* For the generator there is a table, which is quicker. */
static int mul_p256(mbedtls_ecp_point *R, const unsigned char scalar[SCALAR], const mbedtls_ecp_point *P, bool generator)
{
    unsigned char point[1 + 2 * COORDINATE] = {UNCOMPRESSED};
    int rc = mbedtls_mpi_write_binary(&P->MBEDTLS_PRIVATE(X), point + 1, COORDINATE);
    if (rc == 0)
        rc = mbedtls_mpi_write_binary(&P->MBEDTLS_PRIVATE(Y), point + 1 + COORDINATE, COORDINATE);
    if (generator)
        br_ec_p256_m31.mulgen(point, scalar, SCALAR, BR_EC_secp256r1);
    else if (rc == 0 && !br_ec_p256_m31.mul(point, sizeof point, scalar, SCALAR, BR_EC_secp256r1))
        rc = MBEDTLS_ERR_ECP_INVALID_KEY;
    if (rc == 0)
        rc = mbedtls_mpi_read_binary(&R->MBEDTLS_PRIVATE(X), point + 1, COORDINATE);
    if (rc == 0)
        rc = mbedtls_mpi_read_binary(&R->MBEDTLS_PRIVATE(Y), point + 1 + COORDINATE, COORDINATE);
    return rc;
}

static int mul_x25519(mbedtls_ecp_point *R, const unsigned char scalar[SCALAR], const mbedtls_ecp_point *P, bool generator)
{
    unsigned char point[COORDINATE], x[COORDINATE];
    int rc = mbedtls_mpi_write_binary_le(&P->MBEDTLS_PRIVATE(X), point, sizeof point);
    if (rc == 0 && (generator ? crypto_scalarmult_curve25519_base(x, scalar) : crypto_scalarmult_curve25519(x, scalar, point)) != 0)
        rc = MBEDTLS_ERR_ECP_INVALID_KEY;
    if (rc == 0)
        rc = mbedtls_mpi_read_binary_le(&R->MBEDTLS_PRIVATE(X), x, sizeof x);
    if (rc == 0)
        mbedtls_mpi_free(&R->MBEDTLS_PRIVATE(Y)); /* such points have none */
    mbedtls_platform_zeroize(x, sizeof x);
    return rc;
}

int ecp_fast_mul(const mbedtls_ecp_group *grp, mbedtls_ecp_point *R, const mbedtls_mpi *m,
                 const mbedtls_ecp_point *P)
{
    unsigned char scalar[SCALAR];
    bool p256 = grp->id == MBEDTLS_ECP_DP_SECP256R1;
    if (!p256 && grp->id != MBEDTLS_ECP_DP_CURVE25519)
        return MBEDTLS_ERR_ECP_FEATURE_UNAVAILABLE;
    int rc = p256 ? mbedtls_mpi_write_binary(m, scalar, sizeof scalar)
                  : mbedtls_mpi_write_binary_le(m, scalar, sizeof scalar);
    const bool generator = mbedtls_ecp_point_cmp(P, &grp->G) == 0;
    if (rc == 0)
        rc = p256 ? mul_p256(R, scalar, P, generator) : mul_x25519(R, scalar, P, generator);
    if (rc == 0)
        rc = mbedtls_mpi_lset(&R->MBEDTLS_PRIVATE(Z), 1);
    mbedtls_platform_zeroize(scalar, sizeof scalar);
    return rc;
}
