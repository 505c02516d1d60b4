/* drivers/tls/engine.h on OpenSSL, which reads and writes the connection's buffers through a BIO.
 */
#include <openssl/err.h>

#include "drivers/tls/messages.h"
#include "drivers/tls/openssl/session.h"

/* ---- the BIO ---- */

static int bio_write(BIO *bio, const char *p, size_t n, size_t *ret_n)
{
    struct tls *t = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    buf_append(&t->out, p, n);
    *ret_n = t->out.failed ? 0 : n;
    return !t->out.failed;
}

static int bio_read(BIO *bio, char *p, size_t n, size_t *ret_n)
{
    BIO_clear_retry_flags(bio);
    *ret_n = tls_take_input(BIO_get_data(bio), p, n);
    if (*ret_n == 0)
        BIO_set_retry_read(bio);
    return *ret_n > 0;
}

static long bio_control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio, (void)number, (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

static BIO *bio_new(struct tls *t)
{
    static BIO_METHOD *method;
    if (!method && (method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "buffers"))) {
        BIO_meth_set_write_ex(method, bio_write);
        BIO_meth_set_read_ex(method, bio_read);
        BIO_meth_set_ctrl(method, bio_control);
    }
    BIO *bio = method ? BIO_new(method) : NULL;
    if (bio) {
        BIO_set_data(bio, t);
        BIO_set_init(bio, 1);
    }
    return bio;
}

/* ---- contexts ---- */

static void unload(void *state)
{
    struct openssl_shared *shared = state;
    openssl_identity_done(&shared->identity);
    openssl_anchors_done(&shared->anchors);
    SSL_SESSION_free(shared->last_session);
    mem_free(shared);
}

static int fill(struct openssl_shared *shared, const struct tls_config *c, struct err *err)
{
    int rc = 0;
    for (const char *const *protocol = c->alpn; protocol && *protocol; protocol++) {
        const size_t n = strlen(*protocol);
        if (shared->alpn_bytes + 1 + n > sizeof shared->alpn_wire)
            return err_set(err, E_LIMIT, "TLS context: too many application protocols");
        shared->alpn_wire[shared->alpn_bytes] = (unsigned char)n;
        memcpy(shared->alpn_wire + shared->alpn_bytes + 1, *protocol, n);
        shared->alpn_bytes += 1 + (unsigned)n;
    }
    if (c->server || c->cert_chain_pem.n)
        rc = openssl_identity_init(&shared->identity, c->cert_chain_pem, c->key_pem, err);
    if (rc < 0)
        return err_wrap(err, rc, "TLS certificate or key");
    if (c->trust_pin.n && c->trust_pin.n != SHA256_BYTES)
        return err_set(err, E_BAD_REQUEST, "TLS context: a public key pin has 32 bytes");
    rc = openssl_anchors_init(&shared->anchors, c->trust_pem, err);
    shared->anchors.accept_early = c->accept_early;
    shared->anchors.pinned = c->trust_pin.n > 0;
    if (shared->anchors.pinned)
        memcpy(shared->anchors.pin, c->trust_pin.p, SHA256_BYTES);
    return rc < 0 ? err_wrap(err, rc, "trusted CA certificates") : 0;
}

static int load(const struct tls_config *c, void **ret_shared, struct err *err)
{
    if (!OPENSSL_init_ssl(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_LOAD_SSL_STRINGS, NULL))
        return err_set(err, E_NOMEM, "cannot initialise OpenSSL: out of memory");
    struct openssl_shared *shared = mem_alloc(sizeof *shared);
    if (!shared)
        return err_set(err, E_NOMEM, "TLS context: out of memory");
    *shared = (struct openssl_shared){
        .peer = c->peer, .server = c->server, .resume = c->resume, .alpn = c->alpn};
    crypto_random(shared->id, sizeof shared->id);
    const int rc = fill(shared, c, err);
    ERR_clear_error();
    if (rc < 0)
        unload(shared);
    else
        *ret_shared = shared;
    return rc;
}

/* ---- connections ---- */

static bool prepare_server(struct openssl_session *s)
{
    static const int modes[] = {
        [TLS_PEER_NONE] = SSL_VERIFY_NONE,
        [TLS_PEER_OPTIONAL] = SSL_VERIFY_PEER,
        [TLS_PEER_REQUIRED] = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
    };
    SSL_set_accept_state(s->ssl);
    SSL_set_verify(s->ssl, modes[s->shared->peer], NULL);
    if (s->shared->peer == TLS_PEER_OPTIONAL &&
        !openssl_anchors_announce(&s->shared->anchors, s->ssl))
        return false;
    return SSL_set_num_tickets(s->ssl, s->shared->resume && s->shared->peer == TLS_PEER_NONE);
}

static bool prepare_client(struct openssl_session *s)
{
    const struct openssl_shared *shared = s->shared;
    struct net_addr addr;
    SSL_set_connect_state(s->ssl);
    SSL_set_verify(s->ssl, SSL_VERIFY_PEER, NULL);
    /* SNI carries no addresses (RFC 6066, section 3). */
    if (s->server_name[0] && net_addr_parse(str_of(s->server_name), false, &addr) < 0 &&
        !SSL_set_tlsext_host_name(s->ssl, s->server_name))
        return false;
    if (shared->alpn_bytes && SSL_set_alpn_protos(s->ssl, shared->alpn_wire, shared->alpn_bytes))
        return false;
    return !shared->resume || (SSL_set_max_proto_version(s->ssl, TLS1_2_VERSION) &&
                               SSL_set_session(s->ssl, shared->last_session));
}

static int open_session(struct tls *t, void *state, const char *server_name)
{
    struct openssl_shared *shared = state;
    const struct openssl_identity *id = &shared->identity;
    struct str name = str_of(server_name);
    name.n -= str_ends(name, STR("."));
    if (name.n > TLSEXT_MAXLEN_host_name)
        return -E_BAD_REQUEST;
    struct openssl_session *s = t->session = mem_zalloc(sizeof *s + name.n + 1);
    if (!s)
        return -E_NOMEM;
    memcpy(s->server_name, name.p, name.n);
    s->tls = t;
    s->shared = shared;
    s->alert_received = s->alert_sent = OPENSSL_NO_ALERT;
    s->ssl = openssl_ssl_new(shared->server);
    BIO *bio = s->ssl ? bio_new(t) : NULL;
    if (!bio)
        return -E_NOMEM;
    SSL_set_bio(s->ssl, bio, bio);
    const bool ok =
        SSL_set_app_data(s->ssl, s) &&
        SSL_set_session_id_context(s->ssl, shared->id, sizeof shared->id) &&
        (!id->leaf || SSL_use_cert_and_key(s->ssl, id->leaf, id->key, id->issuers, 1)) &&
        (shared->server ? prepare_server(s) : prepare_client(s));
    return ok ? 0 : -E_NOMEM;
}

static void close_session(struct tls *t)
{
    struct openssl_session *s = t->session;
    if (s->ssl) /* otherwise a session that ends without close_notify cannot be resumed */
        SSL_set_shutdown(s->ssl, SSL_SENT_SHUTDOWN | SSL_RECEIVED_SHUTDOWN);
    SSL_free(s->ssl);
    mem_free(s->peer);
    mem_free(s->rejection);
    mem_free(s);
}

static const char *reason_text(unsigned long error)
{
    switch (ERR_GET_LIB(error) == ERR_LIB_SSL ? ERR_GET_REASON(error) : 0) {
    case SSL_R_WRONG_VERSION_NUMBER:
    case SSL_R_PACKET_LENGTH_TOO_LONG:
        return "the peer does not speak TLS on this port";
    case SSL_R_HTTP_REQUEST:
    case SSL_R_HTTPS_PROXY_REQUEST:
        return "the peer sent plain HTTP to a TLS port";
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_VERSION_TOO_LOW:
        return "the peer supports neither TLS 1.2 nor TLS 1.3";
    case SSL_R_NO_SHARED_CIPHER:
        return "no cipher suite in common with the peer";
    case SSL_R_NO_SUITABLE_KEY_SHARE:
    case SSL_R_NO_SHARED_GROUPS:
    case SSL_R_WRONG_CURVE:
        return "no elliptic curve in common with the peer";
    case SSL_R_NO_SHARED_SIGNATURE_ALGORITHMS:
    case SSL_R_NO_SUITABLE_SIGNATURE_ALGORITHM:
    case SSL_R_WRONG_SIGNATURE_TYPE:
        return "no signature algorithm in common with the peer";
    case SSL_R_NO_APPLICATION_PROTOCOL:
        return "no application protocol in common with the peer";
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
        return "the peer presented no certificate";
    case SSL_R_BAD_SIGNATURE:
        return "the peer does not have its certificate's private key";
    case SSL_R_DECRYPTION_FAILED_OR_BAD_RECORD_MAC:
        return "a record was changed on its way";
    default:
        return NULL;
    }
}

/* SSL_get_error takes anything in the thread's error queue for a failure of this connection. */
static void clear_errors(void)
{
    if (ERR_peek_error())
        ERR_clear_error();
}

static int failure(const struct openssl_session *s, const char *doing, struct err *err)
{
    const char *reason = NULL;
    for (unsigned long error; (error = ERR_get_error());)
        reason = reason ? reason : reason_text(error);
    if (s->alert_received != OPENSSL_NO_ALERT && s->alert_sent == OPENSSL_NO_ALERT)
        return tls_error_alert(err, s->alert_received);
    if (reason)
        return err_set(err, E_SYNTAX, "%s: %s", doing, reason);
    if (s->alert_sent == OPENSSL_NO_ALERT || s->alert_sent == SSL_AD_INTERNAL_ERROR)
        return err_set(err, E_INTERNAL, "%s: internal error, or out of memory", doing);
    return err_set(err, E_SYNTAX, "%s: the peer violated the protocol (%s)", doing,
                   SSL_alert_desc_string_long(s->alert_sent));
}

static const char *chosen_protocol(const struct openssl_session *s)
{
    const unsigned char *name;
    unsigned n;
    SSL_get0_alpn_selected(s->ssl, &name, &n);
    for (const char *const *protocol = s->shared->alpn; n && protocol && *protocol; protocol++)
        if (str_is(str_make(name, n), *protocol))
            return *protocol;
    return NULL;
}

static int handshake(struct tls *t, struct err *err)
{
    struct openssl_session *s = t->session;
    struct openssl_shared *shared = s->shared;
    clear_errors();
    const int rc = SSL_do_handshake(s->ssl);
    if (rc != 1 && SSL_get_error(s->ssl, rc) == SSL_ERROR_WANT_READ)
        return -E_AGAIN;
    if (rc != 1 && s->rejection && shared->peer == TLS_PEER_REQUIRED)
        return err_set(err, E_UNAUTHORIZED, "the peer's certificate was rejected: %s",
                       s->rejection);
    if (rc != 1)
        return failure(s, "TLS handshake", err);
    t->alpn = chosen_protocol(s);
    t->version = SSL_get_version(s->ssl);
    if (shared->resume && !shared->server) {
        SSL_SESSION_free(shared->last_session);
        shared->last_session = SSL_get1_session(s->ssl);
    }
    return 0;
}

static ssize_t read_text(struct tls *t, void *p, size_t n, struct err *err)
{
    struct openssl_session *s = t->session;
    size_t got;
    /* SSL_read would allocate its record buffer to find that out. */
    if (!buf_len(&t->in) && !SSL_has_pending(s->ssl) &&
        !(SSL_get_shutdown(s->ssl) & SSL_RECEIVED_SHUTDOWN))
        return -E_AGAIN;
    clear_errors();
    if (SSL_read_ex(s->ssl, p, n, &got))
        return (ssize_t)got;
    switch (SSL_get_error(s->ssl, 0)) {
    case SSL_ERROR_WANT_READ:
        return -E_AGAIN;
    case SSL_ERROR_ZERO_RETURN:
        return 0;
    default:
        return failure(s, "TLS", err);
    }
}

static ssize_t write_text(struct tls *t, const void *p, size_t n)
{
    const struct openssl_session *s = t->session;
    size_t taken;
    return SSL_write_ex(s->ssl, p, n, &taken) ? (ssize_t)taken : -E_CLOSED;
}

static void send_close_notify(struct tls *t)
{
    const struct openssl_session *s = t->session;
    if (!(SSL_get_shutdown(s->ssl) & SSL_SENT_SHUTDOWN)) /* a second call would read */
        SSL_shutdown(s->ssl);
}

static int peer_cert(const struct tls *t, struct cert_info *ret_info, struct err *err)
{
    struct openssl_session *s = t->session;
    if (s->peer) { /* for each request: the unused organizations are most of it */
        const size_t rest = offsetof(struct cert_info, org_count);
        memcpy(ret_info, s->peer,
               offsetof(struct cert_info, orgs) + s->peer->org_count * sizeof s->peer->orgs[0]);
        memcpy((char *)ret_info + rest, (const char *)s->peer + rest, sizeof *ret_info - rest);
        return 0;
    }
    X509 *cert = SSL_get0_peer_certificate(s->ssl);
    if (!cert)
        return -E_NOT_FOUND;
    if (SSL_get_verify_result(s->ssl) != X509_V_OK)
        return err_set(err, E_UNAUTHORIZED, "the certificate is not acceptable: %s",
                       s->rejection ? s->rejection : "it was not verified");
    const int rc = openssl_cert_info(cert, ret_info, err);
    if (rc == 0)
        s->peer = mem_dup(ret_info, sizeof *ret_info);
    return rc;
}

static bool peer_expired_cert(const struct tls *t, struct cert_info *ret_info)
{
    const struct openssl_session *s = t->session;
    X509 *cert = s->only_expired ? SSL_get0_peer_certificate(s->ssl) : NULL;
    return cert && openssl_cert_info(cert, ret_info, NULL) == 0;
}

static bool peer_anchored(const struct tls *t, struct str trust_pem)
{
    const struct openssl_session *s = t->session;
    X509 *cert = SSL_get0_peer_certificate(s->ssl), *anchor;
    struct openssl_anchors anchors;
    bool anchored = false;
    if (!cert)
        return true;
    if (openssl_anchors_init(&anchors, trust_pem, NULL) == 0)
        for (size_t at = 0; !anchored && (anchor = openssl_anchors_next(
                                              &anchors, X509_get_issuer_name(cert), &at));)
            anchored = X509_verify(cert, X509_get0_pubkey(anchor)) == 1;
    openssl_anchors_done(&anchors);
    ERR_clear_error();
    return anchored;
}

const struct tls_engine tls_openssl = {
    .load = load,
    .unload = unload,
    .open = open_session,
    .close = close_session,
    .handshake = handshake,
    .read = read_text,
    .write = write_text,
    .shutdown = send_close_notify,
    .peer_cert = peer_cert,
    .peer_expired_cert = peer_expired_cert,
    .peer_anchored = peer_anchored,
};
