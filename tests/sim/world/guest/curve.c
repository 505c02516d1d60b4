/* mbedTLS and BearSSL would spend a third of a run on multiplying points of curves. The linker's
 * --wrap sends that to OpenSSL, which has the same results sooner. */
#include <bearssl.h>
#include <mbedtls/ecp.h>
#include <openssl/ec.h>
#include <openssl/obj_mac.h>
#include <stdbool.h>

enum { SCALAR_BYTES = 32, POINT_BYTES = 65 };

int ossl_x25519(uint8_t ret_point[32], const uint8_t scalar[32], const uint8_t point[32]);
extern const br_ec_impl __real_br_ec_p256_m31;
br_ec_impl __wrap_br_ec_p256_m31;
typeof(mbedtls_ecp_mul_restartable) __real_mbedtls_ecp_mul_restartable,
    __wrap_mbedtls_ecp_mul_restartable;
typeof(mbedtls_ecp_muladd_restartable) __real_mbedtls_ecp_muladd_restartable,
    __wrap_mbedtls_ecp_muladd_restartable;

/* point = a * point + b * generator. A scalar may be NULL. False: a point is invalid. */
static bool multiply(uint8_t *point, const uint8_t *a, size_t a_size, const uint8_t *b,
                     size_t b_size)
{
    static EC_GROUP *group;
    if (!group)
        group = EC_GROUP_new_by_curve_name(NID_X9_62_prime256v1);
    BIGNUM *x = a ? BN_bin2bn(a, (int)a_size, NULL) : NULL;
    BIGNUM *y = b ? BN_bin2bn(b, (int)b_size, NULL) : NULL;
    EC_POINT *p = EC_POINT_new(group);
    const bool ok = (!a || EC_POINT_oct2point(group, p, point, POINT_BYTES, NULL)) &&
                    EC_POINT_mul(group, p, y, a ? p : NULL, x, NULL) &&
                    EC_POINT_point2oct(group, p, POINT_CONVERSION_UNCOMPRESSED, point, POINT_BYTES,
                                       NULL) == POINT_BYTES;
    EC_POINT_free(p);
    BN_free(x);
    BN_free(y);
    return ok;
}

/* ---- BearSSL, which needs this curve only for signatures ---- */

static size_t bearssl_mulgen(uint8_t *ret_point, const uint8_t *b, size_t b_size, int curve)
{
    (void)curve;
    return multiply(ret_point, NULL, 0, b, b_size) ? POINT_BYTES : 0;
}

static uint32_t bearssl_muladd(uint8_t *point, const uint8_t *other, size_t size, const uint8_t *a,
                               size_t a_size, const uint8_t *b, size_t b_size, int curve)
{
    if (other || size != POINT_BYTES)
        return __real_br_ec_p256_m31.muladd(point, other, size, a, a_size, b, b_size, curve);
    return multiply(point, a, a_size, b, b_size);
}

__attribute__((constructor)) static void bearssl_init(void)
{
    __wrap_br_ec_p256_m31 = __real_br_ec_p256_m31;
    __wrap_br_ec_p256_m31.mulgen = bearssl_mulgen;
    __wrap_br_ec_p256_m31.muladd = bearssl_muladd;
}

/* ---- mbedTLS ---- */

/* False: the real function must do it, or report the error. */
static bool multiply_p256(const mbedtls_ecp_group *group, const mbedtls_mpi *a,
                          const mbedtls_ecp_point *p, const mbedtls_mpi *b,
                          mbedtls_ecp_point *ret_point)
{
    uint8_t point[POINT_BYTES], x[SCALAR_BYTES], y[SCALAR_BYTES];
    size_t n;
    return group->id == MBEDTLS_ECP_DP_SECP256R1 &&
           !mbedtls_ecp_point_write_binary(group, p, MBEDTLS_ECP_PF_UNCOMPRESSED, &n, point,
                                           sizeof point) &&
           (!a || !mbedtls_mpi_write_binary(a, x, sizeof x)) &&
           (!b || !mbedtls_mpi_write_binary(b, y, sizeof y)) &&
           multiply(point, a ? x : NULL, sizeof x, b ? y : NULL, sizeof y) &&
           !mbedtls_ecp_point_read_binary(group, ret_point, point, sizeof point);
}

static bool multiply_x25519(const mbedtls_ecp_group *group, const mbedtls_mpi *a,
                            const mbedtls_ecp_point *p, mbedtls_ecp_point *ret_point)
{
    uint8_t point[SCALAR_BYTES], x[SCALAR_BYTES], result[SCALAR_BYTES];
    size_t n;
    return group->id == MBEDTLS_ECP_DP_CURVE25519 &&
           !mbedtls_ecp_point_write_binary(group, p, MBEDTLS_ECP_PF_UNCOMPRESSED, &n, point,
                                           sizeof point) &&
           !mbedtls_mpi_write_binary_le(a, x, sizeof x) && ossl_x25519(result, x, point) &&
           !mbedtls_ecp_point_read_binary(group, ret_point, result, sizeof result);
}

int __wrap_mbedtls_ecp_mul_restartable(mbedtls_ecp_group *group, mbedtls_ecp_point *ret_point,
                                       const mbedtls_mpi *a, const mbedtls_ecp_point *p,
                                       int (*random)(void *, uint8_t *, size_t), void *ctx,
                                       mbedtls_ecp_restart_ctx *restart)
{
    const bool generator = p == &group->G;
    if (multiply_x25519(group, a, p, ret_point) ||
        multiply_p256(group, generator ? NULL : a, p, generator ? a : NULL, ret_point))
        return 0;
    return __real_mbedtls_ecp_mul_restartable(group, ret_point, a, p, random, ctx, restart);
}

int __wrap_mbedtls_ecp_muladd_restartable(mbedtls_ecp_group *group, mbedtls_ecp_point *ret_point,
                                          const mbedtls_mpi *b, const mbedtls_ecp_point *other,
                                          const mbedtls_mpi *a, const mbedtls_ecp_point *p,
                                          mbedtls_ecp_restart_ctx *restart)
{
    if (other == &group->G && multiply_p256(group, a, p, b, ret_point))
        return 0;
    return __real_mbedtls_ecp_muladd_restartable(group, ret_point, b, other, a, p, restart);
}
