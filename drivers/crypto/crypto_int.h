/* What the files of this folder share. */
#ifndef DRIVERS_CRYPTO_CRYPTO_INT_H
#define DRIVERS_CRYPTO_CRYPTO_INT_H

#include <mbedtls/ecp.h>
#include <mbedtls/pk.h>
#include <mbedtls/x509_crt.h>

#include "port/crypto.h"

struct crypto_key {
    mbedtls_pk_context pk;
};

/* mbedTLS takes memory through base/mem.h from the first use on. Call before anything else. */
void crypto_setup(void);
/* That, and PSA, which only TLS needs. With musl it reads /dev/random. May be called again after a failure. */
int crypto_setup_tls(struct err *err) MUST_CHECK;
int crypto_rng(void *ctx, unsigned char *p, size_t n); /* mbedTLS's f_rng */
/* mbedTLS's hook for P-256 and Curve25519; of other curves it answers that it does not have them. */
int ecp_fast_mul(const mbedtls_ecp_group *grp, mbedtls_ecp_point *R, const mbedtls_mpi *m,
                 const mbedtls_ecp_point *P);
/* -E_* with mbedTLS's own words behind what was being done. */
int crypto_failed(struct err *err, int mbedtls_rc, const char *doing);
/* What a parsed certificate says. */
int cert_read(const mbedtls_x509_crt *c, struct cert_info *ret_info, struct err *err) MUST_CHECK;
void cert_time(int64_t s, char out[16]); /* as mbedTLS's writer wants it */
/* Subject of a profile as mbedTLS's writers want it; -E_LIMIT when it is longer than size. */
int cert_subject_text(const struct cert_profile *p, char *to, size_t size) MUST_CHECK;
/* The profile's names as a list in caller's storage; NULL when there are none. */
mbedtls_x509_san_list *cert_names(const struct cert_profile *p, mbedtls_x509_san_list list[CERT_MAX_NAMES * 2]);
int cert_set_extended_usage(mbedtls_x509write_cert *w, unsigned use); /* mbedTLS's code, not -E_* */
/* Copies PEM so that a NUL follows it, which the parser wants; mem_free_secret. */
char *crypto_terminated(struct str pem) MUST_CHECK;

#endif
