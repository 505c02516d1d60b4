/* See port/peer_tls.h. BearSSL's engine does the work; here are keys, trust and names. */
#include "lib/port/peer_tls.h"

#include <bearssl.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/arena.h"
#include "lib/base/mem.h"
#include "lib/codec/pem.h"
#include "lib/port/crypto.h"

enum { IDENTITY_MOST = 64 * 1024, DAYS_TO_1970 = 719528, DAY_S = 86400, POINT_MOST = 133 };

struct peer_tls_identity {
    uint32_t refs;
    struct arena arena; /* everything below */
    br_x509_certificate *chain;
    size_t chain_count;
    br_ec_private_key key;
    br_x509_trust_anchor *anchors;
    size_t anchor_count;
};

struct peer_tls {
    struct peer_tls_identity *id;
    bool server;
    union {
        br_ssl_client_context client;
        br_ssl_server_context server;
    } as;
    br_ssl_engine_context *engine; /* of the one that is used */
    br_x509_minimal_context x509;
    br_name_element element;
    char name[PEER_TLS_NAME];
    unsigned char buffer[BR_SSL_BUFSIZE_BIDI];
};

/* ---- identity ---- */

static struct str keep(struct peer_tls_identity *id, const void *p, size_t n)
{
    void *copy = arena_alloc(&id->arena, n ? n : 1);
    if (!copy)
        return (struct str){0};
    memcpy(copy, p, n);
    return str_make(copy, n);
}

struct dn {
    struct buf bytes;
};

static void append_dn(void *ctx, const void *p, size_t n)
{
    struct dn *dn = ctx;
    buf_append(&dn->bytes, p, n);
}

static int take_anchor(struct peer_tls_identity *id, struct str der, struct err *err)
{
    br_x509_decoder_context d;
    struct dn dn;
    buf_init(&dn.bytes, IDENTITY_MOST);
    br_x509_decoder_init(&d, append_dn, &dn);
    br_x509_decoder_push(&d, der.p, der.n);
    br_x509_pkey *key = br_x509_decoder_get_pkey(&d);
    int rc = 0;
    if (!key || key->key_type != BR_KEYTYPE_EC || key->key.ec.curve != BR_EC_secp256r1 || dn.bytes.failed)
        rc = err_set(err, E_INVALID, "peer CA: not a certificate with a P-256 key (%d)",
                     br_x509_decoder_last_error(&d));
    if (rc == 0) {
        struct str name = keep(id, buf_str(&dn.bytes).p, buf_len(&dn.bytes)), q = keep(id, key->key.ec.q, key->key.ec.qlen);
        if (!name.p || !q.p)
            rc = err_set(err, E_NOMEM, "out of memory");
        id->anchors[id->anchor_count++] = (br_x509_trust_anchor){
            .dn = {(unsigned char *)name.p, name.n},
            .flags = BR_X509_TA_CA,
            .pkey = {.key_type = BR_KEYTYPE_EC,
                     .key.ec = {.curve = BR_EC_secp256r1, .q = (unsigned char *)q.p, .qlen = q.n}},
        };
    }
    buf_done(&dn.bytes);
    return rc;
}

static int take_key(struct peer_tls_identity *id, struct str der, struct err *err)
{
    br_skey_decoder_context d;
    br_skey_decoder_init(&d);
    br_skey_decoder_push(&d, der.p, der.n);
    const br_ec_private_key *key = br_skey_decoder_get_ec(&d);
    int rc = 0;
    if (!key || key->curve != BR_EC_secp256r1) {
        rc = err_set(err, E_INVALID, "key of the peer: not a P-256 key (%d)", br_skey_decoder_last_error(&d));
    } else {
        struct str x = keep(id, key->x, key->xlen);
        id->key = (br_ec_private_key){.curve = key->curve, .x = (unsigned char *)x.p, .xlen = x.n};
        if (!x.p)
            rc = err_set(err, E_NOMEM, "out of memory");
    }
    mem_wipe(&d, sizeof d);
    return rc;
}

static int find_key(struct peer_tls_identity *id, struct str pem, struct str *ret_der, struct err *err)
{
    struct err ignored = {0};
    if (pem_find(&id->arena, pem, "EC PRIVATE KEY", ret_der, &ignored) == 0)
        return 0;
    return pem_find(&id->arena, pem, "PRIVATE KEY", ret_der, err);
}

/* Decodes all certificates of a text, of which there must be one. */
static int decode_certs(struct peer_tls_identity *id, struct str pem, br_x509_certificate **ret_certs,
                        size_t *ret_count, struct err *err)
{
    struct pem_block block;
    size_t blocks = 0, count = 0;
    for (struct str rest = pem; pem_next(&rest, &block, NULL) == 0;)
        blocks++;
    br_x509_certificate *certs = arena_alloc(&id->arena, (blocks + 1) * sizeof *certs);
    if (!certs)
        return err_set(err, E_NOMEM, "out of memory");
    while (pem_next(&pem, &block, NULL) == 0) {
        struct str der;
        if (!str_is(block.label, "CERTIFICATE"))
            continue;
        int rc = pem_decode(&id->arena, &block, &der);
        if (rc < 0)
            return err_set(err, -rc, "decoding a certificate: %s", err_text(rc));
        certs[count++] = (br_x509_certificate){(unsigned char *)der.p, der.n};
    }
    *ret_certs = certs;
    *ret_count = count;
    return count ? 0 : err_set(err, E_NOT_FOUND, "no PEM certificate found");
}

static int take_anchors(struct peer_tls_identity *id, struct str pem, struct err *err)
{
    br_x509_certificate *certs = NULL;
    size_t count = 0;
    int rc = decode_certs(id, pem, &certs, &count, err);
    if (rc == 0 && !(id->anchors = arena_alloc(&id->arena, count * sizeof *id->anchors)))
        rc = err_set(err, E_NOMEM, "out of memory");
    for (size_t i = 0; rc == 0 && i < count; i++)
        rc = take_anchor(id, str_make(certs[i].data, certs[i].data_len), err);
    return rc;
}

int peer_tls_identity_new(struct str cert_pem, struct str key_pem, struct str ca_pem,
                          struct peer_tls_identity **ret_identity, struct err *err)
{
    struct peer_tls_identity *id = mem_zalloc(sizeof *id);
    struct str der;
    if (!id)
        return err_set(err, E_NOMEM, "out of memory");
    id->refs = 1;
    arena_init(&id->arena, IDENTITY_MOST);
    int rc = take_anchors(id, ca_pem, err);
    if (rc == 0 && (rc = find_key(id, key_pem, &der, err)) == 0)
        rc = take_key(id, der, err);
    if (rc == 0)
        rc = decode_certs(id, cert_pem, &id->chain, &id->chain_count, err);
    if (rc < 0)
        peer_tls_identity_unref(id);
    else
        *ret_identity = id;
    return rc;
}

struct peer_tls_identity *peer_tls_identity_ref(struct peer_tls_identity *id)
{
    id->refs++;
    return id;
}

void peer_tls_identity_unref(struct peer_tls_identity *id)
{
    if (!id || --id->refs)
        return;
    if (id->key.x)
        mem_wipe(id->key.x, id->key.xlen);
    arena_done(&id->arena);
    mem_free(id);
}

/* ---- connection ---- */

/* The first DNS name among the alternative names: the only place where our certificates have one. */
static const unsigned char dns_name[] = {0, 2};

static void set_trust(struct peer_tls *t, int64_t now_s)
{
    br_x509_minimal_init(&t->x509, &br_sha256_vtable, t->id->anchors, t->id->anchor_count);
    br_x509_minimal_set_ecdsa(&t->x509, br_ec_get_default(), br_ecdsa_vrfy_asn1_get_default());
    br_x509_minimal_set_hash(&t->x509, br_sha256_ID, &br_sha256_vtable);
    br_x509_minimal_set_time(&t->x509, (uint32_t)(now_s / DAY_S + DAYS_TO_1970), (uint32_t)(now_s % DAY_S));
    t->element = (br_name_element){.oid = dns_name, .buf = t->name, .len = sizeof t->name};
    br_x509_minimal_set_name_elements(&t->x509, &t->element, 1);
    br_ssl_engine_set_x509(t->engine, &t->x509.vtable);
}

static void set_algorithms(struct peer_tls *t)
{
    enum { AES = BR_TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, CHACHA = BR_TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256 };
    /* BearSSL uses AES instructions only on x86, and its ChaCha20 is faster than its constant-time AES. An end
     * without them gets its choice: a server insists, and otherwise the client's order counts. */
    const bool fast_aes = br_aes_x86ni_ctr_get_vtable() != NULL;
    const uint16_t suites[] = {fast_aes ? AES : CHACHA, fast_aes ? CHACHA : AES};
    unsigned char seed[32];
    br_ssl_engine_context *e = t->engine;
    br_ssl_engine_set_versions(e, BR_TLS12, BR_TLS12);
    br_ssl_engine_set_suites(e, suites, sizeof suites / sizeof suites[0]);
    br_ssl_engine_set_default_ec(e);
    br_ssl_engine_set_default_ecdsa(e);
    br_ssl_engine_set_default_aes_gcm(e);
    br_ssl_engine_set_default_chapol(e);
    br_ssl_engine_set_hash(e, br_sha256_ID, &br_sha256_vtable);
    br_ssl_engine_set_prf_sha256(e, &br_tls12_sha256_prf);
    br_ssl_engine_add_flags(e, BR_OPT_NO_RENEGOTIATION | (fast_aes ? 0 : BR_OPT_ENFORCE_SERVER_PREFERENCES));
    br_ssl_engine_set_buffer(e, t->buffer, sizeof t->buffer, 1);
    crypto_random(seed, sizeof seed);
    br_ssl_engine_inject_entropy(e, seed, sizeof seed);
    mem_wipe(seed, sizeof seed);
}

int peer_tls_new(struct peer_tls_identity *id, const char *name, int64_t now_s, struct peer_tls **ret_tls)
{
    struct peer_tls *t = mem_zalloc(sizeof *t);
    if (!t)
        return -E_NOMEM;
    t->id = peer_tls_identity_ref(id);
    t->server = !name;
    int ok;
    if (name) {
        br_ssl_client_zero(&t->as.client);
        t->engine = &t->as.client.eng;
        set_algorithms(t);
        set_trust(t, now_s);
        br_ssl_client_set_single_ec(&t->as.client, id->chain, id->chain_count, &id->key, BR_KEYTYPE_SIGN, BR_KEYTYPE_EC,
                                    br_ec_get_default(), br_ecdsa_sign_asn1_get_default());
        ok = br_ssl_client_reset(&t->as.client, name, 0);
    } else {
        br_ssl_server_zero(&t->as.server);
        t->engine = &t->as.server.eng;
        set_algorithms(t);
        set_trust(t, now_s);
        br_ssl_server_set_trust_anchor_names_alt(&t->as.server, id->anchors, id->anchor_count);
        br_ssl_server_set_single_ec(&t->as.server, id->chain, id->chain_count, &id->key, BR_KEYTYPE_SIGN, BR_KEYTYPE_EC,
                                    br_ec_get_default(), br_ecdsa_sign_asn1_get_default());
        ok = br_ssl_server_reset(&t->as.server);
    }
    if (!ok) {
        peer_tls_free(t);
        return -E_INVALID;
    }
    *ret_tls = t;
    return 0;
}

void peer_tls_free(struct peer_tls *t)
{
    if (!t)
        return;
    peer_tls_identity_unref(t->id);
    mem_wipe(t, sizeof *t);
    mem_free(t);
}

void *peer_tls_window(struct peer_tls *t, enum peer_tls_window which, size_t *ret_n)
{
    void *p = NULL;
    *ret_n = 0;
    switch (which) {
    case PEER_TLS_FROM_NETWORK: p = br_ssl_engine_recvrec_buf(t->engine, ret_n); break;
    case PEER_TLS_TO_NETWORK: p = br_ssl_engine_sendrec_buf(t->engine, ret_n); break;
    case PEER_TLS_READ: p = br_ssl_engine_recvapp_buf(t->engine, ret_n); break;
    case PEER_TLS_WRITE: p = br_ssl_engine_sendapp_buf(t->engine, ret_n); break;
    }
    return p;
}

void peer_tls_done(struct peer_tls *t, enum peer_tls_window which, size_t n)
{
    if (!n)
        return;
    switch (which) {
    case PEER_TLS_FROM_NETWORK: br_ssl_engine_recvrec_ack(t->engine, n); break;
    case PEER_TLS_TO_NETWORK: br_ssl_engine_sendrec_ack(t->engine, n); break;
    case PEER_TLS_READ: br_ssl_engine_recvapp_ack(t->engine, n); break;
    case PEER_TLS_WRITE: br_ssl_engine_sendapp_ack(t->engine, n); break;
    }
}

void peer_tls_flush(struct peer_tls *t)
{
    br_ssl_engine_flush(t->engine, 0);
}

bool peer_tls_open(const struct peer_tls *t)
{
    unsigned state = br_ssl_engine_current_state(t->engine);
    return !(state & BR_SSL_CLOSED) && t->engine->application_data == 1;
}

static const char *describe(int error)
{
    switch (error) {
    case BR_ERR_X509_BAD_SERVER_NAME:
        return "its certificate is for a different replica; if that node was restored from a backup, wipe this one and add it again";
    case BR_ERR_X509_EXPIRED: return "its certificate is expired or not yet valid";
    case BR_ERR_X509_NOT_TRUSTED: return "its certificate is not signed by this cluster's peer CA";
    case BR_ERR_NO_CLIENT_AUTH: return "it presents no certificate";
    case BR_ERR_BAD_SIGNATURE: return "a signature is invalid";
    case BR_ERR_BAD_MAC: return "a record failed authentication";
    default: return NULL;
    }
}

int peer_tls_error(const struct peer_tls *t, const char **ret_text)
{
    int error = br_ssl_engine_last_error(t->engine);
    *ret_text = "connection closed by the peer";
    if (error == BR_ERR_OK)
        return br_ssl_engine_current_state(t->engine) & BR_SSL_CLOSED ? -E_CLOSED : 0;
    const char *known = describe(error);
    bool certificate = error > BR_ERR_X509_OK && error <= BR_ERR_X509_NOT_TRUSTED;
    if (known)
        *ret_text = known;
    else if (certificate)
        *ret_text = "its certificate is not acceptable";
    else if (error >= BR_ERR_RECV_FATAL_ALERT)
        *ret_text = "the peer rejected the handshake";
    else
        *ret_text = "no TLS between replicas";
    return certificate || error == BR_ERR_NO_CLIENT_AUTH ? -E_UNAUTHORIZED : -E_INVALID;
}

const char *peer_tls_name(const struct peer_tls *t)
{
    return peer_tls_open(t) && t->element.status == 1 ? t->name : "";
}
