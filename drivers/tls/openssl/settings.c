/* What is offered to peers, and the callbacks of a handshake. See session.h. */
#include <openssl/err.h>
#include <openssl/rand.h>
#include <stdlib.h>
#include <time.h>

#include "drivers/tls/openssl/session.h"
#include "drivers/tls/openssl/verify.h"
#include "lib/base/arch.h"

#define TLS13_CIPHERS "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"
/* For a CPU without AES instructions. */
#define TLS13_CHACHA_FIRST \
    "TLS_CHACHA20_POLY1305_SHA256:TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384"
#define TLS12_CIPHERS                                                                          \
    "ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384:" \
    "ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305"
/* Go's client offers these too, last, and some appliances have nothing better. */
#define TLS12_CLIENT_CIPHERS                                                             \
    TLS12_CIPHERS ":ECDHE-ECDSA-AES128-SHA:ECDHE-RSA-AES128-SHA:ECDHE-ECDSA-AES256-SHA:" \
                  "ECDHE-RSA-AES256-SHA"
/* A client sends key shares for the groups with a star. */
#define GROUPS "*X25519MLKEM768:*X25519:P-256:P-384:P-521"
#define SIGNATURES                                                                  \
    "ecdsa_secp256r1_sha256:ecdsa_secp384r1_sha384:ecdsa_secp521r1_sha512:ed25519:" \
    "rsa_pss_rsae_sha256:rsa_pss_rsae_sha384:rsa_pss_rsae_sha512:"                  \
    "rsa_pss_pss_sha256:rsa_pss_pss_sha384:rsa_pss_pss_sha512:"                     \
    "rsa_pkcs1_sha256:rsa_pkcs1_sha384:rsa_pkcs1_sha512"

enum { TICKET_LIFE_S = 3600, TICKET_KEYS_BYTES = 80 };

static int verify_peer(X509_STORE_CTX *presented, void *unused)
{
    const SSL *ssl = X509_STORE_CTX_get_ex_data(presented, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct openssl_session *s = SSL_get_app_data(ssl);
    struct openssl_shared *shared = s->shared;
    struct err err = {0};
    int problem = X509_V_ERR_CERT_UNTRUSTED;
    (void)unused;
    if (shared->peer != TLS_PEER_NONE)
        problem = openssl_verify_peer(presented, &shared->anchors,
                                      shared->server ? NULL : s->server_name, s->tls->names, &err);
    s->only_expired = problem == X509_V_ERR_CERT_HAS_EXPIRED && shared->server &&
                      openssl_verify_expired_client(presented, &shared->anchors);
    X509_STORE_CTX_set_error(presented, problem);
    ERR_clear_error(); /* of paths that failed; SSL_get_error would take them as fatal */
    mem_free(s->rejection);
    s->rejection = problem != X509_V_OK && err.code ? mem_strdup(err.text) : NULL;
    return problem == X509_V_OK || shared->peer != TLS_PEER_REQUIRED;
}

static void note_alert(const SSL *ssl, int where, int alert)
{
    struct openssl_session *s = where & SSL_CB_ALERT ? SSL_get_app_data(ssl) : NULL;
    if (s)
        *(where & SSL_CB_READ ? &s->alert_received : &s->alert_sent) = alert & 0xff;
}

static int select_alpn(SSL *ssl, const unsigned char **out, unsigned char *out_bytes,
                       const unsigned char *offered, unsigned offered_bytes, void *unused)
{
    const struct openssl_session *s = SSL_get_app_data(ssl);
    (void)unused;
    if (!s->shared->alpn_bytes)
        return SSL_TLSEXT_ERR_NOACK;
    return SSL_select_next_proto((unsigned char **)out, out_bytes, s->shared->alpn_wire,
                                 s->shared->alpn_bytes, offered,
                                 offered_bytes) == OPENSSL_NPN_NEGOTIATED
               ? SSL_TLSEXT_ERR_OK
               : SSL_TLSEXT_ERR_ALERT_FATAL;
}

static int mark_ticket(SSL *ssl, void *unused)
{
    (void)unused;
    return SSL_get_verify_result(ssl) == X509_V_OK ||
           SSL_SESSION_set1_ticket_appdata(SSL_get_session(ssl), "rejected", sizeof "rejected");
}

/* A client whose certificate was rejected, or has expired since, must show it again. */
static SSL_TICKET_RETURN judge_ticket(SSL *ssl, SSL_SESSION *session, const unsigned char *key_name,
                                      size_t key_name_bytes, SSL_TICKET_STATUS status, void *unused)
{
    void *mark;
    size_t mark_bytes;
    (void)ssl, (void)key_name, (void)key_name_bytes, (void)unused;
    if (status != SSL_TICKET_SUCCESS && status != SSL_TICKET_SUCCESS_RENEW)
        return SSL_TICKET_RETURN_IGNORE_RENEW;
    const X509 *peer = SSL_SESSION_get0_peer(session);
    if (!SSL_SESSION_get0_ticket_appdata(session, &mark, &mark_bytes) || mark_bytes ||
        (peer && openssl_time_s(X509_get0_notAfter(peer)) < time(NULL)))
        return SSL_TICKET_RETURN_IGNORE_RENEW;
    return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW;
}

static bool configure(SSL_CTX *ctx, bool server)
{
    /* The lists above and verify.c set the limits. A level would also refuse to send a chain that
     * ends in an old root. */
    SSL_CTX_set_security_level(ctx, 0);
    SSL_CTX_set_options(ctx, SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_read_ahead(ctx, 1); /* one call of the BIO for a record, not two */
    SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_cert_verify_callback(ctx, verify_peer, NULL);
    SSL_CTX_set_info_callback(ctx, note_alert);
    openssl_verify_prepare(SSL_CTX_get_cert_store(ctx));
    if (server) {
        SSL_CTX_set_options(ctx, SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
        SSL_CTX_set_alpn_select_cb(ctx, select_alpn, NULL);
        SSL_CTX_set_timeout(ctx, TICKET_LIFE_S);
    } else {
        /* Like Go, which never renegotiates either, accept servers that lack RFC 5746. */
        SSL_CTX_set_options(ctx, SSL_OP_LEGACY_SERVER_CONNECT);
    }
    return (!server || SSL_CTX_set_session_ticket_cb(ctx, mark_ticket, judge_ticket, NULL)) &&
           SSL_CTX_set_min_proto_version(ctx, TLS1_2_VERSION) &&
           SSL_CTX_set_ciphersuites(ctx, arch_has_aes() ? TLS13_CIPHERS : TLS13_CHACHA_FIRST) &&
           SSL_CTX_set_cipher_list(ctx, server ? TLS12_CIPHERS : TLS12_CLIENT_CIPHERS) &&
           SSL_CTX_set1_groups_list(ctx, GROUPS) && SSL_CTX_set1_sigalgs_list(ctx, SIGNATURES);
}

/* Whoever learns the keys can decrypt the TLS 1.2 sessions of their tickets. */
static bool rotate_ticket_keys(SSL_CTX *ctx)
{
    static int64_t rotated_s;
    unsigned char keys[TICKET_KEYS_BYTES];
    const int64_t now_s = time(NULL);
    if (llabs(now_s - rotated_s) < TICKET_LIFE_S)
        return true;
    const bool ok = RAND_priv_bytes(keys, sizeof keys) == 1 &&
                    SSL_CTX_set_tlsext_ticket_keys(ctx, keys, sizeof keys) == 1;
    mem_wipe(keys, sizeof keys);
    if (ok)
        rotated_s = now_s;
    return ok;
}

SSL *openssl_ssl_new(bool server)
{
    static SSL_CTX *contexts[2]; /* all TLS of a process runs in one thread */
    if (!contexts[server]) {
        SSL_CTX *ctx = SSL_CTX_new(server ? TLS_server_method() : TLS_client_method());
        if (!ctx || !configure(ctx, server)) {
            SSL_CTX_free(ctx);
            return NULL;
        }
        contexts[server] = ctx;
    }
    return !server || rotate_ticket_keys(contexts[server]) ? SSL_new(contexts[server]) : NULL;
}
