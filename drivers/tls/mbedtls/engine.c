/*
 * drivers/tls/engine.h on mbedTLS, for clients of their own cluster. Those peers have P-256
 * certificates straight from the cluster's CA, and a process that talks to nobody else saves the
 * memory that OpenSSL takes when it starts. Credentials of any other form are left to OpenSSL.
 */
#include <mbedtls/ssl.h>

#include "drivers/crypto/crypto_int.h"
#include "drivers/tls/engine.h"
#include "drivers/tls/messages.h"
#include "lib/base/arch.h"
#include "lib/base/identities.h"
#include "lib/codec/time.h"

enum { ALERT_RECORD_BYTES = 7, NAMES_BYTES = 4096, SECONDS_A_DAY = 24 * 3600 };

struct shared {
    mbedtls_ssl_config config;
    mbedtls_x509_crt cert, trust;
    struct crypto_key *key;
    mbedtls_ssl_session last_session;
    bool resume, has_session, verifies;
};

struct session {
    mbedtls_ssl_context ssl;
    struct shared *shared;
    char *rejection;                        /* why the server's certificate was not accepted */
    unsigned char tail[ALERT_RECORD_BYTES]; /* the last input: the library does not tell alerts */
    char server_name[];
};

static int bio_send(void *ctx, const unsigned char *p, size_t n)
{
    struct tls *t = ctx;
    buf_append(&t->out, p, n);
    return t->out.failed ? MBEDTLS_ERR_SSL_ALLOC_FAILED : (int)n;
}

static int bio_recv(void *ctx, unsigned char *p, size_t n)
{
    struct tls *t = ctx;
    struct session *s = t->session;
    n = tls_take_input(t, p, n);
    const size_t fresh = n < sizeof s->tail ? n : sizeof s->tail;
    memmove(s->tail, s->tail + fresh, sizeof s->tail - fresh);
    memcpy(s->tail + sizeof s->tail - fresh, p + n - fresh, fresh);
    return n ? (int)n : MBEDTLS_ERR_SSL_WANT_READ;
}

/* ---- contexts ---- */

static int load_pem(struct shared *c, const struct tls_config *o, struct err *err)
{
    int rc = o->trust_pem.n ? crypto_load_certificates(o->trust_pem, &c->trust, err) : 0;
    if (rc == 0 && o->trust_pem.n)
        mbedtls_ssl_conf_ca_chain(&c->config, &c->trust, NULL);
    if (rc < 0 || !o->cert_chain_pem.n)
        return rc;
    if ((rc = crypto_load_certificates(o->cert_chain_pem, &c->cert, err)) < 0)
        return rc;
    if ((rc = crypto_key_parse(o->key_pem, &c->key, err)) < 0)
        return err_wrap(err, rc, "TLS certificate");
    rc = mbedtls_ssl_conf_own_cert(&c->config, &c->cert, &c->key->pk);
    return rc ? crypto_failed(err, rc, "TLS certificate or key") : 0;
}

static int configure(struct shared *c, const struct tls_config *o)
{
    /* Our servers honour ChaCha20 in first place, so it is offered only without AES instructions.
     * The library's AES is then slow, and not constant-time. */
    enum { CHACHA_SUITES = 3 };
    static const int suites[] = {MBEDTLS_TLS1_3_CHACHA20_POLY1305_SHA256,
                                 MBEDTLS_TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
                                 MBEDTLS_TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
                                 MBEDTLS_TLS1_3_AES_128_GCM_SHA256,
                                 MBEDTLS_TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
                                 MBEDTLS_TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
                                 0};
    const int rc =
        mbedtls_ssl_config_defaults(&c->config, MBEDTLS_SSL_IS_CLIENT, MBEDTLS_SSL_TRANSPORT_STREAM,
                                    MBEDTLS_SSL_PRESET_DEFAULT);
    if (rc)
        return rc;
#if MBEDTLS_VERSION_MAJOR < 4
    WITH_RNG(mbedtls_ssl_conf_rng, &c->config);
#endif
    mbedtls_ssl_conf_authmode(&c->config,
                              c->verifies ? MBEDTLS_SSL_VERIFY_REQUIRED : MBEDTLS_SSL_VERIFY_NONE);
    mbedtls_ssl_conf_ciphersuites(&c->config, arch_has_aes() ? suites + CHACHA_SUITES : suites);
    mbedtls_ssl_conf_min_tls_version(&c->config, MBEDTLS_SSL_VERSION_TLS1_2);
    if (c->resume)
        mbedtls_ssl_conf_max_tls_version(&c->config, MBEDTLS_SSL_VERSION_TLS1_2);
    return o->alpn ? mbedtls_ssl_conf_alpn_protocols(&c->config, (const char **)o->alpn) : 0;
}

static void unload(void *state)
{
    struct shared *c = state;
    mbedtls_ssl_session_free(&c->last_session);
    mbedtls_ssl_config_free(&c->config);
    mbedtls_x509_crt_free(&c->cert);
    mbedtls_x509_crt_free(&c->trust);
    crypto_key_free(c->key);
    mem_free(c);
}

static int load(const struct tls_config *o, void **ret_shared, struct err *err)
{
    if (o->server)
        return -E_UNSUPPORTED;
    crypto_setup();
    struct shared *c = mem_zalloc(sizeof *c);
    if (!c)
        return err_set(err, E_NOMEM, "TLS context: out of memory");
    mbedtls_ssl_config_init(&c->config);
    mbedtls_x509_crt_init(&c->cert);
    mbedtls_x509_crt_init(&c->trust);
    mbedtls_ssl_session_init(&c->last_session);
    c->resume = o->resume;
    c->verifies = o->peer != TLS_PEER_NONE;
    int rc = configure(c, o);
    rc = rc ? crypto_failed(err, rc, "TLS context") : load_pem(c, o, err);
    if (rc < 0)
        unload(c);
    else
        *ret_shared = c;
    return rc;
}

/* ---- the server's certificate ---- */

static int64_t seconds(const mbedtls_x509_time *t)
{
    return time_days_from_civil(t->year, t->mon, t->day) * SECONDS_A_DAY + t->hour * 3600 +
           t->min * 60 + t->sec;
}

static void describe_names(const struct session *s, const mbedtls_x509_crt *cert, struct err *err)
{
    struct buf names CLEANUP_BUF;
    buf_init(&names, NAMES_BYTES);
    for (const mbedtls_x509_sequence *n = &cert->subject_alt_names; n; n = n->next) {
        const int type = n->buf.tag & MBEDTLS_ASN1_TAG_VALUE_MASK;
        if (type == MBEDTLS_X509_SAN_DNS_NAME || type == MBEDTLS_X509_SAN_IP_ADDRESS)
            tls_names_add(&names, str_make(n->buf.p, n->buf.len),
                          type == MBEDTLS_X509_SAN_IP_ADDRESS);
    }
    tls_error_name(err, s->server_name, &names);
}

static void describe(struct session *s, const mbedtls_x509_crt *cert, int depth, uint32_t flags)
{
    const char *who = depth ? "its issuer" : "it";
    char issuer[TLS_NAME_TEXT] = "";
    struct err err;
    if (flags & MBEDTLS_X509_BADCERT_EXPIRED) {
        tls_error_expired(&err, who, seconds(&cert->valid_to));
    } else if (flags & MBEDTLS_X509_BADCERT_FUTURE) {
        tls_error_not_yet_valid(&err, who, seconds(&cert->valid_from));
    } else if (flags & MBEDTLS_X509_BADCERT_CN_MISMATCH) {
        describe_names(s, cert, &err);
    } else if (flags & MBEDTLS_X509_BADCERT_NOT_TRUSTED) {
        (void)mbedtls_x509_dn_gets(issuer, sizeof issuer - 1, &cert->issuer); /* cut if too long */
        tls_error_authority(&err, issuer, "");
    } else {
        err_set(&err, E_UNAUTHORIZED, "%s has a weak or unsupported key or signature", who);
    }
    mem_free(s->rejection);
    s->rejection = mem_strdup(err.text);
}

static struct str der_of(const mbedtls_x509_crt *cert)
{
    return str_make(cert->raw.p, cert->raw.len);
}

static bool is_node(const mbedtls_x509_crt *cert)
{
    struct cert_info info;
    return cert_parse(der_of(cert), &info, NULL) == 0 && info.org_count == 1 &&
           identity_is_worker_group(info.orgs[0]);
}

/* Called for each certificate, the leaf last. Like the OpenSSL engine, it accepts a node's
 * certificate that starts in the future. */
static int on_certificate(void *ctx, mbedtls_x509_crt *cert, int depth, uint32_t *flags)
{
    if (depth == 0 && (*flags & MBEDTLS_X509_BADCERT_FUTURE) && is_node(cert))
        *flags &= ~(uint32_t)MBEDTLS_X509_BADCERT_FUTURE;
    if (*flags)
        describe(ctx, cert, depth, *flags);
    return 0;
}

/* ---- connections ---- */

static int open_session(struct tls *t, void *state, const char *server_name)
{
    struct shared *c = state;
    const size_t name_bytes = strlen(server_name) + 1;
    struct session *s = t->session = mem_zalloc(sizeof *s + name_bytes);
    if (!s)
        return -E_NOMEM;
    s->shared = c;
    memcpy(s->server_name, server_name, name_bytes);
    mbedtls_ssl_init(&s->ssl);
    int rc = mbedtls_ssl_setup(&s->ssl, &c->config);
    if (rc == 0) /* an empty name would be sent as one, which servers refuse to read */
        rc = mbedtls_ssl_set_hostname(&s->ssl, c->verifies || server_name[0] ? server_name : NULL);
    if (rc == 0 && c->has_session)
        rc = mbedtls_ssl_set_session(&s->ssl, &c->last_session);
    if (rc)
        return -E_NOMEM;
    mbedtls_ssl_set_bio(&s->ssl, t, bio_send, bio_recv, NULL);
    mbedtls_ssl_set_verify(&s->ssl, on_certificate, s);
    return 0;
}

static void close_session(struct tls *t)
{
    struct session *s = t->session;
    mbedtls_ssl_free(&s->ssl);
    mem_free(s->rejection);
    mem_free(s);
}

static int failure(const struct session *s, int rc, const char *doing, struct err *err)
{
    const unsigned char *record = s->tail;
    if (rc == MBEDTLS_ERR_SSL_FATAL_ALERT_MESSAGE) {
        if (record[0] == MBEDTLS_SSL_MSG_ALERT && record[1] == 3 && !record[3] && record[4] == 2)
            return tls_error_alert(err, record[ALERT_RECORD_BYTES - 1]);
        return err_set(err, E_CLOSED, "the peer sent a fatal TLS alert");
    }
    if (rc == MBEDTLS_ERR_SSL_INVALID_RECORD)
        return err_set(err, E_SYNTAX, "%s: the peer does not speak TLS on this port", doing);
    struct err words;
    if (crypto_failed(&words, rc, doing) == -E_NOMEM || rc == MBEDTLS_ERR_SSL_ALLOC_FAILED)
        return err_set(err, E_NOMEM, "%s: out of memory", doing);
    return err_set(err, E_SYNTAX, "%s", words.text);
}

static int handshake(struct tls *t, struct err *err)
{
    struct session *s = t->session;
    struct shared *c = s->shared;
    const int rc = mbedtls_ssl_handshake(&s->ssl);
    if (rc == MBEDTLS_ERR_SSL_WANT_READ)
        return -E_AGAIN;
    if (rc == MBEDTLS_ERR_X509_CERT_VERIFY_FAILED || rc == MBEDTLS_ERR_SSL_BAD_CERTIFICATE) {
        if (s->rejection)
            err_set(err, E_UNAUTHORIZED, "%s", s->rejection);
        else if (mbedtls_ssl_get_verify_result(&s->ssl) &
                 (MBEDTLS_X509_BADCERT_EXT_KEY_USAGE | MBEDTLS_X509_BADCERT_KEY_USAGE))
            tls_error_usage(err, "it", true);
        else
            err_set(err, E_UNAUTHORIZED, "it is malformed, or of an unsupported kind");
        return err_wrap(err, -E_UNAUTHORIZED, "the peer's certificate was rejected");
    }
    if (rc)
        return failure(s, rc, "TLS handshake", err);
    t->alpn = mbedtls_ssl_get_alpn_protocol(&s->ssl);
    t->version = mbedtls_ssl_get_version(&s->ssl);
    if (c->resume) { /* without a session, the next connection makes a full handshake */
        mbedtls_ssl_session_free(&c->last_session);
        mbedtls_ssl_session_init(&c->last_session);
        c->has_session = mbedtls_ssl_get_session(&s->ssl, &c->last_session) == 0;
    }
    return 0;
}

static ssize_t read_text(struct tls *t, void *p, size_t n, struct err *err)
{
    struct session *s = t->session;
    int rc;
    do /* it also asks for input after a record without text */
        rc = mbedtls_ssl_read(&s->ssl, p, n);
    while (rc == MBEDTLS_ERR_SSL_RECEIVED_NEW_SESSION_TICKET ||
           (rc == MBEDTLS_ERR_SSL_WANT_READ && buf_len(&t->in)));
    if (rc >= 0)
        return rc;
    if (rc == MBEDTLS_ERR_SSL_WANT_READ)
        return -E_AGAIN;
    return rc == MBEDTLS_ERR_SSL_PEER_CLOSE_NOTIFY ? 0 : failure(s, rc, "TLS", err);
}

static ssize_t write_text(struct tls *t, const void *p, size_t n)
{
    struct session *s = t->session;
    const int rc = mbedtls_ssl_write(&s->ssl, p, n);
    return rc > 0 ? rc : -E_CLOSED;
}

static void send_close_notify(struct tls *t)
{
    struct session *s = t->session;
    (void)mbedtls_ssl_close_notify(&s->ssl); /* the transport is closed next in any case */
}

static int peer_cert(const struct tls *t, struct cert_info *ret_info, struct err *err)
{
    const struct session *s = t->session;
    const mbedtls_x509_crt *cert = mbedtls_ssl_get_peer_cert(&s->ssl);
    if (!cert)
        return -E_NOT_FOUND;
    if (!s->shared->verifies)
        return err_set(err, E_UNAUTHORIZED,
                       "the certificate is not acceptable: it was not verified");
    return cert_parse(der_of(cert), ret_info, err);
}

static bool peer_anchored(const struct tls *t, struct str trust_pem)
{
    const struct session *s = t->session;
    const mbedtls_x509_crt *cert = mbedtls_ssl_get_peer_cert(&s->ssl);
    if (!cert)
        return true;
    mbedtls_x509_crt trust, leaf; /* a copy, without the certificates that were sent after it */
    uint32_t flags = MBEDTLS_X509_BADCERT_NOT_TRUSTED;
    mbedtls_x509_crt_init(&trust);
    mbedtls_x509_crt_init(&leaf);
    if (crypto_load_certificates(trust_pem, &trust, NULL) == 0 &&
        crypto_load_certificates(der_of(cert), &leaf, NULL) == 0)
        (void)mbedtls_x509_crt_verify(&leaf, &trust, NULL, NULL, &flags, NULL, NULL);
    mbedtls_x509_crt_free(&leaf);
    mbedtls_x509_crt_free(&trust);
    return !(flags & MBEDTLS_X509_BADCERT_NOT_TRUSTED);
}

const struct tls_engine tls_mbedtls = {
    .load = load,
    .unload = unload,
    .open = open_session,
    .close = close_session,
    .handshake = handshake,
    .read = read_text,
    .write = write_text,
    .shutdown = send_close_notify,
    .peer_cert = peer_cert,
    .peer_anchored = peer_anchored,
};
