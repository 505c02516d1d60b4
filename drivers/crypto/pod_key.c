/* Keys of pods. See port/pod_key.h. mbedTLS writes neither PKCS #8 nor a request without a name. */
#include "port/pod_key.h"

#include <mbedtls/asn1write.h>
#include <mbedtls/rsa.h>

#include "base/assert.h"
#include "drivers/crypto/crypto_int.h"
#include "drivers/crypto/ed25519.h"

enum {
    DER_BYTES = 3072, /* RSA4096 needs 2,400 */
    SEQUENCE = MBEDTLS_ASN1_CONSTRUCTED | MBEDTLS_ASN1_SEQUENCE,
    RSA_EXPONENT = 65537,
    PRIME_ROUNDS = 5, /* of Miller and Rabin, for random candidates of this size */
    CANDIDATES_A_STEP = 8,
};

#define VERSION_0         "\x02\x01\x00"
#define RSA_WITH_SHA256   "\x30\x0d\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0b\x05\x00"
#define ECDSA_WITH_SHA256 "\x30\x0a\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x02"

static const struct key_type {
    const char *name;
    size_t rsa_bits;
    mbedtls_ecp_group_id curve;
} types[] = {
    {.name = "RSA3072", .rsa_bits = 3072},
    {.name = "RSA4096", .rsa_bits = 4096},
    {.name = "ECDSAP256", .curve = MBEDTLS_ECP_DP_SECP256R1},
    {.name = "ECDSAP384", .curve = MBEDTLS_ECP_DP_SECP384R1},
    {.name = "ECDSAP521", .curve = MBEDTLS_ECP_DP_SECP521R1},
    {.name = "ED25519"},
};

struct der { /* written from its end towards its beginning, as mbedTLS does */
    unsigned char bytes[DER_BYTES];
    size_t size;
};

struct pod_key {
    const struct key_type *type;
    mbedtls_pk_context pk;
    mbedtls_mpi primes[2];
    size_t prime_count;
    struct der private, request;
};

/* ---- DER ---- */

static struct str der_str(const struct der *d)
{
    return str_make(d->bytes + DER_BYTES - d->size, d->size);
}

static void prepend(struct der *d, struct str s)
{
    ASSERT(s.n <= DER_BYTES - d->size);
    d->size += s.n;
    memcpy(d->bytes + DER_BYTES - d->size, s.p, s.n);
}

/* All that is written becomes the content of one element. */
static void wrap(struct der *d, unsigned char tag)
{
    unsigned char *at = d->bytes + DER_BYTES - d->size;
    int n = mbedtls_asn1_write_len(&at, d->bytes, d->size);
    ASSERT(n > 0);
    d->size += (size_t)n;
    prepend(d, str_make(&tag, 1));
}

/* Around the algorithm's own form of the key (RFC 5208). */
static void wrap_private(struct der *d, struct str algorithm)
{
    wrap(d, MBEDTLS_ASN1_OCTET_STRING);
    prepend(d, algorithm);
    prepend(d, STR(VERSION_0));
    wrap(d, SEQUENCE);
}

/* What a request signs (RFC 2986): an empty subject, the key, no attributes. */
static void write_info(struct der *d, const struct der *public)
{
    prepend(d, STR("\xa0\x00"));
    prepend(d, der_str(public));
    prepend(d, STR(VERSION_0 "\x30\x00"));
    wrap(d, SEQUENCE);
}

static void write_request(struct der *d, const struct der *info, struct str algorithm,
                          struct str signature)
{
    prepend(d, signature);
    prepend(d, STR("\x00"));
    wrap(d, MBEDTLS_ASN1_BIT_STRING);
    prepend(d, algorithm);
    prepend(d, der_str(info));
    wrap(d, SEQUENCE);
}

/* The first element within a SubjectPublicKeyInfo of our own. */
static struct str algorithm_of(const struct der *public)
{
    const unsigned char *at = public->bytes + DER_BYTES - public->size;
    at += 2 + (at[1] & 0x80 ? at[1] & 0x7f : 0);
    return str_make(at, 2 + (size_t)at[1]);
}

/* ---- the types; their results are mbedTLS's ---- */

static void make_ed25519(struct pod_key *k)
{
    uint8_t seed[ED25519_BYTES], key[ED25519_BYTES], signature[ED25519_SIGNATURE_BYTES];
    struct der public = {0}, info = {0};
    crypto_random(seed, sizeof seed);
    ed25519_public(seed, key);
    prepend(&public, str_make(key, sizeof key));
    prepend(&public, STR(ED25519_KEY_HEAD));
    write_info(&info, &public);
    ed25519_sign(seed, der_str(&info), signature);
    write_request(&k->request, &info, STR(ED25519_ALGORITHM),
                  str_make(signature, sizeof signature));
    prepend(&k->private, str_make(seed, sizeof seed));
    wrap(&k->private, MBEDTLS_ASN1_OCTET_STRING);
    wrap_private(&k->private, STR(ED25519_ALGORITHM));
    mem_wipe(seed, sizeof seed);
}

static int write_key(struct pod_key *k, struct str signed_with)
{
    uint8_t digest[SHA256_BYTES], signature[MBEDTLS_PK_SIGNATURE_MAX_SIZE];
    struct der public = {0}, info = {0};
    size_t n = 0;
    int public_size = mbedtls_pk_write_pubkey_der(&k->pk, public.bytes, DER_BYTES);
    int private_size = mbedtls_pk_write_key_der(&k->pk, k->private.bytes, DER_BYTES);
    if (public_size <= 0 || private_size <= 0)
        return MBEDTLS_ERR_PK_ALLOC_FAILED;
    public.size = (size_t)public_size;
    k->private.size = (size_t)private_size;
    wrap_private(&k->private, algorithm_of(&public));
    write_info(&info, &public);
    sha256_of(der_str(&info), digest);
    int rc = mbedtls_pk_sign(&k->pk, MBEDTLS_MD_SHA256, digest, sizeof digest, signature,
                             sizeof signature, &n, crypto_rng, NULL);
    if (rc == 0)
        write_request(&k->request, &info, signed_with, str_make(signature, n));
    return rc;
}

static int make_ecdsa(struct pod_key *k)
{
    int rc = mbedtls_pk_setup(&k->pk, mbedtls_pk_info_from_type(MBEDTLS_PK_ECKEY));
    rc = rc ? rc : mbedtls_ecp_gen_key(k->type->curve, mbedtls_pk_ec(k->pk), crypto_rng, NULL);
    return rc ? rc : write_key(k, STR(ECDSA_WITH_SHA256));
}

/* With their two highest bits set, two of them make a product of the full size. */
static int try_candidate(struct pod_key *k)
{
    mbedtls_mpi *p = &k->primes[k->prime_count];
    size_t bits = k->type->rsa_bits / 2;
    mbedtls_mpi_uint rest = 0;
    int rc = mbedtls_mpi_fill_random(p, bits / 8, crypto_rng, NULL);
    rc = rc ? rc : mbedtls_mpi_set_bit(p, bits - 1, 1);
    rc = rc ? rc : mbedtls_mpi_set_bit(p, bits - 2, 1);
    rc = rc ? rc : mbedtls_mpi_set_bit(p, 0, 1);
    rc = rc ? rc : mbedtls_mpi_mod_int(&rest, p, RSA_EXPONENT);
    rc = rc ? rc : mbedtls_mpi_is_prime_ext(p, PRIME_ROUNDS, crypto_rng, NULL);
    if (rc == 0 && rest != 1) /* else the exponent has no inverse */
        k->prime_count++;
    return rc == MBEDTLS_ERR_MPI_NOT_ACCEPTABLE ? 0 : rc;
}

static int make_rsa(struct pod_key *k)
{
    mbedtls_mpi exponent;
    int rc = 0;
    for (int i = 0; i < CANDIDATES_A_STEP && rc == 0 && k->prime_count < 2; i++)
        rc = try_candidate(k);
    if (rc || k->prime_count < 2)
        return rc;
    mbedtls_mpi_init(&exponent);
    rc = mbedtls_mpi_lset(&exponent, RSA_EXPONENT);
    rc = rc ? rc : mbedtls_pk_setup(&k->pk, mbedtls_pk_info_from_type(MBEDTLS_PK_RSA));
    mbedtls_rsa_context *rsa = mbedtls_pk_rsa(k->pk);
    rc = rc ? rc : mbedtls_rsa_import(rsa, NULL, &k->primes[0], &k->primes[1], NULL, &exponent);
    rc = rc ? rc : mbedtls_rsa_complete(rsa);
    rc = rc ? rc : mbedtls_rsa_check_privkey(rsa);
    mbedtls_mpi_free(&exponent);
    return rc ? rc : write_key(k, STR(RSA_WITH_SHA256));
}

/* ---- the port ---- */

int pod_key_new(const char *type, struct pod_key **ret_key)
{
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (!cstr_eq(types[i].name, type))
            continue;
        struct pod_key *k = mem_zalloc(sizeof *k);
        if (!k)
            return -E_NOMEM;
        crypto_setup();
        k->type = &types[i];
        mbedtls_pk_init(&k->pk);
        mbedtls_mpi_init(&k->primes[0]);
        mbedtls_mpi_init(&k->primes[1]);
        *ret_key = k;
        return 0;
    }
    return -E_UNSUPPORTED;
}

void pod_key_free(struct pod_key *k)
{
    if (!k)
        return;
    mbedtls_pk_free(&k->pk);
    mbedtls_mpi_free(&k->primes[0]);
    mbedtls_mpi_free(&k->primes[1]);
    mem_free_secret(k, sizeof *k);
}

int pod_key_make(struct pod_key *k)
{
    int rc = 0;
    ASSERT(!k->request.size);
    if (k->type->rsa_bits)
        rc = make_rsa(k);
    else if (k->type->curve != MBEDTLS_ECP_DP_NONE)
        rc = make_ecdsa(k);
    else
        make_ed25519(k);
    if (rc)
        return -E_INTERNAL;
    return k->request.size ? 0 : -E_AGAIN;
}

struct str pod_key_private(const struct pod_key *k)
{
    return der_str(&k->private);
}

struct str pod_key_request(const struct pod_key *k)
{
    return der_str(&k->request);
}
