/* What the files of this folder that call mbedTLS share. */
#ifndef DRIVERS_CRYPTO_CRYPTO_INT_H
#define DRIVERS_CRYPTO_CRYPTO_INT_H

#include <mbedtls/pk.h>
#include <mbedtls/psa_util.h>
#include <mbedtls/x509_crt.h>

#include "drivers/crypto/cert_serial.h"
#include "lib/port/crypto.h"

struct crypto_key {
    mbedtls_pk_context pk;
};

/* mbedTLS takes memory through base/mem.h from the first use on. Call before anything else.
 * Only one thread of a process may use it. */
void crypto_setup(void);
/* Calls a function whose last two arguments, the random number generator, are gone in 4.x. */
#if MBEDTLS_VERSION_MAJOR < 4
#define WITH_RNG(function, ...) function(__VA_ARGS__, mbedtls_psa_get_random, MBEDTLS_PSA_RANDOM_STATE)
#else
#define WITH_RNG(function, ...) function(__VA_ARGS__)
#endif
/* -E_* with mbedTLS's own words behind what was being done. */
int crypto_failed(struct err *err, int mbedtls_rc, const char *doing);
/* Empty; NULL without memory. */
struct crypto_key *crypto_key_new(void) MUST_CHECK;
/* Adds all to an empty chain. -E_UNSUPPORTED, without a message: there is none, or one is not of the
 * cluster's own form. -E_NOMEM. */
int crypto_load_certificates(struct str pem_or_der, mbedtls_x509_crt *chain, struct err *err) MUST_CHECK;
/* As cert_issue, with these MBEDTLS_X509_KU_* bits; 0: without that extension. */
int cert_write(const struct cert_profile *profile, unsigned key_usage, const struct crypto_key *subject,
               const struct crypto_key *issuer_key, struct str issuer_cert_pem, struct buf *out_pem,
               struct err *err) MUST_CHECK;
/* Subject of a profile as mbedTLS's writers want it; -E_LIMIT when it is longer than size. */
int cert_subject_text(const struct cert_profile *p, char *to, size_t size) MUST_CHECK;
/* The profile's names as a list in caller's storage; NULL when there are none. */
mbedtls_x509_san_list *cert_names(const struct cert_profile *p, mbedtls_x509_san_list list[CERT_MAX_NAMES * 2]);

#endif
